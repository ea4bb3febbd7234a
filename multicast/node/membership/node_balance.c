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

/* A full node says so at every look, and is believed for a few of them. */
#define FULL_US (UINT64_C(4) * LOOK_US)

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

static bool can_tell_replicas(const struct node *node)
{
    return node->level.in_force.number >= WIRE_LEVEL_TRUST;
}

static void tell_replicas(struct node *node, const struct node_member *member, kv_node_id target)
{
    const struct wire_config *replicas = raft_config(order_raft(member->order));
    if (!can_tell_replicas(node)) {
        return;
    }
    for (uint32_t i = 0; i < replicas->count; i++) {
        const struct wire_message message = {.kind = WIRE_MESSAGE_TRANSFER_REQUEST,
                                             .group = member->group,
                                             .to = replicas->members[i].node,
                                             .as.transfer_request.target = target};
        if (!kv_node_equal(message.to, node->self)) {
            (void)!node_outbox_add(&node->outbox, &message, false);
        }
    }
}

static enum status transfer(struct node *node, struct node_member *member, kv_node_id target)
{
    return node_step_raft(node, member,
                          (struct raft_event){.kind = RAFT_EVENT_TRANSFER, .node = target});
}

/* ---- Full disks ---- */

static bool is_full(const struct node *node, const struct node_member *member, kv_node_id id)
{
    for (uint32_t i = 0; i < KV_MEMBERS_MAX; i++) {
        const struct node_balance_full *full = &member->balance.full[i];
        if (kv_node_equal(full->node, id) && !kv_instant_reached(full->until, node->now)) {
            return true;
        }
    }
    return false;
}

/* The note replaces that node's last one, or else the oldest. */
static void note_full(struct node_balance *balance, kv_node_id id, kv_instant until)
{
    struct node_balance_full *slot = &balance->full[0];
    for (uint32_t i = 1; i < KV_MEMBERS_MAX && !kv_node_equal(slot->node, id); i++) {
        struct node_balance_full *other = &balance->full[i];
        if (kv_node_equal(other->node, id) || other->until.us < slot->until.us) {
            slot = other;
        }
    }
    *slot = (struct node_balance_full){id, until};
}

/* A voter that keeps up and has room, or none. The search begins at different replicas, so that
 * the groups of one node spread over the others. */
static kv_node_id successor_with_room(const struct node *node, const struct node_member *member)
{
    const struct raft *raft = order_raft(member->order);
    const struct wire_config *replicas = raft_config(raft);
    const uint32_t first = replicas->count == 0 ? 0 : member->group.value / replicas->count;
    for (uint32_t i = 0; i < replicas->count; i++) {
        const kv_node_id id = replicas->members[(first + i) % replicas->count].node;
        if (!is_full(node, member, id) && raft_keeps_up(raft, id, member->balance.commit)) {
            return id;
        }
    }
    return KV_NODE_NONE;
}

static bool knows_full_replica(const struct node *node, const struct node_member *member)
{
    const struct wire_config *replicas = raft_config(order_raft(member->order));
    for (uint32_t i = 0; i < replicas->count; i++) {
        if (is_full(node, member, replicas->members[i].node)) {
            return true;
        }
    }
    return false;
}

/* Neither --keep-leaders nor an operator's choice prevents this, because the group takes no
 * writes. */
static void give_up_groups(struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        const kv_node_id to = successor_with_room(node, member);
        tell_replicas(node, member, node->self);
        member->balance.steady = 0;
        member->balance.commit = raft_commit(order_raft(member->order));
        if (to.value != 0 && transfer(node, member, to) == STATUS_OK) {
            node_report(node,
                        "group %u: transfers the leadership to node %u, because this node's disk "
                        "is full",
                        (unsigned)member->group.value, (unsigned)to.value);
        }
    }
}

enum status node_balance_transfer(struct node *node, struct node_member *member, kv_node_id target)
{
    if (target.value == 0 && knows_full_replica(node, member)) {
        return transfer(node, member, successor_with_room(node, member));
    }
    if (!node->space.is_low && is_full(node, member, target)) {
        return STATUS_INVALID;
    }
    return transfer(node, member, target);
}

/* ---- Balance ---- */

/* Returns whether it is time to hand over. */
static bool look(struct node *node, struct node_member *member, kv_node_id preferred)
{
    struct node_balance *balance = &member->balance;
    const struct raft *raft = order_raft(member->order);
    const bool keeps_up = raft_can_serve(raft) && raft_config_is_settled(raft) &&
                          !is_full(node, member, preferred) &&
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
    if (!kv_instant_reached(node->balance_at, node->now)) {
        return;
    }
    node->balance_at = kv_instant_add(node->now, LOOK_US);
    /* Full nodes that do not know of each other would pass their groups around for ever. */
    if (node->space.is_low && can_tell_replicas(node)) {
        give_up_groups(node);
        return;
    }
    if (!node->settings.balances_leaders) {
        return;
    }
    node_balance_prefer(node->config, preferred);
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        const kv_node_id to = preferred[member->group.value];
        /* A backup's snapshot is made by the leader. */
        if (!look(node, member, to) || begun || node_backup_holds(node, member) ||
            transfer(node, member, to) != STATUS_OK) {
            continue;
        }
        begun = true;
        member->balance.steady = 0;
        member->balance.failures += member->balance.failures < DOUBLINGS_MAX;
        node_report(node, "group %u: transfers the leadership to node %u, to balance the leaders",
                    (unsigned)member->group.value, (unsigned)to.value);
    }
}

void node_balance_suspend(struct node *node, struct node_member *member)
{
    member->balance.suspended = kv_instant_add(node->now, SUSPENDED_US);
    tell_replicas(node, member, KV_NODE_NONE);
}

void node_balance_on_peer(struct node *node, const struct wire_message *message)
{
    struct node_member *member = node_member_of(node, message->group);
    if (member == NULL) {
        return;
    }
    if (kv_node_equal(message->as.transfer_request.target, message->from)) {
        note_full(&member->balance, message->from, kv_instant_add(node->now, FULL_US));
    } else {
        member->balance.suspended = kv_instant_add(node->now, SUSPENDED_US);
    }
}
