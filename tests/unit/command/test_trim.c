/* SPDX-License-Identifier: Apache-2.0 */
/* Which requests a group trims, and what it keeps of them. */
#include "multicast/wire/level.h"
#include "partition/command/footprint.h"
#include "partition/command/trim.h"
#include "tests/support/cases.h"

static const kv_group_set both = {6}; /* partitions 1 and 2 */
static const uint8_t bytes[WIRE_TRIM_BYTES];
static struct wire_command asked;
static struct wire_command logged;

/* Key a is in partition 1, key b in partition 2. */
static void begin(enum wire_op op)
{
    wire_command_begin(&asked, op);
    asked.key_count = asked.owner_count = 2;
    asked.keys[0] = kv_slice_of_text("a");
    asked.keys[1] = kv_slice_of_text("b");
    asked.owners[0] = 1;
    asked.owners[1] = 2;
}

static void begin_mput(size_t size)
{
    begin(WIRE_OP_MPUT);
    asked.value_count = 2;
    asked.values[0] = asked.values[1] = kv_slice_of(bytes, size);
}

/* At partition 1. Of the slices of `logged`, only the sizes stay valid. */
static bool trims(kv_group_set destinations)
{
    struct kv_buffer body = {0};
    struct kv_buffer trimmed = {0};
    wire_command_encode(&asked, &body);
    const struct wire_trim trim = {kv_buffer_slice(&body), destinations, {1}, WIRE_TRIM_BYTES};
    const bool done = wire_command_trim(&trim, &logged, &trimmed);
    if (done) {
        assert_int_equal(wire_command_decode(kv_buffer_slice(&trimmed), &logged), STATUS_OK);
    }
    kv_buffer_close(&body);
    kv_buffer_close(&trimmed);
    return done;
}

CASE(a_trimmed_command_is_hollow_in_other_groups)
{
    begin_mput(WIRE_TRIM_BYTES);
    assert_true(trims(both));
    assert_int_equal(logged.values[0].size, WIRE_TRIM_BYTES);
    assert_int_equal(logged.values[1].size, 0);
    assert_false(wire_command_is_hollow(&logged, (kv_group_id){1}));
    assert_true(wire_command_is_hollow(&logged, (kv_group_id){2}));
    assert_true(wire_command_fits(&logged, both, false, 2));
    assert_false(wire_command_fits(&logged, (kv_group_set){7}, /* execution */ true, 2));
}

CASE(a_transaction_keeps_the_operands_of_its_own_keys_and_its_homes)
{
    const kv_slice value = kv_slice_of(bytes, sizeof bytes);
    begin(WIRE_OP_TXN);
    asked.home_count = 2;
    asked.homes[0] = asked.homes[1] = 2;
    asked.branch_count[WIRE_BRANCH_THEN] = 2;
    for (uint32_t i = 0; i < 2; i++) {
        asked.steps[i] = (struct wire_step){
            .kind = WIRE_STEP_CAS, .key = 1 - i, .value = value, .expected = value};
    }
    assert_true(trims(both));
    assert_int_equal(logged.steps[0].value.size + logged.steps[0].expected.size, 0);
    assert_int_equal(logged.steps[1].value.size + logged.steps[1].expected.size, 2 * sizeof bytes);
    assert_int_equal(logged.home_count, 2);
}

CASE(other_requests_stay_whole)
{
    begin_mput(WIRE_TRIM_BYTES - 1);
    assert_false(trims(both));
    begin_mput(WIRE_TRIM_BYTES);
    assert_false(trims((kv_group_set){7}));
    asked.trimmed_for.value = 2; /* or a hollow command would get empty values */
    assert_false(trims(both));
    begin_mput(WIRE_TRIM_BYTES);
    asked.policy = WIRE_POLICY_BORROW;
    asked.target.value = 1;
    assert_false(trims(both));
}

CASES_MAIN(NULL, NULL)
