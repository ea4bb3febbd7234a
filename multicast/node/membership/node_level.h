/* SPDX-License-Identifier: Apache-2.0 */
/* node_level: the feature level at a node, and who raises it (wire/level.h,
 * docs/reference/compatibility.md).
 *
 * 1. A node's own level is at least WIRE_LEVEL_BASE, even while its replicas replay an older log.
 * 2. A node that supports a higher level keeps telling the oracle's replicas so, by HELLO.
 * 3. The oracle's leader orders LEVEL when all nodes have just said so. The base needs no HELLO,
 *    so a lost node does not hold it back. A cluster without an id gets one from LEVEL. A new
 *    cluster does wait for every HELLO, because its first level decides its settings (founding.h).
 * 4. A node takes the level from its replicas or from its peers, whoever is first, and writes it
 *    into its data directory.
 *
 * Threads. The node's own. */
#ifndef KV_NODE_NODE_LEVEL_H
#define KV_NODE_NODE_LEVEL_H

#include "multicast/wire/message.h"

struct node;

struct node_level {
    struct wire_level written; /* the level in the file IDENTITY */
    struct node_knows {
        uint16_t level;
        kv_instant said_at;
    } knows[KV_NODES_MAX + 1];
    uint16_t common; /* the level that all nodes support, since `common_since` */
    kv_instant common_since;
    struct wire_level wanted; /* the LEVEL that this node orders as the oracle's leader */
    uint32_t partitions; /* partitions that it goes to; other destinations need another id [X1] */
    kv_message_id id;    /* id of that LEVEL */
    kv_instant quiet_until;  /* The log has just named a peer that is too old. */
    bool has_named_founders; /* The log has named the nodes that the first start waits for. */
};

#endif
