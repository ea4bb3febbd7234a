module caller

go 1.19

require kv.example/kv.git/client/go v0.0.0

replace kv.example/kv.git/client/go => ../../../client/go
