# One machine: writes are durable, but the store is down whenever the machine is.
# Before the first start, run "kvd init" on the data directory.
# To serve other machines, put this host's name in the endpoint and add "security: keys".
cluster: main
partitions: 1
nodes:
  - {id: 1, endpoint: "tcp://127.0.0.1:7400"}
