/* SPDX-License-Identifier: Apache-2.0 */
/* door: serves the Redis protocol on a libev loop, in the thread that runs that. */
#ifndef CLIENT_GATE_DOOR_DOOR_H
#define CLIENT_GATE_DOOR_DOOR_H

#include <ev.h>

#include "client/gate/access/gate.h"

struct door;

/* Takes a socket that listens and does not block. Gate and loop are borrowed until it is
 * destroyed. */
struct door *door_new(struct gate *gate, struct ev_loop *loop, int listener);

/* When gate->stopping is set. Closes all connections; NULL inside is fine. */
void door_destroy(struct door **door);

#endif
