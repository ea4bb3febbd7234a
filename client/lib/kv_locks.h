/* SPDX-License-Identifier: Apache-2.0 */
/* kv_locks.h: locks and leases without blocking, and transactions under a lock. This is a part of
 * kv.h, which includes it; the rules for threads, ownership and errors are there. */
#ifndef KV_LOCKS_H
#define KV_LOCKS_H

#include "kv.h"

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

/* These are kv_lock, kv_unlock, kv_session_open and kv_session_close with the rules of kv_submit:
 * after KV_OK, `done` is called exactly once, with the status of the blocking form. A new lock or
 * lease has its token in kv_result_token, and kv_client_run renews it; these two need a `done`. */
kv_status kv_submit_lock(kv_client *client, const kv_bytes *keys, uint32_t count,
                         const kv_lock_options *options, kv_done done, void *context);
kv_status kv_submit_session_open(kv_client *client, uint32_t ttl_ms, kv_done done, void *context);

/* Return a step that binds one key to a lease. Put it after the step that writes the key. A
 * transaction may name 16 different leases. KV_SESSION_ENDED: one of them has ended. */
static inline kv_step kv_step_lease(kv_bytes key, kv_token lease)
{
    const bool fits = lease.clock < INT64_MAX / 64 && lease.group < 64;
    return kv_step_number(KV_STEP_LEASE, key, fits ? (int64_t)(lease.clock * 64 + lease.group) : 0);
}
kv_status kv_submit_unlock(kv_client *client, kv_token token, kv_done done, void *context);
kv_status kv_submit_session_close(kv_client *client, kv_token session, kv_done done, void *context);

/* Run the transaction's later reads and its commit under this lock. They fail with KV_LOCK_LOST if
 * the lock has ended or lacks one of their keys, and with KV_INVALID for a range. */
void kv_tx_use_lock(kv_tx *tx, kv_token token);

#if defined(__GNUC__)
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
