kv_test(unit gate_redis test_redis.c LIBS gate_redis)
