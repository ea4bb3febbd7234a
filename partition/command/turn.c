/* SPDX-License-Identifier: Apache-2.0 */
/* turn: see the header. A use is packed as its flags and its two bounds. */
#include "partition/command/turn.h"

#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/base/little_endian.h"
#include "multicast/wire/packer.h"

enum { USE_WRITES = 1, USE_IS_RANGE = 2 };

#define CALLS_PASS_AT (WIRE_TURN_KEY_BYTES - 1)

void wire_turn_add_use(struct kv_buffer *uses, struct wire_turn_use use)
{
    KV_ASSERT(use.range.from.size <= KV_KEY_BYTES_MAX && use.range.to.size <= KV_KEY_BYTES_MAX);
    wire_pack_uint(uses, (use.writes ? USE_WRITES : 0) | (use.is_range ? USE_IS_RANGE : 0));
    wire_pack_bytes(uses, use.range.from);
    wire_pack_bytes(uses, use.range.to);
}

bool wire_turn_next_use(struct wire_reader *uses, struct wire_turn_use *ret)
{
    if (uses->status != STATUS_OK || uses->at == uses->end) {
        return false;
    }
    const uint64_t flags = wire_read_uint(uses, USE_WRITES | USE_IS_RANGE);
    ret->writes = (flags & USE_WRITES) != 0;
    ret->is_range = (flags & USE_IS_RANGE) != 0;
    ret->range.from = wire_read_bytes(uses, KV_KEY_BYTES_MAX);
    ret->range.to = wire_read_bytes(uses, ret->is_range ? KV_KEY_BYTES_MAX : 0);
    return uses->status == STATUS_OK;
}

void wire_turn_begin(struct wire_command *command, struct wire_turn turn,
                     uint8_t room[WIRE_TURN_KEY_BYTES])
{
    kv_le_put_u64(room, turn.id);
    kv_le_put_u32(room + sizeof turn.id, turn.attempt_us);
    room[CALLS_PASS_AT] = false;
    wire_command_begin(command, WIRE_OP_TURN);
    command->keys[command->key_count++] = kv_slice_of(room, WIRE_TURN_KEY_BYTES);
    command->values[command->value_count++] = turn.uses;
    command->number = turn.attempt;
}

uint32_t wire_turn_attempt_us(const struct wire_command *command)
{
    KV_ASSERT(command->keys[0].size == WIRE_TURN_KEY_BYTES);
    return kv_le_get_u32(command->keys[0].data + sizeof(uint64_t));
}

void wire_turn_let_calls_pass(struct wire_command *command, uint8_t room[WIRE_TURN_KEY_BYTES])
{
    KV_ASSERT(command->keys[0].size == WIRE_TURN_KEY_BYTES);
    memcpy(room, command->keys[0].data, CALLS_PASS_AT);
    room[CALLS_PASS_AT] = true;
    command->keys[0].data = room;
}

bool wire_turn_lets_calls_pass(const struct wire_command *command)
{
    KV_ASSERT(command->keys[0].size == WIRE_TURN_KEY_BYTES);
    return command->keys[0].data[CALLS_PASS_AT] != 0;
}

uint64_t wire_turn_id(const struct wire_command *command)
{
    KV_ASSERT(command->op == WIRE_OP_TURN);
    if (command->keys[0].size != WIRE_TURN_KEY_BYTES ||
        command->values[0].size > WIRE_TURN_BYTES_MAX) {
        return 0;
    }
    const uint64_t id = kv_le_get_u64(command->keys[0].data);
    struct wire_reader uses = wire_reader_of(command->values[0]);
    struct wire_turn_use use;
    uint32_t count = 0;
    while (wire_turn_next_use(&uses, &use)) {
        count++;
    }
    const bool is_valid = uses.status == STATUS_OK && count <= WIRE_TURN_USES_MAX;
    return is_valid && (id & WIRE_TURN_COMMITS) == 0 ? id : 0;
}
