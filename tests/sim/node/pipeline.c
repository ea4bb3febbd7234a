/* SPDX-License-Identifier: Apache-2.0 */
/* pipeline: a client raises and reads a few counters among the faults, also in runs,
 * and cancels some operations. Another client locks and moves those keys. The first client also
 * deletes a range between a put and a get of a key in it. [client.md, KO1 to KO4, RU1 to RU3] */
#include <inttypes.h>
#include <string.h>

#include "multicast/base/assert.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/ordered.h"

#define KEYS       3
#define OPERATIONS 24
#define TIMEOUT_MS 2000

static const kv_bytes keys[KEYS] = {{"piped0", 6}, {"piped1", 6}, {"piped2", 6}};

struct piped {
    uint32_t first, count; /* The operation has these keys. */
    bool raises;
    bool is_plain; /* The operation is an INCR or a GET. */
    kv_status status;
    int64_t seen[KEYS];
};

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct piped *piped = context;
    piped->status = status;
    if (piped->is_plain && piped->raises) {
        piped->seen[piped->first] = kv_result_number(result);
        return;
    }
    for (uint32_t i = 0; i < piped->count && status == KV_OK; i++) {
        KV_ASSERT(piped->first + i < KEYS);
        piped->seen[piped->first + i] =
            kv_result_present(result, i) ? ordered_number(kv_result_value(result, i)) : 0;
    }
}

static void submit(kv_client *client, struct piped *piped, bool is_plain)
{
    kv_step steps[KEYS];
    piped->first = (uint32_t)os_between(0, KEYS - 1);
    piped->is_plain = is_plain;
    piped->count = is_plain ? 1 : (uint32_t)os_between(1, KEYS - piped->first);
    piped->raises = !os_one_in(3);
    for (uint32_t i = 0; i < piped->count; i++) {
        steps[i] = kv_step_number(KV_STEP_INCR, keys[piped->first + i], 1);
    }
    const kv_op raise = {KV_OP_TXN, .steps = steps, .step_count = piped->count};
    const kv_op read = {KV_OP_MGET, .keys = keys + piped->first, .count = piped->count};
    const kv_op plain = {piped->raises ? KV_OP_INCR : KV_OP_GET, .key = keys[piped->first],
                         .number = piped->raises};
    const kv_op *wide = piped->raises ? &raise : &read;
    piped->status = kv_submit(client, is_plain ? &plain : wide, on_done, piped);
}

/* A write in doubt may land at any later time, so a counter may also rise by more. */
static void judge(const struct piped all[OPERATIONS], uint32_t key)
{
    int64_t last = 0;
    for (const struct piped *piped = all; piped < all + OPERATIONS; piped++) {
        if (piped->status != KV_OK || key < piped->first || key >= piped->first + piped->count) {
            continue;
        }
        if (piped->seen[key] < last + piped->raises) {
            os_fail("pipeline", "operation %td sees %" PRId64 " in key %u after %" PRId64,
                    piped - all, piped->seen[key], key, last);
        }
        last = piped->seen[key];
    }
}

static void on_status(void *context, kv_status status, kv_result *result)
{
    (void)result;
    *(kv_status *)context = status;
}

/* The range delete names no key, so only its range can keep it between the other two. The key is
 * new each time, because a write in doubt may land later. */
static void check_range(kv_client *client)
{
    char name[32];
    char room[sizeof name];
    (void)snprintf(name, sizeof name, "piped-%" PRIu64, os.now);
    const kv_bytes key = kv_bytes_of(name, strlen(name));
    const kv_op ops[] = {{KV_OP_PUT, .key = key},
                         {KV_OP_DELETE_RANGE, .from = key, .to = kv_prefix_end(key, room)},
                         {KV_OP_GET, .key = key}};
    kv_status statuses[3];
    for (uint32_t i = 0; i < 3; i++) {
        statuses[i] = kv_submit(client, &ops[i], on_status, &statuses[i]);
    }
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, -1);
    }
    if (statuses[0] == KV_OK && statuses[1] == KV_OK && statuses[2] == KV_OK) {
        os_fail("pipeline", "a get finds a key whose range was deleted after its put");
    }
}

static void disturb(kv_client *other)
{
    const kv_bytes *key = &keys[os_between(0, KEYS - 1)];
    const uint32_t partition = (uint32_t)os_between(1, hosts_map()->partitions);
    const kv_op lock = {KV_OP_LOCK, .keys = key, .count = 1, .ttl_ms = 100};
    const kv_op move = {KV_OP_MOVE, .keys = key, .count = 1, .partition = partition};
    (void)kv_submit(other, os_one_in(2) ? &lock : &move, NULL, NULL);
    (void)kv_client_run(other, (int)os_between(0, 20));
}

void pipeline_run(uint64_t until)
{
    kv_client *client = clients_open(TIMEOUT_MS);
    kv_client *other = clients_open(TIMEOUT_MS);
    while (os.now < until) {
        struct piped all[OPERATIONS] = {0};
        const uint64_t wide_one_in = os_between(1, OPERATIONS);
        disturb(other);
        for (uint32_t i = 0; i < OPERATIONS; i++) {
            submit(client, &all[i], !os_one_in(wide_one_in));
        }
        while (kv_client_outstanding(client) > 0) {
            if (os_one_in(OPERATIONS)) {
                (void)kv_cancel(client, on_done, &all[os_between(0, OPERATIONS - 1)]);
            }
            (void)kv_client_run(client, -1);
        }
        for (uint32_t key = 0; key < KEYS; key++) {
            judge(all, key);
        }
        check_range(client);
        os_sleep(os_spread(100 * OS_MS, 2 * OS_SECOND));
    }
    kv_client_close(&client);
    kv_client_close(&other);
}
