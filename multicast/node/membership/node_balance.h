/* SPDX-License-Identifier: Apache-2.0 */
/* node_balance: chooses where the leaders are, and moves them back there after restarts.
 * [docs/internals/protocol/leaders.md]
 *
 * Every node derives the same preferred leader for each group from its cluster map. A leader
 * transfers the leadership when that node has kept up for a while. This is Raft's ordinary
 * transfer, so maps that differ cost time only.
 *
 * LT2 Each group has a place in an even spread. Its *home* is the place of the first group that has
 *     the same voters and no preference. A group is led at its home, unless it spreads (LT3).
 * LT4 A saturated leader hands a group to its place after PROMPT_TICKS, instead of STEADY_TICKS.
 * LT5 In a group's first election, its home stands before the other voters.
 *
 * The operator's preferences (zones.h) come before these rules. No group goes to a node that is
 * unwell (node_mesh.h): the next choice of a preference takes its place.
 *
 * A leader whose disk is full rejects writes that its group could take. So such a node tells the
 * other replicas, gives up its groups to those that have room, and is given none. A replica
 * that its host calls unfit (node_host.h) does the same for its group, and stands last in
 * elections. If all replicas are full or unfit, the leader stays.
 *
 * Threads. The node's own.
 * Tests.   tests/sim/scale/leaders.sh, tests/system/leaders.sh */
#ifndef MULTICAST_NODE_NODE_BALANCE_H
#define MULTICAST_NODE_NODE_BALANCE_H

#include "multicast/config/node_config.h"
#include "multicast/node/membership/node_spread.h"

struct node;
struct node_member;
struct wire_message;

/* Each replica has this state. */
struct node_balance {
    kv_node_id preferred; /* the preferred leader at the last tick */
    uint64_t preferences; /* digest of the preferences that applied then */
    uint32_t steady;      /* ticks in a row at which the preferred leader had kept up */
    uint32_t followed;    /* ticks in a row at which it has led */
    uint32_t failures;    /* transfers since the preferred leader last led for long */
    kv_index commit;      /* commit index at the last tick */
    kv_instant suspended; /* until then an operator's choice holds */
    struct node_spread spread;
    struct node_balance_full {
        kv_node_id node;
        kv_instant until;
    } full[KV_MEMBERS_MAX]; /* replicas that have said that they should not lead */
};

/* This table has a rank for each group and each position in its configuration. A lower rank makes a
 * better leader. */
struct node_balance_ranks {
    uint32_t of[KV_GROUPS_MAX][KV_MEMBERS_MAX];
};

/* Choose for each group in turn the voter of the best rank that leads the fewest groups so far.
 * This function is pure. */
void node_balance_prefer(const struct node_config *config, const struct node_balance_ranks *ranks,
                         kv_node_id ret[KV_GROUPS_MAX]);

#endif
