/* SPDX-License-Identifier: Apache-2.0 */
/* kv_watch: what a gateway or an ordered watch needs beyond kv.h. Threads: the client's. */
#ifndef CLIENT_LIB_KV_WATCH_H
#define CLIENT_LIB_KV_WATCH_H

#include "client/lib/kv.h"
#include "multicast/wire/message_watch.h"

/* Open a watch from the present, as kv_watch_open does, but need only one partition. Each partition
 * that does not answer soon begins with a gap when it does. */
kv_status kv_watch_open_partly(kv_client *client, kv_bytes prefix, uint64_t timeout_ms,
                               kv_watch **ret);

/* Return true if every partition has accepted its position, which might have been another
 * cluster's, and no gap is outstanding. Another watch may then take over from its positions. */
bool kv_watch_is_confirmed(const kv_watch *watch);

/* Asks the partitions that have not, for an answer at once. That also brings the positions up to
 * date where nothing has changed. Blocks for wait_us at most, and returns whether all answered. */
bool kv_watch_probe(kv_watch *watch, uint64_t wait_us);

/* Return how much of the watch's prefix has to stay for previous values to be available. It is 0 if
 * the watch does not ask for them. */
size_t kv_watch_kept_size(const kv_watch *watch);

/* ---- For an ordered watch. `wants` is as in a WATCH_REQUEST. ---- */

/* Block until it is known whether the cluster can serve such a watch. KV_REFUSED: it cannot. */
kv_status kv_watch_check(kv_client *client, kv_bytes prefix, unsigned wants);

/* Ask for that from now on. The positions get its scale, and so must lie between commands. */
void kv_watch_want(kv_watch *watch, unsigned wants);

/* The partition is known to reach this index, so its node must not hold a question beyond that. */
void kv_watch_await(kv_watch *watch, uint32_t partition, uint64_t index);

/* These are the steps of kv_watch_next: send the questions that are due and make an iteration;
 * return when the next one is due; take a change that has arrived. None of them waits. */
void kv_watch_advance(kv_watch *watch);
uint64_t kv_watch_due_us(const kv_watch *watch);
bool kv_watch_take_from(kv_watch *watch, uint32_t partition, kv_change *ret);

/* Return the change that was taken last, as the node has sent it. */
const struct wire_change *kv_watch_last(const kv_watch *watch);

kv_change_details kv_watch_details_of(const struct wire_change *change);
kv_slice kv_watch_prefix(const kv_watch *watch);

#endif
