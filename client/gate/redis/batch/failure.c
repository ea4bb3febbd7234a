/* SPDX-License-Identifier: Apache-2.0 */
/* failure: ends a batch that cannot run as it is. Its tasks either wait again, or get an error that
 * names the cause. */
#include "client/gate/access/budget.h"
#include "client/gate/redis/batch/batch.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/request/request_lock.h"
#include "multicast/base/assert.h"

void gate_batch_compute(struct gate_batch *batch)
{
    gate_batch_put_back(batch, /* computes */ true);
}

void gate_batch_log_too_large(const struct gate_batch *batch)
{
    if (batch->task_count == 1 && batch->writes) {
        gate_log_limit(batch->queue->options.keys_logged_us,
                       "a Redis write, script or EXEC was refused for too many keys or bytes; if "
                       "it was to empty a cache, the items are still there; use smaller batches");
    }
}

void gate_batch_split(struct gate_batch *batch, const char *error)
{
    if (batch->task_count > 1) {
        gate_batch_put_back(batch, /* computes */ false);
        return;
    }
    gate_task_forget(TAILQ_FIRST(&batch->tasks));
    redis_error(&TAILQ_FIRST(&batch->tasks)->instead, "%s", error);
    gate_batch_finish(batch);
}

bool gate_write_fails_at_lock(void)
{
    return request_policy_of(REQUEST_REDIS).write != REQUEST_QUEUES;
}

struct explanation {
    struct gate_batch *batch;
    struct kv_buffer keys; /* an array of kv_bytes */
    kv_op op;
    struct request_reason reason;
    struct request_search search;
};

static void list_key(void *keys, kv_slice key)
{
    const kv_bytes bytes = gate_bytes(key);
    kv_buffer_append(keys, &bytes, sizeof bytes);
}

static void on_explained(void *context)
{
    struct explanation *explanation = context;
    struct gate_batch *batch = explanation->batch;
    const struct request_reason *reason = &explanation->reason;
    struct gate_task *task;
    gate_batch_continue(batch, GATE_PHASE_EXPLAINING);
    TAILQ_FOREACH(task, &batch->tasks, in_queue)
    {
        if (reason->held[0] != '\0' || reason->reserved[0] != '\0') {
            gate_task_forget(task);
            redis_error(&task->instead, "TRYAGAIN not executed: %s%s",
                        reason->held[0] != '\0' ? reason->held : "no answer", reason->reserved);
        }
    }
    kv_buffer_close(&explanation->keys);
    kv_free(explanation);
    gate_batch_finish(batch);
}

/* The tasks have their errors, which a lock on one of their keys replaces. */
static void finish_explained(struct gate_batch *batch)
{
    struct explanation *explanation = kv_alloc_zero(1, sizeof *explanation);
    const struct gate_task *task;
    gate_script_stop(batch);
    TAILQ_FOREACH(task, &batch->tasks, in_queue)
    {
        gate_task_each_key(task, list_key, &explanation->keys);
    }
    for (uint32_t i = 0; i < batch->key_count; i++) {
        if (batch->keys[i].copy != NULL) { /* a script has found it */
            list_key(&explanation->keys, batch->keys[i].key);
        }
    }
    explanation->batch = batch;
    explanation->op = (kv_op){.code = batch->writes ? KV_OP_MPUT : KV_OP_MGET,
                              .keys = (const kv_bytes *)explanation->keys.data,
                              .count = (uint32_t)(explanation->keys.size / sizeof(kv_bytes))};
    explanation->search = (struct request_search){&explanation->op, &explanation->reason,
                                                  on_explained, .context = explanation};
    gate_batch_await(batch, GATE_PHASE_EXPLAINING);
    request_search_submit(&explanation->search, batch->queue->client);
}

void gate_batch_fail(struct gate_batch *batch, kv_status status, bool wrote)
{
    const kv_client *client = batch->queue->client;
    struct gate_task *task;
    const bool is_mixed = status == KV_NO_SPACE && gate_batch_adds(batch) && batch->spares;
    if (batch->task_count > 1 &&
        (status == KV_TOO_LARGE || status == KV_REFUSED || status == KV_BUSY || is_mixed)) {
        TAILQ_FOREACH(task, &batch->tasks, in_queue)
        {
            task->met_stuck = status == KV_BUSY;
        }
        gate_batch_put_back(batch, /* computes */ false);
        return;
    }
    if (status == KV_TOO_LARGE) {
        gate_batch_log_too_large(batch);
    }
    TAILQ_FOREACH(task, &batch->tasks, in_queue)
    {
        /* A blocking pop that found nothing has no part in the write of its batch. */
        const bool unserved = task->waiter != NULL && task->calls->unserved;
        task->lacked_space = status == KV_NO_SPACE && !unserved;
        gate_task_forget(task);
        gate_reply_failure(&task->instead, status, client, wrote && task->writes && !unserved);
    }
    if (client != NULL && !wrote && (status == KV_UNAVAILABLE || status == KV_IN_DOUBT) &&
        !kv_is_overload(status, kv_client_error(client))) {
        finish_explained(batch); /* only reads and locks wait for a lock (GT19) */
    } else {
        gate_batch_finish(batch);
    }
}
