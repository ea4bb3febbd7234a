/* SPDX-License-Identifier: Apache-2.0 */
/* value: a collection is read once for all commands of a round, changed as an array, and written once. */
#include "client/gate/redis/commands/value.h"

#include <endian.h>
#include <math.h>
#include <string.h>

#include "multicast/base/limits.h"
#include "multicast/wire/packer.h"
#include "multicast/wire/reader.h"

static const uint8_t mark[] = {0xff, 0xff, 0xff, 'k', 'v', 1};

/* Behind the mark: kind, 0, MessagePack's map 32 or array 32, and its count. */
enum { KIND_AT = sizeof mark, TYPE_AT = KIND_AT + 2, COUNT_AT, HEAD_BYTES = COUNT_AT + 4 };
enum { MSGPACK_ARRAY_32 = 0xdd, MSGPACK_MAP_32 = 0xdf };

bool redis_is_reserved(kv_slice bytes)
{
    return bytes.size >= sizeof mark && memcmp(bytes.data, mark, sizeof mark) == 0;
}

enum redis_kind redis_kind_of(kv_slice bytes)
{
    const int kind = bytes.size >= HEAD_BYTES && redis_is_reserved(bytes) ? bytes.data[KIND_AT] : 0;
    return kind == REDIS_HASH || kind == REDIS_LIST || kind == REDIS_SET || kind == REDIS_SORTED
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
    case REDIS_SORTED:
        return "zset";
    }
    return "none";
}

void redis_value_close(struct redis_value *value)
{
    kv_buffer_close(&value->own);
    kv_free(value->items);
    *value = (struct redis_value){0};
}

uint8_t *redis_value_grow(struct redis_value *value, size_t size)
{
    struct kv_buffer *own = &value->own;
    if (own->data == NULL) {
        kv_buffer_reserve(own, 1); /* so that an empty one has an address */
        kv_buffer_append(own, value->bytes.data, value->bytes.size);
    }
    if (size > own->size) {
        kv_buffer_reserve(own, size - own->size);
        memset(own->data + own->size, 0, size - own->size);
        own->size = size;
    }
    value->bytes = kv_buffer_slice(own);
    return own->data;
}

static double read_score(struct wire_reader *reader)
{
    uint64_t bits = 0;
    double score;
    const kv_slice bytes = wire_read_bytes(reader, sizeof bits);
    if (bytes.size == sizeof bits) {
        memcpy(&bits, bytes.data, sizeof bits);
    }
    bits = be64toh(bits);
    memcpy(&score, &bits, sizeof score);
    wire_reader_require(reader, bytes.size == sizeof bits && !isnan(score));
    return score;
}

bool redis_value_open(struct redis_value *value)
{
    uint32_t count;
    if (value->opened) {
        return true;
    }
    struct wire_reader reader =
        wire_reader_of(kv_slice_of(value->bytes.data + HEAD_BYTES, value->bytes.size - HEAD_BYTES));
    memcpy(&count, value->bytes.data + COUNT_AT, sizeof count);
    value->count = 0;
    for (uint32_t i = 0; i < be32toh(count) && reader.status == STATUS_OK; i++) {
        struct redis_item *item = redis_items_insert(value, i, 1);
        item->name = wire_read_bytes(&reader, KV_VALUE_BYTES_MAX);
        if (value->kind == REDIS_HASH) {
            item->value = wire_read_bytes(&reader, KV_VALUE_BYTES_MAX);
        } else if (value->kind == REDIS_SORTED) {
            item->score = read_score(&reader);
        } else if (value->kind == REDIS_SET) {
            wire_reader_require(&reader, wire_read_nil(&reader));
        }
        wire_reader_require(&reader, i == 0 || value->kind == REDIS_LIST ||
                                         kv_slice_compare(item[-1].name, item->name) < 0);
    }
    value->opened = wire_reader_finish(&reader) == STATUS_OK && value->count > 0;
    return value->opened;
}

kv_slice redis_value_seal(struct redis_value *value)
{
    const enum redis_kind kind = value->kind;
    const uint8_t head[] = {(uint8_t)kind, 0,
                            kind == REDIS_LIST ? MSGPACK_ARRAY_32 : MSGPACK_MAP_32};
    const uint32_t count = htobe32((uint32_t)value->count);
    struct kv_buffer bytes = {0};
    if (!value->opened) {
        return value->bytes;
    }
    kv_buffer_append(&bytes, mark, sizeof mark);
    kv_buffer_append(&bytes, head, sizeof head);
    kv_buffer_append(&bytes, &count, sizeof count);
    for (size_t i = 0; i < value->count; i++) {
        wire_pack_bytes(&bytes, value->items[i].name);
        if (kind == REDIS_HASH) {
            wire_pack_bytes(&bytes, value->items[i].value);
        } else if (kind == REDIS_SORTED) {
            uint64_t bits;
            memcpy(&bits, &value->items[i].score, sizeof bits);
            bits = htobe64(bits);
            wire_pack_bytes(&bytes, kv_slice_of(&bits, sizeof bits));
        } else if (kind == REDIS_SET) {
            wire_pack_nil(&bytes);
        }
    }
    redis_value_close(value);
    *value = (struct redis_value){.kind = kind, .bytes = kv_buffer_slice(&bytes), .own = bytes};
    return value->bytes;
}

/* Of the first item whose name is not below this one. */
static size_t place_of(const struct redis_value *value, kv_slice name)
{
    size_t low = 0, high = value->count;
    while (low < high) {
        const size_t middle = (low + high) / 2;
        if (kv_slice_compare(value->items[middle].name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct redis_item *redis_item_find(const struct redis_value *value, kv_slice name)
{
    const size_t at = place_of(value, name);
    return at < value->count && kv_slice_equal(value->items[at].name, name) ? &value->items[at]
                                                                            : NULL;
}

struct redis_item *redis_item_ensure(struct redis_value *value, kv_slice name)
{
    const size_t at = place_of(value, name);
    if (at == value->count || !kv_slice_equal(value->items[at].name, name)) {
        redis_items_insert(value, at, 1)->name = name;
    }
    return &value->items[at];
}

struct redis_item *redis_items_insert(struct redis_value *value, size_t at, size_t count)
{
    if (value->count + count > value->capacity) {
        value->capacity = 2 * (value->count + count);
        value->items = kv_realloc(value->items, value->capacity * sizeof *value->items);
    }
    memmove(value->items + at + count, value->items + at,
            (value->count - at) * sizeof *value->items);
    memset(value->items + at, 0, count * sizeof *value->items);
    value->count += count;
    return &value->items[at];
}

void redis_items_remove(struct redis_value *value, size_t at, size_t count)
{
    value->count -= count;
    memmove(value->items + at, value->items + at + count,
            (value->count - at) * sizeof *value->items);
}
