/* SPDX-License-Identifier: Apache-2.0 */
/* paged: the gateway's own decoder reads the head. Each pass over the trees names the inner pages
 * of the next level, until it needs no more. */
#include "client/collections/paged.h"

#include <stdlib.h>
#include <string.h>

#include "client/collections/collection.h"

static bool has_front(kv_slice key, kv_slice front, size_t size_min)
{
    return key.size >= front.size && key.size >= size_min &&
           memcmp(key.data, front.data, front.size) == 0;
}

/* Bytes that only begin like a head are a value like any other. */
static bool is_valid_head(kv_slice key, kv_slice value)
{
    if (!redis_is_head(value) || redis_kind_of(value) == REDIS_STRING) {
        return false;
    }
    struct redis_pager pager = {0};
    const bool valid = redis_collection_open(&pager, key, value) != NULL;
    redis_pager_clear(&pager);
    return valid;
}

enum redis_row_kind redis_row_kind_of(kv_slice key, kv_slice value)
{
    if (!redis_is_own_key(key) || redis_database_of(key) != 0) {
        return is_valid_head(key, value) ? REDIS_ROW_HEAD : REDIS_ROW_PLAIN;
    }
    if (has_front(key, REDIS_OWN_KEY("G"), REDIS_RECORD_FRONT)) {
        return REDIS_ROW_RECORD;
    }
    if (has_front(key, REDIS_OWN_KEY("P"), REDIS_PAGE_FRONT)) {
        return REDIS_ROW_PAGE;
    }
    const bool transient =
        kv_slice_equal(key, REDIS_OWN_KEY("messages")) || kv_slice_equal(key, REDIS_PAGING_KEY) ||
        has_front(key, REDIS_OWN_KEY("U"), 0) || has_front(key, REDIS_OWN_KEY("I"), 0) ||
        has_front(key, REDIS_OWN_KEY("cursor\0"), 0) || has_front(key, REDIS_OWN_KEY("M"), 0);
    return transient ? REDIS_ROW_TRANSIENT : REDIS_ROW_PLAIN;
}

struct listing {
    struct redis_pager pager;
    kv_slice key, head;
    struct redis_paged *paged;
};

static void list_trees(void *context)
{
    struct listing *listing = context;
    struct redis_collection *collection =
        redis_collection_open(&listing->pager, listing->key, listing->head);
    if (collection == NULL) {
        redis_pager_leave(&listing->pager, REDIS_PAGES_BROKEN);
    }
    listing->paged->generation = collection->home.generation;
    listing->paged->epoch = collection->home.epoch;
    kv_buffer_clear(&listing->paged->ids);
    for (int i = 0; i < REDIS_TREES; i++) {
        redis_tree_list_pages(&collection->trees[i], &listing->paged->ids);
    }
}

/* The pages stay pinned, so the next pass gets one level further. */
static bool fetch_wanted(struct redis_pager *pager, redis_page_source source, void *context)
{
    const struct redis_wanted *wanted = (const void *)pager->wanted.data;
    for (size_t i = 0; i < pager->wanted.size / sizeof *wanted; i++) {
        kv_slice bytes;
        if (!source(context, wanted[i].name, &bytes) ||
            !redis_cache_add(pager->cache, wanted[i].name, bytes, &pager->pins)) {
            return false;
        }
    }
    return true;
}

static int compare_ids(const void *left, const void *right)
{
    return memcmp(left, right, REDIS_PAGE_ID_BYTES);
}

/* False: the trees reach one page twice, which no gateway writes. */
static bool sort_ids(struct redis_paged *paged)
{
    const size_t count = redis_paged_count(paged);
    if (count > 0) {
        qsort(paged->ids.data, count, REDIS_PAGE_ID_BYTES, compare_ids);
    }
    for (size_t i = 1; i < count; i++) {
        const uint8_t *id = paged->ids.data + i * REDIS_PAGE_ID_BYTES;
        if (compare_ids(id - REDIS_PAGE_ID_BYTES, id) == 0) {
            return false;
        }
    }
    return true;
}

bool redis_paged_list(kv_slice key, kv_slice head, redis_page_source source, void *context,
                      struct redis_paged *ret)
{
    struct listing listing = {.pager.cache = redis_cache_new(REDIS_PAGER_BYTES_MAX),
                              .key = key,
                              .head = head,
                              .paged = ret};
    struct redis_pager *pager = &listing.pager;
    *ret = (struct redis_paged){0};
    bool whole = redis_pager_try(pager, list_trees, &listing);
    while (whole && pager->wanted.size > 0) { /* The height of a tree limits the passes. */
        whole = fetch_wanted(pager, source, context);
        redis_pager_clear(pager);
        whole = whole && redis_pager_try(pager, list_trees, &listing);
    }
    redis_pager_close(pager);
    redis_cache_destroy(&pager->cache);
    whole = whole && sort_ids(ret);
    if (!whole) {
        kv_buffer_clear(&ret->ids);
    }
    return whole;
}

bool redis_paged_has(const struct redis_paged *paged, const uint8_t *id)
{
    const size_t count = redis_paged_count(paged);
    return count > 0 &&
           bsearch(id, paged->ids.data, count, REDIS_PAGE_ID_BYTES, compare_ids) != NULL;
}
