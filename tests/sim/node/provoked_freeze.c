/* SPDX-License-Identifier: Apache-2.0 */
/* provoked_freeze: once a freeze has returned, no write changes its prefix, whichever leader takes
 * the write, and a refused write is never executed. [freeze.md, FZ2 and FZ6] */
#include <inttypes.h>

#include "multicast/node/membership/node_directory.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/ordered.h"
#include "tests/sim/node/outage.h"
#include "tests/sim/node/provoked.h"

#define TIMEOUT_MS (HEAL_US / OS_MS)
#define ROUNDS     3

/* With this many under way, a write is often admitted before a freeze and delivered after it. */
#define WRITES_MAX 4

/* A wait of this length lets a write that was let through take effect. */
#define SETTLE_US (300 * OS_MS)

static const kv_bytes prefix = {"f", 1};
static const kv_bytes keys[] = {{"f1", 2}, {"f2", 2}}; /* in partitions 1 and 2 */

/* These machines hear no gossip, so their maps stay old. */
static uint64_t deaf;

OS_WRAP(node_directory_on_news, void,
        (struct node * node, kv_node_id from, const struct wire_news *news), (node, from, news))
{
    if ((deaf >> os.self->machine->number & 1) == 0) {
        __real_node_directory_on_news(node, from, news);
    }
}

struct tally {
    int64_t acknowledged, in_doubt, refused;
};

static void on_write(void *context, kv_status status, kv_result *result)
{
    struct tally *tally = context;
    (void)result;
    tally->acknowledged += status == KV_OK;
    tally->in_doubt += kv_status_in_doubt(status);
    tally->refused += status == KV_REFUSED;
}

/* Every write adds 1 to the key of partition 2. */
static void submit_write(kv_client *client, bool spans, struct tally *tally)
{
    const kv_step steps[] = {kv_step_number(KV_STEP_INCR, keys[1], 1),
                             kv_step_number(KV_STEP_INCR, keys[0], 1)};
    const kv_op op = {KV_OP_TXN, .steps = steps, .step_count = spans ? 2 : 1};
    provoked_expect_ok(client, kv_submit(client, &op, on_write, tally));
}

static void await_all(kv_client *client)
{
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, -1);
    }
}

struct writer {
    struct tally tally;
    bool stops;
};

static int write_keys(void *context)
{
    struct writer *writer = context;
    kv_client *client = clients_open(TIMEOUT_MS);
    while (!writer->stops) {
        if (kv_client_outstanding(client) < WRITES_MAX) {
            submit_write(client, os_one_in(2), &writer->tally);
        }
        clients_let_run(client, os_between(0, 4 * OS_MS));
    }
    await_all(client);
    kv_client_close(&client);
    return 0;
}

static int64_t read_count(kv_client *client)
{
    kv_result *result = NULL;
    provoked_expect_ok(client, kv_get(client, keys[1], &result));
    const int64_t count = ordered_number(kv_result_value(result, 0));
    kv_result_free(result);
    return count;
}

static void expect_count(kv_client *client, int64_t frozen)
{
    const int64_t found = read_count(client);
    if (found != frozen) {
        os_fail("freeze", "a frozen key has changed from %" PRId64 " to %" PRId64, frozen, found);
    }
}

/* Only the leader of partition 2 hears of the freeze. A replica with an old map then takes over:
 * by a transfer, or after a power cut, when it has not yet executed its log again. */
static void freeze_and_replace_leader(kv_client *client, const struct tally *tally, bool cuts_power)
{
    const uint64_t machines = outage_machines_of((kv_group_id){2});
    struct host *first = &world.hosts[world.nodes - 1];
    operator_insist(world_format("leader transfer 2 --to %u", first->node).of);
    deaf = machines & ~host_bit(first);
    provoked_expect_ok(client, kv_freeze(client, prefix, KV_FROZEN));
    const int64_t frozen = read_count(client);
    if (cuts_power) {
        EACH_HOST(host)
        {
            if ((machines & host_bit(host)) != 0) {
                host_cut_power(host);
            }
        }
    } else {
        operator_insist(world_format("leader transfer 2 --to %u", first->node - 1U).of);
    }
    expect_count(client, frozen);
    const int64_t refused = tally->refused;
    clients_let_run(client, SETTLE_US);
    expect_count(client, frozen);
    if (tally->refused > refused) {
        os_count(COUNT_FROZEN_WRITES);
    }
    deaf = 0;
    provoked_expect_ok(client, kv_freeze(client, prefix, KV_THAWED));
}

/* The write has been admitted, and waits for a lock in the oracle's line. */
static void freeze_behind_lock(kv_client *client, struct tally *tally)
{
    const kv_op lock = {KV_OP_LOCK, .keys = &keys[0], .count = 1, .ttl_ms = TIMEOUT_MS};
    kv_client *waiter = clients_open(TIMEOUT_MS);
    kv_result *grant = NULL;
    provoked_expect_ok(client, kv_execute(client, &lock, &grant));
    submit_write(waiter, /* spans */ true, tally);
    clients_let_run(waiter, SETTLE_US);
    provoked_expect_ok(client, kv_freeze(client, prefix, KV_FROZEN));
    const int64_t frozen = read_count(client);
    provoked_expect_ok(client, kv_unlock(client, kv_result_token(grant)));
    kv_result_free(grant);
    await_all(waiter);
    if (tally->refused != 1) {
        os_fail("freeze", "a write that has waited for a lock is not refused");
    }
    expect_count(client, frozen);
    provoked_expect_ok(client, kv_freeze(client, prefix, KV_THAWED));
    kv_client_close(&waiter);
}

void provoked_check_freeze(kv_client *client)
{
    struct writer writer = {0};
    for (uint32_t i = 0; i < 2; i++) {
        provoked_expect_ok(client, kv_create(client, keys[i], kv_bytes_of("0", 1), i + 1));
    }
    freeze_behind_lock(client, &writer.tally);
    struct os_process *process =
        os_spawn(&world.machines[OS_MACHINES - 1], "frozen writer", write_keys, &writer);
    world_identify(process);
    for (uint32_t round = 0; round < ROUNDS; round++) {
        clients_let_run(client, os_between(0, 100 * OS_MS));
        freeze_and_replace_leader(client, &writer.tally, /* cuts_power */ round == ROUNDS - 1);
    }
    writer.stops = true;
    (void)os_join(process);
    const int64_t count = read_count(client);
    const struct tally *tally = &writer.tally;
    if (count < tally->acknowledged || count > tally->acknowledged + tally->in_doubt) {
        os_fail("freeze",
                "%" PRId64 " writes were acknowledged and %" PRId64 " in doubt, but %" PRId64
                " were executed",
                tally->acknowledged, tally->in_doubt, count);
    }
    operator_await_health();
}
