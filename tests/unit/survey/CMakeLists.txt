kv_test(unit latency test_latency.c LIBS kv_survey)
