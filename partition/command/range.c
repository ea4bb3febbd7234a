/* SPDX-License-Identifier: Apache-2.0 */
/* range: see the header. */
#include "partition/command/range.h"

#include "multicast/base/assert.h"
#include "multicast/wire/packer.h"
#include "multicast/wire/reader.h"

#include <endian.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define RANGE_FIELDS 4

bool wire_range_is_empty(struct wire_range range)
{
    return range.to.size > 0 && kv_slice_compare(range.from, range.to) >= 0;
}

static bool ends_by(kv_slice to, kv_slice bound)
{
    return bound.size == 0 || (to.size > 0 && kv_slice_compare(to, bound) <= 0);
}

struct wire_range wire_range_common(struct wire_range a, struct wire_range b)
{
    return (struct wire_range){kv_slice_compare(a.from, b.from) >= 0 ? a.from : b.from,
                               ends_by(a.to, b.to) ? a.to : b.to};
}

bool wire_range_meets(struct wire_range a, struct wire_range b)
{
    return !wire_range_is_empty(wire_range_common(a, b));
}

bool wire_range_is_within(struct wire_range inner, struct wire_range outer)
{
    return kv_slice_compare(inner.from, outer.from) >= 0 && ends_by(inner.to, outer.to);
}

struct wire_range wire_range_of_prefix(kv_slice prefix, uint8_t room[KV_KEY_BYTES_MAX])
{
    size_t size = prefix.size;
    KV_ASSERT(size <= KV_KEY_BYTES_MAX);
    while (size > 0 && prefix.data[size - 1] == UINT8_MAX) {
        size--;
    }
    if (size > 0) {
        memmove(room, prefix.data, size);
        room[size - 1]++;
    }
    return (struct wire_range){prefix, kv_slice_of(room, size)};
}

kv_slice wire_key_after(kv_slice key, uint8_t room[KV_KEY_BYTES_MAX])
{
    if (key.size == KV_KEY_BYTES_MAX) {
        return wire_range_of_prefix(key, room).to;
    }
    if (key.size > 0) {
        memmove(room, key.data, key.size);
    }
    room[key.size] = 0;
    return kv_slice_of(room, key.size + 1);
}

static bool follows_longest_key(kv_slice bound)
{
    return bound.size == KV_KEY_BYTES_MAX + 1 && bound.data != NULL &&
           bound.data[KV_KEY_BYTES_MAX] == 0;
}

struct wire_range wire_range_fit(struct wire_range range, uint8_t room[WIRE_RANGE_ROOM_BYTES])
{
    if (follows_longest_key(range.to)) {
        range.to =
            wire_key_after(kv_slice_of(range.to.data, KV_KEY_BYTES_MAX), room + KV_KEY_BYTES_MAX);
    }
    if (!follows_longest_key(range.from)) {
        return range;
    }
    const kv_slice key = kv_slice_of(range.from.data, KV_KEY_BYTES_MAX);
    range.from = wire_key_after(key, room);
    return range.from.size > 0 ? range : (struct wire_range){key, key};
}

void wire_digest_add_row(struct wire_digest *digest, kv_slice key,
                         const uint8_t version[WIRE_KEY_VERSION_BYTES])
{
    uint8_t bytes[WIRE_KEY_VERSION_BYTES + KV_KEY_BYTES_MAX];
    KV_ASSERT(key.size <= KV_KEY_BYTES_MAX);
    memcpy(bytes, version, WIRE_KEY_VERSION_BYTES);
    memcpy(bytes + WIRE_KEY_VERSION_BYTES, key.data, key.size);
    const XXH128_hash_t hash = XXH3_128bits(bytes, WIRE_KEY_VERSION_BYTES + key.size);
    wire_digest_add(digest, (struct wire_digest){1, hash.high64, hash.low64});
}

void wire_digest_add(struct wire_digest *sum, struct wire_digest other)
{
    sum->count += other.count;
    sum->high += other.high;
    sum->low += other.low;
}

bool wire_digest_equal(struct wire_digest a, struct wire_digest b)
{
    return a.count == b.count && a.high == b.high && a.low == b.low;
}

void wire_digest_write(struct wire_digest digest, uint8_t ret[WIRE_DIGEST_BYTES])
{
    const uint64_t words[] = {htobe64(digest.count), htobe64(digest.high), htobe64(digest.low)};
    memcpy(ret, words, sizeof words);
}

struct wire_digest wire_digest_read(const uint8_t bytes[WIRE_DIGEST_BYTES])
{
    uint64_t words[WIRE_DIGEST_BYTES / sizeof(uint64_t)];
    memcpy(words, bytes, sizeof words);
    return (struct wire_digest){be64toh(words[0]), be64toh(words[1]), be64toh(words[2])};
}

void wire_pack_digest(struct kv_buffer *packer, struct wire_digest digest)
{
    uint8_t bytes[WIRE_DIGEST_BYTES];
    wire_digest_write(digest, bytes);
    wire_pack_bytes(packer, kv_slice_of(bytes, sizeof bytes));
}

struct wire_digest wire_read_digest(struct wire_reader *reader)
{
    const kv_slice bytes = wire_read_bytes(reader, WIRE_DIGEST_BYTES);
    wire_reader_require(reader, bytes.size == WIRE_DIGEST_BYTES);
    return bytes.size == WIRE_DIGEST_BYTES ? wire_digest_read(bytes.data) : (struct wire_digest){0};
}

uint32_t wire_ranges_used(const struct wire_ranges *ranges, enum wire_range_use use)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < ranges->count; i++) {
        count += ranges->of[i].use == use;
    }
    return count;
}

kv_group_set wire_ranges_partitions(const struct wire_ranges *ranges)
{
    if (ranges->count > 0 && !wire_ranges_have_homes(ranges)) {
        return kv_group_set_without(kv_group_set_up_to(ranges->span), KV_GROUP_ORACLE);
    }
    kv_group_set homes = {0};
    for (uint32_t i = 0; i < ranges->count; i++) {
        homes.bits |= kv_group_set_of(ranges->of[i].home).bits;
    }
    return homes;
}

bool wire_ranges_only_ask(const struct wire_ranges *ranges)
{
    bool asks = !wire_ranges_delete(ranges);
    for (uint32_t i = 0; i < ranges->count; i++) {
        asks = asks && wire_digest_equal(ranges->of[i].digest, (struct wire_digest){0});
    }
    return asks;
}

bool wire_ranges_have_limit(const struct wire_ranges *ranges)
{
    bool has_limit = false;
    for (uint32_t i = 0; i < ranges->count; i++) {
        has_limit = has_limit || ranges->of[i].limit != 0;
    }
    return has_limit;
}

bool wire_ranges_conflict(const struct wire_ranges *ranges, struct wire_range range, bool write)
{
    for (const struct wire_range_step *own = ranges->of; own < ranges->of + ranges->count; own++) {
        if ((write || own->use != WIRE_RANGE_GUARD) && wire_range_meets(own->range, range)) {
            return true;
        }
    }
    return false;
}

bool wire_ranges_conflict_key(const struct wire_ranges *ranges, kv_slice key, bool write)
{
    for (const struct wire_range_step *own = ranges->of; own < ranges->of + ranges->count; own++) {
        if ((write || own->use != WIRE_RANGE_GUARD) && wire_range_has(own->range, key)) {
            return true;
        }
    }
    return false;
}

void wire_pack_ranges(struct kv_buffer *packer, const struct wire_ranges *ranges)
{
    wire_pack_array(packer, 1 + ranges->count);
    wire_pack_uint(packer, ranges->span);
    for (uint32_t i = 0; i < ranges->count; i++) {
        const bool has_home = ranges->of[i].home.value != 0;
        KV_ASSERT(has_home == wire_ranges_have_homes(ranges));
        const int64_t limit = ranges->of[i].limit;
        wire_pack_array(packer, RANGE_FIELDS + (limit != 0 ? 2U : has_home));
        wire_pack_uint(packer, ranges->of[i].use);
        wire_pack_bytes(packer, ranges->of[i].range.from);
        wire_pack_bytes(packer, ranges->of[i].range.to);
        wire_pack_digest(packer, ranges->of[i].digest);
        if (has_home || limit != 0) {
            wire_pack_uint(packer, ranges->of[i].home.value);
        }
        if (limit != 0) {
            wire_pack_int(packer, ranges->of[i].backward ? -limit : limit);
        }
    }
}

void wire_read_ranges(struct wire_reader *reader, struct wire_ranges *ret)
{
    const uint32_t fields = wire_read_array(reader, 1 + WIRE_RANGES_MAX);
    wire_reader_require(reader, fields > 1);
    ret->count = fields > 1 ? fields - 1 : 0;
    ret->span = (uint32_t)wire_read_uint(reader, KV_GROUPS_MAX - 1);
    for (uint32_t i = 0; i < ret->count; i++) {
        struct wire_range_step *step = &ret->of[i];
        const uint32_t size = wire_read_array(reader, RANGE_FIELDS + 2);
        const bool has_limit = size == RANGE_FIELDS + 2;
        wire_reader_require(reader, size >= RANGE_FIELDS);
        step->use = (enum wire_range_use)wire_read_uint(reader, WIRE_RANGE_GUARD);
        step->range.from = wire_read_bytes(reader, KV_KEY_BYTES_MAX);
        step->range.to = wire_read_bytes(reader, KV_KEY_BYTES_MAX);
        step->digest = wire_read_digest(reader);
        step->home.value =
            size > RANGE_FIELDS ? (uint16_t)wire_read_uint(reader, KV_GROUPS_MAX - 1) : 0;
        const bool has_home = step->home.value != 0;
        wire_reader_require(reader, (has_limit || has_home == (size > RANGE_FIELDS)) &&
                                        has_home == wire_ranges_have_homes(ret));
        const int64_t limit = has_limit ? wire_read_int(reader) : 0;
        const bool fits = limit >= -KV_SCAN_ROWS_MAX && limit <= KV_SCAN_ROWS_MAX;
        wire_reader_require(reader, fits && has_limit == (limit != 0));
        step->backward = limit < 0;
        step->limit = fits ? (uint16_t)(limit < 0 ? -limit : limit) : 0;
    }
}
