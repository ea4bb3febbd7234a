/* SPDX-License-Identifier: Apache-2.0 */
/* receipt: see the header. */
#include "partition/command/receipt.h"

#include <endian.h>

#include "multicast/base/assert.h"
#include "partition/command/call.h"

static_assert(sizeof WIRE_RECEIPT_MARKER - 1 == WIRE_RECEIPT_MARKER_BYTES, "the marker's size");

struct wire_receipt wire_receipt_of(const uint8_t slot[WIRE_RECEIPT_SLOT_BYTES], uint64_t number)
{
    struct wire_receipt receipt = {{0}};
    const uint64_t ordered = htobe64(number);
    memcpy(receipt.bytes + sizeof(uint16_t), slot, WIRE_RECEIPT_SLOT_BYTES);
    memcpy(receipt.bytes + WIRE_RECEIPT_OWNER_BYTES, &ordered, sizeof ordered);
    return receipt;
}

struct wire_receipt wire_receipt_for_user(kv_slice field, uint16_t user)
{
    struct wire_receipt receipt;
    const uint16_t ordered = htobe16(user);
    KV_ASSERT(field.size == sizeof receipt.bytes);
    memcpy(receipt.bytes, field.data, field.size);
    memcpy(receipt.bytes, &ordered, sizeof ordered);
    return receipt;
}

kv_slice wire_receipt_key(kv_slice tag, kv_slice field, uint8_t room[KV_KEY_BYTES_MAX])
{
    KV_ASSERT(field.size == WIRE_RECEIPT_BYTES);
    KV_ASSERT(tag.size + WIRE_RECEIPT_NAME_BYTES <= KV_KEY_BYTES_MAX);
    memcpy(room, tag.data, tag.size);
    /* NOLINTNEXTLINE(bugprone-not-null-terminated-result): a key has a size, not a NUL */
    memcpy(room + tag.size, WIRE_RECEIPT_MARKER, WIRE_RECEIPT_MARKER_BYTES);
    memcpy(room + tag.size + WIRE_RECEIPT_MARKER_BYTES, field.data, WIRE_RECEIPT_OWNER_BYTES);
    return kv_slice_of(room, tag.size + WIRE_RECEIPT_NAME_BYTES);
}

uint16_t wire_receipt_user(kv_slice key)
{
    KV_ASSERT(wire_is_receipt(key));
    uint16_t ordered = 0;
    memcpy(&ordered, key.data + key.size - WIRE_RECEIPT_OWNER_BYTES, sizeof ordered);
    return be16toh(ordered);
}

kv_slice wire_receipt_key_for(kv_slice key, uint16_t user, uint8_t room[KV_KEY_BYTES_MAX])
{
    KV_ASSERT(wire_is_receipt(key) && key.size <= KV_KEY_BYTES_MAX);
    const uint16_t ordered = htobe16(user);
    memmove(room, key.data, key.size);
    memcpy(room + key.size - WIRE_RECEIPT_OWNER_BYTES, &ordered, sizeof ordered);
    return kv_slice_of(room, key.size);
}

struct wire_range wire_receipts_under(kv_slice prefix, uint8_t room[KV_KEY_BYTES_MAX])
{
    const kv_slice tags = kv_slice_of_text("{");
    if (prefix.size > 0 && prefix.data[0] != tags.data[0]) {
        return (struct wire_range){tags, tags};
    }
    return wire_range_of_prefix(prefix.size == 0       ? tags
                                : wire_has_tag(prefix) ? wire_tag_of(prefix)
                                                       : prefix,
                                room);
}

kv_slice wire_receipts_from(kv_slice key, uint8_t room[KV_KEY_BYTES_MAX])
{
    KV_ASSERT(wire_is_receipt(key));
    const size_t size = key.size - WIRE_RECEIPT_OWNER_BYTES;
    return kv_slice_of(memmove(room, key.data, size), size);
}

/* The marker's last byte is not 0xff. */
kv_slice wire_receipts_to(kv_slice key, uint8_t room[KV_KEY_BYTES_MAX])
{
    const kv_slice bound = wire_receipts_from(key, room);
    room[bound.size - 1]++;
    return bound;
}
