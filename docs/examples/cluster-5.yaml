# Five machines with a replica of every group on each: the cluster tolerates two failures.
# Without `groups`, each group has three replicas, which is faster but tolerates only one.
cluster: main
partitions: 1 # add more later with `kvctl partition add`
security: keys
nodes:
  - {id: 1, endpoint: "tcp://db1:7400", listen: "tcp://*:7400"}
  - {id: 2, endpoint: "tcp://db2:7400", listen: "tcp://*:7400"}
  - {id: 3, endpoint: "tcp://db3:7400", listen: "tcp://*:7400"}
  - {id: 4, endpoint: "tcp://db4:7400", listen: "tcp://*:7400"}
  - {id: 5, endpoint: "tcp://db5:7400", listen: "tcp://*:7400"}
groups:
  - {id: 0, members: [1, 2, 3, 4, 5]}
  - {id: 1, members: [1, 2, 3, 4, 5]}
