/* SPDX-License-Identifier: Apache-2.0 */
/* store_walk: the rows of a range in either direction, as they are or as they were.
 *
 * `kept` is a stack of maps above the store's layers. They hold the earlier row, or a tombstone, of
 * each key that has changed since some moment, so together with the store they give the content at
 * that moment. NULL reads the present content. Damage and ownership are as in store.h; a walk is
 * valid until the next change of the store or the maps. */
#ifndef PARTITION_STORE_STORE_WALK_H
#define PARTITION_STORE_STORE_WALK_H

#include "partition/store/store.h"

/* Each snapshot of a replica adds at most one map. */
#define STORE_KEPT_MAX 256

/* The first map that has a key decides it. The caller sets `count` and each `map`. The other fields
 * belong to a walk, so a stack serves one walk at a time. */
struct store_kept {
    uint32_t count;
    struct store_kept_layer {
        const struct kv_map *map;
        struct kv_map_cursor cursor;
        struct kv_map_row next;
        bool has_next;
    } layers[STORE_KEPT_MAX];
};

struct store_walk {
    /* Set by the caller. */
    struct store *store;
    struct store_kept *kept;
    kv_slice from, to; /* inclusive, exclusive; empty: no bound */
    bool backward;

    struct store_cursor cursor;
    struct kv_map_row next, next_kept;
    bool has_next, has_next_kept;
};

/* Find the kept row or tombstone of a key. Returns false if the key has not changed. */
bool store_kept_find(const struct store_kept *kept, kv_slice key, struct kv_map_row *ret);

/* False: the key is absent. */
bool store_get_kept(struct store *store, const struct store_kept *kept, kv_slice key,
                    struct kv_map_row *ret);

void store_walk_begin(struct store_walk *walk);

/* The row may be `unread` (store_read). False: no row is left. */
bool store_walk_next(struct store_walk *walk, struct kv_map_row *ret);

/* Return the bytes of all rows and tombstones that walks have passed, plus this overhead for
 * each. */
#define STORE_WALK_ROW_BYTES 64
uint64_t store_walked_bytes(const struct store *store);

#endif
