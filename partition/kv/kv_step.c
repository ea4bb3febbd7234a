/* SPDX-License-Identifier: Apache-2.0 */
/* kv_step: what one guard or step does to one value. It decides, and changes no row. */
#include <endian.h>
#include <string.h>

#include "partition/command/guard.h"
#include "partition/command/lifetime.h"
#include "partition/kv/kv_internal.h"

static void step_set(struct kv_outcome *ret, kv_slice value)
{
    ret->changed = true;
    ret->after.present = true;
    ret->after.value = value;
    ret->after.unread = NULL;
}

/* [K3] What it was bound to does not matter any more. */
static void step_replace(const struct kv_machine *machine, struct kv_outcome *ret, kv_slice value)
{
    step_set(ret, value);
    if (machine->command.ttl_ms != WIRE_TTL_KEPT) {
        ret->after.bond = machine->given;
    }
}

/* [K3] A part of it stays: it lasts as long as before, unless the command says something else. */
static void step_change(const struct kv_machine *machine, struct kv_outcome *ret, kv_slice value)
{
    step_set(ret, value);
    if (!kv_bond_is_none(&machine->given)) {
        ret->after.bond = machine->given;
    }
}

/* Carry the present value along with a NO, if it is small enough to be remembered in every record
 * of a session. */
static void step_refuse(struct kv_outcome *ret, enum wire_verdict verdict,
                        const struct kv_state *before)
{
    ret->verdict = verdict;
    if (before->present && before->value.size <= KV_ANSWER_VALUE_BYTES_MAX) {
        ret->row_present = true;
        ret->row = before->value;
    }
}

static void step_cas(const struct kv_machine *machine, const struct wire_step *step,
                     const struct kv_state *before, struct kv_outcome *ret)
{
    if (!before->present) {
        ret->verdict = WIRE_VERDICT_NOT_FOUND;
    } else if (!kv_slice_equal(before->value, step->expected)) {
        step_refuse(ret, WIRE_VERDICT_MISMATCH, before);
    } else {
        step_replace(machine, ret, step->value);
    }
}

static void step_incr(struct kv_machine *machine, const struct wire_step *step,
                      const struct kv_state *before, struct kv_outcome *ret)
{
    int64_t number = 0;
    if (before->present && !kv_number_parse(before->value, &number)) {
        ret->verdict = WIRE_VERDICT_NOT_A_NUMBER;
        return;
    }
    if (__builtin_add_overflow(number, step->number, &ret->number)) {
        ret->number = 0;
        ret->verdict = WIRE_VERDICT_OVERFLOW;
        return;
    }
    char text[KV_NUMBER_BYTES_MAX];
    const size_t size = kv_number_format(ret->number, text);
    step_change(machine, ret, kv_arena_copy(&machine->arena, kv_slice_of(text, size)));
    ret->row_present = true;
    ret->row = ret->after.value;
}

static void step_append(struct kv_machine *machine, const struct wire_step *step,
                        const struct kv_state *before, struct kv_outcome *ret)
{
    const kv_slice head = before->present ? before->value : (kv_slice){0};
    if (head.size + step->value.size > KV_VALUE_BYTES_MAX) {
        ret->verdict = WIRE_VERDICT_TOO_LARGE;
        return;
    }
    uint8_t *whole = kv_arena_take(&machine->arena, head.size + step->value.size);
    if (head.size > 0) {
        memcpy(whole, head.data, head.size);
    }
    if (step->value.size > 0) {
        memcpy(whole + head.size, step->value.data, step->value.size);
    }
    step_change(machine, ret, kv_slice_of(whole, head.size + step->value.size));
}

void kv_write_stat(const struct kv_state *state, uint8_t ret[WIRE_STAT_BYTES])
{
    const uint64_t clock = htobe64(state->version.clock.value), end = htobe64(state->bond.end_ms);
    const uint16_t group = htobe16(state->version.group.value);
    memcpy(ret, &clock, sizeof(clock));
    memcpy(ret + sizeof(clock), &group, sizeof(group));
    memcpy(ret + WIRE_KEY_VERSION_BYTES, &end, sizeof(end));
}

static void step_stat(struct kv_machine *machine, const struct kv_state *before,
                      struct kv_outcome *ret)
{
    if (before->present) {
        uint8_t *row = kv_arena_take(&machine->arena, WIRE_STAT_BYTES);
        kv_write_stat(before, row);
        ret->row_present = true;
        ret->row = kv_slice_of(row, WIRE_STAT_BYTES);
    }
}

static struct kv_bond bond_of_step(const struct kv_machine *machine, const struct wire_step *step)
{
    if (step->kind == WIRE_STEP_BIND) {
        return (struct kv_bond){.session = wire_step_lease(step)};
    }
    const bool lasts = step->kind == WIRE_STEP_LAST;
    int64_t end_ms;
    if (__builtin_add_overflow(step->number, lasts ? kv_unix_ms(machine->context.timestamp) : 0,
                               &end_ms)) {
        end_ms = INT64_MAX;
    }
    return !lasts && end_ms == 0 ? KV_BOND_NONE
                                 : (struct kv_bond){.end_ms = end_ms < 1 ? 1 : (uint64_t)end_ms};
}

/* The row is set again, so that it gets another version; not from its own bytes (store.h). */
static void step_lifetime(struct kv_machine *machine, const struct wire_step *step,
                          const struct kv_state *before, struct kv_outcome *ret)
{
    if (!before->present) {
        ret->verdict = WIRE_VERDICT_NOT_FOUND;
        return;
    }
    step_set(ret, kv_arena_copy(&machine->arena, before->value));
    ret->after.bond = bond_of_step(machine, step);
}

/* [gate.md, GT17] */
static const struct kv_state *seen(const struct kv_machine *machine, const struct kv_state *stored)
{
    static const struct kv_state absent = {.present = false};
    return kv_bond_hides(&stored->bond, machine->context.timestamp) ? &absent : stored;
}

/* Such a read drops the values from its answer (kv_read.c). */
static bool omits_values(const struct kv_machine *machine)
{
    const struct wire_command *command = &machine->command;
    return machine->context.read &&
           (command->form == WIRE_GET_STAT_ONLY || command->form == WIRE_MGET_STAMP_ONLY);
}

/* [Y6] Return whether the step or guard looks at the bytes of a value of this size. */
static bool needs_value(const struct kv_machine *machine, const struct wire_step *step, size_t size)
{
    switch (step->kind) {
    case WIRE_STEP_GET:
        return !omits_values(machine);
    case WIRE_STEP_APPEND:
    case WIRE_STEP_RECORD:
    case WIRE_STEP_RECORD_KEPT:
    case WIRE_STEP_ADVANCE:
    case WIRE_STEP_END:
    case WIRE_STEP_LAST:
    case WIRE_STEP_BIND:
    case WIRE_GUARD_LT:
    case WIRE_GUARD_GT:
        return true;
    case WIRE_STEP_CAS:
        return size == step->expected.size || size <= KV_ANSWER_VALUE_BYTES_MAX;
    case WIRE_STEP_PUT_IF_ABSENT:
        return size <= KV_ANSWER_VALUE_BYTES_MAX;
    case WIRE_GUARD_EQ:
    case WIRE_GUARD_NE:
        return size == step->value.size;
    case WIRE_STEP_INCR:
    case WIRE_GUARD_AT_LEAST:
    case WIRE_GUARD_AT_MOST:
        return size <= KV_NUMBER_BYTES_MAX;
    case WIRE_STEP_PUT:
    case WIRE_STEP_REPLACE:
    case WIRE_STEP_DELETE:
    case WIRE_STEP_STAT:
    case WIRE_STEP_CALL:
    case WIRE_STEP_PLAN:
    case WIRE_STEP_LEND:
    case WIRE_STEP_LEND_READ:
    case WIRE_GUARD_VERSION:
    case WIRE_GUARD_EXISTS:
    case WIRE_GUARD_ABSENT:
        return false;
    }
    KV_UNREACHABLE();
}

static inline void read_if_needed(const struct kv_machine *machine, const struct wire_step *step,
                                  struct kv_state *stored)
{
    if (stored->unread != NULL && needs_value(machine, step, stored->value.size)) {
        kv_read_value(machine, machine->command.keys[step->key], stored);
    }
}

void kv_step_run(struct kv_machine *machine, const struct wire_step *step, struct kv_state *stored,
                 struct kv_outcome *ret)
{
    read_if_needed(machine, step, stored);
    const struct kv_state *before = seen(machine, stored);
    *ret = (struct kv_outcome){.verdict = WIRE_VERDICT_OK, .after = *before};
    switch (step->kind) {
    case WIRE_STEP_GET:
        ret->verdict = before->present ? WIRE_VERDICT_OK : WIRE_VERDICT_NOT_FOUND;
        ret->row_present = before->present;
        ret->row = before->value;
        return;
    case WIRE_STEP_PUT:
        step_replace(machine, ret, step->value);
        return;
    case WIRE_STEP_PUT_IF_ABSENT:
        if (before->present) {
            step_refuse(ret, WIRE_VERDICT_EXISTS, before);
        } else {
            step_replace(machine, ret, step->value);
        }
        return;
    case WIRE_STEP_ADVANCE:
        if (before->present && kv_slice_compare(before->value, step->expected) >= 0) {
            ret->verdict = WIRE_VERDICT_EXISTS;
        } else {
            step_replace(machine, ret, step->value);
        }
        return;
    case WIRE_STEP_DELETE:
        ret->verdict = before->present ? WIRE_VERDICT_OK : WIRE_VERDICT_NOT_FOUND;
        ret->changed = stored->present; /* its home counts on the row being gone */
        ret->after = (struct kv_state){.present = false};
        ret->row_present = before->present; /* without the value */
        return;
    case WIRE_STEP_CAS:
        step_cas(machine, step, before, ret);
        return;
    case WIRE_STEP_INCR:
        step_incr(machine, step, before, ret);
        return;
    case WIRE_STEP_APPEND:
    case WIRE_STEP_RECORD:
        step_append(machine, step, before, ret);
        return;
    case WIRE_STEP_RECORD_KEPT:
        step_append(machine, step, before, ret);
        ret->after.bond = before->bond;
        return;
    case WIRE_STEP_CALL:
    case WIRE_STEP_PLAN:
    case WIRE_STEP_LEND:
    case WIRE_STEP_LEND_READ:
        return; /* The procedure does the work (kv_borrow.c). */
    case WIRE_STEP_STAT:
        step_stat(machine, before, ret);
        return;
    case WIRE_STEP_END:
    case WIRE_STEP_LAST:
    case WIRE_STEP_BIND:
        step_lifetime(machine, step, before, ret);
        return;
    case WIRE_STEP_REPLACE:
        step_change(machine, ret, step->value);
        return;
    case WIRE_GUARD_VERSION:
    case WIRE_GUARD_EXISTS:
    case WIRE_GUARD_ABSENT:
    case WIRE_GUARD_EQ:
    case WIRE_GUARD_NE:
    case WIRE_GUARD_LT:
    case WIRE_GUARD_GT:
    case WIRE_GUARD_AT_LEAST:
    case WIRE_GUARD_AT_MOST:
        break;
    }
    KV_UNREACHABLE();
}

bool kv_guard_holds(const struct kv_machine *machine, const struct wire_step *guard,
                    struct kv_state *stored)
{
    read_if_needed(machine, guard, stored);
    const struct kv_state *state = seen(machine, stored);
    uint8_t stat[WIRE_STAT_BYTES];
    kv_slice found = state->value;
    if (guard->kind == WIRE_GUARD_VERSION) {
        kv_write_stat(state, stat);
        found = kv_slice_of(stat, sizeof stat);
    }
    return wire_guard_holds(guard, state->present ? &found : NULL);
}
