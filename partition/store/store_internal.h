/* SPDX-License-Identifier: Apache-2.0 */
/* store_internal: what the files of the store share. */
#ifndef KV_STORE_STORE_INTERNAL_H
#define KV_STORE_STORE_INTERNAL_H

#include "partition/store/store.h"

struct store {
    enum status damage;
    struct kv_map *live;
    struct kv_map *frozen; /* NULL: none */
    struct store_base base;
    struct store_sum below;      /* rows of lower layers that the live one does not hide */
    struct store_sum frozen_sum; /* of the content at the freeze */
    struct kv_map *spans;        /* store_spans.c; NULL: none */
    uint64_t walked_bytes, work_bytes;
    store_observer *see; /* NULL: nobody looks */
    void *see_context;
};
_Static_assert(offsetof(struct store, damage) == 0, "store_status reads it there");

static inline bool store_has_below(const struct store *store)
{
    return store->frozen != NULL || store->base.ops != NULL;
}

/* Remember the first damage. */
static inline void store_damage(struct store *store, enum status status)
{
    if (store->damage == STATUS_OK) {
        store->damage = status;
    }
}

/* ---- store_cursor.c ---- */

/* The last row below `to`, or the last of all if that is empty. It may be `unread`. False: there is
 * none. */
bool store_before(struct store *store, kv_slice to, struct kv_map_row *ret);

/* ---- store_spans.c ---- */

/* No row lies strictly between its bounds. They borrow from the spans until those change. */
struct store_span {
    kv_slice low, high;
};

/* The span that covers the keys just above `key`, or just below it. False: there is none. */
bool store_span_above(const struct store *store, kv_slice key, struct store_span *ret);
bool store_span_below(const struct store *store, kv_slice key, struct store_span *ret);

/* Remember a span, joined with those that it overlaps. `high` is a key. */
void store_spans_add(struct store *store, struct store_span span);

/* The key is about to get a row. */
void store_spans_split(struct store *store, kv_slice key);

void store_spans_check(struct store *store);

#endif
