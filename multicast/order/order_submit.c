/* SPDX-License-Identifier: Apache-2.0 */
/* order_submit: a message enters the log, from a client or because another group has proposed it.
 *
 * [rules 4, 6, 8] A leader appends CMD or PROPOSE with ts.clock = max(reach of the tail + 1, now): the tail includes
 * uncommitted entries, so no later entry can ever have a timestamp at or below an earlier promise. */
#include "multicast/order/order_internal.h"
#include "multicast/wire/users.h"

/* [watches.md, OW7] No client can push a group's timestamps further ahead of its clock. */
#define AFTER_US_MAX 1000000

bool order_knows_groups(const struct order *order, kv_group_set destinations)
{
    uint64_t existing = order->settings.group_count >= 64
                            ? UINT64_MAX
                            : (UINT64_C(1) << order->settings.group_count) - 1;
    return kv_group_set_has(destinations, order->group) && (destinations.bits & ~existing) == 0;
}

/* Without a session an id cannot be remembered (rule 36), so only messages to one group may have none. */
static bool is_valid(const struct order *order, const struct order_submit *submit)
{
    return order_knows_groups(order, submit->destinations) &&
           submit->body.size <= KV_BODY_BYTES_MAX &&
           (kv_group_set_count(submit->destinations) == 1 ||
            !kv_session_is_none(submit->id.session));
}

static struct wire_entry *make_entry(const struct order *order, const struct order_submit *submit,
                                     kv_clock at_least, kv_clock oracle)
{
    bool alone = kv_group_set_count(submit->destinations) == 1;
    struct wire_entry *entry = wire_entry_new(
        alone ? WIRE_ENTRY_CMD : order_proposal_kind(order, submit->id), submit->body);
    uint64_t above_tail = order_tail_reach(order).value + 1, now = order_now(order).value;
    if (submit->after.value >= above_tail && submit->after.value < now + AFTER_US_MAX) {
        above_tail = submit->after.value + 1;
    }
    entry->id = submit->id;
    entry->destinations = submit->destinations;
    entry->floor = submit->floor;
    entry->timestamp.clock.value = now > above_tail ? now : above_tail;
    if (submit->user != 0) {
        entry->timestamp.clock.value +=
            (submit->user - entry->timestamp.clock.value) % WIRE_USER_NUMBERS;
    }
    entry->timestamp.group = order->group;
    entry->reach = entry->timestamp.clock;
    entry->oracle = oracle;
    if (!alone) {
        /* rule 4 and W5: look ahead, and cover the SOFT that caused it, so that it needs no CLOCK behind it */
        uint64_t ahead = now + order->settings.look_ahead_us;
        entry->reach.value = ahead > entry->reach.value ? ahead : entry->reach.value;
        entry->reach.value =
            at_least.value > entry->reach.value ? at_least.value : entry->reach.value;
    }
    if (entry->kind == WIRE_ENTRY_PROPOSE && order->settings.vetoes != NULL &&
        order->settings.vetoes(order->settings.vetoes_context, entry)) {
        entry->kind = WIRE_ENTRY_OFFER; /* [isolation.md, I2] */
    }
    return entry;
}

void order_append_held(struct order *order)
{
    struct order_held *held = &order->held;
    const bool counts = held->term.value != 0 && held->term.value == raft_term(order->raft).value;
    held->term.value = 0;
    if (counts) { /* If this fails, its time is lost, which only delays an expiry. */
        (void)order_propose(order,
                            &(struct order_submit){.id = held->id,
                                                   .destinations = kv_group_set_of(order->group),
                                                   .body = kv_buffer_slice(&held->body)},
                            (kv_clock){0}, (kv_clock){0});
    }
}

/* [locks.md, T12] Keep the message in place of the last such one. Return false if it must be
 * proposed now, because it would not be the next delivery. */
static bool hold(struct order *order, const struct order_submit *submit)
{
    if (!order_leads(order) || order->candidates.count > 0 || order->tail.count > 0) {
        return false;
    }
    order->held.term = raft_term(order->raft);
    order->held.id = submit->id;
    kv_buffer_clear(&order->held.body);
    kv_buffer_append(&order->held.body, submit->body.data, submit->body.size);
    return true;
}

enum status order_propose(struct order *order, const struct order_submit *submit, kv_clock at_least,
                          kv_clock oracle)
{
    if (!order_leads(order)) {
        ORDER_TRACE(order, TRACE_DETAIL, "not the leader -> refuse");
        return STATUS_NOT_LEADER;
    }
    if (!is_valid(order, submit) ||
        (order_waits_for_oracle(order, submit->destinations) && oracle.value == 0)) {
        ORDER_TRACE(order, TRACE_DECISION, "destinations or size are not valid -> refuse");
        return STATUS_INVALID;
    }
    const struct order_message *known = order_messages_find(&order->messages, submit->id);
    if (known != NULL) {
        return known->delivered ? STATUS_NOT_FOUND : STATUS_EXISTS; /* O2 */
    }
    if (order->held.term.value != 0) {
        if (kv_message_id_equal(order->held.id, submit->id)) {
            order->held.term.value = 0; /* this is its newer form */
        }
        order_append_held(order);
    }
    struct wire_entry *entry = make_entry(order, submit, at_least, oracle);
    KV_ASSERT(entry->timestamp.clock.value > order_tail_reach(order).value); /* O1 */
    ORDER_TRACE(order, TRACE_DETAIL, "sequence %llu is new -> %s with clock %llu, reach %llu",
                (unsigned long long)submit->id.sequence, wire_entry_kind_name(entry->kind),
                (unsigned long long)entry->timestamp.clock.value,
                (unsigned long long)entry->reach.value);
    order->request_bytes = submit->request_bytes;
    order->is_source = submit->is_source;
    const bool offers = entry->kind == WIRE_ENTRY_OFFER;
    const enum status status = order_append(order, entry);
    if (offers && status == STATUS_OK) {
        struct order_message *message = order_messages_find(&order->messages, submit->id);
        order_offer_await(order, message,
                          kv_instant_add(order->now, order_arrival_us(order, message)));
    }
    order->request_bytes = 0;
    order->is_source = false;
    return status;
}

/* [I10] Each offer to a silent group would be vetoed, and leave a record until the group returns. */
static enum status propose_unless_silent(struct order *order, const struct order_submit *submit)
{
    if ((submit->destinations.bits & order->offers.silent.bits) != 0 && order_leads(order) &&
        order_messages_find(&order->messages, submit->id) == NULL) {
        return STATUS_FULL;
    }
    return order_propose(order, submit, (kv_clock){0}, (kv_clock){0});
}

bool order_has_seen(struct order *order, kv_message_id id)
{
    return order_messages_find(&order->messages, id) != NULL ||
           order_sessions_look(order_sessions_of(order, id), id) != ORDER_ID_NEW;
}

bool order_has_undelivered(struct order *order, kv_message_id id)
{
    const struct order_message *message = order_messages_find(&order->messages, id);
    return message != NULL && !message->delivered;
}

enum status order_on_submit(struct order *order, const struct order_submit *submit)
{
    if (submit->held && hold(order, submit)) {
        return STATUS_OK;
    }
    const enum order_id_state state =
        order_messages_find(&order->messages, submit->id) != NULL
            ? ORDER_ID_NEW
            : order_sessions_look(order_sessions_of(order, submit->id), submit->id);
    if (state == ORDER_ID_BELOW_FLOOR && kv_message_id_is_own(submit->id) &&
        !submit->by_application) {
        /* [locks.md, K6] Another group has named its own message by its cursor, which may stay
         * below our floor for as long as its clock is behind. Such a message may run any number of
         * times, so it gets a name from our cursor, which no delivered message has. */
        struct order_submit renamed = *submit;
        renamed.id.session.registered =
            (kv_timestamp){{order->cursor.clock.value + 1}, order->group};
        return propose_unless_silent(order, &renamed);
    }
    const bool was_here =
        state == ORDER_ID_FORGOTTEN || (state == ORDER_ID_BELOW_FLOOR && !submit->by_application);
    if (order_leads(order) && was_here) {
        ORDER_TRACE(order, TRACE_DETAIL, "sequence %llu was here before -> never again",
                    (unsigned long long)submit->id.sequence);
        return STATUS_NOT_FOUND; /* rule 36, X8 */
    }
    return propose_unless_silent(order, submit);
}

enum status order_on_remote(struct order *order, const struct order_remote *remote)
{
    if (!order_leads(order)) {
        return STATUS_NOT_LEADER;
    }
    KV_ASSERT(remote->body.size <= KV_BODY_BYTES_MAX);
    if (order_gather(order, remote)) {
        return STATUS_OK;
    }
    struct wire_entry *entry = wire_entry_new(WIRE_ENTRY_REMOTE, remote->body);
    entry->id = remote->id;
    entry->source = remote->source;
    entry->timestamp = remote->timestamp;
    entry->reach = order_tail_reach(order);
    if (kv_group_equal(remote->source, order->group)) {
        return order_append(order, entry); /* a decision: a bucket waits for it */
    }
    return order_append_in_company(order, entry);
}
