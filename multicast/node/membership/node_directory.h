/* SPDX-License-Identifier: Apache-2.0 */
/* node_directory: a node's copy of the cluster map, and the replicas that follow from it.
 * [docs/internals/protocol/elastic.md, N3, N5-N7]
 *
 * 1. The node learns from the oracle's replica here, from the leaders here, and from the NEWS of
 *    other nodes, and tells them what it has learnt.
 * 2. The map is kept in the file DIRECTORY, with the groups that have a replica here. Without that
 *    file the cluster file counts.
 * 3. A cluster that has never changed has no such file, and sends no NEWS.
 *
 * Threads. The node's own. */
#ifndef MULTICAST_NODE_NODE_DIRECTORY_H
#define MULTICAST_NODE_NODE_DIRECTORY_H

#include "multicast/node/base/node_settings.h"

struct node_directory {
    struct wire_directory copy;
    /* The rest of the node reads the map in this form: the nodes that are not out, and the known
     * replicas. */
    struct node_config config;
    kv_group_set hosted;
    bool unsaved;
    uint64_t file_bytes;    /* 0: the file has not been checked since it was written */
    struct kv_buffer bytes; /* `copy`, encoded */
    kv_instant homes_at, round_at, change_at;
    uint16_t round; /* the node that the periodic round told last */
    struct node_told {
        bool due;
        bool down; /* the link to that node was down at the last tick */
        kv_instant heard_at;
        char endpoint[WIRE_ENDPOINT_BYTES_MAX]; /* that node's own report; "" if there is none */
    } of[KV_NODES_MAX + 1];
};

/* Read or write the file DIRECTORY in a data directory. NOT_FOUND means that there is none. After
 * CORRUPT, IO or NO_SPACE, `error` says what to do. */
KV_MUST_CHECK enum status node_directory_read(const char *path, struct wire_directory *ret,
                                              kv_group_set *ret_hosted, struct node_error *error);
KV_MUST_CHECK enum status node_directory_write(const char *path,
                                               const struct wire_directory *directory,
                                               kv_group_set hosted, struct node_error *error);

void node_directory_close(struct node_directory *directory);

/* Send the map to a node that has just started, or is out and may not know it. */
void node_directory_tell(struct node *node, kv_node_id to);

/* node_failure_domains.c: append this node's labels, and the problems of replicas that fail
 * together. */
void node_failure_domains_notes(const struct node *node, struct kv_buffer *ret);

#endif
