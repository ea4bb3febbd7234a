/* SPDX-License-Identifier: Apache-2.0 */
/* caller: see the header. */
#include "client/gate/access/caller.h"

#include <stdio.h>
#include <time.h>

#include "client/gate/access/lane.h"
#include "client/lib/kv_read.h"

/* A caller that has closed only its sending side looks like one that has gone. So their requests
 * are served while so few are in progress, and at most this part of the memory is reserved. */
#define KEPT_REQUESTS_MAX 64
#define KEPT_MEMORY_PARTS 4

/* Copies of a value: in the client's frame, as a result, and in the response. A smaller result than
 * this takes less than its connection, and needs no reservation. */
#define RESULT_COPIES    3
#define UNPAID_BYTES_MAX ((size_t)4096)

static kv_status refuse(struct gate_caller *caller, const char *why)
{
    (void)snprintf(caller->base.reason.error, sizeof caller->base.reason.error, "%s", why);
    caller->base.reason.is_whole = true;
    return KV_BUSY;
}

/* ---- Places and clients ---- */

static bool is_deserted(const struct gate_caller *caller)
{
    const struct gate *gate = caller->gate;
    const uint64_t requests =
        gate_budget_used(gate, ADMISSION_REQUESTS) + gate_budget_used(gate, ADMISSION_STALLED);
    return (requests > KEPT_REQUESTS_MAX ||
            gate_budget_used(gate, ADMISSION_MEMORY) >
                gate_budget_limit(gate, ADMISSION_MEMORY) / KEPT_MEMORY_PARTS) &&
           caller->has_gone(caller->context);
}

kv_status gate_caller_begin(struct gate_caller *caller)
{
    if (is_deserted(caller)) {
        return refuse(caller, "not executed: the gateway is busy, and the caller has closed its "
                              "connection or its sending side");
    }
    return gate_share_await(&caller->share, ADMISSION_REQUESTS, 1, ADMISSION_WHOLE)
               ? KV_OK
               : refuse(caller, caller->share.refusal);
}

kv_status gate_caller_take_client(struct gate_caller *caller, uint32_t part)
{
    if (!gate_share_await(&caller->share, ADMISSION_CLIENTS, 1, part)) {
        return refuse(caller, caller->share.refusal);
    }
    return gate_account_take(caller->account, &caller->base.client);
}

void gate_caller_close_client(struct gate_caller *caller)
{
    kv_client *client = caller->base.client; /* its last callbacks still look at it */
    (void)gate_account_check(caller->account, client);
    kv_client_close(&client);
    caller->base.client = NULL;
}

void gate_caller_give_client(struct gate_caller *caller)
{
    if (caller->base.client != NULL && kv_client_outstanding(caller->base.client) > 0) {
        gate_caller_close_client(caller);
    }
    gate_account_give(caller->account, &caller->base.client);
    gate_share_hold(&caller->share, ADMISSION_CLIENTS, 0);
}

void gate_caller_end(struct gate_caller *caller)
{
    gate_caller_give_client(caller);
    gate_share_hold(&caller->share, ADMISSION_REQUESTS, 0);
    gate_share_hold(&caller->share, ADMISSION_STALLED, 0);
}

/* ---- Waiting ---- */

/* [R50] After a moment without an answer. Returns whether the request should be abandoned. */
static bool note_wait(struct gate_caller *caller, uint64_t patience_us)
{
    struct gate_share *share = &caller->share;
    if (caller->withdraws && (caller->gate->draining || caller->has_gone(caller->context))) {
        return true;
    }
    if (kv_now_us() - caller->waits_since_us < patience_us) {
        return false;
    }
    if (share->ticket.held[ADMISSION_REQUESTS] > 0 &&
        gate_share_try(share, ADMISSION_STALLED, 1, ADMISSION_WHOLE)) {
        gate_share_hold(share, ADMISSION_REQUESTS, 0);
    }
    return is_deserted(caller);
}

static bool has_lost_its_user(struct gate_caller *caller)
{
    if (caller->revoked_us == 0 && !gate_account_is_valid(caller->account)) {
        caller->revoked_us = kv_now_us();
    }
    return caller->revoked_us != 0 && kv_now_us() - caller->revoked_us > GATE_REVOKED_GRACE_US;
}

void gate_caller_run(struct gate_caller *caller)
{
    kv_client *client = caller->base.client;
    if (caller->waits_since_us == 0) {
        caller->waits_since_us = kv_now_us();
    }
    const bool deserted =
        kv_client_run(client, GATE_LOOK_MS) == 0 && note_wait(caller, gate_patience_us(client));
    if (has_lost_its_user(caller) || deserted) {
        caller->abandoned = true;
        gate_caller_close_client(caller);
    }
}

/* ---- Operations ---- */

struct outcome {
    bool done;
    kv_status status;
    kv_result *result;
};

static void on_executed(void *context, kv_status status, kv_result *result)
{
    struct outcome *outcome = context;
    *outcome = (struct outcome){true, status, kv_result_keep(result)};
    if (result != NULL && outcome->result == NULL) {
        outcome->status = KV_IN_DOUBT; /* no memory for the answer */
    }
}

static kv_status execute_alone(struct gate_caller *caller, const kv_op *op, kv_result **ret)
{
    struct outcome outcome = {0};
    outcome.status =
        kv_submit_read(caller->base.client, op, /* shared */ false, on_executed, &outcome);
    while (!outcome.done && outcome.status == KV_OK) {
        gate_caller_run(caller);
    }
    if (outcome.status != KV_OK) {
        request_caller_note(&caller->base, caller->base.client);
        (void)gate_account_check(caller->account, caller->base.client);
    }
    *ret = outcome.result;
    return outcome.status;
}

static kv_status execute_once(struct gate_caller *caller, const kv_op *op, kv_result **ret)
{
    *ret = NULL;
    return caller->abandoned ? KV_CLOSED : execute_alone(caller, op, ret);
}

/* A read that waits for a lock or a leader would keep a reservation from other keys. So it makes
 * one when it knows the size. Without room it frees the value, waits for room, and reads again. */
static kv_status execute(struct request_caller *base, const kv_op *op, kv_result **ret)
{
    struct gate_caller *caller = (struct gate_caller *)base;
    const kv_status status = execute_once(caller, op, ret);
    const size_t size = kv_result_value(*ret, 0).size;
    if (!caller->pays_for_results || size <= UNPAID_BYTES_MAX ||
        gate_share_try_add(&caller->share, RESULT_COPIES * size)) {
        return status;
    }
    kv_result_free(*ret);
    *ret = NULL;
    return gate_share_add(&caller->share, RESULT_COPIES * (size_t)KV_VALUE_BYTES_MAX)
               ? execute_once(caller, op, ret)
               : refuse(caller, caller->share.refusal);
}

static bool pause_for(struct request_caller *base, uint64_t ms)
{
    const struct gate_caller *caller = (const struct gate_caller *)base;
    nanosleep(&(struct timespec){(time_t)(ms / 1000), (long)(ms % 1000 * 1000000)}, NULL);
    return !caller->abandoned && !caller->gate->stopping;
}

static bool is_wanted(void *context)
{
    const struct gate_caller *caller = context;
    return !caller->has_gone(caller->context);
}

void gate_caller_init(struct gate_caller *caller, struct gate *gate,
                      bool (*has_gone)(void *context), void *context)
{
    *caller = (struct gate_caller){
        .base = {REQUEST_GATE_JSON, gate->timeout_ms, .execute = execute, .pause = pause_for},
        .gate = gate,
        .share = {.gate = gate, .is_wanted = is_wanted, .context = caller},
        .has_gone = has_gone,
        .context = context};
}

void gate_caller_set_account(struct gate_caller *caller, struct gate_account *account)
{
    caller->account = account;
    caller->share.ticket.user = gate_account_holdings(account);
}
