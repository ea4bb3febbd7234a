/* SPDX-License-Identifier: Apache-2.0 */
/* switches: see the header. A record's key has the gateway's address as "HOST PORT", so a restarted
 * gateway continues its record. The value is a state and a random number.
 *
 * Silence is counted in the observer's own successful rounds, and not by a clock or a TTL. An
 * outage of the cluster, or a stall of the observer, therefore makes no other gateway look dead. */
#include "client/gate/redis/server/switches.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "client/format/operation.h"
#include "client/format/removal.h"
#include "client/gate/redis/server/server_internal.h"
#include "client/lib/kv_cursor.h"

#define ROUND_PAUSE_US 500000

/* Each operation of a round has this long, which also bounds the delay of a planned stop. */
#define OPERATION_US 1500000

/* A gateway counts as gone after this many rounds without a change: 4 s, which outlasts an election
 * or a short stall. */
#define SILENT_ROUNDS_MAX 8

/* A record outlives its gateway long enough for all others to see it. */
#define RECORD_LAST_MS 30000

/* Further gateways are not observed. */
#define PEERS_MAX 256

#define FRONT     REDIS_OWN_KEY("sentinel")

/* An idle gateway serves, but has no subscribers and so no longer renews its record. */
enum state { STATE_IDLE = 'I', STATE_LIVE = 'L', STATE_STOPPED = 'S' };

struct record {
    char address[SERVER_SENTINEL_ADDRESS_BYTES];
    uint8_t value[1 + sizeof(uint64_t)];
};

struct peer {
    struct record record;
    uint32_t silent_rounds;
    bool is_stored; /* the last round has found its record */
    bool is_announced;
};

struct server_switches {
    struct server *server;
    bool is_wanted;  /* there may be subscribers, or the record may still say so */
    bool is_running; /* a job has `own` and `has_failed` */
    bool has_failed;
    uint64_t round_us;
    struct record own;
    uint32_t peer_count;
    struct peer peers[PEERS_MAX];
};

/* ---- A round, on a job's thread ---- */

static kv_status write_record(const struct gate *gate, const struct record *record)
{
    struct kv_buffer name = {0};
    kv_buffer_append(&name, FRONT.data, FRONT.size);
    kv_buffer_append(&name, record->address, strlen(record->address));
    const kv_bytes key = gate_bytes(kv_buffer_slice(&name));
    const kv_step mark = format_removal_mark(key); /* A full disk must not look like a death. */
    const kv_step steps[] = {
        kv_step_of(KV_STEP_PUT, key, kv_bytes_of(record->value, sizeof record->value)),
        kv_step_number(KV_STEP_LAST, key, RECORD_LAST_MS)};
    const kv_op op = {.code = KV_OP_TXN,
                      .guards = &mark,
                      .guard_count = 1,
                      .steps = steps,
                      .step_count = sizeof steps / sizeof *steps,
                      .deadline_us = kv_now_us() + OPERATION_US};
    const kv_status status = server_execute_as_gate(gate, &op, NULL);
    kv_buffer_close(&name);
    return status;
}

static kv_status read_page(void *job, const kv_op *op, kv_result **ret)
{
    kv_op brief = *op;
    brief.deadline_us = kv_now_us() + OPERATION_US;
    return server_execute_as_gate(((struct server_job *)job)->gate, &brief, ret);
}

/* A native client may have written anything there, so a record of another form is left out. */
static void add_record(struct kv_buffer *records, kv_slice key, kv_slice value)
{
    struct record record = {0};
    if (key.size - FRONT.size < sizeof record.address && value.size == sizeof record.value) {
        memcpy(record.address, key.data + FRONT.size, key.size - FRONT.size);
        memcpy(record.value, value.data, value.size);
        kv_buffer_append(records, &record, sizeof record);
    }
}

static kv_status read_records(struct server_job *job)
{
    kv_cursor cursor;
    const kv_result *page = NULL;
    kv_cursor_init_prefix(&cursor, read_page, job, KV_OP_SCAN, gate_bytes(FRONT));
    while (job->found.size < PEERS_MAX * sizeof(struct record) && kv_cursor_next(&cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page); row++) {
            add_record(&job->found, gate_slice(kv_result_key(page, row)),
                       gate_slice(kv_result_value(page, row)));
        }
    }
    return kv_cursor_finish(&cursor);
}

static void run_round(struct server_job *job)
{
    struct server_switches *switches = job->context;
    switches->has_failed = write_record(job->gate, &switches->own) != KV_OK ||
                           (switches->own.value[0] == STATE_LIVE && read_records(job) != KV_OK);
}

/* ---- What a round has found ---- */

static void announce(struct server *server, const char *old_address)
{
    const char *names[SERVER_MASTER_NAMES_MAX];
    const uint32_t count = server_sentinel_names(server, names);
    struct server_connection *connection;
    uint32_t told = 0;
    LIST_FOREACH(connection, &server->connections, in_server)
    {
        if (!server_channels_has(connection, kv_slice_of_text(SERVER_SWITCH_CHANNEL))) {
            continue;
        }
        char address[SERVER_SENTINEL_ADDRESS_BYTES];
        char text[GATE_MASTER_NAME_BYTES_MAX + 2 * SERVER_SENTINEL_ADDRESS_BYTES + 2];
        server_sentinel_address(connection, address);
        for (uint32_t i = 0; i < count; i++) {
            (void)snprintf(text, sizeof text, "%s %s %s", names[i], old_address, address);
            server_channels_tell(connection, kv_slice_of_text(SERVER_SWITCH_CHANNEL),
                                 kv_slice_of_text(text));
        }
        told++;
    }
    (void)fprintf(
        stderr,
        "kvgate: the gateway '%s' has gone; Sentinel clients that were told to use this one: %u\n",
        old_address, told);
}

static void take_record(struct server_switches *switches, const struct record *record)
{
    struct peer *peer = switches->peers, *end = switches->peers + switches->peer_count;
    while (peer < end && strcmp(peer->record.address, record->address) != 0) {
        peer++;
    }
    if (peer == switches->peers + PEERS_MAX) {
        return;
    }
    if (peer == end || memcmp(peer->record.value, record->value, sizeof record->value) != 0) {
        *peer = (struct peer){.record = *record};
    }
    if (peer == end) {
        switches->peer_count++;
    }
    peer->is_stored = true;
}

/* A live gateway's record may expire in an outage, so its peer stays until it is announced. */
static void judge_peers(struct server_switches *switches, const struct kv_buffer *found)
{
    const struct record *records = (const struct record *)found->data;
    uint32_t kept = 0;
    for (size_t i = 0; i < found->size / sizeof *records; i++) {
        if (strcmp(records[i].address, switches->own.address) != 0) {
            take_record(switches, &records[i]);
        }
    }
    for (uint32_t i = 0; i < switches->peer_count; i++) {
        struct peer peer = switches->peers[i];
        const uint8_t state = peer.record.value[0];
        if (!peer.is_announced &&
            (state == STATE_STOPPED ||
             (state == STATE_LIVE && peer.silent_rounds == SILENT_ROUNDS_MAX))) {
            announce(switches->server, peer.record.address);
            peer.is_announced = true;
        }
        if (peer.is_stored || (state == STATE_LIVE && !peer.is_announced)) {
            peer.silent_rounds++;
            peer.is_stored = false;
            switches->peers[kept++] = peer;
        }
    }
    switches->peer_count = kept;
}

/* Without rounds, this gateway would miss that another one has become idle. It still remembers what
 * it has announced: ioredis subscribes again after each announcement. */
static void forget_unannounced(struct server_switches *switches)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < switches->peer_count; i++) {
        if (switches->peers[i].is_announced) {
            switches->peers[kept++] = switches->peers[i];
        }
    }
    switches->peer_count = kept;
}

static void on_round(struct server_job *job)
{
    struct server_switches *switches = job->context;
    const uint8_t state = switches->own.value[0];
    switches->is_running = false;
    switches->round_us = kv_now_us() + ROUND_PAUSE_US;
    if (switches->has_failed) {
        switches->is_wanted = switches->is_wanted || state == STATE_IDLE;
        for (uint32_t i = 0; i < switches->peer_count; i++) {
            switches->peers[i].silent_rounds = 0;
        }
    } else if (state == STATE_IDLE) {
        forget_unannounced(switches);
    } else if (state == STATE_LIVE && !job->gate->draining) {
        judge_peers(switches, &job->found);
    }
}

/* ---- Turns ---- */

static const struct server_connection *find_subscriber(const struct server *server)
{
    const struct server_tenant *tenant;
    const struct server_connection *connection;
    LIST_FOREACH(tenant, &server->tenants, in_server)
    {
        LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
        {
            if (server_channels_has(connection, kv_slice_of_text(SERVER_SWITCH_CHANNEL))) {
                return connection;
            }
        }
    }
    return NULL;
}

void server_switches_turn(struct server_switches *switches)
{
    struct server *server = switches->server;
    const bool is_draining = server->gate->draining;
    if (!switches->is_wanted || switches->is_running ||
        (!is_draining && kv_now_us() < switches->round_us)) {
        return;
    }
    const struct server_connection *subscriber = find_subscriber(server);
    /* The address stays, because a record under an earlier one would fall silent. */
    if (subscriber != NULL && switches->own.address[0] == '\0') {
        server_sentinel_address(subscriber, switches->own.address);
    }
    const enum state state = subscriber == NULL ? STATE_IDLE : STATE_LIVE;
    switches->own.value[0] = (uint8_t)(is_draining ? STATE_STOPPED : state);
    switches->is_wanted = switches->own.value[0] == STATE_LIVE;
    if (switches->own.address[0] == '\0') {
        return;
    }
    randombytes_buf(switches->own.value + 1, sizeof switches->own.value - 1);
    switches->is_running = true;
    server_jobs_start(server->jobs, (struct server_job){.pool = SERVER_POOL_BRIEF,
                                                        .work = run_round,
                                                        .finish = on_round,
                                                        .context = switches});
}

void server_switches_note(struct server_switches *switches)
{
    switches->is_wanted = true;
}

bool server_switches_have_ended(const struct server_switches *switches)
{
    return !switches->is_wanted && !switches->is_running;
}

struct server_switches *server_switches_new(struct server *server)
{
    struct server_switches *switches = kv_alloc_zero(1, sizeof *switches);
    switches->server = server;
    return switches;
}

void server_switches_destroy(struct server_switches **switches)
{
    kv_free(*switches);
    *switches = NULL;
}
