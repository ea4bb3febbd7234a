/* SPDX-License-Identifier: Apache-2.0 */
/* store_fetch: see the header. */
#include "partition/store/store_fetch.h"

#include "partition/store/store_internal.h"

static bool can_fetch(const struct store *store, const struct kv_fetch *fetch)
{
    return store->base.sum.count > 0 && store->base.ops->fetch != NULL && !kv_fetch_is_full(fetch);
}

static void fetch_row(const struct store *store, kv_slice key, struct kv_fetch *fetch)
{
    const struct store_need need = {.from = key, .rows = 1};
    store->base.ops->fetch(store->base.state, &need, fetch);
}

void store_fetch_key(struct store *store, kv_slice key, struct kv_fetch *fetch)
{
    struct kv_map_row row;
    if (can_fetch(store, fetch) && !kv_map_get(store->live, key, &row) &&
        (store->frozen == NULL || !kv_map_get(store->frozen, key, &row))) {
        fetch_row(store, key, fetch);
    }
}

void store_fetch(struct store *store, const struct store_need *need, struct kv_fetch *fetch)
{
    struct store_need rest = *need;
    struct store_span span;
    if (!can_fetch(store, fetch)) {
        return;
    }
    if (need->backward ? store_span_below(store, need->from, &span)
                       : store_span_above(store, need->from, &span)) {
        fetch_row(store, need->from, fetch); /* a cursor reads it before it jumps */
        rest.from = need->backward ? span.low : span.high;
        rest.rows = rest.from.size == 0 ? 0 : rest.rows;
    }
    store->base.ops->fetch(store->base.state, &rest, fetch);
}

void store_await(struct store *store, const struct store_need *need)
{
    for (uint32_t round = 0; round < KV_FETCH_WAIT_ROUNDS_MAX; round++) {
        struct kv_fetch fetch = {.pages_max = KV_FETCH_WAIT_PAGES_MAX};
        store_fetch(store, need, &fetch);
        if (!kv_fetch_wait(&fetch)) {
            return;
        }
    }
}
