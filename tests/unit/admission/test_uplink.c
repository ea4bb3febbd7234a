/* SPDX-License-Identifier: Apache-2.0 */
/* Large replies are held only after several have failed, and only for a while. */
#include "multicast/admission/uplink.h"
#include "tests/support/cases.h"

#define SECOND UINT64_C(1000000)

static struct admit_uplink uplink;
static kv_instant now;

static void send_replies(uint32_t count)
{
    static uint8_t connection;
    for (uint32_t i = 0; i < count; i++) {
        const struct net_route route = {.size = 1, .bytes = {++connection}};
        admit_uplink_add(&uplink, &route, kv_instant_add(now, 2 * SECOND), now);
    }
}

static void tick_after(uint64_t us, enum admit_link link)
{
    now.us += us;
    for (uint32_t i = uplink.count; i > 0; i--) {
        admit_uplink_observe(&uplink, i - 1, link, now);
    }
}

static void end_slowly(uint32_t count, enum admit_link link)
{
    send_replies(count);
    tick_after(SECOND, ADMIT_LINK_BACKED_UP);
    tick_after(SECOND, link);
    assert_int_equal(uplink.count, 0);
}

static bool holds_beside(uint32_t leaving)
{
    send_replies(leaving);
    return admit_uplink_holds(&uplink, now);
}

static int reset(void **state)
{
    (void)state;
    uplink = (struct admit_uplink){0};
    now = (kv_instant){100 * SECOND};
    return 0;
}

CASE(callers_that_leave_show_congestion_for_a_while)
{
    end_slowly(ADMIT_UPLINK_FAILURES, ADMIT_LINK_LOST);
    assert_false(holds_beside(ADMIT_UPLINK_LEAVING_MAX - 1));
    assert_true(holds_beside(1));
    assert_false(admit_uplink_holds(&uplink, kv_instant_add(now, ADMIT_UPLINK_US)));
}

CASE(so_do_replies_that_miss_their_deadlines)
{
    end_slowly(ADMIT_UPLINK_FAILURES, ADMIT_LINK_BACKED_UP);
    assert_true(holds_beside(ADMIT_UPLINK_LEAVING_MAX));
}

CASE(slow_clients_of_which_some_fail_are_no_congestion)
{
    for (uint32_t round = 0; round < 10; round++) {
        end_slowly(ADMIT_UPLINK_FAILURES - 1, ADMIT_LINK_LOST);
        end_slowly(ADMIT_UPLINK_FAILURES, ADMIT_LINK_FREE);
    }
    assert_false(holds_beside(ADMIT_UPLINK_WATCHED_MAX + 1));
}

CASE(one_prompt_reply_shows_that_the_link_has_room)
{
    end_slowly(ADMIT_UPLINK_FAILURES - 1, ADMIT_LINK_LOST);
    send_replies(1);
    tick_after(1, ADMIT_LINK_FREE);
    end_slowly(ADMIT_UPLINK_FAILURES - 1, ADMIT_LINK_LOST);
    assert_false(holds_beside(ADMIT_UPLINK_LEAVING_MAX));
}

CASE(callers_that_close_after_a_prompt_reply_are_no_congestion)
{
    send_replies(ADMIT_UPLINK_WATCHED_MAX);
    tick_after(SECOND, ADMIT_LINK_LOST);
    assert_false(holds_beside(ADMIT_UPLINK_LEAVING_MAX));
}

CASE(slow_replies_keep_others_out_only_briefly)
{
    end_slowly(ADMIT_UPLINK_FAILURES, ADMIT_LINK_LOST);
    const kv_instant ends = uplink.limits_until;
    assert_true(holds_beside(ADMIT_UPLINK_WATCHED_MAX));
    tick_after(ADMIT_UPLINK_LEAVING_US, ADMIT_LINK_BACKED_UP);
    assert_false(admit_uplink_holds(&uplink, now));
    end_slowly(ADMIT_UPLINK_FAILURES, ADMIT_LINK_LOST);
    assert_int_equal(uplink.limits_until.us, ends.us);
}

CASE(the_limit_for_writes_ends_in_steps)
{
    assert_int_equal(admit_uplink_writes_max(&uplink, now), 0);
    end_slowly(ADMIT_UPLINK_FAILURES, ADMIT_LINK_LOST);
    assert_int_equal(admit_uplink_writes_max(&uplink, now), ADMIT_UPLINK_LEAVING_MAX);
    now = uplink.limits_until;
    for (uint32_t step = 1; step <= ADMIT_UPLINK_STEPS; step++) {
        assert_int_equal(admit_uplink_writes_max(&uplink, now), ADMIT_UPLINK_LEAVING_MAX << step);
        now = kv_instant_add(now, ADMIT_UPLINK_STEP_US);
    }
    assert_int_equal(admit_uplink_writes_max(&uplink, now), 0);
}

CASE(patient_callers_have_not_failed_however_slow_they_are)
{
    send_replies(ADMIT_UPLINK_FAILURES);
    for (uint32_t i = 0; i < uplink.count; i++) {
        uplink.replies[i].deadline = KV_INSTANT_NEVER;
    }
    tick_after(ADMIT_UPLINK_US, ADMIT_LINK_BACKED_UP);
    assert_int_equal(uplink.count, 0);
    assert_false(holds_beside(ADMIT_UPLINK_LEAVING_MAX));
}

CASE(a_reply_is_not_judged_before_its_link_has_it)
{
    send_replies(1);
    tick_after(0, ADMIT_LINK_FREE);
    assert_int_equal(uplink.count, 1);
}

CASES_MAIN(reset, NULL)
