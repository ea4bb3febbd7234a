/* SPDX-License-Identifier: Apache-2.0 */
/* kv_grants: compares grants with the procedures that a cluster has. Threads: the client's. */
#ifndef CLIENT_LIB_ADMIN_KV_GRANTS_H
#define CLIENT_LIB_ADMIN_KV_GRANTS_H

#include "client/lib/kv.h"
#include "multicast/wire/users.h"

/* Return KV_INVALID if one of the `wanted` grants is not among the `old` ones, and names a
 * procedure that its loaded program lacks, or anything unknown in place of a working grant.
 * Blocks, and sets the client's error after a failure. */
kv_status kv_grants_check(kv_client *client, const struct wire_grants *wanted,
                          const struct wire_grants *old);

#endif
