/* SPDX-License-Identifier: Apache-2.0 */
/* The result of a first run is applied only if it holds at its grant. Otherwise its call runs from
 * the log, at every replica alike (protocol/first-runs.md, FR1 to FR3). */
#include "partition/calls/calls_result.h"
#include "partition/calls/calls_table.h"
#include "partition/engine/old_logs.h"
#include "partition/kv/kv_machine.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/batches.h"

#define TEXT    kv_slice_of_text
#define READ    TEXT("{t}read")
#define WRITTEN TEXT("{t}written")
#define MS      UINT64_C(1000)

static const uint8_t secret[CALLS_SECRET_BYTES] = "0123456789abcde";

struct guess {
    struct calls_read read; /* without a key: none */
    uint64_t version, time_us, end_ms;
    bool uses_time, may_overtake;
};

static int setup_level(void **state)
{
    (void)setup(state);
    order_level(together, REPLAY_LEVEL_RESULTS);
    run_for(together, SLOW_US);
    together->clock += 10 * CALLS_MARK_US;
    return 0;
}

static void put(kv_slice key, const char *value)
{
    order_put(together, command_id(++sequence, 1), key, leader->group.value, value);
    deliver();
}

static struct calls_read row(kv_slice key, const char *value)
{
    return (struct calls_read){
        CALLS_READ_ROW, key,
        .fingerprint = value == NULL ? 0 : calls_result_fingerprint(secret, TEXT(value))};
}

/* Order a call whose result writes "0" to the key. */
static void order_result(kv_slice key, struct guess guess)
{
    struct kv_buffer outcome = {0}, result = {0};
    calls_outcome_name_version(&outcome, guess.version == 0 ? 1 : guess.version);
    calls_outcome_begin(&outcome, &(struct calls_end){.verdict = WIRE_VERDICT_OK}, 1);
    calls_outcome_add_row(&outcome, (struct calls_change){key, TEXT("0"), true, guess.end_ms});
    calls_outcome_seal(&outcome);
    calls_result_begin(
        &result, &(struct calls_result){kv_buffer_slice(&outcome),
                                        {guess.time_us == 0 ? together->clock - 1 : guess.time_us},
                                        guess.uses_time,
                                        .secret = {secret, sizeof secret},
                                        .may_overtake = guess.may_overtake});
    if (guess.read.key.size > 0) {
        calls_result_add(&result, guess.read);
    }
    wire_command_begin_call(&together->command, slow_tag,
                            (struct wire_call){.procedure = TEXT("p")}, 0);
    together->command.values[together->command.value_count++] = kv_buffer_slice(&result);
    submit(kv_group_set_of(leader->group), /* is_call */ false);
    kv_buffer_close(&outcome);
    kv_buffer_close(&result);
}

/* Return whether such a result has held. */
static bool holds_for(kv_slice key, struct guess guess)
{
    order_result(key, guess);
    deliver();
    assert_int_equal(engine_unfinished(leader->engine), engine_unfinished(follower->engine));
    assert_int_equal(engine_digest(leader->engine), engine_digest(follower->engine));
    return verdict_of(together, command_id(sequence, 1)) == WIRE_VERDICT_OK;
}

static bool holds(struct guess guess)
{
    return holds_for(WRITTEN, guess);
}

/* The call that has missed runs from the log, and ends. */
static void assert_misses(struct guess guess)
{
    assert_false(holds(guess));
    const kv_message_id id = command_id(sequence, 1);
    together_tick(together, leader);
    deliver();
    end_all(leader);
    end_all(follower);
    assert_int_equal(verdict_of(together, id), WIRE_VERDICT_OK);
}

CASE(a_result_holds_only_for_the_rows_that_it_has_read)
{
    assert_true(holds((struct guess){.read = row(READ, NULL)}));
    assert_string_equal(value_at(together, WRITTEN, leader->group.value), "0");
    put(READ, "");
    assert_misses((struct guess){.read = row(READ, NULL)});
    assert_misses((struct guess){.read = row(READ, "other")});
    assert_true(holds((struct guess){.read = row(READ, "")}));
}

CASE(a_listing_misses_if_its_range_has_gained_a_row)
{
    const struct calls_read range = {CALLS_READ_RANGE, TEXT("{t}r"), TEXT("{t}rf"),
                                     .fingerprint = calls_result_share(secret, READ, TEXT("1"))};
    put(READ, "1");
    put(TEXT("{t}rf"), "beyond");
    assert_true(holds((struct guess){.read = range}));
    put(TEXT("{t}r"), "1");
    assert_misses((struct guess){.read = range});
}

CASE(a_sum_is_made_at_the_turn_unless_it_cannot_be)
{
    const struct calls_read sum = {CALLS_READ_SUM, WRITTEN, .amount = 5};
    put(WRITTEN, "37");
    assert_true(holds((struct guess){.read = sum}));
    assert_string_equal(value_at(together, WRITTEN, leader->group.value), "42");
    put(WRITTEN, "9223372036854775803");
    assert_misses((struct guess){.read = sum});
    put(WRITTEN, "4.5");
    assert_misses((struct guess){.read = sum});
}

CASE(a_result_overtakes_a_call_that_has_missed_only_if_it_says_so)
{
    order_result(WRITTEN, (struct guess){.read = row(READ, "other")});
    order_result(WRITTEN, (struct guess){.may_overtake = true});
    assert_false(holds((struct guess){0}));
    assert_int_equal(verdict_of(together, command_id(sequence - 1, 1)), WIRE_VERDICT_OK);
}

CASE(neither_the_program_nor_the_time_goes_back_also_after_a_restart)
{
    const uint64_t began_us = together->clock;
    together->clock += 5 * MS;
    assert_true(holds((struct guess){.version = 2, .uses_time = true}));
    together_restart(together, follower);
    assert_true(holds((struct guess){.version = 2, .time_us = began_us}));
    assert_misses((struct guess){.version = 2, .time_us = began_us, .uses_time = true});
    assert_misses((struct guess){.version = 1});
    assert_misses((struct guess){.version = 2, .time_us = together->clock + MS});
}

CASE(a_replica_that_has_forgotten_a_mark_decides_as_one_that_has_it)
{
    const uint64_t began_us = together->clock;
    assert_true(holds((struct guess){.version = 2, .uses_time = true}));
    struct calls_marks *marks = &kv_machine_calls(&follower->machine)->marks;
    calls_marks_forget(marks, follower->engine);
    assert_non_null(marks->by_tag);
    together->clock += CALLS_MARK_US + MS;
    put(READ, "1");
    calls_marks_forget(marks, follower->engine);
    assert_null(marks->by_tag);
    assert_true(holds((struct guess){.version = 1}));
    assert_misses((struct guess){.time_us = began_us});
}

CASE(a_call_that_has_used_its_time_misses_if_a_row_has_expired_since)
{
    const uint64_t began_us = together->clock;
    assert_true(holds_for(READ, (struct guess){.end_ms = began_us / MS + 2}));
    together->clock += 5 * MS;
    const struct guess absent = {.read = row(READ, NULL), .time_us = began_us, .uses_time = true};
    assert_true(holds((struct guess){.read = absent.read, .time_us = began_us}));
    assert_misses(absent);
}

CASE(it_also_misses_if_that_row_has_been_removed)
{
    const uint64_t began_us = together->clock;
    assert_true(holds_for(READ, (struct guess){.end_ms = began_us / MS + 2}));
    const uint64_t keys = engine_keys(leader->engine);
    together->clock += 5 * MS;
    run_for(together, 10 * SLOW_US);
    assert_int_equal(engine_keys(leader->engine), keys - 1);
    assert_misses((struct guess){.read = row(READ, NULL), .time_us = began_us, .uses_time = true});
}

CASE(only_a_leader_may_add_a_result)
{
    struct kv_buffer body = {0};
    wire_command_begin_call(&together->command, slow_tag,
                            (struct wire_call){.procedure = TEXT("p")}, 0);
    together->command.values[together->command.value_count++] = TEXT("forged");
    wire_command_encode(&together->command, &body);
    assert_false(engine_fits(leader->engine, kv_buffer_slice(&body), command_id(++sequence, 1),
                             kv_group_set_of(leader->group)));
    kv_buffer_close(&body);
}

CASES_MAIN(setup_level, teardown)
