/* SPDX-License-Identifier: Apache-2.0 */
/* cache: bytes by name, for things whose name never gets other bytes: pages and scripts. So nothing
 * is ever invalidated. The least recently used go first, but none that is pinned.
 *
 * Pure; one thread at a time. It copies what it is given. */
#ifndef CLIENT_GATE_REDIS_CACHE_H
#define CLIENT_GATE_REDIS_CACHE_H

#include "multicast/base/bytes.h"

struct redis_cache;

/* The cache entries that one user has pinned. A zeroed struct holds none. */
struct redis_pins {
    struct kv_buffer held;
    size_t bytes;
};

struct redis_cache *redis_cache_new(size_t bytes_max);

/* Keep less of what is not pinned. Pins may still hold as much as before. */
void redis_cache_keep_at_most(struct redis_cache *cache, size_t bytes_max);

/* Nothing may be pinned. */
void redis_cache_destroy(struct redis_cache **cache);

/* With pins, *ret is valid until they are released; with NULL, until the cache is changed. */
bool redis_cache_find(struct redis_cache *cache, kv_slice name, struct redis_pins *pins,
                      kv_slice *ret);

/* False: it was not added, because pins hold twice the cache's size already. */
bool redis_cache_add(struct redis_cache *cache, kv_slice name, kv_slice bytes,
                     struct redis_pins *pins);

/* Remove an entry that nobody will ask for again, as soon as it is not pinned. */
void redis_cache_forget(struct redis_cache *cache, kv_slice name);

/* Remove all that is not pinned. */
void redis_cache_empty(struct redis_cache *cache);

void redis_cache_release(struct redis_cache *cache, struct redis_pins *pins);

#endif
