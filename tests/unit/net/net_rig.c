/* SPDX-License-Identifier: Apache-2.0 */
/* net_rig: see the header. */
#include "tests/unit/net/net_rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>
#include <time.h>

uint64_t now_us(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

enum net_transport first_transport, other_transport;

/* The servers and the client that the current test has open. */
static struct net_server *open_servers[3];
static struct net_client *open_client;

void step(const void *awaited)
{
    struct net_route route;
    uint32_t slot;
    kv_slice frame;
    for (size_t i = 0; i < 3; i++) {
        if (open_servers[i] != NULL) {
            (void)net_server_wait(open_servers[i], STEP_US);
            (void)(open_servers[i] == awaited ||
                   net_server_receive(open_servers[i], &route, &frame) == STATUS_OK);
        }
    }
    if (open_client != NULL) {
        net_client_wait(open_client, STEP_US);
        (void)(open_client == awaited ||
               net_client_receive(open_client, &slot, &frame) == STATUS_OK);
    }
}

static kv_slice refusal(const char *why, void *context)
{
    (void)context;
    return text(why == NULL ? "no certificate" : why);
}

enum status try_server(const char *endpoint, struct net_server **ret)
{
    const char *why;
    const struct net_settings settings = {.listen = endpoint,
                                          .refusal = refusal,
                                          .transport = open_servers[0] == NULL ? first_transport
                                                                               : other_transport};
    return net_server_open(&settings, ret, &why);
}

struct net_server *server_on(const char *endpoint)
{
    size_t i = 0;
    while (open_servers[i] != NULL) {
        i++;
    }
    assert_int_equal(try_server(endpoint, &open_servers[i]), STATUS_OK);
    return open_servers[i];
}

void server_close(struct net_server **server)
{
    for (size_t i = 0; i < 3; i++) {
        open_servers[i] = open_servers[i] == *server ? NULL : open_servers[i];
    }
    net_server_close(server);
}

struct net_client *client_new(void)
{
    assert_int_equal(net_client_open(other_transport, &open_client), STATUS_OK);
    return open_client;
}

void client_close(struct net_client **client)
{
    open_client = NULL;
    net_client_close(client);
}

struct net_server *server_new(void)
{
    return server_on("tcp://127.0.0.1:*");
}

struct net_client *client_of(const struct net_server *server)
{
    struct net_client *client = client_new();
    assert_int_equal(net_client_connect(client, 0, net_server_endpoint(server)), STATUS_OK);
    return client;
}

kv_slice text(const char *words)
{
    return kv_slice_of(words, strlen(words));
}

void assert_frame(kv_slice frame, const char *words)
{
    assert_int_equal(frame.size, strlen(words));
    assert_memory_equal(frame.data, words, frame.size);
}

struct net_route server_expect(struct net_server *server, const char *words)
{
    struct net_route route;
    kv_slice frame;
    const uint64_t until = now_us() + PATIENCE_US;
    while (net_server_receive(server, &route, &frame) != STATUS_OK) {
        assert_true(now_us() < until);
        step(server);
    }
    assert_frame(frame, words);
    return route;
}

uint32_t client_expect(struct net_client *client, const char *words)
{
    uint32_t slot;
    kv_slice frame;
    const uint64_t until = now_us() + PATIENCE_US;
    while (net_client_receive(client, &slot, &frame) != STATUS_OK) {
        assert_true(now_us() < until);
        step(client);
    }
    assert_frame(frame, words);
    return slot;
}
