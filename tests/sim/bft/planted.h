/* SPDX-License-Identifier: Apache-2.0 */
/* planted: the bugs that planted.cmake puts into copies of the sources, for kvsim-bft-planted.
 * Each removes one rule of docs/internals/protocol/bft.md. */
#ifndef KV_SIM_BFT_PLANTED_H
#define KV_SIM_BFT_PLANTED_H

#include "tests/sim/sim_planted.h"

/* X(NAME, name, KIND of service, "rule: what is broken") */
#define PLANTED_MAP(X)                                                                             \
    X(HEAD_IGNORES_PAST, head_ignores_past, PROCESS, "counter: the head does not hash the past")   \
    X(NUMBER_TWICE, number_twice, PROCESS, "counter: one number twice")                            \
    X(LEADS_TWICE, leads_twice, PROCESS, "counter: leads twice")                                   \
    X(ACCEPTS_IN_OLD_TERM, accepts_in_old_term, PROCESS, "counter: accepts in an old term")        \
    X(PROMISE_HIDES_LAST, promise_hides_last, PROCESS, "counter: a promise hides the last")        \
    X(ENTRY_REFUSED, entry_refused, PROCESS, "1: entries are refused for their content")           \
    X(COUNTER_BEFORE_LOG, counter_before_log, PROCESS, "4: the counter before the log")            \
    X(F_COMMIT, f_commit, PROCESS, "5: f counters commit")                                         \
    X(VOTE_COUNTS_TWICE, vote_counts_twice, PROCESS, "5: one counter counts twice")                \
    X(NO_EVIDENCE, no_evidence, PROCESS, "8: no evidence is asked for")                            \
    X(EVIDENCE_NOT_LOGGED, evidence_not_logged, PROCESS, "8: evidence is not on disk")             \
    X(EVIDENCE_COMPACTED, evidence_compacted, PROCESS, "8: evidence goes with the entries")        \
    X(EARLIER_EVIDENCE_LOST, earlier_evidence_lost, PROCESS, "8: the evidence before is not kept") \
    X(F_PROMISES, f_promises, PROCESS, "9: f promises")                                            \
    X(LOWER_TERM, lower_term, PROCESS, "9: not the highest term")                                  \
    X(LOWER_INDEX, lower_index, PROCESS, "9: not the highest index")                               \
    X(F_OPENS, f_opens, PROCESS, "10: f OPENs")                                                    \
    X(F_CHECKS, f_checks, PROCESS, "12: f CHECKs certify")                                         \
    X(COMPACTED_UNCERTIFIED, compacted_uncertified, PROCESS,                                       \
      "12: entries go without a certificate")                                                      \
    X(FORK_IGNORED, fork_ignored, MACHINE, "14: no rule for a fork")                               \
    X(FORK_LEADER_COUNTS, fork_leader_counts, MACHINE, "14: the leader of a fork counts")          \
    X(INVENTED_PAST, invented_past, MACHINE, "14: an invented past counts")                        \
    X(CHAIN_CHANGES, chain_changes, MACHINE, "14: a replica changes its chain in a term")          \
    X(LAST_NOT_ASKED, last_not_asked, PROCESS, "15: the counter is not asked for its last")        \
    X(REQUEST_NOT_REPEATED, request_not_repeated, PROCESS, "15: a request is not repeated")        \
    X(PROMISE_NOT_LOGGED, promise_not_logged, PROCESS, "15: a PROMISE is not logged")              \
    X(ACCEPT_NOT_LOGGED, accept_not_logged, PROCESS, "15: an ACCEPT is not logged")                \
    X(OLD_COUNTER_SIGNS, old_counter_signs, PROCESS, "16: a counter that is two steps old signs")  \
    X(COUNTER_RESTARTS, counter_restarts, PROCESS, "16: a counter starts again under its key")     \
    X(CONFIG_UNSIGNED, config_unsigned, PROCESS, "17: a CONFIG needs no signature")                \
    X(ENTRY_AFTER_CONFIG, entry_after_config, PROCESS, "18: an entry after a CONFIG counts")       \
    X(CONFIG_OF_OTHER_EPOCH, config_of_other_epoch, PROCESS,                                       \
      "18: a CONFIG of another epoch counts")                                                      \
    X(F_CHECKS_END_EPOCH, f_checks_end_epoch, PROCESS, "19: f CHECKs are an epoch certificate")    \
    X(EPOCH_CERTIFICATE_LOST, epoch_certificate_lost, PROCESS,                                     \
      "19: epoch certificates are not kept")                                                       \
    X(OTHER_EPOCHS_COUNT, other_epochs_count, MACHINE, "19: attestations of other epochs count")   \
    X(CONFIG_HURRIED, config_hurried, PROCESS, "21: a CONFIG does not wait for all")               \
    X(SETTINGS_UNSIGNED, settings_unsigned, PROCESS, "22: settings need no signature")             \
    X(OLD_SETTINGS, old_settings, PROCESS, "22: old settings count")                               \
    X(SETTINGS_UNCUT, settings_uncut, PROCESS, "23: settings without a checkpoint")                \
    X(REPLACED_READS, replaced_reads, PROCESS, "24: a replaced replica gets data")                 \
    X(FETCHED_NO_DATA, fetched_no_data, PROCESS, "24: fetched entries are no data")                \
    X(F_VOTES, f_votes, PROCESS, "28: f votes make a tick")                                        \
    X(OTHER_TICKS, other_ticks, PROCESS, "28: votes for other ticks count")                        \
    X(VOTES_STAY, votes_stay, PROCESS, "28: votes stay after their tick")                          \
    X(VOTES_UNSIGNED, votes_unsigned, PROCESS, "28: votes need no signature")                      \
    X(F_READINGS, f_readings, PROCESS, "29: f readings set the time")                              \
    X(OLD_READINGS, old_readings, PROCESS, "29: readings outlive their epoch")                     \
    X(F_CHECKS_BACKUP, f_checks_backup, PROCESS, "35: f CHECKs certify a backup")                  \
    X(OLD_BACKUP, old_backup, PROCESS, "35: an old checkpoint is a backup")                        \
    X(F_ANSWERS, f_answers, PROCESS, "AT1: f signatures for an answer")                            \
    X(NOTES_OF_OLD_EPOCHS, notes_of_old_epochs, PROCESS, "AT3: notes for epochs that were left")   \
    X(OLDER_LISTS, older_lists, MACHINE, "AT3: older lists are taken")                             \
    X(LISTS_LAST, lists_last, MACHINE, "AT3: lists do not expire")

enum planted {
    PLANTED_NONE,
#define X(NAME, name, KIND, text) PLANTED_##NAME,
    PLANTED_MAP(X)
#undef X
        PLANTED_COUNT
};

#define PLANTED(NAME) (sim_planted == PLANTED_##NAME)

#endif
