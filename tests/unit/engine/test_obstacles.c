/* SPDX-License-Identifier: Apache-2.0 */
/* A leader names what keeps a bucket from moving, for as long as it does. The story blocked_moves
 * has locks, commands and large tags; these are the obstacles that it cannot stage. */
#include <stdio.h>

#include "partition/engine/waits/engine_obstacle.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/commands.h"

#define STEP_US   10000
#define ROUNDS_US 2500000

static struct wire_directory directory;

static void want_bucket_of(struct together *together, kv_slice key, uint8_t at)
{
    wire_directory_found(&directory, TOGETHER_PARTITIONS);
    directory.wanted.version = 1;
    directory.wanted.homes.of[wire_bucket_of(key)] = at;
    together->directory = &directory;
    together_tick(together, together_leader(together, 1));
}

static const struct engine_obstacle *obstacle_at(struct together *together, unsigned group)
{
    return engine_obstacle(together_leader(together, group)->engine);
}

CASE(a_pin_is_named_until_the_move_is_no_longer_wanted)
{
    struct together *together = *state;
    const kv_slice locked = together_key(2, 0);
    const kv_slice pinned = together_key(1, 1);
    lock_begin(together, locked, 2)->ttl_ms = 10000;
    order(together, command_id(1, 1));
    order_exec_incr(together, command_id(2, 1), locked);
    struct wire_command *second = command_begin(together, WIRE_OP_MGET);
    second->exec = true;
    second->keys[second->key_count++] = locked;
    second->keys[second->key_count++] = pinned;
    order(together, command_id(3, 1));
    want_bucket_of(together, pinned, 3);
    run_for(together, 10 * (uint64_t)STEP_US);
    assert_null(obstacle_at(together, 0)); /* one refusal may be a busy moment */
    run_for(together, ROUNDS_US);
    const struct engine_obstacle *obstacle = obstacle_at(together, 0);
    assert_non_null(obstacle);
    assert_int_equal(obstacle->kind, ENGINE_OBSTACLE_PIN);
    assert_true(kv_slice_equal(kv_slice_of(obstacle->key, obstacle->key_size), pinned));
    want_bucket_of(together, pinned, 1);
    run_for(together, ROUNDS_US);
    assert_null(obstacle_at(together, 0));
}

CASE(large_values_that_keep_changing_are_named)
{
    static const uint8_t value[KV_VALUE_BYTES_MAX * 3 / 4];
    struct together *together = *state;
    char other[sizeof "k4294967295"] = "k";
    const kv_slice key = together_key(1, 0);
    for (unsigned i = 0; wire_bucket_of(kv_slice_of_text(other)) != wire_bucket_of(key); i++) {
        (void)snprintf(other, sizeof other, "k%u", i);
    }
    want_bucket_of(together, key, 2);
    for (uint64_t sequence = 1; obstacle_at(together, 1) == NULL; sequence++) {
        struct wire_command *command = command_begin(together, WIRE_OP_MPUT);
        command_add_key(command, key, 1);
        command_add_key(command, kv_slice_of_text(other), 1);
        command->values[0] = command->values[1] = kv_slice_of(value, sizeof value);
        command->value_count = 2;
        order(together, command_id(sequence, 1));
        run_for(together, STEP_US);
        assert_true(sequence < ROUNDS_US / STEP_US);
    }
    assert_int_equal(obstacle_at(together, 1)->kind, ENGINE_OBSTACLE_VALUES);
}

/* The oracle does not know of the move, so it would be tried for ever. */
static int teardown(void **state)
{
    ((struct together *)*state)->directory = NULL;
    return command_teardown(state);
}

CASES_MAIN(command_setup, teardown)
