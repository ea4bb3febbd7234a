/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_drive: the MOVEs that the oracle's leader starts by itself. They send the placed keys of
 * retired partitions back to their homes, and keys that are used together to the partition that the
 * planner has chosen. Each is an ordinary MOVE, which is validated when it executes.
 * [docs/internals/protocol/elastic.md, B6, B11, W1-W5] */
#include <stdlib.h>
#include <string.h>

#include "oracle/core/oracle_internal.h"
#include "partition/command/rights.h"
#include "partition/placement/placement_hint.h"

/* One MOVE has at most 2^MOVE_KEYS_LOG keys, because commands on all of them wait while it runs. */
#define MOVE_KEYS_LOG 8u

/* The search for keys on retired partitions examines at most LOOKS_MAX placed keys at a time, which
 * takes a fraction of a millisecond. It pauses for LOOK_PAUSE_US after each batch, and for
 * ROUND_PAUSE_US at the end of the table. */
#define LOOKS_MAX      1024
#define LOOK_PAUSE_US  1000
#define ROUND_PAUSE_US 100000

/* [elastic.md, W4] Once this many keys are away from their homes, the planner moves no further key
 * from its home. Each costs a row at the oracle and a forwarding entry at its home. */
#define PLACED_MAX 1000000

static void forget_moves(struct oracle_drive *drive)
{
    oracle_planner_clear(&drive->planner);
    kv_buffer_close(&drive->body);
    kv_buffer_close(&drive->next);
    *drive = (struct oracle_drive){.told = drive->told, .buckets = drive->buckets};
}

void oracle_drive_clear(struct oracle_drive *drive)
{
    forget_moves(drive);
    oracle_buckets_destroy(&drive->buckets);
    drive->told = (struct oracle_rebalance){0};
}

/* ---- One MOVE, in machine->dispatch ---- */

static bool is_full(const struct oracle_machine *machine)
{
    return machine->dispatch.key_count >= 1u << (MOVE_KEYS_LOG - machine->drive.halvings);
}

/* Add a key to the MOVE. Return false if its owner or target differs from that of the earlier
 * keys. */
static bool add_key(struct oracle_machine *machine, kv_slice key, kv_group_id owner,
                    kv_group_id target)
{
    struct wire_command *move = &machine->dispatch;
    if (move->key_count > 0 &&
        (move->owners[0] != owner.value || !kv_group_equal(move->target, target))) {
        return false;
    }
    move->target = target;
    move->keys[move->key_count++] = key;
    move->owners[move->owner_count++] = (uint8_t)owner.value;
    return true;
}

static int compare_keys(const void *left, const void *right)
{
    return kv_slice_compare(*(const kv_slice *)left, *(const kv_slice *)right);
}

static kv_instant send_move(struct oracle_machine *machine, struct machine_maintenance *ret)
{
    struct oracle_drive *drive = &machine->drive;
    struct wire_command *move = &machine->dispatch;
    move->form = WIRE_MOVE_OWN;
    move->no_wait = true;
    qsort(move->keys, move->key_count, sizeof move->keys[0], compare_keys);
    placement_name_homes(move, &machine->splits, &machine->directory.homes, machine->partitions);
    kv_buffer_clear(&drive->body);
    wire_command_encode(move, &drive->body);
    ret->body = kv_buffer_slice(&drive->body);
    ret->destinations = wire_command_destinations(move, machine->partitions);
    return placement_pace_begin(&drive->pace, ret->number, drive->now);
}

/* Only a request for a pause (`rest`) matters here. The oracle takes part in its own MOVEs, so it
 * sees them finish without a receipt. */
void oracle_drive_receipt(void *state, uint64_t number, kv_instant rest)
{
    if (rest.us != 0) {
        placement_pace_rest(&((struct oracle_machine *)state)->drive.pace, number, rest);
    }
}

void oracle_drive_moved(struct oracle_machine *machine, const struct wire_answer *answer)
{
    struct oracle_drive *drive = &machine->drive;
    const struct wire_command *move = &machine->command;
    if (answer->verdict == WIRE_VERDICT_LOCKED) {
        drive->halvings += drive->halvings < MOVE_KEYS_LOG;
        return; /* Locks last a while, so the next MOVE waits as long as after a lost one. */
    }
    placement_pace_end(&drive->pace, machine->context.id.sequence);
    drive->halvings -= drive->halvings > 0;
    for (uint32_t i = 0; i < answer->place_count && drive->phase == ORACLE_DRIVE_MOVING; i++) {
        struct oracle_planned *planned = answer->places[i].verdict == WIRE_VERDICT_OK
                                             ? oracle_planner_key(&drive->planner, move->keys[i])
                                             : NULL;
        if (planned != NULL) {
            drive->told.moved++;
            drive->told.moved_again += planned->moved;
            oracle_planner_moved(&drive->planner, planned, move->target, drive->now);
        }
    }
}

/* ---- Retired partitions ---- */

static bool has_strays(const struct oracle_machine *machine)
{
    for (kv_group_set left = machine->directory.wanted.retired; left.bits != 0;) {
        if (machine->places.counts[kv_group_set_take(&left).value] > 0) {
            return true;
        }
    }
    return false;
}

static void find_strays(struct oracle_machine *machine)
{
    const kv_group_set retired = machine->directory.wanted.retired;
    struct oracle_drive *drive = &machine->drive;
    struct store_cursor cursor;
    struct kv_map_row row;
    store_seek(machine->places.placed, kv_buffer_slice(&drive->next), &cursor);
    kv_buffer_clear(&drive->next);
    for (uint32_t looks = 0; store_next(&cursor, &row); looks++) {
        const kv_group_id home = oracle_home_of(machine, row.key);
        if (looks == LOOKS_MAX || is_full(machine)) {
            kv_buffer_append(&drive->next, row.key.data, row.key.size);
            return;
        }
        if (kv_group_set_has(retired, oracle_owner_in(&row)) && !kv_group_set_has(retired, home)) {
            (void)add_key(machine, row.key, oracle_owner_in(&row), home);
        }
    }
    drive->pace.until = kv_instant_add(drive->now, ROUND_PAUSE_US);
}

/* ---- The planner ---- */

/* [elastic.md, W7] A receipt stays at its home. It still counts in trials, and so draws the keys
 * that are written with it. */
static bool is_receipt(kv_slice key)
{
    static const char front[] = WIRE_GATE_PREFIX "I";
    return key.size >= sizeof front && memcmp(key.data, front, sizeof front - 1) == 0;
}

static void look_up(const struct oracle_machine *machine, struct oracle_planned *planned)
{
    struct kv_map_row row;
    const kv_slice key = oracle_planned_key(planned);
    const bool placed = oracle_find_placed(machine, key, &row);
    planned->owner = (uint8_t)(placed ? oracle_owner_in(&row) : oracle_home_of(machine, key)).value;
    planned->fixed = placed
                         ? (row.value.data[0] & ORACLE_PLACED_OWN) == 0
                         : store_count(machine->places.placed) >= PLACED_MAX || is_receipt(key) ||
                               (machine->directory.homes.tags && wire_has_tag(key));
}

void oracle_drive_hear(void *state, kv_slice bytes)
{
    struct oracle_machine *machine = state;
    struct oracle_planner *planner = &machine->drive.planner;
    oracle_buckets_hear(machine, bytes);
    if (!wire_rebalance_is_of_keys(machine->directory.wanted.rebalance) ||
        planner->phase != ORACLE_PLANNER_SAMPLING) {
        return;
    }
    struct placement_hint hint = placement_hint_open(bytes);
    struct placement_sample sample;
    planner->trial.retries += hint.retries;
    while (placement_hint_next(&hint, &sample)) {
        struct oracle_planned *keys[PLACEMENT_HINT_KEYS_MAX];
        uint32_t count = 0;
        for (uint32_t i = 0; i < sample.count; i++) {
            const kv_slice key = sample.keys[i];
            keys[count] = key.size == 0 ? NULL : oracle_planner_key(planner, key);
            if (keys[count] != NULL) {
                look_up(machine, keys[count++]);
            }
        }
        if (count > 1) {
            oracle_planner_see(planner, keys, count, hint.weight,
                               sample.count == PLACEMENT_HINT_KEYS_MAX);
        }
    }
}

static void find_planned(struct oracle_machine *machine)
{
    struct oracle_drive *drive = &machine->drive;
    const struct wire_command *move = &machine->dispatch;
    for (uint32_t i = drive->done; i < drive->planner.key_count && !is_full(machine); i++) {
        struct oracle_planned *planned = drive->planner.keys[i];
        const kv_group_id target = {planned->target};
        if (target.value != 0 && (move->key_count == 0 || (kv_group_equal(target, move->target) &&
                                                           planned->owner == move->owners[0]))) {
            look_up(machine, planned);
            if (planned->fixed || planned->owner == target.value ||
                add_key(machine, oracle_planned_key(planned), (kv_group_id){planned->owner},
                        target)) {
                planned->target = 0;
            }
        }
        drive->done += drive->done == i && planned->target == 0;
    }
}

static kv_group_set serving_partitions(const struct oracle_machine *machine)
{
    const struct wire_directory *directory = &machine->directory;
    const kv_group_set groups = kv_group_set_up_to(directory->partitions);
    const kv_group_set serving = {groups.bits & ~directory->wanted.retired.bits};
    return kv_group_set_without(serving, KV_GROUP_ORACLE);
}

/* Finish the trial of a plan, and record its figures. Return whether the plan should be carried
 * out. */
static bool end_trial(struct oracle_drive *drive)
{
    const struct oracle_trial *trial = &drive->planner.trial;
    const enum oracle_plan_verdict verdict = oracle_planner_end_trial(&drive->planner);
    const bool gains = verdict != ORACLE_PLAN_USELESS;
    struct oracle_rebalance *told = &drive->told;
    told->trials++;
    told->commands = (uint64_t)trial->commands;
    told->retries = trial->retries;
    told->crossing = (uint64_t)trial->crossing;
    told->crossing_after = (uint64_t)(gains ? trial->crossing_after : trial->crossing);
    told->planned = gains ? drive->planner.target_count : 0;
    return verdict == ORACLE_PLAN_READY;
}

static void continue_plan(struct oracle_drive *drive)
{
    if (oracle_planner_work(&drive->planner)) {
        drive->phase = ORACLE_DRIVE_TRYING;
        drive->trial_until = kv_instant_add(drive->now, ORACLE_TRIAL_US);
    }
}

static void begin_plan(struct oracle_machine *machine)
{
    struct oracle_drive *drive = &machine->drive;
    const kv_group_set serving = serving_partitions(machine);
    if (serving.bits != 0) {
        oracle_planner_begin(&drive->planner, serving, drive->now);
    }
    drive->phase = ORACLE_DRIVE_PLANNING;
    continue_plan(drive);
}

/* Put the plan's next MOVE into machine->dispatch, or begin a new plan if there is none. A plan is
 * dropped if a partition was added or retired since it began [elastic.md, W4]. */
static void continue_moves(struct oracle_machine *machine)
{
    if (machine->directory.wanted.rebalance == WIRE_REBALANCE_KEYS &&
        machine->drive.planner.serving.bits == serving_partitions(machine).bits) {
        find_planned(machine);
    } else {
        oracle_planner_drop_plan(&machine->drive.planner);
    }
    if (machine->dispatch.key_count == 0) {
        begin_plan(machine);
    }
}

static void rebalance(struct oracle_machine *machine)
{
    struct oracle_drive *drive = &machine->drive;
    switch (drive->phase) {
    case ORACLE_DRIVE_TRYING:
        if (end_trial(drive)) {
            drive->phase = ORACLE_DRIVE_MOVING;
            drive->done = 0;
            continue_moves(machine);
        } else {
            begin_plan(machine);
        }
        return;
    case ORACLE_DRIVE_MOVING:
        continue_moves(machine);
        return;
    case ORACLE_DRIVE_PLANNING:
        continue_plan(drive);
        return;
    }
    KV_UNREACHABLE();
}

/* Discard the plan after `rebalance off`. The rest of the state stays, because the leader may still
 * be emptying retired partitions, and is still asked how many keys it has moved. */
static void stop_planning(struct oracle_drive *drive, enum wire_rebalance mode)
{
    oracle_planner_clear(&drive->planner);
    drive->phase = ORACLE_DRIVE_TRYING;
    drive->trial_until = (kv_instant){0};
    if (!wire_rebalance_is_of_buckets(mode)) {
        drive->told = (struct oracle_rebalance){.moved = drive->told.moved,
                                                .moved_again = drive->told.moved_again};
    }
}

static kv_instant drive_keys(struct oracle_machine *machine, kv_instant now,
                             struct machine_maintenance *ret)
{
    struct oracle_drive *drive = &machine->drive;
    const bool plans = wire_rebalance_is_of_keys(machine->directory.wanted.rebalance);
    const bool strays = has_strays(machine);
    if (!plans) {
        stop_planning(drive, machine->directory.wanted.rebalance);
    }
    if (!plans && !strays) {
        forget_moves(drive);
        return KV_INSTANT_NEVER;
    }
    drive->now = now;
    const enum placement_pause pause = strays ? PLACEMENT_PAUSE_USUAL : PLACEMENT_PAUSE_PLANNED;
    if (placement_pace_waits(&drive->pace, now, pause)) {
        return drive->pace.until;
    }
    const bool due = plans && kv_instant_reached(drive->trial_until, now);
    if (!due && !strays) {
        return drive->trial_until;
    }
    drive->pace = (struct placement_pace){.until = kv_instant_add(now, LOOK_PAUSE_US)};
    wire_command_begin(&machine->dispatch, WIRE_OP_MOVE);
    if (due) {
        rebalance(machine);
    } else {
        find_strays(machine);
    }
    return machine->dispatch.key_count > 0 ? send_move(machine, ret) : drive->pace.until;
}

kv_instant oracle_drive(void *state, const struct wire_directory *copy, kv_instant now,
                        struct machine_maintenance *ret)
{
    struct oracle_machine *machine = state;
    if (copy == NULL) {
        oracle_drive_clear(&machine->drive);
        return KV_INSTANT_NEVER;
    }
    /* [tags.md, TG7] The search for strays would find outdated rows. */
    struct oracle_places *places = &machine->places;
    struct kv_map_row outdated;
    if (placement_prune_find(&places->prune, &machine->directory.homes, places->placed,
                             &outdated)) {
        return placement_prune_drive(&places->prune, KV_GROUP_ORACLE, now, &machine->dispatch, ret);
    }
    const kv_instant buckets_at = oracle_buckets_drive(machine, copy, now, ret);
    return ret->body.size > 0 ? now : kv_instant_min(buckets_at, drive_keys(machine, now, ret));
}
