kv_test(unit admission_core test_core.c LIBS kv_admission)
kv_test(unit admission_queue test_queue.c LIBS kv_admission)
kv_test(unit admission_uplink test_uplink.c LIBS kv_admission)
kv_test(unit admission_routes test_routes.c LIBS kv_admission)
