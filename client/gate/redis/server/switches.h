/* SPDX-License-Identifier: Apache-2.0 */
/* switches: +switch-master, the event on which Jedis and other Sentinel clients leave a master.
 * [gate.md, R78]
 *
 * Model.      A gateway that has subscribers of that channel keeps a record in the store, and reads
 *             those of the others. It announces itself to its subscribers, once, for each gateway
 *             that has stopped or whose record no longer changes. On the loop's thread.
 * Ownership.  The server owns one. */
#ifndef CLIENT_GATE_REDIS_SERVER_SWITCHES_H
#define CLIENT_GATE_REDIS_SERVER_SWITCHES_H

#include <stdbool.h>

#define SERVER_SWITCH_CHANNEL "+switch-master"

struct server;

struct server_switches *server_switches_new(struct server *server);

/* The server's jobs must have ended. */
void server_switches_destroy(struct server_switches **switches);

/* Note that a connection has subscribed to the channel. */
void server_switches_note(struct server_switches *switches);

/* Renew the record and read the others, if that is due. */
void server_switches_turn(struct server_switches *switches);

/* Return true once a draining gateway has told the others, has failed to, or has no need to. */
bool server_switches_have_ended(const struct server_switches *switches);

#endif
