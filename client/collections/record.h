/* SPDX-License-Identifier: Apache-2.0 */
/* record: the value under redis_record_name, by which writers and sweepers agree on what may be
 * deleted. It is a state and a number. [gate.md, GT35, GT36] */
#ifndef CLIENT_GATE_REDIS_RECORD_H
#define CLIENT_GATE_REDIS_RECORD_H

#include "client/collections/names.h"
#include "client/lib/kv.h"

enum gate_record_state {
    /* The first head may still be written. The number is the Unix time in ms when staging began. */
    GATE_RECORD_STAGING = 'S',
    /* The generation has had a head. The number is the last epoch without garbage, or 0. */
    GATE_RECORD_LIVE = 'L',
    GATE_RECORD_DEAD = 'D' /* The generation will never have a head again. */
};

struct gate_record {
    uint8_t bytes[1 + sizeof(uint64_t)];
};

static inline kv_bytes gate_record_of(enum gate_record_state state, uint64_t number,
                                      struct gate_record *room)
{
    room->bytes[0] = (uint8_t)state;
    redis_store_64(room->bytes + 1, number);
    return kv_bytes_of(room->bytes, sizeof room->bytes);
}

#endif
