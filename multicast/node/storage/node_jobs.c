/* SPDX-License-Identifier: Apache-2.0 */
/* node_jobs: chooses the next job of the writer thread (node_writer.h), and passes each result to
 * the part that asked for it. */
#include "multicast/node/storage/storage_internal.h"

/* A node is at rest when it has written no checkpoint for this long, and holds this little log.
 * Only then is free memory returned, because that blocks every thread that allocates, and a busy
 * node would need the memory again. */
#define REST_US            15000000
#define REST_LOG_BYTES_MAX (1024 * 1024)

/* Spare segments are kept only while the disk has so much above its reserve. */
#define SPARES_FREE_BYTES_MIN (UINT64_C(4) * LOG_SPARES_MAX * LOG_SEGMENT_BYTES)

void node_jobs_open(struct node *node)
{
    if (node->storage->writer != NULL) {
        return;
    }
    bool any = false;
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        any = any || member->application.checkpoint_ops != NULL;
        member->storage->cut.at = node->now;
        member->storage->cut.scrub_at = node->now; /* Nothing on the disk has been verified yet. */
        node_compact_measure(member);
    }
    if (any) {
        node->storage->trim_at = KV_INSTANT_NEVER;
        node_writer_open(node);
    }
}

static void on_pruned(struct node *node)
{
    struct file_error error = {{0}};
    const enum status status = log_sweep_end(node->log, &error);
    if (status != STATUS_OK) {
        node_fail(node, status, "%s", error.text);
    }
}

static void on_done(struct node *node, struct node_job_result done)
{
    struct node_member *member = done.member;
    const enum status result = done.status;
    switch (done.job) {
    case NODE_JOB_NONE:
        KV_UNREACHABLE();
    case NODE_JOB_WRITE:
        node_checkpoint_on_written(node, member, result);
        return;
    case NODE_JOB_SCRUB:
        node_checkpoint_on_scrubbed(node, member, result);
        return;
    case NODE_JOB_SWEEP:
        node->storage->trim_at = kv_instant_add(node->now, REST_US);
        return;
    case NODE_JOB_PRUNE:
        on_pruned(node);
        return;
    case NODE_JOB_TRIM:
        node->storage->trim_at = KV_INSTANT_NEVER;
        return;
    case NODE_JOB_RELEASE:
        return;
    case NODE_JOB_SHRINK:
        node_checkpoint_on_shrunk(node, member, result);
        return;
    case NODE_JOB_PACK:
        node_compact_on_done(node, member, result);
        return;
    case NODE_JOB_DUMP:
        node_transfer_on_dumped(node, member, result);
        return;
    case NODE_JOB_PREPARE:
        node_transfer_on_prepared(node, member, result);
        return;
    case NODE_JOB_BACKUP:
        node_backup_on_dumped(node, member, result);
        return;
    }
}

/* Begin a job of the node as a whole, if one is due. */
static void maybe_tidy(struct node *node)
{
    const bool roomy =
        node->storage->space.free_bytes >= node->settings.reserve_bytes + SPARES_FREE_BYTES_MIN;
    if (!node_writer_is_free(node)) {
        return;
    }
    if (log_sweep_begin(node->log, roomy ? LOG_SPARES_MAX : 0)) {
        node_writer_start(node, /* member */ NULL, NODE_JOB_PRUNE);
    } else if (kv_instant_reached(node->storage->trim_at, node->now) &&
               node->storage->entry_bytes <= REST_LOG_BYTES_MAX) {
        node_writer_start(node, /* member */ NULL, NODE_JOB_TRIM);
    }
}

void node_jobs_turn(struct node *node)
{
    if (node->storage->writer == NULL || node->failure != STATUS_OK) {
        return;
    }
    struct node_job_result done;
    if (node_writer_take(node, &done)) {
        on_done(node, done);
    }
    node_backup_turn(node);
    if (node->stop_by.us != KV_INSTANT_NEVER.us || node->failure != STATUS_OK) {
        return;
    }
    int file = -1;
    if (node->storage->backup_files.count > 0 && node_writer_is_free(node) &&
        node_backup_files_take_ended(node, &file)) {
        node_writer_release(node, file);
    }
    for (uint32_t i = 0; i < node->member_count && node_writer_is_free(node); i++) {
        /* Backups go first, because their live layers grow while they wait. */
        node_backup_begin_due(node, &node->members[i]);
    }
    maybe_tidy(node);
    for (uint32_t i = 0; i < node->member_count && node_writer_is_free(node); i++) {
        /* Replicas take turns, so that a busy one does not starve the others. */
        struct node_member *member =
            &node->members[(node->storage->writer_next + i) % node->member_count];
        node_transfer_begin_due(node, member);
        if (node_writer_is_free(node)) {
            node_compact_begin_due(node, member); /* under load a checkpoint is always due */
        }
        if (node_writer_is_free(node)) {
            node_checkpoint_begin_due(node, member);
        }
        if (!node_writer_is_free(node)) {
            node->storage->writer_next = (uint32_t)(member - node->members) + 1;
        }
    }
    if (node->storage->may_strain) {
        node_checkpoint_tell_strain(node);
        if (node_writer_is_scrubbing(node)) {
            node_checkpoint_interrupt_scrub(node);
        }
    }
}
