/* SPDX-License-Identifier: Apache-2.0 */
/* store_walk: the rows of a range in either direction, as they are or as they were.
 *
 * `kept` is a map above the store's layers. It holds the earlier row, or a tombstone, of each key
 * that has changed since some moment, so both together give the content at that moment. NULL reads
 * the present content. Damage and ownership are as in store.h; a walk is valid until the next
 * change of the store or the map. */
#ifndef PARTITION_STORE_STORE_WALK_H
#define PARTITION_STORE_STORE_WALK_H

#include "partition/store/store.h"

struct store_walk {
    /* Set by the caller. */
    struct store *store;
    const struct kv_map *kept;
    kv_slice from, to; /* inclusive, exclusive; empty: no bound */
    bool backward;

    struct store_cursor cursor;
    struct kv_map_cursor kept_cursor;
    struct kv_map_row next, next_kept;
    bool has_next, has_next_kept;
};

/* False: the key is absent. */
bool store_get_kept(struct store *store, const struct kv_map *kept, kv_slice key,
                    struct kv_map_row *ret);

void store_walk_begin(struct store_walk *walk);

/* False: no row is left. */
bool store_walk_next(struct store_walk *walk, struct kv_map_row *ret);

#endif
