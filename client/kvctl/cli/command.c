/* SPDX-License-Identifier: Apache-2.0 */
/* command: a command line as one row of the table of commands reads it. */
#include "client/kvctl/cli/command.h"

#include <string.h>

uint32_t kvctl_command_words(const struct kvctl_command *command)
{
    return strchr(command->name, ' ') == NULL ? 1 : 2;
}

struct kvctl_arguments kvctl_arguments_of(const struct kvctl_command *command,
                                          const struct kvctl_options *options)
{
    const uint32_t skip = kvctl_command_words(command);
    return (struct kvctl_arguments){options->arguments + skip, options->argument_count - skip};
}
