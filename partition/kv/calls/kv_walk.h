/* SPDX-License-Identifier: Apache-2.0 */
/* kv_walk: a walk over the rows that users can see. [docs/internals/protocol/call-receipts.md]
 *
 * RC5 Only moves, weights, saved states, and an admin that asks for them see the receipts of calls.
 *     A walk passes all those of a tag with one seek, so they count towards no limit. A history
 *     records their changes only for mirrors (kv_places.c), and a COUNT omits them (kv_bonds.c). A
 *     status counts all rows.
 *
 * Tests. tests/gate/test_calls.py, tests/sim/node/scripts.c */
#ifndef PARTITION_KV_CALLS_KV_WALK_H
#define PARTITION_KV_CALLS_KV_WALK_H

#include "partition/command/receipt.h"
#include "partition/store/store_walk.h"

/* As store_walk_next. The walk borrows `room` from then on. */
static inline bool kv_walk_next(struct store_walk *walk, uint8_t room[KV_KEY_BYTES_MAX],
                                struct kv_map_row *ret)
{
    while (store_walk_next(walk, ret)) {
        if (!wire_is_receipt(ret->key)) {
            return true;
        }
        if (walk->backward) {
            walk->to = wire_receipts_from(ret->key, room);
        } else {
            walk->from = wire_receipts_to(ret->key, room);
        }
        store_walk_begin(walk);
    }
    return false;
}

#endif
