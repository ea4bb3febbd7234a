module kv.example/kv.git/client/go

go 1.19
