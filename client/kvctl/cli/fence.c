/* SPDX-License-Identifier: Apache-2.0 */
/* fence: finds the job's lock in the environment. */
#include "client/kvctl/cli/fence.h"

#include <stdlib.h>

#include "client/kvctl/cli/report.h"

enum kvctl_exit kvctl_read_token(const struct kvctl_options *options, kv_token *ret)
{
    const char *inherited = getenv("KV_LOCK_TOKEN");
    *ret = options->token;
    return ret->clock != 0 || inherited == NULL || format_token_parse(inherited, ret)
               ? KVCTL_EXIT_OK
               : kvctl_fail(options, KVCTL_EXIT_USAGE, "$KV_LOCK_TOKEN is not a lock token: '%s'",
                            inherited);
}
