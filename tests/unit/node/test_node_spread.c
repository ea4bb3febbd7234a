/* SPDX-License-Identifier: Apache-2.0 */
/* Loads spread a group's leader and gather it again. [node_spread.h] */
#include "multicast/node/membership/node_spread.h"
#include "tests/support/cases.h"

#define VOTERS    3
#define SECOND    UINT64_C(1000000)
#define SAMPLE_US 100000

struct group {
    struct node_spread spread;
    bool has_spread;
    uint32_t moves;
    kv_instant now;
};

/* The first voter is the home. The load depends on where the leader is. */
static void run(struct group *group, uint64_t seconds, const struct wire_load together[VOTERS],
                const struct wire_load spread[VOTERS])
{
    for (uint64_t i = 0; i < seconds; i++) {
        group->now.us += SECOND;
        const bool spreads =
            node_spread_decide(&group->spread, group->has_spread ? spread : together, VOTERS,
                               group->has_spread, group->now);
        group->moves += spreads != group->has_spread;
        group->has_spread = spreads;
    }
}

static struct wire_load load_after(uint32_t samples, uint64_t idle_us, bool has_queue)
{
    struct node_spread_meter meter = {0};
    for (uint32_t i = 0; i < samples; i++) {
        node_spread_measure(&meter, idle_us, SAMPLE_US, has_queue);
    }
    return node_spread_load(meter);
}

static const struct wire_load IDLE[VOTERS] = {{.busy = 3}, {.busy = 3}, {.busy = 3}};

CASE(only_lasting_work_or_a_lasting_queue_saturates_a_node)
{
    assert_false(load_after(2, 0, /* has_queue */ true).is_saturated);
    assert_false(load_after(100, SAMPLE_US * 35 / 100, /* has_queue */ false).is_saturated);
    assert_true(load_after(10, SAMPLE_US * 20 / 100, /* has_queue */ false).is_saturated);
    assert_true(load_after(10, SAMPLE_US, /* has_queue */ true).is_saturated);
    assert_int_equal(load_after(100, 2 * SAMPLE_US, /* has_queue */ true).busy, 0);
    assert_in_range(load_after(100, 0, /* has_queue */ false).busy, 990, WIRE_BUSY_MAX);
}

/* `work` is what one leader has to do. Followers do a part of it, and a queue may come early. */
CASE(a_steady_load_moves_a_leader_at_most_once_and_its_end_gathers_it)
{
    for (uint16_t work = 30; work <= WIRE_BUSY_MAX; work += 10) {
        for (uint16_t variant = 0; variant < 8; variant++) {
            const uint16_t part = (uint16_t)(work * (variant / 2) / 4);
            const uint16_t share = (uint16_t)((work + 2 * part) / VOTERS);
            const bool saturates = work >= 700 || variant % 2 == 1;
            const struct wire_load together[] = {{work, saturates}, {.busy = part}, {.busy = part}};
            const struct wire_load spread[] = {{.busy = share}, {.busy = share}, {.busy = share}};
            struct group group = {0};
            run(&group, 1800, together, spread);
            assert_int_equal(group.moves, saturates);
            run(&group, 1, IDLE, IDLE);
            assert_false(group.has_spread);
        }
    }
}

CASE(a_busy_cluster_that_has_spread_stays_so_without_any_memory)
{
    const struct wire_load busy[] = {{.busy = 210}, {.busy = 200}, {.busy = 200}};
    struct group group = {.has_spread = true};
    run(&group, 10000, busy, busy);
    assert_int_equal(group.moves, 0);
}

CASE(a_stall_does_not_spread_the_leaders_for_good)
{
    const struct wire_load stalled[] = {{.busy = 3, .is_saturated = true}, {0}, {0}};
    struct group group = {0};
    run(&group, 3, stalled, stalled);
    assert_true(group.has_spread);
    run(&group, 3600, IDLE, IDLE);
    assert_false(group.has_spread);
}

CASES_MAIN(NULL, NULL)
