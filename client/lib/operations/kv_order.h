/* SPDX-License-Identifier: Apache-2.0 */
/* kv_order: keeps a write from overtaking a bundled one of the same key. A bundle that is refused
 * for one key sends all of its members again, so later writes of their keys wait for its answer.
 * [docs/internals/protocol/bundles.md]
 *
 * Everything here runs on the client's thread. What allocates or steps the core runs inside of
 * kv_try, and leaves it to the caller to carry out the effects.
 *
 * BU4 A write never overtakes a bundled write of the same key, so members share no key. The client
 *     keeps the write back until that bundle has ended, or its members have left singly (BU5).
 *     - The write may then join another bundle, unless later writes of its keys wait too. Those
 *       leave singly, so that a hot key stays pipelined.
 *     - A transaction with ranges, or a procedure call, does not name all its keys. So the former
 *       waits for all earlier bundles, and the latter for those of its partition. A command under a
 *       token never waits.
 *     - The open bundles of writes leave before any operation that cannot be bundled.
 *     - A bundle that spans partitions holds back only writes that name all of them, so an outage
 *       does not spread.
 *
 * Tests. tests/sim/node/provoked_bundles.c, tests/sim/node/provoked_placement.c */
#ifndef CLIENT_LIB_CALLS_KV_ORDER_H
#define CLIENT_LIB_CALLS_KV_ORDER_H

#include <sys/queue.h>

#include "client/core/client.h"
#include "client/lib/operations/kv_call.h"

/* This stands for the bundles within these partitions, up to this serial number. Zero is none. */
struct kv_ahead {
    kv_group_set groups;
    uint64_t serial;
    kv_group_set named; /* the partitions of the bundle or write whose claims point here */
};

/* A write of the key with this hash must wait for `ahead`. */
struct kv_key_claim {
    LIST_ENTRY(kv_key_claim) link;
    uint64_t hash;
    const struct kv_ahead *ahead;
};

/* An unanswered bundle of writes. */
struct kv_pending {
    TAILQ_ENTRY(kv_pending) link;
    struct kv_ahead self;
};

/* NULL is a client that has not bundled a write yet. */
struct kv_order;

uint64_t kv_order_hash(kv_slice key);

/* Return the smallest range that has both, or all of these. Without any, it has every key. */
struct wire_range kv_order_join(struct wire_range a, struct wire_range b);
struct wire_range kv_order_hull(const struct wire_ranges *ranges);

/* Copy the bounds to `room`, which must hold both. */
struct wire_range kv_order_copy(uint8_t *room, struct wire_range range);

/* Return whether a write of this key, to these partitions, has nothing to wait for. */
bool kv_order_is_free(const struct kv_order *order, kv_slice key, uint64_t hash,
                      kv_group_set groups);

/* The caller owns `pending` and the claims, which must stay in place until kv_order_end. */
void kv_order_begin(struct kv_order **order, struct kv_pending *pending, kv_group_set groups);
void kv_order_claim(struct kv_order *order, const struct kv_pending *pending,
                    struct kv_key_claim *claim, uint64_t hash);

/* The bundle has ended, or its members have been submitted singly. Send what has waited for it.
 * With `ret_free`, the calls that may join a bundle are not sent, but linked there. */
void kv_order_end(kv_client *client, struct kv_pending *pending, struct kv_key_claim *claims,
                  uint32_t count, struct kv_call **ret_free);

/* Submit an operation that joins no bundle. The core keeps it back if it has to wait. */
enum status kv_order_submit(kv_client *client, const struct client_event *event);

/* Forget a call that is kept back, or all of them. The core then never sends them. */
void kv_order_forget(struct kv_order *order, struct kv_call *call);
void kv_order_forget_all(struct kv_order *order);

/* Call this before the calls and bundles are freed. */
void kv_order_close(struct kv_order **order);

#endif
