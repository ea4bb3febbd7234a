/* SPDX-License-Identifier: Apache-2.0 */
/* file_facts: what a program asks about the files that it was given. Any thread. */
#ifndef KV_FILE_FACTS_H
#define KV_FILE_FACTS_H

#include "multicast/file/file.h"

/* Return whether both paths exist and name one file. */
bool file_is_same(const char *a, const char *b);

/* Return the program that has compressed a regular file, such as "gzip", or NULL. */
const char *file_compressor(const char *path);

/* Return whether it is compressed. `text` then says so, and what to do. */
bool file_needs_unpacking(const char *path, char *text, size_t size);

/* Return whether this user lacks the access `mode`, as of access(2), to something in a directory's
 * tree. *error then names it and the remedy. */
bool file_find_denied(const char *directory, int mode, struct file_error *error);

/* Return a path that executes this program, also without /proc. It may be a link or relative. */
const char *file_own_program(void);

/* Return whether a write of up to PIPE_BUF bytes to stderr would return at once. Wait up to
 * `wait_ms` for that. */
bool file_stderr_has_room(int wait_ms);

/* Return a number that differs for a copy, and stays while the file is open; 0 if there is none. */
uint64_t file_identity(const char *path);

/* Return whether the path no longer leads to this open file. */
bool file_is_replaced(int fd, const char *path);

#endif
