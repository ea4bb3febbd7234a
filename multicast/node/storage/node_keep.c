/* SPDX-License-Identifier: Apache-2.0 */
/* node_keep: see the header. */
#include "multicast/node/storage/node_keep.h"

#include "multicast/node/storage/storage_internal.h"

/* A segment has this many marks, so finding an entry reads at most that part of one, which is 1
 * MiB. */
#define MARKS_PER_SEGMENT 64

/* An unchanged report is repeated this often, for replicas that have restarted. */
#define REPORT_US 2000000

/* The groups share the log, so a few entries may hold on to many segments. Keeping and reading this
 * many bytes of those counts as much as sending one. */
#define SEGMENT_BYTES_PER_SENT_BYTE 16

/* A report has this as its `round` if the replica has whole checkpoints. The replicas of a service
 * differ in that while it is being upgraded. */
#define REPORT_WHOLE 1

void node_keep_record(const struct node *node, struct node_member *member,
                      const struct raft_persist *record, struct log_place place)
{
    struct node_kept *kept = &member->storage->keep.entries;
    const struct wire_entry *entry = record->entry;
    switch (record->kind) {
    case RAFT_PERSIST_HARD_STATE:
        return;
    case RAFT_PERSIST_ENTRY:
        node_kept_add(kept,
                      &(struct node_kept_entry){entry->index, entry->term,
                                                entry->body_size + NODE_ENTRY_HEAD_BYTES, place},
                      node->settings.segment_bytes / MARKS_PER_SEGMENT);
        return;
    case RAFT_PERSIST_SNAPSHOT:
        if (!record->keeps_log) {
            node_kept_reset(kept, record->point.index, record->point.term);
        }
        return;
    }
}

/* ---- Reports ---- */

void node_keep_on_report(struct node_member *member, const struct wire_message *message)
{
    const struct wire_append_reply *reply = &message->as.append_reply;
    const struct wire_config *config = raft_config(order_raft(member->order));
    for (uint32_t i = 0; i < config->count && reply->success; i++) {
        if (kv_node_equal(config->members[i].node, message->from)) {
            member->storage->keep.reports[i] =
                (struct node_keep_report){.node = message->from,
                                          .index = reply->match,
                                          .loads_whole = reply->round == REPORT_WHOLE};
        }
    }
}

static void send_report(struct node *node, struct node_member *member)
{
    const struct raft *raft = order_raft(member->order);
    const struct wire_config *config = raft_config(raft);
    struct node_keep *keep = &member->storage->keep;
    const kv_index commit = raft_commit(raft);
    const kv_index index = raft_durable(raft).value < commit.value ? raft_durable(raft) : commit;
    const bool is_news = index.value != keep->told.value;
    if (index.value == 0 || node_is_suspended(member) ||
        (!is_news && !kv_instant_reached(keep->tell_at, node->now))) {
        return;
    }
    keep->told = index;
    keep->tell_at = kv_instant_add(node->now, REPORT_US);
    struct wire_message message = {
        .kind = WIRE_MESSAGE_APPEND_REPLY, .group = member->group, .from = node->self};
    message.as.append_reply =
        (struct wire_append_reply){.success = true,
                                   .match = index,
                                   .round = node_has_whole_checkpoints(member) ? REPORT_WHOLE : 0};
    for (uint32_t i = 0; i < config->count; i++) {
        message.to = config->members[i].node;
        if (!kv_node_equal(message.to, node->self)) {
            (void)!node_outbox_add(&node->outbox, &message, false); /* reports are repeated */
        }
    }
}

/* ---- The needs of other replicas ---- */

/* A replica needs the entries after `index`. */
struct need {
    kv_index index;
    bool at_any_cost;
    bool may_not_load; /* A snapshot may be of no use to it. */
};

static const struct need no_need = {.index = {UINT64_MAX}};

static const struct node_keep_report *report_of(const struct node_member *member, uint32_t position)
{
    static const struct node_keep_report none;
    const struct node_keep_report *report = &member->storage->keep.reports[position];
    const kv_node_id other = raft_config(order_raft(member->order))->members[position].node;
    return kv_node_equal(report->node, other) ? report : &none;
}

/* A learner stops before an entry that it cannot execute, and only a snapshot helps it. It gets one
 * only if the entries are gone, so its need outweighs those of absent replicas. */
static bool has_stalled_learner(const struct raft *raft)
{
    const struct wire_config *config = raft_config(raft);
    for (uint32_t i = 0; i < config->count; i++) {
        struct raft_follower follower;
        if (!config->members[i].voter && raft_follower(raft, config->members[i].node, &follower) &&
            follower.answers && follower.stalled && !follower.receives_snapshot &&
            follower.match.value < raft_snapshot_index(raft).value) {
            return true;
        }
    }
    return false;
}

/* Return the need of the replica at this position in the configuration. Until it has reported, it
 * needs all. It may have more than it reports, because a restart forgets what is committed. */
static struct need need_of(const struct node_member *member, uint32_t position)
{
    const struct raft *raft = order_raft(member->order);
    const struct wire_config_member *other = &raft_config(raft)->members[position];
    const struct node_keep_report *report = report_of(member, position);
    struct raft_follower follower = {0};
    (void)raft_follower(raft, other->node, &follower);
    const bool at_any_cost = follower.answers && !follower.stalled && follower.snapshot.value != 0;
    if (follower.receives_snapshot) {
        return follower.snapshot.value == 0
                   ? no_need
                   : (struct need){.index = follower.snapshot, .at_any_cost = at_any_cost};
    }
    if (report->is_overrun && !follower.answers) {
        return no_need; /* the replica will get a snapshot */
    }
    /* A restart forgets the reports, so a silent replica may be one that cannot load a snapshot. */
    const bool may_not_load =
        node_has_whole_checkpoints(member) && !report->loads_whole && !report->is_overrun;
    const bool cannot_load = may_not_load && report->index.value != 0;
    return (struct need){.index = follower.match.value > report->index.value ? follower.match
                                                                             : report->index,
                         .at_any_cost = at_any_cost || cannot_load,
                         .may_not_load = may_not_load};
}

/* ---- The cost of the kept log ---- */

/* Return the first segment that holds an entry which no checkpoint covers. */
static uint64_t first_for_checkpoints(const struct node *node)
{
    uint64_t first = log_segment_now(node->log);
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        const uint64_t needed = node_retention_first(
            &member->storage->retention, raft_snapshot_index(order_raft(member->order)));
        first = needed < first ? needed : first;
    }
    return first;
}

/* The record that made a replica blank must stay, and so must all those of one that lacks its
 * checkpoint (SU3). */
static bool may_prune(const struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        if (raft_is_blank(order_raft(node->members[i].order))) {
            return false;
        }
    }
    return true;
}

uint64_t node_keep_bytes(const struct node *node)
{
    const uint64_t needed = first_for_checkpoints(node);
    const uint64_t first = log_segment_first_on_disk(node->log);
    return needed > first && may_prune(node) ? (needed - first) * node->settings.segment_bytes : 0;
}

/* Each field is the number of the first segment of its kind. */
struct room {
    uint64_t needed;      /* first segment that the checkpoints need */
    uint64_t usual;       /* first segment that there is room for */
    uint64_t at_any_cost; /* first one with room for a replica that catches up from a snapshot */
};

static uint64_t excess(uint64_t bytes, uint64_t over)
{
    return bytes > over ? bytes - over : 0;
}

static uint64_t first_within(const struct node *node, uint64_t needed, uint64_t disk_bytes)
{
    const struct node_settings *settings = &node->settings;
    const uint64_t needed_bytes =
        (log_segment_now(node->log) - needed + 1) * settings->segment_bytes;
    const uint64_t option_bytes = excess(settings->log_bytes_max, needed_bytes);
    const uint64_t bytes = disk_bytes < option_bytes ? disk_bytes : option_bytes;
    return excess(needed, bytes / settings->segment_bytes);
}

static uint64_t checkpoint_bytes(const struct node_member *member)
{
    return member->storage->compact.file_bytes - member->storage->compact.free_bytes;
}

/* Segments are deleted by the thread that writes snapshots, backups and compacted copies, so the
 * room for those has to be free before they begin. */
static uint64_t bytes_for_copies(const struct node *node)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < node->member_count; i++) {
        if (node_transfer_lacks_room(node, &node->members[i])) {
            return UINT64_MAX;
        }
        bytes += checkpoint_bytes(&node->members[i]);
    }
    return bytes;
}

/* Usually the kept log leaves much of the disk to checkpoints and snapshots. But without its log a
 * snapshot would have to be sent again, so that log may take all but the reserve. */
static struct room room_of(const struct node *node)
{
    const uint64_t reserve = node->settings.reserve_bytes;
    const uint64_t bytes = node->storage->space.is_low
                               ? 0
                               : node->storage->space.free_bytes + node->storage->space.kept_bytes;
    const uint64_t needed = first_for_checkpoints(node);
    const uint64_t spare = excess(excess(bytes, 2 * reserve), bytes_for_copies(node));
    return (struct room){.needed = needed,
                         .usual = first_within(node, needed, spare / 2),
                         .at_any_cost =
                             first_within(node, needed, excess(bytes, node_space_enough(reserve)))};
}

/* A restart finds the floor at the start of a segment. Until a replica has reported, up to a
 * segment of the entries from before the restart may be ones that it has. */
static uint64_t uncertain_bytes(const struct node *node, const struct node_member *member)
{
    const struct node_kept *kept = &member->storage->keep.entries;
    const kv_index recovered = member->storage->keep.recovered;
    if (recovered.value <= kept->floor.value || recovered.value > kept->last.value) {
        return 0;
    }
    const uint64_t bytes =
        node_kept_bytes_to(kept, recovered) - node_kept_bytes_to(kept, kept->floor);
    return bytes < node->settings.segment_bytes ? bytes : node->settings.segment_bytes;
}

/* Return whether the entries after `floor`, up to the checkpoint, cost at most as much as a
 * snapshot. */
static bool is_worthwhile(const struct node *node, const struct node_member *member, kv_index floor,
                          uint64_t needed, uint64_t uncertain)
{
    const struct node_kept *kept = &member->storage->keep.entries;
    const kv_index base = raft_snapshot_index(order_raft(member->order));
    const uint64_t segment = node_kept_mark(kept, (kv_index){floor.value + 1})->place.segment;
    const uint64_t held = segment < needed ? (needed - segment) * node->settings.segment_bytes : 0;
    const uint64_t sent = node_kept_bytes_to(kept, base) - node_kept_bytes_to(kept, floor);
    const uint64_t cost = sent + held / SEGMENT_BYTES_PER_SENT_BYTE;
    return cost <= checkpoint_bytes(member) + uncertain + uncertain / SEGMENT_BYTES_PER_SENT_BYTE;
}

/* Return the floor that one other replica justifies, or the checkpoint's index if that replica is
 * not to be served from the log. */
static kv_index floor_for(const struct node *node, const struct node_member *member,
                          struct need need, const struct room *room)
{
    const struct node_kept *kept = &member->storage->keep.entries;
    const kv_index base = raft_snapshot_index(order_raft(member->order));
    const kv_index from = need.index.value > kept->floor.value ? need.index : kept->floor;
    const uint64_t uncertain = need.index.value == 0 ? uncertain_bytes(node, member) : 0;
    if (from.value >= base.value || (!need.at_any_cost && !need.may_not_load &&
                                     !is_worthwhile(node, member, from, room->needed, uncertain))) {
        return base;
    }
    const kv_index fits =
        node_kept_floor_from(kept, need.at_any_cost ? room->at_any_cost : room->usual);
    return fits.value > from.value ? fits : from;
}

/* Later entries are of no use to a replica that lacks one below the new floor. */
static void note_overrun(struct node *node, struct node_member *member, kv_index floor)
{
    const struct wire_config *config = raft_config(order_raft(member->order));
    if (floor.value <= member->storage->keep.entries.floor.value) {
        return;
    }
    for (uint32_t i = 0; i < config->count; i++) {
        const struct need need = need_of(member, i);
        if (need.index.value < floor.value) {
            if (need.at_any_cost && !has_stalled_learner(order_raft(member->order))) {
                member->storage->keep.restarts = config->members[i].node;
                node_complain(node, NODE_WARN,
                              "group %u: node %u needs another snapshot, because the log since its "
                              "last one no longer fits; if this repeats, raise --log-mib-max, free "
                              "disk space, or give that node a faster link",
                              (unsigned)member->group.value,
                              (unsigned)config->members[i].node.value);
            }
            member->storage->keep.reports[i] =
                (struct node_keep_report){.node = config->members[i].node, .is_overrun = true};
        }
    }
}

static void raise_floor(struct node *node, struct node_member *member, const struct room *room)
{
    const struct raft *raft = order_raft(member->order);
    const struct wire_config *config = raft_config(raft);
    kv_index floor = raft_snapshot_index(raft);
    /* [KL4] The floor is at most the checkpoint's index. */
    KV_ASSERT(member->storage->keep.entries.floor.value <= floor.value);
    const bool keeps = !has_stalled_learner(raft);
    for (uint32_t i = 0; i < config->count && keeps; i++) {
        if (!kv_node_equal(config->members[i].node, node->self)) {
            const kv_index wanted = floor_for(node, member, need_of(member, i), room);
            floor = wanted.value < floor.value ? wanted : floor;
        }
    }
    note_overrun(node, member, floor);
    node_kept_raise(&member->storage->keep.entries, floor);
}

kv_node_id node_keep_restarted_transfer(const struct node_member *member)
{
    const kv_node_id id = member->storage->keep.restarts;
    struct raft_follower follower;
    return raft_follower(order_raft(member->order), id, &follower) && follower.answers &&
                   follower.behind
               ? id
               : KV_NODE_NONE;
}

void node_keep_tick(struct node *node)
{
    const struct room room = room_of(node);
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        send_report(node, member);
        member->storage->keep.restarts = node_keep_restarted_transfer(member);
        /* The replica's effects may hold records that its kept entries do not reflect yet. */
        if (member->effects.raft.persist_count == 0) {
            raise_floor(node, member, &room);
        }
    }
}

/* ---- Pruning ---- */

static enum status append(struct node *node, const struct node_member *member,
                          const struct raft_persist *persist)
{
    struct log_record record;
    node_record_encode(persist, member->group, &node->storage->record, &record);
    return log_append(node->log, &record);
}

/* Write a replica's hard state again if it is before segment `first`, so that pruning never removes
 * its last one. */
static enum status move_hard_state(struct node *node, struct node_member *member, uint64_t first)
{
    if (member->storage->retention.hard_state >= first ||
        member->storage->retention.hard_state == 0) {
        return STATUS_OK;
    }
    const struct raft *raft = order_raft(member->order);
    node_retention_hard_state(&member->storage->retention, log_segment_now(node->log));
    return append(node, member,
                  &(struct raft_persist){.kind = RAFT_PERSIST_HARD_STATE,
                                         .term = raft_term(raft),
                                         .vote = raft_vote(raft),
                                         .roll = *raft_roll(raft)});
}

/* The first kept entry can be sent only with the term of the one before, whose record may be about
 * to go. A SNAPSHOT record that keeps the log states that term, and older releases skip it. */
static enum status anchor(struct node *node, const struct node_member *member, kv_index index)
{
    const struct node_kept *kept = &member->storage->keep.entries;
    if (index.value == 0) {
        return STATUS_OK;
    }
    return append(
        node, member,
        &(struct raft_persist){.kind = RAFT_PERSIST_SNAPSHOT,
                               .point = {.index = index,
                                         .term = node_kept_term(kept, index),
                                         .config = *raft_config(order_raft(member->order))},
                               .keeps_log = true});
}

/* Write all that pruning up to the checkpoints would, but keep the files. Recovery can then drop
 * them if they are damaged (L5). */
static void maybe_mark_expendable(struct node *node)
{
    const uint64_t needed = first_for_checkpoints(node);
    if (needed <= log_segment_needed(node->log)) {
        return;
    }
    for (uint32_t i = 0; i < node->member_count; i++) {
        if (node->members[i].effects.raft.persist_count > 0) {
            return; /* the record of that replica's checkpoint may not be in the log yet */
        }
    }
    enum status status = STATUS_OK;
    for (uint32_t i = 0; i < node->member_count && status == STATUS_OK; i++) {
        struct node_member *member = &node->members[i];
        const kv_index base = raft_snapshot_index(order_raft(member->order));
        status = move_hard_state(node, member, needed);
        status = status == STATUS_OK ? anchor(node, member, base) : status;
    }
    struct file_error error = {{0}};
    status = status == STATUS_OK ? log_need_from(node->log, needed, &error) : status;
    if (status != STATUS_OK) {
        node_fail(node, status, "%s", error.text);
    }
}

void node_keep_prune(struct node *node)
{
    uint64_t first = log_segment_now(node->log);
    if (first == log_segment_first(node->log) || node->failure != STATUS_OK || !may_prune(node)) {
        return;
    }
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        /* [KL5] Entries above the floor are kept. */
        const uint64_t needed =
            node_retention_first(&member->storage->retention, member->storage->keep.entries.floor);
        first = needed < first ? needed : first;
    }
    if (first <= log_segment_first(node->log)) {
        maybe_mark_expendable(node);
        return;
    }
    enum status status = STATUS_OK;
    for (uint32_t i = 0; i < node->member_count && status == STATUS_OK; i++) {
        struct node_member *member = &node->members[i];
        status = move_hard_state(node, member, first);
        status = status == STATUS_OK ? anchor(node, member, member->storage->keep.entries.floor)
                                     : status;
    }
    struct file_error error = {{0}};
    if (status == STATUS_OK) {
        status = log_give_up(node->log, first, &error);
    }
    if (status != STATUS_OK) {
        node_fail(node, status, "%s", error.text);
        return;
    }
    for (uint32_t i = 0; i < node->member_count; i++) {
        node_retention_forget(&node->members[i].storage->retention, first);
    }
}
