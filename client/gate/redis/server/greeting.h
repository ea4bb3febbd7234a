/* SPDX-License-Identifier: Apache-2.0 */
/* greeting: logins, and who a connection is. On the loop's thread. */
#ifndef CLIENT_GATE_REDIS_SERVER_GREETING_H
#define CLIENT_GATE_REDIS_SERVER_GREETING_H

#include "client/gate/redis/commands/call.h"

struct server_connection;

/* Test for AUTH or HELLO. Let a HELLO without AUTH run on the loop's thread. */
bool server_is_login(const struct redis_call *call);
void server_maybe_greet_at_once(struct redis_call *call);

/* Return the name of the connection's user, which is "default" without a login. */
const char *server_user_of(const struct server_connection *connection);

/* Return true if the caller is an admin. Otherwise the call has an error that names `command`. */
bool server_admit_admin(struct redis_call *call, const char *command);

#endif
