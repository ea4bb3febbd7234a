/* SPDX-License-Identifier: Apache-2.0 */
/* A call that borrows keys is decoded only in the form of borrowing.h. */
#include "partition/command/borrowing.h"
#include "partition/command/footprint.h"
#include "tests/support/cases.h"

static struct wire_command command, decoded;

/* A call on {a} in partition 1, which borrows a key of partition 2 and reads one of its own. */
static void begin(void)
{
    static const char *const keys[] = {"{a}", "{b}x", "{c}y"};
    wire_command_begin(&command, WIRE_OP_TXN);
    for (uint32_t i = 0; i < 3; i++) {
        command.keys[command.key_count++] = kv_slice_of_text(keys[i]);
        command.owners[command.owner_count++] = (uint8_t)(1 + i % 2);
    }
    command.steps[0] = (struct wire_step){WIRE_STEP_CALL, .expected = kv_slice_of_text("pay")};
    command.steps[1] = (struct wire_step){.kind = WIRE_STEP_PLAN};
    command.steps[2] = (struct wire_step){WIRE_STEP_LEND, .key = 1};
    command.steps[3] = (struct wire_step){WIRE_STEP_LEND_READ, .key = 2};
    command.branch_count[WIRE_BRANCH_THEN] = 4;
    command.policy = WIRE_POLICY_BORROW;
    command.target.value = 1;
    command.no_wait = true;
}

static bool decodes(void)
{
    struct kv_buffer body = {0};
    wire_command_encode(&command, &body);
    const enum status status = wire_command_decode(kv_buffer_slice(&body), &decoded);
    kv_buffer_close(&body);
    return status == STATUS_OK;
}

#define assert_refused(change)                                                                     \
    do {                                                                                           \
        begin();                                                                                   \
        (void)(change);                                                                            \
        assert_false(decodes());                                                                   \
    } while (0)

CASE(the_call_writes_its_tag_and_only_the_keys_that_are_lent_for_writing)
{
    begin();
    assert_true(decodes());
    assert_true(wire_command_borrows(&decoded));
    assert_int_equal(wire_command_use(&decoded, 0), WIRE_USE_WRITE);
    assert_int_equal(wire_command_use(&decoded, 1), WIRE_USE_WRITE);
    assert_int_equal(wire_command_use(&decoded, 2), WIRE_USE_READ);
    assert_false(wire_command_frees(&decoded));
}

CASE(any_other_form_is_refused)
{
    assert_refused(command.keys[0] = kv_slice_of_text("{a}row"));
    assert_refused(command.keys[1] = kv_slice_of_text("{a}x"));
    assert_refused(command.keys[2] = kv_slice_of_text("~plain"));
    assert_refused(command.steps[0].kind = WIRE_STEP_PUT);
    assert_refused(command.steps[0].expected = kv_slice_of(&decoded, WIRE_NAME_BYTES_MAX + 1));
    assert_refused(command.steps[1].kind = WIRE_STEP_CALL);
    assert_refused(command.steps[1].key = 1);
    assert_refused(command.steps[2].kind = WIRE_STEP_DELETE);
    assert_refused(command.steps[3].key = 1);
    assert_refused(command.branch_count[WIRE_BRANCH_THEN] = 1);
    assert_refused(command.target.value = 2);
    assert_refused(command.policy = WIRE_POLICY_MOVE);
    assert_refused(command.no_wait = false);
    assert_refused(command.ttl_ms = 1);
}

CASE(a_plan_that_is_cut_short_is_stale)
{
    kv_slice keys[KV_BATCH_KEYS_MAX] = {kv_slice_of_text("{a}locked")};
    struct wire_borrowing_plan plan = {.verdict = WIRE_VERDICT_OK,
                                       .batch = {.module_count = 1, .modules = {7}},
                                       .spared = {.count = 1, .keys = keys}};
    struct kv_buffer bytes = {0};
    wire_borrowing_plan_encode(&plan, &bytes);
    for (size_t size = 0; size < bytes.size; size++) {
        wire_borrowing_plan_decode(kv_slice_of(bytes.data, size), &plan);
        assert_int_equal(plan.verdict, WIRE_VERDICT_STALE);
    }
    wire_borrowing_plan_decode(kv_buffer_slice(&bytes), &plan);
    assert_int_equal(plan.verdict, WIRE_VERDICT_OK);
    assert_int_equal(plan.batch.modules[0], 7);
    assert_true(wire_spared_has(&plan.spared, kv_slice_of_text("{a}locked")));
    kv_buffer_close(&bytes);
}

CASES_MAIN(NULL, NULL)
