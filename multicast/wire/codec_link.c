/* SPDX-License-Identifier: Apache-2.0 */
/* codec_link: the messages of message_link.h. */
#include <string.h>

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
    *ret = (struct wire_ping){.serves = {UINT64_MAX}};
    ret->started_us = wire_read_u64(reader);
    ret->sent_us = wire_read_u64(reader);
    ret->echo_us = wire_read_u64(reader);
    ret->held_us = wire_read_u64(reader);
    ret->longest_us = wire_read_u32(reader);
    read_node_set(reader, &ret->reached);
    read_node_set(reader, &ret->bad);
}

void wire_pack_ping_tail(struct kv_buffer *packer, const struct wire_ping *message)
{
    wire_pack_uint(packer, message->stop);
    wire_pack_uint(packer, message->serves.bits);
    wire_pack_text(packer, kv_slice_of_text(message->zone));
    wire_pack_text(packer, kv_slice_of_text(message->machine));
    wire_pack_uint(packer, message->wall_us);
}

/* `ret` is zero. */
static void read_label(struct wire_reader *reader, char ret[WIRE_MACHINE_BYTES_MAX + 1])
{
    const kv_slice text = wire_read_text(reader, WIRE_MACHINE_BYTES_MAX);
    if (text.size > 0) {
        memcpy(ret, text.data, text.size);
    }
}

void wire_read_ping_tail(struct wire_reader *reader, struct wire_ping *ret)
{
    ret->stop = (enum wire_stop)wire_read_uint(reader, WIRE_STOP_GOES);
    ret->serves.bits = wire_read_u64(reader);
    read_label(reader, ret->zone);
    read_label(reader, ret->machine);
    ret->wall_us = wire_read_u64(reader);
}

void wire_pack_load(struct kv_buffer *packer, struct wire_load load)
{
    KV_ASSERT(load.busy <= WIRE_BUSY_MAX);
    wire_pack_uint(packer, load.busy);
    wire_pack_bool(packer, load.is_saturated);
}

struct wire_load wire_read_load(struct wire_reader *reader)
{
    const uint16_t busy = (uint16_t)wire_read_uint(reader, WIRE_BUSY_MAX);
    return (struct wire_load){busy, wire_read_bool(reader)};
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
