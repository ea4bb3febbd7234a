/* SPDX-License-Identifier: Apache-2.0 */
/* codec_link: the messages of message_link.h. */
#include "multicast/base/assert.h"
#include "multicast/wire/codec_internal.h"

static void pack_node_set(struct kv_buffer *packer, const struct wire_node_set *set)
{
    wire_pack_array(packer, WIRE_NODE_SET_WORDS);
    for (size_t i = 0; i < WIRE_NODE_SET_WORDS; i++) {
        wire_pack_uint(packer, set->words[i]);
    }
}

static void read_node_set(struct wire_reader *reader, struct wire_node_set *ret)
{
    wire_read_arity(reader, WIRE_NODE_SET_WORDS);
    for (size_t i = 0; i < WIRE_NODE_SET_WORDS; i++) {
        ret->words[i] = wire_read_u64(reader);
    }
}

void wire_pack_ping(struct kv_buffer *packer, const struct wire_ping *message)
{
    wire_pack_uint(packer, message->started_us);
    wire_pack_uint(packer, message->sent_us);
    wire_pack_uint(packer, message->echo_us);
    wire_pack_uint(packer, message->held_us);
    wire_pack_uint(packer, message->longest_us);
    pack_node_set(packer, &message->reached);
    pack_node_set(packer, &message->bad);
}

void wire_read_ping(struct wire_reader *reader, struct wire_ping *ret)
{
    ret->started_us = wire_read_u64(reader);
    ret->sent_us = wire_read_u64(reader);
    ret->echo_us = wire_read_u64(reader);
    ret->held_us = wire_read_u64(reader);
    ret->longest_us = wire_read_u32(reader);
    read_node_set(reader, &ret->reached);
    read_node_set(reader, &ret->bad);
}

void wire_pack_relay(struct kv_buffer *packer, const struct wire_relay *message)
{
    KV_ASSERT(message->target.value != 0);
    KV_ASSERT(message->frame.size <= WIRE_RELAY_FRAME_BYTES_MAX);
    wire_pack_node(packer, message->target);
    wire_pack_bytes(packer, message->frame);
}

void wire_read_relay(struct wire_reader *reader, struct wire_relay *ret)
{
    ret->target = wire_read_some_node(reader);
    ret->frame = wire_read_bytes(reader, WIRE_RELAY_FRAME_BYTES_MAX);
}
