/* SPDX-License-Identifier: Apache-2.0 */
/* kv_read: reads that kv.h has no form for. For the programs of this tree; no part of libkv's
 * interface. Threads: the client's. [gate.md, R52]
 *
 * kv_submit writes every TXN to the log, and programs rely on its exact view of expiry. Here a TXN
 * that only reads is sent as a read, and its result is still that of the TXN. It is ordered after
 * all if it has several keys that the partitions cannot vouch for, if the nodes are older than
 * feature level 21, or if one of its keys has expired by the caller's clock. */
#ifndef CLIENT_LIB_KV_READ_H
#define CLIENT_LIB_KV_READ_H

#include "client/lib/kv.h"

/* Whether an operation is a TXN of GET and STAT steps, with no option that needs the log. */
static inline bool kv_is_plain_read(const kv_op *op)
{
    bool reads = op->code == KV_OP_TXN && op->guard_count + op->otherwise_count == 0 &&
                 op->step_count > 0 && op->token.clock == 0 && !op->no_wait &&
                 op->session.clock == 0 && op->ttl_ms == 0 && op->policy <= KV_POLICY_EXCHANGE;
    for (uint32_t i = 0; reads && i < op->step_count; i++) {
        reads = op->steps[i].code == KV_STEP_GET || op->steps[i].code == KV_STEP_STAT;
    }
    return reads;
}

/* As kv_submit, or with `shared` as kv_submit_shared, except for two operations:
 *
 * A plain read, as above. With stale_ok, any replica may answer one that has a single key, or only
 * GET steps on one partition.
 *
 * KV_OP_LOCKS skips `number` rows; KV_UNSUPPORTED below feature level 21. It may leave out the keys
 * that begin with none of up to 16 `keys`, and the locks other than `token`. */
kv_status kv_submit_read(kv_client *client, const kv_op *op, bool shared, kv_done done,
                         void *context);

#endif
