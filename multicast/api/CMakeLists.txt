# kv_multicast: the public interface multicast/multicast.h, for services other than the key-value store.
kv_library(kv_multicast api_answers.c api_calls.c api_client.c api_connection.c api_server.c LIBS kv_node kv_turns_runner)
kv_test(unit api_answers ${PROJECT_SOURCE_DIR}/tests/unit/api/test_api_answers.c LIBS kv_multicast)

if(KV_TESTS)
  kv_program(bank ${PROJECT_SOURCE_DIR}/docs/examples/bank.c LIBS kv_multicast)
  kv_program(multicast_log ${PROJECT_SOURCE_DIR}/docs/examples/multicast_log.c LIBS kv_multicast)
  add_test(NAME system.multicast_log
    COMMAND ${PROJECT_SOURCE_DIR}/tests/system/multicast_log.sh $<TARGET_FILE:multicast_log>)
  set_tests_properties(system.multicast_log PROPERTIES LABELS system TIMEOUT 300)
endif()

# For other projects: the header and the code, without this project's warnings and definitions.
add_library(kv_multicast_public INTERFACE)
target_include_directories(kv_multicast_public INTERFACE ${PROJECT_SOURCE_DIR})
target_link_libraries(kv_multicast_public INTERFACE $<LINK_ONLY:kv_multicast>)
add_library(kv::multicast ALIAS kv_multicast_public)
