kv_core(kv_engine engine.c engine_effects.c engine_session.c engine_record.c engine_judge.c engine_deliver.c
  engine_execute.c engine_slice.c engine_queue.c engine_run.c engine_scan.c engine_tentative.c engine_gate.c engine_cut.c engine_signal.c engine_timer.c engine_watch.c engine_save.c engine_load.c
  engine_batch.c engine_tag.c engine_verify.c engine_veto.c engine_maintenance.c engine_fence.c engine_lock.c waits/engine_drain.c waits/engine_obstacle.c aging/engine_release.c waits/engine_sample.c waits/engine_stuck.c waits/engine_withdraw.c engine_check.c
  aging/engine_aging.c LIBS kv_command kv_store)
