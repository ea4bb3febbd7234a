/* SPDX-License-Identifier: Apache-2.0 */
/* store_fetch: has a base's pages read before their rows are needed (docs/internals/storage.md).
 *
 * No function here changes what a store holds. Threads are as in store.h. */
#ifndef PARTITION_STORE_STORE_FETCH_H
#define PARTITION_STORE_STORE_FETCH_H

#include "partition/store/store.h"

/* Add the pages of these rows to a round, unless that is full. */
void store_fetch(struct store *store, const struct store_need *need, struct kv_fetch *fetch);

/* Add the pages for a lookup, put or removal of one key. */
void store_fetch_key(struct store *store, kv_slice key, struct kv_fetch *fetch);

/* Wait until the pages of these rows are in memory: for all at once, not for one after another. */
void store_await(struct store *store, const struct store_need *need);

/* A sampler decides whether fetching pays. Checking a key's pages costs about as much as reading
 * the key from memory. So while they are found, only one key in STORE_SAMPLE_KEYS is checked; after
 * a miss or a start, the next STORE_COLD_KEYS all are. Zero-initialise. */
struct store_sampler {
    uint32_t passed; /* keys since the last sample */
    uint32_t cold;   /* keys that are still to be looked for */
};

/* A prime, so that the samples do not follow a client's pattern. */
#define STORE_SAMPLE_KEYS 61
#define STORE_COLD_KEYS   256

/* So many keys are about to be read. Returns whether to look for their pages. */
static inline bool store_sampler_is_due(struct store_sampler *sampler, uint32_t keys)
{
    sampler->passed += keys;
    if (sampler->cold == 0 && sampler->passed < STORE_SAMPLE_KEYS) {
        return false;
    }
    sampler->passed = 0;
    return true;
}

/* Record the result of checking one key. */
static inline void store_sampler_note(struct store_sampler *sampler, bool missed)
{
    sampler->cold = missed ? STORE_COLD_KEYS : sampler->cold - (sampler->cold > 0);
}

#endif
