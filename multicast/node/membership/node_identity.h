/* SPDX-License-Identifier: Apache-2.0 */
/* node_identity: what a data directory was made for: which node of which cluster, how many
 * partitions, and where each group's replicas are.
 *
 * That never changes once there are data, while a cluster file is quickly edited. So the directory
 * says it itself, in the file IDENTITY, and what it says counts:
 *
 *   a line "name: value" for each fact; the last one is "checksum:", XXH3-64 of all before it, in
 *   hexadecimal
 *
 * 1. It is compared before anything else is touched. Another cluster or node, or a format that this
 *    program does not know, ends the start.
 * 2. Different partitions or replicas are reported, and those of the data directory are used.
 * 3. Lines that this version does not know are kept as they are: later versions may add some.
 *
 * A data directory of version 0.1 has no such file, and gets one from its contents. */
#ifndef KV_NODE_NODE_IDENTITY_H
#define KV_NODE_NODE_IDENTITY_H

#include "multicast/node/base/node_settings.h"

/* This room for lines that this version does not know is more than will ever be needed. */
#define NODE_IDENTITY_OTHERS_BYTES 4096

struct node_identity {
    char name[NODE_CONFIG_NAME_BYTES_MAX + 1]; /* cluster name; empty if only the number is known */
    kv_cluster_id cluster;
    kv_node_id node;
    uint32_t log_version, state_version;      /* formats of the log and of checkpoints */
    uint32_t partitions;                      /* 0: not known */
    struct wire_config groups[KV_GROUPS_MAX]; /* each group's replicas; empty if not known */
    struct wire_level level;     /* the level in force, as far as this node has heard */
    struct wire_restore restore; /* the restore that made the directory; zero: none did */
    char others[NODE_IDENTITY_OTHERS_BYTES]; /* lines that this version does not know */
};

/* Make the identity of a new data directory. */
void node_identity_of(const struct node_config *config, kv_node_id self, struct node_identity *ret);

/* Read the file of a data directory. NOT_FOUND means that there is none. After CORRUPT, VERSION or
 * IO, `error` says what has failed and what to do. */
KV_MUST_CHECK enum status node_identity_read(const char *directory, struct node_identity *ret,
                                             struct node_error *error);

/* Write the file durably. This may fail with NO_SPACE or IO. */
KV_MUST_CHECK enum status node_identity_write(const char *directory,
                                              const struct node_identity *identity,
                                              struct node_error *error);

/* Compare a data directory with a cluster file. *config gets the directory's partitions and
 * replicas where those are known and differ, and each difference goes to `report`. FOREIGN means
 * that the directory belongs to another node or cluster; *config is then unchanged. */
KV_MUST_CHECK enum status node_identity_settle(const char *directory,
                                               const struct node_identity *identity,
                                               kv_node_id self, struct node_config *config,
                                               void (*report)(const char *line, void *context),
                                               void *report_context, struct node_error *error);

#endif
