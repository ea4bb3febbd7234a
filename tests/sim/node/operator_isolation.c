/* SPDX-License-Identifier: Apache-2.0 */
/* operator_isolation: one partition is stopped, and commands that do not need it have to finish.
 *
 * The partition stops under commands that span it. Afterwards a lease session ends, and a backup, a
 * scan and further spanning commands are attempted. It returns only when the probes are done.
 *
 * The probes avoid what may wait (docs/guarantees.md). They use keys that nobody has named before
 * the stop, and no scans or watches. No bucket migrates meanwhile. In half of the stops one write
 * waits for a lock, and another is likely to be stuck. The probes then also name their keys. */
#include <string.h>

#include "client/lib/kv.h"
#include "multicast/node/base/node_internal.h"
#include "partition/command/call.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/outage.h"

/* For one command: ten election timeouts. */
#define PROBE_MS   10000

#define ROUNDS_MAX 4

/* Until every leader has noticed the stop (waiting.md, SK1). */
#define NOTICE_US (4 * OS_SECOND)

/* The lifetime of the locks and the lease session that the probes end themselves. */
#define LONG_TTL_MS 60000

struct key {
    char text[24];
};

struct isolation {
    kv_group_id stopped;
    struct wire_homes homes;
    struct key spanned[2]; /* on a running partition, and on the stopped one */
    struct os_process *spanner;
    struct key held[2];        /* a write of both waits for a lock on the second */
    struct os_process *holder; /* the process of that write, or NULL */
    struct key busy[2];        /* written without a pause, so the stop often comes before a vote */
    struct os_process *writer;
    struct key leased;
    kv_token lock, session;
};

static kv_bytes bytes_of(const struct key *key)
{
    return kv_bytes_of(key->text, strlen(key->text));
}

/* A key that has never been used, on the stopped partition or else on any other. */
static struct key new_key(const struct isolation *isolation, bool stopped)
{
    static uint32_t count;
    struct key key;
    uint8_t home = 0;
    do {
        (void)snprintf(key.text, sizeof key.text, "outage%u", ++count);
        home = isolation->homes.of[wire_bucket_in(&isolation->homes, kv_slice_of_text(key.text))];
    } while ((home == isolation->stopped.value) != stopped);
    return key;
}

/* Leaves a lease session to expire, and then writes to two partitions until it is killed. */
static int span(void *context)
{
    const struct isolation *isolation = context;
    const struct key keys[] = {isolation->spanned[0], isolation->spanned[1]};
    const kv_bytes names[] = {bytes_of(&keys[0]), bytes_of(&keys[1])};
    const kv_op lease = {.code = KV_OP_SESSION, .ttl_ms = (uint32_t)os_spread(200, 3000)};
    kv_client *client = clients_open(os_spread(200, 4000));
    if (os_one_in(2)) {
        (void)kv_execute(client, &lease, NULL);
    }
    for (;;) {
        (void)kv_mput(client, names, names, 2);
        os_wake(isolation, os.now);
        os_sleep(os_spread(OS_MS, 100 * OS_MS));
    }
    return 0;
}

static void start_spanner(struct isolation *isolation)
{
    isolation->spanned[0] = new_key(isolation, /* stopped */ false);
    isolation->spanned[1] = new_key(isolation, /* stopped */ true);
    isolation->spanner = os_spawn(&world.machines[0], "spanner", span, isolation);
    world_identify(isolation->spanner);
}

static bool is_isolated(void)
{
    return world.isolation != WORLD_ISOLATION_MIXED;
}

/* If nodes may not offer, a command that is not served only ends the probes. */
static bool is_served(const struct isolation *isolation, const kv_client *client, const char *what,
                      kv_status status)
{
    os_count(COUNT_ISOLATION_PROBES);
    if (status != KV_OK && is_isolated()) {
        os_fail("isolation", "only partition %u is stopped, but %s on others ends with %s: %s",
                (unsigned)isolation->stopped.value, what, kv_status_name(status),
                kv_client_error(client));
    }
    return status == KV_OK;
}

/* A new client. One of its keys is also named by commands that need the stopped partition. */
static bool probe(const struct isolation *isolation)
{
    const struct key fresh[] = {new_key(isolation, /* stopped */ false),
                                new_key(isolation, /* stopped */ false)};
    const kv_bytes keys[] = {bytes_of(&fresh[0]), bytes_of(&fresh[1]),
                             bytes_of(&isolation->spanned[0])};
    const struct {
        const char *what;
        kv_op op;
    } probes[] = {
        {"a put", {.code = KV_OP_PUT, .key = keys[0], .value = keys[0]}},
        {"a get", {.code = KV_OP_GET, .key = keys[0]}},
        {"a put of a key of a spanning command", {.code = KV_OP_PUT, .key = keys[2]}},
        {"an mput", {.code = KV_OP_MPUT, .keys = keys, .values = keys, .count = 3}},
        {"an mget", {.code = KV_OP_MGET, .keys = keys, .count = 3}},
        {"a lock", {.code = KV_OP_LOCK, .keys = keys, .count = 2, .ttl_ms = 200}},
        {"a put after a lock's expiry", {.code = KV_OP_PUT, .key = keys[1]}},
    };
    kv_client *client = clients_open(PROBE_MS);
    bool served = true;
    for (size_t i = 0; i < sizeof probes / sizeof probes[0] && served; i++) {
        served =
            is_served(isolation, client, probes[i].what, kv_execute(client, &probes[i].op, NULL));
    }
    kv_client_close(&client);
    return served;
}

/* ---- Waits that must not spread ---- */

/* Zero: it was not granted. */
static kv_token grant(kv_client *client, kv_op_code code, kv_bytes key)
{
    kv_result *result = NULL;
    const kv_op op = {.code = code, .key = key, .ttl_ms = LONG_TTL_MS};
    const kv_token token =
        kv_execute(client, &op, &result) == KV_OK ? kv_result_token(result) : (kv_token){0};
    kv_result_free(result);
    return token;
}

static kv_status release(kv_client *client, kv_token token)
{
    return kv_execute(client, &(kv_op){.code = KV_OP_UNLOCK, .token = token}, NULL);
}

static int hold(void *context)
{
    const struct isolation *isolation = context;
    const kv_bytes keys[] = {bytes_of(&isolation->held[0]), bytes_of(&isolation->held[1])};
    kv_client *client = clients_open(LONG_TTL_MS);
    (void)kv_mput(client, keys, keys, 2);
    kv_client_close(&client);
    return 0;
}

static int write_on(void *context)
{
    const struct isolation *isolation = context;
    const kv_bytes keys[] = {bytes_of(&isolation->busy[0]), bytes_of(&isolation->busy[1])};
    kv_client *client = clients_open(LONG_TTL_MS);
    for (;;) {
        (void)kv_mput(client, keys, keys, 2);
    }
    return 0;
}

static void start_writer(struct isolation *isolation)
{
    isolation->busy[0] = new_key(isolation, /* stopped */ false);
    isolation->busy[1] = new_key(isolation, /* stopped */ true);
    isolation->writer = os_spawn(&world.machines[0], "writer", write_on, isolation);
    world_identify(isolation->writer);
}

static void prepare_waits(struct isolation *isolation)
{
    kv_client *client = clients_open(PROBE_MS);
    isolation->held[0] = new_key(isolation, /* stopped */ false);
    isolation->held[1] = new_key(isolation, /* stopped */ true);
    isolation->leased = new_key(isolation, /* stopped */ false);
    isolation->lock = grant(client, KV_OP_LOCK, bytes_of(&isolation->held[1]));
    isolation->session = grant(client, KV_OP_SESSION, (kv_bytes){0});
    const kv_op put = {
        .code = KV_OP_PUT, .key = bytes_of(&isolation->leased), .session = isolation->session};
    (void)is_served(isolation, client, "a put", kv_execute(client, &put, NULL));
    kv_client_close(&client);
    isolation->holder = os_spawn(&world.machines[0], "holder", hold, isolation);
    world_identify(isolation->holder);
    os_sleep(OS_SECOND);
    start_writer(isolation);
}

/* A command on `busy` and a new key times out. Then the new key has to be free. */
static void probe_beside(const struct isolation *isolation, kv_client *client, kv_op_code code,
                         kv_bytes busy)
{
    const struct key fresh = new_key(isolation, /* stopped */ false);
    const kv_bytes keys[] = {busy, bytes_of(&fresh)};
    const kv_op op = {.code = code,
                      .keys = keys,
                      .values = code == KV_OP_MPUT ? keys : NULL,
                      .count = 2,
                      .ttl_ms = code == KV_OP_LOCK ? 200 : 0,
                      .deadline_us = kv_now_us() + os_spread(50 * OS_MS, OS_SECOND)};
    (void)kv_execute(client, &op, NULL);
    (void)is_served(isolation, client, "a put of the other key of a command that has timed out",
                    kv_put(client, keys[1], keys[1]));
}

static void probe_waits(const struct isolation *isolation)
{
    const struct key locked = new_key(isolation, /* stopped */ false);
    os_sleep(NOTICE_US);
    kv_client *client = clients_open(PROBE_MS);
    (void)is_served(isolation, client, "the end of a lease session",
                    release(client, isolation->session));
    probe_beside(isolation, client, KV_OP_MPUT, bytes_of(&isolation->held[0]));
    probe_beside(isolation, client, KV_OP_MPUT, bytes_of(&isolation->busy[0]));
    const kv_token lock = grant(client, KV_OP_LOCK, bytes_of(&locked));
    probe_beside(isolation, client, os_one_in(2) ? KV_OP_LOCK : KV_OP_MPUT, bytes_of(&locked));
    (void)release(client, lock);
    const uint64_t until = os.now + PROBE_MS * OS_MS;
    while (kv_get(client, bytes_of(&isolation->leased), NULL) != KV_NOT_FOUND) {
        if (os.now > until) {
            os_fail("isolation", "a key outlives its lease session while partition %u is stopped",
                    (unsigned)isolation->stopped.value);
        }
        os_sleep(100 * OS_MS);
    }
    kv_client_close(&client);
}

static void end_waits(const struct isolation *isolation)
{
    kv_client *client = clients_open(LONG_TTL_MS);
    os_exit(isolation->holder, OS_KILLED);
    os_exit(isolation->writer, OS_KILLED);
    (void)release(client, isolation->lock);
    kv_client_close(&client);
}

/* ---- The stop ---- */

/* A further node fails and restarts, if all other groups can spare it. */
static void kill_another(const struct isolation *isolation, uint64_t stopped)
{
    struct host *host = hosts_any();
    if ((stopped & host_bit(host)) == 0 &&
        outage_spares_others(isolation->stopped, stopped | host_bit(host))) {
        host_kill(host);
    }
}

static bool can_stop(kv_group_id group)
{
    const struct wire_directory *map = hosts_map();
    const uint32_t buckets = wire_homes_count(&map->homes, group);
    return buckets > 0 && buckets < KV_BUCKETS &&
           memcmp(map->homes.of, map->wanted.homes.of, sizeof map->homes.of) == 0 &&
           outage_spares_others(group, outage_machines_of(group));
}

/* A node can learn the new level from its peers before its groups have delivered the LEVEL. */
static bool is_level_rising(void)
{
    EACH_HOST(host)
    {
        for (uint32_t i = 0; host->open != NULL && i < host->open->member_count; i++) {
            const struct node_member *member = &host->open->members[i];
            if (order_can_serve(member->order) &&
                member->application.ops->status(member->application.state).level.number <
                    node_level(host->open)) {
                return true;
            }
        }
    }
    return false;
}

/* Nothing is isolated while the level rises (guarantees.md). */
static void finish_raising_level(void)
{
    operator_raise_level();
    for (const uint64_t until = os.now + PROBE_MS * OS_MS; is_level_rising();) {
        if (os.now > until) {
            os_fail("liveness", "all is repaired, but a leader does not deliver the LEVEL");
        }
        os_sleep(100 * OS_MS);
    }
}

bool operator_stop_partition(void)
{
    static const char *const attempts[] = {"backup attempt.kvb", "scan --prefix probe", "status"};
    struct isolation isolation = {.stopped = outage_draw_group()};
    if (!can_stop(isolation.stopped)) {
        return false;
    }
    operator_settle();
    finish_raising_level();
    if (!can_stop(isolation.stopped)) {
        return false;
    }
    isolation.homes = hosts_map()->homes;
    if (is_isolated() && os_one_in(2)) {
        prepare_waits(&isolation);
    }
    start_spanner(&isolation);
    struct os_process *before = isolation.spanner;
    (void)os_wait(&isolation, OS_NEVER);
    os_sleep(os_spread(OS_MS, 200 * OS_MS));
    const struct outage outage = outage_begin(outage_machines_of(isolation.stopped));
    start_spanner(&isolation);
    struct os_process *attempt = operator_kvctl("%s --timeout 5s", attempts[os_between(0, 2)]);
    if (os_one_in(3)) {
        os_sleep(os_spread(OS_MS, OS_SECOND));
        kill_another(&isolation, outage.machines);
    }
    bool served = true;
    for (uint64_t left = os_between(1, ROUNDS_MAX); left > 0 && served; left--) {
        os_sleep(os_spread(100 * OS_MS, 4 * OS_SECOND));
        served = probe(&isolation);
    }
    if (isolation.holder != NULL) {
        probe_waits(&isolation);
    }
    outage_end(&outage);
    os_exit(before, OS_KILLED);
    os_exit(isolation.spanner, OS_KILLED);
    os_exit(attempt, OS_KILLED);
    if (isolation.holder != NULL) {
        end_waits(&isolation);
    }
    operator_await_health();
    return true;
}
