/* SPDX-License-Identifier: Apache-2.0 */
/* These tests count what a command on d partitions costs a healthy simulated cluster of three
 * nodes: clients' requests, messages apart from Raft's, and log entries summed over all
 * replicas. */
#include "tests/sim/sim.h"
#include "tests/support/cases.h"

/* Digits of a seed of the profile `wide`. */
#define READS      10
#define VALUES_100 1000 /* bytes, and multiples */

struct cost {
    double requests, exchanges, entries;
    double body_bytes; /* the size of the entries' bodies */
    uint64_t hollow;
};

static struct cost cost_of(uint64_t seed)
{
    const struct sim_options options = {
        .seed = seed, .profile = SIM_PROFILE_WIDE, .checkers = SIM_CHECK_ALL};
    struct sim_result result;
    sim_run(&options, &result);
    assert_false(result.report.failed);
    const struct sim_counters *counters = &result.counters;
    const uint64_t probes = 4 * (seed % 10); /* two clients write and read in each partition */
    const double commands = (double)(counters->operations - probes);
    const struct cost cost = {(double)counters->requests / commands,
                              (double)counters->exchanges / commands,
                              (double)counters->entries / commands,
                              (double)counters->body_bytes / commands, counters->hollow};
    print_message("seed %3u: %.1f requests, %.1f messages, %.1f entries, %.0f bytes per command\n",
                  (unsigned)seed, cost.requests, cost.exchanges, cost.entries, cost.body_bytes);
    return cost;
}

CASE(a_write_takes_two_entries_per_group_and_four_messages_per_pair)
{
    static const struct {
        uint64_t groups;
        double exchanges;
    } budgets[] = {{2, 19}, {4, 60}, {8, 260}};
    for (size_t i = 0; i < sizeof budgets / sizeof budgets[0]; i++) {
        const struct cost cost = cost_of(budgets[i].groups);
        assert_true(cost.requests <= 1.1 * (double)budgets[i].groups);
        assert_true(cost.exchanges <= budgets[i].exchanges);
        assert_true(cost.entries <= 6 * (double)budgets[i].groups + 2);
    }
}

CASE(a_read_takes_two_requests_per_group_and_nothing_else)
{
    const struct cost cost = cost_of(READS + 4);
    assert_true(cost.requests <= 1.1 * 2 * 4);
    assert_true(cost.exchanges < 0.1 && cost.entries < 0.2); /* elections and probes */
}

CASE(each_value_is_logged_only_by_the_replicas_of_its_group)
{
    const struct cost cost = cost_of(VALUES_100 + 8);
    assert_true(cost.body_bytes <= 3 * 8 * (100 + 120)); /* a value; the keys and the votes */
    assert_int_equal(cost.hollow, 0);
}

CASES_MAIN(NULL, NULL)
