/* SPDX-License-Identifier: Apache-2.0 */
/* log_browse: reads batches again while the log is in use, for replicas that catch up. */
#include <inttypes.h>

#include "multicast/base/assert.h"
#include "multicast/log/log_internal.h"

struct log_browser {
    struct log *log;
    struct log_segment segment; /* the handle is -1 until the first read */
    uint64_t first_sequence;    /* that segment's first sequence number */
    struct kv_buffer bytes;     /* the last batch, including its header */
    struct log_place place;     /* that batch's position; segment 0: none */
    struct log_batch batch;
};

struct log_browser *log_browser_new(struct log *log)
{
    struct log_browser *browser = kv_alloc_zero(1, sizeof *browser);
    browser->log = log;
    browser->segment.handle = -1;
    return browser;
}

void log_browser_destroy(struct log_browser **browser)
{
    if (*browser == NULL) {
        return;
    }
    file_close((*browser)->log->directory.io, &(*browser)->segment.handle);
    kv_buffer_close(&(*browser)->bytes);
    kv_free(*browser);
    *browser = NULL;
}

static enum status open_segment(struct log_browser *browser, uint64_t number,
                                struct file_error *error)
{
    const struct log_directory *directory = &browser->log->directory;
    struct log_segment_header header;
    if (browser->segment.handle >= 0 && browser->segment.number == number) {
        return STATUS_OK;
    }
    file_close(directory->io, &browser->segment.handle);
    const enum status status =
        log_segment_open(directory, number, FILE_READ, &browser->segment, &header, error);
    if (status == STATUS_OK) {
        browser->first_sequence = header.first_sequence;
        browser->segment.filled = header.capacity; /* the file may still grow */
    }
    return status;
}

static enum status read_batch(struct log_browser *browser, struct log_place place,
                              struct file_error *error)
{
    struct log_batch_header header;
    enum log_batch_state state;
    browser->place = (struct log_place){0};
    enum status status = open_segment(browser, place.segment, error);
    if (status == STATUS_OK) {
        status = log_batch_read(&browser->log->directory, &browser->segment, place.offset,
                                &browser->bytes, &header, &state, error);
    }
    if (status != STATUS_OK) {
        return status;
    }
    /* A recycled file also holds good batches of its former use (L3). */
    if (state != LOG_BATCH_GOOD || header.sequence < browser->first_sequence) {
        return file_fail(error, STATUS_CORRUPT, "%s: offset %" PRIu64 ": the batch is damaged",
                         browser->segment.path.text, place.offset);
    }
    const uint64_t bytes = log_batch_space(header.payload_bytes);
    const bool is_last = (header.flags & LOG_BATCH_SEAL) != 0;
    browser->place = place;
    browser->batch = (struct log_batch){
        .records = kv_slice_of(browser->bytes.data + LOG_BATCH_HEADER_BYTES, header.payload_bytes),
        .bytes = bytes,
        .next = is_last ? (struct log_place){place.segment + 1, LOG_BLOCK_BYTES}
                        : (struct log_place){place.segment, place.offset + bytes}};
    return STATUS_OK;
}

enum status log_browse(struct log_browser *browser, struct log_place place, struct log_batch *ret,
                       struct file_error *error)
{
    KV_ASSERT(place.offset >= LOG_BLOCK_BYTES && place.offset % LOG_BLOCK_BYTES == 0);
    if (place.segment < browser->log->first) {
        return file_fail(error, STATUS_NOT_FOUND, "%s/wal: segment %" PRIu64 " has been deleted",
                         browser->log->directory.path.text, place.segment);
    }
    const bool is_loaded =
        browser->place.segment == place.segment && browser->place.offset == place.offset;
    const enum status status = is_loaded ? STATUS_OK : read_batch(browser, place, error);
    if (status == STATUS_OK) {
        *ret = browser->batch;
    }
    return status;
}

bool log_batch_next(struct log_batch *batch, struct log_record *ret)
{
    while (batch->records.size > 0 && log_record_decode(&batch->records, ret)) {
        if ((unsigned)ret->kind != LOG_RECORD_BEGIN) {
            return true;
        }
    }
    return false;
}
