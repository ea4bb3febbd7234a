/* SPDX-License-Identifier: Apache-2.0 */
/* node_directory: a node's copy of the directory, and the members that follow from it.
 * [docs/internals/protocol/elastic.md, N3, N5-N7]
 *
 * 1. It learns from the oracle's member here, from the leaders here, and from the NEWS of other
 *    nodes; and tells them what it has learnt.
 * 2. It is kept in the file DIRECTORY, with the groups that have a member here. Without that file
 *    the cluster file counts.
 * 3. A cluster that has never changed has no such file, and sends no NEWS.
 *
 * Threads. The node's own. */
#ifndef MULTICAST_NODE_NODE_DIRECTORY_H
#define MULTICAST_NODE_NODE_DIRECTORY_H

#include "multicast/node/node.h"

struct node_directory {
    struct wire_directory copy;
    /* The same, as the rest of the node reads it: nodes that are not out, members as they are
     * known. */
    struct node_config config;
    kv_group_set hosted;
    bool unsaved;
    struct kv_buffer bytes; /* of the copy */
    kv_instant look_at, homes_at, round_at, change_at;
    uint16_t round; /* the node that was told last for no reason */
    struct node_told {
        bool due;
        bool down; /* the link to it, at the last look */
        kv_instant heard_at;
        char endpoint[WIRE_ENDPOINT_BYTES_MAX]; /* as it says itself; "": it has not */
    } of[KV_NODES_MAX + 1];
};

/* The file in a data directory. NOT_FOUND: there is none. CORRUPT, IO, NO_SPACE: error says what to
 * do. */
KV_MUST_CHECK enum status node_directory_read(const char *path, struct wire_directory *ret,
                                              kv_group_set *ret_hosted, struct node_error *error);
KV_MUST_CHECK enum status node_directory_write(const char *path,
                                               const struct wire_directory *directory,
                                               kv_group_set hosted, struct node_error *error);

/* Before recovery: sets node->config. */
KV_MUST_CHECK enum status node_directory_open(struct node *node, struct node_error *error);
void node_directory_close(struct node_directory *directory);

/* At the beginning of each turn. */
void node_directory_turn(struct node *node);

void node_directory_on_news(struct node *node, kv_node_id from, const struct wire_news *news);

/* A node has just started, or is out and may not know it. */
void node_directory_tell(struct node *node, kv_node_id to);
void node_directory_on_stranger(struct node *node, kv_node_id from);

/* Write the file with these members. False: that has failed, and nothing has changed. */
bool node_directory_save(struct node *node, kv_group_set hosted);

/* [isolation.md, I2] Whether leaders here log offers, by the settings and the map. */
bool node_directory_wants_offers(const struct node *node);

/* Append its notes for a status. */
void node_directory_notes(const struct node *node, struct kv_buffer *ret);

/* node_failure_domains.c: append this node's labels, and the problems of replicas that fail together. */
void node_failure_domains_notes(const struct node *node, struct kv_buffer *ret);

/* node_members.c: open the members that are wanted, and close those that are gone. */
void node_members_follow(struct node *node);

#endif
