/* SPDX-License-Identifier: Apache-2.0 */
/* A step stays within its allowance, and where it ends changes no answer and no state (E13). The
 * leader of partition 1 executes in slices, and its follower does not. */
/* Tests E13 of engine.h. */
#include "tests/support/cases.h"
#include "tests/unit/engine/commands.h"

enum { COMMANDS = 5 };

static int setup(void **state)
{
    *state = together_new();
    together_leader(*state, 1)->is_sliced = true;
    return 0;
}

static int teardown(void **state)
{
    struct together *together = *state;
    together_settle(together);
    together_check_members(together);
    together_close(&together);
    return 0;
}

/* Returns the sliced member, to which all commands have been delivered. */
static struct together_member *order_increments(struct together *together, unsigned keys)
{
    for (unsigned i = 0; i < COMMANDS; i++) {
        order_incr(together, command_id(1 + i, 1), together_key(1, i % keys), 1);
    }
    apply_all(together, together_leader(together, 1));
    return together_leader(together, 1);
}

CASE(each_slice_executes_one_command)
{
    struct together *together = *state;
    struct together_member *member = order_increments(together, 2);
    for (uint32_t left = COMMANDS; left > 0; left--) {
        assert_int_equal(engine_unfinished(member->engine), left);
        assert_true(member->effects.lag > 0);
        together_tick(together, member);
    }
    assert_int_equal(engine_unfinished(member->engine), 0);
    assert_int_equal(member->effects.lag, 0);
    together_settle(together);
    together_check(together);
}

CASE(a_saved_state_keeps_the_commands_that_wait_for_a_slice)
{
    struct together *together = *state;
    struct together_member *member = order_increments(together, 2);
    together_tick(together, member);
    together_restart(together, member);
    assert_int_equal(engine_unfinished(member->engine), COMMANDS - 1);
    together_settle(together);
    together_check(together);
}

CASE(a_read_waits_for_the_commands_on_its_key_only)
{
    struct together *together = *state;
    (void)order_increments(together, 1);
    const uint32_t behind = read_one(together, together_key(1, 0), 1);
    const uint32_t beside = read_one(together, together_key(1, 1), 1);
    assert_int_equal(read_verdict(together, beside), WIRE_VERDICT_NOT_FOUND);
    assert_int_equal(read_verdict(together, behind), 0);
    together_settle(together);
    assert_int_equal(read_verdict(together, behind), WIRE_VERDICT_OK);
    assert_true(kv_slice_equal(together->answer.rows[0].value, kv_slice_of_text("5")));
}

static bool is_command_early(struct together *together)
{
    struct kv_buffer body = {0};
    wire_command_encode(&together->command, &body);
    const bool early =
        engine_read_is_early(together_leader(together, 1)->engine, kv_buffer_slice(&body));
    kv_buffer_close(&body);
    return early;
}

static bool is_early(struct together *together, kv_slice key)
{
    command_begin(together, WIRE_OP_GET)->keys[0] = key;
    together->command.key_count = 1;
    return is_command_early(together);
}

static bool is_scan_early(struct together *together)
{
    struct wire_command *command = command_begin(together, WIRE_OP_SCAN);
    command->limit = 10;
    command->keys[0] = command->keys[1] = (kv_slice){0}; /* no bounds */
    command->key_count = 2;
    return is_command_early(together);
}

/* The last command passes those on the first key, which a stale read must not show. */
CASE(a_stale_read_of_a_key_with_commands_left_is_early)
{
    struct together *together = *state;
    struct together_member *member = order_increments(together, 1);
    order_incr(together, command_id(1 + COMMANDS, 1), together_key(1, 1), 1);
    apply_all(together, member);
    together_tick(together, member);
    together_tick(together, member);
    assert_true(is_early(together, together_key(1, 0)));
    assert_false(is_early(together, together_key(1, 1)));
    assert_true(is_scan_early(together));
    together_settle(together);
    assert_false(is_scan_early(together));
    assert_false(is_early(together, together_key(1, 0)));
}

CASE(the_lag_counts_commands_that_queue_for_one_key)
{
    struct together *together = *state;
    struct together_member *member = order_increments(together, 1);
    const uint64_t before = member->effects.lag;
    order_incr(together, command_id(1 + COMMANDS, 1), together_key(1, 0), 1);
    apply_all(together, member);
    assert_true(member->effects.lag > before);
}

CASE(reads_that_have_waited_go_back_when_their_answers_have_no_room)
{
    struct together *together = *state;
    struct together_member *member = together_leader(together, 1);
    order_put(together, command_id(1, 1), together_key(1, 0), 1, "v");
    apply_all(together, member);
    for (unsigned i = 0; i < COMMANDS; i++) {
        (void)read_one(together, together_key(1, 0), 1);
    }
    const struct engine_allowance allowance = {.work = 1, .answer_bytes = 1};
    engine_step(
        member->engine,
        &(struct engine_event){.kind = ENGINE_EVENT_TICK, .leads = true, .allowance = &allowance},
        &member->effects);
    assert_int_equal(member->effects.read_count, COMMANDS);
    for (unsigned i = 0; i < COMMANDS; i++) {
        assert_true(member->effects.reads[i].again);
    }
}

CASES_MAIN(setup, teardown)
