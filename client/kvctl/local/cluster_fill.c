/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_fill: `kvd restore` makes the data of each node of a new local cluster from a backup. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "client/kvctl/cli/progress.h"
#include "client/kvctl/local/cluster.h"
#include "multicast/base/clock.h"

#define WARNING_PREFIX "kvd: warning: "

struct filling {
    const struct kvctl_cluster *cluster;
    struct kvctl_progress progress;
    char part[32];
    uint32_t node;
    uint32_t warning_node; /* the first that has warned; the others would repeat it */
};

static bool hear(void *context, const char *line)
{
    struct filling *filling = context;
    const uint64_t bytes = filling->cluster->backup_bytes;
    if (strncmp(line, BACKUP_PROGRESS_PREFIX, strlen(BACKUP_PROGRESS_PREFIX)) == 0) {
        const uint64_t thousandths = strtoull(line + strlen(BACKUP_PROGRESS_PREFIX), NULL, 10);
        kvctl_progress_tell(&filling->progress, filling->part, (bytes - 1) * thousandths / 1000,
                            bytes);
        return true;
    }
    if (strncmp(line, WARNING_PREFIX, strlen(WARNING_PREFIX)) != 0) {
        return false;
    }
    if (filling->warning_node == 0 || filling->warning_node == filling->node) {
        filling->warning_node = filling->node;
        kvctl_progress_clear(&filling->progress);
        kvctl_warn(filling->cluster->options, "%s", line + strlen(WARNING_PREFIX));
    }
    return true;
}

static enum kvctl_exit fill_nodes(struct filling *filling, struct kvctl_restore restore)
{
    const struct kvctl_cluster *cluster = filling->cluster;
    const uint32_t count = cluster->file.node_count;
    char error[2048];
    kvctl_progress_begin(&filling->progress, cluster->options, "restore");
    kvctl_progress_expect(&filling->progress, count * cluster->backup_bytes);
    for (uint32_t i = 0; i < count; i++) {
        filling->node = cluster->file.nodes[i].node.value;
        snprintf(filling->part, sizeof(filling->part), "node %u of %u", i + 1, count);
        if (kvctl_interrupted()) {
            return kvctl_fail(cluster->options, KVCTL_EXIT_INTERRUPTED, "restore: interrupted");
        }
        if (!kvctl_process_restore(&cluster->local, filling->node, restore, error, sizeof(error))) {
            kvctl_progress_clear(&filling->progress);
            return kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE, "restore: %s", error);
        }
        kvctl_progress_tell(&filling->progress, filling->part, cluster->backup_bytes,
                            cluster->backup_bytes);
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_cluster_fill(struct kvctl_cluster *cluster)
{
    struct filling filling = {.cluster = cluster};
    struct kvctl_restore restore = {
        .file = cluster->backup, .clock = kv_unix_us(), .hear = hear, .context = &filling};
    enum kvctl_exit code = KVCTL_EXIT_OK;
    int key_file = -1;
    /* The key may have come from a pipe, and must not reach a disk. */
    if (cluster->backup_key != NULL) {
        key_file = memfd_create("backup-key", MFD_CLOEXEC);
        snprintf(restore.key_path, sizeof restore.key_path, "/proc/%d/fd/%d", (int)getpid(),
                 key_file);
        if (key_file < 0 ||
            backup_key_write(cluster->backup_key, key_file, restore.key_path, NULL) != STATUS_OK) {
            code = kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE,
                              "restore: cannot pass the key to kvd: %s", strerror(errno));
        }
    }
    setenv(BACKUP_PROGRESS_VARIABLE, "1", 1);
    code = code == KVCTL_EXIT_OK ? fill_nodes(&filling, restore) : code;
    file_close(NULL, &key_file);
    return code;
}
