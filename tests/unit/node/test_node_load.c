/* SPDX-License-Identifier: Apache-2.0 */
/* A node is busy only under batched writes, and reading only if reads dominate. A busy leader lets
 * a few entries wait briefly for its next batch. */
/* Tests NG1 of node_gather.h. */
#include "multicast/base/limits.h"
#include "multicast/node/base/node_gather.h"
#include "multicast/node/base/node_load.h"
#include "tests/support/cases.h"

CASE(a_window_without_large_batches_is_judged_by_itself)
{
    static const struct {
        uint64_t slept_us, syncs, records;
        int64_t reads;
        bool busy, reading;
    } windows[] = {
        {1000, 10, 500, 0, true, false},    /* pipelined writes */
        {1000, 30, 30, 0, false, false},    /* a lone writer */
        {9000, 1, 500, 0, false, false},    /* one burst */
        {1000, 20, 50, 950, false, true},   /* YCSB B */
        {1000, 20, 20, 60, false, false},   /* few reads for each sync */
        {1000, 10, 500, 400, true, false},  /* more writes than reads */
        {1000, 10, 10, -900, false, false}, /* a replica has left */
        {NODE_LOAD_WINDOW_US, 0, 0, 0, false, false},
    };
    struct node_load load = {0};
    struct node_load_counts counts = {0};
    (void)state;
    for (size_t i = 0; i < sizeof windows / sizeof *windows; i++) {
        counts.now.us += NODE_LOAD_WINDOW_US;
        counts.slept_us += windows[i].slept_us;
        counts.syncs += windows[i].syncs;
        counts.records += windows[i].records;
        counts.reads += (uint64_t)windows[i].reads;
        node_load_judge(&load, &counts, /* batch_records */ 0);
        assert_int_equal(load.busy, windows[i].busy);
        assert_int_equal(load.reading, windows[i].reading);
    }
}

CASE(large_batches_make_a_sleeping_node_busy_for_a_while)
{
    for (uint64_t records = NODE_BATCH_RECORDS - 1; records <= NODE_BATCH_RECORDS; records++) {
        struct node_load load = {0};
        struct node_load_counts counts = {.syncs = 2, .records = 2 * records};
        for (uint64_t since_us = 0; since_us <= NODE_LOAD_MEMORY_US;
             since_us += NODE_LOAD_WINDOW_US) {
            counts.now.us += NODE_LOAD_WINDOW_US;
            counts.slept_us += NODE_LOAD_WINDOW_US;
            node_load_judge(&load, &counts, NODE_BATCH_RECORDS);
            assert_int_equal(load.busy,
                             records == NODE_BATCH_RECORDS && since_us < NODE_LOAD_MEMORY_US);
        }
    }
}

CASE(large_batches_of_slow_rounds_leave_a_sleeping_node_idle)
{
    struct node_load load = {0};
    const struct node_load_counts counts = {
        .now = {NODE_LOAD_WINDOW_US}, .slept_us = NODE_LOAD_WINDOW_US, .syncs = 1, .records = 1000};
    node_load_judge(&load, &counts, NODE_BATCH_RECORDS);
    assert_false(load.busy);
}

static struct node_gather gather;

static bool waits(uint64_t now_us, uint64_t unsynced, uint64_t uncommitted, bool may_wait)
{
    node_gather_step(&gather, &(struct node_gather_turn){.now = {now_us},
                                                         .unsynced = unsynced,
                                                         .uncommitted = uncommitted,
                                                         .batch_min = NODE_BATCH_RECORDS,
                                                         .may_wait = may_wait});
    return node_gather_waits(&gather);
}

CASE(only_a_few_entries_after_a_large_batch_wait)
{
    gather = (struct node_gather){0};
    assert_false(waits(1, 1, NODE_BATCH_RECORDS - 1, true));
    assert_false(waits(2, 200, 200, true));
    assert_false(waits(3, 0, 0, true));
    assert_true(waits(4, 1, 1, true));
    assert_true(waits(5, 90, 90, true));
    assert_false(waits(6, 100, 100, true));
    assert_true(waits(7, 1, 1, true));
    assert_false(waits(8, 1, 1, false));
}

/* [NG1] The wait of an entry is bounded. */
CASE(a_trickle_does_not_lengthen_a_wait_and_no_second_wait_follows)
{
    gather = (struct node_gather){0};
    assert_false(waits(1, 100000, 100000, true));
    uint64_t now_us = 1;
    while (waits(now_us, 1 + now_us / 100, 1 + now_us / 100, true)) {
        assert_true(now_us++ <= NODE_GATHER_US_MAX);
    }
    assert_int_equal(now_us, 1 + NODE_GATHER_US_MAX);
    assert_false(waits(now_us, 1, 1, true));
}

CASE(the_expected_batch_follows_a_falling_load)
{
    gather = (struct node_gather){0};
    assert_false(waits(1, 200, 200, true));
    for (uint64_t size = 200; size > 20; size--) {
        assert_false(waits(1, size, size, true));
        assert_false(waits(1, size, size, true));
    }
}

static uint64_t spaced_until(uint64_t now_us, uint32_t told, bool may_space)
{
    node_gather_step(&gather, &(struct node_gather_turn){.now = {now_us},
                                                         .unsynced = 1,
                                                         .batch_min = NODE_BATCH_RECORDS,
                                                         .may_space = may_space,
                                                         .told = told});
    return gather.until.us;
}

/* [multicast.md, rule 55] A busy leader keeps its rounds apart. */
CASE(rounds_lie_further_apart_the_more_nodes_they_tell_but_within_a_limit)
{
    uint64_t spaces_us[3];
    for (uint32_t i = 0; i < 3; i++) {
        gather = (struct node_gather){0};
        assert_int_equal(spaced_until(1, (uint32_t[]){1, 2, KV_NODES_MAX}[i], true), 0);
        const uint64_t until_us = spaced_until(2, 0, true);
        assert_int_equal(spaced_until(until_us - 1, KV_NODES_MAX, true), until_us);
        assert_int_equal(spaced_until(until_us, 0, true), 0);
        assert_int_equal(spaced_until(until_us, 1, true), 0); /* The last round told no node. */
        assert_int_equal(spaced_until(until_us, 0, false), 0);
        spaces_us[i] = until_us - 1;
    }
    assert_int_equal(spaces_us[1], 2 * spaces_us[0]);
    assert_in_range(spaces_us[2], spaces_us[1], NODE_GATHER_US_MAX);
}

CASES_MAIN(NULL, NULL)
