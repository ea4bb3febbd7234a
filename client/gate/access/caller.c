/* SPDX-License-Identifier: Apache-2.0 */
/* caller: see the header. */
#include "client/gate/access/caller.h"

#include <stdio.h>
#include <sys/param.h>
#include <time.h>

#include "client/gate/access/request_class.h"
#include "client/gate/access/shared.h"
#include "client/lib/kv_read.h"

/* A caller that has closed only its sending side looks like one that has gone. So their requests
 * are served while so few are in progress, and the gateway has memory to spare. */
#define KEPT_REQUESTS_MAX 64

/* Nor are they served for this long after a caller has left a window's line. Dead requests may then
 * still wait to be accepted. */
#define QUIET_AFTER_US 5000000

/* For a read that had no room for its value: the largest one, in the client's frame, as a result,
 * and in the response. */
#define VALUE_ROOM_BYTES ((size_t)3 * KV_VALUE_BYTES_MAX)

/* A thread wakes for each look at its caller. A thousand that did so ten times a second would take
 * a core from the requests that can run. So looks are GATE_LOOK_MS further apart for each so many
 * stalled requests, up to a limit that still ends a revoked user's wait within a second. */
#define STALLED_PER_LOOK 256
#define LOOK_MS_MAX      400

#define DESERTED_TEXT                                                                              \
    "not executed: the gateway is busy, and the caller has closed its connection or its sending "  \
    "side"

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
    const uint64_t given_up_us = gate->given_up_us;
    return (requests > KEPT_REQUESTS_MAX ||
            (given_up_us != 0 && kv_now_us() < given_up_us + QUIET_AFTER_US) ||
            !gate_has_spare_memory(gate)) &&
           caller->has_gone(caller->context);
}

kv_status gate_caller_begin(struct gate_caller *caller)
{
    if (is_deserted(caller)) {
        return refuse(caller, DESERTED_TEXT);
    }
    return gate_share_await(&caller->share, ADMISSION_REQUESTS, 1, ADMISSION_WHOLE)
               ? KV_OK
               : refuse(caller, caller->share.refusal);
}

kv_status gate_caller_take_client(struct gate_caller *caller, bool lasts)
{
    struct gate_share *share = &caller->share;
    if (!gate_share_await(share, ADMISSION_CLIENTS, 1,
                          lasts ? GATE_WAITING_PART : ADMISSION_WHOLE) ||
        !gate_share_await(share, ADMISSION_DESCRIPTORS, caller->gate->client_descriptors,
                          lasts ? GATE_WAITING_PART : GATE_WORKING_PART)) {
        gate_share_hold(share, ADMISSION_CLIENTS, 0);
        return refuse(caller, share->refusal);
    }
    return gate_account_take(caller->account, &caller->base.client);
}

/* A waiting caller stops counting against the pool of clients, because it may keep its client for
 * an hour. */
kv_status gate_caller_begin_wait(struct gate_caller *caller, bool for_lock)
{
    struct gate_share *share = &caller->share;
    if (!gate_share_insist(share, ADMISSION_WAITERS, 1, ADMISSION_WHOLE) ||
        !gate_share_insist(share, ADMISSION_LOCK_WAITERS, for_lock, ADMISSION_WHOLE) ||
        !gate_share_insist(share, ADMISSION_DESCRIPTORS, 1, GATE_WAITING_PART)) {
        return refuse(caller, share->refusal);
    }
    gate_share_hold(share, ADMISSION_CLIENTS, 0);
    return KV_OK;
}

void gate_caller_close_client(struct gate_caller *caller)
{
    kv_client *client = caller->base.client; /* The last callbacks still read this field. */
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
    gate_share_hold(&caller->share, ADMISSION_DESCRIPTORS, 0);
    gate_share_hold(&caller->share, ADMISSION_WAITERS, 0);
    gate_share_hold(&caller->share, ADMISSION_LOCK_WAITERS, 0);
}

void gate_caller_end(struct gate_caller *caller)
{
    gate_caller_give_client(caller);
    gate_share_hold(&caller->share, ADMISSION_REQUESTS, 0);
    gate_share_hold(&caller->share, ADMISSION_STALLED, 0);
}

/* ---- Waiting ---- */

static int look_ms(const struct gate_caller *caller)
{
    if (caller->share.ticket.held[ADMISSION_STALLED] == 0 || caller->revoked_us != 0) {
        return GATE_LOOK_MS;
    }
    const uint64_t stalled = gate_budget_used(caller->gate, ADMISSION_STALLED);
    return (int)MIN(GATE_LOOK_MS * (1 + stalled / STALLED_PER_LOOK), LOOK_MS_MAX);
}

/* [GT50] After a moment without an answer. Returns whether the request should be abandoned. */
static bool note_wait(struct gate_caller *caller, uint64_t patience_us)
{
    struct gate_share *share = &caller->share;
    if ((caller->withdraws && caller->gate->draining) ||
        ((caller->withdraws || caller->has_waiting_call) && caller->has_gone(caller->context))) {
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
        kv_client_run(client, look_ms(caller)) == 0 && note_wait(caller, gate_patience_us(client));
    if (has_lost_its_user(caller) || deserted) {
        caller->abandoned = true;
        gate_caller_close_client(caller);
    }
}

/* ---- Operations ---- */

struct own_job {
    struct gate_caller *caller;
    struct gate_job *job;
    bool done;
};

static void on_executed(void *context, kv_status status, kv_result *result)
{
    struct own_job *own = context;
    gate_job_take(own->job, own->caller->base.client, status, result);
    (void)gate_account_check(own->caller->account, own->caller->base.client);
    own->done = true;
}

static void run_alone(struct gate_caller *caller, struct gate_job *job)
{
    struct own_job own = {caller, job, false};
    if (!gate_job_enter(job, caller->base.client)) {
        return;
    }
    const kv_status status = gate_job_send(job, caller->base.client, on_executed, &own);
    if (status != KV_OK) {
        on_executed(&own, status, /* result */ NULL);
    }
    while (!own.done) {
        gate_caller_run(caller);
    }
}

/* *job is NULL if it was abandoned. The shared client sees to a revoked user. */
static void run_shared(struct gate_caller *caller, struct gate_job **job)
{
    gate_job_submit(*job);
    while (!gate_job_await(*job, (uint64_t)look_ms(caller))) {
        if (caller->has_gone(caller->context)) {
            gate_job_note_gone(*job);
        }
        /* An abandoned listing would keep its pages, but not its caller's reservation. */
        const bool leaves = note_wait(caller, GATE_PATIENCE_US) && !gate_is_listing((*job)->op);
        if ((leaves || caller->gate->stopping) && gate_job_abandon(job)) {
            caller->abandoned = true;
            return;
        }
    }
}

static bool yields(const struct gate_caller *caller, const kv_op *op)
{
    return gate_is_plain_data(op) && !caller->frees && !caller->has_written;
}

/* [GT57] Returns why the held job is not begun, or NULL. */
static const char *await_window(struct gate_caller *caller, struct gate_job *job)
{
    const uint64_t until_us = kv_now_us() + 1000 * caller->gate->timeout_ms;
    for (;;) {
        const bool runs = gate_job_await_window(job, GATE_LOOK_MS);
        const uint64_t now_us = kv_now_us();
        if (caller->has_gone(caller->context)) {
            gate_job_note_gone(job);
            caller->gate->given_up_us = now_us;
            return DESERTED_TEXT;
        }
        if (job->op->deadline_us != 0 && now_us >= job->op->deadline_us) {
            gate_job_note_gone(job);
            return GATE_BACKLOG_TEXT;
        }
        if (now_us >= until_us || caller->gate->stopping) {
            gate_log_limit(&caller->gate->backlog_logged_us, GATE_BACKLOG_TEXT);
            return GATE_BACKLOG_TEXT;
        }
        if (runs) {
            return NULL;
        }
        (void)note_wait(caller, GATE_PATIENCE_US);
    }
}

static void run_once(struct gate_caller *caller, struct gate_job **job)
{
    if (caller->base.client != NULL) {
        run_alone(caller, *job);
    } else {
        run_shared(caller, job);
    }
}

/* False: it was not begun, and the caller has the reason. *job is NULL if it was abandoned. */
static bool run(struct gate_caller *caller, struct gate_job **job)
{
    if (caller->waits_since_us == 0) {
        caller->waits_since_us = kv_now_us();
    }
    run_once(caller, job);
    if (*job != NULL && (*job)->end == GATE_JOB_HELD) {
        const char *refusal = await_window(caller, *job);
        if (refusal != NULL) {
            (void)refuse(caller, refusal);
            return false;
        }
        run_once(caller, job);
    }
    return true;
}

/* Takes the job, which may be NULL. */
static kv_status conclude(struct gate_caller *caller, const kv_op *op, struct gate_job *job,
                          kv_result **ret)
{
    if (job == NULL) {
        return gate_is_write(op) ? KV_IN_DOUBT : KV_CLOSED;
    }
    const kv_status status = job->status;
    if (status != KV_OK) {
        caller->base.reason = job->failed.reason;
        caller->base.round_trip_us = job->failed.round_trip_us;
        caller->base.is_welcome = job->failed.is_welcome;
    }
    *ret = job->result;
    job->result = NULL;
    gate_share_set(&caller->share,
                   gate_share_bytes(&caller->share) + gate_share_bytes(&job->share));
    gate_job_destroy(&job);
    return status;
}

/* [counting.md, OC5] A request counts with the first operation on its own keys. */
static bool takes_count(struct gate_caller *caller, const kv_op *op)
{
    const bool counts =
        !caller->is_counted && !caller->base.is_at_receipt && op->code != KV_OP_LOCKS;
    caller->is_counted |= counts;
    return counts;
}

/* A read that waits for a lock or a leader would keep a reservation from other keys. So it makes
 * one when it knows the size. Without room it drops the value, waits for room, and reads again. */
static kv_status execute(struct request_caller *base, const kv_op *op, kv_result **ret)
{
    struct gate_caller *caller = (struct gate_caller *)base;
    kv_status status = caller->abandoned ? KV_CLOSED : KV_OK;
    *ret = NULL;
    caller->has_waiting_call = gate_is_waiting_call(op);
    if (caller->has_waiting_call && caller->has_gone(caller->context)) {
        return refuse(caller, GATE_CALLER_GONE_TEXT);
    }
    for (bool pays = caller->pays_for_results; status == KV_OK;) {
        struct gate_job *job = gate_job_new(caller->gate, caller->account, op);
        job->call_receipt = op->code == KV_OP_CALL ? base->call_receipt : NULL;
        job->frees = caller->frees;
        job->pays = pays;
        job->rows_wanted = caller->rows_wanted;
        job->yields = yields(caller, op);
        job->counts = takes_count(caller, op);
        if (!run(caller, &job)) {
            gate_job_destroy(&job);
            return KV_BUSY;
        }
        const enum gate_job_end end = job == NULL ? GATE_JOB_ANSWERED : job->end;
        if (end == GATE_JOB_ANSWERED) {
            caller->has_written = caller->has_written || gate_is_write(op);
            return conclude(caller, op, job, ret);
        }
        gate_job_destroy(&job);
        if (!gate_share_add(&caller->share,
                            gate_is_listing(op) ? caller->page_room_bytes : VALUE_ROOM_BYTES)) {
            status = refuse(caller, caller->share.refusal);
        }
        pays = false;
    }
    return status;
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
