/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_remove: what kvctl and kvd have made in the directory of a local cluster is known by its
 * name. Everything else there is the user's, and stays; so does what is behind a link, or on
 * another file system. */
#include <fnmatch.h>
#include <fts.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/kvctl/cli/confirm.h"
#include "client/kvctl/local/cluster.h"
#include "client/kvctl/local/cluster_file.h"
#include "client/kvctl/cli/target.h"
#include "multicast/file/file.h"
#include "client/kvctl/local/security.h"

#define DATA  "/data?(.restoring|/restoring)"
#define STATE DATA "/state/+([0-9])?(.next|.old|.image|.incoming|.backup|.damaged-+([0-9]))"

/* Below node-N and gate. */
static const char *const ours[] = {
    "",
    "/@(log|links|pid|addresses?(.old)|password|role|anonymous|paging)?(.new)",
    DATA,
    DATA "/@(DIRECTORY|IDENTITY|INIT|META|LOCK|PEERS|ALARM|CLOSED|USERS|PROGRAMS|AUDIT)?(.new)",
    DATA "/@(wal|state|procedures)",
    DATA "/procedures/@(STRIKES|+([0-9a-f]).so?(.new))",
    DATA "/wal/+([0-9]).@(seg|new)",
    STATE,
    STATE "/@(data.mdb?(.new)|lock.mdb|entries?(.new))",
};

static bool is_ours(const char *below)
{
    for (size_t i = 0; i < sizeof(ours) / sizeof(ours[0]); i++) {
        if (fnmatch(ours[i], below, FNM_EXTMATCH) == 0) {
            return true;
        }
    }
    return false;
}

/* The first failure is kept in *error. */
static void remove_file(const char *path, struct file_error *error)
{
    (void)file_unlink(NULL, path, error->text[0] == '\0' ? error : NULL);
}

static void remove_node(const struct kvctl_cluster *cluster, uint32_t node,
                        struct file_error *error)
{
    struct file_path root;
    const int size =
        snprintf(root.text, sizeof(root.text), "%s", kvctl_node_path(&cluster->local, node, ""));
    FTS *walk = fts_open((char *[]){root.text, NULL}, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);
    if (walk == NULL) {
        return;
    }
    for (FTSENT *entry = fts_read(walk); entry != NULL; entry = fts_read(walk)) {
        if (!is_ours(entry->fts_path + size) || entry->fts_info == FTS_SL) {
            fts_set(walk, entry, FTS_SKIP);
            if (entry->fts_info != FTS_DP) {
                kvctl_note(cluster->options, "note: %s does not belong to the cluster and was kept",
                           entry->fts_path);
            }
        } else if (entry->fts_info == FTS_F) {
            remove_file(entry->fts_path, error);
        } else if (entry->fts_info == FTS_DP) {
            (void)rmdir(entry->fts_path); /* unless something stays in it */
        }
    }
    fts_close(walk);
}

static void remove_delays(const struct kvctl_cluster *cluster)
{
    struct file_path path;
    if (cluster->file.nodes[0].zone[0] != '\0' &&
        file_path_join(&path, cluster->local.directory, KVCTL_DELAYS_NAME, NULL) == STATUS_OK) {
        (void)unlink(path.text);
    }
}

enum kvctl_exit kvctl_cluster_remove(const struct kvctl_cluster *cluster)
{
    struct file_error error = {""};
    struct file_path path;
    remove_node(cluster, KVCTL_GATE, &error);
    for (uint32_t i = 0; i < cluster->file.node_count; i++) {
        remove_node(cluster, cluster->file.nodes[i].node.value, &error);
    }
    snprintf(path.text, sizeof(path.text), "%s/" KVCTL_FILE_NAME, cluster->local.directory);
    if (error.text[0] == '\0' &&
        kvctl_cluster_file_is_made(path.text)) { /* last: the next try needs it */
        kvctl_cluster_remove_keys(cluster);
        remove_delays(cluster);
        remove_file(path.text, &error);
    }
    return error.text[0] == '\0' ? KVCTL_EXIT_OK
                                 : kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE, "%s: %s",
                                              cluster->command->name, error.text);
}

enum kvctl_exit kvctl_cluster_confirm(const struct kvctl_cluster *cluster)
{
    const struct kvctl_options *options = cluster->options;
    if (!kvctl_is_typed(options) ||
        kvctl_agrees(options, STDIN_FILENO, "Destroy the cluster in %s, with all its data?",
                     cluster->local.directory)) {
        return KVCTL_EXIT_OK;
    }
    return kvctl_fail(options, kvctl_interrupted() ? KVCTL_EXIT_INTERRUPTED : KVCTL_EXIT_FAILURE,
                      "cluster destroy: nothing was done");
}
