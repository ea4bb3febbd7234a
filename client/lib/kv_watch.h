/* SPDX-License-Identifier: Apache-2.0 */
/* kv_watch: what a gateway needs to know of a change beyond kv.h. Threads: the client's. */
#ifndef CLIENT_LIB_KV_WATCH_H
#define CLIENT_LIB_KV_WATCH_H

#include "client/lib/kv.h"

/* Whether the last KV_CHANGE_DELETED of kv_watch_next was an expiry: the ttl, expiry time or
 * session of the key ran out. Always false before feature level 9. */
bool kv_watch_was_expiry(const kv_watch *watch);

#endif
