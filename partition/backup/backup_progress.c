/* SPDX-License-Identifier: Apache-2.0 */
/* backup_progress: see the header. */
#include "partition/backup/backup_progress.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

struct backup_text backup_progress_text(uint64_t done_bytes, uint64_t total_bytes,
                                        uint64_t elapsed_us)
{
    struct backup_text line;
    const double bytes_per_us = (double)(done_bytes + 1) / (double)(elapsed_us + 1);
    const uint64_t left_bytes = total_bytes > done_bytes ? total_bytes - done_bytes : 0;
    const uint64_t left_s = (uint64_t)((double)left_bytes / bytes_per_us / 1e6);
    (void)snprintf(line.text, sizeof line.text,
                   "%.1f of %.1f MB, %.1f MB/s, %" PRIu64 ":%02" PRIu64 " left",
                   (double)done_bytes / 1e6, (double)total_bytes / 1e6, bytes_per_us, left_s / 60,
                   left_s % 60);
    return line;
}

struct backup_text backup_time_text(uint64_t unix_us)
{
    struct backup_text line = {""};
    const time_t seconds = (time_t)(unix_us / 1000000);
    struct tm parts = {0};
    (void)gmtime_r(&seconds, &parts);
    (void)strftime(line.text, sizeof line.text, "%Y-%m-%dT%H:%M:%SZ", &parts);
    return line;
}
