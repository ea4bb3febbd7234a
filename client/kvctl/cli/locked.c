/* SPDX-License-Identifier: Apache-2.0 */
#include "client/kvctl/cli/locked.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/kvctl/cli/target.h"
#include "client/lib/kv_inspect.h"
#include "client/lib/kv_simple.h"

/* Between two looks at a lock. */
#define LOOK_MS     20
#define LOOK_MS_MAX 200

/* Rather than begin a write so shortly before its deadline that it could be in doubt: it is not
 * executed. */
#define WRITE_MS_LEAST    50
#define WRITE_ROUND_TRIPS 3

static bool is_too_late(const kv_client *client, const kv_op *op, uint64_t pause_ms)
{
    const uint64_t trips_us =
        client == NULL ? 0 : WRITE_ROUND_TRIPS * kv_client_round_trip_us(client);
    return kv_now_us() + (pause_ms + WRITE_MS_LEAST) * 1000 + trips_us >= op->deadline_us;
}

/* Holders that were seen one behind the other: then the operation stands in line as well. */
#define HOLDERS_MAX 3

static char locked_text[256];

const char *kvctl_locked_text(void)
{
    return locked_text;
}

static char waiter_text[256];

const char *kvctl_waiter_text(kv_status status)
{
    return status == KV_UNAVAILABLE || status == KV_IN_DOUBT ? waiter_text : "";
}

/* ---- Which operations wait for locks ---- */

/* KV_OP_LOCK is no write here: who waits for a lock wants to stand in line. Of several keys that
 * are each on their own some may be done when another one is locked, so that cannot be sent
 * again. */
static bool is_write_on_keys(const kv_op *op)
{
    switch (op->code) {
    case KV_OP_INCR:
    case KV_OP_MPUT:
    case KV_OP_TXN:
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
           op->code == KV_OP_TTL || (op->code == KV_OP_LOCK && op->shared);
}

static bool is_on_each_key(const kv_op *op)
{
    return op->count > 1 &&
           (op->code == KV_OP_DELETE || op->code == KV_OP_CREATE || op->code == KV_OP_MOVE);
}

bool kvctl_may_have_waited(const kv_op *op, kv_status status)
{
    const bool locks = op->code == KV_OP_LOCK;
    return (status == KV_UNAVAILABLE && (locks || is_read_on_keys(op))) ||
           (status == KV_IN_DOUBT && (locks || is_on_each_key(op) || is_write_on_keys(op)));
}

static int compare(kv_bytes a, kv_bytes b)
{
    const size_t least = a.size < b.size ? a.size : b.size;
    const int order = least == 0 ? 0 : memcmp(a.data, b.data, least);
    return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

static bool steps_have(const kv_step *steps, uint32_t count, kv_bytes key)
{
    for (uint32_t i = 0; i < count; i++) {
        if (compare(steps[i].key, key) == 0) {
            return true;
        }
    }
    return false;
}

static bool concerns(const kv_op *op, kv_bytes key)
{
    if (op->code == KV_OP_SCAN) {
        return compare(op->from, key) <= 0 && (op->to.size == 0 || compare(key, op->to) < 0);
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
        if (kvctl_lock_fields(kv_result_value(locks, row), ret->text, ret->fields) &&
            strcmp(ret->fields[0], state) == 0 && concerns(op, key) &&
            !(is_read_on_keys(op) && strcmp(ret->fields[1], "read") == 0) &&
            kvctl_token_parse(ret->fields[2], &ret->token)) {
            struct kv_buffer escaped = {0};
            kvctl_encode(KVCTL_ENCODING_ESCAPE, key, &escaped);
            snprintf(ret->key, sizeof ret->key, "%.*s", (int)escaped.size,
                     (const char *)escaped.data);
            kv_buffer_close(&escaped);
            return true;
        }
    }
    return false;
}

/* An exclusive LOCK finds its own request in the list, after those that it waits for. */
static void find_waiter(const kv_result *locks, const kv_op *op)
{
    struct obstacle first;
    struct obstacle later;
    uint32_t at = 0;
    if (!find_obstacle(locks, op, "waits", &at, &first)) {
        return;
    }
    bool may_be_own = op->code == KV_OP_LOCK && !op->shared;
    while (may_be_own && find_obstacle(locks, op, "waits", &at, &later)) {
        may_be_own = strcmp(first.fields[2], later.fields[2]) == 0;
    }
    if (!may_be_own) {
        snprintf(waiter_text, sizeof waiter_text,
                 "; '%s' is reserved by a waiting lock (%.40s), which needs other keys too; see "
                 "'kvctl locks'",
                 first.key, first.fields[2]);
    }
}

bool kvctl_find_holder(const kv_result *locks, const kv_op *op, bool queued, kv_token *holder)
{
    struct obstacle held;
    waiter_text[0] = '\0';
    if (!find_obstacle(locks, op, "held", &(uint32_t){0}, &held)) {
        find_waiter(locks, op);
        return false;
    }
    *holder = held.token;
    snprintf(locked_text, sizeof(locked_text), "'%s' has been locked for %.1f s (by %.40s); %s",
             held.key, strtod(held.fields[4], NULL) / 1000.0, held.fields[2],
             queued ? "the command is waiting for it, and may still be executed" : "not executed");
    return true;
}

/* Nobody is asked who has not answered the operation either: that would outlast --timeout. */
static bool find_holder(kvctl_execute_once execute, kv_client **client, const kv_op *op,
                        bool queued, kv_token *holder)
{
    const kv_op question = {.code = KV_OP_LOCKS,
                            .deadline_us = kv_now_us() + KVCTL_QUESTION_MS * 1000};
    kv_result *locks = NULL;
    const bool found = *client != NULL && kv_is_welcome(*client) &&
                       execute(client, &question, &locks) == KV_OK &&
                       kvctl_find_holder(locks, op, queued, holder);
    kv_result_free(locks);
    return found;
}

/* ---- Waiting ---- */

static kv_status write_behind_locks(kvctl_execute_once execute, kv_client **client, kv_op *op,
                                    kv_result **ret)
{
    kv_token seen = {0, 0};
    uint32_t holders = 0;
    for (uint64_t pause_ms = LOOK_MS;;
         pause_ms = pause_ms < LOOK_MS_MAX ? 2 * pause_ms : pause_ms) {
        locked_text[0] = '\0'; /* "not executed" may not hold of the next try */
        op->no_wait = holders < HOLDERS_MAX;
        const kv_status status = execute(client, op, ret);
        if (status == KV_IN_DOUBT) {
            (void)find_holder(execute, client, op, /* queued */ true, &seen); /* for its text */
        }
        if (status != KV_LOCKED) {
            return status;
        }
        kv_token holder = seen;
        const bool found = find_holder(execute, client, op, false, &holder);
        holders += found && (holder.clock != seen.clock || holder.group != seen.group);
        seen = holder;
        if (is_too_late(*client, op, pause_ms)) {
            return KV_LOCKED;
        }
        kv_result_free(*ret);
        *ret = NULL;
        kvctl_pause(pause_ms);
        if (*client == NULL || kvctl_interrupted()) {
            return KV_CLOSED;
        }
    }
}

/* A move of several keys cannot be sent again, so it is not sent while one of them is locked. */
static bool stays_locked(kvctl_execute_once execute, kv_client **client, const kv_op *op)
{
    kv_token seen = {0, 0};
    kv_token holder;
    for (uint32_t holders = 0; holders < HOLDERS_MAX && !kvctl_interrupted() &&
                               find_holder(execute, client, op, false, &holder);
         seen = holder) {
        holders += holder.clock != seen.clock || holder.group != seen.group;
        if (is_too_late(*client, op, LOOK_MS_MAX)) {
            return true;
        }
        kvctl_pause(LOOK_MS_MAX);
    }
    locked_text[0] = '\0';
    return false;
}

kv_status kvctl_execute_behind_locks(kvctl_execute_once execute, kv_client **client,
                                     const kv_op *op, uint64_t timeout_ms, kv_result **ret)
{
    const bool outside = op->token.clock == 0 && !op->no_wait;
    locked_text[0] = '\0';
    waiter_text[0] = '\0';
    kv_op again = *op;
    again.deadline_us = op->deadline_us != 0 ? op->deadline_us : kv_now_us() + timeout_ms * 1000;
    if (outside && is_write_on_keys(op)) {
        return write_behind_locks(execute, client, &again, ret);
    }
    *ret = NULL;
    if (outside && op->code == KV_OP_MOVE && stays_locked(execute, client, &again)) {
        return KV_LOCKED;
    }
    if (*client == NULL || (op->code == KV_OP_MOVE && kvctl_interrupted())) {
        return KV_CLOSED;
    }
    kv_status status = execute(client, op->code == KV_OP_MOVE ? &again : op, ret);
    kv_token holder;
    const bool queued = status == KV_IN_DOUBT && op->code != KV_OP_LOCK;
    if (((outside && kvctl_may_have_waited(op, status)) || status == KV_LOCKED) &&
        find_holder(execute, client, op, queued, &holder) && !queued) {
        status = KV_LOCKED;
    }
    return status;
}
