kv_core(kv_machine kv_machine.c kv_direct.c kv_alone.c kv_read.c kv_record.c kv_bundled.c kv_step.c kv_branch.c kv_vote.c kv_execute.c kv_places.c
  kv_barriers.c calls/kv_borrow.c calls/kv_calls.c calls/kv_results.c calls/kv_tags.c kv_drive.c kv_handover.c kv_left.c kv_lists.c kv_bonds.c kv_changes.c kv_check.c kv_expire.c kv_fetch.c kv_lives.c kv_moved.c kv_save.c
  kv_dates.c kv_pages.c kv_parts.c kv_ranges.c kv_views.c writers/kv_frozen.c writers/kv_pause.c writers/kv_turns.c
  planner/kv_marks.c planner/kv_reports.c
  history/history_read.c history/history_rows.c history/history_tracks.c LIBS kv_calls kv_store kv_placement kv_engine)
