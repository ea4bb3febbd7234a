/* SPDX-License-Identifier: Apache-2.0 */
/* history_commands: the commands that keep, show and undo the changes of a prefix. */
#ifndef CLIENT_KVCTL_HISTORY_HISTORY_COMMANDS_H
#define CLIENT_KVCTL_HISTORY_HISTORY_COMMANDS_H

#include "client/kvctl/cli/command.h"
#include "partition/command/range.h"

extern const struct kvctl_command_group kvctl_history_commands;

kvctl_run kvctl_run_history;
kvctl_run kvctl_run_undo;

/* The changes that `history` and `undo` are asked for. A time that is not given is zero. */
struct kvctl_selection {
    struct kv_buffer name; /* a key, or with --prefix a prefix */
    struct format_moment since, until;
};

/* The caller closes the name in any case. A failure has been reported. */
enum kvctl_exit kvctl_read_selection(const struct kvctl_command *command,
                                     const struct kvctl_options *options,
                                     struct kvctl_selection *ret);

#endif
