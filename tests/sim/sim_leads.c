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
    {"calls_no_redo", 27},
    {"calls_overtakes", 13},
    {"calls_own_is_enough", 12},
    {"calls_second_verdict", 461},
    {"calls_stay_behind", 11},
    {"calls_tags_unasked", 22},
    {"calls_token_twice", 17},
    {"commit_old_term", 367},
    {"cross_bare_again", 16},
    {"cross_forecast_above_f", 79},
    {"cross_forecast_any_time", 277},
    {"cross_forecast_queued", 23},
    {"cross_list_not_made", 17},
    {"cross_votes_settle_all", 24},
    {"elastic_any_version", 46},
    {"elastic_entry_stays", 13},
    {"elastic_locks_ignored", 32},
    {"elastic_no_sessions", 349},
    {"elastic_stubs_stay", 13},
    {"former_life_counts", 862},
    {"found_by_majority", 39},
    {"gather_same_id", 90},
    {"hints_recorded", 48},
    {"leader_counts_unsynced", 722},
    {"no_not_recorded", 288},
    {"offer_revoke_same_id", 13},
    {"read_of_new_leader", 44},
    {"session_comes_back", 42},
    /* kvsim-node-planted */
    {"absent_not_guarded", 13},
    {"bootstrap_again", 44},
    {"checkpoint_ahead", 8},
    {"checkpoint_forgets_moves", 8},
    {"chunk_out_of_order", 26},
    {"clear_keeps_stubs", 6},
    {"clear_takes_named_keys", 18},
    {"client_stays", 12},
    {"compaction_swap_sync", 63},
    {"log_header_sync", 8},
    {"mixed_restores", 6},
    {"no_relay", 70},
    {"prune_ahead", 8},
    {"prune_kept", 8},
    {"r35_record_unguarded", 22},
    {"r36_no_revocation", 30},
    {"read_not_confirmed_again", 17},
    {"resume_other_snapshot", 69},
    {"snapshot_file_sync", 58},
    {"stamp_of_last_key", 17},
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
