/* SPDX-License-Identifier: Apache-2.0 */
/* kv_bundled: see the header. */
#include "partition/kv/kv_bundled.h"

#include <sys/param.h>

static uint64_t failed_members(struct kv_machine *machine, const bool *mine)
{
    const struct wire_command *command = &machine->command;
    uint64_t failed = 0;
    for (uint32_t i = 0; i < command->guard_count; i++) {
        const struct wire_step *guard = &command->steps[i];
        if ((mine == NULL || mine[guard->key]) &&
            !kv_guard_holds(machine, guard, kv_branch_state(machine, guard->key))) {
            failed |= wire_bundle_bit(command, guard->key);
        }
    }
    return failed;
}

static void mark_keys(const struct wire_command *command, const bool *mine, uint64_t failed,
                      enum wire_branch branch, bool ret[WIRE_BUNDLE_ITEMS_MAX])
{
    KV_ASSERT(command->form == WIRE_BUNDLE_TXNS && command->key_count <= WIRE_BUNDLE_ITEMS_MAX);
    for (uint32_t i = 0; i < command->key_count; i++) {
        ret[i] = (mine == NULL || mine[i]) && wire_bundle_branch(command, i, failed) == branch;
    }
}

void kv_bundled_vote(struct kv_machine *machine, bool ret_then[WIRE_BUNDLE_ITEMS_MAX])
{
    machine->own.failed_members = failed_members(machine, machine->mine);
    mark_keys(&machine->command, machine->mine, machine->own.failed_members, WIRE_BRANCH_THEN,
              ret_then);
}

/* [BU5, BU6] A step that a voter cannot do rejects the bundle, even if its member takes the other
 * branch. The vote says nothing of the steps after it. */
static enum wire_verdict verdict_of(const struct placement_tally *tally)
{
    enum wire_verdict verdict = tally->verdict;
    uint64_t bytes = 0;
    for (enum wire_branch b = 0; b < WIRE_BRANCHES && verdict == WIRE_VERDICT_OK; b++) {
        bytes += tally->branches[b].bytes;
        verdict =
            bytes > WIRE_BUNDLE_BYTES_MAX ? WIRE_VERDICT_TOO_LARGE : tally->branches[b].verdict;
    }
    return verdict;
}

static void add_rows(const struct placement_tally *tally, enum wire_branch branch,
                     struct wire_answer *ret)
{
    const struct wire_command *command = tally->command;
    for (uint32_t s = 0; s < command->branch_count[branch]; s++) {
        const uint32_t key = wire_command_step_key(command, branch, s);
        const struct placement_result *row = &tally->rows[branch][s];
        if (wire_bundle_branch(command, key, tally->failed_members) == branch) {
            ret->rows[ret->row_count++] = (struct wire_row){
                .value = row->present ? row->value : (kv_slice){0}, .present = row->present};
        }
    }
}

void kv_bundled_execute(struct kv_machine *machine, const bool *mine, struct wire_answer *ret)
{
    const struct wire_command *command = &machine->command;
    struct placement_tally *tally = &machine->tally;
    if (mine == NULL) {
        tally->failed_members = failed_members(machine, NULL);
    }
    for (enum wire_branch b = 0; b < WIRE_BRANCHES && verdict_of(tally) == WIRE_VERDICT_OK; b++) {
        bool keys[WIRE_BUNDLE_ITEMS_MAX];
        struct placement_branch met;
        mark_keys(command, mine, tally->failed_members, b, keys);
        kv_branch_run(machine, b, keys, /* bounded */ mine == NULL, tally->rows[b], &met);
        if (mine == NULL) {
            tally->branches[b] = met;
        } else {
            KV_ASSERT(met.verdict == WIRE_VERDICT_OK ||
                      kv_is_damaged(machine)); /* as in the vote */
        }
    }
    wire_answer_begin(ret, verdict_of(tally));
    if (ret->verdict != WIRE_VERDICT_OK) {
        return;
    }
    ret->number = (int64_t)tally->failed_members;
    add_rows(tally, WIRE_BRANCH_THEN, ret);
    add_rows(tally, WIRE_BRANCH_ELSE, ret);
    for (uint32_t i = 0; i < command->key_count; i++) {
        kv_branch_apply(machine, i);
    }
}

/* ---- Heavy bundles ---- */

bool kv_machine_keeps_any_previous(const struct machine *machine)
{
    const struct kv_machine *kv = machine->state;
    return kv->history.count > 0 || (kv->kept != NULL && kv->kept->count > 0);
}

/* The command has no position yet, so history_covers cannot tell. */
static bool will_keep_previous(const struct kv_machine *machine, kv_slice key)
{
    bool keeps = machine->kept != NULL && wire_kept_find(machine->kept, key) != NULL;
    for (uint32_t i = 0; i < machine->history.count && !keeps; i++) {
        const kv_slice prefix = wire_kept_slice(&machine->history.tracks[i].setting.prefix);
        keeps = kv_slice_equal(kv_slice_of(key.data, MIN(key.size, prefix.size)), prefix);
    }
    return keeps;
}

/* Bundles of puts stay whole. Sent singly, each put would keep its old value among the recent
 * changes, and so push out those that other watchers need. */
bool kv_machine_is_heavy_bundle(const struct machine *machine)
{
    const struct kv_machine *kv = machine->state;
    const struct wire_command *command = &kv->command;
    if (!wire_form_has_wide_members(command->form)) {
        return false;
    }
    const uint32_t steps = command->op == WIRE_OP_TXN ? wire_command_step_count(command) : 0;
    bool is_read[WIRE_BUNDLE_ITEMS_MAX] = {false};
    bool reads_any = false;
    for (uint32_t s = 0; s < steps; s++) {
        const enum wire_step_kind kind = command->steps[s].kind;
        if (kind == WIRE_STEP_APPEND || kind == WIRE_GUARD_LT || kind == WIRE_GUARD_GT) {
            reads_any = is_read[command->steps[s].key] = true;
        }
    }
    const bool keeps_any = kv_machine_keeps_any_previous(machine);
    size_t bytes = 0;
    for (uint32_t i = 0;
         (reads_any || keeps_any) && i < command->key_count && bytes <= KV_BUNDLE_OLD_BYTES_MAX;
         i++) {
        const bool is_here = command->owner_count == 0 || command->owners[i] == kv->group.value;
        const bool is_kept = keeps_any && (wire_command_use(command, i) & WIRE_USE_WRITE) != 0 &&
                             will_keep_previous(kv, command->keys[i]);
        if (is_here && (is_read[i] || is_kept)) {
            bytes += kv_machine_value_bytes(machine, command->keys[i]);
        }
    }
    return bytes > KV_BUNDLE_OLD_BYTES_MAX;
}
