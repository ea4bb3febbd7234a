set(disk ${PROJECT_SOURCE_DIR}/tests/unit/file/file_io_fault.c)
kv_test(unit counter test_counter.c ${disk} LIBS kv_counter_process)
kv_test(unit sealed_store test_sealed_store.c LIBS kv_sealed_store)

kv_fuzzer(counter ../fuzz/fuzz_counter.c ${disk} LIBS kv_counter_process)
kv_fuzzer(sealed ../fuzz/fuzz_sealed.c LIBS kv_sealed kv_counter_sodium)
kv_fuzzer(sealed_call ../fuzz/fuzz_sealed_call.c LIBS kv_sealed_store)

kv_program(witness witness.c LIBS kv_sim kv_client)
kv_program(kvd-liar kvd_liar.c LIBS kv_sealed_store -Wl,--wrap=link_send,--wrap=engine_read,--wrap=store_put)

function(service_test labels script)
  string(JOIN . name system.service ${script} ${ARGN})
  add_test(NAME ${name} COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/${script}.sh ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS "${labels}" TIMEOUT 1500 SKIP_RETURN_CODE 77
    ENVIRONMENT "KV_BIN=${PROJECT_BINARY_DIR}/bin")
endfunction()

service_test(system clients)
service_test(system liars process)
service_test(system life crash)
service_test(system life machine)
service_test("system;long" life process)
service_test("system;long" liars machine)
service_test("system;long" images)
service_test("system;long" interrupted crash)
service_test("system;long" interrupted process)
service_test("system;long" kills)
service_test("system;long" units)
