/* SPDX-License-Identifier: Apache-2.0 */
/* kv_lock: locks and sessions of this client, and their renewal.
 *
 * 1. What is held is renewed every third of its ttl, by whoever runs the client (kv_client_run). One renewal is under way at a time;
 *    the core sends it again until it is answered.
 * 2. A lease begins when the cluster executes the LOCK or the renewal, hence not before that was sent: it is good until a ttl behind
 *    that moment. A LOCK that has waited is renewed before it is given to the caller, since nobody knows when it was granted.
 * 3. Only the answer LOCK_LOST ends it. Behind that moment it may be lost, or not: while the cluster is away its time stands still. So it
 *    is renewed until there is an answer. Whether it is lost matters to the caller only: the cluster checks the token of every command.
 * 4. Time is that of CLOCK_BOOTTIME, which goes on while the machine sleeps, as the cluster does. */
#include <stdlib.h>
#include <string.h>

#include "client/lib/kv_internal.h"
#include "client/lib/kv_shared.h"
#include "client/lib/operations/kv_sequence.h"
#include "multicast/base/assert.h"
#include "multicast/base/clock.h"

/* Renewals within one ttl, each of which waits so long for its answer, but not less than this. */
#define LOCK_RENEWALS      3
#define LOCK_ANSWER_US_MIN (200 * 1000)

/* Pause when a renewal could not be sent, because too much is in flight. */
#define LOCK_RETRY_US (10 * 1000)

struct kv_held_key {
    uint8_t data[KV_KEY_BYTES_MAX];
    size_t size;
};

struct kv_held {
    kv_client *client;
    kv_token token;
    struct kv_held_key key; /* one of a lock's; a session has none */
    uint64_t ttl_us;
    uint64_t renew_at;   /* unless one is under way */
    uint64_t good_until; /* the cluster ends it no earlier */
    uint64_t asked_at;   /* of the renewal that is under way */
    bool asking, lost;
    bool left;         /* by its holder; is freed when no renewal is under way */
    bool is_unlocking; /* It is left, but stays and is renewed while its unlock keeps the order. */
    struct kv_held *next;
};

static uint64_t kv_lock_now_us(void)
{
    return kv_time_us(CLOCK_BOOTTIME);
}

static struct kv_held *kv_held_find(const kv_client *client, kv_token token)
{
    struct kv_held *held = client == NULL ? NULL : client->held;
    while (held != NULL &&
           (held->left || held->token.clock != token.clock || held->token.group != token.group)) {
        held = held->next;
    }
    return held;
}

/* It was granted or renewed by what was sent at this time. */
static void kv_held_extend(struct kv_held *held, uint64_t sent_at)
{
    held->good_until = sent_at + held->ttl_us;
    held->renew_at = sent_at + held->ttl_us / LOCK_RENEWALS;
}

static struct kv_held *kv_held_new(kv_client *client, kv_token token, uint64_t ttl_us,
                                   uint64_t sent_at)
{
    struct kv_held *held = kv_try_alloc(client, sizeof(*held));
    if (held == NULL) {
        return NULL;
    }
    *held =
        (struct kv_held){.client = client, .token = token, .ttl_us = ttl_us, .next = client->held};
    kv_held_extend(held, sent_at);
    client->held = held;
    return held;
}

static void kv_held_free(struct kv_held *gone)
{
    struct kv_held **at = &gone->client->held;
    while (*at != gone) {
        at = &(*at)->next;
    }
    *at = gone->next;
    kv_free(gone);
}

static bool kv_held_is_needed(const struct kv_held *held)
{
    return !held->left || held->is_unlocking;
}

static void kv_on_renewed(void *context, kv_status status, kv_result *result)
{
    struct kv_held *held = context;
    (void)result;
    held->asking = false;
    if (!kv_held_is_needed(held)) {
        kv_held_free(held);
        return;
    }
    if (status == KV_OK) {
        kv_held_extend(held, held->asked_at);
    } else if (status == KV_LOCK_LOST ||
               (status == KV_REFUSED && kv_lock_now_us() >= held->good_until)) {
        held->lost = true;
    }
}

/* How long an answer is waited for: the next renewal is a new question, whatever has become of this one. */
static uint64_t kv_answer_us(const kv_client *client, uint64_t ttl_us)
{
    const uint64_t share_us = ttl_us / LOCK_RENEWALS;
    const uint64_t least_us = LOCK_ANSWER_US_MIN + 2 * kv_client_round_trip_us(client);
    return share_us < least_us ? least_us : share_us;
}

static void kv_held_renew(struct kv_held *held, uint64_t now)
{
    const kv_op op = {.code = KV_OP_KEEPALIVE,
                      .token = held->token,
                      .deadline_us = kv_now_us() + kv_answer_us(held->client, held->ttl_us)};
    KV_ASSERT(!held->asking && !held->lost && kv_held_is_needed(held));
    held->asked_at = now;
    held->renew_at = now + LOCK_RETRY_US;
    held->asking = kv_submit(held->client, &op, kv_on_renewed, held) == KV_OK;
}

void kv_locks_on_unlock_end(kv_client *client, kv_token token)
{
    for (struct kv_held *held = client->held; held != NULL; held = held->next) {
        if (held->token.clock == token.clock && held->token.group == token.group) {
            held->is_unlocking = false;
        }
    }
}

static void kv_locks_sweep(kv_client *client)
{
    for (struct kv_held **at = &client->held; *at != NULL;) {
        struct kv_held *held = *at;
        if (held->asking || kv_held_is_needed(held)) {
            at = &held->next;
        } else {
            *at = held->next;
            kv_free(held);
        }
    }
}

void kv_locks_turn(kv_client *client)
{
    const uint64_t now = kv_lock_now_us();
    kv_locks_sweep(client);
    for (struct kv_held *held = client->held; held != NULL; held = held->next) {
        if (!held->asking && !held->lost && kv_held_is_needed(held) && now >= held->renew_at) {
            kv_held_renew(held, now);
        }
    }
}

/* When there is something to do for it, or to see: that it may be lost. */
static uint64_t kv_held_deadline(const struct kv_held *held, uint64_t now)
{
    if (!kv_held_is_needed(held) || held->lost) {
        return UINT64_MAX;
    }
    const uint64_t renew_at = held->asking ? UINT64_MAX : held->renew_at;
    return held->good_until > now && held->good_until < renew_at ? held->good_until : renew_at;
}

uint64_t kv_locks_deadline(const kv_client *client)
{
    const uint64_t now = client->held == NULL ? 0 : kv_lock_now_us();
    uint64_t at = UINT64_MAX;
    for (const struct kv_held *held = client->held; held != NULL; held = held->next) {
        const uint64_t of_this = kv_held_deadline(held, now);
        at = of_this < at ? of_this : at;
    }
    return at == UINT64_MAX ? at : kv_now_us() + (at > now ? at - now : 0);
}

uint32_t kv_locks_renewals(const kv_client *client)
{
    uint32_t count = 0;
    for (const struct kv_held *held = client->held; held != NULL; held = held->next) {
        count += held->asking;
    }
    return count;
}

void kv_locks_close(kv_client *client)
{
    while (client->held != NULL) {
        kv_held_free(client->held);
    }
}

bool kv_locks_any(const kv_client *client)
{
    const struct kv_held *held = client->held;
    while (held != NULL && (held->left || held->lost || held->key.size == 0)) {
        held = held->next;
    }
    return held != NULL;
}

/* ---- Requests: each takes or ends a lock or session, in one operation after another ---- */

enum kv_request_phase {
    KV_REQUEST_TAKES,
    /* Nobody knows when it was granted. The answer to a renewal tells until when it is good. */
    KV_REQUEST_CONFIRMS,
    KV_REQUEST_UNLOCKS,
    /* UNLOCK is answered when no renewal counts any more. The lock itself ends a moment later, at
     * one place of the order. A read under its token that gets LOCK_LOST has passed that place. */
    KV_REQUEST_AWAITS_END
};

struct kv_request {
    kv_client *client;
    kv_done done;
    void *context;
    enum kv_request_phase phase;
    bool is_session;
    kv_token token;
    struct kv_held_key key;
    uint64_t ttl_us, sent_at;
    uint64_t until_us; /* of KV_REQUEST_AWAITS_END */
};

static void kv_on_step(void *context, kv_status status, kv_result *result);

bool kv_locks_call_is_for(const struct kv_call *call, kv_done done, const void *context)
{
    const struct kv_request *request = call->context;
    return call->done == kv_on_step && request->done == done && request->context == context;
}

static void kv_request_end(struct kv_request *request, kv_status status, kv_result *result)
{
    if (request->is_session && status == KV_LOCK_LOST) {
        status = KV_SESSION_ENDED;
        kv_note_status(request->client, status);
    }
    if (request->done != NULL) {
        request->done(request->context, status, result);
    }
    kv_free(request);
}

/* Submit the first operation, for a copy of the request. */
static kv_status kv_request_begin(const struct kv_request *wanted, const kv_op *op, kv_bytes key)
{
    struct kv_request *request = kv_try_alloc(wanted->client, sizeof *request);
    if (request == NULL) {
        return KV_CLOSED;
    }
    *request = *wanted;
    request->sent_at = kv_lock_now_us();
    if (key.size > 0 && kv_fits_key(key)) {
        request->key.size = key.size;
        memcpy(request->key.data, key.data, key.size);
    }
    const kv_status status = kv_submit(request->client, op, kv_on_step, request);
    if (status != KV_OK) {
        kv_free(request);
    }
    return status;
}

static kv_op kv_confirmation_of(const struct kv_request *request)
{
    const uint64_t timeout_us =
        request->client->timeout_ms * 1000; /* a short ttl is no silent cluster */
    const uint64_t wait_us = request->ttl_us > timeout_us ? request->ttl_us : timeout_us;
    return (kv_op){
        .code = KV_OP_KEEPALIVE, .token = request->token, .deadline_us = kv_now_us() + wait_us};
}

static void kv_on_confirmed(struct kv_request *request, kv_status status)
{
    kv_client *client = request->client;
    const kv_token token = request->token;
    if (status == KV_LOCK_LOST) {
        kv_request_end(request, status, NULL);
        return;
    }
    if (status != KV_OK) { /* it may be lost for all that is known: it is given back */
        const bool is_interrupted = client->interrupted || status == KV_INTERRUPTED;
        (void)!kv_submit(client, &(kv_op){.code = KV_OP_UNLOCK, .token = token}, NULL, NULL);
        kv_request_end(request, is_interrupted ? KV_INTERRUPTED : KV_UNAVAILABLE, NULL);
        return;
    }
    struct kv_held *held = kv_held_new(client, token, request->ttl_us, request->sent_at);
    if (held == NULL) {
        kv_request_end(request, KV_IN_DOUBT, NULL); /* it is granted, and ends by its ttl */
        return;
    }
    held->key = request->key;
    kv_request_end(request, KV_OK,
                   &(kv_result){.timestamp = token.clock, .timestamp_group = token.group});
}

static void kv_on_granted(struct kv_request *request, const kv_result *result)
{
    const uint64_t now = kv_lock_now_us();
    request->token = kv_result_token(result);
    if (now - request->sent_at < request->ttl_us / LOCK_RENEWALS) {
        kv_on_confirmed(request, KV_OK);
        return;
    }
    request->phase = KV_REQUEST_CONFIRMS;
    request->sent_at = now;
    const kv_op op = kv_confirmation_of(request);
    const kv_status status = kv_submit(request->client, &op, kv_on_step, request);
    if (status != KV_OK) {
        kv_on_confirmed(request, status);
    }
}

/* `last` answered the last read, or the UNLOCK. A partition that has known the token needs no
 * oracle to confirm its LOCK_LOST, so the next read is aimed at it. */
static void kv_await_end(struct kv_request *request, const kv_result *last)
{
    const kv_op look = {.code = KV_OP_GET,
                        .key = {request->key.data, request->key.size},
                        .token = request->token,
                        .deadline_us = request->until_us};
    const struct client_aim aim = {.group = {(uint16_t)last->group}};
    const struct kv_sending sending = {.deadline_us = look.deadline_us,
                                       .aim = last->via_oracle ? NULL : &aim,
                                       .is_uncounted = true};
    request->phase = KV_REQUEST_AWAITS_END;
    if (request->key.size == 0 || kv_check_op(request->client, &look) != KV_OK ||
        kv_submit_command(request->client, sending, kv_on_step, request) != KV_OK) {
        kv_request_end(request, KV_OK, NULL);
    }
}

static void kv_on_step(void *context, kv_status status, kv_result *result)
{
    struct kv_request *request = context;
    switch (request->phase) {
    case KV_REQUEST_TAKES:
        if (status == KV_OK) {
            kv_on_granted(request, result);
            return;
        }
        break;
    case KV_REQUEST_CONFIRMS:
        kv_on_confirmed(request, status);
        return;
    case KV_REQUEST_UNLOCKS:
        if (status == KV_OK) {
            request->until_us = kv_now_us() + request->client->timeout_ms * 1000;
            kv_await_end(request, result);
            return;
        }
        break;
    case KV_REQUEST_AWAITS_END:
        if (status == KV_OK || status == KV_NOT_FOUND) {
            kv_await_end(request, result);
            return;
        }
        status = KV_OK;
        break;
    }
    kv_request_end(request, status, NULL);
}

/* ---- Taking ---- */

static kv_status kv_submit_take(kv_client *client, kv_op op, kv_done done, void *context)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_require(client, done != NULL,
                                      "a lock or lease needs a callback, which gets its token")) {
        return KV_INVALID;
    }
    op.ttl_ms = op.ttl_ms == 0 ? KV_LOCK_TTL_MS_DEFAULT : op.ttl_ms;
    const struct kv_request request = {client,
                                       done,
                                       context,
                                       KV_REQUEST_TAKES,
                                       .is_session = op.code == KV_OP_SESSION,
                                       .ttl_us = (uint64_t)op.ttl_ms * 1000};
    return kv_request_begin(&request, &op,
                            op.count > 0 && op.keys != NULL ? op.keys[0] : kv_bytes_of(NULL, 0));
}

static kv_status kv_await_grant(kv_client *client, struct kv_waiter *waiter, kv_result **ret)
{
    const kv_status status = kv_await(client, waiter, ret);
    if (status == KV_INTERRUPTED) {
        (void)kv_take_interrupt(client); /* After an interrupt, closing sees an UNLOCK through. */
    }
    return status;
}

static kv_status kv_take(kv_client *client, kv_op op, kv_token *ret)
{
    struct kv_waiter waiter;
    kv_result *result = NULL;
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_waiter_init(client, &result, &waiter)) {
        return KV_INVALID;
    }
    kv_status status = kv_take_interrupt(client) ? KV_INTERRUPTED
                                                 : kv_submit_take(client, op, kv_on_done, &waiter);
    if (status == KV_OK) {
        status = kv_await_grant(client, &waiter, &result);
    }
    if (status == KV_OK) {
        *ret = kv_result_token(result);
    }
    kv_result_free(result);
    return status;
}

static kv_op kv_lock_op(const kv_bytes *keys, uint32_t count, const kv_lock_options *options)
{
    kv_op op = {.code = KV_OP_LOCK, .keys = keys, .count = count};
    op.ttl_ms = options == NULL ? 0 : options->ttl_ms;
    op.shared = options != NULL && options->shared;
    op.no_wait = options != NULL && options->no_wait;
    if (options != NULL && options->wait_ms != 0) {
        op.deadline_us =
            options->wait_ms == UINT64_MAX ? UINT64_MAX : kv_now_us() + options->wait_ms * 1000;
    }
    return op;
}

kv_status kv_lock(kv_client *client, const kv_bytes *keys, uint32_t count,
                  const kv_lock_options *options, kv_token *ret)
{
    return kv_take(client, kv_lock_op(keys, count, options), ret);
}

kv_status kv_submit_lock(kv_client *client, const kv_bytes *keys, uint32_t count,
                         const kv_lock_options *options, kv_done done, void *context)
{
    return kv_submit_take(client, kv_lock_op(keys, count, options), done, context);
}

kv_status kv_lock_keep(kv_client *client, kv_token token, kv_bytes key, uint32_t ttl_ms)
{
    struct kv_waiter waiter;
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_waiter_init(client, NULL, &waiter) ||
        !kv_require(client, token.clock != 0 && ttl_ms != 0 && kv_fits_key(key),
                    "kv_lock_keep needs the lock's token, one of its keys, and its TTL") ||
        !kv_require(client, kv_held_find(client, token) == NULL,
                    "this client already renews that lock")) {
        return KV_INVALID;
    }
    const struct kv_request request = {client,         kv_on_done,
                                       &waiter,        KV_REQUEST_CONFIRMS,
                                       .token = token, .ttl_us = (uint64_t)ttl_ms * 1000};
    const kv_op op = kv_confirmation_of(&request);
    return kv_request_begin(&request, &op, key) == KV_OK ? kv_await_grant(client, &waiter, NULL)
                                                         : KV_UNAVAILABLE;
}

/* ---- Ending ---- */

static void kv_held_leave(struct kv_held *held)
{
    if (held != NULL) {
        held->left = true;
        held->is_unlocking = kv_sequence_holds_unlock_of(held->client->sequence, held->token);
        if (!held->asking && !held->is_unlocking) {
            kv_held_free(held);
        }
    }
}

static kv_status kv_submit_end(kv_client *client, kv_token token, bool is_session, kv_done done,
                               void *context)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held) {
        return KV_INVALID;
    }
    struct kv_held *held = kv_held_find(client, token);
    const struct kv_request request = {client,     done,          context, KV_REQUEST_UNLOCKS,
                                       is_session, .token = token};
    const kv_status status = kv_request_begin(
        &request, &(kv_op){.code = KV_OP_UNLOCK, .token = token},
        held == NULL ? kv_bytes_of(NULL, 0) : kv_bytes_of(held->key.data, held->key.size));
    if (status == KV_OK) {
        kv_held_leave(held);
    }
    return status;
}

static kv_status kv_end(kv_client *client, kv_token token, bool is_session)
{
    struct kv_waiter waiter;
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_waiter_init(client, NULL, &waiter)) {
        return KV_INVALID;
    }
    const kv_status status = kv_submit_end(client, token, is_session, kv_on_done, &waiter);
    return status == KV_OK ? kv_await(client, &waiter, NULL) : status;
}

kv_status kv_unlock(kv_client *client, kv_token token)
{
    return kv_end(client, token, /* is_session */ false);
}

kv_status kv_submit_unlock(kv_client *client, kv_token token, kv_done done, void *context)
{
    return kv_submit_end(client, token, /* is_session */ false, done, context);
}

uint64_t kv_lock_left_us(const kv_client *client, kv_token token)
{
    const struct kv_held *held = kv_held_find(client, token);
    const uint64_t now = kv_lock_now_us();
    const bool is_lost = held == NULL || held->lost || client->spent || now >= held->good_until;
    return is_lost ? 0 : held->good_until - now;
}

bool kv_lock_is_lost(const kv_client *client, kv_token token)
{
    return kv_lock_left_us(client, token) == 0;
}

bool kv_lock_has_ended(const kv_client *client, kv_token token)
{
    const struct kv_held *held = kv_held_find(client, token);
    return held == NULL || held->lost || client->spent;
}

/* ---- Sessions: a lease in the same way, on no keys ---- */

kv_status kv_session_open(kv_client *client, uint32_t ttl_ms, kv_token *ret)
{
    return kv_take(client, (kv_op){.code = KV_OP_SESSION, .ttl_ms = ttl_ms}, ret);
}

kv_status kv_submit_session_open(kv_client *client, uint32_t ttl_ms, kv_done done, void *context)
{
    return kv_submit_take(client, (kv_op){.code = KV_OP_SESSION, .ttl_ms = ttl_ms}, done, context);
}

kv_status kv_session_close(kv_client *client, kv_token session)
{
    return kv_end(client, session, /* is_session */ true);
}

kv_status kv_submit_session_close(kv_client *client, kv_token session, kv_done done, void *context)
{
    return kv_submit_end(client, session, /* is_session */ true, done, context);
}

bool kv_session_is_lost(const kv_client *client, kv_token session)
{
    return kv_lock_is_lost(client, session);
}
