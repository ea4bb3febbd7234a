/* SPDX-License-Identifier: Apache-2.0 */
/* kv_places: which keys are here, which keys of this home are elsewhere, and where. [P1, P2] */
#include "partition/kv/kv_internal.h"
#include "partition/engine/old_logs.h"

#include <string.h>

kv_group_id kv_home_of(const struct kv_machine *machine, kv_slice key)
{
    return placement_home_of(&machine->moves.splits, &machine->homes, key);
}

/* [splits.md, SP13] The open command cannot go to the oracle, and the key's bucket is split. */
static bool must_cache_home(const struct kv_machine *machine, kv_slice key)
{
    return machine->command.ranges.count > 0 &&
           placement_split_of(&machine->moves.splits, &machine->homes, key) != NULL;
}

static struct wire_place hint_of_home(const struct kv_machine *machine, kv_slice key)
{
    return (struct wire_place){.verdict = WIRE_VERDICT_STALE,
                               .group = kv_home_of(machine, key),
                               .version = {.clock = {must_cache_home(machine, key) ? 1 : 0}}};
}

/* Return true only if the key's home is the one that a command means when it names none. This
 * spares most keys two hashes at every replica, while no bucket has moved. The key is not empty. */
static bool has_first_home(const struct kv_machine *machine, kv_slice key)
{
    const uint64_t digest = machine->homes_digest;
    const bool is_plain = digest == KV_TAGS_DIGEST && key.data[0] != '{';
    return (is_plain || digest == 0) && machine->moves.splits.count == 0;
}

/* Inlined, this would make every key pay for its stack frame. */
[[gnu::noinline]] static bool compare_homes(const struct kv_machine *machine, uint32_t i,
                                            struct wire_place *ret)
{
    const struct wire_command *command = &machine->command;
    const kv_group_id home = kv_home_of(machine, command->keys[i]);
    const kv_group_id named = command->home_count > 0
                                  ? (kv_group_id){command->homes[i]}
                                  : wire_home_of(command->keys[i], machine->partitions);
    if (!kv_group_equal(named, machine->group) || kv_group_equal(home, machine->group)) {
        return false;
    }
    if (must_cache_home(machine, command->keys[i]) && command->target.value == 0 &&
        kv_group_equal(wire_command_owner(command, i, machine->context.destinations), home)) {
        return false; /* [splits.md, SP13] a key at its true home has no stub to drop */
    }
    const unsigned duties = wire_command_duties(command, i, machine->group,
                                                machine->context.destinations, machine->partitions);
    *ret = hint_of_home(machine, command->keys[i]);
    ret->key = i;
    const bool removes = (wire_command_use(command, i) & WIRE_USE_REMOVE) != 0;
    return (duties & WIRE_DUTY_HOME) != 0 || removes;
}

bool kv_is_false_home(const struct kv_machine *machine, uint32_t i, struct wire_place *ret)
{
    const struct wire_command *command = &machine->command;
    return (command->home_count > 0 || !has_first_home(machine, command->keys[i])) &&
           compare_homes(machine, i, ret);
}

static void keep_listed(struct kv_machine *machine, kv_slice key)
{
    if (machine->drive.lists != NULL) {
        kv_lists_add(machine->drive.lists, key);
    }
}

void kv_note_left(struct kv_machine *machine, kv_slice key, kv_group_id to)
{
    if (machine->context.level >= REPLAY_LEVEL_ELASTIC) { /* it is saved */
        kv_left_note(&machine->left, key, to, machine->context.timestamp);
    }
}

static bool find_stub(const struct kv_machine *machine, kv_slice key, struct kv_map_row *ret)
{
    return store_count(machine->stubs) > 0 && !placement_is_outdated(&machine->homes, key) &&
           store_get(machine->stubs, key, ret);
}

bool kv_has_stub(const struct kv_machine *machine, kv_slice key)
{
    struct kv_map_row row;
    return find_stub(machine, key, &row);
}

enum kv_presence kv_presence_of(const struct kv_machine *machine, kv_slice key,
                                struct kv_state *ret)
{
    struct kv_map_row row;
    if (store_stat(machine->rows, key, &row)) {
        *ret = (struct kv_state){.present = true,
                                 .value = row.value,
                                 .unread = row.unread,
                                 .version = row.version,
                                 .bond = machine->keeps ? kv_bond_of(&machine->bonds, key)
                                                        : KV_BOND_NONE};
        return KV_OWNED;
    }
    *ret = (struct kv_state){.present = false};
    return kv_group_equal(kv_home_of(machine, key), machine->group) && !kv_has_stub(machine, key)
               ? KV_ABSENT
               : KV_ELSEWHERE;
}

void kv_read_value(const struct kv_machine *machine, kv_slice key, struct kv_state *state)
{
    struct kv_map_row row = {
        .key = key, .value = state->value, .version = state->version, .unread = state->unread};
    (void)store_read(machine->rows, &row);
    state->value = row.value;
    state->unread = NULL;
}

/* An MPUT does not care what it replaces, so a key that cannot be elsewhere needs no search. */
enum kv_presence kv_presence_for_steps(const struct kv_machine *machine, uint32_t i,
                                       struct kv_state *ret)
{
    const struct wire_command *command = &machine->command;
    const bool overwrites = command->op == WIRE_OP_MPUT &&
                            command->policy == WIRE_POLICY_EXCHANGE &&
                            command->ttl_ms != WIRE_TTL_KEPT;
    if (overwrites && kv_group_equal(kv_home_of(machine, command->keys[i]), machine->group) &&
        !kv_has_stub(machine, command->keys[i])) {
        *ret = (struct kv_state){.present = false};
        return KV_ABSENT;
    }
    return kv_presence_of(machine, command->keys[i], ret);
}

bool kv_is_hidden(const struct kv_machine *machine, kv_slice key)
{
    const struct kv_bond bond = kv_bond_of(&machine->bonds, key);
    return kv_bond_hides(&bond, machine->context.timestamp);
}

struct wire_place kv_place_of(const struct kv_machine *machine, kv_slice key)
{
    struct wire_place place = hint_of_home(machine, key);
    struct kv_map_row row;
    if (find_stub(machine, key, &row)) {
        place.group.value = row.value.data[0];
        place.version = row.version;
    } else {
        (void)kv_moved_get(&machine->moved, key, &place.group, &place.version);
    }
    return place;
}

void kv_bind(struct kv_machine *machine, kv_slice key, kv_timestamp version,
             const struct kv_bond *bond)
{
    keep_listed(machine, key); /* every row that is put comes by here */
    if (kv_bond_is_none(bond) && store_count(machine->bonds.of_keys) == 0) {
        return;
    }
    kv_bond_set(&machine->bonds, key, version, bond);
    if (!kv_bond_is_none(bond)) {
        kv_expires_bound(machine, bond);
    }
}

/* Return what the key is before its change. An absent key has only zeros. */
static struct kv_state old_state_of(struct kv_machine *machine, kv_slice key,
                                    const struct placement_key *lent)
{
    struct kv_state state = {0};
    if (lent != NULL) {
        state = (struct kv_state){.present = lent->present,
                                  .value = lent->value,
                                  .version = lent->version,
                                  .bond = kv_bond_received(machine, &lent->bond)};
    } else if (kv_presence_of(machine, key, &state) == KV_OWNED) {
        state.bond = kv_bond_of(&machine->bonds, key);
    }
    return state.present ? state : (struct kv_state){0};
}

/* [watches.md, OW12] A key that is past its date counts too, because no watch has seen it go. */
static struct wire_previous previous_of(struct kv_machine *machine, kv_slice key,
                                        struct kv_state state)
{
    if (!state.present) {
        return (struct wire_previous){.known = true};
    }
    if (!kv_changes_take_previous(&machine->changes, machine->context.position, state.value.size)) {
        return (struct wire_previous){.known = false};
    }
    kv_read_value(machine, key, &state);
    return (struct wire_previous){true, state.version, state.value};
}

static inline bool keeps_previous(const struct kv_machine *machine, kv_slice key)
{
    return (machine->history.count > 0 && history_covers(machine, key)) ||
           (machine->kept != NULL && machine->kept->count > 0 &&
            wire_kept_find(machine->kept, key) != NULL);
}

__attribute__((noinline)) static void note_with_previous(struct kv_machine *machine, kv_slice key,
                                                         const kv_slice *value,
                                                         const struct kv_bond *bond,
                                                         const struct placement_key *lent)
{
    struct kv_state old = old_state_of(machine, key, lent);
    history_record(machine, key, &old, value, bond);
    const struct wire_previous previous = previous_of(machine, key, old);
    kv_changes_add_with(&machine->changes, machine->context.position, machine->context.timestamp,
                        key, value, &previous);
}

/* [call-receipts.md, RC5] The changes in memory lack receipts, so these take their places from the
 * other end. A mirror needs no old value, and its target has the expiry. */
__attribute__((noinline)) static void note_receipt(struct kv_machine *machine, kv_slice key,
                                                   const kv_slice *value,
                                                   const struct kv_bond *bond)
{
    struct kv_tracks *history = &machine->history;
    if (!history_has_marks(history, machine->context.own_position) ||
        machine->command.op == WIRE_OP_EXPIRE || !history_covers(machine, key)) {
        return;
    }
    const uint32_t place = history->place;
    history->receipts++;
    history->place = WIRE_WATCH_WHOLE_PLACES - history->receipts;
    KV_ASSERT(place < history->place);
    history_record(machine, key, &(struct kv_state){0}, value, bond);
    history->place = place;
}

static inline void note_change(struct kv_machine *machine, kv_slice key, const kv_slice *value,
                               const struct kv_bond *bond, const struct placement_key *lent)
{
    if (wire_is_receipt(key)) {
        note_receipt(machine, key, value, bond);
        return;
    }
    if (value == NULL) {
        machine->changes.expires = machine->command.op == WIRE_OP_EXPIRE;
    }
    if (keeps_previous(machine, key)) {
        note_with_previous(machine, key, value, bond, lent);
    } else {
        kv_changes_add(&machine->changes, machine->context.position, machine->context.timestamp,
                       key, value);
    }
    machine->history.place++;
}

void kv_note_change(struct kv_machine *machine, kv_slice key, const kv_slice *value,
                    const struct kv_bond *bond, const struct placement_key *lent)
{
    note_change(machine, key, value, bond, lent);
}

void kv_put_row(struct kv_machine *machine, kv_slice key, kv_slice value, kv_timestamp version,
                const struct kv_bond *bond)
{
    note_change(machine, key, &value, bond, /* lent */ NULL);
    store_put(machine->rows, key, value, version);
    kv_bind(machine, key, version, bond);
}

void kv_note_removal(struct kv_machine *machine)
{
    kv_dates_raise(&machine->removed_at, machine->context.timestamp);
    kv_dates_raise(&machine->removals.before, machine->context.timestamp);
}

static void note_removal_of(struct kv_machine *machine, kv_slice key)
{
    kv_dates_raise(&machine->removed_at, machine->context.timestamp);
    kv_removals_add(&machine->removals, key, machine->context.timestamp);
}

bool kv_drop_row(struct kv_machine *machine, kv_slice key)
{
    if (!store_remove(machine->rows, key)) {
        return false;
    }
    if (wire_has_tag(key)) {
        kv_result_note_removal(machine, key);
    }
    kv_bind(machine, key, machine->context.timestamp, &KV_BOND_NONE);
    kv_mark_remove(machine, key);
    note_removal_of(machine, key);
    return true;
}

void kv_drop_recorded(struct kv_machine *machine, kv_slice key)
{
    if (history_covers(machine, key)) {
        struct kv_state old = old_state_of(machine, key, /* lent */ NULL);
        history_record(machine, key, &old, /* value */ NULL, /* bond */ NULL);
    }
    machine->history.place++;
    (void)kv_drop_row(machine, key);
}

bool kv_remove_row(struct kv_machine *machine, kv_slice key)
{
    struct kv_map_row row;
    const bool needs_row = keeps_previous(machine, key); /* Otherwise one lookup is enough. */
    if (!(needs_row ? store_stat(machine->rows, key, &row) : kv_drop_row(machine, key))) {
        return false;
    }
    note_change(machine, key, /* value */ NULL, /* bond */ NULL, /* lent */ NULL);
    return !needs_row || kv_drop_row(machine, key);
}

void kv_set_stub(struct kv_machine *machine, kv_slice key, kv_group_id group)
{
    if (machine->command.op == WIRE_OP_CREATE) {
        kv_note_left(machine, key, group); /* a scan may not know of that partition */
    }
    kv_put_stub(machine, key, group);
}

void kv_put_stub(struct kv_machine *machine, kv_slice key, kv_group_id group)
{
    keep_listed(machine, key);
    const uint8_t value = (uint8_t)group.value;
    _Static_assert(KV_GROUPS_MAX <= UINT8_MAX, "a group is one byte of a stub");
    store_put(machine->stubs, key, kv_slice_of(&value, sizeof(value)), machine->context.timestamp);
}

void kv_drop_stub(struct kv_machine *machine, kv_slice key)
{
    if (!placement_is_outdated(&machine->homes, key) && store_remove(machine->stubs, key)) {
        note_removal_of(machine, key);
    }
}
