/* SPDX-License-Identifier: Apache-2.0 */
/* file_reader: see the header. */
#include "multicast/file/file_reader.h"

#include <stdio.h>
#include <string.h>

/* Bytes of one read. */
#define READER_BYTES ((size_t)256 * 1024)

struct file_reader {
    char *path;
    int handle;
    uint64_t offset; /* behind the buffer */
    uint64_t left;   /* bytes that may be read behind the buffer */
    uint8_t *buffer;
    size_t at, size; /* the read position in the buffer, and the bytes in it */
    enum status status;
    struct file_error error;
};

enum status file_reader_new(const char *path, uint64_t offset, uint64_t bytes,
                            struct file_reader **ret, struct file_error *error)
{
    int handle;
    *ret = NULL;
    const enum status status = file_open(NULL, path, FILE_READ, &handle, error);
    if (status != STATUS_OK) {
        return status;
    }
    struct file_reader *reader = kv_alloc_zero(1, sizeof *reader);
    reader->path = kv_alloc(strlen(path) + 1);
    memcpy(reader->path, path, strlen(path) + 1);
    reader->buffer = kv_alloc(READER_BYTES);
    reader->handle = handle;
    reader->offset = offset;
    reader->left = bytes;
    *ret = reader;
    return STATUS_OK;
}

/* False: nothing is left, or it cannot be read. */
static bool fill(struct file_reader *reader)
{
    const size_t wanted = reader->left < READER_BYTES ? (size_t)reader->left : READER_BYTES;
    reader->at = reader->size = 0;
    if (wanted == 0 || reader->status != STATUS_OK) {
        return false;
    }
    reader->status = file_read(NULL, reader->handle, reader->path, reader->buffer, wanted,
                               reader->offset, &reader->size, &reader->error);
    reader->size = reader->status == STATUS_OK ? reader->size : 0;
    reader->offset += reader->size;
    reader->left -= reader->size;
    return reader->size > 0;
}

bool file_reader_get(struct file_reader *reader, void *ret, size_t size)
{
    uint8_t *to = ret;
    size_t done = 0;
    while (done < size && reader->status == STATUS_OK) {
        const size_t there = reader->size - reader->at;
        const size_t part = there < size - done ? there : size - done;
        memcpy(to + done, reader->buffer + reader->at, part);
        reader->at += part;
        done += part;
        if (done < size && !fill(reader) && reader->status == STATUS_OK) {
            reader->status = file_fail(&reader->error, STATUS_CORRUPT, "%s: unexpected end of file",
                                       reader->path);
        }
    }
    if (reader->status != STATUS_OK) {
        memset(ret, 0, size);
    }
    return reader->status == STATUS_OK;
}

bool file_reader_is_at_end(struct file_reader *reader)
{
    return reader->at == reader->size && !fill(reader);
}

enum status file_reader_status(const struct file_reader *reader, struct file_error *error)
{
    if (reader->status != STATUS_OK) {
        (void)file_fail(error, reader->status, "%s", reader->error.text);
    }
    return reader->status;
}

void file_reader_destroy(struct file_reader **reader_ref)
{
    struct file_reader *reader = *reader_ref;
    *reader_ref = NULL;
    if (reader == NULL) {
        return;
    }
    file_close(NULL, &reader->handle);
    kv_free(reader->path);
    kv_free(reader->buffer);
    kv_free(reader);
}
