/* SPDX-License-Identifier: Apache-2.0 */
/* protobuf: a field is a varint of its number and type, then a varint, which for bytes is their
 * length. */
#include "bench/drivers/protobuf.h"

enum { TYPE_VARINT = 0, TYPE_BYTES = 2, TYPE_BITS = 3 };

static void put_varint(struct kv_buffer *message, uint64_t number)
{
    do {
        const uint8_t byte = (uint8_t)((number & 0x7f) | (number > 0x7f ? 0x80 : 0));
        kv_buffer_append(message, &byte, 1);
        number >>= 7;
    } while (number != 0);
}

void bench_protobuf_number(struct kv_buffer *message, uint32_t field, uint64_t number)
{
    put_varint(message, field << TYPE_BITS | TYPE_VARINT);
    put_varint(message, number);
}

void bench_protobuf_bytes(struct kv_buffer *message, uint32_t field, kv_slice bytes)
{
    put_varint(message, field << TYPE_BITS | TYPE_BYTES);
    put_varint(message, bytes.size);
    kv_buffer_append(message, bytes.data, bytes.size);
}

static bool take_varint(kv_slice *message, uint64_t *ret)
{
    *ret = 0;
    for (unsigned shift = 0; shift < 64 && message->size > 0; shift += 7) {
        const uint8_t byte = *message->data++;
        message->size--;
        *ret |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            return true;
        }
    }
    return false;
}

bool bench_protobuf_next(kv_slice *message, uint32_t field, struct bench_protobuf_field *ret)
{
    uint64_t tag, number;
    *ret = (struct bench_protobuf_field){0};
    while (take_varint(message, &tag) && take_varint(message, &number)) {
        const uint64_t type = tag % (1 << TYPE_BITS);
        const kv_slice bytes = {message->data, type == TYPE_BYTES ? number : 0};
        if ((type != TYPE_BYTES && type != TYPE_VARINT) || bytes.size > message->size) {
            return false;
        }
        *message = kv_slice_of(message->data + bytes.size, message->size - bytes.size);
        if (tag >> TYPE_BITS == field) {
            *ret = (struct bench_protobuf_field){number, bytes};
            return true;
        }
    }
    return false;
}

struct bench_protobuf_field bench_protobuf_get(kv_slice message, uint32_t field)
{
    struct bench_protobuf_field found;
    (void)bench_protobuf_next(&message, field, &found);
    return found;
}
