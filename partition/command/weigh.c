/* SPDX-License-Identifier: Apache-2.0 */
/* weigh: see the header. An encoded slot is its number, its three sums and its tag. */
#include "partition/command/weigh.h"

#include <string.h>

#include "multicast/wire/packer.h"
#include "multicast/wire/reader.h"

#define SLOT_OVERHEAD_BYTES_MAX 40

static_assert((SLOT_OVERHEAD_BYTES_MAX + WIRE_TAG_BYTES_MAX) * WIRE_WEIGHT_SLOTS <=
                  KV_VALUE_BYTES_MAX,
              "the sums of a page fit a value");

uint32_t wire_weight_slot(const struct wire_homes *homes, kv_group_id group, kv_slice key)
{
    const uint32_t bucket = wire_bucket_in(homes, key);
    const bool is_home = key.size > 0 && homes->of[bucket] == group.value;
    return is_home ? bucket : KV_BUCKETS + (uint32_t)group.value;
}

/* Tags may share a bucket. This is the majority vote of Boyer and Moore, by bytes. */
static void vote_for_tag(struct wire_weight *weight, kv_slice tag, uint64_t bytes)
{
    if (tag.size == 0) {
        return;
    }
    if (kv_slice_equal(tag, kv_slice_of(weight->tag, weight->tag_size))) {
        weight->tag_lead += bytes;
    } else if (bytes < weight->tag_lead) {
        weight->tag_lead -= bytes;
    } else {
        weight->tag_lead = bytes - weight->tag_lead;
        weight->tag_size = (uint8_t)tag.size;
        memcpy(weight->tag, tag.data, tag.size);
    }
}

void wire_weights_add_row(struct wire_weights *weights, const struct wire_homes *homes,
                          kv_group_id group, kv_slice key, size_t value_bytes)
{
    struct wire_weight *weight = &weights->of[wire_weight_slot(homes, group, key)];
    const uint64_t bytes = key.size + value_bytes + WIRE_ROW_OVERHEAD_BYTES;
    weight->bytes += bytes;
    weight->name_bytes += key.size + WIRE_NAME_OVERHEAD_BYTES;
    if (homes->tags) {
        vote_for_tag(weight, wire_tag_of(key), bytes);
    }
}

void wire_weights_encode(const struct wire_weights *weights, struct kv_buffer *ret)
{
    for (uint32_t slot = 0; slot < WIRE_WEIGHT_SLOTS; slot++) {
        const struct wire_weight *weight = &weights->of[slot];
        if (weight->bytes > 0) {
            wire_pack_uint(ret, slot);
            wire_pack_uint(ret, weight->bytes);
            wire_pack_uint(ret, weight->name_bytes);
            wire_pack_uint(ret, weight->tag_lead);
            wire_pack_bytes(ret, kv_slice_of(weight->tag, weight->tag_size));
        }
    }
}

bool wire_weights_add_page(struct wire_weights *weights, kv_slice page)
{
    struct wire_reader reader = wire_reader_of(page);
    while (reader.status == STATUS_OK && wire_reader_rest(&reader) > 0) {
        struct wire_weight *weight = &weights->of[wire_read_uint(&reader, WIRE_WEIGHT_SLOTS - 1)];
        weight->bytes += wire_read_uint(&reader, UINT64_MAX);
        weight->name_bytes += wire_read_uint(&reader, UINT64_MAX);
        const uint64_t lead = wire_read_uint(&reader, UINT64_MAX);
        vote_for_tag(weight, wire_read_bytes(&reader, WIRE_TAG_BYTES_MAX), lead);
    }
    return reader.status == STATUS_OK;
}
