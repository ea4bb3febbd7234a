/* SPDX-License-Identifier: Apache-2.0 */
/* protobuf: as much of Protocol Buffers as etcd's Put, Range and Status need. Pure. */
#ifndef BENCH_PROTOBUF_H
#define BENCH_PROTOBUF_H

#include "multicast/base/bytes.h"

/* Append a field. */
void bench_protobuf_number(struct kv_buffer *message, uint32_t field, uint64_t number);
void bench_protobuf_bytes(struct kv_buffer *message, uint32_t field, kv_slice bytes);

struct bench_protobuf_field {
    uint64_t number; /* the value of a varint */
    kv_slice bytes;  /* the contents of a string or a message; borrowed */
};

/* Take fields off the front up to the next one of this number. False, and *ret is zero as a field
 * that is left out: there is none, or the bytes are no message. */
bool bench_protobuf_next(kv_slice *message, uint32_t field, struct bench_protobuf_field *ret);

/* The first one, or zero. */
struct bench_protobuf_field bench_protobuf_get(kv_slice message, uint32_t field);

#endif
