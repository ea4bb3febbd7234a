/* SPDX-License-Identifier: Apache-2.0 */
/* confirm: asks the user before a step that cannot be undone. */
#include "client/kvctl/cli/confirm.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>
#include <unistd.h>

/* A terminal's line has no more than this many bytes. */
#define ANSWER_BYTES_MAX 4096

/* Only a command that was typed leads the job in the foreground. */
bool kvctl_is_typed(const struct kvctl_options *options)
{
    return tcgetpgrp(STDIN_FILENO) == getpid() && isatty(STDERR_FILENO) == 1 &&
           options->output != KVCTL_OUTPUT_JSON && !kvctl_given(options, KVCTL_OPTION_QUIET);
}

/* This reads single bytes, because the next line may be the answer for a script's next command. */
static bool reads_yes(int input)
{
    char answer[ANSWER_BYTES_MAX];
    size_t size = 0;
    while (size + 1 < sizeof answer && read(input, &answer[size], 1) == 1 && answer[size] != '\n') {
        size++;
    }
    while (size > 0 && isspace((unsigned char)answer[size - 1])) {
        size--;
    }
    answer[size] = '\0';
    return strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0;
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
    return reads_yes(input);
}
