/* SPDX-License-Identifier: Apache-2.0 */
/* node_links: where a node listens, where its peers are, and what its replicas hear of the links to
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
    uint64_t file_stamp, faults_stamp; /* stamps of the two files when they were last read */
    struct node_config file;
    uint16_t last; /* the highest id that had an endpoint */
    struct node_link {
        char endpoint[WIRE_ENDPOINT_BYTES_MAX]; /* "": there is no such node */
        char welcomed[NAMES_ENDPOINT_BYTES];    /* scratch for node_links_welcome */
        bool full, crowded;                     /* the state that the replicas were last told */
        bool heard; /* the peer has sent a frame since this node started */
    } of[KV_NODES_MAX + 1];
};

/* Set a node's endpoint, which is "" if the node is gone. A failure changes nothing. */
KV_MUST_CHECK enum status node_links_set(struct node *node, kv_node_id peer, const char *endpoint);

#endif
