/* SPDX-License-Identifier: Apache-2.0 */
/* node_spread: decides from the nodes' loads whether groups with the same voters share a leader.
 * [docs/internals/protocol/leaders.md]
 *
 * LT1 A node is *busy* while its loop neither sleeps nor syncs. It is *saturated* if it is busy for
 *     SATURATED of the time, or has a queue for that part of it. The queue shows the limits that
 *     cost the loop no time: a link, a disk, or procedures. Each PING carries both facts.
 * LT3 A group spreads while one of its voters is saturated. Once it is led at its place in the
 *     spread, it stays until its voters are together at most GATHERS busy. For PEAK_US after a
 *     saturation, they must also be at most half as busy as they were then.
 *
 * Pure; zero-initialise the structs.
 *
 * Tests. tests/unit/node/test_node_spread.c, tests/sim/scale/leaders.sh */
#ifndef MULTICAST_NODE_NODE_SPREAD_H
#define MULTICAST_NODE_NODE_SPREAD_H

#include "multicast/wire/message_link.h"

/* A node measures its own load. Both figures are smoothed, in the unit of wire_load.busy. */
struct node_spread_meter {
    uint32_t busy, queued;
};

/* Each replica remembers the last saturation of its group's voters. */
struct node_spread {
    bool is_saturated; /* at the last tick */
    uint32_t peak;     /* the highest sum of `busy` during that saturation */
    kv_instant peak_until;
};

/* [LT1] Add a sample, in which the loop was idle for a part of the period. */
void node_spread_measure(struct node_spread_meter *meter, uint64_t idle_us, uint64_t period_us,
                         bool has_queue);
struct wire_load node_spread_load(struct node_spread_meter meter);

/* [LT3] Call this at each tick, with the loads of a group's voters. `has_spread` says that the
 * group is led at its place in the spread. Return whether it should be. */
bool node_spread_decide(struct node_spread *spread, const struct wire_load *loads, uint32_t count,
                        bool has_spread, kv_instant now);

#endif
