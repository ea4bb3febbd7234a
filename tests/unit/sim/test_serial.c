/* SPDX-License-Identifier: Apache-2.0 */
/* The search for a serial order reaches a verdict, and the right one. */
#include "multicast/base/prng.h"
#include "tests/sim/node/serial.h"
#include "tests/sim/sim_report.h"
#include "tests/support/cases.h"

#define DOUBTS 60

/* Random histories are small enough to try every order. */
#define RANDOM_HISTORIES  20000
#define RANDOM_OPERATIONS 7
#define RANDOM_KEYS       2

/* In them, this value expires at this time. */
#define DATED_VALUE 3
#define DATE_MS     2

static struct serial_operation history[SERIAL_OPERATIONS_MAX];

static struct serial_operation put(uint64_t began, uint64_t ended, uint32_t key, uint32_t value)
{
    struct serial_operation operation = {.began = began, .ended = ended, .writes = 1u << key};
    operation.written[key] = value;
    return operation;
}

CASE(a_stale_read_is_found_after_many_writes_in_doubt)
{
    for (uint32_t i = 0; i < DOUBTS; i++) {
        history[i] = put(i, SERIAL_UNKNOWN, i % SERIAL_KEYS, 100 + i);
    }
    history[DOUBTS] = put(100, 101, 0, 1);
    history[DOUBTS + 1] = put(102, 103, 0, 2);
    history[DOUBTS + 2] =
        (struct serial_operation){.began = 104, .ended = 105, .reads = 1, .read = {1}};
    const struct search_result result = serial_search(history, DOUBTS + 3);
    assert_int_equal(result.verdict, SEARCH_IMPOSSIBLE);
    assert_int_equal(result.unexplained, DOUBTS + 2);
    assert_true(result.states < 1000);
    history[DOUBTS + 2].read[0] = 100 + SERIAL_KEYS;
    assert_int_equal(serial_search(history, DOUBTS + 3).verdict, SEARCH_FOUND);
}

/* The writes put and delete all sets of keys, so no two are alike. */
CASE(writes_in_doubt_that_nobody_observes_cost_nothing)
{
    for (uint32_t i = 0; i < DOUBTS; i++) {
        history[i] = put(i, SERIAL_UNKNOWN, i % SERIAL_KEYS, 100 + i);
        history[i].writes |= i;
    }
    history[DOUBTS] =
        (struct serial_operation){.began = 100, .ended = 101, .reads = 1, .read = {1}};
    const struct search_result result = serial_search(history, DOUBTS + 1);
    assert_int_equal(result.verdict, SEARCH_IMPOSSIBLE);
    assert_int_equal(result.states, 1);
}

/* The read must come before the second put. A search that notices this only at the read's end
 * first tries all sets of the deletes, each of which does something else to three other keys. */
CASE(a_long_read_is_placed_without_trying_all_writes_in_doubt)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < 27; i++, count++) {
        history[count] = put(0, SERIAL_UNKNOWN, 2, 0);
        for (uint32_t key = 3, digits = i; key < SERIAL_KEYS; key++, digits /= 3) {
            history[count].writes |= (unsigned)(digits % 3 != 0) << key;
            history[count].written[key] = digits % 3 == 2;
        }
    }
    history[count++] = put(0, 1, 0, 1);
    history[count++] = put(0, SERIAL_UNKNOWN, 1, 7);
    history[count++] =
        (struct serial_operation){.began = 2, .ended = 1000, .reads = 3, .read = {1, 7}};
    history[count++] = put(3, 4, 0, 2);
    for (uint64_t at = 10; at < 130; at += 10) {
        history[count++] = put(at, at + 1, 2, 1);
        history[count++] = (struct serial_operation){.began = at + 2, .ended = at + 3, .reads = 4};
    }
    const struct search_result result = serial_search(history, count);
    assert_int_equal(result.verdict, SEARCH_FOUND);
    assert_true(result.states < 1000);
}

CASE(a_timestamp_decides_whether_a_value_has_expired)
{
    static const struct {
        uint64_t time_ms;
        uint32_t read;
        enum search_verdict verdict;
    } rows[] = {{9, 1, SEARCH_FOUND},  {9, 0, SEARCH_IMPOSSIBLE}, {10, 1, SEARCH_IMPOSSIBLE},
                {10, 0, SEARCH_FOUND}, {0, 1, SEARCH_FOUND},      {0, 0, SEARCH_FOUND}};
    history[0] = put(1, 2, 0, 1);
    history[0].end_ms = 10;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        history[1] = (struct serial_operation){
            .began = 3, .ended = 4, .reads = 1, .read = {rows[i].read}, .time_ms = rows[i].time_ms};
        assert_int_equal(serial_search(history, 2).verdict, rows[i].verdict);
    }
}

static bool can_see(const struct serial_operation *operation, uint32_t stored, bool is_present)
{
    if (stored != DATED_VALUE) {
        return is_present == (stored != 0);
    }
    return operation->time_ms == 0 || is_present == (operation->time_ms < DATE_MS);
}

static bool can_read(const struct serial_operation *operation, uint32_t key, uint32_t stored)
{
    const uint32_t read = operation->read[key];
    return can_see(operation, stored, read != 0) && (read == 0 || read == stored);
}

static bool has_any_order(unsigned left, struct search_state state)
{
    uint64_t due = SERIAL_UNKNOWN;
    for (uint32_t i = 0; i < RANDOM_OPERATIONS; i++) {
        due = (left >> i & 1) != 0 && history[i].ended < due ? history[i].ended : due;
    }
    bool found = due == SERIAL_UNKNOWN;
    for (uint32_t i = 0; i < RANDOM_OPERATIONS && !found; i++) {
        const struct serial_operation *next = &history[i];
        struct search_state after = state;
        bool fits = (left >> i & 1) != 0 && next->began <= due &&
                    (next->count_count == 0 ||
                     can_see(next, state.values[0], next->counts[0].present != 0));
        for (uint32_t key = 0; key < RANDOM_KEYS; key++) {
            fits =
                fits && ((next->reads >> key & 1) == 0 || can_read(next, key, state.values[key]));
            if ((next->writes >> key & 1) != 0) {
                after.values[key] = next->written[key];
            }
        }
        found = fits && has_any_order(left & ~(1u << i), after);
    }
    return found;
}

static struct serial_operation draw_operation(struct kv_prng *prng)
{
    struct serial_operation operation = {.began = kv_prng_below(prng, 16)};
    operation.ended =
        kv_prng_chance(prng, 1, 2) ? SERIAL_UNKNOWN : operation.began + kv_prng_below(prng, 4);
    for (uint32_t key = 0; key < RANDOM_KEYS; key++) {
        if (kv_prng_chance(prng, 1, 5)) {
            operation.reads |= 1u << key;
            operation.read[key] =
                kv_prng_chance(prng, 1, 5) ? DATED_VALUE : (uint32_t)kv_prng_below(prng, 2);
        }
        if (kv_prng_chance(prng, 1, 2)) {
            operation.writes |= 1u << key;
            operation.written[key] = (uint32_t)kv_prng_below(prng, DATED_VALUE);
        }
    }
    if (operation.writes != 0 && kv_prng_chance(prng, 1, 4)) {
        operation.written[0] = operation.written[1] = DATED_VALUE;
        operation.end_ms = DATE_MS;
    }
    if (operation.ended != SERIAL_UNKNOWN) {
        operation.time_ms = kv_prng_below(prng, DATE_MS + 1);
    }
    operation.count_count = kv_prng_chance(prng, 1, 5);
    operation.counts[0] = (struct serial_count){1, (uint32_t)kv_prng_below(prng, 2)};
    return operation;
}

CASE(the_search_agrees_with_trying_every_order)
{
    struct kv_prng prng;
    uint32_t possible = 0;
    kv_prng_init(&prng, 1);
    for (uint32_t round = 0; round < RANDOM_HISTORIES; round++) {
        for (uint32_t i = 0; i < RANDOM_OPERATIONS; i++) {
            history[i] = draw_operation(&prng);
        }
        const bool found = has_any_order((1u << RANDOM_OPERATIONS) - 1, (struct search_state){0});
        assert_int_equal(serial_search(history, RANDOM_OPERATIONS).verdict,
                         found ? SEARCH_FOUND : SEARCH_IMPOSSIBLE);
        possible += found;
    }
    assert_in_range(possible, RANDOM_HISTORIES / 4, RANDOM_HISTORIES * 3 / 4);
}

CASE(giving_up_on_more_than_one_history_in_a_hundred_fails)
{
    struct sim_report report = {0};
    sim_report_verdict(&report, SIM_JUDGE_SERIAL, /* decided */ false);
    sim_report_verdict(&report, SIM_JUDGE_SERIAL, /* decided */ true);
    assert_false(sim_verdicts_print(SIM_JUDGE_SERIAL, report.verdicts[SIM_JUDGE_SERIAL]));
    assert_false(sim_verdicts_print(SIM_JUDGE_SERIAL, (struct sim_verdicts){99, 1}));
    assert_true(sim_verdicts_print(SIM_JUDGE_SERIAL, (struct sim_verdicts){100, 1}));
}

CASES_MAIN(NULL, NULL)
