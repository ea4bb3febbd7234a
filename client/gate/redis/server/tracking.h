/* SPDX-License-Identifier: Apache-2.0 */
/* tracking: CLIENT TRACKING, which tells clients what to drop from their caches. [gate.md, GT77]
 *
 * Model.      While a connection tracks, its user has a feed of all keys that it may read. Users
 *             share one feed if the gateway's own identity may read everything. A connection
 *             tracks the keys with its prefixes (BCAST), or those that it has read. On the loop's
 *             thread.
 * Guarantees. Each later change of a tracked key that the user may read is followed by an
 *             invalidation of that key or of all keys, or by the end of the connection.
 *             An invalidation follows the replies that may still have the older value.
 *             A connection's own write is also invalidated directly after its reply.
 * Ownership.  A connection owns its tracker.
 *
 * GT75 A gateway filters a feed by each user's prefixes. If its permissions are older than
 *      `--timeout`, it invalidates all keys instead of naming one. An invalidation waits for the
 *      replies of the tasks that its connection has begun, except for a blocking one. A client
 *      would otherwise cache an older value for good. The watch opens without the partitions that
 *      have not answered within WATCH_PARTLY_US, and each of those begins with a gap.
 *
 * Tests. tests/unit/gate/test_tracking.c, tests/gate/test_tracking.py */
#ifndef CLIENT_GATE_REDIS_SERVER_TRACKING_H
#define CLIENT_GATE_REDIS_SERVER_TRACKING_H

#include "client/gate/redis/batch/task.h"

struct server;
struct server_connection;
struct server_tenant;

/* Make a job of a call that is CLIENT TRACKING ON, because it opens a feed. */
void server_maybe_track(struct redis_call *call);

/* If a job that begins is such a call, and the feed is open, answer it and return true. */
bool server_tracking_join(struct redis_call *call);

/* Answer any other CLIENT TRACKING; answer CLIENT TRACKINGINFO; answer CLIENT CACHING. */
void server_tracking_run(struct redis_call *call);
void server_tracking_describe(struct redis_call *call);
void server_tracking_answer_caching(struct redis_call *call);

/* A connection that tracks has made a task of a request; has sent the replies of a task. */
void server_tracking_on_request(struct server_connection *connection, struct gate_task *task);
void server_tracking_on_reply(struct server_connection *connection, const struct gate_task *task);

/* Return true if the connection tracks with BCAST. */
bool server_tracking_broadcasts(const struct server_connection *connection);

/* Return the id of REDIRECT, 0 if there is none, or -1 if the connection does not track. */
int64_t server_tracking_redirect(const struct server_connection *connection);

/* Return the memory of the connection's tracker. */
size_t server_tracking_bytes(const struct server_connection *connection);

/* Take the changes of a tenant's feed, and close it when it serves nobody. */
void server_tracking_iterate(struct server_tenant *watcher);

/* Send the connection's invalidations that are due. */
void server_tracking_send(struct server_connection *connection);

/* Turn tracking off; do that and also end the redirections to a connection that is freed. */
void server_tracking_stop(struct server_connection *connection);
void server_tracking_leave(struct server_connection *connection);

#define SERVER_TRACKING_CHANNEL "__redis__:invalidate"

#endif
