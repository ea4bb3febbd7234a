/* SPDX-License-Identifier: Apache-2.0 */
/* file_writer: a file that is written front to back: images of states, backups, whatever is made of
 * many small pieces.
 *
 * The first failure sticks: what is put behind it goes nowhere, and file_writer_commit tells it. So
 * code that writes a format has no error paths.
 *
 * A pipe, a terminal or a device takes what is written as it comes, and keeps its name; so does the
 * file behind a link. "-" is stdout.
 *
 * Threads. One at a time. */
#ifndef KV_FILE_FILE_WRITER_H
#define KV_FILE_FILE_WRITER_H

#include "multicast/file/file.h"

struct file_writer;

enum file_writer_kind {
    /* Written as PATH.partial, and has its name when it is whole and durable (FI2). */
    FILE_WRITER_REPLACE,
    FILE_WRITER_SECRET, /* like REPLACE, but only the owner can ever read the file */
    FILE_WRITER_SCRATCH /* written under its name: nobody looks at it before the commit */
};

/* NO_SPACE, IO, INVALID; *ret is NULL then. */
KV_MUST_CHECK enum status file_writer_new(const char *path, enum file_writer_kind kind,
                                          struct file_writer **ret, struct file_error *error);

/* Append; the bytes are copied. */
void file_writer_put(struct file_writer *writer, const void *data, size_t size);

/* The first failure so far, or OK. */
enum status file_writer_status(const struct file_writer *writer);

/* Make it durable, give it its name, and end the writer. Unless OK, nothing of the file is left,
 * and the text of the first failure is in *error. */
KV_MUST_CHECK enum status file_writer_commit(struct file_writer **writer, struct file_error *error);

/* Remove what was written; error as above, if something had failed. NULL inside is fine. */
void file_writer_abort(struct file_writer **writer, struct file_error *error);

#endif
