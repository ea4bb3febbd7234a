kv_program(kvd main.c options.c join.c application.c permit.c check.c learn.c restore.c salvage.c salvage_gather.c salvage_mend.c salvage_settle.c state.c state_image.c
  LIBS kv_failpoint kv_client kv_node kv_backup kv_machine kv_calls_host kv_oracle kv_store_lmdb PkgConfig::XXHASH)
target_link_libraries(kvd PRIVATE kv_monitor kv_survey kv_client)
kv_library(kv_sealed_store sealed_calls.c sealed_store.c state.c state_image.c
  LIBS kv_member kv_machine kv_store_lmdb PkgConfig::XXHASH)
target_link_libraries(kvd PRIVATE kv_sealed_store)
install(TARGETS kvd RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
if(KV_TESTS)
  # A machine of somebody else's behind the same node: docs/examples.
  set(examples ${PROJECT_SOURCE_DIR}/docs/examples)
  kv_program(timeline ${examples}/timeline_main.c ${examples}/timeline.c application.c permit.c state.c state_image.c
    LIBS kv_multicast kv_node kv_machine kv_calls_host kv_oracle kv_store_lmdb PkgConfig::XXHASH)
endif()
kv_test(unit kvd_check ${PROJECT_SOURCE_DIR}/tests/unit/kvd/test_check.c check.c
  LIBS kv_log kv_machine kv_oracle kv_store_lmdb)
kv_test(unit kvd_state_image ${PROJECT_SOURCE_DIR}/tests/unit/kvd/test_state_image.c state_image.c
  LIBS kv_store_lmdb PkgConfig::XXHASH)
kv_test(unit kvd_application ${PROJECT_SOURCE_DIR}/tests/unit/kvd/test_application.c
  ${PROJECT_SOURCE_DIR}/tests/unit/store/memory_base.c application.c permit.c state.c state_image.c
  LIBS kv_node kv_machine kv_calls_host kv_oracle kv_store_lmdb PkgConfig::XXHASH)
target_compile_definitions(kvd PRIVATE KVD_VERSION="${PROJECT_VERSION}")
