/* SPDX-License-Identifier: Apache-2.0 */
/* counter_share: the counter's part in threshold receipts [bft.md, rules 38, 39].
 *
 * The operator puts the share of configuration epoch N into the file STATE.share-N, beside the
 * counter's state. Nonces exist only in this struct, so a crash merely aborts a signature.
 *
 * Ownership.  `path` outlives the struct, whose other fields start as zero. One thread at a
 *             time. */
#ifndef KV_COUNTER_COUNTER_SHARE_H
#define KV_COUNTER_COUNTER_SHARE_H

#include "multicast/bft/counter/frost.h"

/* Signatures that may be between their two rounds; beyond that the oldest one is aborted. */
#define COUNTER_NONCES_MAX 64

/* A commitment can be used for this long. */
#define COUNTER_NONCE_US 10000000

struct counter_shares {
    const char *path; /* STATE */
    uint32_t epoch, next;
    struct counter_nonce {
        uint64_t until_us; /* 0: the slot is free */
        struct frost_commitment commitment;
        struct frost_nonces nonces;
    } slots[COUNTER_NONCES_MAX];
};

/* Call it after each request, and before answering. It erases nonces that have expired, and, if
 * the counter has entered another epoch, all nonces and the shares of earlier epochs. */
void counter_shares_follow(struct counter_shares *shares, uint32_t epoch, uint64_t now_us);

/* Commit, if the round is empty; else sign. `now_us` is monotonic. */
struct frost_answer counter_shares_answer(struct counter_shares *shares,
                                          const struct frost_round *round, kv_slice message,
                                          uint64_t now_us);

#endif
