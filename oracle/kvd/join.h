/* SPDX-License-Identifier: Apache-2.0 */
/* join: kvd --join: what a node without a cluster file has to know. It asks only if its data
 * directory does not tell. */
#ifndef ORACLE_KVD_JOIN_H
#define ORACLE_KVD_JOIN_H

#include "multicast/node/node.h"

struct join_settings {
    const char *endpoints; /* HOST:PORT,... of other nodes */
    const char *directory;
    const char *identity; /* the node's identity file, or NULL */
    const char *listen;   /* HOST:PORT; NULL: where the cluster expects it */
    kv_node_id self;
    /* The cluster file with --or-join, otherwise NULL. The node then waits until it has been added,
     * and keeps its registered address whatever it listens on. */
    const struct node_config *file;
};

/* STATUS_NETWORK: nobody answers. STATUS_INVALID: the cluster has no such node. Or a status of
 * node_directory_read. */
KV_MUST_CHECK enum status join_cluster(const struct join_settings *settings,
                                       struct wire_directory *ret, struct node_config *ret_config,
                                       struct node_error *error);

/* Listen for some seconds, and return whether a cluster has sent its map, which is the first thing
 * that its nodes send to a peer. This reads only `identity`, `listen` and `self`. */
bool join_overhear(const struct join_settings *settings, struct wire_directory *ret);

#endif
