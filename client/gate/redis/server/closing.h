/* SPDX-License-Identifier: Apache-2.0 */
/* closing: ends connections that their clients have leaked, by CLIENT KILL or after the idle
 * timeout. On the loop's thread. */
#ifndef CLIENT_GATE_REDIS_SERVER_CLOSING_H
#define CLIENT_GATE_REDIS_SERVER_CLOSING_H

#include "client/gate/redis/commands/call.h"

struct server;

/* Answer CLIENT KILL, which has at least three words. */
void server_closing_kill(struct redis_call *call);

/* If a CLIENT KILL names a user without connections, make it a job that asks the cluster whether
 * the name is mistyped. A CLIENT KILL that is refused gets its error, and loses its command. */
void server_closing_maybe_look_up(struct redis_call *call);

/* Close the idle connections, if there is a timeout and a search is due. */
void server_closing_iterate(struct server *server);

#endif
