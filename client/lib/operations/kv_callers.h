/* SPDX-License-Identifier: Apache-2.0 */
/* kv_callers: one client keeps a separate order for each of several callers [kv_sequence.h, KO9].
 * For the programs of this tree; no part of libkv's interface. */
#ifndef CLIENT_LIB_OPERATIONS_KV_CALLERS_H
#define CLIENT_LIB_OPERATIONS_KV_CALLERS_H

#include "client/lib/kv.h"

/* A caller's queue on a key outlasts the timeout by this much at most, and only while it moves. */
#define KV_CALLER_QUEUE_US 60000000

/* The operations that follow keep their order only among those with this number. With 0 they keep
 * none. */
void kv_client_order_for(kv_client *client, uint64_t caller);

/* Return the number of operations that wait for earlier ones of their keys. */
uint32_t kv_client_kept_back(const kv_client *client);

#endif
