/* SPDX-License-Identifier: Apache-2.0 */
/* transfer: how many rows an import, export or du has done, as one line that changes on a
 * terminal. Anywhere else, and with -q, nothing is shown. */
#ifndef CLIENT_KVCTL_TRANSFER_TRANSFER_H
#define CLIENT_KVCTL_TRANSFER_TRANSFER_H

#include "client/kvctl/cli/command.h"
#include "client/kvctl/cli/options.h"

struct kvctl_transfer {
    const char *what; /* NULL: nothing is shown */
    uint64_t total_bytes, told_us;
    bool shown;
};

/* total_bytes 0: not known. */
void kvctl_transfer_begin(struct kvctl_transfer *transfer, const struct kvctl_options *options,
                          const char *what, uint64_t total_bytes);
void kvctl_transfer_tell(struct kvctl_transfer *transfer, uint64_t rows, uint64_t bytes);

/* Report progress with a bar that is based on rows instead of bytes. total_rows is 0 if unknown. */
void kvctl_transfer_tell_of(struct kvctl_transfer *transfer, uint64_t rows, uint64_t total_rows,
                            uint64_t bytes);

/* Remove the line, before other text is printed. */
void kvctl_transfer_clear(struct kvctl_transfer *transfer);

kvctl_run kvctl_run_export;
kvctl_run kvctl_run_import;

#endif
