/* SPDX-License-Identifier: Apache-2.0 */
/* clocks: see the header. Machine 0, on which the client runs, has the true time. */
#include "tests/sim/node/clocks.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/node/network.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/provoked.h"

#define SLIPS        3
#define STATUS_TRIES 3
#define BACKUP       "clocks.kvb"

/* Look-ahead and clients can bring timestamps this far ahead of right clocks. */
#define AHEAD_US_MAX (2 * OS_SECOND)

/* A clock that the others outvote moves timestamps by at most this. */
#define OUTVOTED_US_MAX (300 * OS_MS)

/* A lead lasts this many times its size, and less than this remains of it. */
#define LEAD_LASTS       4
#define LEAD_LEFT_US_MAX (20 * OS_MS)

#define LEAD_US_MAX      (30 * OS_SECOND)
#define ERROR_US_MIN     (10 * OS_SECOND)
#define ERROR_US_MAX     (UINT64_C(10) * 365 * 86400 * OS_SECOND)
#define SKEW_US          (200 * OS_MS)
#define LONG_TTL_MS      480000
#define HISTORY_MS       1800000 /* This is longer than all slips together. */
#define SHORT_TTL_MS     1500

/* Every node hears all clocks within this time. */
#define HEARD_US (2 * OS_SECOND)

static const kv_bytes pair[] = {{"near", 4}, {"far", 3}};
static kv_client *client;

void clocks_check_reach(kv_group_id group, kv_clock reach)
{
    static uint64_t highest_base_us;
    for (uint32_t i = 0; i < OS_MACHINES; i++) {
        highest_base_us = MAX(highest_base_us, world.machines[i].wall_base_us);
    }
    /* Nodes carry their peers' clocks forward by monotonic ones, which may run fast. */
    const uint64_t highest_us = highest_base_us + os.now + os.now * world.drift_permille / 1000;
    if (reach.value > highest_us + AHEAD_US_MAX) {
        os_fail("clocks", "group %u is %" PRIu64 " ms ahead of every clock so far",
                (unsigned)group.value, (reach.value - highest_us) / OS_MS);
    }
}

static uint64_t true_us(void)
{
    return world.machines[0].wall_base_us + os.now;
}

/* Order a command in all groups. Returns how far its timestamp is outside the time of the call. */
static int64_t timestamp_error_us(void)
{
    static uint64_t last_us;
    const uint64_t before_us = true_us();
    kv_token token = {0};
    provoked_expect_ok(client, kv_lock(client, pair, 2, NULL, &token));
    const uint64_t nearest_us = MIN(MAX(token.clock, before_us), true_us());
    provoked_expect_ok(client, kv_unlock(client, token));
    if (token.clock <= last_us) {
        os_fail("clocks", "a lock's token has fallen by %" PRIu64, last_us - token.clock);
    }
    last_us = token.clock;
    os.result->operations++;
    return (int64_t)(token.clock - nearest_us);
}

static void expect_timestamps_within(uint64_t limit_us, const char *when)
{
    const int64_t error_us = timestamp_error_us();
    if ((uint64_t)imaxabs(error_us) > limit_us) {
        os_fail("clocks", "timestamps are off by %" PRId64 " ms %s", error_us / 1000, when);
    }
}

/* [CK1] A founding's first PINGs wait behind its syncs, so their readings have wider bounds. */
static void expect_no_lead_after_start(const char *when)
{
    expect_timestamps_within(AHEAD_US_MAX, when);
    os_sleep(HEARD_US);
    expect_timestamps_within(OUTVOTED_US_MAX, when);
}

static void put_dated(const char *name, int64_t ttl_ms)
{
    const kv_bytes key = kv_bytes_of(name, strlen(name));
    const kv_step steps[] = {{KV_STEP_PUT, .key = key, .value = key},
                             kv_step_number(KV_STEP_LAST, key, ttl_ms)};
    provoked_expect_ok(client, kv_txn(client, NULL, 0, steps, 2, NULL, 0, NULL));
}

static void expect_key(const char *name, kv_status expected)
{
    const kv_status status = kv_get(client, kv_bytes_of(name, strlen(name)), NULL);
    if (status != expected) {
        os_fail("clocks", "a read of the key '%s' gives %s, and not %s", name,
                kv_status_name(status), kv_status_name(expected));
    }
}

/* Only the partition's own TICKs can end this key. [CK3] Timestamps may stand still for a
 * moment. */
static void expect_expiry(void)
{
    put_dated("short-lived", SHORT_TTL_MS);
    os_sleep((SHORT_TTL_MS * OS_MS + AHEAD_US_MAX) * LEAD_LASTS / (LEAD_LASTS - 1) + 500 * OS_MS);
    expect_key("short-lived", KV_NOT_FOUND);
}

/* [locks.md, K11] The first read comes before any TICK of the new leaders. */
static void expect_expiry_in_outage(void)
{
    const kv_op put = {KV_OP_PUT, .key = {"outage", 6}, .ttl_ms = SHORT_TTL_MS};
    provoked_expect_ok(client, kv_execute(client, &put, NULL));
    for (uint32_t i = 0; i < world.nodes; i++) {
        host_disable(&world.hosts[i], /* gracefully */ false);
    }
    os_sleep(SHORT_TTL_MS * OS_MS + 2 * AHEAD_US_MAX);
    for (uint32_t i = 0; i < world.nodes; i++) {
        host_enable(&world.hosts[i]);
    }
    expect_key("outage", KV_NOT_FOUND);
    operator_settle();
}

static void expect_note(bool expected)
{
    struct os_process *kvctl = operator_kvctl("status -o json");
    for (uint32_t left = STATUS_TRIES; os_join(kvctl) != 0 && left > 0; left--) {
        os_sleep(200 * OS_MS); /* The nodes may be balancing their leaders. */
        kvctl = operator_kvctl("status -o json");
    }
    const int exit_status = kvctl->exit_status;
    if (exit_status != 0 ||
        (strstr((const char *)kvctl->output.data, "timestamps of group") != NULL) != expected) {
        os_fail("clocks", "status exits with %d, or %s a lead", exit_status,
                expected ? "does not show" : "shows");
    }
}

static uint64_t history_start_us(void)
{
    kv_history_facts facts;
    provoked_expect_ok(client, kv_history_describe(client, (kv_bytes){0}, &facts));
    return facts.since_us;
}

static uint32_t machine_count(void)
{
    return world.labels == 0 ? world.nodes : world.labels;
}

/* Some neighbouring machines, whose clocks are all wrong by the same time. */
struct slip {
    uint32_t first, count;
    int64_t by_us;
};

static struct slip at_founding;

static bool includes(struct slip slip, uint32_t host)
{
    return (host + machine_count() - slip.first) % machine_count() < slip.count;
}

static void shift_clocks(struct slip slip, int64_t by_us)
{
    for (uint32_t i = 0; i < world.nodes; i++) {
        world.machines[1 + i].wall_base_us += includes(slip, i) ? (uint64_t)by_us : 0;
    }
}

static void set_clocks(struct slip slip, int64_t by_us)
{
    os_say("moves %u clocks from node %u on by %" PRId64 " ms", slip.count, slip.first + 1,
           by_us / 1000);
    os.result->faults++;
    shift_clocks(slip, by_us);
}

static void restart(struct slip slip)
{
    os_say("kills the nodes of %u machines", slip.count);
    for (uint32_t i = 0; i < world.nodes; i++) {
        if (includes(slip, i)) {
            host_kill(&world.hosts[i]);
        }
    }
    (void)timestamp_error_us(); /* This command is ordered as early as any can be. */
    operator_settle();
}

static void await_end_of_lead(uint64_t lead_us)
{
    const uint64_t until = os.now + LEAD_LASTS * lead_us;
    const bool is_idle = os_one_in(2);
    if (os_one_in(2)) {
        restart((struct slip){.count = (uint32_t)os_between(1, world.nodes)});
    }
    expect_expiry();
    if (timestamp_error_us() > (int64_t)(2 * AHEAD_US_MAX)) {
        expect_note(true);
        os_count(COUNT_SHOWN_LEADS);
    }
    while (os.now < until) {
        os_sleep(os_spread(50 * OS_MS, 4 * OS_SECOND));
        if (!is_idle) {
            (void)timestamp_error_us();
        }
    }
}

/* [CK2] After a start, a leader is sure to have heard only those who have elected it. */
static bool is_outvoted(struct slip slip, bool restarts)
{
    return restarts ? slip.count == 1 && world.replicas > 1 : 2 * slip.count <= machine_count();
}

static void let_clocks_slip(void)
{
    struct slip slip = {.first = (uint32_t)os_between(0, machine_count() - 1),
                        .count = os_one_in(2) ? 1 : (uint32_t)os_between(1, machine_count())};
    const bool restarts = os_one_in(3);
    const bool is_ahead = os_one_in(2);
    const bool leaves_lead = is_ahead && !is_outvoted(slip, restarts);
    const uint64_t error_us = os_spread(ERROR_US_MIN, leaves_lead ? LEAD_US_MAX : ERROR_US_MAX);
    slip.by_us = is_ahead ? (int64_t)error_us : -(int64_t)error_us;
    if (is_outvoted(slip, restarts)) {
        os_count(COUNT_OUTVOTED_CLOCKS);
    }
    put_dated("before", LONG_TTL_MS);
    set_clocks(slip, slip.by_us);
    if (restarts) {
        restart(os_one_in(2) ? slip : (struct slip){.count = world.nodes});
    }
    for (uint64_t left = os_between(1, 8); left > 0; left--) {
        os_sleep(os_spread(OS_MS, 2 * OS_SECOND));
        expect_timestamps_within(is_outvoted(slip, restarts) ? OUTVOTED_US_MAX : UINT64_MAX,
                                 "although enough clocks are right");
    }
    os_sleep(HEARD_US);
    put_dated("meanwhile", LONG_TTL_MS);
    expect_expiry();
    set_clocks(slip, -slip.by_us);
    os_sleep(HEARD_US);
    if (leaves_lead) {
        await_end_of_lead(error_us);
    }
    expect_timestamps_within(LEAD_LEFT_US_MAX, "after all clocks are right again");
    expect_key("before", KV_OK);
    expect_key("meanwhile", KV_OK);
    expect_note(false);
}

/* [CK5] Partition 1 keeps up with the clock of partition 2, also after a pause. */
static void expect_compensated_skew(void)
{
    const struct slip slip = {.first = 2, .count = 1, .by_us = (int64_t)SKEW_US};
    kv_result *result = NULL;
    set_clocks(slip, slip.by_us);
    os_sleep(HEARD_US);
    provoked_expect_ok(client, kv_mput(client, pair, pair, 2));
    os_sleep(HEARD_US);
    const uint64_t before_us = true_us();
    provoked_expect_ok(client, kv_execute(client, &(kv_op){KV_OP_PUT, .key = pair[0]}, &result));
    if (kv_result_timestamp(result) < before_us + SKEW_US / 2) {
        os_fail("clocks", "a partition has forgotten the lasting skew of another");
    }
    kv_result_free(result);
}

/* [CK6] The monotonic clocks stand still while a laptop sleeps. */
static void wake_all_machines(void)
{
    const struct slip fast = {.first = (uint32_t)os_between(0, machine_count() - 1), .count = 1};
    const int64_t skew_us = os_one_in(3) ? 0 : (int64_t)OS_SECOND;
    shift_clocks(fast, skew_us);
    os_sleep(HEARD_US);
    for (uint32_t i = 0; i < OS_MACHINES; i++) {
        world.machines[i].wall_base_us += 3600 * OS_SECOND;
    }
    put_dated("after waking", LONG_TTL_MS);
    os_sleep(HEARD_US);
    expect_key("after waking", KV_OK);
    shift_clocks(fast, -skew_us);
    os_sleep(HEARD_US + 4 * OS_SECOND); /* The lead melts. */
}

/* Return one machine that is ahead by more than the long TTL, or none if it is not outvoted. */
static struct slip draw_slip_for_start(void)
{
    const struct slip slip = {.first = (uint32_t)os_between(0, machine_count() - 1),
                              .count = 1,
                              .by_us = (int64_t)os_spread(3600 * OS_SECOND, ERROR_US_MAX)};
    return is_outvoted(slip, /* restarts */ true) ? slip : (struct slip){0};
}

static void restore_all(void)
{
    const uint64_t clock_us = true_us();
    hosts_forget_cluster();
    operator_lay_out(world.nodes, world.replicas, world.partitions);
    for (struct host *host = world.hosts; host < world.hosts + world.nodes; host++) {
        const struct world_text command =
            world_format("restore --config " WORLD_FILE " --node %u --dir " WORLD_DATA
                         " --clock %" PRIu64 " %s " BACKUP,
                         (unsigned)host->node, clock_us, hosts_security());
        disk_put(host->machine->disk, BACKUP, disk_find(world.machines[0].disk, BACKUP));
        if (host_run(host, command.of) != 0) {
            os_fail("restore", "node %u cannot be restored", (unsigned)host->node);
        }
    }
}

/* [CK2, CK7] All nodes stop, and may be restored. The wrong machine then boots first. */
static void boot_with_wrong_clock(struct slip slip)
{
    put_dated("before the boot", LONG_TTL_MS);
    kv_client_close(&client);
    operator_insist("backup " BACKUP);
    for (uint32_t i = 0; i < world.nodes; i++) {
        host_disable(&world.hosts[i], /* gracefully */ false);
    }
    set_clocks(slip, slip.by_us);
    if (os_one_in(2)) {
        restore_all();
    }
    for (uint32_t machine = 0; machine < machine_count(); machine++) {
        for (uint32_t i = (slip.first + machine) % machine_count(); i < world.nodes;
             i += machine_count()) {
            host_enable(&world.hosts[i]);
            os_sleep(os_spread(100 * OS_MS, 4 * OS_SECOND));
        }
    }
    operator_settle();
    client = clients_open(HEAL_US / OS_MS);
    expect_no_lead_after_start("after a boot with one wrong machine");
    expect_key("before the boot", KV_OK);
}

void clocks_draw_world(void)
{
    world.nodes = (uint32_t)os_between(1, 6);
    world.labels = world.nodes == 6 ? 3 : 0;
    world.replicas = world.nodes < 3 || (world.labels == 0 && os_one_in(4)) ? 1 : 3;
    world.partitions = 2;
    world.apart = (kv_group_set){0};
    world.drift_permille = 0;
    world.secure = world.zones = world.level_held = false;
    network = (struct network){.latency_us = os_spread(50, OS_MS), .bloat = 1};
    for (uint32_t i = 0; i < OS_MACHINES; i++) {
        world.machines[i].wall_base_us = world.machines[0].wall_base_us;
        world.machines[i].rate_permille = 1000;
    }
    at_founding = draw_slip_for_start();
    shift_clocks(at_founding, at_founding.by_us);
}

void clocks_run(void)
{
    operator_settle();
    client = clients_open(HEAL_US / OS_MS);
    for (uint32_t i = 0; i < 2; i++) {
        provoked_expect_ok(client, kv_create(client, pair[i], pair[i], i + 1));
    }
    expect_no_lead_after_start("after the founding");
    shift_clocks(at_founding, -at_founding.by_us);
    os_sleep(2 * HEARD_US);
    provoked_expect_ok(client, kv_history_keep(client, (kv_bytes){0}, HISTORY_MS, 0, 0));
    const uint64_t since_us = history_start_us();
    for (uint32_t i = 0; i < SLIPS; i++) {
        let_clocks_slip();
    }
    if (history_start_us() != since_us) {
        os_fail("clocks", "the history has lost changes that are younger than its age");
    }
    expect_expiry_in_outage();
    wake_all_machines();
    if (world.replicas == 1 && world.nodes >= 3) {
        expect_compensated_skew();
    }
    if (at_founding.count > 0) {
        boot_with_wrong_clock(draw_slip_for_start());
    }
    kv_client_close(&client);
    sim_report_verdict(&os.result->report, SIM_JUDGE_RUN, /* decided */ true);
}
