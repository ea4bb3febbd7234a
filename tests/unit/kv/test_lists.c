/* SPDX-License-Identifier: Apache-2.0 */
/* The lists of keys that a partition keeps for buckets that leave, and the walks that make them.
 * The test plays the oracle and the receiving partition. */
/* Tests SP10 of splits.md. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "partition/kv/kv_internal.h"
#include "tests/support/cases.h"
#include "tests/unit/kv/script.h"

#define SMALL_LISTS_BYTES 1000
#define STEPS_MAX         1000000

/* Partition 1 is the home of all buckets, and none is wanted there. */
struct retirement {
    struct script *script;
    struct kv_machine *machine;
    struct wire_directory directory;
    kv_instant now;
    uint64_t commands;
    uint32_t locked_below; /* buckets whose HANDOVER is rejected */
    size_t packed_bytes_max;
    uint64_t given_max; /* keys of one HANDOVER */
    kv_slice value;
};

static int setup(void **state)
{
    struct retirement *test = kv_alloc_zero(1, sizeof *test);
    test->script = script_new(1, 1);
    test->machine = test->script->machine.state;
    wire_directory_found(&test->directory, 1);
    test->directory.partitions = 2;
    test->directory.wanted.version = 1;
    memset(test->directory.wanted.homes.of, 2, KV_BUCKETS);
    test->value = kv_slice_of_text("v");
    *state = test;
    return 0;
}

static int teardown(void **state)
{
    struct retirement *test = *state;
    script_destroy(&test->script);
    kv_free(test);
    return 0;
}

static void put(struct retirement *test, uint64_t key)
{
    script_command(test->script, WIRE_OP_PUT);
    script_key(test->script, kv_slice_of(&key, sizeof key));
    script_value(test->script, test->value);
    assert_int_equal(script_execute(test->script), WIRE_VERDICT_OK);
}

static void put_many(struct retirement *test, uint64_t count)
{
    for (uint64_t key = 0; key < count; key++) {
        put(test, key);
    }
}

static void put_into_bucket_0(struct retirement *test, uint32_t count)
{
    for (uint64_t key = 0; count > 0; key++) {
        if (wire_bucket_of(kv_slice_of(&key, sizeof key)) == 0) {
            put(test, key);
            count--;
        }
    }
}

static void run_maintenance(struct retirement *test, const struct machine_maintenance *maintenance)
{
    struct script *script = test->script;
    const struct machine_ops *ops = script->machine.ops;
    const struct machine_context context = {.group = script->group,
                                            .destinations = maintenance->destinations,
                                            .timestamp = {{++script->clock}, script->group},
                                            .id = {.session = {{{1}, {0}}},
                                                   .sequence = maintenance->number,
                                                   .attempt = KV_ATTEMPT_OWN}};
    struct kv_buffer decision = {0};
    if (!kv_group_set_has(maintenance->destinations, script->group)) {
        ops->receipt(test->machine, maintenance->number, /* rest */ (kv_instant){0});
        return;
    }
    assert_true(ops->open(test->machine, &context, maintenance->body, &script->footprint));
    struct machine_vote vote = {.group = script->group, .verdict = WIRE_VERDICT_LOCKED};
    if (wire_command_passage(&test->machine->command).bucket >= test->locked_below) {
        vote.verdict = ops->decide(test->machine, &decision);
        vote.payload = kv_buffer_slice(&decision);
    }
    wire_answer_begin(&script->answer, WIRE_VERDICT_OK);
    const uint64_t given = test->machine->moves.work.given;
    (void)ops->execute(test->machine, &vote, 1, &script->answer);
    test->given_max = MAX(test->given_max, test->machine->moves.work.given - given);
    kv_buffer_close(&decision);
}

/* False: the leader has nothing left to do. */
static bool step(struct retirement *test)
{
    struct machine_maintenance maintenance = {.number = ++test->commands};
    assert_true(test->commands < STEPS_MAX);
    const kv_instant next = kv_drive(test->machine, &test->directory, test->now, &maintenance);
    const struct kv_lists *lists = test->machine->drive.lists;
    if (lists != NULL && lists->packed_bytes > test->packed_bytes_max) {
        kv_lists_check(lists);
        test->packed_bytes_max = lists->packed_bytes;
    }
    if (maintenance.body.size > 0) {
        run_maintenance(test, &maintenance);
    } else if (next.us != KV_INSTANT_NEVER.us) {
        test->now = next;
    }
    return next.us != KV_INSTANT_NEVER.us;
}

static void walk(struct retirement *test)
{
    while (test->machine->drive.lists == NULL ||
           test->machine->drive.lists->stage != KV_LISTS_WHOLE) {
        assert_true(step(test));
    }
}

CASE(the_keys_of_one_bucket_do_not_share_a_hash_chain)
{
    enum { KEYS = 2000, CHAIN_MAX = 40 };
    struct retirement *test = *state;
    put_into_bucket_0(test, KEYS);
    walk(test);
    const UT_hash_table *table = kv_lists_open(test->machine->drive.lists, 0, NULL)->keys->hh.tbl;
    assert_int_equal(table->num_items, KEYS);
    for (unsigned i = 0; i < table->num_buckets; i++) {
        assert_in_range(table->buckets[i].count, 0, CHAIN_MAX);
    }
}

CASE(a_retiring_partition_visits_20_rows_a_key_with_a_small_share_in_memory)
{
    enum { KEYS = 100000, VISITS_MAX = 20, PACKED_KEY_BYTES = 10, SHARE = 25 };
    struct retirement *test = *state;
    test->machine->moves.limits.lists_bytes = SMALL_LISTS_BYTES;
    put_many(test, KEYS);
    while (step(test)) {
    }
    assert_int_equal(store_count(test->machine->rows), 0);
    assert_int_equal(test->machine->moves.work.given, KEYS);
    assert_in_range(test->machine->moves.work.visited, KEYS, VISITS_MAX * KEYS);
    assert_in_range(test->packed_bytes_max, 1, KEYS * PACKED_KEY_BYTES / SHARE);
}

CASE(lists_that_fit_in_memory_take_one_walk)
{
    enum { KEYS = 10000 };
    struct retirement *test = *state;
    put_many(test, KEYS);
    while (step(test)) {
    }
    assert_int_equal(test->machine->moves.work.visited, KEYS);
}

CASE(keys_that_are_written_again_do_not_fill_a_list)
{
    enum { KEYS = 20, TIMES = 10 };
    struct retirement *test = *state;
    put_into_bucket_0(test, KEYS);
    walk(test);
    const struct kv_list *list = &test->machine->drive.lists->of[0];
    const size_t size = list->packed.size;
    for (uint32_t i = 0; i < TIMES; i++) {
        put_into_bucket_0(test, KEYS);
        assert_in_range(list->packed.size, size, size + size / 4);
    }
}

CASE(keys_that_are_created_after_the_walk_leave_too)
{
    enum { KEYS = 20000 };
    struct retirement *test = *state;
    test->machine->moves.limits.lists_bytes = SMALL_LISTS_BYTES;
    walk(test);
    put_many(test, KEYS);
    kv_lists_check(test->machine->drive.lists);
    while (step(test)) {
    }
    assert_int_equal(store_count(test->machine->rows), 0);
}

CASE(locked_buckets_do_not_keep_the_others_from_being_listed)
{
    enum { KEYS = 10000, LOCKED = 2 * KV_BUCKETS / KV_LISTS_WALKS_MAX };
    struct retirement *test = *state;
    test->machine->moves.limits.lists_bytes = SMALL_LISTS_BYTES;
    test->locked_below = LOCKED;
    put_many(test, KEYS);
    while (wire_homes_count(&test->machine->homes, test->script->group) > LOCKED) {
        assert_true(step(test));
    }
}

CASE(a_bucket_that_is_too_large_keeps_the_leader_walking_a_tenth_of_the_time)
{
    enum { KEYS = 100000, WALKS = 4, STRETCH_ROWS = 256, STRETCH_US = 1000 };
    struct retirement *test = *state;
    put_many(test, KEYS);
    memset(test->directory.wanted.homes.of + 1, 1, KV_BUCKETS - 1);
    test->machine->moves.limits.whole_bytes = 1;
    while (test->machine->moves.work.visited <= (uint64_t)WALKS * KEYS) {
        test->machine->drive.in_use = true;
        assert_true(step(test));
    }
    assert_true(test->now.us >= (uint64_t)10 * WALKS * (KEYS / STRETCH_ROWS) * STRETCH_US);
}

/* Bucket 0 counts as too large, and may be split. */
static void retire_in_parts(struct retirement *test)
{
    test->machine->moves.limits.whole_bytes = 1;
    test->directory.wanted.splits = WIRE_SPLITS_ON;
    while (step(test)) {
    }
    assert_int_equal(store_count(test->machine->rows), 0);
}

CASE(a_part_has_at_most_4096_keys_and_a_walk_reads_only_its_stretch)
{
    enum { KEYS = 20000, LISTS = 5 };
    struct retirement *test = *state;
    struct kv_list_limits *limits = &test->machine->moves.limits;
    limits->list_bytes = (size_t)KEYS / LISTS * (sizeof(uint64_t) + KV_PART_KEY_BYTES);
    put_into_bucket_0(test, KEYS);
    memset(test->directory.wanted.homes.of + 1, 1, KV_BUCKETS - 1);
    retire_in_parts(test);
    assert_in_range(test->given_max, 2048, 4096);
    assert_in_range(test->packed_bytes_max, 1, limits->list_bytes);
    assert_in_range(test->machine->moves.work.visited, KEYS, 3 * KEYS / 2);
}

CASE(a_part_ends_after_4_mib_of_values)
{
    static const uint8_t value[KV_VALUE_BYTES_MAX];
    struct retirement *test = *state;
    test->value = kv_slice_of(value, sizeof value);
    put_into_bucket_0(test, 12);
    retire_in_parts(test);
    assert_in_range(test->given_max, 4, 5);
}

static const uint8_t largest_value[KV_VALUE_BYTES_MAX];

static void retire(struct retirement *test, enum wire_splits splits)
{
    test->directory.wanted.splits = splits;
    while (step(test)) {
    }
    assert_int_equal(store_count(test->machine->rows), 0);
}

CASE(a_bucket_of_few_large_values_moves_in_parts)
{
    struct retirement *test = *state;
    test->value = kv_slice_of(largest_value, sizeof largest_value);
    put_into_bucket_0(test, 9);
    retire(test, WIRE_SPLITS_ON);
    assert_in_range(test->given_max, 4, 5);
}

CASE(without_splits_a_bucket_of_large_values_moves_whole)
{
    struct retirement *test = *state;
    test->value = kv_slice_of(largest_value, sizeof largest_value);
    put_into_bucket_0(test, 12);
    retire(test, WIRE_SPLITS_OFF);
    assert_int_equal(test->given_max, 12);
}

CASE(a_bucket_whose_values_grow_after_the_walk_moves_in_parts)
{
    struct retirement *test = *state;
    test->directory.wanted.splits = WIRE_SPLITS_ON;
    put_into_bucket_0(test, 12);
    walk(test);
    test->value = kv_slice_of(largest_value, sizeof largest_value);
    put_into_bucket_0(test, 12);
    retire(test, WIRE_SPLITS_ON);
    assert_in_range(test->given_max, 4, 5);
}

CASE(a_tag_of_large_values_is_divided_until_8_mib_are_left)
{
    struct retirement *test = *state;
    kv_tags_begin(test->machine);
    for (char name[] = "{t}a"; name[3] <= 'm'; name[3]++) {
        script_command(test->script, WIRE_OP_PUT);
        script_key(test->script, kv_slice_of_text(name));
        script_value(test->script, kv_slice_of(largest_value, sizeof largest_value));
        assert_int_equal(script_execute(test->script), WIRE_VERDICT_OK);
    }
    retire(test, WIRE_SPLITS_ON);
    assert_int_equal(test->given_max, 8);
}

CASE(open_calls_end_with_the_part_that_takes_their_tag)
{
    struct retirement *test = *state;
    struct kv_machine *machine = test->machine;
    struct calls_table *calls = &machine->calls.table;
    char name[sizeof "{4294967295}"] = "{0}";
    for (unsigned n = 0; wire_bucket_of(kv_slice_of_text(name)) != 0; n++) {
        (void)snprintf(name, sizeof name, "{%u}", n);
    }
    const kv_slice tag = kv_slice_of_text(name);
    kv_machine_set_part_keys(&test->script->machine, 1);
    kv_tags_begin(machine);
    put_into_bucket_0(test, 20);
    (void)calls_table_add(calls, calls_table_tag(calls, tag), (kv_message_id){.sequence = 1},
                          (struct calls_call){0}, 0);
    test->directory.wanted.splits = WIRE_SPLITS_ON;
    while (kv_group_equal(kv_home_of(machine, tag), machine->group)) {
        assert_int_equal(calls->count, 1);
        assert_true(step(test));
    }
    assert_non_null(machine->moves.splits.of[0]);
    assert_int_equal(calls->count, 0);
}

CASES_MAIN(setup, teardown)
