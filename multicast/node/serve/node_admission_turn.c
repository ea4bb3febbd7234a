/* SPDX-License-Identifier: Apache-2.0 */
/* node_admission_turn: takes requests from the admission core, and begins or refuses them. */
#include <sys/param.h>

#include "multicast/node/serve/serve_internal.h"

static bool leads(const struct node_member *member)
{
    return member != NULL && raft_role(order_raft(member->order)) == RAFT_LEADER;
}

static bool is_lost(const struct node *node, const struct admit_request *queued)
{
    return net_server_has_lost(node->net, &queued->arrival.route);
}

static struct node_offer offer_of(const struct node *node, const struct admit_request *queued)
{
    const struct admit_arrival *arrival = &queued->arrival;
    return (struct node_offer){&arrival->route, &arrival->request, arrival->arrived, queued,
                               admit_waited(node->serve->admit, queued, node->now)};
}

/* [AD1] A client counts refusals, to prove that a write was not executed. */
static void send_refusal(struct node *node, struct admit_refusal refusal)
{
    for (uint32_t i = 0; i < refusal.copies; i++) {
        node_answer_outcome(node, &refusal.route, refusal.group, refusal.id, refusal.outcome);
    }
}

static void refuse(struct node *node, struct admit_request *queued, enum wire_outcome outcome)
{
    send_refusal(node, admit_refuse(node->serve->admit, queued, outcome, node->now));
}

static void give_up(struct node *node, struct admit_request *queued)
{
    const struct admit_facts facts = {
        .now = node->now,
        .queued = queued,
        .is_backed_up = net_server_is_backed_up(node->net, &queued->arrival.route)};
    const bool awaits_transaction = admit_held_for(queued) == ADMIT_TRANSACTION;
    const struct admit_refusal refusal = admit_give_up(node->serve->admit, &facts);
    if (!awaits_transaction) {
        send_refusal(node, refusal);
        return;
    }
    const kv_slice why = kv_slice_of_text(
        "an interactive transaction has its turn on the key or tag, which lasts at "
        "most a second; try again, or allow more time");
    for (uint32_t i = 0; i < refusal.copies; i++) {
        node_answer_stuck(node, &refusal.route, refusal.group, refusal.id, why);
    }
}

/* ---- One request ---- */

/* [lock-waits.md, LG6] A pause may be extended, and the application then needs the time that is
 * left. The budgets 0 and 1 have meanings of their own. */
static uint32_t budget_ms_of(const struct node *node, const struct admit_request *queued)
{
    const uint32_t stated_ms = queued->arrival.request.budget_ms;
    const kv_instant deadline = admit_deadline_of(&queued->arrival);
    if (queued->last_reason != ADMIT_SNAPSHOT || deadline.us == KV_INSTANT_NEVER.us) {
        return stated_ms;
    }
    const uint64_t left_ms = (deadline.us - MIN(deadline.us, node->now.us)) / 1000;
    return (uint32_t)MIN(stated_ms, MAX(left_ms, 2));
}

/* Offer the copies of a write one after the other, until one is taken. */
static struct node_fate offer_write(struct node *node, struct node_member *member,
                                    struct admit_request *queued, struct node_offer offer)
{
    struct wire_request request = *offer.request;
    struct node_fate fate;
    request.budget_ms = budget_ms_of(node, queued);
    offer.request = &request;
    do {
        fate = node_on_ordered(node, member, &offer);
    } while (fate.kind == NODE_FATE_REFUSED && --queued->copies > 0);
    return fate;
}

static struct node_fate offer_read(struct node *node, struct node_member *member,
                                   const struct node_offer *offer)
{
    const uint64_t before = admit_read_work(node->serve->admit);
    if (offer->request->mode != WIRE_REQUEST_STALE) {
        node_read_resume(node, member, offer);
    } else if (!node_on_stale_read(node, member, offer)) {
        return (struct node_fate){.kind = NODE_FATE_PAUSED,
                                  .wait = {ADMIT_SLICE, member->group.value}};
    }
    return (struct node_fate){.kind = NODE_FATE_TAKEN,
                              .work = admit_read_work(node->serve->admit) - before};
}

static void begin(struct node *node, struct node_member *member, struct admit_request *queued)
{
    const struct node_offer offer = offer_of(node, queued);
    const struct node_fate fate = admit_is_write(queued) ? offer_write(node, member, queued, offer)
                                                         : offer_read(node, member, &offer);
    if (fate.kind == NODE_FATE_PAUSED) {
        node_admission_hold(node, queued, fate.wait);
    } else {
        admit_finish(node->serve->admit, queued, fate.work, node->now);
    }
}

/* [AD4] Every request whose turn has come passes here. */
static void serve(struct node *node, struct admit_request *queued)
{
    struct node_member *member = node_member_of(node, queued->arrival.group);
    if (member == NULL) {
        refuse(node, queued, WIRE_OUTCOME_WRONG_GROUP);
        return;
    }
    struct admit_facts facts = {.queued = queued};
    const struct admit_decision decision = node_admission_decide(node, member, &facts);
    switch (decision.kind) {
    case ADMIT_BEGIN:
        begin(node, member, queued);
        return;
    case ADMIT_WAIT:
        admit_hold(node->serve->admit, &facts, (struct admit_wait){.reason = decision.reason});
        return;
    case ADMIT_REFUSE:
        give_up(node, queued);
        return;
    }
}

/* ---- Writes ---- */

void node_port_resume(const struct node_port *port, struct admit_wait wait)
{
    admit_resume(port->node->serve->admit, port->member->group.value, wait, port->node->now);
}

enum node_write_state node_port_find_write(const struct node_port *port, kv_message_id id)
{
    const struct node_member *member = port->member;
    if (order_has_seen(member->order, id)) {
        return order_has_undelivered(member->order, id) ? NODE_WRITE_LOGGED : NODE_WRITE_DELIVERED;
    }
    const struct admit_request *queued =
        admit_find_write(port->node->serve->admit, member->group, id);
    return queued == NULL || is_lost(port->node, queued) ? NODE_WRITE_GONE : NODE_WRITE_WAITS;
}

/* [A24] Small writes pass while a checkpoint holds back the others. */
static void serve_light_writes(struct node *node, struct node_member *member)
{
    struct admit *admit = node->serve->admit;
    uint32_t passed = 0;
    while (node->failure == STATUS_OK) {
        struct admit_request *queued = admit_next_light_write(
            admit, member->group, node_checkpoint_allowance(node, member), &passed);
        if (queued == NULL) {
            return;
        }
        const uint64_t before = admit_awaited(admit, member->group).open_work;
        serve(node, queued);
        node_checkpoint_spend(member, admit_awaited(admit, member->group).open_work - before);
    }
}

/* A replica that does not lead releases all its requests, so that their clients are told so. */
static void serve_class(struct node *node, kv_group_id group)
{
    struct admit *admit = node->serve->admit;
    struct node_member *member = node_member_of(node, group);
    if (!leads(member)) {
        admit_resume_all(admit, group.value);
    }
    if (member != NULL) {
        node_admission_follow_commits(node, member);
    }
    while (node->failure == STATUS_OK) {
        struct admit_request *queued =
            leads(member) ? admit_next_write(admit, node_admission_group(node, member), node->now)
                          : admit_next_misdirected(admit, group);
        if (queued == NULL) {
            break;
        }
        serve(node, queued);
    }
    if (member != NULL && node->serve->queued->waiting[group.value] > 0 && !node->lacks_time &&
        node_checkpoint_slows_writes(node, member)) {
        serve_light_writes(node, member);
    }
}

/* [A23] Return whether the command has been given up. */
static bool maybe_drop_large(struct node *node, struct admit_request *queued)
{
    const bool drops = queued != NULL && admit_large_maybe_drop(node->serve->admit, queued,
                                                                is_lost(node, queued), node->now);
    if (drops) {
        give_up(node, queued);
    }
    return drops;
}

static struct admit_request *next_large(const struct node *node)
{
    return node->serve->queued->by_reason[ADMIT_COPIES] == 0
               ? NULL
               : admit_next_large(node->serve->admit, node_admission_stalled(node), node->now);
}

static void serve_large(struct node *node)
{
    const struct admit *admit = node->serve->admit;
    node_admission_follow_large(node);
    for (bool dropped = node->serve->queued->by_reason[ADMIT_COPIES] > 0; dropped;) {
        dropped = maybe_drop_large(node, admit_large_oldest(admit, (kv_group_set){0})) ||
                  maybe_drop_large(
                      node, admit_large_front(admit, node_admission_stalled(node), node->now));
    }
    struct admit_request *queued;
    while (node->failure == STATUS_OK && (queued = next_large(node)) != NULL) {
        serve(node, queued);
    }
}

static void serve_lines(struct node *node)
{
    struct admit *admit = node->serve->admit;
    const struct admit_request *oldest;
    while (node->failure == STATUS_OK && (oldest = admit_lines_advance(admit, node->now)) != NULL) {
        struct admit_request *queued = admit_lines_offer(admit, is_lost(node, oldest), node->now);
        const bool was_lost = is_lost(node, queued);
        serve(node, queued);
        admit_lines_end_offer(admit, was_lost, node->now);
    }
}

void node_admission_begin_writes(struct node *node)
{
    const struct admit_counts *counts = node->serve->queued;
    if (kv_instant_reached(node->serve->uplink_at, node->now)) {
        node_admission_tick_uplink(node);
    }
    if (counts->bytes == 0) {
        return;
    }
    admit_begin_writes(node->serve->admit, node->now);
    serve_large(node);
    serve_lines(node);
    for (uint16_t g = 0; counts->bytes > 0 && g < KV_GROUPS_MAX; g++) {
        if (counts->waiting[g] > 0 || counts->held[g] > 0) {
            serve_class(node, (kv_group_id){g});
        }
    }
}

/* ---- Commands that another group has begun ---- */

/* [AD1] A kept request is not a copy from the client, but what the other group's SOFT would bring.
 * So it gets no further refusal. */
static struct node_fate offer_kept(struct node *node, struct node_member *member,
                                   struct node_offer offer)
{
    const struct net_route *route = offer.route;
    const struct net_route nowhere = {.version = route->version, .user = route->user};
    offer.route = &nowhere;
    const struct node_fate fate = node_on_ordered(node, member, &offer);
    if (order_has_seen(member->order, offer.request->id)) {
        (void)node_waiters_add(&node->waiters, member->group, offer.request->id, route);
    }
    return fate;
}

/* [A6] A wait can end after this iteration's writes have begun, and the next iteration reads peers
 * first. */
static void serve_resumed(struct node *node, const struct node_member *member)
{
    struct admit *admit = node->serve->admit;
    while (node->failure == STATUS_OK && admit_has_resumed(admit, member->group.value)) {
        struct admit_request *queued =
            admit_next_write(admit, node_admission_group(node, member), node->now);
        if (queued == NULL) {
            return;
        }
        serve(node, queued);
    }
}

void node_admission_on_proposal(struct node *node, struct node_member *member, kv_message_id id)
{
    if (!leads(member) || order_has_seen(member->order, id)) {
        return;
    }
    serve_resumed(node, member); /* The command may be a lock's next holder. */
    struct admit_request *queued = admit_note_proposal(node->serve->admit, member->group, id);
    if (queued != NULL) {
        const struct node_offer offer = offer_of(node, queued);
        const struct node_fate fate = queued->copies == 0
                                          ? offer_kept(node, member, offer)
                                          : offer_write(node, member, queued, offer);
        KV_ASSERT(fate.kind != NODE_FATE_PAUSED); /* [AD3] only new work waits */
        admit_remove(node->serve->admit, queued);
    }
}

/* ---- Reads ---- */

bool node_admission_has_reads(const struct node *node)
{
    return node->serve->queued->waiting[ADMIT_CLASS_READS] > 0;
}

void node_admission_run_reads(struct node *node)
{
    struct admit_request *queued;
    admit_begin_reads(node->serve->admit);
    while (node->failure == STATUS_OK &&
           (queued = admit_next_read(node->serve->admit, node->now)) != NULL) {
        serve(node, queued);
    }
}

/* ---- The end of an iteration ---- */

static void shed(struct node *node)
{
    struct admit_request *queued;
    while ((queued = admit_next_expired(node->serve->admit, node->now)) != NULL) {
        give_up(node, queued);
    }
    while ((queued = admit_next_excess(node->serve->admit)) != NULL) {
        refuse(node, queued, WIRE_OUTCOME_BUSY);
    }
}

/* Commands that wait for a slice are neither in a window nor among the changed rows. */
static void settle_copies(struct node *node)
{
    uint64_t open = 0;
    for (uint32_t i = 0; i < node->member_count; i++) {
        if (node->members[i].slice.lag > 0) {
            return;
        }
        open += admit_awaited(node->serve->admit, node->members[i].group).open_work;
    }
    node_space_settle_copies(node, open + node_buffer_changed_bytes(node));
}

void node_admission_end_turn(struct node *node)
{
    struct admit *admit = node->serve->admit;
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        if (member->serve->has_ordered) {
            node_admission_follow_log(node, member);
        }
        if (node->serve->queued->by_reason[ADMIT_SLICE] > 0 && member->slice.lag == 0) {
            admit_resume(admit, ADMIT_CLASS_READS,
                         (struct admit_wait){ADMIT_SLICE, member->group.value}, node->now);
        }
    }
    if (node_admission_has_backlog(node)) {
        serve_lines(node); /* The next arrivals would take their room. */
        shed(node);
    }
    if (admit_large_count(admit) > 0) {
        node_admission_follow_large(node);
    }
    if (node_space_owes_much(node)) {
        settle_copies(node);
    }
    admit_end_iteration(admit);
}

void node_admission_end_second(struct node *node)
{
    admit_end_second(node->serve->admit, node->round_trip_us, node->now);
}

bool node_admission_has_backlog(const struct node *node)
{
    return node->serve->queued->bytes > 0;
}

struct node_queue_facts node_admission_facts(const struct node *node)
{
    const struct admit_figures figures = admit_figures(node->serve->admit);
    const bool lasts = figures.slow_since.us != 0;
    return (struct node_queue_facts){.bytes = node->serve->queued->bytes,
                                     .refusals = figures.refusals,
                                     .limit = lasts ? node_limit_name(&node->serve->limit) : NULL,
                                     .delay_us = figures.delay_us,
                                     .lasted_us = lasts ? node->now.us - figures.slow_since.us : 0};
}

static kv_instant queue_deadline(const struct node *node)
{
    const struct admit *admit = node->serve->admit;
    const struct admit_counts *counts = node->serve->queued;
    bool has_room = false;
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        if (counts->held[member->group.value] > 0 && !leads(member)) {
            return node->now;
        }
        has_room |= counts->waiting[member->group.value] > 0 &&
                    (!leads(member) || admit_has_room(admit, node_admission_group(node, member)));
    }
    return next_large(node) != NULL ? node->now : admit_deadline(admit, has_room, node->now);
}

kv_instant node_admission_deadline(const struct node *node)
{
    const kv_instant uplink = node->serve->uplink_at;
    return node_admission_has_backlog(node) ? kv_instant_min(queue_deadline(node), uplink) : uplink;
}
