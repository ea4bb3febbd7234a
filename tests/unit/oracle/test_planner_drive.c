/* SPDX-License-Identifier: Apache-2.0 */
/* The planner as the oracle's leader drives it: hints come in, and MOVEs go out. No MOVE is ever
 * executed, so every plan finds the keys at their homes. [W2-W4] */
/* Tests PG1 of oracle_partitioner.h. */
#include <string.h>
#include <time.h>

#include "multicast/base/prng.h"
#include "multicast/wire/packer.h"
#include "oracle/core/oracle_internal.h"
#include "partition/command/rights.h"
#include "partition/kv/kv_internal.h"
#include "partition/placement/placement_hint.h"
#include "tests/support/cases.h"

enum { PARTITIONS = 4, SHOPS = 200, SHOP_KEYS = 10, HINT_SAMPLES = 100, TURNS_MAX = 5000 };

struct leader {
    struct machine machine;
    struct oracle_machine *oracle;
    struct kv_prng prng;
    kv_instant now;
    uint32_t moves; /* MOVEs that were sent */
    uint32_t moved_receipts;
    kv_group_set targets; /* the destinations of those MOVEs */
    uint64_t stall_us;    /* the most CPU time that one call took */
};

static uint64_t cpu_us(void)
{
    struct timespec time;
    assert_int_equal(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time), 0);
    return (uint64_t)time.tv_sec * 1000000 + (uint64_t)time.tv_nsec / 1000;
}

static void note_stall(struct leader *leader, uint64_t begun_us)
{
    const uint64_t took_us = cpu_us() - begun_us;
    leader->stall_us = took_us > leader->stall_us ? took_us : leader->stall_us;
}

/* Sends a hint whose samples are pairs of keys from one of `sets` sets of `size` keys. */
static void hear(struct leader *leader, uint32_t sets, uint32_t size)
{
    struct kv_buffer hint = {0};
    for (uint32_t i = 0; i < HINT_SAMPLES; i++) {
        const uint64_t set = kv_prng_below(&leader->prng, sets);
        const uint64_t first = kv_prng_below(&leader->prng, size);
        const uint64_t second = (first + kv_prng_between(&leader->prng, 1, size - 1)) % size;
        const uint64_t keys[] = {set * size + first, set * size + second};
        wire_pack_array(&hint, 2);
        wire_pack_bytes(&hint, kv_slice_of(&keys[0], sizeof keys[0]));
        wire_pack_bytes(&hint, kv_slice_of(&keys[1], sizeof keys[1]));
    }
    const uint64_t begun_us = cpu_us();
    oracle_drive_hear(leader->oracle, kv_buffer_slice(&hint));
    note_stall(leader, begun_us);
    kv_buffer_close(&hint);
}

/* Calls the driver once, and advances the time to when it wants the next call. */
static void iterate(struct leader *leader)
{
    struct oracle_machine *oracle = leader->oracle;
    struct machine_maintenance maintenance = {.number = 1};
    const uint64_t begun_us = cpu_us();
    const kv_instant next = oracle_drive(oracle, &oracle->directory, leader->now, &maintenance);
    note_stall(leader, begun_us);
    leader->now = kv_instant_min(next, kv_instant_add(leader->now, ORACLE_TRIAL_US));
    if (maintenance.body.size > 0) {
        leader->moves++;
        for (uint32_t i = 0; i < oracle->dispatch.key_count; i++) {
            leader->moved_receipts += oracle->dispatch.keys[i].size > sizeof(uint64_t);
        }
        leader->targets.bits |= kv_group_set_of(oracle->dispatch.target).bits;
    }
}

static void iterate_with_shops(struct leader *leader)
{
    for (int i = 0; i < 25 && leader->oracle->drive.phase == ORACLE_DRIVE_TRYING; i++) {
        hear(leader, SHOPS, SHOP_KEYS);
    }
    iterate(leader);
}

static void run_until(struct leader *leader, enum oracle_drive_phase phase)
{
    for (uint32_t iterations = 0; leader->oracle->drive.phase != phase; iterations++) {
        assert_in_range(iterations, 0, TURNS_MAX);
        iterate_with_shops(leader);
    }
}

static int setup(void **state)
{
    struct leader *leader = kv_alloc_zero(1, sizeof *leader);
    leader->machine = oracle_machine_new(PARTITIONS, 0);
    leader->oracle = leader->machine.state;
    leader->oracle->directory.wanted.rebalance = WIRE_REBALANCE_KEYS;
    kv_prng_init(&leader->prng, 1);
    *state = leader;
    return 0;
}

static int teardown(void **state)
{
    struct leader *leader = *state;
    leader->machine.ops->destroy(leader->machine.state);
    kv_free(leader);
    return 0;
}

/* This test prints the longest stall, but asserts only what does not depend on the machine's
 * speed. */
CASE(full_tables_grow_and_are_planned_in_many_slices)
{
    struct leader *leader = *state;
    const struct oracle_drive *drive = &leader->oracle->drive;
    uint32_t slices = 0;
    while (drive->planner.pair_count < ORACLE_PLANNER_PAIRS_MIN) {
        hear(leader, PARTITIONS, ORACLE_PLANNER_KEYS_MIN / PARTITIONS + 2000);
    }
    assert_int_equal(drive->planner.key_count, ORACLE_PLANNER_KEYS_MIN);
    do {
        iterate(leader);
        hear(leader, SHOPS, SHOP_KEYS);
        slices++;
    } while (drive->phase == ORACLE_DRIVE_PLANNING);
    assert_in_range(slices, 100, TURNS_MAX);
    assert_true(drive->planner.pair_count >= ORACLE_PLANNER_PAIRS_MIN);
    assert_int_equal(drive->planner.key_capacity, 2 * ORACLE_PLANNER_KEYS_MIN);
    assert_int_equal(drive->planner.pair_capacity, 2 * ORACLE_PLANNER_PAIRS_MIN);
    for (int i = 0; i < 3; i++) { /* Without samples, there is no further plan. */
        iterate(leader);
        assert_int_equal(drive->phase, ORACLE_DRIVE_TRYING);
    }
    leader->oracle->directory.wanted.rebalance = WIRE_REBALANCE_OFF;
    iterate(leader);
    print_message("%u slices, longest stall %.1f ms\n", slices, (double)leader->stall_us / 1000);
}

CASE(a_leader_can_step_down_after_any_slice)
{
    struct leader *leader = *state;
    const struct oracle_drive *drive = &leader->oracle->drive;
    bool planning = true;
    for (uint32_t slices = 1; planning; slices += 1 + slices / 2) {
        /* Several slices age the keys, and the rare keys are dropped meanwhile. */
        for (int i = 0; i < 80; i++) {
            hear(leader, 1, 20000);
        }
        for (uint32_t i = 0; i < drive->planner.key_count; i += 4) {
            drive->planner.keys[i]->samples = 1;
        }
        for (uint32_t i = 0; i < slices && planning; i++) {
            iterate(leader);
            planning = drive->phase == ORACLE_DRIVE_PLANNING;
        }
        assert_true(planning || slices > 1);
        (void)oracle_drive(leader->oracle, NULL, leader->now, &(struct machine_maintenance){0});
        assert_int_equal(drive->planner.key_count, 0);
    }
    assert_int_equal(leader->moves, 0);
    run_until(leader, ORACLE_DRIVE_MOVING);
}

CASE(no_key_is_sent_to_a_partition_that_retires_during_a_plan)
{
    struct leader *leader = *state;
    const kv_group_id retired = {PARTITIONS};
    run_until(leader, ORACLE_DRIVE_MOVING);
    leader->oracle->directory.wanted.retired = kv_group_set_of(retired);
    leader->targets = (kv_group_set){0};
    run_until(leader, ORACLE_DRIVE_TRYING);
    run_until(leader, ORACLE_DRIVE_MOVING);
    run_until(leader, ORACLE_DRIVE_TRYING);
    assert_false(kv_group_set_has(leader->targets, retired));
    assert_int_equal(kv_group_set_count(leader->targets), PARTITIONS - 1);
}

CASE(rebalance_off_drops_the_plan_while_a_partition_is_emptied)
{
    struct leader *leader = *state;
    struct oracle_machine *oracle = leader->oracle;
    oracle->directory.wanted.retired = kv_group_set_of((kv_group_id){PARTITIONS});
    run_until(leader, ORACLE_DRIVE_MOVING);
    oracle->places.counts[PARTITIONS] = 1;
    oracle->directory.wanted.rebalance = WIRE_REBALANCE_OFF;
    leader->moves = 0;
    iterate(leader);
    oracle->directory.wanted.rebalance = WIRE_REBALANCE_KEYS;
    for (int i = 0; i < 10; i++) {
        iterate(leader);
    }
    assert_int_equal(leader->moves, 0);
}

/* Ends the MOVE that is under way after 10 ms, and returns the pause that follows it. */
static uint64_t pause_after_move_us(struct leader *leader)
{
    struct placement_pace *pace = &leader->oracle->drive.pace;
    const kv_instant end = kv_instant_add(pace->since, 10000);
    placement_pace_end(pace, pace->number);
    leader->now = end;
    iterate(leader);
    return leader->now.us - end.us;
}

CASE(moves_take_an_eighth_of_the_time_unless_a_partition_waits_to_retire)
{
    struct leader *leader = *state;
    leader->oracle->directory.wanted.retired = kv_group_set_of((kv_group_id){PARTITIONS});
    run_until(leader, ORACLE_DRIVE_MOVING);
    assert_int_equal(pause_after_move_us(leader), 70000);
    iterate(leader);
    leader->oracle->places.counts[PARTITIONS] = 1;
    assert_int_equal(pause_after_move_us(leader), 30000);
}

/* The commands go on spanning partitions, which must not be taken for a change of the workload. */
CASE(a_plan_that_is_only_shown_keeps_the_counts)
{
    struct leader *leader = *state;
    const struct oracle_drive *drive = &leader->oracle->drive;
    leader->oracle->directory.wanted.rebalance = WIRE_REBALANCE_KEYS_DRY;
    while (drive->told.trials < 12) {
        iterate_with_shops(leader);
        assert_false(drive->planner.outdated);
    }
    assert_true(drive->told.crossing_after < drive->told.crossing / 10);
    assert_int_equal(leader->moves, 0);
}

/* A put has a receipt at its key's home, and a transaction on a tenant's three keys has one at the
 * home of the first. Returns whether a plan has moved a key. */
static bool plan_with_receipts(struct leader *leader, uint32_t puts_per_transaction)
{
    struct placement_sampler sampler = {0};
    struct kv_buffer hint = {0};
    placement_sampler_take(&sampler, &hint);
    for (int iterations = 0; iterations < 400 && leader->oracle->drive.told.trials < 8;
         iterations++) {
        for (int i = 0; i < 2000 && leader->oracle->drive.phase == ORACLE_DRIVE_TRYING; i++) {
            const uint32_t tenant = (uint32_t)kv_prng_below(&leader->prng, SHOPS);
            const bool is_put = !kv_prng_chance(&leader->prng, 1, 1 + puts_per_transaction);
            const uint32_t first = is_put ? (uint32_t)kv_prng_below(&leader->prng, 3) : 0;
            const uint32_t names[] = {3 * tenant + first, 3 * tenant + 1, 3 * tenant + 2};
            kv_slice keys[] = {{0},
                               kv_slice_of(&names[0], sizeof names[0]),
                               kv_slice_of(&names[1], sizeof names[1]),
                               kv_slice_of(&names[2], sizeof names[2])};
            char receipt[] = WIRE_GATE_PREFIX "I.....";
            keys[0] = kv_slice_of(receipt, sizeof receipt - 1);
            memcpy(&receipt[sizeof WIRE_GATE_PREFIX], &names[0], sizeof names[0]);
            while (!kv_group_equal(oracle_home_of(leader->oracle, keys[0]),
                                   oracle_home_of(leader->oracle, keys[1]))) {
                receipt[sizeof receipt - 2]++;
            }
            placement_sampler_see(&sampler, keys, is_put ? 2 : 4);
            if (i % HINT_SAMPLES == HINT_SAMPLES - 1) {
                placement_sampler_take(&sampler, &hint);
                oracle_drive_hear(leader->oracle, kv_buffer_slice(&hint));
            }
        }
        iterate(leader);
    }
    placement_sampler_close(&sampler);
    kv_buffer_close(&hint);
    return leader->moves > 0;
}

CASE(keys_stay_with_their_receipts_if_they_are_mostly_written_alone)
{
    assert_false(plan_with_receipts(*state, 9));
}

CASE(keys_move_to_the_receipt_of_their_transaction)
{
    struct leader *leader = *state;
    assert_true(plan_with_receipts(leader, 0));
    assert_int_equal(leader->moved_receipts, 0);
}

/* Sends a hint for 400 commands on the same two keys, and 30 retries. */
static void hear_busy_partition(struct leader *leader)
{
    const kv_slice keys[] = {kv_slice_of_text("a"), kv_slice_of_text("b")};
    struct placement_sampler sampler = {0};
    struct kv_buffer hint = {0};
    placement_sampler_take(&sampler, &hint);
    for (int i = 0; i < 400; i++) {
        placement_sampler_see(&sampler, keys, 2);
    }
    sampler.retries = 30;
    placement_sampler_take(&sampler, &hint);
    oracle_drive_hear(leader->oracle, kv_buffer_slice(&hint));
    for (size_t size = 0; size < 7; size++) { /* None of these has a whole sample. */
        oracle_drive_hear(leader->oracle, kv_slice_of(hint.data, size));
    }
    placement_sampler_close(&sampler);
    kv_buffer_close(&hint);
}

CASE(the_status_has_all_commands_and_retries_and_keeps_the_moves_after_off)
{
    struct leader *leader = *state;
    struct oracle_drive *drive = &leader->oracle->drive;
    hear_busy_partition(leader);
    hear(leader, SHOPS, SHOP_KEYS); /* as an older node, whose samples have no weight */
    iterate(leader);
    assert_int_equal(drive->told.commands, 400 + HINT_SAMPLES);
    assert_int_equal(drive->told.retries, 30);
    drive->told.moved = 7;
    leader->oracle->directory.wanted.rebalance = WIRE_REBALANCE_OFF;
    iterate(leader);
    iterate(leader);
    assert_true(drive->told.moved == 7 && drive->told.trials == 0 && drive->told.commands == 0);
}

/* Returns the counts of a partition that has ended 1600 such commands on two keys. */
static struct placement_sampler counts_of(enum wire_op op, enum wire_form form,
                                          enum wire_verdict verdict)
{
    const kv_group_id group = {1};
    const struct machine machine = kv_machine_new(group, PARTITIONS);
    struct kv_machine *partition = machine.state;
    placement_sampler_take(&partition->drive.sampler, &partition->drive.body);
    partition->context.destinations = kv_group_set_of(group);
    partition->context.read = op == WIRE_OP_MGET;
    wire_command_begin(&partition->command, op);
    partition->command.form = form;
    partition->command.keys[partition->command.key_count++] = kv_slice_of_text("a");
    partition->command.keys[partition->command.key_count++] = kv_slice_of_text("b");
    for (int i = 0; i < 1600; i++) {
        kv_drive_sample(partition, verdict);
    }
    const struct placement_sampler counts = {.commands = partition->drive.sampler.commands,
                                             .retries = partition->drive.sampler.retries};
    machine.ops->destroy(machine.state);
    return counts;
}

CASE(a_partition_counts_only_commands_whose_keys_belong_together)
{
    assert_int_equal(counts_of(WIRE_OP_TXN, WIRE_FORM_PLAIN, WIRE_VERDICT_OK).commands, 1600);
    assert_int_equal(counts_of(WIRE_OP_TXN, WIRE_FORM_PLAIN, WIRE_VERDICT_STALE).commands, 0);
    assert_int_equal(counts_of(WIRE_OP_TXN, WIRE_FORM_PLAIN, WIRE_VERDICT_STALE).retries, 1600);
    assert_in_range(counts_of(WIRE_OP_MGET, WIRE_FORM_PLAIN, WIRE_VERDICT_OK).commands, 90, 110);
    assert_int_equal(counts_of(WIRE_OP_MGET, WIRE_MGET_DATED, WIRE_VERDICT_OK).commands, 0);
    assert_int_equal(counts_of(WIRE_OP_TXN, WIRE_TXN_UNRELATED, WIRE_VERDICT_OK).commands, 0);
}

CASES_MAIN(setup, teardown)
