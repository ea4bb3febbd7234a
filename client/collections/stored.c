/* SPDX-License-Identifier: Apache-2.0 */
/* stored: a collection is decoded once for all commands of a round, and encoded once. */
#include <endian.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "client/collections/collection.h"
#include "client/collections/names.h"
#include "multicast/wire/packer.h"

/* A flat collection that is larger becomes paged. */
#define FLAT_BYTES_MAX (16 * 1024)

#define TOO_LARGE      "ERR the value would exceed its limit of 1 MiB; nothing was changed"

static const uint8_t mark[] = {0xff, 0xff, 0xff, 'k', 'v', 1};

/* Flat, after the mark: kind, 0, MessagePack's map 32 or array 32, and its count. */
enum { KIND_AT = sizeof mark, TYPE_AT = KIND_AT + 2, COUNT_AT, FLAT_FRONT = COUNT_AT + 4 };
enum { MSGPACK_ARRAY_32 = 0xdd, MSGPACK_MAP_32 = 0xdf };

enum {
    HEAD = 'P',
    GENERATION_AT = KIND_AT + 2,
    EPOCH_AT = GENERATION_AT + 8,
    GARBAGE_EPOCH_AT = EPOCH_AT + 8,
    HEAD_FRONT = GARBAGE_EPOCH_AT + 8
};

bool redis_is_reserved(kv_slice bytes)
{
    return bytes.size >= sizeof mark && memcmp(bytes.data, mark, sizeof mark) == 0;
}

bool redis_is_head(kv_slice bytes)
{
    return bytes.size >= HEAD_FRONT && redis_is_reserved(bytes) && bytes.data[KIND_AT] == HEAD;
}

void redis_head_set_generation(uint8_t *head, uint64_t generation)
{
    redis_store_64(head + GENERATION_AT, generation);
}

enum redis_kind redis_kind_of(kv_slice bytes)
{
    if (bytes.size < FLAT_FRONT || !redis_is_reserved(bytes)) {
        return REDIS_STRING;
    }
    const int kind = bytes.data[redis_is_head(bytes) ? KIND_AT + 1 : KIND_AT];
    return kind == REDIS_HASH || kind == REDIS_LIST || kind == REDIS_SET || kind == REDIS_SORTED ||
                   kind == REDIS_STREAM
               ? (enum redis_kind)kind
               : REDIS_STRING;
}

const char *redis_kind_name(enum redis_kind kind)
{
    switch (kind) {
    case REDIS_NONE:
        break;
    case REDIS_STRING:
        return "string";
    case REDIS_HASH:
        return "hash";
    case REDIS_LIST:
        return "list";
    case REDIS_SET:
        return "set";
    case REDIS_STREAM:
        return "stream";
    case REDIS_SORTED:
        return "zset";
    }
    return "none";
}

/* ---- Reading ---- */

static void read_counters(struct redis_collection *stream, struct wire_reader *reader)
{
    uint64_t *const counters[] = {&stream->last.ms, &stream->last.sequence, &stream->deleted.ms,
                                  &stream->deleted.sequence, &stream->added};
    for (size_t i = 0; stream->kind == REDIS_STREAM && i < sizeof counters / sizeof *counters;
         i++) {
        *counters[i] = wire_read_uint(reader, UINT64_MAX);
    }
}

static int compare_scores(const void *left, const void *right)
{
    const struct redis_item *a = left, *b = right;
    if (a->score != b->score) {
        return a->score < b->score ? -1 : 1;
    }
    return kv_slice_compare(a->name, b->name);
}

static bool has_groups_left(const struct redis_collection *stream, const struct wire_reader *reader)
{
    return stream->kind == REDIS_STREAM && wire_reader_rest(reader) > 0;
}

static void read_flat_groups(struct redis_collection *stream, struct wire_reader *reader)
{
    const size_t count = wire_read_uint(reader, wire_reader_rest(reader) / 2);
    struct redis_item *items = kv_alloc_zero(count + 1, sizeof *items);
    for (struct redis_item *item = items; item < items + count; item++) {
        item->name = wire_read_bytes(reader, KV_VALUE_BYTES_MAX);
        item->value = wire_read_bytes(reader, KV_VALUE_BYTES_MAX);
        wire_reader_require(reader,
                            item == items || kv_slice_compare(item[-1].name, item->name) < 0);
    }
    wire_reader_require(reader, count > 0);
    redis_tree_fill(&stream->trees[REDIS_GROUPS], items, count);
    kv_free(items);
}

static bool read_flat(struct redis_collection *collection, kv_slice bytes)
{
    const enum redis_kind kind = collection->kind;
    struct wire_reader reader =
        wire_reader_of(kv_slice_of(bytes.data + FLAT_FRONT, bytes.size - FLAT_FRONT));
    uint32_t count;
    memcpy(&count, bytes.data + COUNT_AT, sizeof count);
    count = be32toh(count);
    if (count > bytes.size / 2) {
        return false;
    }
    struct redis_item *items = kv_alloc_zero(count + 1, sizeof *items);
    for (struct redis_item *item = items; item < items + count; item++) {
        item->name = wire_read_bytes(&reader, KV_VALUE_BYTES_MAX);
        if (kind == REDIS_HASH || kind == REDIS_STREAM) {
            item->value = wire_read_bytes(&reader, KV_VALUE_BYTES_MAX);
        } else if (kind == REDIS_SORTED) {
            item->score = redis_score_read(&reader);
        } else if (kind == REDIS_SET) {
            wire_reader_require(&reader, wire_read_nil(&reader));
        }
        wire_reader_require(&reader, item == items || kind == REDIS_LIST ||
                                         kv_slice_compare(item[-1].name, item->name) < 0);
    }
    read_counters(collection, &reader);
    if (has_groups_left(collection, &reader)) {
        read_flat_groups(collection, &reader);
    }
    redis_tree_fill(&collection->trees[redis_is_sequence(collection) ? REDIS_BODY : REDIS_NAMES],
                    items, count);
    if (kind == REDIS_SORTED) {
        qsort(items, count, sizeof *items, compare_scores);
        redis_tree_fill(&collection->trees[REDIS_SCORES], items, count);
    }
    kv_free(items);
    return wire_reader_finish(&reader) == STATUS_OK;
}

static bool read_head(struct redis_collection *collection, kv_slice bytes)
{
    struct redis_tree *trees = collection->trees;
    struct wire_reader reader =
        wire_reader_of(kv_slice_of(bytes.data + HEAD_FRONT, bytes.size - HEAD_FRONT));
    redis_collection_page(collection);
    collection->home.generation = redis_load_64(bytes.data + GENERATION_AT);
    collection->home.epoch = redis_load_64(bytes.data + EPOCH_AT);
    collection->garbage_epoch = redis_load_64(bytes.data + GARBAGE_EPOCH_AT);
    read_counters(collection, &reader);
    for (int i = 0; i < REDIS_GROUPS; i++) {
        redis_tree_read(&trees[i], &reader);
    }
    if (has_groups_left(collection, &reader)) {
        redis_tree_read(&trees[REDIS_GROUPS], &reader);
    }
    return wire_reader_finish(&reader) == STATUS_OK && redis_collection_can_page(collection) &&
           (collection->kind != REDIS_SORTED ||
            redis_tree_count(&trees[REDIS_NAMES]) == redis_tree_count(&trees[REDIS_SCORES]));
}

struct redis_collection *redis_collection_open(struct redis_pager *pager, kv_slice key,
                                               kv_slice bytes)
{
    struct redis_collection *collection = redis_collection_new(pager, key, redis_kind_of(bytes));
    const bool whole =
        redis_is_head(bytes) ? read_head(collection, bytes) : read_flat(collection, bytes);
    return whole && (redis_count(collection) > 0 || collection->kind == REDIS_STREAM) ? collection
                                                                                      : NULL;
}

/* ---- Writing ---- */

static void write_counters(const struct redis_collection *stream, struct kv_buffer *bytes)
{
    const uint64_t counters[] = {stream->last.ms, stream->last.sequence, stream->deleted.ms,
                                 stream->deleted.sequence, stream->added};
    for (size_t i = 0; stream->kind == REDIS_STREAM && i < sizeof counters / sizeof *counters;
         i++) {
        wire_pack_uint(bytes, counters[i]);
    }
}

/* All nodes of a flat collection are in memory, so this does not leave. */
static void write_flat(struct redis_collection *collection, struct kv_buffer *bytes)
{
    const enum redis_kind kind = collection->kind;
    const uint8_t front[] = {(uint8_t)kind, 0,
                             kind == REDIS_LIST ? MSGPACK_ARRAY_32 : MSGPACK_MAP_32};
    const size_t count = redis_count(collection);
    kv_buffer_append(bytes, front, sizeof front);
    kv_buffer_append(bytes, &(uint32_t){htobe32((uint32_t)count)}, sizeof(uint32_t));
    for (size_t i = 0; i < count && bytes->size <= KV_VALUE_BYTES_MAX; i++) {
        const struct redis_item item = kind == REDIS_SORTED
                                           ? redis_tree_at(&collection->trees[REDIS_NAMES], i)
                                           : redis_item_at(collection, i);
        wire_pack_bytes(bytes, item.name);
        if (kind == REDIS_HASH || kind == REDIS_STREAM) {
            wire_pack_bytes(bytes, item.value);
        } else if (kind == REDIS_SORTED) {
            redis_score_write(bytes, item.score);
        } else if (kind == REDIS_SET) {
            wire_pack_nil(bytes);
        }
    }
    write_counters(collection, bytes);
    struct redis_tree *groups = &collection->trees[REDIS_GROUPS];
    if (redis_tree_count(groups) > 0) {
        wire_pack_uint(bytes, redis_tree_count(groups));
    }
    for (size_t i = 0; i < redis_tree_count(groups) && bytes->size <= KV_VALUE_BYTES_MAX; i++) {
        const struct redis_item item = redis_tree_at(groups, i);
        wire_pack_bytes(bytes, item.name);
        wire_pack_bytes(bytes, item.value);
    }
}

/* False: a page is too large. */
static bool write_head(struct redis_collection *collection, uint64_t nonce, struct kv_buffer *bytes)
{
    struct redis_home *home = &collection->home;
    uint8_t front[HEAD_FRONT] = {[KIND_AT] = HEAD, (uint8_t)collection->kind};
    bool fits = true;
    collection->born = home->epoch == 0;
    if (collection->born) {
        /* An import finds pages by generation, so the collections of one commit must differ. */
        const uint64_t own = XXH3_64bits_withSeed(home->key.data, home->key.size, nonce) | 1;
        home->generation = redis_draw_generation(home->pager->placement, home->key, own);
    }
    home->nonce = nonce;
    home->together = redis_weight(collection) <= REDIS_TOGETHER_BYTES_MAX;
    home->epoch++;
    redis_store_64(front + GENERATION_AT, home->generation);
    redis_store_64(front + EPOCH_AT, home->epoch);
    redis_store_64(front + GARBAGE_EPOCH_AT,
                   home->has_garbage ? home->epoch : collection->garbage_epoch);
    kv_buffer_append(bytes, front + KIND_AT, sizeof front - KIND_AT);
    write_counters(collection, bytes);
    const bool has_groups = redis_tree_count(&collection->trees[REDIS_GROUPS]) > 0;
    for (int i = 0; i < (has_groups ? REDIS_TREES : REDIS_GROUPS); i++) {
        fits = fits && redis_tree_write(&collection->trees[i], bytes);
    }
    return fits;
}

static const char *why_too_large(const struct redis_collection *collection)
{
    if (collection->paged) {
        return "ERR an element would exceed its limit of 1 MiB; nothing was changed";
    }
    return !redis_collection_can_page(collection)
               ? TOO_LARGE "; only keys of at most 442 bytes can have larger collections"
               : TOO_LARGE "; start kvgate without --paging off for larger collections";
}

bool redis_collection_is_nearly_full(const struct redis_collection *collection)
{
    /* The weight omits up to one byte in 256 for the lengths of strings. */
    enum { SPARE_BYTES = KV_VALUE_BYTES_MAX / 256 + 4096 };
    return !collection->paged &&
           !(collection->home.pager->converts && redis_collection_can_page(collection)) &&
           redis_weight(collection) > KV_VALUE_BYTES_MAX - SPARE_BYTES;
}

kv_slice redis_collection_seal(struct redis_collection *collection, uint64_t nonce)
{
    struct redis_pager *pager = collection->home.pager;
    struct kv_buffer bytes = {0};
    bool fits = true;
    if (!collection->paged && pager->converts && redis_weight(collection) > FLAT_BYTES_MAX &&
        redis_collection_can_page(collection)) {
        redis_collection_page(collection);
    }
    if (collection->paged && redis_is_sequence(collection)) {
        redis_collection_balance(collection);
    }
    kv_buffer_append(&bytes, mark, sizeof mark);
    if (collection->paged) {
        fits = write_head(collection, nonce, &bytes);
    } else {
        write_flat(collection, &bytes);
    }
    uint8_t *kept = memcpy(redis_pager_resize(pager, NULL, bytes.size), bytes.data, bytes.size);
    const kv_slice sealed = {kept, bytes.size};
    kv_buffer_close(&bytes);
    if (!fits || sealed.size > KV_VALUE_BYTES_MAX) {
        redis_pager_leave(pager, why_too_large(collection));
    }
    collection->head = collection->paged ? kept : NULL;
    return sealed;
}

void redis_collection_note_garbage(struct redis_collection *collection)
{
    redis_store_64(collection->head + GARBAGE_EPOCH_AT, collection->home.epoch);
}
