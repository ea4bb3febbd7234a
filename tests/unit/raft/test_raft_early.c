/* SPDX-License-Identifier: Apache-2.0 */
/* A leader whose process has ended is replaced before the timeout, and a living one stays. */
#include "tests/support/cases.h"
#include "tests/support/raft_cluster.h"

#define SEEDS 100

/* Without a report, no follower stands so soon after a crash. */
#define EARLY_US (CLUSTER_ELECTION_US - CLUSTER_HEARTBEAT_US)

static struct cluster cluster;

static void open_led_by_1(uint32_t voters, uint64_t seed, uint64_t delay_us)
{
    cluster_open(&cluster, &(struct cluster_options){.voters = voters,
                                                     .seed = seed,
                                                     .delay_min_us = delay_us,
                                                     .delay_max_us = delay_us,
                                                     .sync_us = 100});
    cluster_make_leader(&cluster, 1);
    cluster_run(&cluster, CLUSTER_ELECTION_US);
    assert_int_equal(cluster_leader(&cluster), 1);
}

static void crash_leader(void)
{
    cluster_crash(&cluster, 1, 0);
    cluster_drop_all(&cluster);
}

static void report(uint32_t node)
{
    (void)cluster_step(&cluster, node, (struct raft_event){.kind = RAFT_EVENT_GONE, .node = {1}});
}

/* The reports come in an order that the seed chooses, and all within `spread_us`. */
static void report_to_all(uint64_t spread_us)
{
    const uint32_t count = cluster.options.voters - 1;
    for (uint32_t i = 0; i < count; i++) {
        report(2 + (uint32_t)(cluster.options.seed + i) % count);
        cluster_run(&cluster, kv_prng_below(&cluster.prng, 1 + spread_us / count));
    }
}

static uint64_t term_of(uint32_t node)
{
    return raft_term(cluster_raft(&cluster, node)).value;
}

CASE(near_and_distant_voters_elect_early_and_in_one_term)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        open_led_by_1(seed < SEEDS / 2 ? 3 : 5, seed, 100 + seed % 10 * CLUSTER_MS);
        const uint64_t term = term_of(1);
        crash_leader();
        const uint64_t until_us = cluster.now.us + EARLY_US;
        report_to_all(CLUSTER_HEARTBEAT_US);
        cluster_run(&cluster, until_us - cluster.now.us);
        assert_int_not_equal(cluster_leader(&cluster), 0);
        assert_int_equal(term_of(2), term + 1);
        cluster_close(&cluster);
    }
}

CASE(silence_for_one_timeout_and_no_less_starts_the_turns)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        const uint64_t delay_us = 100 + seed % 10 * CLUSTER_MS;
        open_led_by_1(seed < SEEDS / 2 ? 3 : 5, seed, delay_us);
        const uint64_t term = term_of(1);
        crash_leader();
        cluster_run(&cluster, EARLY_US - 1);
        assert_int_equal(raft_leader(cluster_raft(&cluster, 2)).value, 1);
        cluster_run(&cluster, 3 * CLUSTER_HEARTBEAT_US + 4 * delay_us);
        assert_int_not_equal(cluster_leader(&cluster), 0);
        assert_int_equal(term_of(2), term + 1);
        cluster_close(&cluster);
    }
}

CASE(the_longest_log_wins_early_although_the_other_voter_notices_late)
{
    for (uint32_t ahead = 2; ahead <= 3; ahead++) {
        const uint32_t behind = 5 - ahead;
        open_led_by_1(3, ahead, 100);
        cluster.cut[1][behind] = true;
        assert_int_equal(cluster_propose(&cluster, 1, 7), STATUS_OK);
        cluster_run(&cluster, CLUSTER_MS);
        crash_leader();
        report(ahead);
        cluster_run(&cluster, EARLY_US / 2);
        assert_int_equal(cluster_leader(&cluster), 0);
        report(behind);
        cluster_run(&cluster, EARLY_US / 2);
        assert_int_equal(cluster_leader(&cluster), ahead);
        cluster_close(&cluster);
    }
}

CASE(a_split_vote_is_repeated_early)
{
    open_led_by_1(3, 1, 100);
    const uint64_t term = term_of(1);
    crash_leader();
    report_to_all(0);
    for (uint32_t node = 2; node <= 3; node++) { /* Both become candidates at once. */
        struct wire_message *message = cluster_forge(WIRE_MESSAGE_TIMEOUT_NOW, 1, node);
        message->as.timeout_now.term.value = term;
        cluster_inject(&cluster, message);
    }
    cluster_run(&cluster, EARLY_US / 2);
    assert_int_not_equal(cluster_leader(&cluster), 0);
    assert_int_equal(term_of(2), term + 2);
    cluster_close(&cluster);
}

CASE(a_minority_with_wrong_reports_deposes_nobody)
{
    open_led_by_1(5, 1, 100);
    cluster.cut[1][2] = true;
    for (uint32_t i = 0; i < 100; i++) {
        report(1);
        assert_int_equal(raft_leader(cluster_raft(&cluster, 1)).value, 1);
        report(2);
        report(3);
        cluster_run(&cluster, CLUSTER_HEARTBEAT_US / 2);
    }
    assert_int_equal(cluster_leader(&cluster), 1);
    assert_int_equal(term_of(2), term_of(1));
    assert_int_equal(cluster.elections, 1);
    cluster_close(&cluster);
}

CASE(a_replica_that_lags_leads_only_if_no_other_can)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        const uint32_t lagging = 2 + seed % 2;
        const uint32_t other = 5 - lagging;
        const bool is_needed = seed % 5 == 0;
        open_led_by_1(3, seed, 100);
        cluster.members[lagging].lags = true;
        cluster.cut[1][other] = is_needed;
        assert_int_equal(cluster_propose(&cluster, 1, 7), STATUS_OK);
        cluster_run(&cluster, CLUSTER_MS);
        crash_leader();
        if (seed < SEEDS / 2) {
            report_to_all(0);
        }
        assert_int_equal(cluster_elect(&cluster), is_needed ? lagging : other);
        cluster_close(&cluster);
    }
}

CASE(a_pre_candidate_gives_way_to_a_newer_log_of_the_same_length)
{
    for (uint32_t node = 2; node <= 3; node++) { /* One of them has the earlier turn. */
        open_led_by_1(3, 1, 100);
        const struct raft *raft = cluster_raft(&cluster, node);
        crash_leader();
        report(node);
        cluster_run(&cluster, EARLY_US / 2);
        assert_int_equal(raft_role(raft), RAFT_CANDIDATE);
        struct wire_message *message = cluster_forge(WIRE_MESSAGE_VOTE_REQUEST, 5 - node, node);
        message->as.vote_request = (struct wire_vote_request){.term = {term_of(node) + 2},
                                                              .last_index = raft_commit(raft),
                                                              .last_term = {term_of(node) + 1},
                                                              .pre = true};
        cluster_inject(&cluster, message);
        assert_int_equal(raft_role(raft), RAFT_FOLLOWER);
        cluster_close(&cluster);
    }
}

/* A leader grants a pre-vote only if that is marked as a transfer. */
CASE(no_pre_vote_deposes_a_leader_that_was_elected_early)
{
    open_led_by_1(3, 1, 100);
    crash_leader();
    report_to_all(0);
    cluster_run(&cluster, EARLY_US / 2);
    const uint32_t leader = cluster_leader(&cluster);
    assert_int_not_equal(leader, 0);
    struct wire_message *message = cluster_forge(WIRE_MESSAGE_VOTE_REQUEST, 5 - leader, leader);
    message->as.vote_request =
        (struct wire_vote_request){.term = {term_of(leader) + 1},
                                   .last_index = raft_commit(cluster_raft(&cluster, leader)),
                                   .last_term = {term_of(leader)},
                                   .pre = true,
                                   .transfer = true};
    cluster_inject(&cluster, message);
    assert_int_equal(cluster_leader(&cluster), leader);
    cluster_close(&cluster);
}

CASES_MAIN(NULL, NULL)
