/* SPDX-License-Identifier: Apache-2.0 */
/* file_mapped: turns a crash while reading a damaged, mapped file into a status.
 *
 * LMDB trusts the offsets and flags in its pages, so one wrong bit can make it read outside the
 * file. If that ended the process, every restart would end in the same way, and the replica would
 * never be rebuilt. */
#ifndef KV_FILE_FILE_MAPPED_H
#define KV_FILE_FILE_MAPPED_H

#include <signal.h>

#include "multicast/base/status.h"

/* Install the handlers of SIGBUS, SIGSEGV and SIGFPE, once for a process. A signal that does not
 * come from file_mapped_read goes to the former handler. */
void file_mapped_watch(void);

/* Return what `read` returns. It may be abandoned at any point, so it must not take a lock. No
 * address that it writes to may depend on the file. Any thread; calls do not nest.
 *
 * A signal and its address are written to stderr.
 *
 * CORRUPT: it read past the end of the file, or a page that the disk cannot read.
 * IO: a page could not be read, but a second try did not confirm that.
 * INVALID: it read unmapped memory or divided by zero, because of either damage or a bug. */
enum status file_mapped_read(enum status (*read)(void *context), void *context);

/* Return whether a read's errno means a bad sector, or a wrong file system checksum. */
bool file_is_unreadable(int error);

/* End this thread's file_mapped_read with CORRUPT. Returns if there is none. */
void file_mapped_abandon(void);

/* For a handler that replaces those of file_mapped_watch: end this thread's file_mapped_read, if
 * that caused the signal. Otherwise it returns. */
void file_mapped_on_signal(const siginfo_t *signal);

#endif
