# Three machines with mutual TLS: the cluster tolerates the failure of any one.
# Replace db1, db2 and db3 with your host names.
cluster: main
partitions: 1 # add more later with `kvctl partition add`
security: keys
nodes:
  - {id: 1, endpoint: "tcp://db1:7400", listen: "tcp://*:7400"}
  - {id: 2, endpoint: "tcp://db2:7400", listen: "tcp://*:7400"}
  - {id: 3, endpoint: "tcp://db3:7400", listen: "tcp://*:7400"}
