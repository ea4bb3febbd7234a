/* SPDX-License-Identifier: Apache-2.0 */
/* lending: Redis connections whose sockets are lent to the I/O threads (pump.h).
 *
 * A connection is lent only while none of the limits of connection.c applies to it: it has no
 * unsent reply and no backlog of input, it is not ending, and the room is not full. Only the
 * loop's thread calls these functions.
 *
 * Tests. tests/gate/test_io_threads.py */
#ifndef CLIENT_GATE_REDIS_SERVER_LENDING_H
#define CLIENT_GATE_REDIS_SERVER_LENDING_H

#include <sys/types.h>

#include "multicast/base/bytes.h"

struct server;
struct server_connection;

/* Start the threads, if the gateway is to have any. Their buffers get a part of the room. */
struct server_lending *server_lending_new(struct server *server);
void server_lending_destroy(struct server_lending **lending);

/* Wake the threads for the replies that they have got. Call it before the loop waits. */
void server_lending_flush(struct server_lending *lending);

/* Replies are about to be sent. Return true if an I/O thread has taken them all; otherwise the
 * connection is not lent. */
bool server_lending_send(struct server_connection *connection, kv_slice replies);

/* Take the socket back, if it is lent. This may add to the connection's input and output. */
void server_lending_end(struct server_connection *connection);

/* This is in connection.c: handle the result of a recv, and its errno. */
void server_connection_on_input(struct server_connection *connection, const void *bytes,
                                ssize_t size);

#endif
