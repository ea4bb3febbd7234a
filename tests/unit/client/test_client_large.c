/* SPDX-License-Identifier: Apache-2.0 */
/* A large command costs the cluster few copies: it goes in parts, waits for room, and is resent
 * late. */
#include "tests/support/cases.h"
#include "tests/unit/client/client_fixture.h"

#include <stdio.h>
#include <string.h>

#include "client/core/client_parts.h"
#include "partition/command/footprint.h"

#define MS         UINT64_C(1000)
#define SECOND     (1000 * MS)
#define PARTITIONS 32
#define KEYS       4096
#define NAME_BYTES 100

static char names[KEYS][NAME_BYTES + 1];

static int open_bench(void **state)
{
    struct bench *bench = bench_new(42, CLIENT_OUTSTANDING_MAX);
    (void)bench_begin_session(bench, PARTITIONS);
    bench_skip(bench);
    for (unsigned i = 0; i < KEYS; i++) {
        (void)snprintf(names[i], sizeof names[i], "%0*u", NAME_BYTES, i);
    }
    *state = bench;
    return 0;
}

static int close_bench(void **state)
{
    bench_destroy((struct bench **)state);
    return 0;
}

static struct wire_command *command_of(enum wire_op op, uint32_t count)
{
    static const char *keys[KEYS + 1];
    for (uint32_t i = 0; i < count; i++) {
        keys[i] = names[i];
    }
    keys[count] = NULL;
    return bench_command(op, keys, "v");
}

static void submit(struct bench *bench, uintptr_t tag, const struct wire_command *command)
{
    assert_int_equal(bench_submit_command(bench, tag, command, 30 * SECOND, false), STATUS_OK);
}

static uint16_t home_of(uint32_t key)
{
    return wire_home_of(kv_slice_of_text(names[key]), PARTITIONS).value;
}

/* Only the odd partitions have their keys. */
static enum wire_verdict verdict_at(uint16_t group)
{
    return group % 2 == 1 ? WIRE_VERDICT_OK : WIRE_VERDICT_NOT_FOUND;
}

/* The hints about foreign keys are wrong. */
static void answer(struct bench *bench, const struct bench_send *send)
{
    static enum wire_verdict verdicts[KEYS];
    static uint16_t groups[KEYS];
    for (uint32_t i = 0; i < send->key_count; i++) {
        const bool is_foreign = send->key_count == KEYS && home_of(i) != send->group.value;
        verdicts[i] = is_foreign ? WIRE_VERDICT_STALE : verdict_at(send->group.value);
        groups[i] = is_foreign ? 1 : 0;
    }
    bench_answer_places(bench, send, send->key_count, verdicts, groups, 0);
}

/* Return how many keys were sent until the operation with tag 1 was complete. */
static uint32_t answer_parts(struct bench *bench)
{
    uint32_t keys = 0;
    while (bench_completion(bench, 1) == NULL) {
        const struct bench_send send = bench_next_request(bench, 0);
        assert_int_equal(kv_group_set_count(send.destinations), 1);
        assert_false(send.exec);
        keys += send.key_count;
        answer(bench, &send);
    }
    const struct bench_completion *completion = bench_completion(bench, 1);
    assert_int_equal(completion->result, CLIENT_ANSWERED);
    assert_int_equal(completion->place_count, KEYS);
    for (uint32_t i = 0; i < BENCH_KEYS_MAX; i++) {
        assert_int_equal(completion->verdicts[i], verdict_at(home_of(i)));
    }
    return keys;
}

/* Return how many sendings have gone to partition 1 since the last call. */
static uint32_t count_sent(struct bench *bench, struct bench_send *ret_last)
{
    uint32_t count = 0;
    while (bench->send_next < bench->send_count) {
        const struct bench_send send = bench_expect_send(bench);
        if (send.kind == WIRE_MESSAGE_REQUEST && send.group.value == 1) {
            *ret_last = send;
            count++;
        }
    }
    return count;
}

CASE(each_key_of_a_large_delete_is_sent_once)
{
    submit(*state, 1, command_of(WIRE_OP_DELETE, KEYS));
    assert_int_equal(answer_parts(*state), KEYS);
}

CASE(a_user_sends_each_key_twice_and_all_of_them_first)
{
    struct bench *bench = *state;
    client_parts_expect_rights(bench->client);
    submit(bench, 1, command_of(WIRE_OP_DELETE, KEYS));
    assert_int_equal(bench->sends[bench->send_next].key_count, KEYS);
    assert_in_range(answer_parts(bench), KEYS, 2 * KEYS);
}

CASE(a_forbidden_key_refuses_a_large_delete_as_a_whole)
{
    struct bench *bench = *state;
    client_parts_expect_rights(bench->client);
    submit(bench, 1, command_of(WIRE_OP_DELETE, KEYS));
    const struct bench_send probe = bench_expect_send(bench);
    assert_int_equal(probe.key_count, KEYS);
    bench_refuse(bench, &probe, WIRE_OUTCOME_FORBIDDEN, 0);
    bench_assert_completed(bench, 1, CLIENT_REFUSED);
    bench_expect_nothing(bench);
}

static void assert_whole(struct bench *bench, uintptr_t tag, const struct wire_command *command)
{
    bench_skip(bench);
    submit(bench, tag, command);
    const struct bench_send send = bench_expect_send(bench);
    assert_int_equal(send.key_count, command->key_count);
    assert_true(kv_group_set_count(send.destinations) > PARTITIONS / 2);
}

CASE(a_small_delete_and_one_about_a_lock_stay_whole)
{
    assert_whole(*state, 1, command_of(WIRE_OP_DELETE, 2 * PARTITIONS));
    struct wire_command *command = command_of(WIRE_OP_DELETE, KEYS / 2);
    command->no_wait = true;
    assert_whole(*state, 2, command);
    command->no_wait = false;
    command->token.clock.value = 7;
    assert_whole(*state, 3, command);
}

CASE(a_delete_that_ends_between_its_parts_is_in_doubt)
{
    struct bench *bench = *state;
    submit(bench, 1, command_of(WIRE_OP_DELETE, KEYS));
    const struct bench_send first = bench_expect_send(bench);
    answer(bench, &first);
    const struct bench_send second = bench_expect_send(bench);
    bench_refuse(bench, &second, WIRE_OUTCOME_FORBIDDEN, 0);
    bench_assert_completed(bench, 1, CLIENT_IN_DOUBT);
}

CASE(a_distant_client_takes_several_partitions_at_once)
{
    struct bench *bench = *state;
    bench->longest_us = 500 * MS;
    bench_welcome(bench, PARTITIONS, KV_SESSION_OUTSTANDING_MAX);
    submit(bench, 1, command_of(WIRE_OP_DELETE, KEYS));
    assert_int_equal(kv_group_set_count(bench_next_request(bench, 0).destinations), 3);
}

CASE(few_wide_commands_are_in_flight_and_they_hold_back_no_small_one)
{
    struct bench *bench = *state;
    struct bench_send last = {0};
    for (uintptr_t tag = 1; tag <= 6; tag++) {
        submit(bench, tag, command_of(WIRE_OP_MPUT, KEYS));
    }
    assert_int_equal(count_sent(bench, &last), 2);
    assert_int_equal(bench_submit(bench, 7, WIRE_OP_PUT, "k", SECOND), STATUS_OK);
    const struct bench_send put = bench_expect_send(bench);
    bench_answer(bench, &put, WIRE_VERDICT_OK);

    bench_answer(bench, &last, WIRE_VERDICT_OK);
    bench_advance(bench, 10 * MS);
    assert_int_equal(count_sent(bench, &last), 1);
    bench_advance(bench, 2100 * MS); /* the two may be stuck */
    assert_int_equal(count_sent(bench, &last), 2);
}

CASE(a_wide_command_that_finds_no_room_is_not_executed)
{
    struct bench *bench = *state;
    submit(bench, 1, command_of(WIRE_OP_MPUT, KEYS));
    submit(bench, 2, command_of(WIRE_OP_MPUT, KEYS));
    assert_int_equal(bench_submit_command(bench, 3, command_of(WIRE_OP_MPUT, KEYS), SECOND, false),
                     STATUS_OK);
    bench_advance(bench, SECOND);
    bench_assert_completed(bench, 3, CLIENT_UNAVAILABLE);
    assert_non_null(strstr(bench_completion(bench, 3)->why, "large commands"));
}

CASE(a_wide_command_is_not_sent_when_its_answer_would_come_too_late)
{
    struct bench *bench = *state;
    struct bench_send last = {0};
    for (uintptr_t tag = 1; tag <= 3; tag++) {
        assert_int_equal(
            bench_submit_command(bench, tag, command_of(WIRE_OP_MPUT, KEYS), SECOND, false),
            STATUS_OK);
    }
    assert_int_equal(count_sent(bench, &last), 2);
    bench_advance(bench, 600 * MS);
    bench_answer(bench, &last, WIRE_VERDICT_OK);
    bench_advance(bench, SECOND);
    bench_assert_completed(bench, 3, CLIENT_UNAVAILABLE);
}

CASE(a_wide_command_is_resent_late_unless_its_leader_changes)
{
    struct bench *bench = *state;
    struct bench_send last = {0};
    submit(bench, 1, command_of(WIRE_OP_MPUT, KEYS));
    assert_int_equal(count_sent(bench, &last), 1);
    bench_advance(bench, 3 * SECOND);
    assert_int_equal(count_sent(bench, &last), 0);
    bench_advance(bench, SECOND / 2);
    assert_int_equal(count_sent(bench, &last), 1);
    bench_answer(bench, &last, WIRE_VERDICT_OK);

    submit(bench, 2, command_of(WIRE_OP_MPUT, KEYS));
    assert_int_equal(count_sent(bench, &last), 1);
    assert_int_equal(bench_submit(bench, 3, WIRE_OP_PUT, bench_key_on(1, PARTITIONS, 0), SECOND),
                     STATUS_OK);
    const struct bench_send put = bench_expect_send(bench);
    bench_refuse(bench, &put, WIRE_OUTCOME_NOT_LEADER, 3);
    const struct bench_send again = bench_expect_send(bench);
    bench_answer(bench, &again, WIRE_VERDICT_OK);
    bench_advance(bench, 300 * MS);
    assert_int_equal(count_sent(bench, &last), 1);
}

CASE(a_large_request_pauses_longer_after_a_refusal)
{
    struct bench *bench = *state;
    struct bench_send last = {0};
    submit(bench, 1, command_of(WIRE_OP_MPUT, KEYS));
    assert_int_equal(count_sent(bench, &last), 1);
    bench_refuse(bench, &last, WIRE_OUTCOME_BUSY, 0);
    bench_advance(bench, 20 * MS);
    assert_int_equal(count_sent(bench, &last), 0);
    bench_advance(bench, 30 * MS);
    assert_int_equal(count_sent(bench, &last), 1);
}

CASE(a_wide_command_that_all_groups_refuse_rests_and_goes_to_all_at_once)
{
    struct bench *bench = *state;
    submit(bench, 1, command_of(WIRE_OP_MPUT, KEYS));
    const uint64_t refused_us = bench->now.us;
    for (uint32_t i = 0; i < PARTITIONS; i++) {
        const struct bench_send send = bench_expect_send(bench);
        bench_refuse(bench, &send, WIRE_OUTCOME_BUSY, 0);
    }
    const uint64_t sent_us = bench_next_request(bench, 4 * SECOND).at_us;
    assert_true(sent_us > refused_us + SECOND);
    for (uint32_t i = 1; i < PARTITIONS; i++) {
        assert_int_equal(bench_next_request(bench, 0).at_us, sent_us);
    }
}

CASES_MAIN(open_bench, close_bench)
