/* SPDX-License-Identifier: Apache-2.0 */
/* fence: finds the job's lock in the environment. */
#include "client/kvctl/cli/fence.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/kvctl/cli/report.h"
#include "client/lib/admin/kv_inspect.h"

#define CLUSTER_VARIABLE "KV_LOCK_CLUSTER"

static struct request_fence fence;
static bool command_writes, writes_by_line;
static kv_status last_check;

static enum kvctl_exit refuse_token(const struct kvctl_options *options, const char *text)
{
    return kvctl_fail(options, KVCTL_EXIT_USAGE,
                      "$KV_LOCK_TOKEN is not a lock token: '%s'; correct or unset it", text);
}

enum kvctl_exit kvctl_read_token(const struct kvctl_options *options, kv_token *ret)
{
    const char *inherited = getenv(KVCTL_TOKEN_VARIABLE);
    *ret = options->token;
    return ret->clock != 0 || inherited == NULL || format_token_parse(inherited, ret)
               ? KVCTL_EXIT_OK
               : refuse_token(options, inherited);
}

void kvctl_fence_export(const kv_client *client)
{
    char id[sizeof "18446744073709551615"];
    (void)snprintf(id, sizeof id, "%" PRIu64, kv_client_cluster_id(client));
    (void)setenv(CLUSTER_VARIABLE, id, /* overwrite */ 1);
}

enum kvctl_exit kvctl_fence_begin(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    const char *text = getenv(KVCTL_TOKEN_VARIABLE);
    const bool sends_token = kvctl_given(options, KVCTL_OPTION_TOKEN) ||
                             (kvctl_command_knows(command, KVCTL_OPTION_TOKEN) &&
                              !kvctl_given(options, KVCTL_OPTION_NO_WAIT));
    const bool is_read_only = kvctl_given(options, KVCTL_OPTION_READ_ONLY);
    command_writes = command->keys == KVCTL_KEYS_WRITTEN && !is_read_only &&
                     !kvctl_given(options, KVCTL_OPTION_DRY_RUN);
    writes_by_line = command->writes_by_line;
    last_check = KV_OK;
    const bool reads = is_read_only || (command->keys == KVCTL_KEYS_READ &&
                                        !kvctl_given(options, KVCTL_OPTION_STALE));
    if (text != NULL && !sends_token && (command_writes || reads) &&
        !format_token_parse(text, &fence.token)) {
        kvctl_fence_end();
        return refuse_token(options, text);
    }
    return KVCTL_EXIT_OK;
}

void kvctl_fence_end(void)
{
    request_fence_close(&fence);
    fence = (struct request_fence){0};
}

kv_status kvctl_fence_check(struct request_caller *caller)
{
    if (fence.token.clock == 0) {
        return KV_OK;
    }
    const kv_status status = request_fence_open(&fence, caller);
    const char *text = getenv(CLUSTER_VARIABLE);
    const uint64_t cluster = text == NULL ? 0 : strtoull(text, NULL, 10);
    const uint64_t own = kv_client_cluster_id(caller->client);
    const bool is_elsewhere = cluster != 0 && own != 0 && cluster != own;
    last_check = command_writes && !is_elsewhere ? status : KV_OK;
    return writes_by_line ? KV_OK : last_check;
}

kv_status kvctl_fence_status(void)
{
    return last_check;
}

const struct request_fence *kvctl_fence(void)
{
    return &fence;
}
