/* SPDX-License-Identifier: Apache-2.0 */
/* backlog: decides which connection goes next in overload. The loop's thread. */
#ifndef CLIENT_GATE_REDIS_SERVER_BACKLOG_H
#define CLIENT_GATE_REDIS_SERVER_BACKLOG_H

#include "client/gate/redis/batch/task.h"

struct server;
struct server_connection;

/* Returns whether the connection's held task has to wait for its window. A task that has waited for
 * too long gets its error. */
bool server_backlog_holds(struct server_connection *connection);

/* Give up the task's place in its window, if it has one. */
void server_backlog_leave(struct gate_task *task);

/* Touch the connections that wait, because time alone can end that. */
void server_backlog_look(struct server *server);

#endif
