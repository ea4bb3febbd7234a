/* SPDX-License-Identifier: Apache-2.0 */
/* request_fence: reads a lock's keys, and decides which operations carry its token. */
#include "client/request/request_fence.h"

#include <stdio.h>
#include <string.h>

#include "client/format/exit_code.h"
#include "client/format/reserved.h"
#include "client/lib/kv_pages.h"
#include "client/lib/kv_read.h"
#include "multicast/base/assert.h"

/* ---- The lock's keys ---- */

/* A key may contain NUL, which Jansson before 2.14 cannot have in a name. */
static const char *name_of(kv_bytes key, struct kv_buffer *name)
{
    format_encode(KVCTL_ENCODING_HEX, key, name);
    kv_buffer_append(name, "", 1);
    return (const char *)name->data;
}

static bool has_key(const struct request_fence *fence, kv_bytes key)
{
    struct kv_buffer name = {0};
    const bool found = json_object_get(fence->keys, name_of(key, &name)) != NULL;
    kv_buffer_close(&name);
    return found;
}

/* Return the token of a row of KV_OP_LOCKS, and keep the row's key if it is one of the lock's. */
static kv_token take_row(struct request_fence *fence, const kv_result *page, uint32_t row)
{
    char text[KVCTL_LOCK_TEXT_BYTES], *fields[KVCTL_LOCK_FIELDS];
    kv_token token = {0};
    if (format_lock_fields(kv_result_value(page, row), text, fields) &&
        format_token_parse(fields[2], &token) && token.clock == fence->token.clock &&
        token.group == fence->token.group) {
        struct kv_buffer name = {0};
        json_object_set_new(fence->keys, name_of(kv_result_key(page, row), &name), json_true());
        kv_buffer_close(&name);
        fence->shared = strcmp(fields[1], "read") == 0;
    }
    return token;
}

/* Only the list of all locks has a second page, and its rows shift when an older lock ends. So each
 * page repeats the last row of the one before. KV_CONFLICT: it did not, and keys may be missing. */
static kv_status read_pages(struct request_fence *fence, struct request_caller *caller,
                            kv_op question)
{
    struct kv_buffer last_key = {0};
    kv_token last = {0};
    kv_status status = KV_OK;
    for (bool more = true, found = false; more && status == KV_OK;) {
        kv_result *page = NULL;
        status = caller->execute(caller, &question, &page);
        if (status == KV_OK && question.number > 0 &&
            (take_row(fence, page, 0).clock != last.clock ||
             !kv_slice_equal(format_slice(kv_result_key(page, 0)), kv_buffer_slice(&last_key)))) {
            status = KV_CONFLICT;
        }
        for (uint32_t row = 0; row < kv_result_count(page); row++) {
            const kv_bytes key = kv_result_key(page, row);
            last = take_row(fence, page, row);
            found = found || last.clock == fence->token.clock;
            kv_buffer_clear(&last_key);
            kv_buffer_append(&last_key, key.data, key.size);
        }
        more = kv_result_more(page) && (!found || last.clock == fence->token.clock);
        question.number =
            question.token.clock != 0 ? 0 : question.number + kv_result_count(page) - 1;
        found = found && question.token.clock == 0;
        question.token = (kv_token){0};
        kv_result_free(page);
    }
    kv_buffer_close(&last_key);
    return status;
}

kv_status request_fence_open(struct request_fence *fence, struct request_caller *caller)
{
    KV_ASSERT(fence->token.clock != 0);
    const kv_op question = {.code = KV_OP_LOCKS,
                            .token = fence->token,
                            .deadline_us = kv_now_us() + caller->timeout_ms * 1000};
    request_fence_close(fence);
    fence->keys = json_object();
    kv_status status = KV_CONFLICT;
    while (status == KV_CONFLICT && kv_now_us() < question.deadline_us) {
        status = read_pages(fence, caller, question);
    }
    if (status == KV_OK && json_object_size(fence->keys) == 0) {
        /* The list omits keys outside the user's prefixes, but a renewal tells an ended lock. */
        status = request_renew(caller, fence->token);
    }
    if (status == KV_REFUSED || status == KV_UNSUPPORTED) {
        return KV_OK;
    }
    return status == KV_CONFLICT || kv_status_in_doubt(status) ? KV_UNAVAILABLE : status;
}

void request_fence_close(struct request_fence *fence)
{
    json_decref(fence->keys);
    fence->keys = NULL;
}

/* ---- Operations ---- */

/* The keys that an operation names. A range counts as outside the lock. */
struct usage {
    bool inside, outside, writes_inside;
};

static void add_key(const struct request_fence *fence, kv_bytes key, bool writes,
                    struct usage *usage)
{
    const bool inside = has_key(fence, key);
    usage->inside |= inside;
    usage->outside |= !inside;
    usage->writes_inside |= inside && writes;
}

static void add_steps(const struct request_fence *fence, const kv_step *steps, uint32_t count,
                      struct usage *usage)
{
    for (uint32_t i = 0; i < count; i++) {
        const kv_step_code code = steps[i].code;
        if (code == KV_STEP_DELETE_RANGE || code == KV_GUARD_RANGE) {
            usage->outside = true;
        } else {
            const bool guards = code >= KV_GUARD_EXISTS && code <= KV_GUARD_VERSION;
            add_key(fence, steps[i].key, !guards && !kv_steps_only_read(&steps[i], 1), usage);
        }
    }
}

static struct usage usage_of(const struct request_fence *fence, const kv_op *op)
{
    struct usage usage = {0};
    if (fence->keys == NULL || op->token.clock != 0 || op->stale_ok || !request_uses_values(op)) {
        return usage;
    }
    if (op->code == KV_OP_TXN) {
        add_steps(fence, op->guards, op->guard_count, &usage);
        add_steps(fence, op->steps, op->step_count, &usage);
        add_steps(fence, op->otherwise, op->otherwise_count, &usage);
    } else if (op->count == 0) {
        add_key(fence, op->key, format_is_write(op->code), &usage);
    }
    for (uint32_t i = 0; i < op->count; i++) {
        add_key(fence, op->keys[i], format_is_write(op->code), &usage);
    }
    return usage;
}

bool request_fence_stops(const struct request_fence *fence, const kv_op *op)
{
    const struct usage usage = usage_of(fence, op);
    return fence->shared ? usage.writes_inside : usage.inside;
}

const char *request_fence_apply(const struct request_fence *fence, kv_op *op)
{
    if (!request_fence_stops(fence, op)) {
        return NULL;
    }
    if (fence->shared) {
        return "this job's lock on the key is shared; not executed, lock it without --shared";
    }
    if (op->code == KV_OP_CREATE) {
        return "this job has locked the key, and create takes no token; not executed, use "
               "put-if-absent";
    }
    if (op->session.clock != 0) {
        return "this job has locked the key, and a write with a lease takes no token; not "
               "executed, give a TTL instead";
    }
    if (usage_of(fence, op).outside) {
        return "this job has locked only some of the keys; not executed, lock all of them, or use "
               "the others separately";
    }
    op->token = fence->token;
    op->no_wait = false;
    op->policy = KV_POLICY_EXCHANGE; /* A locked key does not move. */
    op->partition = 0;
    return NULL;
}

/* KV_OP_TTL takes no token, but a reverse scan waits for no lock, and its rows have their TTLs. */
static kv_status read_ttl(struct request_caller *caller, kv_bytes key, kv_result **ret)
{
    struct kv_buffer end = {0};
    (void)format_key_after(key, &end);
    const kv_op scan = {.code = KV_OP_SCAN_REVERSE,
                        .number = KV_SCAN_LOOSE,
                        .from = key,
                        .to = kv_bytes_of(end.data, end.size)};
    const kv_status status = request_execute(caller, &scan, ret);
    kv_buffer_close(&end);
    return status == KV_OK && kv_result_count(*ret) == 0 ? KV_NOT_FOUND : status;
}

kv_status request_fence_execute(const struct request_fence *fence, struct request_caller *caller,
                                const kv_op *op, kv_result **ret)
{
    if (op->code == KV_OP_TTL && request_fence_stops(fence, op)) {
        return read_ttl(caller, op->key, ret);
    }
    kv_op fenced = *op;
    const char *why = request_fence_apply(fence, &fenced);
    if (why == NULL) {
        return request_execute(caller, &fenced, ret);
    }
    *ret = NULL;
    caller->reason = (struct request_reason){.is_whole = true};
    (void)snprintf(caller->reason.error, sizeof caller->reason.error, "%s", why);
    return KV_LOCKED;
}
