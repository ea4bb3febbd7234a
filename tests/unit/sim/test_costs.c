/* SPDX-License-Identifier: Apache-2.0 */
/* What a command on d partitions costs a healthy cluster of three nodes, counted in the simulator:
 * clients' requests, messages apart from Raft's, and log entries summed over all replicas. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/sim/sim.h"

/* Digits of a seed of the profile `wide`. */
#define READS     10
#define LOW_LEVEL 100

struct cost {
    double requests, exchanges, entries;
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
                              (double)counters->entries / commands};
    print_message("seed %3u: %.1f requests, %.1f messages, %.1f entries per command\n",
                  (unsigned)seed, cost.requests, cost.exchanges, cost.entries);
    return cost;
}

static void a_write_takes_two_entries_per_group_and_four_messages_per_pair(void **state)
{
    (void)state;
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

static void a_read_takes_two_requests_per_group_and_nothing_else(void **state)
{
    (void)state;
    const struct cost cost = cost_of(READS + 4);
    assert_true(cost.requests <= 1.1 * 2 * 4);
    assert_true(cost.exchanges < 0.1 && cost.entries < 0.2); /* elections and probes */
}

static void below_the_level_each_vote_has_its_own_entry(void **state)
{
    (void)state;
    assert_true(cost_of(LOW_LEVEL + 4).entries >= 3 * 4 * 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_write_takes_two_entries_per_group_and_four_messages_per_pair),
        cmocka_unit_test(a_read_takes_two_requests_per_group_and_nothing_else),
        cmocka_unit_test(below_the_level_each_vote_has_its_own_entry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
