kv_library(kv_reference reference.c reference_steps.c reference_sessions.c reference_places.c LIBS kv_engine)

# The engines of a whole cluster against it.
set(together ${PROJECT_SOURCE_DIR}/tests/unit/engine)
if(KV_TESTS)
  kv_library(kv_together ${together}/commands.c ${together}/together.c ${together}/together_check.c ${together}/together_watch.c
    LIBS kv_oracle kv_machine kv_reference PkgConfig::CMOCKA)
endif()
foreach(test together schedules slices unruly cut locks cut_locks waiters outage lives ends overtaking release aging obstacles wide veto splits prune founding races ranges)
  kv_test(unit engine_${test} ${together}/test_${test}.c LIBS kv_together)
endforeach()
foreach(test batches loans programs results)
  kv_test(unit engine_${test} ${together}/test_${test}.c ${together}/batches.c LIBS kv_together)
endforeach()
