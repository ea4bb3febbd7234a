/* SPDX-License-Identifier: Apache-2.0 */
/* Offers, vetoes and passing (docs/internals/protocol/isolation.md), each rule as a short script.
 *
 * Nodes 11, 12, 13 are group 1, and so on; 11, 21, 31 lead. Times are in message delays. */
/* Tests O9 and O10 of order.h. */
#include "multicast/wire/level.h"
#include "tests/protocol/order_cluster.h"
#include "tests/support/cases.h"

#define PATIENCE 30

static struct cluster *cluster_of(uint32_t groups, const char *offering)
{
    return cluster_new(&(struct cluster_settings){.groups = groups,
                                                  .retry_us = 20 * CLUSTER_UNIT_US,
                                                  .offering = offering,
                                                  .patience_us = PATIENCE * CLUSTER_UNIT_US});
}

/* Nothing from or to group 2 arrives until cluster_release. */
static void hold_group_2(struct cluster *cluster)
{
    cluster_rule(cluster, CLUSTER_HOLD, 0, 2, 0);
    cluster_rule(cluster, CLUSTER_HOLD, 0, 0, 2);
}

static void expect_group_1(struct cluster *cluster, const char *delivered)
{
    for (uint32_t node = 11; node <= 13; node++) {
        assert_string_equal(cluster_delivered(cluster, node), delivered);
    }
}

static bool can_read(struct cluster *cluster, uint32_t node)
{
    const struct order *order = cluster_order(cluster, node);
    return order_has_delivered(order, raft_commit(order_raft(order)));
}

static void submit_passing(struct cluster *cluster, char name, const char *destinations,
                           const char *keys)
{
    cluster_describe(cluster, name, ORDER_PASSES, keys);
    cluster_submit(cluster, name, destinations);
}

/* ---- Offers ---- */

CASE(an_offer_costs_one_more_entry_and_commit)
{
    struct cluster *cluster = cluster_of(2, "12");
    cluster_show(cluster, CLUSTER_SHOW_DELIVERIES | CLUSTER_SHOW_LOG);
    cluster_submit(cluster, 'a', "12");
    cluster_run(cluster, 10);
    cluster_expect(cluster, "1     11  appends OFFER a 11000\n"
                            "1     21  appends OFFER a 11000\n"
                            "3     11  commits OFFER a\n"
                            "3     11  appends PLACE a 11000\n"
                            "3     11  appends RESOLVE a 11000\n"
                            "3     21  commits OFFER a\n"
                            "3     21  appends PLACE a 11000\n"
                            "3     21  appends RESOLVE a 11000\n"
                            "5     11  commits PLACE a\n"
                            "5     11  commits RESOLVE a\n"
                            "5     11  delivers a 11000@2\n"
                            "5     21  commits PLACE a\n"
                            "5     21  commits RESOLVE a\n"
                            "5     21  delivers a 11000@2\n"
                            "6     12  delivers a 11000@2\n"
                            "6     13  delivers a 11000@2\n"
                            "6     22  delivers a 11000@2\n"
                            "6     23  delivers a 11000@2\n");
    assert_int_equal(order_records(cluster_order(cluster, 11)), 0);
    cluster_free(&cluster);
}

CASE(one_group_may_offer_what_another_proposes)
{
    struct cluster *cluster = cluster_of(2, "1");
    cluster_submit(cluster, 'a', "12");
    cluster_run(cluster, 10);
    assert_int_equal(cluster_entries(cluster, 11, WIRE_ENTRY_OFFER, 'a'), 1);
    assert_int_equal(cluster_entries(cluster, 21, WIRE_ENTRY_PROPOSE, 'a'), 1);
    assert_float_equal(cluster_latency(cluster, 11, 1), 5, 0);
    assert_float_equal(cluster_latency(cluster, 21, 1), 3, 0);
    cluster_free(&cluster);
}

CASE(a_change_of_level_is_never_offered)
{
    struct cluster *cluster = cluster_of(2, "12");
    struct order *leader = cluster_order(cluster, 11);
    const struct order_event event = {
        .kind = ORDER_EVENT_SUBMIT,
        .raft.now = cluster_now(cluster),
        .physical = {CLUSTER_CLOCK_FIRST},
        .submit = {
            .id = {.session = {{{7}, {0}}}, .sequence = UINT64_MAX, .attempt = KV_ATTEMPT_OWN},
            .destinations = {6},
            .by_application = true}};
    struct order_effects effects = {0};
    assert_true(wire_is_level_id(event.submit.id));
    assert_int_equal(order_step(leader, &event, &effects), STATUS_OK);
    const struct raft *raft = order_raft(leader);
    assert_int_equal(raft_entry(raft, raft_last(raft))->kind, WIRE_ENTRY_PROPOSE);
    order_effects_close(&effects);
    cluster_free(&cluster);
}

CASE(a_read_does_not_wait_for_an_offer)
{
    struct cluster *cluster = cluster_of(2, "12");
    hold_group_2(cluster);
    cluster_submit(cluster, 'a', "12");
    cluster_run(cluster, 10);
    expect_group_1(cluster, "");
    assert_true(can_read(cluster, 11));
    assert_true(can_read(cluster, 12));
    cluster_free(&cluster);
}

/* The leader has delivered a, and a client may have its answer. A follower has not. */
CASE(a_read_waits_for_a_proposal_that_the_log_has_not_resolved)
{
    struct cluster *cluster = cluster_of(2, "2");
    cluster_rule(cluster, CLUSTER_HOLD, 0, 2, 1);
    cluster_submit(cluster, 'a', "12");
    cluster_run(cluster, 10);
    assert_false(can_read(cluster, 11));
    assert_false(can_read(cluster, 12));
    cluster_release(cluster);
    cluster_run(cluster, 10);
    expect_group_1(cluster, "a");
    assert_true(can_read(cluster, 12));
    cluster_free(&cluster);
}

/* ---- Vetoes ---- */

CASE(an_offer_to_a_silent_group_is_vetoed_and_resolved_after_its_return)
{
    struct cluster *cluster = cluster_of(2, "12");
    cluster_show(cluster, CLUSTER_SHOW_DELIVERIES | CLUSTER_SHOW_LOG);
    hold_group_2(cluster);
    cluster_submit(cluster, 'a', "12");
    cluster_submit(cluster, 'b', "1");
    cluster_run_timers(cluster, PATIENCE + 10);
    cluster_expect(cluster, "1     11  appends OFFER a 11000\n"
                            "1     11  appends CMD b 11001\n"
                            "3     11  commits OFFER a\n"
                            "3     11  commits CMD b\n"
                            "33    11  appends VETO a 11000\n"
                            "35    11  commits VETO a\n"
                            "35    11  delivers a 11000@1 vetoed\n"
                            "35    11  delivers b 11001@1\n"
                            "36    12  delivers a 11000@1 vetoed\n"
                            "36    12  delivers b 11001@1\n"
                            "36    13  delivers a 11000@1 vetoed\n"
                            "36    13  delivers b 11001@1\n");
    assert_int_equal(order_silence(cluster_order(cluster, 11)).vetoed, 1);
    cluster_show(cluster, CLUSTER_SHOW_DELIVERIES);
    cluster_release(cluster);
    cluster_run_timers(cluster, 100);
    cluster_expect(cluster, "43    21  delivers a 51000@2\n"
                            "44    22  delivers a 51000@2\n"
                            "44    23  delivers a 51000@2\n"
                            "45    11  resolves a 51000@2\n"
                            "46    12  resolves a 51000@2\n"
                            "46    13  resolves a 51000@2\n");
    assert_int_equal(order_records(cluster_order(cluster, 11)), 0);
    cluster_free(&cluster);
}

CASE(a_proposal_is_never_vetoed)
{
    struct cluster *cluster = cluster_of(2, "2");
    hold_group_2(cluster);
    cluster_submit(cluster, 'a', "12");
    cluster_run_timers(cluster, 20 * PATIENCE);
    assert_int_equal(cluster_entries(cluster, 11, WIRE_ENTRY_VETO, 'a'), 0);
    expect_group_1(cluster, "");
    assert_int_equal(order_silence(cluster_order(cluster, 11)).proposals, 1);
    cluster_free(&cluster);
}

CASE(a_silent_group_gets_no_new_message_until_it_sends_a_fact)
{
    struct cluster *cluster = cluster_of(3, "123");
    const struct order *leader = cluster_order(cluster, 11);
    hold_group_2(cluster);
    cluster_submit(cluster, 'a', "12");
    cluster_run_timers(cluster, PATIENCE + 10);
    assert_int_equal(order_silent_groups(leader).bits, kv_group_set_of((kv_group_id){2}).bits);
    cluster_submit_to(cluster, 'b', "12", "1");
    cluster_submit(cluster, 'c', "13");
    cluster_run(cluster, 10);
    assert_int_equal(cluster_entries(cluster, 11, WIRE_ENTRY_OFFER, 'b'), 0);
    expect_group_1(cluster, "ac");

    cluster_release(cluster);
    cluster_run_timers(cluster, 100);
    assert_int_equal(order_silent_groups(leader).bits, 0);
    cluster_submit(cluster, 'b', "12");
    cluster_run(cluster, 10);
    expect_group_1(cluster, "acb");
    cluster_free(&cluster);
}

/* The slow group's facts are late by more than the patience, but they keep coming. */
CASE(a_slow_group_is_not_vetoed)
{
    struct cluster *cluster = cluster_of(2, "12");
    for (int i = 0; i < 3; i++) {
        const char name = (char)('a' + i);
        cluster_rule(cluster, CLUSTER_HOLD, 0, 2, 1);
        cluster_submit(cluster, name, "12");
        cluster_run_timers(cluster, PATIENCE * (name == 'a' ? 0.9 : 2.0));
        cluster_release(cluster);
        cluster_run_timers(cluster, 10);
        assert_int_equal(cluster_entries(cluster, 11, WIRE_ENTRY_VETO, name), 0);
    }
    expect_group_1(cluster, "abc");
    cluster_free(&cluster);
}

CASE(a_group_that_was_slow_and_is_unreached_gets_the_least_patience)
{
    struct cluster *cluster = cluster_of(2, "12");
    cluster_rule(cluster, CLUSTER_HOLD, 0, 2, 1);
    cluster_submit(cluster, 'a', "12");
    cluster_run_timers(cluster, 10 * PATIENCE); /* an election there */
    cluster_release(cluster);
    cluster_run_timers(cluster, 10);
    hold_group_2(cluster);
    cluster_submit(cluster, 'b', "12");
    cluster_run_timers(cluster, 15 * PATIENCE);
    assert_int_equal(cluster_entries(cluster, 11, WIRE_ENTRY_VETO, 'b'), 0);
    order_set_unreached(cluster_order(cluster, 11), kv_group_set_of((kv_group_id){2}));
    cluster_run_timers(cluster, 10);
    assert_int_equal(cluster_entries(cluster, 11, WIRE_ENTRY_VETO, 'b'), 1);
    cluster_free(&cluster);
}

CASE(a_new_leader_vetoes_the_offer_of_its_predecessor)
{
    struct cluster *cluster = cluster_of(2, "12");
    hold_group_2(cluster);
    cluster_submit(cluster, 'a', "12");
    cluster_submit(cluster, 'b', "1");
    cluster_run(cluster, 10);
    cluster_crash(cluster, 11);
    cluster_elect(cluster, 12);
    cluster_run_timers(cluster, PATIENCE + 10);
    assert_int_equal(cluster_entries(cluster, 12, WIRE_ENTRY_VETO, 'a'), 1);
    assert_string_equal(cluster_delivered(cluster, 13), "ab");
    cluster_free(&cluster);
}

/* The snapshot holds a vetoed message, an open offer, and a message that has passed it. */
CASE(a_snapshot_keeps_vetoes_and_what_has_passed)
{
    struct cluster *cluster = cluster_of(3, "123");
    hold_group_2(cluster);
    cluster_submit(cluster, 'a', "12");
    cluster_run_timers(cluster, PATIENCE + 10);
    cluster_rule(cluster, CLUSTER_HOLD, 0, 3, 1);
    submit_passing(cluster, 'b', "13", "x");
    submit_passing(cluster, 'c', "1", "y");
    submit_passing(cluster, 'd', "1", "x");
    cluster_run(cluster, 10);
    cluster_snapshot(cluster, 12);
    cluster_crash(cluster, 12);
    cluster_restart(cluster, 12);
    submit_passing(cluster, 'e', "1", "y");
    cluster_run(cluster, 10);
    expect_group_1(cluster, "ace");

    cluster_forget_trace(cluster);
    cluster_release(cluster);
    cluster_run_timers(cluster, 100);
    expect_group_1(cluster, "acebd");
    assert_true(cluster_trace_has(cluster, "12  resolves a"));
    cluster_free(&cluster);
}

/* ---- Passing ---- */

CASE(a_message_passes_an_offer_unless_keys_connect_them)
{
    struct cluster *cluster = cluster_of(2, "12");
    hold_group_2(cluster);
    const kv_timestamp cursor = order_cursor(cluster_order(cluster, 11));
    submit_passing(cluster, 'a', "12", "x");
    submit_passing(cluster, 'b', "1", "xy");
    submit_passing(cluster, 'c', "1", "y"); /* after b, which waits for a */
    submit_passing(cluster, 'd', "1", "z");
    cluster_describe(cluster, 'e', ORDER_STAYS, "v");
    cluster_submit(cluster, 'e', "1");
    submit_passing(cluster, 'f', "1", "ww");
    cluster_run(cluster, 10);
    expect_group_1(cluster, "df");
    const kv_timestamp now = order_cursor(cluster_order(cluster, 11));
    assert_true(kv_timestamp_compare(now, cursor) >= 0);
    assert_true(kv_timestamp_compare(now, (kv_timestamp){{CLUSTER_CLOCK_FIRST + 1000}, {1}}) < 0);

    cluster_release(cluster);
    cluster_run(cluster, 10);
    expect_group_1(cluster, "dfbcea"); /* group 2 gave a the largest timestamp */
    cluster_free(&cluster);
}

CASE(nothing_passes_a_blocking_message)
{
    struct cluster *cluster = cluster_of(2, "12");
    hold_group_2(cluster);
    submit_passing(cluster, 'a', "12", "x");
    submit_passing(cluster, 'b', "1", "y");
    cluster_describe(cluster, 'c', ORDER_BLOCKS, "");
    cluster_submit(cluster, 'c', "1");
    submit_passing(cluster, 'd', "1", "z");
    cluster_run(cluster, 10);
    expect_group_1(cluster, "b");
    cluster_free(&cluster);
}

/* Replicas may know different things about a PROPOSE, so they could not agree on what passes. */
CASE(nothing_passes_while_a_proposal_is_unresolved)
{
    struct cluster *cluster = cluster_of(3, "123");
    hold_group_2(cluster);
    submit_passing(cluster, 'a', "12", "x");
    cluster_run(cluster, 5);
    order_set_offers(cluster_order(cluster, 11), false);
    cluster_rule(cluster, CLUSTER_HOLD, 0, 3, 1);
    submit_passing(cluster, 'b', "13", "y");
    submit_passing(cluster, 'c', "1", "z");
    cluster_run(cluster, 10);
    expect_group_1(cluster, "");
    cluster_free(&cluster);
}

CASES_MAIN(NULL, NULL)
