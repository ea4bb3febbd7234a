/* SPDX-License-Identifier: Apache-2.0 */
/* log_rescue: notices lost files of an open log, and reads what is left of a damaged one.
 *
 * Every batch begins at a block and has its own checksums, so it can be found without the chain. */
#include <errno.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "multicast/file/file_facts.h"
#include "multicast/log/log_internal.h"

static bool is_shorter(const char *path, uint64_t bytes)
{
    struct stat file;
    return stat(path, &file) == 0 ? (uint64_t)file.st_size < bytes : errno == ENOENT;
}

void log_note_sealed_sizes(struct log *log)
{
    for (uint64_t number = log->first; number < log->segment.number; number++) {
        struct file_path path;
        struct stat file;
        const bool exists =
            log_segment_path(&log->directory, number, true, &path, NULL) == STATUS_OK &&
            stat(path.text, &file) == 0;
        log->sealed_bytes[number % LOG_SEALED_SIZES] = exists ? (uint64_t)file.st_size : 0;
    }
}

bool log_segment_is_lost(const struct log *log, uint64_t number)
{
    const struct log_segment *now = &log->segment;
    const uint64_t header_and_seal = UINT64_C(2) * LOG_BLOCK_BYTES;
    if (number == now->number) {
        return is_shorter(now->path.text, MAX(now->filled, now->position)) ||
               file_is_replaced(now->handle, now->path.text);
    }
    const uint64_t sealed =
        now->number - number <= LOG_SEALED_SIZES ? log->sealed_bytes[number % LOG_SEALED_SIZES] : 0;
    struct file_path path;
    return log_segment_path(&log->directory, number, true, &path, NULL) == STATUS_OK &&
           is_shorter(path.text, MAX(sealed, header_and_seal));
}

bool log_meta_is_lost(const struct log *log)
{
    struct file_path path;
    return file_path_join(&path, log->directory.path.text, "META", NULL) == STATUS_OK &&
           is_shorter(path.text, LOG_META_BYTES);
}

/* Open a segment whatever its header says, and return whether that is intact. The handle is -1 if
 * the file cannot be opened. */
static bool open_leniently(const struct log_directory *directory, uint64_t number,
                           struct log_segment *ret, struct log_segment_header *ret_header)
{
    struct file_io *io = directory->io;
    const char *path = ret->path.text;
    uint8_t block[LOG_BLOCK_BYTES];
    size_t size = 0;
    *ret = (struct log_segment){.handle = -1, .number = number, .position = LOG_BLOCK_BYTES};
    return log_segment_path(directory, number, true, &ret->path, NULL) == STATUS_OK &&
           file_open(io, path, FILE_READ, &ret->handle, NULL) == STATUS_OK &&
           file_size(io, ret->handle, path, &ret->filled, NULL) == STATUS_OK &&
           file_read(io, ret->handle, path, block, sizeof block, 0, &size, NULL) == STATUS_OK &&
           log_segment_header_decode(kv_slice_of(block, size), ret_header, &(uint32_t){0}) ==
               LOG_HEADER_GOOD;
}

bool log_mend_meta(const struct log_settings *settings, bool fenced)
{
    struct log_directory directory = {.io = file_io_system(), .lock = -1};
    struct log_segment_header header;
    uint64_t *numbers = NULL;
    size_t count = 0;
    bool found = false;
    const enum status status =
        log_owner(settings->directory, &(kv_cluster_id){0}, &(kv_node_id){0}, NULL);
    (void)snprintf(directory.path.text, sizeof directory.path.text, "%s", settings->directory);
    if (status == STATUS_CORRUPT || status == STATUS_NOT_FOUND) {
        (void)log_directory_list(&directory, &numbers, &count, NULL);
    }
    for (; count > 0 && !found; count--) {
        struct log_segment segment;
        found = open_leniently(&directory, numbers[count - 1], &segment, &header) &&
                header.identity.cluster.value == settings->cluster.value &&
                kv_node_equal(header.identity.node, settings->node);
        file_close(directory.io, &segment.handle);
    }
    kv_free(numbers);
    struct file_path path;
    uint8_t data[LOG_META_BYTES];
    if (!found || file_path_join(&path, settings->directory, "META", NULL) != STATUS_OK) {
        return false;
    }
    (fenced ? log_meta_encode_fenced : log_meta_encode)(&header.identity, data);
    return file_replace(NULL, path.text, kv_slice_of(data, sizeof data), NULL) == STATUS_OK;
}

struct rescue {
    struct log_directory directory;
    struct log_chain chain; /* This is the last batch that was shown. */
    struct kv_buffer bytes;
    log_rescuer *visit;
    void *context;
};

static void show_batch(struct rescue *rescue, const struct log_batch_header *header)
{
    struct log_batch batch = {
        .records = kv_slice_of(rescue->bytes.data + LOG_BATCH_HEADER_BYTES, header->payload_bytes)};
    struct log_record record = {0};
    if (!log_chain_continues(&rescue->chain, header)) {
        rescue->visit(rescue->context, NULL);
    }
    rescue->chain = (struct log_chain){header->incarnation, header->sequence, header->hash};
    while (log_batch_next(&batch, &record)) {
        rescue->visit(rescue->context, &record);
    }
}

/* [L3] The batches of a recycled file's former use have lower sequences. */
static void rescue_segment(struct rescue *rescue, uint64_t number)
{
    struct log_segment segment;
    struct log_segment_header first;
    const bool has_header = open_leniently(&rescue->directory, number, &segment, &first);
    while (segment.position < segment.filled) {
        struct log_batch_header header;
        enum log_batch_state state;
        const bool is_next = log_batch_read(&rescue->directory, &segment, segment.position,
                                            &rescue->bytes, &header, &state, NULL) == STATUS_OK &&
                             state == LOG_BATCH_GOOD && header.sequence > rescue->chain.sequence &&
                             (!has_header || header.sequence >= first.first_sequence);
        if (is_next) {
            show_batch(rescue, &header);
        }
        segment.position += is_next ? log_batch_space(header.payload_bytes) : LOG_BLOCK_BYTES;
    }
    file_close(rescue->directory.io, &segment.handle);
}

void log_rescue(const char *directory, log_rescuer *visit, void *context)
{
    struct rescue rescue = {.visit = visit, .context = context};
    uint64_t *numbers = NULL;
    size_t count = 0;
    if (log_directory_open(&rescue.directory, directory, NULL, NULL, NULL) == STATUS_OK) {
        (void)log_directory_list(&rescue.directory, &numbers, &count, NULL);
    }
    for (size_t i = 0; i < count; i++) {
        rescue_segment(&rescue, numbers[i]);
    }
    kv_free(numbers);
    kv_buffer_close(&rescue.bytes);
    log_directory_close(&rescue.directory);
}
