/* SPDX-License-Identifier: Apache-2.0 */
/* node_writer: see the header.
 *
 *   free -> running -> done -> free     `running` is the thread's, the others are the node's */
#include "multicast/node/storage/node_writer.h"

#include <malloc.h>
#include <pthread.h>
#include <unistd.h>

#include "multicast/file/resources.h"
#include "multicast/node/base/node_internal.h"

/* Of a thread whose job can wait: it gets a tenth of a CPU that the node's thread wants, too. */
#define GENTLE_NICENESS 10

/* A node is at rest when it has written no checkpoint for so long, and holds so little log. Only then is free memory given back: that
 * stops all who allocate, and a busy node would need it again. */
#define REST_US            15000000
#define REST_LOG_BYTES_MAX (1024 * 1024)

/* Each checkpoint frees what the next one needs again: entries, rows and LMDB's pages. By default
 * glibc returns that memory to the kernel, and faulting it in again takes a third of the CPU time of
 * large puts. It keeps a thread's empty heaps only if the padding is as large as one of them.
 * Blocks from half of that on, the most that glibc allows, are still returned at once. Under a
 * memory limit, at most a part of the limit is kept. */
#define KEPT_BYTES       (64 * 1024 * 1024)
#define KEPT_LIMIT_PARTS 32

/* Until the next checkpoint: reads alone cause no further trim, so little of theirs may be kept. */
#define REST_PAD_BYTES  (128 * 1024)
#define REST_KEPT_BYTES (16 * 1024 * 1024)

/* Freeing a block of this size makes glibc trim the calling thread's arena. */
#define TRIMMING_BLOCK_BYTES (128 * 1024)

/* Spare segments are kept only while the disk has so much above its reserve. */
#define SPARES_FREE_BYTES_MIN (UINT64_C(4) * LOG_SPARES_MAX * LOG_SEGMENT_BYTES)

/* A scrub reads this part of the write buffer's size at a time. Checkpoints wait only so long. */
#define SCRUB_BUFFER_PART 8

enum writer_state { WRITER_FREE, WRITER_RUNNING, WRITER_DONE, WRITER_END };

struct node_writer {
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    enum writer_state state;
    enum node_job job;
    struct node_member *member;
    bool gentle;
    enum status result; /* DONE */
    struct log *log;
    int released_file; /* of NODE_JOB_RELEASE */
    uint64_t scrub_bytes;
    uint16_t level;
    uint64_t copy_bytes_max;
    kv_instant trim_at;
};

/* Not before the first checkpoint, because calloc touches kept memory, and a node starts with large
 * tables that it hardly uses. */
static void keep_free_memory(void)
{
    const uint64_t part = resources_memory_bytes() / KEPT_LIMIT_PARTS;
    const int kept = part == 0 || part > KEPT_BYTES ? KEPT_BYTES : (int)part;
    (void)mallopt(M_MMAP_THRESHOLD, kept / 2);
    (void)mallopt(M_TRIM_THRESHOLD, kept);
    (void)mallopt(M_TOP_PAD, kept);
}

/* malloc_trim leaves the free end of every arena but the main thread's, so each thread that runs
 * jobs trims its own. */
static void return_free_memory(void)
{
    (void)mallopt(M_TOP_PAD, 0);
    (void)mallopt(M_TRIM_THRESHOLD, 0);
    kv_free(kv_alloc(TRIMMING_BLOCK_BYTES));
    (void)malloc_trim(0);
    (void)mallopt(M_TOP_PAD, REST_PAD_BYTES);
    (void)mallopt(M_TRIM_THRESHOLD, REST_KEPT_BYTES);
}

static enum status run_on_state(const struct node_writer *writer, struct node_state_job job)
{
    const struct node_application *application = &writer->member->application;
    job.level = writer->level;
    job.copy_bytes_max = writer->copy_bytes_max;
    return application->checkpoint_ops->run(application->checkpoints, &job);
}

static enum status run_job(struct node_writer *writer)
{
    struct node_member *member = writer->member;
    switch (writer->job) {
    case NODE_JOB_NONE:
        break;
    case NODE_JOB_PRUNE:
        log_sweep_run(writer->log);
        return STATUS_OK;
    case NODE_JOB_TRIM:
        return_free_memory();
        return STATUS_OK;
    case NODE_JOB_RELEASE:
        file_close(NULL, &writer->released_file);
        return STATUS_OK;
    case NODE_JOB_WRITE:
        keep_free_memory();
        return run_on_state(writer, (struct node_state_job){.kind = NODE_STATE_WRITE});
    case NODE_JOB_SCRUB:
        return run_on_state(writer, (struct node_state_job){.kind = NODE_STATE_SCRUB,
                                                            .bytes = writer->scrub_bytes});
    case NODE_JOB_SWEEP:
        return run_on_state(writer, (struct node_state_job){.kind = NODE_STATE_SWEEP});
    case NODE_JOB_SHRINK:
        return run_on_state(writer, (struct node_state_job){.kind = NODE_STATE_SHRINK});
    case NODE_JOB_PACK:
        return run_on_state(writer, (struct node_state_job){.kind = NODE_STATE_PACK});
    case NODE_JOB_DUMP:
        return run_on_state(writer, (struct node_state_job){.kind = NODE_STATE_DUMP,
                                                            .path = member->image_path,
                                                            .ret_bytes = &member->image.bytes,
                                                            .ret_digest = &member->image.digest});
    case NODE_JOB_PREPARE:
        return run_on_state(writer, (struct node_state_job){.kind = NODE_STATE_PREPARE,
                                                            .path = member->incoming_path,
                                                            .offset = NODE_INCOMING_HEAD_BYTES,
                                                            .digest = member->incoming.digest});
    case NODE_JOB_BACKUP:
        return run_on_state(writer, (struct node_state_job){.kind = NODE_STATE_DUMP,
                                                            .path = member->backup_path,
                                                            .ret_bytes = &member->backup.bytes,
                                                            .ret_digest = &member->backup.digest});
    }
    KV_UNREACHABLE();
}

static void *run_apart(void *context)
{
    struct node_writer *writer = context;
    if (writer->gentle) {
        (void)!nice(GENTLE_NICENESS); /* on Linux: of this thread */
    }
    writer->result = run_job(writer);
    return NULL;
}

/* A gentle job has a thread of its own, since none gets its priority back without privileges. So
 * has every checkpoint: these threads inherit one malloc arena from each other, and a second one
 * would keep as many pages again. A trim runs in both arenas. */
static void run_as_wanted(struct node_writer *writer)
{
    pthread_t thread;
    const bool trims = writer->job == NODE_JOB_TRIM;
    const bool apart = (writer->gentle || writer->job == NODE_JOB_WRITE || trims) &&
                       pthread_create(&thread, NULL, run_apart, writer) == 0;
    if (apart) {
        pthread_join(thread, NULL);
    }
    if (!apart || trims) {
        writer->result = run_job(writer);
    }
}

static void *run_writer(void *context)
{
    struct node_writer *writer = context;
    pthread_mutex_lock(&writer->mutex);
    while (writer->state != WRITER_END) {
        if (writer->state != WRITER_RUNNING) {
            pthread_cond_wait(&writer->changed, &writer->mutex);
            continue;
        }
        pthread_mutex_unlock(&writer->mutex);
        run_as_wanted(writer);
        pthread_mutex_lock(&writer->mutex);
        writer->state = WRITER_DONE;
        pthread_cond_broadcast(&writer->changed);
    }
    pthread_mutex_unlock(&writer->mutex);
    return NULL;
}

static enum writer_state look(struct node_writer *writer)
{
    pthread_mutex_lock(&writer->mutex);
    const enum writer_state state = writer->state;
    pthread_mutex_unlock(&writer->mutex);
    return state;
}

void node_writer_open(struct node *node)
{
    bool any = false;
    for (uint32_t i = 0; i < node->member_count; i++) {
        any = any || node->members[i].application.checkpoint_ops != NULL;
        node->members[i].cut.at = node->now;
        node->members[i].cut.scrub_at = node->now; /* what is on disk has not been looked at yet */
        node_compact_measure(&node->members[i]);
    }
    if (!any) {
        return;
    }
    node->writer = kv_alloc_zero(1, sizeof *node->writer);
    node->writer->log = node->log;
    node->writer->scrub_bytes = 1 + node->settings.memory_bytes / SCRUB_BUFFER_PART;
    node->writer->trim_at = KV_INSTANT_NEVER;
    pthread_mutex_init(&node->writer->mutex, NULL);
    pthread_cond_init(&node->writer->changed, NULL);
    const int failed = pthread_create(&node->writer->thread, NULL, run_writer, node->writer);
    KV_ASSERT(failed == 0); /* a machine without room for one thread */
}

void node_writer_close(struct node *node)
{
    struct node_writer *writer = node->writer;
    if (writer == NULL) {
        return;
    }
    pthread_mutex_lock(&writer->mutex);
    while (writer->state == WRITER_RUNNING) {
        pthread_cond_wait(&writer->changed, &writer->mutex);
    }
    writer->state = WRITER_END;
    pthread_cond_broadcast(&writer->changed);
    pthread_mutex_unlock(&writer->mutex);
    pthread_join(writer->thread, NULL);
    pthread_cond_destroy(&writer->changed);
    pthread_mutex_destroy(&writer->mutex);
    kv_free(writer);
    node->writer = NULL;
}

bool node_writer_is_free(const struct node *node)
{
    return node->writer != NULL && look(node->writer) == WRITER_FREE;
}

bool node_writer_has(const struct node *node, const struct node_member *member)
{
    return node->writer != NULL && look(node->writer) != WRITER_FREE &&
           node->writer->member == member;
}

bool node_writer_is_checkpointing(const struct node *node)
{
    const enum node_job job =
        node->writer == NULL || node_writer_is_free(node) ? NODE_JOB_NONE : node->writer->job;
    return job == NODE_JOB_WRITE || job == NODE_JOB_SWEEP || job == NODE_JOB_PRUNE;
}

bool node_writer_holds_checkpoints(const struct node *node)
{
    return node->writer != NULL && !node_writer_is_free(node) &&
           node->writer->job != NODE_JOB_SCRUB;
}

void node_writer_start(struct node *node, struct node_member *member, enum node_job job)
{
    struct node_writer *writer = node->writer;
    if ((job == NODE_JOB_WRITE || job == NODE_JOB_PREPARE) && !node_sync_now(node)) { /* SY2 */
        return;
    }
    pthread_mutex_lock(&writer->mutex);
    KV_ASSERT(writer->state == WRITER_FREE);
    writer->job = job;
    writer->gentle = (job == NODE_JOB_PACK && !member->compact.wanted) ||
                     (job == NODE_JOB_WRITE && !member->cut.hurries);
    writer->member = member;
    writer->level = node->level.in_force.number;
    writer->copy_bytes_max = node_space_for_copy(&node->space, node->settings.reserve_bytes);
    writer->state = WRITER_RUNNING;
    pthread_cond_broadcast(&writer->changed);
    pthread_mutex_unlock(&writer->mutex);
}

static void on_done(struct node *node)
{
    struct node_writer *writer = node->writer;
    struct node_member *member = writer->member;
    const enum node_job job = writer->job;
    const enum status result = writer->result;
    pthread_mutex_lock(&writer->mutex);
    writer->state = WRITER_FREE;
    pthread_mutex_unlock(&writer->mutex);
    switch (job) {
    case NODE_JOB_NONE:
        KV_UNREACHABLE();
    case NODE_JOB_WRITE:
        node_checkpoint_on_written(node, member, result);
        return;
    case NODE_JOB_SCRUB:
        node_checkpoint_on_scrubbed(node, member, result);
        return;
    case NODE_JOB_SWEEP:
        writer->trim_at = kv_instant_add(node->now, REST_US);
        return;
    case NODE_JOB_PRUNE:
        node->failure = log_sweep_end(node->log, &node->failure_text);
        return;
    case NODE_JOB_TRIM:
        writer->trim_at = KV_INSTANT_NEVER;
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

/* The jobs of the node as a whole. */
static void maybe_tidy(struct node *node)
{
    const bool roomy =
        node->space.free_bytes >= node->settings.reserve_bytes + SPARES_FREE_BYTES_MIN;
    if (!node_writer_is_free(node)) {
        return;
    }
    if (log_sweep_begin(node->log, roomy ? LOG_SPARES_MAX : 0)) {
        node_writer_start(node, /* member */ NULL, NODE_JOB_PRUNE);
    } else if (kv_instant_reached(node->writer->trim_at, node->now) &&
               node->entry_bytes <= REST_LOG_BYTES_MAX) {
        node_writer_start(node, /* member */ NULL, NODE_JOB_TRIM);
    }
}

void node_writer_turn(struct node *node)
{
    if (node->writer == NULL || node->failure != STATUS_OK) {
        return;
    }
    if (look(node->writer) == WRITER_DONE) {
        on_done(node);
    }
    node_backup_turn(node);
    if (node->stop_by.us != KV_INSTANT_NEVER.us || node->failure != STATUS_OK) {
        return;
    }
    if (node->backup_files.count > 0 && node_writer_is_free(node) &&
        node_backup_files_take_ended(node, &node->writer->released_file)) {
        node_writer_start(node, /* member */ NULL, NODE_JOB_RELEASE);
    }
    for (uint32_t i = 0; i < node->member_count && node_writer_is_free(node); i++) {
        node_backup_begin_due(node,
                              &node->members[i]); /* first: their live layers grow meanwhile */
    }
    maybe_tidy(node);
    for (uint32_t i = 0; i < node->member_count && node_writer_is_free(node); i++) {
        /* In turn: a busy member must not keep the others from theirs. */
        struct node_member *member = &node->members[(node->writer_next + i) % node->member_count];
        node_transfer_begin_due(node, member);
        if (node_writer_is_free(node)) {
            node_compact_begin_due(node, member); /* under load a checkpoint is always due */
        }
        if (node_writer_is_free(node)) {
            node_checkpoint_begin_due(node, member);
        }
        if (!node_writer_is_free(node)) {
            node->writer_next = (uint32_t)(member - node->members) + 1;
        }
    }
}
