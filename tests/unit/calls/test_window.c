/* SPDX-License-Identifier: Apache-2.0 */
/* A leader orders calls by what they cost. [docs/internals/protocol/calls.md, CW1 to CW4] */
#include <stdio.h>

#include "partition/calls/calls_window.h"
#include "tests/support/cases.h"

#define THREADS  8
#define WIDTH    4
#define SLOW_NS  UINT64_C(100000000)
#define CHEAP_NS UINT64_C(5000)

static struct calls_window window;
static struct calls_table table;
static struct calls_batch batch;

static void begin_batch(const char *procedure, uint64_t took_ns)
{
    batch = (struct calls_batch){.plan.count = 1, .took_ns = took_ns};
    batch.calls[0].asked.procedure = kv_slice_of_text(procedure);
    calls_window_begin(&window, &batch);
}

static int set_up(void **state)
{
    (void)state;
    window = (struct calls_window){.threads = THREADS};
    calls_table_init(&table);
    begin_batch("slow", SLOW_NS);
    calls_window_end(&window, &batch);
    begin_batch("cheap", CHEAP_NS);
    calls_window_end(&window, &batch);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    calls_table_clear(&table);
    return 0;
}

static struct calls_tag *tag_of(uint32_t number)
{
    char name[sizeof "{4294967295}"];
    (void)snprintf(name, sizeof name, "{%u}", number);
    return calls_table_tag(&table, kv_slice_of_text(name));
}

static bool offer(uint32_t tag, const char *name)
{
    const kv_slice procedure = kv_slice_of_text(name);
    const bool has_room = calls_window_room(&window, &table, tag_of(tag), procedure) == CALLS_ROOM;
    if (has_room) {
        calls_window_expect(&window, tag_of(tag), procedure);
    }
    return has_room;
}

/* Return how many calls have room on tag 0, or with a stride of 1 on as many tags. */
static uint32_t flood(const char *procedure, uint32_t stride)
{
    uint32_t count = 0;
    while (count < CALLS_MAX && offer(count * stride, procedure)) {
        count++;
    }
    return count;
}

static void close_batch(void)
{
    struct calls_tag *tag = tag_of(0);
    calls_window_close(tag, &(struct wire_plan){.count = 2 * WIDTH});
    calls_window_foresee(&window, tag, 2 * WIDTH);
    tag->closing.expected = 0;
    tag->closing.batches++;
}

CASE(a_tag_takes_two_full_batches_of_slow_calls)
{
    assert_int_equal(flood("slow", 0), 2);
    close_batch();
    assert_int_equal(flood("slow", 0), 2 * WIDTH);
    close_batch();
    assert_int_equal(flood("slow", 0), 0);
    assert_true(offer(1, "slow"));
    tag_of(0)->closing.batches--;
    assert_int_equal(flood("slow", 0), 2 * WIDTH);
}

CASE(cheap_calls_do_not_wait_and_keep_no_slow_one_out)
{
    for (uint32_t i = 0; i < CALLS_BATCHES_AHEAD; i++) {
        assert_true(offer(0, "cheap"));
        close_batch();
    }
    assert_int_equal(flood("cheap", 0), CALLS_MAX);
    assert_true(offer(0, "slow"));
    assert_false(offer(0, "slow"));
}

CASE(an_unknown_procedure_counts_as_slow)
{
    assert_int_equal(flood("new", 0), 2);
}

CASE(calls_that_are_open_already_take_room)
{
    for (uint64_t i = 1; i <= TURNS_CALLS_MAX; i++) {
        calls_table_add(&table, tag_of(0), (kv_message_id){.sequence = i}, (struct calls_call){0},
                        0);
    }
    assert_false(offer(0, "slow"));
}

CASE(a_slow_procedure_has_two_batches_for_each_thread_and_stops_no_other)
{
    assert_int_equal(flood("slow", 1), 2 * THREADS);
    assert_true(offer(100, "cheap"));
    begin_batch("slow", SLOW_NS);
    assert_false(offer(101, "slow"));
    calls_window_end(&window, &batch);
    assert_true(offer(101, "slow"));
}

CASE(batches_that_never_start_hold_back_no_other_tag)
{
    assert_int_equal(flood("slow", 1), 2 * THREADS);
    calls_window_sweep(&window);
    assert_true(offer(100, "slow"));
}

CASES_MAIN(set_up, tear_down)
