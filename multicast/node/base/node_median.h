/* SPDX-License-Identifier: Apache-2.0 */
/* node_median: the median of the nodes' wall clocks, which bounds the time that this node uses.
 * [docs/internals/protocol/clocks.md]
 *
 * A wall clock is kept as its difference from this node's monotonic clock, so it runs on between
 * two readings. Pure; zero-initialise. All times are microseconds.
 *
 * CK2 The *wall time* is the node's own clock, limited to within NODE_MEDIAN_TOLERANCE_US of the
 *     median of all known clocks. With an even number of clocks, the median is the value between
 *     the middle two that is nearest to the last median, so the jump of one of two clocks changes
 *     nothing. At first it is the lower one, because the higher might delete keys. Nodes on one
 *     machine share a clock. So if the cluster has three machines or more, nodes with one machine
 *     label count once, with their newest reading (node_pings.c).
 * CK6 All clocks may jump together, as when a laptop wakes. The median then lags until the next
 *     PINGs, and its old time would end new keys early. So if the node's own clock jumps more than
 *     JUMP_WAIT_US beyond the limit of CK2, new writes wait until the median follows, for at most
 *     JUMP_WAIT_US.
 *
 * Tests. tests/unit/node/test_node_turn.c, tests/sim/node/clocks.c, tests/system/clocks.sh */
#ifndef MULTICAST_NODE_NODE_MEDIAN_H
#define MULTICAST_NODE_NODE_MEDIAN_H

#include "multicast/base/ids.h"
#include "multicast/base/limits.h"

/* A node uses its own clock while that is within this distance of the median. */
#define NODE_MEDIAN_TOLERANCE_US 250000

/* [CK1] A difference is known only within bounds, because a reading takes time to arrive. */
struct node_reading {
    int64_t least_us, most_us;
};

struct node_median {
    uint32_t count; /* the number of known clocks, including this node's */
    struct node_reading middle;
    int64_t fastest_us; /* No node uses a larger difference. */
    uint64_t excess_us; /* The own clock was so far above the bound in the last iteration. */
    kv_instant waits_until;
};

/* [CK2] Take 1 to KV_NODES_MAX readings, including this node's. */
void node_median_set(struct node_median *median, const struct node_reading *readings,
                     uint32_t count);

/* Return the wall time to use, given both of this node's clocks. */
static inline kv_clock node_median_bound(const struct node_median *median, kv_clock own,
                                         kv_instant now)
{
    const int64_t least_us = (int64_t)now.us + median->middle.least_us - NODE_MEDIAN_TOLERANCE_US;
    const int64_t most_us = (int64_t)now.us + median->middle.most_us + NODE_MEDIAN_TOLERANCE_US;
    if (median->count < 2) {
        return own;
    }
    if ((int64_t)own.value < least_us) {
        return (kv_clock){(uint64_t)least_us};
    }
    return own.value > (uint64_t)most_us ? (kv_clock){(uint64_t)most_us} : own;
}

/* [CK6] Note both of this node's clocks. Returns true if the wall clock has so recently jumped
 * ahead that the peers' may have done the same. */
bool node_median_has_jumped(struct node_median *median, kv_clock own, kv_instant now);

#endif
