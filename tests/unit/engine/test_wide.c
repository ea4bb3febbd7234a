/* SPDX-License-Identifier: Apache-2.0 */
/* The optimisations for commands on several partitions change none of their results. [placement.md,
 * S7, S8, RD6] */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "multicast/wire/level.h"
#include "partition/command/footprint.h"
#include "partition/kv/kv_machine.h"
#include "partition/engine/old_logs.h"
#include "tests/unit/engine/commands.h"

#define SHORT_US 100000

static void put_two(struct together *together, uint64_t sequence)
{
    order_put_two(together, command_id(sequence, 0), together_key(1, 0), 1, together_key(2, 0), 2,
                  "v");
}

static void a_follower_keeps_an_acknowledgement_that_comes_before_its_vote(void **state)
{
    struct together *together = *state;
    struct together_member *follower = together_follower(together, 1);
    put_two(together, 1);
    apply_all(together, together_leader(together, 1));
    apply_all(together, together_leader(together, 2));
    deliver_from_to(together, 1, 2);
    deliver_from_to(together, 2, 1);
    apply_all(together, together_leader(together, 2));
    deliver_from_to(together, 2, 1); /* the acknowledgement, to all members */
    apply_all(together, follower);
    assert_int_equal(engine_runs(follower->engine), 0);
}

static size_t bytes_of_vote(struct together *together, uint64_t sequence)
{
    put_two(together, sequence);
    apply_all(together, together_leader(together, 1));
    assert_true(together->packet_count > 0);
    const size_t size = together->packets[0].payload.size;
    together_settle(together);
    assert_int_equal(verdict_of(together, command_id(sequence, 0)), WIRE_VERDICT_OK);
    return size;
}

static void a_plain_vote_has_no_payload_from_level_10(void **state)
{
    struct together *together = *state;
    order_level(together, REPLAY_LEVEL_TRUST);
    assert_true(bytes_of_vote(together, 1) > 0);
    order_level(together, REPLAY_LEVEL_WIDE);
    assert_int_equal(bytes_of_vote(together, 2), 0);
}

static void put_bytes(struct together *together, uint64_t sequence, kv_slice key, size_t size)
{
    static const uint8_t bytes[KV_VALUE_BYTES_MAX];
    struct wire_command *command = command_begin(together, WIRE_OP_PUT);
    command->keys[command->key_count++] = key;
    command->values[command->value_count++] = kv_slice_of(bytes, size);
    (void)together_order(together, command_id(sequence, 0), kv_group_set_of(group_of(1)));
}

/* Let time pass while all packets are lost, and return how many large votes were among them. */
static uint32_t lose_votes(struct together *together, uint64_t us)
{
    uint32_t votes = 0;
    together->now.us += us;
    together_tick(together, together_leader(together, 1));
    for (uint32_t i = 0; i < together->packet_count; i++) {
        votes += together->packets[i].payload.size > KV_VALUE_BYTES_MAX;
    }
    drop_all(together);
    return votes;
}

static void a_large_vote_is_repeated_only_when_it_has_had_time_to_arrive(void **state)
{
    struct together *together = *state;
    put_bytes(together, 1, together_key(1, 0), KV_VALUE_BYTES_MAX);
    order_move(together, command_id(2, 0), together_key(1, 0), 1, 2);
    apply_all(together, together_leader(together, 1));
    assert_int_equal(lose_votes(together, 0), 1);
    assert_int_equal(lose_votes(together, SHORT_US), 0);
    assert_true(lose_votes(together, 3 * SHORT_US) > 0);
    together_settle(together);
    assert_int_equal(verdict_of(together, command_id(2, 0)), WIRE_VERDICT_OK);
}

/* Partition 1 has the values, and partition 2 an absent key, whose row decides. */
static void all_groups_count_the_rows_of_a_plain_vote_towards_the_limit(void **state)
{
    struct together *together = *state;
    const size_t row_bytes = 16;
    uint64_t sequence = 0;
    order_level(together, REPLAY_LEVEL_WIDE);
    put_bytes(together, ++sequence, together_key(1, 0), KV_VALUE_BYTES_MAX);
    put_bytes(together, ++sequence, together_key(1, 1), KV_VALUE_BYTES_MAX);
    for (size_t over = 0; over <= 1; over++) {
        put_bytes(together, ++sequence, together_key(1, 2),
                  KV_VALUE_BYTES_MAX - 4 * row_bytes + over);
        struct wire_command *command = command_begin(together, WIRE_OP_MGET);
        for (unsigned i = 0; i < 3; i++) {
            command_add_key(command, together_key(1, i), 1);
        }
        command_add_key(command, together_key(2, 0), 2);
        order(together, command_id(++sequence, 0));
        run_for(together, SHORT_US);
        assert_int_equal(verdict_of(together, command_id(sequence, 0)),
                         over ? WIRE_VERDICT_TOO_LARGE : WIRE_VERDICT_OK);
    }
}

/* ---- Stamps ---- */

static uint32_t ask(struct together *together, kv_slice key, enum wire_form question)
{
    struct wire_command *command = command_begin(together, WIRE_OP_MGET);
    command->keys[command->key_count++] = key;
    command->form = question;
    return together_read(together, group_of(1));
}

static uint32_t ask_stamp(struct together *together, kv_slice key)
{
    return ask(together, key, WIRE_MGET_STAMP_ONLY);
}

static int64_t stamp_of(struct together *together, kv_slice key)
{
    run_for(together, SHORT_US);
    assert_int_equal(read_verdict(together, ask_stamp(together, key)), WIRE_VERDICT_OK);
    return together->answer.number;
}

static void the_stamp_of_a_key_changes_with_that_key_alone(void **state)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0), other = together_key(1, 1);
    order_level(together, REPLAY_LEVEL_WIDE);
    order_put(together, command_id(1, 0), key, 1, "v");
    const int64_t stamp = stamp_of(together, key);
    order_put(together, command_id(2, 0), other, 1, "v");
    order_delete(together, command_id(3, 0), other, 1);
    assert_true(stamp_of(together, key) == stamp);
    order_put(together, command_id(4, 0), key, 1, "v");
    assert_true(stamp_of(together, key) != stamp);
}

static void the_stamp_of_an_absent_key_changes_if_it_has_come_and_gone(void **state)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0);
    uint64_t sequence = 0;
    order_level(together, REPLAY_LEVEL_WIDE);
    const int64_t never = stamp_of(together, key);
    for (unsigned at = 1; at <= 2; at++) { /* at home, and elsewhere */
        const int64_t stamp = stamp_of(together, key);
        assert_true(stamp_of(together, key) == stamp);
        order_create(together, command_id(++sequence, 0), key, at, "v");
        order_delete(together, command_id(++sequence, 0), key, at);
        assert_true(stamp_of(together, key) != stamp);
    }
    struct together_member *leader = together_leader(together, 1);
    struct kv_buffer saved = {0};
    engine_save(leader->engine, &saved);
    engine_destroy(&leader->engine); /* a new process remembers no removal */
    leader->machine = kv_machine_new(group_of(1), TOGETHER_PARTITIONS);
    leader->engine = engine_new(group_of(1), leader->machine, 0);
    assert_int_equal(engine_load(leader->engine, kv_buffer_slice(&saved)), STATUS_OK);
    kv_buffer_close(&saved);
    assert_true(stamp_of(together, key) != never);
}

/* The key may have come and gone at the other home. */
static void the_stamp_of_an_absent_key_changes_if_its_bucket_has_been_away(void **state)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0);
    order_level(together, REPLAY_LEVEL_WIDE);
    const int64_t stamp = stamp_of(together, key);
    move_bucket(together, key, 1, 2);
    assert_int_equal(read_verdict(together, read_one(together, key, 2)), WIRE_VERDICT_NOT_FOUND);
    move_bucket(together, key, 2, 1);
    assert_int_equal(read_verdict(together, read_one(together, key, 1)), WIRE_VERDICT_NOT_FOUND);
    assert_true(stamp_of(together, key) != stamp);
}

/* Commands queued behind the read could create and delete the key without raising the mark. */
static void an_absent_key_has_no_stamp_if_a_removal_has_overtaken_the_read(void **state)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0), other = together_key(1, 1);
    order_level(together, REPLAY_LEVEL_WIDE);
    order_put(together, command_id(1, 0), other, 1, "v");
    const kv_timestamp token = order_lock(together, command_id(2, 0), key, 1);
    run_for(together, SHORT_US);
    const uint32_t read = ask_stamp(together, key);
    order_delete(together, command_id(3, 0), other, 1);
    order_about(together, command_id(4, 0), WIRE_OP_UNLOCK, token);
    run_for(together, SHORT_US);
    assert_int_equal(read_verdict(together, read), WIRE_VERDICT_DEFERRED);
}

/* [RD11] The first round gives no stamp to a client that does not ask for expiry times. If the key
 * gets such a time between the rounds, the second round gives another stamp. */
static void a_key_with_an_expiry_time_has_no_stamp(void **state)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0);
    order_level(together, REPLAY_LEVEL_WIDE);
    order_put(together, command_id(1, 0), key, 1, "v");
    for (uint64_t lasts = 0; lasts <= 1; lasts++) {
        const int64_t before = stamp_of(together, key);
        struct wire_command *command = command_begin(together, WIRE_OP_TXN);
        command->keys[command->key_count++] = key;
        command->steps[command->branch_count[WIRE_BRANCH_THEN]++] =
            (struct wire_step){.kind = WIRE_STEP_END, .number = lasts ? 0 : 1000000};
        wire_command_mark_uses(command);
        (void)together_order(together, command_id(2 + lasts, 0), kv_group_set_of(group_of(1)));
        run_for(together, SHORT_US);
        for (enum wire_form first = WIRE_MGET_STAMPED; first <= WIRE_MGET_DATED; first++) {
            if (first != WIRE_MGET_STAMP_ONLY) {
                assert_int_equal(read_verdict(together, ask(together, key, first)),
                                 lasts ? WIRE_VERDICT_OK : WIRE_VERDICT_DEFERRED);
            }
        }
        assert_true(stamp_of(together, key) != before);
    }
}

/* Within the window of one client session. */
#define WALK_COMMANDS 1000
#define NUMBER_BYTES  24

/* A write to the key, which is at `owner`: of any kind, with any policy and target. */
static void order_any_write(struct together *together, struct kv_prng *prng, kv_message_id id,
                            kv_slice key, unsigned owner)
{
    static const struct wire_step steps[] = {{.kind = WIRE_STEP_INCR, .number = 1},
                                             {.kind = WIRE_STEP_DELETE},
                                             {.kind = WIRE_STEP_END, .number = 1}};
    const unsigned target = (unsigned)kv_prng_between(prng, 1, TOGETHER_PARTITIONS);
    struct wire_command *command = command_begin(together, WIRE_OP_TXN);
    switch (kv_prng_below(prng, 10)) {
    case 0:
        order_create(together, id, key, target, "0");
        return;
    case 1:
        order_incr(together, id, key, owner);
        return;
    case 2:
        order_delete(together, id, key, owner);
        return;
    case 3:
        order_move(together, id, key, owner, target);
        return;
    case 4:
        command->ranges = (struct wire_ranges){
            .count = 1, .span = TOGETHER_PARTITIONS, .of = {{.use = WIRE_RANGE_DELETE_THEN}}};
        break;
    default:
        command_add_key(command, key, owner);
        command->policy = (enum wire_policy)kv_prng_between(prng, 0, WIRE_POLICY_BORROW);
        command->target = group_of(command->policy == WIRE_POLICY_EXCHANGE ? 0 : target);
        command->steps[0] = steps[kv_prng_below(prng, sizeof steps / sizeof *steps)];
        command->branch_count[WIRE_BRANCH_THEN] = 1;
    }
    wire_command_mark_uses(command);
    order(together, id);
}

/* Returns the partition that answers for the key, and leaves its value in `ret`, or "". */
static unsigned find_key(struct together *together, kv_slice key, char ret[NUMBER_BYTES])
{
    unsigned owner = 1;
    while (read_verdict(together, read_one(together, key, owner)) == WIRE_VERDICT_STALE) {
        assert_true(owner < TOGETHER_PARTITIONS);
        owner++;
    }
    (void)snprintf(ret, NUMBER_BYTES, "%s", value_at(together, key, owner));
    return owner;
}

static void any_commands_that_change_a_key_change_its_stamp(void **state)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0);
    static int64_t stamps[WALK_COMMANDS]; /* partition 1's stamps */
    uint32_t count = 0;
    uint32_t outdated = 0; /* the number of stamps taken before the last change */
    char before[NUMBER_BYTES] = "";
    struct kv_prng prng;
    kv_prng_init(&prng, 1);
    order_level(together, WIRE_VERSION);
    for (uint64_t sequence = 1; sequence <= WALK_COMMANDS; sequence++) {
        char value[NUMBER_BYTES];
        run_for(together, 1);
        const unsigned owner = find_key(together, key, value);
        outdated = strcmp(value, before) != 0 ? count : outdated;
        memcpy(before, value, sizeof before);
        if (read_verdict(together, ask_stamp(together, key)) == WIRE_VERDICT_OK) {
            for (uint32_t i = 0; i < outdated; i++) {
                assert_true(together->answer.number != stamps[i]);
            }
            stamps[count++] = together->answer.number;
        }
        order_any_write(together, &prng, command_id(sequence, 0), key, owner);
    }
    assert_true(outdated > WALK_COMMANDS / 2);
}

/* A leader that has seen an expiry time keeps its timer until then, so the cluster never rests. */
static int close_at_once(void **state)
{
    together_close((struct together **)state);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, command_setup, command_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_follower_keeps_an_acknowledgement_that_comes_before_its_vote),
        TEST(a_plain_vote_has_no_payload_from_level_10),
        TEST(a_large_vote_is_repeated_only_when_it_has_had_time_to_arrive),
        TEST(all_groups_count_the_rows_of_a_plain_vote_towards_the_limit),
        TEST(the_stamp_of_a_key_changes_with_that_key_alone),
        TEST(the_stamp_of_an_absent_key_changes_if_it_has_come_and_gone),
        TEST(the_stamp_of_an_absent_key_changes_if_its_bucket_has_been_away),
        TEST(an_absent_key_has_no_stamp_if_a_removal_has_overtaken_the_read),
        cmocka_unit_test_setup_teardown(a_key_with_an_expiry_time_has_no_stamp, command_setup,
                                        close_at_once),
        cmocka_unit_test_setup_teardown(any_commands_that_change_a_key_change_its_stamp,
                                        command_setup, close_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
