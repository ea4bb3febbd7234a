foreach(test exactly_once sessions model state)
  kv_test(unit engine_${test} test_${test}.c
    model.c LIBS kv_support kv_machine kv_engine)
endforeach()
