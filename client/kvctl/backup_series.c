/* SPDX-License-Identifier: Apache-2.0 */
/* backup_series: a directory of backups, NUMBER-TIME.full.kvb and NUMBER-TIME.incr.kvb; other files in it are left alone.
 *
 * The number orders them, whatever the clock does. An increment's parent is the file before it, which is read through first: behind damage
 * a new chain begins. Old files go only when the new one has been read back, and only as whole chains. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "client/kvctl/backup.h"
#include "client/kvctl/target.h"

#define FULL        ".full.kvb"
#define INCREMENTAL ".incr.kvb"
#define PATTERN     "+([0-9])-+([0-9])T+([0-9])Z@(" FULL "|" INCREMENTAL ")"

/* A day of hourly backups is the most that one damaged file takes with it. */
#define CHAIN_FILES_MAX 24

/* Behind a failure: an election is over long before, and a full disk is not hammered. */
#define RETRY_MS 60000

struct series {
    const struct kvctl_options *options;
    const char *directory;
    int handle; /* of it, locked */
};

struct listing {
    struct dirent **files; /* oldest first */
    uint32_t count;
};

static int whole_cb(const struct dirent *entry)
{
    return fnmatch(PATTERN, entry->d_name, FNM_EXTMATCH) == 0;
}

static int partial_cb(const struct dirent *entry)
{
    return fnmatch(PATTERN ".partial", entry->d_name, FNM_EXTMATCH) == 0;
}

static unsigned long number_of(const struct dirent *entry)
{
    return strtoul(entry->d_name, NULL, 10);
}

static int older_cb(const struct dirent **a, const struct dirent **b)
{
    return (number_of(*a) > number_of(*b)) - (number_of(*a) < number_of(*b));
}

static enum kvctl_exit fail_call(const struct series *series, const char *name)
{
    return kvctl_fail(series->options, KVCTL_EXIT_FAILURE, "backup: %s/%s: %s", series->directory,
                      name,
                      errno == EWOULDBLOCK ? "another kvctl makes backups there" : strerror(errno));
}

static enum kvctl_exit list(const struct series *series, int (*filter)(const struct dirent *),
                            struct listing *ret)
{
    *ret = (struct listing){0};
    const int count = scandir(series->directory, &ret->files, filter, older_cb);
    ret->count = count < 0 ? 0 : (uint32_t)count;
    return count < 0 ? fail_call(series, "") : KVCTL_EXIT_OK;
}

static void listing_close(struct listing *listing)
{
    for (uint32_t i = 0; i < listing->count; i++) {
        free(listing->files[i]);
    }
    free(listing->files);
}

static uint32_t chain_begin(const struct listing *listing, uint32_t place)
{
    while (place > 0 && strstr(listing->files[place]->d_name, FULL) == NULL) {
        place--;
    }
    return place;
}

/* Remove all but the last `keep` and their parents; children first, so that what an interruption leaves can be restored. */
static enum kvctl_exit prune(const struct series *series, int (*filter)(const struct dirent *),
                             uint32_t keep)
{
    struct listing listing;
    enum kvctl_exit code = list(series, filter, &listing);
    uint32_t end = keep == 0              ? listing.count
                   : listing.count > keep ? chain_begin(&listing, listing.count - keep)
                                          : 0;
    while (end > 0 && code == KVCTL_EXIT_OK) {
        const char *name = listing.files[--end]->d_name;
        code = unlinkat(series->handle, name, 0) == 0 ? code : fail_call(series, name);
    }
    listing_close(&listing);
    return code;
}

static void find_parent(const struct series *series, const struct listing *listing,
                        struct file_path *path, struct kvctl_parent *ret)
{
    const uint32_t keep = series->options->keep;
    const uint32_t files_max = keep != 0 && keep < CHAIN_FILES_MAX ? keep : CHAIN_FILES_MAX;
    struct backup_part parts[KV_GROUPS_MAX];
    struct backup_error error;
    if (listing->count == 0 ||
        file_path_join(path, series->directory, listing->files[listing->count - 1]->d_name, NULL) !=
            STATUS_OK) {
        return;
    }
    if (backup_file_check(path->text, NULL, &ret->head, parts, &error) != STATUS_OK) {
        kvctl_note(series->options, "note: %s -> a full backup follows", error.text);
        *ret = (struct kvctl_parent){0};
    } else if (listing->count - chain_begin(listing, listing->count - 1) < files_max) {
        ret->path = path->text;
    }
}

static enum kvctl_exit add_behind(const struct series *series, const struct listing *listing)
{
    struct kvctl_parent parent = {0};
    struct file_path parent_path;
    struct file_path path;
    struct backup_part parts[KV_GROUPS_MAX];
    struct backup_error error;
    char stamp[sizeof "20000101T000000Z"] = "";
    char name[NAME_MAX];
    find_parent(series, listing, &parent_path, &parent);
    strftime(stamp, sizeof stamp, "%Y%m%dT%H%M%SZ",
             gmtime_r(&(time_t){time(NULL)}, &(struct tm){0}));
    snprintf(name, sizeof name, "%06lu-%s%s",
             listing->count == 0 ? 1 : number_of(listing->files[listing->count - 1]) + 1, stamp,
             parent.path == NULL ? FULL : INCREMENTAL);
    if (file_path_join(&path, series->directory, name, NULL) != STATUS_OK) {
        return kvctl_fail(series->options, KVCTL_EXIT_USAGE, "backup: the path is too long");
    }
    const enum kvctl_exit code = kvctl_backup_once(series->options, path.text, &parent);
    if (code == KVCTL_EXIT_OK &&
        backup_file_check(path.text, NULL, &parent.head, parts, &error) != STATUS_OK) {
        (void)unlinkat(series->handle, name, 0); /* it must not count as one that is kept */
        return kvctl_fail(series->options, KVCTL_EXIT_FAILURE, "backup: read back: %s", error.text);
    }
    return code;
}

static enum kvctl_exit add(const struct series *series)
{
    struct listing listing;
    enum kvctl_exit code = list(series, whole_cb, &listing);
    code = code == KVCTL_EXIT_OK ? prune(series, partial_cb, 0) : code;
    code = code == KVCTL_EXIT_OK ? add_behind(series, &listing) : code;
    listing_close(&listing);
    return code == KVCTL_EXIT_OK && series->options->keep != 0
               ? prune(series, whole_cb, series->options->keep)
               : code;
}

/* A failure of the first one ends it, while somebody looks; later ones are told and tried again. */
static enum kvctl_exit repeat(const struct series *series)
{
    const uint64_t every_ms = series->options->every_ms;
    for (bool first = true; !kvctl_interrupted(); first = false) {
        const uint64_t began_us = kv_now_us();
        const enum kvctl_exit code = add(series);
        if (every_ms == 0 || (first && code != KVCTL_EXIT_OK)) {
            return code;
        }
        const uint64_t period_ms =
            code != KVCTL_EXIT_OK && every_ms > RETRY_MS ? RETRY_MS : every_ms;
        const uint64_t took_ms = (kv_now_us() - began_us) / 1000;
        kvctl_pause(period_ms > took_ms ? period_ms - took_ms : 0);
    }
    return KVCTL_EXIT_INTERRUPTED;
}

enum kvctl_exit kvctl_backup_series(const struct kvctl_options *options, const char *directory)
{
    struct file_error error;
    if (file_make_directory(NULL, directory, &error) != STATUS_OK) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "backup: %s", error.text);
    }
    struct series series = {options, directory,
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
