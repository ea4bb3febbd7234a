/* SPDX-License-Identifier: Apache-2.0 */
/* hub: one thread that serves all HTTP watches that have caught up. They share a few watches of the
 * store, called feeds. A feed belongs to one account, so the nodes still apply each user's rights.
 *
 * HW1. A watcher joins a feed only if the feed still has every event after the watcher's positions.
 * HW2. It gets the feed's events for its prefix in the feed's order, except those that it has had.
 * HW3. An event's id is, for each partition, the higher of the feed's position and the watcher's
 *      first.
 * HW4. A feed waits for no watcher. When events take too much memory, the slowest watchers are
 *      closed.
 * HW5. Each prefix has its own feed, because a write that waits for a lock holds back a whole feed.
 *      Once there are too many, an account's feeds merge into a wide one for their common prefix.
 *
 * Threads: any. */
#ifndef CLIENT_GATE_HTTP_HUB_H
#define CLIENT_GATE_HTTP_HUB_H

#include "client/gate/access/account.h"
#include "client/gate/http/outlet.h"

/* NULL: the system has no thread or descriptor for it. It ends its watches when the gate drains. */
struct hub *hub_new(struct gate *gate);
void hub_destroy(struct hub **hub);

/* Takes over a watch at confirmed positions, with its count in the gate's http_watches. It may
 * block to open a feed. Without TLS, the caller's descriptor is then a dummy, which the caller
 * closes. False: nothing has changed; try again from later positions. */
bool hub_adopt(struct hub *hub, struct gate_account *account,
               const struct request_watch_query *asked, struct outlet_link link);

#endif
