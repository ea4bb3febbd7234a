/* SPDX-License-Identifier: Apache-2.0 */
/* client_notices: requests about views for which nobody waits. They close or renew a view, or end a
 * pause. [snapshots.md, SN27] For the client core's files. */
#ifndef CLIENT_CORE_VIEWS_CLIENT_NOTICES_H
#define CLIENT_CORE_VIEWS_CLIENT_NOTICES_H

#include "client/core/client_operation.h"

/* Send the command to each of these views. It may be client->command. */
void client_notices_send(struct client *client, const struct wire_command *command,
                         const struct client_aim *views);

/* The caller of an operation has gone. If that is a VIEW under way, which may still make a view or
 * begin a pause, let it go on as a notice and return true. */
bool client_notices_adopt(struct client *client, struct client_operation *operation);

/* Take client->answer, and release the notice. */
void client_notices_on_answer(struct client *client, struct client_operation *notice);

#endif
