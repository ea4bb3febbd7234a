/* SPDX-License-Identifier: Apache-2.0 */
/* [lock-waits.md, LW7] The oracle dispatches only a few waiting moves at once. */
#include "oracle/core/oracle_internal.h"
#include "tests/support/cases.h"

#define WAITERS       10
#define MOVES_AT_ONCE 4

/* Add a waiter for a key of its own, as a checkpoint would. */
static void add_waiter(struct oracle_machine *oracle, enum wire_op op, uint8_t number)
{
    static struct wire_command command;
    struct kv_buffer saved = {0}, body = {0};
    const kv_timestamp ticket = {.clock = {number}};
    wire_command_begin(&command, op);
    command.exec = true;
    command.target.value = op == WIRE_OP_MOVE ? 2 : 0;
    command.keys[command.key_count++] = kv_slice_of(&number, 1);
    wire_command_encode(&command, &body);
    command.keys[0] = (kv_slice){0};
    kv_le_write_u8(&saved, 'L');
    kv_le_write_u32(&saved, 0);
    kv_le_write_u32(&saved, 1);
    kv_le_write_timestamp(&saved, ticket);
    kv_le_write_u64(&saved, 1);
    kv_le_write_u32(&saved, 0);
    kv_le_write_u64(&saved, 0);
    kv_le_write_timestamp(&saved, ticket);
    kv_le_write_u32(&saved, 0);
    kv_le_write_u32(&saved, (uint32_t)body.size);
    kv_buffer_append(&saved, body.data, body.size);
    kv_le_write_u32(&saved, 0);
    assert_true(
        oracle_wait_queue_load(oracle, &(struct kv_le_reader){.rest = kv_buffer_slice(&saved)}));
    kv_buffer_close(&saved);
    kv_buffer_close(&body);
}

static uint32_t count_dispatched(enum wire_op op)
{
    const struct machine machine = oracle_machine_new(2, 0);
    struct oracle_machine *oracle = machine.state;
    struct machine_dispatch dispatch = {0};
    struct oracle_waiter *waiter;
    uint32_t count = 0;
    for (uint8_t number = 1; number <= WAITERS; number++) {
        add_waiter(oracle, op, number);
    }
    TAILQ_FOREACH(waiter, &oracle->wait_queue.all, by_ticket)
    {
        oracle_wait_queue_greet(oracle, waiter);
        waiter->caller = ORACLE_CALLER_WAITS;
        oracle_wait_queue_recheck(&oracle->wait_queue, waiter);
    }
    oracle_wait_queue_send(oracle, &(struct machine_moment){0});
    assert_int_equal(oracle->wait_queue.sent_count, WAITERS);
    while (oracle_wait_queue_next(&oracle->wait_queue, dispatch.number, &dispatch)) {
        count += kv_group_set_without(dispatch.destinations, KV_GROUP_ORACLE).bits != 0;
    }
    machine.ops->destroy(machine.state);
    return count;
}

CASE(further_moves_are_dismissed_but_other_commands_are_not)
{
    assert_int_equal(count_dispatched(WIRE_OP_MOVE), MOVES_AT_ONCE);
    assert_int_equal(count_dispatched(WIRE_OP_DELETE), WAITERS);
}

CASES_MAIN(NULL, NULL)
