/* SPDX-License-Identifier: Apache-2.0 */
/* record: the value under redis_record_name, by which writers and sweepers agree on what may be
 * deleted. It is a state and a number. [gate.md, R35, R36] */
#ifndef CLIENT_GATE_REDIS_RECORD_H
#define CLIENT_GATE_REDIS_RECORD_H

#include "client/collections/names.h"
#include "client/lib/kv.h"

enum gate_record_state {
    GATE_RECORD_STAGING = 'S', /* its first head may yet come; the Unix ms at which that began */
    GATE_RECORD_LIVE = 'L', /* it has had a head; the epoch up to which it has no garbage, or 0 */
    GATE_RECORD_DEAD = 'D'  /* it will never have a head again */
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
