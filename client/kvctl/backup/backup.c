/* SPDX-License-Identifier: Apache-2.0 */
/* backup: a mark in the order of all commands, then the image of each group at it, into one file. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/kvctl/backup/backup_internal.h"
#include "client/kvctl/cli/report.h"
#include "client/kvctl/cli/target.h"
#include "client/lib/admin/kv_inspect.h"
#include "multicast/base/note.h"
#include "partition/backup/backup_progress.h"

/* How long the nodes have to say who they are. */
#define STATUS_MS 2000

/* Each marker may pause commands, so there are few, and commands get time between them. */
#define ATTEMPTS_MAX 3
#define RETRY_MS     1000

/* Many renewals in a row may be lost before a node takes this client for silent, after 15 s. */
#define RENEW_US 1000000

/* Report backup->error. */
static enum kvctl_exit fail(const struct backup *backup, enum kvctl_exit code)
{
    const bool interrupted = kvctl_interrupted();
    if (code != KVCTL_EXIT_UNAVAILABLE) {
        return kvctl_fail(backup->options, code, "backup: %s", backup->error.text);
    }
    return kvctl_fail(backup->options, interrupted ? KVCTL_EXIT_INTERRUPTED : code,
                      "backup: %s; %s %s", interrupted ? "interrupted" : backup->error.text,
                      backup->has_streamed ? "discard the incomplete output in"
                                           : "nothing was written to",
                      backup->path);
}

/* A cluster that is on its way to mutual TLS counts as secured once one node requires it. */
static enum backup_security security_of(const kv_cluster_status *status)
{
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        if (strcmp(kv_cluster_status_node_note(status, i, NOTE_SECURITY), "keys") == 0) {
            return BACKUP_SECURED;
        }
    }
    return BACKUP_OPEN;
}

/* Whose cluster it is. */
static enum kvctl_exit look_at_cluster(struct backup *backup)
{
    kv_cluster_status *status = NULL;
    const uint64_t until_us = kv_now_us() + backup->options->timeout_ms * 1000;
    kv_status got;
    do {
        got = kv_cluster_status_patiently(backup->client, /* all */ 0, STATUS_MS, &status);
    } while (got == KV_UNAVAILABLE && kv_now_us() < until_us && !kvctl_interrupted());
    if (got == KV_REFUSED) {
        return kvctl_fail_status(backup->options, backup->client, got, "backup");
    }
    if (got != KV_OK) {
        (void)backup_explain(backup, got, "the cluster does not answer");
        return fail(backup, KVCTL_EXIT_UNAVAILABLE);
    }
    snprintf(backup->head.cluster, sizeof backup->head.cluster, "%s",
             kv_cluster_status_name(status));
    backup->head.partitions = kv_cluster_status_partitions(status);
    backup->head.security = security_of(status);
    if (backup->parent->instead != NULL &&
        backup->parent->id.value != kv_cluster_status_id(status)) {
        backup_increment_destroy(&backup->increment); /* a chain is of one cluster */
        backup->path = backup->parent->instead;
    }
    kv_cluster_status_free(status);
    const char *earlier = backup->parent->head.cluster;
    return earlier[0] == '\0' || strcmp(earlier, backup->head.cluster) == 0
               ? KVCTL_EXIT_OK
               : kvctl_fail(backup->options, KVCTL_EXIT_CONDITION,
                            "backup: the previous backup is of cluster %s, not of %s; keep each "
                            "cluster's backups separate",
                            earlier, backup->head.cluster);
}

static uint64_t total_bytes(const struct backup *backup)
{
    uint64_t bytes = 0;
    for (uint32_t g = 0; g <= backup->head.partitions; g++) {
        bytes += backup->snapshots[g].total;
    }
    return bytes;
}

static enum kvctl_exit write_file(struct backup *backup)
{
    enum kvctl_exit code = KVCTL_EXIT_OK;
    if (backup_writer_new_since(backup->increment, backup->path, backup->key, &backup->head,
                                &backup->writer, &backup->error) != STATUS_OK) {
        return KVCTL_EXIT_FAILURE;
    }
    struct stat about;
    backup->has_streamed = strcmp(backup->path, "-") == 0 ||
                           (stat(backup->path, &about) == 0 && !S_ISREG(about.st_mode));
    kvctl_progress_expect(&backup->progress, total_bytes(backup));
    for (uint32_t g = 0; code == KVCTL_EXIT_OK && g <= backup->head.partitions; g++) {
        code = backup_copy(backup, g);
    }
    if (code == KVCTL_EXIT_OK &&
        backup_writer_finish(&backup->writer, &backup->error) != STATUS_OK) {
        code = KVCTL_EXIT_FAILURE;
    }
    backup_writer_destroy(&backup->writer, &backup->error);
    return code;
}

static void renew_leases(kv_client *client, void *context)
{
    const struct backup *backup = context;
    for (uint32_t g = 0; g <= backup->head.partitions; g++) {
        kv_backup_renew(client, backup->nodes[g], g, &backup->snapshots[g]);
    }
}

/* Sets *is_last if a further attempt would be of no use. */
static enum kvctl_exit attempt(struct backup *backup, bool *is_last)
{
    enum kvctl_exit code = KVCTL_EXIT_UNAVAILABLE;
    backup->head.cut = (kv_timestamp){0};
    const kv_status status = backup_cut(backup, *is_last);
    if (status == KV_OK) {
        backup->lease.every_us = RENEW_US;
        backup->lease.renew = renew_leases;
        backup->lease.context = backup;
        kvctl_renewer_begin(backup->options, &backup->lease);
        code = write_file(backup);
        kvctl_renewer_end(&backup->lease);
    }
    if (backup->client != NULL && backup->head.cut.clock.value != 0) {
        kv_backup_drop(backup->client, backup->head.cut.clock.value);
    }
    kvctl_progress_clear(&backup->progress);
    if (code != KVCTL_EXIT_UNAVAILABLE || status == KV_NO_SPACE || backup->has_streamed ||
        kvctl_interrupted()) {
        *is_last = true;
    }
    return code;
}

/* A group that is down also makes the others miss the marker. The next preparation names it. */
static enum kvctl_exit attempt_repeatedly(struct backup *backup)
{
    for (uint32_t count = 1;; count++) {
        const kv_status prepared = backup_prepare(backup);
        kvctl_progress_clear(&backup->progress);
        if (prepared == KV_REFUSED) {
            return kvctl_fail_status(backup->options, backup->client, prepared, "backup");
        }
        if (prepared != KV_OK) {
            return fail(backup, KVCTL_EXIT_UNAVAILABLE);
        }
        bool is_last = count == ATTEMPTS_MAX;
        const enum kvctl_exit code = attempt(backup, &is_last);
        if (is_last) {
            return code == KVCTL_EXIT_OK ? code : fail(backup, code);
        }
        kvctl_note(backup->options, "note: %s; trying again (attempt %u of %d)", backup->error.text,
                   count + 1, ATTEMPTS_MAX);
        kvctl_pause(RETRY_MS);
    }
}

static enum kvctl_exit connect_clients(struct backup *backup)
{
    struct kvctl_target target;
    enum kvctl_exit code = kvctl_target_find(backup->options, &target);
    code = code == KVCTL_EXIT_OK ? kvctl_connect(backup->options, &target, &backup->client) : code;
    code = code == KVCTL_EXIT_OK ? kvctl_connect(backup->options, &target, &backup->lease.client)
                                 : code;
    kvctl_target_close(&target);
    return code;
}

/* The file may be stdout, by /dev/stdout or a name of its pipe: then the summary must not be in it. */
static FILE *summary_of(const char *path)
{
    struct stat file, out;
    const bool same = stat(path, &file) == 0 && fstat(STDOUT_FILENO, &out) == 0 &&
                      file.st_dev == out.st_dev && file.st_ino == out.st_ino;
    return same || strcmp(path, "-") == 0 ? stderr : stdout;
}

static void print_summary(const struct backup *backup)
{
    const uint64_t bytes = total_bytes(backup);
    if (backup->options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = json_object();
        json_t *groups = json_array();
        for (uint32_t g = 0; g <= backup->head.partitions; g++) {
            json_array_append_new(groups, json_pack("{s:i,s:I}", "group", (int)g, "bytes",
                                                    (json_int_t)backup->snapshots[g].total));
        }
        json_object_set_new(json, "file",
                            format_bytes_json(KVCTL_ENCODING_UTF8,
                                              kv_bytes_of(backup->path, strlen(backup->path))));
        json_object_set_new(json, "cluster", json_string(backup->head.cluster));
        json_object_set_new(json, "partitions", json_integer(backup->head.partitions));
        json_object_set_new(json, "timestamp",
                            json_integer((json_int_t)backup->head.cut.clock.value));
        json_object_set_new(json, "created_us", json_integer((json_int_t)backup->head.created_us));
        json_object_set_new(json, "bytes", json_integer((json_int_t)bytes));
        json_object_set_new(json, "received_bytes",
                            json_integer((json_int_t)backup->received_bytes));
        json_object_set_new(json, "groups", groups);
        kvctl_print_json(backup->summary, json);
    } else if (!kvctl_given(backup->options, KVCTL_OPTION_QUIET)) {
        fprintf(backup->summary, "%s: cluster %s, %u partitions, at %llu, %llu bytes, taken %s\n",
                backup->path, backup->head.cluster, backup->head.partitions,
                (unsigned long long)backup->head.cut.clock.value, (unsigned long long)bytes,
                backup_time_text(backup->head.created_us).text);
    }
}

void kvctl_backup_record(const struct kvctl_options *options, kv_client *client,
                         uint64_t created_us)
{
    if (kv_backup_record(client, created_us) != KV_OK) {
        kvctl_warn(options, "backup: it is complete, but status may still show the one before: %s",
                   kv_client_error(client));
    }
}

enum kvctl_exit kvctl_backup_once(const struct kvctl_options *options, const struct backup_key *key,
                                  const char *path, const struct kvctl_parent *parent)
{
    struct backup *backup = kv_alloc_zero(1, sizeof *backup);
    backup->options = options;
    backup->key = key;
    backup->path = path;
    backup->parent = parent;
    backup->summary = summary_of(backup->path);
    kvctl_progress_begin(&backup->progress, options, "backup");
    kvctl_catch_signals();
    /* The parent first: the nodes need room for their images until they are read. */
    enum kvctl_exit code =
        parent->path == NULL || backup_increment_new(parent->path, path, key, &backup->increment,
                                                     &backup->error) == STATUS_OK
            ? connect_clients(backup)
            : fail(backup, KVCTL_EXIT_FAILURE);
    code = code == KVCTL_EXIT_OK ? look_at_cluster(backup) : code;
    code = code == KVCTL_EXIT_OK ? attempt_repeatedly(backup) : code;
    if (code == KVCTL_EXIT_OK && backup->client != NULL && parent->instead == NULL) {
        kvctl_backup_record(options, backup->client, backup->head.created_us);
    }
    backup_increment_destroy(&backup->increment);
    kv_client_close(&backup->client);
    kv_client_close(&backup->lease.client);
    if (code == KVCTL_EXIT_OK) {
        print_summary(backup);
    }
    kv_free(backup);
    return kvctl_flush(options, code);
}
