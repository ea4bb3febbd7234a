/* SPDX-License-Identifier: Apache-2.0 */
/* little_endian: numbers of a fixed width in frames, logs and saved states. Pure, and inline
 * because every message passes through it.
 *
 *   put, get     at an address of any alignment; the caller has checked the room
 *   write        appends to a buffer
 *   read, take   from the front of borrowed bytes, checked */
#ifndef KV_BASE_LITTLE_ENDIAN_H
#define KV_BASE_LITTLE_ENDIAN_H

#include <endian.h>
#include <string.h>

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"

/* The lowest `size` bytes of a number; size is at most 8. */
static inline void kv_le_put(uint8_t *at, uint64_t value, size_t size)
{
    const uint64_t little = htole64(value);
    memcpy(at, &little, size);
}

static inline uint64_t kv_le_get(const uint8_t *at, size_t size)
{
    uint64_t little = 0;
    memcpy(&little, at, size);
    return le64toh(little);
}

static inline void kv_le_write(struct kv_buffer *buffer, uint64_t value, size_t size)
{
    const uint64_t little = htole64(value);
    kv_buffer_append(buffer, &little, size);
}

/* A failure is sticky: a field that does not fit the rest reads as zero and marks the reader. So a
 * loader reads a group of fields in a straight line, and checks once before it uses any. */
struct kv_le_reader {
    kv_slice rest;
    bool failed;
};

/* The next size bytes, borrowed; NULL and a failed reader if there are fewer. */
static inline const uint8_t *kv_le_read_bytes(struct kv_le_reader *reader, size_t size)
{
    if (reader->failed || reader->rest.size < size) {
        reader->failed = true;
        return NULL;
    }
    const uint8_t *data = reader->rest.data;
    reader->rest = (kv_slice){data + size, reader->rest.size - size};
    return data;
}

/* Everything was read and nothing was missing. */
static inline bool kv_le_reader_is_done(const struct kv_le_reader *reader)
{
    return !reader->failed && reader->rest.size == 0;
}

/* kv_le_put_u8, kv_le_get_u8, kv_le_write_u8 and kv_le_read_u8, and the same for 16, 32 and 64
 * bits. They are typed so that the compiler reports a value that is too wide for its field. */
#define KV_LE_WIDTH(bits)                                                                          \
    static inline void kv_le_put_u##bits(uint8_t *at, uint##bits##_t value)                        \
    {                                                                                              \
        kv_le_put(at, value, sizeof value);                                                        \
    }                                                                                              \
    static inline uint##bits##_t kv_le_get_u##bits(const uint8_t *at)                              \
    {                                                                                              \
        return (uint##bits##_t)kv_le_get(at, sizeof(uint##bits##_t));                              \
    }                                                                                              \
    static inline void kv_le_write_u##bits(struct kv_buffer *buffer, uint##bits##_t value)         \
    {                                                                                              \
        kv_le_write(buffer, value, sizeof value);                                                  \
    }                                                                                              \
    static inline uint##bits##_t kv_le_read_u##bits(struct kv_le_reader *reader)                   \
    {                                                                                              \
        const uint8_t *data = kv_le_read_bytes(reader, sizeof(uint##bits##_t));                    \
        return data == NULL ? 0 : kv_le_get_u##bits(data);                                         \
    }
KV_LE_WIDTH(8)
KV_LE_WIDTH(16)
KV_LE_WIDTH(32)
KV_LE_WIDTH(64)
#undef KV_LE_WIDTH

/* Take the next number off the front. False: there is none, and nothing has changed. */
static inline bool kv_le_take_u64(kv_slice *bytes, uint64_t *ret)
{
    if (bytes->size < sizeof *ret) {
        return false;
    }
    *ret = kv_le_get_u64(bytes->data);
    *bytes = (kv_slice){bytes->data + sizeof *ret, bytes->size - sizeof *ret};
    return true;
}

/* A timestamp is u64 clock, u16 group. */
static inline void kv_le_write_timestamp(struct kv_buffer *buffer, kv_timestamp value)
{
    kv_le_write_u64(buffer, value.clock.value);
    kv_le_write_u16(buffer, value.group.value);
}

static inline kv_timestamp kv_le_read_timestamp(struct kv_le_reader *reader)
{
    kv_timestamp value;
    value.clock.value = kv_le_read_u64(reader);
    value.group.value = kv_le_read_u16(reader);
    return value;
}

#endif
