/* SPDX-License-Identifier: Apache-2.0 */
/* lua_frame: see the header. */
#include "partition/calls/lua/lua_frame.h"

#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/wire/packer.h"

#define HEAD_BYTES sizeof(uint32_t)

void lua_message_begin(struct kv_buffer *message)
{
    kv_buffer_clear(message);
    kv_buffer_append(message, &(uint32_t){0}, HEAD_BYTES);
}

void lua_message_add(struct kv_buffer *message, struct lua_frame frame)
{
    wire_pack_uint(message, frame.kind);
    wire_pack_bytes(message, frame.first);
    wire_pack_bytes(message, frame.second);
    wire_pack_uint(message, frame.number);
    wire_pack_uint(message, frame.line);
}

void lua_message_seal(struct kv_buffer *message)
{
    const uint32_t size = (uint32_t)message->size;
    KV_ASSERT(size >= HEAD_BYTES);
    memcpy(message->data, &size, HEAD_BYTES);
}

size_t lua_message_size(kv_slice received, size_t bytes_max)
{
    uint32_t size = HEAD_BYTES;
    if (received.size >= HEAD_BYTES) {
        memcpy(&size, received.data, HEAD_BYTES);
    }
    return size < HEAD_BYTES || size < received.size || size > bytes_max ? 0 : size;
}

kv_slice lua_message_frames(const struct kv_buffer *message)
{
    KV_ASSERT(message->size >= HEAD_BYTES);
    return kv_slice_of(message->data + HEAD_BYTES, message->size - HEAD_BYTES);
}

bool lua_frame_read(struct wire_reader *frames, struct lua_frame *ret)
{
    if (wire_reader_rest(frames) == 0) {
        return false;
    }
    ret->kind = (enum lua_kind)wire_read_uint(frames, LUA_FRAME_UNABLE);
    ret->first = wire_read_bytes(frames, KV_KEY_BYTES_MAX);
    ret->second = wire_read_bytes(frames, KV_VALUE_BYTES_MAX);
    ret->number = wire_read_uint(frames, UINT64_MAX);
    ret->line = (uint32_t)wire_read_uint(frames, INT32_MAX);
    return frames->status == STATUS_OK;
}
