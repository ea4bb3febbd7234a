/* SPDX-License-Identifier: Apache-2.0 */
/* A request waits in the client until its link has room, and is not in doubt meanwhile (A27,
 * A28). */
#include "tests/support/cases.h"
#include "tests/unit/client/client_fixture.h"

#include <string.h>

#include "client/core/client_internal.h"
#include "client/core/client_links.h"

#define MS     UINT64_C(1000)
#define SECOND (1000 * MS)

static const kv_node_id LEADER = {1};

static int open_bench(void **state)
{
    struct bench *bench = *state = bench_new(42, CLIENT_OUTSTANDING_MAX);
    (void)bench_begin_session(bench, 1);
    bench_skip(bench);
    bench->client->watches_links = true;
    bench->slow[LEADER.value] = true;
    client_links_note(bench->client, LEADER, true);
    return 0;
}

static int close_bench(void **state)
{
    bench_destroy((struct bench **)state);
    return 0;
}

/* Two of these fill a link. */
static void put(struct bench *bench, uintptr_t tag, const char *key, uint64_t deadline_us)
{
    static char value[CLIENT_LINK_BYTES / 2 + 1];
    memset(value, 'x', sizeof value - 1);
    const struct wire_command *command =
        bench_command(WIRE_OP_PUT, (const char *[]){key, NULL}, value);
    assert_int_equal(bench_submit_command(bench, tag, command, deadline_us, false), STATUS_OK);
}

static void expect_key(struct bench *bench, const char *key)
{
    assert_string_equal(bench_next_request(bench, 0).keys[0], key);
}

CASE(held_requests_leave_in_their_order_as_the_link_has_room)
{
    struct bench *bench = *state;
    put(bench, 1, "a", 9 * SECOND);
    put(bench, 2, "b", 9 * SECOND);
    client_links_note(bench->client, LEADER, false);
    put(bench, 3, "c", 9 * SECOND);
    bench_expect_nothing(bench);
    bench_give_room(bench, LEADER);
    expect_key(bench, "a");
    expect_key(bench, "b");
    bench_expect_nothing(bench);
    bench_give_room(bench, LEADER);
    expect_key(bench, "c");
    assert_false(client_links_hold_any(bench->client));
}

CASE(a_held_write_ends_as_not_executed)
{
    struct bench *bench = *state;
    put(bench, 1, "a", 2 * SECOND);
    bench_advance(bench, 2 * SECOND);
    bench_assert_completed(bench, 1, CLIENT_UNAVAILABLE);
    assert_non_null(strstr(bench_completion(bench, 1)->why, "was not sent"));
    assert_false(client_links_hold_any(bench->client));
}

CASE(a_request_says_how_much_time_is_left_when_it_leaves)
{
    struct bench *bench = *state;
    put(bench, 1, "a", 3 * SECOND);
    bench_advance(bench, SECOND);
    bench_give_room(bench, LEADER);
    assert_in_range(bench_next_request(bench, 0).budget_ms, 2000, 2001);
}

CASE(a_late_request_gets_only_what_the_others_leave)
{
    struct bench *bench = *state;
    put(bench, 1, "late", 2 * SECOND);
    bench_advance(bench, 1900 * MS);
    put(bench, 2, "fresh", 2 * SECOND);
    bench_give_room(bench, LEADER);
    expect_key(bench, "fresh");
    bench_expect_nothing(bench);
    bench_give_room(bench, LEADER);
    expect_key(bench, "late");
}

CASE(a_link_on_which_nothing_moves_holds_no_request)
{
    struct bench *bench = *state;
    bench->slow[LEADER.value] = false;
    put(bench, 1, "a", 9 * SECOND);
    assert_int_not_equal(bench_next_request(bench, SECOND).to.value, LEADER.value);
}

CASE(a_held_request_goes_to_a_new_leader_that_has_refused_it_before)
{
    struct bench *bench = *state;
    const kv_node_id elected = {2};
    put(bench, 1, "a", 9 * SECOND);
    client_links_note(bench->client, (kv_node_id){3}, true);
    TAILQ_FIRST(&bench->client->held)->leg.avoid = elected;
    bench->client->groups[1].leader = elected;
    assert_int_equal(bench_next_request(bench, SECOND).to.value, elected.value);
}

CASE(an_unlock_is_not_held)
{
    struct bench *bench = *state;
    struct wire_command *unlock = bench_command(WIRE_OP_UNLOCK, (const char *[]){NULL}, NULL);
    unlock->token = (kv_timestamp){{7}, {0}};
    assert_int_equal(bench_submit_command(bench, 1, unlock, SECOND, false), STATUS_OK);
    assert_int_equal(bench_expect_send(bench).op, WIRE_OP_UNLOCK);
}

CASE(a_request_to_a_node_that_is_gone_goes_to_another_at_once)
{
    struct bench *bench = *state;
    bench->slow[LEADER.value] = false;
    client_links_note(bench->client, LEADER, false);
    put(bench, 1, "a", 9 * SECOND);
    const struct bench_send first = bench_next_request(bench, 0);
    client_links_note_gone(bench->client, LEADER, bench->now);
    const struct bench_send again = bench_next_request(bench, MS);
    assert_true(kv_message_id_equal(again.id, first.id));
    assert_int_not_equal(again.to.value, LEADER.value);
}

CASES_MAIN(open_bench, close_bench)
