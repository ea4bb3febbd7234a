/* SPDX-License-Identifier: Apache-2.0 */
/* Host names on zeromq. The getaddrinfo below is the name server, of libzmq too. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include <dlfcn.h>
#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>

#include "tests/unit/net/net_rig.h"

static pthread_mutex_t silence = PTHREAD_MUTEX_INITIALIZER;
static _Atomic(const char *) live_address; /* NULL: the name is unknown */
static atomic_int failed_lookups;

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's are reserved */
__attribute__((visibility("default"))) int getaddrinfo(const char *host, const char *service,
                                                       const struct addrinfo *hints,
                                                       struct addrinfo **ret)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    if ((hints->ai_flags & AI_NUMERICHOST) != 0 || strstr(host, ".test") == NULL) {
        return real(host, service, hints, ret);
    }
    const char *address = live_address;
    if (strcmp(host, "live.test") == 0 && address != NULL) {
        return real(address, service, hints, ret);
    }
    (void)pthread_mutex_lock(&silence);
    (void)pthread_mutex_unlock(&silence);
    failed_lookups++;
    return EAI_AGAIN;
}

static const kv_node_id dead = {2}, live = {3};
static struct net_server *from, *to;
static struct net_client *client;

static const char *at_port_of_target(const char *host)
{
    static char endpoint[NAMES_ENDPOINT_BYTES];
    (void)snprintf(endpoint, sizeof endpoint, "tcp://%s%s", host,
                   strrchr(net_server_endpoint(to), ':'));
    return endpoint;
}

static void open_all(const char *address)
{
    live_address = address;
    from = server_new();
    to = server_new();
    client = client_new();
}

static void connect_both(kv_node_id node, const char *host)
{
    assert_int_equal(net_server_connect(from, node, at_port_of_target(host)), STATUS_OK);
    assert_int_equal(net_client_connect(client, node.value, at_port_of_target(host)), STATUS_OK);
}

static void send_until_both_are_heard(void)
{
    const uint64_t begun = now_us();
    for (size_t heard = 0; heard != 3;) { /* a frame's size is its sender's bit */
        struct net_route route;
        kv_slice frame;
        assert_true(now_us() - begun < (uint64_t)PATIENCE_US);
        net_server_send_peer(from, live, NET_PROMPT, text("n"));
        (void)!net_client_send(client, live.value, text("cl"));
        step(to);
        while (net_server_receive(to, &route, &frame) == STATUS_OK) {
            heard |= frame.size;
        }
    }
}

static void close_all(void)
{
    client_close(&client);
    server_close(&from);
    server_close(&to);
}

static void a_name_is_followed_when_it_appears_and_when_it_moves(void **state)
{
    (void)state;
    open_all(NULL);
    connect_both(live, "live.test");
    while (failed_lookups < 2) {
        step(NULL);
    }
    live_address = "127.0.0.1";
    send_until_both_are_heard();
    live_address = "127.0.0.2";
    struct net_server *moved = server_on(at_port_of_target(live_address));
    server_close(&to);
    to = moved;
    send_until_both_are_heard();
    close_all();
}

static void a_silent_name_delays_neither_other_connections_nor_closing(void **state)
{
    (void)state;
    assert_int_equal(pthread_mutex_lock(&silence), 0);
    open_all("127.0.0.1");
    connect_both(dead, "dead.test");
    connect_both(live, "live.test");
    assert_int_equal(net_client_send(client, dead.value, text("never")), STATUS_OK);
    assert_int_equal(net_client_send(client, live.value, text("once")), STATUS_OK);
    (void)server_expect(to, "once");
    send_until_both_are_heard();
    close_all();
    assert_int_equal(pthread_mutex_unlock(&silence), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_is_followed_when_it_appears_and_when_it_moves),
        cmocka_unit_test(a_silent_name_delays_neither_other_connections_nor_closing),
    };
    first_transport = other_transport = NET_TRANSPORT_ZEROMQ;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
