/* SPDX-License-Identifier: Apache-2.0 */
/* trace_command: `kvctl trace`, which looks up and runs another command. */
#include <string.h>

#include "client/kvctl/commands.h"
#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/data/request.h"

enum kvctl_exit kvctl_run_trace(const struct kvctl_command *command,
                                const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    if (arguments.count == 1) {
        return kvctl_trace_key(options, arguments.words[0]);
    }
    const struct kvctl_command *inner = kvctl_command_find(arguments.words, arguments.count);
    if (inner == NULL || (inner->run != kvctl_run_data && inner->run != kvctl_run_delete &&
                          inner->run != kvctl_run_txn)) {
        return kvctl_fail(
            options, KVCTL_EXIT_USAGE,
            "trace: give one key, or a command that reads or writes keys; see 'kvctl help trace'");
    }
    struct kvctl_options *shifted = kv_alloc(sizeof *shifted);
    *shifted = *options;
    shifted->traced = true;
    shifted->argument_count = arguments.count;
    memcpy(shifted->arguments, arguments.words, arguments.count * sizeof *arguments.words);
    const enum kvctl_exit code = kvctl_command_run(inner, shifted);
    kv_free(shifted);
    return code;
}
