/* SPDX-License-Identifier: Apache-2.0 */
/* node_level: the feature level at a node, and who raises it (wire/level.h,
 * docs/reference/compatibility.md).
 *
 * 1. A node that knows more than is in force says so to the oracle's members, again and again, by
 *    HELLO.
 * 2. The oracle's leader orders LEVEL when all nodes have just said so; a cluster without an epoch
 *    gets one by it.
 * 3. A node takes the level from its members or from its peers, whoever is first, and writes it
 *    into its directory.
 *
 * Threads. The node's own. */
#ifndef KV_NODE_NODE_LEVEL_H
#define KV_NODE_NODE_LEVEL_H

#include "multicast/wire/message.h"

struct node;

struct node_level {
    struct wire_level written; /* in the directory */
    struct node_knows {
        uint16_t level;
        kv_instant said_at;
    } knows[KV_NODES_MAX + 1];
    uint16_t common; /* what all nodes know, and since when that is so */
    kv_instant common_since;
    struct wire_level wanted; /* by this node as the oracle's leader */
    uint32_t partitions;      /* that it goes to: other destinations need another id [X1] */
    kv_message_id id;         /* of that LEVEL */
};

#endif
