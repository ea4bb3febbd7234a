/* SPDX-License-Identifier: Apache-2.0 */
/* moment: the reads of a command's listing, which show one moment unless it has --stale or
 * --no-snapshot. Any snapshot is renewed, also while the output blocks. */
#ifndef CLIENT_KVCTL_CLI_MOMENT_H
#define CLIENT_KVCTL_CLI_MOMENT_H

#include "client/kvctl/cli/renewer.h"
#include "client/lib/snapshots/kv_moment.h"

struct kvctl_moment {
    struct kv_moment base;
    const struct kvctl_options *options;
    struct kvctl_renewer renewer;
};

void kvctl_moment_init(struct kvctl_moment *moment, const struct kvctl_options *options,
                       kv_client *client, uint32_t rows_wanted);

/* As kv_read_moment. Its source is a kvctl_moment. */
kv_reader kvctl_read_in_moment;

/* A zeroed moment can be closed too. */
void kvctl_moment_close(struct kvctl_moment *moment);

#endif
