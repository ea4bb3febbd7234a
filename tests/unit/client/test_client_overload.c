/* SPDX-License-Identifier: Apache-2.0 */
/* A client spares a group that is overloaded, and only such a group. */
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

static void an_overloaded_group_gets_little_more_than_it_answers(void **state)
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

static void a_prompt_refusal_slows_only_its_own_operation(void **state)
{
    refuse_after(*state, 20 * MS);
    assert_int_equal(offer(*state, 1, 100), 100);
}

static void a_read_is_not_sent_again_to_a_node_that_answers_slowly(void **state)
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

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_bench, close_bench)
    const struct CMUnitTest tests[] = {
        TEST(an_overloaded_group_gets_little_more_than_it_answers),
        TEST(a_prompt_refusal_slows_only_its_own_operation),
        TEST(a_read_is_not_sent_again_to_a_node_that_answers_slowly),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
