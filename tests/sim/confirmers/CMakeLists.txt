if(KV_TESTS)
  set(unit ${PROJECT_SOURCE_DIR}/tests/unit)
  kv_plant(kv_planted_confirmers planted.cmake LIBS kv_node kv_client_core)
  kv_test(protocol confirmers test_confirmers.c histories_client.c histories_node.c histories_raft.c
    ${unit}/client/client_fixture.c ${unit}/node/node_rig.c
    LIBS kv_planted_confirmers kv_support -Wl,--wrap=net_server_has_lost,--wrap=node_outbox_answer)
endif()
