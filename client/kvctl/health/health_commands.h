/* SPDX-License-Identifier: Apache-2.0 */
/* health_commands: the commands that ask the monitors of the nodes. */
#ifndef CLIENT_KVCTL_HEALTH_HEALTH_COMMANDS_H
#define CLIENT_KVCTL_HEALTH_HEALTH_COMMANDS_H

#include "client/kvctl/cli/command.h"

extern const struct kvctl_command_group kvctl_health_commands;

kvctl_run kvctl_run_inspect;

#endif
