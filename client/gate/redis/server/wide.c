/* SPDX-License-Identifier: Apache-2.0 */
/* wide: commands with more keys than a command of the store takes, which run as jobs. An MGET reads
 * its keys in parts from one snapshot of the range that they span. A DEL or UNLINK deletes them in
 * parts, and so is not atomic. */
#include <string.h>
#include <sys/param.h>

#include "client/format/operation.h"
#include "client/gate/redis/server/server_internal.h"

static kv_status open_snapshot(const struct redis_call *call, kv_client *client, kv_snapshot **ret)
{
    kv_slice first = redis_key(call, 0), last = first;
    struct kv_buffer to = {0};
    for (uint32_t i = 1; i < redis_key_count(call); i++) {
        if (kv_slice_compare(redis_key(call, i), first) < 0) {
            first = redis_key(call, i);
        }
        if (kv_slice_compare(redis_key(call, i), last) > 0) {
            last = redis_key(call, i);
        }
    }
    (void)format_key_after(gate_bytes(last), &to); /* after the last of all keys, it stays empty */
    const kv_status status = kv_snapshot_open(client, gate_bytes(first),
                                              gate_bytes(kv_buffer_slice(&to)), /* flags */ 0, ret);
    kv_buffer_close(&to);
    return status;
}

/* A part whose values are too large for one answer is halved. */
static kv_status read_parts(struct redis_call *call, kv_snapshot *snapshot)
{
    kv_bytes keys[KV_BATCH_KEYS_MAX];
    kv_status status = KV_OK;
    redis_array(&call->reply, redis_key_count(call));
    for (uint32_t at = 0, most = KV_BATCH_KEYS_MAX; at < redis_key_count(call) && status == KV_OK &&
                                                    !redis_reply_is_too_large(&call->reply);) {
        kv_op op = {.code = KV_OP_MGET, .keys = keys};
        kv_result *result = NULL;
        for (; op.count < most && at + op.count < redis_key_count(call); op.count++) {
            keys[op.count] = gate_bytes(redis_key(call, at + op.count));
        }
        status = kv_snapshot_execute(snapshot, &op, &result);
        for (uint32_t row = 0; status == KV_OK && row < op.count; row++, at++) {
            const kv_slice value = gate_slice(kv_result_value(result, row));
            if (kv_result_present(result, row) && redis_kind_of(value) == REDIS_STRING) {
                redis_bulk(&call->reply, value);
            } else {
                redis_null(&call->reply);
            }
        }
        kv_result_free(result);
        if (status == KV_TOO_LARGE && op.count > 1) {
            most = op.count / 2;
            status = KV_OK;
        }
    }
    return status;
}

static void run_wide_mget(struct redis_call *call)
{
    struct server_job *job = call->context;
    kv_snapshot *snapshot = NULL;
    kv_status status = server_job_take_client(job);
    if (status == KV_OK) {
        status = open_snapshot(call, job->client, &snapshot);
    }
    if (status == KV_OK) {
        status = read_parts(call, snapshot);
    }
    if (status != KV_OK) {
        kv_buffer_close(&call->reply.bytes);
        gate_reply_failure(&call->reply, status, job->client, /* wrote */ false);
    } else if (redis_reply_is_too_large(&call->reply)) {
        kv_buffer_close(&call->reply.bytes);
        redis_error(&call->reply, REDIS_REPLY_TOO_LARGE);
    }
    kv_snapshot_close(&snapshot);
}

/* Delete one part of the keys, from `first` on, and add those that existed to *deleted. */
static kv_status delete_part(const struct redis_call *call, uint32_t first, int64_t *deleted)
{
    const struct server_job *job = call->context;
    const uint32_t count = MIN(redis_key_count(call) - first, KV_BATCH_KEYS_MAX);
    kv_step steps[KV_BATCH_KEYS_MAX];
    kv_result *result = NULL;
    for (uint32_t i = 0; i < count; i++) {
        steps[i] = (kv_step){.code = KV_STEP_DELETE, .key = gate_bytes(redis_key(call, first + i))};
    }
    const kv_op op = {.code = KV_OP_TXN, .steps = steps, .step_count = count};
    const kv_status status = kv_execute(job->client, &op, &result);
    for (uint32_t row = 0; status == KV_OK && row < count; row++) {
        *deleted += kv_result_present(result, row);
    }
    kv_result_free(result);
    return status;
}

static void run_wide_delete(struct redis_call *call)
{
    struct server_job *job = call->context;
    int64_t deleted = 0;
    kv_status status = server_job_take_client(job);
    for (uint32_t at = 0; at < redis_key_count(call) && status == KV_OK; at += KV_BATCH_KEYS_MAX) {
        status = job->gate->stopping ? KV_CLOSED : delete_part(call, at, &deleted);
    }
    if (status == KV_OK) {
        redis_integer(&call->reply, deleted);
    } else if (deleted > 0 || kv_status_in_doubt(status)) {
        redis_error(&call->reply, SERVER_PARTLY_DELETED, kv_client_error(job->client));
    } else {
        gate_reply_failure(&call->reply, status, job->client, /* wrote */ true);
    }
}

void server_maybe_widen(struct redis_call *call)
{
    static const struct redis_command wide = {"mget",        -2, REDIS_KEYS_ALL, REDIS_WAY_JOB,
                                              run_wide_mget, 0};
    static const struct redis_command deletion = {
        "del", -2, REDIS_KEYS_ALL, REDIS_WAY_JOB, run_wide_delete, 0};
    if (redis_key_count(call) > KV_BATCH_KEYS_MAX && strcmp(call->command->name, wide.name) == 0) {
        call->command = &wide;
    } else if (call->command->way == REDIS_WAY_DELETE && redis_key_count(call) > KV_TXN_STEPS_MAX) {
        call->command = &deletion;
    }
}
