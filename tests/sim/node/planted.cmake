# The planted bugs of kvsim-node (planted.h), for ../plant.cmake.

mutate(multicast/node/serve/node_effects.c
  "bool waits = sends[i].after > member->durable;"
  "bool waits = sends[i].after > member->durable && !PLANTED(ACK_BEFORE_SYNC) &&
     !(PLANTED(LOCAL_ACK_BEFORE_SYNC) && kv_node_equal(message->to, node->self));")

# Forgotten sessions, and slow TICKs.
mutate(partition/engine/aging/engine_aging.c
  "engine_session_drop(sessions, session);"
  "const kv_session_id low = sessions->floor;
   @OLD@
   sessions->floor = PLANTED(X15_FLOOR_TOO_LOW) ? low : sessions->floor;")
mutate(partition/engine/aging/engine_aging.c
  "choose_entries(engine, &choice);"
  "if (!PLANTED(X18_FLOOR_TOO_HIGH)) { @OLD@ }")
mutate(partition/engine/aging/engine_aging.c
  "return engine->cursor;"
  "return PLANTED(X16_HORIZON_TOO_HIGH) ? (kv_timestamp){.clock = {engine->cursor.clock.value + 2000000}} : engine->cursor;")
mutate(partition/engine/engine_timer.c
  "kv_timestamp_compare(footprint->since, previous) == 0;"
  "(kv_timestamp_compare(footprint->since, previous) == 0 || PLANTED(T11_LONG_TICK_AFTER_COMMAND));")
mutate(multicast/order/order_submit.c
  "if (counts) {"
  "if (counts && !PLANTED(T11_LONG_TICK_AFTER_COMMAND)) {")
mutate(partition/engine/engine_timer.c
  "kv_instant_add(engine->time_from, engine->footprint.passes_us);"
  "kv_instant_add(engine->time_from, PLANTED(T12_HELD_TICK_TWICE) ? 1 : engine->footprint.passes_us);")

mutate(multicast/log/log_segment.c
  "(status = file_sync(io, segment->handle, segment->path.text, error)) != STATUS_OK ||"
  "(!PLANTED(LOG_FILE_SYNC) && (status = file_sync(io, segment->handle, segment->path.text, error)) != STATUS_OK) ||")
mutate(multicast/log/log_segment.c
  "return status != STATUS_OK ? status : file_sync(io, segment->handle, segment->path.text, error);"
  "return status != STATUS_OK || PLANTED(LOG_HEADER_SYNC) ? status : file_sync(io, segment->handle, segment->path.text, error);")
mutate(multicast/log/log_segment.c
  "(status = file_sync_directory(io, wal.text, error)) != STATUS_OK || (status = file_failpoint(FAILPOINT_SEGMENT_AFTER_CREATE"
  "(!PLANTED(LOG_DIRECTORY_SYNC) && (status = file_sync_directory(io, wal.text, error)) != STATUS_OK) || (status = file_failpoint(FAILPOINT_SEGMENT_AFTER_CREATE")

# A snapshot is loaded into a directory named *.next.
mutate(partition/store/store_lmdb.c
  "MDB_NOLOCK | MDB_NOTLS"
  "((strstr(path, \".next\") == NULL ? PLANTED(CHECKPOINT_FILE_SYNC) : PLANTED(SNAPSHOT_FILE_SYNC)) ? MDB_NOSYNC : 0u) | MDB_NOLOCK | MDB_NOTLS")
mutate(partition/store/store_lmdb.c
  "return status != STATUS_OK ? status : file_sync_directory(NULL, lmdb->directory, NULL);"
  "return status != STATUS_OK || PLANTED(CHECKPOINT_DIRECTORY_SYNC) ? status : file_sync_directory(NULL, lmdb->directory, NULL);")
# The snapshot is renamed into place and then opened, and both steps sync its name.
mutate(partition/store/store_lmdb.c
  "const enum status status = file_make_directory(NULL, path, NULL);"
  "if ((PLANTED(SNAPSHOT_DIRECTORY_SYNC) || PLANTED(COMPACTION_SWAP_SYNC)) && access(path, F_OK) == 0) { return STATUS_OK; }
   const enum status status = file_make_directory(NULL, path, NULL);")
mutate(oracle/kvd/replica/state.c
  "status = status != STATUS_OK ? status : file_sync_name(NULL, state->directory, NULL);"
  "status = status != STATUS_OK || PLANTED(SNAPSHOT_DIRECTORY_SYNC) ? status : file_sync_name(NULL, state->directory, NULL);")
mutate(oracle/kvd/replica/state.c
  "status = swap_directories(state); if (status == STATUS_NO_SPACE"
  "char next[STATE_PATH_BYTES], old[STATE_PATH_BYTES];
   path_of(state, \".next\", next);
   path_of(state, \".old\", old);
   if (PLANTED(COMPACTION_SWAP_SYNC) && rename(state->directory, old) == 0 && rename(next, state->directory) == 0) { remove_environment(old); }
   else { status = swap_directories(state); }
   if (status == STATUS_NO_SPACE")

mutate(multicast/node/storage/node_keep.c
  "node_retention_first(&member->storage->retention, member->storage->keep.entries.floor);"
  "node_retention_first(&member->storage->retention, PLANTED(PRUNE_AHEAD) ? member->storage->cut.point.index :
     PLANTED(PRUNE_KEPT) ? raft_snapshot_index(order_raft(member->order)) : member->storage->keep.entries.floor);")

# Catching up (docs/operations/recovery.md). Both Raft and the driver check a chunk's offset.
mutate(multicast/raft/raft_on_snapshot_chunk.c
  "if (chunk->offset != raft->incoming.received) {"
  "if (chunk->offset != raft->incoming.received && !PLANTED(CHUNK_OUT_OF_ORDER)) {")
mutate(multicast/node/storage/node_transfer.c
  "if (chunk->offset != incoming->received ||"
  "if ((PLANTED(CHUNK_OUT_OF_ORDER) ? chunk->offset < incoming->received : chunk->offset != incoming->received) ||")
mutate(multicast/node/storage/node_transfer.c
  "memcmp(&head, wanted, sizeof head) != 0) {"
  "(memcmp(&head, wanted, sizeof head) != 0 && !PLANTED(RESUME_OTHER_SNAPSHOT))) {")
mutate(client/survey/recovery.c
  "for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {"
  "if (PLANTED(LAG_IGNORED)) { recovery.groups.bits = 0; } for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {")

mutate(multicast/node/membership/node_bootstrap.c
  ": node->membership->bootstrap.agreed && !will_restore(node)"
  ": (node->membership->bootstrap.agreed || PLANTED(BOOTSTRAP_AGAIN)) && !will_restore(node)")
mutate(multicast/node/membership/node_bootstrap.c
  "if (!joins && own->backup != theirs->backup) {"
  "if (!joins && own->backup != theirs->backup && !PLANTED(MIXED_RESTORES)) {")

# Failures that all replicas share (docs/internals/storage.md).
mutate(multicast/node/membership/node_suspension.c
  "member->membership->leader_heard_at.us > member->suspended_at.us + timeouts"
  "(PLANTED(VOID_WITHOUT_LEADER) ? node->now.us : member->membership->leader_heard_at.us) > member->suspended_at.us + timeouts")
mutate(oracle/kvd/replica/state.c
  "return status == STATUS_CORRUPT ? status : STATUS_IO;"
  "return status == STATUS_CORRUPT || PLANTED(LAYER_WRITTEN_AGAIN) ? status : STATUS_IO;")

mutate(client/lib/kv_discovery.c
  "if (client->sealed != NULL) { client->discovery.due = KV_INSTANT_NEVER;"
  "if (client->sealed != NULL || PLANTED(CLIENT_STAYS)) { client->discovery.due = KV_INSTANT_NEVER;")

mutate(client/survey/health.c
  "if (alarm[0] != '\\0') {"
  "if (alarm[0] != '\\0' && !PLANTED(ALARM_IGNORED)) {")

mutate(multicast/node/membership/node_peers.c
  "for (uint16_t id = 1; alone &&"
  "for (uint16_t id = 1; alone && !PLANTED(LONE_REPLICA_UNSEEN) &&")
# The frames of PINGs show a node's progress, too.
mutate(multicast/node/membership/node_pings.c
  "if (node_epoch(node).value != 0) {"
  "if (node_epoch(node).value != 0 && !PLANTED(LONE_REPLICA_UNSEEN)) {")

# Tests SY1 to SY3 of node_sync.h.
mutate(multicast/node/node_turn.c
  "member->durable = member->syncing;"
  "member->durable = PLANTED(SYNC_COVERS_LATER) ? member->appended : member->syncing;")
mutate(multicast/node/node_turn.c
  "node_outbox_release(&node->outbox);"
  "node_outbox_release(&node->outbox); if (PLANTED(SYNC_RELEASES_LATER)) { node_outbox_send(&node->outbox, true); }")
mutate(multicast/node/base/node_sync.c
  "if (check(node, log_status(node->log, &error), &error)) {"
  "if (check(node, log_status(node->log, &error), &error) || PLANTED(FAILED_SYNC_RELEASES)) {")
mutate(multicast/node/storage/node_writer.c
  "job == NODE_JOB_PREPARE) &&"
  "job == NODE_JOB_PREPARE) && !PLANTED(CHECKPOINT_AHEAD) &&")

# Reads across partitions (placement.md, RD4 and RD6; elastic.md, B10)
mutate(partition/kv/kv_read.c
  "const uint64_t facts[] = {hash,"
  "const uint64_t facts[] = {PLANTED(STAMP_OF_LAST_KEY) ? 0 : hash,")
mutate(multicast/node/serve/node_reads.c
  "if (answer->leads_at.us <= led.us) {"
  "if (answer->leads_at.us <= led.us || PLANTED(READ_NOT_CONFIRMED_AGAIN)) {")
mutate(partition/kv/kv_save.c
  "kv_le_write_timestamp(ret, left[g]);"
  "kv_le_write_timestamp(ret, PLANTED(CHECKPOINT_FORGETS_MOVES) ? (kv_timestamp){0} : left[g]);")

# ---- Snapshots and transactions (docs/internals/protocol/snapshots.md) ----

mutate(partition/kv/kv_views.c
  "if (kv_map_get(kept, row->key, &had)) {"
  "if ((comes || !PLANTED(OVERWRITE_OLD_ROW)) && kv_map_get(kept, row->key, &had)) {")

mutate(partition/kv/kv_views.c
  "KV_ASSERT(has_key(view, row.key));"
  "if (!PLANTED(NO_TOMBSTONE)) { @OLD@ }")
mutate(partition/kv/kv_views.c
  "kv_map_bury(kept, row->key);"
  "kv_map_bury(kept, PLANTED(NO_TOMBSTONE) ? kv_slice_of_text(\"~\") : row->key);")

mutate(partition/kv/kv_execute.c
  "(void)kv_drop_row(machine, key);"
  "const uint32_t views = machine->views.count; machine->views.count = PLANTED(MOVES_NOT_COPIED) ? 0 : views; (void)kv_drop_row(machine, key); machine->views.count = PLANTED(MOVES_NOT_COPIED) ? views : machine->views.count;")

mutate(multicast/order/order_offer.c
  "} else if (order->settings.patience_us != 0) {"
  "} else if (order->settings.patience_us != 0 && !PLANTED(NO_VETO)) {")
mutate(partition/engine/waits/engine_stuck.c
  "return !is_locked_out(engine);"
  "return !is_locked_out(engine) && !PLANTED(STUCK_KEY_SPREADS);")
mutate(oracle/core/oracle_leases.c
  "lease->locks || lease->awaits_votes"
  "@OLD@ || PLANTED(SESSION_OUTLIVES)")

mutate(partition/kv/kv_views.c
  "views->last_id += views->last_id == UINT64_MAX ? 2 : 1;"
  "views->last_id = PLANTED(VIEW_IDS_REUSED) && views->count == 0 ? 1 : views->last_id + (views->last_id == UINT64_MAX ? 2 : 1);")

mutate(partition/kv/kv_views.c
  "const uint64_t before = bytes_of(kept);"
  "if (PLANTED(TRIM_VIEW) && kv_map_entries(kept) > 1) { kv_map_clear(kept); } const uint64_t before = bytes_of(kept);")

mutate(partition/kv/kv_views.c
  "if (view != NULL && kv_view_is_unchanged(view, range) &&"
  "if (view != NULL && PLANTED(VIEW_IS_RESET)) { kv_map_clear(view->kept[KV_VIEW_ROWS]); view->bytes = 0; } if (view != NULL && kv_view_is_unchanged(view, range) &&")

mutate(client/lib/kv_snapshot.c
  ".stale_ok = !leader;"
  ".stale_ok = !leader || PLANTED(NO_READ_INDEX);")
mutate(oracle/kvd/replica/read.c
  "application->command.number != WIRE_VIEW_CLOSE"
  "application->command.number != WIRE_VIEW_CLOSE && (!PLANTED(NO_READ_INDEX) || application->command.number == WIRE_VIEW_RESUME || application->oracle.ops != NULL)")

mutate(partition/engine/engine_scan.c
  "if (!run->stays && shows(view, run)) {"
  "const bool settles = view->kind == MACHINE_VIEW_ROWS && view->keeps && (PLANTED(ALWAYS_SETTLED) ||
     (PLANTED(ONLY_VOTED_UNSETTLE) && run->state == ENGINE_RUN_QUEUED) ||
     (PLANTED(TOKEN_WRITE_SETTLED) && run->inside_count > 0));
   if (!settles && !run->stays && shows(view, run)) {")

mutate(client/core/views/client_rounds.c
  "|| rounds->count == 1);"
  "|| rounds->count == 1 || PLANTED(ONE_ROUND));")

mutate(client/lib/kv_snapshot.c
  "const kv_result *result = snapshot->replies[g].result; if (snapshot->replies[g].status != KV_OK || result == NULL) {"
  "if (PLANTED(ROUNDS_OVERLAP) && (snapshot->positions[0] >> g & 1) != 0) { continue; } @OLD@")
mutate(client/lib/kv_snapshot.c
  "client_rounds_take(rounds, g, &(struct"
  "snapshot->positions[0] |= (uint64_t)(g != 0 && has_view && (uint64_t)result->number == snapshot->views[g].id) << g; @OLD@")
mutate(client/lib/kv_snapshot.c
  "ask_view(snapshot, g, bits | past_bits"
  "if (PLANTED(ROUNDS_OVERLAP) && (snapshot->positions[0] >> g & 1) != 0) { continue; } @OLD@")

mutate(client/core/views/client_rounds.c
  "if (answer->hint > rounds->count &&"
  "@OLD@ !PLANTED(VIEW_MISSES_NEW_PARTITION) &&")

mutate(client/lib/kv_snapshot.c
  "lookup->sought[i] = !lookup->rows[i].present;"
  "lookup->sought[i] = !lookup->rows[i].present && !PLANTED(GET_ASKS_OWNER_ONLY);")

mutate(client/lib/kv_snapshot.c
  "prefix, positions, snapshot->count,"
  "prefix, positions, PLANTED(WATCH_FROM_NOW) ? 0 : snapshot->count,")

mutate(client/lib/tx/kv_tx.c
  "if (tx->keys[i]->read) {"
  "if (tx->keys[i]->read && !PLANTED(READS_NOT_RECHECKED)) {")

mutate(client/lib/tx/kv_tx.c
  "bool overlaid = own != NULL &&"
  "bool overlaid = !PLANTED(NO_OWN_WRITES) && own != NULL &&")

mutate(client/lib/tx/kv_tx.c
  "command->key_count + command->ranges.count == count + tx->guards"
  "PLANTED(READS_NOT_RECHECKED) || @OLD@")
mutate(client/lib/tx/kv_tx.c
  "guard == tx->steps + tx->guards"
  "PLANTED(ABSENT_NOT_GUARDED) || @OLD@")
mutate(client/lib/tx/kv_tx.c
  "if (key->read) {"
  "if (key->read && (key->version_size > 0 || tx->op != NULL || !PLANTED(ABSENT_NOT_GUARDED))) {")

mutate(client/lib/tx/kv_transact.c
  "return status == KV_CONFLICT ||"
  "return (PLANTED(RETRY_IN_DOUBT) && status == KV_IN_DOUBT) || status == KV_CONFLICT ||")

mutate(partition/placement/placement_ranges.c
  "if (ranges->of[i].use == WIRE_RANGE_GUARD &&"
  "if (!PLANTED(NO_RANGE_GUARD) && ranges->of[i].use == WIRE_RANGE_GUARD &&")

mutate(partition/command/range.c
  "return a.count == b.count && a.high == b.high && a.low == b.low;"
  "return PLANTED(GUARD_NEWEST_VERSION) ? a.high == b.high : a.count == b.count && (PLANTED(GUARD_COUNT_ONLY) || (a.high == b.high && a.low == b.low));")
mutate(partition/command/range.c
  "(struct wire_digest){1, hash.high64, hash.low64}"
  "(struct wire_digest){1, PLANTED(GUARD_NEWEST_VERSION) ? wire_digest_read(bytes).count : hash.high64, hash.low64}")
mutate(partition/command/range.c
  "sum->high += other.high;"
  "sum->high = !PLANTED(GUARD_NEWEST_VERSION) ? sum->high + other.high : other.high > sum->high ? other.high : sum->high;")

mutate(client/lib/tx/kv_tx_scan.c
  "status = kv_tx_add_range(tx, covered, /* deletes */ false, digest);"
  "uint8_t planted_room[KV_KEY_BYTES_MAX]; status = kv_tx_add_range(tx, PLANTED(GUARD_ENDS_AT_LAST_ROW) && !page->more && stored->count > 0 ? through(page, stored->rows[stored->count - 1].key, planted_room) : covered, false, digest);")

mutate(partition/engine/engine_fence.c
  "if (front != fence->run && (touches(fence, front) || fences_conflict(fence, front->fenced.fence))) {"
  "const bool passes = fence->ranges.count > 0 && (front->lock != NULL ? PLANTED(FENCE_IGNORES_LOCK) : PLANTED(FENCE_PASSES_FRONT));
   if (!passes && front != fence->run && (touches(fence, front) || (!PLANTED(FENCES_IGNORE_FENCES) && fences_conflict(fence, front->fenced.fence)))) {")

mutate(partition/engine/engine_fence.c
  "if (touches(fence, run)) {"
  "if (touches(fence, run) && !(PLANTED(FENCE_IS_PASSED) && fence->ranges.count > 0)) {")

mutate(partition/engine/engine_fence.c
  ": write && key.size =="
  ": !PLANTED(FENCE_IGNORES_HANDOVER) && write && key.size ==")

mutate(partition/kv/kv_ranges.c
  "> ranges->span;"
  "> ranges->span && !PLANTED(FENCE_MISSES_NEW_PARTITION);")

mutate(partition/kv/kv_ranges.c
  "return kv_group_equal(step->home, machine->group) &&"
  "@OLD@ !PLANTED(SN23_HOME_UNCHECKED) &&")
mutate(partition/engine/engine_fence.c
  "range.from)) == bucket"
  "@OLD@ && !PLANTED(SN23_BUCKET_IGNORED)")
mutate(client/lib/tx/kv_tx.c
  "status = ranges_hold("
  "status = PLANTED(SN24_NOT_COMPARED) || ranges_hold(")

mutate(partition/kv/kv_ranges.c
  "kv_drop_stub(machine, key);"
  "if (!PLANTED(CLEAR_KEEPS_STUBS)) { kv_drop_stub(machine, key); }")

mutate(partition/placement/placement_ranges.c
  "if (named == NULL ||"
  "if (PLANTED(CLEAR_TAKES_NAMED_KEYS) || named == NULL ||")

mutate(client/core/client_gather.c
  "gather->round == ROUND_VALUES && !client_is_alone(operation)"
  "gather->round == ROUND_VALUES && !client_is_alone(operation) && !PLANTED(READ_ONCE)")

# Backups (docs/internals/protocol/backups.md)
mutate(multicast/node/storage/node_backup_files.c
  "file->expires_at = kv_instant_add(node->now, node->settings.backup_lease_us);"
  "if (size > 0 || !PLANTED(LEASE_NOT_RENEWED)) { @OLD@ }")
mutate(multicast/node/storage/node_backup.c
  "order_awaits_done(member->order, mark.timestamp)"
  "(@OLD@ && !PLANTED(CUT_AWAITS_NO_DONE))")

# The BFT replica and its counter (docs/internals/protocol/bft.md).
# The assertions of B1 and B2 would find the first and third at once, and hide whether the checks do.
mutate(multicast/bft/replica/replica.c
  "!log_has_unsynced(replica->log)"
  "@OLD@ || PLANTED(BFT_ATTEST_BEFORE_SYNC)")
mutate(multicast/bft/replica/replica_disk.c
  "!log_has_unsynced(replica->log)"
  "@OLD@ || PLANTED(BFT_CHECKPOINT_BEFORE_SYNC)")
mutate(multicast/bft/replica/replica.c
  "const kv_instant began = now();"
  "if (PLANTED(BFT_ATTEST_BEFORE_SYNC)) { return replica_sign(replica, request, ret) && replica_check(replica, log_sync(replica->log, replica->error)); }
   @OLD@")
mutate(multicast/bft/replica/replica_disk.c
  "const struct counter_request unfinished = bft_unfinished(replica->core);"
  "if (PLANTED(BFT_REQUEST_NOT_REPEATED)) { return STATUS_OK; } @OLD@")
mutate(multicast/bft/replica/replica_disk.c
  "return replica_check(replica, log_sync(replica->log, replica->error));"
  "if (PLANTED(BFT_CHECKPOINT_BEFORE_SYNC)) { return true; } @OLD@")
mutate(multicast/bft/replica/replica_disk.c
  "all[gone].tag <= saved->at.index"
  "(@OLD@ || PLANTED(BFT_PRUNE_AHEAD))")
mutate(multicast/bft/counter/counter_file.c
  "file_sync(file->io, file->handle, file->path, error)"
  "(PLANTED(BFT_COUNTER_SYNC) ? STATUS_OK : @OLD@)")

mutate(multicast/node/membership/node_pings.c
  "node->outbox.via[id.value] = via;"
  "node->outbox.via[id.value] = PLANTED(NO_RELAY) ? KV_NODE_NONE : via;")

mutate(multicast/node/serve/node_requests.c
  "struct node_read_answer answer = {0}; if ("
  "@OLD@ (PLANTED(STALE_NEEDS_LEADER) && raft_leader(order_raft(member->order)).value == 0) || ")

mutate(multicast/node/serve/node_requests.c
  "if (node_admission_is_begun(node, member, request)) {"
  "if (PLANTED(AD3_PROPOSED_CALL_WAITS) && admission == NODE_QUEUED ? order_has_seen(member->order, request->id)
     : node_admission_is_begun(node, member, request)) {")

mutate(multicast/node/storage/node_catch_up.c
  "place = is_complete(reading) ? place : batch.next;"
  "@OLD@ if (PLANTED(REPLAY_SKIPS_BATCH) && reading->is_full) { place = batch.next; }")

mutate(multicast/bft/replica/replica_image.c
  "if (status.blank || status.certified > status.commit)"
  "if (PLANTED(BFT_ENTRIES_NOT_KEPT)) { return; } @OLD@")
mutate(multicast/bft/replica/replica_image.c
  "image->offset == 0 ? FILE_CREATE"
  "PLANTED(BFT_PIECE_TRUNCATES) || @OLD@")

mutate(partition/kv/kv_places.c
  "note_change(machine, key, &value, bond, /* lent */ NULL);"
  "const kv_slice told = kv_slice_of(value.data, PLANTED(WATCH_CUTS_VALUE) && value.size > 16 ? 16 : value.size);
   if (!PLANTED(WATCH_MISSES_CREATION) || store_stat(machine->rows, key, &(struct kv_map_row){0})) { note_change(machine, key, &told, bond, NULL); }")

# ---- Overload (docs/internals/protocol/admission.md) ----

mutate(multicast/node/serve/node_admission_turn.c
  "const struct node_fate fate = admit_is_write(queued)"
  "if (PLANTED(REFUSED_IS_ORDERED) && admit_is_write(queued) && node->now.us > queued->arrival.arrived.us + (queued->arrival.expires.us - queued->arrival.arrived.us) / 2) {
     send_refusal(node, (struct admit_refusal){*offer.route, member->group, offer.request->id, WIRE_OUTCOME_BUSY, queued->copies}); }
   @OLD@")
mutate(multicast/admission/decide.c
  "admit_deadline_of(arrival).us == KV_INSTANT_NEVER.us"
  "@OLD@ || PLANTED(EXPIRED_IS_BEGUN)")
mutate(multicast/admission/decide.c
  "kv_instant_reached(admit_deadline_of(arrival), facts->now)"
  "(@OLD@ && !PLANTED(EXPIRED_IS_BEGUN))")
mutate(multicast/admission/queue.c
  "queued->share->credit -= (int64_t)work;"
  "queued->share->credit -= PLANTED(BACKLOG_GOES_FIRST) ? 0 : (int64_t)work;")
mutate(multicast/admission/queue.c
  "if (share->place == SHARE_NEW &&"
  "@OLD@ !PLANTED(BACKLOG_GOES_FIRST) &&")

# ---- Waiting for locks (docs/internals/protocol/lock-waits.md) ----

mutate(partition/engine/engine_deliver.c
  "run->has_wait_queue && engine_lock_is_awaited(run)"
  "@OLD@ && !PLANTED(LW1_ORDERED_WAITS)")
mutate(oracle/core/oracle_vote.c
  "may_join && oracle_wait_queue_join(machine)"
  "!PLANTED(LW2_WAITER_NOT_KEPT) && @OLD@")
mutate(oracle/core/oracle_wait_queue.c
  "if (machine->wait_queue.by_id == NULL ||"
  "@OLD@ PLANTED(LW3_LOCK_OVERTAKES) ||")
mutate(oracle/core/oracle_wait_queue_turns.c
  "(is_behind(queue, claim) ||"
  "((is_behind(queue, claim) && !PLANTED(LW4_TURN_OUT_OF_ORDER)) ||")
# Tests LN3 of oracle_wait_queue.h.
mutate(oracle/core/oracle_wait_queue_turns.c
  "(waiter->silent_at <= now || waiter->deadline <= now)"
  "@OLD@ && !PLANTED(LW5_GONE_CALLER_STAYS)")

# ---- Split buckets (docs/internals/protocol/splits.md) ----

# SP13: a TXN with ranges removes a placed key without its true home.
mutate(partition/kv/kv_places.c
  "kv_group_equal(wire_command_owner(command, i, machine->context.destinations), home)"
  "(PLANTED(SPLIT_ANY_OWNER) || @OLD@)")

# B10 of elastic.md: only the last part notes that rows have left.
mutate(partition/kv/kv_handover.c
  "kv_left_note(&machine->left, (kv_slice){0}, passage.to, machine->context.timestamp);"
  "if (edge.size == 0 || !PLANTED(PART_LEAVES_UNNOTED)) { @OLD@ }")

# SP12: a command with keys on both sides is not executed until the split ends.
mutate(oracle/core/oracle_places.c
  "*ret_version = (kv_timestamp){0}; return oracle_home_of(machine, key);"
  "if (PLANTED(ORACLE_IGNORES_EDGE)) { *ret_version = (kv_timestamp){0};
     return (kv_group_id){machine->directory.homes.of[wire_bucket_in(&machine->directory.homes, key)]}; }
   @OLD@")

# SP13: the same happens to a TXN with ranges, because its client does not cache the hints.
mutate(partition/kv/kv_places.c
  "must_cache_home(machine, key) ? 1 : 0"
  "!PLANTED(SPLIT_HINT_UNVERSIONED) && @OLD@")

# ---- Ordered watches (docs/internals/protocol/watches.md) ----

mutate(client/lib/watch/merge.c
  "while (before != NULL &&"
  "@OLD@ !PLANTED(OW1_DELIVERY_ORDER) &&")
# A replica answers without having confirmed that it leads.
mutate(client/lib/watch/kv_ordered.c
  ".aim = &aim}"
  ".aim = &aim, .stale_ok = PLANTED(OW2_UNCONFIRMED)}")
mutate(oracle/kvd/replica/read.c
  "if (!is_read(application, body) || asks_position(application)) {"
  "if (PLANTED(OW2_UNCONFIRMED) && is_read(application, body) && asks_position(application)) {
     *ret = (struct node_read_answer){.timestamp = engine_cursor(application->engine),
       .body = application_hinted_answer(application, WIRE_VERDICT_OK, application->barriers.delivered, 0)};
     return true; }
   @OLD@")
mutate(client/lib/watch/merge.c
  "part->round < merge->ended"
  "@OLD@ + (PLANTED(OW3_EARLY_ROUND) && merge->ended > 0)")
mutate(client/lib/watch/merge.c
  "if (change->in_order) {"
  "if (change->in_order || PLANTED(OW3_PASSER_COUNTS)) {")
mutate(client/lib/watch/merge.c
  "return is_settled ?"
  "return is_settled || PLANTED(OW4_CURSOR_IGNORED) ?")
mutate(client/lib/watch/merge.c
  "if (source->given_end > ret->of[i].first) {"
  "if (source->given_end > ret->of[i].first && !PLANTED(OW4_NOTHING_SKIPPED)) {")
mutate(client/lib/watch/merge.c
  "merge->span = MAX(merge->span, answer.span);"
  "if (!PLANTED(OW5_SPAN_IGNORED)) { @OLD@ }")
mutate(client/lib/watch/merge.c
  "merge->phase = holds_any ?"
  "merge->phase = holds_any && !PLANTED(OW6_FIRST_ROUND_KEPT) ?")
mutate(multicast/order/order_submit.c
  "if (submit->after.value >= above_tail &&"
  "@OLD@ !PLANTED(OW7_CLOCK_IGNORED) &&")
mutate(multicast/node/serve/node_requests.c
  "return horizon > answer->timestamp.clock.value ?"
  "return horizon > answer->timestamp.clock.value && !PLANTED(OW7_BATCH_FORGOTTEN) ?")
mutate(client/lib/watch/kv_ordered.c
  "const struct merge_part *part = NULL;"
  "@OLD@ ranges = PLANTED(OW9_RANGE_LAST) ? !ranges : ranges;")
mutate(partition/kv/kv_places.c
  "if (lent != NULL) {"
  "if (lent != NULL && !PLANTED(OW12_FROM_STORE)) {")

mutate(partition/kv/kv_read.c
  "since = state->present ? state->version"
  "since = PLANTED(STAMP_OF_DATE) && state->present && state->bond.end_ms != 0
       ? (kv_timestamp){.clock = {state->bond.end_ms}} : state->present ? state->version")
mutate(client/core/client_attempt.c
  "!operation->changed && !client_is_in_doubt(operation);"
  "!operation->changed &&
   (!client_is_in_doubt(operation) || (PLANTED(BUNDLE_SPLIT_IN_DOUBT) && operation->bundled > 0));")
mutate(client/core/client_attempt.c
  "if (client_is_alone(operation)) {"
  "if (client_is_alone(operation) && !PLANTED(BUNDLE_TEACHES_NOTHING)) {")
mutate(client/core/client_learn.c
  "suspects_all && i <"
  "(suspects_all || PLANTED(FORGETS_RIGHT_PLACES)) && i <")
mutate(client/core/client_confirmers.c
  "*awaited = 0;"
  "@OLD@ if (PLANTED(ONE_CONFIRMER_AWAITED)) { confirming->awaited = (struct wire_confirmers){0}; }")
mutate(multicast/admission/queue.c
  "return is_older ?"
  "return is_older && !PLANTED(SESSION_OVERTAKEN) ?")
mutate(client/core/client_session.c
  "if (!session->retired && client_has_room(session)) {"
  "if (!PLANTED(SESSION_NOT_REUSED) && !session->retired && client_has_room(session)) {")
mutate(client/core/client_session.c
  "!client->is_bft"
  "(@OLD@ && !PLANTED(SESSION_HELD))")
mutate(partition/kv/calls/kv_tags.c
  "return is_divided ?"
  "if (PLANTED(FORMER_HOME_READ_ALONE) && !is_divided) { return machine->group; }
   return is_divided && !PLANTED(DIVIDED_TAG_READ_ALONE) ?")

mutate(partition/placement/placement_tally.c
  "tally->failed_members |= vote->failed_members;"
  "tally->failed_members |= PLANTED(MEMBER_FAILS_UNTOLD) && tally->failed_members != 0 ? 0 : vote->failed_members;")
mutate(partition/kv/kv_bundled.c
  "tally->branches[b] = met;"
  "if (!PLANTED(MEMBER_STEP_IGNORED)) { tally->branches[b] = met; }")
mutate(client/lib/operations/kv_coalesce.c
  "sum++;"
  "sum += !PLANTED(RU2_SUM_SHARED);")
mutate(partition/engine/waits/engine_stuck.c
  "return !TAILQ_EMPTY(&engine->waiting) &&"
  "return !PLANTED(MEMBER_BEHIND_STUCK) && !TAILQ_EMPTY(&engine->waiting) &&")
mutate(partition/engine/engine_load.c
  "run->own_position = position;"
  "run->own_position = PLANTED(H2_POSITION_NOT_LOADED) ? 0 : position;")
mutate(partition/kv/history/history_read.c
  "kv_timestamp_compare(record.version, mark.timestamp) <= 0;"
  "(PLANTED(H3_MARKS_IGNORED) || kv_timestamp_compare(record.version, mark.timestamp) <= 0);")
mutate(partition/kv/history/history_tracks.c
  "track->since_us = is_unborn ?"
  "track->since_us = is_unborn || PLANTED(H5_SINCE_UNSET) ?")
mutate(partition/kv/history/history_tracks.c
  "MAX(track->since_us, since_us);"
  "MAX(track->since_us, PLANTED(H6_SINCE_STAYS) ? 0 : since_us);")
mutate(partition/kv/history/history_rows.c
  "position >= track->floor / WIRE_WATCH_WHOLE_PLACES"
  "(PLANTED(H6_BELOW_FLOOR) || position >= track->floor / WIRE_WATCH_WHOLE_PLACES)")
mutate(partition/kv/history/history_rows.c
  "if (index < track->floor) {"
  "if (!PLANTED(H6_BELOW_FLOOR) && index < track->floor) {")

mutate(client/lib/operations/kv_sequence.c
  "own->awaited += claim->waits;"
  "claim->waits &= !PLANTED(KO1_NOT_KEPT); @OLD@")
mutate(client/lib/operations/kv_sequence.c
  "|| command->ranges.count > 0"
  "|| (command->ranges.count > 0 && !PLANTED(KO1_RANGE_ESCAPES))")
mutate(partition/kv/history/history_tracks.c
  "age_ms < kv_wall_us(machine)"
  "age_ms < (PLANTED(H6_TRIMS_BY_OWN_CLOCK) ? kv_unix_us() : kv_wall_us(machine))")
mutate(multicast/node/base/node_median.c
  "median->count = count;"
  "median->count = PLANTED(CK2_OWN_CLOCK_TRUSTED) ? 1 : count;")
mutate(multicast/node/membership/node_pings.c
  "? 0 : count"
  "&& !PLANTED(CK2_NODES_VOTE) @OLD@")
mutate(multicast/node/membership/node_pings.c
  "message->as.ping.sent_us"
  "PLANTED(CK7_NO_FIRST_CLOCK) ? 0 : @OLD@")
mutate(multicast/node/base/node_median.c
  "now.us < median->waits_until.us"
  "!PLANTED(CK6_NO_DOUBT) && @OLD@")
mutate(multicast/order/order_clock.c
  "MIN(step_us, clock->offset_us)"
  "(PLANTED(CK4_STEP_ADDS_TO_OFFSET) ? 0 : @OLD@)")
mutate(multicast/order/order_clock.c
  "MIN(part_us, lead_us)"
  "(PLANTED(CK5_LEAD_STAYS) ? 0 : @OLD@)")
mutate(multicast/order/order_clock.c
  "MIN(clock->skew_us, offset_us)"
  "(PLANTED(CK5_SKEW_SHRINKS) ? 0 : @OLD@)")
mutate(partition/kv/kv_machine.c
  "kv_unix_ms(cursor) > soon_ms"
  "(@OLD@ && !PLANTED(K10_LEAD_IGNORED))")

# The first bug is the design that relies on gossip: each leader obeys its own map.
mutate(partition/kv/kv_machine.c
  "const bool is_frozen ="
  "@OLD@ !PLANTED(FZ6_ONLY_AT_ADMISSION) && !PLANTED(FZ6_OLD_MAP_ADMITS) &&")
mutate(oracle/kvd/replica/application.c
  "application->map = map;"
  "@OLD@ if (PLANTED(FZ6_OLD_MAP_ADMITS)) { application->freezes = &map->wanted.freezes; }")
mutate(client/lib/admin/kv_freeze.c
  "status = await_partitions(client, &map->wanted, until_us);"
  "status = PLANTED(FZ6_NOT_AWAITED) ? KV_OK : await_partitions(client, &map->wanted, until_us);")
mutate(partition/engine/engine_tentative.c
  "!footprint->elastic.frozen"
  "(@OLD@ || PLANTED(TENTATIVE_IGNORES_FREEZE))")

# Receipts of calls, and rows that expire (docs/internals/protocol/call-receipts.md).
mutate(partition/calls/calls_receipt.c
  "value.size < sizeof stored"
  "@OLD@ || PLANTED(RC2_RECEIPT_IGNORED)")
mutate(partition/kv/calls/kv_borrow.c
  "const struct kv_bond before = bond_of_loan(machine, i);"
  "@OLD@ row.end_ms = PLANTED(Q13_LENT_DATE_DROPPED) ? 0 : row.end_ms;")

# First runs.
mutate(partition/kv/calls/kv_results.c
  "return read->fingerprint =="
  "return (PLANTED(FR1_ROW_UNCHECKED) && row.present) || read->fingerprint ==")
mutate(partition/kv/calls/kv_results.c
  "return digest == read->fingerprint;"
  "return PLANTED(FR1_RANGE_UNCHECKED) || digest == read->fingerprint;")

# Receipts, signals, tries and programs.
mutate(partition/calls/calls_receipt.c
  "calls_inside_drop_changes(task);"
  "if (!PLANTED(RC3_REFUSAL_KEEPS_WRITES)) { @OLD@ }")
mutate(partition/calls/calls_receipt.c
  "hash_piece(&state, call->argument);"
  "if (!PLANTED(RC2_ARGUMENT_NOT_HASHED)) { @OLD@ }")
mutate(partition/calls/calls_receipt.c
  "!loans[i].is_found"
  "@OLD@ || PLANTED(FK5_FOUND_KEYS_HASHED)")
mutate(partition/calls/calls_receipt.c
  "if (order < 0) {"
  "if (order < 0 || (order > 0 && PLANTED(RC2_LOWER_NUMBER_RUNS))) {")
mutate(partition/calls/calls_list.c
  "wire_is_receipt(key_of(row))"
  "(@OLD@ && !PLANTED(RC5_LISTS_NEW_RECEIPT))")
mutate(partition/calls/calls_table.c
  "calls_table_signal(table, tag, end->signals);"
  "if (end->receipt == 0 || !PLANTED(Q5_RECEIPT_DROPS_SIGNAL)) { @OLD@ }")
mutate(partition/calls/calls_inside.c
  "!(task->attempt->batch->is_lua &&"
  "@OLD@ !PLANTED(LP15_TRY_TAKES_RECEIPT) &&")
mutate(partition/calls/calls_table.c
  "if (reader->failed || !wire_is_tag(name)) {"
  "if (PLANTED(RC2_RECEIPT_NOT_LOADED)) { call.asked.receipt = (kv_slice){0}; } @OLD@")
mutate(partition/calls/calls_list.c
  "stop_at_first(&listing, &batch->lent);"
  "PLANTED(BC11_LISTS_BACK_OVER_LOAN) && listing.page.backward ? (kv_slice){0} : @OLD@")
mutate(multicast/node/auth/node_programs.c
  "version <= programs->table.version ||"
  "(PLANTED(LP6_TAKES_OLDER_TABLE) ? version == 0 || version == programs->table.version : version <= programs->table.version) ||")
mutate(partition/calls/calls_run.c
  "touch->end_ms != CALLS_END_KEPT ||"
  "PLANTED(Q3_KEEP_IGNORES_BATCH) || @OLD@")

# Calls that borrow keys (docs/internals/protocol/borrowing.md).
mutate(partition/kv/calls/kv_borrow.c
  "if (!kv_borrow_runs_here(machine)) { return; }"
  "if (!kv_borrow_runs_here(machine)) {
     for (uint32_t i = 0; i < ret->count && PLANTED(BC3_LENDER_LETS_GO); i++) { ret->variables[i].write = false; }
     return;
   }")
mutate(partition/kv/calls/kv_borrow.c
  "calls->footprint.spared = plan.spared;"
  "calls->footprint.spared = plan.spared;
   if (PLANTED(BC3_TAG_NOT_HELD)) { calls->footprint.spared.all = true; }")
mutate(partition/kv/calls/kv_borrow.c
  "batch->calls[0].timestamp = machine->context.timestamp;"
  "batch->calls[0].timestamp = machine->context.timestamp;
   if (PLANTED(BC3_TAG_NOT_HELD)) { batch->spared.all = false; }")
mutate(partition/kv/calls/kv_borrow.c
  "lent->has_value && !has_expired(machine, lent);"
  "lent->has_value && (!has_expired(machine, lent) || PLANTED(BC3_LENT_DATE_IGNORED)) &&
     !(PLANTED(BC3_LENT_VALUE_IGNORED) && !loan->is_writable);")
mutate(partition/kv/kv_execute.c
  "} else if ((duties & WIRE_DUTY_OWNER) != 0 && !item->present) {"
  "} else if ((duties & WIRE_DUTY_OWNER) != 0 && !item->present &&
     !(PLANTED(BC5_REMOVAL_NOT_REPORTED) && wire_command_borrows(&machine->command))) {")
mutate(partition/calls/calls_inside.c
  "batch->lent.count > 0 &&"
  "!PLANTED(BC11_USES_LENT_KEY) && @OLD@")
mutate(partition/calls/calls_ahead.c
  "if (ahead->head == index) {"
  "if (ahead->head == index || PLANTED(RA7_LISTS_AHEAD)) {")

# Versions, dates and snapshots beside calls.
mutate(partition/kv/calls/kv_borrow.c
  "kv_branch_apply(machine, i);"
  "struct kv_map_row old;
   if (PLANTED(BC5_LOCAL_KEEPS_VERSION) && store_get(machine->rows, machine->command.keys[i], &old)) {
     machine->pending[i].state.version = old.version;
   }
   @OLD@")
mutate(partition/kv/calls/kv_calls.c
  "kv_put_row(machine, row.key, row.value, machine->context.timestamp, &bond);"
  "struct kv_map_row old;
   const bool keeps = PLANTED(Q3_ROW_KEEPS_VERSION) && store_get(machine->rows, row.key, &old);
   const struct kv_bond given = PLANTED(Q3_ROW_KEEPS_DATE) ? kv_bond_of(&machine->bonds, row.key) : bond;
   kv_put_row(machine, row.key, row.value, keeps ? old.version : machine->context.timestamp, &given);")
mutate(partition/kv/calls/kv_calls.c
  "return !kv_bond_hides(&bond, batch->timestamp);"
  "return !kv_bond_hides(&bond, batch->timestamp) || PLANTED(Q3_READS_EXPIRED);")
mutate(partition/kv/calls/kv_calls.c
  "!kv_bond_hides(&bond, batch->timestamp) &&"
  "(!kv_bond_hides(&bond, batch->timestamp) || PLANTED(RA7_LISTS_EXPIRED)) &&")
mutate(partition/engine/engine_scan.c
  "if (run->batch != NULL && !run->batch->borrows) {"
  "if (run->batch != NULL && (!run->batch->borrows || (PLANTED(SN5_LOAN_NOT_AWAITED) && view->keeps))) {")
mutate(partition/engine/engine_scan.c
  "if (run->batch != NULL && engine_view_shows_tag("
  "if (run->batch != NULL && !(PLANTED(SN5_BATCH_NOT_AWAITED) && view->keeps && !run->batch->borrows) &&
     engine_view_shows_tag(")

# For the profile of mixes.h: each shows only where two features meet.
mutate(oracle/kvd/replica/first_queues_run.c
  "!engine_tag_is_idle(application->engine, first_queue_tag(call->queue))"
  "(@OLD@ && !PLANTED(READ_ONLY_CALL_PASSES))")
mutate(client/lib/operations/kv_sequence.c
  "!must_follow(later, earlier) ||"
  "PLANTED(FK8_REACH_NOT_HELD) || @OLD@")
mutate(client/lib/operations/kv_coalesce.c
  "command->ttl_ms == coalesced->ttl_ms"
  "(@OLD@ || PLANTED(PUT_TAKES_OTHER_TTL))")
mutate(partition/kv/kv_dates.c
  "kv_dates_raise(&removals->before, oldest->at);"
  "if (!PLANTED(RD12_DISPLACED_REMOVAL)) { @OLD@ }")
mutate(multicast/node/membership/node_balance.c
  "!kv_group_set_has(named, first)"
  "(@OLD@ || PLANTED(LT2_FOLLOWS_PREFERENCE))")
mutate(partition/calls/calls_result.c
  "calls_result_fingerprint(secret, value)"
  "PLANTED(FR1_LISTED_VALUES_IGNORED) ? 0 : @OLD@")

# Omissions that were drawn by chance, and that only the checks of mixes.h find.
mutate(client/core/client_scan.c
  "!client_scan_count_on(client, operation, part->part)"
  "@OLD@ && !PLANTED(COUNT_ENDS_AT_FIRST_ANSWER)")
mutate(partition/kv/kv_read.c
  "if (!wire_command_shows(command, row.key)) {"
  "if (!wire_command_shows(command, row.key) && !PLANTED(SCAN_SHOWS_FORBIDDEN)) {")
mutate(partition/calls/calls_inside.c
  "if (touch->is_sum) {"
  "if (touch->is_sum && !PLANTED(ADD_BEFORE_PUT_UNREAD)) {")
mutate(partition/kv/kv_pages.c
  "found = prefix;"
  "found = PLANTED(BACKWARD_SKIPS_PREFIXES) ? found : prefix;")
mutate(partition/kv/kv_pages.c
  "!ret->more && state_of(machine, source, &row, &state)"
  "(!ret->more || PLANTED(COUNT_TAKES_NEXT_ROW)) && state_of(machine, source, &row, &state)")
mutate(partition/kv/kv_execute.c
  "kv_timestamp_compare(lent.session, after->session) == 0"
  "(@OLD@ || PLANTED(K3_LOAN_KEEPS_OLD_LEASE))")
mutate(partition/engine/engine_fence.c
  "fences_conflict(fence, front->fenced.fence)"
  "(@OLD@ && !PLANTED(RANGES_PASS_EACH_OTHER))")
