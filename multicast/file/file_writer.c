/* SPDX-License-Identifier: Apache-2.0 */
/* file_writer: see the header. */
#include "multicast/file/file_writer.h"

#include <errno.h>
#include <limits.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Bytes of one write: fewer cost calls, more only memory. */
#define WRITER_BYTES ((size_t)256 * 1024)

static_assert(FILE_PATH_BYTES >= PATH_MAX, "realpath writes that much");

struct file_writer {
    struct file_path path;   /* the file's final name */
    struct file_path making; /* the file's name while it is written */
    bool streams; /* the target is no regular file: nothing is synced, renamed or removed */
    int handle;
    uint64_t offset; /* file offset of the buffer */
    struct kv_buffer buffer;
    enum status status;
    struct file_error error;
};

/* Find the file to write. A symbolic link is followed, and stays in place. */
static enum status find_target(struct file_writer *writer, const char *path)
{
    struct stat found;
    const bool exists = stat(path, &found) == 0;
    writer->streams = exists && !S_ISREG(found.st_mode);
    if (exists && !writer->streams && realpath(path, writer->path.text) != NULL) {
        return STATUS_OK;
    }
    const int size = snprintf(writer->path.text, sizeof writer->path.text, "%s", path);
    return size >= 0 && (size_t)size < sizeof writer->path.text
               ? STATUS_OK
               : file_fail(&writer->error, STATUS_INVALID, "the path is too long");
}

static enum status open_target(struct file_writer *writer, const char *path,
                               enum file_writer_kind kind)
{
    if (strcmp(path, "-") == 0) {
        writer->streams = true;
        writer->path = writer->making = (struct file_path){"stdout"};
        writer->handle = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);
        const off_t at = lseek(STDOUT_FILENO, 0, SEEK_CUR);
        writer->offset = at < 0 ? 0 : (uint64_t)at;
        return writer->handle >= 0
                   ? STATUS_OK
                   : file_fail_call(&writer->error, -errno, "stdout", "cannot be used");
    }
    enum status status = find_target(writer, path);
    if (status != STATUS_OK) {
        return status;
    }
    const bool renames = kind != FILE_WRITER_SCRATCH && !writer->streams;
    const int size = snprintf(writer->making.text, sizeof writer->making.text, "%s%s",
                              writer->path.text, renames ? ".partial" : "");
    if (size < 0 || (size_t)size >= sizeof writer->making.text) {
        return file_fail(&writer->error, STATUS_INVALID, "the path is too long");
    }
    if (kind == FILE_WRITER_SECRET && renames) {
        status = file_failpoint(FAILPOINT_FILE_OPEN, writer->making.text, &writer->error);
        if (status != STATUS_OK) {
            return status;
        }
        /* A new file: somebody may have one of that name open. */
        (void)file_unlink(NULL, writer->making.text, NULL);
        writer->handle =
            open(writer->making.text, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
        return writer->handle >= 0 ? STATUS_OK
                                   : file_fail_call(&writer->error, -errno, writer->making.text,
                                                    "cannot be created");
    }
    return file_open(NULL, writer->making.text, writer->streams ? FILE_STREAM : FILE_CREATE,
                     &writer->handle, &writer->error);
}

enum status file_writer_new(const char *path, enum file_writer_kind kind, struct file_writer **ret,
                            struct file_error *error)
{
    struct file_writer *writer = kv_alloc_zero(1, sizeof *writer);
    *ret = NULL;
    writer->handle = -1;
    const enum status status = open_target(writer, path, kind);
    if (status != STATUS_OK) {
        (void)file_fail(error, status, "%s", writer->error.text);
        kv_free(writer);
        return status;
    }
    kv_buffer_reserve(&writer->buffer, WRITER_BYTES);
    *ret = writer;
    return STATUS_OK;
}

static void flush(struct file_writer *writer)
{
    if (writer->status == STATUS_OK && writer->buffer.size > 0) {
        writer->status =
            file_write_all(NULL, writer->handle, writer->making.text, writer->buffer.data,
                           writer->buffer.size, writer->offset, &writer->error);
    }
    writer->offset += writer->buffer.size;
    kv_buffer_clear(&writer->buffer);
}

void file_writer_put(struct file_writer *writer, const void *data, size_t size)
{
    const uint8_t *from = data;
    while (size > 0) {
        const size_t room = WRITER_BYTES - writer->buffer.size;
        const size_t part = size < room ? size : room;
        kv_buffer_append(&writer->buffer, from, part);
        from += part;
        size -= part;
        if (writer->buffer.size == WRITER_BYTES) {
            flush(writer);
        }
    }
}

enum status file_writer_status(const struct file_writer *writer)
{
    return writer->status;
}

/* Free it, and remove what is not whole. */
static void end(struct file_writer **writer_ref, struct file_error *error)
{
    struct file_writer *writer = *writer_ref;
    *writer_ref = NULL;
    file_close(NULL, &writer->handle);
    if (writer->status != STATUS_OK) {
        (void)file_fail(error, writer->status, "%s", writer->error.text);
    }
    kv_buffer_close(&writer->buffer);
    kv_free(writer);
}

static void remove_made(const struct file_writer *writer)
{
    if (!writer->streams) {
        (void)file_io_system()->unlink(file_io_system(), writer->making.text);
    }
}

enum status file_writer_commit(struct file_writer **writer_ref, struct file_error *error)
{
    struct file_writer *writer = *writer_ref;
    const bool renames = strcmp(writer->making.text, writer->path.text) != 0;
    flush(writer);
    if (writer->status == STATUS_OK && !writer->streams) {
        writer->status = file_sync(NULL, writer->handle, writer->making.text, &writer->error);
    }
    writer->status = file_close_written(NULL, &writer->handle, writer->making.text, writer->status,
                                        &writer->error);
    if (writer->status == STATUS_OK && renames) {
        writer->status = file_rename(NULL, writer->making.text, writer->path.text, &writer->error);
    }
    const enum status status = writer->status;
    if (status != STATUS_OK) {
        remove_made(writer);
    } else if (renames) {
        writer->status = file_sync_name(NULL, writer->path.text, &writer->error);
    }
    const enum status last = writer->status;
    end(writer_ref, error);
    return last;
}

void file_writer_abort(struct file_writer **writer_ref, struct file_error *error)
{
    if (*writer_ref == NULL) {
        return;
    }
    remove_made(*writer_ref);
    end(writer_ref, error);
}
