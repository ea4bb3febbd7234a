/* SPDX-License-Identifier: Apache-2.0 */
/* delete_all: see the header. */
#include "client/kvctl/data/delete_all.h"

#include "client/kvctl/cli/confirm.h"
#include "client/kvctl/cli/report.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#define QUESTION "Delete all keys?"

void kvctl_delete_all_warn(const struct kvctl_options *options, const char *command)
{
    kvctl_warn(options, "%s: delete-range with two empty bounds deletes all keys of the cluster",
               command);
}

/* A script has the terminal too, and must not be held up. Only an interactive shell gives a command
 * a process group of its own, and puts that in the foreground. */
static bool is_typed_command(void)
{
    return tcgetpgrp(STDERR_FILENO) == getpgrp() && getpgrp() != getpgid(getppid());
}

bool kvctl_delete_all_confirm(const struct kvctl_options *options, const char *command,
                              bool input_is_typed)
{
    kvctl_delete_all_warn(options, command);
    if (input_is_typed) {
        return kvctl_agrees(options, STDIN_FILENO, QUESTION);
    }
    const int terminal = is_typed_command() ? open("/dev/tty", O_RDONLY | O_CLOEXEC) : -1;
    if (terminal < 0) {
        return true;
    }
    const bool confirmed = kvctl_agrees(options, terminal, QUESTION);
    (void)close(terminal);
    return confirmed;
}
