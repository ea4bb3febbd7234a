/* SPDX-License-Identifier: Apache-2.0 */
/* node_init: the file INIT, which allows a node to bootstrap a cluster alone.
 *
 * A node that has no peers in its cluster file cannot ask anybody whether an empty data directory
 * is a new cluster, a lost disk or a volume that is not mounted. So it bootstraps only where it
 * finds this file. The permission is in the data directory, and not in an option, because it must
 * vanish together with the data. It has no effect once the directory has a cluster id. */
#ifndef MULTICAST_CONFIG_NODE_INIT_H
#define MULTICAST_CONFIG_NODE_INIT_H

#include "multicast/file/file.h"

#define NODE_INIT_FILE "INIT"

/* Write the file durably. The directory is created if it is missing, but its parent is not. */
KV_MUST_CHECK enum status node_init_write(const char *directory, struct file_error *error);

bool node_init_exists(const char *directory);

#endif
