/* SPDX-License-Identifier: Apache-2.0 */
/* The log says which calls are Lua's. Only a leader runs those, and all replicas take the first
 * outcome that is logged, whatever each run has given (protocol/programs.md, LP1, LP2 and LP4). */
#include "partition/calls/calls_batch.h"
#include "partition/kv/kv_machine.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/batches.h"

#define LUA kv_slice_of_text("bank.pay")
#define ROW kv_slice_of_text("{t}row")

/* Only the leader knows the program. */
static int setup_program(void **state)
{
    struct wire_programs table = {0};
    const struct wire_program bank = {kv_slice_of_text("bank"), kv_slice_of_text("source")};
    (void)setup(state);
    order_level(together, WIRE_LEVEL_BASE);
    run_for(together, SLOW_US);
    assert_int_equal(wire_programs_change(&table, bank), STATUS_OK);
    kv_machine_set_programs(&leader->machine, &table);
    wire_programs_close(&table);
    return 0;
}

/* The member's first batch writes `value` to the key. Its SETTLE is logged, but not delivered. */
static void compute(struct together_member *member, kv_slice key, const char *value)
{
    struct calls_batch *batch = together_batch(member, 0);
    struct calls_end ends[TURNS_CALLS_MAX];
    for (uint32_t i = 0; i < batch->plan.count; i++) {
        ends[i] = (struct calls_end){.call = i, .verdict = WIRE_VERDICT_OK};
    }
    calls_outcome_begin(&batch->outcome, ends, batch->plan.count);
    calls_outcome_add_row(
        &batch->outcome, (struct calls_change){key, kv_slice_of_text(value), true, /* end_ms */ 0});
    calls_outcome_seal(&batch->outcome);
    together_return_batch(together, member, 0, /* has_lagging_peer */ false);
}

static void change_leader(void)
{
    struct together_member *next = follower;
    follower = leader;
    leader = next;
    together_lead(together, leader->group, leader->number);
    together_tick(together, leader);
}

static uint32_t logged(void)
{
    return together->logs[leader->group.value].count;
}

CASE(only_the_leader_runs_a_batch_and_nothing_of_it_shows_before_its_outcome_is_delivered)
{
    const kv_message_id id = call_procedure(slow_tag, LUA);
    assert_true(together_batch(leader, 0)->is_lua);
    assert_false(is_running(follower, slow_tag));
    compute(leader, ROW, "first");
    assert_int_equal(verdict_of(together, id), 0);
    assert_int_equal(engine_keys(leader->engine), 0);
    deliver();
    assert_int_equal(verdict_of(together, id), WIRE_VERDICT_OK);
    assert_string_equal(value_at(together, ROW, leader->group.value), "first");
    assert_members_agree(leader->group);
}

CASE(a_batch_has_calls_of_one_kind_in_their_order)
{
    static const char *const names[] = {"bank.", "banker.pay", "bank", "bank.a.b", "bank.c", "c"};
    static const struct {
        bool is_lua;
        uint32_t count;
    } batches[] = {{false, 3}, {true, 2}, {false, 1}};
    call(slow_tag); /* While two batches are outstanding, the leader closes no further one. */
    call(slow_tag);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        (void)call_procedure(slow_tag, kv_slice_of_text(names[i]));
    }
    for (int i = 0; i < 2; i++) {
        end_batch(leader, slow_tag, CHEAP_US, false);
        end_batch(follower, slow_tag, CHEAP_US, false);
    }
    for (size_t i = 0; i < sizeof batches / sizeof batches[0]; i++) {
        for (uint32_t left = batches[i].count; left > 0;) {
            pass(2 * SLOW_US);
            const struct calls_batch *batch = together_batch(leader, 0);
            assert_int_equal(batch->is_lua, batches[i].is_lua);
            assert_in_range(batch->plan.count, 1, left);
            assert_int_equal(is_running(follower, slow_tag), !batch->is_lua);
            left -= batch->plan.count;
            end_batch(leader, slow_tag, CHEAP_US, false);
            if (!batches[i].is_lua) {
                end_batch(follower, slow_tag, CHEAP_US, false);
            }
        }
    }
    pass(2 * SLOW_US);
    assert_members_agree(leader->group);
}

CASE(a_new_leader_runs_the_batch_again_and_the_old_ones_result_is_void)
{
    const kv_message_id id = call_procedure(slow_tag, LUA);
    change_leader();
    const uint32_t before = logged();
    compute(follower, ROW, "deposed");
    assert_int_equal(logged(), before);
    compute(leader, ROW, "second");
    deliver();
    assert_int_equal(verdict_of(together, id), WIRE_VERDICT_OK);
    assert_string_equal(value_at(together, ROW, leader->group.value), "second");
    assert_members_agree(leader->group);
    assert_int_equal(engine_outvoted(follower->engine), 0);
}

CASE(a_replica_that_restarts_before_the_outcome_runs_the_batch_once_it_leads)
{
    (void)call_procedure(slow_tag, LUA);
    together_restart(together, follower);
    pass(SLOW_US);
    together_tick(together, follower);
    assert_false(is_running(follower, slow_tag));
    change_leader();
    compute(leader, ROW, "second");
    deliver();
    assert_string_equal(value_at(together, ROW, leader->group.value), "second");
    assert_members_agree(leader->group);
}

CASE(an_outcome_that_is_not_delivered_is_ordered_again_ever_more_rarely)
{
    (void)call_procedure(slow_tag, LUA);
    const uint32_t before = logged();
    const uint32_t submits = together->submits;
    compute(leader, ROW, "first");
    for (uint32_t tenths = 0; tenths < 20; tenths++) {
        together->now.us += SLOW_US;
        together_tick(together, leader);
    }
    assert_int_equal(together->submits - submits, 4);
    assert_int_equal(logged() - before, 1); /* The repeats have the id of the first. */
    deliver();
    assert_members_agree(leader->group);
}

CASE(a_lender_hears_only_of_the_logged_outcome)
{
    const kv_group_id lender = other_partition();
    const kv_slice key = key_at(lender);
    const kv_message_id id = borrow_for(LUA, key, lender);
    run_for(together, SLOW_US);
    assert_false(is_running(follower, slow_tag));
    change_leader();
    compute(follower, key, "deposed");
    run_for(together, SLOW_US);
    assert_int_equal(engine_unfinished(together_leader(together, lender.value)->engine), 1);
    compute(leader, key, "second");
    run_for(together, 20 * SLOW_US);
    assert_int_equal(verdict_of(together, id), WIRE_VERDICT_OK);
    assert_string_equal(value_at(together, key, lender.value), "second");
    assert_members_agree(leader->group);
    assert_members_agree(lender);
}

CASE(the_mode_verify_marks_a_batch_as_refused_and_asks_no_other_replica)
{
    static struct wire_directory verified;
    verified = *together->directory;
    verified.wanted.procedures.modes[0] = (struct wire_mode){"{t}", TURNS_VERIFY};
    verified.wanted.procedures.mode_count = 1;
    together->directory = &verified;
    (void)call_procedure(slow_tag, LUA);
    assert_true(together_batch(leader, 0)->plan.programs.are_refused);
    end_batch(leader, slow_tag, CHEAP_US, false);
    assert_members_agree(leader->group);
    (void)call_procedure(quick_tag, LUA);
    assert_false(together_batch(leader, 0)->plan.programs.are_refused);
}

CASES_MAIN(setup_program, teardown)
