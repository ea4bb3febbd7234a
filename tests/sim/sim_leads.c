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
    {"alarm_ignored", 180},
    {"always_settled", 10},
    {"backlog_goes_first", 7},
    {"checkpoint_directory_sync", 6},
    {"chunk_out_of_order", 26},
    {"clear_takes_named_keys", 26},
    {"client_stays", 5},
    {"compaction_swap_sync", 8},
    {"cut_awaits_no_done", 17},
    {"expired_is_begun", 7},
    {"failed_sync_releases", 146},
    {"fence_ignores_handover", 15},
    {"fence_misses_new_partition", 101},
    {"guard_ends_at_last_row", 13},
    {"lag_ignored", 17},
    {"layer_written_again", 87},
    {"lease_not_renewed", 6},
    {"log_header_sync", 93},
    {"mixed_restores", 57},
    {"no_relay", 11},
    {"no_veto", 22},
    {"one_round", 17},
    {"prune_ahead", 7},
    {"prune_kept", 11},
    {"r10_same_round_unseen", 16},
    {"r28_doubt_waits", 26},
    {"r35_leftovers_unnoted", 24},
    {"r35_record_not_rewritten", 8},
    {"r35_record_unguarded", 21},
    {"r36_later_epochs", 35},
    {"r36_no_revocation", 14},
    {"r36_revocation_unguarded", 48},
    {"r38_no_confirmation", 9},
    {"r45_pages_spread", 11},
    {"r47_one_lane", 15},
    {"r48_keys_stay_claimed", 11},
    {"read_not_confirmed_again", 64},
    {"read_once", 36},
    {"reads_not_rechecked", 16},
    {"refused_is_ordered", 5},
    {"replay_skips_batch", 12},
    {"resume_other_snapshot", 36},
    {"retry_in_doubt", 18},
    {"session_outlives", 45},
    {"snapshot_directory_sync", 24},
    {"snapshot_file_sync", 24},
    {"split_any_owner", 125},
    {"stale_needs_leader", 27},
    {"stamp_of_last_key", 70},
    {"stuck_key_spreads", 55},
    {"token_write_settled", 10},
    {"view_ids_reused", 21},
    {"void_without_leader", 29},
    {"watch_misses_creation", 10},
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
