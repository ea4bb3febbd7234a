/* SPDX-License-Identifier: Apache-2.0 */
/* node_sync: when and how the log is synced, and what follows from that
 * (docs/internals/log.md, "Who syncs").
 *
 * On a fast disk the node's thread syncs in each iteration. On a slow one it only writes the batch,
 * and serves on while the log's thread syncs it.
 *
 * Invariants. SY1 The end of a sync makes durable, and releases, exactly what had been appended
 *                 and held when it began.
 *             SY2 A checkpoint or a snapshot is written only when the whole log is durable.
 *             SY3 After a failed sync nothing that was held is sent.
 *             SY4 A node whose sync lasts half an election timeout stops sending heartbeats.
 * Threads.    The node's own. A failure goes to node_fail. */
#ifndef KV_NODE_NODE_SYNC_H
#define KV_NODE_NODE_SYNC_H

#include "multicast/base/ids.h"

struct node;

struct node_sync {
    uint64_t usual_us; /* smoothed time of a sync */
    bool running;      /* a sync runs on the log's thread, or has not been collected yet */
    kv_instant began;  /* start of the running sync */
    /* Until then the next sync waits for the entries of other groups. With 0 it does not wait. */
    kv_instant not_before;
};

/* Return whether syncs go to the log's thread now. */
bool node_sync_is_beside(const struct node *node);

/* Call this when a PROPOSE is appended: those of the command's other groups are about to arrive. */
void node_sync_expect_more(struct node *node);

/* Return whether the running sync has succeeded since the last call. The caller then tells the
 * cores, and releases what the outbox has held. */
bool node_sync_collect(struct node *node);

/* Sync what was appended, or begin to. If all of it is durable, return true; the caller then tells
 * the cores. */
bool node_sync(struct node *node);

/* Wait until the whole log is durable, and return false if that fails. The cores are told at the
 * usual place. */
bool node_sync_now(struct node *node);

/* Return whether records wait for a sync, and when the sync needs an iteration if nothing else
 * happens. */
bool node_is_dirty(const struct node *node);
kv_instant node_sync_deadline(const struct node *node);

#endif
