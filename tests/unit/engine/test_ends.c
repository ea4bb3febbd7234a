/* SPDX-License-Identifier: Apache-2.0 */
/* Versions and ends of keys (docs/internals/protocol/gate.md, GT17-GT20), on the engines of a whole
 * cluster. Time is what timestamps say. */
#include <string.h>

#include "multicast/wire/level.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/commands.h"

#define END_MS 5000

/* For a few TICKs, and what follows from them. */
#define AWHILE_US 500000

#define KEY       together_key(1, 0)

static uint64_t sequence;

static kv_message_id next_id(void)
{
    return command_id(++sequence, 1);
}

/* One guard or step on the key, which is at `owner`; with a policy, executed at partition 2. */
static enum wire_verdict run_by(struct together *together, enum wire_policy policy, unsigned owner,
                                struct wire_step step)
{
    struct wire_command *command = command_begin(together, WIRE_OP_TXN);
    const kv_message_id id = next_id();
    command_add_key(command, KEY, owner);
    command->policy = policy;
    command->target = group_of(policy == WIRE_POLICY_EXCHANGE ? 0 : 2);
    command->steps[0] = step;
    command->guard_count = wire_step_is_guard(step.kind);
    command->branch_count[WIRE_BRANCH_THEN] = 1 - command->guard_count;
    wire_command_mark_uses(command);
    order(together, id);
    run_for(together, ENGINE_RETRY_US);
    return verdict_of(together, id);
}

static enum wire_verdict run(struct together *together, unsigned owner, enum wire_step_kind kind,
                             int64_t number)
{
    return run_by(together, WIRE_POLICY_EXCHANGE, owner,
                  (struct wire_step){.kind = kind, .number = number});
}

static bool is_seen_at(struct together *together, unsigned owner, uint64_t ms)
{
    together->clock = 1000 * ms;
    assert_int_equal(run(together, owner, WIRE_STEP_GET, 0), WIRE_VERDICT_OK);
    return together->answer.rows[0].present;
}

/* Rows of the partitions and places of the oracle, when all that is due has happened. */
static uint64_t rows_left(struct together *together)
{
    uint64_t rows = 0;
    run_for(together, AWHILE_US);
    for (unsigned group = 0; group < TOGETHER_GROUPS; group++) {
        rows += engine_keys(together_leader(together, group)->engine);
    }
    return rows;
}

/* The key is 7, until END_MS. */
static int setup(void **state)
{
    command_setup(state);
    sequence = 0;
    order_put(*state, next_id(), KEY, 1, "7");
    return run(*state, 1, WIRE_STEP_END, END_MS) != WIRE_VERDICT_OK;
}

CASE(a_key_is_gone_at_its_end_and_its_row_follows_also_behind_a_restart)
{
    struct together *together = *state;
    for (unsigned m = 0; m < TOGETHER_MEMBERS; m++) {
        together_restart(together, &together->members[1][m]);
    }
    assert_true(is_seen_at(together, 1, END_MS - 1));
    assert_int_equal(rows_left(together), 1);
    assert_false(is_seen_at(together, 1, END_MS));
    assert_int_equal(run(together, 1, WIRE_STEP_END, 0), WIRE_VERDICT_NOT_FOUND);
    assert_int_equal(rows_left(together), 0);
}

CASE(what_is_written_behind_the_end_is_a_new_key)
{
    struct together *together = *state;
    together->clock = 1000 * END_MS;
    order_incr(together, next_id(), KEY, 1);
    assert_int_equal(rows_left(together), 1);
    assert_string_equal(value_at(together, KEY, 1), "1");
}

CASE(an_end_outlasts_changes_borrowing_and_moves)
{
    struct together *together = *state;
    assert_true(is_seen_at(together, 1, 1000));
    run_by(together, WIRE_POLICY_BORROW, 1,
           (struct wire_step){.kind = WIRE_STEP_LAST, .number = END_MS});
    run_by(together, WIRE_POLICY_BORROW, 1, (struct wire_step){.kind = WIRE_STEP_INCR});
    run_by(together, WIRE_POLICY_MOVE, 1, (struct wire_step){.kind = WIRE_STEP_REPLACE});
    assert_true(is_seen_at(together, 2, END_MS + 999));
    assert_false(is_seen_at(together, 2, END_MS + 1000));
    assert_int_equal(rows_left(together), 0);
}

CASE(deleting_an_ended_key_away_from_home_leaves_no_row_without_a_place)
{
    struct together *together = *state;
    order_move(together, next_id(), KEY, 1, 2);
    assert_int_equal(rows_left(together), 2);
    together->clock = 1000 * END_MS;
    assert_int_equal(run(together, 2, WIRE_STEP_DELETE, 0), WIRE_VERDICT_OK);
    assert_false(together->answer.rows[0].present);
    assert_int_equal(rows_left(together), 0);
}

CASE(a_version_holds_across_a_move_and_not_across_a_new_end)
{
    struct together *together = *state;
    uint8_t version[WIRE_KEY_VERSION_BYTES];
    const struct wire_step guard = {.kind = WIRE_GUARD_VERSION, .value = {version, sizeof version}};
    run(together, 1, WIRE_STEP_STAT, 0);
    memcpy(version, together->answer.rows[0].value.data, sizeof version);
    order_move(together, next_id(), KEY, 1, 2);
    run_by(together, WIRE_POLICY_EXCHANGE, 2, guard);
    assert_int_equal(together->answer.number, 1);
    run(together, 2, WIRE_STEP_END, 0);
    run_by(together, WIRE_POLICY_EXCHANGE, 2, guard);
    assert_int_equal(together->answer.number, 0);
    assert_true(is_seen_at(together, 2, END_MS));
}

/* A put of the key with a TTL, which waits for the vote of partition 2. */
static void begin_timed_put(struct together *together)
{
    struct wire_command *command = command_begin(together, WIRE_OP_TXN);
    command_add_key(command, KEY, 1);
    command_add_key(command, together_key(2, 0), 2);
    command->ttl_ms = COMMAND_TTL_MS;
    command->steps[0] = (struct wire_step){.kind = WIRE_GUARD_ABSENT, .key = 1};
    command->steps[1] = (struct wire_step){.kind = WIRE_STEP_PUT, .value = kv_slice_of_text("8")};
    command->guard_count = 1;
    command->branch_count[WIRE_BRANCH_THEN] = 1;
    wire_command_mark_uses(command);
    order(together, next_id());
}

/* The partition saves the put while it waits. Then it runs, and the timestamps leap ahead. */
static bool outlasts_a_leap(struct together *together)
{
    for (unsigned m = 0; m < TOGETHER_MEMBERS; m++) {
        apply_all(together, &together->members[1][m]);
        together_restart(together, &together->members[1][m]);
    }
    assert_string_equal(value_at(together, KEY, 1), "7");
    run_for(together, AWHILE_US);
    assert_string_equal(value_at(together, KEY, 1), "8");
    return is_seen_at(together, 1, 100 * COMMAND_TTL_MS);
}

CASE(a_ttl_that_was_delivered_below_the_level_of_dates_is_a_duration)
{
    begin_timed_put(*state);
    order_level(*state, WIRE_LEVEL_LIFETIMES);
    assert_true(outlasts_a_leap(*state));
}

CASE(a_ttl_is_a_date_also_if_its_command_waits_through_a_restart)
{
    order_level(*state, WIRE_LEVEL_LIFETIMES);
    begin_timed_put(*state);
    assert_false(outlasts_a_leap(*state));
}

CASES_MAIN(setup, command_teardown)
