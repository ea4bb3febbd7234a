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
    bool left; /* by its holder; is freed when no renewal is under way */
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

static void kv_on_renewed(void *context, kv_status status, kv_result *result)
{
    struct kv_held *held = context;
    (void)result;
    held->asking = false;
    if (held->left) {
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
    KV_ASSERT(!held->asking && !held->lost && !held->left);
    held->asked_at = now;
    held->renew_at = now + LOCK_RETRY_US;
    held->asking = kv_submit(held->client, &op, kv_on_renewed, held) == KV_OK;
}

void kv_locks_turn(kv_client *client)
{
    const uint64_t now = kv_lock_now_us();
    for (struct kv_held *held = client->held; held != NULL; held = held->next) {
        if (!held->asking && !held->lost && !held->left && now >= held->renew_at) {
            kv_held_renew(held, now);
        }
    }
}

/* When there is something to do for it, or to see: that it may be lost. */
static uint64_t kv_held_deadline(const struct kv_held *held, uint64_t now)
{
    if (held->left || held->lost) {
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

/* A lock of which it is not known when it was granted: the answer to a renewal tells until when it is good. Any other status than
 * KV_OK and KV_LOCK_LOST tells nothing. */
static kv_status kv_confirm(kv_client *client, kv_token token, uint64_t ttl_us, uint64_t *sent_at)
{
    const uint64_t now = kv_lock_now_us();
    const uint64_t timeout_us = client->timeout_ms * 1000; /* a short ttl is no silent cluster */
    const uint64_t wait_us = ttl_us > timeout_us ? ttl_us : timeout_us;
    const kv_op op = {
        .code = KV_OP_KEEPALIVE, .token = token, .deadline_us = kv_now_us() + wait_us};
    const kv_status status = kv_execute(client, &op, NULL);
    if (status == KV_OK) {
        *sent_at = now;
    }
    return status;
}

/* Renew a lock or a session that was granted from now on. */
static kv_status kv_keep(kv_client *client, kv_token token, kv_bytes key, uint64_t ttl_us,
                         uint64_t sent_at)
{
    const bool waited = kv_lock_now_us() - sent_at >= ttl_us / LOCK_RENEWALS;
    const kv_status confirmed = waited ? kv_confirm(client, token, ttl_us, &sent_at) : KV_OK;
    if (confirmed == KV_LOCK_LOST) {
        return KV_LOCK_LOST;
    }
    if (confirmed != KV_OK) { /* it may be lost for all that is known: it is given back */
        const kv_status status = client->interrupted ? KV_INTERRUPTED : KV_UNAVAILABLE;
        (void)!kv_submit(client, &(kv_op){.code = KV_OP_UNLOCK, .token = token}, NULL, NULL);
        (void)kv_take_interrupt(client); /* After an interrupt, closing sees an UNLOCK through. */
        return status;
    }
    struct kv_held *held = kv_held_new(client, token, ttl_us, sent_at);
    if (held == NULL) {
        return KV_IN_DOUBT; /* it is granted, and ends by its ttl */
    }
    held->key.size = key.size;
    if (key.size > 0) {
        memcpy(held->key.data, key.data, key.size);
    }
    return KV_OK;
}

static kv_status kv_take(kv_client *client, const kv_op *op, kv_token *ret)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held) {
        return KV_INVALID;
    }
    const uint64_t sent_at = kv_lock_now_us();
    kv_result *result = NULL;
    kv_status status = kv_execute(client, op, &result);
    const kv_token token = kv_result_token(result);
    kv_result_free(result);
    if (status == KV_OK) {
        const kv_bytes key = op->count > 0 ? op->keys[0] : kv_bytes_of(NULL, 0);
        status = kv_keep(client, token, key, (uint64_t)op->ttl_ms * 1000, sent_at);
    }
    if (status == KV_OK) {
        *ret = token;
    }
    return status;
}

kv_status kv_lock(kv_client *client, const kv_bytes *keys, uint32_t count,
                  const kv_lock_options *options, kv_token *ret)
{
    kv_op op = {.code = KV_OP_LOCK, .keys = keys, .count = count};
    op.ttl_ms = options == NULL || options->ttl_ms == 0 ? KV_LOCK_TTL_MS_DEFAULT : options->ttl_ms;
    op.shared = options != NULL && options->shared;
    op.no_wait = options != NULL && options->no_wait;
    if (options != NULL && options->wait_ms != 0) {
        op.deadline_us =
            options->wait_ms == UINT64_MAX ? UINT64_MAX : kv_now_us() + options->wait_ms * 1000;
    }
    return kv_take(client, &op, ret);
}

kv_status kv_lock_keep(kv_client *client, kv_token token, kv_bytes key, uint32_t ttl_ms)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held || client->in_callback || token.clock == 0 || ttl_ms == 0 ||
        !kv_fits_key(key) || kv_held_find(client, token) != NULL) {
        return KV_INVALID;
    }
    return kv_keep(client, token, key, (uint64_t)ttl_ms * 1000, /* sent_at */ 0);
}

/* UNLOCK is answered when no renewal counts any more; the lock itself ends a moment later, at all partitions at one place of the order. Who
 * is told so under its token has seen that place. */
static void kv_await_end(kv_client *client, kv_token token, kv_bytes key)
{
    const uint64_t until_us = kv_now_us() + client->timeout_ms * 1000;
    const kv_op look = {.code = KV_OP_GET, .key = key, .token = token, .deadline_us = until_us};
    kv_status status = KV_OK;
    while (status == KV_OK || status == KV_NOT_FOUND) {
        status = kv_execute(client, &look, NULL);
    }
}

kv_status kv_unlock(kv_client *client, kv_token token)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held) {
        return KV_INVALID;
    }
    struct kv_held_key key = {.size = 0};
    struct kv_held *held = kv_held_find(client, token);
    if (held != NULL) {
        key = held->key;
        held->left = true;
        if (!held->asking) {
            kv_held_free(held);
        }
    }
    const kv_status status =
        kv_execute(client, &(kv_op){.code = KV_OP_UNLOCK, .token = token}, NULL);
    if (status == KV_OK && key.size > 0) {
        kv_await_end(client, token, kv_bytes_of(key.data, key.size));
    }
    return status;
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

static kv_status kv_session_status(kv_status status)
{
    return status == KV_LOCK_LOST ? KV_SESSION_ENDED : status;
}

kv_status kv_session_open(kv_client *client, uint32_t ttl_ms, kv_token *ret)
{
    const kv_op op = {.code = KV_OP_SESSION,
                      .ttl_ms = ttl_ms == 0 ? KV_LOCK_TTL_MS_DEFAULT : ttl_ms};
    return kv_session_status(kv_take(client, &op, ret));
}

kv_status kv_session_close(kv_client *client, kv_token session)
{
    return kv_session_status(kv_unlock(client, session));
}

bool kv_session_is_lost(const kv_client *client, kv_token session)
{
    return kv_lock_is_lost(client, session);
}
