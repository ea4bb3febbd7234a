/* SPDX-License-Identifier: Apache-2.0 */
/* provoked_bundles: the same MPUTs and TXNs give the same answers with and without bundles.
 * [bundles.md, BU9 to BU12]
 *
 * Each operation has one pair of keys. Odd pairs span both partitions. */
#include <inttypes.h>

#include "partition/engine/waits/engine_stuck.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/ordered.h"
#include "tests/sim/node/outage.h"
#include "tests/sim/node/overload.h"
#include "tests/sim/node/provoked.h"

#define TIMEOUT_MS (HEAL_US / OS_MS)
#define TRIES_MAX  8
#define PAIRS      16
#define KEYS       (2 * PAIRS)
#define OPERATIONS (PAIRS + 6)

/* The last two pairs meet one of these, each in its first key. */
enum obstacle { OBSTACLE_NONE, OBSTACLE_LOCK, OBSTACLE_TEXT, OBSTACLE_MOVE, OBSTACLES };
#define HINDERED 2

struct operation {
    uint32_t pair;
    bool is_mput;
    int64_t least[2]; /* for the guards of a transfer; an MPUT stores these */
    struct world_text answer;
    uint64_t timestamp;
};

static struct world_text names[KEYS];
static kv_bytes keys[KEYS];

static void name_keys(const kv_client *client)
{
    for (uint32_t i = 0, tried = 0; i < KEYS; tried++) {
        names[i] = world_format("b%03u", tried);
        keys[i] = kv_bytes_of(names[i].of, strlen(names[i].of));
        i += kv_client_partition_of(client, keys[i]) == (i % 4 == 3 ? 2 : 1);
    }
}

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct operation *operation = context;
    operation->timestamp = kv_result_timestamp(result);
    operation->answer =
        world_format("%s %" PRId64, kv_status_name(status), kv_result_number(result));
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        const kv_bytes key = kv_result_key(result, i);
        operation->answer =
            world_format("%s %.*s=%" PRId64, operation->answer.of, (int)key.size,
                         (const char *)key.data, ordered_number(kv_result_value(result, i)));
    }
}

static void submit(kv_client *client, struct operation *operation)
{
    const kv_bytes *pair = &keys[(size_t)2 * operation->pair];
    const struct world_text texts[] = {world_format("%" PRId64, operation->least[0]),
                                       world_format("%" PRId64, operation->least[1])};
    const kv_bytes values[] = {kv_bytes_of(texts[0].of, strlen(texts[0].of)),
                               kv_bytes_of(texts[1].of, strlen(texts[1].of))};
    const kv_step steps[] = {kv_step_number(KV_GUARD_AT_LEAST, pair[0], operation->least[0]),
                             kv_step_number(KV_GUARD_AT_LEAST, pair[1], operation->least[1]),
                             kv_step_number(KV_STEP_INCR, pair[0], -operation->least[0]),
                             kv_step_number(KV_STEP_INCR, pair[1], operation->least[0]),
                             kv_step_number(KV_STEP_INCR, pair[0], 1),
                             {.code = KV_STEP_GET, .key = pair[0]},
                             {.code = KV_STEP_GET, .key = pair[1]}};
    const kv_op mput = {KV_OP_MPUT, .keys = pair, .values = values, .count = 2};
    const kv_op txn = {KV_OP_TXN,           .guards = steps, .guard_count = 2,
                       .steps = steps + 2,  .step_count = 2, .otherwise = steps + 4,
                       .otherwise_count = 3};
    provoked_expect_ok(client,
                       kv_submit(client, operation->is_mput ? &mput : &txn, on_done, operation));
}

/* At most `left` operations may still be in flight after some seconds. */
static void await_all_but(kv_client *client, uint32_t left, const char *obstacle)
{
    for (const uint64_t until = os.now + 5 * OS_SECOND; kv_client_outstanding(client) > left;) {
        if (os.now > until) {
            os_fail("bundles", "%u operations wait, but only %u have %s",
                    kv_client_outstanding(client), left, obstacle);
        }
        (void)kv_client_run(client, 100);
    }
}

static kv_client *open_client(void)
{
    kv_bytes values[KEYS];
    kv_client *client = clients_open(TIMEOUT_MS);
    for (uint32_t i = 0; i < KEYS; i++) {
        values[i] = kv_bytes_of("70", 2);
    }
    provoked_expect_ok(client, kv_mput(client, keys, values, KEYS));
    return client;
}

/* The entry after the last operation gets the final values. */
static void run(kv_client *other, enum obstacle obstacle, bool bundles,
                struct operation operations[OPERATIONS + 1])
{
    const kv_bytes hindered[HINDERED] = {keys[KEYS - 4], keys[KEYS - 2]};
    const kv_op hindrances[OBSTACLES] = {
        [OBSTACLE_NONE] = {KV_OP_MGET, .keys = hindered, .count = HINDERED},
        [OBSTACLE_LOCK] = {KV_OP_LOCK, .keys = hindered, .count = HINDERED, .ttl_ms = TIMEOUT_MS},
        [OBSTACLE_TEXT] = {KV_OP_MPUT, .keys = hindered, .count = HINDERED, .values = hindered},
        [OBSTACLE_MOVE] = {KV_OP_MOVE, .keys = hindered, .count = HINDERED,
                           .partition = bundles ? 2 : 1}};
    kv_client *client = open_client();
    kv_result *result = NULL;
    provoked_expect_ok(other, kv_execute(other, &hindrances[obstacle], &result));
    for (uint32_t i = 0; i < OPERATIONS; i++) {
        submit(client, &operations[i]);
        if (!bundles) {
            (void)kv_client_run(client, 0); /* The only operation of an iteration leaves alone. */
        }
    }
    if (obstacle == OBSTACLE_LOCK) {
        await_all_but(client, HINDERED, "a locked key");
        provoked_expect_ok(other, kv_unlock(other, kv_result_token(result)));
    }
    await_all_but(client, 0, "a reason");
    kv_result_free(result);
    provoked_expect_ok(other, kv_mget(other, keys, KEYS, &result));
    on_done(&operations[OPERATIONS], KV_OK, result);
    kv_result_free(result);
    kv_client_close(&client);
}

/* Pairs 2 and 4 are written several times. */
static void compare(kv_client *other, enum obstacle obstacle)
{
    static struct operation single[OPERATIONS + 1], bundled[OPERATIONS + 1];
    for (uint32_t i = 0; i < OPERATIONS; i++) {
        single[i] = (struct operation){.pair = i < PAIRS ? i : 2 * (uint32_t)os_between(1, 2)};
        single[i].is_mput = os_one_in(3);
        single[i].least[0] = (int64_t)os_between(1, 100);
        single[i].least[1] = (int64_t)os_between(1, 100);
        bundled[i] = single[i];
    }
    run(other, obstacle, /* bundles */ false, single);
    run(other, obstacle, /* bundles */ true, bundled);
    for (uint32_t i = 0; i <= OPERATIONS; i++) {
        if (strcmp(single[i].answer.of, bundled[i].answer.of) != 0) {
            os_fail("bundles", "operation %u gives '%s', but with bundles '%s'", i,
                    single[i].answer.of, bundled[i].answer.of);
        }
    }
    for (uint32_t i = 3; i < PAIRS; i += 2) {
        if (single[i].timestamp == single[1].timestamp) {
            os_fail("bundles", "two commands that left alone share a timestamp");
        }
        if (bundled[i].timestamp == bundled[1].timestamp) {
            os_count(COUNT_SPANNING_MEMBERS);
        }
    }
}

/* The state of the delivered commands at the leader which admitted the latest request. */
static enum { NOT_ASKED, NONE_IS_LATE, ONE_IS_LATE } leader_knew;

OS_WRAP(engine_stuck_would_queue, bool, (const struct engine *engine), (engine))
{
    const bool has_late = engine_stuck_has_late(engine, (kv_instant){os_monotonic_us()});
    leader_knew = has_late ? ONE_IS_LATE : NONE_IS_LATE;
    return __real_engine_stuck_would_queue(engine);
}

/* Let partition 2 fail amid commands that share a key with pair 2, and send a bundle before the
 * failure is noticed. Return whether one of the commands was delivered and late, as BU12 requires.
 * A change of the leader can delay its delivery. */
static bool meet_stuck_key(kv_client *client, kv_client *other, uint64_t far,
                           struct operation operations[PAIRS])
{
    const kv_bytes spanning[] = {keys[4], keys[3]};
    const kv_step steps[] = {kv_step_number(KV_STEP_INCR, spanning[0], 1),
                             kv_step_number(KV_STEP_INCR, spanning[1], 1)};
    const kv_op txn = {KV_OP_TXN, .steps = steps, .step_count = 2};
    for (uint32_t i = 0; i < PAIRS; i++) {
        provoked_expect_ok(other, kv_submit(other, &txn, NULL, NULL));
    }
    await_all_but(other, PAIRS - 1, "a predecessor");
    outage_cut_routes(far, /* cut */ true);
    /* The command must be late by BU12, and round trips include syncs. */
    os_sleep(100 * OS_MS + 16 * world.machines[1].disk->sync_us);
    for (uint32_t pair = 0; pair < PAIRS; pair += 2) {
        operations[pair] = (struct operation){.pair = pair};
        submit(client, &operations[pair]);
    }
    leader_knew = NOT_ASKED;
    while (leader_knew == NOT_ASKED && kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, 1);
    }
    return leader_knew != NONE_IS_LATE;
}

/* [BU12] Only the member with the stuck key waits. */
static void pass_stuck_key(kv_client *other)
{
    static struct operation operations[PAIRS];
    const uint64_t far = outage_machines_of((kv_group_id){2});
    kv_client *client = open_client();
    (void)kv_client_keep_order(client, false); /* Both stand for unrelated callers. */
    (void)kv_client_keep_order(other, false);
    for (uint32_t tries = 1; !meet_stuck_key(client, other, far, operations); tries++) {
        if (tries == TRIES_MAX) {
            os_fail("bundles", "no command was delivered and late when its partition failed");
        }
        outage_cut_routes(far, /* cut */ false);
        await_all_but(client, 0, "a reason");
        await_all_but(other, 0, "a reason");
    }
    await_all_but(client, 1, "a stuck key");
    os_sleep(OS_SECOND); /* Now the bundle for both partitions gets no answer. */
    for (uint32_t pair = 1; pair < PAIRS; pair += 2) {
        operations[pair] = (struct operation){.pair = pair};
        submit(client, &operations[pair]);
    }
    const kv_op near = {KV_OP_INCR, .key = keys[KEYS - 2], .number = 1};
    provoked_expect_ok(client, kv_submit(client, &near, NULL, NULL));
    await_all_but(client, 1 + PAIRS / 2, "a key in the failed partition");
    outage_cut_routes(far, /* cut */ false);
    await_all_but(client, 0, "a reason");
    await_all_but(other, 0, "a reason");
    (void)kv_client_keep_order(other, true);
    kv_client_close(&client);
}

void provoked_check_bundles(kv_client *other)
{
    name_keys(other);
    compare(other, OBSTACLE_NONE);
    pass_stuck_key(other);
    compare(other, (enum obstacle)os_between(OBSTACLE_LOCK, OBSTACLE_MOVE));
}
