/* SPDX-License-Identifier: Apache-2.0 */
/* node_gather: a busy leader lets a few new entries wait for its next large batch. Otherwise each
 * entry that another group causes would start a round of Raft, with its frames and syncs.
 * To all protocols, the wait is a slow disk and link. Pure.
 * [docs/internals/protocol/multicast.md, rules 52 and 55]
 *
 * Bundles make batches small in entries, although they are large in work. Then the frames to other
 * groups are the cost of a round, so a busy leader also keeps its rounds apart by their number.
 *
 * NG1. No entry waits for longer than NODE_GATHER_US_MAX, however many follow it. */
#ifndef KV_NODE_NODE_GATHER_H
#define KV_NODE_NODE_GATHER_H

#include "multicast/base/ids.h"

#define NODE_GATHER_US_MAX 2000

/* Zero-initialise this struct. */
struct node_gather {
    uint64_t peak;         /* the most uncommitted entries lately */
    kv_instant until;      /* when the waiting entries leave at the latest; 0: none wait */
    kv_instant next_round; /* [rule 55] A busy leader begins no round before this time. */
    bool awaits_round;     /* The entries wait for that, and no longer for a batch. */
};

/* The entries are those of all groups that the node leads. */
struct node_gather_turn {
    kv_instant now;
    uint64_t unsynced, uncommitted;
    uint64_t batch_min; /* No entry waits for a smaller batch. */
    bool may_wait;      /* False ends a wait for a batch at once. */
    bool may_space;     /* False ends a wait for `next_round` at once. */
    uint32_t told;      /* nodes that got a FIX or a SIGNAL since the last round began */
};

/* Decide whether the unsynced entries wait in this iteration. If not, they begin a round. */
void node_gather_step(struct node_gather *gather, const struct node_gather_turn *iteration);

static inline bool node_gather_waits(const struct node_gather *gather)
{
    return gather->until.us != 0;
}

#endif
