/* SPDX-License-Identifier: Apache-2.0 */
/* A client spares a group that is overloaded, and only such a group. */
#include "tests/support/cases.h"
#include "tests/unit/client/client_fixture.h"

#include <string.h>

#define MS     UINT64_C(1000)
#define SECOND (1000 * MS)

static int open_bench(void **state)
{
    *state = bench_new(42, CLIENT_OUTSTANDING_MAX);
    (void)bench_begin_session(*state, 2);
    return 0;
}

static int close_bench(void **state)
{
    bench_destroy((struct bench **)state);
    return 0;
}

/* Returns how many of them were sent at once. */
static uint32_t offer(struct bench *bench, uint32_t partition, uint32_t count)
{
    static uintptr_t tag = 100;
    bench_skip(bench);
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(
            bench_submit(bench, tag++, WIRE_OP_PUT, bench_key_on(partition, 2, 0), SECOND),
            STATUS_OK);
    }
    return bench->send_count - bench->send_next;
}

/* A write with 300 ms is refused after so long. */
static void refuse_after(struct bench *bench, uint64_t us)
{
    assert_int_equal(bench_submit(bench, 1, WIRE_OP_PUT, bench_key_on(1, 2, 0), 300 * MS),
                     STATUS_OK);
    const struct bench_send send = bench_expect_send(bench);
    bench->now.us += us;
    bench_refuse(bench, &send, WIRE_OUTCOME_BUSY, 0);
}

CASE(an_overloaded_group_gets_little_more_than_it_answers)
{
    struct bench *bench = *state;
    struct bench_send earlier[20];
    assert_int_equal(offer(bench, 1, 20), 20);
    for (uint32_t i = 0; i < 20; i++) {
        earlier[i] = bench_expect_send(bench);
    }
    refuse_after(bench, 250 * MS);
    assert_int_equal(offer(bench, 1, 100), 1);
    assert_int_equal(offer(bench, 2, 100), 100);
    for (uint32_t i = 0; i < 20; i++) {
        bench_answer(bench, &earlier[i], WIRE_VERDICT_OK);
    }
    assert_int_equal(offer(bench, 1, 100), 30);
    bench_advance(bench, 50 * MS);
    bench_assert_completed(bench, 1, CLIENT_UNAVAILABLE);
    assert_non_null(strstr(bench_completion(bench, 1)->why, "overloaded"));
    bench->now.us += CLIENT_OVERLOAD_US;
    assert_int_equal(offer(bench, 1, 100), 100);
}

CASE(a_prompt_refusal_slows_only_its_own_operation)
{
    refuse_after(*state, 20 * MS);
    assert_int_equal(offer(*state, 1, 100), 100);
}

CASE(a_read_is_not_sent_again_to_a_node_that_answers_slowly)
{
    struct bench *bench = *state;
    uint32_t resent = 0;
    for (uintptr_t tag = 1; tag <= 40; tag++) { /* 300 ms each, and 900 for the last */
        bench_skip(bench);
        assert_int_equal(bench_submit(bench, tag, WIRE_OP_GET, bench_key_on(1, 2, 0), 5 * SECOND),
                         STATUS_OK);
        const struct bench_send send = bench_expect_send(bench);
        const uint64_t before = client_counters(bench->client).timeouts;
        for (uint32_t i = 0; i < (tag < 40 ? 3 : 9); i++) {
            bench_advance(bench, 100 * MS);
            bench_welcome_from(bench, send.to.value);
        }
        resent = (uint32_t)(client_counters(bench->client).timeouts - before);
        bench_answer(bench, &send, WIRE_VERDICT_NOT_FOUND);
    }
    assert_int_equal(resent, 0);
}

static uint32_t sent_by(struct bench *bench, uintptr_t tag, const struct wire_command *command,
                        uint64_t time_us)
{
    bench_skip(bench);
    assert_int_equal(bench_submit_command(bench, tag, command, time_us, false), STATUS_OK);
    return bench->send_count - bench->send_next;
}

static struct wire_command *lock_command(void)
{
    struct wire_command *lock = bench_command(WIRE_OP_LOCK, (const char *[]){"a", NULL}, "");
    lock->ttl_ms = 1000;
    return lock;
}

CASE(an_overloaded_oracle_gets_fewer_locks_and_every_unlock)
{
    struct bench *bench = *state;
    uint32_t locks = 0;
    assert_int_equal(sent_by(bench, 1, lock_command(), 300 * MS), 1);
    const struct bench_send send = bench_expect_send(bench);
    bench->now.us += 250 * MS;
    bench_refuse(bench, &send, WIRE_OUTCOME_BUSY, 0);
    for (uintptr_t tag = 2; tag < 20; tag++) {
        locks += sent_by(bench, tag, lock_command(), SECOND);
        struct wire_command *unlock = bench_command(WIRE_OP_UNLOCK, (const char *[]){NULL}, "");
        unlock->token.clock.value = tag;
        assert_int_equal(sent_by(bench, 100 + tag, unlock, SECOND), 1);
    }
    assert_int_equal(locks, 1);
}

/* The limit tells a scan from the others. */
static uint32_t scan(struct bench *bench, uint32_t limit, uint64_t time_us)
{
    struct wire_command *command =
        bench_command(WIRE_OP_SCAN, (const char *[]){"a", "z", NULL}, "");
    command->limit = limit;
    return sent_by(bench, limit, command, time_us);
}

static void overload_with_a_scan(struct bench *bench)
{
    assert_int_equal(scan(bench, 100, 300 * MS), 2);
    const struct bench_send send = bench_expect_send(bench);
    bench->now.us += 250 * MS;
    bench_refuse(bench, &send, WIRE_OUTCOME_BUSY, 0);
    bench_advance(bench, 2 * CLIENT_OVERLOAD_US);
    bench_assert_completed(bench, 100, CLIENT_UNAVAILABLE);
    bench_welcome(bench, 2, CLIENT_OUTSTANDING_MAX);
}

CASE(after_an_overload_two_scans_run_and_the_newest_go_first)
{
    struct bench *bench = *state;
    overload_with_a_scan(bench);
    for (uint32_t limit = 1; limit <= 3; limit++) {
        assert_int_equal(scan(bench, limit, limit == 1 ? 100 * MS : SECOND), 0);
    }
    bench_advance(bench, MS);
    for (uint32_t part = 0; part < 4; part++) {
        assert_int_equal(bench_next_request(bench, 0).limit, 3 - part / 2);
    }
    assert_int_equal(offer(bench, 1, 100), 100);
    bench_advance(bench, 100 * MS);
    assert_non_null(strstr(bench_completion(bench, 1)->why, "overloaded"));
}

CASE(scans_without_an_answer_keep_others_out_only_briefly)
{
    struct bench *bench = *state;
    overload_with_a_scan(bench);
    assert_int_equal(scan(bench, 1, 400 * MS) + scan(bench, 2, 400 * MS), 0);
    bench_advance(bench, MS);
    assert_int_equal(scan(bench, 3, 400 * MS), 0);
    assert_int_equal(bench_next_request(bench, 150 * MS).limit, 3);
}

CASE(the_limit_on_scans_ends_by_itself)
{
    struct bench *bench = *state;
    overload_with_a_scan(bench);
    bench->now.us += 10 * SECOND;
    for (uint32_t limit = 1; limit <= 10; limit++) {
        assert_int_equal(scan(bench, limit, SECOND), 2);
    }
}

/* [kv_sequence.h, KO8] An operation stops waiting after three quarters of its time. */
CASE(operations_with_fixed_deadlines_stop_waiting_for_their_turns_together_and_early)
{
    static struct wire_command command;
    struct bench *bench = *state;
    const uintptr_t patient = 100;
    wire_command_begin(&command, WIRE_OP_GET);
    command.keys[command.key_count++] = kv_slice_of_text("busy");
    for (uintptr_t tag = patient - 9; tag <= patient; tag++) {
        const struct client_submit submit = {
            .command = &command, .is_kept_back = true, .patience_us = tag == patient ? SECOND : 0};
        assert_int_equal(bench_submit_as(bench, tag, submit, SECOND), STATUS_OK);
    }
    bench_advance(bench, 740 * MS);
    bench_assert_open(bench, patient - 1);
    bench_advance(bench, 20 * MS);
    for (uintptr_t tag = patient - 9; tag < patient; tag++) {
        bench_assert_completed(bench, tag, CLIENT_UNAVAILABLE);
    }
    bench_assert_open(bench, patient);
}

CASES_MAIN(open_bench, close_bench)
