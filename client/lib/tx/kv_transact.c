/* SPDX-License-Identifier: Apache-2.0 */
/* kv_transact: repeats a transaction until it commits. The body may throw a C++ exception, so this
 * file is compiled with -fexceptions, and cleans up by attributes. */
#include "client/lib/kv_internal.h"
#include "client/lib/tx/kv_tx.h"

/* The longest pause before the first retry of kv_transact; it doubles until it passes the limit. */
#define RETRY_US     1000
#define RETRY_US_MAX 200000

/* Nothing was written, and another attempt may succeed. */
static bool is_transient(kv_status status)
{
    return status == KV_CONFLICT || status == KV_LOCKED || status == KV_UNAVAILABLE;
}

kv_status kv_transact(kv_client *client, kv_status (*body)(kv_tx *tx, void *context), void *context,
                      uint64_t timeout_ms)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) ||
        !kv_require(client, body != NULL, "the transaction's body is NULL")) {
        return KV_INVALID;
    }
    if (timeout_ms == 0) {
        timeout_ms = client->timeout_ms;
    }
    const uint64_t until_us =
        timeout_ms > UINT32_MAX ? UINT64_MAX : kv_now_us() + timeout_ms * 1000;
    uint64_t pause_us = RETRY_US;
    for (;;) {
        __attribute__((cleanup(kv_tx_free))) kv_tx *tx = NULL;
        kv_status status = kv_tx_begin(client, &tx);
        if (status != KV_OK) {
            return status;
        }
        kv_status failure = KV_OK;
        status = kv_tx_conclude(tx, body(tx, context), &failure);
        const bool again = is_transient(failure);
        const uint64_t delay_us = again ? kv_random() % pause_us : 0;
        if (!again || kv_now_us() + delay_us >= until_us) {
            if (failure == KV_CONFLICT) {
                kv_set_error(
                    client,
                    "another client has changed what the transaction read, and no time is left to "
                    "retry; add to totals with KV_OP_INCR instead of reading them, or run the "
                    "logic as a "
                    "procedure; if all its keys are known beforehand, lock them and call "
                    "kv_tx_use_lock");
            }
            return status;
        }
        kv_run_for(client, delay_us);
        if (client->interrupted) {
            return KV_INTERRUPTED;
        }
        if (pause_us < RETRY_US_MAX) {
            pause_us *= 2;
        }
    }
}
