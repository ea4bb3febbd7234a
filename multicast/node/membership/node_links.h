/* SPDX-License-Identifier: Apache-2.0 */
/* node_links: where a node listens, where its peers are, and what its members hear of the links to
 * them (docs/internals/transports.md).
 *
 * The cluster file is read again when it changes: an endpoint that differs from the version before
 * takes effect at once.
 *
 * Threads. The node's own. Inputs are borrowed until the call returns. */
#ifndef KV_NODE_NODE_LINKS_H
#define KV_NODE_NODE_LINKS_H

#include "multicast/net/net.h"
#include "multicast/node/base/node_settings.h"

struct node_links {
    uint64_t file_stamp, faults_stamp; /* of the files as they were read last */
    struct node_config file;
    uint16_t last; /* the highest id that had an endpoint */
    struct node_link {
        char endpoint[WIRE_ENDPOINT_BYTES_MAX]; /* "": there is no such node */
        char welcomed[NAMES_ENDPOINT_BYTES];    /* scratch of node_links_welcome */
        bool full, crowded;                     /* as the members were told */
        bool heard;                             /* since this node started */
    } of[KV_NODES_MAX + 1];
};

/* A node is at this endpoint from now on; "": it is gone. A failure changes nothing. */
KV_MUST_CHECK enum status node_links_set(struct node *node, kv_node_id peer, const char *endpoint);

#endif
