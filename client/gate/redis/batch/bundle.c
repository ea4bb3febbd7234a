/* SPDX-License-Identifier: Apache-2.0 */
/* bundle: direct tasks as one MGET, or one TXN. [gate.md]
 *
 * Unrelated clients share a bundle, so it never waits long for a locked or stuck key. If one
 * step cannot be executed, none is. Its tasks then run in rounds, where each waits or fails on its
 * own.
 *
 * GT14 Reads, SET, MSET, DEL and INCR need no round, because the store has steps for them
 *      (direct.h). Those that arrive for one partition in one event-loop iteration are sent as one
 *      operation, a *bundle*.
 *
 * Tests. tests/gate/test_same_as_redis.py */
#include "client/gate/redis/batch/batch.h"
#include "client/gate/redis/batch/direct.h"
#include "client/lib/kv_read.h"

/* [GT56] While a window limits, answers take about the patience, and are not worth asking again. */
#define LIMITED_PATIENCES 4

static bool is_mget(const struct gate_batch *batch)
{
    return !batch->writes && batch->kind == GATE_BUNDLE;
}

static bool is_shared_read(const struct gate_batch *batch)
{
    return !batch->writes && batch->task_count > 1;
}

/* Return true if the bundle's tasks could run in another way. A task that was split off alone
 * cannot, if it has too many keys for a round. */
static bool has_other_way(const struct gate_batch *batch)
{
    const struct gate_task *task = TAILQ_FIRST(&batch->tasks);
    return (!task->alone && batch->kind == GATE_BUNDLE) ||
           task->key_count <= gate_queue_keys_max(batch->queue);
}

/* A round fetches pages, and takes fewer keys. */
static void on_missing_pages(struct gate_batch *batch)
{
    if (has_other_way(batch)) {
        gate_batch_compute(batch);
    } else if (gate_queue_keys_max(batch->queue) == GATE_ROUND_KEYS_MAX) {
        gate_batch_split(batch, "ERR too many keys at once: at most 8192 with large collections");
    } else {
        gate_batch_split(batch, "ERR too many keys at once: at most 341 with large collections");
    }
}

/* [GT41] A round can wait for room. A buffer takes up to twice its size, and is copied once. */
static bool must_wait_for_room(const struct gate_batch *batch, size_t reply_bytes)
{
    return reply_bytes > GATE_ROOM_SMALL_BYTES && !batch->writes && has_other_way(batch) &&
           !gate_room_bears(batch->queue->options.room, 4 * reply_bytes);
}

/* [GT10] The call's steps have the rows from `row` on. Deleting an absent key changes nothing. */
static void note_writes(const struct gate_batch *batch, const struct redis_call *call,
                        const kv_result *result, uint32_t row)
{
    const uint32_t count = redis_command_writes(call->command) ? redis_key_count(call) : 0;
    for (uint32_t i = 0; i < count; i++) {
        if (call->command->way != REDIS_WAY_DELETE || kv_result_present(result, row + i)) {
            gate_watched_note_write(batch->queue->options.watches, redis_key(call, i));
        }
    }
}

static void reply(struct gate_batch *batch, const kv_result *result)
{
    uint32_t row = 0;
    size_t all_bytes = 0;
    struct gate_task *task;
    TAILQ_FOREACH(task, &batch->tasks, in_queue)
    {
        size_t bytes = 0;
        for (struct redis_call *call = task->calls; call != NULL; call = call->next) {
            if (!gate_direct_reply(call, result, row, &batch->queue->view)) {
                on_missing_pages(batch);
                return;
            }
            note_writes(batch, call, result, row);
            row += gate_direct_steps(call, /* ret */ NULL);
            bytes += call->reply.bytes.size;
            if (bytes > REDIS_REPLY_BYTES_MAX && call->command->way <= REDIS_WAY_BROWSE) {
                kv_buffer_close(&call->reply.bytes);
                redis_error(&call->reply, REDIS_REPLY_TOO_LARGE);
            }
        }
        all_bytes += bytes;
        if (must_wait_for_room(batch, all_bytes)) {
            gate_batch_compute(batch);
            return;
        }
    }
    gate_batch_finish(batch);
}

/* A key that is asked for many times has come once, but is copied into each reply. */
static bool is_too_large(const kv_result *result)
{
    size_t bytes = 0;
    for (uint32_t row = 0; row < kv_result_count(result); row++) {
        bytes += kv_result_value(result, row).size;
    }
    return bytes > REDIS_REPLY_BYTES_MAX;
}

/* EXISTS travels as an MGET, which is cheapest for small values. Large ones must not make it
 * fail. */
static bool can_omit_values(const struct gate_batch *batch)
{
    const struct redis_call *call = TAILQ_FIRST(&batch->tasks)->calls;
    while (call != NULL && !redis_keys_ignore_values(call)) {
        call = call->next;
    }
    return call != NULL && batch->task_count == 1 && is_mget(batch);
}

/* A round sends each key once, so it may succeed where many steps on few keys are too large. Its
 * limit on keys counts no repetitions either. */
static bool is_long_exec(const struct gate_batch *batch)
{
    const struct gate_task *task = TAILQ_FIRST(&batch->tasks);
    return batch->task_count == 1 && task->step_count > KV_BATCH_KEYS_MAX &&
           task->calls->next != NULL;
}

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct gate_batch *batch = context;
    gate_batch_continue(batch, GATE_PHASE_BUNDLE);
    const int64_t end_ms = is_mget(batch) ? kv_result_number(result) : 0;
    const bool too_large = !batch->writes && is_too_large(result);
    batch->queue->view.now_ms = gate_unix_us() / 1000;
    /* [GT18] An expired key needs an ordered read. */
    const bool overdue = end_ms != 0 && end_ms <= batch->queue->view.now_ms;
    const bool unusual =
        overdue || status == KV_LOCKED || status == KV_NOT_A_NUMBER || status == KV_OVERFLOW ||
        (status == KV_BUSY && batch->task_count > 1) ||
        (is_shared_read(batch) && (status == KV_UNAVAILABLE || status == KV_IN_DOUBT));
    if (unusual && has_other_way(batch)) {
        gate_batch_compute(batch);
    } else if (status == KV_TOO_LARGE && is_long_exec(batch)) {
        TAILQ_FIRST(&batch->tasks)->direct = false;
        gate_batch_compute(batch);
    } else if ((status == KV_TOO_LARGE || too_large) && can_omit_values(batch)) {
        batch->kind = GATE_BUNDLE_OF_STEPS;
        gate_bundle_begin(batch);
    } else if (status != KV_OK) {
        gate_batch_fail(batch, status, batch->writes);
    } else if (too_large) {
        gate_batch_split(batch, REDIS_REPLY_TOO_LARGE);
    } else {
        reply(batch, result);
    }
}

void gate_bundle_begin(struct gate_batch *batch)
{
    struct gate_queue *queue = batch->queue;
    const struct gate_task *task;
    uint32_t count = 0;
    TAILQ_FOREACH(task, &batch->tasks, in_queue)
    {
        const uint32_t first = count;
        for (const struct redis_call *call = task->calls; call != NULL; call = call->next) {
            count += gate_direct_steps(call, queue->steps + count);
        }
        for (uint32_t i = first; i < count; i++) {
            queue->firsts[i] = i == first;
        }
    }
    kv_op op = {.code = KV_OP_TXN,
                .steps = queue->steps,
                .step_count = count,
                .no_wait = has_other_way(batch) && gate_write_fails_at_lock()};
    if (is_mget(batch)) {
        for (uint32_t i = 0; i < count; i++) {
            queue->keys[i] = queue->steps[i].key;
        }
        /* With no_wait it would go through the log, so a shared read has a short deadline. */
        const struct window *window = TAILQ_FIRST(&batch->tasks)->ticket.window;
        const uint64_t patience_us =
            queue->patience_us * (window != NULL && window->limits ? LIMITED_PATIENCES : 1);
        op = (kv_op){.code = KV_OP_MGET,
                     .keys = queue->keys,
                     .count = count,
                     .deadline_us = is_shared_read(batch) ? kv_now_us() + patience_us : 0};
    }
    (batch->writes ? gate_batch_submit_parts : gate_batch_submit)(batch, GATE_PHASE_BUNDLE, &op,
                                                                  on_done);
}
