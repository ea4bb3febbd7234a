/* SPDX-License-Identifier: Apache-2.0 */
/* kv_ordered: what kvctl and the gateway need of an ordered watch beyond kv.h. Threads: the
 * client's. Positions here are those of commands, as in token.h. */
#ifndef CLIENT_LIB_WATCH_KV_ORDERED_H
#define CLIENT_LIB_WATCH_KV_ORDERED_H

#include "client/lib/kv.h"
#include "client/lib/watch/token.h"

/* With KV_ORDERED_HISTORY: an admin also gets the receipts of calls. This is far above the public
 * flags. */
#define KV_ORDERED_RECEIPTS 0x10000u

/* Open a watch after a token that has been parsed. The rest is as for kv_ordered_open. */
kv_status kv_ordered_open_at(kv_client *client, kv_bytes prefix, const struct token *start,
                             unsigned flags, kv_ordered **ret);

/* This is what kv_ordered_token says. */
void kv_ordered_place(const kv_ordered *ordered, struct token *ret);

/* Return the partition and the position of change i of the last transaction. After a gap it is
 * where that ends, or zero if it concerns no particular partition. */
kv_watch_position kv_ordered_position_of(const kv_ordered *ordered, uint32_t i);

/* With KV_ORDERED_HISTORY, after the empty commit: have another one follow all that came before
 * this call. */
void kv_ordered_ask_present(kv_ordered *ordered);

/* Return the highest clock that a partition has reported as delivered, in Unix microseconds. */
uint64_t kv_ordered_cluster_clock(const kv_ordered *ordered);

/* Return the plain watch underneath, for kv_watch_probe and kv_watch_is_confirmed. */
kv_watch *kv_ordered_watch(kv_ordered *ordered);

/* Return the memory of the changes that it holds. */
size_t kv_ordered_held_bytes(const kv_ordered *ordered);

/* Take in the changes that have arrived and ask for more, without waiting. */
void kv_ordered_collect(kv_ordered *ordered);

/* Return when kv_ordered_next has work even if nothing arrives, as a time of kv_now_us. */
uint64_t kv_ordered_due_us(const kv_ordered *ordered);

#endif
