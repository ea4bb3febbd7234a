/* SPDX-License-Identifier: Apache-2.0 */
/* prefix_slips: see the header. */
#include "client/kvctl/data/prefix_slips.h"

#include "client/kvctl/cli/target.h"
#include "client/request/request_prefix.h"

enum kvctl_exit kvctl_check_databases(const struct kvctl_options *options, kv_client *client,
                                      kv_slice prefix, const char *advice, uint32_t *databases)
{
    const char *name = options->arguments[0];
    if (kvctl_given(options, KVCTL_OPTION_SKIP_DATABASES)) {
        *databases = 0;
        return KVCTL_EXIT_OK;
    }
    const kv_status status = request_find_databases(client, prefix, databases);
    if (status != KV_OK) {
        const enum kvctl_exit code = kvctl_fail_status(options, client, status, name);
        kvctl_note(options,
                   "%s: " REQUEST_UNSEARCHED_TEXT "; add --skip-databases to leave them out", name);
        return code;
    }
    if (*databases != 0 && !kvctl_given(options, KVCTL_OPTION_WITH_DATABASES)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "%s: %s; %s", name,
                          request_databases_text(*databases).text, advice);
    }
    return KVCTL_EXIT_OK;
}
