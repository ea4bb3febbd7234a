/* SPDX-License-Identifier: Apache-2.0 */
/* client_overload: a client does not send a group much more than that group answers, once requests
 * have expired in its queue (docs/internals/protocol/admission.md, A18). Pure. */
#ifndef KV_CLIENT_CLIENT_OVERLOAD_H
#define KV_CLIENT_CLIENT_OVERLOAD_H

#include "client/core/client_internal.h"

/* A refusal, an answer, and whether a sending is to be treated as refused. */
void client_overload_on_busy(struct client *client, const struct client_operation *operation,
                             struct client_leg *leg);
void client_overload_on_answer(struct client *client, const struct client_operation *operation,
                               const struct client_leg *leg);
bool client_overload_holds(struct client *client, const struct client_operation *operation,
                           struct client_leg *leg);

#endif
