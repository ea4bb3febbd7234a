/* SPDX-License-Identifier: Apache-2.0 */
/* closing: see the header. */
#include "client/gate/redis/server/closing.h"

#include <string.h>

#include "client/gate/access/address.h"
#include "client/gate/redis/server/server_internal.h"

/* The pause between two searches for idle connections. */
#define SEARCH_PAUSE_S 1

/* ---- CLIENT KILL ---- */

/* A connection must match each field that is not zero. A text is the index of a word. */
struct filter {
    int64_t id, age_s_min;
    uint32_t peer_at, local_at, user_at, type_at;
    bool includes_caller;
};

static bool read_positive(struct redis_call *call, uint32_t i, const char *name, int64_t *ret)
{
    if (!redis_integer_parse(call->words[i], ret) || *ret < 1) {
        redis_error(&call->reply, "ERR %s should be greater than 0", name);
        return false;
    }
    return true;
}

static bool is_type(const struct redis_call *call, uint32_t i)
{
    static const char *const types[] = {"normal",  "pubsub",  "master",
                                        "primary", "replica", "slave"};
    for (size_t type = 0; type < sizeof types / sizeof *types; type++) {
        if (redis_word_is(call, i, types[type])) {
            return true;
        }
    }
    return false;
}

/* Read word i and its value. False: the call has its error. */
static bool read_condition(struct redis_call *call, uint32_t i, struct filter *filter)
{
    if (redis_word_is(call, i, "id")) {
        return read_positive(call, i + 1, "client-id", &filter->id);
    }
    if (redis_word_is(call, i, "maxage")) {
        return read_positive(call, i + 1, "maxage", &filter->age_s_min);
    }
    if (redis_word_is(call, i, "addr")) {
        filter->peer_at = i + 1;
    } else if (redis_word_is(call, i, "laddr")) {
        filter->local_at = i + 1;
    } else if (redis_word_is(call, i, "user")) {
        filter->user_at = i + 1;
    } else if (redis_word_is(call, i, "type") && is_type(call, i + 1)) {
        filter->type_at = i + 1;
    } else if (redis_word_is(call, i, "type")) {
        redis_error(&call->reply, "ERR Unknown client type '%.128s'", redis_word(call, i + 1));
        return false;
    } else if (redis_word_is(call, i, "skipme") &&
               (redis_word_is(call, i + 1, "yes") || redis_word_is(call, i + 1, "no"))) {
        filter->includes_caller = redis_word_is(call, i + 1, "no");
    } else {
        redis_error(&call->reply, REDIS_SYNTAX);
        return false;
    }
    return true;
}

static bool read_filter(struct redis_call *call, struct filter *ret)
{
    *ret = (struct filter){0};
    if (call->count == 3) {
        *ret = (struct filter){.peer_at = 2, .includes_caller = true};
        return true;
    }
    if (call->count % 2 != 0) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return false;
    }
    for (uint32_t i = 2; i < call->count; i += 2) {
        if (!read_condition(call, i, ret)) {
            return false;
        }
    }
    return true;
}

static bool has_address(const struct server_connection *connection, bool peer, kv_slice wanted)
{
    char address[GATE_ADDRESS_BYTES];
    gate_address_of(connection->stream.socket, peer, address);
    return kv_slice_equal(kv_slice_of_text(address), wanted);
}

static bool matches(const struct redis_call *call, const struct filter *filter,
                    const struct server_connection *connection)
{
    const char *type = connection->subscription_count > 0 ? "pubsub" : "normal";
    const kv_slice user = kv_slice_of_text(server_user_of(connection));
    const ev_tstamp age_s = ev_now(connection->server->loop) - connection->opened_at;
    return connection->stream.socket >= 0 &&
           (filter->includes_caller || connection != call->context) &&
           (filter->id == 0 || filter->id == connection->id) &&
           (filter->age_s_min == 0 || age_s >= (ev_tstamp)filter->age_s_min) &&
           (filter->type_at == 0 || redis_word_is(call, filter->type_at, type)) &&
           (filter->user_at == 0 || kv_slice_equal(user, call->words[filter->user_at])) &&
           (filter->peer_at == 0 ||
            has_address(connection, /* peer */ true, call->words[filter->peer_at])) &&
           (filter->local_at == 0 ||
            has_address(connection, /* peer */ false, call->words[filter->local_at]));
}

void server_closing_kill(struct redis_call *call)
{
    struct server_connection *own = call->context, *other;
    struct filter filter;
    int64_t count = 0;
    if (!read_filter(call, &filter) || !server_admit_admin(call, "CLIENT KILL")) {
        return;
    }
    LIST_FOREACH(other, &own->server->connections, in_server)
    {
        if (!matches(call, &filter, other)) {
            continue;
        }
        count++;
        if (other == own) {
            server_session_end_input(own); /* The caller still gets the reply. */
        } else {
            server_connection_drop(other);
        }
    }
    if (call->count > 3) {
        redis_integer(&call->reply, count);
    } else if (count > 0) {
        redis_status(&call->reply, "OK");
    } else {
        redis_error(&call->reply, "ERR No such client");
    }
}

/* The user may have connected since the command was read. */
static void finish_look_up(struct server_job *job)
{
    server_closing_kill(job->task->calls);
}

/* A job. Only the cluster can say that the name is wrong. */
static void run_look_up(struct redis_call *call)
{
    struct server_job *job = call->context;
    struct filter filter;
    (void)read_filter(call, &filter);
    if (gate_account_find_user(job->account, call->words[filter.user_at]) == KV_NOT_FOUND) {
        redis_error(&call->reply, "ERR No such user '%.128s'", redis_word(call, filter.user_at));
    } else {
        job->finish = finish_look_up;
    }
}

void server_closing_maybe_look_up(struct redis_call *call)
{
    static const struct redis_command look_up = {"client",      -2,          REDIS_KEYS_NONE,
                                                 REDIS_WAY_JOB, run_look_up, 0};
    const struct server_connection *own = call->context, *other;
    struct filter filter;
    if (call->count <= 3 || !redis_word_is(call, 0, "client") || !redis_word_is(call, 1, "kill")) {
        return;
    }
    if (!read_filter(call, &filter) || !server_admit_admin(call, "CLIENT KILL")) {
        call->command = NULL;
        return;
    }
    if (filter.user_at == 0 ||
        kv_slice_equal(call->words[filter.user_at], kv_slice_of_text("default"))) {
        return;
    }
    const struct filter of_user = {.user_at = filter.user_at, .includes_caller = true};
    LIST_FOREACH(other, &own->server->connections, in_server)
    {
        if (matches(call, &of_user, other)) {
            return;
        }
    }
    call->command = &look_up;
}

/* ---- The idle timeout ---- */

/* A blocked command is a task. Unsent replies have a limit of their own. */
static bool is_waiting(const struct server_connection *connection)
{
    return connection->subscription_count > 0 || connection->task_count > 0 ||
           connection->held != NULL || connection->paused_in != NULL || connection->touched ||
           connection->output.size > 0;
}

void server_closing_iterate(struct server *server)
{
    const uint64_t timeout_ms = server->gate->idle_timeout_ms;
    struct server_connection *connection;
    if (timeout_ms == 0 || ev_now(server->loop) < server->idle_search_at) {
        return;
    }
    const ev_tstamp now = ev_now(server->loop);
    server->idle_search_at = now + SEARCH_PAUSE_S;
    LIST_FOREACH(connection, &server->connections, in_server)
    {
        if (1000 * (now - connection->active_at) > (ev_tstamp)timeout_ms &&
            !is_waiting(connection)) {
            server_connection_drop(connection);
        }
    }
}
