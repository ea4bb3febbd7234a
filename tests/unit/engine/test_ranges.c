/* SPDX-License-Identifier: Apache-2.0 */
/* Ranges that go only to their tag's home, and ranges that are checked without the log
 * (protocol/snapshots.md, SN15, SN23 and SN24). */
#include <endian.h>

#include "oracle/core/oracle_machine.h"
#include "partition/command/footprint.h"
#include "partition/placement/placement_passing.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/commands.h"

/* This is longer than a fence's patience, and shorter than a lock's TTL. */
#define WAIT_US 300000

#define TAG     kv_slice_of_text("{t}")
#define INSIDE  kv_slice_of_text("{t}q/1")
#define OUTSIDE kv_slice_of_text("{t}last")
#define RANGE   ((struct wire_range){kv_slice_of_text("{t}q/"), kv_slice_of_text("{t}q0")})

static struct together *together;
static unsigned home, other;
static uint64_t sequence;

static kv_message_id next_id(void)
{
    return command_id(++sequence, 1);
}

static void submit(void)
{
    const struct wire_directory *map =
        oracle_machine_directory(&together_leader(together, 0)->machine);
    wire_command_name_homes(&together->command, &map->homes, TOGETHER_PARTITIONS);
    struct kv_buffer body = {0};
    wire_command_encode(&together->command, &body);
    together_order_body(together, next_id(),
                        wire_command_destinations(&together->command, TOGETHER_PARTITIONS), 0,
                        kv_buffer_slice(&body));
    kv_buffer_close(&body);
}

static enum wire_verdict run(void)
{
    submit();
    run_for(together, WAIT_US);
    return verdict_of(together, command_id(sequence, 1));
}

static int setup(void **state)
{
    (void)command_setup(state);
    together = *state;
    sequence = TOGETHER_GROUPS; /* move_bucket takes the first ones. */
    home = wire_home_of(TAG, TOGETHER_PARTITIONS).value;
    other = home % TOGETHER_PARTITIONS + 1;
    order_level(together, COMMAND_LEVEL);
    move_bucket(together, TAG, other, (uint8_t)home); /* TAGS needs a map that has changed once. */
    (void)command_begin(together, WIRE_OP_TAGS);
    assert_int_equal(run(), WIRE_VERDICT_OK);
    return 0;
}

static int teardown(void **state)
{
    together->down = (kv_group_set){0};
    return command_teardown(state);
}

/* A guard expects the range to be empty. With `at` 0, the range has no home. */
static struct wire_command *begin_range(enum wire_op op, enum wire_range_use use, unsigned at)
{
    struct wire_command *command = command_begin(together, op);
    command->form = op == WIRE_OP_MGET ? WIRE_MGET_VERSIONS : WIRE_FORM_PLAIN;
    command->ranges =
        (struct wire_ranges){.count = 1,
                             .span = TOGETHER_PARTITIONS,
                             .of = {{.use = use, .home = group_of(at), .range = RANGE}}};
    return command;
}

static void add_step(struct wire_command *command, kv_slice key, struct wire_step step)
{
    command_add_key(command, key, home);
    command->steps[command->branch_count[WIRE_BRANCH_THEN]++] = step;
    wire_command_mark_uses(command);
}

static enum wire_verdict commit(kv_slice key)
{
    struct wire_command *command = begin_range(WIRE_OP_TXN, WIRE_RANGE_GUARD, home);
    command->no_wait = true;
    add_step(command, key, (struct wire_step){.kind = WIRE_STEP_PUT, .value = TAG});
    return run();
}

static enum wire_verdict clear(unsigned at)
{
    (void)begin_range(WIRE_OP_TXN, WIRE_RANGE_DELETE_THEN, at);
    return run();
}

static enum wire_verdict check(void)
{
    (void)begin_range(WIRE_OP_MGET, WIRE_RANGE_GUARD, home);
    return read_verdict(together, together_read(together, group_of(home)));
}

static int64_t stamp(void)
{
    assert_int_equal(check(), WIRE_VERDICT_OK);
    return together->answer.number;
}

static void lock(kv_slice key)
{
    (void)lock_begin(together, key, home);
    assert_int_equal(run(), WIRE_VERDICT_OK);
}

static void begin_stuck_write(kv_slice key)
{
    together->down = kv_group_set_of(group_of(other));
    order_put_two(together, next_id(), key, home, together_key(other, 0), other, "stuck");
    run_for(together, WAIT_US);
}

CASE(a_commit_takes_two_entries_and_needs_no_other_group)
{
    together->down = kv_group_set_without(kv_group_set_up_to(TOGETHER_PARTITIONS), group_of(home));
    const uint32_t entries = together->logs[home].count;
    assert_int_equal(commit(INSIDE), WIRE_VERDICT_OK);
    assert_int_equal(together->answer.number, 1);
    assert_int_equal(together->logs[home].count, entries + 2);
    assert_int_equal(commit(OUTSIDE), WIRE_VERDICT_OK);
    assert_int_equal(together->answer.number, 0);
    assert_int_equal(clear(home), WIRE_VERDICT_OK);
    assert_string_equal(value_at(together, INSIDE, home), "");
}

CASE(a_former_home_does_not_take_the_range_for_empty)
{
    assert_int_equal(commit(INSIDE), WIRE_VERDICT_OK);
    move_bucket(together, TAG, home, (uint8_t)other);
    assert_int_equal(check(), WIRE_VERDICT_STALE);
    assert_int_equal(clear(home), WIRE_VERDICT_STALE);
    assert_int_equal(clear(other), WIRE_VERDICT_OK);
}

CASE(the_only_destination_can_reject_a_commit_for_its_keys_or_its_lease)
{
    assert_int_equal(commit(together_key(other, 0)), WIRE_VERDICT_STALE);
    struct wire_command *command = begin_range(WIRE_OP_TXN, WIRE_RANGE_GUARD, home);
    add_step(command, INSIDE, (struct wire_step){.kind = WIRE_STEP_PUT, .value = TAG});
    command->session = last(together);
    assert_int_equal(run(), WIRE_VERDICT_SESSION_ENDED);
    assert_string_equal(value_at(together, INSIDE, home), "");
}

CASE(a_range_with_an_expiry_time_is_read_until_then_by_those_who_check_it)
{
    enum { END_MS = 5000 };
    assert_int_equal(commit(INSIDE), WIRE_VERDICT_OK);
    add_step(command_begin(together, WIRE_OP_TXN), INSIDE,
             (struct wire_step){.kind = WIRE_STEP_END, .number = END_MS});
    together->command.owner_count = 0;
    (void)together_order(together, next_id(), kv_group_set_of(group_of(home)));
    run_for(together, WAIT_US);
    assert_int_equal(check(), WIRE_VERDICT_DEFERRED);
    together->command.form = WIRE_MGET_ENDS_STATS;
    const kv_group_id group = group_of(home);
    assert_int_equal(read_verdict(together, together_read(together, group)), WIRE_VERDICT_OK);
    const uint64_t expected = htobe64(END_MS);
    assert_memory_equal(together->answer.rows[0].stat + WIRE_KEY_VERSION_BYTES, &expected, 8);
    assert_int_equal(together->answer.place_count, 0);
    together->clock = 1000 * END_MS;
    order_put(together, next_id(), OUTSIDE, home, "");
    run_for(together, WAIT_US);
    begin_range(WIRE_OP_MGET, WIRE_RANGE_GUARD, home)->form = WIRE_MGET_ENDS_STATS;
    assert_int_equal(read_verdict(together, together_read(together, group)), WIRE_VERDICT_OK);
    assert_int_equal(wire_digest_read(together->answer.rows[0].value.data).count, 0);
    assert_null(together->answer.rows[0].stat);
}

CASE(a_lock_in_the_range_is_met)
{
    lock(INSIDE);
    assert_int_equal(check(), WIRE_VERDICT_DEFERRED);
    assert_int_equal(commit(OUTSIDE), WIRE_VERDICT_LOCKED);
}

CASE(a_lock_outside_the_range_stops_only_a_commit_with_that_key)
{
    lock(OUTSIDE);
    assert_int_equal(check(), WIRE_VERDICT_OK);
    assert_int_equal(commit(OUTSIDE), WIRE_VERDICT_LOCKED);
    assert_int_equal(commit(INSIDE), WIRE_VERDICT_OK);
}

/* A commit waits for the lock on its key, whose holder may write that key before it unlocks. */
static enum wire_verdict commit_behind_lock(bool holder_writes)
{
    (void)lock_begin(together, OUTSIDE, home);
    submit();
    const kv_timestamp token = last(together);
    run_for(together, WAIT_US);
    struct wire_command *command = begin_range(WIRE_OP_TXN, WIRE_RANGE_GUARD, home);
    add_step(command, OUTSIDE, (struct wire_step){.kind = WIRE_STEP_PUT, .value = TAG});
    submit();
    const kv_message_id id = command_id(sequence, 1);
    if (holder_writes) {
        order_under(together, next_id(), token, OUTSIDE, home, "holder");
    }
    order_about(together, next_id(), WIRE_OP_UNLOCK, token);
    run_for(together, WAIT_US);
    return verdict_of(together, id);
}

CASE(a_commit_never_follows_a_write_with_a_higher_timestamp)
{
    assert_int_equal(commit_behind_lock(/* holder_writes */ true), WIRE_VERDICT_DEFERRED);
    assert_string_equal(value_at(together, OUTSIDE, home), "holder");
    assert_int_equal(commit_behind_lock(/* holder_writes */ false), WIRE_VERDICT_OK);
}

CASE(a_leader_rejects_an_undecided_commit_from_its_checkpoint)
{
    (void)begin_range(WIRE_OP_TXN, WIRE_RANGE_DELETE_THEN, home);
    submit();
    struct together_member *follower = together_follower(together, home);
    apply_all(together, follower);
    together_restart(together, follower);
    together_lead(together, group_of(home), follower->number);
    together_tick(together, follower);
    run_for(together, WAIT_US);
    assert_int_equal(verdict_of(together, command_id(sequence, 1)), WIRE_VERDICT_DEFERRED);
}

CASE(a_slow_write_in_the_range_is_not_called_a_lock)
{
    begin_stuck_write(INSIDE);
    assert_int_equal(check(), WIRE_VERDICT_DEFERRED);
    assert_int_equal(commit(OUTSIDE), WIRE_VERDICT_DEFERRED);
}

CASE(a_stuck_key_outside_the_range_stops_only_commands_with_that_key)
{
    begin_stuck_write(OUTSIDE);
    assert_int_equal(check(), WIRE_VERDICT_OK);
    together->command.keys[together->command.key_count++] = OUTSIDE;
    assert_int_equal(read_verdict(together, together_read(together, group_of(home))),
                     WIRE_VERDICT_DEFERRED);
    assert_int_equal(commit(OUTSIDE), WIRE_VERDICT_DEFERRED);
    assert_int_equal(commit(INSIDE), WIRE_VERDICT_OK);
}

CASE(a_range_waits_only_for_the_hand_over_of_its_own_bucket)
{
    together->down = kv_group_set_of(group_of(other));
    const kv_slice names[] = {together_key(home, 0), TAG};
    for (size_t i = 0; i < 2; i++) {
        const struct wire_passage passage = {wire_bucket_of(names[i]), group_of(other),
                                             group_of(home)};
        wire_command_begin_passage(&together->command, WIRE_OP_HANDOVER, passage);
        order(together, command_id(++sequence, KV_ATTEMPT_OWN));
        run_for(together, WAIT_US);
        assert_int_equal(check(), i == 0 ? WIRE_VERDICT_OK : WIRE_VERDICT_DEFERRED);
        assert_int_equal(clear(home), i == 0 ? WIRE_VERDICT_OK : WIRE_VERDICT_DEFERRED);
    }
}

CASE(a_stamp_shows_a_key_that_has_come_and_also_one_that_has_gone_again)
{
    const int64_t empty = stamp();
    assert_int_equal(commit(OUTSIDE), WIRE_VERDICT_OK);
    assert_int_equal(stamp(), empty);
    assert_int_equal(commit(INSIDE), WIRE_VERDICT_OK);
    assert_int_not_equal(stamp(), empty);
    assert_int_equal(clear(home), WIRE_VERDICT_OK);
    assert_int_not_equal(stamp(), empty);
}

CASE(a_range_with_an_expiry_time_gets_no_stamp)
{
    assert_int_equal(commit(INSIDE), WIRE_VERDICT_OK);
    add_step(command_begin(together, WIRE_OP_TXN), INSIDE,
             (struct wire_step){.kind = WIRE_STEP_LAST, .number = 10000});
    together->command.owner_count = 0;
    (void)together_order(together, next_id(), kv_group_set_of(group_of(home)));
    run_for(together, WAIT_US);
    assert_int_equal(check(), WIRE_VERDICT_DEFERRED);
    together->clock += 20000000;
    run_for(together, WAIT_US);
    assert_int_equal(check(), WIRE_VERDICT_OK);
}

CASE(an_undecided_range_delete_survives_a_restart_and_holds_up_checks_and_backups)
{
    assert_int_equal(commit(INSIDE), WIRE_VERDICT_OK);
    struct together_member *follower = together_follower(together, home);
    (void)begin_range(WIRE_OP_TXN, WIRE_RANGE_DELETE_THEN, home);
    submit();
    apply_all(together, follower);
    together_restart(together, follower);
    (void)command_begin(together, WIRE_OP_MARK);
    submit();
    struct together_member *leader = together_leader(together, home);
    assert_true(together_apply(together, leader));
    assert_true(together_apply(together, leader));
    assert_int_equal(engine_cut(leader->engine).state, ENGINE_CUT_WAITING);
    assert_int_equal(check(), WIRE_VERDICT_DEFERRED);
    run_for(together, WAIT_US);
    assert_int_equal(verdict_of(together, command_id(sequence - 1, 1)), WIRE_VERDICT_OK);
}

static enum order_passing classify_last(struct kv_buffer *ret_keys)
{
    return placement_classify(&together->command, together->messages[together->message_count - 1],
                              ret_keys);
}

CASE(a_range_with_a_home_is_ordered_like_a_key_of_its_tag)
{
    struct kv_buffer of_key = {0};
    struct kv_buffer of_range = {0};
    order_put(together, next_id(), INSIDE, home, "v");
    assert_int_equal(classify_last(&of_key), ORDER_PASSES);
    assert_int_equal(clear(home), WIRE_VERDICT_OK);
    assert_int_equal(classify_last(&of_range), ORDER_PASSES);
    assert_true(kv_slice_equal(kv_buffer_slice(&of_key), kv_buffer_slice(&of_range)));
    assert_int_equal(clear(0), WIRE_VERDICT_OK);
    assert_int_equal(classify_last(&of_range), ORDER_BLOCKS);
    kv_buffer_close(&of_key);
    kv_buffer_close(&of_range);
}

/* Encoding asserts the rules of a command, and a read asserts those of its answer. */
CASE(a_damaged_check_is_refused_or_keeps_the_rules)
{
    struct wire_command *command = begin_range(WIRE_OP_MGET, WIRE_RANGE_GUARD, home);
    struct kv_buffer body = {0};
    struct kv_buffer again = {0};
    command->ranges.of[command->ranges.count++] = command->ranges.of[0];
    wire_command_encode(command, &body);
    for (size_t i = 0; i < body.size * 256; i++) {
        body.data[i / 256]++;
        if (wire_command_decode(kv_buffer_slice(&body), command) == STATUS_OK) {
            kv_buffer_clear(&again);
            wire_command_encode(command, &again);
            assert_true(
                engine_read(together_leader(together, home)->engine, kv_buffer_slice(&again)).size >
                0);
        }
    }
    kv_buffer_close(&body);
    kv_buffer_close(&again);
}

CASES_MAIN(setup, teardown)
