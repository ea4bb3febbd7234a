/* SPDX-License-Identifier: Apache-2.0 */
/* faults: what goes wrong by itself. None of it may lose an acknowledged write, however much of it
 * comes together. Each fault is a fiber that breaks something, waits, and repairs it. A seed leaves
 * out half of the kinds, because one fault often hides another. */
#include <inttypes.h>

#include "tests/sim/node/bft.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/outage.h"

#define LASTS_US_MAX (8 * OS_SECOND)

/* Longer than elections, leases and most clients' timeouts. */
#define OUTAGE_US_MIN (4 * OS_SECOND)
#define OUTAGE_US_MAX (30 * OS_SECOND)

static struct {
    enum faults_mode mode;
    uint64_t enabled, gap_us;
} faults;

/* Wait for as long as a fault lasts. A lasting one stays while faults are frozen. */
static void endure_for(uint64_t us, bool lasting)
{
    const uint64_t until = os.now + us;
    while ((faults.mode == FAULTS_RAGE && os.now < until) ||
           (faults.mode == FAULTS_FROZEN && lasting)) {
        (void)os_wait(&faults, faults.mode == FAULTS_RAGE ? until : OS_NEVER);
    }
}

static void endure(bool lasting)
{
    endure_for(os_spread(30 * OS_MS, LASTS_US_MAX), lasting);
}

/* Half of the crashes fall into a sync, or just after a rename. False: faults have ended. */
static bool lie_in_wait(const struct host *host)
{
    if (os_one_in(2)) {
        const uint64_t moment = os_between(0, DISK_MOMENTS - 1);
        const uint64_t until = os.now + LASTS_US_MAX;
        for (uint64_t left = os_spread(1, 6); left > 0; left--) {
            (void)os_wait(&host->machine->disk->moments[moment], until);
        }
        os_sleep(os_one_in(2) ? 1 : os_spread(10, 200 * OS_MS));
    }
    return faults.mode == FAULTS_RAGE;
}

static void hold_down(struct host *host)
{
    host->held_down++;
    endure(true);
    host->held_down--;
    hosts_look();
}

static void kill_node(struct host *host)
{
    if (lie_in_wait(host)) {
        host_kill(host);
        hold_down(host);
    }
}

static void cut_power(struct host *host)
{
    if (lie_in_wait(host)) {
        os_say("the power of machine %u fails now", host->machine->number);
        host_cut_power(host);
        hold_down(host);
    }
}

/* The second finds what the first has left unsynced, also if a sync of the new start fails. */
static void kill_then_cut(struct host *host)
{
    if (lie_in_wait(host)) {
        host_kill(host);
        host->machine->disk->fails_in = os_one_in(4) ? (uint32_t)os_between(1, 16) : 0;
        os_sleep(os_spread(100 * OS_MS, 2 * OS_SECOND));
        host->machine->disk->fails_in = 0;
        cut_power(host);
    }
}

static void black_out(struct host *first)
{
    if (lie_in_wait(first)) {
        os_say("the power fails everywhere now");
        EACH_HOST(host)
        {
            host_cut_power(host);
        }
    }
}

static void pause_node(struct host *host)
{
    struct os_process *kvd = host->kvd;
    if (kvd != NULL) {
        kvd->paused = true;
        endure(true);
        kvd->paused = false;
    }
}

void faults_depose_reader(void)
{
    const struct host *host = hosts_await_waiting_read(os.now + OS_SECOND);
    struct os_process *kvd = host != NULL ? host->kvd : NULL;
    if (kvd != NULL && !kvd->paused && (faults.mode == FAULTS_RAGE || world.transactions)) {
        os.result->faults++;
        os_say("pauses node %u, at which a read waits", (unsigned)host->node);
        kvd->paused = true;
        (void)os_wait(&faults, os.now + os_between(2 * OS_SECOND, 3 * OS_SECOND));
        kvd->paused = false;
    }
}

static void cut_routes(uint32_t machine, uint64_t to, uint64_t from, bool cut)
{
    for (uint32_t other = 0; other < OS_MACHINES; other++) {
        if (other != machine && (to >> other & 1) != 0) {
            network_cut(machine, other, cut);
        }
        if (other != machine && (from >> other & 1) != 0) {
            network_cut(other, machine, cut);
        }
    }
}

/* From some machines, or from all nodes while clients still reach it; perhaps in one direction. */
static void cut_off(struct host *host)
{
    const uint64_t nodes = ((UINT64_C(1) << WORLD_HOSTS) - 1) << 1;
    const uint64_t others = os_one_in(2) ? nodes : os_between(0, (1 << OS_MACHINES) - 1);
    const uint64_t direction = os_between(0, 3);
    const uint64_t to = direction == 0 ? 0 : others;
    const uint64_t from = direction == 1 ? 0 : others;
    os_say("routes to %04" PRIx64 " and from %04" PRIx64, to, from);
    cut_routes(host->machine->number, to, from, true);
    endure(true);
    cut_routes(host->machine->number, to, from, false);
}

static void break_link(struct host *host)
{
    const uint64_t other = host_bit(hosts_any());
    cut_routes(host->machine->number, other, other, true);
    endure_for(os_spread(OS_SECOND, OUTAGE_US_MAX), true);
    cut_routes(host->machine->number, other, other, false);
}

static void reset_connections(struct host *host)
{
    network_reset(os_one_in(2) ? host->machine->number : (uint32_t)os_between(0, OS_MACHINES - 1));
}

static void slow_network(struct host *host)
{
    network.slow_us[host->machine->number] = os_spread(10 * OS_MS, 800 * OS_MS);
    endure(false);
    network.slow_us[host->machine->number] = 0;
}

static void slow_disk(struct host *host)
{
    host->machine->disk->slow_us = os_spread(10 * OS_MS, 3 * OS_SECOND);
    endure(false);
    host->machine->disk->slow_us = 0;
}

static void fill_disk(struct host *host)
{
    host->machine->disk->free_bytes = os_one_in(2) ? 0 : os_between(0, world.reserve_bytes);
    endure(true);
    host->machine->disk->free_bytes = DISK_ROOMY;
}

static void fail_sync(struct host *host)
{
    if (lie_in_wait(host)) {
        host->machine->disk->fails_in = (uint32_t)os_spread(1, 8);
        endure(false);
        host->machine->disk->fails_in = 0;
    }
}

static void set_clock(struct host *host)
{
    const uint64_t by_us = os_spread(OS_MS, 3600 * OS_SECOND);
    world.clocks_differ = true;
    host->machine->wall_base_us += os_one_in(2) ? by_us : -by_us;
}

static void refuse_writes(struct host *unused)
{
    (void)unused;
    world.lmdb_refuses++;
    endure(false);
    world.lmdb_refuses--;
}

static void lack_memory(struct host *unused)
{
    (void)unused;
    world.memory_is_short++;
    endure(false);
    world.memory_is_short--;
}

static void stop_group(struct host *unused)
{
    (void)unused;
    const struct outage outage = outage_begin(outage_machines_of(outage_draw_group()));
    endure_for(os_spread(OUTAGE_US_MIN, OUTAGE_US_MAX), true);
    outage_end(&outage);
}

static void move_group_away(struct host *unused)
{
    (void)unused;
    const uint64_t machines = outage_machines_of(outage_draw_group());
    if (network.distant == 0 && machines != 0) {
        network.distant = machines;
        os_count(COUNT_DISTANT);
        endure_for(os_spread(OUTAGE_US_MIN, OUTAGE_US_MAX), false);
        network.distant = 0;
    }
}

static const struct fault {
    const char *name;
    void (*strike)(struct host *host);
} kinds[] = {
    {"kill", kill_node},
    {"power cut", cut_power},
    {"kill, then power cut", kill_then_cut},
    {"blackout", black_out},
    {"pause", pause_node},
    {"cut", cut_off},
    {"reset", reset_connections},
    {"slow network", slow_network},
    {"slow disk", slow_disk},
    {"full disk", fill_disk},
    {"failed sync", fail_sync},
    {"clock jump", set_clock},
    {"refusal by LMDB everywhere", refuse_writes},
    {"shortage of memory everywhere", lack_memory},
    {"outage of a group", stop_group},
    {"distant group", move_group_away},
    {"broken link", break_link},
};

#define KINDS (sizeof kinds / sizeof kinds[0])

static void kill_counter(struct host *host)
{
    if (lie_in_wait(host)) {
        bft_kill_counter(host);
    }
}

/* A BFT service has one group, so these take the places of the last kinds. */
static const struct fault bft_kinds[] = {
    {"kill of the counter", kill_counter},
    {"rollback of the counter", bft_roll_back_counter},
};

static const struct fault *fault_of(uint64_t kind)
{
    const uint64_t shared = KINDS - sizeof bft_kinds / sizeof bft_kinds[0];
    return world.bft && kind >= shared ? &bft_kinds[kind - shared] : &kinds[kind];
}

static void *strike(void *context)
{
    const struct fault *fault = context;
    struct host *host = hosts_any();
    if (host != NULL && faults.mode == FAULTS_RAGE) {
        const unsigned node = host->node;
        os.result->faults++;
        os_say("%s at node %u", fault->name, node);
        fault->strike(host);
        os_say("%s at node %u is over", fault->name, node);
    }
    return NULL;
}

void faults_provoke(void)
{
    uint64_t kind = 0;
    do {
        kind = os_between(0, KINDS - 1);
    } while ((faults.enabled >> kind & 1) == 0);
    if (faults.mode == FAULTS_RAGE) {
        (void)os_thread(strike, (void *)fault_of(kind));
    }
}

static int rage(void *unused)
{
    (void)unused;
    for (;;) {
        os_sleep(os_between(1, 2 * faults.gap_us));
        faults_provoke();
    }
    return 0;
}

void faults_begin(void)
{
    faults.enabled = os_between(1, (1 << KINDS) - 1);
    faults.gap_us = os_spread(500 * OS_MS, (world.bft ? 2 : 8) * OS_SECOND);
    (void)os_spawn(&world.machines[0], "fault", rage, NULL);
}

void faults_set(enum faults_mode mode)
{
    static const char *const words[] = {"rage", "are frozen", "are repaired"};
    if (faults.mode != mode) {
        os_say("faults %s", words[mode]);
        faults.mode = mode;
        EACH_HOST(host)
        {
            if (mode == FAULTS_CALM) {
                host->machine->disk->fails_in = 0; /* that of kill_then_cut, which sleeps on */
            }
        }
        os_wake(&faults, os.now);
    }
}
