/* SPDX-License-Identifier: Apache-2.0 */
/* past: see the header. */
#include "partition/command/past.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "multicast/wire/fields.h"

uint64_t wire_past_hash(kv_slice value, struct wire_life life)
{
    const uint64_t seed = life.kind == WIRE_LIFE_LEASE ? UINT64_MAX : life.end_ms;
    const uint64_t hash = XXH3_64bits_withSeed(value.data, value.size, seed) | 1;
    return hash << 8 | (value.size > 0 ? value.data[0] : 0);
}

void wire_pack_past_question(struct kv_buffer *packer, const struct wire_past_question *question)
{
    wire_pack_uint(packer, question->at_us);
    wire_pack_uint(packer, question->last);
    wire_pack_uint(packer, question->from);
}

void wire_read_past_question(struct wire_reader *reader, struct wire_past_question *ret)
{
    ret->at_us = wire_read_u64(reader);
    ret->last = wire_read_u64(reader);
    ret->from = wire_read_u64(reader);
}

void wire_pack_past_facts(struct kv_buffer *packer, const struct wire_past_facts *facts)
{
    wire_pack_uint(packer, facts->revision);
    wire_pack_uint(packer, facts->since_us);
    wire_pack_uint(packer, facts->bytes);
    wire_pack_uint(packer, facts->first);
    wire_pack_uint(packer, facts->end);
    wire_pack_uint(packer, facts->latest_us);
    wire_pack_uint(packer, facts->wall_us);
    wire_pack_uint(packer, facts->next);
}

void wire_read_past_facts(struct wire_reader *reader, struct wire_past_facts *ret)
{
    ret->revision = wire_read_u64(reader);
    ret->since_us = wire_read_u64(reader);
    ret->bytes = wire_read_u64(reader);
    ret->first = wire_read_u64(reader);
    ret->end = wire_read_u64(reader);
    ret->latest_us = wire_read_u64(reader);
    ret->wall_us = wire_read_u64(reader);
    ret->next = wire_read_u64(reader);
}

void wire_pack_life(struct kv_buffer *packer, struct wire_life life)
{
    wire_pack_uints(packer, (const uint64_t[]){life.kind, life.end_ms}, 2);
}

struct wire_life wire_read_life(struct wire_reader *reader)
{
    const uint64_t kind = wire_read_uint(reader, WIRE_LIFE_LEASE);
    return (struct wire_life){(enum wire_life_kind)kind, wire_read_u64(reader)};
}

void wire_pack_past_entry(struct kv_buffer *packer, const struct wire_past_entry *entry)
{
    wire_pack_timestamp(packer, entry->version);
    wire_pack_timestamp(packer, entry->old_version);
    wire_pack_life(packer, entry->old_life);
    wire_pack_uint(packer, entry->hash);
}

void wire_read_past_entry(struct wire_reader *reader, struct wire_past_entry *ret)
{
    ret->version = wire_read_timestamp(reader);
    ret->old_version = wire_read_timestamp(reader);
    ret->old_life = wire_read_life(reader);
    ret->hash = wire_read_u64(reader);
}
