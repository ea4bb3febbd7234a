/* SPDX-License-Identifier: Apache-2.0 */
/* round: tasks that are computed. [gate.md, R7, R9, R10]
 *
 *   read -> compute -> write, guarded by the versions that were read -> done
 *    ^          \-> done, if nothing has changed: the read was at one moment    |
 *    \------------------ (lock, after some tries) <- somebody else was faster --/ */
#include "client/gate/redis/batch/batch.h"
#include "client/gate/redis/batch/direct.h"

/* A lock costs several writes, so it comes late. Under it only a key's end can make a try fail. */
#define TRIES_UNLOCKED 8
#define TRIES_MAX      16

/* How long others wait if the gate dies with a lock. */
#define LOCK_TTL_MS 2000

#define TOO_MANY_KEYS                                                                              \
    "ERR too many keys at once: at most 1024 for plain reads, SET, MSET, DEL and INCR, else 341"
_Static_assert(GATE_ROUND_KEYS_MAX == 341, "as the text says");

static void send_read(struct gate_batch *batch);

static void on_locked(void *context, kv_status status, kv_result *result)
{
    struct gate_batch *batch = context;
    if (status != KV_OK) {
        gate_batch_fail(batch, status, /* wrote */ false);
        return;
    }
    batch->lock = kv_result_token(result);
    send_read(batch);
}

static void send_lock(struct gate_batch *batch)
{
    kv_bytes *keys = batch->queue->keys;
    for (uint32_t i = 0; i < batch->key_count; i++) {
        keys[i] = gate_bytes(batch->keys[i]);
    }
    gate_batch_submit(
        batch,
        &(kv_op){
            .code = KV_OP_LOCK, .keys = keys, .count = batch->key_count, .ttl_ms = LOCK_TTL_MS},
        on_locked);
}

static void try_again(struct gate_batch *batch)
{
    if (++batch->tries == TRIES_MAX) {
        gate_batch_fail(batch, KV_MISMATCH, /* wrote */ false);
    } else if (batch->tries == TRIES_UNLOCKED) {
        send_lock(batch);
    } else {
        send_read(batch);
    }
}

static void on_written(void *context, kv_status status, kv_result *result)
{
    struct gate_batch *batch = context;
    if (status == KV_OK && kv_result_number(result) == 1) {
        struct gate_task *task;
        TAILQ_FOREACH(task, &batch->tasks, in_queue)
        {
            /* An EXEC whose WATCH failed has written nothing. */
            task->written_at = task->instead.bytes.size == 0 ? kv_result_timestamp(result) : 0;
        }
        gate_batch_finish(batch);
    } else if (status != KV_OK && status != KV_LOCKED) {
        gate_batch_fail(batch, status, /* wrote */ true);
    } else {
        try_again(batch);
    }
}

/* Append the steps that make the store agree with an entry. */
static kv_step *add_steps(const struct redis_view *view, const struct redis_entry *entry,
                          kv_step *step)
{
    const kv_bytes key = gate_bytes(entry->key);
    if (!redis_entry_exists(entry)) {
        if (entry->changed) {
            *step++ = (kv_step){.code = KV_STEP_DELETE, .key = key};
        }
        return step;
    }
    if (entry->changed) {
        *step++ = kv_step_of(entry->life == REDIS_LIFE_KEPT ? KV_STEP_REPLACE : KV_STEP_PUT, key,
                             gate_bytes(entry->value.bytes));
    }
    if (entry->life == REDIS_LIFE_LASTS) {
        *step++ = kv_step_number(KV_STEP_LAST, key, entry->end_ms - view->now_ms);
    } else if (entry->life == REDIS_LIFE_ENDS && (entry->end_ms != 0 || !entry->changed)) {
        *step++ = kv_step_number(KV_STEP_END, key, entry->end_ms);
    }
    return step;
}

static void send_write(struct gate_batch *batch)
{
    const struct redis_view *view = &batch->view;
    kv_step *guards = batch->queue->steps, *steps = guards + view->count, *end = steps;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct redis_entry *entry = &view->entries[i];
        guards[i] =
            kv_step_of(KV_GUARD_VERSION, gate_bytes(entry->key), gate_bytes(entry->version));
        end = add_steps(view, entry, end);
    }
    /* R19: one that waited for a lock would count with a time from before it. The next read does the waiting. */
    const kv_op op = {.code = KV_OP_TXN,
                      .guards = guards,
                      .guard_count = view->count,
                      .steps = steps,
                      .step_count = (uint32_t)(end - steps),
                      .token = batch->lock,
                      .no_wait = batch->lock.clock == 0};
    if (op.step_count == 0) {
        gate_batch_finish(batch);
    } else {
        gate_batch_submit(batch, &op, on_written);
    }
}

static bool is_as_watched(struct redis_view *view, const struct gate_watched *watched)
{
    for (; watched != NULL; watched = watched->next) {
        const struct redis_entry *entry = redis_view_find(view, watched->key);
        if (redis_entry_is_touched(entry) || !kv_slice_equal(entry->version, watched->version)) {
            return false;
        }
    }
    return true;
}

/* NULL, or why the outcome is of no use. */
static const char *compute(struct gate_batch *batch)
{
    size_t bytes = 0;
    struct gate_task *task;
    TAILQ_FOREACH(task, &batch->tasks, in_queue)
    {
        gate_task_forget(task);
        if (!is_as_watched(&batch->view, task->watched)) {
            redis_null_array(&task->instead);
            continue;
        }
        for (struct redis_call *call = task->calls; call != NULL; call = call->next) {
            call->view = &batch->view;
            if (redis_key_count(call) > 0) {
                call->command->run(call);
            }
            bytes += call->reply.bytes.size;
            if (bytes > REDIS_REPLY_BYTES_MAX) {
                return REDIS_REPLY_TOO_LARGE;
            }
        }
    }
    return redis_view_seal(&batch->view);
}

/* Returns whether a key is there although its end has passed by this clock. */
static bool fill_view(struct gate_batch *batch)
{
    struct redis_view *view = &batch->view;
    const int64_t own_us = gate_unix_us(), store_us = (int64_t)kv_result_timestamp(batch->read);
    bool overdue = false;
    view->now_ms = (batch->reads_in_order || store_us > own_us ? store_us : own_us) / 1000;
    kv_prng_init(&view->chance, (uint64_t)own_us);
    for (uint32_t i = 0; i < batch->key_count; i++) {
        struct redis_entry *entry = gate_view_add(view, batch->keys[i], batch->read, 2 * i);
        entry->version = gate_slice(kv_result_version(batch->read, 2 * i + 1));
        entry->end_ms = kv_result_end(batch->read, 2 * i + 1);
        overdue = overdue || (entry->end_ms != 0 && entry->end_ms <= view->now_ms);
    }
    return overdue;
}

static void on_read(void *context, kv_status status, kv_result *result)
{
    struct gate_batch *batch = context;
    redis_view_clear(&batch->view);
    kv_result_free(batch->read);
    batch->read = kv_result_keep(result);
    if (status == KV_LOCKED) {
        batch->reads_in_order = false; /* this one waits */
        try_again(batch);
        return;
    }
    if (status != KV_OK || batch->read == NULL) {
        gate_batch_fail(batch, status == KV_OK ? KV_CLOSED : status, /* wrote */ false);
        return;
    }
    if (fill_view(batch) && !batch->reads_in_order) {
        batch->reads_in_order = true; /* R18: only the store may say that it is gone */
        send_read(batch);
        return;
    }
    const char *error = compute(batch);
    if (error == NULL) {
        send_write(batch);
    } else {
        gate_batch_split(batch, error);
    }
}

static void send_read(struct gate_batch *batch)
{
    kv_step *steps = batch->queue->steps;
    for (size_t i = 0; i < batch->key_count; i++) {
        steps[2 * i] = (kv_step){.code = batch->needs_value[i] ? KV_STEP_GET : KV_STEP_STAT,
                                 .key = gate_bytes(batch->keys[i])};
        steps[2 * i + 1] = (kv_step){.code = KV_STEP_STAT, .key = steps[2 * i].key};
    }
    /* With no_wait, as under a token, a read is ordered and gets a timestamp of its own. */
    const kv_op op = {.code = KV_OP_TXN,
                      .steps = steps,
                      .step_count = 2 * batch->key_count,
                      .no_wait = batch->reads_in_order && batch->lock.clock == 0,
                      .token = batch->lock};
    gate_batch_submit(batch, &op, on_read);
}

static void add_key(void *context, kv_slice key)
{
    struct gate_batch *batch = context;
    if (batch->key_count <= GATE_ROUND_KEYS_MAX && redis_view_find(&batch->view, key) == NULL) {
        (void)redis_view_add(&batch->view, key, /* stored */ NULL);
        batch->keys[batch->key_count++] = key;
    }
}

/* The other keys get the row of a STAT in place of a value, which none of their commands looks at. */
static void find_needed_values(struct gate_batch *batch)
{
    const struct gate_task *task;
    batch->needs_value = kv_alloc_zero(batch->key_count, sizeof *batch->needs_value);
    TAILQ_FOREACH(task, &batch->tasks, in_queue)
    {
        for (const struct redis_call *call = task->calls; call != NULL; call = call->next) {
            const uint32_t count = redis_call_needs_values(call) ? redis_key_count(call) : 0;
            for (uint32_t i = 0; i < count; i++) {
                const struct redis_entry *entry = redis_view_find(&batch->view, redis_key(call, i));
                batch->needs_value[entry - batch->view.entries] = true;
            }
        }
    }
}

void gate_round_begin(struct gate_batch *batch)
{
    const struct gate_task *task;
    batch->keys = kv_alloc(batch->weight * sizeof *batch->keys);
    TAILQ_FOREACH(task, &batch->tasks, in_queue)
    {
        gate_task_each_key(task, add_key, batch);
    }
    if (batch->key_count > GATE_ROUND_KEYS_MAX) {
        gate_batch_split(batch, TOO_MANY_KEYS);
    } else {
        find_needed_values(batch);
        send_read(batch);
    }
}
