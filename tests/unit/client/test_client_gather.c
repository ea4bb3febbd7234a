/* SPDX-License-Identifier: Apache-2.0 */
/* An MGET of several partitions is two rounds of reads, and is ordered if they disagree.
 * [placement.md, RD5 to RD10] */
#include "tests/support/cases.h"
#include "tests/unit/client/client_fixture.h"

#define SECOND     UINT64_C(1000000)
#define PARTITIONS 2

static void begin(struct bench *bench)
{
    (void)bench_begin_session(bench, PARTITIONS);
}

static int open_bench(void **state)
{
    *state = bench_new(42, CLIENT_OUTSTANDING_MAX);
    return 0;
}

static int close_bench(void **state)
{
    bench_destroy((struct bench **)state);
    return 0;
}

/* The first key is on partition 2, the second on partition 1. */
static struct wire_command *mget(void)
{
    static char names[PARTITIONS][32];
    const char *const keys[] = {bench_keep_key(names[0], 2, PARTITIONS, 0),
                                bench_keep_key(names[1], 1, PARTITIONS, 0), NULL};
    return bench_command(WIRE_OP_MGET, keys, "");
}

static void submit(struct bench *bench, const struct wire_command *command)
{
    assert_int_equal(bench_submit_command(bench, 1, command, SECOND, false), STATUS_OK);
}

static void expect_round(struct bench *bench, enum wire_form form,
                         struct bench_send ret[PARTITIONS])
{
    for (uint32_t i = 0; i < PARTITIONS; i++) {
        ret[i] = bench_expect_send(bench);
        assert_int_equal(ret[i].mode, WIRE_REQUEST_READ);
        assert_int_equal(ret[i].group.value, 1 + i);
        assert_int_equal(ret[i].key_count, 1);
        assert_int_equal(ret[i].form, form);
    }
    bench_expect_nothing(bench);
}

/* `value` NULL: the stamp alone. */
static void answer(struct bench *bench, const struct bench_send *send, int64_t stamp,
                   const char *value)
{
    static struct wire_answer given;
    wire_answer_begin(&given, WIRE_VERDICT_OK);
    given.number = stamp;
    if (value != NULL) {
        given.rows[given.row_count++] =
            (struct wire_row){.value = kv_slice_of_text(value), .present = true};
    }
    bench_answer_with(bench, send, &given);
}

static void first_round(struct bench *bench, struct bench_send ret[PARTITIONS])
{
    begin(bench);
    submit(bench, mget());
    expect_round(bench, WIRE_MGET_ENDS, ret);
    answer(bench, &ret[0], 11, "one");
    bench_expect_nothing(bench);
    answer(bench, &ret[1], 22, "two");
}

static void expect_ordered(struct bench *bench)
{
    const struct bench_send send = bench_next_request(bench, 0);
    assert_int_equal(send.mode, WIRE_REQUEST_ORDERED);
    assert_int_equal(send.key_count, PARTITIONS);
    assert_int_equal(send.form, WIRE_FORM_PLAIN);
    bench_assert_open(bench, 1);
}

CASE(equal_stamps_give_the_values_of_the_first_round)
{
    struct bench *bench = *state;
    struct bench_send first[PARTITIONS], second[PARTITIONS];
    first_round(bench, first);
    expect_round(bench, WIRE_MGET_STAMP_ONLY, second);
    answer(bench, &first[0], 11, "one"); /* late copies confirm nothing */
    answer(bench, &first[1], 22, "two");
    answer(bench, &second[1], 22, NULL);
    answer(bench, &second[1], 22, NULL);
    bench_assert_open(bench, 1);
    answer(bench, &second[0], 11, NULL);
    bench_assert_completed(bench, 1, CLIENT_ANSWERED);
    const struct bench_completion *completion = bench_completion(bench, 1);
    assert_int_equal(completion->rows, PARTITIONS);
    assert_string_equal(completion->first_value, "two");
    assert_int_equal(completion->number, 0);
    assert_int_equal(completion->partitions, PARTITIONS);
}

/* Returns how many of 320 such MGETs name all their keys in a plain form, as the planner needs. */
static uint32_t count_samples(struct bench *bench, const struct wire_command *command, bool shared)
{
    static uintptr_t tag;
    uint32_t count = 0;
    for (int i = 0; i < 320; i++) {
        const struct client_submit wanted = {.command = command, .shared = shared};
        assert_int_equal(bench_submit_as(bench, ++tag, wanted, SECOND), STATUS_OK);
        const struct bench_send send = bench_next_request(bench, 0);
        count += send.key_count == command->key_count && send.form == WIRE_FORM_PLAIN;
        bench_skip(bench);
    }
    return count;
}

CASE(the_planner_gets_few_mgets_and_none_of_unrelated_callers)
{
    struct bench *bench = *state;
    char names[2][32];
    const char *const together[] = {bench_keep_key(names[0], 1, PARTITIONS, 0),
                                    bench_keep_key(names[1], 1, PARTITIONS, 1), NULL};
    begin(bench);
    bench->rebalances = true;
    bench_welcome_grown(bench, PARTITIONS);
    assert_in_range(count_samples(bench, mget(), false), 8, 40);
    assert_int_equal(count_samples(bench, mget(), true), 0);
    assert_int_equal(count_samples(bench, bench_command(WIRE_OP_MGET, together, ""), true), 0);
}

CASE(another_stamp_has_the_read_ordered)
{
    struct bench *bench = *state;
    struct bench_send sends[PARTITIONS];
    first_round(bench, sends);
    expect_round(bench, WIRE_MGET_STAMP_ONLY, sends);
    answer(bench, &sends[1], 23, NULL);
    expect_ordered(bench);
}

CASE(a_partition_that_gives_no_stamp_has_the_read_ordered)
{
    struct bench *bench = *state;
    struct bench_send sends[PARTITIONS];
    begin(bench);
    submit(bench, mget());
    expect_round(bench, WIRE_MGET_ENDS, sends);
    bench_answer(bench, &sends[0], WIRE_VERDICT_DEFERRED);
    expect_ordered(bench);
}

CASE(only_the_silent_partition_is_asked_again)
{
    struct bench *bench = *state;
    struct bench_send sends[PARTITIONS];
    begin(bench);
    submit(bench, mget());
    expect_round(bench, WIRE_MGET_ENDS, sends);
    answer(bench, &sends[0], 11, "one");
    assert_int_equal(bench_next_request(bench, SECOND).group.value, 2);
    assert_int_equal(bench_next_request(bench, SECOND).group.value, 2);
    bench_advance(bench, SECOND);
    bench_assert_completed(bench, 1, CLIENT_UNAVAILABLE);
}

CASE(a_read_that_must_not_wait_for_locks_is_ordered)
{
    struct bench *bench = *state;
    begin(bench);
    struct wire_command *command = mget();
    command->no_wait = true;
    submit(bench, command);
    expect_ordered(bench);
}

static void answer_dated(struct bench *bench, const struct bench_send *send, uint64_t changed,
                         uint64_t finished)
{
    static struct wire_answer given;
    wire_answer_begin(&given, WIRE_VERDICT_OK);
    given.rows[given.row_count++] = (struct wire_row){0};
    given.places[WIRE_DATE_CHANGED] =
        (struct wire_place){.verdict = WIRE_VERDICT_OK, .version.clock = {changed}};
    given.places[WIRE_DATE_FINISHED] =
        (struct wire_place){.verdict = WIRE_VERDICT_OK, .version.clock = {finished}};
    given.place_count = WIRE_DATES;
    bench_answer_with(bench, send, &given);
}

static void begin_dated(struct bench *bench, uint64_t token, struct bench_send ret[PARTITIONS])
{
    assert_int_equal(bench_submit_command(bench, token, mget(), SECOND, false), STATUS_OK);
    expect_round(bench, WIRE_MGET_ENDS, ret);
}

/* [RD10] Partition 1 says that it has finished up to 10, and partition 2 up to 20. */
CASE(only_what_had_finished_before_an_mget_began_saves_its_second_round)
{
    struct bench *bench = *state;
    struct bench_send early[2][PARTITIONS], sends[PARTITIONS];
    (void)bench_begin_session(bench, PARTITIONS);
    begin_dated(bench, 1, early[0]);
    begin_dated(bench, 2, early[1]);
    for (uint32_t i = 0; i < 2; i++) {
        answer_dated(bench, &early[i][0], 10, 10);
        answer_dated(bench, &early[i][1], 20, 20);
        expect_round(bench, WIRE_MGET_STAMP_ONLY, sends);
    }
    begin_dated(bench, 3, sends);
    answer_dated(bench, &sends[0], 10, 10);
    answer_dated(bench, &sends[1], 20, 20);
    bench_assert_completed(bench, 3, CLIENT_ANSWERED);
    begin_dated(bench, 4, sends);
    answer_dated(bench, &sends[0], 11, 11);
    answer_dated(bench, &sends[1], 20, 20);
    expect_round(bench, WIRE_MGET_STAMP_ONLY, sends);
}

static void answer_expiring(struct bench *bench, const struct bench_send *send, uint64_t end_ms)
{
    static struct wire_answer given;
    uint8_t stat[WIRE_ROW_STAT_BYTES] = {0};
    for (size_t i = 1; i <= sizeof end_ms; i++, end_ms >>= 8) {
        stat[WIRE_STAT_BYTES - i] = (uint8_t)end_ms;
    }
    wire_answer_begin(&given, WIRE_VERDICT_OK);
    given.rows[given.row_count++] = (struct wire_row){.present = true, .stat = stat};
    bench_answer_with(bench, send, &given);
}

/* [RD11] A reply has the time at which it is given. */
CASE(an_mget_is_ordered_once_any_partition_has_reached_an_expiry_time)
{
    struct bench *bench = *state;
    struct bench_send sends[PARTITIONS];
    (void)bench_begin_session(bench, PARTITIONS);
    const uint64_t end_ms = bench->now.us / 1000 + 2;
    for (uintptr_t tag = 2; tag > 0; tag--) {
        const struct client_submit submit = {.command = mget()};
        assert_int_equal(bench_submit_as(bench, tag, submit, SECOND), STATUS_OK);
        expect_round(bench, WIRE_MGET_ENDS, sends);
        answer_expiring(bench, &sends[0], end_ms);
        answer_expiring(bench, &sends[1], end_ms + 1000);
        expect_round(bench, WIRE_MGET_STAMP_ONLY, sends);
        answer(bench, &sends[0], 0, NULL);
        bench->now.us += tag == 1 ? 2000 : 0;
        answer(bench, &sends[1], 0, NULL);
    }
    bench_assert_completed(bench, 2, CLIENT_ANSWERED);
    assert_int_equal(bench_completion(bench, 2)->number, end_ms);
    expect_ordered(bench);
}

CASES_MAIN(open_bench, close_bench)
