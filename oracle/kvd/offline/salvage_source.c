/* SPDX-License-Identifier: Apache-2.0 */
/* salvage_source: see the header. */
#include "oracle/kvd/offline/salvage_source.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "multicast/node/membership/node_directory.h"
#include "multicast/node/membership/node_peer_record.h"
#include "multicast/node/storage/node_records.h"
#include "oracle/kvd/offline/learn.h"

/* This is far more than a file PEERS has. */
#define PEERS_BYTES_MAX ((size_t)1024 * 1024)

enum status source_refuse(struct salvage *salvage, const struct source *source, const char *why)
{
    snprintf(salvage->error.text, sizeof salvage->error.text, "%.400s %s", source->path, why);
    return STATUS_INVALID;
}

static enum status identify(struct salvage *salvage, struct source *source)
{
    struct node_identity *identity = &source->identity;
    enum status status = node_identity_read(source->path, identity, &salvage->error);
    if (status == STATUS_NOT_FOUND) {
        source->no_file.partitions = 1;
        status = learn_identity(source->path, &source->no_file, identity, &salvage->error);
    }
    if (status != STATUS_OK) {
        return status == STATUS_NOT_FOUND
                   ? source_refuse(salvage, source, "is not a node's data directory")
                   : status;
    }
    status =
        node_directory_read(source->path, &source->directory, &source->hosted, &salvage->error);
    source->has_bad_map = status == STATUS_CORRUPT;
    if (status == STATUS_NOT_FOUND || source->has_bad_map) {
        memset(&source->directory, 0, sizeof source->directory);
        source->directory.founded = source->directory.partitions = identity->partitions;
        source->hosted.bits = UINT64_MAX;
    } else if (status != STATUS_OK) {
        return status;
    }
    if (source->directory.founded == 0) {
        return source_refuse(salvage, source,
                             "does not record the number of partitions; start kvd on it once");
    }
    if (salvage->founded == 0) {
        salvage->identity = *identity;
        salvage->founded = source->directory.founded;
    }
    const uint64_t epoch = identity->level.epoch.value, first = salvage->identity.level.epoch.value;
    if (identity->cluster.value != salvage->identity.cluster.value ||
        source->directory.founded != salvage->founded ||
        (epoch != 0 && first != 0 && epoch != first)) {
        return source_refuse(salvage, source,
                             "belongs to a different cluster than the first directory");
    }
    if (identity->node.value > KV_NODES_MAX || salvage->given[identity->node.value]) {
        return source_refuse(salvage, source, "belongs to a node that was already given");
    }
    salvage->given[identity->node.value] = true;
    salvage->partitions = MAX(salvage->partitions, source->directory.partitions);
    salvage->group_count = MAX(salvage->group_count, salvage->partitions + 1);
    return STATUS_OK;
}

static void stage_discard(struct source *source, kv_group_id group)
{
    struct node_staging *staging = &source->staging[group.value];
    source->discarded.bits |= kv_group_set_of(group).bits;
    if (kv_group_set_has(source->recovering, group) && source_has_data(staging)) {
        node_staging_close(&source->voided[group.value]);
        source->voided[group.value] = *staging;
        *staging = (struct node_staging){0};
    }
    node_staging_close(staging);
}

/* The first entry after a gap continues the staged ones only if the same leader has written both.
 * Otherwise it begins a new run. Of the earlier runs, the one at the checkpoint is kept. */
static void cross_gap(struct source *source, kv_group_id group, const struct wire_entry *entry)
{
    struct node_staging *run = &source->staging[group.value];
    struct node_staging *kept = &source->voided[group.value];
    const struct wire_entry *last = run->count == 0 ? NULL : run->entries[run->count - 1];
    source->after_gap = kv_group_set_without(source->after_gap, group);
    if (last == NULL ||
        (last->term.value == entry->term.value && last->index.value + 1 == entry->index.value)) {
        return;
    }
    if (kept->count == 0 || run->first.value <= run->covered.value + 1) {
        node_staging_close(kept);
        *kept = *run;
        *run = (struct node_staging){0};
    }
    node_staging_close(run);
}

static enum status stage(struct source *source, const struct log_record *record)
{
    const kv_group_id group = record->group;
    struct raft_persist persist;
    if (group.value >= KV_GROUPS_MAX || !kv_group_set_has(source->hosted, group)) {
        return STATUS_OK;
    }
    struct node_staging *staging = &source->staging[group.value];
    if (record->kind == LOG_RECORD_DISCARD) {
        stage_discard(source, group);
        return STATUS_OK;
    }
    enum status status = node_record_decode(record, &persist);
    if (status != STATUS_OK) {
        return status;
    }
    if (persist.point.index.value > source->points[group.value].index.value) {
        source->points[group.value] = persist.point;
    }
    if (persist.entry != NULL && kv_group_set_has(source->after_gap, group)) {
        cross_gap(source, group, persist.entry);
    }
    /* A group in trouble may need the entries that a lost checkpoint had covered. */
    status = kv_group_set_has(source->recovering, group)
                 ? node_staging_add(staging, &persist)
                 : node_staging_add_from(staging, &persist, record->segment,
                                         log_segment_now(source->log));
    if (persist.entry != NULL) {
        wire_entry_drop(&persist.entry);
    }
    return status;
}

static void stage_rescued(void *context, const struct log_record *record)
{
    struct source *source = context;
    if (record == NULL || (kv_group_set_has(source->recovering, record->group) &&
                           stage(source, record) != STATUS_OK)) {
        source->after_gap.bits = UINT64_MAX;
    }
}

/* A truncated log looks like one that a power cut has torn, but the file PEERS may know better. */
static void note_committed(struct salvage *salvage, const struct source *source)
{
    struct node_peer_record record;
    struct kv_buffer saved = {0};
    struct file_path path;
    if (file_path_join(&path, source->path, "PEERS", NULL) == STATUS_OK &&
        file_load(NULL, path.text, PEERS_BYTES_MAX, &saved, NULL) == STATUS_OK) {
        node_peer_record_init(&record, (wire_tag){log_id(source->log)}, 0, kv_buffer_slice(&saved));
        for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
            salvage->committed[g] = MAX(salvage->committed[g], record.committed[g].index.value);
        }
    }
    kv_buffer_close(&saved);
}

static void rescue_log(struct salvage *salvage, struct source *source, const char *why)
{
    const unsigned node = source->identity.node.value;
    const char *advice = strstr(why, "; " LOG_ADVICE);
    if (!salvage->has_bad_log[node]) {
        printf("node %u: its log is damaged: %.*s\n", node,
               advice == NULL ? (int)strlen(why) : (int)(advice - why), why);
    }
    salvage->has_bad_log[node] = true;
    if (source->recovering.bits != 0) {
        log_rescue(source->path, stage_rescued, source);
    }
}

enum status source_read_log(struct salvage *salvage, struct source *source)
{
    const struct log_settings settings = {.directory = source->path,
                                          .cluster = source->identity.cluster,
                                          .node = source->identity.node};
    struct file_error error = {{0}};
    enum status status = log_open(&settings, &source->log, &error);
    if (status == STATUS_CORRUPT &&
        log_mend_meta(&settings, source->identity.level.number > WIRE_LEVEL_FIRST)) {
        printf("node %u: repaired META from its log\n", (unsigned)settings.node.value);
        status = log_open(&settings, &source->log, &error);
    }
    if (status == STATUS_CORRUPT) {
        rescue_log(salvage, source, error.text);
        return STATUS_OK;
    }
    if (status == STATUS_OK) {
        error = (struct file_error){"a log record does not follow the previous one"};
        note_committed(salvage, source);
    }
    if (status == STATUS_OK && log_warning(source->log)[0] != '\0') {
        printf("node %u: %s\n", (unsigned)settings.node.value, log_warning(source->log));
    }
    while (status == STATUS_OK) {
        struct log_record record;
        status = log_next(source->log, &record, &error);
        status = status == STATUS_OK ? stage(source, &record) : status;
    }
    if (status == STATUS_END) {
        return STATUS_OK;
    }
    snprintf(salvage->error.text, sizeof salvage->error.text, "%s", error.text);
    return status == STATUS_LOCKED
               ? source_refuse(salvage, source, "is in use: stop all nodes first")
               : status;
}

void source_destroy(struct source **source)
{
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        node_staging_close(&(*source)->staging[g]);
        node_staging_close(&(*source)->voided[g]);
    }
    log_close(&(*source)->log);
    kv_free(*source);
    *source = NULL;
}

enum status source_new(struct salvage *salvage, uint32_t i, struct source **ret)
{
    *ret = kv_alloc_zero(1, sizeof **ret);
    (*ret)->path = salvage->directories[i];
    const enum status status = identify(salvage, *ret);
    if (status == STATUS_OK) { /* no node is given twice, which bounds i */
        salvage->nodes[i] = (*ret)->identity.node;
    }
    return status;
}
