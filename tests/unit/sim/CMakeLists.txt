foreach(test wgl doubles checkers costs)
  kv_test(unit sim_${test} test_${test}.c LIBS kv_sim)
endforeach()
