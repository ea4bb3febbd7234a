/* SPDX-License-Identifier: Apache-2.0 */
/* admin_commands: the commands that show or change the layout, settings and users of a cluster. */
#ifndef CLIENT_KVCTL_ADMIN_ADMIN_COMMANDS_H
#define CLIENT_KVCTL_ADMIN_ADMIN_COMMANDS_H

#include "client/kvctl/cli/command.h"

/* `detail` of kvctl_run_user. */
enum kvctl_user_act { KVCTL_USER_ADD, KVCTL_USER_REMOVE, KVCTL_USER_ROTATE, KVCTL_USER_PASSWORD };

extern const struct kvctl_command_group kvctl_admin_commands;

kvctl_run kvctl_run_status;
kvctl_run kvctl_run_where;
kvctl_run kvctl_run_move;
kvctl_run kvctl_run_partition_list;
kvctl_run kvctl_run_partition_history;
kvctl_run kvctl_run_elastic;
kvctl_run kvctl_run_freeze;
kvctl_run kvctl_run_procedures_new;
kvctl_run kvctl_run_leader_transfer;
kvctl_run kvctl_run_checkpoint;
kvctl_run kvctl_run_workers;
kvctl_run kvctl_run_user;
kvctl_run kvctl_run_user_list;
kvctl_run kvctl_run_audit;

/* Return the command 'watch keep-previous' if these words ask for it, and else `found`. It is in no
 * table, because its two words alone are a watch of that prefix. */
const struct kvctl_command *kvctl_maybe_keep_previous(const struct kvctl_command *found,
                                                      const struct kvctl_options *options);

#endif
