/* SPDX-License-Identifier: Apache-2.0 */
/* packer: msgpack-c's packing functions, made for a kv_buffer: each is inline, with the size of what it writes known. Nothing
 * can fail: memory is there or the process ends.
 *
 * msgpack-c always chooses the shortest form of a number or length, so equal structs give equal bytes. */
#ifndef KV_WIRE_PACKER_H
#define KV_WIRE_PACKER_H

#include <endian.h>
#include <msgpack/pack.h>
#include <string.h>

#include "multicast/base/bytes.h"

static inline int wire_pack_raw(struct kv_buffer *buffer, const void *bytes, size_t size)
{
    if (buffer->capacity - buffer->size < size) {
        kv_buffer_reserve(buffer, size);
    }
    memcpy(buffer->data + buffer->size, bytes, size);
    buffer->size += size;
    return 0;
}

#define msgpack_pack_inline_func(name)                  static inline int wire_msgpack##name
#define msgpack_pack_user                               struct kv_buffer *
#define msgpack_pack_append_buffer(buffer, bytes, size) return wire_pack_raw(buffer, bytes, size)
/* The template's timestamp function names the packer of msgpack.h, which takes another type. */
#define msgpack_pack_ext wire_msgpack_ext
#include <msgpack/pack_template.h>
#undef msgpack_pack_ext

/* The most that a number takes. */
#define WIRE_UINT_BYTES_MAX (1 + sizeof(uint64_t))

/* Write a number where WIRE_UINT_BYTES_MAX bytes are free, and return its end. It writes the same
 * bytes as wire_msgpack_uint64, with half the instructions. */
__attribute__((always_inline)) static inline uint8_t *wire_put_uint(uint8_t *at, uint64_t value)
{
    enum { UINT_8 = 0xcc }; /* the type bytes for 2, 4 and 8 bytes follow */
    if (value <= INT8_MAX) {
        *at = (uint8_t)value;
        return at + 1;
    }
    const unsigned form = value > UINT32_MAX   ? 3
                          : value > UINT16_MAX ? 2
                          : value > UINT8_MAX  ? 1
                                               : 0;
    const unsigned size = 1U << form;
    const uint64_t bytes = htobe64(value << (64 - 8 * size));
    at[0] = (uint8_t)(UINT_8 + form);
    memcpy(at + 1, &bytes, sizeof bytes);
    return at + 1 + size;
}

/* Numbers are most of what a node packs, and compilers do not inline msgpack-c's function. */
__attribute__((always_inline)) static inline void wire_pack_uint(struct kv_buffer *packer,
                                                                 uint64_t value)
{
    if (packer->capacity - packer->size < WIRE_UINT_BYTES_MAX) {
        wire_msgpack_uint64(packer, value);
    } else if (value <= INT8_MAX) {
        packer->data[packer->size++] = (uint8_t)value;
    } else {
        uint8_t *data = packer->data;
        packer->size = (size_t)(wire_put_uint(data + packer->size, value) - data);
    }
}

/* The same for several numbers in a row. It is cheaper, because it checks the room only once. */
__attribute__((always_inline)) static inline void
wire_pack_uints(struct kv_buffer *packer, const uint64_t *values, size_t count)
{
    if (packer->capacity - packer->size < count * WIRE_UINT_BYTES_MAX) {
        kv_buffer_reserve(packer, count * WIRE_UINT_BYTES_MAX);
    }
    uint8_t *data = packer->data;
    uint8_t *at = data + packer->size;
#pragma GCC unroll 16
    for (size_t i = 0; i < count; i++) {
        at = wire_put_uint(at, values[i]);
    }
    packer->size = (size_t)(at - data);
}

static inline void wire_pack_int(struct kv_buffer *packer, int64_t value)
{
    wire_msgpack_int64(packer, value);
}

static inline void wire_pack_bool(struct kv_buffer *packer, bool value)
{
    if (value) {
        wire_msgpack_true(packer);
    } else {
        wire_msgpack_false(packer);
    }
}

static inline void wire_pack_nil(struct kv_buffer *packer)
{
    wire_msgpack_nil(packer);
}

/* The head of an array; its `count` elements are packed next. */
static inline void wire_pack_array(struct kv_buffer *packer, uint32_t count)
{
    wire_msgpack_array(packer, count);
}

/* Empty slices may have no address, which memcpy must not see. */
static inline void wire_pack_bytes(struct kv_buffer *packer, kv_slice bytes)
{
    wire_msgpack_bin(packer, bytes.size);
    if (bytes.size > 0) {
        wire_msgpack_bin_body(packer, bytes.data, bytes.size);
    }
}

static inline void wire_pack_text(struct kv_buffer *packer, kv_slice text)
{
    wire_msgpack_str(packer, text.size);
    if (text.size > 0) {
        wire_msgpack_str_body(packer, text.data, text.size);
    }
}

#endif
