kv_test(unit calls_closer test_closer.c LIBS kv_machine)
kv_test(unit calls_run test_run.c LIBS kv_calls_host)
kv_test(unit calls_window test_window.c LIBS kv_machine)
