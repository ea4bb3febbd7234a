/* SPDX-License-Identifier: Apache-2.0 */
/* password: see the header. libsodium makes the stored hashes, but it wipes the last block, and so
 * does libargon2. So the filling of the memory is repeated here, for one lane; the section numbers
 * are those of RFC 9106. A mistake in it could only refuse a right password. */
#include "multicast/net/password.h"

#include <endian.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "multicast/base/assert.h"

/* All releases have made their hashes with these parameters. */
#define HASH_FRONT "$argon2id$v=19$m=65536,t=2,p=1$"
enum { BLOCKS = 65536, PASSES = 2, VERSION = 19, TYPE_ID = 2, DIGEST_BYTES = 32 };
static_assert(crypto_pwhash_MEMLIMIT_INTERACTIVE == BLOCKS * PASSWORD_PROOF_BYTES &&
                  crypto_pwhash_OPSLIMIT_INTERACTIVE == PASSES,
              "new hashes have the same parameters");

enum { SLICES = 4, SLICE_BLOCKS = BLOCKS / SLICES, WORDS = PASSWORD_PROOF_BYTES / 8 };
enum { BLAKE_BYTES = crypto_generichash_BYTES_MAX };

struct block {
    uint64_t words[WORDS];
};

/* Decode one field of a hash: 0 is the salt, and 1 the digest. */
static bool read_field(kv_slice hash, uint32_t field, uint8_t *ret, size_t size)
{
    const size_t front = strlen(HASH_FRONT);
    KV_ASSERT(field <= 1);
    if (hash.size <= front || memcmp(hash.data, HASH_FRONT, front) != 0) {
        return false;
    }
    const char *at = (const char *)hash.data + front, *end = (const char *)hash.data + hash.size;
    const char *between = memchr(at, '$', (size_t)(end - at));
    size_t found = 0;
    if (between == NULL) {
        return false;
    }
    const char *from = field == 0 ? at : between + 1, *to = field == 0 ? between : end;
    return sodium_base642bin(ret, size, from, (size_t)(to - from), NULL, &found, NULL,
                             sodium_base64_VARIANT_ORIGINAL_NO_PADDING) == 0 &&
           found == size;
}

static void hash_number(crypto_generichash_state *state, size_t number)
{
    const uint32_t bytes = htole32((uint32_t)number);
    crypto_generichash_update(state, (const uint8_t *)&bytes, sizeof bytes);
}

/* [3.2, step 1] */
static void make_seed(const char *password, const uint8_t salt[crypto_pwhash_SALTBYTES],
                      uint8_t ret[BLAKE_BYTES])
{
    const size_t numbers[] = {1, DIGEST_BYTES, BLOCKS, PASSES, VERSION, TYPE_ID, strlen(password)};
    crypto_generichash_state state;
    crypto_generichash_init(&state, NULL, 0, BLAKE_BYTES);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        hash_number(&state, numbers[i]);
    }
    crypto_generichash_update(&state, (const uint8_t *)password, strlen(password));
    hash_number(&state, crypto_pwhash_SALTBYTES);
    crypto_generichash_update(&state, salt, crypto_pwhash_SALTBYTES);
    hash_number(&state, 0); /* no secret */
    hash_number(&state, 0); /* no associated data */
    crypto_generichash_final(&state, ret, BLAKE_BYTES);
    sodium_memzero(&state, sizeof state);
}

/* [3.2, steps 3 and 4; 3.3] Each digest overwrites the second half of the one before. */
static void make_first_block(const uint8_t seed[BLAKE_BYTES], size_t index, struct block *ret)
{
    uint8_t *bytes = (uint8_t *)ret->words, digest[BLAKE_BYTES];
    crypto_generichash_state state;
    KV_ASSERT(index <= 1);
    crypto_generichash_init(&state, NULL, 0, BLAKE_BYTES);
    hash_number(&state, sizeof *ret);
    crypto_generichash_update(&state, seed, BLAKE_BYTES);
    hash_number(&state, index);
    hash_number(&state, 0); /* the lane */
    crypto_generichash_final(&state, bytes, BLAKE_BYTES);
    for (size_t at = 0; at + BLAKE_BYTES < sizeof *ret; at += BLAKE_BYTES / 2) {
        crypto_generichash(digest, BLAKE_BYTES, bytes + at, BLAKE_BYTES, NULL, 0);
        memcpy(bytes + at + BLAKE_BYTES / 2, digest, BLAKE_BYTES);
    }
    for (size_t i = 0; i < WORDS; i++) {
        ret->words[i] = le64toh(ret->words[i]);
    }
    sodium_memzero(digest, sizeof digest);
    sodium_memzero(&state, sizeof state);
}

/* [3.6] A quarter of the function GB. */
[[gnu::always_inline]] static inline void stir(uint64_t *a, uint64_t b, uint64_t *d, int bits)
{
    *a += b + 2 * (*a & UINT32_MAX) * (b & UINT32_MAX);
    *d = (*d ^ *a) >> bits | (*d ^ *a) << (64 - bits);
}

/* [3.6] The permutation P, on eight pairs of words that lie `stride` words apart. */
[[gnu::always_inline]] static inline void permute(uint64_t *words, size_t stride)
{
#pragma GCC unroll 8
    for (size_t i = 0; i < 8; i++) {
        uint64_t *v[4]; /* four columns, and then four diagonals */
#pragma GCC unroll 4
        for (size_t row = 0; row < 4; row++) {
            const size_t at = 4 * row + (i + i / 4 * row) % 4;
            v[row] = &words[at / 2 * stride + at % 2];
        }
        stir(v[0], *v[1], v[3], 32);
        stir(v[2], *v[3], v[1], 24);
        stir(v[0], *v[1], v[3], 16);
        stir(v[2], *v[3], v[1], 63);
    }
}

/* [3.5] Add G(x, y) to *ret by XOR. */
static void compress(const struct block *x, const struct block *y, struct block *ret)
{
    struct block mixed;
    KV_ASSERT(ret != x && ret != y); /* No block is made from itself. */
    for (size_t i = 0; i < WORDS; i++) {
        mixed.words[i] = x->words[i] ^ y->words[i];
        ret->words[i] ^= mixed.words[i];
    }
    for (size_t row = 0; row < 8; row++) {
        permute(&mixed.words[16 * row], 2);
    }
    for (size_t column = 0; column < 8; column++) {
        permute(&mixed.words[2 * column], 16);
    }
    for (size_t i = 0; i < WORDS; i++) {
        ret->words[i] ^= mixed.words[i];
    }
}

/* [3.4.1.2] The random numbers for 128 blocks of the first pass, which hide the password. */
static struct block addresses_at(uint64_t index)
{
    static const struct block zero;
    const struct block input = {
        {0, 0, index / SLICE_BLOCKS, BLOCKS, PASSES, TYPE_ID, index % SLICE_BLOCKS / WORDS + 1}};
    struct block once = zero, twice = zero;
    KV_ASSERT(index < BLOCKS / 2 && index % WORDS == 0);
    compress(&zero, &input, &once);
    compress(&zero, &once, &twice);
    return twice;
}

/* [3.2, steps 5 and 6; 3.4.2] All blocks but the first two begin as zero. */
static void fill(struct block *blocks)
{
    struct block addresses = addresses_at(0);
    for (uint64_t step = 2; step < (uint64_t)PASSES * BLOCKS; step++) {
        const struct block *previous = &blocks[(step - 1) % BLOCKS];
        const bool is_hidden = step < BLOCKS / 2;
        if (is_hidden && step % WORDS == 0) {
            addresses = addresses_at(step);
        }
        const uint64_t random =
            (is_hidden ? addresses.words[step % WORDS] : previous->words[0]) & UINT32_MAX;
        const uint64_t choices =
            (step < BLOCKS ? step : BLOCKS - SLICE_BLOCKS + step % SLICE_BLOCKS) - 1;
        const uint64_t distance = choices * (random * random >> 32) >> 32;
        KV_ASSERT(distance + 2 <= step); /* The other block has been filled. */
        compress(previous, &blocks[(step - 2 - distance) % BLOCKS], &blocks[step % BLOCKS]);
    }
}

bool password_prove(kv_slice hash, const char *password, struct password_proof *ret)
{
    uint8_t salt[crypto_pwhash_SALTBYTES] = {0}, seed[BLAKE_BYTES];
    KV_ASSERT(password != NULL);
    struct block *blocks = sodium_init() < 0 ? NULL : calloc(BLOCKS, sizeof *blocks);
    if (blocks == NULL) {
        return false;
    }
    (void)read_field(hash, 0, salt, sizeof salt);
    make_seed(password, salt, seed);
    make_first_block(seed, 0, &blocks[0]);
    make_first_block(seed, 1, &blocks[1]);
    sodium_memzero(seed, sizeof seed);
    fill(blocks);
    for (size_t i = 0; i < WORDS; i++) {
        const uint64_t word = htole64(blocks[BLOCKS - 1].words[i]);
        memcpy(ret->bytes + i * sizeof word, &word, sizeof word);
    }
    sodium_memzero(blocks, BLOCKS * sizeof *blocks);
    free(blocks);
    return true;
}

/* [3.2, step 8] */
bool password_is_proven(kv_slice hash, kv_slice proof)
{
    uint8_t wanted[DIGEST_BYTES], found[DIGEST_BYTES];
    crypto_generichash_state state;
    if (proof.size != PASSWORD_PROOF_BYTES || !read_field(hash, 1, wanted, sizeof wanted)) {
        return false;
    }
    crypto_generichash_init(&state, NULL, 0, sizeof found);
    hash_number(&state, sizeof found);
    crypto_generichash_update(&state, proof.data, proof.size);
    crypto_generichash_final(&state, found, sizeof found);
    return sodium_memcmp(found, wanted, sizeof found) == 0;
}
