kv_test(unit log test_log.c log_fixture.c LIBS kv_support kv_log)
kv_test(unit log_crash test_log_crash.c log_fixture.c LIBS kv_support kv_log)
kv_test(unit log_damage test_log_damage.c log_fixture.c LIBS kv_support kv_log)
kv_test(unit log_expendable test_log_expendable.c log_fixture.c LIBS kv_support kv_log)
kv_test(unit log_format test_log_format.c LIBS kv_log)

# Not a test: what docs/bench/README.md quotes. ninja measure_log && bin/measure_log DIRECTORY
kv_program(measure_log measure_log.c LIBS kv_log)
set_target_properties(measure_log PROPERTIES EXCLUDE_FROM_ALL ON)
