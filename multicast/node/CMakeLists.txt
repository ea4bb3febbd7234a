kv_core(kv_node_mesh membership/node_mesh.c LIBS kv_wire)
kv_core(kv_node_witness membership/node_witness.c LIBS kv_wire)
kv_core(kv_node_queue admission/node_queue.c admission/node_window.c LIBS kv_wire)
kv_library(kv_node
  node.c node_base.c node_crew.c node_effects.c node_fetch.c node_meter.c node_observer.c node_outbox.c node_pace.c node_port.c node_problems.c node_reads.c
  node_load.c node_requests.c node_status.c node_sync.c node_turn.c node_waiters.c node_watch.c
  admission/node_admission.c admission/node_admission_turn.c
  auth/node_audit.c auth/node_leases.c auth/node_door.c auth/node_door_files.c auth/node_guard.c auth/node_users.c
  membership/node_balance.c membership/node_compare.c membership/node_directory.c membership/node_doubt.c membership/node_identity.c
  membership/node_level.c membership/node_links.c membership/node_members.c membership/node_origin.c
  membership/node_peers.c membership/node_pings.c membership/node_sites.c membership/node_stop.c
  storage/node_backup.c storage/node_backup_files.c
  storage/node_catch_up.c storage/node_checkpoint.c storage/node_compact.c storage/node_keep.c storage/node_kept.c
  storage/node_records.c storage/node_recover.c storage/node_retention.c
  storage/node_space.c storage/node_staging.c storage/node_transfer.c storage/node_writer.c
  LIBS kv_node_config kv_node_mesh kv_node_queue kv_node_tuner kv_node_witness kv_node_workers kv_order kv_log kv_net kv_resources PkgConfig::XXHASH)
