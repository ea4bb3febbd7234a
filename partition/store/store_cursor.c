/* SPDX-License-Identifier: Apache-2.0 */
/* store_cursor: the rows of all layers in key order. The next row of each layer is at hand; the smallest key goes first, and of
 * equal keys the upper layer's, while those below it are passed over. */
#include "multicast/base/limits.h"
#include "partition/store/store_internal.h"

/* So many tombstones in a row are worth a span. */
#define SPAN_TOMBSTONES_MIN 16

static void cursor_advance_map(struct store_cursor *cursor, uint32_t layer)
{
    cursor->has[layer] = kv_map_next(&cursor->maps[layer], &cursor->rows[layer]);
}

static void cursor_advance_base(struct store_cursor *cursor, kv_slice from, bool behind)
{
    const struct store_base *base = &cursor->store->base;
    const enum status status =
        base->ops->next(base->state, from, behind, &cursor->rows[STORE_BASE]);
    cursor->has[STORE_BASE] = status == STATUS_OK;
    if (status != STATUS_OK && status != STATUS_END) {
        store_damage(cursor->store, status);
    }
}

static void cursor_seek(struct store_cursor *ret, kv_slice from)
{
    const struct store *store = ret->store;
    kv_map_seek(store->live, from, &ret->maps[STORE_LIVE]);
    cursor_advance_map(ret, STORE_LIVE);
    ret->has[STORE_FROZEN] = false;
    if (store->frozen != NULL) {
        kv_map_seek(store->frozen, from, &ret->maps[STORE_FROZEN]);
        cursor_advance_map(ret, STORE_FROZEN);
    }
    ret->has[STORE_BASE] = false;
    if (store->base.ops != NULL) {
        cursor_advance_base(ret, from, /* behind */ false);
    }
}

/* The layer whose row comes next; STORE_LAYERS: none. */
static uint32_t cursor_first(const struct store_cursor *cursor)
{
    uint32_t first = STORE_LAYERS;
    for (uint32_t layer = 0; layer < STORE_LAYERS; layer++) {
        if (cursor->has[layer] &&
            (first == STORE_LAYERS ||
             kv_slice_compare(cursor->rows[layer].key, cursor->rows[first].key) < 0)) {
            first = layer;
        }
    }
    return first;
}

/* Take all layers past the key of the first one. */
static void cursor_pass(struct store_cursor *cursor, uint32_t first)
{
    const kv_slice key = cursor->rows[first].key;
    for (uint32_t layer = first; layer < STORE_LAYERS; layer++) {
        if (!cursor->has[layer] || !kv_slice_equal(cursor->rows[layer].key, key)) {
            continue;
        }
        if (layer == STORE_BASE) {
            cursor_advance_base(cursor, key, /* behind */ true);
        } else {
            cursor_advance_map(cursor, layer);
        }
    }
}

/* Pass the tombstones at the cursor. There is no row between `low` and the cursor. Returns the
 * layer whose row comes next. */
static uint32_t cursor_skip(struct store_cursor *cursor, kv_slice low)
{
    struct store_span passed = {.low = low}, known;
    uint32_t tombstones = 0, first;
    while ((first = cursor_first(cursor)) < STORE_LAYERS && cursor->rows[first].tombstone) {
        passed.high = cursor->rows[first].key;
        if (store_span_above(cursor->store, passed.high, &known)) {
            passed.high = known.high;
            tombstones = SPAN_TOMBSTONES_MIN;
            cursor_seek(cursor, known.high);
        } else {
            tombstones++;
            cursor_pass(cursor, first);
        }
    }
    if (tombstones >= SPAN_TOMBSTONES_MIN) {
        store_spans_add(cursor->store, passed);
    }
    return first;
}

void store_seek(struct store *store, kv_slice from, struct store_cursor *ret)
{
    ret->store = store;
    if (!store_has_below(store)) {
        kv_map_seek(store->live, from, &ret->maps[STORE_LIVE]);
        return;
    }
    cursor_seek(ret, from);
    (void)cursor_skip(ret, from);
}

bool store_next_stat(struct store_cursor *cursor, struct kv_map_row *ret)
{
    if (!store_has_below(cursor->store)) {
        return kv_map_next(&cursor->maps[STORE_LIVE], ret);
    }
    uint32_t first = cursor_first(cursor);
    if (first < STORE_LAYERS && cursor->rows[first].tombstone) {
        first = cursor_skip(cursor, cursor->rows[first].key);
    }
    if (first == STORE_LAYERS) {
        return false;
    }
    *ret = cursor->rows[first];
    cursor_pass(cursor, first);
    return true;
}

bool store_next(struct store_cursor *cursor, struct kv_map_row *ret)
{
    struct kv_map_row row;
    if (!store_next_stat(cursor, &row) ||
        (row.unread != NULL && !store_read(cursor->store, &row))) {
        return false;
    }
    *ret = row;
    return true;
}

/* The last row or tombstone below `to`. Leaves are not chained backward, so it searches every
 * layer. */
static bool layers_before(struct store *store, kv_slice to, struct kv_map_row *ret)
{
    const struct kv_map *const maps[] = {store->frozen, store->live};
    const enum status status =
        store->base.ops == NULL ? STATUS_END : store->base.ops->before(store->base.state, to, ret);
    bool found = status == STATUS_OK;
    if (!found && status != STATUS_END) {
        store_damage(store, status);
        return false;
    }
    for (size_t i = 0; i < sizeof maps / sizeof maps[0]; i++) {
        struct kv_map_row row;
        if (maps[i] != NULL && kv_map_before(maps[i], to, &row) &&
            (!found || kv_slice_compare(row.key, ret->key) >= 0)) {
            *ret = row;
            found = true;
        }
    }
    return found;
}

bool store_before(struct store *store, kv_slice to, struct kv_map_row *ret)
{
    struct store_span passed = {.high = to.size <= KV_KEY_BYTES_MAX ? to : (kv_slice){0}}, known;
    uint32_t tombstones = 0;
    bool found = layers_before(store, to, ret);
    while (found && ret->tombstone) {
        passed.high = passed.high.size == 0 ? ret->key : passed.high;
        passed.low = ret->key;
        if (store_span_below(store, passed.low, &known)) {
            passed.low = known.low;
            tombstones = SPAN_TOMBSTONES_MIN;
            found = known.low.size > 0 &&
                    (store_stat(store, known.low, ret) || layers_before(store, known.low, ret));
        } else {
            tombstones++;
            found = layers_before(store, passed.low, ret);
        }
    }
    if (tombstones >= SPAN_TOMBSTONES_MIN) {
        store_spans_add(store, passed);
    }
    return found;
}
