/* SPDX-License-Identifier: Apache-2.0 */
/* The runner gives one result whatever the timing [U1-U7], and the choice finds the cheapest
 * setting [CS2]. */
#include "multicast/turns/turns_choice.h"
#include "multicast/turns/turns_runner.h"
#include "tests/support/cases.h"
#include "tests/unit/turns/programs.h"

enum { SEEDS = 4000, TIMINGS = 4, THREADS_EVERY = 10 };

static void assert_same(struct programs programs, struct programs_result expected)
{
    for (uint64_t timing = programs.seed % THREADS_EVERY != 0; timing < TIMINGS; timing++) {
        const struct programs_result found =
            timing == 0 ? programs_run(programs) : programs_simulate(programs, timing);
        assert_false(found.hangs);
        assert_int_equal(found.digest, expected.digest);
    }
}

CASE(a_batch_has_one_result_or_is_given_up_everywhere)
{
    uint32_t given_up = 0;
    (void)state;
    for (struct programs programs = {.mode = TURNS_TURNS}; programs.seed < SEEDS; programs.seed++) {
        const struct programs_result result = programs_simulate(programs, 0);
        assert_same(programs, result);
        given_up += result.given_up;
    }
    assert_in_range(given_up, SEEDS / 100, SEEDS / 2);
}

CASE(a_service_refuses_the_same_locks_and_leaves_the_same_calls_waiting)
{
    uint32_t refused = 0;
    uint32_t waiting = 0;
    (void)state;
    for (struct programs programs = {.mode = TURNS_TURNS, .service = true}; programs.seed < SEEDS;
         programs.seed++) {
        const struct programs_result result = programs_simulate(programs, 0);
        assert_same(programs, result);
        refused += result.refused;
        waiting += result.left_waiting;
    }
    assert_true(refused > SEEDS / 10 && waiting > SEEDS / 10);
}

CASE(named_locks_give_the_result_of_the_order)
{
    for (uint64_t seed = 0; seed < SEEDS / 4; seed++) {
        const struct programs_result in_order = programs_simulate(
            (struct programs){.seed = seed, .mode = TURNS_DECLARED, .width = 1}, 0);
        assert_false(in_order.given_up);
        assert_same((struct programs){.seed = seed, .mode = TURNS_DECLARED}, in_order);
        assert_same((struct programs){.seed = seed, .mode = TURNS_VERIFY}, in_order);
    }
}

static void wait_for_ever(struct turns_task *task)
{
    static struct turns_lock lock;
    static struct turns_condition never;
    (void)turns_ask(task, (struct turns_event){.kind = TURNS_LOCK, .lock = &lock});
    (void)turns_ask(task,
                    (struct turns_event){.kind = TURNS_WAIT, .lock = &lock, .condition = &never});
}

CASE(no_more_calls_wait_than_the_limit)
{
    static struct turns_task tasks[TURNS_WAITING_MAX + 3];
    struct turns_runner runner;
    (void)state;
    turns_runner_open(&runner, wait_for_ever, true);
    for (uint32_t i = 0; i < sizeof tasks / sizeof tasks[0]; i++) {
        struct turns_task *task = &tasks[i];
        assert_true(turns_runner_run(&runner, TURNS_TURNS, 2, &task, 1));
        assert_int_equal(task->call.state, i < TURNS_WAITING_MAX ? TURNS_WAITING : TURNS_ENDED);
    }
    turns_runner_close(&runner);
}

CASE(the_choice_follows_a_load_that_changes)
{
    static const struct turns_setting best[] = {
        {TURNS_TURNS, 4, 0}, {TURNS_ORDER, 1, 0}, {TURNS_DECLARED, 2, 0}};
    struct turns_choice choice = {0};
    (void)state;
    for (size_t load = 0; load < sizeof best / sizeof best[0]; load++) {
        uint32_t hits = 0;
        for (uint32_t batch = 0; batch < 3000; batch++) {
            const struct turns_setting setting = turns_choose(&choice, ~TURNS_BIT(TURNS_VERIFY), 2);
            const bool hit = setting.mode == best[load].mode && setting.width == best[load].width;
            assert_true(setting.mode != TURNS_VERIFY && setting.width <= 4);
            turns_choice_learn(&choice, setting, setting.count * (hit ? UINT64_C(300000) : 900000));
            hits += hit;
        }
        assert_true(hits > 2700);
    }
}

CASES_MAIN(NULL, NULL)
