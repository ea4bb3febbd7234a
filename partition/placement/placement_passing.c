/* SPDX-License-Identifier: Apache-2.0 */
/* placement_passing: see the header.
 *
 * Two commands that could wait for each other in the engine must keep their timestamp order, or two
 * groups could queue them in opposite orders and deadlock. So whatever gives them a common queue
 * there gives them a common key here, or makes one of them block. */
#include "partition/placement/placement_passing.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "multicast/base/little_endian.h"
#include "multicast/wire/level.h"
#include "multicast/wire/packer.h"
#include "multicast/wire/release.h"
#include "partition/command/call.h"
#include "partition/command/lifetime.h"

static void add_key(struct kv_buffer *keys, kv_slice name)
{
    const uint64_t hash = XXH3_64bits(name.data, name.size);
    (void)wire_pack_raw(keys, &hash, sizeof hash);
}

static void add_lease_session(struct kv_buffer *keys, kv_timestamp token)
{
    uint8_t name[2 * sizeof(uint64_t)];
    kv_le_put_u64(name, token.clock.value);
    kv_le_put_u64(name + sizeof(uint64_t), token.group.value);
    add_key(keys, kv_slice_of(name, sizeof name));
}

/* A command blocks others if it affects keys that it does not name, or takes effect on delivery. */
static bool blocks(const struct wire_command *command)
{
    const enum wire_op op = command->op;
    return op == WIRE_OP_MARK || op == WIRE_OP_TAGS || op == WIRE_OP_SESSION_CLOSE ||
           op == WIRE_OP_BIRTH || op == WIRE_OP_HANDOVER ||
           (command->ranges.count > 0 && !wire_ranges_have_homes(&command->ranges));
}

static bool passes(const struct wire_entry *entry, const struct wire_command *command)
{
    if (wire_op_is_of_calls(command->op)) {
        return true;
    }
    const bool on_keys = wire_op_is_access(command->op) || wire_op_is_per_key(command->op);
    const bool crosses = kv_group_set_count(entry->destinations) > 1;
    return on_keys && !wire_command_has_token(command) && !kv_message_id_is_execution(entry->id) &&
           !kv_group_set_has(entry->destinations, KV_GROUP_ORACLE) &&
           !(crosses && wire_command_has_leases(command));
}

enum order_passing placement_classify(void *context, const struct wire_entry *entry,
                                      struct kv_buffer *ret_keys)
{
    struct wire_command *command = context;
    if (wire_is_release_id(entry->id)) {
        return ORDER_STAYS;
    }
    if (wire_is_level_id(entry->id) ||
        wire_command_decode(wire_entry_body(entry), command) != STATUS_OK || blocks(command)) {
        return ORDER_BLOCKS;
    }
    for (uint32_t i = 0; i < command->key_count; i++) {
        const kv_slice key = command->keys[i];
        add_key(ret_keys, wire_has_tag(key) ? wire_tag_of(key) : key);
    }
    for (uint32_t i = 0; i < command->ranges.count; i++) {
        add_key(ret_keys, wire_tag_of(command->ranges.of[i].range.from));
    }
    if (wire_command_has_leases(command)) {
        struct wire_leases leases;
        (void)wire_command_leases(command, &leases);
        for (uint32_t i = 0; i < leases.count; i++) {
            add_lease_session(ret_keys, leases.of[i]);
        }
    }
    if (wire_op_ends_session(command->op)) {
        add_lease_session(ret_keys, command->token);
    }
    return passes(entry, command) ? ORDER_PASSES : ORDER_STAYS;
}
