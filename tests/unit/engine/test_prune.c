/* SPDX-License-Identifier: Apache-2.0 */
/* The entries that TAGS makes outdated are ignored, and go in steps (protocol/tags.md, TG5 to TG7).
 * All keys have one tag, and were created at its home, away from their own. */
/* Tests TG5 of tags.md. */
#include <stdio.h>

#include "oracle/core/oracle_internal.h"
#include "partition/kv/kv_internal.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/commands.h"

#define KEYS      6
#define SECOND_US UINT64_C(1000000)

static kv_slice tag, keys[KEYS];
static unsigned home, former; /* the home of the tag, and that of the keys before TAGS */
static uint64_t sequence;

static kv_message_id next_id(void)
{
    return command_id(++sequence, 1);
}

static struct oracle_machine *oracle_of(struct together *together)
{
    return together_leader(together, 0)->machine.state;
}

static struct kv_machine *former_of(struct together *together)
{
    return together_leader(together, former)->machine.state;
}

static void shorten_steps(struct together *together)
{
    for (uint32_t m = 0; m < TOGETHER_MEMBERS; m++) {
        oracle_machine_set_prune_rows(&together->members[0][m].machine, 1);
        kv_machine_set_copy_rows(&together->members[former][m].machine, 1);
    }
}

static int setup(void **state)
{
    static char names[KEYS][sizeof "{t}4294967295"];
    (void)command_setup(state);
    struct together *together = *state;
    sequence = TOGETHER_GROUPS; /* move_bucket takes the first ones. */
    tag = kv_slice_of_text("{t}");
    home = wire_home_of(tag, TOGETHER_PARTITIONS).value;
    former = home % TOGETHER_PARTITIONS + 1;
    for (unsigned k = 0, n = 0; k < KEYS; k++) {
        do {
            (void)snprintf(names[k], sizeof names[k], "{t}%u", n++);
            keys[k] = kv_slice_of_text(names[k]);
        } while (wire_home_of(keys[k], TOGETHER_PARTITIONS).value != former);
        order_create(together, next_id(), keys[k], home, "v");
    }
    shorten_steps(together);
    return 0;
}

static int teardown(void **state)
{
    ((struct together *)*state)->directory = NULL;
    return command_teardown(state);
}

static enum wire_verdict run(struct together *together)
{
    const struct oracle_machine *oracle = oracle_of(together);
    if (together->command.key_count > 0) {
        placement_name_homes(&together->command, &oracle->splits, &oracle->directory.homes,
                             TOGETHER_PARTITIONS);
    }
    order(together, next_id());
    run_for(together, SECOND_US / 2);
    return verdict_of(together, command_id(sequence, 1));
}

/* No leader sends a PRUNE until it knows the cluster map. */
static void enable_tags(struct together *together, enum wire_form form)
{
    order_level(together, COMMAND_LEVEL);
    /* TAGS needs a map that has changed once. */
    move_bucket(together, tag, former % TOGETHER_PARTITIONS + 1, (uint8_t)home);
    command_begin(together, WIRE_OP_TAGS)->form = form;
    assert_int_equal(run(together), WIRE_VERDICT_OK);
}

static void let_leaders_work(struct together *together)
{
    together->directory = &oracle_of(together)->directory;
    for (unsigned group = 0; group < TOGETHER_GROUPS; group++) {
        together_tick(together, together_leader(together, group));
    }
    run_for(together, 10 * SECOND_US);
}

static void assert_entries(struct together *together, uint64_t count)
{
    assert_int_equal(store_count(former_of(together)->stubs), count);
    assert_int_equal(store_count(oracle_of(together)->places.placed), count);
    assert_int_equal(oracle_of(together)->places.counts[home], count);
}

CASE(the_tags_of_an_earlier_release_removes_all_entries)
{
    enable_tags(*state, WIRE_FORM_PLAIN);
    assert_entries(*state, 0);
}

CASE(new_leaders_finish_what_tags_has_left_in_a_saved_state)
{
    struct together *together = *state;
    enable_tags(together, WIRE_TAGS_IN_STEPS);
    assert_entries(together, KEYS - 1);
    const unsigned groups[] = {0, former};
    for (size_t i = 0; i < sizeof groups / sizeof *groups; i++) {
        struct together_member *follower = together_follower(together, groups[i]);
        together_restart(together, follower);
        together_lead(together, group_of(groups[i]), follower->number);
    }
    shorten_steps(together);
    let_leaders_work(together);
    assert_entries(together, 0);
}

CASE(no_command_sees_or_changes_an_outdated_entry)
{
    struct together *together = *state;
    enable_tags(together, WIRE_TAGS_IN_STEPS);
    const uint32_t changes = oracle_of(together)->places.history_count;
    for (unsigned k = 0; k < KEYS; k++) {
        assert_false(oracle_is_placed(oracle_of(together), keys[k]));
        assert_false(kv_has_stub(former_of(together), keys[k]));
    }
    struct wire_command *command = command_begin(together, WIRE_OP_TXN);
    command->ranges =
        (struct wire_ranges){.count = 1,
                             .span = TOGETHER_PARTITIONS,
                             .of = {{.use = (enum wire_range_use)WIRE_BRANCH_THEN,
                                     .range = {kv_slice_of_text("{"), kv_slice_of_text("|")}}}};
    assert_int_equal(run(together), WIRE_VERDICT_OK);
    assert_string_equal(value_at(together, keys[0], home), "");
    assert_int_equal(oracle_of(together)->places.history_count, changes);
    assert_entries(together, KEYS - 1);
}

CASE(a_tag_moves_through_the_partition_that_has_its_outdated_entries)
{
    struct together *together = *state;
    const unsigned third = former % TOGETHER_PARTITIONS + 1;
    enable_tags(together, WIRE_TAGS_IN_STEPS);
    command_add_key(command_begin(together, WIRE_OP_DELETE), keys[KEYS - 1], home);
    assert_int_equal(run(together), WIRE_VERDICT_OK);
    move_bucket(together, tag, home, (uint8_t)former);
    move_bucket(together, tag, former, (uint8_t)third);
    let_leaders_work(together);
    assert_entries(together, 0);
    for (unsigned k = 0; k < KEYS; k++) {
        assert_string_equal(value_at(together, keys[k], third), k < KEYS - 1 ? "v" : "");
    }
}

/* The vote skips most rows of a large tag, but no other tag. */
CASE(one_stray_key_after_a_large_tag_keeps_tags_off)
{
    struct together *together = *state;
    const kv_timestamp version = {{1}, {1}};
    struct kv_machine *machine = together_leader(together, home)->machine.state;
    char name[sizeof "{t}x4294967295"];
    const char *const strays[] = {"{t~}", "{t~a}", "{t~b}", "{u}", "{v}", "{w}"};
    for (unsigned count = 0; count < 40; count++) {
        (void)snprintf(name, sizeof name, "{t}x%u", count);
        store_put(machine->rows, kv_slice_of_text(name), tag, version);
        assert_int_equal(kv_tags_vote(machine), WIRE_VERDICT_OK);
        for (size_t i = 0; i < sizeof strays / sizeof *strays; i++) {
            const kv_slice key = kv_slice_of_text(strays[i]);
            const bool is_at_home = wire_home_of(key, TOGETHER_PARTITIONS).value == home;
            store_put(machine->rows, key, tag, version);
            assert_int_equal(kv_tags_vote(machine),
                             is_at_home ? WIRE_VERDICT_OK : WIRE_VERDICT_EXISTS);
            (void)store_remove(machine->rows, key);
        }
    }
    for (unsigned count = 0; count < 40; count++) {
        (void)snprintf(name, sizeof name, "{t}x%u", count);
        (void)store_remove(machine->rows, kv_slice_of_text(name));
    }
}

CASES_MAIN(setup, teardown)
