/* SPDX-License-Identifier: Apache-2.0 */
/* api_checkpoints: see the header. A file has these fields, in little endian:
 *
 *   u64 magic  u16 group  the owner's bytes  the node's mark  u64 size of the mark  u64 XXH3-64
 *
 * The checksum covers all that is before it. Later formats keep it there, so that they are not
 * mistaken for damage. */
#include "multicast/api/api_checkpoints.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "multicast/base/clock.h"
#include "multicast/base/little_endian.h"
#include "multicast/file/file_writer.h"

#define MAGIC      UINT64_C(0x3154504b43434d4b) /* "KMCCKPT1" */
#define HEAD_BYTES 10
#define TAIL_BYTES 16

#define FILE_NAME  "checkpoint"

/* A restart repeats about this much of the service's work at most. */
#define WORK_NS_MAX UINT64_C(1000000000)

/* After a copy, the next one waits this many times its cost, so that a large state or a slow
 * callback leaves most of the time to messages. The cost includes a write at 200 MB/s. */
#define PAUSE_TIMES        10
#define WRITE_BYTES_PER_US 200

/* A save callback that has failed is called again after this time at the earliest. */
#define RETRY_US 1000000

struct state {
    kv_group_id group;
    struct api_checkpoints_owner owner;
    struct file_path directory, path;
    struct file_path next; /* A new file has this name until it replaces the last one. */
    uint64_t file_bytes;
    uint64_t work_ns; /* the service's work since the last copy */
    kv_instant not_before;
    bool has_failed_save;
    atomic_bool is_damaged; /* The writer has found the file unreadable. */
    struct kv_buffer copy;  /* The writer has this between freeze and thaw. */
};

struct state *api_checkpoints_new(kv_group_id group, struct api_checkpoints_owner owner)
{
    struct state *state = kv_alloc_zero(1, sizeof *state);
    state->group = group;
    state->owner = owner;
    return state;
}

void api_checkpoints_destroy(struct state **state)
{
    if (*state != NULL) {
        kv_buffer_close(&(*state)->copy);
        kv_free(*state);
        *state = NULL;
    }
}

bool api_checkpoints_exist(const char *directory, struct node_error *ret)
{
    for (unsigned group = 0; group < KV_GROUPS_MAX; group++) {
        struct file_path path;
        (void)snprintf(path.text, sizeof path.text, "%s/state/%u/" FILE_NAME, directory, group);
        if (access(path.text, F_OK) == 0) {
            (void)snprintf(ret->text, sizeof ret->text,
                           "%.300s is a checkpoint, but this service has no callbacks to load it; "
                           "open it with multicast_server_open_checkpointed; nothing was changed",
                           path.text);
            return true;
        }
    }
    return false;
}

/* ---- Files ---- */

/* [SV3] Read a file from `offset` on. CORRUPT means that its checksum is wrong. */
static enum status read_checked(const char *path, uint64_t offset, struct kv_buffer *ret,
                                struct file_error *error)
{
    int file = -1;
    uint64_t size = 0;
    enum status status = file_open(NULL, path, FILE_READ, &file, error);
    if (status == STATUS_OK) {
        status = file_size(NULL, file, path, &size, error);
    }
    if (status == STATUS_OK && size > offset) {
        kv_buffer_reserve(ret, size - offset);
        status = file_read(NULL, file, path, ret->data, size - offset, offset, &ret->size, error);
    }
    file_close(NULL, &file);
    if (status != STATUS_OK) {
        return status;
    }
    const size_t covered = ret->size - sizeof(uint64_t);
    if (ret->size < HEAD_BYTES + TAIL_BYTES ||
        XXH3_64bits(ret->data, covered) != kv_le_get_u64(ret->data + covered)) {
        return file_fail(error, STATUS_CORRUPT,
                         "the checkpoint %.300s is damaged; put a good copy back, or move the "
                         "node's directory aside while the other replicas run",
                         path);
    }
    return STATUS_OK;
}

/* The bytes are durable after OK. Otherwise no file is left. */
static enum status write_file(const char *path, const struct kv_buffer *bytes)
{
    struct file_writer *writer = NULL;
    const enum status status = file_writer_new(path, FILE_WRITER_SCRATCH, &writer, NULL);
    if (status != STATUS_OK) {
        return status;
    }
    file_writer_put(writer, bytes->data, bytes->size);
    return file_writer_commit(&writer, NULL);
}

/* The directory may have been deleted while the node ran. */
static enum status make_directory(const struct state *state, struct file_error *error)
{
    const enum status status = file_make_directory(NULL, state->directory.text, error);
    return status != STATUS_OK ? status : file_sync_name(NULL, state->directory.text, error);
}

static enum status write_next(const struct state *state, const struct kv_buffer *bytes)
{
    const enum status status = make_directory(state, NULL);
    return status != STATUS_OK ? status : write_file(state->next.text, bytes);
}

/* [SV1] After NO_SPACE, the last file is unchanged. */
static enum status use_next(struct state *state)
{
    const enum status status = file_rename(NULL, state->next.text, state->path.text, NULL);
    if (status != STATUS_OK) {
        return status;
    }
    atomic_store(&state->is_damaged, false);
    return file_sync_name(NULL, state->path.text, NULL) == STATUS_OK ? STATUS_OK : STATUS_IO;
}

/* ---- Loading ---- */

/* Return NULL, or why these intact bytes cannot be used. */
static const char *load_bytes(struct state *state, kv_slice bytes, bool replaces,
                              struct kv_buffer *ret_mark)
{
    KV_ASSERT(bytes.data != NULL && bytes.size >= HEAD_BYTES + TAIL_BYTES); /* read_checked */
    const size_t inner = bytes.size - HEAD_BYTES - TAIL_BYTES;
    const uint8_t *tail = bytes.data + HEAD_BYTES + inner;
    const uint64_t mark_size = kv_le_get_u64(tail);
    if (kv_le_get_u64(bytes.data) != MAGIC || mark_size == 0 || mark_size > inner) {
        return "it has an unknown format";
    }
    if (kv_le_get_u16(bytes.data + sizeof(uint64_t)) != state->group.value) {
        return "it belongs to another group";
    }
    kv_buffer_append(ret_mark, tail - mark_size, mark_size);
    state->file_bytes = bytes.size;
    state->work_ns = 0;
    return state->owner.load(state->owner.member,
                             kv_slice_of(bytes.data + HEAD_BYTES, inner - mark_size), replaces);
}

static enum status load_file(struct state *state, const char *path, bool replaces,
                             struct kv_buffer *ret_mark, struct file_error *error)
{
    struct kv_buffer bytes = {0};
    const enum status status = read_checked(path, 0, &bytes, error);
    const char *why =
        status == STATUS_OK ? load_bytes(state, kv_buffer_slice(&bytes), replaces, ret_mark) : NULL;
    kv_buffer_close(&bytes);
    if (why == NULL) {
        return status;
    }
    return file_fail(error, STATUS_VERSION,
                     "cannot load %s %.300s, because %s; start the program that has saved it",
                     replaces ? "another replica's checkpoint" : "the checkpoint", path, why);
}

static enum status open_files(struct state *state, const char *directory,
                              struct kv_buffer *ret_mark, struct file_error *error)
{
    (void)snprintf(state->directory.text, sizeof state->directory.text, "%s", directory);
    if (file_path_join(&state->path, directory, FILE_NAME, error) != STATUS_OK ||
        file_path_join(&state->next, directory, FILE_NAME ".next", error) != STATUS_OK) {
        return STATUS_INVALID;
    }
    enum status status = make_directory(state, error);
    if (status != STATUS_OK) {
        return status;
    }
    (void)file_unlink(NULL, state->next.text, NULL);
    /* A killed process may have left its rename in the cache alone. */
    status = file_sync_directory(NULL, directory, error);
    if (status != STATUS_OK || (access(state->path.text, F_OK) != 0 && errno == ENOENT)) {
        return status;
    }
    return load_file(state, state->path.text, /* replaces */ false, ret_mark, error);
}

static enum status open_state(struct state *state, const char *directory,
                              struct kv_buffer *ret_mark, struct node_error *error)
{
    struct file_error failure = {{0}};
    const enum status status = open_files(state, directory, ret_mark, &failure);
    (void)snprintf(error->text, sizeof error->text, "%s", failure.text);
    return status;
}

static enum status adopt(struct state *state, struct kv_buffer *ret_mark)
{
    struct file_error failure = {{0}};
    const enum status status =
        load_file(state, state->next.text, /* replaces */ true, ret_mark, &failure);
    if (status != STATUS_OK) {
        struct node_error *refusal = state->owner.ret_refusal;
        (void)snprintf(refusal->text, sizeof refusal->text, "%s", failure.text);
        return status;
    }
    return use_next(state); /* [SV1] only a whole, durable file replaces the old one */
}

/* ---- Saving ---- */

void api_checkpoints_count_work(struct state *state, uint64_t took_ns)
{
    state->work_ns += took_ns;
}

static void make_copy(struct state *state, kv_instant now)
{
    KV_ASSERT(state->copy.size == 0);
    const uint64_t began_us = kv_monotonic_us();
    kv_le_write_u64(&state->copy, MAGIC);
    kv_le_write_u16(&state->copy, state->group.value);
    state->has_failed_save = !state->owner.save(state->owner.member, &state->copy);
    const uint64_t cost_us = kv_monotonic_us() - began_us + state->copy.size / WRITE_BYTES_PER_US;
    state->not_before =
        kv_instant_add(now, MAX(PAUSE_TIMES * cost_us, state->has_failed_save ? RETRY_US : 0));
    if (state->has_failed_save) {
        kv_buffer_close(&state->copy);
    } else {
        state->work_ns = 0;
    }
}

void api_checkpoints_on_copy(struct state *state, kv_instant now, struct node_moment *copy)
{
    if (!copy->is_due && state->work_ns < WORK_NS_MAX && !atomic_load(&state->is_damaged)) {
        return;
    }
    if (kv_instant_reached(state->not_before, now)) {
        /* [SV2] A copy needs a service at rest. */
        copy->ret_obstacle = state->owner.seek_rest(state->owner.member);
        if (copy->ret_obstacle != NULL) {
            return;
        }
        make_copy(state, now);
        copy->ret_made = !state->has_failed_save;
    }
    if (state->has_failed_save) {
        copy->ret_obstacle = "the service's save callback fails; see the service's own log";
    }
}

static void freeze(struct state *state, kv_slice mark)
{
    KV_ASSERT(state->copy.size >= HEAD_BYTES);
    kv_buffer_append(&state->copy, mark.data, mark.size);
    kv_le_write_u64(&state->copy, mark.size);
}

static enum status write_copy(struct state *state)
{
    kv_le_write_u64(&state->copy, XXH3_64bits(state->copy.data, state->copy.size));
    const enum status status = write_next(state, &state->copy);
    return status != STATUS_OK ? status : use_next(state);
}

static enum status thaw(struct state *state, bool written)
{
    state->file_bytes = written ? state->copy.size : state->file_bytes;
    kv_buffer_close(&state->copy);
    return STATUS_OK;
}

/* The state in memory is intact, so the next checkpoint repairs a damaged or deleted file. */
static enum status read_last(struct state *state, struct kv_buffer *ret)
{
    const enum status status = read_checked(state->path.text, 0, ret, NULL);
    atomic_store(&state->is_damaged, status != STATUS_OK);
    return status;
}

static enum status run_with(struct state *state, const struct node_state_job *job,
                            struct kv_buffer *bytes)
{
    enum status status = STATUS_OK;
    switch (job->kind) {
    case NODE_STATE_WRITE:
        return write_copy(state);
    case NODE_STATE_SWEEP:
    case NODE_STATE_SHRINK:
        return STATUS_OK;
    case NODE_STATE_PACK:
        return STATUS_UNAVAILABLE; /* The file has no unused part. */
    case NODE_STATE_SCRUB:
        if (state->file_bytes > 0) {
            (void)read_last(state, bytes);
        }
        return STATUS_END;
    case NODE_STATE_DUMP:
        status = read_last(state, bytes);
        *job->ret_bytes = bytes->size;
        *job->ret_digest = XXH3_64bits(bytes->data, bytes->size);
        return status != STATUS_OK ? status : write_file(job->path, bytes);
    case NODE_STATE_PREPARE:
        status = read_checked(job->path, job->offset, bytes, NULL);
        if (status == STATUS_OK && XXH3_64bits(bytes->data, bytes->size) != job->digest) {
            return STATUS_CORRUPT;
        }
        return status != STATUS_OK ? status : write_next(state, bytes);
    }
    KV_UNREACHABLE();
}

static enum status run(struct state *state, const struct node_state_job *job)
{
    struct kv_buffer bytes = {0};
    const enum status status = run_with(state, job, &bytes);
    kv_buffer_close(&bytes);
    return status;
}

static void sizes(const struct state *state, uint64_t *ret_bytes, uint64_t *ret_free_bytes)
{
    *ret_bytes = state->file_bytes;
    *ret_free_bytes = 0;
}

/* The state counts as one row. Saved calls may have changed it without a new entry in the log. */
static uint64_t changed_rows(const struct state *state)
{
    return state->work_ns > 0 || atomic_load(&state->is_damaged);
}

const struct node_checkpoint_ops api_checkpoint_ops = {
    .is_whole = true,
    .open = open_state,
    .freeze = freeze,
    .run = run,
    .thaw = thaw,
    .sizes = sizes,
    .changed_rows = changed_rows,
    .adopt = adopt,
};
