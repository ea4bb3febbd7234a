/* SPDX-License-Identifier: Apache-2.0 */
/* client_closing: what a driver should wait for after CLIENT_EVENT_CLOSE. Threads: the client's. */
#ifndef CLIENT_CORE_CLIENT_CLOSING_H
#define CLIENT_CORE_CLIENT_CLOSING_H

#include "client/core/client.h"

/* Whether a closed client still has to end a lock whose caller has gone. [locks.md, T10] */
bool client_is_withdrawing(const struct client *client);

#endif
