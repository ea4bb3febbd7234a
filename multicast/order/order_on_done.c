/* SPDX-License-Identifier: Apache-2.0 */
/* DONE_REQUEST, DONE, FORGET: who still needs what about a message. [rules 34, 35] */
#include "multicast/order/order_internal.h"

bool order_done_awaits_delivery(struct order *order, const struct order_message *message)
{
    if (message->delivered || order->settings.classify == NULL ||
        !order_waits_for_oracle(order, message->entry->destinations)) {
        return false;
    }
    return order_pass_classify(order, message) == ORDER_BLOCKS;
}

static bool is_done(struct order *order, const struct order_message *message)
{
    return message->resolve_committed && !order_done_awaits_delivery(order, message);
}

bool order_awaits_done(const struct order *order, kv_timestamp final)
{
    for (const struct order_message *message = order->messages.first; message != NULL;
         message = message->next) {
        if (message->has_final && kv_timestamp_compare(message->final, final) == 0) {
            return !order_message_all_done(message);
        }
    }
    return false; /* rule 35 */
}

static void confirm_request(struct order *order, const struct wire_message *message)
{
    order_confirm(order, &(struct order_doubt){.kind = WIRE_MESSAGE_DONE_REQUEST,
                                               .id = message->as.done_request.id,
                                               .group = message->as.done_request.speaker.group,
                                               .from = message->from});
}

void order_on_done_request(struct order *order, const struct wire_message *message)
{
    const struct wire_done_request *request = &message->as.done_request;
    const struct order_message *known = order_messages_find(&order->messages, request->id);
    bool done = known != NULL && is_done(order, known);
    if (known == NULL) {
        switch (order_sessions_look(order_sessions_of(order, request->id), request->id)) {
        case ORDER_ID_NEW:
            /* We are behind, because whoever asks has resolved it. But no snapshot has the ids of
             * own messages, so such a message may also be forgotten. */
            if (kv_message_id_is_own(request->id)) {
                confirm_request(order, message);
            }
            break;
        case ORDER_ID_FORGOTTEN:
            done = true;
            break;
        case ORDER_ID_BELOW_FLOOR:
            confirm_request(order, message);
            break;
        }
    }
    if (done) {
        order_send_done(order, request->id, request->speaker.group, message->from);
    }
}

/* Whoever asks has resolved the message, so our PROPOSE was committed before: a log that holds everything committed and
 * has no record of it has forgotten it. */
void order_answer_done_request(struct order *order, const struct order_doubt *doubt)
{
    const struct order_message *known = order_messages_find(&order->messages, doubt->id);
    if (known == NULL || is_done(order, known)) {
        order_send_done(order, doubt->id, doubt->group, doubt->from);
    }
}

void order_on_done(struct order *order, const struct wire_message *message)
{
    const struct wire_done *done = &message->as.done;
    struct order_message *known = order_messages_find(&order->messages, done->id);
    struct order_fact *fact = known == NULL ? NULL : order_message_fact(known, done->speaker.group);
    if (fact == NULL) {
        return;
    }
    known->settled.bits |= done->settled ? kv_group_set_of(fact->group).bits : 0;
    fact->done = true; /* stable: a committed RESOLVE stays committed */
    order_maybe_forget(order, known);
}

static void forget_one(struct order *order, kv_message_id id)
{
    struct order_message *known = order_messages_find(&order->messages, id);
    if (known == NULL) {
        return;
    }
    for (uint32_t i = 0; i < known->fact_count; i++) {
        known->facts[i].done = true; /* the sender had a DONE of each */
    }
    order_maybe_forget(order, known);
}

void order_on_forget(struct order *order, const struct wire_message *message)
{
    struct wire_forget forget = message->as.forget;
    if (!kv_group_equal(forget.speaker.group, order->group)) {
        return;
    }
    do {
        forget_one(order, forget.id);
    } while (wire_forget_next(&forget));
}
