kv_core(kv_wire
  directory.c entry.c level.c message.c reader.c
  entry_codec.c codec.c codec_order.c codec_raft.c codec_roll.c codec_client.c codec_status.c codec_backup.c codec_watch.c
  codec_access.c codec_inspect.c users.c
  LIBS kv_base kv_msgpack PkgConfig::XXHASH)

set(tests ${PROJECT_SOURCE_DIR}/tests/unit/wire)
kv_test(unit wire_reader ${tests}/test_reader.c LIBS kv_wire)
kv_test(unit wire_entry_codec ${tests}/test_entry_codec.c LIBS kv_support kv_wire)
kv_test(unit wire_frame ${tests}/test_frame.c LIBS kv_support kv_wire)
kv_test(unit wire_messages ${tests}/test_messages.c LIBS kv_support kv_wire)
if(KV_TESTS AND KV_SANITIZE)
  set_tests_properties(unit.wire_messages PROPERTIES TIMEOUT 1200)
endif()
kv_test(unit wire_message_limits ${tests}/test_message_limits.c LIBS kv_support kv_wire)

set(fuzz ${PROJECT_SOURCE_DIR}/tests/fuzz)
kv_fuzzer(frame ${fuzz}/fuzz_frame.c LIBS kv_support kv_wire)
kv_fuzzer(entry ${fuzz}/fuzz_entry.c LIBS kv_wire)
