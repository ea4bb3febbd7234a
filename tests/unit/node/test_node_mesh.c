/* SPDX-License-Identifier: Apache-2.0 */
/* Three nodes exchange PINGs over scripted links, and draw their conclusions. */
#include <string.h>

#include "multicast/node/membership/node_mesh.h"
#include "tests/support/cases.h"

#define NODES  3
#define SECOND UINT64_C(1000000)

/* Packets of one look on each link. */
#define PACKETS 20

static struct {
    struct node_mesh of[NODES + 1];
    bool stopped[NODES + 1];
    struct {
        bool cut;
        uint64_t delay_us, loss_percent;
        struct node_mesh_traffic traffic;
    } links[NODES + 1][NODES + 1];
    uint64_t now_us;
} net;

/* Each node has a clock of its own. */
static kv_instant clock_of(uint16_t node, uint64_t us)
{
    return (kv_instant){us + node * 1000 * SECOND};
}

static void start(uint16_t node)
{
    net.of[node] = (struct node_mesh){.self = {node}, .started = clock_of(node, net.now_us)};
    net.stopped[node] = false;
}

static void look(uint16_t node, uint64_t at_us)
{
    struct wire_node_set peers = {{0}};
    const kv_instant now = clock_of(node, at_us);
    for (kv_node_id peer = {1}; peer.value <= NODES; peer.value++) {
        if (peer.value != node) {
            struct node_mesh_traffic *traffic = &net.links[node][peer.value].traffic;
            traffic->packets += PACKETS;
            traffic->retransmissions += PACKETS * net.links[node][peer.value].loss_percent / 100;
            node_mesh_count(&net.of[node], peer, *traffic, now);
            wire_node_set_add(&peers, peer);
        }
    }
    node_mesh_begin_round(&net.of[node], &peers, now);
    for (uint16_t peer = 1; peer <= NODES; peer++) {
        if (peer != node && !net.links[node][peer].cut && !net.stopped[peer]) {
            const struct wire_ping ping = node_mesh_ping(&net.of[node], (kv_node_id){peer}, now);
            node_mesh_on_ping(&net.of[peer], (kv_node_id){node}, &ping,
                              clock_of(peer, at_us + net.links[node][peer].delay_us));
        }
    }
}

/* The nodes look in turn, further apart than any delay. */
static void run(uint64_t seconds)
{
    for (const uint64_t end_us = net.now_us + seconds * SECOND; net.now_us < end_us;
         net.now_us += NODE_MESH_TICK_US) {
        for (uint16_t node = 1; node <= NODES; node++) {
            if (!net.stopped[node]) {
                look(node, net.now_us + (uint64_t)node * NODE_MESH_TICK_US / (NODES + 1));
            }
        }
    }
}

static void begin(void)
{
    memset(&net, 0, sizeof net);
    for (uint16_t node = 1; node <= NODES; node++) {
        start(node);
    }
    run(5);
}

static void cut(uint16_t a, uint16_t b, bool broken)
{
    net.links[a][b].cut = net.links[b][a].cut = broken;
}

static enum node_link_state state_of(uint16_t from, uint16_t to)
{
    return node_mesh_state(&net.of[from], (kv_node_id){to});
}

static bool is_well(uint16_t judge, uint16_t node)
{
    return node_mesh_is_well(&net.of[judge], (kv_node_id){node});
}

/* [planner.md, PB6] One node's hindrance, or its silence, is enough. */
CASE(the_gravest_hindrance_of_any_node_counts)
{
    const struct wire_node_set peers = {{0b110}};
    begin();
    assert_int_equal(node_mesh_hindrance(&net.of[1], &peers), WIRE_HINDRANCE_NONE);
    net.stopped[3] = true;
    run(5);
    assert_int_equal(node_mesh_hindrance(&net.of[1], &peers), WIRE_HINDRANCE_UNHEALTHY);
    net.of[1].own.hindrance = WIRE_HINDRANCE_LOW_SPACE;
    assert_int_equal(node_mesh_hindrance(&net.of[1], &peers), WIRE_HINDRANCE_LOW_SPACE);
    net.of[1].of[2].told.hindrance = WIRE_HINDRANCE_UPGRADE;
    assert_int_equal(node_mesh_hindrance(&net.of[1], &peers), WIRE_HINDRANCE_UPGRADE);
}

CASE(round_trips_are_measured_without_common_clocks)
{
    begin();
    net.links[1][2].delay_us = net.links[2][1].delay_us = 15000;
    net.links[2][3].delay_us = 70000;
    run(6);
    assert_int_equal(node_mesh_round_trip_us(&net.of[1], (kv_node_id){2}), 30000);
    assert_int_equal(node_mesh_round_trip_us(&net.of[3], (kv_node_id){2}), 70000);
    assert_int_equal(net.of[1].own.longest_us, 30000);
    assert_int_equal(net.of[1].longest_us, 70000); /* Node 1 has heard this from the others. */
}

CASE(a_link_that_fails_in_one_direction_is_bypassed_in_both)
{
    begin();
    net.links[2][3].cut = true;
    run(3);
    assert_int_equal(net.of[2].of[3].via.value, 1);
    assert_int_equal(net.of[3].of[2].via.value, 1);
    run(3);
    assert_int_equal(state_of(2, 3), NODE_LINK_RELAYED);
    assert_true(is_well(1, 2) && is_well(1, 3));
    cut(2, 3, false);
    run(2);
    assert_int_equal(net.of[2].of[3].via.value, 0);
    assert_int_equal(state_of(2, 3), NODE_LINK_UNSTABLE);
}

CASE(a_load_is_forgotten_with_its_node_but_not_with_one_link)
{
    const kv_node_id peer = {3};
    begin();
    net.of[1].of[3].told.load = (struct wire_load){.busy = 900, .is_saturated = true};
    assert_true(node_mesh_load(&net.of[1], peer).is_saturated);
    net.stopped[3] = true;
    run(6);
    assert_false(node_mesh_load(&net.of[1], peer).is_saturated);
    assert_int_equal(node_mesh_load(&net.of[1], peer).busy, 0);
    start(3);
    cut(1, 3, true);
    run(6);
    assert_false(node_mesh_load(&net.of[1], peer).is_saturated);
    assert_int_equal(node_mesh_load(&net.of[1], peer).busy, WIRE_BUSY_MAX);
}

CASE(a_restart_is_no_fault_of_a_link)
{
    begin();
    net.stopped[3] = true;
    net.links[1][3].loss_percent = 50; /* TCP keeps trying */
    run(10);
    assert_int_equal(state_of(1, 3), NODE_LINK_DOWN);
    assert_int_equal(net.of[1].of[3].via.value, 0);
    assert_false(is_well(1, 3));
    net.links[1][3].loss_percent = 0;
    start(3);
    run(2);
    assert_int_equal(state_of(1, 3), NODE_LINK_GOOD);
    assert_true(is_well(1, 3));
}

CASE(a_node_that_is_cut_off_now_and_then_is_never_well)
{
    begin();
    for (int times = 0; times < 4; times++) {
        cut(1, 3, true);
        cut(2, 3, true);
        run(4);
        cut(1, 3, false);
        cut(2, 3, false);
        for (int seconds = 0; seconds < 26; seconds++) {
            run(1);
            assert_false(is_well(1, 3));
        }
        assert_true(is_well(1, 2) && is_well(3, 1)); /* so it can give its groups away */
    }
    run(40);
    assert_true(is_well(1, 3));
}

CASE(the_node_that_loses_packets_gets_the_blame)
{
    begin();
    net.links[3][1].loss_percent = net.links[3][2].loss_percent = 10;
    run(5);
    assert_int_equal(state_of(3, 1), NODE_LINK_LOSSY);
    for (uint16_t judge = 1; judge <= NODES; judge++) {
        assert_true(is_well(judge, 1) && is_well(judge, 2));
        assert_false(is_well(judge, 3));
    }
    assert_int_equal(net.of[3].of[1].retransmissions, 20);
}

CASE(a_few_retransmissions_make_no_link_bad)
{
    begin();
    for (int times = 0; times < 10; times++) {
        net.links[1][2].traffic.retransmissions++;
        run(10);
        assert_int_equal(state_of(1, 2), NODE_LINK_GOOD);
    }
}

CASES_MAIN(NULL, NULL)
