/* SPDX-License-Identifier: Apache-2.0 */
/* clients: programs that use the real library. Each is given the addresses of the day on which it
 * starts, and has to follow the cluster from there. */
#include <string.h>
#include <sys/param.h>

#include "tests/sim/node/bft.h"
#include "tests/sim/node/expiry.h"
#include "tests/sim/node/overload.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/splits.h"
#include "tests/sim/node/workload.h"

/* Ten election timeouts; and time for the leases of dead clients on top. */
#define PROBE_MS  10000
#define FINISH_US (60 * OS_SECOND)

/* A fickle client is killed after about so many steps. */
#define FICKLE_STEPS 16

enum role {
    ROLE_BUSY,
    ROLE_FICKLE,  /* busy, and dies now and then */
    ROLE_IDLE,    /* lets the library run, and asks nothing */
    ROLE_ASLEEP,  /* does not even call it */
    ROLE_WATCHER, /* watches all keys */
    ROLES
};

static struct client_program {
    enum role role;
    uint64_t think_us;
    struct os_process *process;
} programs[WORLD_CLIENTS];

static uint32_t program_count;
static struct os_process *sleeper;
static bool finishing;

static kv_client *open_client(const char *addresses, uint64_t timeout_ms)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = timeout_ms};
    kv_client *client = NULL;
    if (kv_client_open(world.bft ? BFT_SERVICE_FILE : addresses, &options, &client) != KV_OK) {
        os_fail("client", "no client can be opened for '%s'", addresses);
    }
    return client;
}

kv_client *clients_open(uint64_t timeout_ms)
{
    return open_client(hosts_addresses().of, timeout_ms);
}

void clients_let_run(kv_client *client, uint64_t us)
{
    const uint64_t until = os.now + us;
    while (os.now < until && !finishing) {
        (void)kv_client_run(client, (int)((until - os.now) / OS_MS + 1));
    }
}

static void must_succeed(kv_client *client)
{
    const uint64_t until = os.now + FINISH_US;
    record_stop();
    for (const char *failed; (failed = workload_probe(client)) != NULL; os_sleep(100 * OS_MS)) {
        if (os.now > until) {
            os_fail("client", "the cluster is healthy, but for %s %s fails: %s", os.self->name,
                    failed, kv_client_error(client));
        }
    }
}

static void watch(kv_client *client)
{
    struct workload_watcher watcher = {0};
    kv_watch *watch = NULL;
    kv_change change;
    while (!finishing &&
           kv_watch_open(client, kv_bytes_of("", 0), NULL, 0, 2000, &watch) != KV_OK) {
        clients_let_run(client, OS_SECOND);
    }
    watcher.opened_era = workload.era;
    record_stop();
    for (uint64_t until = OS_NEVER; watch != NULL;) {
        until = finishing && until == OS_NEVER ? os.now + FINISH_US : until;
        if (kv_watch_next(watch, 500, &change)) {
            workload_on_change(&watcher, &change);
        } else if (finishing && (world.mistaken || workload_has_seen_all(&watcher, client))) {
            kv_watch_close(&watch);
        } else if (os.now > until) {
            os_fail("watch", "the cluster is healthy, but the watch misses the last changes");
        }
    }
}

static bool knows_a_node(const char *addresses)
{
    EACH_HOST(host)
    {
        if (host->wanted && strstr(addresses, host_address(host).of) != NULL) {
            return true;
        }
    }
    return false;
}

static int run_program(void *context)
{
    struct client_program *program = context;
    const struct world_text addresses = hosts_addresses();
    const uint64_t timeout_ms = os_spread(500, 8000); /* in the end, a request must succeed */
    kv_client *client = open_client(addresses.of, MAX(timeout_ms, world_travel_us() / OS_MS));
    record_process(os.self);
    workload_step(client);
    while (!finishing) {
        switch (program->role) {
        case ROLE_BUSY:
        case ROLE_FICKLE:
            clients_let_run(client, os_between(0, 2 * program->think_us));
            workload_step(client);
            break;
        case ROLE_IDLE:
            clients_let_run(client, OS_SECOND);
            break;
        case ROLE_ASLEEP:
            (void)os_wait(&finishing, OS_NEVER);
            break;
        case ROLE_WATCHER:
        case ROLES:
            watch(client);
            break;
        }
    }
    if (program->role != ROLE_ASLEEP || knows_a_node(addresses.of)) {
        must_succeed(client);
    }
    kv_client_close(&client);
    return 0;
}

/* Learns the cluster map at the beginning, and scans by that old map at the end. */
static int sleep_then_scan(void *unused)
{
    (void)unused;
    kv_client *client = clients_open(PROBE_MS);
    while (!finishing && kv_get(client, kv_bytes_of("sleeper", 7), NULL) != KV_NOT_FOUND) {
        os_sleep(OS_SECOND);
    }
    while (!finishing) {
        (void)os_wait(&finishing, OS_NEVER);
    }
    workload_scan_all(client);
    kv_client_close(&client);
    return 0;
}

static void start(struct client_program *program)
{
    const uint32_t number = 1 + WORLD_HOSTS + (uint32_t)(program - programs);
    program->process = os_spawn(&world.machines[number], world_format("client %u", number).of,
                                run_program, program);
    world_identify(program->process);
    program->process->on_exit = record_on_exit;
}

static int kill_the_fickle(void *context)
{
    struct client_program *program = context;
    for (;;) {
        os_sleep(os_between(0, 2 * FICKLE_STEPS * program->think_us));
        if (!finishing && hosts_any() != NULL) {
            os_say("kills %s", program->process->name);
            os_exit(program->process, OS_KILLED);
            start(program);
        }
    }
    return 0;
}

void clients_begin(void)
{
    const bool first = program_count == 0;
    finishing = false;
    if (first) {
        workload_draw();
        program_count = (uint32_t)os_between(2, WORLD_CLIENTS - 1);
    }
    for (struct client_program *program = programs; program < programs + program_count; program++) {
        if (first) {
            const enum role last = world.bft ? ROLE_ASLEEP : ROLE_WATCHER; /* BFT has no watches */
            program->role = program == programs ? ROLE_BUSY : (enum role)os_between(0, last);
            program->think_us = os_spread((world.bft ? 20 : 100) * OS_MS, OS_SECOND);
        }
        if (first && program->role == ROLE_FICKLE) {
            (void)os_spawn(&world.machines[0], "killer", kill_the_fickle, program);
        }
        start(program);
    }
    sleeper = os_spawn(&world.machines[0], "sleeper", sleep_then_scan, NULL);
    world_identify(sleeper);
}

void clients_allow_calls(void)
{
    workload.calls = true;
}

void clients_finish(void)
{
    splits_move_for_a_while();
    finishing = true;
    os_wake(&finishing, os.now);
    for (uint32_t i = 0; i < program_count; i++) {
        (void)os_join(programs[i].process);
    }
    (void)os_join(sleeper);
    if (!world.mistaken) {
        splits_end();
    }
}

void clients_kill(void)
{
    finishing = true;
    for (uint32_t i = 0; i < program_count; i++) {
        os_exit(programs[i].process, OS_KILLED);
    }
    os_exit(sleeper, OS_KILLED);
}

void clients_probe(void)
{
    kv_client *client = clients_open(PROBE_MS);
    const char *failed = workload_probe(client);
    if (failed != NULL) {
        os_fail("health", "status says healthy, but %s fails: %s", failed, kv_client_error(client));
    }
    kv_client_close(&client);
}

struct clients_span clients_span_begin(void)
{
    return (struct clients_span){.from = record_moment(), .first_era = workload.first_era};
}

void clients_span_end(struct clients_span *span)
{
    span->to = record_moment();
    span->last_era = workload.era;
}

void clients_verify(const struct clients_span *restored)
{
    const struct clients_span all = {.first_era = workload.first_era, .last_era = workload.era};
    kv_client *client = clients_open(FINISH_US / OS_MS);
    workload_read_all(client, restored != NULL ? restored : &all, restored == NULL);
    overload_check(client);
    if (restored == NULL && !world.mistaken) {
        expiry_await_all(client);
    }
    kv_client_close(&client);
    record_check(world.drift_permille);
    if (restored != NULL) {
        workload.first_era = ++workload.era;
    }
}
