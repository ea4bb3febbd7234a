/* SPDX-License-Identifier: Apache-2.0 */
/* backup_progress: how kvctl and kvd show the progress and the time of a backup. Any thread. */
#ifndef KV_BACKUP_BACKUP_PROGRESS_H
#define KV_BACKUP_BACKUP_PROGRESS_H

#include <stdint.h>

/* Is told how many bytes of a long reading are done. */
struct backup_progress {
    void (*tell)(void *context, uint64_t done, uint64_t total);
    void *context;
};

/* The interval between updates of a terminal's progress line, and the sequence that erases it. */
#define BACKUP_PROGRESS_US    100000
#define BACKUP_PROGRESS_ERASE "\r\033[K"

/* With this variable set, `kvd restore` writes lines for kvctl to stderr: the prefix, and the
 * thousandths of its work that are done. */
#define BACKUP_PROGRESS_VARIABLE "KVD_RESTORE_PROGRESS"
#define BACKUP_PROGRESS_PREFIX   "kvd: progress: "

struct backup_text {
    char text[128];
};

/* As in "12.0 of 66.0 MB, 3.0 MB/s, 0:18 left". */
struct backup_text backup_progress_text(uint64_t done_bytes, uint64_t total_bytes,
                                        uint64_t elapsed_us);

/* As in "2026-12-25T22:52:55Z". */
struct backup_text backup_time_text(uint64_t unix_us);

#endif
