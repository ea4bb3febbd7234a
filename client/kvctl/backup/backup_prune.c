/* SPDX-License-Identifier: Apache-2.0 */
/* backup_prune: --keep. It first marks what stays, and then deletes the other files of the series.
 *
 * A store that was lost or restored comes back under its name with another id, and perhaps empty.
 * So --keep counts and deletes only backups of the id that has just got a new one. With each file
 * stays all that it depends on. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/kvctl/backup/backup_catalog.h"
#include "client/kvctl/cli/report.h"
#include "partition/backup/backup_chain.h"

struct pruning {
    const struct kvctl_options *options;
    struct backup_catalog catalog;
    bool *kept; /* by entry */
};

/* NULL: it is full, or its parent is not in the directory. */
static const struct backup_entry *parent_of(const struct backup_catalog *catalog,
                                            const struct backup_entry *entry)
{
    for (uint32_t i = 0; entry->is_increment && i < catalog->count; i++) {
        if (catalog->entries[i].file == entry->parent_file) {
            return &catalog->entries[i];
        }
    }
    return NULL;
}

/* A link may stand for the file, so all of its names stay. */
static void keep_file(struct pruning *pruning, const struct backup_entry *entry)
{
    for (uint32_t i = 0; i < pruning->catalog.count; i++) {
        if (pruning->catalog.entries[i].file == entry->file) {
            pruning->kept[i] = true;
        }
    }
}

/* Returns the oldest file that it has kept. */
static const struct backup_entry *keep_chain(struct pruning *pruning,
                                             const struct backup_entry *entry)
{
    keep_file(pruning, entry);
    for (uint32_t files = 1; files < BACKUP_CHAIN_FILES_MAX; files++) {
        const struct backup_entry *parent = parent_of(&pruning->catalog, entry);
        if (parent == NULL) {
            break;
        }
        entry = parent;
        keep_file(pruning, entry);
    }
    return entry;
}

/* The catalog begins with the id of the new backup. */
static bool is_of_this_id(const struct pruning *pruning, const struct backup_entry *entry)
{
    return backup_entry_is_of_same_cluster(entry, &pruning->catalog.entries[0]);
}

/* One that lacks its full backup does not count. Returns the lowest number among them, or 0 if
 * they are fewer than `keep`. */
static unsigned long keep_newest(struct pruning *pruning, uint32_t keep)
{
    unsigned long lowest = ULONG_MAX;
    for (uint32_t i = 0; i < pruning->catalog.count && keep > 0; i++) {
        const struct backup_entry *entry = &pruning->catalog.entries[i];
        if (!entry->in_series || !is_of_this_id(pruning, entry)) {
            continue;
        }
        const struct backup_entry *first = keep_chain(pruning, entry);
        const unsigned long number = strtoul(first->name, NULL, 10);
        if (first->status == STATUS_OK && !first->is_increment) {
            keep--;
        }
        lowest = first->in_series && number < lowest ? number : lowest;
    }
    return keep == 0 ? lowest : 0;
}

static void keep_other_ids(struct pruning *pruning)
{
    const struct backup_catalog *catalog = &pruning->catalog;
    const struct backup_entry *noted = NULL;
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct backup_entry *entry = &catalog->entries[i];
        if (!entry->in_series || entry->status != STATUS_OK || is_of_this_id(pruning, entry)) {
            continue;
        }
        (void)keep_chain(pruning, entry);
        if (noted != NULL && backup_entry_is_of_same_cluster(entry, noted)) {
            continue;
        }
        noted = entry;
        kvctl_note(pruning->options,
                   "note: keeping %s and all earlier backups of another cluster id (%016" PRIx64
                   "). The cluster has since been lost, restored or upgraded from version 0.1; "
                   "remove these files when their data is no longer needed",
                   backup_catalog_path(catalog, entry).text, entry->id.value);
    }
}

/* Without a head, only the name is left to go by. A damaged file goes when all that stays has
 * higher numbers. Any other may be intact, and may depend on the file before it. */
static void keep_unreadable(struct pruning *pruning, const struct backup_entry *entry,
                            unsigned long lowest_kept)
{
    const bool is_old = strtoul(entry->name, NULL, 10) < lowest_kept;
    const bool is_full = strstr(entry->name, BACKUP_SERIES_FULL) != NULL;
    if (entry->status == STATUS_CORRUPT && is_old) {
        return;
    }
    (void)keep_chain(pruning, entry);
    const struct backup_entry *before = backup_catalog_last_before(&pruning->catalog, entry);
    if (!is_full && before != NULL) {
        (void)keep_chain(pruning, before);
    }
    if (is_old && is_full) {
        kvctl_note(pruning->options, "note: keeping a backup that cannot be read: %s",
                   entry->error.text);
    }
}

/* A series that has never had an upload command needs no such warning. */
static void warn_of_local_files(const struct pruning *pruning)
{
    const struct backup_catalog *catalog = &pruning->catalog;
    unsigned long uploaded = 0;
    if (!kvctl_upload_read_mark(catalog->directory, &uploaded) &&
        kvctl_upload_command(pruning->options) == NULL) {
        return;
    }
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct backup_entry *entry = &catalog->entries[i];
        if (!pruning->kept[i] && strtoul(entry->name, NULL, 10) > uploaded) {
            kvctl_warn(pruning->options,
                       "backup: --keep deletes %s, and no upload has succeeded since it was "
                       "written; raise --keep until the uploads work again, or delete %s/.uploaded "
                       "if you have given them up",
                       backup_catalog_path(catalog, entry).text, catalog->directory);
        }
    }
}

/* Newest first, so that what an interruption leaves can be restored. */
static enum kvctl_exit remove_others(const struct pruning *pruning)
{
    const struct backup_catalog *catalog = &pruning->catalog;
    struct file_error error;
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct file_path path = backup_catalog_path(catalog, &catalog->entries[i]);
        if (!pruning->kept[i] && file_unlink(NULL, path.text, &error) != STATUS_OK) {
            return kvctl_fail(pruning->options, KVCTL_EXIT_FAILURE, "backup: %s", error.text);
        }
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_backup_prune(const struct kvctl_options *options,
                                   const struct backup_key *key, const char *directory,
                                   const char *added)
{
    struct pruning pruning = {.options = options};
    struct backup_catalog *catalog = &pruning.catalog;
    enum kvctl_exit code = backup_catalog_open(catalog, options, key, directory);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    backup_catalog_sort(catalog, added);
    pruning.kept = kv_alloc_zero(catalog->count + 1, sizeof *pruning.kept);
    const unsigned long lowest_kept = keep_newest(&pruning, options->keep);
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct backup_entry *entry = &catalog->entries[i];
        if (!entry->in_series || strcmp(entry->name, added) == 0) {
            (void)keep_chain(&pruning, entry);
        } else if (entry->status != STATUS_OK) {
            keep_unreadable(&pruning, entry, lowest_kept);
        }
    }
    if (lowest_kept > 0) {
        keep_other_ids(&pruning);
        warn_of_local_files(&pruning);
        code = remove_others(&pruning);
    }
    kv_free(pruning.kept);
    backup_catalog_close(catalog);
    return code;
}
