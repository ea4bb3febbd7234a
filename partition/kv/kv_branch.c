/* SPDX-License-Identifier: Apache-2.0 */
/* kv_branch: runs guards and steps on the keys that are here, one after the other, each on what the ones before it left. The
 * machine's maps change only when a key's outcome is applied. */
#include <sys/param.h>

#include "partition/command/bundle.h"
#include "partition/kv/kv_internal.h"

/* [watches.md, OW15] A state that a separate step has replaced. It lies in the arena. */
struct kv_replaced {
    struct kv_state state;
    struct kv_replaced *next;
};

void kv_branch_reset(struct kv_machine *machine)
{
    for (uint32_t i = 0; i < machine->command.key_count; i++) {
        machine->pending[i].known = false;
        machine->pending[i].changed = false;
    }
    kv_arena_reset(&machine->arena);
}

void kv_branch_lend(struct kv_machine *machine, uint32_t i, const struct kv_state *state)
{
    machine->pending[i] = (struct kv_pending){.known = true, .state = *state};
}

static struct kv_pending *branch_pending(struct kv_machine *machine, uint32_t i)
{
    struct kv_pending *pending = &machine->pending[i];
    if (!pending->known) {
        pending->known = true;
        pending->changed = false;
        pending->is_elsewhere = kv_presence_for_steps(machine, i, &pending->state) == KV_ELSEWHERE;
    }
    return pending;
}

struct kv_state *kv_branch_state(struct kv_machine *machine, uint32_t i)
{
    return &branch_pending(machine, i)->state;
}

bool kv_branch_is_elsewhere(struct kv_machine *machine, uint32_t i)
{
    return branch_pending(machine, i)->is_elsewhere;
}

bool kv_branch_guards(struct kv_machine *machine, const bool *mine)
{
    const struct wire_command *command = &machine->command;
    bool hold = true;
    for (uint32_t i = 0; i < command->guard_count; i++) {
        const struct wire_step *guard = &command->steps[i];
        if (mine == NULL || mine[guard->key]) {
            hold = hold && kv_guard_holds(machine, guard, kv_branch_state(machine, guard->key));
        }
    }
    return hold;
}

/* Back to the state before any step: branches are tried one after the other. */
static void branch_begin(struct kv_machine *machine, const bool *mine)
{
    for (uint32_t i = 0; i < machine->command.key_count; i++) {
        if ((mine == NULL || mine[i]) && machine->pending[i].changed) {
            machine->pending[i].known = false;
            machine->pending[i].changed = false;
        }
    }
}

/* Among several, a key that is not there is an answer. */
static bool step_is_done(const struct wire_step *step, enum wire_verdict verdict)
{
    return verdict == WIRE_VERDICT_OK ||
           (verdict == WIRE_VERDICT_NOT_FOUND &&
            (step->kind == WIRE_STEP_GET || step->kind == WIRE_STEP_DELETE));
}

/* [V3] The step cannot be done, or what it would make has no room. */
static bool branch_ends(const struct kv_machine *machine, const struct wire_step *step,
                        enum wire_verdict *verdict, bool bounded, size_t bytes, size_t taken)
{
    if (!step_is_done(step, *verdict)) {
        return true;
    }
    const bool too_large = bounded && (bytes > KV_BODY_BYTES_MAX ||
                                       machine->arena.taken - taken > KV_BRANCH_BYTES_MAX);
    *verdict = too_large ? WIRE_VERDICT_TOO_LARGE : *verdict;
    return too_large;
}

/* [watches.md, OW15] Keep the key's state, which is about to be replaced. Returns its bytes. */
static uint32_t keep_replaced(struct kv_machine *machine, struct kv_pending *pending)
{
    struct kv_replaced *kept = kv_arena_take_aligned(&machine->arena, sizeof *kept);
    *kept = (struct kv_replaced){.state = pending->state};
    kept->state.value =
        kept->state.present ? kv_arena_copy(&machine->arena, kept->state.value) : (kv_slice){0};
    kept->state.version = wire_version_replaced(machine->context.timestamp);
    *(pending->replaced == NULL ? &pending->replaced : &pending->last_replaced->next) = kept;
    pending->last_replaced = kept;
    return (uint32_t)kept->state.value.size;
}

void kv_branch_run(struct kv_machine *machine, enum wire_branch branch, const bool *mine,
                   bool bounded, struct placement_result *rows, struct placement_branch *ret)
{
    const struct wire_command *command = &machine->command;
    const uint32_t steps = wire_command_steps(command, branch);
    const size_t taken = machine->arena.taken;
    *ret = (struct placement_branch){.verdict = WIRE_VERDICT_OK};
    branch_begin(machine, mine);
    for (uint32_t s = 0; s < steps; s++) {
        if (mine != NULL && !mine[wire_command_step_key(command, branch, s)]) {
            continue;
        }
        const struct wire_step step = wire_command_step(command, branch, s);
        struct kv_pending *pending = branch_pending(machine, step.key);
        struct kv_outcome outcome;
        kv_step_run(machine, &step, &pending->state, &outcome);
        const bool written = (wire_command_use(command, step.key) & WIRE_USE_WRITE) != 0;
        rows[s] = (struct placement_result){
            .present = outcome.row_present,
            /* What the map holds is about to change under the row. */
            .value = outcome.row_present && written ? kv_arena_copy(&machine->arena, outcome.row)
                                                    : outcome.row,
        };
        ret->bytes +=
            (uint32_t)(outcome.row_present ? outcome.row.size : 0) + KV_ANSWER_ROW_OVERHEAD_MAX;
        pending->is_sealed = pending->changed && (pending->is_sealed || step.is_separate);
        if (outcome.changed && pending->is_sealed) {
            ret->bytes += keep_replaced(machine, pending); /* which limits them too */
        }
        if (branch_ends(machine, &step, &outcome.verdict, bounded, ret->bytes, taken)) {
            rows[s].present = rows[s].present && outcome.verdict != WIRE_VERDICT_TOO_LARGE;
            ret->verdict = outcome.verdict;
            ret->step = s;
            return;
        }
        if (outcome.changed) {
            pending->replaced = pending->changed ? pending->replaced : NULL;
            pending->is_sealed = false;
            pending->changed = true;
            pending->state = outcome.after;
            pending->state.version = machine->context.timestamp;
        }
    }
}

/* A longer branch is sampled, because these lookups may have to wait for the disk. */
#define EFFECT_STEPS_MAX 32

static void add_effect(const struct kv_machine *machine, const struct wire_step *step,
                       uint64_t times, struct kv_machine_effect *effect)
{
    const struct wire_command *command = &machine->command;
    const bool is_here =
        command->owner_count == 0 || command->owners[step->key] == machine->group.value;
    const bool copies = step->kind == WIRE_STEP_APPEND || wire_step_sets_lifetime(step->kind) ||
                        step->kind == WIRE_STEP_RECORD || step->kind == WIRE_STEP_RECORD_KEPT;
    struct kv_map_row row;
    if (is_here && (copies || step->kind == WIRE_STEP_GET) &&
        store_stat(machine->rows, command->keys[step->key], &row)) {
        *(copies ? &effect->copied_bytes : &effect->answer_bytes) += times * row.value.size;
    }
}

/* Both branches count. A command fails when it passes either limit. */
struct kv_machine_effect kv_machine_effect(const struct machine *machine)
{
    const struct kv_machine *kv = machine->state;
    const struct wire_command *command = &kv->command;
    struct kv_machine_effect effect = {.is_heavy_bundle =
                                           wire_form_has_wide_members(command->form) &&
                                           kv_machine_is_heavy_bundle(machine)};
    if (!wire_op_is_access(command->op) || wire_op_row(command->op)->step == WIRE_STEP_PUT) {
        return effect;
    }
    for (enum wire_branch branch = 0; branch < WIRE_BRANCHES; branch++) {
        const uint32_t steps = wire_command_steps(command, branch);
        const uint32_t stride = howmany(steps, EFFECT_STEPS_MAX);
        for (uint32_t s = 0; s < steps; s += stride) {
            const struct wire_step step = wire_command_step(command, branch, s);
            add_effect(kv, &step, stride, &effect);
        }
    }
    effect.answer_bytes = MIN(effect.answer_bytes, KV_BODY_BYTES_MAX);
    effect.copied_bytes = MIN(effect.copied_bytes, KV_BRANCH_BYTES_MAX);
    return effect;
}

size_t kv_machine_value_bytes(const struct machine *machine, kv_slice key)
{
    const struct kv_machine *kv = machine->state;
    struct kv_map_row row;
    return store_stat(kv->rows, key, &row) ? row.value.size : 0;
}

static void apply_state(struct kv_machine *machine, kv_slice key, const struct kv_state *state)
{
    if (state->present) {
        kv_put_row(machine, key, state->value, state->version, &state->bond);
    } else {
        (void)kv_remove_row(machine, key);
    }
}

void kv_branch_apply(struct kv_machine *machine, uint32_t i)
{
    const struct kv_pending *pending = &machine->pending[i];
    const kv_slice key = machine->command.keys[i];
    if (!pending->known || !pending->changed) {
        return;
    }
    machine->changes.member = wire_command_member(&machine->command, i);
    for (const struct kv_replaced *each = pending->replaced; each != NULL; each = each->next) {
        machine->changes.is_replaced = true;
        apply_state(machine, key, &each->state);
        machine->changes.is_replaced = false;
    }
    apply_state(machine, key, &pending->state);
    machine->changes.member = 0;
}
