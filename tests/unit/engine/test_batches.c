/* SPDX-License-Identifier: Apache-2.0 */
/* Replicas keep up with batches of calls, compare their rows meanwhile, and let reads of ranges
 * pass (protocol/calls.md, SH1 to SH3 and DR1 to DR5). */
#include <stdio.h>

#include "partition/calls/calls_batch.h"
#include "partition/command/borrowing.h"
#include "partition/command/footprint.h"
#include "partition/engine/waits/engine_stuck.h"
#include "partition/kv/kv_machine.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/batches.h"

/* Leave one batch running at the leader, and one behind it. */
static void refill(kv_slice tag)
{
    call(tag);
    call(tag);
}

static void run_at_leader(uint32_t count, uint64_t us, bool peer_lags)
{
    for (uint32_t i = 0; i < count; i++) {
        call(slow_tag);
        end_batch(leader, slow_tag, us, peer_lags);
    }
}

CASE(a_follower_takes_the_outcomes_of_slow_calls_from_the_log)
{
    run_at_leader(20, SLOW_US, false);
    assert_int_equal(engine_unfinished(follower->engine), 0);
    assert_int_equal(engine_digest(follower->engine), engine_digest(leader->engine));
    assert_int_equal(engine_backlog_since(follower->engine).us, 0);
}

CASE(the_outcomes_of_cheap_calls_are_logged_only_for_a_replica_that_lags)
{
    run_at_leader(3, CHEAP_US, true);
    assert_int_equal(engine_unfinished(follower->engine), 0);
    run_at_leader(1, SLOW_US / 50, false); /* by accident */
    run_at_leader(1, CHEAP_US, false);
    assert_int_equal(engine_batches_of(follower->engine, slow_tag, false), 2);
}

CASE(the_outcome_of_a_slow_call_is_logged_although_its_procedure_has_been_cheap)
{
    run_at_leader(3, CHEAP_US, true);
    run_at_leader(1, SLOW_US, false);
    assert_int_equal(engine_unfinished(follower->engine), 0);
}

CASE(a_leader_learns_that_threads_do_not_help_a_tag)
{
    bool has_rested = false;
    refill(slow_tag);
    for (uint32_t i = 0; i < 8; i++) {
        struct calls_batch *batch = together_batch(leader, 0);
        batch->ran_ahead = batch->plan.width > 1;
        has_rested = has_rested || !batch->ran_ahead;
        call(slow_tag);
        end_batch(leader, slow_tag, SLOW_US, false);
    }
    assert_true(has_rested);
}

CASE(batches_that_the_leader_has_finished_are_a_backlog_and_one_long_call_is_none)
{
    refill(quick_tag);
    pass(20 * SLOW_US);
    assert_int_equal(engine_backlog_since(leader->engine).us, 0);
    assert_int_equal(engine_backlog_since(follower->engine).us, 0);

    const uint64_t began_us = together->now.us;
    run_at_leader(10, CHEAP_US, false);
    assert_int_equal(engine_backlog_since(leader->engine).us, 0);
    assert_in_range(engine_backlog_since(follower->engine).us, began_us, began_us + 1);
    end_all(follower);
    assert_int_equal(engine_backlog_since(follower->engine).us, 0);
}

/* Return how many of the leader's samples the follower, which stays behind, has matched. */
static uint32_t compare_under_calls(uint32_t *ret_differing)
{
    struct engine_sample seen[400];
    uint32_t equal = 0;
    *ret_differing = 0;
    call(slow_tag);
    call(slow_tag);
    end_batch(leader, slow_tag, CHEAP_US, false);
    for (uint32_t i = 0; i < 400; i++) {
        call(slow_tag);
        order_put(together, command_id(++sequence, 1), together_key(leader->group.value, 0),
                  leader->group.value, "value");
        end_batch(leader, slow_tag, CHEAP_US, false);
        end_batch(follower, slow_tag, CHEAP_US, false);
        assert_true(engine_unfinished(leader->engine) > 0);
        seen[i] = engine_rows_sample(leader->engine);
        const struct engine_sample theirs = engine_rows_sample(follower->engine);
        for (uint32_t k = 0; k <= i && theirs.position != 0; k++) {
            equal += seen[k].position == theirs.position && seen[k].digest == theirs.digest;
            *ret_differing +=
                seen[k].position == theirs.position && seen[k].digest != theirs.digest;
        }
    }
    return equal;
}

CASE(replicas_that_always_have_batches_compare_their_rows)
{
    struct machine_store stores[MACHINE_STORES_MAX];
    uint32_t differing = 0;
    assert_true(compare_under_calls(&differing) > 0);
    assert_int_equal(differing, 0);

    end_all(leader);
    end_all(follower);
    (void)follower->machine.ops->stores(follower->machine.state, stores);
    store_put(stores[0].store, kv_slice_of_text("stray"), slow_tag, (kv_timestamp){{1}, {1}});
    (void)compare_under_calls(&differing);
    assert_true(differing > 0);
    (void)store_remove(stores[0].store, kv_slice_of_text("stray"));
}

/* The node gives a read the `prefix` of its user; NULL: it has none. */
static uint32_t read_everything_within(enum wire_op op, const char *prefix)
{
    struct wire_command *command = command_begin(together, op);
    command->keys[command->key_count++] = (kv_slice){0};
    command->keys[command->key_count++] = (kv_slice){0};
    command->limit = op == WIRE_OP_SCAN ? 4 : 0;
    if (prefix != NULL) {
        command->values[command->value_count++] = kv_slice_of_text(prefix);
    }
    return together_read(together, leader->group);
}

static uint32_t read_everything(enum wire_op op)
{
    return read_everything_within(op, /* prefix */ NULL);
}

static bool is_answered(uint32_t read)
{
    return together->reads[read].answered;
}

/* Run slow calls without a gap until the read is answered. */
static void await_beside_slow_calls(uint32_t read)
{
    for (uint32_t batches = 0; !is_answered(read); batches++) {
        assert_in_range(batches, 0, 2);
        pass(SLOW_US);
        call(slow_tag);
        end_batch(leader, slow_tag, SLOW_US, false);
    }
}

static void read_beside_slow_calls(enum wire_op op)
{
    refill(slow_tag);
    await_beside_slow_calls(read_everything(op));
}

CASE(slow_calls_yield_to_a_scan_and_go_on_at_once)
{
    read_beside_slow_calls(WIRE_OP_SCAN);
    assert_true(is_running(leader, slow_tag));
}

CASE(the_next_pages_of_a_scan_need_not_wait_again_but_calls_soon_go_on)
{
    for (unsigned i = 0; i < 8; i++) {
        order_put(together, command_id(++sequence, 1), together_key(leader->group.value, i),
                  leader->group.value, "value");
    }
    read_beside_slow_calls(WIRE_OP_SCAN);
    assert_true(is_answered(read_everything(WIRE_OP_SCAN)));
    pass(2 * SLOW_US);
    assert_true(is_running(leader, slow_tag));
}

CASE(slow_calls_yield_to_a_snapshot_until_it_is_open)
{
    read_beside_slow_calls(WIRE_OP_VIEW);
    pass(SLOW_US);
    assert_false(is_running(leader, slow_tag));
    engine_drain_end(leader->engine);
    together_tick(together, leader);
    deliver();
    assert_true(is_running(leader, slow_tag));
}

CASE(slow_calls_also_yield_to_the_snapshot_of_a_user_with_prefixes)
{
    refill(slow_tag);
    await_beside_slow_calls(read_everything_within(WIRE_OP_VIEW, "{"));
    pass(SLOW_US);
    assert_false(is_running(leader, slow_tag));
}

CASE(slow_calls_go_on_if_a_snapshot_is_abandoned)
{
    read_beside_slow_calls(WIRE_OP_VIEW);
    pass(10 * SLOW_US);
    assert_true(is_running(leader, slow_tag));
}

CASE(a_scan_that_waits_for_a_long_call_does_not_hold_up_a_quicker_tag)
{
    call(quick_tag);
    end_batch(leader, quick_tag, 10 * CHEAP_US, false);
    call(slow_tag);
    const uint32_t read = read_everything(WIRE_OP_SCAN);
    pass(SLOW_US);
    for (uint32_t i = 0; i < 10; i++) {
        call(quick_tag);
        assert_true(is_running(leader, quick_tag));
        end_batch(leader, quick_tag, 10 * CHEAP_US, false);
    }
    assert_false(is_answered(read));
    end_batch(leader, slow_tag, SLOW_US, false);
    assert_true(is_answered(read));
}

/* ---- Calls that borrow keys (protocol/borrowing.md) ---- */

CASE(a_replica_that_takes_a_logged_outcome_reports_it_to_the_lender_after_a_restart)
{
    const kv_group_id lender = other_partition();
    const kv_slice key = key_at(lender);
    const kv_message_id id = borrow(key, lender);
    run_for(together, 10000);
    struct calls_batch *batch = together_batch(leader, 0);
    calls_outcome_begin(&batch->outcome, &(struct calls_end){.verdict = WIRE_VERDICT_OK}, 1);
    calls_outcome_add_row(&batch->outcome, (struct calls_change){key, key, true, /* end_ms */ 0});
    calls_outcome_seal(&batch->outcome);
    batch->work_ns = 1000 * (uint64_t)SLOW_US;
    together_return_batch(together, leader, 0, /* has_lagging_peer */ true);
    drop_all(together); /* So only the other replica's report arrives. */
    apply_all(together, follower);
    end_all(follower);
    together_restart(together, follower);
    together_lead(together, follower->group, follower->number);
    drop_all(together);
    while (together->packet_count == 0) { /* The old leader must not report again first. */
        together->now.us += ENGINE_RETRY_US;
        together_tick(together, follower);
    }
    run_for(together, 20 * SLOW_US);
    assert_int_equal(verdict_of(together, id), WIRE_VERDICT_OK);
    assert_string_equal(value_at(together, key, lender.value), (const char *)key.data);
    assert_members_agree(leader->group);
    assert_members_agree(lender);
}

/* Return whether a call sees a key of another partition that has this expiry date. */
static bool sees_lent_key(int64_t end_ms)
{
    const kv_group_id lender = other_partition();
    const kv_slice key = key_at(lender);
    struct wire_command *command = command_begin(together, WIRE_OP_TXN);
    command_add_key(command, key, lender.value);
    command->owner_count = 0;
    command->steps[0] = (struct wire_step){.kind = WIRE_STEP_PUT, .value = key};
    command->steps[1] = (struct wire_step){.kind = WIRE_STEP_END, .number = end_ms};
    command->branch_count[WIRE_BRANCH_THEN] = 2;
    wire_command_mark_uses(command);
    submit(kv_group_set_of(lender), false);
    together->clock += 2000000; /* The key stays stored until its leader orders an EXPIRE. */
    (void)borrow(key, lender);
    run_for(together, 10000);
    const bool sees = together_batch(leader, 0)->loans[0].row.present;
    end_all(leader);
    end_all(follower);
    run_for(together, SLOW_US);
    return sees;
}

static int64_t in_seconds(int64_t seconds)
{
    return (int64_t)(together->clock / 1000) + 1000 * seconds;
}

/* [BC3] A key's expiry counts wherever the key is stored. */
CASE(a_lent_key_is_absent_after_its_date)
{
    assert_false(sees_lent_key(in_seconds(1)));
    assert_true(sees_lent_key(in_seconds(60)));
    assert_true(sees_lent_key(/* no date */ 0));
}

static void skip_call(kv_timestamp timestamp)
{
    struct wire_command *skip = command_begin(together, WIRE_OP_SETTLE);
    skip->token = timestamp;
    skip->keys[skip->key_count++] = slow_tag;
    skip->values[skip->value_count++] = (kv_slice){0};
    struct kv_buffer body = {0};
    wire_command_encode(skip, &body);
    together_order_body(together, command_id(++sequence, 1), kv_group_set_of(leader->group), 0,
                        kv_buffer_slice(&body));
    kv_buffer_close(&body);
}

CASE(a_verified_batch_runs_at_every_replica_however_slow_it_is)
{
    static struct wire_directory verified;
    verified = *together->directory;
    verified.wanted.procedures.modes[0] = (struct wire_mode){"{t}", TURNS_VERIFY};
    verified.wanted.procedures.mode_count = 1;
    together->directory = &verified;
    run_at_leader(1, SLOW_US, true);
    assert_int_not_equal(engine_unfinished(follower->engine), 0);
    skip_call(last(together)); /* These members cannot compare their outcomes. */
    run_for(together, SLOW_US);
}

/* The plan is made before the lock is delivered. A later call does not wait for the lock either. */
static void meet_unseen_lock(kv_group_id lender, kv_slice locked)
{
    call(slow_tag);
    (void)order_lock(together, command_id(++sequence, 1), locked, leader->group.value);
    const kv_message_id id = borrow(key_at(lender), lender);
    skip_call(last(together));
    apply_all(together, follower); /* The SETTLE arrives before the call's grant. */
    run_for(together, 10000);
    end_all(leader);
    end_all(follower);
    run_for(together, 5 * SLOW_US);
    assert_int_equal(verdict_of(together, id), WIRE_VERDICT_DEFERRED);
    assert_members_agree(leader->group);
}

CASE(a_call_that_meets_a_lock_in_its_tag_is_deferred_even_after_an_early_skip)
{
    meet_unseen_lock(other_partition(), kv_slice_of_text("{t}row"));
    assert_members_agree(other_partition());
}

CASE(a_call_that_meets_a_lock_on_a_local_key_is_deferred_and_its_next_attempt_is_locked)
{
    meet_unseen_lock(leader->group, key_at(leader->group));
    const kv_message_id id = borrow(key_at(leader->group), leader->group);
    run_for(together, 10000);
    assert_int_equal(verdict_of(together, id), WIRE_VERDICT_LOCKED);
}

CASE(borrowing_calls_within_a_leaders_limit_are_no_backlog)
{
    for (uint32_t i = 0; i <= 2 * MACHINE_BORROWING_MAX; i++) {
        assert_int_equal(engine_backlog_since(follower->engine).us, 0);
        (void)borrow(key_at(leader->group), leader->group);
        deliver();
    }
    assert_int_not_equal(engine_backlog_since(follower->engine).us, 0);
}

CASE(scans_wait_longer_after_a_slow_loan_but_not_after_one_that_was_skipped)
{
    const kv_group_id lender = other_partition();
    const struct engine *engine = together_leader(together, lender.value)->engine;
    const uint64_t usual_us = engine_stuck_loan_us(engine);
    (void)borrow(key_at(lender), lender);
    const kv_timestamp skipped = last(together);
    run_for(together, 2 * usual_us);
    skip_call(skipped);
    run_for(together, SLOW_US);
    assert_members_agree(lender);
    assert_int_equal(engine_stuck_loan_us(engine), usual_us);

    end_all(leader);
    end_all(follower);
    (void)borrow(key_at(lender), lender);
    run_for(together, 2 * usual_us);
    end_all(leader);
    end_all(follower);
    run_for(together, SLOW_US);
    assert_true(engine_stuck_loan_us(engine) >= 2 * usual_us);
}

static struct kv_buffer presented; /* The engine borrows from it. */

/* Let the lender look at a write of two keys, as it does before it admits a command. */
static void present_write(struct engine *engine, kv_group_id lender, kv_slice first,
                          kv_slice second)
{
    struct wire_command *command = command_begin(together, WIRE_OP_MPUT);
    command_add_key(command, first, lender.value);
    command_add_key(command, second, lender.value);
    command->values[command->value_count++] = first;
    command->values[command->value_count++] = second;
    command->owner_count = 0;
    kv_buffer_clear(&presented);
    wire_command_encode(command, &presented);
    assert_true(engine_fits(engine, kv_buffer_slice(&presented), command_id(++sequence, 1),
                            kv_group_set_of(lender)));
}

CASE(a_tag_lends_nothing_for_a_moment_after_a_slow_loan_has_refused_its_command)
{
    const kv_group_id lender = other_partition();
    struct engine *engine = together_leader(together, lender.value)->engine;
    const kv_slice lent = key_at(lender), tag = wire_tag_of(lent);
    const kv_slice untagged[] = {together_key(lender.value, 0), together_key(lender.value, 1)};
    for (uint32_t i = 0; i < 2; i++) { /* The first loan teaches how slow they usually are. */
        end_all(leader);
        end_all(follower);
        (void)borrow(lent, lender);
        run_for(together, 15 * SLOW_US);
    }
    present_write(engine, lender, lent, tag);
    assert_false(engine_stuck_withholds_loan(engine));
    engine_stuck_note_refusal(engine, lent);
    assert_true(engine_stuck_withholds_loan(engine));
    present_write(engine, lender, untagged[0], untagged[1]);
    assert_false(engine_stuck_withholds_loan(engine));

    run_for(together, 20 * SLOW_US);
    present_write(engine, lender, lent, tag);
    assert_false(engine_stuck_withholds_loan(engine));
    kv_buffer_close(&presented);
    end_all(leader);
    end_all(follower);
    run_for(together, SLOW_US);
}

/* Lend `busy` and a key of another tag to slow calls, and return the latter key. */
static kv_slice lend_two_tags_slowly(kv_group_id lender, kv_slice busy)
{
    static char name[16];
    unsigned number = 0;
    do {
        (void)snprintf(name, sizeof name, "{w%u}k", number++);
    } while (!kv_group_equal(wire_home_of(wire_tag_of(kv_slice_of_text(name)), TOGETHER_PARTITIONS),
                             lender));
    const kv_slice calm = kv_slice_of_text(name);
    (void)borrow(busy, lender); /* This loan teaches how slow they usually are. */
    run_for(together, 30 * SLOW_US);
    end_all(leader);
    end_all(follower);
    (void)borrow(calm, lender);
    (void)borrow(busy, lender);
    run_for(together, 15 * SLOW_US);
    return calm;
}

CASE(one_refusal_keeps_both_slowly_lent_tags_of_a_command_from_lending)
{
    const kv_group_id lender = other_partition();
    struct engine *engine = together_leader(together, lender.value)->engine;
    const kv_slice busy = key_at(lender);
    const kv_slice other = lend_two_tags_slowly(lender, busy);
    present_write(engine, lender, busy, other);
    engine_stuck_note_refusal(engine, busy);
    present_write(engine, lender, other, wire_tag_of(other));
    assert_true(engine_stuck_withholds_loan(engine));
    kv_buffer_close(&presented);
    end_all(leader);
    end_all(follower);
    run_for(together, SLOW_US);
}

/* Refuse a write to a calm tag once, and then one to a busy tag for a while. The latter may name
 * the calm tag too. Return whether the calm tag is then withheld. */
static bool stays_withheld(bool names_both)
{
    const kv_group_id lender = other_partition();
    struct engine *engine = together_leader(together, lender.value)->engine;
    const kv_slice busy = key_at(lender);
    const kv_slice calm = lend_two_tags_slowly(lender, busy);
    present_write(engine, lender, calm, wire_tag_of(calm));
    engine_stuck_note_refusal(engine, calm);
    assert_true(engine_stuck_withholds_loan(engine));
    end_batch(leader, slow_tag, CHEAP_US, false); /* The calm tag's loan ends. */
    end_batch(follower, slow_tag, CHEAP_US, false);
    run_for(together, SLOW_US);

    for (uint32_t i = 0; i < 4; i++) {
        present_write(engine, lender, busy, names_both ? calm : wire_tag_of(busy));
        engine_stuck_note_refusal(engine, busy);
        run_for(together, 5 * SLOW_US);
    }
    present_write(engine, lender, busy, wire_tag_of(busy));
    assert_true(engine_stuck_withholds_loan(engine));
    present_write(engine, lender, calm, wire_tag_of(calm));
    const bool is_withheld = engine_stuck_withholds_loan(engine);
    kv_buffer_close(&presented);
    end_all(leader);
    end_all(follower);
    run_for(together, SLOW_US);
    return is_withheld;
}

CASE(refusals_on_one_tag_do_not_keep_another_from_lending)
{
    assert_false(stays_withheld(/* names_both */ false));
}

CASE(a_free_tag_lends_nothing_while_a_command_on_it_waits_for_another)
{
    assert_true(stays_withheld(/* names_both */ true));
}

/* ---- Backups (protocol/backups.md, BK5) ---- */

static kv_slice find_obstacle(kv_term term, bool is_overdue)
{
    bool has_given_up = false;
    const kv_slice tag = engine_cut_expect(leader->engine, term, together->now, &has_given_up);
    assert_int_equal(has_given_up, is_overdue);
    return tag;
}

static struct engine_cut mark(void)
{
    (void)command_begin(together, WIRE_OP_MARK);
    (void)together_order(together, command_id(++sequence, 1), (kv_group_set){0});
    deliver();
    return engine_cut(leader->engine);
}

static void put_beside_other_partition(void)
{
    order_put_two(together, command_id(++sequence, 1), kv_slice_of_text("{t}row"),
                  leader->group.value, key_at(other_partition()), other_partition().value, "v");
    deliver();
}

CASE(a_cut_leaves_out_a_running_batch_and_a_restore_drops_it)
{
    refill(slow_tag);
    pass(30 * SLOW_US);
    assert_int_equal(find_obstacle(together->term, false).size, 0);
    const struct engine_cut cut = mark();
    assert_int_equal(cut.state, ENGINE_CUT_REACHED);
    struct kv_buffer saved = {0};
    engine_save(leader->engine, &saved);
    engine_cut_end(leader->engine, true);
    struct engine *restored =
        engine_new(leader->group, kv_machine_new(leader->group, TOGETHER_PARTITIONS), 0);
    assert_int_equal(engine_load(restored, kv_buffer_slice(&saved)), STATUS_OK);
    assert_int_equal(engine_begin_anew(restored, cut.timestamp, cut.timestamp), STATUS_OK);
    assert_int_equal(engine_unfinished(restored) + engine_keys(restored), 0);
    engine_destroy(&restored);
    kv_buffer_close(&saved);
    pass(SLOW_US);
    assert_true(is_running(leader, slow_tag));
}

CASE(a_cut_waits_for_a_batch_whose_calls_an_earlier_leader_may_have_answered)
{
    call(slow_tag);
    together->term.value++;
    pass(3 * SLOW_US);
    assert_true(kv_slice_equal(find_obstacle(together->term, false), slow_tag));
    assert_int_equal(mark().state, ENGINE_CUT_WAITING);
    end_batch(leader, slow_tag, SLOW_US, false);
    assert_int_equal(engine_cut(leader->engine).state, ENGINE_CUT_REACHED);
    engine_cut_end(leader->engine, true);
}

CASE(borrowing_calls_yield_to_a_backup_from_a_missed_cut_until_one_is_taken)
{
    (void)borrow(key_at(other_partition()), other_partition());
    run_for(together, 10000);
    assert_int_equal(find_obstacle(together->term, false).size, 0);
    assert_false(engine_drains_for_cut(leader->engine));
    assert_int_equal(mark().state, ENGINE_CUT_WAITING);
    run_for(together, 21 * SLOW_US);
    assert_int_equal(engine_cut(leader->engine).state, ENGINE_CUT_MISSED);
    assert_true(engine_drains_for_cut(leader->engine));
    end_batch(leader, slow_tag, SLOW_US, false);
    assert_int_equal(mark().state, ENGINE_CUT_REACHED);
    engine_cut_end(leader->engine, true);
    assert_false(engine_drains_for_cut(leader->engine));

    run_for(together, 21 * SLOW_US);
    (void)borrow(key_at(other_partition()), other_partition()); /* Slow ones are expected. */
    run_for(together, 10000);
    assert_true(kv_slice_equal(find_obstacle(together->term, false), slow_tag));
    end_batch(leader, slow_tag, SLOW_US, false);
    run_for(together, SLOW_US);
}

CASE(only_slow_tags_yield_to_a_backup_and_they_go_on_if_it_is_abandoned)
{
    run_at_leader(1, 30 * SLOW_US, false);
    call(quick_tag);
    end_batch(leader, quick_tag, SLOW_US, false);
    call(slow_tag);
    put_beside_other_partition();
    pass(3 * SLOW_US);
    assert_true(kv_slice_equal(find_obstacle(together->term, false), slow_tag));
    call(slow_tag);
    call(quick_tag);
    end_batch(leader, slow_tag, 30 * SLOW_US, false);
    for (int seconds = 0; seconds < 8; seconds++) { /* Another partition is not ready yet. */
        run_for(together, 10 * SLOW_US);
        assert_int_equal(find_obstacle(together->term, false).size, 0);
    }
    assert_true(is_running(leader, quick_tag) && !is_running(leader, slow_tag));
    run_for(together, 32 * SLOW_US);
    assert_true(is_running(leader, slow_tag));
}

CASE(calls_yield_for_a_limited_time_to_a_backup_that_keeps_preparing)
{
    call(slow_tag);
    pass(3 * SLOW_US);
    put_beside_other_partition();
    assert_true(kv_slice_equal(find_obstacle(together->term, false), slow_tag));
    const uint64_t until_us = together->now.us + 120000000;
    end_batch(leader, slow_tag, SLOW_US, false);
    while (together->now.us < until_us + 2000000) {
        run_for(together, 10 * SLOW_US);
        assert_int_equal(find_obstacle(together->term, false).size, 0);
        assert_int_equal(engine_drains_for_cut(leader->engine), together->now.us < until_us);
    }
}

CASE(a_backup_gives_up_on_a_call_that_does_not_end_and_holds_no_others_then)
{
    call(slow_tag);
    put_beside_other_partition();
    pass(190 * SLOW_US);
    assert_true(kv_slice_equal(find_obstacle(together->term, false), slow_tag));
    pass(10 * SLOW_US);
    assert_true(kv_slice_equal(find_obstacle(together->term, true), slow_tag));
    assert_false(engine_drains_for_cut(leader->engine));
    end_batch(leader, slow_tag, SLOW_US, false);
    run_for(together, SLOW_US);
}

CASES_MAIN(setup, teardown)
