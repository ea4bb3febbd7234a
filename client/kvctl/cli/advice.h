/* SPDX-License-Identifier: Apache-2.0 */
/* advice: prints the parts of a suggested command on stderr, quoted for a shell. */
#ifndef KVCTL_ADVICE_H
#define KVCTL_ADVICE_H

#include <limits.h>

#include "client/kvctl/cli/options.h"

/* Print `front`, a space and the word. */
void kvctl_advise_word(const char *front, enum kvctl_encoding encoding, kv_bytes bytes);
void kvctl_advise_option(enum kvctl_option option, const char *argument);

/* Repeat the options that were given, except the replaced ones. */
void kvctl_advise_given(const struct kvctl_options *options, const bool replaced[KVCTL_OPTIONS]);

/* The option that keeps an advised `kvctl cluster` command from acting on the default cluster. */
struct kvctl_dir_advice {
    char text[PATH_MAX];
};

/* Return " --dir PATH", or an empty text if `path` is NULL. */
struct kvctl_dir_advice kvctl_advise_dir(const char *path);

/* Return that option for the cluster that a client command has used. It has the placeholder DIR
 * unless that cluster is the default one, or is known to be local. */
struct kvctl_dir_advice kvctl_advise_target(const struct kvctl_options *options);

#endif
