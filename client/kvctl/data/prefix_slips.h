/* SPDX-License-Identifier: Apache-2.0 */
/* prefix_slips: the keys of a prefix in Redis databases 1 to 15, which its user may overlook. */
#ifndef CLIENT_KVCTL_DATA_PREFIX_SLIPS_H
#define CLIENT_KVCTL_DATA_PREFIX_SLIPS_H

#include "client/kvctl/cli/options.h"

/* Add a bit to *databases for each one that has a key with the prefix. With --skip-databases it
 * clears them instead. Any bit is a failure, unless --with-databases is given. This blocks, and a
 * failure has been reported. */
enum kvctl_exit kvctl_check_databases(const struct kvctl_options *options, kv_client *client,
                                      kv_slice prefix, const char *advice, uint32_t *databases);

#endif
