/* SPDX-License-Identifier: Apache-2.0 */
/* kv_read: operations that kv.h has no form for. For the programs of this tree; no part of libkv's
 * interface. Threads: the client's. [gate.md]
 *
 * GT52 kv_submit writes every TXN to the log, and programs rely on its exact view of expiry. Here a
 *      TXN that only reads is sent as a GET or MGET, and its result is still that of the TXN. The
 *      client judges its guards, except the range guards of scripts. The gateway uses this for the
 *      read of every round, and for a commit that only confirms versions. Such a TXN is ordered
 *      after all if it has several keys that the partitions cannot vouch for, or if
 *      a key has expired by the caller's clock (GT18).
 *
 * Tests. tests/gate/test_rounds.py */
#ifndef CLIENT_LIB_KV_READ_H
#define CLIENT_LIB_KV_READ_H

#include "client/lib/kv.h"
#include "partition/command/op.h"
#include "partition/command/receipt.h"

/* The step RECORD of op.h. */
#define KV_STEP_RECORD ((kv_step_code)WIRE_STEP_RECORD)

/* The step ADVANCE of op.h. */
#define KV_STEP_ADVANCE ((kv_step_code)WIRE_STEP_ADVANCE)

/* The step RECORD_KEPT of op.h. */
#define KV_STEP_RECORD_KEPT ((kv_step_code)WIRE_STEP_RECORD_KEPT)

/* kv_op has 32 bits for a ttl. The others go where no lease can be: beside this bit in the group of
 * a session without a clock. */
#define KV_TTL_HIGH UINT32_C(0x80000000)

/* Give an operation without a session any ttl of op.h, also WIRE_TTL_KEPT. */
static inline void kv_op_set_ttl(kv_op *op, uint64_t ms)
{
    op->ttl_ms = (uint32_t)ms;
    if (ms > UINT32_MAX) {
        op->session = (kv_token){.group = KV_TTL_HIGH | (uint32_t)(ms >> 32)};
    }
}

static inline uint64_t kv_op_ttl(const kv_op *op)
{
    const uint64_t ms = (uint64_t)(op->session.group ^ KV_TTL_HIGH) << 32 | op->ttl_ms;
    return op->session.clock == 0 && ms <= WIRE_TTL_KEPT ? ms : op->ttl_ms;
}

static inline bool kv_steps_only_read(const kv_step *steps, uint32_t count)
{
    bool reads = true;
    for (uint32_t i = 0; reads && i < count; i++) {
        reads = steps[i].code == KV_STEP_GET || steps[i].code == KV_STEP_STAT;
    }
    return reads;
}

/* Return true if an operation is a TXN of GET and STAT steps, with no range guard and no option
 * that needs the log. */
static inline bool kv_is_plain_read(const kv_op *op)
{
    bool reads =
        op->code == KV_OP_TXN &&
        (op->guard_count > 0 ? !op->stale_ok : op->step_count > 0 && op->otherwise_count == 0) &&
        op->token.clock == 0 && !op->no_wait && op->session.clock == 0 && op->ttl_ms == 0 &&
        op->policy <= KV_POLICY_EXCHANGE && kv_steps_only_read(op->steps, op->step_count) &&
        kv_steps_only_read(op->otherwise, op->otherwise_count);
    for (uint32_t i = 0; reads && i < op->guard_count; i++) {
        reads = op->guards[i].code >= KV_GUARD_EXISTS && op->guards[i].code <= KV_GUARD_VERSION;
    }
    return reads;
}

/* The `number` of a TXN that gives up its wait for a lock about a second before its deadline. In a
 * healthy cluster it then ends as KV_UNAVAILABLE, and not in doubt. [lock-waits.md, LW8] */
#define KV_TXN_LEAVES_EARLY (-1)

/* The `number` of a LOCK is 0, or the milliseconds within which its caller expects the answer. The
 * nodes are told that it has no more time than that, but it is repeated until its deadline.
 * One with `no_wait` has WIRE_TRY_LOCK_MS by default. With more, it ends as KV_BUSY if a gap is in
 * its way. [lock-waits.md, LG5, LG6 and LG8] */

/* As kv_submit, or with `shared` as kv_submit_shared, except for these operations:
 *
 * A plain read, as above. With stale_ok, any replicas may answer it, or an MGET; the parts of
 * several partitions are then not of one moment. A TXN that only reads and has range guards is
 * also tried without the log, but is never stale.
 *
 * The number of a TXN that a step has failed is that of WIRE_TXN_NAMES_STEP.
 * A TXN may instead be given the `number` WIRE_TXN_GUARDS_NAMES.
 *
 * KV_OP_LOCKS skips `number` rows. It may omit the locks
 * other than `token`. If it has `keys`, a range or steps, it may show only one holder and the first
 * waiters of each of their keys.
 *
 * The number of a KV_OP_KEYS within one tag may count only the keys of that tag's partition. */
kv_status kv_submit_read(kv_client *client, const kv_op *op, bool shared, kv_done done,
                         void *context);

/* As kv_submit, for a KV_OP_CALL without a wait limit that takes a receipt (receipt.h). The
 * result's number has the bits of that header. A refusal that the receipt keeps is KV_DECLINED as
 * always, and KV_MISMATCH is WIRE_RECEIPT_ANOTHER. */
kv_status kv_submit_once(kv_client *client, const kv_op *op, const struct wire_receipt *receipt,
                         kv_done done, void *context);

/* Return whether kv_result_ttl knows the row of a STAT step. It does not if the TXN was ordered. */
bool kv_result_tells_ttl(const kv_result *result, uint32_t row);

#endif
