/* SPDX-License-Identifier: Apache-2.0 */
/* kv_views: see the header. Rows are copied by the stores' observers, because moves and bucket
 * migrations change rows without kv_put_row. */
#include "partition/kv/kv_views.h"

#include "multicast/base/assert.h"

#include <string.h>

static void drop(struct kv_views *views, struct kv_view *view)
{
    uint32_t at = 0;
    while (views->of[at] != view) {
        at++;
    }
    views->of[at] = views->of[--views->count];
    views->bytes -= view->bytes;
    kv_map_destroy(&view->kept[KV_VIEW_ROWS]);
    kv_map_destroy(&view->kept[KV_VIEW_BONDS]);
    kv_free(view);
}

/* [SN3] Of the user who has most, the largest view or the idlest. */
static struct kv_view *victim(const struct kv_views *views, bool for_memory)
{
    struct kv_view *worst = NULL;
    uint64_t most = 0;
    for (uint32_t i = 0; i < views->count; i++) {
        struct kv_view *view = views->of[i];
        uint64_t share = 0;
        for (uint32_t j = 0; j < views->count; j++) {
            if (views->of[j]->user == view->user) {
                share += for_memory ? views->of[j]->bytes : 1;
            }
        }
        if (worst == NULL || share > most ||
            (share == most &&
             (for_memory ? view->bytes > worst->bytes : view->used < worst->used))) {
            worst = view;
            most = share;
        }
    }
    KV_ASSERT(worst != NULL);
    return worst;
}

/* A store shows the old row of a key before the new one, so the first sight is the one to keep. */
static void keep(struct kv_views *views, uint32_t store, const struct kv_map_row *row, bool comes)
{
    for (uint32_t i = 0; i < views->count; i++) {
        struct kv_view *view = views->of[i];
        struct kv_map *kept = view->kept[store];
        struct kv_map_row had;
        if (!wire_range_has(view->range, row->key) || kv_map_get(kept, row->key, &had)) {
            continue;
        }
        const uint64_t before = kv_map_bytes(kept);
        if (comes) {
            kv_map_bury(kept, row->key);
        } else {
            kv_map_put(kept, row->key, row->value, row->version);
        }
        view->bytes += kv_map_bytes(kept) - before;
        views->bytes += kv_map_bytes(kept) - before;
    }
    while (views->bytes > views->bytes_max) {
        drop(views, victim(views, /* for_memory */ true));
    }
}

static void keep_row(void *views, const struct kv_map_row *row, bool comes)
{
    keep(views, KV_VIEW_ROWS, row, comes);
}

static void keep_bond(void *views, const struct kv_map_row *row, bool comes)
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
    if (view != NULL && view->bytes == 0 && wire_range_is_within(range, view->range)) {
        return view->id;
    }
    if (view != NULL && !view->read) { /* else this is a late copy of a request */
        drop(views, view);
    }
    if (views->count == KV_VIEWS_MAX) {
        drop(views, victim(views, /* for_memory */ false));
    }
    views->last_id += views->last_id == UINT64_MAX ? 2 : 1; /* 0 names no view */
    view = kv_alloc(sizeof *view + range.from.size + range.to.size);
    *view = (struct kv_view){.id = views->last_id,
                             .user = command->view.user,
                             .moment = moment,
                             .kept = {kv_map_new(), kv_map_new()},
                             .used = ++views->uses};
    view->range.from = copy_bound(view->bounds, range.from);
    view->range.to = copy_bound(view->bounds + range.from.size, range.to);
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
    for (uint32_t i = views->count; i > 0; i--) {
        if (++views->of[i - 1]->idle > KV_VIEW_IDLE_SWEEPS) {
            drop(views, views->of[i - 1]);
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
