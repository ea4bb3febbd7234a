/* SPDX-License-Identifier: Apache-2.0 */
/* request_turn: see the header. */
#include "client/request/request_turn.h"

static void add_uses(struct kv_buffer *uses, const kv_step *steps, uint32_t count, bool are_guards)
{
    uint8_t room[WIRE_RANGE_ROOM_BYTES];
    for (uint32_t i = 0; i < count; i++) {
        const kv_step *step = &steps[i];
        struct wire_turn_use use = {
            .writes = !are_guards && !wire_step_only_reads((enum wire_step_kind)step->code),
            .is_range = step->code == KV_GUARD_RANGE || step->code == KV_STEP_DELETE_RANGE,
            .range.from = kv_slice_of(step->key.data, step->key.size)};
        if (use.is_range) {
            use.writes = !are_guards;
            use.range =
                wire_range_fit((struct wire_range){use.range.from,
                                                   kv_slice_of(step->value.data, step->value.size)},
                               room);
        }
        /* The transaction itself will be refused for a longer key. */
        if (use.range.from.size <= KV_KEY_BYTES_MAX && use.range.to.size <= KV_KEY_BYTES_MAX) {
            wire_turn_add_use(uses, use);
        }
    }
}

struct kv_turn_grant request_turn_take(kv_client *client, const kv_op *txn,
                                       struct kv_turn_wish wish)
{
    struct kv_buffer uses = {0};
    add_uses(&uses, txn->guards, txn->guard_count, /* are_guards */ true);
    add_uses(&uses, txn->steps, txn->step_count, /* are_guards */ false);
    wish.uses = kv_buffer_slice(&uses);
    const struct kv_turn_grant turn = kv_turn_take(client, &wish);
    kv_buffer_close(&uses);
    return turn;
}
