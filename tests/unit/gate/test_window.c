/* SPDX-License-Identifier: Apache-2.0 */
/* A window holds requests back only in overload, and serves those who still wait. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "client/gate/admission/window.h"

#define BYTES       100000
#define PATIENCE_US 250000
#define SECOND_US   UINT64_C(1000000)
#define TICKETS     200

static struct window window;
static struct window_ticket tickets[TICKETS];
static uint64_t now_us;

static int begin(void **state)
{
    (void)state;
    window_init(&window);
    for (uint32_t i = 0; i < TICKETS; i++) {
        tickets[i] = (struct window_ticket){0};
    }
    now_us = 10 * SECOND_US;
    return 0;
}

static void answer(struct window_ticket *ticket, uint64_t took_us)
{
    window_leave(ticket, &(struct window_answer){took_us, PATIENCE_US, 0}, now_us);
}

/* So many requests, one after the other. */
static void serve(uint32_t count, uint64_t gap_us, uint64_t took_us)
{
    for (uint32_t i = 0; i < count; i++) {
        struct window_ticket ticket = {0};
        window_enter(&window, &ticket, BYTES, now_us);
        now_us += gap_us;
        answer(&ticket, took_us);
    }
}

/* Returns how many of them run. */
static uint32_t enter_all(void)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < TICKETS; i++) {
        window_enter(&window, &tickets[i], BYTES, now_us);
        count += tickets[i].state == WINDOW_RUNS;
    }
    return count;
}

/* The store answers ten requests in a second, after a queue of a second. */
static uint32_t overload(void)
{
    serve(1, 0, 1000);
    serve(10, SECOND_US / 10, SECOND_US);
    return enter_all();
}

static void late_answers_limit_the_store_to_what_it_answers_in_time(void **state)
{
    (void)state;
    assert_in_range(overload(), 2, 4);
    assert_null(window_next(&window, now_us));
}

static void a_distant_store_is_not_limited(void **state)
{
    (void)state;
    serve(10, SECOND_US / 10, SECOND_US);
    assert_int_equal(enter_all(), TICKETS);
}

static void callers_who_want_no_answer_fill_the_whole_window(void **state)
{
    (void)state;
    const uint32_t running = overload();
    for (uint32_t i = running; i < TICKETS; i++) {
        window_note_gone(&tickets[i], now_us);
    }
    for (uint32_t i = 0; i < TICKETS / 2; i++) {
        now_us += PATIENCE_US * 4 / 5 / window.running_count;
        answer(&tickets[i], PATIENCE_US * 4 / 5);
        while (window_next(&window, now_us) != NULL) {
        }
    }
    assert_in_range(window.running_count, 2 * running, TICKETS);
}

static void the_end_of_a_stall_limits_nothing(void **state)
{
    (void)state;
    serve(1, 0, 1000);
    serve(100, 100, 3 * SECOND_US);
    assert_int_equal(enter_all(), TICKETS);
}

static void a_lock_that_is_taken_again_and_again_limits_nothing(void **state)
{
    (void)state;
    serve(1, 0, 1000);
    for (uint32_t i = 0; i < 5; i++) {
        now_us += SECOND_US;
        serve(6, 100, SECOND_US);
    }
    assert_int_equal(enter_all(), TICKETS);
}

static void requests_without_an_answer_keep_nobody_out(void **state)
{
    (void)state;
    uint32_t count = overload();
    while (window_next(&window, now_us + 3 * SECOND_US) != NULL) {
        count++;
    }
    assert_int_equal(count, TICKETS);
}

static void prompt_answers_make_room_for_more_than_themselves(void **state)
{
    (void)state;
    const uint32_t running = overload();
    for (uint32_t i = 0; i < running; i++) {
        answer(&tickets[i], 1000);
    }
    for (uint32_t i = 0; i <= running; i++) {
        assert_non_null(window_next(&window, now_us));
    }
}

static void the_newest_goes_first_only_while_callers_give_up(void **state)
{
    (void)state;
    const uint32_t running = overload();
    window_leave(&tickets[0], /* answer */ NULL, now_us);
    assert_ptr_equal(window_next(&window, now_us), &tickets[running]);
    window_note_gone(&tickets[1], now_us);
    window_leave(&tickets[1], /* answer */ NULL, now_us);
    assert_ptr_equal(window_next(&window, now_us), &tickets[TICKETS - 1]);
    now_us += WINDOW_IMPATIENT_US;
    window_leave(&tickets[running], /* answer */ NULL, now_us);
    assert_ptr_equal(window_next(&window, now_us), &tickets[running + 1]);
}

static void a_caller_who_has_gone_is_served_last(void **state)
{
    (void)state;
    const uint32_t running = overload();
    struct window_ticket *last = &tickets[0];
    window_note_gone(&tickets[TICKETS - 1], now_us);
    for (uint32_t i = running; i < TICKETS; i++) {
        window_leave(last, /* answer */ NULL, now_us);
        last = window_next(&window, now_us);
        assert_int_equal(last->gone, i == TICKETS - 1);
    }
}

static void callers_who_have_lost_patience_leave_room_for_the_next(void **state)
{
    (void)state;
    const uint32_t running = overload();
    now_us += SECOND_US;
    for (uint32_t i = running; i < TICKETS; i++) {
        window_note_gone(&tickets[i], now_us);
    }
    window_leave(&tickets[0], /* answer */ NULL, now_us);
    assert_null(window_next(&window, now_us));
    window_enter(&window, &tickets[0], BYTES, now_us);
    assert_ptr_equal(window_next(&window, now_us), &tickets[0]);
}

static void a_ticket_that_has_waited_elsewhere_is_not_the_newest(void **state)
{
    (void)state;
    const uint32_t running = overload();
    window_backdate(&tickets[TICKETS - 1], now_us - SECOND_US);
    window_note_gone(&tickets[running], now_us);
    window_leave(&tickets[0], /* answer */ NULL, now_us);
    assert_ptr_equal(window_next(&window, now_us), &tickets[TICKETS - 2]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(late_answers_limit_the_store_to_what_it_answers_in_time, begin),
        cmocka_unit_test_setup(a_distant_store_is_not_limited, begin),
        cmocka_unit_test_setup(callers_who_want_no_answer_fill_the_whole_window, begin),
        cmocka_unit_test_setup(the_end_of_a_stall_limits_nothing, begin),
        cmocka_unit_test_setup(a_lock_that_is_taken_again_and_again_limits_nothing, begin),
        cmocka_unit_test_setup(requests_without_an_answer_keep_nobody_out, begin),
        cmocka_unit_test_setup(prompt_answers_make_room_for_more_than_themselves, begin),
        cmocka_unit_test_setup(the_newest_goes_first_only_while_callers_give_up, begin),
        cmocka_unit_test_setup(a_caller_who_has_gone_is_served_last, begin),
        cmocka_unit_test_setup(callers_who_have_lost_patience_leave_room_for_the_next, begin),
        cmocka_unit_test_setup(a_ticket_that_has_waited_elsewhere_is_not_the_newest, begin),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
