/* SPDX-License-Identifier: Apache-2.0 */
/* order_offer: placing and vetoing offers. [isolation.md, I3, I4, I6, I10]
 *
 *   OPEN -> PLACED    a PLACE, or its RESOLVE, is committed first
 *   OPEN -> VETOED    a VETO is committed first
 *
 * No replica delivers an open offer, so its group has not voted on it and may still reject it.
 *
 * I7  A leader waits for another group's fact for the *patience*, and then vetoes (I6). The
 *     patience is ORDER_PATIENCE_US, doubled for each earlier attempt of the command up to
 *     DOUBLINGS_MAX times, plus twice the expected wait for that group's facts.
 *     - The expected wait is the last one, or a recent peak that halves every PEAK_HALF_LIFE_US,
 *       and at most FACT_US_MAX. It is at least the longest round trip between nodes [mesh.md].
 *     - If PINGs reach no majority of a group, its patience is only ORDER_PATIENCE_US and two round
 *       trips.
 *     - The patience starts when the offer is committed and a large request can have arrived
 *       [multicast.md, rule 47].
 *
 * Tests. tests/protocol/test_multicast_isolation.c */
#ifndef KV_ORDER_OFFER_H
#define KV_ORDER_OFFER_H

#include "multicast/order/order.h"
#include "multicast/order/order_messages.h"

/* A leader's knowledge of the other groups. It affects no safety rule and is not saved. */
struct order_offers {
    bool wanted;            /* order_set_offers */
    uint64_t round_trip_us; /* order_set_round_trip */
    kv_group_set unreached; /* order_set_unreached */
    kv_group_set silent;    /* groups that have sent no fact since they caused a veto */
    struct order_pace {
        kv_instant heard_at; /* when the group's last fact on an offer came */
        uint64_t last_us;    /* that offer's wait, unless it met an outage */
        uint64_t peak_us;    /* the longest recent wait, as of `peak_at` */
        kv_instant peak_at;
    } paces[KV_GROUPS_MAX];
};

/* The kind of entry for a new message to several groups. */
enum wire_entry_kind order_proposal_kind(const struct order *order, kv_message_id id);

/* A leader waits for the facts of a message from `since` on. For other messages than offers, that
 * only measures how long groups take. */
void order_offer_await(struct order *order, struct order_message *message, kv_instant since);

/* A fact of `group` on the message has become known. */
void order_offer_heard(struct order *order, struct order_message *message, kv_group_id group);

/* A leader appends the offer's PLACE or VETO if that is due, or sets its timer for the veto. */
void order_offer_advance(struct order *order, struct order_message *message);

/* The first entry that places an open offer is committed. */
void order_offer_place(struct order *order, struct order_message *message,
                       enum order_offer_phase phase, kv_timestamp timestamp);

#endif
