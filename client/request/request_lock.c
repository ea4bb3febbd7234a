/* SPDX-License-Identifier: Apache-2.0 */
/* request_lock: a write that retries does not queue up behind the lock, where it could not be
 * called back. Only if the lock goes from hand to hand it does, for a fair share. */
#include "client/request/request_lock.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/lib/admin/kv_inspect.h"
#include "client/lib/kv_read.h"
#include "client/lib/kv_simple.h"

/* All pages of an answer about locks must arrive within this time. */
#define QUESTION_US 1000000

/* Between two looks whether a released lock has gone. */
#define RELEASE_LOOK_MS 5

/* Between two looks at a lock. */
#define LOOK_MS     20
#define LOOK_MS_MAX 200

/* Rather than begin a write so shortly before its deadline that it could be in doubt: it is not
 * executed. */
#define WRITE_MS_LEAST    50
#define WRITE_ROUND_TRIPS 3

static bool is_too_late(const struct request_caller *caller, const kv_op *op, uint64_t pause_ms)
{
    const uint64_t trips_us = WRITE_ROUND_TRIPS * caller->round_trip_us;
    return kv_now_us() + (pause_ms + WRITE_MS_LEAST) * 1000 + trips_us >= op->deadline_us;
}

/* Holders that were seen one behind the other: then the operation stands in line as well. */
#define HOLDERS_MAX 3

/* ---- Which operations wait for locks ---- */

/* KV_OP_LOCK is no write here: who waits for a lock wants to stand in line. Of several keys that
 * are each on their own some may be done when another one is locked, so that cannot be sent
 * again. */
static bool is_write_on_keys(const kv_op *op)
{
    switch (op->code) {
    case KV_OP_TXN:
        return !kv_is_plain_read(op);
    case KV_OP_INCR:
    case KV_OP_MPUT:
        KV_SIMPLE_MAP(KV_SIMPLE_CASE)
        return true;
    case KV_OP_DELETE:
    case KV_OP_CREATE:
    case KV_OP_MOVE:
        return op->count <= 1;
    case KV_OP_GET:
    case KV_OP_TTL:
    case KV_OP_MGET:
    case KV_OP_SCAN:
    case KV_OP_WHERE:
    case KV_OP_PARTITIONS:
    case KV_OP_HISTORY:
    case KV_OP_MARK:
    case KV_OP_LOCK:
    case KV_OP_UNLOCK:
    case KV_OP_KEEPALIVE:
    case KV_OP_LOCKS:
    case KV_OP_SESSION:
    case KV_OP_SESSIONS:
    case KV_OP_KEYS:
    case KV_OP_SCAN_REVERSE:
    case KV_OP_COUNT:
    case KV_OP_DELETE_RANGE:
    case KV_OP_CALL:
    case KV_OP_CLIENT_END:
        return false;
    }
    return false;
}

static bool is_read_on_keys(const kv_op *op)
{
    return op->code == KV_OP_GET || op->code == KV_OP_MGET || op->code == KV_OP_SCAN ||
           op->code == KV_OP_TTL || (op->code == KV_OP_LOCK && op->shared) || kv_is_plain_read(op);
}

static bool is_on_each_key(const kv_op *op)
{
    return op->count > 1 &&
           (op->code == KV_OP_DELETE || op->code == KV_OP_CREATE || op->code == KV_OP_MOVE);
}

bool request_uses_values(const kv_op *op)
{
    return op->code != KV_OP_MOVE && op->code != KV_OP_LOCK && op->code != KV_OP_SCAN &&
           (is_write_on_keys(op) || is_read_on_keys(op) || is_on_each_key(op));
}

/* A TXN of guards alone is ordered, but never in doubt. After a refusal for load, a question would
 * only add to that load. */
bool request_may_be_locked(const kv_op *op, kv_status status, const char *error)
{
    const bool locks = op->code == KV_OP_LOCK;
    if (status == KV_LOCKED || op->token.clock != 0 || op->no_wait ||
        kv_is_overload(status, error)) {
        return status == KV_LOCKED;
    }
    return (status == KV_UNAVAILABLE && (locks || is_read_on_keys(op) || op->code == KV_OP_TXN)) ||
           (status == KV_IN_DOUBT && (locks || is_on_each_key(op) || is_write_on_keys(op)));
}

static int compare(kv_bytes a, kv_bytes b)
{
    const size_t least = a.size < b.size ? a.size : b.size;
    const int order = least == 0 ? 0 : memcmp(a.data, b.data, least);
    return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

static bool is_within(kv_bytes from, kv_bytes to, kv_bytes key)
{
    return compare(from, key) <= 0 && (to.size == 0 || compare(key, to) < 0);
}

static bool has_range(const kv_step *step)
{
    return step->code == KV_STEP_DELETE_RANGE || step->code == KV_GUARD_RANGE;
}

static bool steps_have(const kv_step *steps, uint32_t count, kv_bytes key)
{
    for (uint32_t i = 0; i < count; i++) {
        if (has_range(&steps[i]) ? is_within(steps[i].key, steps[i].value, key)
                                 : compare(steps[i].key, key) == 0) {
            return true;
        }
    }
    return false;
}

static bool concerns(const kv_op *op, kv_bytes key)
{
    if (op->code == KV_OP_SCAN || op->code == KV_OP_DELETE_RANGE) {
        return is_within(op->from, op->to, key);
    }
    for (uint32_t i = 0; i < op->count; i++) {
        if (compare(op->keys[i], key) == 0) {
            return true;
        }
    }
    return (op->count == 0 && op->key.size > 0 && compare(op->key, key) == 0) ||
           steps_have(op->guards, op->guard_count, key) ||
           steps_have(op->steps, op->step_count, key) ||
           steps_have(op->otherwise, op->otherwise_count, key);
}

/* ---- Who holds the keys ---- */

/* A lock or a request for one that excludes an operation. */
struct obstacle {
    char key[101]; /* escaped */
    char text[KVCTL_LOCK_TEXT_BYTES];
    char *fields[KVCTL_LOCK_FIELDS];
    kv_token token;
};

/* The first one in this state, from the row *at on. *at is then the next row. */
static bool find_obstacle(const kv_result *locks, const kv_op *op, const char *state, uint32_t *at,
                          struct obstacle *ret)
{
    while (*at < kv_result_count(locks)) {
        const uint32_t row = (*at)++;
        const kv_bytes key = kv_result_key(locks, row);
        if (format_lock_fields(kv_result_value(locks, row), ret->text, ret->fields) &&
            strcmp(ret->fields[0], state) == 0 && concerns(op, key) &&
            !(is_read_on_keys(op) && strcmp(ret->fields[1], "read") == 0) &&
            format_token_parse(ret->fields[2], &ret->token)) {
            struct kv_buffer escaped = {0};
            format_encode(KVCTL_ENCODING_ESCAPE, key, &escaped);
            snprintf(ret->key, sizeof ret->key, "%.*s", (int)escaped.size,
                     (const char *)escaped.data);
            kv_buffer_close(&escaped);
            return true;
        }
    }
    return false;
}

/* An exclusive LOCK finds its own request in the list, with a later token than those that it waits
 * for. */
static void find_waiter(const kv_result *locks, const kv_op *op, struct request_reason *ret)
{
    struct obstacle first;
    struct obstacle later;
    uint32_t at = 0;
    if (!find_obstacle(locks, op, "waits", &at, &first)) {
        return;
    }
    const struct obstacle *oldest = &first;
    bool may_be_own = op->code == KV_OP_LOCK && !op->shared;
    while (may_be_own && find_obstacle(locks, op, "waits", &at, &later)) {
        may_be_own = strcmp(first.fields[2], later.fields[2]) == 0;
        oldest = later.token.clock < first.token.clock ? &later : &first;
    }
    if (!may_be_own) {
        snprintf(ret->reserved, sizeof ret->reserved,
                 "; '%s' is reserved by a waiting lock (%.40s), which needs other keys too; see "
                 "'kvctl locks'",
                 oldest->key, oldest->fields[2]);
    }
}

/* The question names what the operation names, so its cost does not depend on other locks. */
static void begin_search(struct request_search *search)
{
    const kv_op *op = search->op;
    const bool has_one_key = op->count == 0 && op->key.size > 0;
    search->question = (kv_op){.code = KV_OP_LOCKS,
                               .keys = has_one_key ? &op->key : op->keys,
                               .count = has_one_key ? 1 : op->count,
                               .from = op->from,
                               .to = op->to,
                               .guards = op->guards,
                               .guard_count = op->guard_count,
                               .steps = op->steps,
                               .step_count = op->step_count,
                               .otherwise = op->otherwise,
                               .otherwise_count = op->otherwise_count,
                               .deadline_us = kv_now_us() + QUESTION_US};
    search->reason->held[0] = '\0';
    search->reason->reserved[0] = '\0';
}

/* Take a page, which may be NULL. Returns whether the next one is needed. */
static bool take_page(struct request_search *search, const kv_result *locks)
{
    struct request_reason *reason = search->reason;
    struct obstacle held;
    if (find_obstacle(locks, search->op, "held", &(uint32_t){0}, &held)) {
        search->holder = held.token;
        reason->holder = held.token;
        reason->reserved[0] = '\0';
        snprintf(reason->held, sizeof reason->held, "'%s' has been locked for %.1f s (by %.40s)",
                 held.key, strtod(held.fields[4], NULL) / 1000.0, held.fields[2]);
        return false;
    }
    if (reason->reserved[0] == '\0') {
        find_waiter(locks, search->op, reason);
    }
    search->question.number += kv_result_count(locks);
    return kv_result_more(locks);
}

static void on_page(void *context, kv_status status, kv_result *locks)
{
    struct request_search *search = context;
    if (status != KV_OK || !take_page(search, locks) ||
        kv_submit_read(search->client, &search->question, /* shared */ false, on_page, search) !=
            KV_OK) {
        search->done(search->context);
    }
}

/* Nobody is asked who has not answered the operation either: that would outlast its timeout. */
void request_search_submit(struct request_search *search, kv_client *client)
{
    search->client = client;
    begin_search(search);
    if (!kv_is_welcome(client) ||
        kv_submit_read(client, &search->question, /* shared */ false, on_page, search) != KV_OK) {
        search->done(search->context);
    }
}

kv_token request_find_holder(struct request_caller *caller, const kv_op *op)
{
    struct request_reason reason = caller->reason; /* a failed question must not replace it */
    struct request_search search = {.op = op, .reason = &reason};
    begin_search(&search);
    for (bool asks = caller->is_welcome; asks;) {
        kv_result *locks = NULL;
        asks =
            caller->execute(caller, &search.question, &locks) == KV_OK && take_page(&search, locks);
        kv_result_free(locks);
    }
    caller->reason = reason;
    search.reason = NULL;
    return search.holder;
}

/* ---- Keys outside a lock ---- */

/* Return true if the lock is held for this key, or for any key if `key` is NULL. */
static bool covers(const kv_result *locks, kv_token token, const kv_bytes *key)
{
    struct obstacle held;
    for (uint32_t row = 0; row < kv_result_count(locks); row++) {
        if ((key == NULL || compare(kv_result_key(locks, row), *key) == 0) &&
            format_lock_fields(kv_result_value(locks, row), held.text, held.fields) &&
            strcmp(held.fields[0], "held") == 0 &&
            format_token_parse(held.fields[2], &held.token) && held.token.clock == token.clock &&
            held.token.group == token.group) {
            return true;
        }
    }
    return false;
}

/* NULL: it has no further key. */
static const kv_bytes *key_at(const kv_op *op, uint32_t i)
{
    if (op->code != KV_OP_TXN) {
        return i < op->count ? &op->keys[i] : i == 0 ? &op->key : NULL;
    }
    const uint32_t step = i - op->guard_count;
    const uint32_t other = step - op->step_count;
    return i < op->guard_count           ? &op->guards[i].key
           : step < op->step_count       ? &op->steps[step].key
           : other < op->otherwise_count ? &op->otherwise[other].key
                                         : NULL;
}

/* KV_LOCK_LOST is also the answer if the lock is held, but not for every key of the operation. */
static void find_uncovered(struct request_caller *caller, const kv_op *op)
{
    struct request_reason reason = caller->reason; /* a failed question must not replace it */
    const kv_op question = {
        .code = KV_OP_LOCKS, .token = op->token, .deadline_us = kv_now_us() + QUESTION_US};
    kv_result *locks = NULL;
    const kv_bytes *key = NULL;
    if (caller->execute(caller, &question, &locks) == KV_OK && !kv_result_more(locks) &&
        covers(locks, op->token, /* key */ NULL)) {
        for (uint32_t i = 0; (key = key_at(op, i)) != NULL && covers(locks, op->token, key);) {
            i++;
        }
    }
    if (key != NULL) {
        struct kv_buffer escaped = {0};
        format_encode(KVCTL_ENCODING_ESCAPE, *key, &escaped);
        (void)snprintf(
            reason.error, sizeof reason.error,
            "the lock is still held, but it does not cover the key '%.*s'; not executed, "
            "lock that key too, or use it without the token%s",
            (int)MIN(escaped.size, sizeof((struct obstacle *)NULL)->key),
            (const char *)escaped.data,
            caller->front == REQUEST_KVCTL ? ": in a job, run 'env -u KV_LOCK_TOKEN kvctl ...'"
                                           : "");
        reason.is_whole = true;
        kv_buffer_close(&escaped);
    }
    kv_result_free(locks);
    caller->reason = reason;
}

/* ---- Waiting ---- */

static kv_status execute_once(struct request_caller *caller, const kv_op *op, kv_result **ret)
{
    caller->reason.error[0] = '\0';
    caller->reason.is_whole = false;
    caller->reason.is_denied = false;
    caller->reason.held[0] = '\0';
    caller->reason.reserved[0] = '\0';
    return caller->execute(caller, op, ret);
}

static bool is_another(kv_token holder, kv_token *seen)
{
    const bool another =
        holder.clock != 0 && (holder.clock != seen->clock || holder.group != seen->group);
    *seen = another ? holder : *seen;
    return another;
}

static kv_status write_behind_locks(struct request_caller *caller, kv_op *op, kv_result **ret)
{
    kv_token seen = {0, 0};
    uint32_t holders = 0;
    for (uint64_t pause_ms = LOOK_MS;;
         pause_ms = pause_ms < LOOK_MS_MAX ? 2 * pause_ms : pause_ms) {
        op->no_wait = holders < HOLDERS_MAX;
        const kv_status status = execute_once(caller, op, ret);
        op->no_wait = false;
        if (request_may_be_locked(op, status, caller->reason.error)) {
            holders += is_another(request_find_holder(caller, op), &seen);
        }
        if (status != KV_LOCKED || is_too_late(caller, op, pause_ms)) {
            return status;
        }
        kv_result_free(*ret);
        *ret = NULL;
        if (!caller->pause(caller, pause_ms)) {
            return KV_CLOSED;
        }
    }
}

/* A move of several keys cannot be sent again, so it is not sent while one of them is locked. */
static kv_status await_free_keys(struct request_caller *caller, const kv_op *op)
{
    kv_token seen = {0, 0};
    request_caller_note(caller, caller->client);
    for (uint32_t holders = 0; holders < HOLDERS_MAX;) {
        const kv_token holder = request_find_holder(caller, op);
        holders += is_another(holder, &seen);
        if (holder.clock == 0) {
            break;
        }
        if (is_too_late(caller, op, LOOK_MS_MAX)) {
            return KV_LOCKED;
        }
        if (!caller->pause(caller, LOOK_MS_MAX)) {
            break;
        }
    }
    return caller->pause(caller, 0) ? KV_OK : KV_CLOSED;
}

/* [LW8] The write has just been refused for a lock, which stays the reason if it gets no turn. */
static kv_status queue_behind_locks(struct request_caller *caller, kv_op op, kv_result **ret)
{
    op.deadline_us = caller->queues_until_us;
    op.number = KV_TXN_LEAVES_EARLY;
    kv_result_free(*ret);
    const kv_status status = execute_once(caller, &op, ret);
    return status == KV_UNAVAILABLE ? KV_LOCKED : status;
}

kv_status request_execute(struct request_caller *caller, const kv_op *op, kv_result **ret)
{
    const struct request_policy policy = request_policy_of(caller->front);
    const bool outside = op->token.clock == 0 && !op->no_wait;
    const bool writes = outside && is_write_on_keys(op);
    kv_op sent = *op;
    *ret = NULL;
    if (policy.write == REQUEST_RETRIES && (writes || (outside && op->code == KV_OP_MOVE))) {
        sent.deadline_us =
            op->deadline_us != 0 ? op->deadline_us : kv_now_us() + caller->timeout_ms * 1000;
        if (writes) {
            return write_behind_locks(caller, &sent, ret);
        }
        const kv_status free = await_free_keys(caller, &sent);
        if (free != KV_OK) {
            return free;
        }
    }
    sent.no_wait = op->no_wait || (writes && policy.write == REQUEST_REFUSES);
    kv_status status = execute_once(caller, &sent, ret);
    if (status == KV_LOCKED && writes && op->code == KV_OP_TXN &&
        kv_now_us() < caller->queues_until_us) {
        status = queue_behind_locks(caller, *op, ret);
    }
    if (status == KV_LOCK_LOST &&
        (is_write_on_keys(op) || is_read_on_keys(op) || is_on_each_key(op))) {
        find_uncovered(caller, op);
    }
    if (status == KV_LOCKED && op->code == KV_OP_CALL) {
        caller->reason.is_whole = true; /* The status's text speaks of an option not to wait. */
    }
    const bool queued = status == KV_IN_DOUBT && op->code != KV_OP_LOCK;
    const bool held = request_may_be_locked(&sent, status, caller->reason.error) &&
                      request_find_holder(caller, op).clock != 0;
    return held && !queued && policy.read_is_locked ? KV_LOCKED : status;
}

/* ---- Locks and leases ---- */

kv_status request_grant(struct request_caller *caller, const struct kvctl_operation *operation,
                        bool waits, kv_token *ret)
{
    kv_op op = operation->op;
    kv_result *result = NULL;
    op.no_wait = op.code == KV_OP_LOCK && !waits;
    op.number = waits ? 0 : op.number; /* The oracle keeps a waiter until its real deadline. */
    op.deadline_us = waits ? kv_now_us() + 1000 * (uint64_t)operation->timeout_ms : op.deadline_us;
    kv_status status = execute_once(caller, &op, &result);
    *ret = kv_result_token(result);
    kv_result_free(result);
    if (waits && status < 0 && kv_now_us() >= op.deadline_us) {
        status = KV_LOCKED;
    }
    if (status == KV_LOCKED && (waits || operation->timeout_ms == 0)) {
        (void)request_find_holder(caller, &op);
    }
    return kv_status_in_doubt(status) ? KV_UNAVAILABLE : status;
}

static kv_status tell(struct request_caller *caller, kv_op_code code, kv_token token)
{
    kv_result *result = NULL;
    const kv_status status = execute_once(caller, &(kv_op){.code = code, .token = token}, &result);
    kv_result_free(result);
    return status;
}

kv_status request_renew(struct request_caller *caller, kv_token token)
{
    return tell(caller, KV_OP_KEEPALIVE, token);
}

kv_status request_unlock(struct request_caller *caller, kv_token token)
{
    return tell(caller, KV_OP_UNLOCK, token);
}

void request_await_release(struct request_caller *caller, kv_token token, uint64_t until_us)
{
    const kv_op op = {
        .code = KV_OP_LOCKS, .token = token, .deadline_us = until_us == UINT64_MAX ? 0 : until_us};
    for (bool held = true; held;) {
        kv_result *locks = NULL;
        (void)caller->execute(caller, &op, &locks);
        held = format_locks_have(locks, token);
        kv_result_free(locks);
        held = held && kv_now_us() < until_us && caller->pause(caller, RELEASE_LOOK_MS);
    }
}

kv_status request_locks_json(struct request_caller *caller, kv_bytes key, json_t **ret)
{
    kv_result *locks = NULL;
    const kv_op op = {.code = KV_OP_LOCKS, .keys = &key, .count = key.size > 0 ? 1 : 0};
    const kv_status status = execute_once(caller, &op, &locks);
    if (status == KV_OK) {
        *ret =
            json_pack("{ss so sb}", "status", "ok", "result",
                      format_locks_json(locks, KVCTL_ENCODING_UTF8), "more", kv_result_more(locks));
    }
    kv_result_free(locks);
    return status;
}
