/* SPDX-License-Identifier: Apache-2.0 */
/* kv_weigh: reads the bytes of all buckets, for the programs of this tree; no part of libkv's
 * interface. [docs/internals/protocol/balance.md, BA1] */
#ifndef CLIENT_LIB_ADMIN_KV_WEIGH_H
#define CLIENT_LIB_ADMIN_KV_WEIGH_H

#include "client/lib/kv.h"
#include "partition/command/weigh.h"

/* Weigh partitions 1 to `partitions`, all at once, and block until `until_us` at most. The sums are
 * of no single moment, and a bucket that moves meanwhile may count twice or not at all.
 *
 * A failure sets kv_client_error, and leaves *ret undefined. KV_REFUSED: the user is no admin.
 * KV_UNAVAILABLE: a partition does not answer, or time is up. */
kv_status kv_weigh(kv_client *client, uint32_t partitions, uint64_t until_us,
                   struct wire_weights *ret);

/* Sum up the receipts of calls in the same way. `bytes` are those of their keys and values. */
struct kv_receipt_sum {
    uint64_t count, bytes;
};
kv_status kv_weigh_receipts(kv_client *client, uint32_t partitions, uint64_t until_us,
                            struct kv_receipt_sum *ret);

#endif
