# Past faults that seeds reach too rarely. A unit test provokes each, and must find it when it is planted.
if(NOT KV_TESTS)
  return()
endif()
kv_plant(kv_planted_past planted.cmake LIBS kv_node kv_client_core kv_machine kv_engine)

# past_fault(NAME "OPTIONS OF THE kvsim RUN THAT FOUND IT" sources in tests/unit...)
function(past_fault name run)
  list(TRANSFORM ARGN PREPEND ${PROJECT_SOURCE_DIR}/tests/unit/ OUTPUT_VARIABLE sources)
  add_executable(past_${name} ${sources})
  target_link_libraries(past_${name} PRIVATE kv_planted_past kv_together PkgConfig::CMOCKA)
  target_compile_options(past_${name} PRIVATE -O0 -g1)
  set_target_properties(past_${name} PROPERTIES KV_UNOPTIMIZED ON)
  set_target_properties(past_${name} PROPERTIES EXPORT_COMPILE_COMMANDS OFF
    RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
  separate_arguments(run)
  kv_compute(sim ${name} bash ${CMAKE_CURRENT_SOURCE_DIR}/found.sh ${name} $<TARGET_FILE:past_${name}>
    $<TARGET_FILE:kvsim> ${run})
endfunction()

past_fault(parked_read_across_image "--seed 1797621793938006" engine/test_races.c)
past_fault(expire_across_handover "--seed 1798168438690826 --elastic" engine/test_races.c)
past_fault(expire_submitted_once "--seed 1798403773846077 --lives" node/test_node_parts.c)
past_fault(absent_key_in_line "--seed 1798669413994947 --split" client/test_client_attempts.c client/client_fixture.c)
