/* SPDX-License-Identifier: Apache-2.0 */
/* node_catch_up: a leader's part in another replica's catching up. [docs/operations/recovery.md]
 *
 * It reads the kept log (node_keep.h) when Raft asks for it, a bounded amount in each iteration,
 * and measures each replica's progress for the status. node_transfer.h sends the snapshots. */
#ifndef KV_NODE_CATCH_UP_H
#define KV_NODE_CATCH_UP_H

#include "multicast/log/log.h"
#include "multicast/node/base/node_observer.h"
#include "multicast/raft/raft.h"

struct node;
struct node_member;

/* Each replica has this state. Zero-initialise it. */
struct node_catch_up {
    bool paces;             /* the group is busy, so replicas catch up slowly */
    kv_index seen;          /* the replica's last index at the last tick */
    kv_index next;          /* the entry after the last one that was read */
    struct log_place place; /* that entry is at this place in the log, or later */
    struct node_progress {
        struct node_catch_up_facts facts;    /* facts.node is none unless that replica lags */
        uint64_t snapshot_offset, log_bytes; /* that replica's progress at the last tick */
        kv_instant at;
    } progress[KV_MEMBERS_MAX]; /* indexed by position in the configuration */
};

/* The node has this state once. Zero-initialise it. */
struct node_replay {
    struct log_browser *browser; /* NULL while nothing is being read */
    uint32_t reads;              /* reads in this iteration */
    bool used;                   /* the browser has been used since the last tick */
    kv_group_set continues;      /* groups with more to send, which the next iteration flushes */
};

/* Return what a FLUSH tells Raft of this replica's disk. */
struct raft_stock node_catch_up_stock(const struct node_member *member);

#endif
