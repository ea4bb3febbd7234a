/* SPDX-License-Identifier: Apache-2.0 */
/* node_checkpoint: checkpoints of the members of a node, one after the other, written by another thread (node_writer.h).
 *
 * A checkpoint is cut between two turns: everything that the order has delivered up to its commit index has gone to the application, so
 * the state is that of a log index, and what waits for other groups is part of it (docs/internals/storage.md).
 * The mark that stands with it holds raft's snapshot point and the state of the order. When it is durable, raft drops the log up to the
 * point, and segments of the log that nobody needs any more are given up (node_keep.h). Commands wait for it only when memory is short. */
#ifndef KV_NODE_CHECKPOINT_H
#define KV_NODE_CHECKPOINT_H

#include "multicast/raft/raft.h"

struct node;
struct node_member;

/* A member's checkpoints. */
struct node_cut {
    kv_index last;             /* of the last one that is durable */
    kv_instant at;             /* when it, or the node, began */
    uint64_t log_bytes;        /* appended since */
    uint64_t log_bytes_before; /* appended before, in this life */
    bool hurries;              /* somebody waits for the one under way, or they do not keep up */
    kv_instant behind_since;   /* it has saved commands that waited for a slice since then; or 0 */
    bool wanted;               /* somebody has asked for one */
    struct raft_snapshot_point point; /* of the one that is under way, or was last */
    kv_instant not_before;            /* the last one failed */
    enum status failed;               /* why; STATUS_OK: it did not */
    kv_instant scrub_at;              /* when the next scrub begins; past: one is under way */
    bool shrinks;                     /* the disk is to get back what the last one does not need */
    uint64_t count;                   /* written since the node was opened */
    uint64_t expected_us;             /* of the one under way, if it has many pages; else 0 */
    uint64_t large_us;                /* how long the last such one took; 0: there was none */
    const char *obstacle;             /* why the application makes no copy; NULL: nothing */
    kv_instant hindered_at;           /* when that began */
    bool is_overdue;                  /* the obstacle has lasted, and is reported */
    uint64_t allowance_spent;         /* work, since the node last began any checkpoint */
};

/* The mark of a checkpoint: bytes that hold the point and what order_save gave. */
void node_mark_encode(const struct raft_snapshot_point *point, kv_slice order,
                      struct kv_buffer *ret);

/* False: it is none. *ret_order borrows from the mark. */
bool node_mark_decode(kv_slice mark, struct raft_snapshot_point *ret_point, kv_slice *ret_order);

/* Whether the member is between two turns and has something to write; the writer must not have a job of it. */
bool node_checkpoint_can_begin(const struct node_member *member);

/* Freeze the state of now; NODE_JOB_WRITE follows. */
void node_checkpoint_freeze(struct node *node, struct node_member *member);

/* Begin one, if it is due and the writer is free. */
void node_checkpoint_begin_due(struct node *node, struct node_member *member);

/* Whether the node holds so many entries that a replica of this group takes no more, even as a
 * follower, until a backup, snapshot, compaction or checkpoint has ended. */
bool node_checkpoint_is_full(const struct node *node, kv_group_id group);

/* Tell each application whether its background work has to yield. */
void node_checkpoint_tell_strain(struct node *node);

/* The checkpoint is damaged, or the disk has failed. */
void node_checkpoint_fail(struct node *node, const struct node_member *member, enum status status);

/* It has been written, or not. */
void node_checkpoint_on_written(struct node *node, struct node_member *member, enum status result);

/* A slice of it has been verified. */
void node_checkpoint_on_scrubbed(struct node *node, struct node_member *member, enum status result);

/* The disk has got back what it does not need, or there was no room even for that. */
void node_checkpoint_on_shrunk(struct node *node, struct node_member *member, enum status result);

/* The member goes on from `point`: its raft has dropped the log up to there. */
void node_checkpoint_moved(struct node *node, struct node_member *member,
                           const struct raft_snapshot_point *point);

/* End the running slice of a scrub early if a checkpoint is due. */
void node_checkpoint_interrupt_scrub(const struct node *node);

/* Return whether a follower must take no entries until that slice has ended. */
bool node_checkpoint_awaits_scrub(const struct node *node, kv_group_id group);

#endif
