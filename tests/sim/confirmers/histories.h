/* SPDX-License-Identifier: Apache-2.0 */
/* histories: each returns whether a read that may be stale has been let through. */
#ifndef KV_SIM_CONFIRMERS_HISTORIES_H
#define KV_SIM_CONFIRMERS_HISTORIES_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* histories_raft.c */
bool one_confirmer_stands_for_five_voters(void);
bool a_learner_is_named(void);
bool a_removed_leader_counts_itself(void);
bool a_new_leader_has_not_committed(void);
bool a_restarted_confirmer_has_met_no_leader(void);

/* histories_node.c */
bool the_index_is_not_delivered(void);
bool another_read_awaits_a_round(void);
bool the_read_is_queued(void);
bool the_confirmer_is_suspended(void);
bool a_vote_came_before_the_read(void);

/* histories_client.c; the tests are those of the rules for speed. */
bool the_confirmer_answers_an_earlier_question(void);
bool the_confirmer_has_a_later_term(void);
bool the_confirmer_is_silent(void);
void a_read_takes_one_round_trip(void **state);
void a_silent_confirmer_delays_one_read_by_a_few_round_trips(void **state);
void a_distant_voter_is_no_confirmer(void **state);
void a_leader_that_takes_its_round_is_left_to_it(void **state);

#endif
