/* SPDX-License-Identifier: Apache-2.0 */
/* kv_lives: how long keys last, as far as a command says so; and the beginning and end of sessions. [locks.md, K1-K7]
 *
 * 1. A command that binds to a session takes the session's own queue, for reading; beginning and end of the session take it for writing. So
 *    whoever was delivered before the end has bound its keys when the end executes, and nobody binds one behind it.
 * 2. A ttl becomes a date, counted from its command's timestamp. Old logs and BFT services have durations instead. Those count from
 *    the delivery, in the ordered time of this partition. Two later TICKs at most may tell of time from before it, so that much is added.
 * 3. A read has the time of the last delivery. After an outage that time is old, so the read waits for a TICK if it could show a key
 *    whose date has passed meanwhile. [K11] */
#include <string.h>

#include <sys/param.h>

#include "partition/command/lifetime.h"
#include "partition/kv/kv_internal.h"

#define SLACK_US (2 * MACHINE_TIME_COUNTED_US_MAX)

/* [K11] TICKs come every 0.1 s before a date, so no read waits in a group that works. */
#define OVERDUE_MS 250

static void add_leases(struct kv_machine *machine, const struct wire_leases *leases, bool write,
                       struct machine_footprint *footprint)
{
    for (uint32_t i = 0; i < leases->count; i++) {
        const kv_timestamp lease = leases->of[i];
        uint8_t *name = machine->lease_variables[i];
        memcpy(name, &lease.clock.value, sizeof lease.clock.value);
        memcpy(name + sizeof lease.clock.value, &lease.group.value, sizeof lease.group.value);
        footprint->variables[footprint->count++] = (struct machine_variable){
            .key = kv_slice_of(name, sizeof machine->lease_variables[i]), .write = write};
    }
    if (machine->group.value > machine->partitions) {
        placement_take_births(false, footprint); /* which brings the sessions of before */
    }
}

static void take_lease(struct kv_machine *machine, kv_timestamp lease,
                       struct machine_footprint *footprint)
{
    add_leases(machine, &(struct wire_leases){1, {lease}}, /* write */ true, footprint);
}

/* Ordered time at which it has lasted for `us`, at the least. */
static uint64_t time_after(const struct kv_machine *machine, uint64_t us)
{
    const uint64_t now = machine->context.time_us;
    return us < UINT64_MAX - SLACK_US - now ? now + us + SLACK_US : UINT64_MAX;
}

static void give_ttl(struct kv_machine *machine, uint64_t ms)
{
    if (!machine->context.dated && ms <= KV_KEY_TTL_MS_MAX) {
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
    if (wire_command_has_leases(command)) {
        struct wire_leases leases;
        (void)wire_command_leases(command, &leases);
        add_leases(machine, &leases, /* write */ false, footprint);
    } else if (command->op == WIRE_OP_SESSION_BEGIN) {
        take_lease(machine, machine->context.timestamp, footprint);
    } else if (wire_op_ends_session(command->op)) {
        take_lease(machine, command->token, footprint);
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
    if (!wire_command_has_leases(command) || command->op == WIRE_OP_EXPIRE) {
        return WIRE_VERDICT_OK;
    }
    struct wire_leases leases;
    (void)wire_command_leases(command, &leases);
    for (uint32_t i = 0; i < leases.count; i++) {
        if (!kv_session_is_alive(&machine->bonds, leases.of[i])) {
            return WIRE_VERDICT_SESSION_ENDED;
        }
    }
    return WIRE_VERDICT_OK;
}

uint64_t kv_machine_overdue_ms(const struct machine *machine, kv_timestamp cursor)
{
    const struct kv_machine *kv = machine->state;
    if (kv->expires.next_end_ms == UINT64_MAX) {
        return 0;
    }
    const uint64_t wall_ms = kv_wall_us(kv) / 1000;
    const uint64_t until_ms = wall_ms - MIN(wall_ms, OVERDUE_MS);
    return until_ms > kv_unix_ms(cursor) && until_ms >= kv->expires.next_end_ms ? until_ms : 0;
}

bool kv_machine_shows_overdue(const struct machine *machine, const struct wire_command *read,
                              kv_timestamp cursor, uint64_t until_ms)
{
    const struct kv_machine *kv = machine->state;
    const uint64_t from_ms = kv_unix_ms(cursor);
    KV_ASSERT(from_ms < until_ms);
    const int64_t undated = WIRE_VIEW_POSITION | WIRE_VIEW_UNDATED;
    if (read->op == WIRE_OP_VIEW ? (read->number & undated) != 0 : wire_command_has_view(read)) {
        return false; /* A view keeps its moment, and these two do not depend on dates. */
    }
    if (read->op == WIRE_OP_SCAN || read->op == WIRE_OP_VIEW) {
        return kv_bond_may_end_between(&kv->bonds, wire_command_range(read), NULL, from_ms,
                                       until_ms);
    }
    if (read->op == WIRE_OP_CALL || read->ranges.count > 0) {
        return kv_bond_may_end_between(&kv->bonds, (struct wire_range){0}, NULL, from_ms, until_ms);
    }
    for (uint32_t i = 0; wire_op_is_access(read->op) && i < read->key_count; i++) {
        const uint64_t end_ms = kv_bond_of(&kv->bonds, read->keys[i]).end_ms;
        if (end_ms > from_ms && end_ms <= until_ms) {
            return true;
        }
    }
    return false;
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
