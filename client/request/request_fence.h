/* SPDX-License-Identifier: Apache-2.0 */
/* request_fence: a lock's keys, for a holder that may also use keys outside its lock.
 *
 * The cluster refuses a token for any other key, so each operation is judged by the keys that it
 * names. A lock's keys never change, so they are read once.
 *
 * Threads: that of the caller. */
#ifndef CLIENT_REQUEST_REQUEST_FENCE_H
#define CLIENT_REQUEST_REQUEST_FENCE_H

#include "client/request/request_lock.h"

/* The owner sets `token`, and zeroes the rest. A fence without keys changes no operation. */
struct request_fence {
    kv_token token;
    bool shared;
    json_t *keys; /* an object, used as a set */
};

/* Ask the oracle for the lock's keys. KV_LOCK_LOST: the lock has ended. The fence stays empty if
 * this user may not see the lock. Close it in any case. */
kv_status request_fence_open(struct request_fence *fence, struct request_caller *caller);
void request_fence_close(struct request_fence *fence);

/* Return true if the lock stops this operation unless it carries the token. */
bool request_fence_stops(const struct request_fence *fence, const kv_op *op);

/* Give the token to an operation on the lock's keys. Return NULL, or why it must not be sent:
 * without the token, it would wait for the lock, and run once that has ended. */
const char *request_fence_apply(const struct request_fence *fence, kv_op *op);

/* request_fence_apply, and then request_execute or KV_LOCKED. If the lock stops a KV_OP_TTL, the
 * answer is in kv_result_ttl. */
kv_status request_fence_execute(const struct request_fence *fence, struct request_caller *caller,
                                const kv_op *op, kv_result **ret);

#endif
