/* SPDX-License-Identifier: Apache-2.0 */
/* client_refusal: whether nodes have refused the client as a whole, and why. Part of client.h. */
#ifndef CLIENT_CORE_CLIENT_REFUSAL_H
#define CLIENT_CORE_CLIENT_REFUSAL_H

struct client;

/* Return whether every endpoint has refused this client before it had a map. */
bool client_is_refused_by_all(const struct client *client);

/* Return whether most nodes are of another cluster by now. */
bool client_is_orphaned(const struct client *client);

/* Return whether the last word of some node was that this client's user has no access. */
bool client_is_barred(const struct client *client);

/* Return why a node refused this client last: fixed or learnt text, "" if none did. */
const char *client_refusal(const struct client *client);

#endif
