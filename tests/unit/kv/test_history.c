/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that a partition's leader orders to keep its histories. */
#include "partition/engine/old_logs.h"
#include "partition/kv/kv_internal.h"
#include "tests/support/cases.h"
#include "tests/support/fixture.h"

/* Each check is this long after the last, and there are enough to do all that is due. */
#define PAUSE_US 1000000
#define CHECKS   8

static struct fixture *fixture;
static struct wire_directory map;

/* Let the leader check its histories, and execute its commands for them. Return their number. */
static uint32_t drive(void)
{
    static kv_instant now;
    struct kv_machine *machine = fixture->machine.state;
    uint32_t count = 0;
    for (uint32_t i = 0; i < CHECKS; i++) {
        struct machine_maintenance maintenance = {0};
        now = kv_instant_add(now, PAUSE_US);
        (void)history_drive(machine, &map, now, &maintenance);
        if (wire_command_decode(maintenance.body, &machine->command) == STATUS_OK &&
            wire_op_changes_history(machine->command.op)) {
            history_execute(machine);
            count++;
        }
    }
    return count;
}

/* The first history leaves a free slot before that of the second. */
CASE(nothing_is_ordered_for_a_history_that_has_been_removed)
{
    const kv_group_id group = {1};
    struct wire_histories *wanted = &map.wanted.histories;
    (void)state;
    fixture = fixture_new_with(group, kv_machine_new(group, 1), 0);
    const struct kv_tracks *history = &((struct kv_machine *)fixture->machine.state)->history;
    *wanted = (struct wire_histories){
        .revision = 2,
        .count = 2,
        .of = {{.prefix = {1, "a"}, .id = 1, .age_ms = 1000, .bytes_max = 1000},
               {.prefix = {1, "b"}, .id = 2, .age_ms = 1000, .bytes_max = 1000}}};
    assert_int_equal(drive(), 1);
    wanted->revision++;
    wanted->count--;
    wanted->of[0] = wanted->of[1];
    (void)drive();
    assert_int_equal(history->tracks[0].setting.id, 0);
    assert_int_equal(history->tracks[1].setting.id, 2);
    assert_int_equal(drive(), 0);
    fixture_destroy(&fixture);
}

CASE(a_history_begins_to_mark_single_writes_once_at_their_level)
{
    const kv_group_id group = {1};
    (void)state;
    fixture = fixture_new_with(group, kv_machine_new(group, 1), 0);
    struct kv_machine *machine = fixture->machine.state;
    map.wanted.histories = (struct wire_histories){
        .revision = 1,
        .count = 1,
        .of = {{.prefix = {1, "a"}, .id = 1, .age_ms = 1000, .bytes_max = 1000}}};
    machine->context.level = REPLAY_LEVEL_SINGLES - 1;
    assert_int_equal(drive(), 1);
    assert_int_equal(machine->history.marks_from, 0);
    machine->context.level = REPLAY_LEVEL_SINGLES;
    machine->context.own_position = 7;
    assert_int_equal(drive(), 1);

    struct kv_buffer saved = {0};
    struct kv_tracks loaded = {0};
    history_save(&machine->history, &saved);
    assert_true(history_load(&loaded, &(struct kv_le_reader){.rest = kv_buffer_slice(&saved)}));
    assert_int_equal(loaded.marks_from, 8);
    assert_int_equal(loaded.count, 1);
    kv_buffer_close(&saved);
    fixture_destroy(&fixture);
}

CASES_MAIN(NULL, NULL)
