/* SPDX-License-Identifier: Apache-2.0 */
/* store_walk: merges the rows of the store with those of the kept maps. */
#include "partition/store/store_walk.h"

#include "partition/store/store_internal.h"

bool store_kept_find(const struct store_kept *kept, kv_slice key, struct kv_map_row *ret)
{
    for (uint32_t i = 0; kept != NULL && i < kept->count; i++) {
        if (kv_map_get(kept->layers[i].map, key, ret)) {
            return true;
        }
    }
    return false;
}

bool store_get_kept(struct store *store, const struct store_kept *kept, kv_slice key,
                    struct kv_map_row *ret)
{
    return store_kept_find(kept, key, ret) ? !ret->tombstone : store_get(store, key, ret);
}

static bool comes_first(const struct store_walk *walk, kv_slice key, kv_slice other)
{
    const int order = kv_slice_compare(key, other);
    return walk->backward ? order > 0 : order < 0;
}

/* Move the next kept row into walk->next_kept, and take all maps past its key. */
static void advance_kept(struct store_walk *walk)
{
    const uint32_t count = walk->kept == NULL ? 0 : walk->kept->count;
    walk->has_next_kept = false;
    for (uint32_t i = 0; i < count; i++) {
        const struct store_kept_layer *layer = &walk->kept->layers[i];
        if (layer->has_next &&
            (!walk->has_next_kept || comes_first(walk, layer->next.key, walk->next_kept.key))) {
            walk->next_kept = layer->next;
            walk->has_next_kept = true;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        struct store_kept_layer *layer = &walk->kept->layers[i];
        if (layer->has_next && kv_slice_equal(layer->next.key, walk->next_kept.key)) {
            layer->has_next = walk->backward
                                  ? kv_map_before(layer->map, layer->next.key, &layer->next)
                                  : kv_map_next(&layer->cursor, &layer->next);
        }
    }
}

void store_walk_begin(struct store_walk *walk)
{
    for (uint32_t i = 0; walk->kept != NULL && i < walk->kept->count; i++) {
        struct store_kept_layer *layer = &walk->kept->layers[i];
        if (walk->backward) {
            layer->has_next = kv_map_before(layer->map, walk->to, &layer->next);
        } else {
            kv_map_seek(layer->map, walk->from, &layer->cursor);
            layer->has_next = kv_map_next(&layer->cursor, &layer->next);
        }
    }
    advance_kept(walk);
    if (walk->backward) {
        walk->has_next = store_before(walk->store, walk->to, &walk->next);
    } else {
        store_seek(walk->store, walk->from, &walk->cursor);
        walk->has_next = store_next_stat(&walk->cursor, &walk->next);
    }
}

/* Advance by one row, which may be a tombstone of the kept maps. */
static bool step(struct store_walk *walk, struct kv_map_row *ret)
{
    if (!walk->has_next && !walk->has_next_kept) {
        return false;
    }
    const bool kept = walk->has_next_kept &&
                      (!walk->has_next || !comes_first(walk, walk->next.key, walk->next_kept.key));
    *ret = kept ? walk->next_kept : walk->next;
    if (walk->backward ? kv_slice_compare(ret->key, walk->from) < 0
                       : walk->to.size > 0 && kv_slice_compare(ret->key, walk->to) >= 0) {
        return false;
    }
    if (!kept || (walk->has_next && kv_slice_equal(walk->next.key, ret->key))) {
        walk->has_next = walk->backward ? store_before(walk->store, ret->key, &walk->next)
                                        : store_next_stat(&walk->cursor, &walk->next);
    }
    if (kept) {
        advance_kept(walk);
    }
    return true;
}

bool store_walk_next(struct store_walk *walk, struct kv_map_row *ret)
{
    while (step(walk, ret)) {
        walk->store->walked_bytes += STORE_WALK_ROW_BYTES + ret->key.size + ret->value.size;
        if (!ret->tombstone) {
            return true;
        }
    }
    return false;
}

uint64_t store_walked_bytes(const struct store *store)
{
    return store->walked_bytes;
}
