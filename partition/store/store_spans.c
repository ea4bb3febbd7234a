/* SPDX-License-Identifier: Apache-2.0 */
/* store_spans: ranges that a cursor has found to hold only tombstones, so that the next one can
 * jump over them. Without them a queue would pass all its deleted rows for each row that it reads.
 *
 * A span is a row of a map: its key is the upper bound, and its value the lower one. Both bounds
 * are exclusive, and spans do not overlap (Y5). */
#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/base/limits.h"
#include "partition/store/store_internal.h"

/* At most 4 MiB. A checkpoint's tombstones seldom form more runs that are worth a span. */
#define SPANS_MAX 4096

/* A bound that stays valid while the map changes. */
struct bound {
    uint8_t bytes[KV_KEY_BYTES_MAX];
};

static kv_slice copy_bound(kv_slice key, struct bound *room)
{
    KV_ASSERT(key.size <= sizeof room->bytes);
    return kv_slice_of(key.size == 0 ? room->bytes : memcpy(room->bytes, key.data, key.size),
                       key.size);
}

/* The first span whose upper bound is above `key`, or equal to it if `inclusive`. */
static bool first_span(const struct store *store, kv_slice key, bool inclusive,
                       struct store_span *ret)
{
    struct kv_map_cursor cursor;
    struct kv_map_row row;
    if (store->spans == NULL) {
        return false;
    }
    kv_map_seek(store->spans, key, &cursor);
    while (kv_map_next(&cursor, &row)) {
        if (inclusive || !kv_slice_equal(row.key, key)) {
            *ret = (struct store_span){.low = row.value, .high = row.key};
            return true;
        }
    }
    return false;
}

bool store_span_above(const struct store *store, kv_slice key, struct store_span *ret)
{
    return first_span(store, key, /* inclusive */ false, ret) &&
           kv_slice_compare(ret->low, key) <= 0;
}

bool store_span_below(const struct store *store, kv_slice key, struct store_span *ret)
{
    return first_span(store, key, /* inclusive */ true, ret) && kv_slice_compare(ret->low, key) < 0;
}

void store_spans_add(struct store *store, struct store_span span)
{
    struct bound rooms[3];
    struct store_span other;
    if (store->damage != STATUS_OK || span.low.size > KV_KEY_BYTES_MAX ||
        kv_slice_compare(span.low, span.high) >= 0) {
        return;
    }
    span = (struct store_span){copy_bound(span.low, &rooms[0]), copy_bound(span.high, &rooms[1])};
    while (first_span(store, span.low, /* inclusive */ false, &other) &&
           kv_slice_compare(other.low, span.high) < 0) {
        if (kv_slice_compare(other.low, span.low) < 0) {
            span.low = copy_bound(other.low, &rooms[0]);
        }
        if (kv_slice_compare(other.high, span.high) > 0) {
            span.high = copy_bound(other.high, &rooms[1]);
        }
        (void)kv_map_remove(store->spans, copy_bound(other.high, &rooms[2]));
    }
    if (store->spans != NULL && kv_map_count(store->spans) == SPANS_MAX) {
        kv_map_destroy(&store->spans);
    }
    store->spans = store->spans == NULL ? kv_map_new() : store->spans;
    kv_map_put(store->spans, span.high, span.low, (kv_timestamp){0});
}

/* Both halves are kept, because the new row may be a queue's next one to go. */
void store_spans_split(struct store *store, kv_slice key)
{
    struct bound rooms[2];
    struct store_span span;
    if (!store_span_above(store, key, &span) || kv_slice_equal(span.low, key)) {
        return;
    }
    const kv_slice low = copy_bound(span.low, &rooms[0]);
    kv_map_put(store->spans, copy_bound(span.high, &rooms[1]), key, (kv_timestamp){0});
    if (kv_map_count(store->spans) < SPANS_MAX) {
        kv_map_put(store->spans, key, low, (kv_timestamp){0});
    }
}

void store_spans_check(struct store *store)
{
    struct kv_map *spans = store->spans;
    struct kv_map_cursor cursor;
    struct kv_map_row span;
    kv_slice before = {0};
    if (spans == NULL) {
        return;
    }
    KV_ASSERT(kv_map_count(spans) <= SPANS_MAX);
    for (kv_map_seek(spans, before, &cursor); kv_map_next(&cursor, &span); before = span.key) {
        struct store_cursor rows;
        struct kv_map_row row;
        KV_ASSERT(kv_slice_compare(before, span.value) <= 0);
        store->spans = NULL; /* or the cursor would believe what is to be checked */
        store_seek(store, span.value, &rows);
        bool found = store_next(&rows, &row);
        if (found && kv_slice_equal(row.key, span.value)) {
            found = store_next(&rows, &row);
        }
        KV_ASSERT(!found || kv_slice_compare(row.key, span.key) >= 0 ||
                  store->damage != STATUS_OK); /* [Y5] a span holds no row */
        kv_map_destroy(&store->spans);
    }
    store->spans = spans;
}
