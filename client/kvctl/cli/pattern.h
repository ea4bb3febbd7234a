/* SPDX-License-Identifier: Apache-2.0 */
/* pattern: refuses a prefix that the user has probably meant as a pattern. */
#ifndef CLIENT_KVCTL_CLI_PATTERN_H
#define CLIENT_KVCTL_CLI_PATTERN_H

#include "client/kvctl/cli/command.h"

/* A read takes a prefix with a '*' if some key begins so, and asks the cluster for that. Any other
 * command could do harm, whatever keys there are. The command has passed kvctl_command_check. A
 * failure has been reported. */
enum kvctl_exit kvctl_pattern_check(const struct kvctl_command *command,
                                    const struct kvctl_options *options);

#endif
