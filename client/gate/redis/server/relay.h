/* SPDX-License-Identifier: Apache-2.0 */
/* relay: publishes the messages of users with prefixes. [gate.md, GT70]
 *
 * The nodes deny such users the key of messages. So their PUBLISH has no key, and does nothing
 * while its task runs. Once the task has succeeded, the gateway publishes all its messages in one
 * write under its own identity, and only then answers the task.
 *
 * Invariants. RL1 A message is relayed only if its user may publish to its channel at that time.
 *             RL2 A task's messages are relayed at most once, after it and all earlier tasks of
 *                 its connection have been executed, and in the order of those tasks.
 *
 * On the loop's thread.
 *
 * Tests. tests/gate/test_secure.py */
#ifndef CLIENT_GATE_REDIS_SERVER_RELAY_H
#define CLIENT_GATE_REDIS_SERVER_RELAY_H

#include "client/gate/redis/batch/task.h"

#define SERVER_NO_CHANNEL                                                                          \
    "NOPERM a user with prefixes can use only the channels that begin with one of them"

struct server_connection;

/* Take the key off a bound PUBLISH that has to be relayed. False: the call has its error. */
bool server_relay_admit(const struct server_connection *connection, struct redis_call *publish);

/* This is take_message of gate_queue_options. */
bool server_relay_take(struct gate_task *task, const struct redis_call *script,
                       struct redis_call *publish);

/* Relay the messages of the connection's next tasks that are done. Those tasks are not done any
 * more until their messages have been published, or that has failed. */
void server_relay_advance(struct server_connection *connection);

/* Take back, and free, a task whose `relayed` is set. */
void server_relay_on_done(struct gate_task *relay);

#endif
