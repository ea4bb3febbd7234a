/* SPDX-License-Identifier: Apache-2.0 */
/* salvage: kvd knows logs and checkpoints, so it takes this process over. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "client/kvctl/backup/backup_commands.h"
#include "client/kvctl/local/cluster.h"

enum kvctl_exit kvctl_run_salvage(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    static struct kvctl_local local;
    static union {
        const char *given[KVCTL_ARGUMENTS_MAX + 2];
        char *passed[KVCTL_ARGUMENTS_MAX + 2]; /* execv changes none of them */
    } words;
    char error[1024];
    if (!kvctl_find_kvd(&local, options->kvd, error, sizeof error)) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "salvage: %s", error);
    }
    words.given[0] = local.kvd;
    words.given[1] = command->name;
    for (uint32_t i = 1; i < options->argument_count; i++) {
        words.given[i + 1] = options->arguments[i];
    }
    execv(local.kvd, words.passed);
    return kvctl_fail(options, KVCTL_EXIT_FAILURE, "salvage: %s: %s", local.kvd, strerror(errno));
}
