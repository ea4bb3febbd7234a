/* SPDX-License-Identifier: Apache-2.0 */
/* checksum: XXH3-64 of bytes that may be many, such as a value, a frame or a batch of the log.
 *
 * The inline XXH3 uses only the vector instructions that every processor of its architecture has.
 * Some builds of libxxhash, such as Debian's for x86, also have a function that chooses the widest
 * ones at run time. Both give the same result. Any thread may call this. */
#ifndef KV_BASE_CHECKSUM_H
#define KV_BASE_CHECKSUM_H

#include <stddef.h>
#include <stdint.h>

#ifndef XXH_INLINE_ALL
#define XXH_INLINE_ALL
#endif
#include <xxhash.h>

/* Below this size the call costs more than wider instructions save. */
#define KV_CHECKSUM_WIDE_BYTES_MIN 1024

/* NULL if the library lacks it. */
uint64_t XXH3_64bits_withSeed_dispatch(const void *data, size_t size, uint64_t seed)
    __attribute__((weak));

/* XXH3_64bits_withSeed. With seed 0, that is XXH3_64bits. */
static inline uint64_t kv_checksum(const void *data, size_t size, uint64_t seed)
{
    if (size >= KV_CHECKSUM_WIDE_BYTES_MIN && XXH3_64bits_withSeed_dispatch != NULL) {
        return XXH3_64bits_withSeed_dispatch(data, size, seed);
    }
    return seed == 0 ? XXH3_64bits(data, size) : XXH3_64bits_withSeed(data, size, seed);
}

#endif
