/* SPDX-License-Identifier: Apache-2.0 */
/* The barrier at the cursor, which releases the partners of a partition that has vetoed a command.
 * [isolation.md, I11] */
#include "partition/kv/kv_barriers.h"
#include "tests/support/cases.h"

static kv_timestamp at(uint64_t clock)
{
    return (kv_timestamp){{clock}, {1}};
}

/* The clocks of the barriers in an answer that ends before position `next`, as decimal digits. */
static uint64_t clocks_told(const struct kv_barriers *barriers, uint64_t next, uint64_t cursor)
{
    struct kv_buffer changes = {0};
    struct kv_buffer told = {0};
    struct machine_changes found = {.next = wire_watch_index(next)};
    const struct kv_barriers_answer answer = {
        .from = wire_watch_index(1), .found = &found, .changes = &changes, .tells_cursor = true};
    kv_barriers_read(barriers, (struct kv_barriers_place){barriers->delivered, at(cursor)}, &answer,
                     &told);
    uint64_t clocks = 0;
    struct wire_barrier barrier;
    for (kv_slice rest = kv_buffer_slice(&told); wire_barriers_take(&rest, &barrier);) {
        clocks = 10 * clocks + barrier.timestamp.clock.value;
    }
    kv_buffer_close(&told);
    return clocks;
}

CASE(the_cursor_follows_all_barriers_and_repeats_none)
{
    struct kv_barriers barriers = {0};
    kv_barriers_deliver(&barriers, (struct kv_barriers_place){1, at(3)}, (kv_timestamp){0},
                        kv_group_set_of((kv_group_id){2}));
    assert_int_equal(clocks_told(&barriers, 2, 3), 3);
    assert_int_equal(clocks_told(&barriers, 2, 5), 35);
    assert_int_equal(clocks_told(&barriers, 1, 5), 0); /* the barrier's command still waits */
    kv_barriers_close(&barriers);
}

CASES_MAIN(NULL, NULL)
