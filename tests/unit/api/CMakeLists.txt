kv_test(unit api_answers test_api_answers.c LIBS kv_multicast)
