/* SPDX-License-Identifier: Apache-2.0 */
/* order_deliver: the one rule of delivery, the same for leader, follower, candidate and deposed leader.
 *
 * [rules 22-24] F is the reach of the committed prefix. Of its undelivered messages, keyed by final timestamp if known, else by
 * the own proposal, take the smallest: if it is final and its clock is at most F, deliver it and repeat. Keys are lower
 * bounds of final timestamps, and everything behind the prefix is above F, so nothing smaller can ever come.
 *
 * An offer counts as final once it is placed, and order_pass.c may deliver others ahead of it. */
#include "multicast/base/grow.h"
#include "multicast/order/order_internal.h"
#include "multicast/wire/release.h"

void order_emit_delivery(struct order_effects *effects, const struct order_delivery *delivery)
{
    KV_GROW(effects->deliveries, effects->delivery_count, effects->delivery_capacity);
    effects->deliveries[effects->delivery_count++] = *delivery;
}

static kv_timestamp just_before(kv_timestamp timestamp)
{
    if (timestamp.group.value > 0) {
        return (kv_timestamp){timestamp.clock, {(uint16_t)(timestamp.group.value - 1)}};
    }
    return (kv_timestamp){{timestamp.clock.value - 1}, {KV_GROUPS_MAX - 1}};
}

/* [I14] The cursor follows the horizon as far as no candidate is in the way. It never passes the
 * horizon, so without offers it is the timestamp of the last delivery. */
static void move_cursor(struct order *order, kv_timestamp reached)
{
    if (kv_timestamp_compare(reached, order->horizon) > 0) {
        order->horizon = reached;
    }
    const struct order_message *first = order_candidates_first(&order->candidates);
    const bool in_the_way = first != NULL && kv_timestamp_compare(first->key, order->horizon) <= 0;
    const kv_timestamp cursor = in_the_way ? just_before(first->key) : order->horizon;
    if (kv_timestamp_compare(cursor, order->cursor) > 0) {
        order->cursor = cursor;
    }
}

void order_maybe_release_veto(struct order *order, const struct order_message *message)
{
    if (message->offer.phase != ORDER_OFFER_VETOED || !message->delivered ||
        !message->resolve_committed) {
        return;
    }
    move_cursor(order, message->final);
    order_emit_resolution(order->effects,
                          (struct order_resolution){message->id, message->final, order->cursor});
}

static void leave_candidates(struct order *order, struct order_message *message)
{
    if (message->claims != NULL) {
        order_pass_leave(&order->pass, message);
    }
    order_candidates_remove(&order->candidates, message);
}

void order_drop_candidates(struct order *order)
{
    while (order->candidates.earliest != NULL) {
        leave_candidates(order, order->candidates.earliest);
    }
}

/* The message leaves the candidates: delivered now, or before into the application's snapshot (rule 30). */
void order_deliver_one(struct order *order, struct order_message *message)
{
    struct wire_entry *entry = message->entry;
    if (message->is_candidate) {
        leave_candidates(order, message);
    }
    if (kv_timestamp_compare(message->key, order->cursor) > 0) { /* O3 */
        KV_ASSERT(message->committed &&
                  message->key.clock.value <= order->scanned_reach.value); /* O4 */
        move_cursor(order, message->key);
        order->delivered++;
        struct order_delivery delivery = {.entry = wire_entry_keep(entry),
                                          .timestamp = message->key,
                                          .position = order->delivered,
                                          .cursor = order->cursor,
                                          .vetoed = message->offer.phase == ORDER_OFFER_VETOED};
        order_emit_delivery(order->effects, &delivery);
    } else {
        ORDER_TRACE(order, TRACE_DETAIL,
                    "sequence %llu is at or below the cursor -> delivered before",
                    (unsigned long long)message->id.sequence);
    }
    if (message->resolve_committed && order_leads(order) &&
        order_done_awaits_delivery(order, message)) {
        order_send_dones(order, message); /* rule 48 */
    }
    message->delivered = true;
    struct order_sessions *sessions = order_sessions_of(order, message->id);
    kv_session_id session = message->id.session;
    uint64_t floor = entry->floor;
    if (wire_is_release_id(message->id)) {
        order_sessions_release(&order->sessions, wire_entry_body(entry));
    }
    if (order_message_is_command(message)) {
        order_sessions_forget(sessions, message->id); /* rule 36: of a CMD, from delivery on */
        order_messages_remove(&order->messages, message);
    } else {
        order_maybe_release_veto(order, message);
        order_maybe_forget(order, message);
    }
    order_sessions_raise_floor(sessions, session, floor);
}

void order_deliver(struct order *order)
{
    for (;;) {
        struct order_message *first = order_candidates_first(&order->candidates);
        if (first == NULL || !order_message_is_ready(first) ||
            first->key.clock.value > order->scanned_reach.value) {
            return;
        }
        order_deliver_one(order, first);
    }
}
