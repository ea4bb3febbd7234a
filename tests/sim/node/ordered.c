/* SPDX-License-Identifier: Apache-2.0 */
/* ordered: the writers and the operator of the profile; see the header. */
#include "tests/sim/node/ordered.h"

#include <inttypes.h>
#include <stdlib.h>

#include "partition/command/call.h"
#include "tests/sim/history/members.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/procedures.h"

#define RUN_US_MAX (20 * OS_SECOND)

struct ordered ordered;

static struct {
    uint64_t think_us;
    uint32_t writes, ranges_left;
    bool over;
} run;

struct writer {
    uint32_t number;
    kv_client *client;
    int64_t steps;
    struct ordered_answered answered;
};

static kv_bytes bytes_of(const char *text)
{
    return kv_bytes_of(text, strlen(text));
}

int64_t ordered_number(kv_bytes value)
{
    return value.size == 0
               ? 0
               : strtoll(world_format("%.*s", (int)value.size, (const char *)value.data).of, NULL,
                         10);
}

/* ---- Writers ---- */

static kv_policy any_policy(void)
{
    return (kv_policy)os_between(KV_POLICY_DEFAULT, KV_POLICY_BORROW);
}

static void transfer(struct writer *writer)
{
    const uint32_t from = (uint32_t)os_between(0, ORDERED_ACCOUNTS - 1);
    const uint32_t to = (from + (uint32_t)os_between(1, ORDERED_ACCOUNTS - 1)) % ORDERED_ACCOUNTS;
    const int64_t money = (int64_t)os_between(1, 1000);
    const kv_bytes keys[] = {ordered_key(from), ordered_key(to)};
    const kv_step steps[] = {kv_step_number(KV_STEP_INCR, keys[0], -money),
                             kv_step_number(KV_STEP_INCR, keys[1], money)};
    kv_op op = {.code = KV_OP_TXN, .steps = steps, .step_count = 2};
    if (!os_one_in(8)) {
        op.policy = any_policy();
        (void)kv_execute(writer->client, &op, NULL);
    } else if (kv_lock(writer->client, keys, 2, &(kv_lock_options){.ttl_ms = 1000}, &op.token) ==
               KV_OK) {
        (void)kv_execute(writer->client, &op, NULL);
        (void)kv_execute(writer->client, &op, NULL);
        (void)kv_unlock(writer->client, op.token);
    }
}

static void cause(struct writer *writer)
{
    const kv_step steps[] = {kv_step_number(KV_STEP_INCR, ordered_key(ORDERED_CAUSE), 1),
                             kv_step_number(KV_STEP_INCR, ordered_key(ORDERED_LINK), 1)};
    const kv_op op = {.code = KV_OP_TXN, .steps = steps, .step_count = 2, .policy = any_policy()};
    (void)kv_execute(writer->client, &op, NULL);
}

static void effect(struct writer *writer)
{
    kv_result *link = NULL;
    if (kv_get(writer->client, ordered_key(ORDERED_LINK), &link) == KV_OK) {
        const kv_bytes value = kv_result_value(link, 0);
        const kv_step guard = kv_step_of(KV_GUARD_EQ, ordered_key(ORDERED_LINK), value);
        const kv_step put = kv_step_of(KV_STEP_PUT, ordered_key(ORDERED_EFFECT), value);
        const kv_op op = {
            .code = KV_OP_TXN, .guards = &guard, .guard_count = 1, .steps = &put, .step_count = 1};
        (void)kv_execute(writer->client, &op, NULL);
    }
    kv_result_free(link);
}

static void call(struct writer *writer)
{
    const char *row = ordered.names[ORDERED_CALLS + writer->number] + strlen(PROCEDURES_TAG);
    kv_result *result = NULL;
    if (kv_call(writer->client, PROCEDURES_TAG, PROCEDURES_COUNT, bytes_of(row), &result) ==
        KV_OK) {
        writer->answered.calls = ordered_number(kv_result_value(result, 0));
    }
    kv_result_free(result);
}

static void take_steps(struct writer *writer)
{
    for (uint32_t left = 2; left > 0 && writer->steps + 1 < ORDERED_STEPS_MAX; left--) {
        if (world.procedures && os_one_in(3)) {
            call(writer);
        }
        const int64_t step = ++writer->steps;
        const uint32_t key =
            ORDERED_STEPS + writer->number * ORDERED_STEP_KEYS + (uint32_t)step % ORDERED_STEP_KEYS;
        ordered.before[writer->number][step] = writer->answered;
        if (kv_put(writer->client, ordered_key(key), bytes_of(world_format("%" PRId64, step).of)) ==
            KV_OK) {
            writer->answered.step = step;
        }
    }
}

/* Half of the moves go to the newest partition, which a watch may not know yet. */
static void move(struct writer *writer)
{
    const kv_bytes key = ordered_key((uint32_t)os_between(0, ORDERED_CALLS - 1));
    const uint32_t newest = hosts_map()->partitions;
    (void)kv_move(writer->client, &key, 1, os_one_in(2) ? newest : (uint32_t)os_between(1, newest),
                  NULL);
}

static void put_expiring(struct writer *writer)
{
    const kv_op op = {.code = KV_OP_PUT,
                      .key = ordered_key(ORDERED_EXPIRING),
                      .value = bytes_of("1"),
                      .ttl_ms = (uint32_t)os_spread(1, 300)};
    (void)kv_execute(writer->client, &op, NULL);
}

/* The range has all its rows, or only the first. */
static void fill_and_clear_range(struct writer *writer)
{
    static char names[ORDERED_RANGE_ROWS][SPLITS_NAME_BYTES];
    static kv_bytes keys[ORDERED_RANGE_ROWS];
    static kv_bytes values[ORDERED_RANGE_ROWS];
    if (run.ranges_left == 0) {
        return;
    }
    run.ranges_left--;
    for (uint32_t i = 0; i < ORDERED_RANGE_ROWS; i++) {
        (void)snprintf(names[i], sizeof names[i], ORDERED_PREFIX "r%u", i);
        keys[i] = bytes_of(names[i]);
        values[i] = bytes_of("1");
    }
    const kv_step steps[] = {kv_step_of(KV_STEP_DELETE_RANGE, bytes_of(ORDERED_PREFIX "r"),
                                        bytes_of(ORDERED_PREFIX "s")),
                             kv_step_of(KV_STEP_PUT, keys[0], values[0])};
    (void)kv_mput(writer->client, keys, values, ORDERED_RANGE_ROWS);
    (void)kv_execute(writer->client, &(kv_op){.code = KV_OP_TXN, .steps = steps, .step_count = 2},
                     NULL);
}

static int write_all(void *number)
{
    static void (*const kinds[])(struct writer *writer) = {
        transfer, transfer,   transfer,   transfer, cause,        effect,
        move,     take_steps, take_steps, move,     put_expiring, fill_and_clear_range};
    struct writer writer = {*(const uint32_t *)number,
                            .client = clients_open(os_spread(500, 8000))};
    while (!run.over) {
        kinds[os_between(0, sizeof kinds / sizeof kinds[0] - 1)](&writer);
        run.writes++;
        os_sleep(os_between(0, 2 * run.think_us));
    }
    kv_client_close(&writer.client);
    return 0;
}

/* ---- The operator ---- */

static void name_keys(void)
{
    for (uint32_t key = 0; key < ORDERED_KEYS; key++) {
        (void)snprintf(ordered.names[key], sizeof ordered.names[key], "%s%c",
                       key >= ORDERED_CALLS  ? PROCEDURES_TAG
                       : key == ORDERED_LINK ? "u"
                                             : ORDERED_PREFIX,
                       (char)('A' + key));
    }
}

void ordered_mark_buckets(const struct wire_homes *homes, bool ret[KV_BUCKETS])
{
    for (uint32_t key = 0; key < ORDERED_KEYS; key++) {
        ret[wire_bucket_in(homes, kv_slice_of_text(ordered.names[key]))] = true;
    }
}

static void prepare(void)
{
    name_keys();
    operator_settle();
    operator_raise_level();
    if (world.procedures) {
        operator_insist("procedures use " PROCEDURES_FILE);
    }
    splits_begin(ordered.names, ORDERED_CALLS);
    ordered.previous = os_one_in(2);
    if (ordered.previous) {
        operator_insist("watch keep-previous " ORDERED_PREFIX);
    }
    run.ranges_left = !world.splits && os_one_in(4);
}

static void disturb(void)
{
    struct host *host = hosts_any();
    if (os_one_in(3)) {
        ordered.disturbed = true;
        host_kill(host);
    } else if (os_one_in(2)) {
        (void)os_join(operator_kvctl("leader transfer %u --timeout 1s",
                                     (unsigned)os_between(0, world.partitions)));
    } else {
        network_reset(host->machine->number);
    }
}

static struct os_process *spawn(uint32_t client, int (*program)(void *context))
{
    static uint32_t numbers[ORDERED_WRITERS + 2];
    numbers[client] = client;
    struct os_process *process =
        os_spawn(&world.machines[1 + WORLD_HOSTS + client], world_format("client %u", client).of,
                 program, &numbers[client]);
    world_identify(process);
    return process;
}

void ordered_run(void)
{
    struct os_process *clients[ORDERED_WRITERS + 2];
    const bool rages = os_one_in(3);
    const uint64_t write_us = 4 * network.latency_us + world.machines[1].disk->sync_us +
                              (network.distant != 0 ? network.distance_us : world.zones_us);
    run.think_us = os_spread(write_us / 16, write_us) + (rages ? 20 * OS_MS : 0);
    prepare();
    ordered.disturbed = rages;
    clients[ORDERED_WRITERS] = spawn(ORDERED_WRITERS, ordered_follow);
    clients[ORDERED_WRITERS + 1] = spawn(ORDERED_WRITERS + 1, ordered_drop_in);
    for (uint32_t i = 0; i < ORDERED_WRITERS; i++) {
        clients[i] = spawn(i, write_all);
    }
    members_begin(run.think_us);
    faults_set(rages ? FAULTS_RAGE : FAULTS_CALM);
    const uint32_t writes = (uint32_t)os_between(100, 400);
    const uint64_t until = os.now + RUN_US_MAX;
    for (bool grown = os_one_in(2); run.writes < writes && os.now < until;) {
        os_sleep(os_spread(write_us, 40 * write_us));
        splits_maybe_move();
        if (!grown && os_one_in(4)) {
            grown = operator_add_partition();
        } else if (os_one_in(12)) {
            disturb();
        }
    }
    run.over = true;
    operator_settle();
    for (uint32_t i = 0; i < ORDERED_WRITERS; i++) {
        (void)os_join(clients[i]);
    }
    members_end();
    splits_end();
    ordered.finishing = true;
    (void)os_join(clients[ORDERED_WRITERS]);
    (void)os_join(clients[ORDERED_WRITERS + 1]);
}
