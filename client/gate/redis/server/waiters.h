/* SPDX-License-Identifier: Apache-2.0 */
/* waiters: commands that block until a key changes. The loop's thread. */
#ifndef CLIENT_GATE_REDIS_SERVER_WAITERS_H
#define CLIENT_GATE_REDIS_SERVER_WAITERS_H

#include "client/gate/redis/batch/task.h"

struct server;
struct server_connection;

struct server_waiters *server_waiters_new(struct server *server);
void server_waiters_destroy(struct server_waiters **waiters);

/* Add a task that may block before it goes to the queue, and park it when it is back. True: the
 * task waits, and is not done. */
void server_waiters_add(struct gate_task *task);
bool server_waiters_park(struct gate_task *task);

void server_waiters_on_change(void *server, kv_slice key);

/* Return whether the connection's client or user has gone. */
bool server_connection_is_deserted(const struct server_connection *connection);

/* End the wait of such a connection. */
void server_waiters_check(struct server_connection *connection);

/* Give the waiters of keys that have changed to their queues. */
void server_waiters_iterate(struct server_waiters *waiters);

#endif
