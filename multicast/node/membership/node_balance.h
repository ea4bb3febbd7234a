/* SPDX-License-Identifier: Apache-2.0 */
/* node_balance: spreads the leaders evenly over the nodes, and back after restarts.
 *
 * Every node derives the same preferred leader for each group from its cluster map. A leader hands
 * over when that node has kept up for a while. This is Raft's ordinary transfer, so maps that
 * differ cost time only.
 *
 * Threads. The node's own. */
#ifndef MULTICAST_NODE_NODE_BALANCE_H
#define MULTICAST_NODE_NODE_BALANCE_H

#include "multicast/config/node_config.h"

struct node;
struct node_member;

/* Of one replica. */
struct node_balance {
    uint32_t steady;      /* looks in a row at which the preferred leader had kept up */
    uint32_t followed;    /* and at which it has led */
    uint32_t failures;    /* transfers since it last led for long */
    kv_index commit;      /* at the last look */
    kv_instant suspended; /* until then an operator's choice holds */
};

/* In the order of the groups, the voter that leads the fewest so far. Pure. */
void node_balance_prefer(const struct node_config *config, kv_node_id ret[KV_GROUPS_MAX]);

/* Every few milliseconds. */
void node_balance_tick(struct node *node);

/* An operator has moved this group's leader. The leader that was asked tells the other replicas.
 * NULL is fine. */
void node_balance_suspend(struct node *node, struct node_member *member, bool tell);

#endif
