/* SPDX-License-Identifier: Apache-2.0 */
/* The classes of isolation.md, I13. They decide what replicas deliver, so they are part of a
 * feature level: a change here needs a new one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "multicast/wire/level.h"
#include "partition/command/footprint.h"
#include "partition/placement/placement_passing.h"

#define ONE_PARTITION  ((kv_group_set){2})
#define TWO_PARTITIONS ((kv_group_set){6})
#define WITH_ORACLE    ((kv_group_set){3})

static const kv_message_id client = {.session = {{{7}, {0}}}, .sequence = 1};
static const kv_timestamp token = {{9}, {0}};

static struct wire_command command, scratch;
static struct kv_buffer keys;

static void begin(enum wire_op op, const char *key)
{
    wire_command_begin(&command, op);
    if (key != NULL) {
        command.keys[command.key_count++] = kv_slice_of_text(key);
    }
    if (op == WIRE_OP_PUT) {
        command.values[command.value_count++] = kv_slice_of_text("value");
    }
}

static enum order_passing classify_body(kv_message_id id, kv_group_set destinations, kv_slice body)
{
    struct wire_entry *entry = wire_entry_new(WIRE_ENTRY_CMD, body);
    entry->id = id;
    entry->destinations = destinations;
    kv_buffer_clear(&keys);
    const enum order_passing passing = placement_classify(&scratch, entry, &keys);
    wire_entry_drop(&entry);
    return passing;
}

static enum order_passing classify(kv_group_set destinations)
{
    struct kv_buffer body = {0};
    wire_command_encode(&command, &body);
    assert_int_equal(wire_command_decode(kv_buffer_slice(&body), &scratch), STATUS_OK);
    const enum order_passing passing = classify_body(client, destinations, kv_buffer_slice(&body));
    kv_buffer_close(&body);
    return passing;
}

static uint64_t last_key(void)
{
    assert_true(keys.size >= sizeof(uint64_t));
    return ((const uint64_t *)(const void *)keys.data)[keys.size / sizeof(uint64_t) - 1];
}

static void plain_accesses_pass(void **state)
{
    (void)state;
    begin(WIRE_OP_PUT, "a");
    assert_int_equal(classify(ONE_PARTITION), ORDER_PASSES);
    assert_int_equal(classify(TWO_PARTITIONS), ORDER_PASSES);
    assert_int_equal(classify(WITH_ORACLE), ORDER_STAYS);
    command.token = token;
    assert_int_equal(classify(ONE_PARTITION), ORDER_STAYS);
}

static void a_lease_session_is_a_key(void **state)
{
    (void)state;
    begin(WIRE_OP_PUT, "a");
    command.session = token;
    assert_int_equal(classify(TWO_PARTITIONS), ORDER_STAYS);
    assert_int_equal(classify(ONE_PARTITION), ORDER_PASSES);
    const uint64_t session = last_key();
    begin(WIRE_OP_SESSION_END, NULL);
    command.token = token;
    assert_int_equal(classify(WITH_ORACLE), ORDER_STAYS);
    assert_int_equal(last_key(), session);
}

static void keys_of_one_tag_are_one_key(void **state)
{
    (void)state;
    begin(WIRE_OP_GET, "{shop}a");
    (void)classify(ONE_PARTITION);
    const uint64_t shop = last_key();
    begin(WIRE_OP_GET, "{shop}b");
    (void)classify(ONE_PARTITION);
    assert_int_equal(last_key(), shop);
    begin(WIRE_OP_GET, "{bank}a");
    (void)classify(ONE_PARTITION);
    assert_int_not_equal(last_key(), shop);
}

static void what_concerns_unnamed_keys_blocks(void **state)
{
    (void)state;
    begin(WIRE_OP_MARK, NULL);
    assert_int_equal(classify(WITH_ORACLE), ORDER_BLOCKS);
    begin(WIRE_OP_SESSION_CLOSE, NULL);
    assert_int_equal(classify(WITH_ORACLE), ORDER_BLOCKS);
    begin(WIRE_OP_TAGS, NULL);
    assert_int_equal(classify(WITH_ORACLE), ORDER_BLOCKS);
    wire_command_begin_passage(&command, WIRE_OP_HANDOVER,
                               (struct wire_passage){.from = {1}, .to = {2}});
    assert_int_equal(classify(WITH_ORACLE), ORDER_BLOCKS);
    wire_command_begin_passage(&command, WIRE_OP_BIRTH, (struct wire_passage){.to = {1}});
    assert_int_equal(classify(WITH_ORACLE), ORDER_BLOCKS);
    assert_int_equal(classify_body(wire_level_id((kv_clock){5}), WITH_ORACLE, (kv_slice){0}),
                     ORDER_BLOCKS);
    assert_int_equal(classify_body(client, ONE_PARTITION, kv_slice_of_text("no command")),
                     ORDER_BLOCKS);
}

static void a_transaction_with_any_range_blocks(void **state)
{
    (void)state;
    begin(WIRE_OP_TXN, "a");
    command.steps[0] = (struct wire_step){.kind = WIRE_STEP_GET};
    command.branch_count[WIRE_BRANCH_THEN] = 1;
    wire_command_mark_uses(&command);
    assert_int_equal(classify(ONE_PARTITION), ORDER_PASSES);
    for (enum wire_range_use use = WIRE_RANGE_DELETE_THEN; use <= WIRE_RANGE_GUARD; use++) {
        command.ranges = (struct wire_ranges){
            .count = 1, .span = 1, .of = {{.use = use, .range.from = kv_slice_of_text("b")}}};
        assert_int_equal(classify(ONE_PARTITION), ORDER_BLOCKS);
        command.ranges.span = 2;
        assert_int_equal(classify(TWO_PARTITIONS), ORDER_BLOCKS);
    }
}

static void every_key_of_a_command_counts(void **state)
{
    (void)state;
    begin(WIRE_OP_GET, "b");
    (void)classify(ONE_PARTITION);
    const uint64_t second = last_key();
    begin(WIRE_OP_MGET, "a");
    command.keys[command.key_count++] = kv_slice_of_text("b");
    (void)classify(TWO_PARTITIONS);
    assert_int_equal(keys.size, 2 * sizeof second);
    assert_int_equal(last_key(), second);
}

static void locks_and_ticks_keep_their_places(void **state)
{
    (void)state;
    begin(WIRE_OP_LOCK, "a");
    command.ttl_ms = 1000;
    assert_int_equal(classify(ONE_PARTITION), ORDER_STAYS);
    begin(WIRE_OP_TICK, NULL);
    command.number = 1;
    command.token = token;
    assert_int_equal(classify(ONE_PARTITION), ORDER_STAYS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(plain_accesses_pass),
        cmocka_unit_test(a_lease_session_is_a_key),
        cmocka_unit_test(keys_of_one_tag_are_one_key),
        cmocka_unit_test(what_concerns_unnamed_keys_blocks),
        cmocka_unit_test(a_transaction_with_any_range_blocks),
        cmocka_unit_test(every_key_of_a_command_counts),
        cmocka_unit_test(locks_and_ticks_keep_their_places),
    };
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    kv_buffer_close(&keys);
    return failed;
}
