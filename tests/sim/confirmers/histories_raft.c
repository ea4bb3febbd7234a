/* SPDX-License-Identifier: Apache-2.0 */
/* histories_raft: whom a leader counts, and who tells a term. Node 1 leads. */
#include "tests/sim/confirmers/histories.h"
#include "tests/support/raft_cluster.h"

static struct cluster cluster;

static void open_led(uint32_t voters, uint32_t learners)
{
    cluster_open(&cluster,
                 &(struct cluster_options){.voters = voters, .learners = learners, .seed = 1});
    cluster_make_leader(&cluster, 1);
    cluster_drop_all(&cluster);
}

static bool skips_round(struct wire_confirmers confirmers)
{
    struct raft_effects effects = {0};
    const struct raft_event event = {
        .kind = RAFT_EVENT_READ, .now = cluster.now, .confirmers = confirmers};
    assert_int_equal(raft_step(cluster_raft(&cluster, 1), &event, &effects), STATUS_OK);
    const bool skips = effects.read_count == 1;
    if (skips) {
        assert_int_equal(effects.reads[0].term.value, raft_term(cluster_raft(&cluster, 1)).value);
    }
    raft_effects_close(&effects);
    return skips;
}

static bool end_with(bool result)
{
    cluster_close(&cluster);
    return result;
}

bool one_confirmer_stands_for_five_voters(void)
{
    open_led(5, 0);
    assert_true(skips_round((struct wire_confirmers){{2, 5}}));
    return end_with(skips_round((struct wire_confirmers){{2, 2, 1, 7}}));
}

bool a_learner_is_named(void)
{
    open_led(3, 1);
    assert_true(skips_round((struct wire_confirmers){{3}}));
    return end_with(skips_round((struct wire_confirmers){{4}}));
}

bool a_removed_leader_counts_itself(void)
{
    open_led(3, 0);
    struct wire_config config = cluster_config(3, 0);
    wire_config_remove(&config, (kv_node_id){1});
    assert_int_equal(cluster_change(&cluster, 1, &config), STATUS_OK);
    assert_true(skips_round((struct wire_confirmers){{2, 3}}));
    return end_with(skips_round((struct wire_confirmers){{2}}));
}

bool a_new_leader_has_not_committed(void)
{
    cluster_open_plain(&cluster, 3, 0);
    cluster_tick(&cluster, 1);
    while (raft_role(cluster_raft(&cluster, 1)) != RAFT_LEADER) {
        cluster_run(&cluster, 100);
    }
    return end_with(skips_round((struct wire_confirmers){{2}}));
}

/* The disk of such a replica may be an older copy. */
bool a_restarted_confirmer_has_met_no_leader(void)
{
    open_led(3, 0);
    assert_int_equal(raft_confirmer_term(cluster_raft(&cluster, 2)).value, 1);
    cluster_crash(&cluster, 2, 0);
    cluster_restart(&cluster, 2);
    return end_with(raft_confirmer_term(cluster_raft(&cluster, 2)).value != 0);
}
