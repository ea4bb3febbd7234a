/* SPDX-License-Identifier: Apache-2.0 */
/* log_recover: the reading side: what of the bytes on disk is the log.
 *
 * 1. The walk follows the chain of batches through all segments: each batch names the sequence and
 *    the hash of the one before.
 * 2. Where the chain ends, the judgement asks whether batch k, which should be there, had ever been
 *    durable. It had, if the header of any later batch or segment says so; headers count even when
 *    their payload is torn. Then this is damage (STATUS_CORRUPT) and nothing is changed. If nothing
 *    says so, it is a batch that was being written when the power went: nobody was told that it is
 *    durable, and it is cut off.
 * 3. Recovery syncs before it reads, and drops the cache: what is read here is acted upon, so it
 *    must be on the disk, and after a failed sync the cache may show what the disk does not have.
 * 4. Each opening begins a new incarnation with a batch of its own, durable before any other. So no
 *    batch of an older life can continue the chain (L3), and whatever was recovered is proven from
 *    then on.
 * 5. After damage the walk begins again at the next segment. That result counts only if the
 *    segments from there on state that nothing before them is needed (L5).
 *
 * What cannot be told apart: a torn batch, and damage to the very last batch before the next one is
 * written. The closing and the opening batch leave that window open only while the node runs. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/base/limits.h"
#include "multicast/log/log_internal.h"

/* Bytes read at a time when searching behind the end of the chain. */
#define RECOVER_SEARCH_BYTES (64u * 1024)

/* Segments that may hold what was not synced: the one written to and, during a switch, the one
 * before it. */
#define RECOVER_UNSYNCED_SEGMENTS 2

static enum status check_header(const struct log_directory *directory, const char *path,
                                uint64_t number, kv_slice data, struct log_segment_header *ret,
                                struct file_error *error)
{
    uint32_t version = 0;
    switch (log_segment_header_decode(data, ret, &version)) {
    case LOG_HEADER_GOOD:
        break;
    case LOG_HEADER_VERSION:
        return file_fail(error, STATUS_VERSION,
                         "%s: has format version %" PRIu32 ", but this program reads version %d",
                         path, version, LOG_FORMAT_VERSION);
    case LOG_HEADER_DAMAGED:
        return file_fail(error, STATUS_CORRUPT,
                         "%s: offset 0: the segment header is damaged; " LOG_ADVICE, path);
    }
    const struct log_identity *own = &directory->identity;
    const struct log_identity *its = &ret->identity;
    if (its->cluster.value != own->cluster.value || !kv_node_equal(its->node, own->node)) {
        return file_fail(error, STATUS_FOREIGN,
                         "%s: belongs to cluster %016" PRIx64 " node %u, not to cluster %016" PRIx64
                         " node %u; nothing was changed",
                         path, its->cluster.value, its->node.value, own->cluster.value,
                         own->node.value);
    }
    if (its->log_id != own->log_id) {
        return file_fail(
            error, STATUS_FOREIGN,
            "%s: belongs to a different log of this node, created at another time; " LOG_ADVICE,
            path);
    }
    if (ret->number != number) {
        return file_fail(error, STATUS_CORRUPT,
                         "%s: this is segment %" PRIu64 ", renamed or swapped; " LOG_ADVICE, path,
                         ret->number);
    }
    if (ret->capacity % LOG_BLOCK_BYTES != 0 || ret->capacity < LOG_CAPACITY_BYTES_MIN ||
        ret->capacity > LOG_CAPACITY_BYTES_MAX || ret->durable >= ret->first_sequence) {
        return file_fail(
            error, STATUS_CORRUPT,
            "%s: offset 0: the header is malformed although its checksum is valid; " LOG_ADVICE,
            path);
    }
    return STATUS_OK;
}

enum status log_segment_open(const struct log_directory *directory, uint64_t number,
                             enum file_mode mode, struct log_segment *ret,
                             struct log_segment_header *ret_header, struct file_error *error)
{
    struct log_segment segment = {.handle = -1, .number = number, .position = LOG_BLOCK_BYTES};
    struct file_io *io = directory->io;
    uint8_t block[LOG_BLOCK_BYTES];
    size_t size = 0;
    const char *path = segment.path.text;
    enum status status;
    if ((status = log_segment_path(directory, number, true, &segment.path, error)) != STATUS_OK ||
        (status = file_open(io, path, mode, &segment.handle, error)) != STATUS_OK) {
        return status;
    }
    if ((status = file_size(io, segment.handle, path, &segment.filled, error)) != STATUS_OK ||
        (status = file_read(io, segment.handle, path, block, sizeof block, 0, &size, error)) !=
            STATUS_OK ||
        (status = check_header(directory, path, number, kv_slice_of(block, size), ret_header,
                               error)) != STATUS_OK) {
        file_close(io, &segment.handle);
        return status;
    }
    segment.capacity = ret_header->capacity;
    *ret = segment;
    return STATUS_OK;
}

enum status log_batch_read(const struct log_directory *directory, const struct log_segment *segment,
                           uint64_t position, struct kv_buffer *buffer,
                           struct log_batch_header *ret_header, enum log_batch_state *ret_state,
                           struct file_error *error)
{
    size_t size = 0;
    *ret_state = LOG_BATCH_HEADER_BAD;
    kv_buffer_clear(buffer);
    kv_buffer_reserve(buffer, LOG_BLOCK_BYTES);
    enum status status = file_read(directory->io, segment->handle, segment->path.text, buffer->data,
                                   LOG_BLOCK_BYTES, position, &size, error);
    if (status != STATUS_OK) {
        return status;
    }
    buffer->size = size;
    if (!log_batch_header_decode(&directory->identity, kv_buffer_slice(buffer), ret_header)) {
        return STATUS_OK;
    }
    /* Bounded before anything is allocated, and by what the file has. */
    *ret_state = LOG_BATCH_PAYLOAD_BAD;
    size_t total = LOG_BATCH_HEADER_BYTES + (size_t)ret_header->payload_bytes;
    if (total > LOG_BATCH_BYTES_MAX || total > segment->filled - position) {
        return STATUS_OK;
    }
    if (total > size) {
        size_t more = 0;
        kv_buffer_reserve(buffer, total - size);
        status = file_read(directory->io, segment->handle, segment->path.text, buffer->data + size,
                           total - size, position + size, &more, error);
        if (status != STATUS_OK) {
            return status;
        }
        size += more;
    }
    buffer->size = size < total ? size : total;
    kv_slice payload =
        kv_slice_of(buffer->data + LOG_BATCH_HEADER_BYTES, buffer->size - LOG_BATCH_HEADER_BYTES);
    if (buffer->size == total &&
        log_payload_hash(&directory->identity, payload) == ret_header->payload_hash) {
        *ret_state = LOG_BATCH_GOOD;
    }
    return STATUS_OK;
}

/* Count the records of a good batch; false if they are not well formed, which no damage can do
 * behind a checksum. */
static bool scan_records(struct log_scan *scan, const struct log_batch_header *header)
{
    kv_slice payload =
        kv_slice_of(scan->buffer.data + LOG_BATCH_HEADER_BYTES, header->payload_bytes);
    struct log_record record;
    uint32_t count = 0;
    while (payload.size > 0) {
        if (!log_record_decode(&payload, &record)) {
            return false;
        }
        const bool own = (unsigned)record.kind == LOG_RECORD_BEGIN;
        uint64_t *first =
            record.group.value == LOG_BEGIN_GROUP_NEEDED ? &scan->needed : &scan->begin;
        if (own && (!log_record_begin_decode(&record, first) || *first < 1 ||
                    *first > scan->numbers[scan->last])) {
            return false;
        }
        scan->records_of_kind[record.kind]++;
        scan->records_in[scan->last] += own ? 0 : 1;
        count++;
    }
    scan->records += count;
    return count == header->record_count;
}

/* Follow the chain to the end of what is good in a segment. *ret_sealed: the log goes on in the
 * next one. */
static enum status walk_segment(const struct log_directory *directory, struct log_scan *scan,
                                struct log_segment *segment, bool *ret_sealed,
                                struct file_error *error)
{
    *ret_sealed = false;
    while (!*ret_sealed) {
        struct log_batch_header header;
        enum log_batch_state state;
        enum status status = log_batch_read(directory, segment, segment->position, &scan->buffer,
                                            &header, &state, error);
        if (status != STATUS_OK) {
            return status;
        }
        if (state != LOG_BATCH_GOOD || !log_chain_continues(&scan->chain, &header)) {
            break;
        }
        bool sealed = (header.flags & LOG_BATCH_SEAL) != 0;
        uint64_t end = segment->position + log_batch_space(header.payload_bytes);
        if (!scan_records(scan, &header) || header.durable >= header.sequence ||
            end + (sealed ? 0 : LOG_BLOCK_BYTES) > segment->capacity) {
            return file_fail(error, STATUS_CORRUPT,
                             "%s: offset %" PRIu64 ": batch %" PRIu64 " is malformed although its "
                             "checksum is valid; " LOG_ADVICE,
                             segment->path.text, segment->position, header.sequence);
        }
        scan->chain = (struct log_chain){header.incarnation, header.sequence, header.hash};
        scan->last_flags = header.flags;
        scan->batches++;
        scan->bytes += log_batch_space(header.payload_bytes);
        segment->position = end;
        *ret_sealed = sealed;
    }
    scan->position = segment->position;
    scan->file_bytes = segment->filled;
    return STATUS_OK;
}

/* Something on disk that says that a batch had been durable. */
struct proof {
    bool found;
    uint64_t sequence; /* of the batch whose header says it */
    uint64_t number;   /* of the segment */
    uint64_t offset;
    uint64_t end; /* behind the last byte that is not zero; 0 if there is none */
    uint64_t
        begun_end; /* behind the last batch whose header is not older than the one looked for */
    bool recycled; /* there are batches of a segment that the file was before */
};

/* Look at every block of a segment from a position on. */
static enum status search_segment(const struct log_directory *directory,
                                  const struct log_segment *segment, uint64_t from,
                                  uint64_t first_sequence, uint64_t sequence, struct proof *ret,
                                  struct file_error *error)
{
    struct kv_buffer buffer = {0};
    enum status status = STATUS_OK;
    size_t size = RECOVER_SEARCH_BYTES;
    kv_buffer_reserve(&buffer, size);
    *ret = (struct proof){0};
    for (uint64_t offset = from; status == STATUS_OK && size == RECOVER_SEARCH_BYTES;
         offset += size) {
        status = file_read(directory->io, segment->handle, segment->path.text, buffer.data,
                           RECOVER_SEARCH_BYTES, offset, &size, error);
        for (size_t i = 0; status == STATUS_OK && i < size; i += LOG_BLOCK_BYTES) {
            size_t block = size - i < LOG_BLOCK_BYTES ? size - i : LOG_BLOCK_BYTES;
            struct log_batch_header header;
            if (log_is_zero(buffer.data + i, block)) {
                continue;
            }
            for (ret->end = block; buffer.data[i + ret->end - 1] == 0; ret->end--) {
            }
            ret->end += offset + i;
            if (!log_batch_header_decode(&directory->identity, kv_slice_of(buffer.data + i, block),
                                         &header)) {
                continue;
            }
            ret->recycled = ret->recycled || header.sequence < first_sequence;
            if (header.sequence >= sequence) {
                ret->begun_end = offset + i + LOG_BATCH_HEADER_BYTES + header.payload_bytes;
            }
            if (!ret->found && header.durable >= sequence) {
                ret->found = true;
                ret->sequence = header.sequence;
                ret->number = segment->number;
                ret->offset = offset + i;
            }
        }
    }
    kv_buffer_close(&buffer);
    return status;
}

/* The groups whose records stand in a batch with a good header and a damaged payload, as far as
 * they can be read: ", groups 0 2". */
static void describe_groups(const struct log_scan *scan, enum log_batch_state state, char *ret,
                            size_t size)
{
    uint64_t groups = 0;
    ret[0] = '\0';
    if (state != LOG_BATCH_PAYLOAD_BAD || scan->buffer.size <= LOG_BATCH_HEADER_BYTES) {
        return;
    }
    kv_slice payload = kv_slice_of(scan->buffer.data + LOG_BATCH_HEADER_BYTES,
                                   scan->buffer.size - LOG_BATCH_HEADER_BYTES);
    struct log_record record;
    while (log_record_decode(&payload, &record)) {
        groups |= UINT64_C(1) << record.group.value;
    }
    size_t used = 0;
    for (unsigned group = 0; group < KV_GROUPS_MAX; group++) {
        if (((groups >> group) & 1) != 0 && used + 16 < size) {
            used += (size_t)snprintf(ret + used, size - used, "%s %u", used == 0 ? ", groups" : "",
                                     group);
        }
    }
}

/* The chain ended without a seal in the segment at `index`. Torn tail or damage? */
static enum status judge(const struct log_directory *directory, struct log_scan *scan, size_t index,
                         const struct log_segment *segment, struct file_error *error)
{
    uint64_t missing = scan->chain.sequence + 1;
    struct proof proof;
    struct log_batch_header header;
    enum log_batch_state state;
    enum status status =
        search_segment(directory, segment, scan->position, scan->headers[index].first_sequence,
                       missing, &proof, error);
    const uint64_t end = proof.recycled ? proof.begun_end : proof.end;
    scan->torn_bytes = end > scan->position ? end - scan->position : 0;
    for (size_t i = index + 1; status == STATUS_OK && !proof.found && i < scan->segment_count;
         i++) {
        /* A segment is made when all batches up to the seal before it are durable, and used when
         * that seal is durable too. */
        const struct log_segment_header *later = &scan->headers[i];
        if (later->durable >= missing || later->first_sequence != missing + 1) {
            proof = (struct proof){
                .found = true, .sequence = later->first_sequence, .number = later->number};
            break;
        }
        struct log_segment_header unused;
        struct log_segment other;
        status = log_segment_open(directory, later->number, FILE_READ, &other, &unused, error);
        if (status == STATUS_OK) {
            status = search_segment(directory, &other, LOG_BLOCK_BYTES, later->first_sequence,
                                    missing, &proof, error);
            file_close(directory->io, &other.handle);
            scan->leftover = true;
        }
    }
    if (status != STATUS_OK || !proof.found) {
        return status;
    }
    status =
        log_batch_read(directory, segment, scan->position, &scan->buffer, &header, &state, error);
    if (status != STATUS_OK) {
        return status;
    }
    char groups[160];
    describe_groups(scan, state, groups, sizeof groups);
    return file_fail(error, STATUS_CORRUPT,
                     "%s: offset %" PRIu64 ": batch %" PRIu64
                     "%s is damaged or missing, but segment %" PRIu64 " offset %" PRIu64
                     " (batch %" PRIu64 ") proves that it had been durable; " LOG_ADVICE,
                     segment->path.text, scan->position, missing, groups, proof.number,
                     proof.offset, proof.sequence);
}

/* Does the header of a segment continue what was read before it? */
static enum status check_continues(const struct log_scan *scan, size_t index,
                                   const struct log_segment *segment, struct file_error *error)
{
    const struct log_segment_header *header = &scan->headers[index];
    const uint64_t incarnation = header->number == 1 ? 1 : scan->chain.incarnation;
    if (header->first_sequence != scan->chain.sequence + 1 ||
        header->previous_hash != scan->chain.hash || header->incarnation != incarnation) {
        return file_fail(error, STATUS_CORRUPT,
                         "%s: starts with batch %" PRIu64 ", which does not follow batch "
                         "%" PRIu64 " of the previous segment; " LOG_ADVICE,
                         segment->path.text, header->first_sequence, scan->chain.sequence);
    }
    return STATUS_OK;
}

/* Walk through the segment at `index`. *ret_sealed: the walk goes on in the next one. */
static enum status scan_segment(const struct log_directory *directory, struct log_scan *scan,
                                size_t index, bool *ret_sealed, struct file_error *error)
{
    struct log_segment_header header;
    struct log_segment segment;
    enum status status =
        log_segment_open(directory, scan->numbers[index], FILE_READ, &segment, &header, error);
    if (status != STATUS_OK) {
        return status;
    }
    scan->last = index;
    status = check_continues(scan, index, &segment, error);
    if (status == STATUS_OK) {
        status = walk_segment(directory, scan, &segment, ret_sealed, error);
    }
    if (status == STATUS_OK && !*ret_sealed) {
        status = judge(directory, scan, index, &segment, error);
    } else if (status == STATUS_OK && index + 1 == scan->segment_count) {
        status =
            file_fail(error, STATUS_CORRUPT,
                      "%s: the log continues in segment %" PRIu64 ", which is missing; " LOG_ADVICE,
                      segment.path.text, segment.number + 1);
    }
    file_close(directory->io, &segment.handle);
    return status;
}

/* What a segment continues, if nothing before it is left: its header says it. */
static struct log_chain chain_before(const struct log_segment_header *header)
{
    return (struct log_chain){header->incarnation, header->first_sequence - 1,
                              header->previous_hash};
}

/* All headers first: a foreign file is called foreign, whatever else is wrong. */
static enum status scan_headers(const struct log_directory *directory, struct log_scan *scan,
                                struct file_error *error)
{
    for (size_t i = scan->from + 1; i < scan->segment_count; i++) {
        if (scan->numbers[i] != scan->numbers[i - 1] + 1) {
            scan->resume = i;
            return file_fail(error, STATUS_CORRUPT,
                             "%s/wal: segment %" PRIu64 " is missing, or %08" PRIu64
                             ".seg is misnamed; " LOG_ADVICE,
                             directory->path.text, scan->numbers[i - 1] + 1, scan->numbers[i]);
        }
    }
    for (size_t i = scan->from; i < scan->segment_count; i++) {
        struct log_segment segment;
        const enum status status = log_segment_open(directory, scan->numbers[i], FILE_READ,
                                                    &segment, &scan->headers[i], error);
        if (status != STATUS_OK) {
            scan->resume = i + 1;
            return status;
        }
        file_close(directory->io, &segment.handle);
    }
    return STATUS_OK;
}

/* Walk over the segments from the one at index `from` on. */
static enum status scan_from(const struct log_directory *directory, size_t from,
                             struct log_scan *scan, struct file_error *error)
{
    *scan = (struct log_scan){.from = from, .begin = 1};
    enum status status = log_directory_list(directory, &scan->numbers, &scan->segment_count, error);
    if (status != STATUS_OK) {
        return status;
    }
    if (scan->segment_count <= from) {
        return file_fail(error, STATUS_CORRUPT, "%s/wal: all segments are missing; " LOG_ADVICE,
                         directory->path.text);
    }
    scan->headers = kv_alloc_zero(scan->segment_count, sizeof *scan->headers);
    scan->records_in = kv_alloc_zero(scan->segment_count, sizeof *scan->records_in);
    status = scan_headers(directory, scan, error);
    if (status == STATUS_OK && scan->headers[from].number > 1) {
        scan->chain = chain_before(&scan->headers[from]);
    }
    bool sealed = true;
    for (size_t i = from; status == STATUS_OK && sealed && i < scan->segment_count; i++) {
        scan->resume = i + 1;
        status = scan_segment(directory, scan, i, &sealed, error);
    }
    return status;
}

/* L5 */
static bool has_all_needed(const struct log_scan *scan)
{
    const uint64_t first = scan->numbers[scan->from];
    return first <= scan->begin || first <= scan->needed;
}

/* Replace a scan that ended with `status` by one past all damage, if that has all that is needed. */
static bool scan_past_damage(const struct log_directory *directory, struct log_scan *scan,
                             enum status status)
{
    struct log_scan rest = {.resume = scan->resume};
    while ((status == STATUS_CORRUPT || status == STATUS_IO) && rest.resume > rest.from) {
        const size_t from = rest.resume;
        log_scan_close(&rest);
        status = scan_from(directory, from, &rest, NULL);
    }
    if (status != STATUS_OK || !has_all_needed(&rest)) {
        log_scan_close(&rest);
        return false;
    }
    log_scan_close(scan);
    *scan = rest;
    return true;
}

enum status log_scan_run(const struct log_directory *directory, struct log_scan *scan,
                         struct file_error *error)
{
    struct file_error damage = {{0}};
    enum status status = scan_from(directory, 0, scan, &damage);
    if (status == STATUS_OK && scan->numbers[0] <= scan->begin) {
        return STATUS_OK;
    }
    const bool harmless =
        status == STATUS_OK ? has_all_needed(scan) : scan_past_damage(directory, scan, status);
    if (status == STATUS_OK) {
        status = file_fail(&damage, STATUS_CORRUPT,
                           "%s/wal: segment %" PRIu64 " is missing; " LOG_ADVICE,
                           directory->path.text, scan->numbers[0] - 1);
    }
    if (!harmless) {
        return file_fail(error, status, "%s", damage.text);
    }
    char *advice = strstr(damage.text, "; " LOG_ADVICE);
    if (advice != NULL) {
        *advice = '\0';
    }
    const uint64_t first = scan->numbers[scan->from];
    scan->begin = first > scan->begin ? first : scan->begin;
    (void)file_fail(&scan->warning, status,
                    "the log before segment %" PRIu64 " is damaged; this node does not need it and "
                    "drops it when it opens the log; check the disk: %s",
                    scan->begin, damage.text);
    return STATUS_OK;
}

void log_scan_close(struct log_scan *scan)
{
    kv_free(scan->numbers);
    kv_free(scan->headers);
    kv_free(scan->records_in);
    kv_buffer_close(&scan->buffer);
    *scan = (struct log_scan){0};
}

/* Whatever the walk will read must be on the disk, and META's name, which was the last step of
 * making the log. So must the absence of a segment that a killed process has removed: if it came
 * back after a power cut, its header would contradict what is written from now on. */
static enum status sync_before_reading(const struct log_directory *directory,
                                       struct file_error *error)
{
    uint64_t *numbers = NULL;
    size_t count = 0;
    enum status status;
    if ((status = log_directory_list(directory, &numbers, &count, error)) != STATUS_OK) {
        return status;
    }
    size_t from = count > RECOVER_UNSYNCED_SEGMENTS ? count - RECOVER_UNSYNCED_SEGMENTS : 0;
    for (size_t i = from; status == STATUS_OK && i < count; i++) {
        struct file_path path;
        int handle = -1;
        if ((status = log_segment_path(directory, numbers[i], true, &path, error)) != STATUS_OK ||
            (status = file_open(directory->io, path.text, FILE_WRITE, &handle, error)) !=
                STATUS_OK) {
            break;
        }
        status = file_sync(directory->io, handle, path.text, error);
        (void)directory->io->drop_cache(directory->io,
                                        handle); /* advice; not all file systems take it */
        file_close(directory->io, &handle);
    }
    kv_free(numbers);
    struct file_path wal;
    status = status != STATUS_OK ? status : log_wal_path(directory, &wal, error);
    if (status == STATUS_OK && count > 0) {
        status = file_sync_directory(directory->io, wal.text, error);
    }
    return status != STATUS_OK ? status
                               : file_sync_directory(directory->io, directory->path.text, error);
}

/* Make the disk agree with the scan: no leftover segment, zeros behind the chain. */
static enum status cut(struct log *log, const struct log_scan *scan, struct file_error *error)
{
    const struct log_directory *directory = &log->directory;
    enum status status = log_directory_clean(directory, error);
    if (status == STATUS_OK && scan->leftover) {
        struct file_path path;
        struct file_path wal;
        if ((status = log_wal_path(directory, &wal, error)) != STATUS_OK ||
            (status = log_segment_path(directory, scan->numbers[scan->last + 1], true, &path,
                                       error)) != STATUS_OK ||
            (status = file_unlink(directory->io, path.text, error)) != STATUS_OK ||
            (status = file_sync_directory(directory->io, wal.text, error)) != STATUS_OK) {
            return status;
        }
    }
    if (status == STATUS_OK && scan->torn_bytes > 0) {
        /* To the end of the file: a step ahead, or all of a recycled one. */
        status = file_write_zeros(directory->io, log->segment.handle, log->segment.path.text,
                                  scan->position, scan->file_bytes, error);
        status = status != STATUS_OK
                     ? status
                     : file_sync(directory->io, log->segment.handle, log->segment.path.text, error);
    }
    return status;
}

/* Segments that were given up and are still there: in order, so that what is left never has a gap. */
static enum status finish_prune(struct log *log, const struct log_scan *scan,
                                struct file_error *error)
{
    for (size_t i = 0; scan->numbers[i] < scan->begin; i++) {
        const enum status status =
            log_segment_remove(&log->directory, scan->numbers[i], /* spare */ false, error);
        if (status != STATUS_OK) {
            return status;
        }
    }
    return STATUS_OK;
}

/* The scan succeeded: continue behind it. */
static enum status adopt(struct log *log, const struct log_scan *scan, struct file_error *error)
{
    struct log_segment_header header;
    enum status status = log_segment_open(&log->directory, scan->numbers[scan->last], FILE_WRITE,
                                          &log->segment, &header, error);
    if (status != STATUS_OK || (status = cut(log, scan, error)) != STATUS_OK) {
        return status;
    }
    log->segment.position = scan->position;
    log->chain = scan->chain;
    log->durable = scan->chain.sequence;
    log->first = log->sweep.from = scan->begin;
    log->reader.last_sequence = scan->chain.sequence;
    log->reader.segment.number = scan->begin - 1;
    log->needed = scan->needed;
    log->warning = scan->warning;
    log_note_sealed_sizes(log);
    const size_t first = scan->from + (scan->begin - scan->numbers[scan->from]);
    if (scan->begin > 1) {
        log->reader.chain = chain_before(&scan->headers[first]);
    }
    status = finish_prune(log, scan, error);
    if (status != STATUS_OK) {
        return status;
    }
    for (size_t i = first; i <= scan->last; i++) {
        log->counters.recovered += scan->records_in[i];
    }
    log->counters.cut_bytes = scan->torn_bytes;
    log->counters.segments = scan->numbers[scan->last] - log->first + 1;
    return log_write_mark(log, LOG_BATCH_OPENING, error);
}

enum status log_recover(struct log *log, struct file_error *error)
{
    struct log_scan scan = {0};
    enum status status = sync_before_reading(&log->directory, error);
    if (status == STATUS_OK) {
        status = log_scan_run(&log->directory, &scan, error);
    }
    if (status == STATUS_OK) {
        status = adopt(log, &scan, error);
    }
    log_scan_close(&scan);
    return status;
}
