/* SPDX-License-Identifier: Apache-2.0 */
/* kv_transact: repeats a transaction until it commits. After a conflict, each attempt waits for a
 * turn (kv_tx_turns.c). The body may throw a C++ exception, so this file is compiled with
 * -fexceptions, and cleans up by attributes. */
#include "client/lib/tx/kv_tx.h"
#include "client/lib/tx/kv_tx_internal.h"

/* The longest pause before the first retry of kv_transact; it doubles until it passes the limit. */
#define RETRY_US     1000
#define RETRY_US_MAX 200000

static void attempts_close(struct tx_attempts *attempts)
{
    kv_turn_end(attempts->client, &attempts->turn);
    kv_tx_free(&attempts->tx);
    kv_buffer_close(&attempts->uses);
}

/* Nothing was written, and another attempt may succeed. */
static bool is_transient(kv_status status)
{
    return status == KV_CONFLICT || status == KV_LOCKED || status == KV_UNAVAILABLE;
}

/* Wait until the next attempt may begin. False: no time is left for it. */
static bool await_next(struct tx_attempts *attempts)
{
    kv_client *client = attempts->client;
    kv_turn_end(client, &attempts->turn);
    if (attempts->tx->failure == KV_CONFLICT) {
        attempts->conflicts++;
        kv_tx_take_turn(attempts);
    }
    if (attempts->turn.id != 0 || client->interrupted) {
        return true;
    }
    const uint64_t delay_us = kv_random() % attempts->pause_us;
    if (kv_now_us() + delay_us >= attempts->until_us) {
        return false;
    }
    kv_run_for(client, delay_us);
    if (attempts->pause_us < RETRY_US_MAX) {
        attempts->pause_us *= 2;
    }
    return true;
}

kv_status kv_transact(kv_client *client, kv_status (*body)(kv_tx *tx, void *context), void *context,
                      uint64_t timeout_ms)
{
    return kv_transact_detailed(client, body, context, timeout_ms, NULL);
}

kv_status kv_transact_detailed(kv_client *client, kv_status (*body)(kv_tx *tx, void *context),
                               void *context, uint64_t timeout_ms, kv_tx_details *ret)
{
    if (ret != NULL) {
        *ret = (kv_tx_details){0};
    }
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) ||
        !kv_require(client, body != NULL, "the transaction's body is NULL")) {
        return KV_INVALID;
    }
    if (timeout_ms == 0) {
        timeout_ms = client->timeout_ms;
    }
    __attribute__((cleanup(attempts_close))) struct tx_attempts attempts = {
        .client = client,
        .until_us = timeout_ms > UINT32_MAX ? UINT64_MAX : kv_now_us() + timeout_ms * 1000,
        .pause_us = RETRY_US,
        .first_read = (uintptr_t)body};
    for (;;) {
        kv_tx_free(&attempts.tx);
        kv_status status = kv_tx_begin(client, &attempts.tx);
        if (status != KV_OK) {
            return status;
        }
        attempts.tx->attempts = &attempts;
        kv_status failure = KV_OK;
        attempts.began_us = kv_now_us();
        status = body(attempts.tx, context);
        attempts.body_us = kv_now_us() - attempts.began_us;
        status = kv_tx_conclude(attempts.tx, status, &failure);
        if (status == KV_OK) {
            kv_tx_note_commit(&attempts);
        }
        if (ret != NULL) {
            *ret = kv_tx_details_of(attempts.tx);
        }
        if (!is_transient(failure)) {
            return status;
        }
        if (!await_next(&attempts)) {
            return failure == KV_CONFLICT ? kv_tx_give_up(attempts.tx) : status;
        }
        if (client->interrupted) {
            return KV_INTERRUPTED;
        }
    }
}
