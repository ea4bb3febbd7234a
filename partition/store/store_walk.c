/* SPDX-License-Identifier: Apache-2.0 */
/* store_walk: forward it merges two cursors. Leaves are not chained backward, so each backward step
 * searches every layer. */
#include "partition/store/store_walk.h"

#include "partition/store/store_internal.h"

bool store_get_kept(struct store *store, const struct kv_map *kept, kv_slice key,
                    struct kv_map_row *ret)
{
    return kept != NULL && kv_map_get(kept, key, ret) ? !ret->tombstone
                                                      : store_get(store, key, ret);
}

void store_walk_begin(struct store_walk *walk)
{
    walk->has_next = walk->has_next_kept = false;
    if (walk->backward) {
        return;
    }
    store_seek(walk->store, walk->from, &walk->cursor);
    walk->has_next = store_next(&walk->cursor, &walk->next);
    if (walk->kept != NULL) {
        kv_map_seek(walk->kept, walk->from, &walk->kept_cursor);
        walk->has_next_kept = kv_map_next(&walk->kept_cursor, &walk->next_kept);
    }
}

/* Both steps may give a tombstone. */
static bool step_forward(struct store_walk *walk, struct kv_map_row *ret)
{
    if (!walk->has_next && !walk->has_next_kept) {
        return false;
    }
    const int order = !walk->has_next_kept ? -1
                      : !walk->has_next    ? 1
                                           : kv_slice_compare(walk->next.key, walk->next_kept.key);
    *ret = order < 0 ? walk->next : walk->next_kept;
    if (order <= 0) {
        walk->has_next = store_next(&walk->cursor, &walk->next);
    }
    if (order >= 0) {
        walk->has_next_kept = kv_map_next(&walk->kept_cursor, &walk->next_kept);
    }
    return walk->to.size == 0 || kv_slice_compare(ret->key, walk->to) < 0;
}

static bool step_backward(struct store_walk *walk, struct kv_map_row *ret)
{
    struct store *store = walk->store;
    const struct kv_map *const maps[] = {store->frozen, store->live, walk->kept};
    const enum status status = store->base.ops == NULL
                                   ? STATUS_END
                                   : store->base.ops->before(store->base.state, walk->to, ret);
    bool found = status == STATUS_OK;
    if (!found && status != STATUS_END) {
        store_damage(store, status);
        return false;
    }
    for (size_t i = 0; i < sizeof maps / sizeof maps[0]; i++) {
        struct kv_map_row row;
        if (maps[i] != NULL && kv_map_before(maps[i], walk->to, &row) &&
            (!found || kv_slice_compare(row.key, ret->key) >= 0)) {
            *ret = row;
            found = true;
        }
    }
    if (found) {
        walk->to = ret->key;
    }
    return found && kv_slice_compare(ret->key, walk->from) >= 0;
}

bool store_walk_next(struct store_walk *walk, struct kv_map_row *ret)
{
    while (walk->backward ? step_backward(walk, ret) : step_forward(walk, ret)) {
        if (!ret->tombstone) {
            return true;
        }
    }
    return false;
}
