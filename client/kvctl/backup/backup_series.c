/* SPDX-License-Identifier: Apache-2.0 */
/* backup_series: a directory of backups, NUMBER-TIME.full.kvb and NUMBER-TIME.incr.kvb; other files
 * in it are left alone.
 *
 * The number orders them, whatever the clock does. An increment's parent is the file before it,
 * which is read through first: behind damage a new chain begins. Old files go only when the new one
 * has been read back, and only as whole chains.
 *
 * A store that was lost or restored comes back under its name with another id, and perhaps empty.
 * So the last chain of every other id is kept, whatever --keep says. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "client/kvctl/backup/backup.h"
#include "client/kvctl/cli/target.h"
#include "partition/backup/backup_chain.h"

#define FULL        ".full.kvb"
#define INCREMENTAL ".incr.kvb"
#define STAMP       "%Y%m%dT%H%M%SZ"
#define PATTERN     "+([0-9])-+([0-9])T+([0-9])Z@(" FULL "|" INCREMENTAL ")"

/* A day of hourly backups is the most that one damaged file takes with it. */
#define CHAIN_FILES_DEFAULT 24

/* Behind a failure: an election is over long before, and a full disk is not hammered. */
#define RETRY_MS 60000

struct series {
    const struct kvctl_options *options;
    const struct backup_key *key;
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
    const int order = (number_of(*a) > number_of(*b)) - (number_of(*a) < number_of(*b));
    return order != 0 ? order : strcmp((*a)->d_name, (*b)->d_name);
}

static enum kvctl_exit fail_call(const struct series *series, const char *name)
{
    return kvctl_fail(
        series->options, KVCTL_EXIT_FAILURE, "backup: %s/%s: %s", series->directory, name,
        errno == EWOULDBLOCK ? "another kvctl is writing backups there" : strerror(errno));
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

/* Empty if it is too long: then it cannot be opened. */
static struct file_path path_of(const struct series *series, const struct listing *listing,
                                uint32_t place)
{
    struct file_path path;
    if (file_path_join(&path, series->directory, listing->files[place]->d_name, NULL) !=
        STATUS_OK) {
        path.text[0] = '\0';
    }
    return path;
}

static bool is_sound(const struct series *series, const char *path)
{
    struct backup_head head;
    struct backup_part parts[KV_GROUPS_MAX];
    struct backup_error error;
    return backup_file_check(path, series->key, NULL, &head, parts, &error) == STATUS_OK;
}

/* ---- Pruning ---- */

static bool has_id(const struct kv_buffer *ids, kv_epoch id)
{
    bool has = false;
    for (size_t at = 0; at < ids->size && !has; at += sizeof id) {
        has = memcmp(ids->data + at, &id, sizeof id) == 0;
    }
    return has;
}

/* Files `begin` to `last` of a listing. */
struct chain {
    uint32_t begin, last;
};

/* Whether no newer chain can stand in for this one; with `tell`, says why. Chains are asked from
 * the newest on, and `secured` collects the cluster ids that have a sound one. */
static bool is_irreplaceable(const struct series *series, const struct listing *listing,
                             struct chain chain, bool tell, struct kv_buffer *secured)
{
    struct backup_head head;
    struct backup_error error;
    kv_epoch id;
    const enum status status = backup_file_peek(path_of(series, listing, chain.begin).text,
                                                series->key, &head, &id, &error);
    if (status != STATUS_OK) {
        if (tell && status != STATUS_CORRUPT) {
            kvctl_note(series->options, "note: keeping a backup that cannot be read: %s",
                       error.text);
        }
        return status != STATUS_CORRUPT;
    }
    if (has_id(secured, id)) {
        return false;
    }
    const bool newest = chain.last == listing->count - 1; /* it has just been read back */
    if (newest || is_sound(series, path_of(series, listing, chain.last).text)) {
        kv_buffer_append(secured, &id, sizeof id);
    }
    if (tell) {
        kvctl_note(
            series->options,
            "note: keeping %s to %s: the last chain of another cluster id (%016" PRIx64 "). The "
            "cluster has since been lost, restored or upgraded from version 0.1; remove these "
            "files when their data is no longer needed",
            path_of(series, listing, chain.begin).text, listing->files[chain.last]->d_name,
            id.value);
    }
    return true;
}

/* Children first, so that what an interruption leaves can be restored. Never a file of `needed`,
 * which may be NULL: copies from elsewhere can stand between an increment and its parent. */
static enum kvctl_exit remove_files(const struct series *series, const struct listing *listing,
                                    struct chain chain, const struct backup_chain *needed)
{
    for (uint32_t place = chain.last + 1; place-- > chain.begin;) {
        const char *name = listing->files[place]->d_name;
        if ((needed == NULL || !backup_chain_has(needed, path_of(series, listing, place).text)) &&
            unlinkat(series->handle, name, 0) != 0) {
            return fail_call(series, name);
        }
    }
    return KVCTL_EXIT_OK;
}

static enum kvctl_exit remove_partial(const struct series *series)
{
    struct listing listing;
    enum kvctl_exit code = list(series, partial_cb, &listing);
    if (listing.count > 0) {
        code = remove_files(series, &listing, (struct chain){0, listing.count - 1}, NULL);
    }
    listing_close(&listing);
    return code;
}

/* Remove the chains that neither the last `keep` files nor another cluster id need. */
static enum kvctl_exit prune(const struct series *series, uint32_t keep)
{
    struct listing listing;
    struct kv_buffer secured = {0};
    struct backup_chain *newest = NULL;
    struct file_error error;
    enum kvctl_exit code = list(series, whole_cb, &listing);
    const uint32_t kept = listing.count > keep ? chain_begin(&listing, listing.count - keep) : 0;
    if (kept > 0 && backup_chain_open(path_of(series, &listing, listing.count - 1).text,
                                      series->key, &newest, &error) != STATUS_OK) {
        code = kvctl_fail(series->options, KVCTL_EXIT_FAILURE, "backup: %s", error.text);
    }
    for (uint32_t end = listing.count; kept > 0 && end > 0 && code == KVCTL_EXIT_OK;) {
        const struct chain chain = {chain_begin(&listing, end - 1), end - 1};
        const bool old = chain.begin < kept;
        if (!is_irreplaceable(series, &listing, chain, old, &secured) && old) {
            code = remove_files(series, &listing, chain, newest);
        }
        end = chain.begin;
    }
    backup_chain_close(&newest);
    kv_buffer_close(&secured);
    listing_close(&listing);
    return code;
}

/* ---- Adding ---- */

static uint32_t chain_files_max(const struct kvctl_options *options)
{
    if (options->full_every != 0) {
        return options->full_every;
    }
    return options->keep != 0 && options->keep < CHAIN_FILES_DEFAULT ? options->keep
                                                                     : CHAIN_FILES_DEFAULT;
}

static void find_parent(const struct series *series, const struct listing *listing,
                        struct file_path *path, struct kvctl_parent *ret)
{
    const uint32_t files_max = chain_files_max(series->options);
    struct backup_error error;
    if (listing->count == 0 ||
        file_path_join(path, series->directory, listing->files[listing->count - 1]->d_name, NULL) !=
            STATUS_OK) {
        return;
    }
    if (backup_file_check(path->text, series->key, NULL, &ret->head, ret->parts, &error) !=
            STATUS_OK ||
        backup_file_peek(path->text, series->key, &ret->head, &ret->id, &error) != STATUS_OK) {
        kvctl_note(series->options, "note: %s; taking a full backup instead", error.text);
        *ret = (struct kvctl_parent){0};
    } else if (listing->count - chain_begin(listing, listing->count - 1) < files_max &&
               (series->key == NULL || backup_is_encrypted(path->text))) {
        ret->path = path->text;
    }
}

static enum kvctl_exit add_behind(const struct series *series, const struct listing *listing)
{
    struct kvctl_parent parent = {0};
    struct file_path parent_path;
    struct file_path full;
    struct file_path incremental;
    struct backup_part parts[KV_GROUPS_MAX];
    struct backup_error error;
    char stamp[sizeof "20000101T000000Z"] = "";
    const unsigned long number =
        listing->count == 0 ? 1 : number_of(listing->files[listing->count - 1]) + 1;
    if (series->key == NULL && listing->count > 0 &&
        backup_is_encrypted(path_of(series, listing, listing->count - 1).text)) {
        return kvctl_fail(series->options, KVCTL_EXIT_FAILURE,
                          "backup: the backups in %s are encrypted; give --backup-key, or use "
                          "another directory for unencrypted ones",
                          series->directory);
    }
    find_parent(series, listing, &parent_path, &parent);
    strftime(stamp, sizeof stamp, STAMP, gmtime_r(&(time_t){time(NULL)}, &(struct tm){0}));
    if ((size_t)snprintf(full.text, sizeof full.text, "%s/%06lu-%s" FULL, series->directory, number,
                         stamp) >= sizeof full.text ||
        (size_t)snprintf(incremental.text, sizeof incremental.text, "%s/%06lu-%s" INCREMENTAL,
                         series->directory, number, stamp) >= sizeof incremental.text) {
        return kvctl_fail(series->options, KVCTL_EXIT_USAGE, "backup: the path is too long");
    }
    parent.instead = full.text;
    const enum kvctl_exit code = kvctl_backup_once(
        series->options, series->key, parent.path == NULL ? full.text : incremental.text, &parent);
    const char *written = access(full.text, F_OK) == 0 ? full.text : incremental.text;
    if (code == KVCTL_EXIT_OK &&
        backup_file_check(written, series->key, NULL, &parent.head, parts, &error) != STATUS_OK) {
        (void)unlink(written); /* it must not count as one that is kept */
        return kvctl_fail(series->options, KVCTL_EXIT_FAILURE, "backup: verification failed: %s",
                          error.text);
    }
    return code;
}

static enum kvctl_exit add(const struct series *series)
{
    struct listing listing;
    enum kvctl_exit code = list(series, whole_cb, &listing);
    code = code == KVCTL_EXIT_OK ? remove_partial(series) : code;
    code = code == KVCTL_EXIT_OK ? add_behind(series, &listing) : code;
    listing_close(&listing);
    return code == KVCTL_EXIT_OK && series->options->keep != 0
               ? prune(series, series->options->keep)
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

/* ---- Choosing one to restore ---- */

static int any_cb(const struct dirent *entry)
{
    return fnmatch("*.@(kvb|backup)", entry->d_name, FNM_EXTMATCH | FNM_PERIOD) == 0;
}

/* Files with other names than those of a series have no numbers: their heads tell their age. */
static void sort_by_head(const struct series *series, struct listing *listing)
{
    uint64_t *times = kv_alloc_zero(listing->count + 1, sizeof *times);
    for (uint32_t i = 0; i < listing->count; i++) {
        struct dirent *file = listing->files[i];
        struct backup_head head;
        struct backup_error error;
        kv_epoch id;
        /* One that cannot be read may be the newest, so it must not be passed over in silence. */
        const uint64_t time = backup_file_peek(path_of(series, listing, i).text, series->key, &head,
                                               &id, &error) == STATUS_OK
                                  ? head.created_us
                                  : UINT64_MAX;
        uint32_t at = i;
        for (; at > 0 && times[at - 1] > time; at--) {
            times[at] = times[at - 1];
            listing->files[at] = listing->files[at - 1];
        }
        times[at] = time;
        listing->files[at] = file;
    }
    kv_free(times);
}

static bool read_id(const struct series *series, const struct listing *listing, uint32_t place,
                    kv_epoch *ret)
{
    struct backup_head head;
    struct backup_error error;
    return backup_file_peek(path_of(series, listing, place).text, series->key, &head, ret,
                            &error) == STATUS_OK;
}

/* The newest backup may be that of a store that came back empty: name the last one of each id. */
static void tell_other_ids(const struct series *series, const struct listing *listing, kv_epoch id)
{
    struct kv_buffer told = {0};
    kv_buffer_append(&told, &id, sizeof id);
    for (uint32_t end = listing->count; end > 0;) {
        uint32_t last = end - 1;
        kv_epoch of_last;
        end = whole_cb(listing->files[last]) ? chain_begin(listing, last) : last;
        if (!read_id(series, listing, end, &id) || has_id(&told, id)) {
            continue;
        }
        /* Version 0.2 went on with a chain when the id had changed. */
        while (last > end &&
               !(read_id(series, listing, last, &of_last) && of_last.value == id.value)) {
            last--;
        }
        kv_buffer_append(&told, &id, sizeof id);
        kvctl_note(series->options,
                   "note: %s belongs to another cluster id (%016" PRIx64 "); if the cluster was "
                   "lost since then, restore that file instead",
                   path_of(series, listing, last).text, id.value);
    }
    kv_buffer_close(&told);
}

static enum kvctl_exit choose_last(const struct series *series, const struct listing *listing,
                                   uint64_t at_us, struct file_path *ret)
{
    struct backup_head head;
    struct backup_part parts[KV_GROUPS_MAX];
    struct backup_error error;
    kv_epoch id;
    uint32_t place = listing->count - 1;
    *ret = path_of(series, listing, place);
    enum status status = backup_file_check(ret->text, series->key, NULL, &head, parts, &error);
    if (status == STATUS_INVALID) { /* with the right key it may be intact */
        return kvctl_fail(series->options, KVCTL_EXIT_FAILURE, "restore: %s", error.text);
    }
    status =
        status == STATUS_OK ? backup_file_peek(ret->text, series->key, &head, &id, &error) : status;
    if (status == STATUS_OK) {
        if (at_us == UINT64_MAX) {
            kvctl_note(series->options, "restore: the newest backup is %s", ret->text);
        } else {
            kvctl_note(series->options, "restore: the newest backup up to %s is %s, taken at %s",
                       backup_time_text(at_us).text, ret->text,
                       backup_time_text(head.created_us).text);
        }
        tell_other_ids(series, listing, id);
        return KVCTL_EXIT_OK;
    }
    while (place > 0 && !is_sound(series, path_of(series, listing, place - 1).text)) {
        place--;
    }
    return kvctl_fail(series->options, KVCTL_EXIT_FAILURE, "restore: %s; %s%s", error.text,
                      place == 0 ? "no older backup is intact either"
                                 : "to restore the newest intact backup instead, name it: ",
                      place == 0 ? "" : path_of(series, listing, place - 1).text);
}

/* A backup is taken after the time in its name, so most of the later ones need not be read, or be
 * intact. Any other that cannot be read might be the right one. */
static bool is_later(const struct series *series, const struct listing *listing, uint32_t place,
                     uint64_t at_us)
{
    const struct dirent *file = listing->files[place];
    struct tm named = {0};
    struct backup_head head;
    struct backup_error error;
    kv_epoch id;
    if (whole_cb(file) && strptime(strchr(file->d_name, '-'), "-" STAMP, &named) != NULL &&
        timegm(&named) > (time_t)(at_us / 1000000)) {
        return true;
    }
    return backup_file_peek(path_of(series, listing, place).text, series->key, &head, &id,
                            &error) == STATUS_OK &&
           head.created_us > at_us;
}

static enum kvctl_exit choose(const struct series *series, struct listing listing,
                              struct file_path *ret)
{
    const struct kvctl_options *options = series->options;
    uint64_t at_us = UINT64_MAX;
    if (options->at != NULL && !kvctl_restore_time_parse(options->at, &at_us)) {
        return kvctl_fail(
            options, KVCTL_EXIT_USAGE,
            "restore: --at '%s' is not a valid date and time; write 2026-12-25T22:50:00Z, "
            "'2026-12-25 23:50 +01:00', '2026-12-25 23:50' for local time, or @SECONDS since 1970",
            options->at);
    }
    while (listing.count > 0 && is_later(series, &listing, listing.count - 1, at_us)) {
        listing.count--;
    }
    if (listing.count == 0) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE,
                          "restore: all backups are later than %s; the oldest is %s",
                          backup_time_text(at_us).text, path_of(series, &listing, 0).text);
    }
    return choose_last(series, &listing, at_us, ret);
}

enum kvctl_exit kvctl_backup_newest(const struct kvctl_options *options,
                                    const struct backup_key *key, const char *directory,
                                    struct file_path *ret)
{
    const struct series series = {options, key, directory, -1};
    struct listing listing;
    enum kvctl_exit code = list(&series, whole_cb, &listing);
    if (code == KVCTL_EXIT_OK && listing.count == 0) {
        listing_close(&listing);
        code = list(&series, any_cb, &listing);
        sort_by_head(&series, &listing);
    }
    if (code == KVCTL_EXIT_OK) {
        code =
            listing.count > 0
                ? choose(&series, listing, ret)
                : kvctl_fail(options, KVCTL_EXIT_FAILURE,
                             "restore: %s holds no backup named *.kvb; name the file", directory);
    }
    listing_close(&listing);
    return code;
}
