/* SPDX-License-Identifier: Apache-2.0 */
/* node_host: what the program around a node has to say of the node as a whole. Called on the node's
 * thread. */
#ifndef MULTICAST_NODE_NODE_HOST_H
#define MULTICAST_NODE_NODE_HOST_H

#include "multicast/wire/directory.h"
#include "multicast/wire/message.h"

struct node_host {
    /* Whether it has what a new member needs; until then none is made, so none gets a vote. */
    bool (*is_equipped)(void *context, const struct wire_wanted *wanted);
    /* Whether it has what this entry of a log needs; until then a learner does not take it. */
    bool (*can_execute)(void *context, const struct wire_entry *entry);
    void (*notes)(void *context, struct kv_buffer *ret); /* by node_note */
    void *context;
};

#endif
