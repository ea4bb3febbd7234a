/* SPDX-License-Identifier: Apache-2.0 */
/* file: what the program does with files, in one place: open, read, write, sync, replace
 * atomically; and what it means when that fails.
 *
 * Each function is one call of file_io (the operating system, or a test's double) with a status and
 * a text for a person. Each passes a failpoint, "file.open" and so on, so that a test can fail any
 * call of any program. file_writer.h is for what is written front to back.
 *
 * Rules. FI1 a call that was interrupted before it did anything is repeated; nothing else is. After
 *            a failed sync nobody knows what the disk has [Rebello et al., Can Applications Recover
 *            from fsync Failures?, ATC 2020].
 *        FI2 a file that is replaced has its old content or the new one, whole, whatever the power
 *            does.
 *        FI3 what a command has created is durable when it reports success: the bytes, and the name
 *            of each file and directory.
 * Ownership. Paths and data are borrowed. `error` may be NULL everywhere; it is written when a call
 *            fails.
 * Threads.   Any; a handle: one at a time. */
#ifndef KV_FILE_FILE_H
#define KV_FILE_FILE_H

#include "multicast/base/bytes.h"
#include "multicast/base/failpoint.h"
#include "multicast/base/status.h"
#include "multicast/file/file_io.h"

#define FILE_ERROR_BYTES 512

/* Bytes of a path, with its final NUL. */
#define FILE_PATH_BYTES 4096

/* An error message for a person: the file, what was tried, and what to do. */
struct file_error {
    char text[FILE_ERROR_BYTES];
};

struct file_path {
    char text[FILE_PATH_BYTES];
};

/* Map the errno of a file operation to a status: NO_SPACE when somebody can make room (the disk, a
 * quota or a limit of the process is full), IO for all others: a failed disk, one that was made
 * read-only, missing rights. 0: OK. */
enum status file_status(int code);

/* Write the text and return the status. */
enum status file_fail(struct file_error *error, enum status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* The text of an errno. If access to the path was denied, or its file system is read-only, it goes
 * on to say what to do. */
struct file_error file_explain(const char *path, int code);

/* Call file_fail for a call that returned -errno: "PATH: what: file_explain". */
enum status file_fail_call(struct file_error *error, int64_t result, const char *path,
                           const char *what);

/* Pass a failpoint: OK, or as file_fail_call. */
enum status file_failpoint(enum failpoint point, const char *path, struct file_error *error);

/* directory/name; INVALID when that is too long. */
enum status file_path_join(struct file_path *ret, const char *directory, const char *name,
                           struct file_error *error);

/* The directory that holds an entry: "." for a mere name. INVALID: too long. */
enum status file_path_parent(struct file_path *ret, const char *path, struct file_error *error);

/* ---- Files by their handles; io: NULL for the operating system ---- */

enum status file_open(struct file_io *io, const char *path, enum file_mode mode, int *ret,
                      struct file_error *error);

/* Close and forget the handle; -1 is fine. */
void file_close(struct file_io *io, int *handle);

/* Close a file that was written, before its rename. A mount of a remote store may report a failed
 * write only now, even after a sync. Returns `status` if that is a failure already. */
enum status file_close_written(struct file_io *io, int *handle, const char *path,
                               enum status status, struct file_error *error);

/* Read up to size bytes; *ret_size is smaller only at the end of the file. */
enum status file_read(struct file_io *io, int handle, const char *path, void *data, size_t size,
                      uint64_t offset, size_t *ret_size, struct file_error *error);

/* Write all bytes with one call or fail; a short write is a failure. */
enum status file_write(struct file_io *io, int handle, const char *path, const void *data,
                       size_t size, uint64_t offset, struct file_error *error);

/* Write all bytes, in as many calls as it takes. The call after a short write reveals its cause. */
enum status file_write_all(struct file_io *io, int handle, const char *path, const void *data,
                           size_t size, uint64_t offset, struct file_error *error);

enum status file_write_zeros(struct file_io *io, int handle, const char *path, uint64_t from,
                             uint64_t to, struct file_error *error);

/* Have the file system keep room for these bytes of the file, whose size stays as it is. False:
 * there is none. True also where room cannot be kept, as for the files of a test's io. */
bool file_keep_room(struct file_io *io, int handle, uint64_t from, uint64_t to);

enum status file_sync(struct file_io *io, int handle, const char *path, struct file_error *error);

enum status file_size(struct file_io *io, int handle, const char *path, uint64_t *ret,
                      struct file_error *error);

/* ---- Names ---- */

/* Durable after file_sync_directory of the directories that hold them. */
enum status file_rename(struct file_io *io, const char *from, const char *to,
                        struct file_error *error);
enum status file_unlink(struct file_io *io, const char *path, struct file_error *error);

/* One that is there is fine. */
enum status file_make_directory(struct file_io *io, const char *path, struct file_error *error);

/* Remove a directory with everything in it, or a file, as far as that can be done: of the operating
 * system, and not durably. */
void file_remove_tree(const char *path);

/* Return 1 if a directory has no entry except lost+found, 0 if it has, or -errno. */
int file_is_empty(const char *directory);

/* Find the bytes that this process can still write below a directory, within btrfs quotas. Returns
 * 0 or -errno. Takes microseconds, or up to some milliseconds with such quotas. */
int file_free_bytes(const char *path, uint64_t *ret);

/* Files that are made in this directory from now on are written over in place, also by a file
 * system that would copy what changes (btrfs): then what they have can be written on a full disk.
 * Only advice; checksums are the writer's business. */
void file_write_in_place(const char *directory);

/* Make the names in a directory durable; or the name of an entry. */
enum status file_sync_directory(struct file_io *io, const char *path, struct file_error *error);
enum status file_sync_name(struct file_io *io, const char *path, struct file_error *error);

/* ---- What a command leaves for its user (FI3); of the operating system ---- */

/* As file_sync_name. A user may choose a directory that cannot be listed or synced; then all file
 * systems are synced instead. */
enum status file_persist_name(const char *path, struct file_error *error);

/* The written bytes and the name of an open file. Nothing is done for a pipe or a device. */
enum status file_persist(int handle, const char *path, struct file_error *error);

/* A directory with this mode and a durable name. One that is there is fine. */
enum status file_create_directory(const char *path, unsigned mode, struct file_error *error);

/* ---- Small files as a whole ---- */

/* The file has these bytes from now on, durably, or what it had before (FI2); PATH.new is used for
 * it. */
enum status file_replace(struct file_io *io, const char *path, kv_slice bytes,
                         struct file_error *error);

/* Replace a file that holds no secrets. Anyone who may list its directory may read it. */
enum status file_publish(const char *path, kv_slice bytes, struct file_error *error);

/* Append what a file of up to `most` bytes has to *ret. NOT_FOUND: there is none; TOO_LARGE. */
enum status file_load(struct file_io *io, const char *path, size_t most, struct kv_buffer *ret,
                      struct file_error *error);

#endif
