kv_core(kv_client_core
  client.c client_submit.c client_route.c client_operation.c client_attempt.c client_verdicts.c client_send.c
  client_on_reply.c client_learn.c client_places.c client_loads.c client_session.c client_map.c client_scan.c
  client_gather.c client_invariants.c
  LIBS kv_base kv_command)
set(tests ${PROJECT_SOURCE_DIR}/tests/unit/client)
foreach(name core verdicts legs places attempts keys policies locks gather)
  kv_test(unit client_${name} ${tests}/test_client_${name}.c ${tests}/client_fixture.c LIBS kv_client_core)
endforeach()
kv_test(unit client_model ${tests}/test_client_model.c ${tests}/client_model.c ${tests}/client_fixture.c
  LIBS kv_client_core)
