/* SPDX-License-Identifier: Apache-2.0 */
/* salvage_mend: P1 from the rows alone, for states that are not of one moment. It reaches into the
 * machines: no command may do this.
 *
 * SP16 A split [splits.md] from partition P to Q stays if the bucket's home is still P. Its edge is
 *      the highest that a surviving partition has. If Q has neither that edge nor the whole bucket,
 *      the keys below it count as lost, and the oracle's edge counts too. Each side of the edge is
 *      then mended like a bucket.
 *
 * Tests. tests/stories/large_buckets.sh */
#include <string.h>
#include <sys/param.h>

#include "oracle/kvd/offline/salvage_internal.h"
#include "oracle/core/oracle_internal.h"
#include "partition/engine/engine_internal.h"
#include "partition/kv/kv_internal.h"

/* Only survivors count, because a lost group's claim is out of date. */
static bool owns(const struct salvage *salvage, uint32_t g, uint32_t bucket)
{
    return salvage_has_survivor(salvage, g) && salvage_partition(salvage, g)->homes.of[bucket] == g;
}

/* The oracle's word, unless that partition has given the bucket away and another one has it. */
static kv_group_id choose_home(const struct salvage *salvage, uint32_t bucket, uint8_t said)
{
    const bool agrees = owns(salvage, said, bucket);
    for (uint32_t g = 1; g <= salvage->partitions && !agrees; g++) {
        if (owns(salvage, g, bucket)) {
            return (kv_group_id){(uint16_t)g};
        }
    }
    return (kv_group_id){said};
}

/* Not so if its partition is lost, or if the survivor that gave it away is newer than the one that
 * took it. */
static bool is_owned(const struct salvage *salvage, uint32_t bucket)
{
    bool owned = false;
    for (uint32_t g = 1; g <= salvage->partitions && !owned; g++) {
        owned = owns(salvage, g, bucket);
    }
    return owned;
}

static bool is_from(const struct placement_split *split, kv_group_id home, uint32_t partitions)
{
    return split != NULL && kv_group_equal(split->passage.from, home) &&
           split->passage.to.value <= partitions;
}

/* [splits.md, SP16] The split that a bucket with this home keeps, or NULL. Sets unowned_below. */
static const struct placement_split *choose_split(struct salvage *salvage, uint32_t bucket,
                                                  kv_group_id home)
{
    const struct oracle_machine *oracle = salvage->members[0].machine.state;
    const struct placement_split *said = oracle->splits.of[bucket];
    const struct placement_split *best = NULL;
    bool is_taken = false; /* the partition that takes the bucket has all keys below that edge */
    for (uint32_t g = 1; g <= salvage->partitions; g++) {
        const struct placement_split *split =
            salvage_partition(salvage, g)->moves.splits.of[bucket];
        if (!salvage_has_survivor(salvage, g) || !is_from(split, home, salvage->partitions)) {
            continue;
        }
        const int order = best == NULL ? 1 : kv_slice_compare(split->edge, best->edge);
        if (order > 0 || (order == 0 && split->passage.to.value == g)) {
            best = split;
            is_taken = split->passage.to.value == g;
        }
    }
    if (!is_taken && is_from(said, home, salvage->partitions) &&
        (best == NULL || kv_slice_compare(said->edge, best->edge) > 0)) {
        best = said;
    }
    is_taken = is_taken || (best != NULL && owns(salvage, best->passage.to.value, bucket));
    salvage->unowned_below[bucket] = best == NULL || is_taken ? 0 : (uint8_t)best->passage.to.value;
    return best;
}

/* Returns whether the oracle's split has changed. */
static bool mend_split(struct salvage *salvage, uint32_t bucket, kv_group_id home)
{
    struct oracle_machine *oracle = salvage->members[0].machine.state;
    const uint64_t digest = oracle->splits.digest;
    const struct placement_split none = {.passage = {.bucket = bucket}};
    const struct placement_split *split = choose_split(salvage, bucket, home);
    split = split == NULL ? &none : split;
    placement_splits_set(&oracle->splits, split->passage, split->edge);
    split = oracle->splits.of[bucket] == NULL ? &none : oracle->splits.of[bucket];
    for (uint32_t g = 1; g <= salvage->partitions; g++) {
        const bool takes_part = g == split->passage.from.value || g == split->passage.to.value;
        placement_splits_set(&salvage_partition(salvage, g)->moves.splits, split->passage,
                             takes_part ? split->edge : none.edge);
    }
    return oracle->splits.digest != digest;
}

void salvage_mend_homes(struct salvage *salvage)
{
    struct oracle_machine *oracle = salvage->members[0].machine.state;
    struct wire_directory *directory = &oracle->directory;
    for (uint32_t g = salvage->partitions + 1; g < salvage->group_count; g++) {
        if (g <= directory->partitions || store_count(salvage_partition(salvage, g)->rows) > 0) {
            salvage->partitions = g;
        }
    }
    bool changed = directory->partitions != salvage->partitions;
    oracle_tags_prune(oracle, UINT64_MAX); /* An outdated row is no sign of a lost key. */
    for (uint32_t g = 1; g <= salvage->partitions; g++) { /* tags count if anybody knows that */
        changed = changed || (salvage_partition(salvage, g)->homes.tags && !directory->homes.tags);
        directory->homes.tags = directory->homes.tags || salvage_partition(salvage, g)->homes.tags;
    }
    for (uint32_t g = 1; g <= salvage->partitions && directory->homes.tags; g++) {
        kv_tags_begin(salvage_partition(salvage, g));
        kv_tags_prune(salvage_partition(salvage, g), UINT64_MAX);
    }
    directory->partitions = salvage->partitions;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const kv_group_id home = choose_home(
            salvage, bucket, (uint8_t)MIN(directory->homes.of[bucket], salvage->partitions));
        changed = changed || home.value != directory->homes.of[bucket];
        salvage->unowned[bucket] = is_owned(salvage, bucket) ? 0 : (uint8_t)home.value;
        directory->homes.of[bucket] = (uint8_t)home.value;
        changed = mend_split(salvage, bucket, home) || changed;
        for (uint32_t g = 1; g <= salvage->partitions; g++) {
            kv_set_home(salvage_partition(salvage, g), bucket, home);
        }
    }
    if (changed) {
        directory->moves++;
        oracle->elastic_since = salvage->cut;
        wire_directory_renew(directory);
    }
}

/* Into `ret`: the keys of `store`, but for those whose home is `machine`, if there is one. */
static void collect(struct store *store, const struct kv_machine *machine, struct store *ret)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    for (store_seek(store, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
        if (machine == NULL || !kv_group_equal(kv_home_of(machine, row.key), machine->group)) {
            store_put(ret, row.key, kv_slice_of_text(""), row.version);
        }
    }
}

uint8_t salvage_owner_of(const struct salvage *salvage, kv_slice key)
{
    const kv_group_id home = oracle_home_of(salvage->members[0].machine.state, key);
    kv_timestamp newest = {0};
    uint8_t owner = 0;
    for (uint32_t g = 1; g <= salvage->partitions; g++) {
        struct kv_map_row row;
        if (store_get(salvage_partition(salvage, g)->rows, key, &row) &&
            kv_timestamp_compare(row.version, newest) >= (g == home.value ? 0 : 1)) {
            newest = row.version;
            owner = (uint8_t)g;
        }
    }
    return owner;
}

/* A TTL counts in each partition's own time, which a machine learns only from a command. */
static struct kv_machine *machine_with_time(struct salvage_member *member)
{
    struct kv_machine *machine = member->machine.state;
    machine->context.time_us = member->engine->clock.now_us;
    return machine;
}

void salvage_move_row(struct salvage_member *source, struct salvage_member *target, kv_slice key)
{
    struct kv_machine *from = machine_with_time(source);
    struct kv_machine *to = machine_with_time(target);
    const struct kv_bond bond = kv_bond_of(&from->bonds, key);
    const struct placement_bond sent = kv_bond_sent(from, &bond);
    const struct kv_bond received = kv_bond_received(to, &sent);
    struct kv_map_row row;
    if (store_get(from->rows, key, &row)) {
        store_put(to->rows, key, row.value, row.version);
        kv_bind(to, key, row.version, &received);
        (void)store_remove(from->rows, key);
        kv_bind(from, key, row.version, &KV_BOND_NONE);
    }
}

static void mend_key(struct salvage *salvage, struct oracle_machine *oracle, kv_slice key)
{
    const kv_group_id home = oracle_home_of(oracle, key);
    const uint8_t owner = salvage_owner_of(salvage, key);
    struct kv_map_row row;
    for (uint32_t g = 1; g <= salvage->partitions; g++) {
        struct kv_machine *machine = salvage_partition(salvage, g);
        kv_drop_stub(machine, key);
        if (g != owner && store_remove(machine->rows, key)) {
            kv_bind(machine, key, salvage->cut, &KV_BOND_NONE);
            salvage->doubled++;
        }
    }
    salvage->vanished += owner == 0;
    if (owner == 0 || owner == home.value) {
        (void)store_remove(oracle->places.placed, key);
        return;
    }
    if (oracle->directory.homes.tags && wire_has_tag(key)) { /* calls look for it nowhere else */
        salvage_move_row(&salvage->members[owner], &salvage->members[home.value], key);
        (void)store_remove(oracle->places.placed, key);
        return;
    }
    store_put(salvage_partition(salvage, home.value)->stubs, key, kv_slice_of(&owner, 1),
              salvage->cut);
    if (!store_get(oracle->places.placed, key, &row) || oracle_owner_in(&row).value != owner) {
        store_put(oracle->places.placed, key, kv_slice_of(&owner, 1), salvage->cut);
    }
    oracle->places.counts[owner]++;
}

void salvage_mend_keys(struct salvage *salvage)
{
    struct oracle_machine *oracle = salvage->members[0].machine.state;
    struct store *away = store_new(); /* keys that are not at home, or are said not to be */
    struct store_cursor cursor;
    struct kv_map_row row;
    collect(oracle->places.placed, NULL, away);
    for (uint32_t g = 1; g <= salvage->partitions; g++) {
        const struct kv_machine *machine = salvage_partition(salvage, g);
        collect(machine->stubs, NULL, away);
        collect(machine->rows, machine, away);
    }
    memset(oracle->places.counts, 0, sizeof oracle->places.counts);
    oracle->places.history_count = 0;
    for (store_seek(away, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
        mend_key(salvage, oracle, row.key);
    }
    store_destroy(&away);
}
