/* SPDX-License-Identifier: Apache-2.0 */
/* A client far from some nodes: its connections, its patience, and its choice of a replica. */
#include "tests/support/cases.h"
#include "tests/unit/client/client_fixture.h"

#include <string.h>

#define MS     UINT64_C(1000)
#define SECOND (1000 * MS)

static struct bench *begin(uint32_t longest_us)
{
    struct bench *bench = bench_new(42, CLIENT_OUTSTANDING_MAX);
    bench->longest_us = longest_us;
    bench_begin(bench, 1);
    return bench;
}

/* Returns how often it was sent. */
static uint32_t get_in(struct bench *bench, uintptr_t tag, uint64_t us)
{
    assert_int_equal(bench_submit(bench, tag, WIRE_OP_GET, "k", 5 * SECOND), STATUS_OK);
    const struct bench_send send = bench_next_request(bench, 0);
    bench_advance(bench, us);
    bench_answer(bench, &send, WIRE_VERDICT_NOT_FOUND);
    bench_skip(bench);
    return bench_completion(bench, tag)->attempts;
}

CASE(the_first_connection_is_kept)
{
    struct bench *bench = begin(0);
    const uint32_t connects = bench->connects;
    assert_int_equal(bench->takeovers, 1);
    assert_int_equal(get_in(bench, 1, MS), 1);
    assert_int_equal(bench->connects, connects);
    bench_destroy(&bench);
}

CASE(a_get_in_a_wide_cluster_is_sent_once)
{
    struct bench *bench = begin(150 * MS);
    assert_int_equal(get_in(bench, 1, 300 * MS), 1);
    bench_destroy(&bench);
}

CASE(answers_that_are_always_slow_stop_the_resends)
{
    struct bench *bench = begin(0);
    assert_int_equal(get_in(bench, 1, 300 * MS), 2);
    assert_int_equal(get_in(bench, 2, 300 * MS), 2); /* one slow answer proves nothing */
    assert_int_equal(get_in(bench, 3, 300 * MS), 1);
    assert_int_equal(get_in(bench, 4, MS), 1);
    assert_int_equal(get_in(bench, 5, 300 * MS), 2);
    bench_destroy(&bench);
}

/* Greetings are answered after these times, by node. Returns the node that was asked. */
static uint16_t read_stale(struct bench *bench, uintptr_t tag, const uint64_t *distances_us)
{
    bool greeted[BENCH_NODES + 1] = {false};
    struct wire_command *get = bench_command(WIRE_OP_GET, (const char *[]){"k", NULL}, NULL);
    assert_int_equal(bench_submit_command(bench, tag, get, SECOND, true), STATUS_OK);
    struct bench_send send = bench_expect_send(bench);
    for (; send.kind == WIRE_MESSAGE_HELLO; send = bench_expect_send(bench)) {
        greeted[send.to.value] = true;
    }
    bench_answer(bench, &send, WIRE_VERDICT_NOT_FOUND);
    for (uint64_t us = 0; us <= 150 * MS; us += 100) {
        for (uint16_t node = 1; node <= BENCH_NODES; node++) {
            if (greeted[node] && distances_us[node] == us) {
                bench_welcome_from(bench, node);
            }
        }
        bench_advance(bench, 100);
    }
    return send.to.value;
}

CASE(stale_reads_go_to_the_nearest_replicas_and_are_spread_over_those)
{
    static const uint64_t distances_us[] = {0, 70 * MS, 300, 500};
    uint32_t asked[BENCH_NODES + 1] = {0};
    struct bench *bench = bench_new(42, CLIENT_OUTSTANDING_MAX);
    bench_advance(bench, 0);
    bench_advance(bench, distances_us[1]);
    bench_skip(bench);
    bench_welcome(bench, 1, KV_SESSION_OUTSTANDING_MAX);
    /* The client knows no other node yet. */
    assert_int_equal(read_stale(bench, 100, distances_us), 1);
    for (uintptr_t tag = 1; tag <= 40; tag++) {
        asked[read_stale(bench, tag, distances_us)]++;
    }
    assert_int_equal(asked[1], 0);
    assert_true(asked[2] >= 10 && asked[3] >= 10);
    bench_destroy(&bench);
}

CASE(stale_reads_return_to_the_nearest_replica_after_its_restart)
{
    static const uint64_t distances_us[] = {0, 70 * MS, 300, 140 * MS};
    struct bench *bench = bench_new(42, CLIENT_OUTSTANDING_MAX);
    struct wire_command *get = NULL;
    bench_advance(bench, 0);
    bench_advance(bench, distances_us[1]);
    bench_skip(bench);
    bench_welcome(bench, 1, KV_SESSION_OUTSTANDING_MAX);
    for (uintptr_t tag = 1; tag <= 3; tag++) {
        (void)read_stale(bench, tag, distances_us);
    }
    get = bench_command(WIRE_OP_GET, (const char *[]){"k", NULL}, NULL);
    assert_int_equal(bench_submit_command(bench, 4, get, SECOND, true), STATUS_OK);
    assert_int_equal(bench_next_request(bench, 0).to.value, 2); /* and it does not answer */
    const struct bench_send again = bench_next_request(bench, SECOND);
    bench_answer(bench, &again, WIRE_VERDICT_NOT_FOUND);
    bench_advance(bench, CLIENT_REFRESH_US);
    bench_skip(bench); /* HELLOs meanwhile are lost, too */
    assert_int_equal(read_stale(bench, 5, distances_us), 1);
    assert_int_equal(read_stale(bench, 6, distances_us), 2);
    bench_destroy(&bench);
}

CASE(a_leader_that_only_this_client_cannot_reach_is_not_called_missing)
{
    struct bench *bench = begin(0);
    assert_int_equal(bench_submit(bench, 1, WIRE_OP_GET, "k", 3 * SECOND), STATUS_OK);
    while (bench_completion(bench, 1) == NULL) {
        while (bench->send_next < bench->send_count) {
            const struct bench_send send = bench_expect_send(bench);
            if (send.kind == WIRE_MESSAGE_REQUEST && send.to.value != 3) {
                bench_refuse(bench, &send, WIRE_OUTCOME_NOT_LEADER, 3);
            }
        }
        bench_advance(bench, MS);
    }
    assert_non_null(strstr(bench_completion(bench, 1)->why, "cannot be reached from here"));
    assert_int_equal(bench_completion(bench, 1)->unreachable, 3);
    bench_destroy(&bench);
}

CASE(a_stale_read_gets_past_two_recovering_replicas)
{
    static const uint64_t distances_us[] = {0, 0, 70 * MS, 140 * MS};
    for (uint16_t leader = 0; leader <= 3; leader += 3) {
        struct bench *bench = begin(0);
        for (uintptr_t tag = 1; tag <= 3; tag++) {
            (void)read_stale(bench, tag, distances_us);
        }
        struct wire_command *get = bench_command(WIRE_OP_GET, (const char *[]){"k", NULL}, NULL);
        assert_int_equal(bench_submit_command(bench, 4, get, SECOND, true), STATUS_OK);
        struct bench_send send = bench_next_request(bench, 0);
        for (int refusals = 0; refusals < 2 && send.to.value != 3; refusals++) {
            bench_refuse(bench, &send, WIRE_OUTCOME_NOT_LEADER, leader);
            send = bench_next_request(bench, SECOND);
        }
        assert_int_equal(send.to.value, 3);
        bench_destroy(&bench);
    }
}

CASES_MAIN(NULL, NULL)
