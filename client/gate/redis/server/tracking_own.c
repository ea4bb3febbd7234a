/* SPDX-License-Identifier: Apache-2.0 */
/* tracking_own: what a connection's own commands mean for its cache. Its reads enter the table of
 * read keys, and its writes are invalidated with their replies. [gate.md, GT77] */
#include "client/gate/redis/server/server_internal.h"
#include "client/gate/redis/server/tracker.h"
#include "multicast/base/assert.h"
#include "multicast/wire/packer.h"

/* The table of read keys has room for about 200,000 short ones, unless memory is limited. */
#define READ_KEYS_BYTES_MAX ((size_t)32 * 1024 * 1024)

static bool is_caching(const struct redis_call *call)
{
    return call->command != NULL && call->count == 3 && redis_word_is(call, 0, "client") &&
           redis_word_is(call, 1, "caching");
}

static bool fits_mode(const struct server_tracker *tracker, const struct redis_call *caching)
{
    return (tracker->mode == TRACKER_OPTIN && redis_word_is(caching, 2, "yes")) ||
           (tracker->mode == TRACKER_OPTOUT && redis_word_is(caching, 2, "no"));
}

void server_tracking_answer_caching(struct redis_call *call)
{
    const struct server_tracker *tracker = ((struct server_connection *)call->context)->tracker;
    if (tracker == NULL) {
        redis_error(&call->reply, "ERR CLIENT CACHING can be called only when the client is in "
                                  "tracking mode with OPTIN or OPTOUT mode enabled");
    } else if (fits_mode(tracker, call)) {
        redis_status(&call->reply, "OK");
    } else if (redis_word_is(call, 2, "yes")) {
        redis_error(&call->reply,
                    "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
    } else if (redis_word_is(call, 2, "no")) {
        redis_error(&call->reply,
                    "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
    } else {
        redis_error(&call->reply, REDIS_SYNTAX);
    }
}

/* Within a transaction, YES covers all its reads and NO none: tracking too much is harmless. */
static bool remembers(const struct server_tracker *tracker, const struct gate_task *task)
{
    if (tracker->mode != TRACKER_OPTIN) {
        return tracker->mode != TRACKER_BROADCAST && !tracker->has_exception;
    }
    bool is_wanted = tracker->has_exception;
    for (const struct redis_call *call = task->calls; call != NULL; call = call->next) {
        is_wanted = is_wanted || (is_caching(call) && fits_mode(tracker, call));
    }
    return is_wanted;
}

/* CLIENT CACHING precedes each read of some libraries. It runs at once, because a command that
 * waits for its turn would stall their pipelines. As in Redis, its effect lasts through other
 * CLIENT commands, and to the end of a transaction. */
void server_tracking_on_request(struct server_connection *connection, struct gate_task *task)
{
    struct server_tracker *tracker = connection->tracker;
    struct redis_call *single = task->transaction ? NULL : task->calls;
    if (single != NULL && is_caching(single)) {
        tracker->has_exception = tracker->has_exception || fits_mode(tracker, single);
        server_tracking_answer_caching(single);
        single->command = NULL;
        return;
    }
    if (connection->in_multi || (single != NULL && redis_word_is(single, 0, "client"))) {
        return;
    }
    task->trace = kv_alloc(sizeof *task->trace);
    *task->trace = (struct gate_trace){.changes_seen = connection->server->read_keys.change_count,
                                       .remembers = remembers(tracker, task)};
    tracker->has_exception = false;
}

static bool tell_of_eviction(struct read_keys_reader *reader, kv_slice key, void *context)
{
    (void)context;
    tracker_invalidate(tracker_of(reader), key);
    return true;
}

static void on_read(struct server_tracker *tracker, const struct gate_trace *trace, kv_slice stored)
{
    struct server *server = tracker->connection->server;
    struct read_keys *table = &server->read_keys;
    const kv_slice key = redis_user_key(stored);
    if (!trace->remembers || !tracker_may_read(tracker, stored)) {
        return;
    }
    if (read_keys_may_have_changed(table, key, trace->changes_seen)) {
        tracker_invalidate(tracker, key);
        return;
    }
    read_keys_add(table, &tracker->reader, key);
    while (table->bytes > gate_scaled(server->gate, READ_KEYS_BYTES_MAX)) {
        gate_log_limit(&server->eviction_logged_us,
                       "CLIENT TRACKING has no room for more keys, so the oldest are invalidated; "
                       "let clients cache fewer keys, or use BCAST");
        read_keys_tell(table, read_keys_oldest(table), tell_of_eviction, NULL);
    }
}

static void on_write(struct server_tracker *tracker, kv_slice stored, struct invalidation *own)
{
    const kv_slice key = redis_user_key(stored);
    if (tracker->mode == TRACKER_BROADCAST) {
        if (!tracker_has_prefix_of(tracker, key) || !tracker_may_read(tracker, stored)) {
            return;
        }
    } else if (!read_keys_remove(&tracker->connection->server->read_keys, &tracker->reader, key) &&
               invalidation_is_empty(&tracker->next) && invalidation_is_empty(&tracker->later)) {
        return; /* A key that has left the table stays cached while its invalidation waits. */
    }
    redis_bulk(&own->keys, key);
    own->count++;
}

static void follow_call(struct server_tracker *tracker, const struct gate_trace *trace,
                        const struct redis_call *call, struct invalidation *own)
{
    if (call->command == NULL || call->command->way == REDIS_WAY_SCRIPT ||
        call->command->keys == REDIS_KEYS_MESSAGES || redis_word_is(call, 0, "watch")) {
        return;
    }
    if (call->command->way == REDIS_WAY_JOB &&
        (redis_word_is(call, 0, "flushall") || redis_word_is(call, 0, "flushdb"))) {
        own->of_all = true;
    }
    const bool is_wide_deletion =
        call->command->way == REDIS_WAY_JOB &&
        (redis_word_is(call, 0, "del") || redis_word_is(call, 0, "unlink"));
    for (uint32_t i = 0; i < redis_key_count(call); i++) {
        if (redis_command_writes(call->command) || is_wide_deletion) {
            on_write(tracker, redis_key(call, i), own);
        } else {
            on_read(tracker, trace, redis_key(call, i));
        }
    }
}

static void follow_scripts(struct server_tracker *tracker, const struct gate_trace *trace,
                           struct invalidation *own)
{
    struct wire_reader reader = wire_reader_of(kv_buffer_slice(&trace->script_keys));
    /* With BCAST, the feed brings the keys that the trace lacks. */
    if (trace->script_keys.size > GATE_TRACE_BYTES_MAX && tracker->mode != TRACKER_BROADCAST) {
        own->of_all = true;
        return;
    }
    while (wire_reader_rest(&reader) > 0) {
        const bool is_written = wire_read_bool(&reader);
        const kv_slice stored = wire_read_bytes(&reader, KV_KEY_BYTES_MAX);
        KV_ASSERT(reader.status == STATUS_OK);
        if (is_written) {
            on_write(tracker, stored, own);
        } else {
            on_read(tracker, trace, stored);
        }
    }
}

/* The feed brings a write only after its reply, and the client might read its cache in between.
 * A write that has failed counts too, because it may be in doubt. */
void server_tracking_on_reply(struct server_connection *connection, const struct gate_task *task)
{
    struct server_tracker *tracker = connection->tracker;
    struct invalidation own = {0};
    if (task->trace == NULL) {
        return;
    }
    for (const struct redis_call *call = task->calls; call != NULL; call = call->next) {
        follow_call(tracker, task->trace, call, &own);
    }
    follow_scripts(tracker, task->trace, &own);
    if (!invalidation_is_empty(&own)) {
        tracker_send_own(tracker, &own);
    }
}
