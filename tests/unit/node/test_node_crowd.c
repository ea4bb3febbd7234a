/* SPDX-License-Identifier: Apache-2.0 */
/* Large replies are held only after several have failed, and only for a while. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "multicast/node/serve/node_crowd.h"

#define SECOND UINT64_C(1000000)

static struct node_crowd crowd;
static kv_instant now;

static void send_replies(uint32_t count)
{
    static uint8_t connection;
    for (uint32_t i = 0; i < count; i++) {
        const struct net_route route = {.size = 1, .bytes = {++connection}};
        node_crowd_add(&crowd, &route, kv_instant_add(now, 2 * SECOND), now);
    }
}

static void look_after(uint64_t us, enum node_crowd_link link)
{
    now.us += us;
    for (uint32_t i = crowd.count; i > 0; i--) {
        node_crowd_look(&crowd, i - 1, link, now);
    }
}

static void end_slowly(uint32_t count, enum node_crowd_link link)
{
    send_replies(count);
    look_after(SECOND, NODE_CROWD_BACKED_UP);
    look_after(SECOND, link);
    assert_int_equal(crowd.count, 0);
}

static bool holds_beside(uint32_t leaving)
{
    send_replies(leaving);
    return node_crowd_holds(&crowd, now);
}

static int reset(void **state)
{
    (void)state;
    crowd = (struct node_crowd){0};
    now = (kv_instant){100 * SECOND};
    return 0;
}

static void callers_that_leave_show_a_crowd_for_a_while(void **state)
{
    (void)state;
    end_slowly(NODE_CROWD_FAILURES, NODE_CROWD_LOST);
    assert_false(holds_beside(NODE_CROWD_LEAVING_MAX - 1));
    assert_true(holds_beside(1));
    assert_false(node_crowd_holds(&crowd, kv_instant_add(now, NODE_CROWD_US)));
}

static void so_do_replies_that_miss_their_deadlines(void **state)
{
    (void)state;
    end_slowly(NODE_CROWD_FAILURES, NODE_CROWD_BACKED_UP);
    assert_true(holds_beside(NODE_CROWD_LEAVING_MAX));
}

static void slow_clients_of_which_some_fail_are_no_crowd(void **state)
{
    (void)state;
    for (uint32_t round = 0; round < 10; round++) {
        end_slowly(NODE_CROWD_FAILURES - 1, NODE_CROWD_LOST);
        end_slowly(NODE_CROWD_FAILURES, NODE_CROWD_FREE);
    }
    assert_false(holds_beside(NODE_CROWD_WATCHED_MAX + 1));
}

static void one_prompt_reply_shows_that_the_link_has_room(void **state)
{
    (void)state;
    end_slowly(NODE_CROWD_FAILURES - 1, NODE_CROWD_LOST);
    send_replies(1);
    look_after(1, NODE_CROWD_FREE);
    end_slowly(NODE_CROWD_FAILURES - 1, NODE_CROWD_LOST);
    assert_false(holds_beside(NODE_CROWD_LEAVING_MAX));
}

static void callers_that_close_after_a_prompt_reply_are_no_crowd(void **state)
{
    (void)state;
    send_replies(NODE_CROWD_WATCHED_MAX);
    look_after(SECOND, NODE_CROWD_LOST);
    assert_false(holds_beside(NODE_CROWD_LEAVING_MAX));
}

static void slow_replies_keep_others_out_only_briefly(void **state)
{
    (void)state;
    end_slowly(NODE_CROWD_FAILURES, NODE_CROWD_LOST);
    const kv_instant ends = crowd.limits_until;
    assert_true(holds_beside(NODE_CROWD_WATCHED_MAX));
    look_after(NODE_CROWD_LEAVING_US, NODE_CROWD_BACKED_UP);
    assert_false(node_crowd_holds(&crowd, now));
    end_slowly(NODE_CROWD_FAILURES, NODE_CROWD_LOST);
    assert_int_equal(crowd.limits_until.us, ends.us);
}

static void patient_callers_have_not_failed_however_slow_they_are(void **state)
{
    (void)state;
    send_replies(NODE_CROWD_FAILURES);
    for (uint32_t i = 0; i < crowd.count; i++) {
        crowd.replies[i].deadline = KV_INSTANT_NEVER;
    }
    look_after(NODE_CROWD_US, NODE_CROWD_BACKED_UP);
    assert_int_equal(crowd.count, 0);
    assert_false(holds_beside(NODE_CROWD_LEAVING_MAX));
}

static void a_reply_is_not_judged_before_its_link_has_it(void **state)
{
    (void)state;
    send_replies(1);
    look_after(0, NODE_CROWD_FREE);
    assert_int_equal(crowd.count, 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup(name, reset)
    const struct CMUnitTest tests[] = {
        TEST(callers_that_leave_show_a_crowd_for_a_while),
        TEST(so_do_replies_that_miss_their_deadlines),
        TEST(slow_clients_of_which_some_fail_are_no_crowd),
        TEST(one_prompt_reply_shows_that_the_link_has_room),
        TEST(callers_that_close_after_a_prompt_reply_are_no_crowd),
        TEST(slow_replies_keep_others_out_only_briefly),
        TEST(patient_callers_have_not_failed_however_slow_they_are),
        TEST(a_reply_is_not_judged_before_its_link_has_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
