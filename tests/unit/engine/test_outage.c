/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of the commands that wait while partition 2 is down (waiting.md), and of lease sessions
 * that end meanwhile (K9). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "multicast/wire/level.h"
#include "partition/engine/waits/engine_stuck.h"
#include "partition/engine/old_logs.h"
#include "tests/unit/engine/commands.h"

#define SHORT_US  UINT64_C(100000)
#define SECOND_US UINT64_C(1000000)

#define KEY_A     together_key(1, 0)
#define KEY_B     together_key(1, 1)
#define KEY_C     together_key(3, 0)
#define KEY_DOWN  together_key(2, 0)

static void set_down(struct together *together, uint64_t groups)
{
    together->down.bits = groups;
    for (unsigned g = 0; g < TOGETHER_GROUPS; g++) {
        together_tick(together, together_leader(together, g));
    }
}

static int teardown(void **state)
{
    set_down(*state, 0);
    return command_teardown(state);
}

enum access { READ, WRITE, WRITE_NO_WAIT };

/* Return true if the leader of partition `at` would refuse this access to the key. */
static bool is_stuck(struct together *together, kv_slice key, unsigned at, enum access access)
{
    struct engine *engine = together_leader(together, at)->engine;
    struct wire_command *command =
        command_begin(together, access == READ ? WIRE_OP_GET : WIRE_OP_INCR);
    struct kv_buffer body = {0};
    kv_slice blamed;
    command->keys[command->key_count++] = key;
    command->no_wait = access == WRITE_NO_WAIT;
    wire_command_encode(command, &body);
    assert_true(engine_fits(engine, kv_buffer_slice(&body), command_id(99, 1),
                            kv_group_set_of(group_of(at))));
    const bool stuck = engine_stuck_meets(engine, &blamed);
    assert_true(!stuck || kv_slice_equal(blamed, key));
    kv_buffer_close(&body);
    return stuck;
}

static void keys_behind_a_missing_vote_are_stuck_in_all_partitions(void **state)
{
    struct together *together = *state;
    set_down(together, 1U << 2);
    order_put_two(together, command_id(1, 1), KEY_A, 1, KEY_DOWN, 2, "1");
    order_put_two(together, command_id(2, 1), KEY_A, 1, KEY_C, 3, "2");
    run_for(together, SECOND_US);
    assert_true(is_stuck(together, KEY_A, 1, READ));
    assert_true(is_stuck(together, KEY_C, 3, WRITE_NO_WAIT));
    assert_false(is_stuck(together, KEY_B, 1, WRITE));

    order_put_two(together, command_id(3, 1), KEY_A, 1, KEY_B, 1, "3");
    apply_all(together, together_leader(together, 1));
    assert_true(is_stuck(together, KEY_B, 1, READ)); /* without waiting for a review */
    const struct engine_stuck *stuck = engine_stuck(together_leader(together, 1)->engine);
    assert_int_equal(stuck->keys, 2);
    assert_in_range(stuck->longest_us, SECOND_US - SHORT_US, SECOND_US + SHORT_US);
}

static void a_key_that_is_only_read_is_stuck_only_for_writers(void **state)
{
    struct together *together = *state;
    set_down(together, 1U << 2);
    order_borrow_two(together, command_id(1, 1), KEY_A, 1, KEY_DOWN, 2);
    run_for(together, SHORT_US);
    assert_true(is_stuck(together, KEY_A, 1, WRITE));
    assert_false(is_stuck(together, KEY_A, 1, READ));
}

static void a_lock_is_stuck_only_if_it_cannot_end_and_no_wait_still_gets_locked(void **state)
{
    struct together *together = *state;
    (void)order_lock_two(together, command_id(1, 1), KEY_A, 1, KEY_DOWN, 2);
    (void)order_lock(together, command_id(2, 1), KEY_B, 1);
    order_put_two(together, command_id(3, 1), KEY_A, 1, KEY_C, 3, "waits");
    run_for(together, SECOND_US / 2);
    assert_false(is_stuck(together, KEY_C, 3, WRITE)); /* nothing has failed */
    set_down(together, 1U << 2);
    assert_true(is_stuck(together, KEY_A, 1, WRITE));
    assert_false(is_stuck(together, KEY_A, 1, WRITE_NO_WAIT));
    assert_false(is_stuck(together, KEY_B, 1, WRITE));
}

/* A put that binds its key to the session, or without one to a TTL. */
static void order_bound(struct together *together, uint64_t sequence, kv_slice key, unsigned at,
                        kv_timestamp session)
{
    struct wire_command *command = command_begin(together, WIRE_OP_PUT);
    command->session = session;
    command->ttl_ms = session.clock.value == 0 ? COMMAND_TTL_MS : 0;
    command->keys[command->key_count++] = key;
    command_add_value(command, "bound");
    (void)together_order(together, command_id(sequence, 1), kv_group_set_of(group_of(at)));
}

static void the_expiry_of_a_stuck_key_queues_nothing_and_follows_the_return(void **state)
{
    struct together *together = *state;
    order_bound(together, 1, KEY_A, 1, (kv_timestamp){0});
    set_down(together, 1U << 2);
    order_borrow_two(together, command_id(2, 1), KEY_A, 1, KEY_DOWN, 2);
    run_for(together, 20 * SECOND_US);
    assert_int_equal(engine_unfinished(together_leader(together, 1)->engine), 1);
    set_down(together, 0);
    run_for(together, 5 * SECOND_US);
    assert_string_equal(value_at(together, KEY_A, 1), "");
}

/* Commands 1 to 4 make a session with a key in each partition. */
static kv_timestamp make_session(struct together *together, uint16_t level)
{
    order_level(together, level);
    command_begin(together, WIRE_OP_SESSION_BEGIN)->ttl_ms = COMMAND_TTL_MS;
    order(together, command_id(1, 1));
    const kv_timestamp session = last(together);
    for (unsigned at = 1; at <= TOGETHER_PARTITIONS; at++) {
        order_bound(together, 1 + at, together_key(at, 0), at, session);
    }
    run_for(together, SHORT_US);
    return session;
}

static void a_session_ends_in_each_partition_as_soon_as_that_answers(void **state)
{
    struct together *together = *state;
    const kv_timestamp session = make_session(together, REPLAY_LEVEL_WAITS);
    set_down(together, 1U << 2 | 1U << 3);
    run_for(together, 2 * SECOND_US);
    assert_string_equal(value_at(together, KEY_A, 1), "");

    together_restart(together, together_leader(together, 0));
    order_about(together, command_id(5, 1), WIRE_OP_KEEPALIVE, session);
    set_down(together, 1U << 2);
    run_for(together, SECOND_US / 2);
    assert_int_equal(verdict_of(together, command_id(5, 1)), WIRE_VERDICT_LOCK_LOST);
    assert_string_equal(value_at(together, KEY_C, 3), "");

    set_down(together, 0);
    run_for(together, SECOND_US / 2);
    assert_string_equal(value_at(together, KEY_DOWN, 2), "");
}

static void a_renewal_that_is_ordered_before_a_partial_end_wins(void **state)
{
    struct together *together = *state;
    const kv_timestamp session = make_session(together, REPLAY_LEVEL_WAITS);
    struct kv_buffer body = {0};
    set_down(together, 1U << 2);
    order_about(together, command_id(5, 1), WIRE_OP_KEEPALIVE, session);
    command_begin(together, WIRE_OP_SESSION_END_PART)->token = session;
    wire_command_encode(&together->command, &body);
    together_order_body(together, (kv_message_id){{session}, 77, KV_ATTEMPT_OWN},
                        kv_group_set_up_to(1), 0, kv_buffer_slice(&body));
    kv_buffer_close(&body);
    order_about(together, command_id(6, 1), WIRE_OP_KEEPALIVE, session);
    run_for(together, SECOND_US / 2);
    assert_int_equal(verdict_of(together, command_id(6, 1)), WIRE_VERDICT_OK);
    assert_string_equal(value_at(together, KEY_A, 1), "bound");
}

static void below_its_level_a_session_waits_for_all_partitions(void **state)
{
    struct together *together = *state;
    (void)make_session(together, REPLAY_LEVEL_WAITS - 1);
    set_down(together, 1U << 2);
    run_for(together, 3 * SECOND_US);
    assert_string_equal(value_at(together, KEY_A, 1), "bound");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, command_setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(keys_behind_a_missing_vote_are_stuck_in_all_partitions),
        TEST(a_key_that_is_only_read_is_stuck_only_for_writers),
        TEST(a_lock_is_stuck_only_if_it_cannot_end_and_no_wait_still_gets_locked),
        TEST(the_expiry_of_a_stuck_key_queues_nothing_and_follows_the_return),
        TEST(a_session_ends_in_each_partition_as_soon_as_that_answers),
        TEST(a_renewal_that_is_ordered_before_a_partial_end_wins),
        TEST(below_its_level_a_session_waits_for_all_partitions),
    };
#undef TEST
    return cmocka_run_group_tests(tests, NULL, NULL);
}
