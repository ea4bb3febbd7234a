/* SPDX-License-Identifier: Apache-2.0 */
/* salvage: kvd knows logs and checkpoints, so it takes this process over. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "client/kvctl/backup/backup_commands.h"
#include "client/kvctl/local/cluster.h"
#include "client/kvctl/service/service_backup.h"

/* The program, the arguments, two options with their values, and NULL. */
#define WORDS_MAX (KVCTL_ARGUMENTS_MAX + 6)

enum kvctl_exit kvctl_run_salvage(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    static struct kvctl_local local;
    static union {
        const char *given[WORDS_MAX];
        char *passed[WORDS_MAX]; /* execv changes none of them */
    } words;
    char error[1024];
    if (!kvctl_find_kvd(&local, options->kvd, error, sizeof error)) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "salvage: %s", error);
    }
    if (service_is_salvage(options)) {
        return service_salvage(options, local.kvd);
    }
    if (kvctl_given(options, KVCTL_OPTION_CLUSTER)) {
        return kvctl_fail(
            options, KVCTL_EXIT_USAGE,
            "salvage: --cluster names no BFT service; give its NAME.kvs, or omit the option");
    }
    words.given[0] = local.kvd;
    words.given[1] = command->name;
    for (uint32_t i = 1; i < options->argument_count; i++) {
        words.given[i + 1] = options->arguments[i];
    }
    uint32_t count = options->argument_count + 1;
    if (options->fill_from != NULL) {
        words.given[count++] = "--fill-from";
        words.given[count++] = options->fill_from;
    }
    if (options->backup_key != NULL) {
        words.given[count++] = "--backup-key";
        words.given[count++] = options->backup_key;
    }
    words.given[count] = NULL;
    execv(local.kvd, words.passed);
    return kvctl_fail(options, KVCTL_EXIT_FAILURE, "salvage: %s: %s", local.kvd, strerror(errno));
}
