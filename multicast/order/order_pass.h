/* SPDX-License-Identifier: Apache-2.0 */
/* order_pass: delivers candidates ahead of an open offer with which they share no key.
 * [isolation.md, I12]
 *
 * Each key has a line of the candidates that name it, in sort order. A candidate is *free* if it is
 * ready, may pass, and is first in all its lines. Delivering one can only free larger ones, so
 * taking the smallest free one again and again equals one walk over all candidates. The work for a
 * message is linear in its keys, however many others wait. A group without offers has no lines. */
#ifndef KV_ORDER_PASS_H
#define KV_ORDER_PASS_H

#include <sys/queue.h>

#include "multicast/order/order_messages.h"
#include "multicast/order/order_passing.h"

struct order;

TAILQ_HEAD(order_line_list, order_claim);

struct order_pass {
    struct order_line *lines;        /* uthash, by the hash of a key */
    struct order_line_list blockers; /* the candidates that none may pass, in sort order */
    struct order_claims *rbh_root;   /* a tree of the free candidates, in sort order */
    struct kv_buffer keys;           /* scratch */
};

void order_pass_init(struct order_pass *pass);

/* All candidates must have left. */
void order_pass_close(struct order_pass *pass);

/* Deliver every candidate that may pass. The log position must be settled, and rule 24 of
 * multicast.md applied. */
void order_pass(struct order *order);

/* Return whether a CMD that has just been committed, and is no candidate yet, would pass all
 * candidates at once. Most do, and then need no lines. */
bool order_passes_all(struct order *order, const struct order_message *command);

/* Leaves the hashes of the message's keys in `keys`. The application must classify. */
enum order_passing order_pass_classify(struct order *order, const struct order_message *message);

/* Give a candidate its last sort key. */
void order_pass_rekey(struct order *order, struct order_message *message, kv_timestamp key);

/* A candidate that has `claims` leaves its lines. */
void order_pass_leave(struct order_pass *pass, struct order_message *message);

#endif
