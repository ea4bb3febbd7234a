/* SPDX-License-Identifier: Apache-2.0 */
/* alone: see the header. */
#include "oracle/kvd/alone.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "multicast/config/node_init.h"
#include "multicast/node/membership/node_identity.h"
#include "oracle/kvd/join.h"
#include "oracle/kvd/monitor/monitor_log.h"
#include "oracle/kvd/offline/restore.h"

/* This pause keeps the loop of --or-join slow if the node cannot listen. */
#define RETRY_MS 100

/* Return whether any part of a node is there. A directory that cannot be read counts too, so that
 * the start reports that failure. */
static bool has_files(const char *directory)
{
    static const char *const names[] = {"META", "IDENTITY", "wal", "state"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct file_path path;
        if (file_path_join(&path, directory, names[i], NULL) != STATUS_OK ||
            access(path.text, F_OK) == 0 || errno != ENOENT) {
            return true;
        }
    }
    return restore_is_unfinished(directory);
}

bool alone_may_bootstrap(const struct kvd_options *options, const struct node_config *config)
{
    return config->node_count > 1 || options->is_new_cluster || options->first_backup != NULL ||
           node_init_exists(options->directory);
}

bool alone_must_wait(const struct kvd_options *options, const struct node_config *config)
{
    return !alone_may_bootstrap(options, config) && !has_files(options->directory);
}

static void explain(enum node_severity severity, const char *directory, const char *state)
{
    char line[2 * NODE_ERROR_BYTES];
    (void)snprintf(line, sizeof line,
                   "%.200s has no data, and %s; if the cluster exists, mount its volume, start its "
                   "other nodes, or restore a backup; to create a new, empty cluster, run 'kvd "
                   "init %.200s'",
                   directory, state, directory);
    monitor_log(severity, line, NULL);
}

bool alone_await_start(const struct kvd_options *options, const struct node_config *config,
                       const char *key_path)
{
    const enum node_security security =
        options->security != NODE_SECURITY_UNSAID ? options->security : config->security;
    const bool has_key = security != NODE_SECURITY_NONE && access(key_path, F_OK) == 0;
    const struct join_settings settings = {.identity = has_key ? key_path : NULL,
                                           .listen = node_config_listen(&config->nodes[0]),
                                           .self = config->nodes[0].node};
    struct wire_directory *map = kv_alloc(sizeof *map);
    bool may_start = false;
    explain(NODE_WARN, options->directory, "this node waits for a cluster to contact it");
    do {
        (void)poll(NULL, 0, RETRY_MS);
        may_start = join_overhear(&settings, map) || !alone_must_wait(options, config);
    } while (!may_start && options->or_join);
    if (!may_start) {
        explain(NODE_ERROR, options->directory, "no other node has contacted this one");
    }
    kv_free(map);
    return may_start;
}

/* Root acts as the owner of the directory or its parent, so that the node can use the result. */
static void become_owner(const char *directory)
{
    struct file_path parent;
    struct stat facts;
    const bool is_known =
        stat(directory, &facts) == 0 ||
        (file_path_parent(&parent, directory, NULL) == STATUS_OK && stat(parent.text, &facts) == 0);
    if (is_known && geteuid() == 0 && setgid(facts.st_gid) == 0) {
        (void)!setuid(facts.st_uid);
    }
}

enum status alone_init(const char *directory)
{
    struct file_error error;
    struct node_identity *identity = kv_alloc(sizeof *identity);
    const bool has_cluster =
        node_identity_read(directory, identity, &(struct node_error){{0}}) == STATUS_OK &&
        identity->level.epoch.value != 0;
    kv_free(identity);
    if (has_cluster) {
        printf("%s holds a cluster already; nothing was changed\n", directory);
        return STATUS_OK;
    }
    become_owner(directory);
    const enum status status = node_init_write(directory, &error);
    if (status == STATUS_OK) {
        printf("a node that starts on %s may now create a new cluster\n", directory);
    } else {
        fprintf(stderr, "kvd: init: %s\n", error.text);
    }
    return status;
}
