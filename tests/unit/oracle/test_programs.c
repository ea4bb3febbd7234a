/* SPDX-License-Identifier: Apache-2.0 */
/* The table of Lua programs is a part of the oracle's state. [programs.md, LP5] */
#include "oracle/core/oracle_internal.h"
#include "tests/support/cases.h"

static struct machine oracle, copy;

static int open_oracles(void **state)
{
    (void)state;
    oracle = oracle_machine_new(1, 0);
    copy = oracle_machine_new(1, 0);
    return 0;
}

static int close_oracles(void **state)
{
    (void)state;
    oracle.ops->destroy(oracle.state);
    copy.ops->destroy(copy.state);
    return 0;
}

static enum wire_verdict store(const char *name, const char *source)
{
    static struct wire_command command;
    static struct wire_answer answer;
    static struct machine_footprint footprint;
    const struct machine_context context = {.id = {.session = {{.clock = {1}}}, .sequence = 1},
                                            .destinations = kv_group_set_of(KV_GROUP_ORACLE)};
    struct kv_buffer body = {0};
    wire_command_begin(&command, WIRE_OP_PROGRAM);
    command.keys[command.key_count++] = kv_slice_of_text(name);
    command.values[command.value_count++] = kv_slice_of_text(source);
    wire_command_encode(&command, &body);
    assert_true(oracle.ops->open(oracle.state, &context, kv_buffer_slice(&body), &footprint));
    assert_int_equal(footprint.count, 0);
    wire_answer_begin(&answer, WIRE_VERDICT_OK);
    assert_int_equal(oracle.ops->execute(oracle.state, NULL, 0, &answer), MACHINE_DONE);
    kv_buffer_close(&body);
    return answer.verdict;
}

static void load_copy(void)
{
    struct kv_buffer saved = {0};
    oracle.ops->save(oracle.state, /* rows */ true, &saved);
    assert_int_equal(copy.ops->load(copy.state, kv_buffer_slice(&saved), NULL), STATUS_OK);
    kv_buffer_close(&saved);
}

CASE(a_refused_change_leaves_no_trace)
{
    assert_int_equal(store("bank", ""), WIRE_VERDICT_NOT_FOUND);
    assert_int_equal(store("bank.lua", "x = 1"), WIRE_VERDICT_MISMATCH);
    assert_int_equal(oracle_machine_programs(&oracle)->version, 0);
    assert_int_equal(oracle.ops->digest(oracle.state), copy.ops->digest(copy.state));
}

CASE(programs_are_in_the_digest_and_outlast_a_checkpoint_and_a_restore)
{
    assert_int_equal(store("bank", "x = 1"), WIRE_VERDICT_OK);
    assert_int_not_equal(oracle.ops->digest(oracle.state), copy.ops->digest(copy.state));
    load_copy();
    assert_int_equal(oracle.ops->digest(oracle.state), copy.ops->digest(copy.state));
    copy.ops->renew(copy.state);
    assert_non_null(wire_programs_find(oracle_machine_programs(&copy), kv_slice_of_text("bank")));
}

/* The nodes would take a table that begins again at version 1 for an old one. */
CASE(an_emptied_table_keeps_its_version)
{
    assert_int_equal(store("bank", "x = 1"), WIRE_VERDICT_OK);
    assert_int_equal(store("bank", ""), WIRE_VERDICT_OK);
    load_copy();
    assert_int_equal(oracle_machine_programs(&copy)->version, 2);
}

CASES_MAIN(open_oracles, close_oracles)
