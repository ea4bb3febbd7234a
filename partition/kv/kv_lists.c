/* SPDX-License-Identifier: Apache-2.0 */
/* kv_lists: see the header. */
#include "partition/kv/kv_lists.h"

#include <stdlib.h>
#include <string.h>

#include "multicast/base/little_endian.h"
#include "partition/command/footprint.h"
#include "partition/kv/kv_fetch.h"
#include "partition/store/store_fetch.h"

#define WALK_ROWS_MAX 256

/* A decision's overhead for each key: its length and its partition. */
#define ITEM_BYTES_MIN 3

/* Repetitions are removed from a packed list when they may be more than one part in so many. */
#define REPEATED_SHARE   5

#define PART_VALUE_BYTES ((size_t)STORE_STEP_BYTES) /* [SP8] the most bytes of values in a part */

/* A parted list is shortened when it exceeds its limit by one part in so many. The walk has read
 * that much in vain. */
#define EXCESS_SHARE 8

struct kv_list_limits kv_list_limits_default(void)
{
    return (struct kv_list_limits){.whole_bytes = (size_t)KV_SIGNAL_BYTES_MAX,
                                   .lists_bytes = KV_LISTS_BYTES_MAX,
                                   .part_bytes = KV_PART_BYTES,
                                   .tag_bytes = KV_TAG_BYTES,
                                   .list_bytes = (size_t)KV_SIGNAL_BYTES_MAX};
}

/* ---- The two forms of a list ---- */

static size_t packed_size(kv_slice key)
{
    return sizeof(uint16_t) + key.size;
}

static void append(struct kv_lists *lists, struct kv_list *list, kv_slice key)
{
    kv_le_write_u16(&list->packed, (uint16_t)key.size);
    kv_buffer_append(&list->packed, key.data, key.size);
    list->packed_count++;
    lists->packed_bytes += packed_size(key);
}

static kv_slice next_packed(struct kv_le_reader *reader)
{
    const uint16_t size = kv_le_read_u16(reader);
    const uint8_t *data = kv_le_read_bytes(reader, size);
    KV_ASSERT(data != NULL);
    return kv_slice_of(data, size);
}

/* The caller closes the result. */
static struct kv_buffer take_packed(struct kv_lists *lists, struct kv_list *list)
{
    const struct kv_buffer packed = list->packed;
    lists->packed_bytes -= packed.size;
    list->packed = (struct kv_buffer){0};
    list->packed_count = 0;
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
    list->copied_value_bytes = 0;
    list->behind = NULL;
    kv_buffer_close(&list->part_end);
}

/* ---- Parted lists ---- */

static bool is_below(kv_slice key, const struct kv_buffer *end)
{
    return end->size == 0 || kv_slice_compare(key, kv_buffer_slice(end)) < 0;
}

static kv_slice edge_of(const struct kv_lists *lists, uint32_t bucket)
{
    const struct placement_split *split = lists->splits->of[bucket];
    return split == NULL ? (kv_slice){0} : split->edge;
}

/* Return whether the key belongs in its bucket's list. */
static bool takes(const struct kv_lists *lists, uint32_t bucket, kv_slice key)
{
    const struct kv_list *list = &lists->of[bucket];
    return list->kept && !list->overflows &&
           (!list->parted ||
            (kv_slice_compare(key, edge_of(lists, bucket)) >= 0 && is_below(key, &list->end)));
}

static int compare_keys(const void *left, const void *right)
{
    return kv_slice_compare(*(const kv_slice *)left, *(const kv_slice *)right);
}

/* The packed keys of a list, taken out of it. */
struct sorted {
    struct kv_buffer packed;
    kv_slice *keys;
    struct kv_run run;
};

static struct sorted take_sorted(struct kv_lists *lists, struct kv_list *list)
{
    const size_t count = list->packed_count;
    struct sorted sorted = {
        take_packed(lists, list), kv_alloc((count + 1) * sizeof(kv_slice)), {0}};
    struct kv_le_reader reader = {kv_buffer_slice(&sorted.packed), false};
    for (size_t i = 0; i < count; i++) {
        sorted.keys[i] = next_packed(&reader);
    }
    qsort(sorted.keys, count, sizeof(kv_slice), compare_keys);
    sorted.run = (struct kv_run){.keys = sorted.keys, .tags = lists->homes->tags};
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || !kv_slice_equal(sorted.keys[i], sorted.keys[sorted.run.count - 1])) {
            sorted.keys[sorted.run.count++] = sorted.keys[i];
        }
    }
    return sorted;
}

static void close_sorted(struct sorted *sorted)
{
    kv_buffer_close(&sorted->packed);
    kv_free(sorted->keys);
}

/* [SP7] This also removes repetitions. */
static void maybe_shorten(struct kv_lists *lists, struct kv_list *list)
{
    const size_t limit = lists->limits.list_bytes;
    const size_t weight =
        list->packed.size + list->packed_count * (KV_PART_KEY_BYTES - sizeof(uint16_t));
    if (weight <= limit + limit / EXCESS_SHARE) {
        return;
    }
    struct sorted sorted = take_sorted(lists, list);
    const struct kv_cut cut = kv_run_cut(sorted.run, (struct kv_cut_limits){.weight = limit});
    for (size_t i = 0; i < cut.count; i++) {
        append(lists, list, sorted.keys[i]);
    }
    if (cut.key.size > 0) {
        KV_ASSERT(is_below(cut.key, &list->end));
        kv_buffer_clear(&list->end);
        kv_buffer_append(&list->end, cut.key.data, cut.key.size);
    }
    close_sorted(&sorted);
}

/* [SP8] A part takes the lowest keys of the list. */
static void open_part(struct kv_lists *lists, struct kv_list *list, struct kv_machine *machine)
{
    struct sorted sorted = take_sorted(lists, list);
    const struct kv_cut cut =
        kv_run_cut(sorted.run, (struct kv_cut_limits){.weight = lists->limits.part_bytes,
                                                      .tag_weight = lists->limits.tag_bytes,
                                                      .machine = machine,
                                                      .value_bytes = PART_VALUE_BYTES});
    const kv_slice end = cut.key.size > 0 ? cut.key : kv_buffer_slice(&list->end);
    for (size_t i = 0; i < sorted.run.count; i++) {
        if (i < cut.count) {
            insert(lists, list, sorted.keys[i]);
        } else {
            append(lists, list, sorted.keys[i]);
        }
    }
    kv_buffer_append(&list->part_end, end.data, end.size);
    list->open = true;
    close_sorted(&sorted);
}

/* ---- Memory ---- */

void kv_lists_drop(struct kv_lists *lists, uint32_t bucket)
{
    struct kv_list *list = &lists->of[bucket];
    struct kv_buffer packed = take_packed(lists, list);
    kv_buffer_close(&packed);
    close_table(lists, list, /* keeps */ false);
    kv_buffer_close(&list->end);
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

static void add_to_parted(struct kv_lists *lists, uint32_t bucket, kv_slice key)
{
    struct kv_list *list = &lists->of[bucket];
    if (list->open && is_below(key, &list->part_end)) {
        insert(lists, list, key);
        maybe_pack(lists, bucket);
    } else {
        append(lists, list, key);
    }
    if (list->open_bytes > lists->limits.list_bytes) { /* the part has grown: choose it again */
        close_table(lists, list, /* keeps */ true);
    }
    maybe_shorten(lists, list);
}

static void add_to_whole(struct kv_lists *lists, uint32_t bucket, kv_slice key)
{
    struct kv_list *list = &lists->of[bucket];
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
}

void kv_lists_add(struct kv_lists *lists, kv_slice key)
{
    const uint32_t bucket = wire_bucket_in(lists->homes, key);
    if (!takes(lists, bucket, key)) {
        return;
    }
    if (lists->of[bucket].parted) {
        add_to_parted(lists, bucket, key);
    } else {
        add_to_whole(lists, bucket, key);
    }
    drop_excess(lists);
}

static void add_walked(struct kv_lists *lists, kv_slice key, size_t value_bytes)
{
    const uint32_t bucket = wire_bucket_in(lists->homes, key);
    struct kv_list *list = &lists->of[bucket];
    if (!takes(lists, bucket, key)) {
        return;
    }
    list->walked_bytes += key.size + ITEM_BYTES_MIN;
    list->walked_value_bytes += value_bytes;
    if (lists->may_split && list->walked_value_bytes > KV_WHOLE_VALUE_BYTES) {
        list->parted = true;
    }
    if (!list->parted && list->walked_bytes > lists->limits.whole_bytes) {
        list->parted = lists->may_split;
        list->overflows = !lists->may_split;
    }
    if (list->overflows) {
        struct kv_buffer packed = take_packed(lists, list);
        kv_buffer_close(&packed);
    }
    append(lists, list, key);
    if (list->parted) {
        maybe_shorten(lists, list);
    }
    drop_excess(lists);
}

/* [SP7] Advance `next` to the first key that some list takes. False: there is none. */
static bool skip_to_taker(struct kv_lists *lists)
{
    const kv_slice next = kv_buffer_slice(&lists->next);
    kv_slice nearest = {0};
    for (uint32_t i = 0; i < KV_BUCKETS; i++) {
        const uint32_t bucket = (lists->taker + i) % KV_BUCKETS;
        const kv_slice edge = edge_of(lists, bucket);
        if (takes(lists, bucket, next)) {
            lists->taker = bucket;
            return true;
        }
        if (lists->of[bucket].kept && kv_slice_compare(edge, next) > 0 &&
            (nearest.size == 0 || kv_slice_compare(edge, nearest) < 0)) {
            nearest = edge;
        }
    }
    kv_buffer_clear(&lists->next);
    kv_buffer_append(&lists->next, nearest.data, nearest.size);
    return nearest.size > 0;
}

uint32_t kv_lists_walk(struct kv_lists *lists, struct store *rows, struct store *stubs)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    uint32_t count = 0;
    KV_ASSERT(lists->stage != KV_LISTS_WHOLE);
    if (!skip_to_taker(lists)) {
        lists->stage++;
        return count;
    }
    struct store *store = lists->stage == KV_LISTS_ROWS ? rows : stubs;
    const struct store_need need = {.from = kv_buffer_slice(&lists->next),
                                    .rows = WALK_ROWS_MAX +
                                            2, /* the next key, and the cursor reads one more */
                                    .bytes = STORE_STEP_BYTES};
    store_await(store, &need);
    store_seek(store, need.from, &cursor);
    kv_buffer_clear(&lists->next);
    for (size_t bytes = 0; store_next_stat(&cursor, &row); count++) {
        if (count == WALK_ROWS_MAX || bytes >= STORE_STEP_BYTES) {
            kv_buffer_append(&lists->next, row.key.data, row.key.size);
            return count;
        }
        add_walked(lists, row.key, row.value.size);
        bytes += row.value.size;
    }
    lists->stage++;
    return count;
}

/* ---- The lists as a whole ---- */

struct kv_list *kv_lists_open(struct kv_lists *lists, uint32_t bucket, struct kv_machine *machine)
{
    struct kv_list *list = &lists->of[bucket];
    const uint32_t before = lists->current;
    KV_ASSERT(lists->stage == KV_LISTS_WHOLE && list->kept && !list->overflows);
    lists->current = bucket;
    if (before < KV_BUCKETS) {
        maybe_pack(lists, before);
    }
    if (!list->open && list->parted) {
        open_part(lists, list, machine);
    } else if (!list->open) {
        unpack(lists, list);
    }
    drop_excess(lists);
    return list;
}

void kv_lists_part(struct kv_lists *lists, uint32_t bucket)
{
    struct kv_list *list = &lists->of[bucket];
    KV_ASSERT(list->open);
    close_table(lists, list, /* keeps */ true);
    list->parted = true;
    drop_excess(lists);
}

bool kv_lists_advance(struct kv_lists *lists, uint32_t bucket, kv_slice edge)
{
    struct kv_list *list = &lists->of[bucket];
    /* Another leader may have chosen this edge, or the list may have been packed since. */
    const bool has_more = list->open && kv_slice_equal(edge, kv_buffer_slice(&list->part_end)) &&
                          is_below(edge, &list->end);
    if (has_more) {
        close_table(lists, list, /* keeps */ false);
    } else {
        kv_lists_drop(lists, bucket);
    }
    return has_more;
}

void kv_listed_await(struct kv_machine *machine, const struct kv_listed *listed, size_t number)
{
    if (number % KV_AWAITED_KEYS != 0) {
        return;
    }
    struct kv_awaited awaited = {.machine = machine};
    for (uint32_t i = 0; i < KV_AWAITED_KEYS && listed != NULL; i++, listed = listed->hh.next) {
        kv_await_key(&awaited, kv_listed_key(listed));
    }
    kv_await_end(&awaited);
}

kv_slice kv_list_example(const struct kv_list *list)
{
    struct kv_le_reader reader = {kv_buffer_slice(&list->packed), false};
    KV_ASSERT(list->overflows);
    return next_packed(&reader);
}

struct kv_lists *kv_lists_new(const struct wire_homes *homes, const struct placement_splits *splits,
                              struct kv_list_limits limits)
{
    struct kv_lists *lists = kv_alloc_zero(1, sizeof *lists);
    lists->homes = homes;
    lists->splits = splits;
    lists->limits = limits;
    lists->count_min = 1;
    lists->current = KV_BUCKETS;
    return lists;
}

void kv_lists_keep(struct kv_lists *lists, uint32_t bucket)
{
    KV_ASSERT(!lists->of[bucket].kept && lists->stage == KV_LISTS_ROWS && lists->next.size == 0);
    lists->of[bucket].kept = true;
    lists->of[bucket].parted = lists->splits->of[bucket] != NULL;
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
    /* [BL3] The packed lists are bounded. */
    KV_ASSERT(packed_bytes <= lists->limits.lists_bytes || count <= lists->count_min);
}
