foreach(test wgl doubles checkers costs)
  kv_test(unit sim_${test} test_${test}.c LIBS kv_sim)
endforeach()
kv_test(unit sim_serial test_serial.c ../../sim/node/serial_search.c LIBS kv_sim)
