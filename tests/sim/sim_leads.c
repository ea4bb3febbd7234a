/* SPDX-License-Identifier: Apache-2.0 */
/* sim_leads: see the header. */
#include "tests/sim/sim_leads.h"

#include <stddef.h>
#include <string.h>

static const struct {
    const char *bug;
    uint64_t seed;
} leads[] = {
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
    {"cross_tentative_above_f", 91},
    {"cross_tentative_any_time", 544},
    {"cross_tentative_queued", 23},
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
