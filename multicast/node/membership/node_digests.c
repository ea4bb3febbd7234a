/* SPDX-License-Identifier: Apache-2.0 */
/* node_digests: samples the digests of the replicas' states, exchanges them, and acts on the
 * verdicts of node_compare.h. */
#include "multicast/node/membership/membership_internal.h"

void node_sample_state(struct node_member *member, uint64_t position)
{
    const struct node_application_status status =
        member->application.ops->status(member->application.state);
    if (status.waiting == 0 && position > member->membership->sampled) {
        member->membership->sampled = position;
        node_compare_sample(&member->membership->compare, position, status.digest);
    }
}

void node_digests_on_message(struct node *node, struct node_member *member,
                             const struct wire_message *message)
{
    uint64_t at = 0;
    const uint32_t voters = raft_config(order_raft(member->order))->count;
    switch (node_compare_hear(&member->membership->compare, message->from, voters,
                              &message->as.compare, &at)) {
    case NODE_OPINION_NONE:
        return;
    case NODE_OPINION_OTHER:
        node_complain(node, NODE_ERROR,
                      "group %u: ALARM: the state of node %u differs from this node's at "
                      "position %llu",
                      (unsigned)member->group.value, (unsigned)message->from.value,
                      (unsigned long long)at);
        return;
    case NODE_OPINION_SELF:
        node_complain(node, NODE_ERROR, "group %u: ALARM: at position %llu",
                      (unsigned)member->group.value, (unsigned long long)at);
        node_suspension_on_outvoted(node, member);
        return;
    }
}

static void tell_digests(struct node *node, struct node_member *member)
{
    struct wire_message message = {
        .kind = WIRE_MESSAGE_COMPARE, .group = member->group, .from = node->self};
    struct node_sample samples[WIRE_COMPARE_SAMPLES_MAX];
    const struct wire_config *members = raft_config(order_raft(member->order));
    message.as.compare.count = node_compare_tell(&member->membership->compare, samples);
    for (uint32_t i = 0; i < message.as.compare.count; i++) {
        message.as.compare.samples[i] =
            (struct wire_sample){samples[i].position, samples[i].digest};
    }
    for (uint32_t i = 0; i < members->count && message.as.compare.count > 0; i++) {
        if (!kv_node_equal(members->members[i].node, node->self)) {
            message.to = members->members[i].node;
            member->messages++;
            (void)!node_outbox_add(&node->outbox, &message, false);
        }
    }
}

void node_digests_tick(struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (node_is_suspended(member)) {
            continue; /* SU1 */
        }
        if (!member->touched && member->effects.delivery_count == 0) {
            node_sample_state(member, order_delivered(member->order));
        }
        tell_digests(node, member);
    }
}

kv_node_id node_digests_dissenter(const struct node_member *member, uint64_t *ret_position)
{
    return node_compare_dissenter(&member->membership->compare,
                                  raft_config(order_raft(member->order)), ret_position);
}
