/* SPDX-License-Identifier: Apache-2.0 */
/* frost: threshold signatures that verify as plain Ed25519: FROST(Ed25519, SHA-512) of RFC 9591,
 * with a trusted dealer [rules 37 to 40 of docs/internals/protocol/bft.md].
 *
 * Signers are numbered from 1. Points are bft_public_keys. Scalars are little endian.
 * Ownership.  All types are values; the caller erases those that are secret. Any thread. */
#ifndef KV_COUNTER_FROST_H
#define KV_COUNTER_FROST_H

#include "multicast/bft/counter/counter.h"

/* f+1 signers, for at most three faults. */
#define FROST_SIGNERS_MAX 4

/* The maximum size of a message that a counter signs. */
#define FROST_MESSAGE_BYTES_MAX 512

typedef struct {
    uint8_t bytes[32];
} frost_scalar;

/* One signer's secret share of the key, for one configuration epoch. */
struct frost_share {
    uint32_t epoch, signer, threshold;
    bft_public_key group;
    frost_scalar secret;
};

/* Secret, and for one signature only: two signatures with the same nonces reveal the share. */
struct frost_nonces {
    frost_scalar hiding, binding;
};

struct frost_commitment {
    uint32_t signer;
    bft_public_key hiding, binding;
};

/* The signers of one signature, in ascending order. */
struct frost_round {
    uint32_t count;
    struct frost_commitment at[FROST_SIGNERS_MAX];
};

/* A signer's answer: a commitment to an empty round, and its part of the signature to a full
 * one. */
struct frost_answer {
    struct frost_commitment commitment; /* signer 0 means a refusal */
    frost_scalar part;
};

/* Coefficient `number` of a dealing's polynomial, derived one-way from the service key. Number 0 is
 * the group's secret, and the same in every dealing. */
frost_scalar frost_coefficient(const bft_secret *secret, bft_digest dealing, uint32_t number);

/* A signer's secret: the polynomial at its number. */
frost_scalar frost_evaluate(const frost_scalar *coefficients, uint32_t count, uint32_t signer);

/* The public key of a secret. */
bft_public_key frost_public(frost_scalar secret);

/* Round one, from 64 fresh random bytes. */
struct frost_commitment frost_commit(const struct frost_share *share, const uint8_t random[64],
                                     struct frost_nonces *ret);

/* Return whether both points are canonical and of prime order. */
bool frost_is_commitment(const struct frost_commitment *commitment);

/* Round two. False: the round does not have `threshold` valid commitments of ascending signers,
 * among them the one for these nonces. */
bool frost_sign(const struct frost_share *share, const struct frost_nonces *nonces,
                const struct frost_round *round, kv_slice message, frost_scalar *ret);

/* Combine the parts of round->count signers, each of which is checked with that signer's public
 * key. Returns a bit for each position in the round whose part is wrong; *ret is set if it is 0. */
uint32_t frost_combine(bft_public_key group, const bft_public_key *keys,
                       const struct frost_round *round, kv_slice message, const frost_scalar *parts,
                       bft_signature *ret);

/* Encodings; inline, because pure cores use them. */
static inline void frost_code_commitment(struct coder *coder, struct frost_commitment *commitment)
{
    coder_u32(coder, &commitment->signer, UINT8_MAX);
    coder_raw(coder, &commitment->hiding, sizeof commitment->hiding);
    coder_raw(coder, &commitment->binding, sizeof commitment->binding);
}

static inline void frost_code_round(struct coder *coder, struct frost_round *round)
{
    coder_u32(coder, &round->count, FROST_SIGNERS_MAX);
    for (uint32_t i = 0; i < round->count; i++) {
        frost_code_commitment(coder, &round->at[i]);
    }
}

static inline void frost_code_answer(struct coder *coder, struct frost_answer *answer)
{
    frost_code_commitment(coder, &answer->commitment);
    coder_raw(coder, &answer->part, sizeof answer->part);
}

static inline void frost_code_share(struct coder *coder, struct frost_share *share)
{
    coder_u32(coder, &share->epoch, UINT32_MAX);
    coder_u32(coder, &share->signer, UINT8_MAX);
    coder_u32(coder, &share->threshold, FROST_SIGNERS_MAX);
    coder_raw(coder, &share->group, sizeof share->group);
    coder_raw(coder, &share->secret, sizeof share->secret);
}

#endif
