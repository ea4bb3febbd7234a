/* SPDX-License-Identifier: Apache-2.0 */
/* moment: see the header. */
#include "client/kvctl/cli/moment.h"

void kvctl_moment_init(struct kvctl_moment *moment, const struct kvctl_options *options,
                       kv_client *client, uint32_t rows_wanted)
{
    *moment = (struct kvctl_moment){
        .base = {.client = client,
                 .rows_wanted = rows_wanted,
                 .skips_count = true,
                 .is_loose = kvctl_given(options, KVCTL_OPTION_STALE) ||
                             kvctl_given(options, KVCTL_OPTION_NO_SNAPSHOT),
                 .advice = "try again, or add --no-snapshot, for pages of different moments"},
        .options = options};
}

kv_status kvctl_read_in_moment(void *source, const kv_op *op, kv_result **ret)
{
    struct kvctl_moment *moment = source;
    kv_op own = *op;
    own.stale_ok = kvctl_given(moment->options, KVCTL_OPTION_STALE);
    const bool had_snapshot = moment->base.snapshot != NULL;
    const kv_status status = kv_read_moment(&moment->base, &own, ret);
    if (!had_snapshot) {
        kvctl_snapshot_keep(moment->options, moment->base.snapshot, &moment->renewer);
    }
    return status;
}

void kvctl_moment_close(struct kvctl_moment *moment)
{
    kvctl_snapshot_let_go(&moment->renewer);
    kv_moment_close(&moment->base);
}
