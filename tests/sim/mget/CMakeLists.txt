if(KV_TESTS)
  kv_plant(kv_planted_mget planted.cmake LIBS kv_together)
  kv_test(protocol mget_one_round test_one_round.c LIBS kv_planted_mget)
endif()
