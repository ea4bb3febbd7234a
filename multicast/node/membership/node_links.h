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
#include "multicast/node/node.h"

struct node_links {
    kv_instant look_at;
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

/* Listen, and connect to the nodes of the configuration. Statuses of net_server_open and
 * net_server_connect. */
KV_MUST_CHECK enum status node_links_open(struct node *node, struct node_error *error);

/* A node is at this endpoint from now on; "": it is gone. A failure changes nothing. */
KV_MUST_CHECK enum status node_links_set(struct node *node, kv_node_id peer, const char *endpoint);

/* In each turn, before the members look at the time. True ten times a second. */
bool node_links_turn(struct node *node);

/* Follow the cluster file and the file of faults, if they have changed. */
void node_links_read_files(struct node *node);

/* After something was sent to a replica that catches up: tell the members of links that have enough
 * of that waiting. */
void node_links_note_crowds(struct node *node);

/* The nodes as the sender of the last frame can reach them; returns how many. Valid until the next
 * call. */
uint32_t node_links_welcome(struct node *node, struct wire_node ret[KV_NODES_MAX]);

/* A running voter of this node's groups that has not reached it since its start, in the first two
 * minutes; else KV_NODE_NONE. */
kv_node_id node_links_awaited(const struct node *node);

/* How many peers are not connected. */
uint32_t node_links_down(const struct node *node);

/* Append a note (wire_status_reply) for each peer that is not connected. */
void node_links_notes(const struct node *node, struct kv_buffer *ret);

#endif
