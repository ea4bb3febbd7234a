/* SPDX-License-Identifier: Apache-2.0 */
/* node_recover: from what is on disk to members that go on.
 *
 * 1. The log is read once; what it says of each member is put together (node_staging.h).
 * 2. Each member goes on from its last checkpoint and the entries behind it.
 * 3. One whose checkpoint is missing, damaged, or does not fit the log, is suspended (node_suspension.h), and its files stay as they are. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "multicast/base/little_endian.h"
#include "multicast/file/file.h"
#include "multicast/node/base/node_internal.h"

/* Heartbeats in an election timeout: a lost one or two do not matter. */
#define HEARTBEATS_PER_TIMEOUT 10

/* And parts of the time between two in which a commit index waits for entries that it can travel with: some milliseconds, longer than a
 * busy group is ever silent, and shorter than anybody waits for a follower. */
#define NEWS_PER_HEARTBEAT 32

/* Cores and application that have seen nothing. */
static void make_member(struct node *node, struct node_member *member)
{
    const kv_group_id group = member->group;
    member->application = node->settings.application(group, node->settings.application_context);
    uint64_t timeout = node->settings.election_timeout_us;
    const struct wire_directory *copy = &node->directory.copy;
    const bool exists = copy->wanted.version > 0 && group.value <= copy->partitions; /* [N7] */
    struct order_settings settings = {
        .look_ahead_us = ORDER_LOOK_AHEAD_US,
        .company_us = node->settings.company_us,
        /* A log may name a group before the node has heard of it. */
        .group_count = node->settings.level_max == 0 ? node->config->group_count : KV_GROUPS_MAX,
        .groups = node->config->groups,
        .oracle_first = node->settings.oracle_first,
        .patience_us =
            node->settings.patience_us != 0 ? node->settings.patience_us : ORDER_PATIENCE_US,
        .classify = member->application.classify,
        .classify_context = member->application.classify_context,
        .vetoes = member->application.vetoes,
        .vetoes_context = member->application.state,
    };
    settings.raft = (struct raft_settings){
        .group = group,
        .self = node->self,
        .election_timeout_us = timeout,
        .heartbeat_us = timeout / HEARTBEATS_PER_TIMEOUT,
        .news_us = timeout / HEARTBEATS_PER_TIMEOUT / NEWS_PER_HEARTBEAT,
        .chunk_bytes = node->settings.chunk_bytes,
        .tag = member->tag,
        .lost = member->lost || exists,
        .waits = node->settings.level_max != 0, /* node_bootstrap.h */
        .bootstrap = copy->wanted.founders[group.value],
        .trace = member->trace,
    };
    if (getrandom(&settings.raft.seed, sizeof settings.raft.seed, 0) != sizeof settings.raft.seed) {
        settings.raft.seed = node->now.us * KV_NODES_MAX + node->self.value;
    }
    member->order = order_new(&settings, node->now);
    order_set_level(member->order, node->level.in_force.number);
    order_set_offers(member->order, node_directory_wants_offers(node));
}

static void add_member(struct node *node, kv_group_id group)
{
    struct node_member *member = &node->members[node->member_count++];
    node->member_of[group.value] = (uint8_t)node->member_count;
    member->group = group;
    member->trace = kv_alloc_zero(1, sizeof *member->trace);
    member->trace->level = node->settings.trace;
    member->tag.value = log_id(node->log);
    node_admission_open_member(node, member);
}

/* Where a record stands, for pruning. */
static void note_restored(const struct node *node, struct node_member *member,
                          const struct raft_persist *persist, struct log_place place)
{
    const uint64_t segment = place.segment;
    node_keep_record(node, member, persist, place);
    if (persist->kind == RAFT_PERSIST_HARD_STATE) {
        node_retention_hard_state(&member->retention, segment);
    } else if (persist->kind == RAFT_PERSIST_ENTRY) {
        node_retention_entry(&member->retention, segment, persist->entry->index);
    } else {
        node_kept_anchor(&member->keep.entries, persist->point.index, persist->point.term);
    }
}

/* Everything before it is void, and the member has been another one since. */
static enum status stage_discard(struct node_member *member, struct node_staging *staging,
                                 const struct log_record *record, struct node_error *error)
{
    if (record->payload.size != sizeof(uint64_t)) {
        snprintf(error->text, sizeof error->text, "a record of group %u in the log is malformed",
                 (unsigned)member->group.value);
        return STATUS_CORRUPT;
    }
    member->tag.value = kv_le_get_u64(record->payload.data);
    member->lost = true;
    node_staging_close(staging);
    node_retention_close(&member->retention);
    node_kept_close(&member->keep.entries);
    return STATUS_OK;
}

static enum status stage_record(struct node *node, struct node_staging *staging,
                                const struct log_record *record, struct node_error *error)
{
    /* Without the file DIRECTORY, only the log tells which replicas this node has. One that was
     * added again instead would remove its checkpoint. */
    if (node->directory.unsaved && node_member_of(node, record->group) == NULL &&
        record->group.value < node->config->group_count) {
        node->directory.hosted.bits |= kv_group_set_of(record->group).bits;
        add_member(node, record->group);
    }
    struct node_member *member = node_member_of(node, record->group);
    if (member == NULL && node->directory.copy.wanted.version > 0) {
        return STATUS_OK; /* of a member that has gone */
    }
    if (member == NULL) {
        snprintf(
            error->text, sizeof error->text,
            "the log has records of group %u, but the cluster file gives node %u no replica of "
            "it; restore the cluster file that this directory was created with",
            (unsigned)record->group.value, (unsigned)node->self.value);
        return STATUS_FOREIGN;
    }
    struct raft_persist persist;
    if (record->kind == LOG_RECORD_DISCARD) {
        return stage_discard(member, &staging[member - node->members], record, error);
    }
    enum status status = node_record_decode(record, &persist);
    if (status == STATUS_OK) {
        status = node_staging_add_from(&staging[member - node->members], &persist, record->segment,
                                       log_segment_now(node->log));
    }
    if (status == STATUS_OK) {
        note_restored(node, member, &persist, (struct log_place){record->segment, record->offset});
    }
    if (persist.entry != NULL) {
        wire_entry_drop(&persist.entry);
    }
    if (status != STATUS_OK) {
        snprintf(error->text, sizeof error->text,
                 "a log record of group %u does not follow the previous one (%s); this replica "
                 "cannot be trusted; if the other nodes are serving, start this one with an empty "
                 "data directory to rebuild it from them",
                 (unsigned)record->group.value, status_text(status));
    }
    return status;
}

static enum status stage_log(struct node *node, struct node_staging *staging,
                             struct node_error *error)
{
    struct log_record record;
    struct file_error log_error = {{0}};
    for (;;) {
        enum status status = log_next(node->log, &record, &log_error);
        if (status == STATUS_END) {
            return STATUS_OK;
        }
        if (status == STATUS_OK) {
            status = stage_record(node, staging, &record, error);
        } else {
            snprintf(error->text, sizeof error->text, "%s", log_error.text);
        }
        if (status != STATUS_OK) {
            return status;
        }
    }
}

/* ".incoming" with its final NUL, or what an application appends. */
#define NODE_PATH_ENDING_MAX 16

static enum status name_paths(const struct node *node, struct node_member *member,
                              struct node_error *error)
{
    char path[NODE_PATH_BYTES];
    const int size = snprintf(path, sizeof path, "%s/state/%u", node->settings.directory,
                              (unsigned)member->group.value);
    if (size < 0 || (size_t)size + NODE_PATH_ENDING_MAX >= sizeof path) {
        snprintf(error->text, sizeof error->text, "the path of the data directory is too long");
        return STATUS_INVALID;
    }
    memcpy(member->state_path, path, (size_t)size + 1);
    memcpy(member->image_path, path, (size_t)size);
    memcpy(member->image_path + size, ".image", sizeof ".image");
    memcpy(member->incoming_path, path, (size_t)size);
    memcpy(member->incoming_path + size, ".incoming", sizeof ".incoming");
    memcpy(member->backup_path, path, (size_t)size);
    memcpy(member->backup_path + size, ".backup", sizeof ".backup");
    return STATUS_OK;
}

/* The application's part: what is in DIR/state/GROUP, and the mark of its last checkpoint. */
static enum status open_state(struct node_member *member, struct kv_buffer *mark,
                              struct node_error *error)
{
    if (member->application.checkpoint_ops == NULL) {
        return STATUS_OK;
    }
    node_transfer_forget(member);
    node_backup_forget(member);
    return member->application.checkpoint_ops->open(member->application.checkpoints,
                                                    member->state_path, mark, error);
}

/* Before anything else is written. */
static enum status append_now(struct node *node, const struct log_record *record,
                              struct node_error *error)
{
    struct file_error log_error = {{0}};
    enum status status = log_append(node->log, record);
    if (status == STATUS_OK) {
        status = log_sync(node->log, &log_error);
    }
    if (status != STATUS_OK) {
        snprintf(error->text, sizeof error->text, "%s", log_error.text);
    }
    return status;
}

/* Its checkpoint came from another member, and the record of that is missing. */
static enum status say_installed(struct node *node, const struct node_member *member,
                                 const struct raft_snapshot_point *point, struct node_error *error)
{
    struct log_record record;
    node_record_encode(
        &(struct raft_persist){.kind = RAFT_PERSIST_SNAPSHOT, .point = *point, .keeps_log = false},
        member->group, &node->record, &record);
    node_report(node,
                "group %u: resuming from a snapshot at index %llu that the log had not "
                "recorded",
                (unsigned)member->group.value, (unsigned long long)point->index.value);
    return append_now(node, &record, error);
}

/* Its cores have been restored from the checkpoint at `point`, or from none if that is NULL. */
static enum status resume(struct node *node, struct node_member *member,
                          const struct node_staging *staging,
                          const struct raft_snapshot_point *point, struct node_error *error)
{
    const bool known = point != NULL;
    member->cut.last = known ? point->index : (kv_index){0};
    member->held_bytes = node_staging_bytes(staging, member->cut.last);
    member->cut.log_bytes = member->held_bytes;
    member->executed = member->cut.last;
    member->position = order_delivered(member->order);
    node->entry_bytes += member->held_bytes;
    if (known && node_staging_is_overtaken(staging, point)) {
        node_kept_reset(&member->keep.entries, point->index, point->term);
        return say_installed(node, member, point, error);
    }
    if (staging->count == 0) {
        node_kept_reset(&member->keep.entries, member->cut.last,
                        known ? point->term : (kv_term){0});
    } else if (known) {
        node_kept_anchor(&member->keep.entries, point->index, point->term);
        member->keep.recovered = point->index;
    }
    return STATUS_OK;
}

/* From its last checkpoint, and the entries of the log after it. CORRUPT: *ret_cause says why not. */
static enum status restore_member(struct node *node, struct node_member *member,
                                  const struct node_staging *staging,
                                  enum node_suspension *ret_cause, struct node_error *error)
{
    struct kv_buffer mark = {0};
    struct raft_snapshot_point point;
    kv_slice order = {NULL, 0};
    enum status status = open_state(member, &mark, error);
    *ret_cause = NODE_SUSPENDED_DAMAGED;
    if (status != STATUS_OK) {
        kv_buffer_close(&mark);
        return status;
    }
    const bool known = mark.size > 0;
    const bool readable = !known || node_mark_decode(kv_buffer_slice(&mark), &point, &order);
    status = readable ? node_staging_restore(staging, known ? &point : NULL, order, member->order)
                      : STATUS_VERSION; /* its checksum holds, so it is not damaged */
    *ret_cause = known ? NODE_SUSPENDED_UNFIT : NODE_SUSPENDED_MISSING;
    if (status == STATUS_OK) {
        status = resume(node, member, staging, known ? &point : NULL, error);
    } else {
        snprintf(error->text, sizeof error->text,
                 "the checkpoint of group %u in %.300s does not match the log (%s); nothing was "
                 "changed; put the right files back, or use 'kvctl salvage' or a backup",
                 (unsigned)member->group.value, member->state_path,
                 status == STATUS_CORRUPT && !known ? "it is missing" : status_text(status));
    }
    kv_buffer_close(&mark);
    return status;
}

/* ---- Beginning anew ---- */

enum status node_void_records(struct node *node, struct node_member *member,
                              struct node_error *error)
{
    member->tag.value = node_random(node);
    member->lost = true;
    uint8_t tag[sizeof(uint64_t)];
    kv_le_put_u64(tag, member->tag.value);
    const struct log_record record = {.kind = LOG_RECORD_DISCARD,
                                      .group = member->group,
                                      .payload = kv_slice_of(tag, sizeof tag)};
    return append_now(node, &record, error);
}

/* The member cannot go on from its files. Its peers may have the same trouble, so the files stay as
 * they are. Meanwhile it is blank, and has no checkpoints. */
static void suspend(struct node *node, struct node_member *member, enum node_suspension cause)
{
    member->lost = true;
    order_destroy(&member->order);
    member->application.ops->destroy(member->application.state);
    node_retention_close(&member->retention);
    node_kept_close(&member->keep.entries);
    make_member(node, member);
    member->application.checkpoint_ops = NULL;
    KV_ASSERT(raft_is_blank(order_raft(member->order))); /* SU3, by may_prune */
    node_complain(node, NODE_ERROR, "group %u: ALARM: the checkpoint in %s %s",
                  (unsigned)member->group.value, member->state_path, node_suspensions[cause].text);
    node_suspend(node, member, cause);
}

static enum status recover_member(struct node *node, struct node_member *member,
                                  const struct node_staging *staging, struct node_error *error)
{
    enum node_suspension cause = NODE_TRUSTED;
    enum status status = name_paths(node, member, error);
    if (status != STATUS_OK) {
        return status;
    }
    const bool existed = access(member->state_path, F_OK) == 0 || errno != ENOENT;
    status = restore_member(node, member, staging, &cause, error);
    if (status != STATUS_CORRUPT || member->application.checkpoint_ops == NULL) {
        return status;
    }
    if (cause == NODE_SUSPENDED_MISSING && !existed) {
        file_remove_tree(member->state_path); /* it would be in the way of the real one */
    }
    if (node->config->groups[member->group.value].count <= 1) {
        return status; /* there is nobody to rebuild it from */
    }
    suspend(node, member, cause);
    return STATUS_OK;
}

static enum status make_state_directory(const struct node *node, struct node_error *error)
{
    char path[NODE_PATH_BYTES];
    const int size = snprintf(path, sizeof path, "%s/state", node->settings.directory);
    struct file_error failure = {{0}};
    if (size < 0 || (size_t)size >= sizeof path) {
        snprintf(error->text, sizeof error->text, "the path of the data directory is too long");
        return STATUS_INVALID;
    }
    enum status status = file_make_directory(NULL, path, &failure);
    /* Also the names that a killed process has left unsynced: this one has read them. */
    status = status != STATUS_OK ? status : file_sync_name(NULL, path, &failure);
    if (status != STATUS_OK) {
        snprintf(error->text, sizeof error->text, "%s", failure.text);
    }
    return status;
}

static void add_members(struct node *node)
{
    for (uint32_t g = 0; g < node->config->group_count; g++) {
        kv_group_id group = {(uint16_t)g};
        if (kv_group_set_has(node->directory.hosted, group)) {
            add_member(node, group);
        }
    }
}

enum status node_member_begin(struct node *node, kv_group_id group, struct node_error *error)
{
    struct kv_buffer mark = {0};
    add_member(node, group);
    struct node_member *member = node_member_of(node, group);
    const bool born =
        group.value <= node->directory.copy.partitions; /* it may have been here before */
    enum status status = born ? node_void_records(node, member, error) : STATUS_OK;
    make_member(node, member);
    member->cut.at = member->cut.scrub_at = node->now;
    status = status == STATUS_OK ? name_paths(node, member, error) : status;
    status = status == STATUS_OK ? open_state(member, &mark, error) : status;
    kv_buffer_close(&mark);
    return status;
}

enum status node_recover(struct node *node, struct node_error *error)
{
    add_members(node);
    struct node_staging *staging = kv_alloc_zero(KV_GROUPS_MAX, sizeof *staging);
    enum status status = make_state_directory(node, error);
    if (status == STATUS_OK) {
        status = stage_log(node, staging, error);
    }
    for (uint32_t i = 0; i < node->member_count;
         i++) { /* all of them: the node is closed otherwise */
        struct node_member *member = &node->members[i];
        make_member(node, member);
        if (status == STATUS_OK) {
            status = recover_member(node, member, &staging[i], error);
        }
        node_staging_close(&staging[i]);
    }
    kv_free(staging);
    return status;
}

void node_member_close(struct node_member *member)
{
    node_retention_close(&member->retention);
    node_kept_close(&member->keep.entries);
    node_transfer_close(member);
    node_backup_forget(member);
    order_effects_close(&member->effects);
    order_effects_close(&member->handled);
    order_destroy(&member->order);
    member->application.ops->destroy(member->application.state);
    node_reads_close(member);
    trace_close(member->trace);
    kv_free(member->trace);
}
