/* SPDX-License-Identifier: Apache-2.0 */
/* restore: a new local cluster whose nodes begin with the file of a backup. kvd makes each node's data (kvd restore), then it is a
 * cluster start like any other. */
#include <errno.h>
#include <fcntl.h>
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
#include "partition/backup/backup_chain.h"

/* Bytes that are copied from a pipe at once. */
#define SPOOL_BYTES 65536

/* The file to restore. A pipe is copied first, because the check and each node read all of it. */
struct source {
    struct file_path path;
    const char *pipe; /* what to call it; NULL: `path` is no copy */
};

/* The checking of the file, as it is told. */
struct checking {
    struct kvctl_progress progress;
    uint64_t total;
};

static void tell(void *context, uint64_t done, uint64_t total)
{
    struct checking *checking = context;
    checking->total = total;
    kvctl_progress_tell(&checking->progress, "check", done, total);
}

/* False: errno says why. */
static bool copy_all(int from, FILE *to)
{
    char piece[SPOOL_BYTES];
    ssize_t size = 1;
    while (size != 0 && !kvctl_interrupted()) {
        size = read(from, piece, sizeof piece);
        if (size < 0 ? errno != EINTR : fwrite(piece, 1, (size_t)size, to) != (size_t)size) {
            return false;
        }
    }
    return fflush(to) == 0;
}

static enum kvctl_exit spool(const struct kvctl_options *options, int from, const char *name,
                             struct source *ret)
{
    const char *directory = getenv("TMPDIR");
    directory = directory == NULL || directory[0] == '\0' ? "/var/tmp" : directory;
    if (isatty(from) == 1) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "restore: %s is a terminal; redirect it",
                          name);
    }
    snprintf(ret->path.text, sizeof ret->path.text, "%s/kvctl-restore-XXXXXX", directory);
    const int handle = mkostemp(ret->path.text, O_CLOEXEC);
    FILE *copy = handle < 0 ? NULL : fdopen(handle, "w");
    const bool copied = copy != NULL && copy_all(from, copy);
    const int failure = errno;
    ret->pipe = handle < 0 ? NULL : name;
    if (copy != NULL) {
        fclose(copy);
    }
    if (kvctl_interrupted()) {
        return kvctl_fail(options, KVCTL_EXIT_INTERRUPTED, "restore: interrupted");
    }
    if (!copied) {
        return kvctl_fail(
            options, KVCTL_EXIT_FAILURE,
            "restore: cannot copy %s into %s: %s; set TMPDIR to use another directory", name,
            directory, strerror(failure));
    }
    return !backup_is_increment(ret->path.text)
               ? KVCTL_EXIT_OK
               : kvctl_fail(options, KVCTL_EXIT_FAILURE,
                            "restore: %s is an incremental backup; save it beside the backups that "
                            "it depends on, and give its path",
                            name);
}

static enum kvctl_exit find_source(const struct kvctl_options *options, const char *word,
                                   struct source *ret)
{
    struct stat about = {0};
    if (strcmp(word, "-") == 0) {
        return spool(options, STDIN_FILENO, "standard input", ret);
    }
    (void)stat(word, &about); /* the check says what is wrong with it */
    if (S_ISDIR(about.st_mode)) {
        return kvctl_backup_newest(options, word, &ret->path);
    }
    int handle = S_ISFIFO(about.st_mode) ? open(word, O_RDONLY | O_CLOEXEC) : -1;
    snprintf(ret->path.text, sizeof ret->path.text, "%s", word);
    const enum kvctl_exit code = handle < 0 ? KVCTL_EXIT_OK : spool(options, handle, word, ret);
    file_close(NULL, &handle);
    return code;
}

static enum kvctl_exit check_file(struct kvctl_cluster *cluster, const char *pipe)
{
    struct checking checking;
    struct backup_part parts[KV_GROUPS_MAX];
    struct backup_error error = {{0}};
    const struct backup_progress progress_of = {.tell = tell, .context = &checking};
    const struct kvctl_options *options = cluster->options;
    kvctl_progress_begin(&checking.progress, options, "restore");
    if (backup_file_check(cluster->backup, &progress_of, &cluster->head, parts, &error) !=
        STATUS_OK) {
        const size_t size = strlen(cluster->backup);
        const bool renamed = pipe != NULL && strncmp(error.text, cluster->backup, size) == 0;
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "restore: %s%s", renamed ? pipe : "",
                          error.text + (renamed ? size : 0));
    }
    cluster->backup_bytes = checking.total;
    kvctl_progress_tell(&checking.progress, "check", checking.total, checking.total);
    return KVCTL_EXIT_OK;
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
                          ? service_backup_load(cluster->load_context, &client,
                                                kvctl_timeout_ms(options, SERVICE_START_MS))
                          : NULL;
    code = why == NULL ? code
                       : kvctl_fail(options, KVCTL_EXIT_UNAVAILABLE,
                                    "restore: loading the backup has failed: %s", why);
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

static void count_user(void *count, const kv_user *user)
{
    (void)user;
    ++*(uint32_t *)count;
}

/* A backup has the users, but neither certificates nor whether they were required. */
static void tell_access(const struct kvctl_cluster *cluster)
{
    const struct kvctl_options *options = cluster->options;
    struct kvctl_target target;
    kv_client *client = NULL;
    uint32_t users = 0;
    if (kvctl_given(options, KVCTL_OPTION_SECURE)) {
        kvctl_note(options, "note: the users come from the backup and need new certificates; check "
                            "'kvctl user list'");
        return;
    }
    if (kvctl_target_of_path(options, cluster->local.directory, &target) == KVCTL_EXIT_OK &&
        kvctl_connect(options, &target, &client) == KVCTL_EXIT_OK) {
        (void)kv_user_list(client, count_user, &users);
    }
    kv_client_close(&client);
    kvctl_target_close(&target);
    if (users > 1) {
        kvctl_warn(options,
                   "the backup has %u users, but the restored cluster does not require TLS, so "
                   "anyone who can connect has full access; run 'kvctl cluster secure', or use "
                   "'restore --secure'",
                   users);
    } else {
        kvctl_note(options, "note: the restored cluster does not require TLS, even if the original "
                            "did; enable it with 'kvctl cluster secure'");
    }
}

enum kvctl_exit kvctl_run_restore(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    struct kvctl_cluster *cluster = kvctl_cluster_new(command, options);
    struct source source = {.pipe = NULL};
    kvctl_catch_signals();
    enum kvctl_exit code =
        find_source(options, kvctl_arguments_of(command, options).words[0], &source);
    char *absolute = realpath(source.path.text, NULL); /* kvd has other directories */
    cluster->backup = absolute == NULL ? source.path.text : absolute;
    struct service_backup of_service = {0};
    if (code == KVCTL_EXIT_OK) {
        code = service_is_backup(cluster->backup) ? check_signed(cluster, source.pipe, &of_service)
                                                  : check_file(cluster, source.pipe);
    }
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_open(cluster, false) : code;
    code = code == KVCTL_EXIT_OK ? check_directory(cluster) : code;
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_start(cluster) : code;
    if (source.pipe != NULL) {
        (void)unlink(source.path.text);
    }
    if (code == KVCTL_EXIT_OK) {
        tell_access(cluster);
    }
    if (code == KVCTL_EXIT_OK && options->partitions != 0) {
        code = kvctl_partitions_resize(command, options, cluster->local.directory);
    }
    free(absolute);
    service_backup_close(&of_service);
    kvctl_cluster_close(cluster);
    return kvctl_flush(options, code);
}
