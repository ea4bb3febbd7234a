/* SPDX-License-Identifier: Apache-2.0 */
/* pubsub: keeps this gateway's subscriptions listed in the store, for PUBSUB at other gateways.
 * On the loop's thread. [gate.md, GT37] */
#ifndef CLIENT_GATE_REDIS_SERVER_PUBSUB_H
#define CLIENT_GATE_REDIS_SERVER_PUBSUB_H

struct server;

struct server_pubsub *server_pubsub_new(struct server *server);
void server_pubsub_destroy(struct server_pubsub **pubsub);

/* Note that the subscriptions have changed. */
void server_pubsub_note(struct server_pubsub *pubsub);

/* Write the list of subscriptions if that is due. */
void server_pubsub_iterate(struct server_pubsub *pubsub);

#endif
