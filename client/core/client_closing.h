/* SPDX-License-Identifier: Apache-2.0 */
/* client_closing: what a driver should wait for after CLIENT_EVENT_CLOSE. Threads: the client's. */
#ifndef CLIENT_CORE_CLIENT_CLOSING_H
#define CLIENT_CORE_CLIENT_CLOSING_H

#include "client/core/client.h"

/* Whether operations go on whose callers have gone. After that event, these are only the ends of
 * locks. [locks.md, T10] */
bool client_has_abandoned(const struct client *client);

#endif
