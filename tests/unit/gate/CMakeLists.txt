kv_test(unit gate_redis test_redis.c LIBS gate_redis)
kv_test(unit gate_admission test_admission.c LIBS gate_admission)
kv_test(unit gate_window test_window.c LIBS gate_admission)
kv_test(unit gate_receipt test_receipt.c LIBS kv_request kv_client)
kv_test(unit gate_room test_room.c ${PROJECT_SOURCE_DIR}/client/gate/redis/batch/room.c LIBS kv_base)
kv_test(unit gate_slot test_slot.c LIBS kv_request kv_client)
target_link_options(test_unit_gate_slot PRIVATE -Wl,--wrap=wire_bucket_of)
kv_test(unit gate_tracking test_tracking.c ${PROJECT_SOURCE_DIR}/client/gate/redis/server/tracking.c
  ${PROJECT_SOURCE_DIR}/client/gate/redis/server/tracking_own.c ${PROJECT_SOURCE_DIR}/client/gate/redis/server/read_keys.c LIBS gate_redis)
kv_test(unit gate_idle test_idle.c ${PROJECT_SOURCE_DIR}/client/gate/redis/server/closing.c LIBS gate_redis)
kv_test(unit gate_switches test_switches.c ${PROJECT_SOURCE_DIR}/client/gate/redis/server/switches.c
  LIBS kv_base PkgConfig::JANSSON PkgConfig::XXHASH)
