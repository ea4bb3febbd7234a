/* SPDX-License-Identifier: Apache-2.0 */
/* restore: a new local cluster whose nodes begin with the file of a backup. kvd makes each node's data (kvd restore), then it is a
 * cluster start like any other. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/kvctl/backup/backup.h"
#include "client/kvctl/backup/backup_commands.h"
#include "client/kvctl/local/cluster.h"
#include "client/kvctl/local/cluster_file.h"
#include "client/kvctl/admin/elastic.h"
#include "client/kvctl/cli/progress.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/service/service_backup.h"
#include "client/lib/kv_backup.h"
#include "partition/backup/backup_chain.h"

static enum kvctl_exit find_source(struct kvctl_backup_input *source, const char *word)
{
    struct stat about;
    if (strcmp(word, "-") != 0 && stat(word, &about) == 0 && S_ISDIR(about.st_mode)) {
        return kvctl_backup_newest(source->options, source->key, word, &source->path);
    }
    if (source->options->at != NULL) {
        return kvctl_fail(
            source->options, KVCTL_EXIT_USAGE,
            "restore: %s is not a directory; with --at, give the directory of the backups", word);
    }
    return kvctl_backup_input_open(source, word);
}

static enum kvctl_exit check_file(struct kvctl_cluster *cluster, struct kvctl_backup_input *source)
{
    struct kvctl_progress progress;
    const enum kvctl_exit code = kvctl_backup_input_check(source, &cluster->head);
    if (code == KVCTL_EXIT_OK) {
        cluster->backup_bytes = source->bytes;
        cluster->backup_key = source->key;
        kvctl_progress_begin(&progress, cluster->options, "restore");
        kvctl_progress_tell(&progress, "check", source->bytes, source->bytes);
    }
    return code;
}

/* The backup of a BFT service is loaded by ordinary writes, into a cluster that starts empty. */
static enum kvctl_exit load_signed(struct kvctl_cluster *cluster)
{
    const struct kvctl_options *options = cluster->options;
    struct kvctl_target target;
    kv_client *client = NULL;
    enum kvctl_exit code = kvctl_target_of_path(options, cluster->local.directory, &target);
    code = code == KVCTL_EXIT_OK ? kvctl_connect(options, &target, &client) : code;
    const char *why = code == KVCTL_EXIT_OK
                          ? service_backup_load(cluster->load_context, &client, options,
                                                kvctl_timeout_ms(options, SERVICE_START_MS))
                          : NULL;
    code = why == NULL ? code
                       : kvctl_fail(options, KVCTL_EXIT_UNAVAILABLE,
                                    "restore: loading the backup has failed: %s", why);
    const struct service_backup *backup = cluster->load_context;
    if (code == KVCTL_EXIT_OK && kv_backup_record(client, backup->created_us) != KV_OK) {
        kvctl_warn(options,
                   "restore: it is complete, but status may not show the backup's time: %s",
                   kv_client_error(client));
    }
    kv_client_close(&client);
    kvctl_target_close(&target);
    return code;
}

static enum kvctl_exit check_signed(struct kvctl_cluster *cluster, const char *pipe,
                                    struct service_backup *ret)
{
    const char *why = service_backup_open(cluster->backup, ret);
    if (why != NULL) {
        return kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE, "restore: %s: %s",
                          pipe != NULL ? pipe : cluster->backup, why);
    }
    kvctl_note(cluster->options,
               "note: the backup is signed by the service with the key %s; compare that with its "
               "client file",
               seal_text_of(ret->key.bytes).text);
    cluster->head.partitions = 1;
    memcpy(cluster->head.cluster, ret->name, sizeof ret->name);
    cluster->load = load_signed;
    cluster->load_context = ret;
    return KVCTL_EXIT_OK;
}

/* Nothing is in the directory but what kvctl itself has just put there. */
static enum kvctl_exit check_directory(struct kvctl_cluster *cluster)
{
    const char *path = cluster->local.directory;
    return file_is_empty(path) != 0
               ? KVCTL_EXIT_OK
               : kvctl_fail(cluster->options, KVCTL_EXIT_USAGE,
                            "restore: %s is not empty; give another --dir", path);
}

static enum kvctl_exit start(struct kvctl_cluster *cluster, bool is_secured)
{
    const struct kvctl_options *given = cluster->options;
    struct kvctl_options *options = memcpy(kv_alloc(sizeof *options), given, sizeof *options);
    const bool follows_backup = is_secured && !kvctl_given(given, KVCTL_OPTION_SECURE) &&
                                !kvctl_given(given, KVCTL_OPTION_NO_SECURE);
    options->given[KVCTL_OPTION_SECURE] |= follows_backup;
    cluster->options = options;
    const enum kvctl_exit code = kvctl_cluster_start(cluster);
    cluster->options = given;
    if (follows_backup) {
        kvctl_note(given, "note: the backup is that of a secured cluster, or an older one with "
                          "users, so its copy requires "
                          "TLS; --no-secure restores it without");
    }
    if (code == KVCTL_EXIT_OK && kvctl_given(options, KVCTL_OPTION_SECURE)) {
        kvctl_note(given, "note: the users come from the backup and need new certificates; check "
                          "'kvctl user list'");
    }
    kv_free(options);
    return code;
}

enum kvctl_exit kvctl_run_restore(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    struct kvctl_cluster *cluster = kvctl_cluster_new(command, options);
    struct backup_key *key = NULL;
    enum kvctl_exit code = kvctl_backup_key(options, &key);
    struct kvctl_backup_input source = {.options = options, .command = "restore", .key = key};
    kvctl_catch_signals();
    code = code == KVCTL_EXIT_OK
               ? find_source(&source, kvctl_arguments_of(command, options).words[0])
               : code;
    char *absolute = realpath(source.path.text, NULL); /* kvd has other directories */
    cluster->backup = absolute == NULL ? source.path.text : absolute;
    struct service_backup of_service = {0};
    if (code == KVCTL_EXIT_OK) {
        code = service_is_backup(cluster->backup) ? check_signed(cluster, source.pipe, &of_service)
                                                  : check_file(cluster, &source);
    }
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_open(cluster, false) : code;
    code = code == KVCTL_EXIT_OK ? check_directory(cluster) : code;
    if (code == KVCTL_EXIT_OK) {
        code =
            start(cluster, cluster->load == NULL && backup_file_is_secured(cluster->backup, key));
    }
    kvctl_backup_input_close(&source);
    backup_key_destroy(&key);
    if (code == KVCTL_EXIT_OK && options->partitions != 0) {
        code = kvctl_partitions_resize(command, options, cluster->local.directory);
    }
    free(absolute);
    service_backup_close(&of_service);
    kvctl_cluster_close(cluster);
    return kvctl_flush(options, code);
}
