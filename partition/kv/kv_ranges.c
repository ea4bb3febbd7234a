/* SPDX-License-Identifier: Apache-2.0 */
/* kv_ranges: a partition's part in the range guards and range deletes of a TXN.
 * [snapshots.md, SN14 to SN18, SN23, SN24] The engine's fence keeps the ranges still from vote to
 * execution. */
#include "partition/kv/calls/kv_walk.h"
#include "partition/kv/kv_internal.h"

#include "multicast/wire/message_watch.h"

void kv_digest_row(struct wire_digest *digest, const struct kv_map_row *row)
{
    uint8_t stat[WIRE_STAT_BYTES];
    kv_write_stat(&(struct kv_state){.version = row->version}, stat);
    wire_digest_add_row(digest, row->key, stat);
}

/* [history.md, H8] Return the bytes of the values in this range that a history would record. */
static uint64_t recorded_bytes(const struct kv_machine *machine, struct wire_range range)
{
    struct store_walk walk = {.store = machine->rows, .from = range.from, .to = range.to};
    struct kv_map_row row;
    uint64_t bytes = 0;
    uint8_t room[KV_KEY_BYTES_MAX];
    store_walk_begin(&walk);
    for (uint32_t rows = 0; rows < WIRE_RANGE_ROWS_MAX && kv_walk_next(&walk, room, &row); rows++) {
        bytes += history_covers(machine, row.key) ? row.value.size : 0;
    }
    return bytes;
}

/* [SN16, SN23] Return whether this partition knows that the command may miss rows of the range. */
static bool is_misrouted(const struct kv_machine *machine, const struct wire_range_step *step)
{
    const struct wire_ranges *ranges = &machine->command.ranges;
    if (step->home.value == 0) {
        return kv_left_span(&machine->left, step->range) > ranges->span;
    }
    return kv_group_equal(step->home, machine->group) &&
           !kv_group_equal(kv_home_of_range(machine, step->range), machine->group);
}

/* [SN16] Replicas may remember different departures, so only the leader may judge this. */
enum wire_verdict kv_ranges_decide(const struct kv_machine *machine)
{
    const struct wire_ranges *ranges = &machine->command.ranges;
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < ranges->count; i++) {
        if (is_misrouted(machine, &ranges->of[i])) {
            return WIRE_VERDICT_STALE;
        }
        if (machine->history.count > 0 && ranges->of[i].use != WIRE_RANGE_GUARD) {
            bytes += recorded_bytes(machine, ranges->of[i].range);
        }
    }
    return bytes > HISTORY_OLD_BYTES_MAX ? WIRE_VERDICT_TOO_LARGE : WIRE_VERDICT_OK;
}

enum wire_verdict kv_ranges_vote(struct kv_machine *machine)
{
    const struct wire_ranges *ranges = &machine->command.ranges;
    struct placement_vote *own = &machine->own;
    uint32_t rows[WIRE_RANGE_GUARD + 1] = {0};
    own->share_count = ranges->count;
    for (uint32_t i = 0; i < ranges->count; i++) {
        const struct wire_range_step *step = &ranges->of[i];
        struct store_walk walk = {.store = machine->rows,
                                  .from = step->range.from,
                                  .to = step->range.to,
                                  .backward = step->backward};
        struct kv_map_row row;
        uint8_t room[KV_KEY_BYTES_MAX];
        own->shares[i] = (struct wire_digest){0};
        store_walk_begin(&walk);
        while ((step->limit == 0 || own->shares[i].count < step->limit) &&
               kv_walk_next(&walk, room, &row) && ++rows[step->use] <= WIRE_RANGE_ROWS_MAX) {
            if (machine->command.form == WIRE_TXN_GUARDS_NAMES) {
                row.version = (kv_timestamp){0};
            }
            const struct kv_bond bond = kv_bond_of(&machine->bonds, row.key);
            if (machine->context.read &&
                !kv_stamp_covers(machine->command.form, &bond, machine->context.timestamp)) {
                return WIRE_VERDICT_DEFERRED;
            }
            if (machine->context.read) {
                kv_dates_add_row(&machine->dates, row.version, &bond, machine->context.timestamp);
            }
            if (!kv_bond_hides(&bond, machine->context.timestamp)) {
                kv_digest_row(&own->shares[i], &row);
            }
        }
    }
    for (uint32_t branch = 0; branch < WIRE_BRANCHES; branch++) {
        if (rows[branch] > WIRE_RANGE_ROWS_MAX) {
            own->branches[branch] = (struct placement_branch){.verdict = WIRE_VERDICT_TOO_LARGE};
        }
        machine->range_rows[branch] = rows[branch];
    }
    return rows[WIRE_RANGE_GUARD] > WIRE_RANGE_ROWS_MAX ? WIRE_VERDICT_TOO_LARGE : WIRE_VERDICT_OK;
}

enum wire_verdict kv_ranges_read(struct kv_machine *machine)
{
    KV_ASSERT(machine->context.read);
    machine->dates = (struct kv_dates){0};
    const enum wire_verdict verdict = kv_ranges_decide(machine);
    return verdict == WIRE_VERDICT_OK ? kv_ranges_vote(machine) : verdict;
}

static void remove_watched(void *machine, kv_slice key)
{
    (void)kv_remove_row(machine, key);
}

static void remove_unwatched(void *machine, kv_slice key)
{
    kv_drop_recorded(machine, key);
}

static void remove_stub(void *machine, kv_slice key)
{
    kv_drop_stub(machine, key);
}

void kv_ranges_execute(struct kv_machine *machine)
{
    const struct wire_command *command = &machine->command;
    const enum wire_branch branch = placement_branch_of(&machine->tally);
    const bool watched =
        machine->range_rows[branch] + wire_command_steps(command, branch) <= WIRE_WATCH_PLACES;
    for (uint32_t i = 0; i < command->ranges.count && !watched; i++) {
        if (command->ranges.of[i].use == (enum wire_range_use)branch) {
            kv_changes_add_range(&machine->changes, machine->context.position,
                                 machine->context.timestamp, command->ranges.of[i].range);
            /* [history.md, H4] The listed keys get places that the changes in memory lack. */
            machine->history.place += 2;
        }
    }
    placement_delete_ranges(&machine->tally, machine->rows,
                            watched ? remove_watched : remove_unwatched, machine);
    placement_delete_ranges(&machine->tally, machine->stubs, remove_stub, machine);
}
