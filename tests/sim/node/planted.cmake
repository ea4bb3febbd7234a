# The planted bugs of kvsim-node (planted.h), in the form of ../mutants/mutants.cmake.

mutate(multicast/node/node_effects.c
  "bool waits = sends[i].after > member->durable;"
  "bool waits = sends[i].after > member->durable && !PLANTED(ACK_BEFORE_SYNC);")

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

mutate(multicast/node/storage/node_checkpoint.c
  "&member->retention, raft_snapshot_index(order_raft(member->order)));"
  "&member->retention, PLANTED(PRUNE_AHEAD) ? member->cut.point.index : raft_snapshot_index(order_raft(member->order)));")

mutate(multicast/node/membership/node_origin.c
  ": node->origin.agreed && !node->door.shy;"
  ": (node->origin.agreed || PLANTED(BOOTSTRAP_AGAIN)) && !node->door.shy;")
mutate(multicast/node/membership/node_origin.c
  "if (!joins && own->backup != theirs->backup) {"
  "if (!joins && own->backup != theirs->backup && !PLANTED(MIXED_RESTORES)) {")

mutate(client/lib/kv_discovery.c
  "if (client->sealed != NULL) { client->discovery.due = KV_INSTANT_NEVER;"
  "if (client->sealed != NULL || PLANTED(CLIENT_STAYS)) { client->discovery.due = KV_INSTANT_NEVER;")

mutate(client/survey/health.c
  "if (alarm[0] != '\\0') {"
  "if (alarm[0] != '\\0' && !PLANTED(ALARM_IGNORED)) {")

mutate(multicast/node/membership/node_peers.c
  "for (uint16_t id = 1; alone &&"
  "for (uint16_t id = 1; alone && !PLANTED(LONE_REPLICA_UNSEEN) &&")

# node_sync.h, SY1 to SY3
mutate(multicast/node/node_sync.c
  "member->durable = member->syncing;"
  "member->durable = PLANTED(SYNC_COVERS_LATER) ? member->appended : member->syncing;")
mutate(multicast/node/node_sync.c
  "node_outbox_release(&node->outbox);"
  "node_outbox_release(&node->outbox); if (PLANTED(SYNC_RELEASES_LATER)) { node_outbox_send(&node->outbox, true); }")
mutate(multicast/node/node_sync.c
  "if (check(node, log_status(node->log, &error), &error)) { /* SY3 */"
  "if (check(node, log_status(node->log, &error), &error) || PLANTED(FAILED_SYNC_RELEASES)) {")
mutate(multicast/node/storage/node_writer.c
  "job == NODE_JOB_PREPARE) &&"
  "job == NODE_JOB_PREPARE) && !PLANTED(CHECKPOINT_AHEAD) &&")
