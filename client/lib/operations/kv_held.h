/* SPDX-License-Identifier: Apache-2.0 */
/* kv_held: what the rest of the library needs of kv_lock.c. All of it runs on the client's
 * thread. */
#ifndef CLIENT_LIB_CALLS_KV_HELD_H
#define CLIENT_LIB_CALLS_KV_HELD_H

#include "client/lib/operations/kv_call.h"

struct kv_held;

/* Send the renewals that are due; return the kv_now_us of the next one; count those in flight. */
void kv_locks_turn(kv_client *client);
uint64_t kv_locks_deadline(const kv_client *client);
uint32_t kv_locks_renewals(const kv_client *client);

/* [KO5] An unlock that kept the order has ended, so its lock or lease is no longer renewed. */
void kv_locks_on_unlock_end(kv_client *client, kv_token token);

/* Return whether the client holds a lock. A lease does not count. */
bool kv_locks_any(const kv_client *client);

/* Return whether this call is a step of a request for a lock or lease with this callback. */
bool kv_locks_call_is_for(const struct kv_call *call, kv_done done, const void *context);

/* Forget all locks and leases, which then end by their TTL. */
void kv_locks_close(kv_client *client);

#endif
