/* SPDX-License-Identifier: Apache-2.0 */
/* task: see the header. */
#include "client/gate/redis/batch/task.h"

#include <string.h>

#include "client/gate/redis/batch/direct.h"
#include "multicast/base/hash_table.h"
#include "multicast/wire/packer.h"

struct gate_traced {
    UT_hash_handle hh;
    uint8_t entry[]; /* as in script_keys */
};

void gate_task_survey(struct gate_task *task)
{
    task->direct = task->watched == NULL;
    task->bytes = sizeof *task;
    for (const struct gate_watched *watched = task->watched; watched != NULL;
         watched = watched->next) {
        task->key_count++;
        task->bytes += sizeof *watched + watched->key.size;
    }
    for (const struct redis_call *call = task->calls; call != NULL; call = call->next) {
        const uint32_t keys = call->command == NULL ? 0 : redis_key_count(call);
        task->bytes += call->bytes;
        const bool script = call->command != NULL && call->command->way == REDIS_WAY_SCRIPT;
        if (keys > 0 || script) {
            const uint32_t steps = gate_direct_steps(call, /* ret */ NULL);
            task->key_count += keys;
            task->step_count += steps;
            task->direct = task->direct && steps > 0 && task->step_count <= KV_TXN_STEPS_MAX;
            task->publishes = task->publishes || call->command->keys == REDIS_KEYS_MESSAGES;
            task->writes = task->writes || redis_command_writes(call->command);
            task->adds = task->adds || redis_call_adds(call);
            task->browses = task->browses || call->command->way == REDIS_WAY_BROWSE;
            task->scripts = task->scripts || script;
        }
    }
    /* A bundle that has written cannot start over for a missing page. */
    task->direct = task->direct && !(task->browses && task->writes);
    task->is_brief = task->key_count == 1 && task->watched == NULL && task->calls != NULL &&
                     task->calls->next == NULL && redis_command_is_brief(task->calls->command);
}

static void free_trace(struct gate_trace *trace)
{
    struct gate_traced *traced = trace->traced;
    HASH_CLEAR(hh, trace->traced);
    while (traced != NULL) {
        struct gate_traced *next = traced->hh.next;
        kv_free(traced);
        traced = next;
    }
    kv_buffer_close(&trace->script_keys);
    kv_free(trace);
}

void gate_task_destroy(struct gate_task **task)
{
    if (*task == NULL) {
        return;
    }
    redis_call_destroy(&(*task)->calls);
    gate_watched_destroy(&(*task)->watched);
    kv_buffer_close(&(*task)->instead.bytes);
    kv_buffer_close(&(*task)->messages);
    if ((*task)->trace != NULL) {
        free_trace((*task)->trace);
    }
    kv_free(*task);
    *task = NULL;
}

void gate_task_each_key(const struct gate_task *task, void (*visit)(void *context, kv_slice key),
                        void *context)
{
    for (const struct gate_watched *watched = task->watched; watched != NULL;
         watched = watched->next) {
        visit(context, watched->key);
    }
    for (const struct redis_call *call = task->calls; call != NULL; call = call->next) {
        for (uint32_t i = 0; i < redis_key_count(call); i++) {
            visit(context, redis_key(call, i));
        }
    }
}

static void trace_key(struct gate_trace *trace, bool is_written, kv_slice key)
{
    struct kv_buffer *keys = &trace->script_keys;
    const size_t start = keys->size;
    struct gate_traced *traced = NULL;
    wire_pack_bool(keys, is_written);
    wire_pack_bytes(keys, key);
    const size_t size = keys->size - start;
    HASH_FIND(hh, trace->traced, keys->data + start, size, traced);
    if (traced != NULL) {
        keys->size = start;
        return;
    }
    traced = kv_alloc(sizeof *traced + size);
    memcpy(traced->entry, keys->data + start, size);
    HASH_ADD_KEYPTR(hh, trace->traced, traced->entry, size, traced);
    trace->traced_bytes += sizeof *traced + size;
}

void gate_task_trace(struct gate_task *task, const struct redis_call *call)
{
    if (task->trace == NULL || !(task->trace->remembers || redis_command_writes(call->command))) {
        return;
    }
    const struct kv_buffer *keys = &task->trace->script_keys;
    for (uint32_t i = 0; i < redis_key_count(call) && keys->size <= GATE_TRACE_BYTES_MAX; i++) {
        trace_key(task->trace, redis_command_writes(call->command), redis_key(call, i));
    }
}

void gate_task_forget(struct gate_task *task)
{
    kv_buffer_clear(&task->instead.bytes);
    kv_buffer_close(&task->messages);
    for (struct redis_call *call = task->calls; call != NULL; call = call->next) {
        kv_buffer_close(&call->reply.bytes);
    }
}

size_t gate_task_reply_bytes(const struct gate_task *task)
{
    size_t bytes = task->instead.bytes.size + task->messages.size;
    if (task->trace != NULL) {
        bytes += task->trace->script_keys.size + task->trace->traced_bytes;
    }
    for (const struct redis_call *call = task->calls; call != NULL; call = call->next) {
        bytes += call->reply.bytes.size;
    }
    return bytes;
}

void gate_reply_failure(struct redis_reply *reply, kv_status status, const kv_client *client,
                        bool wrote)
{
    const char *why = client == NULL ? kv_status_text(status) : kv_client_error(client);
    if (wrote && kv_status_in_doubt(status)) {
        redis_error(reply, "INDOUBT may have been executed, or may still be: %s", why);
    } else if (kv_status_in_doubt(status)) {
        /* The operation was a read, or a write that no client can see. */
        redis_error(reply, "TRYAGAIN not executed: %s",
                    status == KV_IN_DOUBT ? "no answer before the deadline" : why);
    } else if (status == KV_REFUSED && (client == NULL || kv_client_is_turned_away(client))) {
        redis_error(reply, GATE_NO_AUTH);
    } else if (status == KV_REFUSED) {
        redis_error(reply, "NOPERM %s", why);
    } else if (status == KV_TOO_LARGE || status == KV_INVALID) {
        redis_error(reply, "ERR %s: %s", kv_status_text(status), why);
    } else if (status == KV_NOT_A_NUMBER || status == KV_OVERFLOW) {
        redis_error(reply, "ERR %s; nothing was changed", kv_status_text(status));
    } else {
        redis_error(reply, "TRYAGAIN not executed: %s", status > 0 ? kv_status_text(status) : why);
    }
}
