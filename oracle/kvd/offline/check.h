/* SPDX-License-Identifier: Apache-2.0 */
/* check: the files of a stopped node, looked at offline: its log, and the checkpoints of its members.
 *
 * Each checkpoint is read in a process of its own, since damaged pages can make LMDB crash: that is damage found, too. Nothing
 * is changed, but LMDB may make a lock file. */
#ifndef KV_KVD_CHECK_H
#define KV_KVD_CHECK_H

#include <stdio.h>

#include "multicast/base/ids.h"
#include "multicast/base/status.h"
#include "multicast/file/file.h"
#include "partition/store/store_lmdb.h"

/* Print what is in the log, in IDENTITY and DIRECTORY, and below state/: a line or two for each. The status is that of the first
 * that is not good: of the log as log_verify, of checkpoints as check_states. */
enum status check_directory(const char *directory, FILE *output);

/* As many quarantined checkpoints of a group as a node makes. */
#define CHECK_QUARANTINED_MAX 8

/* The path of a group's checkpoint in a data directory: state/GROUP.damaged-NUMBER, or for the
 * number 0 the one in use. False: it does not exist. */
bool check_find_state(const char *directory, kv_group_id group, uint32_t number,
                      struct file_path *ret);

/* Return the options that open a group's checkpoint for reading. */
struct store_lmdb_options check_options(const char *path, kv_cluster_id cluster, kv_group_id group,
                                        kv_node_id node);

/* Verify all of one checkpoint, and print nothing. NOT_FOUND: it is empty. CORRUPT, FOREIGN,
 * VERSION, IO. */
enum status check_scrub(const char *path, kv_cluster_id cluster, kv_group_id group,
                        kv_node_id node);

/* The checkpoints in state/GROUP below a directory of this node: OK, also if there are none; CORRUPT, FOREIGN, VERSION, IO: of
 * the first one that is not good. Quarantined ones are printed too, but count only while the group has no other. */
enum status check_states(const char *directory, kv_cluster_id cluster, kv_node_id node,
                         FILE *output);

#endif
