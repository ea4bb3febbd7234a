/* SPDX-License-Identifier: Apache-2.0 */
/* The limits on a transaction's leases, and the lifetimes that a client refuses. */
#include "partition/command/lifetime.h"
#include "tests/support/cases.h"

static struct wire_command command, decoded;

#define BEGIN(...)                                                                                 \
    begin((struct wire_step[]){__VA_ARGS__},                                                       \
          sizeof((struct wire_step[]){__VA_ARGS__}) / sizeof(struct wire_step))
#define STEP(NAME, KEY)  {WIRE_STEP_##NAME, .key = (KEY)}
#define BIND(KEY, CLOCK) {WIRE_STEP_BIND, .key = (KEY), .number = (CLOCK) * KV_GROUPS_MAX + 1}

/* A TXN on the keys a and b, with a TTL. */
static void begin(const struct wire_step *steps, uint32_t count)
{
    wire_command_begin(&command, WIRE_OP_TXN);
    command.keys[command.key_count++] = kv_slice_of_text("a");
    command.keys[command.key_count++] = kv_slice_of_text("b");
    memcpy(command.steps, steps, count * sizeof *steps);
    command.branch_count[WIRE_BRANCH_THEN] = count;
    command.ttl_ms = 1000;
    wire_command_mark_uses(&command);
}

/* The encoder would assert what the decoder must refuse. */
static bool decodes(void)
{
    struct kv_buffer body = {0};
    command.binds = false;
    wire_command_encode(&command, &body);
    const enum status status = wire_command_decode(kv_buffer_slice(&body), &decoded);
    kv_buffer_close(&body);
    return status == STATUS_OK;
}

CASE(a_lifetime_is_unasked_if_it_reaches_two_keys_and_one_would_keep_its_own)
{
    BEGIN(STEP(PUT, 0), STEP(INCR, 1));
    assert_ptr_equal(wire_command_unasked_lifetime(&command), &command.steps[1]);
    command.ttl_ms = WIRE_TTL_KEPT;
    assert_null(wire_command_unasked_lifetime(&command));
    BEGIN(STEP(LAST, 0), STEP(APPEND, 0), STEP(REPLACE, 1));
    assert_non_null(wire_command_unasked_lifetime(&command));
    command.branch_count[WIRE_BRANCH_THEN] = 1;
    command.branch_count[WIRE_BRANCH_ELSE] = 2;
    assert_non_null(wire_command_unasked_lifetime(&command));
    command.branch_count[WIRE_BRANCH_THEN] = 2;
    command.branch_count[WIRE_BRANCH_ELSE] = 1;
    assert_non_null(wire_command_unasked_lifetime(&command));
}

CASE(both_branches_may_write_the_same_key)
{
    BEGIN(STEP(GET, 1), STEP(PUT, 0), STEP(INCR, 0));
    command.branch_count[WIRE_BRANCH_THEN] = 2;
    command.branch_count[WIRE_BRANCH_ELSE] = 1;
    assert_null(wire_command_unasked_lifetime(&command));
}

CASE(a_key_that_is_deleted_or_has_its_own_lifetime_does_not_count)
{
    BEGIN(STEP(DELETE, 0), STEP(INCR, 1));
    assert_null(wire_command_unasked_lifetime(&command));
    BEGIN(STEP(PUT, 0), STEP(INCR, 1), BIND(1, 7), STEP(GET, 1));
    assert_null(wire_command_unasked_lifetime(&command));
    BEGIN(STEP(INCR, 0), STEP(PUT_IF_ABSENT, 1), STEP(LAST, 1), STEP(RECORD_KEPT, 1));
    assert_null(wire_command_unasked_lifetime(&command));
}

CASE(a_transaction_names_a_limited_number_of_real_leases_and_none_under_a_lock)
{
    struct wire_step steps[KV_TXN_LEASES_MAX + 2];
    for (int64_t i = 0; i < KV_TXN_LEASES_MAX + 2; i++) {
        steps[i] = (struct wire_step)BIND(i > 0, i > 0 ? i : 1);
    }
    begin(steps, KV_TXN_LEASES_MAX + 1);
    assert_true(decodes());
    assert_true(wire_command_needs_lifetimes(&decoded));
    command.token.clock.value = 5;
    assert_false(decodes());
    begin(steps, KV_TXN_LEASES_MAX + 2);
    assert_false(decodes());
    BEGIN(STEP(PUT, 0), BIND(1, 0));
    assert_false(decodes());
    BEGIN(STEP(PUT, 0), BIND(1, -1));
    assert_false(decodes());
}

CASE(within_a_deleted_range_only_a_put_may_get_a_lifetime)
{
    BEGIN(STEP(PUT, 0), STEP(LAST, 0), STEP(PUT, 1));
    assert_false(wire_command_needs_lifetimes(&command));
    command.ranges.of[command.ranges.count++] =
        (struct wire_range_step){.use = WIRE_RANGE_DELETE_THEN};
    assert_true(wire_command_steps_fit_ranges(&command));
    assert_true(wire_command_needs_lifetimes(&command));
    command.steps[1].key = 1;
    assert_false(wire_command_steps_fit_ranges(&command));
    command.steps[1].key = 0;
    command.branch_count[WIRE_BRANCH_THEN] = 1;
    command.branch_count[WIRE_BRANCH_ELSE] = 2;
    command.ranges.of[0].use = WIRE_RANGE_DELETE_ELSE;
    assert_false(wire_command_steps_fit_ranges(&command));
}

CASES_MAIN(NULL, NULL)
