/* SPDX-License-Identifier: Apache-2.0 */
/* kv_lists: see the header. */
#include "partition/kv/kv_lists.h"

#include <string.h>

#include "multicast/base/little_endian.h"
#include "partition/command/footprint.h"

#define WALK_ROWS_MAX 256

/* What a decision has for each key besides the key: its length and its partition. */
#define ITEM_BYTES_MIN 3

/* Repetitions are removed from a packed list when they may be more than one part in so many. */
#define REPEATED_SHARE 5

/* ---- The two forms of a list ---- */

static size_t packed_size(kv_slice key)
{
    return sizeof(uint16_t) + key.size;
}

static void append(struct kv_lists *lists, struct kv_list *list, kv_slice key)
{
    kv_le_write_u16(&list->packed, (uint16_t)key.size);
    kv_buffer_append(&list->packed, key.data, key.size);
    lists->packed_bytes += packed_size(key);
}

static kv_slice next_packed(struct kv_le_reader *reader)
{
    const uint16_t size = kv_le_read_u16(reader);
    return kv_slice_of(kv_le_read_bytes(reader, size), size);
}

/* The caller closes the result. */
static struct kv_buffer take_packed(struct kv_lists *lists, struct kv_list *list)
{
    const struct kv_buffer packed = list->packed;
    lists->packed_bytes -= packed.size;
    list->packed = (struct kv_buffer){0};
    list->put_bytes = 0;
    return packed;
}

static void insert(struct kv_lists *lists, struct kv_list *list, kv_slice key)
{
    struct kv_listed *listed = NULL;
    /* The low bits choose the bucket, and so are equal for all keys of a list. */
    const unsigned hash = (unsigned)(XXH3_64bits(key.data, key.size) >> 32);
    HASH_FIND_BYHASHVALUE(hh, list->keys, key.data, key.size, hash, listed);
    if (listed != NULL) {
        return;
    }
    listed = kv_alloc_zero(1, sizeof *listed + key.size);
    memcpy(listed->key, key.data, key.size);
    HASH_ADD_KEYPTR_BYHASHVALUE(hh, list->keys, listed->key, key.size, hash, listed);
    list->open_bytes += packed_size(key);
    lists->open_bytes += sizeof *listed + key.size;
}

static void unpack(struct kv_lists *lists, struct kv_list *list)
{
    struct kv_buffer packed = take_packed(lists, list);
    struct kv_le_reader reader = {kv_buffer_slice(&packed), false};
    while (reader.rest.size > 0) {
        insert(lists, list, next_packed(&reader));
    }
    kv_buffer_close(&packed);
    list->open = true;
}

/* Empty the hash table; `keeps`: into the packed form. */
static void close_table(struct kv_lists *lists, struct kv_list *list, bool keeps)
{
    struct kv_listed *listed = list->keys;
    HASH_CLEAR(hh, list->keys);
    while (listed != NULL) {
        struct kv_listed *next = listed->hh.next;
        if (keeps) {
            append(lists, list, kv_listed_key(listed));
        }
        lists->open_bytes -= sizeof *listed + listed->hh.keylen;
        kv_free(listed);
        listed = next;
    }
    list->open = false;
    list->open_bytes = 0;
    list->behind = NULL;
}

/* ---- Memory ---- */

void kv_lists_drop(struct kv_lists *lists, uint32_t bucket)
{
    struct kv_list *list = &lists->of[bucket];
    struct kv_buffer packed = take_packed(lists, list);
    kv_buffer_close(&packed);
    close_table(lists, list, /* keeps */ false);
    lists->count -= list->kept;
    *list = (struct kv_list){0};
}

/* [BL2, BL3] The current list stays, since its bucket is on its way. */
static void drop_excess(struct kv_lists *lists)
{
    while (lists->packed_bytes > lists->limits.lists_bytes && lists->count > lists->count_min) {
        KV_ASSERT(lists->count_min >= 1); /* so there is another list than the current one */
        lists->last = (lists->last + KV_BUCKETS - 1) % KV_BUCKETS;
        if (lists->last != lists->current) {
            kv_lists_drop(lists, lists->last);
        }
    }
}

/* Buckets that meet locks keep their lists open, as far as there is room. */
static void maybe_pack(struct kv_lists *lists, uint32_t bucket)
{
    if (bucket != lists->current && lists->open_bytes > lists->limits.lists_bytes / 2) {
        close_table(lists, &lists->of[bucket], /* keeps */ true);
    }
}

/* ---- Adding keys ---- */

void kv_lists_add(struct kv_lists *lists, kv_slice key)
{
    const uint32_t bucket = wire_bucket_in(lists->homes, key);
    struct kv_list *list = &lists->of[bucket];
    if (!list->kept || list->overflows) {
        return;
    }
    size_t distinct_bytes = 0; /* at least */
    if (list->open) {
        insert(lists, list, key);
        distinct_bytes = list->open_bytes;
        maybe_pack(lists, bucket);
    } else {
        append(lists, list, key);
        list->put_bytes += packed_size(key);
    }
    if (list->put_bytes > list->packed.size / REPEATED_SHARE) {
        unpack(lists, list);
        distinct_bytes = list->open_bytes;
        close_table(lists, list, /* keeps */ true);
    }
    /* Many of its keys may be gone. The next walk tells whether the bucket is too large. */
    if (distinct_bytes > lists->limits.whole_bytes) {
        kv_lists_drop(lists, bucket);
    }
    drop_excess(lists);
}

static void add_walked(struct kv_lists *lists, kv_slice key)
{
    struct kv_list *list = &lists->of[wire_bucket_in(lists->homes, key)];
    if (!list->kept || list->overflows) {
        return;
    }
    list->walked_bytes += key.size + ITEM_BYTES_MIN;
    if (list->walked_bytes > lists->limits.whole_bytes) {
        struct kv_buffer packed = take_packed(lists, list);
        kv_buffer_close(&packed);
        list->overflows = true;
    }
    append(lists, list, key);
    drop_excess(lists);
}

uint32_t kv_lists_walk(struct kv_lists *lists, struct store *rows, struct store *stubs)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    uint32_t count = 0;
    KV_ASSERT(lists->stage != KV_LISTS_WHOLE);
    store_seek(lists->stage == KV_LISTS_ROWS ? rows : stubs, kv_buffer_slice(&lists->next),
               &cursor);
    kv_buffer_clear(&lists->next);
    for (size_t bytes = 0; store_next(&cursor, &row); count++) {
        if (count == WALK_ROWS_MAX || bytes >= STORE_STEP_BYTES) {
            kv_buffer_append(&lists->next, row.key.data, row.key.size);
            return count;
        }
        add_walked(lists, row.key);
        bytes += row.value.size;
    }
    lists->stage++;
    return count;
}

/* ---- The lists as a whole ---- */

struct kv_list *kv_lists_open(struct kv_lists *lists, uint32_t bucket)
{
    struct kv_list *list = &lists->of[bucket];
    const uint32_t before = lists->current;
    KV_ASSERT(lists->stage == KV_LISTS_WHOLE && list->kept && !list->overflows);
    lists->current = bucket;
    if (before < KV_BUCKETS) {
        maybe_pack(lists, before);
    }
    if (!list->open) {
        unpack(lists, list);
    }
    drop_excess(lists);
    return list;
}

kv_slice kv_list_example(const struct kv_list *list)
{
    struct kv_le_reader reader = {kv_buffer_slice(&list->packed), false};
    KV_ASSERT(list->overflows);
    return next_packed(&reader);
}

struct kv_lists *kv_lists_new(const struct wire_homes *homes, struct kv_list_limits limits)
{
    struct kv_lists *lists = kv_alloc_zero(1, sizeof *lists);
    lists->homes = homes;
    lists->limits = limits;
    lists->count_min = 1;
    lists->current = KV_BUCKETS;
    return lists;
}

void kv_lists_keep(struct kv_lists *lists, uint32_t bucket)
{
    KV_ASSERT(!lists->of[bucket].kept && lists->stage == KV_LISTS_ROWS && lists->next.size == 0);
    lists->of[bucket].kept = true;
    lists->count++;
}

void kv_lists_destroy(struct kv_lists **lists)
{
    if (*lists == NULL) {
        return;
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        kv_lists_drop(*lists, bucket);
    }
    KV_ASSERT((*lists)->count == 0 && (*lists)->packed_bytes + (*lists)->open_bytes == 0);
    kv_buffer_close(&(*lists)->next);
    kv_free(*lists);
    *lists = NULL;
}

void kv_lists_check(const struct kv_lists *lists)
{
    size_t packed_bytes = 0;
    uint32_t count = 0;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const struct kv_list *list = &lists->of[bucket];
        KV_ASSERT(list->kept || (list->packed.size == 0 && !list->open));
        KV_ASSERT(list->open || list->keys == NULL);
        packed_bytes += list->packed.size;
        count += list->kept;
    }
    KV_ASSERT(packed_bytes == lists->packed_bytes && count == lists->count);
    KV_ASSERT(packed_bytes <= lists->limits.lists_bytes || count <= lists->count_min); /* BL3 */
}
