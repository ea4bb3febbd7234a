/* SPDX-License-Identifier: Apache-2.0 */
/* backup_catalog: see the header. */
#include "client/kvctl/backup/backup_catalog.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <xxhash.h>

#include "client/kvctl/cli/report.h"
#include "partition/backup/backup_chain.h"

static int compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_names(const struct backup_entry *a, const struct backup_entry *b)
{
    const int order = compare_numbers(strtoul(a->name, NULL, 10), strtoul(b->name, NULL, 10));
    return order != 0 ? order : strcmp(a->name, b->name);
}

static int compare_clusters(const struct backup_entry *a, const struct backup_entry *b)
{
    const int order = compare_numbers(a->id.value, b->id.value);
    return order != 0 ? order : strcmp(a->head.cluster, b->head.cluster);
}

static int newer_first_cb(const void *left, const void *right)
{
    const struct backup_entry *a = right;
    const struct backup_entry *b = left;
    int order = compare_numbers(a->status == STATUS_OK, b->status == STATUS_OK);
    order = order != 0 ? order : compare_numbers(a->id_newest_us, b->id_newest_us);
    order = order != 0 ? order : compare_clusters(a, b);
    order = order != 0 ? order : kv_timestamp_compare(a->head.cut, b->head.cut);
    return order != 0 ? order : compare_names(a, b);
}

bool backup_entry_is_of_same_cluster(const struct backup_entry *a, const struct backup_entry *b)
{
    return a->status == STATUS_OK && b->status == STATUS_OK && compare_clusters(a, b) == 0;
}

/* The first pass puts the files of each cluster together, so that its newest one is known. */
void backup_catalog_sort(struct backup_catalog *catalog, const char *newest)
{
    struct backup_entry *entries = catalog->entries;
    const struct backup_entry *named = NULL;
    for (uint32_t i = 0; i < catalog->count; i++) {
        entries[i].id_newest_us = 0;
    }
    qsort(entries, catalog->count, sizeof *entries, newer_first_cb);
    for (uint32_t i = 0; newest != NULL && i < catalog->count; i++) {
        named = strcmp(entries[i].name, newest) == 0 ? &entries[i] : named;
    }
    for (uint32_t i = 0; i < catalog->count; i++) {
        struct backup_entry *entry = &entries[i];
        if (named != NULL && backup_entry_is_of_same_cluster(entry, named)) {
            entry->id_newest_us = UINT64_MAX;
        } else if (i > 0 && backup_entry_is_of_same_cluster(entry, entry - 1)) {
            entry->id_newest_us = entry[-1].id_newest_us;
        } else {
            entry->id_newest_us = entry->head.created_us;
        }
    }
    qsort(entries, catalog->count, sizeof *entries, newer_first_cb);
}

struct file_path backup_catalog_path(const struct backup_catalog *catalog,
                                     const struct backup_entry *entry)
{
    struct file_path path;
    if (file_path_join(&path, catalog->directory, entry->name, NULL) != STATUS_OK) {
        path.text[0] = '\0';
    }
    return path;
}

static uint64_t hash_of_file(const char *path)
{
    struct file_path real;
    const char *name = realpath(path, real.text) != NULL ? real.text : path;
    return XXH3_64bits(name, strlen(name));
}

static enum status read_head(const struct backup_catalog *catalog, const char *path,
                             struct backup_entry *entry)
{
    struct file_path parent;
    struct file_error error;
    struct stat about;
    if (stat(path, &about) == 0 && !S_ISREG(about.st_mode)) { /* a pipe would block */
        (void)snprintf(entry->error.text, sizeof entry->error.text, "%.400s is not a regular file",
                       path);
        return STATUS_IO;
    }
    const enum status status = backup_find_parent(path, catalog->key, &parent, &error);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND) {
        (void)snprintf(entry->error.text, sizeof entry->error.text, "%s", error.text);
        return status;
    }
    entry->is_increment = status == STATUS_OK;
    entry->parent_file = entry->is_increment ? hash_of_file(parent.text) : 0;
    return backup_file_peek(path, catalog->key, &entry->head, &entry->id, &entry->error);
}

static void describe(const struct backup_catalog *catalog, struct backup_entry *entry)
{
    const struct file_path path = backup_catalog_path(catalog, entry);
    entry->in_series = fnmatch(BACKUP_SERIES_PATTERN, entry->name, FNM_EXTMATCH) == 0;
    entry->has_suffix = fnmatch("*.@(kvb|backup)", entry->name, FNM_EXTMATCH) == 0;
    entry->file = hash_of_file(path.text);
    entry->status = read_head(catalog, path.text, entry);
    if (entry->status != STATUS_OK) {
        entry->head = (struct backup_head){0};
        entry->id = (kv_epoch){0};
    }
}

static int is_finished_cb(const struct dirent *file)
{
    return file->d_name[0] != '.' && fnmatch("*.partial", file->d_name, 0) != 0;
}

enum kvctl_exit backup_catalog_open(struct backup_catalog *catalog,
                                    const struct kvctl_options *options,
                                    const struct backup_key *key, const char *directory)
{
    struct dirent **files = NULL;
    struct kv_buffer entries = {0};
    *catalog = (struct backup_catalog){.directory = directory, .key = key};
    const int count = scandir(directory, &files, is_finished_cb, NULL);
    if (count < 0) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "backup: %s/: %s", directory,
                          strerror(errno));
    }
    kv_buffer_reserve(&entries, sizeof(struct backup_entry));
    for (int i = 0; i < count; i++) {
        struct backup_entry entry = {.status = STATUS_OK};
        (void)snprintf(entry.name, sizeof entry.name, "%s", files[i]->d_name);
        free(files[i]);
        describe(catalog, &entry);
        if (entry.status == STATUS_OK || entry.has_suffix) {
            kv_buffer_append(&entries, &entry, sizeof entry);
            catalog->count++;
        }
    }
    free((void *)files);
    catalog->entries = (void *)entries.data;
    backup_catalog_sort(catalog, NULL);
    return KVCTL_EXIT_OK;
}

void backup_catalog_close(struct backup_catalog *catalog)
{
    kv_free(catalog->entries);
    *catalog = (struct backup_catalog){0};
}

enum status backup_catalog_check(const struct backup_catalog *catalog,
                                 const struct backup_entry *entry, struct backup_error *error)
{
    struct backup_head head;
    struct backup_part parts[KV_GROUPS_MAX];
    if (entry->status != STATUS_OK) {
        *error = entry->error;
        return entry->status;
    }
    return backup_file_check(backup_catalog_path(catalog, entry).text, catalog->key, NULL, &head,
                             parts, error);
}

const struct backup_entry *backup_catalog_last_before(const struct backup_catalog *catalog,
                                                      const struct backup_entry *limit)
{
    const struct backup_entry *last = NULL;
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct backup_entry *entry = &catalog->entries[i];
        if (entry->in_series && (limit == NULL || compare_names(entry, limit) < 0) &&
            (last == NULL || compare_names(entry, last) > 0)) {
            last = entry;
        }
    }
    return last;
}
