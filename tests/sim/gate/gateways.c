/* SPDX-License-Identifier: Apache-2.0 */
/* gateways: see the header. The windows in which commits and sweepers can harm each other last for
 * one round trip, so chance alone would hardly hit them. Four things steer a run there:
 *
 * 1. A thread may stall, or its process die, just before it sends an operation on pages. The
 *    first head of a staged generation may wait until a sweeper is about to change a record.
 * 2. A gateway may run more than one sweeper, as if there were more gateways.
 * 3. A TXN may be allowed only a few steps, so that small commits are staged.
 * 4. Some rounds lose every try, so that they take a lock. */
#include "tests/sim/gate/gateways.h"

#include <sys/eventfd.h>

#include "client/gate/redis/batch/batch.h"
#include "client/collections/record.h"
#include "client/gate/redis/server/server_internal.h"
#include "client/lib/kv_read.h"
#include "client/lib/kv_shared.h"
#include "tests/sim/gate/loop.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/world.h"

#define SWEEPERS_MAX 6

/* Each exit leaves operations in doubt, and each of those multiplies the model's search. */
#define EXITS_MAX 3

/* Longer than a sweeper's pause, and than the lock of a round lasts. */
#define STALL_US_MAX (3 * OS_SECOND)

/* More than sweepers grant to a generation that is being staged. */
#define CLOCK_JUMP_US (120 * OS_SECOND)

struct gateway {
    struct os_machine *machine;
    struct os_process *process;
    struct server *server; /* NULL: it does not accept connections */
    struct gate *gate;
    struct server_sweeper *sweepers[SWEEPERS_MAX];
    const struct gate_batch *stager; /* whose last operation has staged pages; may be freed */
    bool stages_generation;          /* and those are of a new generation */
};

static struct {
    struct gateway all[GATEWAYS];
    bool rages;
    uint64_t write_us;
    uint64_t timeout_ms; /* 0: each start draws one */
    uint64_t stall_one_in;
    uint64_t unlucky_one_in; /* one batch in this many is unlucky; 0: none */
    uint32_t exits_left;
    uint32_t steps_max; /* 0: the cluster's limit */
    uint32_t sweepers; /* extra sweepers per gateway; also the channel on which commits await one */
} gateways;

/* NULL: the running process is something else. */
static struct gateway *own_gateway(void)
{
    for (struct gateway *gateway = gateways.all; gateway < gateways.all + GATEWAYS; gateway++) {
        if (gateway->process == os.self) {
            return gateway;
        }
    }
    return NULL;
}

/* ---- Steering ---- */

OS_WRAP(gate_queue_steps_max, uint32_t, (const struct gate_queue *queue), (queue))
{
    return gateways.steps_max != 0 ? gateways.steps_max : __real_gate_queue_steps_max(queue);
}

/* Often as if a lock had been in vain, so that scripts take turns. */
OS_WRAP(gate_priority_take, void, (struct gate_batch * batch), (batch))
{
    batch->priority.has_locked |= os_one_in(2);
    __real_gate_priority_take(batch);
}

OS_WRAP(kv_turn_name, void, (kv_client * client, uint64_t turn), (client, turn))
{
    if (turn != 0 && own_gateway() != NULL) {
        os_count(COUNT_GATE_TURNS);
    }
    __real_kv_turn_name(client, turn);
}

/* A stall ends early if the channel is woken. */
static void stall(const char *where, const void *channel, uint64_t us)
{
    if (!gateways.rages) {
        return;
    }
    os.result->faults++;
    if (os_one_in(16) && gateways.exits_left > 0) {
        gateways.exits_left--;
        os_say("dies before %s", where);
        os_exit(os.self, OS_KILLED);
    }
    os_say("stalls before %s", where);
    (void)os_wait(channel, os.now + us);
}

static bool is_own_key(kv_bytes key)
{
    return redis_is_own_key(gate_slice(key));
}

/* Most requests that an exit cuts off have never reached the store. Telling the model so keeps its
 * search short. A mistake here could only cause a false alarm. */
static void note_writers(const struct gate_batch *batch, const kv_op *op)
{
    const struct gate_task *task;
    bool writes = false;
    for (const kv_step *step = op->steps; step < op->steps + op->step_count; step++) {
        writes = writes || (step->code != KV_STEP_GET && step->code != KV_STEP_STAT &&
                            !is_own_key(step->key));
    }
    TAILQ_FOREACH(task, &batch->tasks, in_queue)
    {
        const struct server_connection *connection = task->owner;
        if (writes && connection->stream.socket >= 0) {
            streams_find(connection->stream.socket)->may_have_written = true;
        }
    }
}

static bool stages_new_generation(const kv_op *op)
{
    return is_own_key(op->steps[0].key) && op->steps[0].value.size == sizeof(struct gate_record) &&
           *(const uint8_t *)op->steps[0].value.data == GATE_RECORD_STAGING;
}

static void maybe_stall_commit(struct gateway *gateway, const struct gate_batch *batch,
                               const kv_op *op)
{
    const bool stages = is_own_key(op->steps[op->step_count - 1].key);
    const bool has_staged = gateway->stager == batch;
    if (has_staged && gateway->stages_generation && os_one_in(2)) {
        stall("the first head of a generation", &gateways.sweepers, STALL_US_MAX);
    } else if ((stages || has_staged) && os_one_in(gateways.stall_one_in)) {
        stall(stages ? "staging pages" : "writing a head", NULL,
              os_spread(gateways.write_us, STALL_US_MAX));
    }
    if (stages) {
        os_count(COUNT_GATE_STAGED);
    }
    if (stages || has_staged) {
        gateway->stager = stages ? batch : NULL;
        gateway->stages_generation = stages_new_generation(op);
    }
}

/* As if another client locked one of its keys at each try, until it takes a lock or a turn. */
static bool is_unlucky(const struct gate_batch *batch, const kv_op *op)
{
    return gateways.rages && gateways.unlucky_one_in != 0 && op->no_wait && op->guard_count > 0 &&
           batch->priority.turn.id == 0 &&
           TAILQ_FIRST(&batch->tasks)->deadline_us % gateways.unlucky_one_in == 0;
}

/* In a gateway only batches submit TXNs, and they are the context. False: it meets a lock. */
static bool steer(const kv_op *op, void *context)
{
    struct gateway *gateway = own_gateway();
    if (gateway == NULL) {
        return true;
    }
    if (op->code == KV_OP_TXN && is_unlucky(context, op)) {
        return false;
    }
    if (op->code == KV_OP_TXN) {
        maybe_stall_commit(gateway, context, op);
        note_writers(context, op);
    } else if (op->code == KV_OP_MGET && is_own_key(op->keys[0])) {
        os_count(COUNT_GATE_FETCHES);
        if (os_one_in(4 * gateways.stall_one_in)) {
            stall("fetching pages", NULL, os_spread(gateways.write_us, 32 * gateways.write_us));
        }
    } else if (op->code == KV_OP_LOCK) {
        os_count(COUNT_GATE_LOCKS);
    }
    return true;
}

OS_WRAP(kv_submit, kv_status, (kv_client * client, const kv_op *op, kv_done done, void *context),
        (client, op, done, context))
{
    return steer(op, context) ? __real_kv_submit(client, op, done, context) : KV_LOCKED;
}

/* Sometimes as if it met a stuck key, so that batches are split in every phase. */
OS_WRAP(kv_submit_shared, kv_status,
        (kv_client * client, const kv_op *op, struct kv_sharing sharing, kv_done done,
         void *context),
        (client, op, sharing, done, context))
{
    if (sharing.avoids_stuck && gateways.rages && os_one_in(16)) {
        return KV_BUSY;
    }
    return steer(op, context) ? __real_kv_submit_shared(client, op, sharing, done, context)
                              : KV_LOCKED;
}

OS_WRAP(kv_submit_read, kv_status,
        (kv_client * client, const kv_op *op, bool shared, kv_done done, void *context),
        (client, op, shared, done, context))
{
    if (shared && gateways.rages && os_one_in(16)) {
        return KV_BUSY;
    }
    return __real_kv_submit_read(client, op, shared, done, context);
}

/* Only sweepers that have work execute TXNs, and those that wait for no lock change a record. */
OS_WRAP(kv_execute, kv_status, (kv_client * client, const kv_op *op, kv_result **ret),
        (client, op, ret))
{
    const bool sweeps = own_gateway() != NULL && (op->code == KV_OP_TXN || op->code == KV_OP_KEYS);
    const bool changes_record = sweeps && op->no_wait;
    if (changes_record) {
        os_count(COUNT_GATE_RECORDS);
    }
    if (changes_record && os_one_in(2)) {
        os_wake(&gateways.sweepers, os.now);
        os_sleep(os_between(1, 8 * gateways.write_us));
    } else if (sweeps && os_one_in(4 * gateways.stall_one_in)) {
        stall("a sweeper's operation", NULL, os_spread(gateways.write_us, STALL_US_MAX / 2));
    }
    return __real_kv_execute(client, op, ret);
}

/* ---- A gateway ---- */

static void *start_sweepers(void *context)
{
    struct gateway *gateway = context;
    for (uint32_t i = 0; i < gateways.sweepers; i++) {
        os_sleep(os_between(1, 2 * OS_SECOND / gateways.sweepers));
        gateway->sweepers[i] = server_sweeper_new(gateway->gate);
    }
    return NULL;
}

/* As main.c of kvgate. */
static int run_gateway(void *context)
{
    struct gateway *gateway = context;
    const struct world_text endpoints = hosts_addresses();
    struct gate gate = {.endpoints = endpoints.of,
                        .timeout_ms =
                            gateways.timeout_ms != 0 ? gateways.timeout_ms : os_spread(500, 5000),
                        .messages_key = REDIS_OWN_KEY("messages"),
                        .paging = true};
    gateway->gate = &gate;
    gate_budget_open(&gate);
    gate_accounts_open(&gate, /* open */ true);
    struct ev_loop *loop = loop_new();
    struct server *server =
        server_new(&gate, loop, /* a listener that stays quiet */ eventfd(0, 0));
    struct os_fiber *starter = os_thread(start_sweepers, gateway);
    gateway->server = server;
    os_wake(gateway, os.now);
    while (!os.self->told_to_stop) {
        loop_iterate(loop);
    }
    gateway->server = NULL;
    gate.stopping = true;
    server_destroy(&server);
    os_thread_join(starter);
    for (uint32_t i = 0; i < gateways.sweepers; i++) {
        server_sweeper_destroy(&gateway->sweepers[i]);
    }
    gate_accounts_close(&gate);
    gate_budget_close(&gate);
    return 0;
}

static void on_gateway_exit(struct os_process *process)
{
    struct gateway *gateway = process->owner;
    gateway->server = NULL;
    streams_on_exit(process);
}

static void *keep_running(void *context)
{
    struct gateway *gateway = context;
    const struct world_text name = world_format("gateway %u", (unsigned)(gateway - gateways.all));
    for (;;) {
        gateway->process = os_spawn(gateway->machine, name.of, run_gateway, gateway);
        gateway->process->owner = gateway;
        gateway->process->on_exit = on_gateway_exit;
        const int status = os_join(gateway->process);
        os_say("%s exits with %d", name.of, status);
        os_sleep(os_spread(OS_MS, 500 * OS_MS));
    }
    return NULL;
}

struct stream *gateways_connect(uint32_t number)
{
    struct gateway *gateway = &gateways.all[number];
    while (gateway->server == NULL) {
        (void)os_wait(gateway, OS_NEVER);
    }
    struct stream *stream = streams_open(gateway->process);
    server_connection_open(gateway->server, stream->fd);
    return stream;
}

/* ---- Faults ---- */

static void endure(void)
{
    (void)os_wait(&gateways, os.now + os_spread(10 * OS_MS, STALL_US_MAX));
}

static void kill_gateway(struct gateway *gateway)
{
    if (gateways.exits_left > 0) {
        gateways.exits_left--;
        os_exit(gateway->process, OS_KILLED);
    }
}

static void stop_gateway(struct gateway *gateway)
{
    if (gateways.exits_left > 0) {
        gateways.exits_left--;
        gateway->process->told_to_stop = true;
        os_wake(os_events_of(gateway->process), os.now);
    }
}

static void pause_gateway(struct gateway *gateway)
{
    struct os_process *process = gateway->process;
    process->paused = true;
    endure();
    process->paused = false;
}

/* Slow a gateway down, so that its rounds lose against the other's until they take a lock. */
static void slow_gateway(struct gateway *gateway)
{
    network.slow_us[gateway->machine->number] = 8 * gateways.write_us;
    endure();
    network.slow_us[gateway->machine->number] = 0;
}

/* Writes that are under way then end in doubt. */
static void cut_off(struct gateway *gateway)
{
    const uint32_t host = hosts_any()->machine->number;
    network_cut(gateway->machine->number, host, true);
    endure();
    network_cut(gateway->machine->number, host, false);
}

static void reset_connections(struct gateway *gateway)
{
    network_reset(gateway->machine->number);
}

static void set_clock(struct gateway *gateway)
{
    gateway->machine->wall_base_us += os_one_in(2) ? CLOCK_JUMP_US : -CLOCK_JUMP_US;
}

static void *rage(void *unused)
{
    (void)unused;
    static const struct {
        const char *name;
        void (*strike)(struct gateway *gateway);
    } kinds[] = {{"kill", kill_gateway},   {"stop", stop_gateway},
                 {"pause", pause_gateway}, {"slow network", slow_gateway},
                 {"cut", cut_off},         {"reset", reset_connections},
                 {"clock jump", set_clock}};
    const uint64_t kind_count = sizeof kinds / sizeof kinds[0];
    const uint64_t enabled = os_between(0, (UINT64_C(1) << kind_count) - 1);
    const uint64_t gap_us = os_spread(200 * OS_MS, 2 * OS_SECOND);
    while (!os_wait(&gateways, os.now + os_between(1, gap_us))) {
        const uint64_t kind = os_between(0, kind_count - 1);
        const unsigned number = (unsigned)os_between(0, GATEWAYS - 1);
        if ((enabled >> kind & 1) != 0 && gateways.rages) {
            os.result->faults++;
            os_say("%s at gateway %u", kinds[kind].name, number);
            kinds[kind].strike(&gateways.all[number]);
        }
        if (!gateways.rages) {
            break;
        }
    }
    return NULL;
}

void gateways_begin(uint64_t write_us)
{
    gateways.rages = true;
    gateways.write_us = write_us;
    gateways.exits_left = EXITS_MAX;
    gateways.stall_one_in = os_spread(2, 32);
    gateways.unlucky_one_in = os_one_in(2) ? 0 : os_between(2, 8);
    gateways.steps_max = os_one_in(2) ? 0 : (uint32_t)os_spread(4, 16);
    gateways.sweepers = (uint32_t)os_between(0, SWEEPERS_MAX);
    os_say("gateways have %u more sweepers, and %u steps in a TXN", gateways.sweepers,
           gateways.steps_max);
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        gateways.all[i].machine = &world.machines[1 + WORLD_HOSTS + i];
        (void)os_thread(keep_running, &gateways.all[i]);
    }
    if (os_one_in(2)) {
        set_clock(&gateways.all[0]);
    }
    os_sleep(OS_MS); /* until both processes exist */
    (void)os_thread(rage, NULL);
}

void gateways_calm(void)
{
    gateways.rages = false;
    os_wake(&gateways, os.now);
}

void gateways_restart(uint64_t timeout_ms)
{
    gateways.timeout_ms = timeout_ms;
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        os_exit(gateways.all[i].process, OS_KILLED);
    }
}

void gateways_skip_time(uint64_t us)
{
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        gateways.all[i].machine->wall_base_us += us;
    }
}
