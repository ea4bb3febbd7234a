/* SPDX-License-Identifier: Apache-2.0 */
/* node_storage: the interface of the storage layer to the later layers.
 *
 * The layer owns the node's files of replicated data: the records in the log, checkpoints, the
 * snapshots for other replicas and for backups, and the disk's reserve. The header of each part
 * explains its model and invariants.
 *
 * Threads.    Only the node's thread calls these functions.
 * Ownership.  Inputs are borrowed until the call returns.
 * Errors.     A function without a status reports a failed disk with node_fail. */
#ifndef KV_NODE_STORAGE_H
#define KV_NODE_STORAGE_H

#include "multicast/node/base/node_internal.h"

/* ---- Opening and closing ---- */

void node_storage_open(struct node *node);
void node_storage_open_member(struct node_member *member);

/* Start the writer thread, unless it runs already or no replica has checkpoints. */
void node_jobs_open(struct node *node);

/* Wait for the running job, and end that thread. Call this before anything else is closed. */
void node_writer_close(struct node *node);

/* Return whether that thread has a job of this replica, or its result. */
bool node_writer_has(const struct node *node, const struct node_member *member);

/* A replica leaves a running node. Call this before node_storage_close_member. */
void node_storage_drop_member(struct node *node, struct node_member *member);
void node_storage_close_member(struct node_member *member);
void node_storage_close(struct node *node);

/* Delete the checkpoint of a group that has no replica here. */
void node_storage_remove_state(const struct node *node, kv_group_id group);

/* ---- Recovery, in this order ---- */

KV_MUST_CHECK enum status node_recover_begin(const struct node *node, struct node_error *error);

/* Take the next record of the log. The replica has no cores yet. */
KV_MUST_CHECK enum status node_recover_record(struct node *node, struct node_member *member,
                                              const struct log_record *record,
                                              struct node_error *error);

/* Restore new cores from the checkpoint and those records. If they do not fit but peers can rebuild
 * the replica, return OK with a cause other than NODE_TRUSTED. The cores are of no use then. */
KV_MUST_CHECK enum status node_recover_member(struct node *node, struct node_member *member,
                                              enum node_suspension *ret_cause,
                                              struct node_error *error);

/* Forget where the replica's records stand in the log. */
void node_recover_forget(struct node_member *member);

/* Open the empty checkpoint of a replica that is added to a running node. */
KV_MUST_CHECK enum status node_recover_blank(struct node *node, struct node_member *member,
                                             struct node_error *error);

/* ---- Replicas that cannot be trusted ---- */

/* Return the directory of the replica's checkpoint. */
const char *node_storage_path(const struct node_member *member);

/* Write the replica's entries beside its checkpoint. Together they are all that it knew. */
enum status node_set_entries_aside(struct node *node, const struct node_member *member,
                                   struct file_error *error);

/* Keep the checkpoint under another name, so that it is not used again. After IO it still has its
 * name. */
enum status node_set_aside(struct node *node, const struct node_member *member);

/* Make all of the replica's records in the log void, durably, and give it a new tag. */
enum status node_void_records(struct node *node, struct node_member *member,
                              struct node_error *error);

/* Set the checkpoint aside and fail the node, because the replica's answers may be wrong. */
void node_distrust(struct node *node, const struct node_member *member, const char *why);

/* Fail the node if an application has met damage on the disk. */
void node_storage_check_health(struct node *node);

/* Look for files that have been deleted or truncated, and write their content again. */
void node_files_tick(struct node *node);
bool node_files_are_lost(const struct node *node);

/* Append the problem, while a restart would miss such a file. */
void node_files_notes(const struct node *node, struct kv_buffer *ret);

/* ---- The log ---- */

/* Add the records in the replica's effects to the log's batch. */
void node_storage_append(struct node *node, struct node_member *member);

/* A sync has made records of the replica durable. Call this before its cores are told. */
void node_storage_on_durable(const struct node *node, struct node_member *member);

/* Return whether the replicas hold more entries than settings.log_bytes_max. */
bool node_storage_log_is_full(const struct node *node);

/* Return whether there is room for what a peer's message would add to the log. An APPEND is always
 * taken, but may lose its entries. */
bool node_storage_takes_message(struct node *node, struct wire_message *message);

/* Note how far another replica has the log. */
void node_keep_on_report(struct node_member *member, const struct wire_message *message);

/* Send such reports, and give up the entries that need not or cannot be kept. */
void node_keep_tick(struct node *node);

/* At a leader, return a replica that is behind because the log has outgrown its room during the
 * transfer of a snapshot, or none. */
kv_node_id node_keep_restarted_transfer(const struct node_member *member);

/* Give up the segments that nobody needs any more. Call this once in an iteration. */
void node_keep_prune(struct node *node);

/* ---- Disk space ---- */

/* Return whether the disk has to be measured now, although its timer is not due. */
bool node_space_begin_turn(struct node *node);

/* Measure the disk. */
void node_storage_tick(struct node *node);

/* Return whether less than the reserve is free, and whether commands that free space still fit. */
bool node_space_is_low(const struct node *node);
bool node_space_allows_frees(const struct node *node);

/* Return whether the disk or a replica is so full that 'kvctl doctor' warns of it. */
bool node_space_is_scarce(const struct node *node);

/* Return whether NODE_RELIEF_HELPS still fits: on the disk, and in memory if checkpoints fail. */
bool node_space_allows_help(const struct node *node);
bool node_checkpoint_allows_help(const struct node *node, const struct node_member *member);

/* Return whether the disk has room to write so much of stored values again, and count that. */
bool node_space_takes_copies(struct node *node, struct node_member *member, uint64_t bytes);

/* Forget the copies that checkpoints have written. At most `most` bytes are still unwritten. */
void node_space_settle_copies(struct node *node, uint64_t most);
bool node_space_owes_much(const struct node *node);

/* Reserve room in the log for a command. Return false if there is none. */
bool node_space_takes_request(struct node *node, uint64_t bytes);

/* ---- Checkpoints and backups ---- */

/* End the writer's job if it is done, and begin the next. Call this at the end of an iteration. */
void node_jobs_turn(struct node *node);

/* Have this replica write a checkpoint, unless its last one has all that it has delivered. */
void node_checkpoint_want(struct node_member *member);

/* Have every replica write a checkpoint. Return how many of them can. */
uint32_t node_checkpoint_want_all(struct node *node);

/* Return whether a leader has to refuse new writes, because no checkpoint will make room soon. */
bool node_checkpoint_is_behind(const struct node *node, const struct node_member *member);

/* Return whether those writes have to wait in the queue, because of the running checkpoint. */
bool node_checkpoint_slows_writes(const struct node *node, const struct node_member *member);

/* Return how much work light writers may still begin meanwhile, and count what they have begun. */
uint64_t node_checkpoint_allowance(const struct node *node, const struct node_member *member);
void node_checkpoint_spend(struct node_member *member, uint64_t work);

/* Return whether the last checkpoint has failed, and whether the write buffer is full as well. */
bool node_checkpoint_has_failed(const struct node_member *member);
bool node_checkpoint_refuses_writes(const struct node *node, const struct node_member *member);

/* Say why the checkpoint has failed and what to do, for the log, the status and clients. */
#define NODE_CHECKPOINT_WHY_BYTES 160
void node_checkpoint_explain(const struct node_member *member, char ret[NODE_CHECKPOINT_WHY_BYTES]);

/* Return why the application has long made no copy for a checkpoint, and what to do, or NULL. */
const char *node_checkpoint_obstacle(const struct node_member *member);

void node_backup_on_request(struct node *node, const struct net_route *route, kv_group_id group,
                            const struct wire_backup_request *request);

/* A backup has Raft confirm the leadership with such a token. The lower bits are the cut's
 * clock. */
#define NODE_BACKUP_TOKEN (UINT64_C(1) << 62U)
void node_backup_on_confirmed(struct node_member *member, uint64_t token, bool leads);

/* Return whether a backup keeps the replica's checkpoints from beginning. */
bool node_backup_holds(const struct node *node, const struct node_member *member);
bool node_backup_is_busy(const struct node_member *member); /* and not only announced */

/* ---- Changed rows (node_buffer.c) ---- */

/* Ask for a checkpoint of each replica whose changed rows take much of the write buffer. */
void node_buffer_want_checkpoints(struct node *node);

/* Return whether a replica's rows fill it, and whether its commands must wait for a checkpoint. */
bool node_buffer_is_full(const struct node *node, const struct node_member *member);

uint64_t node_buffer_changed_bytes(const struct node *node);

/* Return whether the changed rows leave room for NODE_RELIEF_HELPS while checkpoints fail. */
bool node_buffer_allows_help(const struct node *node, const struct node_member *member);
bool node_buffer_stops_execution(const struct node *node, const struct node_member *member);

/* Return whether a backup keeps the replica's checkpoint from beginning. */
bool node_buffer_yields_to_backup(const struct node *node, const struct node_member *member);

/* Return whether its writes wait for a backup, a snapshot or a compaction to end. */
bool node_buffer_awaits_job(const struct node *node, const struct node_member *member);

/* ---- Replicas that catch up ---- */

/* Flush the replica's cores, and tell them what its disk can offer to others. */
void node_catch_up_flush(struct node *node, struct node_member *member);

/* Read the kept entries that Raft asks for, after its other messages have been queued. Return
 * whether anything was sent to a replica that catches up. */
bool node_catch_up_carry_out(struct node *node, struct node_member *member,
                             const struct raft_effects *effects);

/* If Raft has more to send, the next iteration is due at once. node_catch_up_turn then has it
 * flushed. */
bool node_catch_up_continues(const struct node *node);
void node_catch_up_turn(struct node *node);

/* Measure the progress of other replicas, and delete the snapshots that none of them needs. */
void node_catch_up_tick(struct node *node);

/* Send the piece of a snapshot that Raft asks for, or store one that has arrived. */
void node_transfer_send(struct node *node, struct node_member *member,
                        const struct wire_message *wanted);
void node_transfer_receive(struct node *node, struct node_member *member,
                           const struct raft_chunk_received *received);

/* Return whether the disk recently had no room for a snapshot of this replica. */
bool node_transfer_lacks_room(const struct node *node, const struct node_member *member);

/* ---- Reports ---- */

struct node_storage_facts {
    uint64_t free_bytes; /* The disk had this much room when it was last measured. */
    uint64_t kept_bytes; /* This much of the log is there only for other replicas. */
    uint64_t held_bytes; /* Entries of this size are in memory. */
};

struct node_storage_facts node_storage_facts(const struct node *node);

/* Return the index of the last durable checkpoint. */
kv_index node_storage_checkpoint(const struct node_member *member);

/* Set the fields about checkpoints and compactions. */
void node_storage_member_facts(const struct node_member *member, struct node_member_facts *ret);

/* Append a note "behind.NODE=GROUPS DONE LEFT RATE" for each node with replicas that lag in groups
 * which this node leads. GROUPS is a set in hexadecimal, and the others count bytes. */
void node_catch_up_notes(const struct node *node, struct kv_buffer *ret);

/* Add the same figures to `ret`, by node id. */
void node_catch_up_facts(const struct node *node, struct node_catch_up_facts ret[KV_NODES_MAX + 1]);

#endif
