/* SPDX-License-Identifier: Apache-2.0 */
/* permit: the store's answer to node_permit. Only the node's thread calls these functions. */
#ifndef KV_KVD_PERMIT_H
#define KV_KVD_PERMIT_H

#include "multicast/node/base/node_permit.h"
#include "partition/engine/machine.h"

/* Decide on a request. `oracle` is the oracle's machine if the request has come to the oracle, and
 * otherwise NULL. `command` is scratch, and a new body is made in `room`. */
void permit_judge(struct node_permit *permit, const struct machine *oracle,
                  struct wire_command *command, struct kv_buffer *room);

/* Return the name of the verdict in an encoded answer, or NULL if that is OK. */
const char *permit_refusal(kv_slice answer);

#endif
