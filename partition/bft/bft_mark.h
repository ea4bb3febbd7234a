/* SPDX-License-Identifier: Apache-2.0 */
/* bft_mark: what a checkpoint of a BFT replica holds beside the engine, and the digest of it all
 * [rules 12, 13, 22 of docs/internals/protocol/bft.md]. For replicas, and for whoever verifies a
 * backup.
 *
 * Ownership.  A mark owns its buffers. One thread at a time for each. */
#ifndef KV_BFT_BFT_MARK_H
#define KV_BFT_BFT_MARK_H

#include "multicast/bft/core/bft_message.h"
#include "partition/store/kv_map.h"

/* [Lewi et al., Securing Update Propagation with Homomorphic Hashing, 2019] The sum of all rows:
 * LtHash16. */
#define BFT_SUM_LANES 1024
struct bft_sum {
    uint16_t lanes[BFT_SUM_LANES]; /* little endian */
    uint64_t bytes;                /* that the rows take in a snapshot */
};

/* Whose a session is, so that nobody else can use up its ids. Numbers are big endian: the table is
 * searched and saved as bytes. */
struct bft_owner {
    uint64_t session, nonce;
    bft_digest client;
};

/* Each tick looks at all of them. */
#define BFT_LEASES_MAX 4096

/* A lease session. Numbers are little endian; times are those of the ticks. */
struct bft_lease {
    uint64_t token, ttl_us, until_us;
};

struct bft_mark {
    uint64_t clock;          /* the clock of the last timestamp */
    struct kv_buffer owners; /* by session, KV_SESSIONS_MAX at most */
    struct bft_sum sum;
    /* The rest exists from the first settings on. Release 0.2 refuses such a checkpoint. */
    struct bft_shared shared;
    uint64_t configured; /* `clock` at the first settings */
    struct kv_buffer leases;
};

void bft_code_mark(struct coder *coder, struct bft_mark *mark);
void bft_mark_close(struct bft_mark *mark);

/* The time from which lifetimes count. */
static inline uint64_t bft_time_us(const struct bft_mark *mark)
{
    return mark->shared.clock.ticks * BFT_TICK_US;
}

/* [bft.md, rule 30] The most that this time can gain on real time, between any two ticks. */
static inline uint64_t bft_gain_us(const struct bft_mark *mark)
{
    return mark->shared.has_version_3 ? BFT_TICK_US : 0;
}

/* The time by which keys and leases expire. */
static inline uint64_t bft_expiry_us(const struct bft_mark *mark)
{
    return mark->shared.clock.ticks > 0 ? bft_time_us(mark) - bft_gain_us(mark) : 0;
}

/* Add a row of the table with this number, or take it away. */
void bft_count_row(struct bft_sum *sum, uint32_t table, const struct kv_map_row *row, bool comes);

/* Compute the state that replicas certify, from the encoded mark and the engine's saved head. */
struct bft_state bft_state_of(kv_slice mark, kv_slice head, const struct bft_sum *sum);

#endif
