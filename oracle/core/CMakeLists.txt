kv_core(kv_oracle oracle_machine.c oracle_read.c oracle_places.c oracle_tags.c oracle_vote.c oracle_pins.c oracle_sessions.c oracle_save.c oracle_leases.c
  oracle_directory.c oracle_drive.c oracle_planner.c oracle_partitioner.c
  oracle_users.c
  LIBS kv_store kv_placement kv_engine)

kv_test(unit oracle ${PROJECT_SOURCE_DIR}/tests/unit/oracle/test_oracle.c LIBS kv_support kv_oracle kv_machine)
kv_test(unit oracle_planner ${PROJECT_SOURCE_DIR}/tests/unit/oracle/test_planner.c LIBS kv_oracle)
kv_test(unit oracle_planner_model ${PROJECT_SOURCE_DIR}/tests/unit/oracle/test_planner_model.c
  ${PROJECT_SOURCE_DIR}/tests/unit/oracle/planner_model.c LIBS kv_oracle kv_service_model)
kv_test(unit oracle_planner_drive ${PROJECT_SOURCE_DIR}/tests/unit/oracle/test_planner_drive.c
  LIBS kv_oracle)
kv_test(unit oracle_outdated ${PROJECT_SOURCE_DIR}/tests/unit/oracle/test_outdated.c LIBS kv_support kv_oracle kv_machine)
kv_fuzzer(engine_load ${PROJECT_SOURCE_DIR}/tests/fuzz/fuzz_engine_load.c LIBS kv_oracle kv_machine)
if(KV_FUZZ)
  kv_program(make_engine_corpus ${PROJECT_SOURCE_DIR}/tests/fuzz/make_engine_corpus.c LIBS kv_support kv_oracle kv_machine)
endif()
