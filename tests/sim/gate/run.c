/* SPDX-License-Identifier: Apache-2.0 */
/* run: see the header. The workload, and the course of a run. */
#include "tests/sim/gate/run.h"

#include <sys/stat.h>

#include "multicast/base/assert.h"
#include "tests/sim/gate/garbage.h"
#include "tests/sim/gate/gateways.h"
#include "tests/sim/gate/isolation.h"
#include "tests/sim/gate/requests.h"
#include "tests/sim/gate/session.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/splits.h"

#define WORKERS_MAX    5
#define OPERATIONS_MAX 120
#define WORK_US_MAX    (20 * OS_SECOND)

/* One push can have enough elements to turn an empty key into pages. */
#define ELEMENTS_MAX 16

/* A collection stays within the model's limit, even with what imports bring back. */
#define ADDED_MAX (REDIS_MODEL_ITEMS_MAX / 2)

/* At the end of a run, only a late write in doubt can break a WATCH. */
#define QUIET_WATCHES_MAX 4

/* In a healthy cluster, from a push until its waiters are served. */
#define WAKE_US_MAX (15 * OS_SECOND)

#define KIB         UINT64_C(1024)

static struct {
    uint64_t write_us, think_us;
    uint64_t verbs;           /* as bits: a seed leaves some out */
    enum redis_model_key hot; /* the list that most commands name */
    uint16_t next_element;
    uint32_t added; /* elements, to collections */
    uint32_t operations_left, watches_left;
    bool over;
} run;

/* ---- Commands ---- */

static enum redis_model_verb draw_verb(void)
{
    /* Collections should grow into pages. The last two change nothing on a wrong guess. */
    static const enum redis_model_verb common[] = {VERB_LPUSH, VERB_RPUSH, VERB_ZADD, VERB_SETNX,
                                                   VERB_GETDEL};
    enum redis_model_verb verb;
    do {
        verb = os_one_in(3) ? common[os_between(0, sizeof common / sizeof *common - 1)]
                            : (enum redis_model_verb)os_between(0, VERB_PEXPIRE);
    } while ((run.verbs >> verb & 1) == 0 || verb == VERB_BLPOP);
    return verb;
}

/* MODEL_LIST_A never has an expiry time, which the model of an import lacks. */
static enum redis_model_key draw_key(enum redis_model_verb verb)
{
    if (verb == VERB_RENAME) {
        return MODEL_LIST_A;
    }
    if (verb < VERB_ZADD) {
        return os_one_in(2) ? run.hot : (enum redis_model_key)os_between(0, MODEL_LIST_B);
    }
    if (verb <= VERB_ZRANGE) {
        return MODEL_SORTED;
    }
    if (verb <= VERB_GETDEL) {
        return (enum redis_model_key)os_between(MODEL_STRING_A, MODEL_STRING_B);
    }
    return (enum redis_model_key)os_between(verb == VERB_DEL ? 0 : MODEL_LIST_B, MODEL_STRING_B);
}

static struct redis_model_command command_of(enum redis_model_verb verb, enum redis_model_key key,
                                             uint64_t elements)
{
    const struct redis_model_command command = {.verb = verb,
                                                .key = key,
                                                .other = key == MODEL_LIST_A ? MODEL_LIST_B
                                                                             : MODEL_LIST_A,
                                                .first = run.next_element,
                                                .count = (uint16_t)elements};
    run.next_element = (uint16_t)(run.next_element + elements);
    return command;
}

static struct redis_model_command draw_command(void)
{
    const enum redis_model_verb verb = draw_verb();
    const bool adds = verb == VERB_LPUSH || verb == VERB_RPUSH || verb == VERB_ZADD;
    uint64_t elements = 1;
    if (adds && run.added < ADDED_MAX) {
        elements = os_one_in(3) ? ELEMENTS_MAX : os_spread(1, ELEMENTS_MAX);
        run.added += (uint32_t)elements;
    }
    struct redis_model_command command = command_of(verb, draw_key(verb), elements);
    command.number = (uint32_t)(verb == VERB_PEXPIRE ? os_spread(1, 2000) : os_spread(1, 16));
    if (verb == VERB_ZREM) {
        command.first = (uint16_t)os_between(1, run.next_element);
        command.count = ELEMENTS_MAX;
    }
    return command;
}

static enum redis_model_verb reader_of(enum redis_model_key key)
{
    if (key == MODEL_SORTED) {
        return VERB_ZRANGE;
    }
    return key < MODEL_SORTED ? VERB_LRANGE : VERB_GET;
}

static struct redis_model_operation alone(struct redis_model_command command)
{
    return (struct redis_model_operation){.commands = {command}, .count = 1};
}

static struct redis_model_operation draw_operation(void)
{
    struct redis_model_operation operation = {.is_script = os_one_in(4)};
    const bool several = operation.is_script || os_one_in(4);
    operation.count = several ? (uint32_t)os_between(1, REDIS_MODEL_COMMANDS_MAX) : 1;
    for (uint32_t i = 0; i < operation.count; i++) {
        operation.commands[i] = draw_command();
    }
    return operation;
}

/* Read the keys of an operation that may be in doubt, so that the model soon learns its outcome. */
static struct redis_model_operation read_after(const struct redis_model_operation *doubted)
{
    struct redis_model_operation operation = {.count = doubted->count};
    for (uint32_t i = 0; i < doubted->count; i++) {
        const enum redis_model_key key = doubted->commands[i].key;
        operation.commands[i] = command_of(reader_of(key), key, 0);
    }
    return operation;
}

/* ---- Actors ---- */

/* The watched key is often one that the operation does not use. */
static bool run_maybe_watched(struct redis_session *session,
                              const struct redis_model_operation *operation)
{
    if (run.watches_left == 0 || !os_one_in(4)) {
        const uint64_t until = os_one_in(128) ? os.now + run.write_us : OS_NEVER;
        return redis_session_run(session, operation, until);
    }
    run.watches_left--;
    const enum redis_model_key key =
        os_one_in(2) ? operation->commands[0].key : draw_key(draw_verb());
    return redis_session_run_watched(session, key, *operation,
                                     os_spread(run.write_us, run.think_us));
}

/* Half of them hardly pause, so that the rounds of the others lose and take locks. */
static int work(void *context)
{
    struct redis_session *session = context;
    const uint64_t think_us = os_one_in(2) ? run.think_us : run.think_us / 8;
    while (!run.over && run.operations_left > 0) {
        run.operations_left--;
        const struct redis_model_operation operation = draw_operation();
        if (!run_maybe_watched(session, &operation)) {
            const struct redis_model_operation read = read_after(&operation);
            os_sleep(100 * OS_MS);
            (void)redis_session_run(session, &read, OS_NEVER);
        }
        os_sleep(os_between(1, 2 * think_us));
    }
    return 0;
}

/* Each BLPOP waits for ever, for a second, or until the client closes its connection. */
static int wait_for_elements(void *context)
{
    struct redis_session *session = context;
    while (!run.over) {
        struct redis_model_operation operation =
            alone(command_of(VERB_BLPOP, draw_key(VERB_BLPOP), 0));
        operation.commands[0].number = os_one_in(2) ? 0 : 1;
        const uint64_t until = os_one_in(16) ? os.now + os_spread(OS_MS, OS_SECOND) : OS_NEVER;
        (void)redis_session_run(session, &operation, until);
        os_sleep(os_spread(50 * OS_MS, OS_SECOND));
    }
    return 0;
}

/* Moves and briefly locks any keys of the store, also pages and records. */
static int meddle(void *unused)
{
    (void)unused;
    kv_client *client = clients_open(2000);
    const uint64_t gap_us = os_spread(100 * OS_MS, 2 * OS_SECOND);
    while (!run.over) {
        kv_result *listed = NULL;
        kv_token lock;
        os_sleep(os_between(1, gap_us));
        kv_bytes key = {0};
        if (os_one_in(2) && kv_execute(client, &(kv_op){.code = KV_OP_KEYS}, &listed) == KV_OK) {
            key = kv_result_key(listed, (uint32_t)os_between(0, kv_result_count(listed)));
        }
        if (key.size == 0) {
            const kv_slice name = kv_slice_of_text(redis_model_key_name(draw_key(VERB_DEL)));
            key = kv_bytes_of(name.data, name.size);
        }
        if (!os_one_in(4)) {
            (void)kv_move(client, &key, 1, (uint32_t)os_between(1, world.partitions), NULL);
        } else if (kv_lock(client, &key, 1, &(kv_lock_options){.ttl_ms = 1000}, &lock) == KV_OK) {
            os_sleep(os_spread(run.write_us, 32 * run.write_us));
            (void)kv_unlock(client, lock);
        }
        kv_result_free(listed);
    }
    kv_client_close(&client);
    return 0;
}

/* To the model, an export copies a key to a file, and an import copies it back. */
static bool copy_with_kvctl(enum redis_model_key from, enum redis_model_key to, const char *command)
{
    const struct redis_model_operation operation =
        alone((struct redis_model_command){.verb = VERB_COPY, .key = from, .other = to});
    const uint32_t number = redis_model_ask(&operation);
    struct os_process *kvctl = operator_kvctl("%s --timeout 2s", command);
    if (os_one_in(8)) {
        os_sleep(os_spread(run.write_us, 16 * run.write_us));
        os_exit(kvctl, OS_KILLED);
    }
    const bool done = os_join(kvctl) == 0;
    if (done) {
        redis_model_answer(number, "OK ");
    }
    return done;
}

static int export_and_import(void *unused)
{
    (void)unused;
    const char *key = redis_model_key_name(MODEL_LIST_A);
    (void)mkdir("/tmp", 0700);
    for (enum redis_model_key file = MODEL_FILE; file < MODEL_KEYS && !run.over; file++) {
        const char *path = redis_model_key_name(file);
        os_sleep(os_spread(100 * OS_MS, 3 * OS_SECOND));
        if (copy_with_kvctl(MODEL_LIST_A, file,
                            world_format("export %s.jsonl --prefix %s", path, key).of)) {
            os_sleep(os_spread(10 * OS_MS, 3 * OS_SECOND));
            if (copy_with_kvctl(file, MODEL_LIST_A, world_format("import %s.jsonl", path).of)) {
                os_count(COUNT_GATE_IMPORTS);
            }
        }
    }
    return 0;
}

/* ---- The course of a run ---- */

static struct os_process *spawn(const char *name, int (*program)(void *context), void *context)
{
    return os_spawn(&world.machines[program == export_and_import ? 0 : OS_MACHINES - 1], name,
                    program, context);
}

static struct os_process *spawn_client(const char *name, int (*program)(void *context),
                                       uint32_t number)
{
    struct redis_session *session = kv_alloc_zero(1, sizeof *session);
    session->gateway = number % GATEWAYS;
    return spawn(world_format("%s %u", name, number).of, program, session);
}

/* In a healthy cluster. */
static void insist(uint32_t gateway, enum redis_model_verb verb, enum redis_model_key key)
{
    static struct redis_session sessions[GATEWAYS];
    const uint64_t until = os.now + HEAL_US;
    sessions[gateway].gateway = gateway;
    for (;; os_sleep(OS_SECOND)) {
        const struct redis_model_operation operation = alone(command_of(verb, key, 1));
        if (redis_session_run(&sessions[gateway], &operation, until)) {
            return;
        }
        if (os.now >= until) {
            os_fail("liveness", "all is repaired, but gateway %u does not serve %s", gateway,
                    redis_model_verb_name(verb));
        }
    }
}

/* Each waiter gets its element through the other gateway. */
static void release_waiter(struct os_process *waiter, uint32_t gateway)
{
    for (uint32_t i = 0; i < GATEWAYS && !waiter->ended; i++) {
        insist((gateway + 1) % GATEWAYS, VERB_RPUSH, MODEL_LIST_A);
        insist((gateway + 1) % GATEWAYS, VERB_RPUSH, MODEL_LIST_B);
    }
    if (!waiter->ended && !os_wait(waiter, os.now + WAKE_US_MAX)) {
        os_fail("waiters", "%s is not served, although its list has an element", waiter->name);
    }
}

static void check_quiet_watch(void)
{
    struct redis_session session = {0};
    for (uint32_t i = 0; i < QUIET_WATCHES_MAX; i++) {
        if (redis_session_run_watched(&session, draw_key(VERB_DEL),
                                      alone(command_of(VERB_SET, MODEL_STRING_A, 1)),
                                      run.write_us)) {
            return;
        }
    }
    os_fail("liveness", "EXEC fails although nobody writes the watched key");
}

static int push_twice(void *session)
{
    for (int i = 0; i < 2; i++) {
        const struct redis_model_operation push = alone(command_of(VERB_RPUSH, MODEL_LIST_A, 1));
        (void)redis_session_run(session, &push, OS_NEVER);
    }
    return 0;
}

/* Chance alone seldom puts an EXEC into one round with a write of its watched key. */
static void race_with_exec(void)
{
    struct redis_session session = {0};
    redis_session_beat_us = 16 * run.write_us;
    struct os_process *rival = spawn_client("rival", push_twice, 0);
    (void)redis_session_run_watched(&session, MODEL_LIST_A,
                                    alone(command_of(VERB_LRANGE, MODEL_LIST_A, 0)), 1);
    (void)os_join(rival);
    redis_session_beat_us = 0;
}

static void check_at_the_end(void)
{
    race_with_exec();
    /* The pages of a failed commit stay until its collection reaches their epoch. */
    insist(0, VERB_RPUSH, MODEL_LIST_A);
    insist(0, VERB_RPUSH, MODEL_LIST_B);
    insist(1, VERB_ZADD, MODEL_SORTED);
    gateways_skip_time(7200 * OS_SECOND); /* past all clocks by which something was staged */
    for (uint32_t gateway = 0; gateway < GATEWAYS; gateway++) {
        for (enum redis_model_key key = MODEL_LIST_A; key < MODEL_FILE; key++) {
            insist(gateway, reader_of(key), key);
        }
    }
    check_quiet_watch();
    redis_model_check();
    garbage_await_none();
}

static void draw_workload(void)
{
    const uint64_t all = (UINT64_C(2) << VERB_PEXPIRE) - 1;
    run.write_us = 4 * network.latency_us + world.machines[1].disk->sync_us;
    run.think_us = os_spread(4 * run.write_us, 400 * OS_MS);
    run.verbs = os_between(0, all) | (os_one_in(2) ? os_between(0, all) : 0);
    run.verbs |= 1 << VERB_RPUSH | 1 << VERB_SETNX | 1 << VERB_GETDEL;
    run.hot = (enum redis_model_key)os_between(MODEL_LIST_A, MODEL_LIST_B);
    run.next_element = 1;
    run.watches_left = os_one_in(2) ? REDIS_MODEL_WATCHES_MAX - QUIET_WATCHES_MAX - 1 : 0;
    run.operations_left = (uint32_t)os_between(OPERATIONS_MAX / 2, OPERATIONS_MAX);
    redis_session_element_bytes = os_between(1100, 2200);
}

void gate_run(void)
{
    struct os_process *actors[WORKERS_MAX + 2];
    struct os_process *waiters[GATEWAYS];
    uint32_t count = 0;
    draw_workload();
    operator_settle();
    gateways_begin(run.write_us);
    os_sleep(os_between(OS_SECOND, 2 * OS_SECOND)); /* until the sweepers are about to begin */
    faults_set(os_one_in(4) ? FAULTS_RAGE : FAULTS_CALM);
    for (const uint64_t workers = os_between(2, WORKERS_MAX); count < workers; count++) {
        actors[count] = spawn_client("client", work, count);
    }
    actors[count++] = spawn("meddler", meddle, NULL);
    if (os_one_in(2)) {
        actors[count++] = spawn("importer", export_and_import, NULL);
    }
    const uint32_t waiter_count = (uint32_t)os_between(0, GATEWAYS);
    for (uint32_t i = 0; i < waiter_count; i++) {
        waiters[i] = spawn_client("waiter", wait_for_elements, i);
    }
    for (const uint64_t until = os.now + WORK_US_MAX; run.operations_left > 0 && os.now < until;) {
        os_sleep(100 * OS_MS);
        splits_maybe_move();
    }
    run.over = true;
    gateways_calm();
    operator_settle();
    for (uint32_t i = 0; i < count; i++) {
        if (!actors[i]->ended && !os_wait(actors[i], os.now + HEAL_US)) {
            os_fail("liveness", "all is repaired, but %s gets no reply", actors[i]->name);
        }
    }
    for (uint32_t i = 0; i < waiter_count; i++) {
        release_waiter(waiters[i], i);
    }
    splits_end();
    check_at_the_end();
    if (world.apart.bits != 0) {
        gate_check_isolation();
    } else {
        gate_check_requests();
    }
}

/* Pages are large, so limits that suit tiny values would only cost time. */
void gate_run_draw_world(void)
{
    world.nodes = world.replicas = os_one_in(4) ? 3 : 1;
    world.partitions = os_one_in(8) ? 1 : (uint32_t)os_between(2, 3);
    world.apart.bits = 0;
    if (world.partitions > 1 && os_one_in(4)) {
        world.apart = kv_group_set_of((kv_group_id){1});
        world.nodes *= 2;
        world.isolation = WORLD_ISOLATION_DEFAULT;
    }
    world.level_held = false;
    world.secure = false;
    world.procedures = false;
    world.segment_bytes = 1024 * KIB;
    world.checkpoint_bytes = os_spread(512 * KIB, 4096 * KIB);
    world.chunk_bytes = 64 * KIB;
    world.log_bytes_max = 0;
    world.view_bytes_max = 0;
    world.sessions_max = 0;
    network.distant = 0;
    network.bloat = 1;
}
