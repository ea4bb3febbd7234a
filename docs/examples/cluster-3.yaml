# Three machines: any one may fail.
cluster: main
partitions: 3
security: keys
nodes:
  - {id: 1, endpoint: "tcp://db1:7400", listen: "tcp://*:7400"}
  - {id: 2, endpoint: "tcp://db2:7400", listen: "tcp://*:7400"}
  - {id: 3, endpoint: "tcp://db3:7400", listen: "tcp://*:7400"}
