/* SPDX-License-Identifier: Apache-2.0 */
/* node_catch_up: a leader's part in another replica's catching up. [docs/operations/catch-up.md]
 *
 * It reads the kept log (node_keep.h) when Raft asks for it, a bounded amount in each turn, and
 * measures each replica's progress for the status. node_transfer.h sends the snapshots. */
#ifndef KV_NODE_CATCH_UP_H
#define KV_NODE_CATCH_UP_H

#include "multicast/log/log.h"
#include "multicast/node/base/node_observer.h"
#include "multicast/raft/raft.h"

struct node;
struct node_member;

/* Of one replica. Zero-initialise. */
struct node_catch_up {
    bool continues;         /* Raft has more to send, so the next turn flushes it */
    bool paces;             /* the group is busy, so replicas catch up slowly */
    kv_index seen;          /* its last entry at the last look */
    kv_index next;          /* the entry after the last one that was read, */
    struct log_place place; /* which stands there or later */
    struct node_progress {
        struct node_catch_up_facts facts;    /* node none: that replica is not behind */
        uint64_t snapshot_offset, log_bytes; /* that it had at the last look */
        kv_instant at;
    } progress[KV_MEMBERS_MAX]; /* by position in the configuration */
};

/* Of the node. Zero-initialise. */
struct node_replay {
    struct log_browser *browser; /* NULL while nothing is being read */
    uint32_t reads;              /* in this turn */
    bool used;                   /* since the last look */
};

/* What a FLUSH tells Raft of this replica's disk. */
struct raft_stock node_catch_up_stock(const struct node_member *member);

#endif
