/* SPDX-License-Identifier: Apache-2.0 */
/* node_reads: linearizable reads that do not touch the log.
 *
 * [Raft thesis 6.4] The leader notes its commit index, confirms with a majority that it still leads (one round for all reads
 * of a turn), and answers from its state once everything up to that index is delivered: a deposed leader may have answered a
 * command that this one has committed but, because it waits for another group, not yet delivered. Deliveries of a turn are
 * handed over before its reads are looked at; a read that must wait for more is parked. The application may park it again,
 * behind a delivered message that waits for other groups.
 *
 * [placement.md, RD4] Votes of other groups arrive outside of the log. A leader that was deposed
 * after it confirmed a read can still execute a command on them, while it lacks an earlier write
 * that its successor has acknowledged. An answer that may show this waits for one more round.
 *
 * [admission.md] A confirmation serves every read that had arrived when it was asked for. So reads
 * that wait in the queue need none of their own, once a later one has had its.
 *
 * [confirmers.md] A read that has confirmers needs no round, and so confirms nothing for others. */
#include <sys/param.h>

#include "multicast/node/serve/serve_internal.h"

#define READS_FIRST 64

/* After so much work of reads in a turn, each further one checks its connection. */
#define UNASKED_WORK_MAX 32768

/* Bytes of a body buffer that a free slot keeps: most reads name a key or a few. */
#define READ_BODY_KEPT_MAX 1024

static struct node_read *slot_take(struct node_member *member, uint64_t *ret_token)
{
    if (member->serve->read_free == 0) {
        uint32_t old = member->serve->read_capacity;
        if (old >= NODE_READS_MAX) {
            return NULL;
        }
        uint32_t capacity = old == 0 ? READS_FIRST : old * 2;
        member->serve->reads =
            kv_realloc(member->serve->reads, capacity * sizeof *member->serve->reads);
        member->serve->read_capacity = capacity;
        for (uint32_t i = capacity; i > old; i--) {
            member->serve->reads[i - 1] = (struct node_read){.next_free = member->serve->read_free};
            member->serve->read_free = i;
        }
    }
    *ret_token = member->serve->read_free - 1;
    struct node_read *read = &member->serve->reads[*ret_token];
    member->serve->read_free = read->next_free;
    read->used = true;
    read->runs = false;
    read->recalled = false;
    read->index = (kv_index){0};
    read->term = (kv_term){0};
    read->reply.outcome = 0;
    return read;
}

static void slot_give(struct node_member *member, struct node_read *read)
{
    if (read->body.capacity > READ_BODY_KEPT_MAX) {
        kv_buffer_close(&read->body);
    }
    read->used = false;
    read->next_free = member->serve->read_free;
    member->serve->read_free = (uint32_t)(read - member->serve->reads) + 1;
}

/* Have leadership confirmed for the read in this slot. False: it is refused, and the slot free. */
static bool confirm(struct node *node, struct node_member *member, struct node_read *read,
                    struct wire_confirmers confirmers)
{
    read->asked = node->now;
    const enum status status =
        node_step_raft(node, member,
                       (struct raft_event){.kind = RAFT_EVENT_READ,
                                           .token = (uint64_t)(read - member->serve->reads),
                                           .confirmers = confirmers});
    if (status != STATUS_OK) {
        node_answer_outcome(node, &read->route, member->group, read->id,
                            status == STATUS_FULL ? WIRE_OUTCOME_BUSY : WIRE_OUTCOME_NOT_LEADER);
        slot_give(member, read);
    }
    return status == STATUS_OK;
}

/* NULL: there is no slot, and the read is refused. */
static inline struct node_read *take_read(struct node *node, struct node_member *member,
                                          const struct net_route *route,
                                          const struct wire_request *request)
{
    uint64_t token = 0;
    struct node_read *read = slot_take(member, &token);
    if (read == NULL) {
        node_answer_outcome(node, route, member->group, request->id, WIRE_OUTCOME_BUSY);
        return NULL;
    }
    read->route = *route;
    read->id = request->id;
    return read;
}

static inline void keep_request(struct node *node, struct node_read *read,
                                const struct node_offer *offer)
{
    const struct wire_request *request = offer->request;
    const kv_instant arrived = offer->arrived;
    const uint64_t budget_us = UINT64_C(1000) * request->budget_ms;
    const kv_instant latest = kv_instant_add(node->now, NODE_READ_WAIT_US);
    read->give_up =
        budget_us > 0 ? kv_instant_min(kv_instant_add(arrived, budget_us), latest) : latest;
    read->arrived = arrived;
    read->budget_ms = request->budget_ms;
    read->timing = (struct node_timing){0};
    node_meter_take(node, &read->timing, request, arrived, offer->waited);
    kv_buffer_clear(&read->body);
    kv_buffer_append(&read->body, request->body.data, request->body.size);
}

static inline void begin_round(struct node *node, struct node_member *member,
                               const struct node_offer *offer)
{
    const struct wire_request *request = offer->request;
    struct node_read *read = take_read(node, member, offer->route, request);
    const struct wire_confirmers confirmers =
        node->pace.shares_rounds ? (struct wire_confirmers){0} : request->confirmers; /* [CF9] */
    if (read != NULL && confirm(node, member, read, confirmers)) {
        read->round = ++member->serve->rounds_begun;
        keep_request(node, read, offer);
    }
}

static bool leads(const struct node_member *member)
{
    return raft_role(order_raft(member->order)) == RAFT_LEADER;
}

void node_read_begin(struct node *node, struct node_member *member, const struct net_route *route,
                     const struct wire_request *request)
{
    const struct node_offer offer = {.route = route, .request = request, .arrived = node->now};
    if (node_admission_holds(node, member, &offer) && leads(member)) {
        node_admission_add(node, member, &offer)->arrival.round = member->serve->rounds_begun + 1;
    } else {
        begin_round(node, member, &offer);
    }
}

/* [CF4] */
void node_on_term_request(struct node *node, const struct net_route *route, kv_group_id group,
                          const struct wire_term_request *request)
{
    const struct node_member *member = node_member_of(node, group);
    struct wire_message reply = {.kind = WIRE_MESSAGE_TERM_REPLY,
                                 .group = group,
                                 .as.term_reply.sequence = request->sequence};
    if (member != NULL && !node_is_suspended(member)) {
        reply.as.term_reply.term = raft_confirmer_term(order_raft(member->order));
    }
    node_outbox_answer(&node->outbox, route, &reply);
}

static struct node_read *running_read(struct node_member *member, uint64_t token)
{
    KV_ASSERT(token < member->serve->read_capacity);
    struct node_read *read = &member->serve->reads[token];
    KV_ASSERT(read->used && read->runs);
    return read;
}

static void end_read(struct node_member *member, struct node_read *read)
{
    member->serve->reads_running--;
    slot_give(member, read);
}

static void send_answer(struct node *node, struct node_member *member, struct node_read *read,
                        kv_slice body)
{
    struct wire_message reply = {.kind = WIRE_MESSAGE_REPLY, .group = member->group};
    if (read->recalled) {
        node_answer_outcome(node, &read->route, member->group, read->id, WIRE_OUTCOME_BUSY);
        slot_give(member, read);
        return;
    }
    reply.as.reply = read->reply;
    reply.as.reply.body = body;
    node_outbox_answer(&node->outbox, &read->route, &reply);
    if (body.size >= ADMIT_LARGE_REPLY_BYTES) {
        node_admission_watch_reply(node, &read->route, read->give_up);
    }
    member->reads_served++;
    node_meter_answer(node, member->group, read->id, &read->timing, body);
    slot_give(member, read);
}

void node_port_answer_read(const struct node_port *port, const struct node_read_answer *answer)
{
    struct node_member *member = port->member;
    struct node_read *read = running_read(member, answer->token);
    read->timing.run_us = (uint32_t)answer->run_us;
    read->reply = (struct wire_reply){
        .id = read->id,
        .outcome = WIRE_OUTCOME_ANSWERED,
        .leader = raft_leader(order_raft(member->order)),
        .timestamp = answer->timestamp,
        .index = order_delivered_index(member->order),
        .term = read->term,
    };
    member->serve->reads_running--;
    const uint64_t work = ADMIT_READ_WORK + read->body.size + answer->work + answer->body.size;
    admit_note_read(port->node->serve->admit, work);
    port->node->slices.answer_bytes_left -= (int64_t)answer->body.size;
    node_meter_work(port->node, &(struct node_begun){member->group, read->route.user,
                                                     kv_buffer_slice(&read->body), work,
                                                     &port->node->map->homes,
                                                     .tally = read->timing.label.tally});
    if (answer->body.size >= ADMIT_LARGE_REPLY_BYTES &&
        node_admission_refuses_reply(port->node, answer->body.size)) {
        node_answer_outcome(port->node, &read->route, member->group, read->id, WIRE_OUTCOME_BUSY);
        slot_give(member, read);
        return;
    }
    /* [CF6] A confirmer may have told its term before the read arrived. */
    const kv_instant led = read->term.value != 0 ? member->serve->confirmed_at : read->arrived;
    if (answer->leads_at.us <= led.us) {
        send_answer(port->node, member, read, answer->body);
        return;
    }
    read->runs = false;
    read->index = (kv_index){0};
    kv_buffer_clear(&read->body);
    kv_buffer_append(&read->body, answer->body.data, answer->body.size);
    (void)confirm(port->node, member, read, (struct wire_confirmers){0});
}

uint64_t node_port_read_round_trip_us(const struct node_port *port, uint64_t token)
{
    KV_ASSERT(token < port->member->serve->read_capacity);
    const struct node *node = port->node;
    const uint64_t client_us =
        net_server_round_trip_us(node->net, &port->member->serve->reads[token].route);
    return client_us > node->round_trip_us ? client_us : node->round_trip_us;
}

struct node_log_marks node_port_log_marks(const struct node_port *port)
{
    const struct order *order = port->member->order;
    return (struct node_log_marks){raft_last(order_raft(order)), order_delivered_through(order)};
}

static void end_with(const struct node_port *port, uint64_t token, enum wire_outcome outcome)
{
    struct node_member *member = port->member;
    struct node_read *read = running_read(member, token);
    node_answer_outcome(port->node, &read->route, member->group, read->id, outcome);
    end_read(member, read);
}

void node_port_refuse_read(const struct node_port *port, uint64_t token)
{
    const struct net_route *route = &running_read(port->member, token)->route;
    end_with(port, token,
             node_lags_in_level(port->node, port->member, route) ? WIRE_OUTCOME_BUSY
                                                                 : WIRE_OUTCOME_MALFORMED);
}

void node_port_defer_read(const struct node_port *port, uint64_t token)
{
    end_with(port, token, WIRE_OUTCOME_BUSY);
}

bool node_port_drop_copy(const struct node_port *port, uint64_t token, uint64_t first)
{
    struct node_read *read = running_read(port->member, token);
    const struct node_read *other = running_read(port->member, first);
    const bool is_copy = kv_message_id_equal(read->id, other->id) &&
                         kv_slice_equal(kv_slice_of(read->route.bytes, read->route.size),
                                        kv_slice_of(other->route.bytes, other->route.size));
    if (is_copy) {
        end_read(port->member, read);
    }
    return is_copy;
}

void node_port_refuse_stuck_read(const struct node_port *port, uint64_t token, kv_slice why)
{
    struct node_read *read = running_read(port->member, token);
    node_answer_stuck(port->node, &read->route, port->member->group, read->id, why);
    end_read(port->member, read);
}

/* Everything that it must see is delivered. */
static inline void run_read(struct node *node, struct node_member *member, struct node_read *read)
{
    const struct node_port port = node_port_of(node, member);
    node_meter_deliver(node, &read->timing);
    const size_t bytes = read->body.size;
    const uint64_t work_before = admit_read_work(node->serve->admit);
    read->runs = true;
    member->serve->reads_running++;
    const uint64_t work = member->application.ops->read(member->application.state, &port,
                                                        (uint64_t)(read - member->serve->reads),
                                                        kv_buffer_slice(&read->body));
    if (admit_read_work(node->serve->admit) == work_before) { /* it has no answer yet */
        admit_note_read(node->serve->admit, ADMIT_READ_WORK + bytes + work);
    }
}

/* It gives up its slot, so that one client's backlog does not take those of the others. */
static void queue_read(struct node *node, struct node_member *member, struct node_read *read,
                       bool is_returned)
{
    const struct wire_request request = {.id = read->id,
                                         .mode = WIRE_REQUEST_READ,
                                         .budget_ms = read->budget_ms,
                                         .tally = read->timing.label.tally,
                                         .body = kv_buffer_slice(&read->body)};
    if (read->recalled) {
        node_answer_outcome(node, &read->route, member->group, read->id, WIRE_OUTCOME_BUSY);
    } else {
        const struct node_offer offer = {
            .route = &read->route,
            .request = &request,
            .arrived = read->arrived,
            .waited = {read->timing.queue_us, read->timing.label.queue_reason}};
        struct admit_request *queued = node_admission_add(node, member, &offer);
        /* [CF3] A queued read has lost its confirmers, so only a later round serves it. */
        queued->arrival.round =
            read->term.value != 0 ? member->serve->rounds_begun + 1 : read->round;
        if (is_returned) {
            admit_note_returned(queued);
        }
    }
    slot_give(member, read);
}

void node_port_return_read(const struct node_port *port, uint64_t token)
{
    struct node_read *read = running_read(port->member, token);
    port->member->serve->reads_running--;
    read->round = port->member->serve->round_confirmed; /* it has run, so it was confirmed */
    queue_read(port->node, port->member, read, /* is_returned */ true);
}

/* [A9] Small reads would pay noticeably for asking about their connection, so only the first of a
 * turn does. Once one read waits, the others follow it into the queue, where each is asked about. */
static bool has_to_wait(const struct node *node, const struct net_route *route)
{
    const uint64_t work = admit_read_work(node->serve->admit);
    struct admit_facts facts = {.now = node->now};
    if (work == 0 || work >= UNASKED_WORK_MAX) {
        facts.is_backed_up = net_server_is_backed_up(node->net, route);
        facts.is_lost = net_server_has_lost(node->net, route);
    }
    return admit_decide(node->serve->admit, &facts).kind != ADMIT_BEGIN;
}

static void on_confirmed(struct node *node, struct node_member *member, struct node_read *read)
{
    if (read->term.value == 0 && read->round > member->serve->round_confirmed) {
        member->serve->round_confirmed = read->round;
    }
    if (has_to_wait(node, &read->route)) {
        queue_read(node, member, read, /* is_returned */ false);
    } else {
        run_read(node, member, read);
    }
}

void node_read_decided(struct node *node, struct node_member *member,
                       const struct raft_read *decided)
{
    KV_ASSERT(decided->token < member->serve->read_capacity &&
              member->serve->reads[decided->token].used);
    struct node_read *read = &member->serve->reads[decided->token];
    if (decided->term.value != 0) {
        read->term = decided->term;
    } else if (decided->ready && read->asked.us > member->serve->confirmed_at.us) {
        member->serve->confirmed_at = read->asked;
    }
    if (!decided->ready) {
        node_answer_outcome(node, &read->route, member->group, read->id, WIRE_OUTCOME_NOT_LEADER);
        slot_give(member, read);
    } else if (read->reply.outcome != 0) {
        send_answer(node, member, read, kv_buffer_slice(&read->body));
    } else if (!order_has_delivered(member->order, decided->index)) {
        read->index = decided->index;
        member->serve->reads_parked++;
    } else {
        on_confirmed(node, member, read);
    }
}

void node_read_resume(struct node *node, struct node_member *member, const struct node_offer *offer)
{
    const struct admit_arrival *arrival = &offer->queued->arrival;
    if (arrival->round > member->serve->round_confirmed || !leads(member)) {
        admit_note_read(node->serve->admit, ADMIT_READ_WORK + arrival->request.body.size);
        begin_round(node, member, offer);
        return;
    }
    struct node_read *read = take_read(node, member, &arrival->route, &arrival->request);
    if (read != NULL) {
        read->round = arrival->round;
        keep_request(node, read, offer);
        run_read(node, member, read);
    }
}

void node_reads_unpark(struct node *node, struct node_member *member)
{
    for (uint32_t i = 0; i < member->serve->read_capacity && member->serve->reads_parked > 0; i++) {
        struct node_read *read = &member->serve->reads[i];
        if (read->used && !read->runs && read->index.value != 0 &&
            order_has_delivered(member->order, read->index)) {
            member->serve->reads_parked--;
            const struct raft_read decided = {i, read->index, leads(member), read->term};
            node_read_decided(node, member, &decided);
        }
    }
}

/* A read that waits is given up when the member stops leading: its client finds the new leader. */
void node_reads_give_up(struct node *node, struct node_member *member)
{
    for (uint32_t i = 0; i < member->serve->read_capacity && member->serve->reads_running > 0;
         i++) {
        struct node_read *read = &member->serve->reads[i];
        if (read->used && read->runs &&
            (!leads(member) || kv_instant_reached(read->give_up, node->now) ||
             net_server_has_lost(node->net, &read->route))) {
            member->application.ops->drop_read(member->application.state, i);
            node_answer_outcome(node, &read->route, member->group, read->id, WIRE_OUTCOME_BUSY);
            end_read(member, read);
        }
    }
}

void node_reads_recall(struct node *node, struct node_member *member,
                       const bool changed[WIRE_USER_NUMBERS])
{
    for (uint32_t i = 0; i < member->serve->read_capacity; i++) {
        struct node_read *read = &member->serve->reads[i];
        if (read->used && read->route.user < WIRE_USER_NUMBERS && changed[read->route.user]) {
            read->recalled = true;
            read->give_up = node->now;
        }
    }
    node_reads_give_up(node, member);
}

void node_reads_close(struct node_member *member)
{
    for (uint32_t i = 0; i < member->serve->read_capacity; i++) {
        kv_buffer_close(&member->serve->reads[i].body);
    }
    kv_free(member->serve->reads);
    member->serve->reads = NULL;
    member->serve->read_capacity = 0;
}

bool node_lags_in_level(const struct node *node, const struct node_member *member,
                        const struct net_route *route)
{
    return node->settings.level_max != 0 &&
           member->application.ops->status(member->application.state).level.number <
               MAX(node_level(node), route->version);
}
