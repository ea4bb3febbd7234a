/* SPDX-License-Identifier: Apache-2.0 */
/* procedures: KV.CALL tag procedure [argument [WAIT ms] [BORROW key | BORROWREAD key] ...
 * [KEYS name ...]], and the read-only KV.CALL_RO. A call holds up its connection as a job does, but
 * takes no thread: calls that wait must not lock out the calls that would wake them. A waiting call
 * is withdrawn when its connection ends [calls.md, Q14]. */
#include "client/gate/access/caller.h"
#include "client/gate/access/request_class.h"
#include "client/gate/redis/server/server_internal.h"
#include "partition/command/borrowing.h"

/* Waiting calls of one account. Its client has room for so many operations beside its batches. */
#define WAITING_MAX 200

/* An account has at most this many other calls in flight in one class. Further ones are held,
 * so that a failed partition cannot fill the client. A connection has one call at a time, which
 * bounds those. */
#define RUNNING_MAX 200

enum { TAG = 1, PROCEDURE, ARGUMENT, OPTIONS };

static struct server_tenant *tenant_of(const struct gate_task *task)
{
    return ((const struct server_connection *)task->owner)->tenant;
}

static uint32_t *count_of(const struct gate_task *task)
{
    struct server_tenant *tenant = tenant_of(task);
    return redis_word_is(task->calls, OPTIONS, "wait")
               ? &tenant->waiting_calls
               : &tenant->call_counts[gate_class_of(task->partitions)];
}

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct gate_task *task = context;
    struct redis_reply *reply = &task->calls->reply;
    const kv_bytes text = kv_result_value(result, 0);
    (*count_of(task))--;
    ((struct server_connection *)task->owner)->waiting_call = NULL;
    if (status == KV_OK) {
        redis_bulk(reply, gate_slice(text));
    } else if (status == KV_TIMED_OUT) {
        redis_null(reply); /* as BLPOP */
    } else if (status == KV_DECLINED || status == KV_PROCEDURE_ERROR) {
        redis_error(reply, "%s %.*s", kv_status_name(status), (int)text.size,
                    text.size == 0 ? "" : (const char *)text.data);
    } else if (status == KV_UNSUPPORTED && result == NULL) { /* The cluster is too old. */
        redis_error(reply, "ERR %s", kv_client_error(tenant_of(task)->link.client));
    } else if (status == KV_LOCKED || status == KV_CONFLICT) { /* The usual texts do not fit. */
        redis_error(reply, "TRYAGAIN not executed: %s",
                    kv_client_error(tenant_of(task)->link.client));
    } else if (status == KV_FAILED && text.size > 0) {
        redis_error(reply, "ERR %s: %.*s", kv_status_text(status), (int)text.size,
                    (const char *)text.data);
    } else if (status == KV_UNSUPPORTED || status == KV_FAILED) {
        redis_error(reply, "ERR %s", kv_status_text(status));
    } else {
        gate_reply_failure(reply, status,
                           status == KV_BUSY || status == KV_CLOSED ? NULL
                                                                    : tenant_of(task)->link.client,
                           /* wrote */ true);
    }
    server_session_on_done(task);
}

static bool read_options(struct redis_call *call, kv_op *op, kv_bytes names[KV_BATCH_KEYS_MAX],
                         kv_step borrowed[WIRE_BORROWED_MAX])
{
    uint32_t at = OPTIONS;
    if (redis_word_is(call, at, "wait") && at + 1 < call->count) {
        if (!redis_integer_at(call, at + 1, &op->number)) {
            return false;
        }
        at += 2;
    }
    for (; at + 1 < call->count; at += 2) {
        const bool writes = redis_word_is(call, at, "borrow");
        if (!writes && !redis_word_is(call, at, "borrowread")) {
            break;
        }
        if (op->step_count == WIRE_BORROWED_MAX) {
            redis_error(&call->reply, "ERR a call can borrow at most %d keys", WIRE_BORROWED_MAX);
            return false;
        }
        borrowed[op->step_count++] = (kv_step){writes ? KV_STEP_BORROW : KV_STEP_BORROW_READ,
                                               .key = gate_bytes(call->words[at + 1])};
    }
    if (redis_word_is(call, at, "keys")) {
        for (at++; at < call->count && op->count < KV_BATCH_KEYS_MAX; at++) {
            names[op->count++] = gate_bytes(call->words[at]);
        }
    }
    if (at < call->count) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return false;
    }
    return true;
}

/* The call's context is its task. */
static void run_call(struct redis_call *call)
{
    struct gate_task *task = call->context;
    struct server_tenant *tenant = tenant_of(task);
    kv_bytes names[KV_BATCH_KEYS_MAX];
    kv_step borrowed[WIRE_BORROWED_MAX];
    kv_op op = {.code = KV_OP_CALL,
                .steps = borrowed,
                .key = gate_bytes(call->words[TAG]),
                .expect = gate_bytes(call->words[PROCEDURE]),
                .value = call->count > ARGUMENT ? gate_bytes(call->words[ARGUMENT]) : (kv_bytes){0},
                .keys = names,
                .read_only = redis_word_is(call, 0, "kv.call_ro")};
    call->context = task->owner;
    if (!read_options(call, &op, names, borrowed)) {
        server_session_on_done(task);
    } else if (gate_is_waiting_call(&op) && server_connection_is_deserted(task->owner)) {
        redis_error(&call->reply, "ERR " GATE_CALLER_GONE_TEXT);
        server_session_on_done(task);
    } else if (server_tenant_connect(tenant, task)) {
        task->partitions = gate_partition_set(tenant->link.client, op.key);
        for (uint32_t i = 0; i < op.step_count; i++) {
            task->partitions |= gate_partition_set(tenant->link.client, borrowed[i].key);
        }
        if (!redis_word_is(call, OPTIONS, "wait") && *count_of(task) >= RUNNING_MAX) {
            task->deadline_us = kv_now_us() + 1000 * tenant->server->gate->timeout_ms;
            TAILQ_INSERT_TAIL(&tenant->held_calls, task, in_queue);
            return;
        }
        (*count_of(task))++;
        ((struct server_connection *)task->owner)->waiting_call =
            gate_is_waiting_call(&op) ? task : NULL;
        const kv_status status = tenant->waiting_calls > WAITING_MAX
                                     ? KV_BUSY
                                     : kv_submit(tenant->link.client, &op, on_done, task);
        if (status != KV_OK) {
            on_done(task, status, NULL);
        }
    }
}

void server_procedures_check(struct server_connection *connection)
{
    struct gate_task *task = connection->waiting_call;
    if (task != NULL && server_connection_is_deserted(connection)) {
        connection->waiting_call = NULL;
        (void)kv_cancel(tenant_of(task)->link.client, on_done, task);
    }
}

void server_procedures_iterate(struct server_tenant *tenant)
{
    struct gate_task *next = TAILQ_FIRST(&tenant->held_calls);
    const uint64_t now_us = next == NULL ? 0 : kv_now_us();
    while (next != NULL) {
        struct gate_task *task = next;
        next = TAILQ_NEXT(task, in_queue);
        if (now_us >= task->deadline_us) {
            TAILQ_REMOVE(&tenant->held_calls, task, in_queue);
            redis_error(&task->instead, GATE_TIMED_OUT);
            server_session_on_done(task);
        } else if (*count_of(task) < RUNNING_MAX) {
            TAILQ_REMOVE(&tenant->held_calls, task, in_queue);
            task->calls->context = task;
            run_call(task->calls);
        }
    }
}

bool server_is_procedure_command(const struct redis_command *command)
{
    return command != NULL && command->run == run_call;
}

const struct redis_command server_procedure_commands[] = {
    {"kv.call", -ARGUMENT, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_call, 0},
    {"kv.call_ro", -ARGUMENT, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_call, 0},
    {0},
};
