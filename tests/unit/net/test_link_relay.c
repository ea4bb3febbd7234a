/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of what a relay refuses, and what it holds. Node 1 relays to node 2; clients are bare
 * sockets. */
#include <errno.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "multicast/net/link_internal.h"
#include "tests/support/cases.h"

#define PATIENCE_US (60 * KV_US_PER_S)

static struct link_set *nodes[2];
static union names_address relay_address;
static uint64_t until_us;

static void step(void)
{
    kv_slice frame;
    assert_true(kv_monotonic_us() < until_us);
    for (size_t i = 0; i < 2; i++) {
        while (link_set_receive(nodes[i], &frame) != NULL) {
        }
    }
}

static int begin(void **state)
{
    (void)state;
    struct link_settings settings = link_settings_default();
    struct names_endpoint endpoint = {.host = "127.0.0.1"};
    struct names_addresses any = {0};
    settings.slots_are_nodes = true;
    settings.patience_us = PATIENCE_US;
    until_us = kv_monotonic_us() + PATIENCE_US;
    assert_true(names_numeric(&endpoint, &any));
    for (uint16_t i = 0; i < 2; i++) {
        nodes[i] = link_set_new(&settings);
        link_set_relay(nodes[i], (kv_node_id){(uint16_t)(i + 1)});
    }
    relay_address = any.at[0];
    relay_address.v4.sin_port = htons((uint16_t)link_set_listen(nodes[0], &any.at[0]));
    endpoint.port = (uint16_t)link_set_listen(nodes[1], &any.at[0]);
    for (const struct link *link = link_connect(nodes[0], &endpoint, 2);
         link->state != LINK_OPEN;) {
        step();
    }
    return 0;
}

static int end(void **state)
{
    (void)state;
    link_set_destroy(&nodes[0]);
    link_set_destroy(&nodes[1]);
    return 0;
}

/* False: the connection has ended first, and is closed. */
static bool hears(int fd, size_t size)
{
    uint8_t bytes[512];
    for (; size > 0; step()) {
        const ssize_t got = recv(fd, bytes, net_min(size, sizeof bytes), MSG_DONTWAIT);
        if (got == 0 || (got < 0 && errno != EAGAIN)) {
            (void)close(fd);
            return false;
        }
        size -= got > 0 ? (size_t)got : 0;
    }
    return true;
}

/* Sends the preface byte by byte. Returns a socket on which that node has greeted, or -1. */
static int ask_for(uint16_t node)
{
    const uint8_t preface[] = {'R', 'N', (uint8_t)node, (uint8_t)(node >> 8)};
    const int fd = link_dial(&relay_address);
    assert_true(hears(fd, zmtp_hello(ZMTP_ROUTER).size));
    for (size_t i = 0; i < sizeof preface; i++, step()) {
        assert_int_equal(send(fd, &preface[i], 1, MSG_NOSIGNAL), 1);
    }
    return hears(fd, sizeof preface + zmtp_hello(ZMTP_ROUTER).size) ? fd : -1;
}

CASE(only_connected_peers_can_be_asked_for)
{
    assert_int_equal(ask_for(0), -1);
    assert_int_equal(ask_for(3), -1);
    assert_int_equal(ask_for(0xff02), -1);
}

CASE(a_connection_is_relayed_only_once)
{
    for (kv_node_id node = {1}; node.value <= 2; node.value++) {
        const int fd = ask_for(node.value);
        assert_true(link_relay_send_preface(fd, (kv_node_id){2}));
        assert_false(hears(fd, 1));
    }
}

CASE(a_tunnel_ends_when_the_far_node_gives_up_on_the_handshake)
{
    const int fd = ask_for(2);
    assert_true(fd >= 0);
    link_set_state(TAILQ_LAST(&nodes[1]->greeting, link_list), LINK_HELLO, 1);
    assert_false(hears(fd, 1));
}

CASE(tunnels_are_bounded_and_reused)
{
    int fds[LINK_TUNNELS_MAX];
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = (rlim_t)5 * LINK_TUNNELS_MAX; /* this process has all four ends of each */
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0) {
        print_message("skipped: the limit on open files is too low\n");
        skip();
    }
    for (size_t i = 0; i < LINK_TUNNELS_MAX; i++) {
        fds[i] = ask_for(2);
        assert_true(fds[i] >= 0);
    }
    assert_int_equal(ask_for(2), -1);
    for (size_t i = 0; i < LINK_TUNNELS_MAX; i++) {
        (void)close(fds[i]);
    }
    while (nodes[1]->greeting_count > 0) {
        step();
    }
    assert_int_equal(close(ask_for(2)), 0);
}

/* Takes a step of all three sets, in which the client's pauses are cut short. */
static void step_with(struct link_set *client)
{
    kv_slice frame;
    for (uint32_t i = 0; i < client->link_count; i++) {
        if (client->links[i]->state == LINK_PAUSE) {
            link_set_state(client->links[i], LINK_PAUSE, 1);
        }
    }
    assert_null(link_set_receive(client, &frame));
    step();
}

CASE(a_client_is_relayed_until_the_nodes_own_address_works)
{
    struct link_set *client = link_set_new(&nodes[0]->settings);
    /* The relay keeps this port from being given to another program. */
    const struct names_endpoint own = {.host = "127.0.0.2",
                                       .port = ntohs(relay_address.v4.sin_port)};
    struct names_addresses addresses = {0};
    assert_true(names_numeric(&own, &addresses));
    client->last_relay = relay_address;
    struct link *link = link_connect(client, &own, 0);
    link_allow_relay(link, (kv_node_id){2});
    for (int connection = 0; connection < 3; connection++) {
        while (link->state != LINK_OPEN) {
            step_with(client);
        }
        const uint64_t id = link_id(link);
        for (int i = 0; i < 100; i++) {
            step_with(client);
        }
        assert_true(link_id(link) == id && link->target->relaying);
        if (connection < 2) {
            link_fail(link, "");
        }
    }
    assert_int_equal(link_set_listen(nodes[1], &addresses.at[0]), own.port);
    while (link->state != LINK_OPEN || link->target->relaying ||
           TAILQ_FIRST(&client->made) != TAILQ_LAST(&client->made, link_list)) {
        step_with(client);
    }
    link_set_destroy(&client);
}

CASES_MAIN(begin, end)
