/* SPDX-License-Identifier: Apache-2.0 */
/* large: see the header. */
#include "tests/sim/node/large.h"

#include <string.h>

#include "multicast/base/limits.h"
#include "tests/sim/node/world.h"

/* A command costs as much as a thousand others, so few worlds have any, and those only some. */
#define WORLDS_ONE_IN 8
#define RUNS_MAX      12
#define KEYS_MAX      (2 * KV_BATCH_KEYS_MAX + 256)

static uint32_t key_count, runs_left;
static char names[KEYS_MAX][16];
static kv_bytes keys[KEYS_MAX];

void large_draw(void)
{
    runs_left = os_one_in(WORLDS_ONE_IN) ? RUNS_MAX : 0;
    key_count = (uint32_t)os_between(KV_BATCH_KEYS_MAX + 1, KEYS_MAX);
    for (uint32_t i = 0; i < key_count; i++) {
        keys[i] = kv_bytes_of(names[i], (size_t)snprintf(names[i], sizeof names[i], "many%u", i));
    }
}

static kv_policy any_policy(void)
{
    return (kv_policy)os_between(KV_POLICY_EXCHANGE, KV_POLICY_BORROW);
}

/* The steps are static, because a killed client frees nothing; kv_execute copies them at once. */
static void write_all(kv_client *client, kv_step_code code, kv_token token)
{
    static kv_step steps[KEYS_MAX];
    static uint32_t stamp;
    stamp++;
    for (uint32_t i = 0; i < key_count; i++) {
        steps[i] = kv_step_of(code, keys[i], kv_bytes_of(&stamp, sizeof stamp));
    }
    const kv_op op = {.code = KV_OP_TXN,
                      .steps = steps,
                      .step_count = key_count,
                      .token = token,
                      .policy = token.clock == 0 ? any_policy() : KV_POLICY_DEFAULT};
    if (kv_execute(client, &op, NULL) == KV_OK) {
        os_count(COUNT_LARGE_WRITES);
    }
}

static void write_under_lock(kv_client *client)
{
    const kv_op lock = {.code = KV_OP_LOCK,
                        .keys = keys,
                        .count = key_count,
                        .ttl_ms = (uint32_t)os_spread(300, 3000)};
    kv_result *held = NULL;
    const kv_status status = kv_execute(client, &lock, &held);
    const kv_token token = kv_result_token(held);
    kv_result_free(held);
    if (status == KV_OK) {
        write_all(client, KV_STEP_PUT, token);
        (void)kv_execute(client, &(kv_op){.code = KV_OP_UNLOCK, .token = token}, NULL);
    }
}

static void move_most(kv_client *client)
{
    const uint32_t count = (uint32_t)os_between(KV_BATCH_KEYS_MAX + 1, key_count);
    if (kv_move(client, keys, count, (uint32_t)os_between(1, world.partitions), NULL) == KV_OK) {
        os_count(COUNT_LARGE_MOVES);
    }
}

static void check_all(kv_client *client)
{
    const kv_op op = {.code = KV_OP_MGET, .keys = keys, .count = key_count, .policy = any_policy()};
    kv_result *rows = NULL;
    if (kv_execute(client, &op, &rows) == KV_OK && !world.mistaken) {
        const kv_bytes first = kv_result_value(rows, 0);
        for (uint32_t i = 1; i < key_count; i++) {
            const kv_bytes value = kv_result_value(rows, i);
            if (value.size != first.size ||
                (value.size > 0 && memcmp(value.data, first.data, value.size) != 0)) {
                os_fail("large", "a read of %u keys sees a part of a write: %s differs from %s",
                        key_count, names[i], names[0]);
            }
        }
        os_count(COUNT_LARGE_READS);
    }
    kv_result_free(rows);
}

void large_run(kv_client *client)
{
    if (runs_left == 0) {
        return;
    }
    runs_left--;
    const uint64_t kind = os_between(0, 7);
    if (kind < 4) {
        write_all(client, kind == 0 ? KV_STEP_DELETE : KV_STEP_PUT, (kv_token){0});
    } else if (kind < 6) {
        move_most(client);
    } else {
        write_under_lock(client);
    }
    check_all(client);
}
