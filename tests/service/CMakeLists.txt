kv_test(unit counter test_counter.c LIBS kv_support kv_counter_process)
kv_test(unit frost test_frost.c LIBS kv_counter_process PkgConfig::JANSSON)
kv_test(unit bft_pace test_bft_pace.c LIBS kv_bft)
kv_test(unit bft_restart test_bft_restart.c LIBS kv_bft kv_counter_sodium)
kv_test(unit bft_salvage test_bft_salvage.c LIBS kv_support kv_bft kv_counter_sodium)
kv_test(unit bft_store test_bft_store.c LIBS kv_bft_store)

kv_program(witness witness.c LIBS kv_sim kv_client)
kv_program(kvd-liar kvd_liar.c LIBS kv_bft_store -Wl,--wrap=link_send,--wrap=engine_read,--wrap=store_put
  -Wl,--wrap=replica_maybe_propose,--wrap=replica_maybe_vote,--wrap=bft_vote_pack,--wrap=bft_store_plan)

# SCRIPT or SCRIPT.ARGUMENT. Services have TLS.
foreach(test addresses backup_age clients distant features.process liars.machine liars.process liars.process.main life.crash life.process operator
    certificates.crash certificates.process crashes features.machine life.machine images interrupted.crash interrupted.process kills units lists procedures shared
    programs results salvage salvage.main single sites)
  string(REPLACE . ";" words ${test})
  list(POP_FRONT words script)
  kv_script(system service.${test} ${script}.sh ARGS ${words} TIMEOUT 1500)
  kv_label(direct system.service.${test})
endforeach()
