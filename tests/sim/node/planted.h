/* SPDX-License-Identifier: Apache-2.0 */
/* planted: the bugs that planted.cmake puts into copies of the product's sources, for
 * kvsim-node-planted. One of them is awake at a time. */
#ifndef KV_SIM_NODE_PLANTED_H
#define KV_SIM_NODE_PLANTED_H

#include <unistd.h> /* for the planted passages */

#include "multicast/base/clock.h"
#include "tests/sim/node/sizes.h"
#include "tests/sim/sim_planted.h"

/* X(NAME, "name", seeds) Each has to be found within so many seeds. */
#define PLANTED_MAP(X)                                                                             \
    X(ACK_BEFORE_SYNC, "ack_before_sync", 10)                                                      \
    X(X15_FLOOR_TOO_LOW, "x15_floor_too_low", 10)                                                  \
    X(X18_FLOOR_TOO_HIGH, "x18_floor_too_high", 20)                                                \
    X(X16_HORIZON_TOO_HIGH, "x16_horizon_too_high", 200)                                           \
    X(T11_LONG_TICK_AFTER_COMMAND, "t11_long_tick_after_command", 50)                              \
    X(T12_HELD_TICK_TWICE, "t12_held_tick_twice", 50)                                              \
    X(LOG_FILE_SYNC, "log_file_sync", 10)                                                          \
    X(LOG_HEADER_SYNC, "log_header_sync", 1000)                                                    \
    X(LOG_DIRECTORY_SYNC, "log_directory_sync", 50)                                                \
    X(CHECKPOINT_FILE_SYNC, "checkpoint_file_sync", 50)                                            \
    X(CHECKPOINT_DIRECTORY_SYNC, "checkpoint_directory_sync", 50)                                  \
    X(SNAPSHOT_FILE_SYNC, "snapshot_file_sync", 1000)                                              \
    X(SNAPSHOT_DIRECTORY_SYNC, "snapshot_directory_sync", 1000)                                    \
    X(COMPACTION_SWAP_SYNC, "compaction_swap_sync", 1000)                                          \
    X(SYNC_COVERS_LATER, "sync_covers_later", 50)                                                  \
    X(SYNC_RELEASES_LATER, "sync_releases_later", 50)                                              \
    X(FAILED_SYNC_RELEASES, "failed_sync_releases", 1000)                                          \
    X(CHECKPOINT_AHEAD, "checkpoint_ahead", 50)                                                    \
    X(FORGETS_RIGHT_PLACES, "forgets_right_places", 10)                                            \
    X(BUNDLE_TEACHES_NOTHING, "bundle_teaches_nothing", 50)                                        \
    X(PRUNE_AHEAD, "prune_ahead", 1000)                                                            \
    X(PRUNE_KEPT, "prune_kept", 1000)                                                              \
    X(CHUNK_OUT_OF_ORDER, "chunk_out_of_order", 1000)                                              \
    X(RESUME_OTHER_SNAPSHOT, "resume_other_snapshot", 1000)                                        \
    X(LAG_IGNORED, "lag_ignored", 1000)                                                            \
    X(BOOTSTRAP_AGAIN, "bootstrap_again", 1000)                                                    \
    X(MIXED_RESTORES, "mixed_restores", 1000)                                                      \
    X(VOID_WITHOUT_LEADER, "void_without_leader", 1000)                                            \
    X(LAYER_WRITTEN_AGAIN, "layer_written_again", 1000)                                            \
    X(REFUSED_IS_ORDERED, "refused_is_ordered", 100)                                               \
    X(EXPIRED_IS_BEGUN, "expired_is_begun", 100)                                                   \
    X(BACKLOG_GOES_FIRST, "backlog_goes_first", 300)                                               \
    X(AD3_PROPOSED_CALL_WAITS, "ad3_proposed_call_waits", 300)                                     \
    X(LW1_ORDERED_WAITS, "lw1_ordered_waits", 100)                                                 \
    X(KO1_NOT_KEPT, "ko1_not_kept", 100)                                                           \
    X(RU2_SUM_SHARED, "ru2_sum_shared", 100)                                                       \
    X(KO1_RANGE_ESCAPES, "ko1_range_escapes", 100)                                                 \
    X(LW2_WAITER_NOT_KEPT, "lw2_waiter_not_kept", 100)                                             \
    X(LW3_LOCK_OVERTAKES, "lw3_lock_overtakes", 100)                                               \
    X(LW4_TURN_OUT_OF_ORDER, "lw4_turn_out_of_order", 100)                                         \
    X(LW5_GONE_CALLER_STAYS, "lw5_gone_caller_stays", 100)                                         \
    X(CLIENT_STAYS, "client_stays", 1000)                                                          \
    X(ALARM_IGNORED, "alarm_ignored", 1000)                                                        \
    X(STAMP_OF_LAST_KEY, "stamp_of_last_key", 300)                                                 \
    X(READ_NOT_CONFIRMED_AGAIN, "read_not_confirmed_again", 200)                                   \
    X(LOCAL_ACK_BEFORE_SYNC, "local_ack_before_sync", 50)                                          \
    X(CHECKPOINT_FORGETS_MOVES, "checkpoint_forgets_moves", 200)                                   \
    X(STALE_NEEDS_LEADER, "stale_needs_leader", 100)                                               \
    X(REPLAY_SKIPS_BATCH, "replay_skips_batch", 100)                                               \
    X(WATCH_MISSES_CREATION, "watch_misses_creation", 100)                                         \
    X(WATCH_CUTS_VALUE, "watch_cuts_value", 100)                                                   \
    X(TENTATIVE_IGNORES_FREEZE, "tentative_ignores_freeze", 1000)                                  \
    X(NO_RELAY, "no_relay", 300)                                                                   \
    X(NO_VETO, "no_veto", 100)                                                                     \
    X(STUCK_KEY_SPREADS, "stuck_key_spreads", 300)                                                 \
    X(SESSION_OUTLIVES, "session_outlives", 300)                                                   \
    X(PART_LEAVES_UNNOTED, "part_leaves_unnoted", 10)                                              \
    X(ORACLE_IGNORES_EDGE, "oracle_ignores_edge", 10)                                              \
    X(SPLIT_HINT_UNVERSIONED, "split_hint_unversioned", 10)                                        \
    X(LONE_REPLICA_UNSEEN, "lone_replica_unseen", 10)

/* The planted bugs for the profile of transactions.h. */
#define PLANTED_TRANSACTIONS_MAP(X)                                                                \
    X(OVERWRITE_OLD_ROW, "overwrite_old_row", 100)                                                 \
    X(NO_TOMBSTONE, "no_tombstone", 100)                                                           \
    X(MOVES_NOT_COPIED, "moves_not_copied", 100)                                                   \
    X(VIEW_IDS_REUSED, "view_ids_reused", 600)                                                     \
    X(TRIM_VIEW, "trim_view", 100)                                                                 \
    X(VIEW_IS_RESET, "view_is_reset", 600)                                                         \
    X(NO_READ_INDEX, "no_read_index", 100)                                                         \
    X(ALWAYS_SETTLED, "always_settled", 600)                                                       \
    X(ONLY_VOTED_UNSETTLE, "only_voted_unsettle", 600)                                             \
    X(TOKEN_WRITE_SETTLED, "token_write_settled", 600)                                             \
    X(ONE_ROUND, "one_round", 100)                                                                 \
    X(ROUNDS_OVERLAP, "rounds_overlap", 100)                                                       \
    X(VIEW_MISSES_NEW_PARTITION, "view_misses_new_partition", 600)                                 \
    X(GET_ASKS_OWNER_ONLY, "get_asks_owner_only", 100)                                             \
    X(WATCH_FROM_NOW, "watch_from_now", 100)                                                       \
    X(READS_NOT_RECHECKED, "reads_not_rechecked", 600)                                             \
    X(NO_OWN_WRITES, "no_own_writes", 100)                                                         \
    X(ABSENT_NOT_GUARDED, "absent_not_guarded", 100)                                               \
    X(RETRY_IN_DOUBT, "retry_in_doubt", 600)                                                       \
    X(NO_RANGE_GUARD, "no_range_guard", 100)                                                       \
    X(GUARD_COUNT_ONLY, "guard_count_only", 100)                                                   \
    X(GUARD_NEWEST_VERSION, "guard_newest_version", 600)                                           \
    X(GUARD_ENDS_AT_LAST_ROW, "guard_ends_at_last_row", 100)                                       \
    X(FENCE_PASSES_FRONT, "fence_passes_front", 100)                                               \
    X(FENCES_IGNORE_FENCES, "fences_ignore_fences", 600)                                           \
    X(FENCE_IGNORES_LOCK, "fence_ignores_lock", 100)                                               \
    X(FENCE_IS_PASSED, "fence_is_passed", 100)                                                     \
    X(FENCE_IGNORES_HANDOVER, "fence_ignores_handover", 600)                                       \
    X(FENCE_MISSES_NEW_PARTITION, "fence_misses_new_partition", 600)                               \
    X(SN23_HOME_UNCHECKED, "sn23_home_unchecked", 600)                                             \
    X(SN23_BUCKET_IGNORED, "sn23_bucket_ignored", 600)                                             \
    X(SN24_NOT_COMPARED, "sn24_not_compared", 600)                                                 \
    X(CLEAR_KEEPS_STUBS, "clear_keeps_stubs", 100)                                                 \
    X(CLEAR_TAKES_NAMED_KEYS, "clear_takes_named_keys", 100)                                       \
    X(BC3_LENDER_LETS_GO, "bc3_lender_lets_go", 100)                                               \
    X(BC3_TAG_NOT_HELD, "bc3_tag_not_held", 100)                                                   \
    X(BC5_REMOVAL_NOT_REPORTED, "bc5_removal_not_reported", 100)                                   \
    X(BC3_LENT_VALUE_IGNORED, "bc3_lent_value_ignored", 100)                                       \
    X(BC11_USES_LENT_KEY, "bc11_uses_lent_key", 200)                                               \
    X(FR1_ROW_UNCHECKED, "fr1_row_unchecked", 100)                                                 \
    X(FR1_RANGE_UNCHECKED, "fr1_range_unchecked", 200)                                             \
    X(RC2_RECEIPT_IGNORED, "rc2_receipt_ignored", 50)                                              \
    X(RC3_REFUSAL_KEEPS_WRITES, "rc3_refusal_keeps_writes", 100)                                   \
    X(RC2_ARGUMENT_NOT_HASHED, "rc2_argument_not_hashed", 100)                                     \
    X(FK5_FOUND_KEYS_HASHED, "fk5_found_keys_hashed", 100)                                         \
    X(RC2_LOWER_NUMBER_RUNS, "rc2_lower_number_runs", 100)                                         \
    X(RC5_LISTS_NEW_RECEIPT, "rc5_lists_new_receipt", 100)                                         \
    X(Q5_RECEIPT_DROPS_SIGNAL, "q5_receipt_drops_signal", 100)                                     \
    X(LP15_TRY_TAKES_RECEIPT, "lp15_try_takes_receipt", 100)                                       \
    X(RC2_RECEIPT_NOT_LOADED, "rc2_receipt_not_loaded", 300)                                       \
    X(BC11_LISTS_BACK_OVER_LOAN, "bc11_lists_back_over_loan", 300)                                 \
    X(LP6_TAKES_OLDER_TABLE, "lp6_takes_older_table", 100)                                         \
    X(Q3_KEEP_IGNORES_BATCH, "q3_keep_ignores_batch", 100)                                         \
    X(Q13_LENT_DATE_DROPPED, "q13_lent_date_dropped", 200)                                         \
    X(BC3_LENT_DATE_IGNORED, "bc3_lent_date_ignored", 200)                                         \
    X(RA7_LISTS_AHEAD, "ra7_lists_ahead", 100)                                                     \
    X(BC5_LOCAL_KEEPS_VERSION, "bc5_local_keeps_version", 100)                                     \
    X(Q3_ROW_KEEPS_VERSION, "q3_row_keeps_version", 100)                                           \
    X(Q3_ROW_KEEPS_DATE, "q3_row_keeps_date", 100)                                                 \
    X(Q3_READS_EXPIRED, "q3_reads_expired", 100)                                                   \
    X(RA7_LISTS_EXPIRED, "ra7_lists_expired", 100)                                                 \
    X(SN5_LOAN_NOT_AWAITED, "sn5_loan_not_awaited", 200)                                           \
    X(SN5_BATCH_NOT_AWAITED, "sn5_batch_not_awaited", 100)                                         \
    X(READ_ONCE, "read_once", 2000)

/* The planted bugs for the profile of bft.h. */
#define PLANTED_BFT_MAP(X)                                                                         \
    X(BFT_ATTEST_BEFORE_SYNC, "bft_attest_before_sync", 100)                                       \
    X(BFT_REQUEST_NOT_REPEATED, "bft_request_not_repeated", 100)                                   \
    X(BFT_CHECKPOINT_BEFORE_SYNC, "bft_checkpoint_before_sync", 100)                               \
    X(BFT_PRUNE_AHEAD, "bft_prune_ahead", 100)                                                     \
    X(BFT_PIECE_TRUNCATES, "bft_piece_truncates", 100)                                             \
    X(BFT_ENTRIES_NOT_KEPT, "bft_entries_not_kept", 100)                                           \
    X(BFT_COUNTER_SYNC, "bft_counter_sync", 100)

/* The planted bugs for the profile of ../gate/run.h. Names begin with the rule that they break. */
#define PLANTED_GATEWAYS_MAP(X)                                                                    \
    X(GT7_READS_UNGUARDED, "gt7_reads_unguarded", 100)                                             \
    X(GT7_ABSENT_UNGUARDED, "gt7_absent_unguarded", 100)                                           \
    X(GT10_ONLY_EXISTENCE, "gt10_only_existence", 100)                                             \
    X(GT10_SAME_ROUND_UNSEEN, "gt10_same_round_unseen", 100)                                       \
    X(GT26_GUESS_COUNTS, "gt26_guess_counts", 100)                                                 \
    X(GT28_DOUBT_WAITS, "gt28_doubt_waits", 600)                                                   \
    X(GT33_ID_WITHOUT_NONCE, "gt33_id_without_nonce", 100)                                         \
    X(GT33_OLD_PAGES_STAY, "gt33_old_pages_stay", 100)                                             \
    X(GT34_MISSING_IS_CORRUPT, "gt34_missing_is_corrupt", 100)                                     \
    X(GT35_RECORD_UNGUARDED, "gt35_record_unguarded", 100)                                         \
    X(GT35_LEFTOVERS_UNNOTED, "gt35_leftovers_unnoted", 600)                                       \
    X(GT35_RECORD_NOT_REWRITTEN, "gt35_record_not_rewritten", 600)                                 \
    X(GT36_REVOCATION_UNGUARDED, "gt36_revocation_unguarded", 600)                                 \
    X(GT36_NO_REVOCATION, "gt36_no_revocation", 100)                                               \
    X(GT36_LATER_EPOCHS, "gt36_later_epochs", 100)                                                 \
    X(GT38_NO_CONFIRMATION, "gt38_no_confirmation", 100)                                           \
    X(GT40_GENERATION_REUSED, "gt40_generation_reused", 600)                                       \
    X(GT45_PAGES_SPREAD, "gt45_pages_spread", 100)                                                 \
    X(GT47_ONE_CLASS, "gt47_one_class", 100)                                                       \
    X(GT48_KEYS_STAY_CLAIMED, "gt48_keys_stay_claimed", 100)                                       \
    X(GT54_RECEIPT_OVERWRITTEN, "gt54_receipt_overwritten", 100)                                   \
    X(GT55_CONDITION_UNGUARDED, "gt55_condition_unguarded", 100)                                   \
    X(GA3_EXEMPTION_FORGOTTEN, "ga3_exemption_forgotten", 100)                                     \
    X(GA5_LINE_NOT_SERVED, "ga5_line_not_served", 100)                                             \
    X(HW1_FLOOR_STAYS, "hw1_floor_stays", 100)                                                     \
    X(HW2_LAST_CHANGE_AGAIN, "hw2_last_change_again", 100)

/* The planted bugs for the profile of backups.h. */
#define PLANTED_BACKUPS_MAP(X)                                                                     \
    X(LEASE_NOT_RENEWED, "lease_not_renewed", 100)                                                 \
    X(CUT_AWAITS_NO_DONE, "cut_awaits_no_done", 100)

/* The planted bugs for the profile of splits.h. */
#define PLANTED_SPLITS_MAP(X) X(SPLIT_ANY_OWNER, "split_any_owner", 1000)

/* These are for the profile of ordered.h. Names begin with the rule that they break. */
#define PLANTED_ORDERED_MAP(X)                                                                     \
    X(H2_POSITION_NOT_LOADED, "h2_position_not_loaded", 200)                                       \
    X(H3_MARKS_IGNORED, "h3_marks_ignored", 200)                                                   \
    X(H5_SINCE_UNSET, "h5_since_unset", 200)                                                       \
    X(H6_BELOW_FLOOR, "h6_below_floor", 200)                                                       \
    X(H6_SINCE_STAYS, "h6_since_stays", 200)                                                       \
    X(OW1_DELIVERY_ORDER, "ow1_delivery_order", 200)                                               \
    X(OW2_UNCONFIRMED, "ow2_unconfirmed", 200)                                                     \
    X(OW3_EARLY_ROUND, "ow3_early_round", 200)                                                     \
    X(OW3_PASSER_COUNTS, "ow3_passer_counts", 200)                                                 \
    X(OW4_CURSOR_IGNORED, "ow4_cursor_ignored", 200)                                               \
    X(OW4_NOTHING_SKIPPED, "ow4_nothing_skipped", 200)                                             \
    X(OW5_SPAN_IGNORED, "ow5_span_ignored", 600)                                                   \
    X(OW6_FIRST_ROUND_KEPT, "ow6_first_round_kept", 200)                                           \
    X(OW7_CLOCK_IGNORED, "ow7_clock_ignored", 200)                                                 \
    X(OW7_BATCH_FORGOTTEN, "ow7_batch_forgotten", 200)                                             \
    X(OW9_RANGE_LAST, "ow9_range_last", 200)                                                       \
    X(OW12_FROM_STORE, "ow12_from_store", 200)

/* These are for the profile of provoked.h, in which almost every seed finds them. */
#define PLANTED_PROVOKED_MAP(X)                                                                    \
    X(STAMP_OF_DATE, "stamp_of_date", 4)                                                           \
    X(FEED_WITHOUT_EXCEPTIONS, "feed_without_exceptions", 4)                                       \
    X(BUNDLE_SPLIT_IN_DOUBT, "bundle_split_in_doubt", 4)                                           \
    X(MEMBER_FAILS_UNTOLD, "member_fails_untold", 4)                                               \
    X(MEMBER_STEP_IGNORED, "member_step_ignored", 20)                                              \
    X(MEMBER_BEHIND_STUCK, "member_behind_stuck", 4)                                               \
    X(SESSION_OVERTAKEN, "session_overtaken", 4)                                                   \
    X(SESSION_NOT_REUSED, "session_not_reused", 4)                                                 \
    X(SESSION_HELD, "session_held", 4)                                                             \
    X(FZ6_OLD_MAP_ADMITS, "fz6_old_map_admits", 4)                                                 \
    X(FZ6_ONLY_AT_ADMISSION, "fz6_only_at_admission", 20)                                          \
    X(FZ6_NOT_AWAITED, "fz6_not_awaited", 4)                                                       \
    X(DIVIDED_TAG_READ_ALONE, "divided_tag_read_alone", 4)                                         \
    X(FORMER_HOME_READ_ALONE, "former_home_read_alone", 4)                                         \
    X(ONE_CONFIRMER_AWAITED, "one_confirmer_awaited", 4)

/* These are for the profile of clocks.h. */
#define PLANTED_CLOCKS_MAP(X)                                                                      \
    X(CK2_OWN_CLOCK_TRUSTED, "ck2_own_clock_trusted", 20)                                          \
    X(H6_TRIMS_BY_OWN_CLOCK, "h6_trims_by_own_clock", 40)                                          \
    X(CK4_STEP_ADDS_TO_OFFSET, "ck4_step_adds_to_offset", 20)                                      \
    X(CK5_LEAD_STAYS, "ck5_lead_stays", 20)                                                        \
    X(CK5_SKEW_SHRINKS, "ck5_skew_shrinks", 100)                                                   \
    X(CK2_NODES_VOTE, "ck2_nodes_vote", 100)                                                       \
    X(CK7_NO_FIRST_CLOCK, "ck7_no_first_clock", 20)                                                \
    X(CK6_NO_DOUBT, "ck6_no_doubt", 20)                                                            \
    X(K10_LEAD_IGNORED, "k10_lead_ignored", 20)

/* These are for the profile of mixes.h. */
#define PLANTED_MIXES_MAP(X)                                                                       \
    X(READ_ONLY_CALL_PASSES, "read_only_call_passes", 300)                                         \
    X(FK8_REACH_NOT_HELD, "fk8_reach_not_held", 300)                                               \
    X(PUT_TAKES_OTHER_TTL, "put_takes_other_ttl", 100)                                             \
    X(RD12_DISPLACED_REMOVAL, "rd12_displaced_removal", 300)                                       \
    X(LT2_FOLLOWS_PREFERENCE, "lt2_follows_preference", 100)                                       \
    X(FR1_LISTED_VALUES_IGNORED, "fr1_listed_values_ignored", 100)                                 \
    X(COUNT_ENDS_AT_FIRST_ANSWER, "count_ends_at_first_answer", 60)                                \
    X(SCAN_SHOWS_FORBIDDEN, "scan_shows_forbidden", 60)                                            \
    X(ADD_BEFORE_PUT_UNREAD, "add_before_put_unread", 60)                                          \
    X(BACKWARD_SKIPS_PREFIXES, "backward_skips_prefixes", 60)                                      \
    X(COUNT_TAKES_NEXT_ROW, "count_takes_next_row", 60)                                            \
    X(K3_LOAN_KEEPS_OLD_LEASE, "k3_loan_keeps_old_lease", 100)                                     \
    X(RANGES_PASS_EACH_OTHER, "ranges_pass_each_other", 60)

enum planted {
    PLANTED_NONE,
#define X(NAME, name, seeds) PLANTED_##NAME,
    PLANTED_MAP(X) PLANTED_TRANSACTIONS_MAP(X) PLANTED_BFT_MAP(X) PLANTED_GATEWAYS_MAP(X)
        PLANTED_BACKUPS_MAP(X) PLANTED_SPLITS_MAP(X) PLANTED_ORDERED_MAP(X) PLANTED_PROVOKED_MAP(X)
            PLANTED_CLOCKS_MAP(X) PLANTED_MIXES_MAP(X)
#undef X
                PLANTED_COUNT
};

#define PLANTED(NAME) (sim_planted == PLANTED_##NAME)

#endif
