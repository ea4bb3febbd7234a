/* SPDX-License-Identifier: Apache-2.0 */
/* node_identity: what a data directory was made for: which node of which cluster, how many
 * partitions, who the members of each group are.
 *
 * That never changes once there are data, while a cluster file is quickly edited. So the directory
 * says it itself, in the file IDENTITY, and what it says counts:
 *
 *   a line "name: value" for each fact; the last one is "checksum:", XXH3-64 of all before it, in
 *   hexadecimal
 *
 * 1. It is compared before anything else is touched. Another cluster or node, or a form that this
 *    program does not know, ends the start.
 * 2. Other partitions or members are told, and those of the directory are used.
 * 3. Lines that this version does not know are kept as they are: later versions may add some.
 *
 * A directory that has none, of version 0.1, gets one from what is in it. */
#ifndef KV_NODE_NODE_IDENTITY_H
#define KV_NODE_NODE_IDENTITY_H

#include "multicast/node/base/node_settings.h"

/* Of lines that this version does not know: more than will ever be needed. */
#define NODE_IDENTITY_OTHERS_BYTES 4096

struct node_identity {
    char name[NODE_CONFIG_NAME_BYTES_MAX + 1]; /* of the cluster; empty: only its number is known */
    kv_cluster_id cluster;
    kv_node_id node;
    uint32_t log_version, state_version;      /* forms of the log and of checkpoints */
    uint32_t partitions;                      /* 0: not known */
    struct wire_config groups[KV_GROUPS_MAX]; /* members; none: not known */
    struct wire_level level;                  /* in force, as far as this node has heard */
    struct wire_restore restore;              /* that made the directory; zero: none did */
    char others[NODE_IDENTITY_OTHERS_BYTES];  /* lines */
};

/* What a new directory is made for. */
void node_identity_of(const struct node_config *config, kv_node_id self, struct node_identity *ret);

/* Read the file of a directory. NOT_FOUND: there is none. CORRUPT, VERSION, IO: error says what and
 * what to do. */
KV_MUST_CHECK enum status node_identity_read(const char *directory, struct node_identity *ret,
                                             struct node_error *error);

/* Write it, durably. NO_SPACE, IO. */
KV_MUST_CHECK enum status node_identity_write(const char *directory,
                                              const struct node_identity *identity,
                                              struct node_error *error);

/* Compare a directory with a cluster file; *config gets the partitions and members of the
 * directory, where those are known and others, and each difference is told to `report`. FOREIGN:
 * the directory is that of another node or cluster; *config is as before. */
KV_MUST_CHECK enum status node_identity_settle(const char *directory,
                                               const struct node_identity *identity,
                                               kv_node_id self, struct node_config *config,
                                               void (*report)(const char *line, void *context),
                                               void *report_context, struct node_error *error);

#endif
