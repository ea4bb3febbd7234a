/* SPDX-License-Identifier: Apache-2.0 */
/* What makes commands on several partitions cheap changes none of their results.
 * [placement.md, S7, S8] */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/engine/commands.h"

#define SHORT_US 100000

static void put_two(struct together *together, uint64_t sequence)
{
    order_put_two(together, command_id(sequence, 0), together_key(1, 0), 1, together_key(2, 0), 2,
                  "v");
}

static void a_follower_keeps_an_acknowledgement_that_comes_before_its_vote(void **state)
{
    struct together *together = *state;
    struct together_member *follower = together_follower(together, 1);
    put_two(together, 1);
    apply_all(together, together_leader(together, 1));
    apply_all(together, together_leader(together, 2));
    deliver_from_to(together, 1, 2);
    deliver_from_to(together, 2, 1);
    apply_all(together, together_leader(together, 2));
    deliver_from_to(together, 2, 1); /* the acknowledgement, to all members */
    apply_all(together, follower);
    assert_int_equal(engine_runs(follower->engine), 0);
}

static size_t bytes_of_vote(struct together *together, uint64_t sequence)
{
    put_two(together, sequence);
    apply_all(together, together_leader(together, 1));
    assert_true(together->packet_count > 0);
    const size_t size = together->packets[0].payload.size;
    together_settle(together);
    assert_int_equal(verdict_of(together, command_id(sequence, 0)), WIRE_VERDICT_OK);
    return size;
}

static void a_plain_vote_has_no_payload_from_level_10(void **state)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_TRUST);
    assert_true(bytes_of_vote(together, 1) > 0);
    order_level(together, WIRE_LEVEL_WIDE);
    assert_int_equal(bytes_of_vote(together, 2), 0);
}

static void put_bytes(struct together *together, uint64_t sequence, kv_slice key, size_t size)
{
    static const uint8_t bytes[KV_VALUE_BYTES_MAX];
    struct wire_command *command = command_begin(together, WIRE_OP_PUT);
    command->keys[command->key_count++] = key;
    command->values[command->value_count++] = kv_slice_of(bytes, size);
    (void)together_order(together, command_id(sequence, 0), kv_group_set_of(group_of(1)));
}

/* Partition 1 has the values, and partition 2 an absent key, whose row decides. */
static void all_groups_count_the_rows_of_a_plain_vote_towards_the_limit(void **state)
{
    struct together *together = *state;
    const size_t row_bytes = 16;
    uint64_t sequence = 0;
    order_level(together, WIRE_LEVEL_WIDE);
    put_bytes(together, ++sequence, together_key(1, 0), KV_VALUE_BYTES_MAX);
    put_bytes(together, ++sequence, together_key(1, 1), KV_VALUE_BYTES_MAX);
    for (size_t over = 0; over <= 1; over++) {
        put_bytes(together, ++sequence, together_key(1, 2),
                  KV_VALUE_BYTES_MAX - 4 * row_bytes + over);
        struct wire_command *command = command_begin(together, WIRE_OP_MGET);
        for (unsigned i = 0; i < 3; i++) {
            command_add_key(command, together_key(1, i), 1);
        }
        command_add_key(command, together_key(2, 0), 2);
        order(together, command_id(++sequence, 0));
        run_for(together, SHORT_US);
        assert_int_equal(verdict_of(together, command_id(sequence, 0)),
                         over ? WIRE_VERDICT_TOO_LARGE : WIRE_VERDICT_OK);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, command_setup, command_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_follower_keeps_an_acknowledgement_that_comes_before_its_vote),
        TEST(a_plain_vote_has_no_payload_from_level_10),
        TEST(all_groups_count_the_rows_of_a_plain_vote_towards_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
