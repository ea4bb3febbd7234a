/* SPDX-License-Identifier: Apache-2.0 */
/* cache: a hash table of all entries, and a queue of those without pins. */
#include "client/collections/cache.h"

#include <string.h>
#include <sys/queue.h>
#include <uthash.h>

struct entry {
    UT_hash_handle hh;
    TAILQ_ENTRY(entry) in_unpinned;
    const struct redis_pins *last_pinned_by; /* so that repeated lookups add no pins */
    uint32_t pins;
    bool forgotten;
    size_t name_size, size;
    uint8_t data[]; /* the name, then the bytes */
};

struct redis_cache {
    struct entry *entries;
    TAILQ_HEAD(, entry) unpinned;
    size_t bytes, bytes_max, pinned_bytes_max;
};

static size_t memory_of(const struct entry *entry)
{
    return sizeof *entry + entry->name_size + entry->size;
}

static void shrink(struct redis_cache *cache, size_t bytes_max)
{
    struct entry *next = TAILQ_FIRST(&cache->unpinned);
    while (next != NULL && cache->entries != NULL &&
           (cache->bytes > bytes_max || next->forgotten)) {
        struct entry *entry = next;
        next = TAILQ_NEXT(entry, in_unpinned);
        TAILQ_REMOVE(&cache->unpinned, entry, in_unpinned);
        HASH_DELETE(hh, cache->entries, entry);
        cache->bytes -= memory_of(entry);
        kv_free(entry);
    }
}

static void line_up(struct redis_cache *cache, struct entry *entry)
{
    if (entry->forgotten) {
        TAILQ_INSERT_HEAD(&cache->unpinned, entry, in_unpinned);
    } else {
        TAILQ_INSERT_TAIL(&cache->unpinned, entry, in_unpinned);
    }
}

static void use(struct redis_cache *cache, struct entry *entry, struct redis_pins *pins)
{
    if (entry->pins == 0) {
        TAILQ_REMOVE(&cache->unpinned, entry, in_unpinned);
    }
    if (pins != NULL && entry->last_pinned_by != pins) {
        entry->last_pinned_by = pins;
        entry->pins++;
        pins->bytes += memory_of(entry);
        kv_buffer_append(&pins->held, &entry, sizeof(struct entry *));
    }
    if (entry->pins == 0) {
        line_up(cache, entry);
    }
}

static struct entry *entry_of(const struct redis_cache *cache, kv_slice name)
{
    struct entry *entry;
    HASH_FIND(hh, cache->entries, name.data, (unsigned)name.size, entry);
    return entry;
}

struct redis_cache *redis_cache_new(size_t bytes_max)
{
    struct redis_cache *cache = kv_alloc_zero(1, sizeof *cache);
    cache->bytes_max = bytes_max;
    cache->pinned_bytes_max = 2 * bytes_max;
    TAILQ_INIT(&cache->unpinned);
    return cache;
}

void redis_cache_keep_at_most(struct redis_cache *cache, size_t bytes_max)
{
    cache->bytes_max = bytes_max;
}

void redis_cache_destroy(struct redis_cache **cache)
{
    if (*cache != NULL) {
        redis_cache_empty(*cache);
        kv_free(*cache);
        *cache = NULL;
    }
}

bool redis_cache_find(struct redis_cache *cache, kv_slice name, struct redis_pins *pins,
                      kv_slice *ret)
{
    struct entry *entry = entry_of(cache, name);
    if (entry != NULL) {
        use(cache, entry, pins);
        *ret = kv_slice_of(entry->data + entry->name_size, entry->size);
    }
    return entry != NULL;
}

bool redis_cache_add(struct redis_cache *cache, kv_slice name, kv_slice bytes,
                     struct redis_pins *pins)
{
    shrink(cache, cache->bytes_max);
    struct entry *entry = entry_of(cache, name);
    if (entry == NULL && cache->bytes > cache->pinned_bytes_max) {
        return false;
    }
    if (entry == NULL) {
        entry = kv_alloc(sizeof *entry + name.size + bytes.size);
        *entry = (struct entry){.name_size = name.size, .size = bytes.size};
        memcpy(entry->data, name.data, name.size);
        if (bytes.size > 0) {
            memcpy(entry->data + name.size, bytes.data, bytes.size);
        }
        HASH_ADD_KEYPTR(hh, cache->entries, entry->data, (unsigned)name.size, entry);
        cache->bytes += memory_of(entry);
        line_up(cache, entry);
    }
    use(cache, entry, pins);
    return true;
}

void redis_cache_forget(struct redis_cache *cache, kv_slice name)
{
    struct entry *entry = entry_of(cache, name);
    if (entry != NULL) {
        entry->forgotten = true;
        use(cache, entry, /* pins */ NULL);
        shrink(cache, cache->bytes_max);
    }
}

void redis_cache_empty(struct redis_cache *cache)
{
    shrink(cache, 0);
}

void redis_cache_release(struct redis_cache *cache, struct redis_pins *pins)
{
    struct entry **held = (struct entry **)pins->held.data;
    for (size_t i = 0; i < pins->held.size / sizeof(struct entry *); i++) {
        if (held[i]->last_pinned_by == pins) {
            held[i]->last_pinned_by = NULL;
        }
        if (--held[i]->pins == 0) {
            line_up(cache, held[i]);
        }
    }
    if (held != NULL) {
        shrink(cache, cache->bytes_max);
    }
    kv_buffer_close(&pins->held);
    pins->bytes = 0;
}
