/* SPDX-License-Identifier: Apache-2.0 */
/* node_backup: see the header. */
#include "multicast/node/storage/node_backup.h"

#include <string.h>
#include <unistd.h>

#include "multicast/file/file.h"
#include "multicast/node/storage/storage_internal.h"

/* How long a PREPARE keeps checkpoints from beginning: until the mark that follows it is delivered. And when the next one may: the log
 * must not grow because somebody asks all the time. */
#define HOLD_US      5000000
#define HOLD_NEXT_US 10000000

/* Commands that wait for a checkpoint end a hold so long after the last PREPARE. A client that waits
 * for the writer asks again sooner. */
#define FIRM_US 500000

/* Long enough for the client of another backup to turn out dead. */
#define ROOM_WAIT_US   (NODE_BACKUP_SILENT_US + 5000000)

#define LEADER_CHANGED "its leader changed at the backup marker"

static bool is_busy(const struct node_backup *backup)
{
    return backup->phase == NODE_BACKUP_CUTTING || backup->phase == NODE_BACKUP_WRITING ||
           backup->phase == NODE_BACKUP_DUMPING;
}

void node_backup_forget(struct node_member *member)
{
    member->storage->backup = (struct node_backup){.phase = NODE_BACKUP_NONE};
    if (member->storage->backup_path[0] != '\0') {
        (void)file_unlink(NULL, member->storage->backup_path, NULL);
    }
}

static void fail(struct node *node, struct node_member *member, const char *why)
{
    node_complain(node, NODE_WARN, "group %u: backup at %llu failed: %s",
                  (unsigned)member->group.value,
                  (unsigned long long)member->storage->backup.cut.clock.value, why);
    member->storage->backup.why = why;
    member->storage->backup.phase = NODE_BACKUP_FAILED;
}

bool node_backup_is_busy(const struct node_member *member)
{
    return is_busy(&member->storage->backup);
}

bool node_backup_holds(const struct node *node, const struct node_member *member)
{
    return is_busy(&member->storage->backup) || node->now.us < node->storage->hold_until.us;
}

/* ---- The cut ---- */

static bool is_of(const struct node_backup *backup, kv_timestamp cut)
{
    return backup->phase != NODE_BACKUP_NONE && kv_timestamp_compare(backup->cut, cut) == 0;
}

/* The backup of this mark; false: another one is under way. */
static bool begin(struct node_member *member, kv_timestamp cut)
{
    if (is_of(&member->storage->backup, cut)) {
        return true;
    }
    /* The application has one mark at a time, so one that is still CUTTING was missed. */
    if (is_busy(&member->storage->backup) && member->storage->backup.phase != NODE_BACKUP_CUTTING) {
        return false;
    }
    node_backup_forget(member);
    member->storage->backup = (struct node_backup){.phase = NODE_BACKUP_CUTTING, .cut = cut};
    return true;
}

static uint64_t token_of(const struct node_backup *backup)
{
    return NODE_BACKUP_TOKEN + backup->cut.clock.value % NODE_BACKUP_TOKEN;
}

void node_backup_on_confirmed(struct node_member *member, uint64_t token, bool leads)
{
    if (token == token_of(&member->storage->backup)) {
        member->storage->backup.lead = leads ? NODE_BACKUP_LEAD_CONFIRMED : NODE_BACKUP_LEAD_LOST;
    }
}

static struct node_mark_obstacle tell_application(const struct node *node,
                                                  const struct node_member *member,
                                                  enum node_mark_event_kind kind)
{
    const struct node_mark_event event = {kind, raft_term(order_raft(member->order)), node->now};
    return member->application.storage_ops->on_mark(member->application.state, event);
}

/* [backups.md, BK2 and BK3] Only a leader holds back the commands after the marker. So the cut is one
 * moment only if no other replica has led since the marker was proposed. */
static void on_reached(struct node *node, struct node_member *member, struct node_order_mark mark)
{
    if (!begin(member, mark.timestamp) || member->storage->backup.phase != NODE_BACKUP_CUTTING) {
        (void)tell_application(node, member, NODE_MARK_DECLINED);
        return;
    }
    if (raft_term(order_raft(member->order)).value != mark.term.value) {
        (void)tell_application(node, member, NODE_MARK_DECLINED);
        fail(node, member, LEADER_CHANGED);
        return;
    }
    if (node_writer_has(node, member) || member->storage->incoming.preparing ||
        !node_checkpoint_can_begin(member) || order_awaits_done(member->order, mark.timestamp)) {
        return; /* in one of the next turns, or the application gives up */
    }
    node_checkpoint_freeze(node, member);
    (void)tell_application(node, member, NODE_MARK_TAKEN);
    member->storage->backup.phase = NODE_BACKUP_WRITING;
    const struct raft_event read = {.kind = RAFT_EVENT_READ,
                                    .token = token_of(&member->storage->backup)};
    if (node_step_raft(node, member, read) != STATUS_OK) {
        member->storage->backup.lead = NODE_BACKUP_LEAD_LOST;
    }
}

static void look_at_mark(struct node *node, struct node_member *member)
{
    const struct node_application *application = &member->application;
    const struct node_order_mark mark = application->storage_ops->marked(application->state);
    switch (mark.state) {
    case NODE_MARK_NONE:
        return;
    case NODE_MARK_WAITING:
        (void)begin(member, mark.timestamp);
        return;
    case NODE_MARK_REACHED:
        on_reached(node, member, mark);
        return;
    case NODE_MARK_MISSED:
        if (begin(member, mark.timestamp) && member->storage->backup.phase == NODE_BACKUP_CUTTING) {
            fail(node, member, "the replica did not reach the backup marker in time");
            member->storage->backup.why = NULL; /* the client looks for a cause */
        }
        return;
    }
}

void node_backup_turn(struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (member->application.storage_ops != NULL) {
            look_at_mark(node, member);
        }
    }
}

/* ---- The writer ---- */

static void maybe_dump(struct node *node, struct node_member *member)
{
    struct node_backup *backup = &member->storage->backup;
    if (backup->dropped) {
        fail(node, member, "its client has given up");
    } else if (backup->lead == NODE_BACKUP_LEAD_LOST) {
        fail(node, member, LEADER_CHANGED);
    } else if (node_backup_files_make_room(node, member->group, backup->cut)) {
        backup->started = true;
        node_writer_start(node, member, NODE_JOB_BACKUP);
    } else if (kv_instant_reached(backup->until, node->now)) {
        fail(node, member,
             "there is no room beside the snapshots of other backups that are running");
    }
}

void node_backup_begin_due(struct node *node, struct node_member *member)
{
    struct node_backup *backup = &member->storage->backup;
    if (!node_writer_is_free(node) || backup->started) {
        return;
    }
    if (backup->phase == NODE_BACKUP_WRITING) {
        backup->started = true;
        node_writer_start(node, member, NODE_JOB_WRITE);
    } else if (backup->phase == NODE_BACKUP_DUMPING && backup->lead != NODE_BACKUP_LEAD_ASKED) {
        maybe_dump(node, member);
    }
}

void node_backup_on_written(struct node *node, struct node_member *member, bool written)
{
    struct node_backup *backup = &member->storage->backup;
    if (backup->phase != NODE_BACKUP_WRITING || !backup->started) {
        return;
    }
    backup->started = false;
    if (written) {
        backup->phase = NODE_BACKUP_DUMPING;
        backup->until = kv_instant_add(node->now, ROOM_WAIT_US);
    } else {
        fail(node, member, "there is no room for a checkpoint");
    }
}

void node_backup_on_dumped(struct node *node, struct node_member *member, enum status result)
{
    struct node_backup *backup = &member->storage->backup;
    struct node_backup_file file = {.group = member->group,
                                    .cut = backup->cut,
                                    .bytes = backup->bytes,
                                    .digest = backup->digest,
                                    .dropped = backup->dropped};
    if (result == STATUS_OK) {
        result = file_open(NULL, member->storage->backup_path, FILE_READ, &file.handle, NULL);
    }
    (void)file_unlink(NULL, member->storage->backup_path, NULL);
    if (result != STATUS_OK) {
        fail(node, member, status_text(result));
        return;
    }
    node_backup_files_add(node, file);
    backup->phase = NODE_BACKUP_READY;
    node_report(node, "group %u: wrote a backup snapshot at %llu, %llu bytes",
                (unsigned)member->group.value, (unsigned long long)backup->cut.clock.value,
                (unsigned long long)backup->bytes);
}

/* ---- Requests ---- */

static enum wire_backup_state prepare(struct node *node, const struct node_member *member,
                                      kv_slice *ret_tag)
{
    if (member == NULL || member->application.storage_ops == NULL ||
        raft_role(order_raft(member->order)) != RAFT_LEADER) {
        return WIRE_BACKUP_NONE;
    }
    if (kv_instant_reached(node->storage->hold_next, node->now)) {
        node->storage->hold_until = kv_instant_add(node->now, HOLD_US);
        node->storage->hold_next = kv_instant_add(node->now, HOLD_NEXT_US);
    }
    node->storage->firm_until = kv_instant_add(node->now, FIRM_US);
    if (!node_writer_is_free(node)) {
        return WIRE_BACKUP_WORKING;
    }
    const struct node_mark_obstacle obstacle = tell_application(node, member, NODE_MARK_EXPECTED);
    *ret_tag = obstacle.tag;
    return obstacle.tag.size == 0 || obstacle.is_overdue ? WIRE_BACKUP_READY : WIRE_BACKUP_WORKING;
}

/* NULL: the replica knows no unfinished or failed backup of this cut. */
static struct node_backup *find_unfinished(struct node *node, kv_group_id group, uint64_t cut)
{
    struct node_member *member = node_member_of(node, group);
    if (member == NULL || member->storage->backup.cut.clock.value != cut) {
        return NULL;
    }
    return is_busy(&member->storage->backup) || member->storage->backup.phase == NODE_BACKUP_FAILED
               ? &member->storage->backup
               : NULL;
}

static enum wire_backup_state read_piece(struct node *node, kv_group_id group,
                                         const struct wire_backup_request *request,
                                         struct wire_backup_reply *ret)
{
    struct node_backup_file *file = node_backup_files_find(node, group, request->cut);
    const struct node_backup *backup = find_unfinished(node, group, request->cut);
    if (file != NULL) {
        return node_backup_files_read(node, file, request, ret);
    }
    if (backup == NULL) {
        return WIRE_BACKUP_NONE;
    }
    ret->cut = backup->cut;
    if (backup->why != NULL) {
        ret->bytes = kv_slice_of_text(backup->why);
    }
    return backup->phase == NODE_BACKUP_FAILED ? WIRE_BACKUP_FAILED : WIRE_BACKUP_WORKING;
}

static enum wire_backup_state drop(struct node *node, kv_group_id group, uint64_t cut)
{
    struct node_backup_file *file = node_backup_files_find(node, group, cut);
    struct node_backup *backup = find_unfinished(node, group, cut);
    if (file != NULL) {
        file->dropped = true;
    } else if (backup != NULL) {
        backup->dropped = true;
    } else {
        return WIRE_BACKUP_NONE;
    }
    return WIRE_BACKUP_READY;
}

void node_backup_on_request(struct node *node, const struct net_route *route, kv_group_id group,
                            const struct wire_backup_request *request)
{
    struct node_member *member = node_member_of(node, group);
    struct wire_message message = {.kind = WIRE_MESSAGE_BACKUP_REPLY, .group = group};
    struct wire_backup_reply *reply = &message.as.backup_reply;
    switch (request->step) {
    case WIRE_BACKUP_PREPARE:
        reply->state = prepare(node, member, &reply->bytes);
        break;
    case WIRE_BACKUP_READ:
        reply->state = read_piece(node, group, request, reply);
        break;
    case WIRE_BACKUP_DROP:
        reply->state = drop(node, group, request->cut);
        break;
    }
    node_outbox_answer(&node->outbox, route, &message);
}
