/* SPDX-License-Identifier: Apache-2.0 */
/* log_segment: the writing side.
 *
 * 1. A segment is made as NNNNNNNN.new with its header and its first zeros, synced, renamed to
 *    NNNNNNNN.seg, and the directory is synced (L4). So a .seg never has a torn header, and a .new
 *    is never needed.
 * 2. It is filled with zeros in steps ahead of the writing position, not at once: filling 64 MiB
 *    would stop the ordering thread for 50 to 100 ms. A step is written together with a batch and
 *    is made durable by the same fdatasync, which is slower that one time. What is not filled yet
 *    does not exist: the size of the file bounds what recovery reads.
 * 3. A batch begins at a block, is written with one pwrite and made durable with one fdatasync. No
 *    block that holds durable bytes is ever written again, so that a torn write can damage only the
 *    batch being written (L1, L2).
 * 4. When a batch does not fit, the next segment is made, and only then a last batch without
 *    records, the seal, says in the old one that the log goes on there. So a lost last segment is
 *    noticed. A segment that no seal leads to is not used yet.
 * 5. A spare takes the place of a new file. Its old batches stay behind the writing position: their
 *    sequences are lower than any of this segment, so they continue and prove nothing (L3).
 *
 *   switch:  make N+1, durable -> write the seal into N, sync -> write into N+1
 *
 * The seal is known before it is written, so the header of N+1 can name its hash. */
#include <errno.h>
#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/file/file_facts.h"
#include "multicast/log/log_internal.h"

/* Steps in which a segment is filled with zeros: 1 MiB each at LOG_SEGMENT_BYTES. */
#define SEGMENT_FILL_STEPS 64

/* From this size on, writing a batch's bytes twice costs more than the metadata of a file that grows. */
#define UNFILLED_BATCH_BYTES_MIN (256u * 1024)

uint64_t log_fill_step(uint64_t capacity)
{
    return log_round_up(capacity / SEGMENT_FILL_STEPS);
}

static enum status segment_write_header(struct file_io *io, const struct log_segment_header *header,
                                        struct log_segment *segment, struct file_error *error)
{
    uint8_t block[LOG_BLOCK_BYTES] = {0};
    log_segment_header_encode(header, block);
    enum status status =
        file_write(io, segment->handle, segment->path.text, block, sizeof block, 0, error);
    if (status != STATUS_OK) {
        return status;
    }
    uint64_t filled = LOG_BLOCK_BYTES + log_fill_step(header->capacity);
    filled = filled < header->capacity ? filled : header->capacity;
    status = file_size(io, segment->handle, segment->path.text, &segment->filled, error);
    if (status == STATUS_OK && segment->filled < filled) {
        status = file_write_zeros(io, segment->handle, segment->path.text, segment->filled, filled,
                                  error);
        segment->filled = filled;
    }
    status = status != STATUS_OK
                 ? status
                 : file_failpoint(FAILPOINT_SEGMENT_BEFORE_SYNC, segment->path.text, error);
    return status != STATUS_OK ? status : file_sync(io, segment->handle, segment->path.text, error);
}

bool log_is_missing(struct file_io *io, const char *path)
{
    int handle = io->open(io, path, FILE_READ);
    const bool missing = handle == -ENOENT;
    file_close(io, &handle);
    return missing;
}

static bool is_wal_lost(const struct log_directory *directory, const struct file_path *wal)
{
    return file_identity(wal->text) == 0 && file_identity(directory->path.text) != 0;
}

/* Make the directory of the segments again if it was deleted. Return whether it exists. */
static bool ensure_wal(const struct log_directory *directory)
{
    struct file_path wal;
    return log_wal_path(directory, &wal, NULL) == STATUS_OK &&
           file_make_directory(directory->io, wal.text, NULL) == STATUS_OK &&
           file_sync_name(directory->io, wal.text, NULL) == STATUS_OK;
}

enum status log_segment_create(const struct log_directory *directory,
                               const struct log_segment_header *header, uint64_t spare,
                               struct log_segment *ret, struct file_error *error)
{
    struct file_io *io = directory->io;
    struct file_path wal;
    struct file_path path;
    struct log_segment segment = {
        .handle = -1,
        .number = header->number,
        .capacity = header->capacity,
        .position = LOG_BLOCK_BYTES,
    };
    enum status status;
    if ((status = log_wal_path(directory, &wal, error)) != STATUS_OK ||
        (status = log_segment_path(directory, header->number, true, &path, error)) != STATUS_OK ||
        (status = log_segment_path(directory, spare != 0 ? spare : header->number, false,
                                   &segment.path, error)) != STATUS_OK ||
        (status = file_failpoint(FAILPOINT_SEGMENT_BEFORE_CREATE, segment.path.text, error)) !=
            STATUS_OK) {
        return status;
    }
    status = file_open(io, segment.path.text, spare != 0 ? FILE_WRITE : FILE_CREATE,
                       &segment.handle, error);
    if (status != STATUS_OK && log_is_missing(io, segment.path.text) &&
        (is_wal_lost(directory, &wal) ? ensure_wal(directory) : spare != 0)) {
        status = file_open(io, segment.path.text, FILE_CREATE, &segment.handle, error);
    }
    if (status != STATUS_OK) {
        return status;
    }
    if ((status = segment_write_header(io, header, &segment, error)) != STATUS_OK ||
        (status = file_failpoint(FAILPOINT_SEGMENT_BEFORE_RENAME, path.text, error)) != STATUS_OK ||
        (status = file_rename(io, segment.path.text, path.text, error)) != STATUS_OK ||
        (status = file_failpoint(FAILPOINT_SEGMENT_AFTER_RENAME, path.text, error)) != STATUS_OK ||
        (status = file_sync_directory(io, wal.text, error)) != STATUS_OK ||
        (status = file_failpoint(FAILPOINT_SEGMENT_AFTER_CREATE, path.text, error)) != STATUS_OK) {
        file_close(io, &segment.handle);
        return status;
    }
    segment.path = path;
    *ret = segment;
    return STATUS_OK;
}

enum status log_segment_remove(const struct log_directory *directory, uint64_t number, bool spare,
                               struct file_error *error)
{
    struct file_path kept;
    struct file_path wal;
    struct file_path path;
    enum status status;
    if ((status = log_wal_path(directory, &wal, error)) != STATUS_OK ||
        (status = log_segment_path(directory, number, true, &path, error)) != STATUS_OK ||
        (status = file_failpoint(FAILPOINT_PRUNE_BEFORE_UNLINK, path.text, error)) != STATUS_OK ||
        (status = log_segment_path(directory, number, false, &kept, error)) != STATUS_OK ||
        ((status = spare ? file_rename(directory->io, path.text, kept.text, error)
                         : file_unlink(directory->io, path.text, error)) != STATUS_OK &&
         !log_is_missing(directory->io, path.text)) ||
        (status = file_failpoint(FAILPOINT_PRUNE_AFTER_UNLINK, path.text, error)) != STATUS_OK ||
        (status = file_sync_directory(directory->io, wal.text, error)) != STATUS_OK) {
        return status;
    }
    return file_failpoint(FAILPOINT_PRUNE_AFTER_SYNC, path.text, error);
}

/* Keep a step of zeros behind the end of the batch that is about to be written, where the segment
 * has room. */
static enum status segment_fill(struct log *log, uint64_t end, struct file_error *error)
{
    struct log_segment *segment = &log->segment;
    uint64_t step = log_fill_step(segment->capacity);
    uint64_t target = end + step < segment->capacity ? end + step : segment->capacity;
    if (segment->filled >= target || end - segment->position >= UNFILLED_BATCH_BYTES_MIN) {
        return STATUS_OK;
    }
    uint64_t from = segment->filled > end ? segment->filled : end;
    uint64_t to = from + step < segment->capacity ? from + step : segment->capacity;
    enum status status =
        file_write_zeros(log->directory.io, segment->handle, segment->path.text, from, to, error);
    if (status == STATUS_OK) {
        segment->filled = to;
    }
    return status;
}

static struct log_batch_header batch_next(const struct log *log, uint32_t flags)
{
    return (struct log_batch_header){
        .flags = flags,
        .incarnation = log->chain.incarnation + ((flags & LOG_BATCH_OPENING) != 0 ? 1 : 0),
        .sequence = log->chain.sequence + 1,
        .durable = log->durable,
        .previous_hash = log->chain.hash,
    };
}

/* Where a batch of each kind can be failed. */
struct batch_points {
    enum failpoint before_write, after_write, before_sync, after_sync;
};

/* Marks have no points between their writing and their sync; FAILPOINT_COUNT: none. */
static struct batch_points batch_points_of(const struct log_batch_header *header)
{
    if ((header->flags & LOG_BATCH_SEAL) != 0) {
        return (struct batch_points){FAILPOINT_SEAL_BEFORE_WRITE, FAILPOINT_COUNT, FAILPOINT_COUNT,
                                     FAILPOINT_SEAL_AFTER_SYNC};
    }
    if ((header->flags & LOG_BATCH_OPENING) != 0) {
        return (struct batch_points){FAILPOINT_OPENING_BEFORE_WRITE, FAILPOINT_COUNT,
                                     FAILPOINT_COUNT, FAILPOINT_OPENING_AFTER_SYNC};
    }
    if ((header->flags & LOG_BATCH_CLOSING) != 0) {
        return (struct batch_points){FAILPOINT_CLOSING_BEFORE_WRITE, FAILPOINT_COUNT,
                                     FAILPOINT_COUNT, FAILPOINT_CLOSING_AFTER_SYNC};
    }
    return (struct batch_points){FAILPOINT_WAL_BEFORE_WRITE, FAILPOINT_WAL_AFTER_WRITE,
                                 FAILPOINT_WAL_BEFORE_SYNC, FAILPOINT_WAL_AFTER_SYNC};
}

static enum status batch_point(const struct log *log, enum failpoint point,
                               struct file_error *error)
{
    return point == FAILPOINT_COUNT ? STATUS_OK
                                    : file_failpoint(point, log->segment.path.text, error);
}

/* Write and sync a finished batch at the position of the segment; it must have room for it. */
static enum status batch_put(struct log *log, const struct log_batch_header *header,
                             const uint8_t *data, size_t size, struct file_error *error)
{
    struct log_segment *segment = &log->segment;
    struct file_io *io = log->directory.io;
    const struct batch_points points = batch_points_of(header);
    KV_ASSERT(size % LOG_BLOCK_BYTES == 0 && segment->position + size <= segment->capacity);
    /* Zeros first: when the disk is full, the batch has not been begun. */
    enum status status = segment_fill(log, segment->position + size, error);
    if (status != STATUS_OK ||
        (status = batch_point(log, points.before_write, error)) != STATUS_OK ||
        (status = file_write(io, segment->handle, segment->path.text, data, size, segment->position,
                             error)) != STATUS_OK ||
        (status = batch_point(log, points.after_write, error)) != STATUS_OK) {
        return status;
    }
    /* An incarnation has to be known before anything is written in it, and a seal before the next
     * segment is. */
    bool sync = !log->unsafe_no_sync || (header->flags & (LOG_BATCH_OPENING | LOG_BATCH_SEAL)) != 0;
    if (sync && log->defers && header->flags == 0) {
        log_syncer_start(log);
    } else if (sync) {
        if ((status = batch_point(log, points.before_sync, error)) != STATUS_OK ||
            (status = file_sync(io, segment->handle, segment->path.text, error)) != STATUS_OK ||
            (status = batch_point(log, points.after_sync, error)) != STATUS_OK) {
            return status;
        }
        log->durable = header->sequence;
        log->counters.syncs++;
    }
    segment->position += size;
    log->chain.incarnation = header->incarnation;
    log->chain.sequence = header->sequence;
    log->chain.hash = header->hash;
    log->unproven = header->record_count > 0;
    log->counters.batches++;
    log->counters.bytes += size;
    return STATUS_OK;
}

/* A batch without records fills one block. */
static enum status mark_put(struct log *log, struct log_batch_header *header,
                            struct file_error *error)
{
    uint8_t block[LOG_BLOCK_BYTES] = {0};
    header->payload_hash = log_payload_hash(&log->directory.identity, kv_slice_of(block, 0));
    log_batch_header_encode(&log->directory.identity, header, block);
    return batch_put(log, header, block, sizeof block, error);
}

/* Go on in the next segment, which gets room for `need` bytes. See 4 above; flags are added to the
 * seal's. */
static enum status segment_switch(struct log *log, uint64_t need, uint32_t flags,
                                  struct file_error *error)
{
    struct log_directory *directory = &log->directory;
    enum status status;
    if (log->unsafe_no_sync && log->durable < log->chain.sequence) {
        /* The header of the next segment will say that all before it is durable. */
        status = file_sync(directory->io, log->segment.handle, log->segment.path.text, error);
        if (status != STATUS_OK) {
            return status;
        }
        log->durable = log->chain.sequence;
    }
    struct log_batch_header seal = batch_next(log, LOG_BATCH_SEAL | flags);
    uint8_t scratch[LOG_BATCH_HEADER_BYTES];
    seal.payload_hash = log_payload_hash(&directory->identity, kv_slice_of(scratch, 0));
    log_batch_header_encode(&directory->identity, &seal, scratch);
    uint64_t capacity = LOG_BLOCK_BYTES + need + LOG_BLOCK_BYTES;
    struct log_segment_header header = {
        .identity = directory->identity,
        .number = log->segment.number + 1,
        .capacity = capacity > log->segment_bytes ? capacity : log->segment_bytes,
        .incarnation = seal.incarnation,
        .first_sequence = seal.sequence + 1,
        .durable = log->durable,
        .previous_hash = seal.hash,
    };
    struct log_segment next;
    const uint64_t spare = log->next_kept > 0      ? header.number
                           : log->spares.count > 0 ? log->spares.numbers[--log->spares.count]
                                                   : 0;
    status = log_segment_create(directory, &header, spare, &next, error);
    if (status != STATUS_OK) {
        return status;
    }
    status = mark_put(log, &seal, error);
    if (status != STATUS_OK) {
        file_close(directory->io, &next.handle);
        return status;
    }
    log->sealed_bytes[log->segment.number % LOG_SEALED_SIZES] =
        file_is_replaced(log->segment.handle, log->segment.path.text) ? UINT64_MAX
                                                                      : log->segment.position;
    file_close(directory->io, &log->segment.handle);
    log->segment = next;
    log->segment.kept = log->next_kept;
    log->next_kept = 0;
    log->counters.segments++;
    return STATUS_OK;
}

/* Is there room for a batch of that size, and for a seal behind it? */
static bool segment_has_room(const struct log_segment *segment, uint64_t size)
{
    return segment->position + size + LOG_BLOCK_BYTES <= segment->capacity;
}

/* Room is asked for in these units. */
#define KEEP_STEP_BYTES (UINT64_C(1024) * 1024)

/* `*kept` is to become at least `wanted`; rounded up, unless that is beyond `most` or does not fit. */
static bool keep_room(struct file_io *io, int handle, uint64_t *kept, uint64_t wanted,
                      uint64_t most)
{
    const uint64_t rounded = wanted + KEEP_STEP_BYTES < most ? wanted + KEEP_STEP_BYTES : most;
    if (*kept < wanted && rounded > wanted && file_keep_room(io, handle, *kept, rounded)) {
        *kept = rounded;
    }
    if (*kept < wanted && file_keep_room(io, handle, *kept, wanted)) {
        *kept = wanted;
    }
    return *kept >= wanted;
}

static bool keep_room_in_next(struct log *log, uint64_t wanted)
{
    struct file_io *io = log->directory.io;
    struct file_path path = {""};
    int handle = -1;
    if (log->next_kept >= wanted || (log->next_kept == 0 && log->spares.count > 0)) {
        return true; /* a spare has its room, and there are spares only on a roomy disk */
    }
    const bool kept = log_segment_path(&log->directory, log->segment.number + 1, false, &path,
                                       NULL) == STATUS_OK &&
                      file_open(io, path.text, log->next_kept > 0 ? FILE_WRITE : FILE_CREATE,
                                &handle, NULL) == STATUS_OK &&
                      keep_room(io, handle, &log->next_kept, wanted, log->segment_bytes);
    if (handle < 0 && log->next_kept > 0 && log_is_missing(io, path.text)) {
        log->next_kept = 0; /* The next call makes the file again. */
    }
    file_close(io, &handle);
    return kept;
}

bool log_reserve(struct log *log, uint64_t bytes)
{
    struct log_segment *segment = &log->segment;
    /* Zeros are written up to two steps ahead, and a batch that does not fit moves as a whole. */
    const uint64_t need =
        log_round_up(log->batch.size + bytes) + 2 * log_fill_step(log->segment_bytes);
    const bool fits = segment_has_room(segment, need);
    segment->kept = segment->kept > segment->position ? segment->kept : segment->position;
    return keep_room(log->directory.io, segment->handle, &segment->kept,
                     fits ? segment->position + need + LOG_BLOCK_BYTES : segment->capacity,
                     segment->capacity) &&
           (fits || keep_room_in_next(log, need + UINT64_C(2) * LOG_BLOCK_BYTES));
}

enum status log_leave_segment(struct log *log, struct file_error *error)
{
    if (log_sync(log, error) == STATUS_OK && ensure_wal(&log->directory) &&
        keep_room_in_next(log, LOG_CAPACITY_BYTES_MIN + 2 * log_fill_step(log->segment_bytes))) {
        log->poisoned = segment_switch(log, LOG_BLOCK_BYTES, /* flags */ 0, &log->error);
    }
    return log_status(log, error);
}

enum status log_write_mark(struct log *log, uint32_t flags, struct file_error *error)
{
    if (!segment_has_room(&log->segment, LOG_BLOCK_BYTES)) {
        /* The seal does the work of the mark: it proves what is before it, and opens an
         * incarnation. */
        return segment_switch(log, LOG_BLOCK_BYTES, flags, error);
    }
    struct log_batch_header header = batch_next(log, flags);
    return mark_put(log, &header, error);
}

enum status log_write_batch(struct log *log, struct file_error *error)
{
    struct kv_buffer *batch = &log->batch;
    KV_ASSERT(batch->size > LOG_BATCH_HEADER_BYTES && batch->size <= LOG_BATCH_BYTES_MAX);
    uint32_t payload_bytes = (uint32_t)(batch->size - LOG_BATCH_HEADER_BYTES);
    uint64_t space = log_batch_space(payload_bytes);
    if (!segment_has_room(&log->segment, space)) {
        enum status status = segment_switch(log, space, 0, error);
        if (status != STATUS_OK) {
            return status;
        }
    }
    struct log_batch_header header = batch_next(log, 0);
    header.payload_bytes = payload_bytes;
    header.record_count = log->record_count;
    header.payload_hash = log_payload_hash(
        &log->directory.identity, kv_slice_of(batch->data + LOG_BATCH_HEADER_BYTES, payload_bytes));
    log_batch_header_encode(&log->directory.identity, &header, batch->data);
    size_t padding = (size_t)space - batch->size;
    kv_buffer_reserve(batch, padding);
    memset(batch->data + batch->size, 0, padding);
    return batch_put(log, &header, batch->data, (size_t)space, error);
}

enum status log_segment_is_unused(struct file_io *io, const char *path, bool *ret,
                                  struct file_error *error)
{
    int handle = -1;
    enum status status = file_open(io, path, FILE_READ, &handle, error);
    if (status != STATUS_OK) {
        return status;
    }
    bool unused = true;
    uint8_t block[LOG_BLOCK_BYTES];
    size_t size = sizeof block;
    for (uint64_t offset = sizeof block; status == STATUS_OK && unused && size == sizeof block;
         offset += sizeof block) {
        status = file_read(io, handle, path, block, sizeof block, offset, &size, error);
        unused = status == STATUS_OK && log_is_zero(block, size);
    }
    file_close(io, &handle);
    *ret = unused;
    return status;
}
