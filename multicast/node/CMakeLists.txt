kv_library(kv_node_config node_config.c LIBS kv_wire PkgConfig::YAML)
kv_core(kv_node_tuner node_tuner.c LIBS kv_base)
kv_core(kv_node_witness node_witness.c LIBS kv_wire)
kv_library(kv_node_workers node_workers.c LIBS kv_base Threads::Threads)
kv_library(kv_node
  node.c node_backup.c node_checkpoint.c node_compare.c node_crew.c node_doubt.c node_effects.c node_identity.c node_level.c node_links.c node_outbox.c node_peers.c node_port.c node_reads.c node_records.c node_recover.c node_requests.c
  node_retention.c node_space.c node_staging.c node_status.c node_transfer.c node_turn.c node_waiters.c node_watch.c node_writer.c
  node_directory.c node_members.c node_audit.c node_door.c node_guard.c node_users.c node_meter.c node_observer.c node_origin.c node_problems.c
  LIBS kv_node_config kv_node_tuner kv_node_witness kv_node_workers kv_order kv_log kv_net PkgConfig::XXHASH)

kv_test(unit node_config ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_config.c LIBS kv_node_config)
kv_test(unit node_parts ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_parts.c LIBS kv_node)
kv_test(unit node_identity ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_identity.c LIBS kv_node)
kv_test(unit node_space ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_space.c LIBS kv_node)
kv_test(unit node_staging ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_staging.c LIBS kv_node)
kv_test(unit node_retention ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_retention.c LIBS kv_node)
kv_test(unit node_compare ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_compare.c LIBS kv_node)
kv_test(unit node_tuner ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_tuner.c LIBS kv_node_tuner)
kv_test(unit node_workers ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_workers.c LIBS kv_node_workers)
kv_test(unit node_crew ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_crew.c
  ${PROJECT_SOURCE_DIR}/tests/unit/node/node_rig.c LIBS kv_node)
kv_test(unit node_reads ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_reads.c
  ${PROJECT_SOURCE_DIR}/tests/unit/node/node_rig.c LIBS kv_node)
kv_test(unit node_watch ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_watch.c
  ${PROJECT_SOURCE_DIR}/tests/unit/node/node_rig.c LIBS kv_node Threads::Threads)
kv_test(unit node_witness ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_witness.c LIBS kv_node_witness)
kv_test(unit node_outbox ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_outbox.c
  LIBS kv_node -Wl,--wrap=net_server_send_peer,--wrap=net_server_waiting)
