/* SPDX-License-Identifier: Apache-2.0 */
/* net_rig: up to three servers and a client on the loopback, all driven by the test's thread. What
 * goes wrong fails the test. */
#ifndef KV_TESTS_NET_RIG_H
#define KV_TESTS_NET_RIG_H

#include "multicast/net/net.h"

/* Far more than any step takes, also under sanitizers on a busy machine. */
#define PATIENCE_US (20 * 1000 * 1000)
#define STEP_US     500

/* A test's first server uses first_transport, and everything else uses other_transport. */
extern enum net_transport first_transport, other_transport;

uint64_t now_us(void);
kv_slice text(const char *words);
void assert_frame(kv_slice frame, const char *words);

/* Links move only in the calls of their owner: all but `awaited`, whose frames the test wants,
 * receive. */
void step(const void *awaited);

/* The first one is not driven. */
enum status try_server(const char *endpoint, struct net_server **ret);
struct net_server *server_on(const char *endpoint);
struct net_server *server_new(void);
void server_close(struct net_server **server);

/* With no slot, and with the server in slot 0. */
struct net_client *client_new(void);
struct net_client *client_of(const struct net_server *server);
void client_close(struct net_client **client);

/* Wait for the next frame, which is this one; returns where it came from. */
struct net_route server_expect(struct net_server *server, const char *words);
uint32_t client_expect(struct net_client *client, const char *words);

#endif
