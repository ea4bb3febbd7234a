kv_core(kv_turns turns.c turns_choice.c LIBS kv_base)
kv_library(kv_turns_runner turns_pool.c turns_runner.c LIBS kv_turns Threads::Threads)

set(tests ${PROJECT_SOURCE_DIR}/tests/unit/turns)
kv_test(unit turns ${tests}/test_turns.c ${tests}/programs.c LIBS kv_turns_runner)

# The same programs on a copy of the core in which bugs are planted.
if(KV_TESTS)
  set(planter ${PROJECT_SOURCE_DIR}/tests/sim/mutants/mutants.cmake)
  add_custom_command(OUTPUT turns_planted.c
    COMMAND ${CMAKE_COMMAND} -DROOT=${PROJECT_SOURCE_DIR} -DFILE=multicast/turns/turns.c -DOUT=turns_planted.c
      -DPLANTS=tests/unit/turns/planted -P ${planter}
    DEPENDS turns.c ${planter} ${tests}/planted.cmake VERBATIM)
  kv_test(unit turns_planted ${tests}/test_planted.c ${tests}/programs.c turns_planted.c LIBS kv_turns_runner)
endif()
