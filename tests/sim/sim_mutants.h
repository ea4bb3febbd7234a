/* SPDX-License-Identifier: Apache-2.0 */
/* sim_mutants: bugs that can be planted to test the checkers: a simulator that does not find them
 * is broken.
 *
 * DRIVER mutants break the simulated node, which breaks a promise that a real driver has to keep.
 * CORE mutants break a copy of the cores' source at build time (tests/sim/mutants/): they exist
 * only in the program kvsim-mutants. */
#ifndef KV_SIM_MUTANTS_H
#define KV_SIM_MUTANTS_H

/* X(NAME, name, WHERE, "what is broken") */
#define SIM_MUTANT_MAP(X)                                                                          \
    X(ACK_BEFORE_SYNC, ack_before_sync, DRIVER,                                                    \
      "sends leave before the records they depend on are synced")                                  \
    X(VOTE_FORGOTTEN, vote_forgotten, DRIVER, "the vote is not written to the log")                \
    X(DISK_LIES, disk_lies, DRIVER, "a crash may lose records that were reported as synced")       \
    X(EXECUTE_UNCOMMITTED, execute_uncommitted, DRIVER,                                            \
      "a leader executes and answers when it appends")                                             \
    X(DEDUP_SKIPPED, dedup_skipped, DRIVER, "a message that comes again is executed again")        \
    X(READ_UNCONFIRMED, read_unconfirmed, DRIVER,                                                  \
      "a leader reads without confirming that it still leads")                                     \
    X(READ_ANYWHERE, read_anywhere, DRIVER,                                                        \
      "any member answers linearizable reads from its state")                                      \
    X(SNAPSHOT_WITHOUT_SESSIONS, snapshot_without_sessions, DRIVER,                                \
      "a snapshot holds the keys only")                                                            \
    X(SNAPSHOT_POINT_LATE, snapshot_point_late, DRIVER,                                            \
      "a snapshot names the log index of its completion, not of its state")                        \
    X(EXECUTION_DIFFERS, execution_differs, DRIVER, "one node executes with another timestamp")    \
    X(COMMIT_OLD_TERM, commit_old_term, CORE,                                                      \
      "a leader commits entries of older terms by counting")                                       \
    X(QUORUM_TOO_SMALL, quorum_too_small, CORE,                                                    \
      "one member less than a majority commits and confirms")                                      \
    X(LEADER_COUNTS_UNSYNCED, leader_counts_unsynced, CORE,                                        \
      "a leader counts itself before its own sync")                                                \
    X(HALF_ELECTS, half_elects, CORE, "half of the votes elect a leader")                          \
    X(VOTE_FOR_ANY_LOG, vote_for_any_log, CORE, "a vote goes to a candidate whose log is behind")  \
    X(APPEND_UNCHECKED, append_unchecked, CORE,                                                    \
      "a follower does not compare the entry before the new ones")                                 \
    X(COMMIT_UNVERIFIED, commit_unverified, CORE,                                                  \
      "a follower commits entries that the leader has not verified")                               \
    X(DUPLICATE_TRUNCATES, duplicate_truncates, CORE,                                              \
      "a late append removes equal entries and what follows")                                      \
    X(BLANK_VOTES, blank_votes, CORE, "a member whose disk was emptied votes")                     \
    X(BLANK_ACKNOWLEDGES, blank_acknowledges, CORE,                                                \
      "a member whose disk was emptied acknowledges entries")                                      \
    X(FOUND_BY_MAJORITY, found_by_majority, CORE,                                                  \
      "a majority of members with empty disks founds a group")                                     \
    X(ADMITTED_UNCOMMITTED, admitted_uncommitted, CORE,                                            \
      "an emptied member learns and votes before it is known to be no voter")                      \
    X(FORMER_LIFE_COUNTS, former_life_counts, CORE,                                                \
      "what a member said before its disk was emptied is believed")                                \
    X(READ_OF_NEW_LEADER, read_of_new_leader, CORE,                                                \
      "a leader reads before an entry of its term is committed")                                   \
    X(CLOCK_BELOW_TAIL, clock_below_tail, CORE,                                                    \
      "a timestamp is the wall clock, whatever the log's reach")                                   \
    X(FLOOR_IGNORED, floor_ignored, CORE,                                                          \
      "a late duplicate below the session's floor is executed")                                    \
    X(RECORD_FORGOTTEN, record_forgotten, CORE,                                                    \
      "the floor is raised over the operation just executed")                                      \
    X(SESSION_COMES_BACK, session_comes_back, CORE,                                                \
      "a session that was dropped is taken for a new one")                                         \
    X(FLOOR_INCLUDES_CURRENT, floor_includes_current, CORE,                                        \
      "a client's floor covers the operation that it sends")                                       \
    X(FLOOR_UNANSWERED, floor_unanswered, CORE,                                                    \
      "a client's floor covers earlier operations that are not answered")                          \
    X(RETRY_AS_NEW, retry_as_new, CORE, "a client sends again under a new sequence")               \
    X(ATTEMPT_ON_TIMEOUT, attempt_on_timeout, CORE,                                                \
      "a client makes the next attempt without a verdict on the one before")                       \
    X(CLAIMS_NOT_EXECUTED, claims_not_executed, CORE,                                              \
      "a client says that what is in doubt was not executed")                                      \
    X(VOTE_AT_DELIVERY, vote_at_delivery, CORE,                                                    \
      "commands to several groups do not wait for their turn")                                     \
    X(VOTES_NOT_AWAITED, votes_not_awaited, CORE, "a group executes without the votes of others")  \
    X(REMOTE_NOT_LOGGED, remote_not_logged, CORE,                                                  \
      "a leader does not put the votes of others into the log")                                    \
    X(ACK_BEFORE_LOG, ack_before_log, CORE, "a vote is acknowledged before it is in the log")      \
    X(FORGET_UNACKNOWLEDGED, forget_unacknowledged, CORE,                                          \
      "a vote is forgotten before others have acknowledged it")                                    \
    X(FORGET_UNLOGGED, forget_unlogged, CORE,                                                      \
      "a command is forgotten before the votes on it are in the log")                              \
    X(HINTS_RECORDED, hints_recorded, CORE,                                                        \
      "records keep hints, which members know at different times")                                 \
    X(NO_NOT_RECORDED, no_not_recorded, CORE, "STALE and PINNED are not recorded")                 \
    X(READ_IGNORES_QUEUES, read_ignores_queues, CORE,                                              \
      "a read does not wait for what was delivered before it")                                     \
    X(RUNS_NOT_SAVED, runs_not_saved, CORE, "a snapshot has no commands that wait for votes")      \
    X(STUB_IGNORED_ON_CREATE, stub_ignored_on_create, CORE,                                        \
      "home creates a key that lives elsewhere")                                                   \
    X(STUB_IGNORED, stub_ignored, CORE, "home takes a key that lives elsewhere for absent")        \
    X(ABSENT_MOVE_IS_STALE, absent_move_is_stale, CORE,                                            \
      "a MOVE of an absent key is STALE for ever")                                                 \
    X(MOVE_KEEPS_SOURCE, move_keeps_source, CORE, "a moved key stays at its source, too")          \
    X(BORROW_NOT_RETURNED, borrow_not_returned, CORE, "borrowed keys are not returned")            \
    X(CREATE_WITHOUT_ORACLE, create_without_oracle, CORE,                                          \
      "the oracle does not hear of placed keys")                                                   \
    X(DELETE_WITHOUT_HOME, delete_without_home, CORE,                                              \
      "the home of a placed key does not hear of its end")                                         \
    X(MOVE_WITHOUT_HOME, move_without_home, CORE,                                                  \
      "the home of a key does not hear of moves elsewhere")                                        \
    X(ORACLE_DELETES_ALONE, oracle_deletes_alone, CORE,                                            \
      "the oracle does not wait for votes on a DELETE")                                            \
    X(PINS_IGNORED, pins_ignored, CORE,                                                            \
      "keys move although the oracle is about to run a command on them")                           \
    X(EXEC_GOES_HOME, exec_goes_home, CORE, "the oracle runs a command at the homes of its keys")  \
    X(CROSS_COMPANY_FOR_EVER, cross_company_for_ever, CORE,                                        \
      "what waits for company never goes alone (rule 39)")                                         \
    X(CROSS_AWAITED_WAITS, cross_awaited_waits, CORE,                                              \
      "a RESOLVE that F needs waits like others (rule 39)")                                        \
    X(CROSS_LIST_NOT_MADE, cross_list_not_made, CORE,                                              \
      "a new leader does not resolve what was in the list (rule 39)")                              \
    X(CROSS_VOTE_TELLS_NOTHING, cross_vote_tells_nothing, CORE,                                    \
      "a vote in the place of a RESOLVE tells no timestamp (rule 41)")                             \
    X(CROSS_SETTLED_EARLY, cross_settled_early, CORE,                                              \
      "DONE settles a vote that is not committed (rule 41)")                                       \
    X(CROSS_TENTATIVE_ABOVE_F, cross_tentative_above_f, CORE,                                      \
      "a vote goes ahead before F covers it (rule 42a)")                                           \
    X(CROSS_TENTATIVE_NOT_NEXT, cross_tentative_not_next, CORE,                                    \
      "a vote goes ahead of another candidate (rule 42b)")                                         \
    X(CROSS_TENTATIVE_QUEUED, cross_tentative_queued, CORE,                                        \
      "a vote goes ahead while its keys are taken (rule 42c)")                                     \
    X(CROSS_TENTATIVE_ANY_TIME, cross_tentative_any_time, CORE,                                    \
      "a vote ahead counts for another timestamp (rule 42)")                                       \
    X(CROSS_TRIM_OWN_VALUE, cross_trim_own_value, CORE,                                            \
      "a step loses its value by its position, not by its key (TR1)")                              \
    X(CROSS_HOLLOW_REFUSED, cross_hollow_refused, CORE,                                            \
      "a group waits for the request of a trimmed command (TR2)")                                  \
    X(CROSS_HOLLOW_VOTES_OK, cross_hollow_votes_ok, CORE,                                          \
      "a group without its values votes as usual (TR3)")                                           \
    X(CROSS_HOLLOW_FILLED, cross_hollow_filled, CORE,                                              \
      "a late request fills the leader's hollow proposal (TR4)")                                   \
    X(CROSS_EARLY_ACK_ANY_ID, cross_early_ack_any_id, CORE,                                        \
      "an early acknowledgement counts for another attempt (S7)")                                  \
    X(CROSS_VOTES_SETTLE_ALL, cross_votes_settle_all, CORE,                                        \
      "DONE settles votes that the VOTES entry lacks (rule 44)")                                   \
    X(CROSS_BARE_PROPOSED, cross_bare_proposed, CORE,                                              \
      "a SOFT without a body is proposed (rule 45)")                                               \
    X(CROSS_BARE_AGAIN, cross_bare_again, CORE, "a repeated SOFT has no body either (rule 45)")    \
    X(CROSS_PLAIN_HIDES_GUARD, cross_plain_hides_guard, CORE,                                      \
      "a vote whose guard fails is a plain OK (S8)")                                               \
    X(CROSS_PLAIN_HIDES_STEP, cross_plain_hides_step, CORE,                                        \
      "a vote whose step fails is a plain OK (S8)")                                                \
    X(OFFER_FROM_FACTS, offer_from_facts, CORE,                                                    \
      "a leader delivers an offer as soon as it has the facts (I4)")                               \
    X(OFFER_TENTATIVE, offer_tentative, CORE, "a vote on an offer goes ahead (I4)")                \
    X(OFFER_PLACE_LOW, offer_place_low, CORE, "a PLACE leaves the reach as it is (I3)")            \
    X(OFFER_VETO_OF_PROPOSE, offer_veto_of_propose, CORE, "a PROPOSE is vetoed, too (I6)")         \
    X(OFFER_VETO_VOTES_OK, offer_veto_votes_ok, CORE,                                              \
      "a group votes as usual after its veto (I8)")                                                \
    X(OFFER_VETO_SENT_EARLY, offer_veto_sent_early, CORE,                                          \
      "a rejection is sent with the timestamp of the veto (I9)")                                   \
    X(OFFER_REVOKE_SAME_ID, offer_revoke_same_id, CORE, "a vetoed REVOKE keeps its id (I11)")      \
    X(OFFER_PASS_UNSETTLED, offer_pass_unsettled, CORE,                                            \
      "messages pass while a PROPOSE is unresolved (I12)")                                         \
    X(OFFER_PASS_DELIVERED, offer_pass_delivered, CORE,                                            \
      "a delivered PROPOSE counts as resolved (I12)")                                              \
    X(OFFER_PASS_PER_BATCH, offer_pass_per_batch, CORE,                                            \
      "messages pass once for a batch of entries (I12)")                                           \
    X(OFFER_PASS_ANY_KEY, offer_pass_any_key, CORE, "messages pass whatever their keys (I12)")     \
    X(OFFER_PASS_WAITERS, offer_pass_waiters, CORE,                                                \
      "only open offers keep others from passing (I12)")                                           \
    X(OFFER_PASS_MARK, offer_pass_mark, CORE, "messages pass a backup marker (I13)")               \
    X(OFFER_PASS_MOVES_CURSOR, offer_pass_moves_cursor, CORE,                                      \
      "a message that passes moves the cursor (I14)")                                              \
    X(GATHER_ONE_ROUND, gather_one_round, CORE, "an MGET is answered after its first round (RD5)") \
    X(GATHER_SAME_ID, gather_same_id, CORE, "both rounds of an MGET have one id (RD5)")            \
    X(GATHER_NO_VERSION, gather_no_version, CORE, "a stamp ignores versions (RD6)")                \
    X(GATHER_NO_REMOVAL, gather_no_removal, CORE, "a stamp ignores removals (RD6)")                \
    X(ELASTIC_HOME_UNJUDGED, elastic_home_unjudged, CORE,                                          \
      "whoever is named as home does not judge whether it is")                                     \
    X(ELASTIC_UNLISTED, elastic_unlisted, CORE, "a key that is put behind the walk is not listed") \
    X(ELASTIC_FENCE_OVERTAKEN, elastic_fence_overtaken, CORE,                                      \
      "commands behind a hand-over do not wait for it")                                            \
    X(ELASTIC_FENCE_OVERTAKES, elastic_fence_overtakes, CORE,                                      \
      "a hand-over does not wait for those in front")                                              \
    X(ELASTIC_LOCKS_IGNORED, elastic_locks_ignored, CORE,                                          \
      "a bucket is handed over with a held lock")                                                  \
    X(ELASTIC_OWN_DECISION, elastic_own_decision, CORE,                                            \
      "a member goes by its own patience, not by the log")                                         \
    X(ELASTIC_ANY_VERSION, elastic_any_version, CORE,                                              \
      "any copy will do, whatever has been written since")                                         \
    X(ELASTIC_REPORT_IGNORED, elastic_report_ignored, CORE,                                        \
      "the old home lets go although the new one lacks copies")                                    \
    X(ELASTIC_STUBS_STAY, elastic_stubs_stay, CORE, "the new home gets no stubs")                  \
    X(ELASTIC_BONDS_STAY, elastic_bonds_stay, CORE, "keys lose their ttl in a hand-over")          \
    X(ELASTIC_NO_SESSIONS, elastic_no_sessions, CORE,                                              \
      "a new partition is not told which sessions are alive")                                      \
    X(ELASTIC_COPY_UNORDERED, elastic_copy_unordered, CORE, "COPY does not take the bucket")       \
    X(ELASTIC_ENTRY_STAYS, elastic_entry_stays, CORE,                                              \
      "the oracle keeps the entry of a key whose home has come to it")                             \
    X(CALLS_OWN_IS_ENOUGH, calls_own_is_enough, CORE, "J3: a leader's own outcome is enough")      \
    X(CALLS_TOKEN_TWICE, calls_token_twice, CORE, "J3: a token that comes twice counts twice")     \
    X(CALLS_NO_REDO, calls_no_redo, CORE, "J3: there is no REDO")                                  \
    X(CALLS_KEEPS_OWN, calls_keeps_own, CORE, "J4: who differs keeps its own outcome")             \
    X(CALLS_COMPUTES_AGAIN, calls_computes_again, CORE, "J4: who differs computes again")          \
    X(CALLS_SEAL_UNCHECKED, calls_seal_unchecked, CORE,                                            \
      "J4: an outcome is not compared with its checksum")                                          \
    X(CALLS_SECOND_VERDICT, calls_second_verdict, CORE, "J5: a second verdict counts, too")        \
    X(CALLS_ANSWER_EARLY, calls_answer_early, CORE,                                                \
      "J6: a leader answers when one other member agrees")                                         \
    X(CALLS_WAKES_NOBODY, calls_wakes_nobody, CORE, "Q5: signals wake nobody")                     \
    X(CALLS_OVERTAKEN, calls_overtaken, CORE, "Q2: a command does not wait for a batch")           \
    X(CALLS_OVERTAKES, calls_overtakes, CORE, "Q2: a batch does not wait for a command")           \
    X(CALLS_STAY_BEHIND, calls_stay_behind, CORE, "Q1: calls stay when their bucket goes")         \
    X(CALLS_TAGS_UNASKED, calls_tags_unasked, CORE, "Q1: tags count though a key is elsewhere")    \
    X(CALLS_KEY_LEAVES, calls_key_leaves, CORE, "Q1: a key may leave its tag")                     \
    X(SPLIT_EDGE_UNSAVED, split_edge_unsaved, CORE, "SP2: a partition does not save its edges")    \
    X(SPLIT_FALSE_HOME, split_false_home, CORE, "SP2: P takes the bucket map for the home")        \
    X(SPLIT_ENDS_EARLY, split_ends_early, CORE, "SP3: the first part counts as the last")          \
    X(SPLIT_OTHER_TARGET, split_other_target, CORE, "SP5: parts go wherever the map wants")        \
    X(SPLIT_ABANDONED, split_abandoned, CORE, "SP5: P stops a split that is not wanted")           \
    X(SPLIT_UNLISTED, split_unlisted, CORE, "SP7: a list takes no new key beyond its part")        \
    X(SPLIT_END_FORGOTTEN, split_end_forgotten, CORE, "SP7: a shortened list has no end")          \
    X(SPLIT_DIVIDED_RUNS, split_divided_runs, CORE, "SP10: Q runs calls of a divided tag")         \
    X(LOCK_TOKEN_UNCHECKED, lock_token_unchecked, CORE, "owners do not look at tokens")            \
    X(LOCK_RENEWAL_IGNORED, lock_renewal_ignored, CORE,                                            \
      "a lock ends whether it has been renewed or not")                                            \
    X(LOCK_RENEWALS_ADD_UP, lock_renewals_add_up, CORE,                                            \
      "a renewal adds the ttl to what is left of it")                                              \
    X(LOCK_UNLOCK_WAITS, lock_unlock_waits, CORE, "an UNLOCK takes effect when the ttl is over")   \
    X(LOCK_TIME_OF_ANOTHER, lock_time_of_another, CORE,                                            \
      "a new leader counts time in which it did not lead")                                         \
    X(LIFE_MOVE_UNBINDS, life_move_unbinds, CORE, "a key that moves forgets what it is bound to")  \
    X(LIFE_SESSION_UNQUEUED, life_session_unqueued, CORE,                                          \
      "who binds to a session does not take its queue")                                            \
    X(LIFE_TIME_OF_EXECUTION, life_time_of_execution, CORE,                                        \
      "a ttl counts from where a member executes the command")                                     \
    X(LIFE_SHORT, life_short, CORE, "a ttl is a quarter shorter")                                  \
    X(LIFE_FORWARD_LOST, life_forward_lost, CORE,                                                  \
      "the oracle does not order what others ask it for")

enum sim_mutant {
    SIM_MUTANT_NONE,
#define X(NAME, name, WHERE, text) SIM_MUTANT_##NAME,
    SIM_MUTANT_MAP(X)
#undef X
};

#endif
