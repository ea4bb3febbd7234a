kv_test(unit file test_file.c LIBS kv_support kv_file)
kv_test(unit resources test_resources.c LIBS kv_file kv_resources)
kv_test(unit file_mapped test_file_mapped.c LIBS kv_file kv_calls_host)
