/* SPDX-License-Identifier: Apache-2.0 */
/* node_config: the cluster file: which nodes exist, which groups, and where their members are.
 *
 *     cluster: demo                # name; part of every frame and file
 *     partitions: 2                # groups 1..2; group 0 is the oracle
 *     nodes:
 *       - id: 1
 *         endpoint: tcp://127.0.0.1:7401
 *         listen: tcp://0.0.0.0:7401   # optional
 *         zone: eu-a                   # optional
 *         machine: db1                 # optional
 *     groups:                      # optional; default: three members each, spread over the nodes
 *       - id: 0
 *         members: [1, 2, 3]
 *
 * Unknown keys, missing keys, wrong types and impossible values are errors that name file and line. */
#ifndef KV_NODE_CONFIG_H
#define KV_NODE_CONFIG_H

#include "multicast/base/status.h"
#include "multicast/wire/zones.h"

#define NODE_CONFIG_NAME_BYTES_MAX 64
#define NODE_CONFIG_ERROR_BYTES    512

/* Members of a group unless the file says otherwise: survives one crash. */
#define NODE_CONFIG_MEMBERS_DEFAULT 3

/* Whom nodes talk to (docs/operations/security.md): everybody in plain; those, and others by TLS; only those with a key. */
enum node_security {
    NODE_SECURITY_UNSAID,
    NODE_SECURITY_NONE,
    NODE_SECURITY_BOTH,
    NODE_SECURITY_KEYS
};

/* "none", "both", "keys"; any other text, and NULL, is UNSAID. */
const char *node_security_name(enum node_security security);
enum node_security node_security_named(const char *name);

struct node_config {
    char name[NODE_CONFIG_NAME_BYTES_MAX + 1];
    enum node_security security;
    uint32_t partitions; /* 1..KV_GROUPS_MAX - 1 */
    uint32_t node_count; /* 1..KV_NODES_MAX */
    struct node_config_node {
        kv_node_id node;
        char endpoint[WIRE_ENDPOINT_BYTES_MAX];   /* what others are told */
        char listen[WIRE_ENDPOINT_BYTES_MAX];     /* "": the same */
        char machine[WIRE_MACHINE_BYTES_MAX + 1]; /* "": it shares none */
        char zone[WIRE_MACHINE_BYTES_MAX + 1];    /* the same */
    } nodes[KV_NODES_MAX];
    uint32_t group_count; /* partitions + 1; groups[g] is group g */
    struct wire_config groups[KV_GROUPS_MAX];
    char warning[NODE_CONFIG_ERROR_BYTES]; /* about its file, in the form of an error; or "" */
};

struct node_config_error {
    char text[NODE_CONFIG_ERROR_BYTES]; /* "cluster.yaml:7: ..." */
};

/* Read and check a cluster file. STATUS_INVALID, STATUS_NOT_FOUND, STATUS_IO: error says why. */
KV_MUST_CHECK enum status node_config_read(const char *path, struct node_config *ret,
                                           struct node_config_error *error);

/* One node that hosts everything, at endpoint: kvd --dev. partitions: 1..KV_GROUPS_MAX - 1. */
void node_config_single(struct node_config *ret, const char *endpoint, uint32_t partitions);

/* Members for the groups that have none: group g on the nodes g, g+1, g+2 (modulo the number of nodes), which spreads
 * leaders and load. If nodes share zones or machines: on the least loaded nodes that share least.
 * `size`: 1..KV_MEMBERS_MAX; a group gets fewer if there are fewer nodes. */
void node_config_spread(struct node_config *config, uint32_t size);

/* The node with this id, or NULL. */
const struct node_config_node *node_config_find(const struct node_config *config, kv_node_id node);

/* What a node binds. */
static inline const char *node_config_listen(const struct node_config_node *node)
{
    return node->listen[0] != '\0' ? node->listen : node->endpoint;
}

/* Whether group g has a member on node. */
bool node_config_hosts(const struct node_config *config, kv_group_id group, kv_node_id node);

/* Version 0 of the directory, of a store that began with `founded` partitions. Returns the groups that have a member on `self`. */
kv_group_set node_config_to_directory(const struct node_config *config, uint32_t founded,
                                      kv_node_id self, struct wire_directory *ret);

/* Set name, partitions, the nodes that are not out, and all groups, born or not, with their members. */
void node_config_of_directory(const struct wire_directory *directory, struct node_config *ret);

#endif
