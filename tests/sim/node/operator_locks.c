/* SPDX-License-Identifier: Apache-2.0 */
/* operator_locks: lets requests wait for locks, and checks docs/internals/protocol/lock-waits.md:
 *
 * 1. A waiting request delays nothing but later locks on its keys.
 * 2. Locks are granted in the order of their requests, also across restarts.
 * 3. A caller that has gone is granted nothing, and its write is not executed.
 * 4. Locks that follow each other without a gap starve no write, no other lock, no range
 *    delete that is repeated, and no move of their tag. */
/* Tests LN1 and LN2 of oracle_wait_queue.h. */
#include <string.h>

#include "client/lib/kv_read.h"
#include "tests/sim/node/operator.h"

/* For one command: ten election timeouts. */
#define PROBE_MS 10000

/* Longer than the task, so that a lock which was granted by mistake stays in the way. */
#define LONG_MS 600000

/* Until a caller that was killed counts as gone (LW5), with room for drifting clocks. */
#define SILENT_US (14 * OS_SECOND)

/* A gap is demanded only if nodes are at most this far apart. */
#define GAP_TRAVEL_US_MAX (100 * OS_MS)

#define WAITERS_MAX       4
#define CONTENDERS        3
#define TAG               "{line}"

/* The first waiter wants all keys but FREE; the others want the first one. */
enum { FIRST, SECOND, WANTED, FREE, KEYS };

static struct scene {
    char texts[KEYS][24];
    kv_bytes keys[KEYS];
    kv_client *client;
    uint32_t queued, granted;
    struct os_process *waiters[WAITERS_MAX];
    bool has_tag, is_over;
} scene;

static void begin_scene(void)
{
    static uint32_t count;
    scene = (struct scene){.client = clients_open(PROBE_MS), .has_tag = os_one_in(2)};
    for (uint32_t i = 0; i < KEYS; i++) {
        const int size = snprintf(scene.texts[i], sizeof scene.texts[i], "%sline%u",
                                  scene.has_tag ? TAG : "", ++count);
        scene.keys[i] = kv_bytes_of(scene.texts[i], (size_t)size);
    }
}

static struct os_process *spawn(const char *name, int (*run)(void *), void *context)
{
    struct os_process *process = os_spawn(&world.machines[0], name, run, context);
    world_identify(process);
    return process;
}

/* Returns the token, if it was a LOCK. */
static kv_token expect(kv_client *client, const char *what, kv_op op, kv_status wanted)
{
    kv_result *result = NULL;
    const kv_status status = kv_execute(client, &op, &result);
    if (status != wanted) {
        os_fail("locks", "%s ends with %s instead of %s: %s", what, kv_status_name(status),
                kv_status_name(wanted), kv_client_error(client));
    }
    const kv_token token = kv_result_token(result);
    kv_result_free(result);
    return token;
}

static kv_op lock_of(uint32_t first, uint32_t count)
{
    return (kv_op){
        .code = KV_OP_LOCK, .keys = &scene.keys[first], .count = count, .ttl_ms = LONG_MS};
}

static kv_op write_of(uint32_t first, uint32_t count)
{
    const kv_bytes *keys = &scene.keys[first];
    return count == 1 ? (kv_op){.code = KV_OP_PUT, .key = keys[0], .value = keys[0]}
                      : (kv_op){.code = KV_OP_MPUT, .keys = keys, .values = keys, .count = count};
}

static void unlock(kv_client *client, kv_token token)
{
    (void)expect(client, "an unlock", (kv_op){.code = KV_OP_UNLOCK, .token = token}, KV_OK);
}

/* ---- 1 to 3 ---- */

static int wait_in_line(void *slot)
{
    const uint32_t place = (uint32_t)((struct os_process **)slot - scene.waiters);
    kv_client *client = clients_open(LONG_MS);
    const kv_token token =
        expect(client, "a waiting lock", lock_of(FIRST, place == 0 ? FREE : 1), KV_OK);
    if (place != scene.granted) {
        os_fail("locks", "request %u is granted before request %u", place, scene.granted);
    }
    scene.granted++;
    unlock(client, token);
    kv_client_close(&client);
    return 0;
}

static void count_rows(void *count, kv_status status, kv_result *result)
{
    (void)status;
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        const kv_bytes key = kv_result_key(result, i);
        *(uint32_t *)count += key.size == scene.keys[FIRST].size &&
                              memcmp(key.data, scene.keys[FIRST].data, key.size) == 0;
    }
}

/* Count the holder and the waiters of the first key. Other clients' locks can fill a whole page of
 * the list, and a question that names the key shows only the first waiters. So this one has a
 * range, for which the common prefix of its bounds stands. */
static uint32_t count_listed(void)
{
    const kv_op op = {.code = KV_OP_LOCKS, .from = scene.keys[FIRST], .to = scene.keys[FIRST]};
    uint32_t count = 0;
    if (kv_submit_read(scene.client, &op, false, count_rows, &count) == KV_OK) {
        while (kv_client_run(scene.client, -1) == 0) {
        }
    }
    return count;
}

static void queue_waiters(uint32_t count)
{
    for (; count > 0; count--) {
        struct os_process **slot = &scene.waiters[scene.queued++];
        const uint64_t until = os.now + PROBE_MS * OS_MS;
        *slot = spawn("waiter", wait_in_line, slot);
        /* A request that is being ordered is listed too, so look twice. */
        for (uint32_t seen = 0; seen < 2; seen += count_listed() == 1 + scene.queued) {
            os_sleep(100 * OS_MS + 2 * world_travel_us());
            if (os.now > until) {
                os_fail("locks", "waiting request %u is not listed", scene.queued);
            }
        }
    }
}

static int give_up(void *op)
{
    kv_client *client = clients_open(LONG_MS);
    (void)kv_execute(client, op, NULL);
    for (;;) { /* keep the client connected */
        (void)kv_client_run(client, 100);
        os_sleep(100 * OS_MS);
    }
    return 0;
}

/* Each caller reaches its deadline, or is killed while it waits. */
static void let_callers_go(void)
{
    kv_op ops[] = {write_of(FIRST, 1), write_of(FIRST, KEYS), lock_of(FIRST, 1)};
    struct os_process *callers[sizeof ops / sizeof ops[0]];
    const bool kills = os_one_in(2);
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        ops[i].deadline_us = kills ? 0 : kv_now_us() + os_spread(50 * OS_MS, 2 * OS_SECOND);
        callers[i] = spawn("caller", give_up, &ops[i]);
    }
    os_sleep(kills ? os_spread(OS_MS, 2 * OS_SECOND) : 5 * OS_SECOND);
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        os_exit(callers[i], OS_KILLED);
    }
    os_sleep(kills ? SILENT_US : 0);
    for (const uint64_t until = os.now + 2 * SILENT_US; count_listed() != 1 + scene.queued;) {
        os_sleep(OS_SECOND); /* a new leader of the oracle begins to count again */
        if (os.now > until || !kills) {
            os_fail("locks", "the line does not have just those whose callers wait");
        }
    }
}

/* A drawn patience may be so short that healthy groups veto each of kvctl's markers. */
static void back_up_beside_waiters(void)
{
    const struct world_text command = world_format("backup %s.kvb", scene.texts[FIRST]);
    if (world.isolation != WORLD_ISOLATION_DEFAULT) {
        operator_insist(command.of);
    } else if (os_join(operator_kvctl("%s", command.of)) != 0) {
        os_fail("locks", "a backup fails while locks wait");
    }
}

static void probe_beside_waiters(void)
{
    kv_client *client = scene.client;
    kv_op overtaker = lock_of(WANTED, 1);
    overtaker.no_wait = true;
    (void)expect(client, "a lock behind a waiter", overtaker, KV_LOCKED);
    (void)expect(client, "a write of a waiter's other key", write_of(WANTED, 2), KV_OK);
    (void)expect(client, "a read of a waiter's other key",
                 (kv_op){.code = KV_OP_GET, .key = scene.keys[WANTED]}, KV_OK);
    if (os_one_in(4)) {
        back_up_beside_waiters();
    }
}

static void restart_from_checkpoints(void)
{
    (void)os_join(operator_kvctl("checkpoint --timeout 5s"));
    EACH_HOST(host)
    {
        host_kill(host);
    }
    operator_await_health();
}

static void check_line(void)
{
    const kv_token first = expect(scene.client, "a lock", lock_of(FIRST, 1), KV_OK);
    const kv_token second = expect(scene.client, "a lock", lock_of(SECOND, 1), KV_OK);
    queue_waiters((uint32_t)os_between(1, WAITERS_MAX - 1));
    probe_beside_waiters();
    let_callers_go();
    if (os_one_in(3)) {
        restart_from_checkpoints();
    }
    queue_waiters(1);
    unlock(scene.client, first);
    os_sleep(os_spread(OS_MS, 2 * OS_SECOND));
    unlock(scene.client, second);
    for (const uint64_t until = os.now + HEAL_US; scene.granted < scene.queued;) {
        os_sleep(100 * OS_MS);
        if (os.now > until) {
            os_fail("locks", "all holders have unlocked, but request %u waits", scene.granted);
        }
    }
    for (uint32_t i = 0; i < scene.queued; i++) {
        (void)os_join(scene.waiters[i]);
    }
    (void)expect(scene.client, "a read of what only callers who have gone wrote",
                 (kv_op){.code = KV_OP_GET, .key = scene.keys[FIRST]}, KV_NOT_FOUND);
    os_count(COUNT_LINES);
}

/* ---- 4 ---- */

static int contend(void *op)
{
    kv_client *client = clients_open(LONG_MS);
    while (!scene.is_over) {
        const kv_token token = expect(client, "a contended lock", *(const kv_op *)op, KV_OK);
        os_sleep(os_spread(20 * OS_MS, 200 * OS_MS));
        unlock(client, token);
    }
    kv_client_close(&client);
    return 0;
}

/* [lock-waits.md, LG1 to LG3] Between distant nodes, a gap may end before the next try arrives. */
static void delete_range_beside_contenders(kv_client *client)
{
    const kv_bytes key = scene.keys[FIRST];
    const kv_step step = kv_step_of(KV_STEP_DELETE_RANGE, key, kv_bytes_of(key.data, key.size + 1));
    const kv_op op = {.code = KV_OP_TXN, .steps = &step, .step_count = 1};
    const uint64_t until = os.now + HEAL_US;
    while (world_travel_us() <= GAP_TRAVEL_US_MAX && kv_execute(client, &op, NULL) == KV_LOCKED) {
        if (os.now > until) {
            os_fail("locks", "locks leave no gap for a range delete");
        }
        os_sleep(100 * OS_MS);
    }
}

static void move_tag_beside_contenders(void)
{
    const kv_group_id group = {(uint16_t)os_between(1, hosts_map()->partitions)};
    if (scene.has_tag && world_travel_us() <= GAP_TRAVEL_US_MAX &&
        !kv_group_set_has(hosts_map()->wanted.retired, group)) {
        operator_insist(world_format("move --tag " TAG " --to %u --yes", (unsigned)group.value).of);
        operator_insist("move --tag " TAG " --home --yes");
    }
}

static void check_starvation(void)
{
    struct os_process *contenders[CONTENDERS];
    kv_op ops[CONTENDERS];
    const bool shared = os_one_in(2);
    const bool in_turn = os_one_in(2);
    for (uint32_t i = 0; i < CONTENDERS; i++) {
        ops[i] = lock_of(in_turn ? i % 2 : FIRST, 1);
        ops[i].shared = shared;
        contenders[i] = spawn("contender", contend, &ops[i]);
    }
    kv_client *client = clients_open(PROBE_MS + 20 * world_travel_us() / OS_MS);
    os_sleep(os_spread(100 * OS_MS, OS_SECOND));
    (void)expect(client, "a put beside contenders", write_of(FIRST, 1), KV_OK);
    (void)expect(client, "a write of two keys beside contenders", write_of(FIRST, 2), KV_OK);
    unlock(client, expect(client, "a lock beside contenders", lock_of(FIRST, 2), KV_OK));
    delete_range_beside_contenders(client);
    move_tag_beside_contenders();
    kv_client_close(&client);
    scene.is_over = true;
    for (uint32_t i = 0; i < CONTENDERS; i++) {
        (void)os_join(contenders[i]);
    }
}

bool operator_queue_for_locks(void)
{
    if (world.sessions_max != 0) { /* a waiter would lose its session */
        return false;
    }
    operator_settle();
    operator_raise_level();
    begin_scene();
    check_line();
    check_starvation();
    kv_client_close(&scene.client);
    return true;
}
