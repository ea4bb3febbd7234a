/* SPDX-License-Identifier: Apache-2.0 */
/* fence: the lock of the job that this command is a part of. */
#ifndef KVCTL_FENCE_H
#define KVCTL_FENCE_H

#include "client/kvctl/cli/command.h"

/* Read --token, or else the job's token. A failure has been reported. */
enum kvctl_exit kvctl_read_token(const struct kvctl_options *options, kv_token *ret);

#endif
