/* SPDX-License-Identifier: Apache-2.0 */
/* order_tentative: which message comes next, if the proposals that SOFTs have told are committed as
 * they are. [multicast.md, rule 42] */
#include "multicast/order/order_internal.h"

/* The largest proposal that was heard of. False: a group has said nothing yet. */
static bool likely_final(const struct order_message *message, kv_timestamp *ret)
{
    *ret = message->entry->timestamp;
    for (uint32_t i = 0; i < message->fact_count; i++) {
        const struct order_fact *fact = &message->facts[i];
        const kv_timestamp lts = fact->fixed ? fact->lts : (kv_timestamp){fact->soft, fact->group};
        if (lts.clock.value == 0) {
            return false;
        }
        *ret = kv_timestamp_compare(lts, *ret) > 0 ? lts : *ret;
    }
    return true;
}

bool order_take_tentative(struct order *order, struct order_tentative *ret)
{
    struct order_message *first = order_candidates_first(&order->candidates);
    kv_timestamp likely;
    if (first == NULL || first->has_final || first->tentative ||
        first->offer.phase != ORDER_OFFER_NONE || !order_leads(order) ||
        !likely_final(first, &likely)) {
        return false;
    }
    const struct order_message *second = order_candidates_next(first);
    const bool covered = likely.clock.value <= order->scanned_reach.value;
    const bool next = second == NULL || kv_timestamp_compare(second->key, likely) > 0;
    if (!covered || !next || kv_timestamp_compare(likely, order->cursor) <= 0) {
        return false;
    }
    first->tentative = true;
    *ret = (struct order_tentative){first->entry, likely, order->delivered};
    return true;
}
