/* SPDX-License-Identifier: Apache-2.0 */
/* sentinel: see the header. The first SENTINEL probes the cluster itself. From then on a periodic
 * probe does, so that a gateway that is cut off says so at once. */
#include "client/gate/redis/server/sentinel.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/gate/access/address.h"
#include "client/gate/redis/server/server_internal.h"

#define PROBE_PAUSE_US 500000

/* So many names practically always include one of each partition. */
#define PROBE_NAMES 4096

/* A listener on [::] puts this before an IPv4 address. */
#define MAPPED_FRONT "::ffff:"

bool server_is_sentinel_channel(kv_slice name)
{
    static const char *const channels[] = {SERVER_SWITCH_CHANNEL,
                                           "switch-master",
                                           "+sentinel",
                                           "+slave",
                                           "+slave-reconf-done",
                                           "+replica-reconf-done",
                                           "+sdown",
                                           "-sdown",
                                           "+odown",
                                           "-odown",
                                           "+reboot"};
    for (size_t i = 0; i < sizeof channels / sizeof *channels; i++) {
        if (kv_slice_equal(name, kv_slice_of_text(channels[i]))) {
            return true;
        }
    }
    return false;
}

/* ---- Probes ---- */

struct reads {
    uint64_t asked; /* a bit for each partition */
    uint32_t pending;
    bool has_answer;
};

static void on_read(void *context, kv_status status, kv_result *result)
{
    struct reads *reads = context;
    (void)result;
    reads->pending--;
    reads->has_answer = reads->has_answer || status == KV_OK || status == KV_NOT_FOUND;
}

/* Read an absent key of each partition that has not been asked yet. */
static void send_reads(kv_client *client, uint64_t deadline_us, struct reads *reads)
{
    const kv_slice front = REDIS_OWN_KEY("probe");
    uint8_t name[KV_KEY_BYTES_MAX];
    void *number = mempcpy(name, front.data, front.size);
    for (uint32_t i = 0; i < PROBE_NAMES; i++) {
        memcpy(number, &i, sizeof i);
        const kv_bytes key = kv_bytes_of(name, front.size + sizeof i);
        const uint64_t bit = UINT64_C(1) << kv_client_partition_of(client, key);
        if ((reads->asked & bit) == 0) {
            const kv_op op = {.code = KV_OP_GET, .key = key, .deadline_us = deadline_us};
            reads->asked |= bit;
            if (kv_submit(client, &op, on_read, reads) == KV_OK) {
                reads->pending++;
            }
        }
    }
}

/* Each partition serves by itself, so the answer of any group is enough. */
enum server_contact server_sentinel_probe(const struct gate *gate, uint64_t wait_us)
{
    if (gate_probe(gate, wait_us) == KV_OK) {
        return SERVER_CONTACT_GOOD;
    }
    const uint64_t deadline_us = kv_now_us() + wait_us;
    struct reads reads = {0};
    kv_client *client = NULL;
    if (!gate->stopping && gate_account_take(gate->own, &client) == KV_OK) {
        do { /* A new client learns of the partitions only while it runs. */
            send_reads(client, deadline_us, &reads);
            (void)kv_client_run(client, GATE_LOOK_MS);
        } while (reads.pending > 0);
    }
    gate_account_give(gate->own, &client);
    return reads.has_answer ? SERVER_CONTACT_GOOD : SERVER_CONTACT_LOST;
}

static enum server_contact probe(const struct gate *gate)
{
    return server_sentinel_probe(gate, 1000 * gate->timeout_ms / 2);
}

static void run_probe(struct server_job *job)
{
    ((struct server *)job->context)->sentinel.probed = probe(job->gate);
}

/* Libraries ask their sentinels again only when a connection closes. Nothing tells their
 * connections from the others, so all are closed. */
static void on_probed(struct server_job *job)
{
    struct server *server = job->context;
    struct server_sentinel *sentinel = &server->sentinel;
    sentinel->contact = sentinel->probed;
    sentinel->probe_us = kv_now_us() + PROBE_PAUSE_US;
    if (sentinel->probed == SERVER_CONTACT_GOOD && job->gate->agrees_on_master) {
        sentinel->has_named_itself = true; /* Other gateways may have named this one. */
    }
    if (sentinel->probed == SERVER_CONTACT_LOST && sentinel->has_named_itself &&
        !job->gate->draining) {
        fputs("kvgate: the cluster does not answer; closing the Redis connections, so that "
              "Sentinel clients try another gateway\n",
              stderr);
        sentinel->has_named_itself = false;
        server_end_connections(server);
    }
}

void server_sentinel_iterate(struct server *server)
{
    struct server_sentinel *sentinel = &server->sentinel;
    const bool is_in_use =
        sentinel->contact != SERVER_CONTACT_UNKNOWN || sentinel->is_asked_elsewhere;
    if (!is_in_use || server->gate->draining || kv_now_us() < sentinel->probe_us) {
        return;
    }
    sentinel->probe_us = UINT64_MAX;
    server_jobs_start(server->jobs, (struct server_job){.pool = SERVER_POOL_BRIEF,
                                                        .work = run_probe,
                                                        .finish = on_probed,
                                                        .context = server});
}

/* ---- SENTINEL ---- */

static void write_fields(struct redis_reply *reply, const char *const fields[][2], size_t count)
{
    redis_map(reply, count);
    for (size_t i = 0; i < count; i++) {
        redis_text(reply, fields[i][0]);
        redis_text(reply, fields[i][1]);
    }
}

/* Return the number of the other candidates, and describe each in `ret` unless that is NULL. */
static uint32_t describe_others(const struct server *server, const char *name,
                                struct redis_reply *ret)
{
    const char *address = NULL;
    uint32_t count = 0;
    for (uint32_t i = 0; (address = server_switches_candidate(server->switches, name, i)) != NULL;
         i++) {
        char host[GATE_ADDRESS_BYTES];
        const char *port = gate_address_split(address, host);
        if (port == NULL || strcmp(address, server->gate->redis_address) == 0) {
            continue;
        }
        const char *const fields[][2] = {
            {"name", address}, {"ip", host}, {"port", port}, {"flags", "sentinel"}};
        if (ret != NULL) {
            write_fields(ret, fields, sizeof fields / sizeof *fields);
        }
        count++;
    }
    return count;
}

static void describe_master(struct redis_call *call, const char *name, const char *host,
                            const char *port)
{
    const struct server_connection *connection = call->context;
    char others[sizeof "4294967295"];
    (void)snprintf(others, sizeof others, "%u", describe_others(connection->server, name, NULL));
    const char *const fields[][2] = {{"name", name},
                                     {"ip", host},
                                     {"port", port},
                                     {"flags", "master"},
                                     {"role-reported", "master"},
                                     {"config-epoch", "0"},
                                     {"num-slaves", "0"},
                                     {"num-other-sentinels", others},
                                     {"quorum", "1"}};
    write_fields(&call->reply, fields, sizeof fields / sizeof *fields);
}

/* Valkey's clients say "primary" where those of Redis say "master". */
static bool asks_for_address(const struct redis_call *call)
{
    return redis_word_is(call, 1, "get-master-addr-by-name") ||
           redis_word_is(call, 1, "get-primary-addr-by-name");
}

static bool asks_for_list(const struct redis_call *call)
{
    return redis_word_is(call, 1, "masters") || redis_word_is(call, 1, "primaries");
}

uint32_t server_sentinel_names(const struct server *server,
                               const char *ret[SERVER_MASTER_NAMES_MAX])
{
    const char *given = server->gate->master_name;
    uint32_t count = 0;
    if (given != NULL && strcmp(given, SERVER_MASTER_NAME) != 0) {
        ret[count++] = given;
    }
    ret[count++] = SERVER_MASTER_NAME;
    return count;
}

static bool is_master_name(const struct server *server, kv_slice name)
{
    const char *given = server->gate->master_name;
    return kv_slice_equal(name, kv_slice_of_text(SERVER_MASTER_NAME)) ||
           (given != NULL && kv_slice_equal(name, kv_slice_of_text(given)));
}

static uint16_t port_of(const char *text)
{
    return (uint16_t)strtoul(text, NULL, 10);
}

void server_sentinel_address(const struct server_connection *connection,
                             char ret[SERVER_SENTINEL_ADDRESS_BYTES])
{
    const char *announced = connection->server->gate->sentinel_address;
    char local[GATE_ADDRESS_BYTES], host[GATE_ADDRESS_BYTES];
    gate_address_of(connection->stream.socket, /* peer */ false, local);
    const char *address = announced != NULL ? announced : local;
    const char *port = gate_address_split(address, host);
    if (strncmp(host, MAPPED_FRONT, strlen(MAPPED_FRONT)) == 0 && strchr(host, '.') != NULL) {
        (void)snprintf(ret, SERVER_SENTINEL_ADDRESS_BYTES, "%s:%hu", host + strlen(MAPPED_FRONT),
                       port_of(port));
    } else {
        (void)snprintf(ret, SERVER_SENTINEL_ADDRESS_BYTES,
                       strchr(host, ':') != NULL ? "[%s]:%hu" : "%s:%hu", host, port_of(port));
    }
}

bool server_sentinel_words(const char *address, char ret[SERVER_SENTINEL_WORDS_BYTES])
{
    char host[GATE_ADDRESS_BYTES];
    const char *port = gate_address_split(address, host);
    (void)snprintf(ret, SERVER_SENTINEL_WORDS_BYTES, "%s %hu", port == NULL ? "?" : host,
                   port_of(port == NULL ? "" : port));
    return port != NULL;
}

/* A gateway that knows no candidate names itself. */
static void name_master(struct redis_call *call, const char *name)
{
    const struct server_connection *connection = call->context;
    const char *agreed = server_switches_candidate(connection->server->switches, name, 0);
    char address[SERVER_SENTINEL_ADDRESS_BYTES], words[SERVER_SENTINEL_WORDS_BYTES], *port = words;
    server_sentinel_address(connection, address);
    (void)server_sentinel_words(agreed != NULL ? agreed : address, words);
    const char *host = strsep(&port, " ");
    connection->server->sentinel.has_named_itself = true;
    if (asks_for_address(call)) {
        redis_array(&call->reply, 2);
        redis_text(&call->reply, host);
        redis_text(&call->reply, port);
    } else {
        describe_master(call, name, host, port);
    }
}

/* A refusal has the form that sends libraries on to their next sentinel. redis-py would give up
 * after an error from MASTERS, and node-redis after a master that is flagged as down. */
static void finish_sentinel(struct server_job *job)
{
    struct redis_call *call = job->task->calls;
    const struct server *server = ((struct server_connection *)call->context)->server;
    const bool serves = !job->gate->draining && server->sentinel.contact == SERVER_CONTACT_GOOD;
    const char *names[SERVER_MASTER_NAMES_MAX];
    const uint32_t count = server_sentinel_names(server, names);
    const char *asked = asks_for_list(call) ? names[0] : redis_word(call, 2);
    const bool knows = serves && (!job->gate->agrees_on_master ||
                                  server_switches_candidate(server->switches, asked, 0) != NULL);
    if (knows && asks_for_list(call)) {
        redis_array(&call->reply, count);
        for (uint32_t i = 0; i < count; i++) {
            name_master(call, names[i]);
        }
    } else if (knows) {
        name_master(call, asked);
    } else if (asks_for_list(call)) {
        redis_array(&call->reply, 0);
    } else if (serves) {
        redis_error(&call->reply, "TRYAGAIN this gateway does not know the other gateways yet; ask "
                                  "another one, and read this one's log if that lasts");
    } else {
        redis_error(&call->reply, "TRYAGAIN this gateway %s; ask another one",
                    job->gate->draining ? "is stopping" : "gets no answer from the cluster");
    }
}

static void finish_sentinels(struct server_job *job)
{
    struct redis_call *call = job->task->calls;
    const struct server *server = ((struct server_connection *)call->context)->server;
    redis_array(&call->reply, describe_others(server, redis_word(call, 2), NULL));
    (void)describe_others(server, redis_word(call, 2), &call->reply);
}

static void run_sentinel(struct redis_call *call)
{
    struct server_job *job = call->context;
    struct server *server = ((struct server_connection *)job->task->owner)->server;
    const bool lists = asks_for_list(call);
    const bool describes = redis_word_is(call, 1, "master") || redis_word_is(call, 1, "primary");
    const bool asks_for_others = redis_word_is(call, 1, "sentinels") ||
                                 redis_word_is(call, 1, "replicas") ||
                                 redis_word_is(call, 1, "slaves");
    if (call->count != (lists ? 2 : 3) ||
        !(lists || asks_for_others || asks_for_address(call) || describes)) {
        redis_unknown_subcommand(call);
    } else if (!lists && !is_master_name(server, call->words[2])) {
        redis_error(&call->reply, "ERR No such master with that name; use '" SERVER_MASTER_NAME
                                  "', or start kvgate with --master-name");
    } else if (redis_word_is(call, 1, "sentinels")) {
        job->finish = finish_sentinels;
    } else if (asks_for_others) {
        redis_array(&call->reply, 0);
    } else {
        if (server->sentinel.contact == SERVER_CONTACT_UNKNOWN) {
            server->sentinel.contact = probe(job->gate);
        }
        job->finish = finish_sentinel;
    }
}

const struct redis_command server_sentinel_commands[] = {
    {"sentinel", -2, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_sentinel, 0},
    {0},
};
