/* SPDX-License-Identifier: Apache-2.0 */
/* service_commands: `kvctl service`, and the function behind `get --receipt`. */
#ifndef CLIENT_KVCTL_SERVICE_SERVICE_COMMANDS_H
#define CLIENT_KVCTL_SERVICE_SERVICE_COMMANDS_H

#include "client/kvctl/cli/command.h"

/* The `detail` of a command. */
enum kvctl_service_act {
    KVCTL_SERVICE_PLAN,
    KVCTL_SERVICE_DEPLOY,
    KVCTL_SERVICE_STATUS,
    KVCTL_SERVICE_REPLACE,
    KVCTL_SERVICE_RENEW,
    KVCTL_SERVICE_TEND,
    KVCTL_SERVICE_STOP,
    KVCTL_SERVICE_DESTROY,
    KVCTL_SERVICE_KEYGEN,
    KVCTL_SERVICE_VERIFY,
    KVCTL_SERVICE_BACKUP,
    KVCTL_SERVICE_SKIP,
    KVCTL_SERVICE_RECEIPT
};

extern const struct kvctl_command_group kvctl_service_commands;

kvctl_run kvctl_run_service;

#endif
