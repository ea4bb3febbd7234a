/* SPDX-License-Identifier: Apache-2.0 */
/* frost: see the header. Section numbers are those of RFC 9591. */
#include "multicast/bft/counter/frost.h"

#include <sodium.h>

#include "multicast/bft/counter/counter_sodium.h"

#define CONTEXT "FROST-ED25519-SHA512-v1"

static const bft_public_key identity = {{1}};

struct wide {
    uint8_t bytes[crypto_hash_sha512_BYTES];
};

/* [6.1] H1 to H5 differ in their prefixes. */
static struct wide hash(const char *prefix, kv_slice a, kv_slice b)
{
    crypto_hash_sha512_state state;
    struct wide wide;
    crypto_hash_sha512_init(&state);
    crypto_hash_sha512_update(&state, (const uint8_t *)prefix, strlen(prefix));
    crypto_hash_sha512_update(&state, a.data, a.size);
    crypto_hash_sha512_update(&state, b.data, b.size);
    crypto_hash_sha512_final(&state, wide.bytes);
    return wide;
}

static frost_scalar reduce(struct wide wide)
{
    frost_scalar scalar;
    crypto_core_ed25519_scalar_reduce(scalar.bytes, wide.bytes);
    return scalar;
}

static frost_scalar small(uint32_t number)
{
    return (frost_scalar){{(uint8_t)number}};
}

static frost_scalar plus(frost_scalar a, frost_scalar b)
{
    frost_scalar sum;
    crypto_core_ed25519_scalar_add(sum.bytes, a.bytes, b.bytes);
    return sum;
}

static frost_scalar minus(frost_scalar a, frost_scalar b)
{
    frost_scalar difference;
    crypto_core_ed25519_scalar_sub(difference.bytes, a.bytes, b.bytes);
    return difference;
}

static frost_scalar times(frost_scalar a, frost_scalar b)
{
    frost_scalar product;
    crypto_core_ed25519_scalar_mul(product.bytes, a.bytes, b.bytes);
    return product;
}

/* *sum += scalar * point. False: the point is invalid, or the product is the identity. */
static bool add_multiple(bft_public_key *sum, frost_scalar scalar, bft_public_key point)
{
    bft_public_key product;
    return crypto_scalarmult_ed25519_noclamp(product.bytes, scalar.bytes, point.bytes) == 0 &&
           crypto_core_ed25519_add(sum->bytes, sum->bytes, product.bytes) == 0;
}

frost_scalar frost_coefficient(const bft_secret *secret, bft_digest dealing, uint32_t number)
{
    const struct {
        bft_digest dealing;
        uint8_t number;
    } which = {number == 0 ? (bft_digest){{0}} : dealing, (uint8_t)number};
    const bft_digest seed =
        bft_sodium()->hash(BFT_HASH_OF_COEFFICIENT, BFT_BYTES(secret->seed), BFT_BYTES(which));
    return reduce(hash("", BFT_BYTES(seed), (kv_slice){0}));
}

frost_scalar frost_evaluate(const frost_scalar *coefficients, uint32_t count, uint32_t signer)
{
    frost_scalar value = small(0);
    while (count > 0) {
        value = plus(times(value, small(signer)), coefficients[--count]);
    }
    return value;
}

bft_public_key frost_public(frost_scalar secret)
{
    bft_public_key key;
    return crypto_scalarmult_ed25519_base_noclamp(key.bytes, secret.bytes) == 0 ? key : identity;
}

/* [4.1, 5.1] */
struct frost_commitment frost_commit(const struct frost_share *share, const uint8_t random[64],
                                     struct frost_nonces *ret)
{
    const kv_slice secret = BFT_BYTES(share->secret);
    ret->hiding = reduce(hash(CONTEXT "nonce", kv_slice_of(random, 32), secret));
    ret->binding = reduce(hash(CONTEXT "nonce", kv_slice_of(random + 32, 32), secret));
    return (struct frost_commitment){share->signer, frost_public(ret->hiding),
                                     frost_public(ret->binding)};
}

/* libsodium 1.0.18 accepts points with a component of order 2 (CVE-2025-69277), so this also checks
 * that (L - 1) * point + point is the identity. */
static bool has_prime_order(bft_public_key point)
{
    bft_public_key sum = point;
    return crypto_core_ed25519_is_valid_point(point.bytes) == 1 &&
           add_multiple(&sum, minus(small(0), small(1)), point) && BFT_SAME(sum, identity);
}

bool frost_is_commitment(const struct frost_commitment *commitment)
{
    return has_prime_order(commitment->hiding) && has_prime_order(commitment->binding);
}

/* The values that signers and the combiner all derive from a round and its message. */
struct derived {
    frost_scalar factors[FROST_SIGNERS_MAX];
    bft_public_key shares[FROST_SIGNERS_MAX]; /* each signer's share of the group commitment */
    bft_public_key commitment;
    frost_scalar challenge;
};

/* [4.3 to 4.6] */
static bool derive(bft_public_key group, const struct frost_round *round, kv_slice message,
                   struct derived *ret)
{
    struct {
        frost_scalar signer;
        bft_public_key hiding, binding;
    } list[FROST_SIGNERS_MAX];
    for (uint32_t i = 0; i < round->count; i++) {
        if (round->at[i].signer <= (i == 0 ? 0 : round->at[i - 1].signer) ||
            !frost_is_commitment(&round->at[i])) {
            return false;
        }
        list[i].signer = small(round->at[i].signer);
        list[i].hiding = round->at[i].hiding;
        list[i].binding = round->at[i].binding;
    }
    const struct {
        bft_public_key group;
        struct wide message, list;
    } prefix = {group, hash(CONTEXT "msg", message, (kv_slice){0}),
                hash(CONTEXT "com", kv_slice_of(list, round->count * sizeof *list), (kv_slice){0})};
    ret->commitment = identity;
    for (uint32_t i = 0; i < round->count; i++) {
        ret->factors[i] = reduce(hash(CONTEXT "rho", BFT_BYTES(prefix), BFT_BYTES(list[i].signer)));
        ret->shares[i] = list[i].hiding;
        if (!add_multiple(&ret->shares[i], ret->factors[i], list[i].binding) ||
            crypto_core_ed25519_add(ret->commitment.bytes, ret->commitment.bytes,
                                    ret->shares[i].bytes) != 0) {
            return false;
        }
    }
    const bft_public_key front[] = {ret->commitment, group};
    ret->challenge = reduce(hash("", BFT_BYTES(front), message));
    return true;
}

/* [4.2] The challenge times the Lagrange coefficient of the signer at position `own`. */
static frost_scalar weight_of(const struct frost_round *round, const struct derived *derived,
                              uint32_t own)
{
    frost_scalar numerator = derived->challenge, denominator = small(1), inverse;
    for (uint32_t i = 0; i < round->count; i++) {
        if (i != own) {
            const frost_scalar other = small(round->at[i].signer);
            numerator = times(numerator, other);
            denominator = times(denominator, minus(other, small(round->at[own].signer)));
        }
    }
    (void)crypto_core_ed25519_scalar_invert(inverse.bytes, denominator.bytes); /* signers differ */
    return times(numerator, inverse);
}

/* [5.2] */
bool frost_sign(const struct frost_share *share, const struct frost_nonces *nonces,
                const struct frost_round *round, kv_slice message, frost_scalar *ret)
{
    const struct frost_commitment mine = {share->signer, frost_public(nonces->hiding),
                                          frost_public(nonces->binding)};
    struct derived derived;
    uint32_t own = 0;
    while (own < round->count && !BFT_SAME(round->at[own], mine)) {
        own++;
    }
    if (own == round->count || round->count != share->threshold ||
        !derive(share->group, round, message, &derived)) {
        return false;
    }
    *ret = plus(plus(nonces->hiding, times(nonces->binding, derived.factors[own])),
                times(weight_of(round, &derived, own), share->secret));
    return true;
}

/* [5.3, 5.4] */
uint32_t frost_combine(bft_public_key group, const bft_public_key *keys,
                       const struct frost_round *round, kv_slice message, const frost_scalar *parts,
                       bft_signature *ret)
{
    struct derived derived;
    frost_scalar sum = small(0);
    uint32_t wrong = 0;
    if (!derive(group, round, message, &derived)) {
        return (1U << round->count) - 1;
    }
    for (uint32_t i = 0; i < round->count; i++) {
        const frost_scalar canonical = plus(parts[i], small(0));
        const bft_public_key shown = frost_public(canonical);
        const bool right =
            BFT_SAME(canonical, parts[i]) &&
            add_multiple(&derived.shares[i], weight_of(round, &derived, i), keys[i]) &&
            BFT_SAME(shown, derived.shares[i]);
        wrong |= (uint32_t)!right << i;
        sum = plus(sum, canonical);
    }
    if (wrong == 0) {
        memcpy(ret->bytes, &derived.commitment, sizeof derived.commitment);
        memcpy(ret->bytes + sizeof derived.commitment, &sum, sizeof sum);
    }
    return wrong;
}
