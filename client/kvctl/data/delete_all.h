/* SPDX-License-Identifier: Apache-2.0 */
/* delete_all: the warning and the question before a range delete without bounds, which two unset
 * shell variables also give. Scripts may mean it, so they are only warned. */
#ifndef KVCTL_DELETE_ALL_H
#define KVCTL_DELETE_ALL_H

#include "client/kvctl/cli/options.h"

/* Warn on stderr, in the name of `command`. */
void kvctl_delete_all_warn(const struct kvctl_options *options, const char *command);

/* Warn, and ask if a person has typed the command or is typing its input (`input_is_typed`), unless
 * --yes is given. Returns whether to go on. */
bool kvctl_delete_all_confirm(const struct kvctl_options *options, const char *command,
                              bool input_is_typed);

#endif
