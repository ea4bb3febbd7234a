/* SPDX-License-Identifier: Apache-2.0 */
/* A member's offset compensates for skew while that lasts, and for no longer. */
#include "multicast/order/order_clock.h"
#include "tests/support/cases.h"

#define SECOND_US UINT64_C(1000000)
#define START_US  (1900000000 * SECOND_US)

static struct order_clock behind_by(uint64_t us, uint64_t skew_us)
{
    struct order_clock clock = {.wall = {START_US}, .skew_us = skew_us};
    order_clock_hear(&clock, (kv_clock){START_US + us});
    return clock;
}

static void run(struct order_clock *clock, uint64_t total_us, uint64_t each_us)
{
    for (uint64_t done_us = 0; done_us < total_us; done_us += each_us) {
        order_clock_advance(clock, (kv_clock){clock->wall.value + each_us}, each_us, (kv_clock){0});
    }
}

CASE(a_lead_shrinks_at_one_rate_however_often_events_come)
{
    for (uint64_t each_us = 1; each_us <= SECOND_US; each_us *= 10) {
        struct order_clock clock = behind_by(SECOND_US, 0);
        run(&clock, 2 * SECOND_US, each_us);
        assert_int_equal(clock.offset_us, SECOND_US / 2);
        run(&clock, 3 * SECOND_US, each_us);
        assert_int_equal(clock.offset_us, 0);
    }
}

CASE(lasting_skew_stays_compensated_through_any_pause)
{
    struct order_clock clock = behind_by(SECOND_US, SECOND_US / 10);
    run(&clock, 3600 * SECOND_US, SECOND_US);
    assert_int_equal(clock.offset_us, SECOND_US / 10);
}

CASE(setting_the_clock_never_adds_to_a_lead)
{
    struct order_clock clock = behind_by(600 * SECOND_US, 600 * SECOND_US);
    order_clock_advance(&clock, (kv_clock){START_US + 400 * SECOND_US}, 0, (kv_clock){0});
    assert_int_equal(clock.offset_us, 200 * SECOND_US);
    order_clock_advance(&clock, (kv_clock){START_US}, 0, (kv_clock){0});
    assert_int_equal(clock.offset_us, 200 * SECOND_US);
    order_clock_advance(&clock, (kv_clock){START_US + 600 * SECOND_US}, 0, (kv_clock){0});
    assert_int_equal(clock.offset_us, 0);
}

CASE(only_the_log_brings_a_time_that_is_hours_ahead)
{
    struct order_clock clock = behind_by(7200 * SECOND_US, 0);
    order_clock_advance(&clock, clock.wall, 0, (kv_clock){START_US + ORDER_LEAD_US});
    assert_int_equal(clock.offset_us, 0);
    order_clock_advance(&clock, clock.wall, 0, (kv_clock){START_US + 7200 * SECOND_US});
    assert_int_equal(clock.offset_us, 7200 * SECOND_US);
}

CASES_MAIN(NULL, NULL)
