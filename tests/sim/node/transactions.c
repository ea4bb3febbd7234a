/* SPDX-License-Identifier: Apache-2.0 */
/* transactions: see the header. This is the operator's part; contenders.c has the clients. */
#include "tests/sim/node/transactions.h"

#include <sys/param.h>

#include "tests/sim/node/backups.h"
#include "tests/sim/node/contenders.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/scripts.h"

#define CLIENTS_MAX (WORLD_CLIENTS - 1)

/* The limits of one burst, and the maximum number of bursts. */
#define BURST_OPERATIONS 60
#define BURST_US_MAX     (4 * OS_SECOND)
#define BURSTS_MAX       2

#define KINDS            CONTENDERS_KINDS

static struct {
    bool bursts_end;
    struct os_process *bursts; /* NULL: no further burst will begin */
} run;

static void disturb(void)
{
    struct host *host = hosts_any();
    if (world.with_calls && os_one_in(2)) { /* The node then loads calls that were open. */
        (void)os_join(operator_kvctl("checkpoint --timeout 1s"));
        host_kill(host);
    } else if (os_one_in(4)) {
        faults_depose_reader();
    } else if (os_one_in(3)) {
        host_kill(host);
    } else if (os_one_in(2)) {
        (void)os_join(operator_kvctl("leader transfer %u --timeout 1s",
                                     (unsigned)os_between(0, world.partitions)));
    } else {
        network_reset(host->machine->number);
    }
}

struct os_process *transactions_spawn(uint32_t client, int (*program)(void *context), void *context)
{
    struct os_process *process = os_spawn(&world.machines[1 + WORLD_HOSTS + client],
                                          world_format("client %u", client).of, program, context);
    world_identify(process);
    return process;
}

uint64_t transactions_write_us(void)
{
    return 4 * network.latency_us + world.machines[1].disk->sync_us +
           (network.distant != 0 ? network.distance_us : 0);
}

/* Then a whole write fits between the parts of one read of several partitions. */
static void draw_spikes(uint32_t client)
{
    network.spike_us[1 + WORLD_HOSTS + client] = client % 2 == 0 ? 4 * transactions_write_us() : 0;
}

static void await_operations(uint32_t count)
{
    const uint32_t wanted = serial_size() + count;
    const uint64_t until = os.now + BURST_US_MAX / 2;
    while (serial_size() < wanted && os.now < until) {
        os_sleep(4 * transactions_write_us());
    }
}

static void burst(void)
{
    struct os_process *clients[CLIENTS_MAX];
    contenders.over = false;
    contenders.think_us = os_spread(transactions_write_us() / 16, transactions_write_us() / 2);
    const uint64_t some = os_between(0, (1 << KINDS) - 1);
    contenders.enabled =
        (some & os_between(0, (1 << KINDS) - 1)) | ((1 << CONTENDERS_BURST_KINDS) - 1);
    for (uint32_t i = 0; i < CLIENTS_MAX; i++) {
        draw_spikes(i);
        clients[i] = transactions_spawn(i, contenders_work, NULL);
    }
    await_operations(BURST_OPERATIONS / 2);
    if (os_one_in(3)) {
        faults_provoke();
    } else {
        faults_depose_reader();
    }
    await_operations(BURST_OPERATIONS / 2);
    contenders.over = true;
    for (uint32_t i = 0; i < CLIENTS_MAX; i++) {
        (void)os_join(clients[i]);
        network.spike_us[1 + WORLD_HOSTS + i] = 0;
    }
}

/* This process never exits, because the faults that it provokes are its threads. */
static int run_bursts(void *unused)
{
    (void)unused;
    for (uint64_t left = os_between(1, BURSTS_MAX); left > 0 && !run.bursts_end; left--) {
        if (!os_wait(&run.bursts_end, os.now + os_spread(100 * OS_MS, 12 * OS_SECOND))) {
            burst();
        }
    }
    run.bursts = NULL;
    (void)os_wait(NULL, OS_NEVER);
    return 0;
}

void transactions_begin_bursts(void)
{
    run.bursts = os_spawn(&world.machines[0], "bursts", run_bursts, NULL);
}

void transactions_end_bursts(void)
{
    if (run.bursts_end) {
        return;
    }
    run.bursts_end = true;
    os_wake(&run.bursts_end, os.now);
    while (run.bursts != NULL) {
        os_sleep(100 * OS_MS);
    }
    if (serial_size() > 0) {
        operator_settle();
        contenders_read_at_the_end();
        serial_check();
    }
}

/* Either writes that need no other partition, which show a wrong cut best; or locks and moves. */
static void begin_backups(void)
{
    const uint64_t some = contenders.enabled & os_between(0, (1 << KINDS) - 1);
    contenders.writes_alone = world.zones_us > 0 && !world.zones && os_one_in(2);
    contenders.enabled = contenders.writes_alone ? 3 : some | 3 | 3 << (KINDS - 2);
    contenders.think_us += world.zones_us / 2 + 10 * OS_MS;
    backups_begin();
}

/* A snapshot seldom opens in the middle of a write under a lock, since most clients then wait for
 * that lock. So one seed in eight does nothing else, and delays some votes between nodes. */
static uint64_t draw_kinds(void)
{
    const uint64_t drawn = os_between(0, (1 << KINDS) - 1);
    if (drawn % 8 != 0 || world.backups) {
        return drawn | 3;
    }
    for (uint32_t i = 1; i <= world.nodes; i++) {
        network.spike_us[i] = MIN(8 * transactions_write_us(), 100 * OS_MS);
    }
    return contenders_locks_and_snapshots();
}

void transactions_run(void)
{
    static bool stop;
    struct os_process *clients[CLIENTS_MAX];
    const uint32_t count = world.backups ? CLIENTS_MAX : (uint32_t)os_between(2, CLIENTS_MAX);
    const bool grows = os_one_in(4), rages = os_one_in(world.backups ? 3 : 6);
    const uint64_t write_us = transactions_write_us();
    contenders.think_us = os_spread(write_us / 8, 2 * write_us) + (rages ? 20 * OS_MS : 0);
    contenders.enabled = draw_kinds();
    contenders.watch_count = 1;
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        contenders.watches[0].count[key] = 1; /* absent */
    }
    operator_settle();
    splits_begin(contenders_names, SERIAL_KEYS);
    if (world.with_calls) {
        scripts_begin();
    }
    /* A new cluster's level rises by itself, and the clients are to begin at its top. */
    os_sleep(2 * OS_SECOND);
    struct os_process *watcher = transactions_spawn(CLIENTS_MAX, contenders_watch_all, &stop);
    for (uint32_t i = 0; i < count; i++) {
        clients[i] = transactions_spawn(i, contenders_work, NULL);
    }
    if (world.backups) {
        begin_backups();
    }
    faults_set(rages ? FAULTS_RAGE : FAULTS_CALM);
    const uint32_t operations = (uint32_t)os_between(40, 160) + (world.backups ? 300 : 0);
    const uint64_t until = os.now + 20 * OS_SECOND;
    for (bool grown = !grows; serial_size() < operations && os.now < until;) {
        os_sleep(os_spread(write_us, 40 * write_us));
        splits_maybe_move();
        if (!grown && os_one_in(4)) {
            grown = operator_add_partition();
        } else if (world.hosts[0].level_held && os_one_in(6)) {
            operator_raise_level();
        } else if (os_one_in(12)) {
            disturb();
        }
    }
    os_sleep(os_spread(write_us, 40 * write_us));
    contenders.over = true;
    operator_settle();
    for (uint32_t i = 0; i < count; i++) {
        (void)os_join(clients[i]);
    }
    splits_end();
    contenders_read_at_the_end();
    if (world.backups) {
        backups_end();
    }
    serial_check();
    if (contenders.watch_count > 1) {
        stop = true;
        (void)os_join(watcher);
        watched_check(contenders.watches, contenders.watch_count);
    }
}
