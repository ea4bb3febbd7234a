/* SPDX-License-Identifier: Apache-2.0 */
/* provoked: the world of the profile, its writers and its situations; see the header. */
#include "tests/sim/node/provoked.h"

#include <inttypes.h>

#include "client/core/client_limits.h"
#include "client/lib/kv_internal.h"
#include "client/lib/kv_read.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/ordered.h"
#include "tests/sim/node/outage.h"

#define VOTERS     5
#define TIMEOUT_MS (HEAL_US / OS_MS)
#define DAY_MS     INT64_C(86400000)

/* After so many reads, a client has connected to all voters and chosen its confirmers. */
#define SURVEYED_READS 72

#define DATED_READS    40
#define BUNDLES        4

/* A slow sync outlasts the first timeout of a client, and twice the distance does not. */
#define SLOW_SYNC_US (UINT64_C(4) * CLIENT_TIMEOUT_US)
#define FAR_US       ((uint64_t)CLIENT_TIMEOUT_US / 5)

static kv_bytes keys[PROVOKED_KEYS];

void provoked_expect_ok(const kv_client *client, kv_status status)
{
    if (status != KV_OK) {
        os_fail("client", "every group has a majority, but a command ends with %s: %s",
                kv_status_name(status), kv_client_error(client));
    }
}

static void await_all(kv_client *client)
{
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, -1);
    }
}

/* Put these machines into a zone that is so far from the zone of the other nodes. */
static void set_distance(uint64_t machines, uint64_t us)
{
    for (uint32_t i = 0; i < OS_MACHINES; i++) {
        network.zones[i] = (machines >> i & 1) != 0 ? 2 : i >= 1 && i <= WORLD_HOSTS;
    }
    network.between_zones_us[1][2] = us;
    network.between_zones_us[2][1] = us;
}

/* ---- Writers ---- */

struct writer {
    enum provoked_key first;
    uint64_t pause_us_max;
    struct os_process *process;
    bool stops;
};

static int raise_keys(void *context)
{
    const struct writer *writer = context;
    const kv_step steps[] = {kv_step_number(KV_STEP_INCR, keys[writer->first], 1),
                             kv_step_number(KV_STEP_INCR, keys[PROVOKED_FAR], 1)};
    const uint32_t count = writer->first == PROVOKED_NEAR ? 2 : 1;
    kv_client *client = clients_open(TIMEOUT_MS);
    while (!writer->stops) {
        provoked_expect_ok(client, kv_txn(client, NULL, 0, steps, count, NULL, 0, NULL));
        os.result->operations++;
        os_sleep(os_between(0, writer->pause_us_max));
    }
    kv_client_close(&client);
    return 0;
}

static void start_writer(struct writer *writer, enum provoked_key first, uint64_t pause_us_max)
{
    *writer = (struct writer){first, .pause_us_max = pause_us_max};
    writer->process = os_spawn(&world.machines[OS_MACHINES - 1 - first],
                               world_format("writer %u", first).of, raise_keys, writer);
    world_identify(writer->process);
}

static void stop_writer(struct writer *writer)
{
    writer->stops = true;
    (void)os_join(writer->process);
}

/* ---- Keys that keep their expiry date [placement.md, RD11] ---- */

static void on_pair(void *client, kv_status status, kv_result *result)
{
    provoked_expect_ok(client, status);
    const int64_t near = ordered_number(kv_result_value(result, 0));
    const int64_t far = ordered_number(kv_result_value(result, 1));
    if (near != far) {
        os_fail("dated", "keys that grow together are read as %" PRId64 " and %" PRId64, near, far);
    }
    if (kv_result_count(result) == 2 && kv_result_number(result) > DAY_MS) {
        os_count(COUNT_DATED_READS);
    }
}

/* These are the reads of gateways. Whole writes fit between their delayed parts. */
static void read_dated_keys(kv_client *client)
{
    const kv_step dates[] = {kv_step_number(KV_STEP_LAST, keys[PROVOKED_NEAR], DAY_MS),
                             kv_step_number(KV_STEP_LAST, keys[PROVOKED_FAR], DAY_MS)};
    const kv_step steps[] = {{KV_STEP_GET, .key = keys[PROVOKED_NEAR]},
                             {KV_STEP_GET, .key = keys[PROVOKED_FAR]},
                             {KV_STEP_STAT, .key = keys[PROVOKED_FAR]}};
    const kv_op reads[] = {{KV_OP_MGET, .keys = keys, .count = 2},
                           {KV_OP_TXN, .steps = steps, .step_count = 3}};
    struct writer writer;
    provoked_expect_ok(client, kv_txn(client, NULL, 0, dates, 2, NULL, 0, NULL));
    start_writer(&writer, PROVOKED_NEAR, 150 * OS_MS);
    network.spike_us[os.self->machine->number] = 100 * OS_MS;
    for (uint32_t i = 0; i < DATED_READS; i++) {
        provoked_expect_ok(
            client, kv_submit_read(client, &reads[i % 2], /* shared */ false, on_pair, client));
        await_all(client);
    }
    network.spike_us[os.self->machine->number] = 0;
    stop_writer(&writer);
}

/* ---- Commands that pass each other [watches.md, OW4 and OW10] ---- */

static void watch_passing_commands(void)
{
    struct writer spanning;
    struct writer passing;
    const uint64_t distance_us = os_between(20 * OS_MS, 40 * OS_MS);
    set_distance(outage_machines_of((kv_group_id){2}), distance_us);
    start_writer(&spanning, PROVOKED_NEAR, distance_us);
    start_writer(&passing, PROVOKED_LONE, distance_us);
    provoked_check_feed();
    stop_writer(&spanning);
    stop_writer(&passing);
}

/* ---- Bundles that are sent again [bundles.md, BU3 and BU5] ---- */

static void on_put(void *client, kv_status status, kv_result *result)
{
    (void)result;
    provoked_expect_ok(client, status);
}

static void set_syncs(uint64_t near_us, uint64_t far_us)
{
    for (uint32_t i = 0; i < world.nodes; i++) {
        world.hosts[i].machine->disk->sync_us = i < VOTERS ? near_us : far_us;
    }
}

/* The bundle comes just after partition 2's timestamp for a command on both partitions. Slow disks
 * keep the bundle uncommitted, while that command takes one of its keys and awaits the other vote.
 * So the client sends it again, and the leader refuses a copy of what it has ordered. */
static void put_bundle(kv_bytes value)
{
    const kv_op spanning = {KV_OP_MPUT, .keys = keys, .values = keys, .count = 2};
    const kv_op puts[] = {{KV_OP_PUT, .key = keys[PROVOKED_NEAR], .value = value},
                          {KV_OP_PUT, .key = keys[PROVOKED_LONE], .value = value}};
    /* A new client has short timeouts. It first learns the keys' places, and gets a session. */
    kv_client *client = clients_open(TIMEOUT_MS);
    (void)kv_client_keep_order(client, false); /* The bundle must not wait for that command. */
    provoked_expect_ok(client, kv_get(client, keys[PROVOKED_LONE], NULL));
    provoked_expect_ok(client, kv_put(client, keys[PROVOKED_FAR], value));
    provoked_expect_ok(client, kv_put(client, keys[PROVOKED_NEAR], value));
    const uint64_t refusals = client_counters(client->core).busy;
    provoked_expect_ok(client, kv_submit(client, &spanning, on_put, client));
    clients_let_run(client, FAR_US / 2);
    set_syncs(2 * FAR_US, SLOW_SYNC_US);
    clients_let_run(client, os_between(FAR_US, 2 * FAR_US));
    set_syncs(SLOW_SYNC_US, SLOW_SYNC_US);
    provoked_expect_ok(client, kv_submit(client, &puts[0], on_put, client));
    provoked_expect_ok(client, kv_submit(client, &puts[1], on_put, client));
    /* Without these reads, the client would take the leader for silent, and avoid it. */
    for (const uint64_t until = os.now + SLOW_SYNC_US; os.now < until;) {
        clients_let_run(client, FAR_US);
        (void)kv_submit(client, &(kv_op){KV_OP_GET, .key = keys[PROVOKED_LONE]}, NULL, NULL);
    }
    set_syncs(OS_MS, OS_MS);
    await_all(client);
    if (client_counters(client->core).busy > refusals) {
        os_count(COUNT_RESENT_BUNDLES);
    }
    kv_client_close(&client);
}

static void resend_bundles(kv_client *client)
{
    kv_watch *watch = NULL;
    kv_change change;
    provoked_expect_ok(client,
                       kv_watch_open(client, keys[PROVOKED_LONE], NULL, 0, TIMEOUT_MS, &watch));
    set_distance(outage_machines_of((kv_group_id){2}), FAR_US);
    for (uint32_t i = 0; i < BUNDLES; i++) {
        const struct world_text value = world_format("%u", i);
        put_bundle(kv_bytes_of(value.of, strlen(value.of)));
        clients_let_run(client, 2 * SLOW_SYNC_US);
    }
    provoked_expect_ok(client, kv_incr(client, keys[PROVOKED_LONE], 1, NULL));
    for (uint32_t i = 0; i <= BUNDLES; i++) {
        if (!kv_watch_next(watch, TIMEOUT_MS, &change) || ordered_number(change.value) != i) {
            os_fail("bundles", "each put was made once, but change %u is not that of put %u", i, i);
        }
    }
    kv_watch_close(&watch);
}

/* ---- A replaced leader [confirmers.md, CF5] ---- */

static void expect_value(kv_client *client, int64_t written)
{
    kv_result *result = NULL;
    provoked_expect_ok(client, kv_get(client, keys[PROVOKED_LONE], &result));
    const int64_t found = ordered_number(kv_result_value(result, 0));
    if (found != written) {
        os_fail("confirmers", "a read gives %" PRId64 " after %" PRId64 " was acknowledged", found,
                written);
    }
    kv_result_free(result);
}

/* The leader and the reader's nearest confirmer are suspended together with their clocks, as
 * virtual machines can be. They return cut off from the three voters that have replaced them. */
static void read_beside_replaced_leader(kv_client *writer)
{
    int64_t written = 0;
    provoked_expect_ok(writer, kv_incr(writer, keys[PROVOKED_LONE], 1, &written));
    operator_insist("leader transfer 1 --to 1");
    struct host *pair[] = {&world.hosts[0], &world.hosts[os_between(1, VOTERS - 1)]};
    const uint64_t minority = host_bit(pair[0]) | host_bit(pair[1]);
    const uint32_t own = os.self->machine->number;
    kv_client *reader = clients_open(TIMEOUT_MS);
    set_distance(minority | UINT64_C(1) << own, 10 * network.latency_us);
    for (uint32_t i = 0; i < SURVEYED_READS; i++) {
        expect_value(reader, written);
    }
    const uint64_t began = os.now;
    pair[0]->kvd->paused = pair[1]->kvd->paused = true;
    outage_cut_routes(minority, /* cut */ true);
    for (uint32_t i = 0; i < 2; i++) {
        network_cut(own, pair[i]->machine->number, /* cut */ false);
    }
    provoked_expect_ok(writer, kv_incr(writer, keys[PROVOKED_LONE], 1, &written));
    for (uint32_t i = 0; i < 2; i++) {
        struct os_machine *machine = pair[i]->machine;
        machine->monotonic_base_us -= (os.now - began) * machine->rate_permille / 1000;
        pair[i]->kvd->paused = false;
    }
    const uint64_t missed = client_counters(reader->core).confirmers_missed;
    expect_value(reader, written);
    if (client_counters(reader->core).confirmers_missed > missed) {
        os_count(COUNT_REPLACED_LEADERS);
    }
    kv_client_close(&reader);
}

/* ---- A run ---- */

void provoked_draw_world(void)
{
    world.nodes = 2 * VOTERS;
    world.replicas = VOTERS;
    world.partitions = 2;
    world.apart = kv_group_set_of((kv_group_id){2});
    world.sessions_max = 0;
    world.secure = world.zones = world.level_held = world.keeps_little = false;
    world.isolation = WORLD_ISOLATION_DEFAULT;
    world.view_bytes_max = 0; /* A move would cost a reader its snapshot. [snapshots.md, SN3] */
    network = (struct network){.latency_us = os_spread(50, OS_MS), .bloat = 1};
}

static void create_keys(kv_client *client)
{
    static const char *const names[] = {PROVOKED_PREFIX "0", PROVOKED_PREFIX "1",
                                        PROVOKED_PREFIX "2"};
    for (enum provoked_key key = 0; key < PROVOKED_KEYS; key++) {
        keys[key] = kv_bytes_of(names[key], strlen(names[key]));
        provoked_expect_ok(
            client, kv_create(client, keys[key], kv_bytes_of("0", 1), key == PROVOKED_FAR ? 2 : 1));
    }
}

void provoked_run(void)
{
    operator_settle();
    operator_raise_level();
    operator_insist("leader prefer 1 --group 1");
    kv_client *client = clients_open(TIMEOUT_MS);
    create_keys(client);
    os_say("compares bundles of transactions with single ones");
    provoked_check_bundles(client); /* before the nodes have measured any long round trip */
    os_say("writes beside a slow write");
    provoked_check_sessions(client, keys[PROVOKED_FAR], keys[PROVOKED_LONE]);
    os_say("reads keys that keep their expiry date");
    read_dated_keys(client);
    os_say("watches commands that pass each other");
    watch_passing_commands();
    os_say("sends bundles again");
    resend_bundles(client);
    set_distance(0, 0);
    provoked_check_placement();
    os_say("freezes a prefix beside its writers");
    provoked_check_freeze(client);
    os_say("reads beside a replaced leader");
    read_beside_replaced_leader(client);
    kv_client_close(&client);
    sim_report_verdict(&os.result->report, SIM_JUDGE_RUN, /* decided */ true);
}
