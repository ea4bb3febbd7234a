/* SPDX-License-Identifier: Apache-2.0 */
/* A partition's part in the planning of buckets: its samples, its sizes, the marks of placed keys,
 * and the moves that it refuses. Tests PB2, PB4, PB5 and PB7 of planner.md.
 * Tests BP5 of kv_reports.c. */
#include <stdio.h>

#include "partition/command/bundle.h"
#include "partition/kv/kv_internal.h"
#include "tests/support/cases.h"

/* This is partition 1 of two, and tags are enabled. */
static struct machine machine;
static struct kv_machine *kv;
static struct wire_directory map;
static struct wire_command command;
static struct wire_answer answer;
static struct kv_buffer body;
static kv_instant now;

static int setup(void **state)
{
    (void)state;
    machine = kv_machine_new((kv_group_id){1}, 2);
    kv = machine.state;
    kv_tags_begin(kv);
    wire_directory_found(&map, 2);
    map.homes.tags = true;
    map.wanted.version = 1;
    map.wanted.splits = WIRE_SPLITS_ON;
    map.wanted.rebalance = WIRE_REBALANCE_BUCKETS;
    now.us = 1;
    (void)kv_drive(kv, &map, now, &(struct machine_maintenance){0});
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    machine.ops->destroy(machine.state);
    kv_buffer_close(&body);
    return 0;
}

/* Return the n-th tag that has its home in this partition. The text lasts for 16 calls. */
static const char *tag_in(uint8_t partition, uint32_t n)
{
    static char texts[16][16];
    static uint32_t calls;
    char *text = texts[calls++ % 16];
    for (uint32_t i = 0;; i++) {
        (void)snprintf(text, sizeof texts[0], "{%u}", i);
        if (1 + wire_bucket_of(kv_slice_of_text(text)) % 2 == partition && n-- == 0) {
            return text;
        }
    }
}

static uint32_t bucket_of(const char *key)
{
    return wire_bucket_in(&map.homes, kv_slice_of_text(key));
}

static kv_slice encode(void)
{
    kv_buffer_clear(&body);
    wire_command_encode(&command, &body);
    return kv_buffer_slice(&body);
}

static bool open_at(uint16_t level, kv_slice bytes, kv_group_set destinations, bool is_own)
{
    static struct machine_footprint footprint;
    static uint64_t clock;
    const struct machine_context context = {
        .group = {1},
        .destinations = destinations,
        .timestamp = {{++clock}, {1}},
        .id = {.session = {{{1}, {0}}}, .attempt = is_own ? KV_ATTEMPT_OWN : 1},
        .level = level};
    return machine.ops->open(kv, &context, bytes, &footprint);
}

static void begin(enum wire_op op, enum wire_form form, const char *key, kv_slice value)
{
    wire_command_begin(&command, op);
    command.form = form;
    command.target.value = op == WIRE_OP_CREATE || op == WIRE_OP_MOVE;
    command.keys[command.key_count++] = kv_slice_of_text(key);
    command.values[0] = value;
    command.value_count = wire_op_row(op)->values_per_key;
}

static void run_with(enum wire_op op, enum wire_form form, const char *key, kv_slice value)
{
    begin(op, form, key, value);
    assert_true(open_at(WIRE_VERSION, encode(), kv_group_set_of(kv->group), false));
    wire_answer_begin(&answer, WIRE_VERDICT_OK);
    (void)machine.ops->execute(kv, NULL, 0, &answer);
    assert_int_equal(answer.verdict, WIRE_VERDICT_OK);
}

static void run(enum wire_op op, enum wire_form form, const char *key)
{
    run_with(op, form, key, kv_slice_of_text("value"));
}

static void fill_tag(const char *tag, uint32_t rows, size_t value_bytes)
{
    static const uint8_t value[KV_VALUE_BYTES_MAX];
    for (uint32_t i = 0; i < rows; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "%s%u", tag, i);
        run_with(WIRE_OP_PUT, WIRE_FORM_PLAIN, key, kv_slice_of(value, value_bytes));
    }
}

static struct machine_maintenance drive(uint64_t us)
{
    struct machine_maintenance maintenance = {.number = 1};
    now.us += us;
    (void)kv_drive(kv, &map, now, &maintenance);
    return maintenance;
}

/* ---- Samples ---- */

static uint64_t sample_of_command(uint64_t given)
{
    struct placement_weighted weighted;
    kv_machine_sample(&machine, encode(), (struct wire_tally){.operations = 7, .sample = given},
                      /* work */ 700);
    struct placement_report report = placement_report_open(drive(PLACEMENT_HINT_US).body);
    assert_true(placement_report_next_sample(&report, &weighted));
    assert_int_equal(weighted.operations, 7);
    assert_int_equal(weighted.work, 100);
    return weighted.sample;
}

static bool has_bucket(uint64_t sample, const char *key)
{
    bool has = false;
    for (uint32_t i = 0; i < placement_sample_count(sample); i++) {
        has = has || placement_sample_bucket(sample, i) == bucket_of(key);
    }
    return has;
}

CASE(a_sample_has_one_member_of_a_bundle_and_no_placed_key)
{
    static const uint8_t members[] = {0, 0, 1, 1};
    const char *keys[] = {tag_in(1, 0), tag_in(2, 0), tag_in(1, 1), tag_in(2, 1)};
    uint32_t firsts = 0;
    wire_command_begin(&command, WIRE_OP_MPUT);
    for (uint32_t i = 0; i < 4; i++) {
        command.keys[command.key_count++] = command.values[command.value_count++] =
            kv_slice_of_text(keys[i]);
        command.owners[command.owner_count++] = (uint8_t)(1 + i % 2);
    }
    assert_int_equal(placement_sample_count(sample_of_command(0)), 4);
    command.owners[3] = 1;
    assert_false(has_bucket(sample_of_command(0), keys[3]));
    command.owners[3] = 2;
    command.form = WIRE_BUNDLE_MPUTS;
    command.no_wait = command.members.are_named = true;
    command.members.count = 2;
    command.members.of_key = kv_slice_of(members, sizeof members);
    for (int i = 0; i < 20; i++) {
        const uint64_t sample = sample_of_command(0);
        const bool is_first = has_bucket(sample, keys[0]);
        assert_int_equal(placement_sample_count(sample), 2);
        assert_true(has_bucket(sample, keys[is_first ? 1 : 3]));
        firsts += is_first;
    }
    assert_in_range(firsts, 1, 19);
}

/* Neighbours alone would make the command look like many short ones. */
CASE(the_samples_of_a_long_command_pair_any_of_its_keys)
{
    enum { KEYS = 20 };
    static char keys[KEYS][8];
    uint32_t pairs = 0;
    wire_command_begin(&command, WIRE_OP_MGET);
    for (uint32_t i = 0; i < KEYS; i++) {
        (void)snprintf(keys[i], sizeof keys[i], "k%u", i);
        command.keys[command.key_count++] = kv_slice_of_text(keys[i]);
        command.owners[command.owner_count++] = (uint8_t)wire_home_of(command.keys[i], 2).value;
    }
    for (int i = 0; i < 400; i++) {
        const uint64_t sample = sample_of_command(0);
        pairs += has_bucket(sample, keys[0]) && has_bucket(sample, keys[KEYS / 2]);
    }
    assert_in_range(pairs, 8, 40); /* One sample in 19 has any two keys. */
}

CASE(the_sample_of_a_client_takes_the_place_of_the_keys_whatever_its_bits)
{
    begin(WIRE_OP_GET, WIRE_FORM_PLAIN, tag_in(1, 0), (kv_slice){0});
    const uint64_t given = placement_sample_with(PLACEMENT_SAMPLE_EMPTY, KV_BUCKETS - 1);
    assert_int_equal(sample_of_command(given), given);
    assert_int_equal(sample_of_command(UINT64_MAX), given);
}

CASE(the_samples_of_a_busy_partition_are_few_and_stand_for_all_operations)
{
    begin(WIRE_OP_GET, WIRE_FORM_PLAIN, tag_in(1, 0), (kv_slice){0});
    const kv_slice get = encode();
    for (int round = 0; round < 3; round++) {
        uint32_t samples = 0, operations = 0;
        for (int i = 0; i < 50000; i++) {
            kv_machine_sample(&machine, get, (struct wire_tally){.operations = 1}, /* work */ 256);
        }
        struct placement_report report = placement_report_open(drive(PLACEMENT_HINT_US).body);
        for (struct placement_weighted next; placement_report_next_sample(&report, &next);) {
            samples++;
            operations += next.operations;
        }
        assert_in_range(samples, 40, round == 0 ? 1000 : 100);
        assert_in_range(operations, 48000, 52000);
    }
}

/* ---- Sizes and marks ---- */

static struct placement_size size_of(const char *key)
{
    struct placement_report report = {0};
    struct placement_size size;
    placement_report_begin(PLACEMENT_REPORT_QUESTION, kv->group, &body);
    machine.ops->hear(kv, kv_buffer_slice(&body));
    now.us += UINT64_C(3600000000); /* The last census is outdated. */
    while (report.kind != PLACEMENT_REPORT_SIZES) {
        report = placement_report_open(drive(2000).body);
    }
    for (uint32_t bucket; placement_report_next_size(&report, &bucket, &size);) {
        if (bucket == bucket_of(key)) {
            return size;
        }
    }
    fail_msg("the report lacks the bucket of %s", key);
    return size;
}

CASE(a_bucket_that_might_need_a_split_must_stay)
{
    fill_tag(tag_in(1, 0), 1000, 1000);
    fill_tag(tag_in(1, 1), 30000, 1);
    fill_tag(tag_in(1, 2), 8, 1000000);
    const struct placement_size small = size_of(tag_in(1, 0));
    assert_true(small.rows == 1000 && !small.must_stay);
    assert_in_range(small.kib, 1000, 1030);
    assert_true(size_of(tag_in(1, 1)).must_stay && size_of(tag_in(1, 2)).must_stay);
}

CASE(a_mark_is_saved_and_lasts_until_its_key_is_released_or_gone)
{
    struct kv_buffer saved = {0};
    const char *key = tag_in(1, 0);
    const uint64_t empty = machine.ops->digest(kv);
    run(WIRE_OP_CREATE, WIRE_FORM_PLAIN, key);
    assert_false(size_of(key).must_stay);
    run(WIRE_OP_MOVE, WIRE_MOVE_MARKS, key);
    run(WIRE_OP_PUT, WIRE_FORM_PLAIN, key);
    machine.ops->save(kv, true, &saved);
    run(WIRE_OP_MOVE, WIRE_FORM_PLAIN, key);
    assert_false(size_of(key).must_stay);
    assert_int_equal(machine.ops->load(kv, kv_buffer_slice(&saved), NULL), STATUS_OK);
    assert_true(size_of(key).must_stay && !size_of(tag_in(1, 1)).must_stay);
    run(WIRE_OP_DELETE, WIRE_FORM_PLAIN, key);
    assert_int_equal(machine.ops->digest(kv), empty);
    run(WIRE_OP_CREATE, WIRE_CREATE_MARKS, key);
    assert_true(size_of(key).must_stay);
    assert_false(open_at(WIRE_LEVEL_BUCKETS - 1,
                         (begin(WIRE_OP_MOVE, WIRE_MOVE_MARKS, key, (kv_slice){0}), encode()),
                         kv_group_set_of(kv->group), false));
    kv_buffer_close(&saved);
}

/* ---- Moves ---- */

/* Return whether the leader sends a HANDOVER of the key's bucket, and votes for it. */
static bool hands_over(const char *key, bool is_planned)
{
    struct kv_buffer decision = {0};
    bool agrees = false;
    map.wanted.homes = map.homes;
    map.wanted.homes.of[bucket_of(key)] = 2;
    wire_planning_set(&map.wanted.planning, bucket_of(key), is_planned);
    map.wanted.version++;
    for (int step = 0; step < 200 && !agrees; step++) {
        const struct machine_maintenance next = drive(PLACEMENT_MAINTENANCE_US);
        if (kv_group_set_count(next.destinations) == 3) {
            assert_true(open_at(WIRE_VERSION, next.body, next.destinations, true));
            kv_buffer_clear(&decision);
            agrees = machine.ops->decide(kv, &decision) == WIRE_VERDICT_OK;
        }
    }
    kv_buffer_close(&decision);
    return agrees;
}

CASE(only_an_operator_moves_a_bucket_that_has_got_a_placed_key_or_needs_a_split)
{
    char away[16];
    for (uint32_t i = 0; i == 0 || map.homes.of[bucket_of(away)] != 1; i++) {
        (void)snprintf(away, sizeof away, "away%u", i);
    }
    const char *plain = tag_in(1, 0), *marked = tag_in(1, 1), *large = tag_in(1, 2);
    run(WIRE_OP_CREATE, WIRE_FORM_PLAIN, plain);
    run(WIRE_OP_CREATE, WIRE_CREATE_MARKS, marked);
    kv_put_stub(kv, kv_slice_of_text(away), (kv_group_id){2});
    fill_tag(large, 9, 1000000);
    assert_true(hands_over(plain, /* is_planned */ true));
    for (const char *const *key = (const char *[]){marked, away, large, NULL}; *key != NULL;
         key++) {
        assert_false(hands_over(*key, /* is_planned */ true));
        assert_true(hands_over(*key, /* is_planned */ false));
    }
}

CASES_MAIN(setup, teardown)
