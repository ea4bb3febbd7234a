/* SPDX-License-Identifier: Apache-2.0 */
/* client_gather: an MGET of several partitions without the log [placement.md, RD5 to RD7]. For the
 * client core's files.
 *
 * Each leg of the operation reads the keys of its partition, twice. The first round brings values
 * and a stamp, the second only the stamp. If all stamps agree, the values held at every moment
 * between the rounds. Otherwise the operation is ordered. */
#ifndef KV_CLIENT_CLIENT_GATHER_H
#define KV_CLIENT_CLIENT_GATHER_H

#include "client/core/client_operation.h"

struct client_response;

/* Begin to gather `command`, whose owners are in client->owners. False: it must be ordered. */
bool client_gather_start(struct client *client, struct client_operation *operation,
                         const struct wire_command *command);

/* Return the current round's request to a group. It borrows from the operation. */
kv_slice client_gather_body(const struct client_operation *operation, kv_group_id group);

/* An answer, which is in client->answer. `leg` may be NULL. */
void client_gather_on_answer(struct client *client, struct client_operation *operation,
                             struct client_leg *leg, const struct client_response *response);

/* Free what was gathered, if anything. */
void client_gather_free(struct client_operation *operation);

#endif
