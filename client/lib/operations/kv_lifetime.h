/* SPDX-License-Identifier: Apache-2.0 */
/* kv_lifetime: checks the TTLs and leases of an operation, whose command is client->command. Each
 * refusal sets the client's error. The rules are those of partition/command/lifetime.h. */
#ifndef CLIENT_LIB_OPERATIONS_KV_LIFETIME_H
#define CLIENT_LIB_OPERATIONS_KV_LIFETIME_H

#include "client/lib/kv.h"

/* Copy the lifetime of a lock, a lease or the keys into the command. False: it is invalid. */
bool kv_read_life(kv_client *client, const kv_op *op);

/* [LF1] For a TXN with a step that binds its key. Returns KV_OK or KV_INVALID. */
kv_status kv_check_leases(kv_client *client);

/* [LF2] Return KV_INVALID if a key could get a lifetime that was meant for another. */
kv_status kv_check_lifetime_is_meant(kv_client *client);

#endif
