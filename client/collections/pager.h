/* SPDX-License-Identifier: Apache-2.0 */
/* pager: the memory and the pages of one computation. [gate.md, GT34]
 *
 * Commands are written as if a whole collection were in memory. One that needs a page which is not
 * in the cache is left by longjmp. The caller fetches what is `wanted`, clears the pager and
 * computes again. So a command takes all its memory from here, and holds nothing else but its
 * reply.
 *
 * Pure; one thread at a time. It must not be moved while it has memory. */
#ifndef CLIENT_GATE_REDIS_PAGER_H
#define CLIENT_GATE_REDIS_PAGER_H

#include <setjmp.h>
#include <sys/queue.h>

#include "client/collections/cache.h"

/* The limit on pinned pages and working memory together. */
#define REDIS_PAGER_BYTES_MAX ((size_t)512 * 1024 * 1024)

#define REDIS_PAGES_BROKEN                                                                         \
    "ERR a page of this collection is missing or corrupt: it was changed outside the gateway; "    \
    "DEL still works"

struct redis_wanted {
    kv_slice name;
    size_t bytes; /* an estimate */
};

/* Tells the partition of a stored key, without side effects. Zero: pages may go anywhere. */
struct redis_placement {
    uint32_t (*partition_of)(const void *map, kv_slice key);
    const void *map;
};

/* Set `cache`, and `placement` for writing; the rest begins as zero. */
struct redis_pager {
    struct redis_cache *cache;
    struct redis_placement placement;
    bool converts;    /* a flat collection that grows may become a paged one */
    uint32_t fetches; /* the fetches so far; read-ahead grows with their number */

    /* These last until the pager is cleared. */
    struct kv_buffer wanted; /* an array of struct redis_wanted */
    const char *error;       /* the reason why the computation failed, unless pages are wanted */
    size_t bytes;
    LIST_HEAD(, redis_block) blocks;

    struct redis_pins pins; /* until it is closed */
    jmp_buf *escape;
};

/* Call a function that may be left by redis_pager_leave. Returns false if it was left. */
bool redis_pager_try(struct redis_pager *pager, void (*work)(void *context), void *context);

/* Leave that function. The error is NULL if the reason is that pages are wanted. */
[[noreturn]] void redis_pager_leave(struct redis_pager *pager, const char *error);

/* Leave that function if the pager has too much memory. */
void redis_pager_check(struct redis_pager *pager);

/* Memory that lasts until the pager is cleared. Resizing NULL allocates, and zeroes what is new. */
void *redis_pager_resize(struct redis_pager *pager, void *memory, size_t size);
kv_slice redis_pager_keep(struct redis_pager *pager, kv_slice bytes);

/* Find and pin a cached page. False: it is not cached, and is wanted now. */
bool redis_pager_find(struct redis_pager *pager, struct redis_wanted page, kv_slice *ret);

void redis_pager_clear(struct redis_pager *pager);

/* Clear the pager and release its pages. It can be used again. */
void redis_pager_close(struct redis_pager *pager);

#endif
