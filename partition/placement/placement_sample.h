/* SPDX-License-Identifier: Apache-2.0 */
/* placement_sample: the buckets of one operation, for the planner. A sample is one number, so that
 * a request's tally can carry it. [docs/internals/protocol/planner.md, PB2] Pure.
 *
 * The lowest three bits count the buckets, the next one is set in any sample, and twelve bits for
 * each bucket follow. So 0 is no sample. A sample may have no buckets, if its keys are placed. */
#ifndef PARTITION_PLACEMENT_PLACEMENT_SAMPLE_H
#define PARTITION_PLACEMENT_PLACEMENT_SAMPLE_H

#include "multicast/base/limits.h"

#include <stdint.h>

/* A sample has at most this many of its operation's buckets. */
#define PLACEMENT_SAMPLE_BUCKETS_MAX 5

/* A sampler looks at no more keys than this, however few buckets they have. */
#define PLACEMENT_SAMPLE_KEYS_MAX 16

enum { PLACEMENT_SAMPLE_EMPTY = 8, PLACEMENT_SAMPLE_HEAD_BITS = 4, PLACEMENT_BUCKET_BITS = 12 };

static_assert(KV_BUCKETS == 1 << PLACEMENT_BUCKET_BITS, "a sample has room for any bucket");

/* Any number may be read as a sample. */
static inline uint32_t placement_sample_count(uint64_t sample)
{
    const uint32_t count = sample % PLACEMENT_SAMPLE_EMPTY;
    return count < PLACEMENT_SAMPLE_BUCKETS_MAX ? count : PLACEMENT_SAMPLE_BUCKETS_MAX;
}

static inline uint32_t placement_sample_bucket(uint64_t sample, uint32_t i)
{
    return (sample >> (PLACEMENT_SAMPLE_HEAD_BITS + i * PLACEMENT_BUCKET_BITS)) % KV_BUCKETS;
}

/* Return how many of an operation's keys a sampler looks at, at most. */
static inline uint32_t placement_sample_tries(uint32_t key_count)
{
    return key_count <= PLACEMENT_SAMPLE_BUCKETS_MAX ? key_count : PLACEMENT_SAMPLE_KEYS_MAX;
}

/* Return the key of the i-th try. `drawn` must vary between samples. A long operation gives random
 * keys, because neighbours would make it look like many short ones with separate homes. */
static inline uint32_t placement_sample_key(uint64_t drawn, uint32_t i, uint32_t key_count)
{
    uint64_t mixed = (drawn * PLACEMENT_SAMPLE_KEYS_MAX + i) * UINT64_C(0x9e3779b97f4a7c15);
    mixed = (mixed ^ mixed >> 32) * UINT64_C(0xbf58476d1ce4e5b9);
    return key_count <= PLACEMENT_SAMPLE_BUCKETS_MAX ? i : (uint32_t)(mixed >> 32) % key_count;
}

static inline bool placement_sample_is_full(uint64_t sample)
{
    return placement_sample_count(sample) == PLACEMENT_SAMPLE_BUCKETS_MAX;
}

/* Return the sample with this bucket, unless it has that one or is full. Begin with
 * PLACEMENT_SAMPLE_EMPTY. */
static inline uint64_t placement_sample_with(uint64_t sample, uint32_t bucket)
{
    const uint32_t count = placement_sample_count(sample);
    bool is_new = count < PLACEMENT_SAMPLE_BUCKETS_MAX;
    for (uint32_t i = 0; i < count; i++) {
        is_new = is_new && placement_sample_bucket(sample, i) != bucket;
    }
    const uint32_t shift = PLACEMENT_SAMPLE_HEAD_BITS + count * PLACEMENT_BUCKET_BITS;
    return is_new ? sample + 1 + ((uint64_t)bucket << shift) : sample;
}

#endif
