/* SPDX-License-Identifier: Apache-2.0 */
/* transfer: see the header. */
#include "client/kvctl/transfer/transfer.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#define TELL_US 200000

#define BAR     "####################"

void kvctl_transfer_begin(struct kvctl_transfer *transfer, const struct kvctl_options *options,
                          const char *what, uint64_t total_bytes)
{
    const bool shows = isatty(STDERR_FILENO) == 1 && !kvctl_given(options, KVCTL_OPTION_QUIET);
    *transfer = (struct kvctl_transfer){.what = shows ? what : NULL, .total_bytes = total_bytes};
}

void kvctl_transfer_tell(struct kvctl_transfer *transfer, uint64_t rows, uint64_t bytes)
{
    kvctl_transfer_tell_of(transfer, rows, /* total_rows */ 0, bytes);
}

void kvctl_transfer_tell_of(struct kvctl_transfer *transfer, uint64_t rows, uint64_t total_rows,
                            uint64_t bytes)
{
    if (transfer->what == NULL || kv_now_us() - transfer->told_us < TELL_US) {
        return;
    }
    transfer->told_us = kv_now_us();
    transfer->shown = true;
    fprintf(stderr, "\r\033[K%s: %" PRIu64 " rows, %.1f MiB", transfer->what, rows,
            (double)bytes / (1024 * 1024));
    if (transfer->total_bytes > 0) {
        fprintf(stderr, " (%" PRIu64 " %%)", 100 * bytes / transfer->total_bytes);
    }
    if (total_rows > 0) {
        const int width = (int)sizeof BAR - 1;
        const int percent = rows < total_rows ? (int)(100 * rows / total_rows) : 100;
        fprintf(stderr, " [%-*.*s] %d %%", width, width * percent / 100, BAR, percent);
    }
}

void kvctl_transfer_clear(struct kvctl_transfer *transfer)
{
    fputs(transfer->shown ? "\r\033[K" : "", stderr);
    transfer->shown = false;
}
