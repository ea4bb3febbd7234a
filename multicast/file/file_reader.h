/* SPDX-License-Identifier: Apache-2.0 */
/* file_reader: a file that is read front to back, or a part of one.
 *
 * The first failure sticks: whoever reads a format asks for numbers and names, gets zeros behind a
 * failure, and looks once at the end.
 *
 * Threads. One at a time. */
#ifndef KV_FILE_FILE_READER_H
#define KV_FILE_FILE_READER_H

#include "multicast/file/file.h"

struct file_reader;

/* The `bytes` behind `offset`; UINT64_MAX: up to the end. IO, INVALID: *ret is NULL. */
KV_MUST_CHECK enum status file_reader_new(const char *path, uint64_t offset, uint64_t bytes,
                                          struct file_reader **ret, struct file_error *error);

/* The next bytes, all of them. False: there was a failure, before or now; ret has zeros. */
bool file_reader_get(struct file_reader *reader, void *ret, size_t size);

/* Return whether everything has been read. */
bool file_reader_is_at_end(struct file_reader *reader);

/* OK; CORRUPT: it ended too early; IO: it cannot be read, and the text of that is in *error. */
enum status file_reader_status(const struct file_reader *reader, struct file_error *error);

/* NULL inside is fine. */
void file_reader_destroy(struct file_reader **reader);

#endif
