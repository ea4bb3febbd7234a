kv_library(kv_log log.c log_browse.c log_format.c log_meta.c log_recover.c log_segment.c log_sweep.c log_syncer.c log_verify.c
  LIBS kv_file PkgConfig::XXHASH Threads::Threads)

set(tests ${PROJECT_SOURCE_DIR}/tests/unit/log)
set(doubles ${tests}/log_fixture.c)
kv_test(unit log ${tests}/test_log.c ${doubles} LIBS kv_support kv_log)
kv_test(unit log_crash ${tests}/test_log_crash.c ${doubles} LIBS kv_support kv_log)
kv_test(unit log_damage ${tests}/test_log_damage.c ${doubles} LIBS kv_support kv_log)
kv_test(unit log_format ${tests}/test_log_format.c LIBS kv_log)
kv_fuzzer(log ${PROJECT_SOURCE_DIR}/tests/fuzz/fuzz_log.c LIBS kv_support kv_log)

# Not a test: what docs/bench.md quotes. ninja measure_log && bin/measure_log DIRECTORY
if(KV_TESTS)
  kv_program(measure_log ${tests}/measure_log.c LIBS kv_log)
  set_target_properties(measure_log PROPERTIES EXCLUDE_FROM_ALL ON)
endif()
