/* SPDX-License-Identifier: Apache-2.0 */
/* The mode `auto` makes batches large only where threads pay (protocol/calls.md, RA5 and RA6). */
#include <sys/param.h>

#include "partition/calls/calls_pace.h"
#include "tests/support/cases.h"

#define MS      UINT64_C(1000000)
#define BATCHES 1000

static struct calls_pace pace;

static int setup(void **state)
{
    (void)state;
    pace = (struct calls_pace){0};
    return 0;
}

/* Run batches of at most `offered` equal calls, of which `parallel` can overlap. Return how many of
 * them have run ahead. */
static uint32_t run(uint32_t batches, uint64_t call_ns, uint32_t parallel, uint32_t offered)
{
    static struct calls_batch batch;
    uint32_t ahead = 0;
    for (uint32_t i = 0; i < batches; i++) {
        const struct turns_setting next = calls_pace_next(&pace, 0);
        const uint32_t count = MIN(next.count, offered);
        assert_in_range(next.count, 2, TURNS_CALLS_MAX);
        batch.plan = (struct wire_plan){.mode = next.mode, .width = next.width, .count = count};
        batch.ran_ahead = next.width > 1 && count > 1;
        const uint32_t workers = batch.ran_ahead ? parallel : 1;
        batch.took_ns = (count + workers - 1) / workers * call_ns;
        batch.work_ns = count * call_ns;
        batch.longest_ns = call_ns;
        calls_pace_learn(&pace, &batch);
        ahead += batch.ran_ahead;
    }
    return ahead;
}

CASE(independent_calls_soon_get_full_batches_which_a_lull_does_not_shrink)
{
    assert_int_equal(run(2, 10 * MS, 16, TURNS_CALLS_MAX), 2);
    assert_int_equal(calls_pace_next(&pace, 0).count, TURNS_CALLS_MAX);
    (void)run(BATCHES, 10 * MS, 16, 1);
    assert_int_equal(calls_pace_next(&pace, 0).count, TURNS_CALLS_MAX);
}

CASE(calls_that_conflict_get_small_batches_and_are_seldom_tried_ahead)
{
    (void)run(2, 10 * MS, 16, TURNS_CALLS_MAX);
    (void)run(1, 10 * MS, 1, TURNS_CALLS_MAX);
    assert_int_equal(calls_pace_next(&pace, 0).count, 2);
    assert_in_range(run(BATCHES, 10 * MS, 1, TURNS_CALLS_MAX), 1, BATCHES / 40);
    (void)run(70, 10 * MS, 16, TURNS_CALLS_MAX);
    assert_int_equal(calls_pace_next(&pace, 0).count, TURNS_CALLS_MAX);
}

CASE(serial_batches_are_no_smaller_than_in_the_mode_order)
{
    for (uint64_t call_ns = MS / 10; call_ns < 10 * MS; call_ns += MS / 7) {
        const struct turns_setting order = {.mode = TURNS_ORDER, .width = 1, .count = 2};
        struct turns_choice choice = {0};
        turns_choice_learn(&choice, order, 2 * call_ns);
        turns_choice_learn(&choice, order, 2 * call_ns);
        const uint32_t least = turns_choice_size(&choice, order).count;
        pace = (struct calls_pace){0};
        assert_in_range(calls_pace_next(&pace, call_ns).count, least, least + 1);
        (void)run(10, call_ns, 1, TURNS_CALLS_MAX);
        assert_in_range(calls_pace_next(&pace, call_ns).count, least, least + 1);
    }
}

CASE(very_slow_calls_get_no_larger_batches_than_in_the_other_modes)
{
    (void)run(BATCHES, 100 * MS, 16, TURNS_CALLS_MAX);
    assert_int_equal(calls_pace_next(&pace, 0).count, 2 * 16);
    assert_int_equal(calls_pace_next(&pace, 100 * MS).count, 2 * TURNS_WIDTH_MAX);
}

CASE(trivial_calls_get_full_batches_also_on_a_tag_that_was_idle)
{
    assert_int_equal(calls_pace_next(&pace, 100 * MS).count, 2);
    assert_int_equal(calls_pace_next(&pace, MS / 200).count, TURNS_CALLS_MAX);
    (void)run(1, MS / 200, 1, TURNS_CALLS_MAX);
    assert_int_equal(calls_pace_next(&pace, 0).count, TURNS_CALLS_MAX);
}

CASES_MAIN(setup, NULL)
