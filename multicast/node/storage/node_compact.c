/* SPDX-License-Identifier: Apache-2.0 */
/* node_compact: see the header. */
#include "multicast/node/storage/node_compact.h"

#include <inttypes.h>

#include "multicast/node/storage/storage_internal.h"
#include "multicast/node/storage/node_stagger.h"

/* An automatic compaction has to gain at least a checkpoint's worth of log, divided by this. */
#define GAIN_PART 4

/* A replica is quiet when it has needed no checkpoint for so long, and has little log. */
#define QUIET_US        5000000
#define QUIET_LOG_BYTES (UINT64_C(1024) * 1024)

/* After one compaction, the next automatic one waits this many times its duration. */
#define PAUSE_TIMES 20

/* After a failed compaction, the next automatic one waits this long. */
#define RETRY_US 30000000

void node_compact_measure(struct node_member *member)
{
    const struct node_application *application = &member->application;
    if (application->checkpoint_ops != NULL) {
        application->checkpoint_ops->sizes(application->checkpoints,
                                           &member->storage->compact.file_bytes,
                                           &member->storage->compact.free_bytes);
    }
}

void node_want_compaction(struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (member->application.checkpoint_ops != NULL && !member->storage->compact.wanted) {
            member->storage->compact.wanted = member->storage->cut.wanted = true;
            member->storage->compact.after = raft_commit(order_raft(member->order));
            member->storage->compact.asked = node->now;
        }
    }
}

/* Random writes keep up to two thirds of a file free, and use those pages again at once. So a busy
 * replica is compacted only when seven eighths are free. */
static bool is_worthwhile(const struct node *node, const struct node_member *member)
{
    const struct node_compact *compact = &member->storage->compact;
    if (compact->free_bytes < node->settings.checkpoint_bytes / GAIN_PART ||
        compact->free_bytes <= compact->file_bytes / 2 ||
        !kv_instant_reached(compact->not_before, node->now)) {
        return false;
    }
    const uint64_t turn_us =
        node_stagger_lead(raft_config(order_raft(member->order)), node->self, QUIET_US);
    const bool quiet =
        member->storage->cut.log_bytes < QUIET_LOG_BYTES &&
        kv_instant_reached(kv_instant_add(member->storage->cut.at, QUIET_US + turn_us), node->now);
    return quiet || compact->free_bytes > compact->file_bytes - compact->file_bytes / 8;
}

bool node_compact_awaits_slices(const struct node_member *member)
{
    const struct node_compact *compact = &member->storage->compact;
    const kv_instant since = member->storage->cut.behind_since;
    return compact->wanted && since.us != 0 && since.us <= compact->asked.us;
}

/* Data that was deleted before the operator's request has to be deleted in the checkpoint too. */
static bool awaits_checkpoint(const struct node_member *member)
{
    const struct node_cut *cut = &member->storage->cut;
    return (cut->last.value < member->storage->compact.after.value ||
            node_compact_awaits_slices(member)) &&
           cut->failed == STATUS_OK;
}

void node_compact_begin_due(struct node *node, struct node_member *member)
{
    struct node_compact *compact = &member->storage->compact;
    const bool due = compact->wanted ? !awaits_checkpoint(member) : is_worthwhile(node, member);
    if (!due || node_backup_holds(node, member)) {
        return;
    }
    compact->began = node->now;
    if (compact->file_bytes - compact->free_bytes <=
        node_space_for_copy(&node->storage->space, node->settings.reserve_bytes)) {
        node_writer_start(node, member, NODE_JOB_PACK);
    } else {
        node_compact_on_done(node, member, STATUS_NO_SPACE);
    }
}

void node_compact_on_done(struct node *node, struct node_member *member, enum status result)
{
    struct node_compact *compact = &member->storage->compact;
    const uint64_t before = compact->file_bytes;
    /* An operator may have asked for a compaction meanwhile. */
    compact->wanted = compact->wanted && awaits_checkpoint(member);
    compact->result = result;
    if (result == STATUS_FULL || result == STATUS_UNAVAILABLE) {
        compact->not_before = kv_instant_add(node->now, RETRY_US);
        node_complain(node, NODE_WARN, "group %u: its checkpoint was not compacted, because %s",
                      (unsigned)member->group.value,
                      result == STATUS_FULL
                          ? "the copy does not fit into --state-gib-max or the address space"
                          : "the copy could not be written; check the disk");
        return;
    }
    if (result == STATUS_NO_SPACE) {
        compact->not_before = kv_instant_add(node->now, RETRY_US);
        member->storage->cut.shrinks = true; /* holes over the free pages need no room */
        node_complain(node, NODE_WARN,
                      "group %u: no room to compact its checkpoint: the copy needs %" PRIu64
                      " bytes; free disk space",
                      (unsigned)member->group.value, before - compact->free_bytes);
        return;
    }
    if (result != STATUS_OK) {
        node_checkpoint_fail(node, member, result);
        return;
    }
    member->application.checkpoint_ops->use_packed(member->application.checkpoints);
    node_compact_measure(member);
    compact->count++;
    compact->not_before =
        kv_instant_add(node->now, PAUSE_TIMES * (node->now.us - compact->began.us));
    node_report(node, "group %u: compacted its checkpoint from %" PRIu64 " to %" PRIu64 " bytes",
                (unsigned)member->group.value, before, compact->file_bytes);
    node_writer_start(node, member, NODE_JOB_SWEEP);
}
