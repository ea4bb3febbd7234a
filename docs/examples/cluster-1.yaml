# One machine: durable, but down when the machine is. For other machines: its name as endpoint, and security: keys.
cluster: main
partitions: 1
nodes:
  - {id: 1, endpoint: "tcp://127.0.0.1:7400"}
