/* SPDX-License-Identifier: Apache-2.0 */
/* request_key: see the header. */
#include "client/request/request_key.h"

#include "client/format/reserved.h"
#include <stdio.h>
#include <string.h>

#include "client/request/request_lock.h"
#include "client/request/request_receipt.h"

/* Tries of a write whose condition is no guard, while others keep changing the key. */
#define TRIES_MAX 16

static void take_stat(const kv_result *result, uint32_t row, struct request_key_state *ret)
{
    const kv_bytes version = kv_result_version(result, row);
    ret->version = (struct request_version){.size = (uint8_t)version.size};
    ret->end_ms = kv_result_end(result, row);
    if (version.size > 0) {
        memcpy(ret->version.bytes, version.data, version.size);
    }
}

struct wire_range request_key_span(const kv_op *op, uint8_t room[KV_KEY_BYTES_MAX])
{
    kv_slice low = format_slice(op->code == KV_OP_GET ? op->key : op->keys[0]);
    kv_slice high = low;
    for (uint32_t i = 1; i < op->count; i++) {
        const kv_slice key = format_slice(op->keys[i]);
        low = kv_slice_compare(key, low) < 0 ? key : low;
        high = kv_slice_compare(key, high) > 0 ? key : high;
    }
    const kv_slice end = high.size <= KV_KEY_BYTES_MAX ? wire_key_after(high, room) : high;
    return (struct wire_range){low, end};
}

static kv_status open_past(kv_client *client, const kv_op *op, uint64_t at_us, kv_snapshot **ret)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    const struct wire_range span = request_key_span(op, room);
    return kv_snapshot_open_at(client, format_bytes(span.from), format_bytes(span.to), at_us, ret);
}

kv_status request_read_at(kv_client *client, const char *name, uint64_t at_us, const kv_op *op,
                          kv_result **ret)
{
    kv_snapshot *snapshot = NULL;
    kv_status status = at_us != 0 ? open_past(client, op, at_us, &snapshot)
                                  : kv_snapshot_attach(client, name, &snapshot);
    status = status == KV_OK ? kv_snapshot_execute(snapshot, op, ret) : status;
    if (at_us != 0) {
        kv_snapshot_close(&snapshot);
    }
    kv_snapshot_detach(&snapshot);
    return status;
}

static kv_status read_snapshot(struct request_caller *caller, const struct request_key *key,
                               kv_result **ret)
{
    const kv_status status = request_read_at(caller->client, key->snapshot, key->at_us,
                                             &(kv_op){.code = KV_OP_GET, .key = key->key}, ret);
    request_caller_note(caller, caller->client);
    return status == KV_NOT_FOUND ? KV_OK : status;
}

/* A key that has just gone has no time left. */
static kv_status read_ttl(struct request_caller *caller, const struct request_key *key,
                          int64_t *ret_ms)
{
    const kv_op op = {.code = KV_OP_TTL, .key = key->key, .stale_ok = key->stale};
    kv_result *result = NULL;
    const kv_status status = request_execute(caller, &op, &result);
    *ret_ms = status == KV_OK ? kv_result_number(result) : 0;
    kv_result_free(result);
    return status == KV_NOT_FOUND ? KV_OK : status;
}

kv_status request_key_read(struct request_caller *caller, const struct request_key *key,
                           struct request_key_state *ret, kv_result **ret_row)
{
    const kv_step steps[] = {{.code = KV_STEP_GET, .key = key->key},
                             {.code = KV_STEP_STAT, .key = key->key}};
    const kv_op op = {.code = KV_OP_TXN,
                      .steps = steps,
                      .step_count = 2,
                      .stale_ok = key->stale,
                      .token = key->token};
    const bool in_snapshot = key->snapshot != NULL || key->at_us != 0;
    *ret_row = NULL;
    const kv_status status =
        in_snapshot ? read_snapshot(caller, key, ret_row) : request_execute(caller, &op, ret_row);
    take_stat(*ret_row, in_snapshot ? 0 : 1, ret);
    if (status != KV_OK || !key->tells_ttl || ret->version.size == 0) {
        return status;
    }
    return read_ttl(caller, key, &ret->ttl_ms);
}

/* `guard` is NULL if there is none. */
static kv_status write_guarded(struct request_caller *caller, const struct request_key *key,
                               const kv_step *guard, struct request_key_state *ret)
{
    const kv_step stat = {.code = KV_STEP_STAT, .key = key->key};
    kv_step steps[] = {
        stat, kv_step_of(key->keeps_ttl ? KV_STEP_REPLACE : KV_STEP_PUT, key->key, key->value),
        stat, stat};
    kv_op op = {.code = KV_OP_TXN,
                .guards = guard,
                .guard_count = guard != NULL,
                .steps = steps,
                .step_count = 3,
                .token = key->token,
                .session = key->lease};
    kv_result *result = NULL;
    if (key->deletes) {
        steps[0].code = KV_STEP_DELETE;
        op.step_count = 1;
    } else if (key->ttl_ms > 0) {
        steps[2] = kv_step_number(KV_STEP_LAST, key->key, (int64_t)key->ttl_ms);
        op.step_count = 4;
    }
    /* A receipt must know whether the key existed, so each case gets a branch. A put in a slot
     * does without that, to send its value only once. */
    const kv_step exists = {.code = KV_GUARD_EXISTS, .key = key->key};
    if (guard == NULL && caller->receipt != NULL &&
        (caller->receipt->slot.number == 0 || key->deletes)) {
        op.guards = &exists;
        op.guard_count = 1;
        op.otherwise = steps;
        op.otherwise_count = op.step_count;
    }
    const struct request_branches branches = {
        {.met = true,
         .existed = guard == NULL || guard->code == KV_GUARD_EXISTS || guard->value.size > 0,
         .end_ms = (int64_t)key->ttl_ms},
        {.met = true, .existed = false, .end_ms = (int64_t)key->ttl_ms}};
    const kv_status status = request_write(caller, &op, &branches, &result);
    *ret = (struct request_key_state){.met = guard == NULL || kv_result_number(result) == 1,
                                      .existed = kv_result_present(result, 0)};
    if (!key->deletes) {
        take_stat(result, op.step_count - 1, ret);
    }
    kv_result_free(result);
    return status;
}

json_t *request_key_replay(void *context, bool held, kv_slice rows)
{
    enum { LAST_STAT_ROW = 2 };
    struct kv_buffer stat = {0};
    uint64_t end_ms = 0;
    (void)context, (void)held;
    for (int row = 0; row <= LAST_STAT_ROW; row++) {
        kv_buffer_clear(&stat);
        (void)request_row(&rows, &stat);
    }
    for (size_t i = KV_VERSION_BYTES; i < stat.size; i++) {
        end_ms = end_ms << 8 | stat.data[i];
    }
    kv_buffer_close(&stat);
    return json_pack("{sI}", "end", (json_int_t)end_ms);
}

static kv_step version_guard(const struct request_key *key, const struct request_version *version)
{
    return kv_step_of(KV_GUARD_VERSION, key->key, kv_bytes_of(version->bytes, version->size));
}

/* The read here is part of a write, and so does not wait for a lock either. */
static kv_status write_by_version(struct request_caller *caller, const struct request_key *key,
                                  struct request_key_state *ret)
{
    const kv_step stat = {.code = KV_STEP_STAT, .key = key->key};
    const kv_op read = {.code = KV_OP_TXN,
                        .steps = &stat,
                        .step_count = 1,
                        .token = key->token,
                        .no_wait = key->token.clock == 0};
    for (uint32_t tries = 0; tries < TRIES_MAX; tries++) {
        struct request_key_state seen;
        kv_result *result = NULL;
        kv_status status = request_execute(caller, &read, &result);
        take_stat(result, 0, &seen);
        kv_result_free(result);
        *ret = (struct request_key_state){0};
        if (status != KV_OK || !key->condition.holds(key->condition.context, &seen.version)) {
            return kv_status_in_doubt(status) ? KV_UNAVAILABLE : status;
        }
        const kv_step guard = version_guard(key, &seen.version);
        status = write_guarded(caller, key, &guard, ret);
        if (status != KV_OK || ret->met) {
            return status;
        }
    }
    (void)snprintf(
        caller->reason.error, sizeof caller->reason.error,
        "the key changed %d times while its condition was checked; not executed, try again",
        TRIES_MAX);
    caller->reason.is_whole = true;
    return KV_BUSY;
}

kv_status request_key_write(struct request_caller *caller, const struct request_key *key,
                            struct request_key_state *ret)
{
    kv_step guard = {.key = key->key};
    switch (key->condition.kind) {
    case REQUEST_ALWAYS:
        return write_guarded(caller, key, /* guard */ NULL, ret);
    case REQUEST_IF_OTHER:
        return write_by_version(caller, key, ret);
    case REQUEST_IF_EXISTS:
        guard.code = KV_GUARD_EXISTS;
        break;
    case REQUEST_IF_ABSENT:
        guard.code = KV_GUARD_ABSENT;
        break;
    case REQUEST_IF_VERSION:
        guard = version_guard(key, &key->condition.version);
        break;
    }
    return write_guarded(caller, key, &guard, ret);
}
