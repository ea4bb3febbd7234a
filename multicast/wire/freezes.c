/* SPDX-License-Identifier: Apache-2.0 */
/* freezes: see the header. As msgpack: revision  hold_ms  count, and then each kind and prefix. */
#include "multicast/wire/freezes.h"

#include <string.h>

#include "multicast/wire/codec_internal.h"

static void check(const struct wire_freezes *all)
{
    KV_ASSERT(all->count <= WIRE_FREEZES_MAX && all->hold_ms <= WIRE_HOLD_MS_MAX);
    for (const struct wire_freeze *freeze = all->of; freeze < all->of + all->count; freeze++) {
        KV_ASSERT(freeze->kind != WIRE_FREEZE_NONE && freeze->kind <= WIRE_FREEZE_BUT_MIRROR);
        KV_ASSERT(freeze->size <= WIRE_FREEZE_PREFIX_BYTES_MAX);
        /* [FL1] The prefixes ascend strictly. */
        KV_ASSERT(freeze == all->of ||
                  kv_slice_compare(wire_freeze_prefix(freeze - 1), wire_freeze_prefix(freeze)) < 0);
    }
}

uint32_t wire_freezes_up_to(const struct wire_freezes *all, kv_slice key)
{
    KV_ASSERT(all->count <= WIRE_FREEZES_MAX);
    uint32_t low = 0;
    uint32_t high = all->count;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (kv_slice_compare(wire_freeze_prefix(&all->of[middle]), key) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Any prefix of the key sorts before the key's predecessor in the list, and so is a prefix of what
 * the two have in common. */
const struct wire_freeze *wire_freezes_find(const struct wire_freezes *all, kv_slice key)
{
    for (uint32_t count = wire_freezes_up_to(all, key); count > 0;
         count = wire_freezes_up_to(all, key)) {
        const struct wire_freeze *before = &all->of[count - 1];
        size_t common = 0;
        while (common < before->size && common < key.size &&
               before->bytes[common] == key.data[common]) {
            common++;
        }
        if (common == before->size) {
            return before;
        }
        KV_ASSERT(common < key.size); /* [FL1] the prefixes ascend strictly */
        key.size = common;
    }
    return NULL;
}

const struct wire_freeze *wire_freezes_around(const struct wire_freezes *all,
                                              const struct wire_freeze *inner)
{
    KV_ASSERT(inner >= all->of && inner < all->of + all->count);
    return inner->size == 0 ? NULL
                            : wire_freezes_find(all, kv_slice_of(inner->bytes, inner->size - 1U));
}

static void fill(struct wire_freeze *ret, kv_slice prefix, enum wire_freeze_kind kind)
{
    KV_ASSERT(prefix.size <= sizeof ret->bytes);
    *ret = (struct wire_freeze){.kind = (uint8_t)kind, .size = (uint8_t)prefix.size};
    if (prefix.size > 0) {
        memcpy(ret->bytes, prefix.data, prefix.size);
    }
}

bool wire_freezes_set(struct wire_freezes *all, kv_slice prefix, enum wire_freeze_kind kind)
{
    const uint32_t end = wire_freezes_up_to(all, prefix);
    const bool is_listed = end > 0 && kv_slice_equal(wire_freeze_prefix(&all->of[end - 1]), prefix);
    const uint32_t at = is_listed ? end - 1 : end;
    const uint32_t added = kind != WIRE_FREEZE_NONE ? 1 : 0;
    const uint32_t later = all->count - end;
    if (prefix.size > WIRE_FREEZE_PREFIX_BYTES_MAX || at + added + later > WIRE_FREEZES_MAX) {
        return false;
    }
    memmove(all->of + at + added, all->of + end, later * sizeof *all->of);
    all->count = at + added + later;
    if (added > 0) {
        fill(&all->of[at], prefix, kind);
    }
    check(all);
    return true;
}

void wire_pack_freezes(struct kv_buffer *packer, const struct wire_freezes *all)
{
    wire_pack_uint(packer, all->revision);
    wire_pack_uint(packer, all->hold_ms);
    wire_pack_uint(packer, all->count);
    for (uint32_t i = 0; i < all->count; i++) {
        wire_pack_uint(packer, all->of[i].kind);
        wire_pack_bytes(packer, wire_freeze_prefix(&all->of[i]));
    }
}

void wire_read_freezes(struct wire_reader *reader, struct wire_freezes *ret)
{
    ret->revision = wire_read_u64(reader);
    ret->hold_ms = (uint32_t)wire_read_uint(reader, WIRE_HOLD_MS_MAX);
    ret->count = (uint32_t)wire_read_uint(reader, WIRE_FREEZES_MAX);
    for (uint32_t i = 0; i < ret->count; i++) {
        const uint32_t kind = wire_read_choice(reader, WIRE_FREEZE_ALL, WIRE_FREEZE_BUT_MIRROR);
        const kv_slice prefix = wire_read_bytes(reader, WIRE_FREEZE_PREFIX_BYTES_MAX);
        fill(&ret->of[i], prefix, (enum wire_freeze_kind)kind);
        wire_reader_require(
            reader, i == 0 || kv_slice_compare(wire_freeze_prefix(&ret->of[i - 1]), prefix) < 0);
    }
    if (reader->status == STATUS_OK) {
        check(ret);
    }
}
