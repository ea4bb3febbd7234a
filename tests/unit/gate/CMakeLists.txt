kv_test(unit gate_redis test_redis.c LIBS gate_redis)
kv_test(unit gate_admission test_admission.c LIBS gate_admission)
kv_test(unit gate_window test_window.c LIBS gate_admission)
kv_test(unit gate_room test_room.c ${PROJECT_SOURCE_DIR}/client/gate/redis/batch/room.c LIBS kv_base)
