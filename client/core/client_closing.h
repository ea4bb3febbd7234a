/* SPDX-License-Identifier: Apache-2.0 */
/* client_closing: a driver ends operations early, and learns what to wait for after
 * CLIENT_EVENT_CLOSE. The client's thread calls these functions. */
#ifndef CLIENT_CORE_CLIENT_CLOSING_H
#define CLIENT_CORE_CLIENT_CLOSING_H

#include "client/core/client.h"

/* Return true if operations are still running whose callers have gone. After the closing event,
 * these only release locks. [locks.md, T10] */
bool client_has_abandoned(const struct client *client);

/* Every operation that has a caller reaches its deadline with the next TIME event. An UNLOCK
 * then goes on without its caller. */
void client_expire(struct client *client);

/* Do that to the operation with this context, for a reason that is a static text. Returns false if
 * there is none. */
bool client_cancel(struct client *client, const void *context, const char *why);

/* The chosen operations that are kept back with a `patience_us` have that time again from now. */
void client_renew_kept(struct client *client, kv_instant now,
                       bool (*is_meant)(const void *its_context, const void *context),
                       const void *context);

/* Such an UNLOCK may need a map and a session, which a closed client no longer gets. So the driver
 * delays CLIENT_EVENT_CLOSE while this function returns true. */
bool client_has_outliving(const struct client *client);

/* This client is a copy whose original goes on. It forgets its sessions without ending them, and
 * takes a new seed. Its operations end with the next TIME event; all writes are in doubt. */
void client_leave_to_parent(struct client *client, uint64_t seed);

#endif
