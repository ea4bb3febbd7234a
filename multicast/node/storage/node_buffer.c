/* SPDX-License-Identifier: Apache-2.0 */
/* node_buffer: bounds the memory of changed rows. The size of the log bounds it only for commands
 * that carry their values; one byte appended to a value makes a copy of all of it. */
#include "multicast/node/storage/storage_internal.h"

/* These are eighths of the write buffer, for the rows of all replicas that no checkpoint has begun
 * to write. Such a checkpoint holds as much again, and LMDB's copy of that. */
#define DUE_EIGHTHS  2
#define FULL_EIGHTHS 3

/* A failed checkpoint gives its rows back, so they may be twice FULL_EIGHTHS when writes are
 * refused. Requests that help to remove data may add to them up to here. */
#define HELP_EIGHTHS 7

static uint64_t changed_bytes(const struct node_member *member)
{
    const struct node_application *application = &member->application;
    return application->checkpoint_ops == NULL || node_has_whole_checkpoints(member)
               ? 0
               : application->ops->status(application->state).changed_bytes;
}

uint64_t node_buffer_changed_bytes(const struct node *node)
{
    uint64_t all = 0;
    for (uint32_t i = 0; i < node->member_count; i++) {
        all += changed_bytes(&node->members[i]);
    }
    return all;
}

/* Only a replica with at least half the average share is to blame. */
static bool exceeds(const struct node *node, const struct node_member *member, uint64_t limit)
{
    const uint64_t own = changed_bytes(member);
    if (2 * own * node->member_count < limit) {
        return false;
    }
    const uint64_t all = node_buffer_changed_bytes(node);
    return all >= limit && 2 * own * node->member_count >= all;
}

void node_buffer_want_checkpoints(struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (exceeds(node, member, node->settings.memory_bytes / 8 * DUE_EIGHTHS)) {
            member->storage->cut.wanted = true;
        }
    }
}

bool node_buffer_is_full(const struct node *node, const struct node_member *member)
{
    return exceeds(node, member, node->settings.memory_bytes / 8 * FULL_EIGHTHS);
}

bool node_buffer_allows_help(const struct node *node, const struct node_member *member)
{
    return !exceeds(node, member, node->settings.memory_bytes / 8 * HELP_EIGHTHS);
}

/* A backup that is only announced must not make commands wait for long: its marker comes after
 * them. */
bool node_buffer_yields_to_backup(const struct node *node, const struct node_member *member)
{
    return node_backup_holds(node, member) &&
           (node_backup_is_busy(member) || node->now.us < node->storage->firm_until.us ||
            !exceeds(node, member, node->storage->entry_bytes_max));
}

static bool is_delayed(const struct node *node, const struct node_member *member)
{
    return node_backup_holds(node, member) ||
           (node_writer_holds_checkpoints(node) && !node_writer_is_checkpointing(node));
}

/* Waiting helps only if a checkpoint can end it. After a failed one, deletes must go on. A backup,
 * snapshot or compaction may take hours, so rows then get as much memory as entries do. The
 * commands before a backup's marker get half as much again, because the backup waits for them. */
bool node_buffer_stops_execution(const struct node *node, const struct node_member *member)
{
    const struct raft *raft = order_raft(member->order);
    if (!node_buffer_is_full(node, member) || node_checkpoint_has_failed(member) ||
        order_delivered_index(member->order).value < raft_roll(raft)->admitted.value) {
        return false;
    }
    const uint64_t most = node->storage->entry_bytes_max;
    const bool is_cutting = member->storage->backup.phase == NODE_BACKUP_CUTTING;
    return !is_delayed(node, member) || exceeds(node, member, is_cutting ? most + most / 2 : most);
}

bool node_buffer_awaits_job(const struct node *node, const struct node_member *member)
{
    return is_delayed(node, member) && !node_writer_is_checkpointing(node) &&
           (node_checkpoint_is_full(node, member->group) ||
            (node_lags(node, member) && node_buffer_stops_execution(node, member)));
}
