/* SPDX-License-Identifier: Apache-2.0 */
/* salvage_gather: the best member of each group, from data directories. */
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

#include "multicast/node/storage/node_checkpoint.h"
#include "multicast/node/membership/node_directory.h"
#include "multicast/node/storage/node_records.h"
#include "multicast/node/storage/node_staging.h"
#include "oracle/kvd/replica/application.h"
#include "oracle/kvd/offline/learn.h"
#include "oracle/kvd/offline/salvage_internal.h"
#include "oracle/core/oracle_machine.h"
#include "partition/kv/kv_machine.h"
#include "partition/placement/placement_passing.h"

/* One data directory. */
struct source {
    const char *path;
    struct node_identity identity;
    struct wire_directory directory;
    struct node_config no_file;
    kv_group_set hosted;
    struct node_staging staging[KV_GROUPS_MAX];
};

static void open_engine(const struct salvage *salvage, kv_group_id group, kv_node_id node,
                        struct salvage_member *member)
{
    const struct state_settings settings = {.cluster = salvage->identity.cluster,
                                            .group = group,
                                            .node = node,
                                            .map_bytes = APPLICATION_STATE_BYTES};
    member->machine = kv_group_equal(group, KV_GROUP_ORACLE)
                          ? oracle_machine_new(salvage->founded, 0)
                          : kv_machine_new(group, salvage->founded);
    member->engine = engine_new(group, member->machine, 0);
    member->state = state_new(&settings, member->engine, member->machine);
}

static void close_engine(struct salvage_member *member)
{
    if (member->engine != NULL) {
        engine_destroy(&member->engine); /* its stores stand on what is closed next */
        state_close(&member->state);
    }
}

void salvage_member_close(struct salvage_member *member)
{
    close_engine(member);
    if (member->order != NULL) {
        order_destroy(&member->order);
    }
}

/* It has no patience, and so never vetoes: the survivor may lack the PLACE of a command that
 * another group has applied. */
static struct order *new_order(struct salvage *salvage, kv_group_id group,
                               const struct wire_config *founders)
{
    const bool is_oracle = kv_group_equal(group, KV_GROUP_ORACLE);
    const struct order_settings settings = {.raft = {.group = group,
                                                     .self = SALVAGE_NODE,
                                                     .election_timeout_us = 300000,
                                                     .heartbeat_us = 100000,
                                                     .bootstrap = *founders},
                                            .group_count = KV_GROUPS_MAX,
                                            .groups = salvage->alone,
                                            .no_fast_path = true,
                                            .oracle_first = true,
                                            .classify = is_oracle ? NULL : placement_classify,
                                            .classify_context = &salvage->command};
    return order_new(&settings, (kv_instant){1});
}

static enum status refuse(struct salvage *salvage, const struct source *source, const char *why)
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
                   ? refuse(salvage, source, "is not a node's data directory")
                   : status;
    }
    status =
        node_directory_read(source->path, &source->directory, &source->hosted, &salvage->error);
    if (status == STATUS_NOT_FOUND) {
        source->directory.founded = source->directory.partitions = identity->partitions;
        source->hosted.bits = UINT64_MAX;
    } else if (status != STATUS_OK) {
        return status;
    }
    if (source->directory.founded == 0) {
        return refuse(salvage, source,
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
        return refuse(salvage, source, "belongs to a different cluster than the first directory");
    }
    if (identity->node.value > KV_NODES_MAX || salvage->given[identity->node.value]) {
        return refuse(salvage, source, "belongs to a node that was already given");
    }
    salvage->given[identity->node.value] = true;
    salvage->partitions = MAX(salvage->partitions, source->directory.partitions);
    salvage->group_count = MAX(salvage->group_count, salvage->partitions + 1);
    return STATUS_OK;
}

static enum status stage(struct source *source, const struct log *log,
                         const struct log_record *record)
{
    struct raft_persist persist;
    if (record->group.value >= KV_GROUPS_MAX || !kv_group_set_has(source->hosted, record->group)) {
        return STATUS_OK;
    }
    struct node_staging *staging = &source->staging[record->group.value];
    if (record->kind == LOG_RECORD_DISCARD) {
        node_staging_close(staging);
        return STATUS_OK;
    }
    enum status status = node_record_decode(record, &persist);
    if (status == STATUS_OK) {
        status = node_staging_add_from(staging, &persist, record->segment, log_segment_now(log));
    }
    if (persist.entry != NULL) {
        wire_entry_drop(&persist.entry);
    }
    return status;
}

static enum status read_log(struct salvage *salvage, struct source *source)
{
    const struct log_settings settings = {.directory = source->path,
                                          .cluster = source->identity.cluster,
                                          .node = source->identity.node};
    struct file_error error = {"a log record does not follow the previous one"};
    struct log *log = NULL;
    enum status status = log_open(&settings, &log, &error);
    if (status == STATUS_OK && log_warning(log)[0] != '\0') {
        printf("node %u: %s\n", (unsigned)settings.node.value, log_warning(log));
    }
    while (status == STATUS_OK) {
        struct log_record record;
        status = log_next(log, &record, &error);
        status = status == STATUS_OK ? stage(source, log, &record) : status;
    }
    log_close(&log);
    if (status == STATUS_END) {
        return STATUS_OK;
    }
    snprintf(salvage->error.text, sizeof salvage->error.text, "%s", error.text);
    return status == STATUS_LOCKED ? refuse(salvage, source, "is in use: stop all nodes first")
                                   : status;
}

static enum status load(struct salvage *salvage, const struct source *source, kv_group_id group,
                        struct salvage_member *ret)
{
    const struct wire_wanted *wanted = &source->directory.wanted;
    struct raft_snapshot_point point = {0};
    struct kv_buffer mark = {0};
    kv_slice saved = {0};
    char path[SALVAGE_PATH_BYTES];
    snprintf(path, sizeof path, "%s/state/%u", source->path, (unsigned)group.value);
    ret->node = source->identity.node;
    ret->order = new_order(salvage, group,
                           wanted->version > 0 ? &wanted->founders[group.value]
                                               : &source->identity.groups[group.value]);
    open_engine(salvage, group, ret->node, ret);
    enum status status = state_open(ret->state, path, &mark, &salvage->error);
    ret->has_checkpoint = mark.size > 0;
    if (status == STATUS_OK && ret->has_checkpoint &&
        !node_mark_decode(kv_buffer_slice(&mark), &point, &saved)) {
        status = STATUS_CORRUPT;
    }
    if (status == STATUS_OK) {
        status = node_staging_restore(&source->staging[group.value],
                                      ret->has_checkpoint ? &point : NULL, saved, ret->order);
    }
    if (status == STATUS_OK) {
        const struct raft *raft = order_raft(ret->order);
        const struct wire_entry *last = raft_entry(raft, raft_last(raft));
        ret->term = last == NULL ? point.term : last->term;
    }
    kv_buffer_close(&mark);
    return status;
}

static bool is_better(const struct salvage_member *a, const struct salvage_member *b)
{
    if (b->order == NULL || a->term.value != b->term.value) {
        return a->term.value >= b->term.value;
    }
    return raft_last(order_raft(a->order)).value > raft_last(order_raft(b->order)).value;
}

static void consider(struct salvage *salvage, const struct source *source, kv_group_id group)
{
    struct salvage_member member = {0}, *best = &salvage->members[group.value];
    const enum status status = load(salvage, source, group, &member);
    if (status != STATUS_OK) {
        printf("group %u: skipping the replica on node %u: %s\n", (unsigned)group.value,
               (unsigned)member.node.value, status_text(status));
        salvage_member_close(&member);
        return;
    }
    /* One that came back with an empty disk vouches for nothing before it has caught up. */
    const struct raft *raft = order_raft(member.order);
    if (raft_last(raft).value >= MAX(1, raft_roll(raft)->admitted.value)) {
        salvage->sound[member.node.value].bits |= UINT64_C(1) << group.value;
    }
    salvage->group_count = MAX(salvage->group_count, group.value + 1U);
    if (is_better(&member, best)) {
        salvage_member_close(best);
        *best = member;
    } else {
        salvage_member_close(&member);
    }
}

enum status salvage_gather(struct salvage *salvage, const char *directory)
{
    struct source *source = kv_alloc_zero(1, sizeof *source);
    source->path = directory;
    enum status status = identify(salvage, source);
    status = status == STATUS_OK ? read_log(salvage, source) : status;
    for (uint16_t g = 0; g < KV_GROUPS_MAX; g++) {
        if (status == STATUS_OK && source->staging[g].any) {
            consider(salvage, source, (kv_group_id){g});
        }
        node_staging_close(&source->staging[g]);
    }
    kv_free(source);
    return status;
}

enum status salvage_member_load(struct salvage *salvage, kv_group_id group, const char *path,
                                const struct state_image_source *source,
                                struct salvage_member *member)
{
    struct kv_buffer mark = {0};
    close_engine(member);
    open_engine(salvage, group, SALVAGE_NODE, member);
    enum status status = state_open(member->state, path, &mark, &salvage->error);
    if (status == STATUS_OK && source != NULL) {
        status = state_prepare(member->state, source);
        status = status == STATUS_OK ? state_adopt(member->state, &mark) : status;
    }
    kv_buffer_close(&mark);
    return status;
}

enum status salvage_copy(struct salvage *salvage, kv_group_id group, const char *scratch)
{
    struct salvage_member *member = &salvage->members[group.value];
    char path[SALVAGE_PATH_BYTES], image[SALVAGE_PATH_BYTES];
    struct state_image_source source = {.path = image};
    snprintf(path, sizeof path, "%s/%u", scratch, (unsigned)group.value);
    snprintf(image, sizeof image, "%s/image", scratch);
    enum status status = member->has_checkpoint
                             ? state_dump(member->state, image, &source.bytes, &source.digest)
                             : STATUS_OK;
    if (member->order == NULL) {
        member->order = new_order(salvage, group, &salvage->alone[group.value]);
    }
    if (status == STATUS_OK) {
        status = salvage_member_load(salvage, group, path, member->has_checkpoint ? &source : NULL,
                                     member);
    }
    if (status != STATUS_OK) {
        snprintf(salvage->error.text, sizeof salvage->error.text,
                 "the checkpoint of group %u on node %u cannot be copied: %s",
                 (unsigned)group.value, (unsigned)member->node.value, status_text(status));
    }
    (void)unlink(image);
    return status;
}
