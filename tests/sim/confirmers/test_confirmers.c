/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of confirmers.md. Each history runs twice: the product must hold its read back, and the
 * planted bug must let it through. test_raft_random.c adds random schedules. */
#include "tests/sim/confirmers/histories.h"
#include "tests/sim/confirmers/planted.h"

enum confirmer_bug confirmer_planted;

struct history {
    bool (*run)(void);
    enum confirmer_bug bug;
};

static void only_the_bug_lets_the_read_through(void **state)
{
    const struct history *history = *state;
    confirmer_planted = history->bug;
    const bool with_bug = history->run();
    confirmer_planted = CONFIRMER_NO_BUG;
    assert_true(with_bug);
    assert_false(history->run());
}

#define HISTORY(run, bug)                                                                          \
    ((struct CMUnitTest){.name = #run,                                                             \
                         .test_func = only_the_bug_lets_the_read_through,                          \
                         .initial_state = &(struct history){run, bug}})

int main(void)
{
    const struct CMUnitTest tests[] = {
        HISTORY(the_confirmer_answers_an_earlier_question, CONFIRMER_ANY_QUESTION),
        HISTORY(one_confirmer_stands_for_five_voters, CONFIRMER_NO_MAJORITY),
        HISTORY(a_learner_is_named, CONFIRMER_NO_MAJORITY),
        HISTORY(a_removed_leader_counts_itself, CONFIRMER_NO_MAJORITY),
        HISTORY(a_new_leader_has_not_committed, CONFIRMER_NEW_LEADER),
        HISTORY(the_index_is_not_delivered, CONFIRMER_NOT_DELIVERED),
        HISTORY(another_read_awaits_a_round, CONFIRMER_CONFIRMS_OTHERS),
        HISTORY(the_read_is_queued, CONFIRMER_QUEUE_SKIPS),
        HISTORY(a_restarted_confirmer_has_met_no_leader, CONFIRMER_LEADERLESS),
        HISTORY(the_confirmer_is_suspended, CONFIRMER_SUSPENDED),
        HISTORY(the_confirmer_has_a_later_term, CONFIRMER_NOT_COMPARED),
        HISTORY(the_confirmer_is_silent, CONFIRMER_NOT_AWAITED),
        HISTORY(a_vote_came_before_the_read, CONFIRMER_EARLIER_VOTE),
        cmocka_unit_test(a_read_takes_one_round_trip),
        cmocka_unit_test(a_silent_confirmer_delays_one_read_by_a_few_round_trips),
        cmocka_unit_test(a_distant_voter_is_no_confirmer),
        cmocka_unit_test(a_leader_that_takes_its_round_is_left_to_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
