kv_test(unit endpoints test_endpoints.c LIBS kv_endpoints)
