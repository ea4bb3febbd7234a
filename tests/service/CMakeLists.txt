kv_test(unit counter test_counter.c LIBS kv_support kv_counter_process)
kv_test(unit frost test_frost.c LIBS kv_counter_process PkgConfig::JANSSON)
# The vectors of RFC 9591 are not ours to distribute. They are used if they lie beside the checkout.
find_file(KV_FROST_VECTORS frost-ed25519-vectors.json PATHS ${PROJECT_SOURCE_DIR}/../shared NO_DEFAULT_PATH)
if(KV_TESTS AND KV_FROST_VECTORS)
  set_property(TEST unit.frost APPEND PROPERTY ENVIRONMENT KV_FROST_VECTORS=${KV_FROST_VECTORS})
endif()
kv_test(unit sealed_pace test_sealed_pace.c LIBS kv_sealed)
kv_test(unit sealed_restart test_sealed_restart.c LIBS kv_sealed kv_counter_sodium)
kv_test(unit sealed_store test_sealed_store.c LIBS kv_sealed_store)

kv_program(witness witness.c LIBS kv_sim kv_client)
kv_program(kvd-liar kvd_liar.c LIBS kv_sealed_store -Wl,--wrap=link_send,--wrap=engine_read,--wrap=store_put
  -Wl,--wrap=member_maybe_propose,--wrap=member_maybe_vote,--wrap=sealed_vote_pack,--wrap=sealed_store_plan)

# SCRIPT or SCRIPT.ARGUMENT. Services have TLS.
set(quick clients features.process liars.machine liars.process life.crash life.process operator)
set(long certificates.crash certificates.process crashes features.machine life.machine images interrupted.crash interrupted.process kills units lists procedures)
foreach(test ${quick} ${long})
  string(REPLACE . ";" words ${test})
  list(POP_FRONT words script)
  kv_script(system service.${test} ${script}.sh ARGS ${words} TIMEOUT 1500)
  kv_label(direct system.service.${test})
  if(test IN_LIST long)
    kv_label(long system.service.${test})
  endif()
endforeach()
