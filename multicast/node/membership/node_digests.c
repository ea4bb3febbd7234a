/* SPDX-License-Identifier: Apache-2.0 */
/* node_digests: samples the digests of the replicas' states, exchanges them, and acts on the
 * verdicts of node_compare.h. */
#include "multicast/node/membership/membership_internal.h"

/* On the wire, the highest bits of a position name its series. */
#define SERIES_SHIFT  60
#define POSITION_MASK ((UINT64_C(1) << SERIES_SHIFT) - 1)

static void sample(struct node_member *member, enum node_series series, uint64_t position,
                   uint64_t digest)
{
    if (position > member->membership->sampled[series]) {
        member->membership->sampled[series] = position;
        node_compare_sample(&member->membership->compare[series],
                            (uint64_t)series << SERIES_SHIFT | position, digest);
    }
}

void node_sample_state(struct node_member *member, uint64_t position)
{
    const struct node_application_status status =
        member->application.ops->status(member->application.state);
    if (status.waiting == 0) {
        sample(member, NODE_SERIES_STATE, position, status.digest);
    }
    sample(member, NODE_SERIES_ROWS, status.waiting == 0 ? position : status.rows_position,
           status.rows_digest);
}

/* Replicas that have delivered different numbers of messages from one log have no position in
 * common while they are idle. A replica that replays its log is ahead of the index that it has
 * reached, by its checkpoint. */
static void sample_log(const struct node *node, struct node_member *member)
{
    const kv_index index = order_delivered_index(member->order);
    if (member->has_caught_up && !node_is_recovering(node, member) &&
        index.value == raft_last(order_raft(member->order)).value &&
        order_undelivered(member->order) == 0) {
        sample(member, NODE_SERIES_LOG, index.value, order_delivered(member->order));
    }
}

static const char *unit_of(uint64_t position)
{
    return position >> SERIES_SHIFT == NODE_SERIES_LOG ? "log index" : "position";
}

void node_digests_on_message(struct node *node, struct node_member *member,
                             const struct wire_message *message)
{
    const struct wire_compare *told = &message->as.compare;
    const uint64_t series = told->count == 0 ? 0 : told->samples[0].position >> SERIES_SHIFT;
    const uint32_t voters = raft_config(order_raft(member->order))->count;
    uint64_t at = 0;
    if (series >= NODE_SERIES) {
        return;
    }
    switch (
        node_compare_hear(&member->membership->compare[series], message->from, voters, told, &at)) {
    case NODE_OPINION_NONE:
        return;
    case NODE_OPINION_OTHER:
        node_complain(node, NODE_ERROR,
                      "group %u: ALARM: the state of node %u differs from this node's at "
                      "%s %llu",
                      (unsigned)member->group.value, (unsigned)message->from.value, unit_of(at),
                      (unsigned long long)(at & POSITION_MASK));
        return;
    case NODE_OPINION_SELF:
        node_complain(node, NODE_ERROR, "group %u: ALARM: at %s %llu",
                      (unsigned)member->group.value, unit_of(at),
                      (unsigned long long)(at & POSITION_MASK));
        node_suspension_on_outvoted(node, member);
        return;
    }
}

static void tell_digests(struct node *node, struct node_member *member, enum node_series series)
{
    struct wire_message message = {
        .kind = WIRE_MESSAGE_COMPARE, .group = member->group, .from = node->self};
    struct node_sample samples[WIRE_COMPARE_SAMPLES_MAX];
    const struct wire_config *members = raft_config(order_raft(member->order));
    message.as.compare.count = node_compare_tell(&member->membership->compare[series], samples);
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

/* Running the log again may repeat the difference, so a rebuild needs a checkpoint. Without a
 * majority this replica may be the faulty one, and a restart may still heal it. */
static void prepare_rebuild(struct node_member *member, enum node_series series)
{
    const uint64_t at = node_compare_outvotes(&member->membership->compare[series],
                                              raft_config(order_raft(member->order)));
    if (at > member->membership->outvoted[series]) {
        member->membership->outvoted[series] = at;
        node_checkpoint_want(member);
    }
}

void node_digests_tick(struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (node_is_suspended(member)) {
            continue; /* [SU1] a suspended replica sends nothing */
        }
        if (!member->touched && member->effects.delivery_count == 0) {
            node_sample_state(member, order_delivered(member->order));
            sample_log(node, member);
        }
        for (enum node_series series = 0; series < NODE_SERIES; series++) {
            tell_digests(node, member, series);
            prepare_rebuild(member, series);
        }
    }
}

struct node_dissent node_digests_dissent(const struct node_member *member)
{
    const struct wire_config *members = raft_config(order_raft(member->order));
    kv_node_id node = KV_NODE_NONE;
    uint64_t at = 0;
    for (enum node_series series = 0; series < NODE_SERIES && node.value == 0; series++) {
        node = node_compare_dissenter(&member->membership->compare[series], members, &at);
    }
    return (struct node_dissent){node, unit_of(at), at & POSITION_MASK};
}
