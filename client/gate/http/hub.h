/* SPDX-License-Identifier: Apache-2.0 */
/* hub: one thread that serves all HTTP watches that have caught up; the driver of feeds.h.
 *
 * Threads: any. */
#ifndef CLIENT_GATE_HTTP_HUB_H
#define CLIENT_GATE_HTTP_HUB_H

#include "client/gate/access/source.h"
#include "client/gate/http/outlet.h"

/* NULL: the system has no thread or descriptor for it. It ends its watches when the gate drains. */
struct hub *hub_new(struct gate *gate);
void hub_destroy(struct hub **hub);

/* Takes over a watch at confirmed positions, with its count in the gate's http_watches. It may
 * block to open a feed. Without TLS, the caller's descriptor is then a dummy, which the caller
 * closes. False: nothing has changed; try again from later positions. */
bool hub_adopt(struct hub *hub, struct gate_account *account,
               const struct request_watch_query *asked, uint64_t variant, struct outlet_link link);

#endif
