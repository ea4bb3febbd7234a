/* SPDX-License-Identifier: Apache-2.0 */
/* sim_leads: see the header. */
#include "tests/sim/sim_leads.h"

#include <stddef.h>
#include <string.h>

static const struct {
    const char *bug;
    uint64_t seed;
} leads[] = {
    /* kvsim-mutants */
    {"admitted_uncommitted", 629},
    {"blank_acknowledges", 208},
    {"blank_votes", 73},
    {"calls_no_redo", 76},
    {"calls_overtakes", 5},
    {"calls_own_is_enough", 12},
    {"calls_second_verdict", 408},
    {"calls_stay_behind", 20},
    {"calls_tags_unasked", 22},
    {"calls_token_twice", 17},
    {"commit_old_term", 367},
    {"cross_bare_again", 16},
    {"cross_forecast_above_f", 91},
    {"cross_forecast_any_time", 544},
    {"cross_forecast_queued", 23},
    {"cross_list_not_made", 160},
    {"cross_votes_settle_all", 68},
    {"elastic_any_version", 46},
    {"elastic_entry_stays", 13},
    {"elastic_locks_ignored", 32},
    {"elastic_no_sessions", 349},
    {"elastic_stubs_stay", 13},
    {"former_life_counts", 862},
    {"found_by_majority", 39},
    {"gather_same_id", 23},
    {"hints_recorded", 25},
    {"leader_counts_unsynced", 722},
    {"no_not_recorded", 548},
    {"offer_revoke_same_id", 13},
    {"read_of_new_leader", 115},
    {"session_comes_back", 42},
    /* kvsim-node-planted */
    {"absent_not_guarded", 12},
    {"always_settled", 10},
    {"backlog_goes_first", 12},
    {"bootstrap_again", 109},
    {"checkpoint_directory_sync", 12},
    {"checkpoint_forgets_moves", 5},
    {"chunk_out_of_order", 24},
    {"clear_takes_named_keys", 26},
    {"client_stays", 7},
    {"compaction_swap_sync", 37},
    {"failed_sync_releases", 23},
    {"fence_ignores_handover", 15},
    {"fence_ignores_lock", 7},
    {"fence_misses_new_partition", 101},
    {"fence_passes_front", 6},
    {"guard_count_only", 12},
    {"guard_ends_at_last_row", 46},
    {"hw2_last_change_again", 44},
    {"layer_written_again", 438},
    {"lease_not_renewed", 9},
    {"log_header_sync", 22},
    {"lw1_ordered_waits", 13},
    {"mixed_restores", 36},
    {"no_relay", 15},
    {"no_veto", 47},
    {"oracle_ignores_edge", 3},
    {"overwrite_old_row", 10},
    {"ow4_cursor_ignored", 14},
    {"ow5_span_ignored", 136},
    {"ow6_first_round_kept", 5},
    {"ow7_batch_forgotten", 35},
    {"ow7_clock_ignored", 11},
    {"ow9_range_last", 13},
    {"part_leaves_unnoted", 1},
    {"prune_kept", 11},
    {"r28_doubt_waits", 26},
    {"r35_leftovers_unnoted", 24},
    {"r35_record_not_rewritten", 8},
    {"r35_record_unguarded", 50},
    {"r36_later_epochs", 35},
    {"r36_no_revocation", 25},
    {"r36_revocation_unguarded", 48},
    {"r45_pages_spread", 11},
    {"r47_one_lane", 15},
    {"r48_keys_stay_claimed", 11},
    {"read_not_confirmed_again", 135},
    {"read_once", 36},
    {"reads_not_rechecked", 16},
    {"replay_skips_batch", 23},
    {"resume_other_snapshot", 61},
    {"retry_in_doubt", 18},
    {"rounds_overlap", 6},
    {"session_outlives", 47},
    {"snapshot_directory_sync", 24},
    {"snapshot_file_sync", 24},
    {"split_any_owner", 55},
    {"split_hint_unversioned", 1},
    {"stamp_of_last_key", 11},
    {"stuck_key_spreads", 55},
    {"token_write_settled", 10},
    {"view_ids_reused", 21},
    {"void_without_leader", 23},
    {"watch_misses_creation", 25},
    {"watch_past_parked", 101},
    {"withdrawn_keeps_keys", 55},
};

uint64_t sim_lead_of(const char *bug)
{
    for (size_t i = 0; i < sizeof leads / sizeof leads[0]; i++) {
        if (strcmp(leads[i].bug, bug) == 0) {
            return leads[i].seed;
        }
    }
    return 0;
}
