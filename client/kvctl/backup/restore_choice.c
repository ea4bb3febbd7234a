/* SPDX-License-Identifier: Apache-2.0 */
/* restore_choice: which backup of a directory a restore takes. It refuses to choose between
 * clusters, or to pass over a file that may be newer. */
#include <dirent.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "client/kvctl/backup/backup_catalog.h"
#include "client/kvctl/cli/report.h"
#include "client/kvctl/cli/command.h"
#include "multicast/base/assert.h"
#include "multicast/file/file_facts.h"

#define SECOND_US 1000000

struct choice {
    const struct kvctl_options *options;
    struct backup_catalog catalog;
    uint64_t at_us; /* UINT64_MAX: without --at */
};

/* A backup is taken after the time in its name. 0: it has none. */
static uint64_t named_time_us(const struct backup_entry *entry)
{
    struct tm named = {0};
    if (!entry->in_series ||
        strptime(strchr(entry->name, '-'), "-" BACKUP_SERIES_TIME, &named) == NULL) {
        return 0;
    }
    const time_t seconds = timegm(&named);
    return seconds < 0 ? 0 : (uint64_t)seconds * SECOND_US;
}

static uint64_t time_us_of(const struct backup_entry *entry)
{
    return entry->status == STATUS_OK ? entry->head.created_us : named_time_us(entry);
}

/* The catalog lacks compressed files, whose heads it cannot read. Name those that were written
 * after this time, and return whether there are any. */
static bool tell_compressed(const struct choice *choice, uint64_t after_us)
{
    DIR *directory = opendir(choice->catalog.directory);
    bool has_any = false;
    if (directory == NULL) {
        return false;
    }
    for (const struct dirent *file; (file = readdir(directory)) != NULL;) {
        struct file_path path;
        struct stat about;
        if (file_path_join(&path, choice->catalog.directory, file->d_name, NULL) != STATUS_OK ||
            stat(path.text, &about) != 0 || (uint64_t)about.st_mtime < after_us / SECOND_US) {
            continue;
        }
        const char *program = file_compressor(path.text);
        if (program != NULL) {
            kvctl_note(
                choice->options,
                "restore: %s may be the backup that you want, but is compressed; to include it, "
                "unpack it with '%s -d'",
                path.text, program);
            has_any = true;
        }
    }
    (void)closedir(directory);
    return has_any;
}

static enum kvctl_exit remove_later(struct choice *choice)
{
    struct backup_catalog *catalog = &choice->catalog;
    const struct backup_entry *oldest = NULL;
    uint32_t count = 0;
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct backup_entry *entry = &catalog->entries[i];
        if (entry->has_suffix && (oldest == NULL || time_us_of(entry) < time_us_of(oldest))) {
            oldest = entry;
        }
    }
    if (oldest == NULL || time_us_of(oldest) > choice->at_us) {
        (void)tell_compressed(choice, /* after_us */ 0);
    }
    if (oldest == NULL) {
        return kvctl_fail(choice->options, KVCTL_EXIT_FAILURE,
                          "restore: %s holds no backup named *.kvb; name the file",
                          catalog->directory);
    }
    if (time_us_of(oldest) > choice->at_us) {
        return kvctl_fail(choice->options, KVCTL_EXIT_FAILURE,
                          "restore: all backups are later than %s; the oldest is %s",
                          backup_time_text(choice->at_us).text,
                          backup_catalog_path(catalog, oldest).text);
    }
    for (uint32_t i = 0; i < catalog->count; i++) {
        if (time_us_of(&catalog->entries[i]) <= choice->at_us) {
            catalog->entries[count++] = catalog->entries[i];
        }
    }
    catalog->count = count;
    backup_catalog_sort(catalog, NULL);
    return KVCTL_EXIT_OK;
}

static bool is_candidate(const struct backup_entry *entry)
{
    return entry->status == STATUS_OK && entry->has_suffix;
}

/* The file that may be the newest whatever its head says, because that may be damaged: the last one
 * of a series. Without a series, any file that has no head. NULL: there is none. */
static const struct backup_entry *find_doubtful(const struct backup_catalog *catalog)
{
    const struct backup_entry *last = backup_catalog_last_before(catalog, NULL);
    const struct backup_entry *end = &catalog->entries[catalog->count - 1];
    return last != NULL || end->status == STATUS_OK ? last : end;
}

static enum kvctl_exit check(const struct choice *choice, const struct backup_entry *entry)
{
    const struct backup_catalog *catalog = &choice->catalog;
    struct backup_error error;
    struct backup_error other;
    const enum status status = backup_catalog_check(catalog, entry, &error);
    if (status == STATUS_OK) {
        return KVCTL_EXIT_OK;
    }
    if (status == STATUS_INVALID) { /* with the right key it may be intact */
        return kvctl_fail(choice->options, KVCTL_EXIT_FAILURE, "restore: %s", error.text);
    }
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct backup_entry *intact = &catalog->entries[i];
        if (intact != entry && is_candidate(intact) &&
            backup_catalog_check(catalog, intact, &other) == STATUS_OK) {
            return kvctl_fail(
                choice->options, KVCTL_EXIT_FAILURE,
                "restore: %s; to restore the newest intact backup instead, name it: %s", error.text,
                backup_catalog_path(catalog, intact).text);
        }
    }
    return kvctl_fail(choice->options, KVCTL_EXIT_FAILURE,
                      "restore: %s; no older backup is intact either", error.text);
}

/* A cluster that came back empty has its old name, and the newest backups. */
static enum kvctl_exit check_one_cluster(const struct choice *choice)
{
    const struct backup_catalog *catalog = &choice->catalog;
    const struct backup_entry *last = NULL;
    struct kv_buffer list = {0};
    uint32_t clusters = 0;
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct backup_entry *entry = &catalog->entries[i];
        if (is_candidate(entry) &&
            (last == NULL || !backup_entry_is_of_same_cluster(entry, last))) {
            char line[FILE_PATH_BYTES + 4 * BACKUP_NAME_BYTES_MAX];
            (void)snprintf(line, sizeof line, "  %s  # cluster %s, id %016" PRIx64 ", taken %s",
                           backup_catalog_path(catalog, entry).text, entry->head.cluster,
                           entry->id.value, backup_time_text(entry->head.created_us).text);
            kv_text_tame(line);
            kv_buffer_append(&list, line, strlen(line));
            kv_buffer_append(&list, "\n", 1);
            last = entry;
            clusters++;
        }
    }
    enum kvctl_exit code = KVCTL_EXIT_OK;
    if (clusters > 1) {
        code = kvctl_fail(choice->options, KVCTL_EXIT_USAGE,
                          "restore: %s has backups of %u clusters; name the file instead. The "
                          "newest of each is:",
                          catalog->directory, clusters);
        (void)fwrite(list.data, 1, list.size, stderr);
    }
    kv_buffer_close(&list);
    return code;
}

/* Name the files that may be newer than the chosen one, and return whether there are any. */
static bool tell_newer(const struct choice *choice, const struct backup_entry *chosen)
{
    const struct backup_catalog *catalog = &choice->catalog;
    bool has_any = tell_compressed(choice, chosen->head.created_us);
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct backup_entry *entry = &catalog->entries[i];
        if (entry->status != STATUS_OK) {
            if (!entry->in_series || named_time_us(entry) + SECOND_US > chosen->head.created_us) {
                kvctl_note(choice->options, "restore: a file that may be newer cannot be read: %s",
                           entry->error.text);
                has_any = true;
            }
        } else if (backup_entry_is_of_same_cluster(entry, chosen) &&
                   kv_timestamp_compare(entry->head.cut, chosen->head.cut) > 0) {
            kvctl_note(choice->options, "restore: %s is a newer backup, but is not named *.kvb",
                       backup_catalog_path(catalog, entry).text);
            has_any = true;
        }
    }
    return has_any;
}

static enum kvctl_exit choose(struct choice *choice, struct file_path *ret)
{
    const struct backup_catalog *catalog = &choice->catalog;
    const struct backup_entry *doubtful = find_doubtful(catalog);
    const struct backup_entry *chosen = doubtful;
    for (uint32_t i = catalog->count; i-- > 0;) {
        chosen = is_candidate(&catalog->entries[i]) ? &catalog->entries[i] : chosen;
    }
    KV_ASSERT(chosen != NULL); /* a file with the suffix is left, with or without a head */
    enum kvctl_exit code =
        doubtful == NULL || doubtful == chosen ? KVCTL_EXIT_OK : check(choice, doubtful);
    code = code == KVCTL_EXIT_OK ? check(choice, chosen) : code;
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    *ret = backup_catalog_path(catalog, chosen);
    if (tell_newer(choice, chosen)) {
        return kvctl_fail(choice->options, KVCTL_EXIT_FAILURE,
                          "restore: another file may be newer than %s; name the one to restore",
                          ret->text);
    }
    if (choice->at_us == UINT64_MAX) {
        kvctl_note(choice->options, "restore: the newest backup is %s", ret->text);
    } else {
        kvctl_note(choice->options, "restore: the newest backup up to %s is %s, taken at %s",
                   backup_time_text(choice->at_us).text, ret->text,
                   backup_time_text(chosen->head.created_us).text);
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_backup_newest(const struct kvctl_options *options,
                                    const struct backup_key *key, const char *directory,
                                    struct file_path *ret)
{
    struct format_moment at;
    if (kvctl_read_moment(options, KVCTL_OPTION_AT, &at) != KVCTL_EXIT_OK) {
        return KVCTL_EXIT_USAGE;
    }
    struct choice choice = {.options = options, .at_us = at.last_us != 0 ? at.last_us : UINT64_MAX};
    enum kvctl_exit code = backup_catalog_open(&choice.catalog, options, key, directory);
    code = code == KVCTL_EXIT_OK ? remove_later(&choice) : code;
    code = code == KVCTL_EXIT_OK ? check_one_cluster(&choice) : code;
    code = code == KVCTL_EXIT_OK ? choose(&choice, ret) : code;
    backup_catalog_close(&choice.catalog);
    return code;
}
