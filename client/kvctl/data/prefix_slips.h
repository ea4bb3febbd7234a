/* SPDX-License-Identifier: Apache-2.0 */
/* prefix_slips: warnings for a prefix that covers fewer keys than its user may think. */
#ifndef CLIENT_KVCTL_DATA_PREFIX_SLIPS_H
#define CLIENT_KVCTL_DATA_PREFIX_SLIPS_H

#include "client/kvctl/cli/options.h"

/* Warn if the prefix was typed like a pattern, such as 'cfg/x*'. */
void kvctl_warn_of_pattern(const struct kvctl_options *options, kv_slice prefix);

/* Warn that the command leaves out Redis databases 1 to 15, if one has a key with the prefix.
 * `known` has a bit for each database that must be named in any case. This blocks. */
void kvctl_warn_of_databases(const struct kvctl_options *options, kv_client *client,
                             kv_slice prefix, uint32_t known);

#endif
