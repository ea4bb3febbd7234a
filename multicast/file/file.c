/* SPDX-License-Identifier: Apache-2.0 */
/* file: see the header. */
#include "multicast/file/file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Interruptions of one call before it counts as failed: signals do not come in such numbers. */
#define FILE_INTERRUPTIONS_MAX 100

/* Bytes of one write of zeros. */
#define FILE_ZEROS_BYTES (256u * 1024)

enum status file_status(int code)
{
    switch (code) {
    case 0:
        return STATUS_OK;
    case ENOSPC:
    case EDQUOT:
    case EFBIG: /* ulimit -f, or what the file system can name */
        return STATUS_NO_SPACE;
    default:
        return STATUS_IO;
    }
}

/* The operating system's, if nobody else's is wanted. */
static struct file_io *io_of(struct file_io *io)
{
    return io != NULL ? io : file_io_system();
}

enum status file_fail(struct file_error *error, enum status status, const char *format, ...)
{
    if (error != NULL) {
        va_list arguments;
        va_start(arguments, format);
        (void)vsnprintf(error->text, sizeof error->text, format, arguments);
        va_end(arguments);
    }
    return status;
}

enum status file_fail_call(struct file_error *error, int64_t result, const char *path,
                           const char *what)
{
    int code = (int)-result;
    return file_fail(error, file_status(code), "%s: %s: %s", path, what,
                     file_explain(path, code).text);
}

enum status file_failpoint(enum failpoint point, const char *path, struct file_error *error)
{
    const int result = failpoint(point);
    return result < 0 ? file_fail_call(error, result, path, "injected failure") : STATUS_OK;
}

enum status file_path_join(struct file_path *ret, const char *directory, const char *name,
                           struct file_error *error)
{
    int size = snprintf(ret->text, sizeof ret->text, "%s/%s", directory, name);
    if (size < 0 || (size_t)size >= sizeof ret->text) {
        return file_fail(error, STATUS_INVALID, "the directory path is too long");
    }
    return STATUS_OK;
}

enum status file_path_parent(struct file_path *ret, const char *path, struct file_error *error)
{
    size_t size = strlen(path);
    while (size > 1 && path[size - 1] == '/') {
        size--;
    }
    while (size > 0 && path[size - 1] != '/') {
        size--;
    }
    while (size > 1 && path[size - 1] == '/') {
        size--;
    }
    if (size >= sizeof ret->text) {
        return file_fail(error, STATUS_INVALID, "the directory path is too long");
    }
    memcpy(ret->text, size == 0 ? "." : path, size == 0 ? 1 : size);
    ret->text[size == 0 ? 1 : size] = '\0';
    return STATUS_OK;
}

/* A handle, or -errno. */
static int open_once(struct file_io *io, const char *path, enum file_mode mode)
{
    int handle = -EINTR;
    for (int i = 0; handle == -EINTR && i < FILE_INTERRUPTIONS_MAX; i++) {
        handle = failpoint(FAILPOINT_FILE_OPEN);
        handle = handle != 0 ? handle : io_of(io)->open(io, path, mode);
    }
    return handle;
}

enum status file_open(struct file_io *io, const char *path, enum file_mode mode, int *ret,
                      struct file_error *error)
{
    const int handle = open_once(io, path, mode);
    if (handle < 0) {
        return file_fail_call(error, handle, path, "cannot open");
    }
    *ret = handle;
    return STATUS_OK;
}

void file_close(struct file_io *io, int *handle)
{
    if (*handle >= 0) {
        (void)io_of(io)->close(io, *handle);
        *handle = -1;
    }
}

enum status file_close_written(struct file_io *io, int *handle, const char *path,
                               enum status status, struct file_error *error)
{
    const int result = io_of(io)->close(io, *handle);
    *handle = -1;
    return status == STATUS_OK && result < 0 ? file_fail_call(error, result, path, "cannot close")
                                             : status;
}

enum status file_read(struct file_io *io, int handle, const char *path, void *data, size_t size,
                      uint64_t offset, size_t *ret_size, struct file_error *error)
{
    size_t done = 0;
    int interruptions = 0;
    while (done < size) {
        int64_t result = failpoint(FAILPOINT_FILE_READ);
        if (result == 0) {
            result =
                io_of(io)->pread(io, handle, (uint8_t *)data + done, size - done, offset + done);
        }
        if (result == -EINTR && interruptions++ < FILE_INTERRUPTIONS_MAX) {
            continue;
        }
        if (result < 0) {
            return file_fail_call(error, result, path, "cannot read");
        }
        if (result == 0) {
            break;
        }
        done += (size_t)result;
    }
    *ret_size = done;
    return STATUS_OK;
}

/* Bytes written, or -errno. */
static int64_t write_once(struct file_io *io, int handle, const void *data, size_t size,
                          uint64_t offset)
{
    int64_t result = -EINTR;
    for (int i = 0; result == -EINTR && i < FILE_INTERRUPTIONS_MAX; i++) {
        result = failpoint(FAILPOINT_FILE_WRITE);
        result = result != 0 ? result : io_of(io)->pwrite(io, handle, data, size, offset);
    }
    return result;
}

enum status file_write(struct file_io *io, int handle, const char *path, const void *data,
                       size_t size, uint64_t offset, struct file_error *error)
{
    const int64_t result = write_once(io, handle, data, size, offset);
    if (result < 0) {
        return file_fail_call(error, result, path, "cannot write");
    }
    if ((uint64_t)result != size) {
        return file_fail(error, STATUS_IO,
                         "%s: short write at offset %" PRIu64 ": %" PRId64
                         " of %zu bytes (disk full?)",
                         path, offset, result, size);
    }
    return STATUS_OK;
}

enum status file_write_all(struct file_io *io, int handle, const char *path, const void *data,
                           size_t size, uint64_t offset, struct file_error *error)
{
    for (size_t done = 0; done < size;) {
        const int64_t result =
            write_once(io, handle, (const uint8_t *)data + done, size - done, offset + done);
        if (result <= 0) {
            return file_fail_call(error, result == 0 ? -ENOSPC : result, path, "cannot write");
        }
        done += (size_t)result;
    }
    return STATUS_OK;
}

enum status file_write_zeros(struct file_io *io, int handle, const char *path, uint64_t from,
                             uint64_t to, struct file_error *error)
{
    static const uint8_t zeros[FILE_ZEROS_BYTES];
    while (from < to) {
        size_t size = to - from < sizeof zeros ? (size_t)(to - from) : sizeof zeros;
        enum status status = file_write(io, handle, path, zeros, size, from, error);
        if (status != STATUS_OK) {
            return status;
        }
        from += size;
    }
    return STATUS_OK;
}

enum status file_sync(struct file_io *io, int handle, const char *path, struct file_error *error)
{
    int result = failpoint(FAILPOINT_FILE_SYNC);
    result = result != 0 ? result : io_of(io)->fdatasync(io, handle);
    return result < 0 ? file_fail_call(error, result, path, "cannot sync") : STATUS_OK;
}

bool file_keep_room(struct file_io *io, int handle, uint64_t from, uint64_t to)
{
    return io_of(io) != file_io_system() ||
           fallocate(handle, FALLOC_FL_KEEP_SIZE, (off_t)from, (off_t)(to - from)) == 0 ||
           (errno != ENOSPC && errno != EDQUOT);
}

int file_is_empty(const char *directory)
{
    DIR *entries = opendir(directory);
    const struct dirent *entry = NULL;
    bool empty = true;
    if (entries == NULL) {
        return -errno;
    }
    while (empty && (entry = readdir(entries)) != NULL) {
        empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
                strcmp(entry->d_name, "lost+found") == 0;
    }
    closedir(entries);
    return empty;
}

enum status file_size(struct file_io *io, int handle, const char *path, uint64_t *ret,
                      struct file_error *error)
{
    int64_t result = io_of(io)->size(io, handle);
    if (result < 0) {
        return file_fail_call(error, result, path, "cannot get the size of");
    }
    *ret = (uint64_t)result;
    return STATUS_OK;
}

enum status file_rename(struct file_io *io, const char *from, const char *to,
                        struct file_error *error)
{
    int result = failpoint(FAILPOINT_FILE_RENAME);
    result = result != 0 ? result : io_of(io)->rename(io, from, to);
    return result < 0 ? file_fail_call(error, result, from, "cannot rename") : STATUS_OK;
}

enum status file_unlink(struct file_io *io, const char *path, struct file_error *error)
{
    int result = failpoint(FAILPOINT_FILE_REMOVE);
    result = result != 0 ? result : io_of(io)->unlink(io, path);
    return result < 0 ? file_fail_call(error, result, path, "cannot remove") : STATUS_OK;
}

enum status file_make_directory(struct file_io *io, const char *path, struct file_error *error)
{
    int result = failpoint(FAILPOINT_FILE_MAKE);
    result = result != 0 ? result : io_of(io)->mkdir(io, path);
    if (result == -ENOENT) {
        return file_fail_call(error, result, path, "cannot create it before its parent exists");
    }
    return result < 0 && result != -EEXIST ? file_fail_call(error, result, path, "cannot create")
                                           : STATUS_OK;
}

enum status file_sync_directory(struct file_io *io, const char *path, struct file_error *error)
{
    int result = failpoint(FAILPOINT_FILE_SYNC_NAMES);
    result = result != 0 ? result : io_of(io)->fsync_directory(io, path);
    return result < 0 ? file_fail_call(error, result, path, "cannot sync the directory")
                      : STATUS_OK;
}

enum status file_sync_name(struct file_io *io, const char *path, struct file_error *error)
{
    struct file_path parent;
    const enum status status = file_path_parent(&parent, path, error);
    return status != STATUS_OK ? status : file_sync_directory(io, parent.text, error);
}

enum status file_persist_name(const char *path, struct file_error *error)
{
    struct file_path parent;
    const enum status status = file_path_parent(&parent, path, error);
    if (status != STATUS_OK) {
        return status;
    }
    int result = failpoint(FAILPOINT_FILE_SYNC_NAMES);
    result = result != 0 ? result : file_io_system()->fsync_directory(NULL, parent.text);
    if (result == -EACCES || result == -EINVAL) {
        sync();
        return STATUS_OK;
    }
    return result < 0 ? file_fail_call(error, result, parent.text, "cannot sync the directory")
                      : STATUS_OK;
}

enum status file_persist(int handle, const char *path, struct file_error *error)
{
    struct stat about;
    struct file_path real;
    if (fstat(handle, &about) == 0 && !S_ISREG(about.st_mode)) {
        return STATUS_OK;
    }
    const enum status status = file_sync(NULL, handle, path, error);
    const char *name = realpath(path, real.text) != NULL ? real.text : path;
    return status != STATUS_OK ? status : file_persist_name(name, error);
}

enum status file_create_directory(const char *path, unsigned mode, struct file_error *error)
{
    if (mkdir(path, mode) == 0) {
        return file_persist_name(path, error);
    }
    if (errno == ENOENT) {
        return file_fail_call(error, -errno, path,
                              "cannot create the directory before its parent exists");
    }
    return errno == EEXIST ? STATUS_OK
                           : file_fail_call(error, -errno, path, "cannot create the directory");
}

enum status file_replace(struct file_io *io, const char *path, kv_slice bytes,
                         struct file_error *error)
{
    struct file_path made;
    int handle = -1;
    const int size = snprintf(made.text, sizeof made.text, "%s.new", path);
    if (size < 0 || (size_t)size >= sizeof made.text) {
        return file_fail(error, STATUS_INVALID, "%s: the path is too long", path);
    }
    enum status status = file_open(io, made.text, FILE_CREATE, &handle, error);
    if (status != STATUS_OK) {
        return status;
    }
    status = file_write_all(io, handle, made.text, bytes.data, bytes.size, 0, error);
    if (status == STATUS_OK) {
        status = file_sync(io, handle, made.text, error);
    }
    status = file_close_written(io, &handle, made.text, status, error);
    if (status == STATUS_OK) {
        status = file_rename(io, made.text, path, error);
    }
    if (status != STATUS_OK) {
        (void)io_of(io)->unlink(io, made.text); /* the earlier error is the one to report */
        return status;
    }
    return file_sync_name(io, path, error);
}

enum status file_publish(const char *path, kv_slice bytes, struct file_error *error)
{
    struct file_path parent;
    struct stat about;
    const enum status status = file_replace(NULL, path, bytes, error);
    if (status == STATUS_OK && file_path_parent(&parent, path, NULL) == STATUS_OK &&
        stat(parent.text, &about) == 0) {
        /* Not every file system has modes. */
        (void)chmod(path, S_IRUSR | S_IWUSR | (about.st_mode & (S_IRGRP | S_IROTH)));
    }
    return status;
}

#define FILE_LOAD_FIRST_BYTES ((size_t)2 * 1024 * 1024)

enum status file_load(struct file_io *io, const char *path, size_t most, struct kv_buffer *ret,
                      struct file_error *error)
{
    size_t size = 0;
    int handle = open_once(io, path, FILE_READ);
    if (handle < 0) {
        const enum status status = file_fail_call(error, handle, path, "cannot open");
        return handle == -ENOENT ? STATUS_NOT_FOUND : status;
    }
    enum status status = STATUS_OK;
    /* Memory follows the file's size, which may be far below the limit. */
    for (size_t room = 0; status == STATUS_OK && size == room && size <= most;) {
        size_t got = 0;
        room = room == 0 ? FILE_LOAD_FIRST_BYTES : 2 * room;
        room = room > most ? most + 1 : room;
        kv_buffer_reserve(ret, room);
        status = file_read(io, handle, path, ret->data + ret->size + size, room - size, size, &got,
                           error);
        size += got;
    }
    file_close(io, &handle);
    if (status == STATUS_OK && size > most) {
        return file_fail(error, STATUS_TOO_LARGE, "%s: larger than %zu bytes", path, most);
    }
    ret->size += status == STATUS_OK ? size : 0;
    return status;
}
