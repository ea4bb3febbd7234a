/* SPDX-License-Identifier: Apache-2.0 */
/* client_space: the last refusal that a client has got for lack of space. Pure. */
#ifndef KV_CLIENT_CLIENT_SPACE_H
#define KV_CLIENT_CLIENT_SPACE_H

#include "client/core/client.h"

/* Bytes that are kept of a node's text. */
#define CLIENT_FULL_BYTES_MAX 400

struct client_full {
    char why[CLIENT_FULL_BYTES_MAX];
    kv_instant at; /* 0: never */
};

/* Return the cause of the last NO_SPACE, or NULL if none has come after `since`. */
const char *client_why_full(const struct client *client, kv_instant since);

#endif
