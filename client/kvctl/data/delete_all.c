/* SPDX-License-Identifier: Apache-2.0 */
/* delete_all: see the header. */
#include "client/kvctl/data/delete_all.h"

#include "client/kvctl/cli/report.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* A terminal gives one line for each read, and no more than this many bytes. */
#define ANSWER_BYTES_MAX 4096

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

static bool answers_yes(int terminal)
{
    char answer[ANSWER_BYTES_MAX] = "";
    (void)fputs("Delete all keys? [y/N] ", stderr);
    return read(terminal, answer, sizeof answer) > 0 && (answer[0] == 'y' || answer[0] == 'Y');
}

bool kvctl_delete_all_confirm(const struct kvctl_options *options, const char *command,
                              bool input_is_typed)
{
    kvctl_delete_all_warn(options, command);
    if (kvctl_given(options, KVCTL_OPTION_YES)) {
        return true;
    }
    if (input_is_typed) {
        return answers_yes(STDIN_FILENO);
    }
    const int terminal = is_typed_command() ? open("/dev/tty", O_RDONLY | O_CLOEXEC) : -1;
    if (terminal < 0) {
        return true;
    }
    const bool confirmed = answers_yes(terminal);
    (void)close(terminal);
    return confirmed;
}
