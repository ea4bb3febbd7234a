/* SPDX-License-Identifier: Apache-2.0 */
/* members: see the header. A key is "m", a letter each for its kind and member, and a digit. */
#include "tests/sim/history/members.h"

#include <inttypes.h>

#include "client/lib/admin/kv_inspect.h"
#include "multicast/wire/level.h"
#include "partition/command/trim.h"
#include "tests/sim/node/ordered.h"

#define TIMEOUT_MS 4000
#define MEMBERS    8
#define ROUNDS_MAX 24

enum kind { KIND_PUT, KIND_MPUT, KIND_TXN, KINDS };

/* The follower's knowledge of one member's keys. Zero is none. */
struct seen {
    kv_timestamp version;
    int64_t count; /* Each TXN adds 1 to both of its keys. */
};

static struct {
    struct os_process *writer, *follower;
    uint64_t think_us;
    bool is_over;
    struct seen seen[KINDS][MEMBERS];
} run;

/* A client learns the level only from a node that has it. */
static kv_client *open_client(void)
{
    kv_client *client = clients_open(TIMEOUT_MS);
    while (!run.is_over && (kv_get(client, kv_bytes_of("m", 1), NULL) != KV_NOT_FOUND ||
                            kv_client_level(client) < WIRE_LEVEL_MEMBERS)) {
        kv_client_close(&client);
        os_sleep(100 * OS_MS);
        client = clients_open(TIMEOUT_MS);
    }
    return client;
}

/* ---- The writer ---- */

static void submit(kv_client *client, enum kind kind, uint32_t member, size_t value_size)
{
    static const char value[WIRE_TRIM_BYTES];
    const struct world_text names[] = {world_format("m%c%c0", 'a' + kind, 'a' + member),
                                       world_format("m%c%c1", 'a' + kind, 'a' + member)};
    const kv_bytes keys[] = {kv_bytes_of(names[0].of, 4), kv_bytes_of(names[1].of, 4)};
    const kv_bytes values[] = {kv_bytes_of(value, value_size), kv_bytes_of(value, value_size)};
    const kv_step steps[] = {kv_step_number(KV_STEP_INCR, keys[0], 1),
                             kv_step_number(KV_STEP_INCR, keys[1], 1)};
    const kv_op ops[KINDS] = {
        [KIND_PUT] = {KV_OP_PUT, .key = keys[0], .value = values[0]},
        [KIND_MPUT] = {KV_OP_MPUT, .keys = keys, .values = values, .count = 2},
        [KIND_TXN] = {KV_OP_TXN, .steps = steps, .step_count = 2}};
    (void)kv_submit(client, &ops[kind], NULL, NULL);
}

static int write_rounds(void *unused)
{
    kv_client *client = open_client();
    (void)unused;
    for (uint32_t round = 0; round < ROUNDS_MAX && !run.is_over; round++) {
        const enum kind kind = (enum kind)os_between(KIND_PUT, KIND_TXN);
        const size_t value_size = os_one_in(2) ? 1 : WIRE_TRIM_BYTES;
        for (uint32_t member = 0; member < MEMBERS; member++) {
            submit(client, kind, member, value_size);
        }
        while (kv_client_outstanding(client) > 0) {
            (void)kv_client_run(client, 100);
        }
        os_sleep(os_between(0, 8 * run.think_us));
    }
    kv_client_close(&client);
    return 0;
}

/* ---- The follower ---- */

static void check_event(const kv_commit *commit)
{
    const char *key = commit->changes[0].key.data;
    const enum kind kind = (enum kind)(key[1] - 'a');
    const kv_commit_change *last = &commit->changes[commit->count - 1];
    if (commit->count != (kind == KIND_PUT ? 1 : 2) || memcmp(key, last->key.data, 3) != 0) {
        os_fail("members", "the event of '%.4s' has %u changes, and ends with '%.4s'", key,
                commit->count, (const char *)last->key.data);
    }
    struct seen *seen = &run.seen[kind][key[2] - 'a'];
    const struct seen next = {{{commit->version}, {(uint16_t)commit->version_group}},
                              kind == KIND_TXN ? ordered_number(last->value) : 0};
    if (kv_timestamp_compare(next.version, seen->version) <= 0) {
        os_fail("members", "a change of '%.4s' comes twice, or too late", key);
    }
    if (seen->count != 0 && next.count != seen->count + 1) {
        os_fail("members", "'%.4s' goes from %" PRId64 " to %" PRId64, key, seen->count,
                next.count);
    }
    *seen = next;
}

static int follow(void *unused)
{
    struct world_text token = {""};
    kv_client *client = open_client();
    kv_ordered *watch = NULL;
    kv_commit commit;
    (void)unused;
    for (uint64_t version = 0; !run.is_over;) {
        if (watch == NULL &&
            kv_ordered_open(client, kv_bytes_of("m", 1), NULL,
                            token.of[0] != '\0' ? token.of : NULL, 0, &watch) != KV_OK) {
            os_sleep(100 * OS_MS);
        } else if (kv_ordered_next(watch, 100, &commit)) {
            token = world_format("%s", kv_ordered_token(watch));
            if (!commit.gap) {
                check_event(&commit);
            } else if (ordered.disturbed && strstr(kv_client_error(client), "order") == NULL) {
                memset(run.seen, 0, sizeof run.seen);
            } else {
                os_fail("members", "the watch has a gap: %s", kv_client_error(client));
            }
            if (!commit.gap && commit.version == version) {
                os_count(COUNT_ORDERED_MEMBERS);
            }
            version = commit.version;
            if (commit.gap || os_one_in(4)) {
                kv_ordered_close(&watch);
            }
        }
    }
    kv_ordered_close(&watch);
    kv_client_close(&client);
    return 0;
}

void members_begin(uint64_t think_us)
{
    if (os_one_in(2)) {
        return;
    }
    run.think_us = think_us;
    run.follower = os_spawn(&world.machines[1 + WORLD_HOSTS], "members' follower", follow, NULL);
    world_identify(run.follower);
    run.writer = os_spawn(&world.machines[2 + WORLD_HOSTS], "members' writer", write_rounds, NULL);
    world_identify(run.writer);
}

void members_end(void)
{
    run.is_over = true;
    if (run.writer != NULL) {
        (void)os_join(run.writer);
        (void)os_join(run.follower);
    }
}
