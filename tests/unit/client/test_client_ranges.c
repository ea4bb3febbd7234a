/* SPDX-License-Identifier: Apache-2.0 */
/* A range within a tag goes to its home, unless a split divides the tag. [snapshots.md, SN23] */
#include "tests/support/cases.h"
#include "tests/unit/client/client_fixture.h"

#define SECOND     UINT64_C(1000000)
#define PARTITIONS 3

/* Submit a TXN with one range, and return its first attempt. */
static struct bench_send submit(struct bench *bench, const char *from, const char *to)
{
    static struct wire_command command;
    static uintptr_t tag = 100;
    wire_command_begin(&command, WIRE_OP_TXN);
    command.ranges.count = 1;
    command.ranges.of[0] = (struct wire_range_step){
        .use = WIRE_RANGE_GUARD, .range = {kv_slice_of_text(from), kv_slice_of_text(to)}};
    bench_skip(bench);
    assert_int_equal(bench_submit_command(bench, tag++, &command, SECOND, false), STATUS_OK);
    return bench_next_request(bench, SECOND);
}

static uint32_t groups_of(struct bench_send send)
{
    return (uint32_t)kv_group_set_count(send.destinations);
}

static struct bench_send reject(struct bench *bench, struct bench_send send)
{
    bench_answer(bench, &send, WIRE_VERDICT_STALE);
    bench_welcome_grown(bench, PARTITIONS);
    return bench_next_request(bench, SECOND);
}

static struct bench *begin(void)
{
    struct bench *bench = bench_new(1, CLIENT_OUTSTANDING_MAX);
    bench->has_tags = true;
    (void)bench_begin_session(bench, PARTITIONS);
    bench_welcome_grown(bench, PARTITIONS);
    return bench;
}

CASE(a_tag_that_is_missed_once_is_tried_again_only_with_a_new_map)
{
    struct bench *bench = begin();
    const struct bench_send first = submit(bench, "{a}1", "{a}2");
    bench_answer(bench, &first, WIRE_VERDICT_STALE);
    bench_advance(bench, SECOND / 2);
    while (bench->send_next < bench->send_count) {
        assert_int_equal(bench_expect_send(bench).kind, WIRE_MESSAGE_HELLO);
    }
    bench_welcome_grown(bench, PARTITIONS);
    assert_int_equal(groups_of(bench_next_request(bench, SECOND)), 1);
    bench_destroy(&bench);
}

CASE(only_a_tag_that_is_missed_twice_goes_to_all_partitions_and_only_for_a_while)
{
    struct bench *bench = begin();
    const struct bench_send second = reject(bench, submit(bench, "{a}1", "{a}2"));
    assert_int_equal(groups_of(second), 1);
    assert_int_equal(groups_of(submit(bench, "{a}3", "{a}4")), 1);

    assert_int_equal(groups_of(reject(bench, second)), PARTITIONS);
    assert_int_equal(groups_of(submit(bench, "{a}3", "{a}4")), PARTITIONS);
    assert_int_equal(groups_of(submit(bench, "{b}3", "{b}4")), 1);

    bench_advance(bench, 2 * SECOND);
    assert_int_equal(groups_of(submit(bench, "{a}3", "{a}4")), 1);
    bench_destroy(&bench);
}

CASES_MAIN(NULL, NULL)
