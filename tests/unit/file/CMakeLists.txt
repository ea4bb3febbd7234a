kv_test(unit file test_file.c LIBS kv_support kv_file)
