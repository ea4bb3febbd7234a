/* SPDX-License-Identifier: Apache-2.0 */
/* A busy node's omissions cause neither a retry nor a veto. [multicast.md, rules 49 and 50]
 *
 * Nodes 11, 12, 13 are group 1, and 21, 22, 23 group 2. Times are in message delays. */
#include "multicast/wire/level.h"
#include "tests/protocol/order_cluster.h"
#include "tests/support/cases.h"

#define RETRY 20

/* The message 'a' has introduced the leaders to each other. */
static struct cluster *busy_cluster(uint64_t patience)
{
    struct cluster *cluster =
        cluster_new(&(struct cluster_settings){.groups = 2,
                                               .retry_us = (uint64_t)RETRY * CLUSTER_UNIT_US,
                                               .offering = "12",
                                               .patience_us = patience * CLUSTER_UNIT_US,
                                               .company_us = CLUSTER_UNIT_US});
    for (uint32_t i = 1; i <= CLUSTER_MEMBERS; i++) {
        order_set_busy(cluster_order(cluster, 10 + i), true);
        order_set_busy(cluster_order(cluster, 20 + i), true);
    }
    cluster_submit(cluster, 'a', "12");
    cluster_run(cluster, 10);
    return cluster;
}

static void expect_both_delivered(struct cluster *cluster)
{
    for (uint32_t leader = 11; leader <= 21; leader += 10) {
        assert_string_equal(cluster_delivered(cluster, leader), "ab");
        assert_int_equal(cluster_entries(cluster, leader, WIRE_ENTRY_VETO, 'b'), 0);
    }
    cluster_free(&cluster);
}

CASE(an_offer_needs_neither_soft_nor_ack)
{
    struct cluster *cluster = busy_cluster(100);
    const uint64_t softs = cluster_sent(cluster, WIRE_MESSAGE_SOFT);
    cluster_submit(cluster, 'b', "12");
    cluster_run(cluster, 10);
    assert_int_equal(cluster_sent(cluster, WIRE_MESSAGE_SOFT), softs);
    assert_int_equal(cluster_sent(cluster, WIRE_MESSAGE_ACK), 0);
    expect_both_delivered(cluster);
}

CASE(a_fix_that_overtakes_the_request_is_asked_for_again)
{
    struct cluster *cluster = busy_cluster(100);
    cluster_submit_to(cluster, 'b', "12", "1");
    cluster_run(cluster, 5);
    cluster_submit_to(cluster, 'b', "12", "2");
    cluster_run(cluster, 10);
    expect_both_delivered(cluster);
}

CASE(a_group_that_the_client_did_not_reach_costs_one_retry_at_most)
{
    for (uint64_t patience = 10; patience <= 100; patience += 10) {
        struct cluster *cluster = busy_cluster(patience);
        cluster_submit_to(cluster, 'b', "12", "1");
        cluster_run_timers(cluster, RETRY + 10);
        expect_both_delivered(cluster);
    }
}

CASE(one_forget_serves_all_messages_of_an_iteration)
{
    struct cluster *cluster = cluster_new(&(struct cluster_settings){.groups = 2});
    for (const char *name = "abc"; *name != '\0'; name++) {
        cluster_submit(cluster, *name, "12");
    }
    cluster_run(cluster, 10);
    assert_int_equal(cluster_sent(cluster, WIRE_MESSAGE_FORGET), 4);
    assert_int_equal(order_records(cluster_order(cluster, 12)), 0);
    cluster_free(&cluster);
}

CASE(a_proposal_keeps_its_acks_only_between_distant_nodes)
{
    for (uint64_t distance = 0; distance <= 1; distance++) {
        struct cluster *cluster =
            cluster_new(&(struct cluster_settings){.groups = 2, .company_us = CLUSTER_UNIT_US});
        for (uint32_t i = 0; i < 2 * CLUSTER_MEMBERS; i++) {
            struct order *order = cluster_order(cluster, 11 + i % 2 * 10 + i / 2);
            order_set_busy(order, true);
            order_set_round_trip(order, distance * CLUSTER_UNIT_US);
        }
        cluster_submit(cluster, 'a', "12");
        cluster_submit(cluster, 'b', "12");
        cluster_run(cluster, 10);
        assert_int_equal(cluster_sent(cluster, WIRE_MESSAGE_ACK) > 0, distance > 0);
        expect_both_delivered(cluster);
    }
}

CASES_MAIN(NULL, NULL)
