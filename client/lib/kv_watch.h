/* SPDX-License-Identifier: Apache-2.0 */
/* kv_watch: what a gateway needs to know of a watch beyond kv.h. Threads: the client's. */
#ifndef CLIENT_LIB_KV_WATCH_H
#define CLIENT_LIB_KV_WATCH_H

#include "client/lib/kv.h"

/* Whether the last KV_CHANGE_DELETED of kv_watch_next was an expiry: the ttl, expiry time or
 * session of the key ran out. Always false before feature level 9. */
bool kv_watch_was_expiry(const kv_watch *watch);

/* Whether every partition has accepted its position, which might have been another cluster's, and
 * no gap is outstanding. Another watch may then take over from its positions. */
bool kv_watch_is_confirmed(const kv_watch *watch);

/* Asks the partitions that have not, for an answer at once. That also brings the positions up to
 * date where nothing has changed. Blocks for wait_us at most. */
void kv_watch_probe(kv_watch *watch, uint64_t wait_us);

#endif
