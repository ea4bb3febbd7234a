/* SPDX-License-Identifier: Apache-2.0 */
/* A partition's list of frozen prefixes, and what its engine does with a frozen command. */
#include "partition/engine/engine_internal.h"
#include "partition/kv/kv_internal.h"
#include "tests/support/cases.h"
#include "tests/support/fixture.h"

static struct fixture *fixture;
static struct kv_machine *machine;

static int setup(void **state)
{
    const kv_group_id group = {1};
    (void)state;
    fixture = fixture_new_with(group, kv_machine_new(group, 2), 0);
    machine = fixture->machine.state;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fixture_destroy(&fixture);
    return 0;
}

/* Execute a FREEZE whose list lacks so many bytes at its end. */
static void freeze_only(const char *prefix, size_t missing)
{
    static struct wire_freezes list;
    struct kv_buffer bytes = {0};
    list.count = 0;
    list.revision++;
    assert_true(wire_freezes_set(&list, kv_slice_of_text(prefix), WIRE_FREEZE_ALL));
    wire_pack_freezes(&bytes, &list);
    wire_command_begin(&machine->command, WIRE_OP_FREEZE);
    machine->command.values[0] = kv_slice_of(bytes.data, bytes.size - missing);
    kv_frozen_execute(machine);
    kv_buffer_close(&bytes);
}

CASE(a_list_that_is_cut_at_any_byte_is_neither_obeyed_nor_loaded)
{
    static struct kv_frozen loaded;
    struct kv_buffer saved = {0};
    (void)state;
    freeze_only("old/", 0);
    kv_frozen_save(&machine->frozen, &saved);
    for (size_t size = 0; size < saved.size; size++) {
        freeze_only("new/", saved.size - size);
        assert_false(
            kv_frozen_load(&loaded, &(struct kv_le_reader){.rest = kv_slice_of(saved.data, size)}));
    }
    assert_true(kv_frozen_load(&loaded, &(struct kv_le_reader){.rest = kv_buffer_slice(&saved)}));
    assert_int_equal(loaded.digest, machine->frozen.digest);
    kv_buffer_close(&saved);
}

CASE(a_waiting_call_counts_if_its_tag_shares_keys_with_a_frozen_prefix)
{
    static const struct {
        const char *prefix;
        uint32_t count;
    } rows[] = {{"", 1},         {"{t", 1},       {"{t}", 1}, {"{t}/logs", 1},
                {"{s}/logs", 0}, {"{u}/logs", 0}, {"{u", 0},  {"{idle}", 0}};
    struct calls_table *table = &machine->calls.table;
    (void)state;
    (void)calls_table_tag(table, kv_slice_of_text("{idle}"));
    calls_table_add(table, calls_table_tag(table, kv_slice_of_text("{t}")), fixture_id(1, 1, 1),
                    (struct calls_call){0}, 0);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        freeze_only(rows[i].prefix, 0);
        assert_int_equal(kv_machine_frozen_calls(&fixture->machine), rows[i].count);
    }
}

/* Step an MPUT of keys in both partitions. */
static void step_shared(enum engine_event_kind kind, uint64_t sequence)
{
    static const char names[] = "abcdefghijklmnop";
    struct wire_command *command = &fixture->command;
    wire_command_begin(command, WIRE_OP_MPUT);
    for (const char *name = names; *name != 0; name++) {
        const kv_slice key = kv_slice_of(name, 1);
        command->keys[command->key_count++] = key;
        command->values[command->value_count++] = key;
        command->owners[command->owner_count++] = (uint8_t)wire_home_of(key, 2).value;
    }
    struct wire_entry *entry = wire_entry_new(WIRE_ENTRY_PROPOSE, fixture_body(fixture));
    entry->index.value = ++fixture->clock;
    entry->id = fixture_id(1, sequence, 1);
    entry->floor = sequence - 1;
    entry->destinations = kv_group_set_without(kv_group_set_up_to(2), KV_GROUP_ORACLE);
    engine_step(fixture->engine,
                &(struct engine_event){
                    .kind = kind, .entry = entry, .timestamp = {{fixture->clock}, fixture->group}},
                &fixture->effects);
    wire_entry_drop(&entry);
}

static uint32_t count_tentative_votes(void)
{
    fixture_put_text(fixture, "opens the session", "");
    (void)fixture_deliver(fixture, fixture_id(1, 1, 1), 0);
    step_shared(ENGINE_EVENT_TENTATIVE, 2);
    return fixture->effects.send_count;
}

CASE(the_vote_on_a_frozen_command_is_not_sent_tentatively)
{
    assert_int_equal(count_tentative_votes(), 1);
    freeze_only("", 0);
    assert_int_equal(count_tentative_votes(), 0);
}

/* DEFERRED would say that the command has not been executed, which is no longer known. */
CASE(a_freeze_does_not_hide_that_a_command_is_below_its_sessions_floor)
{
    freeze_only("", 0);
    for (uint64_t sequence = 2; sequence >= 1; sequence--) {
        step_shared(ENGINE_EVENT_DELIVER, sequence);
        const struct engine_run *run = engine_run_find(fixture->engine, fixture_id(1, sequence, 1));
        assert_non_null(run);
        assert_int_equal(run->refusal,
                         sequence == 2 ? WIRE_VERDICT_DEFERRED : WIRE_VERDICT_REFUSED);
    }
}

CASES_MAIN(setup, teardown)
