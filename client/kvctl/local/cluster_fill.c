/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_fill: `kvd restore` makes the data of each node of a new local cluster from a backup. */
#include <stdio.h>

#include "client/kvctl/cli/progress.h"
#include "client/kvctl/local/cluster.h"
#include "multicast/base/clock.h"

enum kvctl_exit kvctl_cluster_fill(struct kvctl_cluster *cluster)
{
    struct kvctl_progress progress;
    char error[2048];
    char part[32];
    const uint64_t clock = kv_unix_us();
    const uint32_t count = cluster->file.node_count;
    kvctl_progress_begin(&progress, cluster->options, "restore");
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t node = cluster->file.nodes[i].node.value;
        if (kvctl_interrupted()) {
            return kvctl_fail(cluster->options, KVCTL_EXIT_INTERRUPTED, "restore: interrupted");
        }
        if (!kvctl_process_restore(&cluster->local, node, cluster->backup, clock, error,
                                   sizeof(error))) {
            return kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE, "restore: %s", error);
        }
        snprintf(part, sizeof(part), "node %u of %u", i + 1, count);
        kvctl_progress_tell(&progress, part, cluster->backup_bytes, cluster->backup_bytes);
    }
    return KVCTL_EXIT_OK;
}
