kv_test(unit oracle test_oracle.c LIBS kv_support kv_oracle kv_machine)
kv_test(unit oracle_planner test_planner.c LIBS kv_oracle)
kv_test(unit oracle_planner_model test_planner_model.c
  planner_model.c LIBS kv_oracle kv_service_model)
set_tests_properties(unit.oracle_planner_model PROPERTIES TIMEOUT 1200) # 100,000 users
kv_test(unit oracle_planner_drive test_planner_drive.c LIBS kv_oracle kv_machine)
kv_test(unit oracle_outdated test_outdated.c LIBS kv_support kv_oracle kv_machine)
kv_test(unit oracle_locks test_locks.c LIBS kv_oracle -Wl,--wrap=wire_command_decode)
kv_test(unit oracle_wait_queue_moves test_wait_queue_moves.c LIBS kv_oracle)
kv_test(unit oracle_limits test_limits.c LIBS kv_support kv_oracle kv_machine)
kv_test(unit oracle_programs test_programs.c LIBS kv_oracle)
