pkg_check_modules(EDIT REQUIRED IMPORTED_TARGET libedit)

# All of kvctl but main, so that the tests can link it with a client of their own.
kv_library(kvctl_commands
  backup.c cluster.c cluster_file.c cluster_wait.c commands.c data.c encoding.c exit_code.c held.c lock.c locked.c health.c help.c operation.c
  operation_answer.c operation_txn.c options.c pipe.c placement.c process.c progress.c report.c request.c request_report.c restore.c salvage.c session.c status.c
  target.c txn.c txn_command.c txn_text.c watch.c workers.c
  backup_commands.c backup_series.c completion.c doctor.c inspect.c records.c trace.c upgrade.c
  change.c cluster_gate.c demo.c prompt.c cluster_remove.c flight.c elastic.c elastic_nodes.c elastic_partitions.c elastic_rebalance.c guess.c input.c range.c shown.c
  cluster_secure.c health_keys.c keygen.c users.c
  LIBS kv_base kv_command kv_backup kv_endpoints kv_file kv_keys_make kv_net kv_node_config PkgConfig::JANSSON PkgConfig::EDIT)
target_link_libraries(kvctl_commands PUBLIC kv_scout kv_survey)
target_compile_definitions(kvctl_commands PRIVATE KVCTL_VERSION="${PROJECT_VERSION}")

# `kvctl procedures new` writes this header.
set(procedure_header ${PROJECT_SOURCE_DIR}/partition/calls/kv_procedure.h)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${procedure_header})
file(READ ${procedure_header} header_bytes HEX)
string(REGEX REPLACE ".." "0x\\0," header_bytes "${header_bytes}")
file(GENERATE OUTPUT kv_procedure.inc CONTENT "${header_bytes}\n")
target_sources(kvctl_commands PRIVATE health_calls.c procedures.c procedures_new.c procedures_tags.c)
set_source_files_properties(procedures_new.c PROPERTIES INCLUDE_DIRECTORIES ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(kvctl_commands PUBLIC kv_turns PkgConfig::XXHASH)

kv_program(kvctl main.c LIBS kvctl_commands kv_scout kv_survey kv_client)
install(TARGETS kvctl RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})

if(KV_TESTS)
  set(KVCTL_TESTS ${PROJECT_SOURCE_DIR}/tests/unit/kvctl)
  kv_library(kvctl_fake ${KVCTL_TESTS}/capture.c ${KVCTL_TESTS}/fake_client.c LIBS kvctl_commands)
  kv_test(unit kvctl_encoding ${KVCTL_TESTS}/test_encoding.c LIBS kvctl_commands)
  kv_test(unit kvctl_options ${KVCTL_TESTS}/test_options.c ${KVCTL_TESTS}/fake_rest.c LIBS kvctl_fake)
  kv_test(unit kvctl_operation ${KVCTL_TESTS}/test_operation.c ${KVCTL_TESTS}/fake_rest.c LIBS kvctl_fake)
  kv_test(unit kvctl_commands ${KVCTL_TESTS}/test_commands.c ${KVCTL_TESTS}/fake_rest.c LIBS kvctl_fake)
  kv_test(unit kvctl_locks ${KVCTL_TESTS}/test_locks.c ${KVCTL_TESTS}/fake_rest.c LIBS kvctl_fake)
  kv_test(unit kvctl_placement ${KVCTL_TESTS}/test_placement.c ${KVCTL_TESTS}/fake_rest.c LIBS kvctl_fake)
  kv_test(unit kvctl_txn ${KVCTL_TESTS}/test_txn.c LIBS kvctl_commands)
  kv_test(unit kvctl_status ${KVCTL_TESTS}/test_status.c ${KVCTL_TESTS}/fake_rest.c LIBS kvctl_fake)
  kv_test(unit kvctl_cluster ${KVCTL_TESTS}/test_cluster.c ${KVCTL_TESTS}/fake_rest.c LIBS kvctl_fake)
  kv_test(unit kvctl_pipe ${KVCTL_TESTS}/test_pipe.c ${KVCTL_TESTS}/fake_rest.c LIBS kvctl_fake)
endif()
kv_fuzzer(txn_text ${PROJECT_SOURCE_DIR}/tests/fuzz/fuzz_txn_text.c LIBS kvctl_commands)
