/* SPDX-License-Identifier: Apache-2.0 */
/* A window holds requests back only in overload, and serves those who still wait. */
#include "client/gate/admission/window.h"
#include "tests/support/cases.h"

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

CASE(late_answers_limit_the_store_to_what_it_answers_in_time)
{
    assert_in_range(overload(), 2, 4);
    assert_null(window_next(&window, now_us));
}

CASE(a_distant_store_is_not_limited)
{
    serve(10, SECOND_US / 10, SECOND_US);
    assert_int_equal(enter_all(), TICKETS);
}

CASE(callers_who_want_no_answer_fill_the_whole_window)
{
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

CASE(the_end_of_a_stall_limits_nothing)
{
    serve(1, 0, 1000);
    serve(100, 100, 3 * SECOND_US);
    assert_int_equal(enter_all(), TICKETS);
}

CASE(a_lock_that_is_taken_again_and_again_limits_nothing)
{
    serve(1, 0, 1000);
    for (uint32_t i = 0; i < 5; i++) {
        now_us += SECOND_US;
        serve(6, 100, SECOND_US);
    }
    assert_int_equal(enter_all(), TICKETS);
}

CASE(requests_without_an_answer_keep_nobody_out)
{
    uint32_t count = overload();
    while (window_next(&window, now_us + 3 * SECOND_US) != NULL) {
        count++;
    }
    assert_int_equal(count, TICKETS);
}

CASE(prompt_answers_make_room_for_more_than_themselves)
{
    const uint32_t running = overload();
    for (uint32_t i = 0; i < running; i++) {
        answer(&tickets[i], 1000);
    }
    for (uint32_t i = 0; i <= running; i++) {
        assert_non_null(window_next(&window, now_us));
    }
}

CASE(the_newest_goes_first_only_while_callers_give_up)
{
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

CASE(a_caller_who_has_gone_is_served_last)
{
    const uint32_t running = overload();
    struct window_ticket *last = &tickets[0];
    window_note_gone(&tickets[TICKETS - 1], now_us);
    for (uint32_t i = running; i < TICKETS; i++) {
        window_leave(last, /* answer */ NULL, now_us);
        last = window_next(&window, now_us);
        assert_int_equal(last->gone, i == TICKETS - 1);
    }
}

CASE(callers_who_have_lost_patience_leave_room_for_the_next)
{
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

CASE(a_ticket_that_has_waited_elsewhere_is_not_the_newest)
{
    const uint32_t running = overload();
    window_backdate(&tickets[TICKETS - 1], now_us - SECOND_US);
    window_note_gone(&tickets[running], now_us);
    window_leave(&tickets[0], /* answer */ NULL, now_us);
    assert_ptr_equal(window_next(&window, now_us), &tickets[TICKETS - 2]);
}

CASES_MAIN(begin, NULL)
