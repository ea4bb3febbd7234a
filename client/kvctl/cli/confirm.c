/* SPDX-License-Identifier: Apache-2.0 */
/* confirm: asks the user before a step that cannot be undone. */
#include "client/kvctl/cli/confirm.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

/* A terminal gives one line for each read, and no more than this many bytes. */
#define ANSWER_BYTES_MAX 4096

/* Only a command that was typed leads the job in the foreground. */
bool kvctl_is_typed(const struct kvctl_options *options)
{
    return tcgetpgrp(STDIN_FILENO) == getpid() && isatty(STDERR_FILENO) == 1 &&
           options->output != KVCTL_OUTPUT_JSON && !kvctl_given(options, KVCTL_OPTION_QUIET);
}

bool kvctl_agrees(const struct kvctl_options *options, int input, const char *format, ...)
{
    if (kvctl_given(options, KVCTL_OPTION_YES)) {
        return true;
    }
    va_list arguments;
    va_start(arguments, format);
    (void)vfprintf(stderr, format, arguments);
    va_end(arguments);
    (void)fputs(" [y/N] ", stderr);
    char answer[ANSWER_BYTES_MAX];
    return read(input, answer, sizeof answer) > 0 && (answer[0] == 'y' || answer[0] == 'Y');
}
