/* SPDX-License-Identifier: Apache-2.0 */
/* script: EVAL as a part of a round. [gate.md, GT26]
 *
 * GT25 A script runs in a process of the user's pool, but each redis.call runs here, on the round's
 *      copy of the keys. So nothing is written before the script has ended, and it can be stopped
 *      and run again at any point. SCRIPT LOAD stores the source under `~S sha` (server/scripts.c).
 *      A gateway does not trust that name, and computes the SHA-1 of what it finds there.
 *
 * Tests. tests/gate/test_scripts.py, the simulator in tests/sim/gate/run.h */
#include <ctype.h>
#include <string.h>

#include "client/gate/redis/batch/batch.h"
#include "multicast/wire/packer.h"

/* A wrong guess can make a script loop. Scripts that really take longer lose this time once. */
#define GUESSED_RUN_S 0.5

static struct gate_batch *batch_of(struct script_run *run)
{
    return (struct gate_batch *)((uint8_t *)run - offsetof(struct gate_batch, script.run));
}

kv_slice gate_script_sha_at(const struct redis_call *call, uint32_t i,
                            char room[SCRIPT_SHA_BYTES + 1])
{
    const size_t size = call->words[i].size == SCRIPT_SHA_BYTES ? SCRIPT_SHA_BYTES : 0;
    for (size_t at = 0; at < size; at++) {
        room[at] = (char)tolower(call->words[i].data[at]);
    }
    return kv_slice_of(room, size);
}

void gate_script_stop(struct gate_batch *batch)
{
    script_run_stop(&batch->script.run);
    redis_call_destroy(&batch->script.asked);
}

void gate_script_hurry(struct gate_batch *batch)
{
    if (!batch->script.was_hurried) {
        script_run_hurry(&batch->script.run, GUESSED_RUN_S);
    }
}

void gate_script_forget(struct gate_batch *batch)
{
    redis_call_destroy(&batch->script.writes);
}

/* A reply that is lost may hold what the script has popped, so nothing may be committed. */
static void fail_too_large(struct gate_batch *batch)
{
    batch->view.pager.error = REDIS_REPLY_TOO_LARGE;
    gate_round_conclude(batch);
}

/* ---- redis.call ---- */

/* Give the strings that a write has set their own bytes. False: it has written a collection, whose
 * items still borrow its words. */
static bool detach_words(struct redis_view *view, const struct redis_call *call)
{
    for (uint32_t i = 0; i < redis_key_count(call); i++) {
        if (redis_view_find(view, redis_key(call, i))->value.items != NULL) {
            return false;
        }
    }
    for (uint32_t i = 0; i < redis_key_count(call); i++) {
        struct redis_entry *entry = redis_view_find(view, redis_key(call, i));
        if (entry->changed && entry->value.kind == REDIS_STRING) {
            (void)redis_value_grow(&entry->value, 0);
            redis_view_count(view, entry);
        }
    }
    return true;
}

static void send_answer(struct gate_batch *batch, kv_slice reply)
{
    gate_batch_await(batch, GATE_PHASE_SCRIPT);
    script_run_answer(&batch->script.run, reply);
}

void gate_script_answer(struct gate_batch *batch)
{
    struct gate_script *script = &batch->script;
    struct redis_call *call = script->asked;
    if (redis_reply_is_too_large(&call->reply)) {
        kv_buffer_clear(&call->reply.bytes);
        redis_error(&call->reply, REDIS_REPLY_TOO_LARGE);
    }
    send_answer(batch, kv_buffer_slice(&call->reply.bytes));
    if (call->view == NULL || !redis_command_writes(call->command) ||
        detach_words(&batch->view, call)) {
        redis_call_destroy(&script->asked);
        return;
    }
    kv_buffer_close(&call->reply.bytes);
    batch->view.pager.bytes += call->bytes;
    call->next = script->writes;
    script->writes = call;
    script->asked = NULL;
}

void gate_script_go_on(struct gate_batch *batch)
{
    const struct gate_queue_options *options = &batch->queue->options;
    struct redis_call *call = batch->script.asked;
    batch->script.adds = batch->script.adds || redis_call_adds(call);
    gate_task_trace(batch->task, call);
    gate_trail_note(batch, call);
    if (!redis_call_run(call, &batch->view)) {
        gate_round_conclude(batch);
        return;
    }
    if (redis_command_writes(call->command) && redis_reply_is_too_large(&call->reply)) {
        fail_too_large(batch);
        return;
    }
    if (call->command->keys == REDIS_KEYS_MESSAGES) {
        redis_integer(&call->reply, options->count_subscribers(options->context, call));
    }
    gate_script_answer(batch);
}

/* Commands without keys that change nothing, and need no other thread. */
static bool is_harmless(const struct redis_call *call)
{
    return redis_word_is(call, 0, "ping") || redis_word_is(call, 0, "echo") ||
           redis_word_is(call, 0, "time") || redis_word_is(call, 0, "info");
}

static bool lists_keys(const struct redis_call *call)
{
    return redis_word_is(call, 0, "keys") || redis_word_is(call, 0, "scan");
}

/* Return true if a script's call has to run on the view. Otherwise it has its reply. */
static bool admit(struct gate_batch *batch, struct redis_call *call, uint16_t flags)
{
    const struct gate_queue_options *options = &batch->queue->options;
    const struct redis_command *command = options->find_command(options->context, call->words[0]);
    call->command = command;
    call->context = batch->task->owner;
    if (command == NULL) {
        redis_error(&call->reply, "ERR Unknown Redis command called from script");
        return false;
    }
    if (!redis_call_has_arity(call)) {
        redis_error(&call->reply, "ERR Wrong number of args calling Redis command from script");
        return false;
    }
    if (is_harmless(call)) {
        command->run(call);
        return false;
    }
    if (redis_word_is(call, 0, "select")) {
        uint32_t database;
        if (redis_database_at(call, 1, &database)) {
            batch->script.database = database;
            redis_status(&call->reply, "OK");
        }
        return false;
    }
    const bool always_blocks = command->way == REDIS_WAY_POP && command->keys != REDIS_KEYS_STREAMS;
    if ((command->keys == REDIS_KEYS_NONE && !lists_keys(call)) ||
        command->way == REDIS_WAY_SCRIPT || always_blocks || redis_word_is(call, 0, "watch")) {
        redis_error(&call->reply, "ERR This Redis command is not allowed from script");
        return false;
    }
    if (redis_command_writes(command) &&
        ((flags & SCRIPT_READ_ONLY) != 0 ||
         (batch->call->command->variant & GATE_SCRIPT_READS) != 0)) {
        redis_error(&call->reply, "ERR Write commands are not allowed from read-only scripts.");
        return false;
    }
    if (command->keys == REDIS_KEYS_MESSAGES &&
        options->take_message(batch->task, batch->call, call)) {
        return false;
    }
    return redis_call_bind(call, batch->script.database);
}

static void on_call(struct gate_batch *batch, uint16_t flags, kv_slice request)
{
    struct redis_reader reader = {0};
    struct redis_call *call =
        redis_read(&reader, &request) == REDIS_READ_REQUEST ? redis_call_new(&reader) : NULL;
    redis_reader_close(&reader);
    if (call == NULL) {
        send_answer(batch, kv_slice_of_text("-ERR the limits are 1 MiB per argument, and 4 MiB per "
                                            "command\r\n"));
        return;
    }
    call->reply.resp3 = (flags & SCRIPT_RESP3) != 0;
    batch->script.asked = call;
    if (!admit(batch, call, flags)) {
        gate_script_answer(batch);
    } else if (!gate_round_keeps_room(batch)) {
        return;
    } else if (lists_keys(call)) {
        gate_listing_run(batch);
    } else if (!gate_round_discover(batch, call)) {
        gate_script_go_on(batch);
    }
}

/* ---- A script ---- */

static kv_slice source_of(const struct redis_call *call)
{
    return call->words[(call->command->variant & GATE_SCRIPT_LOADS) != 0 ? 2 : 1];
}

static void on_frame(struct script_run *run, struct script_frame frame, kv_slice payload)
{
    struct gate_batch *batch = batch_of(run);
    struct redis_call *call = batch->call;
    gate_batch_continue(batch, GATE_PHASE_SCRIPT);
    if (frame.kind == SCRIPT_CALL) {
        on_call(batch, frame.flags, payload);
        return;
    }
    if ((frame.flags & SCRIPT_COMPILED) != 0 &&
        (call->command->variant & GATE_SCRIPT_BY_SHA) == 0) {
        (void)redis_cache_add(batch->queue->options.scripts,
                              kv_slice_of(batch->script.sha, SCRIPT_SHA_BYTES), source_of(call),
                              /* pins */ NULL);
    }
    if ((frame.flags & SCRIPT_TOO_LARGE) != 0) {
        fail_too_large(batch);
        return;
    }
    kv_buffer_append(&call->reply.bytes, payload.data, payload.size);
    gate_round_go_on(batch);
}

/* The other tasks of the round start over without this one. A script that has seen keys of
 * different moments may have looped for that reason, so it gets one more try, in which they are
 * read together. */
static void on_failure(struct script_run *run, const char *error)
{
    struct gate_batch *batch = batch_of(run);
    gate_batch_continue(batch, GATE_PHASE_SCRIPT);
    if (batch->queue->client == NULL) {
        gate_batch_fail(batch, KV_CLOSED, /* wrote */ false);
        return;
    }
    if (run->cut_short) {
        batch->script.was_hurried = true;
        gate_round_retry_guessed(batch);
        return;
    }
    if (gate_round_has_guesses(batch)) {
        batch->misses = GATE_MISSES_MAX; /* The last try must not depend on a guess. */
        batch->priority.shuns_guesses = true;
    }
    const bool gets_another_try = batch->scattered && !batch->task->has_failed;
    batch->task->failure = gets_another_try ? NULL : error;
    batch->task->has_failed = true;
    gate_round_retry(batch, KV_MISMATCH);
}

static bool read_key_count(struct redis_call *call, int64_t *ret)
{
    if (!redis_integer_at(call, 2, ret)) {
        return false;
    }
    if (*ret > call->count - 3) {
        redis_error(&call->reply, "ERR Number of keys can't be greater than number of args");
        return false;
    }
    if (*ret < 0) {
        redis_error(&call->reply, "ERR Number of keys can't be negative");
        return false;
    }
    return true;
}

bool gate_script_start(struct gate_batch *batch)
{
    struct gate_queue *queue = batch->queue;
    struct gate_script *script = &batch->script;
    struct redis_call *call = batch->call;
    const bool loads = (call->command->variant & GATE_SCRIPT_LOADS) != 0;
    struct kv_buffer payload = {0};
    kv_slice source = source_of(call);
    int64_t key_count = 0;
    if (!loads && !read_key_count(call, &key_count)) {
        return false;
    }
    if (queue->client == NULL) {
        batch->view.pager.error = "TRYAGAIN not executed: the gateway's client was closed";
        return false;
    }
    if ((call->command->variant & GATE_SCRIPT_BY_SHA) == 0) {
        script_sha(source, script->sha);
    } else if (!redis_cache_find(queue->options.scripts, gate_script_sha_at(call, 1, script->sha),
                                 /* pins */ NULL, &source)) {
        redis_error(&call->reply, "NOSCRIPT No matching script. Please use EVAL.");
        return false;
    }
    wire_pack_bytes(&payload, kv_slice_of(script->sha, SCRIPT_SHA_BYTES));
    wire_pack_bytes(&payload, source);
    wire_pack_uint(&payload, (uint64_t)key_count);
    for (uint32_t i = 3; i < call->count; i++) {
        wire_pack_bytes(&payload, call->words[i]);
    }
    script->database = call->database;
    script->run.on_frame = on_frame;
    script->run.on_failure = on_failure;
    gate_batch_await(batch, GATE_PHASE_SCRIPT);
    script_run_start(queue->pool, &script->run,
                     (call->reply.resp3 ? SCRIPT_RESP3 : 0) | (loads ? SCRIPT_ONLY_COMPILE : 0),
                     kv_buffer_slice(&payload));
    kv_buffer_close(&payload);
    if (gate_round_has_guesses(batch)) {
        gate_script_hurry(batch);
    }
    return true;
}
