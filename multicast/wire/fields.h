/* SPDX-License-Identifier: Apache-2.0 */
/* fields: ids, timestamps and bounded numbers as msgpack, for messages and for the bodies that
 * other libraries encode. Pure.
 *
 * Packing appends to the caller's buffer and asserts that the value is in range. Reading checks
 * the range; a failure is kept in the reader (reader.h). */
#ifndef KV_WIRE_FIELDS_H
#define KV_WIRE_FIELDS_H

#include "multicast/base/assert.h"
#include "multicast/base/ids.h"
#include "multicast/base/limits.h"
#include "multicast/wire/packer.h"
#include "multicast/wire/reader.h"

static inline void wire_pack_group(struct kv_buffer *packer, kv_group_id group)
{
    KV_ASSERT(group.value < KV_GROUPS_MAX);
    wire_pack_uint(packer, group.value);
}

/* A node, or none. */
static inline void wire_pack_node(struct kv_buffer *packer, kv_node_id node)
{
    KV_ASSERT(node.value <= KV_NODES_MAX);
    wire_pack_uint(packer, node.value);
}

/* Two elements. */
static inline void wire_pack_timestamp(struct kv_buffer *packer, kv_timestamp timestamp)
{
    wire_pack_uint(packer, timestamp.clock.value);
    wire_pack_group(packer, timestamp.group);
}

/* Four elements. */
static inline void wire_pack_id(struct kv_buffer *packer, kv_message_id id)
{
    wire_pack_timestamp(packer, id.session.registered);
    wire_pack_uint(packer, id.sequence);
    wire_pack_uint(packer, id.attempt);
}

/* A value of an enum whose numbers are first..last. */
static inline void wire_pack_choice(struct kv_buffer *packer, unsigned value, unsigned first,
                                    unsigned last)
{
    KV_ASSERT(value >= first && value <= last);
    wire_pack_uint(packer, value);
}

static inline unsigned wire_read_choice(struct wire_reader *reader, unsigned first, unsigned last)
{
    unsigned value = (unsigned)wire_read_uint(reader, last);
    wire_reader_require(reader, value >= first);
    return value;
}

static inline kv_group_id wire_read_group(struct wire_reader *reader)
{
    return (kv_group_id){(uint16_t)wire_read_uint(reader, KV_GROUPS_MAX - 1)};
}

/* A node, or none. */
static inline kv_node_id wire_read_node(struct wire_reader *reader)
{
    return (kv_node_id){(uint16_t)wire_read_uint(reader, KV_NODES_MAX)};
}

/* A node, not none. */
static inline kv_node_id wire_read_some_node(struct wire_reader *reader)
{
    kv_node_id node = wire_read_node(reader);
    wire_reader_require(reader, node.value != 0);
    return node;
}

static inline kv_timestamp wire_read_timestamp(struct wire_reader *reader)
{
    kv_clock clock = {wire_read_uint(reader, UINT64_MAX)};
    return (kv_timestamp){clock, wire_read_group(reader)};
}

static inline kv_message_id wire_read_id(struct wire_reader *reader)
{
    kv_message_id id = {.session = {wire_read_timestamp(reader)}};
    id.sequence = wire_read_uint(reader, UINT64_MAX);
    id.attempt = (uint32_t)wire_read_uint(reader, UINT32_MAX);
    return id;
}

static inline uint64_t wire_read_u64(struct wire_reader *reader)
{
    return wire_read_uint(reader, UINT64_MAX);
}

static inline uint32_t wire_read_u32(struct wire_reader *reader)
{
    return (uint32_t)wire_read_uint(reader, UINT32_MAX);
}

static inline uint16_t wire_read_u16(struct wire_reader *reader)
{
    return (uint16_t)wire_read_uint(reader, UINT16_MAX);
}

#endif
