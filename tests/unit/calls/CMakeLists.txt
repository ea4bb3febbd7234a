kv_test(unit calls_closer test_closer.c LIBS kv_machine)
