/* SPDX-License-Identifier: Apache-2.0 */
/* placement_splits: see the header. They are saved as
 *
 *   u16 splits, then for each by ascending bucket: u16 bucket  u8 from  u8 to  u16 bytes  edge */
#include "partition/placement/placement_splits.h"

#include <string.h>
#include <xxhash.h>

#include "multicast/wire/packer.h"
#include "multicast/wire/reader.h"

static uint64_t hash_of(const struct placement_split *split)
{
    const struct wire_passage passage = split->passage;
    const uint64_t seed =
        (passage.bucket * KV_GROUPS_MAX + passage.from.value) * KV_GROUPS_MAX + passage.to.value;
    return XXH3_64bits_withSeed(split->edge.data, split->edge.size, seed);
}

kv_slice placement_divided_tag(const struct wire_homes *homes, kv_slice edge)
{
    const bool divides = homes->tags && wire_has_tag(edge) && !wire_is_tag(edge);
    return divides ? wire_tag_of(edge) : (kv_slice){0};
}

void placement_splits_set(struct placement_splits *splits, struct wire_passage passage,
                          kv_slice edge)
{
    KV_ASSERT(passage.bucket < KV_BUCKETS && edge.size <= KV_KEY_BYTES_MAX);
    struct placement_split *before = splits->of[passage.bucket];
    struct placement_split *split = NULL;
    if (edge.size > 0) {
        split = kv_alloc(sizeof *split + edge.size);
        *split = (struct placement_split){
            passage, kv_slice_of(memcpy(split + 1, edge.data, edge.size), edge.size)};
        splits->digest += hash_of(split);
        splits->count++;
    }
    if (before != NULL) {
        splits->digest -= hash_of(before);
        splits->count--;
        kv_free(before);
    }
    splits->of[passage.bucket] = split;
    KV_ASSERT(splits->count > 0 || splits->digest == 0);
}

void placement_splits_clear(struct placement_splits *splits)
{
    for (uint32_t bucket = 0; splits->count > 0; bucket++) {
        placement_splits_set(splits, (struct wire_passage){.bucket = bucket}, (kv_slice){0});
    }
}

void placement_name_homes(struct wire_command *command, const struct placement_splits *splits,
                          const struct wire_homes *homes, uint32_t partitions)
{
    wire_command_name_homes(command, homes, partitions);
    for (uint32_t i = 0; i < command->key_count && splits->count > 0; i++) {
        const kv_group_id home = placement_home_of(splits, homes, command->keys[i]);
        if (home.value != command->homes[i]) {
            command->homes[i] = (uint8_t)home.value;
            command->home_count = command->key_count;
        }
    }
}

void placement_pack_edge(struct kv_buffer *ret, kv_slice edge)
{
    if (edge.size > 0) {
        wire_pack_nil(ret);
        wire_pack_bytes(ret, edge);
    }
}

kv_slice placement_read_edge(struct wire_reader *reader)
{
    if (wire_reader_rest(reader) == 0 || !wire_read_nil(reader)) {
        return (kv_slice){0};
    }
    const kv_slice edge = wire_read_bytes(reader, KV_KEY_BYTES_MAX);
    wire_reader_require(reader, edge.size > 0);
    return edge;
}

void placement_splits_save(const struct placement_splits *splits, struct kv_buffer *ret)
{
    if (splits->count == 0) {
        return;
    }
    kv_le_write_u16(ret, (uint16_t)splits->count);
    for (uint16_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const struct placement_split *split = splits->of[bucket];
        if (split != NULL) {
            kv_le_write_u16(ret, bucket);
            kv_le_write_u8(ret, (uint8_t)split->passage.from.value);
            kv_le_write_u8(ret, (uint8_t)split->passage.to.value);
            kv_le_write_u16(ret, (uint16_t)split->edge.size);
            kv_buffer_append(ret, split->edge.data, split->edge.size);
        }
    }
}

static bool is_partition(kv_group_id group)
{
    return group.value >= 1 && group.value < KV_GROUPS_MAX;
}

bool placement_splits_load(struct placement_splits *splits, struct kv_le_reader *reader)
{
    const uint16_t count = kv_le_read_u16(reader);
    uint32_t bucket_min = 0;
    for (uint16_t i = 0; i < count; i++) {
        struct wire_passage passage = {.bucket = kv_le_read_u16(reader)};
        passage.from.value = kv_le_read_u8(reader);
        passage.to.value = kv_le_read_u8(reader);
        const uint16_t size = kv_le_read_u16(reader);
        const kv_slice edge = kv_slice_of(kv_le_read_bytes(reader, size), size);
        if (reader->failed || passage.bucket < bucket_min || passage.bucket >= KV_BUCKETS ||
            !is_partition(passage.from) || !is_partition(passage.to) ||
            kv_group_equal(passage.from, passage.to) || size == 0 || size > KV_KEY_BYTES_MAX) {
            return false;
        }
        placement_splits_set(splits, passage, edge);
        bucket_min = passage.bucket + 1;
    }
    return count > 0;
}
