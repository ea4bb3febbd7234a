/* SPDX-License-Identifier: Apache-2.0 */
/* placement_footprint: from the duties of a group to its queues, and to whose votes it waits for.
 *
 * exchange, move, and changes of placement: everybody tells everybody. borrow: everybody tells the target, which reports back. */
#include "multicast/base/assert.h"
#include "partition/placement/placement.h"

static void footprint_variables(const struct wire_command *command,
                                const struct machine_context *context, uint32_t partitions,
                                struct machine_footprint *ret)
{
    const bool all = kv_group_equal(context->group, KV_GROUP_ORACLE) &&
                     kv_message_id_is_execution(context->id) &&
                     !wire_command_has_token(command); /* [locks.md, L6] */
    const kv_group_id group = context->group;
    const kv_group_set to = context->destinations;
    const bool has_oracle = kv_group_set_has(to, KV_GROUP_ORACLE);
    for (uint32_t i = 0; has_oracle && !ret->elastic.moves && i < command->key_count; i++) {
        ret->elastic.moves = wire_command_duties(command, i, KV_GROUP_ORACLE, to, partitions) != 0;
    }
    uint32_t count = ret->count;
    for (uint32_t i = 0; i < command->key_count; i++) {
        if (all || wire_command_duties(command, i, group, to, partitions) != 0) {
            ret->variables[count++] = (struct machine_variable){
                .key = command->keys[i],
                .write = all || wire_command_writes(command, i, group, to, partitions),
            };
        }
    }
    ret->count = count;
}

/* [snapshots.md, SN15] The leader's decision also stands in for no_wait, because a fence that was
 * refused in another way would never get one. */
static void footprint_ranges(const struct wire_command *command,
                             const struct machine_context *context, struct machine_footprint *ret)
{
    const bool oracle = kv_group_equal(context->group, KV_GROUP_ORACLE);
    if (oracle && !wire_ranges_delete(&command->ranges)) {
        return;
    }
    ret->elastic.fences = true;
    ret->elastic.ranges = &command->ranges;
    ret->elastic.impatient = ret->no_wait;
    ret->elastic.moves = ret->elastic.moves || oracle;
    ret->no_wait = false;
    ret->awaits.bits |= kv_group_set_of(context->group).bits;
}

void placement_footprint(const struct wire_command *command, const struct machine_context *context,
                         uint32_t partitions, struct machine_footprint *ret)
{
    const kv_group_set others = kv_group_set_without(context->destinations, context->group);
    ret->count = 0;
    ret->everything = false;
    ret->awaits = ret->tells = others;
    ret->reports = (kv_group_set){0};
    ret->cuts = command->op == WIRE_OP_MARK;
    ret->answers = true;
    const bool holder = !kv_group_equal(context->group, KV_GROUP_ORACLE);
    ret->holds = holder && command->op == WIRE_OP_LOCK;
    ret->mere = command->op == WIRE_OP_LOCK;
    ret->ends = (kv_session_id){0};
    ret->passes_us = 0;
    ret->releases = holder && command->op == WIRE_OP_REVOKE;
    ret->no_wait = holder && (command->no_wait || command->op == WIRE_OP_EXPIRE);
    ret->token = holder && wire_command_is_inside(command) ? command->token : (kv_timestamp){0};
    if (command->op == WIRE_OP_MARK || command->op == WIRE_OP_SESSION_CLOSE) {
        /* There is nothing to agree on. Votes only tell that it was delivered. [locks.md, K8] */
        const bool confirms = command->form == WIRE_CLOSE_CONFIRMED;
        ret->awaits = ret->tells = confirms ? others : (kv_group_set){0};
        ret->ends = (kv_session_id){command->token};
    }
    if (others.bits == 0 && (command->ranges.count == 0 || context->read)) {
        for (uint32_t i = 0; i < command->key_count; i++) {
            ret->variables[i] = (struct machine_variable){
                .key = command->keys[i],
                .write = wire_command_use(command, i) != WIRE_USE_READ,
            };
        }
        ret->count = command->key_count;
        return;
    }
    footprint_variables(command, context, partitions, ret);
    ret->elastic.brings = holder && kv_group_equal(command->target, context->group) &&
                          command->policy != WIRE_POLICY_BORROW;
    ret->answers =
        kv_group_equal(wire_command_replier(command, context->destinations), context->group);
    if (command->policy == WIRE_POLICY_BORROW) {
        const bool executes = kv_group_equal(command->target, context->group);
        ret->awaits = executes ? others : kv_group_set_of(command->target);
        ret->tells = executes ? (kv_group_set){0} : ret->awaits;
        ret->reports = executes ? others : (kv_group_set){0};
    }
    if (command->ranges.count > 0) {
        footprint_ranges(command, context, ret);
    }
}

void placement_take_births(bool write, struct machine_footprint *ret)
{
    static const uint8_t births[MACHINE_ELASTIC_VARIABLE_BYTES] = {UINT8_MAX, UINT8_MAX};
    ret->variables[ret->count++] =
        (struct machine_variable){kv_slice_of(births, sizeof births), write};
}

void placement_passage(const struct wire_command *command, const struct machine_context *context,
                       uint8_t variable[MACHINE_ELASTIC_VARIABLE_BYTES],
                       struct machine_footprint *ret)
{
    const struct wire_passage passage = wire_command_passage(command);
    const kv_group_set others = kv_group_set_without(context->destinations, context->group);
    const bool receives = kv_group_equal(passage.to, context->group);
    machine_footprint_clear(ret);
    ret->awaits = others;
    ret->tells = others;
    ret->answers = receives;
    if (command->op == WIRE_OP_BIRTH) {
        ret->elastic.bears = receives;
        placement_take_births(true, ret);
        return;
    }
    variable[0] = (uint8_t)(passage.bucket >> 8);
    variable[1] = (uint8_t)passage.bucket;
    ret->variables[ret->count++] =
        (struct machine_variable){kv_slice_of(variable, MACHINE_ELASTIC_VARIABLE_BYTES), true};
    if (command->op == WIRE_OP_COPY) {
        ret->elastic.receipt = passage.from;
        return;
    }
    /* [F6] As with the policy borrow; and each awaits its own decision. */
    ret->elastic = (struct machine_elastic){
        .fences = true, .brings = receives, .bucket = (uint16_t)passage.bucket};
    ret->tells = receives ? (kv_group_set){0} : kv_group_set_of(passage.to);
    ret->reports = receives ? others : (kv_group_set){0};
    ret->awaits.bits = ret->tells.bits | ret->reports.bits | kv_group_set_of(context->group).bits;
}
