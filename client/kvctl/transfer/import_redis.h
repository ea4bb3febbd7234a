/* SPDX-License-Identifier: Apache-2.0 */
/* import_redis: 'kvctl import redis://...' copies a running Redis through a gateway. */
#ifndef CLIENT_KVCTL_TRANSFER_IMPORT_REDIS_H
#define CLIENT_KVCTL_TRANSFER_IMPORT_REDIS_H

#include "client/kvctl/cli/options.h"

/* Return true if the argument of 'kvctl import' names a Redis server, and not a file. */
bool kvctl_is_redis_url(const char *source);

/* A failure has been reported. */
enum kvctl_exit kvctl_import_redis(const struct kvctl_options *options, const char *source);

#endif
