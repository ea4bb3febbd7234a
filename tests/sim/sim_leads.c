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
    {"backlog_goes_first", 24},
    {"bft_prune_ahead", 8},
    {"bootstrap_again", 22},
    {"checkpoint_forgets_moves", 5},
    {"chunk_out_of_order", 15},
    {"clear_keeps_stubs", 6},
    {"clear_takes_named_keys", 26},
    {"client_stays", 5},
    {"cut_awaits_no_done", 17},
    {"failed_sync_releases", 7},
    {"fence_ignores_handover", 15},
    {"fence_misses_new_partition", 101},
    {"get_asks_owner_only", 11},
    {"guard_ends_at_last_row", 13},
    {"hw2_last_change_again", 51},
    {"lag_ignored", 15},
    {"layer_written_again", 87},
    {"lease_not_renewed", 12},
    {"log_header_sync", 50},
    {"mixed_restores", 276},
    {"no_relay", 1},
    {"no_veto", 48},
    {"one_round", 17},
    {"prune_kept", 11},
    {"r10_same_round_unseen", 8},
    {"r28_doubt_waits", 26},
    {"r35_leftovers_unnoted", 24},
    {"r35_record_not_rewritten", 8},
    {"r35_record_unguarded", 24},
    {"r36_later_epochs", 7},
    {"r36_no_revocation", 14},
    {"r36_revocation_unguarded", 48},
    {"r38_no_confirmation", 7},
    {"r45_pages_spread", 11},
    {"r47_one_lane", 15},
    {"r48_keys_stay_claimed", 11},
    {"read_not_confirmed_again", 68},
    {"read_once", 36},
    {"reads_not_rechecked", 16},
    {"refused_is_ordered", 5},
    {"replay_skips_batch", 15},
    {"resume_other_snapshot", 118},
    {"retry_in_doubt", 18},
    {"session_outlives", 45},
    {"snapshot_file_sync", 401},
    {"split_any_owner", 125},
    {"stale_needs_leader", 14},
    {"stamp_of_last_key", 70},
    {"stuck_key_spreads", 55},
    {"token_write_settled", 10},
    {"view_ids_reused", 21},
    {"void_without_leader", 7},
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
