/* SPDX-License-Identifier: Apache-2.0 */
/* node_effects: carries out what the cores want, in the order in which it must happen.
 *
 * 1. Records go to the log's batch before anything that depends on them is even queued.
 * 2. Sends are encoded at once: into the frame that leaves now, or into the one that waits for the sync.
 * 3. The application takes deliveries, and answers them; what is delivered is committed, so its answer need not wait for our
 *    sync.
 * 4. Reads that raft has decided run after the deliveries that they must see. */
#include <stdio.h>

#include "multicast/node/serve/serve_internal.h"

static void queue_sends(struct node *node, struct node_member *member,
                        const struct raft_send *sends, uint32_t count)
{
    if (node_is_suspended(member)) {
        return; /* SU1 */
    }
    member->messages += count;
    for (uint32_t i = 0; i < count && node->failure == STATUS_OK; i++) {
        const struct wire_message *message = &sends[i].message;
        bool waits = sends[i].after > member->durable;
        bool full = node_outbox_add(&node->outbox, message, waits) == STATUS_FULL;
        if (full && !kv_node_equal(message->to, node->self)) {
            if (node_sync_now(node)) { /* the frame is full of what waits for the sync */
                node_outbox_send(&node->outbox, true);
                enum status status = node_outbox_add(&node->outbox, message, false);
                KV_ASSERT(status == STATUS_OK);
            }
        }
    }
}

static void hand_over_votes(struct node_member *member, const struct node_port *port,
                            const struct order_effects *effects, bool ahead)
{
    for (uint32_t i = 0; i < effects->remote_count && member->application.exchanges_votes; i++) {
        if (order_goes_ahead(effects->remotes[i]) == ahead) {
            node_step_application(
                port, (struct node_event){NODE_EVENT_REMOTE, {.remote = effects->remotes[i]}});
        }
    }
}

static void execute_deliveries(struct node *node, struct node_member *member,
                               const struct order_effects *effects)
{
    const struct node_port port = node_port_of(node, member);
    hand_over_votes(member, &port, effects, true);
    for (uint32_t i = 0; i < effects->delivery_count; i++) {
        const struct order_delivery *delivery = &effects->deliveries[i];
        member->commands++;
        member->executed = delivery->entry->index;
        member->coming = delivery + 1;
        member->coming_count = effects->delivery_count - i - 1;
        member->position = delivery->position;
        node_meter_deliver_entry(node, member->group, delivery->entry);
        node_step_application(&port,
                              (struct node_event){NODE_EVENT_DELIVER, {.delivery = delivery}});
        if (wire_is_level_id(delivery->entry->id)) {
            node_level_follow_replicas(node);
        }
        if (delivery->position % NODE_COMPARE_EVERY == 0) {
            node_sample_state(member, delivery->position);
        }
    }
    for (uint32_t i = 0; i < effects->resolution_count; i++) {
        node_step_application(&port, (struct node_event){NODE_EVENT_RESOLVED,
                                                         {.resolution = &effects->resolutions[i]}});
    }
    hand_over_votes(member, &port, effects, false);
    struct order_tentative tentative;
    if (member->application.exchanges_votes && order_take_tentative(member->order, &tentative) &&
        tentative.position == member->position) {
        node_step_application(&port,
                              (struct node_event){NODE_EVENT_TENTATIVE, {.tentative = &tentative}});
    }
}

static bool is_caught_up(const struct node_member *member)
{
    const struct raft *raft = order_raft(member->order);
    return !node_has_backlog(member) &&
           (raft_role(raft) == RAFT_LEADER ? raft_can_serve(raft) : !raft_is_recovering(raft));
}

static void carry_images(struct node *node, struct node_member *member,
                         const struct raft_effects *effects)
{
    for (uint32_t i = 0; i < effects->chunk_wanted_count; i++) {
        node_transfer_send(node, member, &effects->chunks_wanted[i].message);
    }
}

static const char *role_text(enum raft_role role)
{
    switch (role) {
    case RAFT_FOLLOWER:
        return "follows";
    case RAFT_CANDIDATE:
        return "is a candidate";
    case RAFT_LEADER:
        return "leads";
    case RAFT_LEARNER:
        return "learns";
    }
    return "?";
}

/* What an operator wants to see in the log: who leads, not every heartbeat. */
static void report_role(struct node *node, struct node_member *member)
{
    const struct raft *raft = order_raft(member->order);
    enum raft_role role = raft_role(raft);
    kv_node_id leader = raft_leader(raft);
    kv_term term = raft_term(raft);
    bool same = role == member->serve->told_role &&
                kv_node_equal(leader, member->serve->told_leader) &&
                (term.value == member->serve->told_term.value || role == RAFT_CANDIDATE);
    bool in_between =
        role == RAFT_FOLLOWER && leader.value == 0; /* the next step says whom it follows */
    if (same || in_between) {
        return;
    }
    member->serve->told_role = role;
    member->serve->told_leader = leader;
    member->serve->told_term = term;
    node_report(node, "group %u: %s in term %llu, leader %u", (unsigned)member->group.value,
                role_text(role), (unsigned long long)term.value, (unsigned)leader.value);
}

static void report_trace(struct node *node, struct node_member *member)
{
    if (member->trace->text.size > 0) {
        kv_buffer_append(&member->trace->text, "", 1);
        node_log(node, NODE_DEBUG, (const char *)member->trace->text.data);
        kv_buffer_clear(&member->trace->text);
    }
}

void node_put_out(struct node *node, struct node_member *member)
{
    struct order_effects *effects = &member->effects;
    node_storage_append(node, member);
    if (node->failure == STATUS_OK) {
        queue_sends(node, member, effects->raft.sends, effects->raft.send_count);
        queue_sends(node, member, effects->sends, effects->send_count);
    }
    raft_effects_clear_output(&effects->raft);
    effects->send_count = 0;
}

/* Effects are set aside while they are carried out: an application that appends or submits something steps the order, whose
 * new effects are carried out when the member is flushed next. */
void node_carry_out(struct node *node, struct node_member *member)
{
    const struct order_effects spare = member->handled;
    node_put_out(node, member);
    member->handled = member->effects;
    member->effects = spare;
    const struct order_effects *effects = &member->handled;
    if (node->failure == STATUS_OK) {
        /* Before the application runs at all: a new leader submits at its first tick. */
        member->coming = effects->deliveries;
        member->coming_count = effects->delivery_count;
        if (effects->raft.commit_advanced) {
            node_peers_on_commit(node);
        }
        if (effects->raft.contradicted) {
            node_suspension_on_contradiction(node, member);
        }
        if (effects->raft.role_changed) {
            node_suspension_on_role(member);
            report_role(node, member);
            node_tick_application(node, member);
        }
        carry_images(node, member, &effects->raft);
        if ((effects->raft.catches_up || effects->raft.replay_wanted_count > 0) &&
            node_catch_up_carry_out(node, member, &effects->raft)) {
            node_links_note_crowds(node);
        }
        execute_deliveries(node, member, effects);
        member->has_caught_up = member->has_caught_up || is_caught_up(member);
        node_reads_unpark(node, member);
        for (uint32_t i = 0; i < effects->raft.read_count; i++) {
            const struct raft_read *read = &effects->raft.reads[i];
            if (read->token >= NODE_BACKUP_TOKEN) {
                node_backup_on_confirmed(member, read->token, read->ready);
            } else {
                node_read_decided(node, member, read);
            }
        }
    }
    report_trace(node, member);
    order_effects_clear(&member->handled);
}
