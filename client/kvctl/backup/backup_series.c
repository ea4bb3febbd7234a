/* SPDX-License-Identifier: Apache-2.0 */
/* backup_series: a directory of backups, NUMBER-TIME.full.kvb and NUMBER-TIME.incr.kvb; other files
 * in it are left alone.
 *
 * A new file gets the next number. An increment's parent is the file with the highest one, which is
 * read through first: after damage a new chain begins.
 *
 * The order is: write, read back, upload, record, prune (backup_prune.c). So the time that status
 * shows is that of an intact backup which has left this machine. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "client/kvctl/backup/backup_catalog.h"
#include "client/kvctl/cli/target.h"
#include "partition/backup/backup_chain.h"

/* A day of hourly backups is the most that one damaged file takes with it. */
#define CHAIN_FILES_DEFAULT 24

/* Behind a failure: an election is over long before, and a full disk is not hammered. */
#define RETRY_MS 60000

struct series {
    const struct kvctl_options *options;
    const struct backup_key *key;
    const char *directory;
    int handle; /* the directory's descriptor, which holds its lock */
};

static enum kvctl_exit fail_call(const struct series *series, const char *name)
{
    return kvctl_fail(
        series->options, KVCTL_EXIT_FAILURE, "backup: %s/%s: %s", series->directory, name,
        errno == EWOULDBLOCK ? "another kvctl is writing backups there" : strerror(errno));
}

static enum kvctl_exit remove_partial(const struct series *series)
{
    enum kvctl_exit code = KVCTL_EXIT_OK;
    DIR *files = opendir(series->directory);
    if (files == NULL) {
        return fail_call(series, "");
    }
    for (const struct dirent *file = readdir(files); file != NULL && code == KVCTL_EXIT_OK;
         file = readdir(files)) {
        if (fnmatch(BACKUP_SERIES_PATTERN ".partial", file->d_name, FNM_EXTMATCH) == 0 &&
            unlinkat(series->handle, file->d_name, 0) != 0) {
            code = fail_call(series, file->d_name);
        }
    }
    closedir(files);
    return code;
}

static uint32_t chain_files_max(const struct kvctl_options *options)
{
    if (options->full_every != 0) {
        return options->full_every;
    }
    return options->keep != 0 && options->keep < CHAIN_FILES_DEFAULT ? options->keep
                                                                     : CHAIN_FILES_DEFAULT;
}

static bool has_room(const struct series *series, const char *path)
{
    struct backup_chain *chain = NULL;
    const bool fits = backup_chain_open(path, series->key, &chain, NULL) == STATUS_OK &&
                      backup_chain_files(chain) < chain_files_max(series->options);
    backup_chain_close(&chain);
    return fits;
}

/* `path` is borrowed as long as *ret. */
static void find_parent(const struct series *series, const char *path, struct kvctl_parent *ret)
{
    struct backup_error error;
    if (backup_file_check(path, series->key, NULL, &ret->head, ret->parts, &error) != STATUS_OK ||
        backup_file_peek(path, series->key, &ret->head, &ret->id, &error) != STATUS_OK) {
        kvctl_note(series->options, "note: %s; taking a full backup instead", error.text);
        *ret = (struct kvctl_parent){0};
    } else if (has_room(series, path) && (series->key == NULL || backup_is_encrypted(path))) {
        ret->path = path;
    }
}

/* *ret is the new file, and *ret_us its time. */
static enum kvctl_exit add_to(const struct series *series, const struct backup_catalog *catalog,
                              struct file_path *ret, uint64_t *ret_us)
{
    const struct backup_entry *last = backup_catalog_last_before(catalog, NULL);
    const unsigned long number = last == NULL ? 1 : strtoul(last->name, NULL, 10) + 1;
    struct kvctl_parent parent = {0};
    struct file_path parent_path;
    struct file_path full;
    struct file_path incremental;
    struct backup_part parts[KV_GROUPS_MAX];
    struct backup_error error;
    char stamp[sizeof "20000101T000000Z"] = "";
    if (last != NULL) {
        parent_path = backup_catalog_path(catalog, last);
        if (series->key == NULL && backup_is_encrypted(parent_path.text)) {
            return kvctl_fail(series->options, KVCTL_EXIT_FAILURE,
                              "backup: the backups in %s are encrypted; give --backup-key, or use "
                              "another directory for unencrypted ones",
                              series->directory);
        }
        find_parent(series, parent_path.text, &parent);
    }
    strftime(stamp, sizeof stamp, BACKUP_SERIES_TIME,
             gmtime_r(&(time_t){time(NULL)}, &(struct tm){0}));
    if ((size_t)snprintf(full.text, sizeof full.text, "%s/%06lu-%s" BACKUP_SERIES_FULL,
                         series->directory, number, stamp) >= sizeof full.text ||
        (size_t)snprintf(incremental.text, sizeof incremental.text,
                         "%s/%06lu-%s" BACKUP_SERIES_INCREMENTAL, series->directory, number,
                         stamp) >= sizeof incremental.text) {
        return kvctl_fail(series->options, KVCTL_EXIT_USAGE, "backup: the path is too long");
    }
    parent.instead = full.text;
    const enum kvctl_exit code = kvctl_backup_once(
        series->options, series->key, parent.path == NULL ? full.text : incremental.text, &parent);
    *ret = access(full.text, F_OK) == 0 ? full : incremental;
    if (code == KVCTL_EXIT_OK &&
        backup_file_check(ret->text, series->key, NULL, &parent.head, parts, &error) != STATUS_OK) {
        (void)unlink(ret->text); /* A damaged backup must not count among those that are kept. */
        return kvctl_fail(series->options, KVCTL_EXIT_FAILURE, "backup: verification failed: %s",
                          error.text);
    }
    *ret_us = parent.head.created_us;
    return code;
}

static enum kvctl_exit upload_and_record(const struct series *series, const char *path,
                                         uint64_t created_us)
{
    const struct kvctl_options *options = series->options;
    const char *command = kvctl_upload_command(options);
    unsigned long uploaded = 0;
    /* A later run without the command must know that these files were meant to be uploaded. */
    if (command != NULL && !kvctl_upload_read_mark(series->directory, &uploaded)) {
        kvctl_upload_mark(options, series->directory, 0);
    }
    const enum kvctl_exit code =
        command == NULL ? KVCTL_EXIT_OK : kvctl_backup_upload(options, command, path);
    kv_client *client = NULL;
    if (code == KVCTL_EXIT_OK && command != NULL) {
        kvctl_upload_mark(options, series->directory, strtoul(basename(path), NULL, 10));
    }
    if (code == KVCTL_EXIT_OK && kvctl_connect_any(options, &client) == KVCTL_EXIT_OK) {
        kvctl_backup_record(options, client, created_us);
    }
    kv_client_close(&client);
    return code;
}

/* The upload command copies the whole directory, also the files from before it had a key. */
static enum kvctl_exit check_plain_files(const struct series *series,
                                         const struct backup_catalog *catalog)
{
    enum kvctl_exit code = KVCTL_EXIT_OK;
    if (series->key == NULL || kvctl_upload_command(series->options) == NULL) {
        return code;
    }
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct file_path path = backup_catalog_path(catalog, &catalog->entries[i]);
        if (access(path.text, R_OK) == 0 && !backup_is_encrypted(path.text)) {
            code = kvctl_fail(series->options, KVCTL_EXIT_FAILURE,
                              "backup: nothing is uploaded, because %s is not encrypted; move it "
                              "out of that directory, and delete any uploaded copy",
                              path.text);
        }
    }
    return code;
}

/* The upload has its own result. Pruning goes on after its failure, so that an outage of the remote
 * store fills no disk. */
static enum kvctl_exit add(const struct series *series, enum kvctl_exit *ret_upload)
{
    const struct kvctl_options *options = series->options;
    struct backup_catalog catalog;
    struct file_path added = {""};
    uint64_t created_us = 0;
    enum kvctl_exit code = backup_catalog_open(&catalog, options, series->key, series->directory);
    const enum kvctl_exit may_upload =
        code == KVCTL_EXIT_OK ? check_plain_files(series, &catalog) : code;
    code = code == KVCTL_EXIT_OK ? remove_partial(series) : code;
    code = code == KVCTL_EXIT_OK ? add_to(series, &catalog, &added, &created_us) : code;
    backup_catalog_close(&catalog);
    if (code == KVCTL_EXIT_OK) {
        *ret_upload = may_upload == KVCTL_EXIT_OK
                          ? upload_and_record(series, added.text, created_us)
                          : may_upload;
    }
    if (kvctl_upload_command(options) != NULL && !kvctl_interrupted()) {
        kvctl_upload_tell(options, code != KVCTL_EXIT_OK || *ret_upload != KVCTL_EXIT_OK);
    }
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    if (options->keep == 0 || *ret_upload == KVCTL_EXIT_INTERRUPTED) {
        return KVCTL_EXIT_OK;
    }
    return kvctl_backup_prune(options, series->key, series->directory, basename(added.text));
}

/* A failure of the first one ends it, while somebody looks; later ones are told and tried again.
 * A failed upload keeps the interval: early retries would push a day of backups out of --keep. */
static enum kvctl_exit repeat(const struct series *series)
{
    const uint64_t every_ms = series->options->every_ms;
    for (bool first = true; !kvctl_interrupted(); first = false) {
        const uint64_t began_us = kv_now_us();
        enum kvctl_exit upload = KVCTL_EXIT_OK;
        const enum kvctl_exit code = add(series, &upload);
        if (every_ms == 0 || (first && code != KVCTL_EXIT_OK)) {
            return code != KVCTL_EXIT_OK ? code : upload;
        }
        const uint64_t period_ms =
            code != KVCTL_EXIT_OK && every_ms > RETRY_MS ? RETRY_MS : every_ms;
        const uint64_t took_ms = (kv_now_us() - began_us) / 1000;
        kvctl_pause(period_ms > took_ms ? period_ms - took_ms : 0);
    }
    return KVCTL_EXIT_INTERRUPTED;
}

enum kvctl_exit kvctl_backup_series(const struct kvctl_options *options,
                                    const struct backup_key *key, const char *directory)
{
    struct file_error error;
    if (file_create_directory(directory, 0750, &error) != STATUS_OK) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "backup: %s", error.text);
    }
    struct series series = {options, key, directory,
                            open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    /* A file system without such locks is no reason to have no backups. */
    const bool usable = series.handle >= 0 &&
                        (flock(series.handle, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK);
    if (options->every_ms != 0) {
        (void)kvctl_follow_begin(options);
    }
    const enum kvctl_exit code = usable ? repeat(&series) : fail_call(&series, "");
    kvctl_follow_end();
    file_close(NULL, &series.handle);
    return code;
}
