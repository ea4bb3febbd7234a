/* SPDX-License-Identifier: Apache-2.0 */
/* batches: see the header. */
#include "tests/unit/engine/batches.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "oracle/core/oracle_machine.h"
#include "partition/calls/calls_batch.h"
#include "partition/command/borrowing.h"
#include "partition/command/footprint.h"
#include "partition/kv/kv_machine.h"

struct together *together;
struct together_member *leader, *follower;
kv_slice slow_tag, quick_tag;
uint64_t sequence;

void submit(kv_group_set destinations, bool is_call)
{
    const kv_message_id id = command_id(++sequence, 1);
    struct kv_buffer body = {0};
    wire_command_encode(&together->command, &body);
    if (is_call) {
        assert_true(engine_fits(leader->engine, kv_buffer_slice(&body), id, destinations));
        engine_expect(leader->engine);
    }
    together_order_body(together, id, destinations, sequence - 1, kv_buffer_slice(&body));
    kv_buffer_close(&body);
}

int setup(void **state)
{
    static char other[16];
    (void)command_setup(state);
    together = *state;
    sequence = TOGETHER_GROUPS; /* move_bucket takes the first ones. */
    slow_tag = kv_slice_of_text("{t}");
    const kv_group_id home = wire_home_of(slow_tag, TOGETHER_PARTITIONS);
    const unsigned away = home.value % TOGETHER_PARTITIONS + 1;
    order_level(together, COMMAND_LEVEL);
    /* TAGS needs a map that has changed once. */
    move_bucket(together, slow_tag, away, (uint8_t)home.value);
    together->directory = oracle_machine_directory(&together_leader(together, 0)->machine);
    struct wire_command *tags = command_begin(together, WIRE_OP_TAGS);
    wire_command_name_homes(tags, &together->directory->homes, TOGETHER_PARTITIONS);
    submit(wire_command_destinations(tags, TOGETHER_PARTITIONS), false);
    run_for(together, 300000);
    assert_true(together->directory->homes.tags);
    unsigned number = 0;
    do {
        (void)snprintf(other, sizeof other, "{u%u}", number++);
        quick_tag = kv_slice_of_text(other);
    } while (!kv_group_equal(wire_home_of(quick_tag, TOGETHER_PARTITIONS), home));
    leader = together_leader(together, home.value);
    follower = together_follower(together, home.value);
    return 0;
}

void deliver(void)
{
    apply_all(together, leader);
    apply_all(together, follower);
}

kv_message_id call_procedure(kv_slice tag, kv_slice procedure)
{
    wire_command_begin_call(&together->command, tag, (struct wire_call){.procedure = procedure}, 0);
    submit(kv_group_set_of(leader->group), true);
    deliver();
    return command_id(sequence, 1);
}

void call(kv_slice tag)
{
    (void)call_procedure(tag, tag);
}

static uint32_t find_batch(const struct together_member *member, kv_slice tag)
{
    uint32_t i = 0;
    while (together_batch(member, i) != NULL &&
           !kv_slice_equal(together_batch(member, i)->tag, tag)) {
        i++;
    }
    return i;
}

bool is_running(const struct together_member *member, kv_slice tag)
{
    return together_batch(member, find_batch(member, tag)) != NULL;
}

void end_batch(struct together_member *member, kv_slice tag, uint64_t us, bool peer_lags)
{
    const uint32_t at = find_batch(member, tag);
    struct calls_batch *batch = together_batch(member, at);
    struct calls_end ends[TURNS_CALLS_MAX];
    for (uint32_t i = 0; i < batch->plan.count; i++) {
        ends[i] = (struct calls_end){.call = i, .verdict = WIRE_VERDICT_OK};
    }
    calls_outcome_begin(&batch->outcome, ends, batch->plan.count);
    calls_outcome_add_row(&batch->outcome,
                          (struct calls_change){batch->tag, batch->tag, true, /* end_ms */ 0});
    calls_outcome_seal(&batch->outcome);
    batch->longest_ns = batch->took_ns = 1000 * us;
    batch->work_ns = batch->longest_ns * batch->plan.count;
    together_return_batch(together, member, at, peer_lags);
    deliver();
}

void pass(uint64_t us)
{
    for (uint64_t passed = 0; passed < us; passed += 10000) {
        together->now.us += 10000;
        together_tick(together, leader);
        deliver();
    }
}

void end_all(struct together_member *member)
{
    while (together_batch(member, 0) != NULL) {
        end_batch(member,
                  kv_slice_equal(together_batch(member, 0)->tag, slow_tag) ? slow_tag : quick_tag,
                  CHEAP_US, false);
    }
}

int teardown(void **state)
{
    for (uint32_t sweeps = 0; sweeps < 100; sweeps++) { /* These drop the views. */
        together->now.us += MACHINE_SWEEP_US;
        together_tick(together, leader);
    }
    pass(SLOW_US);
    end_all(leader);
    end_all(follower);
    return command_teardown(state);
}

kv_slice key_at(kv_group_id group)
{
    static char key[16];
    for (unsigned number = 0;; number++) {
        (void)snprintf(key, sizeof key, "{v%u}k", number);
        if (kv_group_equal(wire_home_of(wire_tag_of(kv_slice_of_text(key)), TOGETHER_PARTITIONS),
                           group)) {
            return kv_slice_of_text(key);
        }
    }
}

kv_message_id borrow_for(kv_slice procedure, kv_slice key, kv_group_id lender)
{
    struct wire_command *command = command_begin(together, WIRE_OP_TXN);
    struct kv_buffer body = {0}, planned = {0};
    command_add_key(command, slow_tag, leader->group.value);
    command_add_key(command, key, lender.value);
    command->steps[0] = (struct wire_step){.kind = WIRE_STEP_CALL, .expected = procedure};
    command->steps[1] = (struct wire_step){.kind = WIRE_STEP_PLAN};
    command->steps[2] = (struct wire_step){.kind = WIRE_STEP_LEND, .key = 1};
    command->branch_count[WIRE_BRANCH_THEN] = 3;
    command->no_wait = true;
    wire_command_mark_uses(command);
    wire_command_name_homes(command, &together->directory->homes, TOGETHER_PARTITIONS);
    const kv_group_set groups = wire_command_destinations(command, TOGETHER_PARTITIONS);
    if (kv_group_set_count(groups) == 1) {
        command->owner_count = 0;
    } else {
        command->policy = WIRE_POLICY_BORROW;
        command->target = leader->group;
    }
    wire_command_encode(command, &body);
    kv_machine_plan_call(&leader->machine, leader->engine, together->directory,
                         kv_buffer_slice(&body), /* result */ (kv_slice){0}, &planned);
    const kv_message_id id = command_id(++sequence, 1);
    together_order_body(together, id, groups, 0, kv_buffer_slice(&planned));
    kv_buffer_close(&body);
    kv_buffer_close(&planned);
    return id;
}

kv_message_id borrow(kv_slice key, kv_group_id lender)
{
    return borrow_for(slow_tag, key, lender);
}

kv_group_id other_partition(void)
{
    return group_of(leader->group.value % TOGETHER_PARTITIONS + 1);
}

void assert_members_agree(kv_group_id group)
{
    struct engine *first = together_leader(together, group.value)->engine;
    struct engine *second = together_follower(together, group.value)->engine;
    assert_int_equal(engine_unfinished(first) + engine_unfinished(second), 0);
    assert_int_equal(engine_digest(first), engine_digest(second));
}
