/* SPDX-License-Identifier: Apache-2.0 */
/* A batch runs early beside a loan of its tag. [borrowing.md, BC11] In each case `leader` and
 * `follower` are the lender's, and the loan lasts until the target ends its call. */
#include "partition/calls/calls_batch.h"
#include "partition/command/borrowing.h"
#include "partition/kv/kv_machine.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/batches.h"

static struct together_member *target[2];
static kv_slice lent, tag;
static kv_message_id loan;

static int lend(void **state)
{
    (void)setup(state);
    const kv_group_id lender = other_partition();
    lent = key_at(lender);
    tag = wire_tag_of(lent);
    loan = borrow(lent, lender);
    run_for(together, 10000);
    target[0] = leader;
    target[1] = follower;
    leader = together_leader(together, lender.value);
    follower = together_follower(together, lender.value);
    return 0;
}

static void end_loan(void)
{
    for (int i = 0; i < 2; i++) { /* The follower begins only when the log has the lender's vote. */
        end_all(target[i]);
        run_for(together, SLOW_US);
    }
    assert_int_equal(verdict_of(together, loan), WIRE_VERDICT_OK);
}

static void end_both(void)
{
    end_batch(leader, tag, CHEAP_US, false);
    end_batch(follower, tag, CHEAP_US, false);
}

static bool is_over(kv_message_id id)
{
    return !engine_has_pending(leader->engine, id) &&
           engine_batches_of(leader->engine, tag, 0) == 0;
}

CASE(a_batch_that_leaves_the_lent_key_alone_ends_before_the_loan)
{
    wire_command_begin(&together->command, WIRE_OP_DELETE);
    together->command.keys[together->command.key_count++] = lent;
    submit(kv_group_set_of(leader->group), false); /* The batch passes this too. */
    const kv_message_id id = call_procedure(tag, tag);
    assert_true(wire_spared_has(&together_batch(leader, 0)->lent, lent));
    end_both();
    assert_true(is_over(id));
    assert_int_equal(verdict_of(together, id), WIRE_VERDICT_OK);
    end_loan();
    assert_members_agree(leader->group);
}

CASE(a_batch_that_uses_the_lent_key_runs_again_after_the_loan)
{
    const kv_message_id id = call_procedure(tag, tag);
    together_batch(leader, 0)->cancelled = true; /* as calls_inside_give_way does */
    together_batch(follower, 0)->cancelled = true;
    end_both();
    pass(20000);
    assert_false(is_over(id) || is_running(leader, tag));
    end_loan();
    assert_int_equal(together_batch(leader, 0)->lent.count, 0);
    end_both();
    assert_true(is_over(id));
    assert_members_agree(leader->group);
}

CASE(a_replica_that_takes_the_outcome_from_the_log_waits_for_the_loan)
{
    const kv_message_id id = call_procedure(tag, tag);
    end_batch(leader, tag, SLOW_US, /* peer_lags */ true);
    assert_true(is_over(id));
    assert_true(together_batch(follower, 0)->cancelled);
    end_batch(follower, tag, SLOW_US, false);
    assert_int_equal(engine_batches_of(follower->engine, tag, false), 1);
    end_loan();
    assert_int_equal(engine_batches_of(follower->engine, tag, false), 0);
    assert_members_agree(leader->group);
}

CASE(a_replica_that_restarts_runs_its_early_batch_again)
{
    (void)call_procedure(tag, tag);
    together_batch(follower, 0)->cancelled = true;
    end_batch(follower, tag, CHEAP_US, false);
    together_restart(together, follower);
    assert_true(is_running(follower, tag));
    end_both();
    end_loan();
    assert_members_agree(leader->group);
}

/* [BC7] A tag's borrowing calls are limited by their time. */
CASE(the_whole_time_for_which_a_call_holds_its_tag_counts_against_the_next)
{
    assert_int_equal(engine_tag_backlog_us(target[0]->engine, slow_tag, 8), 0);
    run_for(together, SLOW_US);
    end_loan(); /* The procedure has taken only CHEAP_US. */
    assert_in_range(engine_tag_backlog_us(target[0]->engine, slow_tag, 8), SLOW_US, 3 * SLOW_US);
}

CASES_MAIN(lend, teardown)
