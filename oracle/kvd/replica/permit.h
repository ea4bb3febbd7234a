/* SPDX-License-Identifier: Apache-2.0 */
/* permit: the store's answer to node_permit. The node's thread. */
#ifndef KV_KVD_PERMIT_H
#define KV_KVD_PERMIT_H

#include "multicast/node/base/node_permit.h"
#include "partition/engine/machine.h"

/* `oracle`: its machine, if the request has come to it, else NULL. `command` is scratch; a new body
 * is made in `room`. */
void permit_judge(struct node_permit *permit, const struct machine *oracle,
                  struct wire_command *command, struct kv_buffer *room);

/* The name of the verdict in an encoded answer; NULL if that is OK. */
const char *permit_refusal(kv_slice answer);

#endif
