/* SPDX-License-Identifier: Apache-2.0 */
/* kv_views: see the header. Rows are copied by the stores' observers, because moves and bucket
 * migrations change rows without kv_put_row. */
#include "partition/kv/kv_views.h"

#include "multicast/base/assert.h"

#include <string.h>

/* A row's cost beyond kv_map_bytes: its slot in a half-full node, and the allocator's overhead. */
#define ROW_OVERHEAD_BYTES 64

/* Dropping a view below this part of the limit frees too little: all of them together take at most
 * a quarter of the memory. */
#define SMALL_VIEW_PART (UINT64_C(4) * KV_VIEWS_MAX)

/* A view counts as abandoned when a whole interval between two sweeps has passed without a
 * request. */
#define ABANDONED_SWEEPS 2

static_assert(KV_VIEWS_MAX <= STORE_KEPT_MAX, "a stack has room for a map of each view");

static uint64_t bytes_of(const struct kv_map *kept)
{
    return kv_map_bytes(kept) + kv_map_entries(kept) * ROW_OVERHEAD_BYTES;
}

static void put_row(struct kv_map *kept, const struct kv_map_row *row, bool absent)
{
    if (absent) {
        kv_map_bury(kept, row->key);
    } else {
        kv_map_put(kept, row->key, row->value, row->version);
    }
}

static uint32_t index_of(const struct kv_views *views, const struct kv_view *view)
{
    uint32_t at = 0;
    while (views->of[at] != view) {
        at++;
        KV_ASSERT(at < views->count);
    }
    return at;
}

static bool has_key(const struct kv_view *view, kv_slice key)
{
    return wire_range_has(view->range, key) && wire_scope_has(view->scope, key);
}

static bool has_all_keys_of(const struct kv_view *view, const struct kv_view *other)
{
    return view->scope == NULL && wire_range_is_within(other->range, view->range);
}

/* ---- Dropping ---- */

/* The older views that may read rows of this one, newest first. Returns their number. */
static uint32_t find_heirs(const struct kv_views *views, const struct kv_view *view,
                           struct kv_view *ret[KV_VIEWS_MAX])
{
    uint32_t count = 0;
    for (uint32_t i = index_of(views, view); i > 0; i--) {
        struct kv_view *older = views->of[i - 1];
        if (wire_range_meets(view->range, older->range)) {
            ret[count++] = older;
        }
        if (has_all_keys_of(older, view)) {
            break;
        }
    }
    return count;
}

/* The heir takes over the whole map, with its own rows laid over it. */
static void pass_map_on(struct kv_view *view, struct kv_view *heir, uint32_t store)
{
    struct kv_map *own = heir->kept[store];
    struct kv_map_cursor cursor;
    struct kv_map_row row;
    kv_map_seek(own, (kv_slice){0}, &cursor);
    while (kv_map_next(&cursor, &row)) {
        put_row(view->kept[store], &row, row.tombstone);
    }
    heir->kept[store] = view->kept[store];
    view->kept[store] = own;
}

/* [VW1] Each row goes to the next older view that covers it, unless that has an older one. */
static void pass_rows_on(const struct kv_views *views, struct kv_view *view, uint32_t store)
{
    struct kv_view *heirs[KV_VIEWS_MAX];
    struct kv_map_cursor cursor;
    struct kv_map_row row;
    struct kv_map_row older;
    const uint32_t count = find_heirs(views, view, heirs);
    if (count == 1 && has_all_keys_of(heirs[0], view) &&
        kv_map_entries(heirs[0]->kept[store]) < kv_map_entries(view->kept[store])) {
        pass_map_on(view, heirs[0], store); /* copying the smaller map is faster */
        return;
    }
    kv_map_seek(view->kept[store], (kv_slice){0}, &cursor);
    while (count > 0 && kv_map_next(&cursor, &row)) {
        uint32_t i = 0;
        KV_ASSERT(has_key(view, row.key)); /* [VW1] the view that keeps a row has its key */
        while (i < count && !has_key(heirs[i], row.key)) {
            i++;
        }
        if (i < count && !kv_map_get(heirs[i]->kept[store], row.key, &older)) {
            KV_ASSERT(heirs[i]->bytes > 0); /* VW2: it has been reading this row */
            put_row(heirs[i]->kept[store], &row, row.tombstone);
        }
    }
}

static void drop(struct kv_views *views, struct kv_view *view)
{
    for (uint32_t store = 0; store < KV_VIEW_STORES; store++) {
        pass_rows_on(views, view, store);
        kv_map_destroy(&view->kept[store]);
    }
    for (uint32_t i = index_of(views, view); i + 1 < views->count; i++) {
        views->of[i] = views->of[i + 1];
    }
    views->count--;
    kv_free(view->scope);
    kv_free(view);
    views->bytes = 0;
    for (uint32_t i = 0; i < views->count; i++) {
        views->bytes += bytes_of(views->of[i]->kept[KV_VIEW_ROWS]);
        views->bytes += bytes_of(views->of[i]->kept[KV_VIEW_BONDS]);
    }
}

/* Return the memory that a user's views take, or their number. */
static uint64_t share_of_user(const struct kv_views *views, uint32_t user, bool for_memory)
{
    uint64_t share = 0;
    for (uint32_t i = 0; i < views->count; i++) {
        if (views->of[i]->user == user) {
            share += for_memory ? views->of[i]->bytes : 1;
        }
    }
    return share;
}

static bool is_worth_dropping(const struct kv_views *views, const struct kv_view *view)
{
    return view->bytes >= views->bytes_max / SMALL_VIEW_PART ||
           (view->bytes > 0 && view->idle >= ABANDONED_SWEEPS);
}

/* Return whether `view` is dropped before `other`, given that their users have equal shares. */
static bool goes_before(const struct kv_views *views, const struct kv_view *view,
                        const struct kv_view *other, bool for_memory)
{
    if (for_memory && is_worth_dropping(views, view) != is_worth_dropping(views, other)) {
        return is_worth_dropping(views, view);
    }
    return view->used < other->used;
}

/* [SN3] A view that exceeds the limit on its own; else the idlest of the user who has most. */
static struct kv_view *victim(const struct kv_views *views, bool for_memory)
{
    struct kv_view *worst = NULL;
    uint64_t most = 0;
    for (uint32_t i = 0; i < views->count; i++) {
        struct kv_view *view = views->of[i];
        if (for_memory && view->bytes > views->bytes_max) {
            return view;
        }
        const uint64_t share = share_of_user(views, view->user, for_memory);
        if (worst == NULL || share > most ||
            (share == most && goes_before(views, view, worst, for_memory))) {
            worst = view;
            most = share;
        }
    }
    KV_ASSERT(worst != NULL);
    return worst;
}

static void drop_at_limit(struct kv_views *views, bool for_memory)
{
    drop(views, victim(views, for_memory));
    views->limit_drops++;
}

/* ---- Keeping ---- */

/* A store shows the old row of a key before the new one, so the first sight is the one to keep. The
 * search ends at a view that has the key, because all older views read that row or an older one. */
static void keep(struct kv_views *views, uint32_t store, struct kv_map_row *row, bool comes)
{
    uint64_t added = 0;
    for (uint32_t i = views->count; i > 0; i--) {
        struct kv_view *view = views->of[i - 1];
        struct kv_map *kept = view->kept[store];
        struct kv_map_row had;
        if (!has_key(view, row->key)) {
            continue;
        }
        if (kv_map_get(kept, row->key, &had)) {
            break;
        }
        if (added == 0) {
            const uint64_t before = bytes_of(kept);
            (void)store_read(views->stores[store], row); /* damage voids the whole state */
            put_row(kept, row, /* absent */ comes);
            added = bytes_of(kept) - before;
        }
        view->bytes += added;
    }
    views->bytes += added;
    while (views->bytes > views->bytes_max) {
        drop_at_limit(views, /* for_memory */ true);
    }
}

static void keep_row(void *views, struct kv_map_row *row, bool comes)
{
    keep(views, KV_VIEW_ROWS, row, comes);
}

static void keep_bond(void *views, struct kv_map_row *row, bool comes)
{
    keep(views, KV_VIEW_BONDS, row, comes);
}

/* Never from an observer. A BFT replica has an observer of its own, and no views. */
static void observe(struct kv_views *views)
{
    if (views->observing != (views->count > 0)) {
        views->observing = views->count > 0;
        store_observe(views->stores[KV_VIEW_ROWS], views->observing ? keep_row : NULL, views);
        store_observe(views->stores[KV_VIEW_BONDS], views->observing ? keep_bond : NULL, views);
    }
}

/* ---- Requests ---- */

struct kv_view *kv_views_find(struct kv_views *views, const struct wire_command *command)
{
    for (uint32_t i = 0; i < views->count; i++) {
        struct kv_view *view = views->of[i];
        if (view->id == command->view.id && view->user == command->view.user) {
            view->used = ++views->uses;
            view->idle = 0;
            return view;
        }
    }
    return NULL;
}

struct store_kept *kv_views_kept(struct kv_views *views, const struct kv_view *view, uint32_t store)
{
    struct store_kept *stack = &views->stacks[store];
    KV_ASSERT(views->observing); /* VW2: no change has escaped the maps */
    stack->count = 0;
    for (uint32_t i = index_of(views, view); i < views->count; i++) {
        const struct kv_view *newer = views->of[i];
        if (kv_map_entries(newer->kept[store]) > 0 && wire_range_meets(newer->range, view->range)) {
            stack->layers[stack->count++].map = newer->kept[store];
        }
    }
    return stack;
}

bool kv_view_is_unchanged(const struct kv_view *view, struct wire_range range)
{
    KV_ASSERT(view->bytes > 0 || kv_map_entries(view->kept[KV_VIEW_ROWS]) == 0);
    return view->bytes == 0 && wire_range_is_within(range, view->range);
}

static kv_slice copy_bound(uint8_t *to, kv_slice bound)
{
    if (bound.size > 0) {
        memcpy(to, bound.data, bound.size);
    }
    return kv_slice_of(to, bound.size);
}

uint64_t kv_views_open(struct kv_views *views, const struct wire_command *command,
                       struct machine_moment moment)
{
    const struct wire_range range = wire_command_range(command);
    struct kv_view *view = kv_views_find(views, command);
    if (view != NULL && kv_view_is_unchanged(view, range) && !view->outdated) {
        return view->id;
    }
    if (view != NULL && !view->read) { /* if it was read, this request is a late copy */
        drop(views, view);
    }
    if (views->count == KV_VIEWS_MAX) {
        drop_at_limit(views, /* for_memory */ false);
    }
    views->last_id += views->last_id == UINT64_MAX ? 2 : 1; /* 0 names no view */
    view = kv_alloc(sizeof *view + range.from.size + range.to.size);
    *view = (struct kv_view){.id = views->last_id,
                             .user = command->view.user,
                             .scope = wire_scope_new(command),
                             .moment = moment,
                             .kept = {kv_map_new(), kv_map_new()},
                             .used = ++views->uses};
    view->range.from = copy_bound(view->bounds, range.from);
    view->range.to = copy_bound(view->bounds + range.from.size, range.to);
    KV_ASSERT(views->count < KV_VIEWS_MAX && view->id != 0);
    KV_ASSERT(views->count == 0 || views->of[views->count - 1]->id != view->id);
    views->of[views->count++] = view;
    observe(views);
    return view->id;
}

void kv_views_close(struct kv_views *views, const struct wire_command *command)
{
    struct kv_view *view = kv_views_find(views, command);
    if (view != NULL) {
        drop(views, view);
        observe(views);
    }
}

bool kv_views_sweep(struct kv_views *views)
{
    /* The oldest go first, so that no rows are passed on to a view that is about to go. */
    for (uint32_t i = 0; i < views->count;) {
        views->of[i]->idle++;
        if (views->of[i]->idle > KV_VIEW_IDLE_SWEEPS) {
            drop(views, views->of[i]);
            views->idle_drops++;
        } else {
            i++;
        }
    }
    observe(views);
    return views->count > 0;
}

void kv_views_clear(struct kv_views *views)
{
    while (views->count > 0) {
        drop(views, views->of[0]);
    }
    observe(views);
}
