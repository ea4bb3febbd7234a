/* SPDX-License-Identifier: Apache-2.0 */
/* server: serves the Redis protocol on a libev loop, in the thread that runs that. [gate.md]
 *
 * GT12 One thread serves all Redis connections. To scale, run more gateways.
 *
 * Tests. tests/gate/test_redis.py */
#ifndef CLIENT_GATE_REDIS_SERVER_SERVER_H
#define CLIENT_GATE_REDIS_SERVER_SERVER_H

#include <ev.h>

#include "client/gate/access/gate.h"

struct server;

/* Takes a socket that listens and does not block. Gate and loop are borrowed until it is
 * destroyed. */
struct server *server_new(struct gate *gate, struct ev_loop *loop, int listener);

/* Before it drains: return for how many microseconds to serve on, so that its Sentinel clients find
 * another master. NULL is fine. */
uint64_t server_resign(struct server *server);

/* When gate->draining is set: accept and read no more, and close each connection after its last
 * reply. Returns whether all are closed; run the loop and call it until then. NULL is fine. */
bool server_drain(struct server *server);

/* When gate->stopping is set. Closes all connections; NULL inside is fine. */
void server_destroy(struct server **server);

/* Copies a value of notify-keyspace-events, which a NUL follows. False: it is invalid. */
bool server_parse_events(kv_slice text, char ret[GATE_EVENTS_BYTES]);

#endif
