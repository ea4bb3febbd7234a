/* SPDX-License-Identifier: Apache-2.0 */
/* bft_image: reads and verifies the snapshot of a BFT replica in memory, without an engine
 * [rule 35 of docs/internals/protocol/bft.md]. oracle/kvd/replica/state_image.h has the format.
 *
 * Errors.     The bytes may be anything. Ownership: all slices borrow from them. Any thread. */
#ifndef KV_BFT_BFT_IMAGE_H
#define KV_BFT_BFT_IMAGE_H

#include "partition/bft/bft_mark.h"

/* The keys of a verified snapshot that have not been read yet. */
struct bft_image {
    kv_slice rows, bonds;
    uint64_t time_us;
    uint32_t module_count; /* procedure files that the settings name */
};

/* False: it is no snapshot, or does not hold exactly this state. With `wanted` NULL, only its form
 * is checked, for bytes that are trusted. */
bool bft_image_open(kv_slice bytes, const struct bft_state *wanted, struct bft_image *ret);

struct bft_key {
    kv_slice key, value;
    uint32_t ttl_ms; /* the remaining lifetime; 0: the key does not expire */
};

/* The next key in ascending order; false: there is none. Keys of lease sessions are left out. */
bool bft_image_next(struct bft_image *image, struct bft_key *ret);

#endif
