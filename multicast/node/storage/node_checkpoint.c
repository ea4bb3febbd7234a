/* SPDX-License-Identifier: Apache-2.0 */
/* node_checkpoint: see the header. */
#include "multicast/node/storage/node_checkpoint.h"

#include <stdio.h>
#include <string.h>

#include "multicast/base/little_endian.h"
#include "multicast/node/storage/storage_internal.h"
#include "multicast/node/storage/node_stagger.h"
#include "multicast/wire/codec.h"

/* A checkpoint that could not be written is tried again after this time: the disk may have room then. */
#define CHECKPOINT_RETRY_US 5000000

/* On an almost full disk a checkpoint follows changes so soon: it is what makes room. */
#define CHECKPOINT_LOW_US 2000000

/* A quiet member's few entries would keep all segments of the log behind them: when there are so many, it writes one, too. */
#define SEGMENTS_BEHIND_MAX 2

/* With so many periods of log to write, a checkpoint no longer gives way to commands: memory would grow without end. */
#define PERIODS_BEHIND_MAX 2

/* A node's scrubs read at most this, about 64 MB/s, so that they leave the disk to the clients. */
#define SCRUB_BYTES_PER_US 64

/* An obstacle to an application's copy is reported after this many election timeouts. */
#define OVERDUE_TIMEOUTS 10

/* ---- Marks ----
 *
 *   u64 index  u64 term  u64 reach  u32 bytes of the configuration  configuration  state of the order, to the end
 *                                                                                                   all little endian */

#define MARK_HEAD_BYTES 28

void node_mark_encode(const struct raft_snapshot_point *point, kv_slice order,
                      struct kv_buffer *ret)
{
    struct kv_buffer config = {0};
    wire_config_encode(&point->config, &config);
    kv_le_write(ret, point->index.value, 8);
    kv_le_write(ret, point->term.value, 8);
    kv_le_write(ret, point->reach.value, 8);
    kv_le_write(ret, config.size, 4);
    kv_buffer_append(ret, config.data, config.size);
    kv_buffer_append(ret, order.data, order.size);
    kv_buffer_close(&config);
}

bool node_mark_decode(kv_slice mark, struct raft_snapshot_point *ret_point, kv_slice *ret_order)
{
    if (mark.size < MARK_HEAD_BYTES) {
        return false;
    }
    ret_point->index.value = kv_le_get(mark.data, 8);
    ret_point->term.value = kv_le_get(mark.data + 8, 8);
    ret_point->reach.value = kv_le_get(mark.data + 16, 8);
    const size_t config = (size_t)kv_le_get(mark.data + 24, 4);
    const size_t left = mark.size - MARK_HEAD_BYTES;
    if (config > left || wire_config_decode(kv_slice_of(mark.data + MARK_HEAD_BYTES, config),
                                            &ret_point->config) != STATUS_OK) {
        return false;
    }
    *ret_order = kv_slice_of(mark.data + MARK_HEAD_BYTES + config, left - config);
    return ret_point->index.value > 0;
}

/* ---- Memory ----
 *
 * Two things grow until a checkpoint: the entries of all replicas, each with about as much again in
 * changed rows; and the pages that the checkpoint will change, which are in memory all at once. */

#define PAGE_BYTES 4096

/* Parts of settings.memory_bytes, in eighths. A checkpoint is due when the pages or the entries
 * reach theirs; while one is being written, the pages and ENTRIES_MAX hold back new writes. */
#define PAGES_EIGHTHS       5
#define ENTRIES_DUE_EIGHTHS 2
#define ENTRIES_MAX_EIGHTHS 3

/* While checkpoints fail, requests that help to remove data may add entries up to here. */
#define ENTRIES_HELP_EIGHTHS 4

/* A follower takes no more entries than this while a scrub keeps its checkpoint waiting. */
#define ENTRIES_SCRUB_EIGHTHS 4

/* Background work yields at these pages, or at ENTRIES_DUE_EIGHTHS. Both lie below the points at
 * which clients begin to wait. */
#define PAGES_STRAINED_EIGHTHS 2

/* During each checkpoint, the replicas share this part of the buffer as work for light writers. A
 * put is about a quarter of a page of work, and a replica waits for one checkpoint of each other
 * at most. So its pages exceed their limit by about an eighth of the buffer at most. */
#define ALLOWANCE_PART 32

/* A checkpoint with so many pages is large. It is expected to take as long as the last large one,
 * and the first one PAGE_US for each page. */
#define LARGE_EIGHTHS 1
#define PAGE_US       50

/* Pacing costs throughput, so a checkpoint does it only if writes could otherwise stall for long.
 * Half of the paced pages are released after that part of the expected time. */
#define PACED_US_MIN      1000000
#define HALF_RELEASED_AGE 0.25

static bool exceeds(const struct node *node, uint64_t bytes, uint64_t eighths)
{
    return bytes >= node->settings.memory_bytes / 8 * eighths;
}

/* Each changed row may be on a page of its own, as long as there are so many. */
static uint64_t changed_page_bytes_from(const struct node *node, const struct node_member *member,
                                        uint64_t file_eighths)
{
    const struct node_application *application = &member->application;
    const struct node_compact *file = &member->storage->compact;
    if (application->checkpoint_ops == NULL ||
        !exceeds(node, file->file_bytes - file->free_bytes + member->storage->cut.log_bytes,
                 file_eighths)) {
        return 0;
    }
    return application->checkpoint_ops->changed_rows(application->checkpoints) * PAGE_BYTES;
}

static uint64_t changed_page_bytes(const struct node *node, const struct node_member *member)
{
    return changed_page_bytes_from(node, member, PAGES_EIGHTHS);
}

/* When a growing file gets large enough, all its changed rows count at once, and clients would wait.
 * So they make a checkpoint due, and background work yield, a little sooner. */
static uint64_t coming_page_bytes(const struct node *node, const struct node_member *member)
{
    return changed_page_bytes_from(node, member, PAGES_EIGHTHS - 1);
}

static bool has_many_pages(const struct node *node, const struct node_member *member)
{
    return exceeds(node, changed_page_bytes(node, member), PAGES_EIGHTHS);
}

/* Of the entries, only a replica with at least half the average share is to blame. */
static bool holds_much(const struct node *node, const struct node_member *member, uint64_t eighths)
{
    return has_many_pages(node, member) ||
           (exceeds(node, node->storage->entry_bytes, eighths) &&
            2 * member->storage->held_bytes * node->member_count >= node->storage->entry_bytes);
}

/* The oracle always takes entries, because leases expire if they are not renewed. */
bool node_checkpoint_is_full(const struct node *node, kv_group_id group)
{
    return node->storage->entry_bytes > node->storage->entry_bytes_max &&
           !kv_group_equal(group, KV_GROUP_ORACLE) && node_writer_holds_checkpoints(node);
}

static bool is_at_limit(const struct node *node, const struct node_member *member)
{
    return !kv_group_equal(member->group, KV_GROUP_ORACLE) &&
           holds_much(node, member, ENTRIES_MAX_EIGHTHS) &&
           (node_writer_is_checkpointing(node) || node_writer_is_scrubbing(node));
}

bool node_checkpoint_is_behind(const struct node *node, const struct node_member *member)
{
    return node_checkpoint_is_full(node, member->group) ||
           (node_checkpoint_has_failed(member) && is_at_limit(node, member));
}

/* Half of the pages are free at once. The other half is released ever more slowly, so that some are
 * left however long the checkpoint takes: after the expected time, a tenth of all. */
static bool is_ahead_of_pace(const struct node *node, const struct node_member *member)
{
    const struct node_cut *cut = &member->storage->cut;
    if (cut->expected_us < PACED_US_MIN) {
        return false;
    }
    const double most = (double)node->settings.memory_bytes / 8 * PAGES_EIGHTHS;
    const double used = (double)changed_page_bytes(node, member) / most;
    const double age = (double)(node->now.us - cut->at.us) / (double)cut->expected_us;
    const double released = (1 + age / (age + HALF_RELEASED_AGE)) / 2;
    return used > released && used < 1 && node_writer_is_checkpointing(node);
}

/* After a failure, writes must not wait for the next attempt to learn of it. */
bool node_checkpoint_slows_writes(const struct node *node, const struct node_member *member)
{
    return is_ahead_of_pace(node, member) ||
           (is_at_limit(node, member) && !node_checkpoint_has_failed(member));
}

uint64_t node_checkpoint_allowance(const struct node *node, const struct node_member *member)
{
    const uint64_t granted = node->settings.memory_bytes / ALLOWANCE_PART / node->member_count;
    const uint64_t spent = member->storage->cut.allowance_spent;
    return granted > spent ? granted - spent : 0;
}

void node_checkpoint_spend(struct node_member *member, uint64_t work)
{
    member->storage->cut.allowance_spent += work;
}

void node_checkpoint_tell_strain(struct node *node)
{
    const bool is_checkpointing = node_writer_is_checkpointing(node);
    node->storage->may_strain = !node_writer_is_free(node);
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        const struct node_application *application = &member->application;
        if (application->storage_ops == NULL || kv_group_equal(member->group, KV_GROUP_ORACLE)) {
            continue;
        }
        const bool is_short = is_checkpointing && (holds_much(node, member, ENTRIES_DUE_EIGHTHS) ||
                                                   exceeds(node, coming_page_bytes(node, member),
                                                           PAGES_STRAINED_EIGHTHS));
        application->storage_ops->strain(application->state,
                                         is_short || node_checkpoint_is_full(node, member->group));
    }
}

/* Of a checkpoint that begins now; 0 if it is not large. */
static uint64_t expected_us_of(const struct node *node, const struct node_member *member)
{
    const uint64_t bytes = changed_page_bytes(node, member);
    if (!exceeds(node, bytes, LARGE_EIGHTHS)) {
        return 0;
    }
    return member->storage->cut.large_us != 0 ? member->storage->cut.large_us
                                              : bytes / PAGE_BYTES * PAGE_US;
}

bool node_checkpoint_has_failed(const struct node_member *member)
{
    return member->storage->cut.failed != STATUS_OK;
}

bool node_checkpoint_refuses_writes(const struct node *node, const struct node_member *member)
{
    return member->storage->cut.failed != STATUS_OK &&
           (holds_much(node, member, ENTRIES_MAX_EIGHTHS) || node_buffer_is_full(node, member));
}

bool node_checkpoint_allows_help(const struct node *node, const struct node_member *member)
{
    return !node_checkpoint_refuses_writes(node, member) ||
           (!exceeds(node, node->storage->entry_bytes, ENTRIES_HELP_EIGHTHS) &&
            node_buffer_allows_help(node, member));
}

/* A failure after which the checkpoint before is still the last one, so the replica goes on. */
static const struct setback {
    enum status status;
    const char *what, *why;
} setbacks[] = {
    {STATUS_NO_SPACE, "no room for a checkpoint",
     "on the disk or within its quota; free disk space, or delete keys"},
    {STATUS_FULL, "no room for a checkpoint",
     "within --state-gib-max or the address space (ulimit -v); delete keys, or restart with a "
     "higher limit"},
    {STATUS_TOO_LARGE, "no room for a checkpoint",
     "that needs a copy of its file; free as much disk space as the file has, above the reserve"},
    {STATUS_UNAVAILABLE, "no new checkpoint",
     "as its file and a copy both refuse the write; nothing is lost; check the disk, and restart "
     "the node"},
};

static const struct setback *setback_of(enum status status)
{
    for (size_t i = 0; i < sizeof setbacks / sizeof setbacks[0]; i++) {
        if (setbacks[i].status == status) {
            return &setbacks[i];
        }
    }
    return NULL;
}

void node_checkpoint_explain(const struct node_member *member, char ret[NODE_CHECKPOINT_WHY_BYTES])
{
    static const char deleted[] = "as its file was deleted; do not stop the node; free other disk "
                                  "space, or save the data with 'kvctl export'";
    const struct setback *setback = setback_of(member->storage->cut.failed);
    KV_ASSERT(setback != NULL);
    (void)snprintf(ret, NODE_CHECKPOINT_WHY_BYTES, "%s of group %u %s", setback->what,
                   (unsigned)member->group.value,
                   member->storage->lacks_file ? deleted : setback->why);
}

/* ---- Beginning ---- */

bool node_checkpoint_can_begin(const struct node_member *member)
{
    const struct raft *raft = order_raft(member->order);
    /* What the order has delivered must have gone to the application. */
    const bool between = !member->touched && member->effects.delivery_count == 0 &&
                         member->effects.remote_count == 0;
    /* Before that it does not know who the members were. */
    const kv_index index = order_delivered_index(member->order);
    const bool admitted = index.value >= raft_roll(raft)->admitted.value;
    const struct node_application *application = &member->application;
    /* Commands that the last checkpoint has saved as waiting may have changed rows since. */
    return application->checkpoint_ops != NULL && between && admitted && index.value > 0 &&
           (index.value > raft_snapshot_index(raft).value ||
            member->storage->cut.behind_since.us != 0 ||
            application->checkpoint_ops->changed_rows(application->checkpoints) > 0);
}

static bool is_due(const struct node *node, const struct node_member *member)
{
    const struct node_cut *cut = &member->storage->cut;
    const struct raft *raft = order_raft(member->order);
    if (node->now.us < cut->not_before.us) {
        return false;
    }
    const uint64_t first =
        node_retention_first(&member->storage->retention, raft_snapshot_index(raft));
    const bool pins =
        first != UINT64_MAX && log_segment_now(node->log) >= first + SEGMENTS_BEHIND_MAX;
    const uint64_t pause_us =
        node->storage->space.is_low ? CHECKPOINT_LOW_US : node->settings.checkpoint_us;
    const uint64_t period = node->settings.checkpoint_bytes;
    const struct wire_config *members = raft_config(raft);
    const uint64_t lead = node_stagger_lead(members, node->self, period);
    const uint64_t lead_us = cut->count > 0 ? 0 : node_stagger_lead(members, node->self, pause_us);
    return cut->wanted || pins || exceeds(node, coming_page_bytes(node, member), PAGES_EIGHTHS) ||
           holds_much(node, member, ENTRIES_DUE_EIGHTHS) ||
           node_stagger_is_due(lead, period, cut->log_bytes_before, cut->log_bytes) ||
           (node_compact_awaits_slices(member) && !node_is_behind(member)) ||
           ((cut->log_bytes > 0 || cut->behind_since.us != 0) &&
            kv_instant_reached(kv_instant_add(cut->at, pause_us - lead_us), node->now));
}

void node_checkpoint_interrupt_scrub(const struct node *node)
{
    const struct node_application *scrubbed = &node->storage->writer->member->application;
    for (uint32_t i = 0; i < node->member_count && scrubbed->checkpoint_ops->interrupt != NULL;
         i++) {
        if (is_due(node, &node->members[i]) && node_checkpoint_can_begin(&node->members[i])) {
            scrubbed->checkpoint_ops->interrupt(scrubbed->checkpoints);
        }
    }
}

bool node_checkpoint_awaits_scrub(const struct node *node, kv_group_id group)
{
    return exceeds(node, node->storage->entry_bytes, ENTRIES_SCRUB_EIGHTHS) &&
           !kv_group_equal(group, KV_GROUP_ORACLE) && node_writer_is_scrubbing(node);
}

void node_checkpoint_want(struct node_member *member)
{
    const kv_index covered = raft_snapshot_index(order_raft(member->order));
    if (order_delivered_index(member->order).value > covered.value) {
        member->storage->cut.wanted = true;
    }
}

uint32_t node_checkpoint_want_all(struct node *node)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < node->member_count; i++) {
        node->members[i].storage->cut.wanted = true;
        count += node->members[i].application.checkpoint_ops != NULL;
    }
    return count;
}

void node_checkpoint_freeze(struct node *node, struct node_member *member)
{
    struct node_cut *cut = &member->storage->cut;
    struct kv_buffer order = {0}, mark = {0};
    cut->expected_us = expected_us_of(node, member);
    cut->point =
        raft_snapshot_point_at(order_raft(member->order), order_delivered_index(member->order));
    order_save(member->order, &order);
    node_mark_encode(&cut->point, kv_buffer_slice(&order), &mark);
    member->application.checkpoint_ops->freeze(member->application.checkpoints,
                                               kv_buffer_slice(&mark));
    kv_buffer_close(&order);
    kv_buffer_close(&mark);
    cut->wanted = false;
    cut->behind_since = member->slice.behind_since;
    if (cut->behind_since.us == 0 && node_is_behind(member)) {
        cut->behind_since = node->now;
    }
    cut->hurries = true;
    cut->log_bytes_before += cut->log_bytes;
    cut->at = node->now;
    cut->log_bytes = 0;
    for (uint32_t i = 0; i < node->member_count; i++) {
        node->members[i].storage->cut.allowance_spent = 0;
    }
}

static void note_obstacle(struct node *node, struct node_member *member, const char *obstacle)
{
    struct node_cut *cut = &member->storage->cut;
    const bool was_overdue = cut->is_overdue;
    if (cut->obstacle == NULL) {
        cut->hindered_at = node->now;
    }
    cut->obstacle = obstacle;
    cut->is_overdue = obstacle != NULL && node->now.us - cut->hindered_at.us >=
                                              OVERDUE_TIMEOUTS * node->settings.election_timeout_us;
    if (cut->is_overdue && !was_overdue) {
        node_complain(node, NODE_WARN, "group %u: its checkpoint is overdue, because %s",
                      (unsigned)member->group.value, obstacle);
    }
}

const char *node_checkpoint_obstacle(const struct node_member *member)
{
    return member->storage->cut.is_overdue ? member->storage->cut.obstacle : NULL;
}

/* Return whether to freeze now. An application that copies its whole state chooses the moment. */
static bool choose_moment(struct node *node, struct node_member *member)
{
    if (!node_has_whole_checkpoints(member)) {
        return is_due(node, member) && node_checkpoint_can_begin(member) &&
               !node_buffer_yields_to_backup(node, member);
    }
    if (node->now.us < member->storage->cut.not_before.us || !node_checkpoint_can_begin(member)) {
        return false;
    }
    const struct node_port port = node_port_of(node, member);
    struct node_moment copy = {.is_due = is_due(node, member)};
    node_step_application(&port, (struct node_event){NODE_EVENT_COPY, {.copy = &copy}});
    note_obstacle(node, member, copy.ret_obstacle);
    return copy.ret_made;
}

void node_checkpoint_begin_due(struct node *node, struct node_member *member)
{
    struct node_cut *cut = &member->storage->cut;
    if (choose_moment(node, member)) {
        const bool hurries = cut->wanted || node->storage->space.is_low ||
                             holds_much(node, member, ENTRIES_DUE_EIGHTHS) ||
                             cut->log_bytes / PERIODS_BEHIND_MAX >= node->settings.checkpoint_bytes;
        node_checkpoint_freeze(node, member);
        cut->hurries = hurries;
        node_writer_start(node, member, NODE_JOB_WRITE);
    } else if (cut->shrinks && member->application.checkpoint_ops != NULL &&
               !node_backup_holds(node, member)) {
        cut->shrinks = false;
        node_writer_start(node, member, NODE_JOB_SHRINK);
    } else if (kv_instant_reached(cut->scrub_at, node->now) &&
               member->application.checkpoint_ops != NULL && !node_backup_holds(node, member)) {
        node_writer_start(node, member, NODE_JOB_SCRUB);
    }
}

/* ---- Ending ---- */

void node_checkpoint_fail(struct node *node, const struct node_member *member, enum status status)
{
    if (status == STATUS_CORRUPT) {
        node_distrust(node, member, "its checkpoint is damaged");
        return;
    }
    if (status == STATUS_INVALID) {
        node_fail(node, status,
                  "reading the checkpoint of group %u in %s has crashed, but another process finds "
                  "no damage in it; this is a bug; nothing was changed, so restart the node, and "
                  "report this log",
                  (unsigned)member->group.value, node->settings.directory);
        return;
    }
    node_fail(node, status,
              "the checkpoint of group %u in %s: %s; check the disk and the limits on memory, "
              "and restart the node with the same directory",
              (unsigned)member->group.value, node->settings.directory, status_text(status));
}

static void pause_scrubs(struct node *node, uint64_t bytes)
{
    const kv_instant until = kv_instant_add(node->now, bytes / SCRUB_BYTES_PER_US);
    for (uint32_t i = 0; i < node->member_count; i++) {
        kv_instant *at = &node->members[i].storage->cut.scrub_at;
        *at = at->us < until.us ? until : *at;
    }
}

void node_checkpoint_on_scrubbed(struct node *node, struct node_member *member, enum status result)
{
    const uint64_t slice_bytes = node_writer_scrub_bytes(node);
    if (result == STATUS_END) { /* the last slice has read at most the file from the disk */
        const uint64_t file_bytes = member->storage->compact.file_bytes;
        member->storage->cut.scrub_at = kv_instant_add(node->now, node->settings.scrub_us);
        pause_scrubs(node, file_bytes < slice_bytes ? file_bytes : slice_bytes);
    } else if (result == STATUS_OK) {
        pause_scrubs(node, slice_bytes);
    } else {
        node_checkpoint_fail(node, member, result);
    }
}

void node_checkpoint_on_shrunk(struct node *node, struct node_member *member, enum status result)
{
    if (result != STATUS_OK && setback_of(result) == NULL) {
        node_checkpoint_fail(node, member, result);
    }
}

void node_checkpoint_moved(struct node *node, struct node_member *member,
                           const struct raft_snapshot_point *point)
{
    const struct raft *raft = order_raft(member->order);
    uint64_t held = 0;
    for (uint64_t i = raft_snapshot_index(raft).value + 1; i <= raft_last(raft).value; i++) {
        const struct wire_entry *entry = raft_entry(raft, (kv_index){i});
        held += entry->body_size + sizeof *entry;
    }
    node->storage->entry_bytes -= member->storage->held_bytes - held;
    member->storage->held_bytes = held;
    member->storage->cut.last = point->index;
    note_obstacle(node, member, NULL);        /* an installed snapshot ends that too */
    if (node_checkpoint_has_failed(member)) { /* an installed snapshot ends that too */
        node_report(node, "group %u: checkpoints succeed again", (unsigned)member->group.value);
        member->storage->cut.failed = STATUS_OK;
    }
    node_compact_measure(member);
}

void node_checkpoint_on_written(struct node *node, struct node_member *member, enum status result)
{
    struct node_cut *cut = &member->storage->cut;
    const bool written = result == STATUS_OK;
    if (cut->expected_us != 0 && written) {
        cut->large_us = node->now.us - cut->at.us;
    }
    cut->expected_us = 0;
    if (!written && setback_of(result) == NULL) {
        node_checkpoint_fail(node, member, result);
        return;
    }
    node_backup_on_written(node, member, written);
    const enum status status =
        member->application.checkpoint_ops->thaw(member->application.checkpoints, written);
    if (status != STATUS_OK) {
        node_checkpoint_fail(node, member, status);
        return;
    }
    if (written) {
        cut->count++;
        cut->shrinks = node->storage->space.is_low;
        (void)node_step_raft(
            node, member,
            (struct raft_event){.kind = RAFT_EVENT_SNAPSHOT_SAVED, .point = &cut->point});
        node_checkpoint_moved(node, member, &cut->point);
        node_writer_start(node, member, NODE_JOB_SWEEP);
        return;
    }
    cut->failed = result;
    const uint64_t took_us = node->now.us - cut->at.us; /* long, if a copy has failed */
    cut->not_before = kv_instant_add(node->now, CHECKPOINT_RETRY_US + took_us);
    cut->wanted = true;
    cut->shrinks = result == STATUS_NO_SPACE; /* what the failed one has written is of no use */
    char why[NODE_CHECKPOINT_WHY_BYTES];
    node_checkpoint_explain(member, why);
    node_complain(node, NODE_WARN, "%s: %s",
                  node_checkpoint_refuses_writes(node, member) ? "rejecting writes"
                                                               : "the log keeps growing",
                  why);
}
