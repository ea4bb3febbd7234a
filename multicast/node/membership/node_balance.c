/* SPDX-License-Identifier: Apache-2.0 */
/* node_balance: see the header. */
#include "multicast/node/membership/node_balance.h"

#include "multicast/node/node_internal.h"

/* A node begins at most one transfer in this time. */
#define LOOK_US 1000000

/* The preferred leader has to keep up for so many looks: a node that restarts over and over gets
 * nothing. Each transfer that has not lasted doubles that, so many times at most. */
#define STEADY_LOOKS  10
#define DOUBLINGS_MAX 6

/* Long enough for the maintenance for which an operator moves a leader. */
#define SUSPENDED_US UINT64_C(3600000000)

void node_balance_prefer(const struct node_config *config, kv_node_id ret[KV_GROUPS_MAX])
{
    uint8_t leads[KV_NODES_MAX + 1] = {0};
    for (uint32_t g = 0; g < config->group_count; g++) {
        ret[g] = KV_NODE_NONE;
        for (uint32_t i = 0; i < config->groups[g].count; i++) {
            const struct wire_config_member *one = &config->groups[g].members[i];
            const uint16_t id = one->node.value;
            const uint16_t best = ret[g].value;
            if (one->voter &&
                (best == 0 || leads[id] < leads[best] || (leads[id] == leads[best] && id < best))) {
                ret[g] = one->node;
            }
        }
        leads[ret[g].value]++;
    }
}

/* Returns whether it is time to hand over. */
static bool look(struct node *node, struct node_member *member, kv_node_id preferred)
{
    struct node_balance *balance = &member->balance;
    const struct raft *raft = order_raft(member->order);
    const bool keeps_up = raft_can_serve(raft) && raft_config_is_settled(raft) &&
                          raft_keeps_up(raft, preferred, balance->commit);
    const bool follows = kv_node_equal(raft_leader(raft), preferred);
    balance->commit = raft_commit(raft);
    balance->steady = keeps_up ? balance->steady + 1 : 0;
    balance->followed = follows ? balance->followed + 1 : 0;
    balance->failures = balance->followed >= STEADY_LOOKS ? 0 : balance->failures;
    return balance->steady >= (uint32_t)STEADY_LOOKS << balance->failures &&
           kv_instant_reached(balance->suspended, node->now);
}

void node_balance_tick(struct node *node)
{
    kv_node_id preferred[KV_GROUPS_MAX] = {{0}};
    bool begun = false;
    if (!node->settings.balances_leaders || !kv_instant_reached(node->balance_at, node->now)) {
        return;
    }
    node->balance_at = kv_instant_add(node->now, LOOK_US);
    node_balance_prefer(node->config, preferred);
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        const kv_node_id to = preferred[member->group.value];
        /* A backup's snapshot is made by the leader. */
        if (!look(node, member, to) || begun || node_backup_holds(node, member) ||
            node_step_raft(node, member,
                           (struct raft_event){.kind = RAFT_EVENT_TRANSFER, .node = to}) !=
                STATUS_OK) {
            continue;
        }
        begun = true;
        member->balance.steady = 0;
        member->balance.failures += member->balance.failures < DOUBLINGS_MAX;
        node_report(node, "group %u: transfers the leadership to node %u, to balance the leaders",
                    (unsigned)member->group.value, (unsigned)to.value);
    }
}

void node_balance_suspend(struct node *node, struct node_member *member, bool tell)
{
    if (member == NULL) {
        return;
    }
    const struct wire_config *replicas = raft_config(order_raft(member->order));
    member->balance.suspended = kv_instant_add(node->now, SUSPENDED_US);
    for (uint32_t i = 0;
         tell && node->level.in_force.number >= WIRE_LEVEL_TRUST && i < replicas->count; i++) {
        const struct wire_message message = {.kind = WIRE_MESSAGE_TRANSFER_REQUEST,
                                             .group = member->group,
                                             .to = replicas->members[i].node};
        if (!kv_node_equal(message.to, node->self)) {
            (void)!node_outbox_add(&node->outbox, &message, false);
        }
    }
}
