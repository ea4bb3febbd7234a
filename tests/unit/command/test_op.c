/* SPDX-License-Identifier: Apache-2.0 */
/* The columns of the table of operations agree with each other, and say what released versions
 * rely on. test_rights.c compares the roles with the manual. */
#include "multicast/wire/level.h"
#include "multicast/wire/users.h"
#include "partition/command/command.h"
#include "partition/command/removal.h"
#include "tests/support/cases.h"

static struct wire_command command;

static void begin_txn(enum wire_step_kind kind)
{
    wire_command_begin(&command, WIRE_OP_TXN);
    command.branch_count[WIRE_BRANCH_THEN] = command.branch_count[WIRE_BRANCH_ELSE] = 1;
    command.steps[0] = (struct wire_step){.kind = WIRE_STEP_GET};
    command.steps[1] = (struct wire_step){.kind = kind};
}

static void check_row(enum wire_op op, const struct wire_op_row *row)
{
    const bool writes = (row->use & WIRE_USE_WRITE) != 0;
    assert_true(row->keys_min <= row->keys_max);
    assert_int_equal(row->step != 0, wire_op_is_access(op) && op != WIRE_OP_TXN);
    assert_int_equal(row->full_disk == WIRE_FULL_DISK_STEPS, op == WIRE_OP_TXN);
    assert_true(row->use != 0 || !wire_op_is_on_keys(op) || op == WIRE_OP_TXN);
    assert_true(!writes || (row->role >= WIRE_USER_WRITER && !wire_op_is_read_only(op)));
    assert_true(row->step == 0 || writes == !wire_step_only_reads(row->step));
    assert_true(!wire_op_has(op, WIRE_TRAIT_OWN) || row->role == WIRE_USER_NODE);
    assert_true(!wire_op_sets(op) || row->full_disk != WIRE_FULL_DISK_YES);
}

CASE(the_columns_of_each_row_agree)
{
    assert_null(wire_op_find(0));
    assert_null(wire_op_find(UINT64_MAX));
    for (unsigned number = 0; number <= UINT8_MAX; number++) {
        const struct wire_op_row *row = wire_op_find(number);
        if (row != NULL) {
            check_row((enum wire_op)number, row);
        }
    }
}

CASE(a_full_disk_takes_deletes_but_no_writes)
{
    begin_txn(WIRE_STEP_DELETE);
    assert_true(wire_command_frees(&command));
    begin_txn(WIRE_STEP_END);
    assert_false(wire_command_frees(&command));
    wire_command_begin(&command, WIRE_OP_KEEPALIVE);
    assert_true(wire_command_frees(&command));
    wire_command_begin(&command, WIRE_OP_MGET);
    assert_false(wire_command_frees(&command));
}

CASE(a_write_helps_to_remove_data_only_with_the_mark)
{
    begin_txn(WIRE_STEP_END);
    assert_true(wire_command_helps_removal(&command));
    begin_txn(WIRE_STEP_PUT);
    assert_false(wire_command_helps_removal(&command));
    command.guard_count = 1;
    command.branch_count[WIRE_BRANCH_ELSE] = 0;
    command.steps[0] = (struct wire_step){.kind = WIRE_GUARD_NE};
    assert_false(wire_command_helps_removal(&command));
    command.steps[0].value = kv_slice_of(WIRE_REMOVAL_MARK, sizeof WIRE_REMOVAL_MARK - 1);
    assert_true(wire_command_helps_removal(&command));
    assert_false(wire_command_frees(&command));
    wire_command_begin(&command, WIRE_OP_MGET);
    assert_true(wire_command_helps_removal(&command));
    wire_command_begin(&command, WIRE_OP_MPUT);
    assert_false(wire_command_helps_removal(&command));
}

CASES_MAIN(NULL, NULL)
