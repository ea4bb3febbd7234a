/* SPDX-License-Identifier: Apache-2.0 */
/* kv_lives: how long keys last, as far as a command says so; and the beginning and end of sessions. [locks.md, K1-K7]
 *
 * 1. A command that binds to a session takes the session's own queue, for reading; beginning and end of the session take it for writing. So
 *    whoever was delivered before the end has bound its keys when the end executes, and nobody binds one behind it.
 * 2. A ttl is counted from the delivery of its command, in the ordered time of this partition. Two TICKs at most that come
 *    behind may tell of time from before it, so that much is added. */
#include <string.h>

#include <sys/param.h>

#include "partition/kv/kv_internal.h"

#define SLACK_US (2 * MACHINE_TIME_COUNTED_US_MAX)

static void add_variable(struct kv_machine *machine, kv_timestamp session, bool write,
                         struct machine_footprint *footprint)
{
    memcpy(machine->session_variable, &session.clock.value, sizeof(session.clock.value));
    memcpy(machine->session_variable + sizeof(session.clock.value), &session.group.value,
           sizeof(session.group.value));
    footprint->variables[footprint->count++] = (struct machine_variable){
        .key = kv_slice_of(machine->session_variable, sizeof(machine->session_variable)),
        .write = write};
    if (machine->group.value > machine->partitions) {
        placement_take_births(false, footprint); /* which brings the sessions of before */
    }
}

/* Ordered time at which it has lasted for `us`, at the least. */
static uint64_t time_after(const struct kv_machine *machine, uint64_t us)
{
    const uint64_t now = machine->context.time_us;
    return us < UINT64_MAX - SLACK_US - now ? now + us + SLACK_US : UINT64_MAX;
}

/* An export or an import has only 32 bits for a ttl, but any end. */
static void give_ttl(struct kv_machine *machine, uint64_t ms)
{
    if (ms <= KV_KEY_TTL_MS_MAX) {
        machine->given.until_us = time_after(machine, UINT64_C(1000) * ms);
    } else {
        machine->given.end_ms = (uint64_t)kv_unix_ms(machine->context.timestamp) + ms;
    }
}

/* All but what replaces a value where it is, whatever it was. */
static bool keeps_bonds(const struct wire_command *command)
{
    return wire_op_row(command->op)->step != WIRE_STEP_PUT ||
           command->policy != WIRE_POLICY_EXCHANGE || command->ttl_ms == WIRE_TTL_KEPT;
}

void kv_lives_open(struct kv_machine *machine, struct machine_footprint *footprint)
{
    const struct wire_command *command = &machine->command;
    machine->given = (struct kv_bond){.session = command->session};
    machine->keeps = keeps_bonds(command);
    if (command->ttl_ms > 0 && command->ttl_ms != WIRE_TTL_KEPT && wire_op_sets(command->op)) {
        give_ttl(machine, command->ttl_ms);
    }
    if (wire_command_has_session(command)) {
        add_variable(machine, command->session, false, footprint);
    } else if (command->op == WIRE_OP_SESSION_BEGIN) {
        add_variable(machine, machine->context.timestamp, true, footprint);
    } else if (wire_op_ends_session(command->op)) {
        add_variable(machine, command->token, true, footprint);
    } else if (command->op == WIRE_OP_TICK) {
        footprint->passes_us = (uint64_t)command->number;
        footprint->since = command->token;
    }
}

struct machine_moment kv_moment_of(const struct kv_machine *machine)
{
    return (struct machine_moment){.cursor = machine->context.timestamp,
                                   .time_us = machine->context.time_us,
                                   .unix_ms =
                                       machine->context.read ? kv_wall_us(machine) / 1000 : 0};
}

int64_t kv_bond_left_ms(const struct kv_bond *bond, struct machine_moment moment)
{
    const uint64_t now = moment.time_us + SLACK_US;
    if (bond->end_ms != 0) {
        /* [K10] An idle partition's cursor stands still. A key that is visible has time left. */
        const uint64_t wall_ms = MIN(moment.unix_ms, bond->end_ms - 1);
        return (int64_t)(bond->end_ms - MAX(kv_unix_ms(moment.cursor), wall_ms));
    }
    if (bond->until_us == 0) {
        return bond->session.clock.value == 0 ? WIRE_TTL_NONE : WIRE_TTL_SESSION;
    }
    return bond->until_us > now ? (int64_t)((bond->until_us - now) / 1000) : 0;
}

enum wire_verdict kv_lives_vote(const struct kv_machine *machine)
{
    const struct wire_command *command = &machine->command;
    return wire_command_has_session(command) && command->op != WIRE_OP_EXPIRE &&
                   !kv_session_is_alive(&machine->bonds, command->session)
               ? WIRE_VERDICT_SESSION_ENDED
               : WIRE_VERDICT_OK;
}

void kv_lives_execute(struct kv_machine *machine)
{
    if (machine->command.op == WIRE_OP_SESSION_BEGIN) {
        kv_session_begin(&machine->bonds, machine->context.timestamp);
    } else {
        kv_session_end(&machine->bonds, machine->command.token);
        kv_expires_ended(&machine->expires, machine->command.token);
    }
}

/* ---- Between partitions ---- */

struct placement_bond kv_bond_sent(const struct kv_machine *machine, const struct kv_bond *bond)
{
    const uint64_t now = machine->context.time_us;
    const uint64_t left = bond->until_us > now ? bond->until_us - now : 1;
    return (struct placement_bond){.session = bond->session,
                                   .end_ms = bond->end_ms,
                                   .left_us = bond->until_us == 0 ? 0 : left};
}

struct kv_bond kv_bond_received(const struct kv_machine *machine, const struct placement_bond *bond)
{
    return (struct kv_bond){.session = bond->session,
                            .end_ms = bond->end_ms,
                            .until_us =
                                bond->left_us == 0 ? 0 : time_after(machine, bond->left_us)};
}
