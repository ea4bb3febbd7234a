/* SPDX-License-Identifier: Apache-2.0 */
/* client_parts: a large CREATE, DELETE or MOVE goes to its partitions one after the other
 * (docs/internals/protocol/client.md, "Large commands"). Pure; the client's thread calls it.
 *
 * Each group would log the whole of such a command, and vote to every other. Its keys have separate
 * results anyway, so each attempt takes only a *part*: the pending keys of one home. It takes
 * several homes if the round trips would otherwise use half of the time that is left.
 *
 * One forbidden key must refuse the command before any key is changed. So a client that may have
 * limited rights, because it has a certificate or a login, begins with a *probe*, which names one
 * partition as the home of all keys. The node checks the rights to all of them, and the partition
 * answers STALE for those that it does not have, as it does for a client with an outdated map
 * [elastic.md, B1].
 *
 * A command goes in parts only if that saves the logs SAVED_BYTES_MIN. It stays whole if it has a
 * fencing token or `no_wait`, or creates or moves keys with hash tags.
 *
 * Tests. tests/unit/client/test_client_large.c */
#ifndef KV_CLIENT_CLIENT_PARTS_H
#define KV_CLIENT_CLIENT_PARTS_H

#include "client/core/client.h"

struct client_operation;

/* The driver calls this before it first sends a certificate or a login. */
void client_parts_expect_rights(struct client *client);

/* Decide whether client->command, which has had no attempt yet, goes in parts. */
void client_parts_consider(struct client *client, struct client_operation *operation);

/* Route the probe of client->command. */
void client_parts_route_probe(struct client *client, struct client_operation *operation);

/* Mark the pending keys of client->command that the next attempt leaves out. */
void client_parts_choose(struct client *client, struct client_operation *operation);

#endif
