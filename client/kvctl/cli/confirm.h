/* SPDX-License-Identifier: Apache-2.0 */
/* confirm: the one question before a step that cannot be undone. Each command reports a "no"
 * itself, with its own exit code. */
#ifndef KVCTL_CONFIRM_H
#define KVCTL_CONFIRM_H

#include "client/kvctl/cli/options.h"

/* Return true if a person has typed this command, without --quiet or -o json. Ask a new question
 * only then, because a script has the terminal too, and must not be held up. */
bool kvctl_is_typed(const struct kvctl_options *options);

/* Ask on stderr, and read one line from the descriptor `input`. Return true if it is y or yes.
 * --yes agrees without the question. */
bool kvctl_agrees(const struct kvctl_options *options, int input, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
