/* SPDX-License-Identifier: Apache-2.0 */
/* info: INFO, CONFIG, COMMAND and the like, as far as clients and tools ask for them. All but
 * INFO's Keyspace is about this gate alone. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/gate/redis/server/server_internal.h"
#include "client/gate/redis/commands/pattern.h"

#define SECTION_BYTES_MAX 512
#define NUMBER_BYTES_MAX  24

static void run_time(struct redis_call *call)
{
    const int64_t now_us = gate_unix_us();
    redis_array(&call->reply, 2);
    redis_decimal(&call->reply, now_us / 1000000);
    redis_decimal(&call->reply, now_us % 1000000);
}

/* FUNCTION FLUSH succeeds, because the gateway has no functions. */
static void run_flush_code(struct redis_call *call)
{
    if (!redis_word_is(call, 1, "flush")) {
        redis_error(&call->reply, "ERR kvgate does not support functions; use EVAL");
    } else if (call->count > 3 || (call->count == 3 && !redis_word_is(call, 2, "sync") &&
                                   !redis_word_is(call, 2, "async"))) {
        redis_error(&call->reply, REDIS_SYNTAX);
    } else {
        redis_status(&call->reply, "OK");
    }
}

/* Tools recognize a standalone server by this text. */
static void run_cluster(struct redis_call *call)
{
    redis_error(&call->reply, "ERR This instance has cluster support disabled");
}

/* The gateway is a master at offset 0, without replicas. */
static void run_role(struct redis_call *call)
{
    redis_array(&call->reply, 3);
    redis_text(&call->reply, "master");
    redis_integer(&call->reply, 0);
    redis_array(&call->reply, 0);
}

/* Every acknowledged write is on disk, so the last save is now. */
static void run_lastsave(struct redis_call *call)
{
    redis_integer(&call->reply, gate_unix_us() / 1000000);
}

static void run_module(struct redis_call *call)
{
    if (redis_word_is(call, 1, "list") && call->count == 2) {
        redis_array(&call->reply, 0);
    } else {
        redis_unknown_subcommand(call);
    }
}

/* ---- INFO ---- */

static void run_info(struct redis_call *call);

bool server_info_has_section(const struct redis_call *call, const char *name)
{
    if (call->command == NULL || call->command->run != run_info) {
        return false;
    }
    bool wanted = call->count == 1;
    for (uint32_t i = 1; i < call->count; i++) {
        wanted = wanted || redis_word_is(call, i, name) || redis_word_is(call, i, "all") ||
                 redis_word_is(call, i, "default") || redis_word_is(call, i, "everything");
    }
    return wanted;
}

__attribute__((format(printf, 4, 5))) static void add_section(const struct redis_call *call,
                                                              struct kv_buffer *text,
                                                              const char *name, const char *format,
                                                              ...)
{
    char section[SECTION_BYTES_MAX];
    const bool wanted = server_info_has_section(call, name);
    const size_t head =
        (size_t)snprintf(section, sizeof section, "%s# %s\r\n", text->size > 0 ? "\r\n" : "", name);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(section + head, sizeof section - head, format, arguments);
    va_end(arguments);
    if (wanted) {
        kv_buffer_append(text, section, strlen(section));
    }
}

/* The store does not count keys with an expiry time, but parsers require all three fields. */
static void add_keyspace(const struct redis_call *call, struct kv_buffer *text)
{
    const struct server_tenant *tenant = ((const struct server_connection *)call->context)->tenant;
    add_section(call, text, "Keyspace", "%s", "");
    for (int i = 0; i < REDIS_DATABASES && server_info_has_section(call, "Keyspace"); i++) {
        char line[SECTION_BYTES_MAX];
        snprintf(line, sizeof line, "db%d:keys=%" PRId64 ",expires=0,avg_ttl=0\r\n", i,
                 tenant->key_counts.counts[i]);
        if (tenant->key_counts.counts[i] > 0) {
            kv_buffer_append(text, line, strlen(line));
        }
    }
}

static void run_info(struct redis_call *call)
{
    const struct server *server = ((const struct server_connection *)call->context)->server;
    struct kv_buffer text = {0};
    add_section(call, &text, "Server",
                "redis_version:%s\r\nredis_mode:standalone\r\nkvgate_version:%s\r\n"
                "arch_bits:%zu\r\nprocess_id:%d\r\nuptime_in_seconds:%.0f\r\n",
                SERVER_REDIS_VERSION, GATE_VERSION, 8 * sizeof(void *), (int)getpid(),
                ev_now(server->loop) - server->opened_at);
    add_section(call, &text, "Clients",
                "connected_clients:%u\r\nmaxclients:%u\r\nblocked_clients:%u\r\n",
                server->connection_count, server->connections_max, server->blocked_count);
    add_section(call, &text, "Memory",
                "used_memory:%zu\r\nmaxmemory:%" PRId64 "\r\nmaxmemory_policy:noeviction\r\n",
                server->room.connection_bytes + server->room.round_bytes +
                    server->connection_count * sizeof(struct server_connection),
                server->maxmemory);
    add_section(call, &text, "Persistence",
                "loading:0\r\nrdb_bgsave_in_progress:0\r\naof_enabled:1\r\n"
                "aof_rewrite_in_progress:0\r\n");
    add_section(call, &text, "Stats",
                "total_connections_received:%" PRId64 "\r\ntotal_commands_processed:%" PRId64
                "\r\n",
                server->accepted, server->processed);
    add_section(call, &text, "Replication", "role:master\r\nconnected_slaves:0\r\n");
    add_section(call, &text, "Cluster", "cluster_enabled:0\r\n");
    add_keyspace(call, &text);
    redis_bulk(&call->reply, kv_buffer_slice(&text));
    kv_buffer_close(&text);
}

/* ---- CONFIG ---- */

/* Parameters that describe the store. They can only be set to the values that they have. */
static const char *const fixed[][2] = {
    {"appendonly", "yes"},
    {"appendfsync", "always"},
    {"save", ""},
    {"databases", "16"},
    {"cluster-enabled", "no"},
    {"maxmemory-policy", "noeviction"},
    {"proto-max-bulk-len", "1048576"},
};

/* Parameters that tune encodings, each with its second name or NULL. They are only remembered. */
static const char *const tunings[2 * SERVER_TUNINGS] = {
    "hash-max-ziplist-entries", "hash-max-listpack-entries",
    "zset-max-ziplist-entries", "zset-max-listpack-entries",
    "hash-max-ziplist-value",   "hash-max-listpack-value",
    "zset-max-ziplist-value",   "zset-max-listpack-value",
    "list-max-ziplist-size",    "list-max-listpack-size",
    "list-compress-depth",      NULL,
    "set-max-intset-entries",   NULL,
    "stream-node-max-entries",  NULL,
    "stream-node-max-bytes",    NULL};

/* Append a parameter if the call asks for it. Returns the number of pairs that it has appended. */
static size_t add_parameter(const struct redis_call *call, struct redis_reply *found,
                            const char *name, const char *value)
{
    for (uint32_t i = 2; i < call->count; i++) {
        if (redis_word_is(call, i, name) ||
            redis_pattern_matches(call->words[i], kv_slice_of_text(name))) {
            redis_text(found, name);
            redis_text(found, value);
            return 1;
        }
    }
    return 0;
}

static void get_parameters(const struct server *server, struct redis_call *call)
{
    struct redis_reply found = {0};
    char number[NUMBER_BYTES_MAX];
    snprintf(number, sizeof number, "%" PRId64, server->maxmemory);
    size_t count = add_parameter(call, &found, "maxmemory", number);
    snprintf(number, sizeof number, "%" PRIu64, (server->gate->idle_timeout_ms + 999) / 1000);
    count += add_parameter(call, &found, "timeout", number);
    count += add_parameter(call, &found, "notify-keyspace-events", server->gate->events);
    for (size_t i = 0; i < sizeof fixed / sizeof fixed[0]; i++) {
        count += add_parameter(call, &found, fixed[i][0], fixed[i][1]);
    }
    for (size_t i = 0; i < sizeof tunings / sizeof tunings[0]; i++) {
        snprintf(number, sizeof number, "%" PRId64, server->tunings[i / 2]);
        if (tunings[i] != NULL) {
            count += add_parameter(call, &found, tunings[i], number);
        }
    }
    redis_map(&call->reply, count);
    redis_elements(&call->reply, &found);
}

bool server_parse_events(kv_slice text, char ret[GATE_EVENTS_BYTES])
{
    /* Redis also has m and n, but a watch does not learn of a miss, or that a key is new. */
    if (text.size >= GATE_EVENTS_BYTES ||
        strspn((const char *)text.data, "KEAg$lshzxetd") != text.size) {
        return false;
    }
    memcpy(ret, text.data, text.size + 1);
    return true;
}

static bool set_parameter(struct server *server, const struct redis_call *call)
{
    const kv_slice value = call->words[3];
    if (redis_word_is(call, 2, "maxmemory")) { /* a real limit would be believed, and not kept */
        return (redis_word_is(call, 3, "0") || redis_word_is(call, 3, "1")) &&
               redis_integer_parse(value, &server->maxmemory);
    }
    if (redis_word_is(call, 2, "timeout")) {
        int64_t seconds;
        if (!redis_integer_parse(value, &seconds) || seconds < 0 || seconds > INT32_MAX) {
            return false;
        }
        server->gate->idle_timeout_ms = 1000 * (uint64_t)seconds;
        return true;
    }
    if (redis_word_is(call, 2, "notify-keyspace-events")) {
        return server_parse_events(value, server->gate->events);
    }
    for (size_t i = 0; i < sizeof fixed / sizeof fixed[0]; i++) {
        if (redis_word_is(call, 2, fixed[i][0])) {
            return redis_word_is(call, 3, fixed[i][1]);
        }
    }
    for (size_t i = 0; i < sizeof tunings / sizeof tunings[0]; i++) {
        if (tunings[i] != NULL && redis_word_is(call, 2, tunings[i])) {
            return redis_integer_parse(value, &server->tunings[i / 2]);
        }
    }
    return false;
}

static void run_config(struct redis_call *call)
{
    const struct server_connection *connection = call->context;
    struct server *server = connection->server;
    if (redis_word_is(call, 1, "get") && call->count > 2) {
        get_parameters(server, call);
    } else if (!redis_word_is(call, 1, "set") || call->count != 4) {
        redis_unknown_subcommand(call);
    } else if (!server_admit_admin(call, "CONFIG SET")) {
        return;
    } else if (set_parameter(server, call)) {
        redis_status(&call->reply, "OK");
    } else {
        redis_error(&call->reply,
                    "ERR CONFIG SET failed: kvgate does not support that value for '%.128s'",
                    redis_word(call, 2));
    }
}

/* ---- COMMAND ---- */

static void describe(struct redis_reply *reply, const struct redis_command *command)
{
    /* The first key, the last one, and the step between. */
    static const int places[][3] = {
        [REDIS_KEYS_ONE] = {1, 1, 1},        [REDIS_KEYS_TWO] = {1, 2, 1},
        [REDIS_KEYS_ALL] = {1, -1, 1},       [REDIS_KEYS_PAIRS] = {1, -1, 2},
        [REDIS_KEYS_SECOND] = {2, 2, 1},     [REDIS_KEYS_BUT_LAST] = {1, -2, 1},
        [REDIS_KEYS_BUT_FIRST] = {2, -1, 1}, [REDIS_KEYS_STORED] = {1, 1, 1},
        [REDIS_KEYS_MOVED] = {1, 1, 1},      [REDIS_KEYS_COPIED] = {1, 2, 1},
        [REDIS_KEYS_MESSAGES] = {0, 0, 0}};
    enum { FIELDS = 10, EMPTY_FIELDS = 4 }; /* categories, tips, key specifications, subcommands */
    if (command == NULL) {
        redis_null(reply);
        return;
    }
    redis_array(reply, FIELDS);
    redis_text(reply, command->name);
    redis_integer(reply, command->arity);
    redis_unordered(reply, command->keys != REDIS_KEYS_NONE);
    if (command->keys != REDIS_KEYS_NONE) {
        redis_status(reply, redis_command_writes(command) ? "write" : "readonly");
    }
    for (int i = 0; i < 3; i++) {
        redis_integer(reply, places[command->keys][i]);
    }
    for (int i = 0; i < EMPTY_FIELDS; i++) {
        redis_unordered(reply, 0);
    }
}

/* Without DOCS, redis-cli uses the help that it has itself. */
static void run_command(struct redis_call *call)
{
    const struct server *server = ((const struct server_connection *)call->context)->server;
    const bool names = redis_word_is(call, 1, "list"), infos = redis_word_is(call, 1, "info");
    if (redis_word_is(call, 1, "count")) {
        redis_integer(&call->reply, server->command_count);
    } else if (infos && call->count > 2) {
        redis_array(&call->reply, call->count - 2);
        for (uint32_t i = 2; i < call->count; i++) {
            describe(&call->reply, server_command_find(server, call->words[i]));
        }
    } else if (call->count == 1 || infos || (names && call->count == 2)) {
        redis_array(&call->reply, server->command_count);
        for (uint32_t slot = 0; slot < SERVER_COMMAND_SLOTS; slot++) {
            if (server->commands[slot] != NULL && names) {
                redis_text(&call->reply, server->commands[slot]->name);
            } else if (server->commands[slot] != NULL) {
                describe(&call->reply, server->commands[slot]);
            }
        }
    } else {
        redis_unknown_subcommand(call);
    }
}

const struct redis_command server_info_commands[] = {
    {"time", 1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_time, 0},
    {"info", -1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_info, 0},
    {"config", -2, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_config, 0},
    {"command", -1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_command, 0},
    {"function", -2, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_flush_code, 0},
    {"role", 1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_role, 0},
    {"lastsave", 1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_lastsave, 0},
    {"module", -2, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_module, 0},
    {"cluster", -2, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_cluster, 0},
    {"readonly", 1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_cluster, 0},
    {"readwrite", 1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_cluster, 0},
    {"asking", 1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_cluster, 0},
    {0},
};
