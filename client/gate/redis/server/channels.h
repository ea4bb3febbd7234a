/* SPDX-License-Identifier: Apache-2.0 */
/* channels: this gateway's subscriptions, and the delivery of messages to them. On the loop's
 * thread. [gate.md, GT21, GT70, GT71] */
#ifndef CLIENT_GATE_REDIS_SERVER_CHANNELS_H
#define CLIENT_GATE_REDIS_SERVER_CHANNELS_H

#include "client/gate/redis/batch/task.h"

struct server;
struct server_connection;
struct server_feed;
struct server_tenant;

/* The kinds of subscriptions. Sharded channels are a name space of their own. */
enum server_by { SERVER_BY_NAME, SERVER_BY_PATTERN, SERVER_BY_SHARD, SERVER_BY_KINDS };

/* Open a feed on the thread of the call's job. False: the call has its error. In both cases the
 * job's `finish` must adopt the feed, which closes it unless it is open and `place` has none. */
bool server_feed_open(struct redis_call *call, struct gate_account *account, kv_slice prefix,
                      struct server_feed *feed);
void server_feed_adopt(struct server *server, struct server_feed *place,
                       struct server_feed *opened);
void server_feed_close(struct server *server, struct server_feed *feed);

/* Pass on what the tenant's watches have seen; close them when nobody listens. */
void server_channels_iterate(struct server_tenant *tenant);
void server_channels_leave(struct server_connection *connection);

/* The store has answered a task that is counted in server->publishing_count. */
void server_channels_await(struct server *server, struct gate_task *task);

/* Finish those tasks, as far as their messages have reached this gateway's subscribers. */
void server_channels_settle(struct server *server);

/* Test whether a client listens to a channel by its name or, with `by_pattern`, in any way. */
bool server_channels_has(const struct server_connection *connection, kv_slice channel,
                         bool by_pattern);

/* Send a client a message, once for each of its subscriptions that covers the channel. */
void server_channels_tell(struct server_connection *connection, kv_slice channel, kv_slice text);

/* Count this gateway's subscriptions that a PUBLISH would reach; visit all of its subscriptions. */
int64_t server_channels_count(void *server, const struct redis_call *publish);
void server_channels_each(const struct server *server,
                          void (*visit)(void *context, enum server_by by, kv_slice name),
                          void *context);

#endif
