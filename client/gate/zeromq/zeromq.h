/* SPDX-License-Identifier: Apache-2.0 */
/* zeromq: the server for ZeroMQ programs (docs/clients/http.md): a ROUTER whose messages are the
 * JSON lines of kvctl pipe, on a thread of its own. */
#ifndef CLIENT_GATE_ZEROMQ_H
#define CLIENT_GATE_ZEROMQ_H

#include "client/gate/access/gate.h"

struct zeromq_server;

/* Takes a socket that listens; the gate is borrowed until it is destroyed. NULL: libzmq, or a
 * client, could not be started. */
struct zeromq_server *zeromq_server_new(struct gate *gate, int listener);

/* Return true if gate->draining is set, and every request that was taken has been answered. Any
 * thread; true for NULL. */
bool zeromq_server_is_drained(const struct zeromq_server *server);

/* When gate->stopping is set. NULL inside is fine. */
void zeromq_server_destroy(struct zeromq_server **server);

#endif
