/* SPDX-License-Identifier: Apache-2.0 */
/* backup_blocks: see the header. The rolling hash is a polynomial over words of eight bytes, which
 * makes it cheap for the node. The search therefore rolls eight of them, one for each alignment. */
#include "partition/backup/backup_blocks.h"

#include <sodium.h>
#include <string.h>
#include <sys/param.h>

#include "multicast/base/assert.h"
#include "multicast/base/little_endian.h"

#define BLOCK_BYTES  WIRE_BACKUP_BLOCK_BYTES
#define WORD_BYTES   sizeof(uint64_t)
#define WEAK_BYTES   sizeof(uint32_t)
#define STRONG_BYTES crypto_shorthash_siphashx24_BYTES
#define MULTIPLIER   UINT64_C(0x9e3779b97f4a7c15)

/* This many bytes of the parent are read at once. */
#define WINDOW_BYTES ((size_t)256 * 1024)

static_assert(WEAK_BYTES + STRONG_BYTES == BACKUP_BLOCK_HASH_BYTES, "the format");

static uint64_t mix_word(uint64_t seed, const uint8_t *word)
{
    const uint64_t product = (kv_le_get_u64(word) ^ seed) * MULTIPLIER;
    return product ^ (product >> 32);
}

static uint64_t sum_block(uint64_t seed, const uint8_t *block)
{
    uint64_t sum = 0;
    for (size_t at = 0; at < BLOCK_BYTES; at += WORD_BYTES) {
        sum = sum * MULTIPLIER + mix_word(seed, block + at);
    }
    return sum;
}

static uint32_t weak_of(uint64_t sum)
{
    return (uint32_t)(sum >> 32);
}

static void hash_strongly(uint64_t seed, const uint8_t *block, uint8_t ret[STRONG_BYTES])
{
    uint8_t key[crypto_shorthash_siphashx24_KEYBYTES] = {0};
    kv_le_put_u64(key, seed);
    crypto_shorthash_siphashx24(ret, block, BLOCK_BYTES, key);
}

void backup_blocks_hash(uint64_t seed, kv_slice blocks, struct kv_buffer *ret)
{
    for (size_t at = 0; at + BLOCK_BYTES <= blocks.size; at += BLOCK_BYTES) {
        uint8_t hash[BACKUP_BLOCK_HASH_BYTES];
        kv_le_put_u32(hash, weak_of(sum_block(seed, blocks.data + at)));
        hash_strongly(seed, blocks.data + at, hash + WEAK_BYTES);
        kv_buffer_append(ret, hash, sizeof hash);
    }
}

/* ---- Searching ---- */

/* A hash table of the blocks that are still missing. Links are block numbers plus one. */
struct search {
    uint64_t seed;
    uint64_t leaving_factor; /* the weight of the word that has just left a block */
    const uint8_t *hashes;
    uint64_t count; /* the number of blocks, and of buckets */
    struct bucket {
        uint32_t filter; /* a bit for each of its blocks: most offsets need no further look */
        uint32_t first;
    } *buckets;
    uint32_t *next;
    uint64_t *offsets;
};

static struct bucket *bucket_of(const struct search *search, uint32_t weak)
{
    return &search->buckets[weak * search->count >> 32];
}

static uint32_t filter_bit_of(uint32_t weak)
{
    return UINT32_C(1) << (weak % 32);
}

/* Record this offset for all missing blocks that equal `block`. Returns whether there were any. */
static bool claim(const struct search *search, uint32_t weak, const uint8_t *block, uint64_t offset)
{
    uint8_t strong[STRONG_BYTES];
    bool hashed = false;
    bool found = false;
    for (uint32_t *link = &bucket_of(search, weak)->first; *link != 0;) {
        const size_t number = *link - 1;
        const uint8_t *hash = search->hashes + number * BACKUP_BLOCK_HASH_BYTES;
        if (!hashed && kv_le_get_u32(hash) == weak) {
            hash_strongly(search->seed, block, strong);
            hashed = true;
        }
        if (hashed && memcmp(hash + WEAK_BYTES, strong, sizeof strong) == 0) {
            search->offsets[number] = offset;
            *link = search->next[number];
            found = true;
        } else {
            link = &search->next[number];
        }
    }
    return found;
}

/* Claim the blocks that directly follow the one at `at`, and return where the last begins. The
 * search goes on inside that one: it may be the copy of another row's value, and overlap the block
 * that belongs here. */
static size_t follow(const struct search *search, kv_slice window, size_t at, uint64_t offset)
{
    for (; at + 2 * BLOCK_BYTES <= window.size; at += BLOCK_BYTES) {
        const uint8_t *next = window.data + at + BLOCK_BYTES;
        if (!claim(search, weak_of(sum_block(search->seed, next)), next,
                   offset + at + BLOCK_BYTES)) {
            break;
        }
    }
    return at;
}

/* Returns how many bytes of the window, which is at `offset`, need no further search. */
static size_t search_window(const struct search *search, kv_slice window, uint64_t offset)
{
    uint64_t sums[WORD_BYTES] = {0};
    size_t rolls_from = WORD_BYTES;
    size_t at = 0;
    while (at + BLOCK_BYTES <= window.size) {
        const uint8_t *block = window.data + at;
        uint64_t *sum = &sums[at % WORD_BYTES];
        if (at < rolls_from) {
            *sum = sum_block(search->seed, block);
        } else {
            *sum = *sum * MULTIPLIER + mix_word(search->seed, block + BLOCK_BYTES - WORD_BYTES);
            *sum -= search->leaving_factor * mix_word(search->seed, block - WORD_BYTES);
        }
        const uint32_t weak = weak_of(*sum);
        if ((bucket_of(search, weak)->filter & filter_bit_of(weak)) != 0 &&
            claim(search, weak, block, offset + at)) {
            at = follow(search, window, at, offset);
            rolls_from = at + 1 + WORD_BYTES;
        }
        at++;
    }
    return at;
}

enum status backup_blocks_find(uint64_t seed, kv_slice hashes, const struct backup_chain *parent,
                               struct backup_part part, uint64_t *ret_offsets,
                               struct file_error *error)
{
    const size_t count = hashes.size / BACKUP_BLOCK_HASH_BYTES;
    KV_ASSERT(count < UINT32_MAX); /* 16 TiB; a group has at most one */
    struct search search = {.seed = seed,
                            .leaving_factor = 1,
                            .hashes = hashes.data,
                            .count = count,
                            .buckets = kv_alloc_zero(count + 1, sizeof *search.buckets),
                            .next = kv_alloc_zero(count + 1, sizeof *search.next),
                            .offsets = ret_offsets};
    for (size_t at = 0; at < BLOCK_BYTES; at += WORD_BYTES) {
        search.leaving_factor *= MULTIPLIER;
    }
    for (size_t number = 0; number < count; number++) {
        const uint32_t weak = kv_le_get_u32(hashes.data + number * BACKUP_BLOCK_HASH_BYTES);
        struct bucket *bucket = bucket_of(&search, weak);
        bucket->filter |= filter_bit_of(weak);
        search.next[number] = bucket->first;
        bucket->first = (uint32_t)number + 1;
        ret_offsets[number] = BACKUP_BLOCK_MISSING;
    }
    uint8_t *window = kv_alloc(WINDOW_BYTES);
    enum status status = STATUS_OK;
    for (uint64_t at = 0; at + BLOCK_BYTES <= part.bytes && status == STATUS_OK;) {
        const size_t size = MIN(part.bytes - at, WINDOW_BYTES);
        status = backup_chain_read(parent, part.offset + at, window, size, error);
        if (status == STATUS_OK) {
            at += search_window(&search, kv_slice_of(window, size), part.offset + at);
        }
    }
    kv_free(window);
    kv_free(search.next);
    kv_free(search.buckets);
    return status;
}
