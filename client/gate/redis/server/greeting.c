/* SPDX-License-Identifier: Apache-2.0 */
/* greeting: what clients say when they connect, and ask about their connection. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "client/gate/access/address.h"
#include "client/gate/redis/server/closing.h"
#include "client/gate/redis/server/server_internal.h"

/* The names of a connection and of its library have to fit into a line of CLIENT LIST. */
#define NAME_BYTES_MAX 256
#define LINE_BYTES_MAX (3 * NAME_BYTES_MAX + 2 * GATE_ADDRESS_BYTES + 1024)

/* A known login waits for the oracle for this part of the timeout. */
#define CHECK_PARTS 10

static void run_ping(struct redis_call *call)
{
    const struct server_connection *connection = call->context;
    if (call->count > 2) {
        redis_wrong_arity(call);
    } else if (connection->subscription_count > 0 && !connection->resp3) {
        redis_array(&call->reply, 2);
        redis_text(&call->reply, "pong");
        redis_bulk(&call->reply, call->count == 2 ? call->words[1] : (kv_slice){0});
    } else if (call->count == 2) {
        redis_bulk(&call->reply, call->words[1]);
    } else {
        redis_status(&call->reply, "PONG");
    }
}

/* False: the call has its error. */
static bool set_name(struct redis_call *call, kv_slice name, struct kv_buffer *ret)
{
    for (size_t i = 0; i < name.size; i++) {
        if (!isgraph(name.data[i])) {
            redis_error(&call->reply,
                        "ERR Client names cannot contain spaces, newlines or special characters.");
            return false;
        }
    }
    if (name.size > NAME_BYTES_MAX) {
        redis_error(&call->reply, "ERR a client name can have at most %d bytes", NAME_BYTES_MAX);
        return false;
    }
    kv_buffer_close(ret);
    kv_buffer_append(ret, name.data, name.size);
    return true;
}

/* ---- AUTH and HELLO: jobs, since a password takes time ---- */

/* A cached account may have been revoked unnoticed. The nodes report that in reply to any
 * request. Without a reply the login stands, since they also check each of its commands. */
static bool has_ended(const struct server_job *job, struct gate_account *account)
{
    const kv_op op = {.code = KV_OP_SESSIONS,
                      .limit = 1,
                      .deadline_us = job->arrived_us + 1000 * job->gate->timeout_ms / CHECK_PARTS};
    kv_client *client;
    if (gate_account_take(account, &client) == KV_OK) {
        (void)kv_execute(client, &op, NULL);
    }
    gate_account_give(account, &client);
    return !gate_account_is_valid(account);
}

/* False: the call has its error. */
static bool log_in(struct redis_call *call, kv_slice name, kv_slice password)
{
    struct server_job *job = call->context;
    const struct gate *gate = job->gate;
    const char *user = (const char *)name.data, *secret = (const char *)password.data;
    if (strcmp(user, "default") == 0 && gate_account_is_valid(gate->anonymous) &&
        !has_ended(job, gate->anonymous)) {
        job->login = gate->anonymous; /* Redis' default user accepts any password */
        return true;
    }
    kv_status status = strlen(user) == name.size && strlen(secret) == password.size
                           ? gate_login(gate, user, secret, &job->login)
                           : KV_REFUSED;
    if (status == KV_OK && has_ended(job, job->login)) {
        status = gate_login(gate, user, secret, &job->login);
    }
    if (status == KV_REFUSED) {
        redis_error(&call->reply, "WRONGPASS invalid username-password pair or user is disabled.");
    } else if (status != KV_OK) {
        gate_reply_failure(&call->reply, status, /* client */ NULL, /* wrote */ false);
    }
    return status == KV_OK;
}

static void finish_login(struct server_job *job)
{
    struct server_connection *connection = job->task->owner;
    connection->has_logged_in = connection->has_logged_in || job->login != NULL;
    if (job->login != NULL && job->login != connection->tenant->account) {
        server_channels_leave(connection);
        connection->tenant = server_tenant_of(connection->server, job->login);
    }
}

static void run_auth(struct redis_call *call)
{
    struct server_job *job = call->context;
    if (call->count > 3) {
        redis_error(&call->reply, REDIS_SYNTAX);
    } else if (call->count == 2 && gate_account_is_valid(job->gate->anonymous) &&
               !has_ended(job, job->gate->anonymous)) {
        redis_error(&call->reply, "ERR AUTH <password> called without any password configured for "
                                  "the default user. Are you sure your configuration is correct?");
    } else if (log_in(call, call->count == 3 ? call->words[1] : kv_slice_of_text("default"),
                      call->words[call->count - 1])) {
        job->finish = finish_login;
        redis_status(&call->reply, "OK");
    }
}

/* The arguments of HELLO. A field is zero if it was not given. */
struct hello {
    int64_t version;
    uint32_t user_at, name_at;
};

static bool read_hello(struct redis_call *call, struct hello *ret)
{
    *ret = (struct hello){0};
    if (call->count > 1 && !redis_integer_parse(call->words[1], &ret->version)) {
        redis_error(&call->reply, "ERR Protocol version is not an integer or out of range");
        return false;
    }
    if (call->count > 1 && ret->version != 2 && ret->version != 3) {
        redis_error(&call->reply, "NOPROTO unsupported protocol version");
        return false;
    }
    for (uint32_t i = 2; i < call->count; i++) {
        if (redis_word_is(call, i, "auth") && i + 2 < call->count) {
            ret->user_at = i + 1;
            i += 2;
        } else if (redis_word_is(call, i, "setname") && i + 1 < call->count) {
            ret->name_at = ++i;
        } else {
            redis_error(&call->reply, "ERR Syntax error in HELLO option '%.128s'",
                        redis_word(call, i));
            return false;
        }
    }
    return true;
}

static void add_fact(struct redis_reply *reply, const char *name, const char *text)
{
    redis_text(reply, name);
    redis_text(reply, text);
}

static void greet(struct redis_call *call, const struct hello *hello)
{
    struct server_connection *connection = call->context;
    struct redis_reply *reply = &call->reply;
    if (hello->name_at != 0 && !set_name(call, call->words[hello->name_at], &connection->name)) {
        return;
    }
    if (hello->version != 0) {
        connection->resp3 = hello->version == 3;
    }
    reply->resp3 = connection->resp3;
    redis_map(reply, 7);
    add_fact(reply, "server", "redis");
    add_fact(reply, "version", SERVER_REDIS_VERSION);
    redis_text(reply, "proto");
    redis_integer(reply, reply->resp3 ? 3 : 2);
    redis_text(reply, "id");
    redis_integer(reply, connection->id);
    add_fact(reply, "mode", "standalone");
    add_fact(reply, "role", "master");
    redis_text(reply, "modules");
    redis_array(reply, 0);
}

static void answer_hello(struct redis_call *call)
{
    const struct server_connection *connection = call->context;
    struct hello hello;
    if (!read_hello(call, &hello)) {
        return;
    }
    if (!gate_account_is_valid(connection->tenant->account)) {
        redis_error(&call->reply, "NOAUTH HELLO must be called with the client already "
                                  "authenticated, or with AUTH <user> <pass>");
    } else {
        greet(call, &hello);
    }
}

static void finish_hello(struct server_job *job)
{
    finish_login(job);
    answer_hello(job->task->calls);
}

static void run_hello(struct redis_call *call)
{
    struct hello hello;
    if (read_hello(call, &hello) &&
        (hello.user_at == 0 ||
         log_in(call, call->words[hello.user_at], call->words[hello.user_at + 1]))) {
        ((struct server_job *)call->context)->finish = finish_hello;
    }
}

bool server_is_login(const struct redis_call *call)
{
    return call->command->run == run_auth || call->command->run == run_hello;
}

void server_maybe_greet_at_once(struct redis_call *call)
{
    static const struct redis_command plain = {"hello",           -1,           REDIS_KEYS_NONE,
                                               REDIS_WAY_SESSION, answer_hello, 0};
    bool is_plain = call->command->run == run_hello;
    for (uint32_t i = 2; is_plain && i < call->count; i++) {
        is_plain = !redis_word_is(call, i, "auth");
    }
    if (is_plain) {
        call->command = &plain;
    }
}

const char *server_user_of(const struct server_connection *connection)
{
    const struct gate_account *account = connection->tenant->account;
    const char *user = account == NULL ? "" : gate_account_name(account);
    return user[0] == '\0' ? "default" : user;
}

bool server_admit_admin(struct redis_call *call, const char *command)
{
    const struct gate_account *account =
        ((struct server_connection *)call->context)->tenant->account;
    if (!gate_account_is_admin(account)) {
        redis_error(&call->reply, "NOPERM %s requires the admin role", command);
        return false;
    }
    if (!gate_account_is_fresh(account)) {
        redis_error(&call->reply, "TRYAGAIN not executed: the cluster has not confirmed that this "
                                  "user is still an admin");
        return false;
    }
    return true;
}

/* ---- CLIENT ---- */

static const char *flag_of(const struct server_connection *connection)
{
    if (connection->in_multi) {
        return "x";
    }
    if (connection->waiter != NULL) {
        return "b";
    }
    if (server_tracking_broadcasts(connection)) {
        return connection->subscription_count > 0 ? "PtB" : "tB";
    }
    if (connection->tracker != NULL) {
        return connection->subscription_count > 0 ? "Pt" : "t";
    }
    return connection->subscription_count > 0 ? "P" : "N";
}

static const char *text_of(const struct kv_buffer *name)
{
    return name->size == 0 ? "" : (const char *)name->data;
}

static int count_queued(const struct server_connection *connection)
{
    int count = 0;
    for (const struct redis_call *call = connection->queued; call != NULL; call = call->next) {
        count++;
    }
    return connection->in_multi ? count : -1;
}

/* The line has the fields of Redis 7.2. Those of buffers that the gateway lacks are 0. */
static void describe(const struct server_connection *connection, struct kv_buffer *text)
{
    char line[LINE_BYTES_MAX], peer[GATE_ADDRESS_BYTES], local[GATE_ADDRESS_BYTES];
    const ev_tstamp now = ev_now(connection->server->loop);
    const uint32_t *counts = connection->subscription_counts;
    const struct kv_buffer *input = &connection->input, *output = &connection->output;
    gate_address_of(connection->stream.socket, /* peer */ true, peer);
    gate_address_of(connection->stream.socket, /* peer */ false, local);
    const int size = snprintf(
        line, sizeof line,
        "id=%" PRId64 " addr=%s laddr=%s fd=%d name=%.*s age=%.0f idle=%.0f flags=%s db=%u sub=%u "
        "psub=%u ssub=%u multi=%d qbuf=%zu qbuf-free=%zu argv-mem=%zu multi-mem=%zu rbs=%zu rbp=0 "
        "obl=%zu oll=0 omem=0 tot-mem=%zu events=%s cmd=%s user=%s redir=%" PRId64
        " resp=%d lib-name=%.*s lib-ver=%.*s\n",
        connection->id, peer, local, connection->stream.socket, (int)connection->name.size,
        text_of(&connection->name), now - connection->opened_at, now - connection->asked_at,
        flag_of(connection), connection->database, counts[SERVER_BY_NAME],
        counts[SERVER_BY_PATTERN], counts[SERVER_BY_SHARD], count_queued(connection),
        input->size - connection->input_taken, input->capacity - input->size,
        connection->task_bytes, connection->queued_bytes, output->capacity,
        output->size - connection->output_sent, sizeof *connection + connection->memory,
        (connection->io.events & EV_WRITE) != 0 ? "rw" : "r",
        connection->last_command == NULL ? "NULL" : connection->last_command->name,
        server_user_of(connection), server_tracking_redirect(connection), connection->resp3 ? 3 : 2,
        (int)connection->library.size, text_of(&connection->library),
        (int)connection->library_version.size, text_of(&connection->library_version));
    kv_buffer_append(text, line, (size_t)size);
}

static bool is_subcommand(const struct redis_call *call, const char *name, uint32_t count)
{
    return call->count == count && redis_word_is(call, 1, name);
}

/* Return whether the call is CLIENT LIST, alone or with a valid TYPE or one ID. */
static bool is_list(const struct redis_call *call)
{
    int64_t id;
    return is_subcommand(call, "list", 2) ||
           (is_subcommand(call, "list", 4) &&
            (redis_word_is(call, 2, "id")
                 ? redis_integer_parse(call->words[3], &id)
                 : redis_word_is(call, 2, "type") &&
                       (redis_word_is(call, 3, "normal") || redis_word_is(call, 3, "pubsub") ||
                        redis_word_is(call, 3, "master") || redis_word_is(call, 3, "replica"))));
}

static bool is_listed(const struct redis_call *call, const struct server_connection *other)
{
    const struct server_connection *own = call->context;
    const struct gate_account *account = own->tenant->account;
    const bool sees_all = gate_account_is_admin(account) && gate_account_is_fresh(account);
    int64_t id;
    if (redis_word_is(call, 1, "info") || (other->tenant != own->tenant && !sees_all) ||
        other->stream.socket < 0) {
        return other->id == own->id;
    }
    if (redis_word_is(call, 2, "id")) {
        return redis_integer_parse(call->words[3], &id) && id == other->id;
    }
    return call->count == 2 ||
           redis_word_is(call, 3, other->subscription_count > 0 ? "pubsub" : "normal");
}

static void list_clients(struct redis_call *call)
{
    const struct server_connection *own = call->context, *other;
    struct kv_buffer text = {0};
    LIST_FOREACH(other, &own->server->connections, in_server)
    {
        if (is_listed(call, other)) {
            describe(other, &text);
        }
    }
    redis_bulk(&call->reply, kv_buffer_slice(&text));
    kv_buffer_close(&text);
}

static void name_by_last_word(struct redis_call *call, struct kv_buffer *name)
{
    if (set_name(call, call->words[call->count - 1], name)) {
        redis_status(&call->reply, "OK");
    }
}

static void run_client(struct redis_call *call)
{
    struct server_connection *connection = call->context;
    if (is_subcommand(call, "id", 2)) {
        redis_integer(&call->reply, connection->id);
    } else if (is_subcommand(call, "getname", 2) && connection->name.size == 0) {
        redis_null(&call->reply);
    } else if (is_subcommand(call, "getname", 2)) {
        redis_bulk(&call->reply, kv_buffer_slice(&connection->name));
    } else if (is_subcommand(call, "getredir", 2)) {
        redis_integer(&call->reply, server_tracking_redirect(connection));
    } else if (call->count > 2 && redis_word_is(call, 1, "tracking")) {
        server_tracking_run(call);
    } else if (call->count > 2 && redis_word_is(call, 1, "kill")) {
        server_closing_kill(call);
    } else if (is_subcommand(call, "caching", 3)) {
        server_tracking_answer_caching(call);
    } else if (is_subcommand(call, "trackinginfo", 2)) {
        server_tracking_describe(call);
    } else if (is_subcommand(call, "setname", 3)) {
        name_by_last_word(call, &connection->name);
    } else if (is_subcommand(call, "setinfo", 4) && redis_word_is(call, 2, "lib-name")) {
        name_by_last_word(call, &connection->library);
    } else if (is_subcommand(call, "setinfo", 4) && redis_word_is(call, 2, "lib-ver")) {
        name_by_last_word(call, &connection->library_version);
    } else if (is_list(call) || is_subcommand(call, "info", 2)) {
        list_clients(call);
    } else if (is_subcommand(call, "no-touch", 3) &&
               (redis_word_is(call, 2, "on") || redis_word_is(call, 2, "off"))) {
        redis_status(&call->reply, "OK"); /* the gateway keeps no such statistics */
    } else {
        redis_unknown_subcommand(call);
    }
}

const struct redis_command server_greeting_commands[] = {
    {"ping", -1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_ping, 0},
    {"echo", 2, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_ping, 0},
    {"auth", -2, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_auth, 0},
    {"hello", -1, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_hello, 0},
    {"client", -2, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_client, 0},
    {0},
};
