kv_core(kv_oracle oracle_machine.c oracle_read.c oracle_places.c oracle_tags.c oracle_vote.c oracle_pins.c oracle_sessions.c oracle_save.c oracle_leases.c oracle_ids.c
  oracle_keys.c oracle_leases_read.c oracle_wait_queue.c oracle_wait_queue_turns.c oracle_gap.c
  oracle_directory.c oracle_drive.c oracle_planner.c oracle_partitioner.c
  oracle_buckets.c oracle_bucket_plan.c oracle_bucket_relief.c oracle_samples.c
  oracle_check.c oracle_programs.c oracle_users.c
  LIBS kv_store kv_placement kv_engine)
