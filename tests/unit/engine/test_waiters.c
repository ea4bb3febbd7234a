/* SPDX-License-Identifier: Apache-2.0 */
/* Commands in old logs that stop waiting for locks, because of a backup's marker or a RELEASE (L10
 * to L12). */
/* Tests LN4 of oracle_wait_queue.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "multicast/wire/level.h"
#include "oracle/core/oracle_machine.h"
#include "multicast/base/little_endian.h"
#include "multicast/wire/release.h"
#include "partition/engine/old_logs.h"
#include "tests/unit/engine/commands.h"

#define SHORT_US UINT64_C(100000)
#define VIEW_US  60000000 /* until a view is dropped, nearly */

#define KEY_A    together_key(1, 0)
#define KEY_B    together_key(2, 0)

static void order_mark(struct together *together, kv_message_id id)
{
    (void)command_begin(together, WIRE_OP_MARK);
    order(together, id);
}

/* Command 1 locks A, and command 2 waits to write A and B. Returns the token. */
static kv_timestamp make_waiter(struct together *together, uint16_t level)
{
    order_level(together, level);
    const kv_timestamp token = order_lock(together, command_id(1, 1), KEY_A, 1);
    order_put_two(together, command_id(2, 1), KEY_A, 1, KEY_B, 2, "both");
    run_for(together, SHORT_US);
    return token;
}

static void a_marker_defers_a_write_and_a_lock_keeps_its_place(void **state)
{
    struct together *together = *state;
    const kv_timestamp token = make_waiter(together, REPLAY_LEVEL_BACKUPS);
    (void)order_lock(together, command_id(3, 1), KEY_A, 1);
    order_mark(together, command_id(4, 1));
    run_for(together, SHORT_US);
    for (unsigned g = 0; g < TOGETHER_GROUPS; g++) {
        struct engine *engine = together_leader(together, g)->engine;
        assert_int_equal(engine_cut(engine).state, ENGINE_CUT_REACHED);
        engine_cut_end(engine, true);
    }
    assert_int_equal(verdict_of(together, command_id(2, 1)), WIRE_VERDICT_DEFERRED);
    order_about(together, command_id(5, 1), WIRE_OP_UNLOCK, token);
    run_for(together, SHORT_US);
    assert_int_equal(verdict_of(together, command_id(3, 1)), WIRE_VERDICT_OK);
    assert_string_equal(value_at(together, KEY_B, 2), "");
}

static void a_marker_in_an_older_log_defers_nothing(void **state)
{
    struct together *together = *state;
    (void)make_waiter(together, REPLAY_LEVEL_BACKUPS - 1);
    order_mark(together, command_id(3, 1));
    together_settle(together);
    assert_int_equal(verdict_of(together, command_id(2, 1)), WIRE_VERDICT_OK);
}

static uint32_t read_view(struct together *together, int64_t bits)
{
    struct wire_command *command = command_begin(together, WIRE_OP_VIEW);
    command->keys[0] = kv_slice_of_text("a");
    command->keys[1] = kv_slice_of_text("z");
    command->key_count = 2;
    command->number = bits;
    return together_read(together, group_of(2));
}

/* The kinds of RELEASE that only the leaders of earlier releases have ordered. */
enum { RELEASE_WAITERS = 3, RELEASE_WITHDRAW = 4 };

static void order_release(struct together *together, unsigned at, uint8_t kind, kv_timestamp named)
{
    struct kv_buffer body = {0};
    kv_le_write_u8(&body, kind);
    kv_le_write_timestamp(&body, named);
    together_order_body(
        together,
        (kv_message_id){.sequence = WIRE_RELEASE_BIT | together->clock, .attempt = KV_ATTEMPT_OWN},
        kv_group_set_of(group_of(at)), 0, kv_buffer_slice(&body));
    kv_buffer_close(&body);
}

static void a_release_defers_a_write_that_holds_up_a_snapshot(void **state)
{
    struct together *together = *state;
    (void)make_waiter(together, REPLAY_LEVEL_BACKUPS);
    const uint32_t read = read_view(together, 0);
    run_for(together, 2 * SHORT_US);
    assert_int_equal(verdict_of(together, command_id(2, 1)), 0);
    order_release(together, 1, RELEASE_WAITERS, (kv_timestamp){0});
    run_for(together, 2 * SHORT_US);
    assert_int_equal(read_verdict(together, read), WIRE_VERDICT_OK);
    assert_int_equal(verdict_of(together, command_id(2, 1)), WIRE_VERDICT_DEFERRED);
    run_for(together, VIEW_US);
}

/* The marker puts the write into the inner queue of a lock that is not held. */
static void a_snapshot_skips_a_write_behind_a_waiting_lock_after_a_marker_too(void **state)
{
    struct together *together = *state;
    const kv_slice other = together_key(2, 1);
    order_level(together, REPLAY_LEVEL_BACKUPS);
    (void)order_lock(together, command_id(1, 1), KEY_B, 2);
    (void)order_lock_two(together, command_id(2, 1), KEY_B, 2, other, 2);
    order_put(together, command_id(3, 1), other, 2, "waits");
    order_mark(together, command_id(4, 1));
    run_for(together, SHORT_US);
    assert_int_equal(read_verdict(together, read_view(together, 0)), WIRE_VERDICT_OK);
    run_for(together, VIEW_US);
}

static void order_withdrawal(struct together *together, kv_message_id id, uint64_t sequence)
{
    struct wire_command *command = command_begin(together, WIRE_OP_UNLOCK);
    command->token = id.session.registered;
    command->number = (int64_t)sequence;
    (void)together_order(together, id, kv_group_set_of(KV_GROUP_ORACLE));
}

/* Withdraw a LOCK on A and B while A is locked, and return its verdict shortly afterwards. */
static enum wire_verdict withdraw_lock(struct together *together, uint16_t level)
{
    order_level(together, level);
    (void)order_lock(together, command_id(1, 1), KEY_A, 1);
    const kv_timestamp waiter = order_lock_two(together, command_id(2, 1), KEY_A, 1, KEY_B, 2);
    order_put(together, command_id(3, 1), KEY_B, 2, "free");
    order_withdrawal(together, command_id(4, 1), 2);
    order_release(together, 1, RELEASE_WITHDRAW, waiter);
    run_for(together, 3 * SHORT_US);
    return verdict_of(together, command_id(2, 1));
}

static void a_withdrawn_lock_frees_its_other_keys(void **state)
{
    assert_int_equal(withdraw_lock(*state, REPLAY_LEVEL_WAITS), WIRE_VERDICT_DEFERRED);
    assert_int_equal(verdict_of(*state, command_id(3, 1)), WIRE_VERDICT_OK);
}

static void a_lock_that_is_granted_after_its_withdrawal_ends_at_once(void **state)
{
    struct together *together = *state;
    order_withdrawal(together, command_id(2, 1), 1);
    (void)order_lock(together, command_id(1, 1), KEY_A, 1);
    order_put(together, command_id(3, 1), KEY_A, 1, "free");
    run_for(together, 3 * SHORT_US);
    assert_int_equal(verdict_of(together, command_id(3, 1)), WIRE_VERDICT_OK);
}

static void below_its_level_a_withdrawn_lock_keeps_its_place(void **state)
{
    assert_int_equal(withdraw_lock(*state, REPLAY_LEVEL_WAITS - 1), 0);
}

/* ---- At random ---- */

#define RUNS     300
#define COMMANDS 24

struct draw {
    struct kv_prng prng;
    struct together *together;
    uint64_t sequence;
    kv_timestamp tokens[COMMANDS], ordered[COMMANDS];
    uint32_t locked, unlocked;
    bool withdraws; /* instead of markers */
};

static void order_pair(struct draw *draw, kv_message_id id, kv_timestamp token)
{
    struct wire_command *command = command_begin(draw->together, WIRE_OP_MPUT);
    command_add_key(command, KEY_A, 1);
    command_add_key(command, together_key(2, 1), 2);
    command_add_value(command, "1");
    command_add_value(command, "2");
    command->token = token;
    command->no_wait = token.clock.value == 0 && kv_prng_chance(&draw->prng, 1, 4);
    order(draw->together, id);
}

static void order_any(struct draw *draw)
{
    struct together *together = draw->together;
    const kv_message_id id = command_id(++draw->sequence, 1);
    const uint64_t choice = draw->locked == draw->unlocked ? 0 : kv_prng_below(&draw->prng, 12);
    if (choice < 1) {
        draw->tokens[draw->locked++] =
            order_lock_two(together, id, KEY_A, 1, together_key(2, 1), 2);
    } else if (choice < 3) {
        order_about(together, id, WIRE_OP_UNLOCK, draw->tokens[draw->unlocked++]);
    } else if (choice < 5) {
        order_pair(draw, id, draw->tokens[draw->unlocked]);
    } else if (choice < 7) {
        order_pair(draw, id, (kv_timestamp){0});
    } else if (choice < 8) {
        order_incr(together, id, KEY_A, 1);
    } else if (choice < 9) {
        order_exec_incr(together, id, KEY_A);
    } else if (choice < 10) {
        order_move(together, id, KEY_A, 1, 3);
    } else if (draw->withdraws && choice < 11) {
        (void)order_lock_two(together, id, KEY_A, 1, together_key(2, 1), 2);
    } else if (draw->withdraws) {
        (void)order_lock_two(together, id, KEY_A, 1, KEY_B, 2);
    } else {
        order_mark(together, id);
    }
}

static void step(struct draw *draw)
{
    struct together *together = draw->together;
    const unsigned group = (unsigned)kv_prng_below(&draw->prng, TOGETHER_GROUPS);
    struct together_member *member =
        &together->members[group][kv_prng_below(&draw->prng, TOGETHER_MEMBERS)];
    const uint64_t choice = kv_prng_below(&draw->prng, 100);
    if (choice < 3) {
        order_any(draw);
        draw->ordered[draw->sequence - 1] = last(together);
    } else if (choice < 60) {
        (void)together_apply(together, member);
    } else if (choice < 64) {
        together_restart(together, together_follower(together, 1));
    } else if (choice < 92 && together->packet_count > 0) {
        const uint32_t i = (uint32_t)kv_prng_below(&draw->prng, together->packet_count);
        together_deliver(together, i);
        together_drop(together, i);
    } else {
        together->now.us += 1000;
        engine_cut_end(member->engine, true);
        if (draw->withdraws && draw->sequence > 0 && kv_prng_chance(&draw->prng, 1, 4)) {
            const uint64_t age =
                kv_prng_below(&draw->prng, draw->sequence < 4 ? draw->sequence : 4);
            order_release(together, 1, RELEASE_WITHDRAW, draw->ordered[draw->sequence - 1 - age]);
        }
        together_tick(together, member);
    }
}

/* The fixture compares the replicas' answers. */
static void replicas_agree_whenever_votes_arrive_and_wherever_they_restart(void **state)
{
    uint32_t deferred[2] = {0};
    (void)state;
    for (uint32_t seed = 1; seed <= 2 * RUNS; seed++) {
        struct draw draw = {.together = together_new(), .withdraws = seed > RUNS};
        draw.together->plain = true;
        kv_prng_init(&draw.prng, seed);
        order_level(draw.together, draw.withdraws ? REPLAY_LEVEL_WAITS : REPLAY_LEVEL_BACKUPS);
        while (draw.sequence < COMMANDS) {
            step(&draw);
        }
        together_settle(draw.together);
        together_check_members(draw.together);
        for (uint64_t sequence = 1; sequence <= COMMANDS; sequence++) {
            deferred[draw.withdraws] +=
                verdict_of(draw.together, command_id(sequence, 1)) == WIRE_VERDICT_DEFERRED;
        }
        together_close(&draw.together);
    }
    assert_true(deferred[false] > RUNS && deferred[true] > RUNS);
}

/* Return true if the oracle takes the key of a shared LOCK with this attempt exclusively. */
static bool shared_lock_writes(struct together *together, uint32_t attempt)
{
    static struct machine_footprint footprint;
    const struct machine oracle = oracle_machine_new(TOGETHER_PARTITIONS, 0);
    const struct machine_context context = {
        .destinations = {kv_group_set_of(KV_GROUP_ORACLE).bits | kv_group_set_of(group_of(1)).bits},
        .id = command_id(1, attempt),
        .has_wait_queue = true};
    struct kv_buffer body = {0};
    struct wire_command *lock = lock_begin(together, KEY_A, 1);
    lock->shared = true;
    wire_command_encode(lock, &body);
    assert_true(oracle.ops->open(oracle.state, &context, kv_buffer_slice(&body), &footprint));
    assert_true(kv_slice_equal(footprint.variables[0].key, KEY_A));
    oracle.ops->destroy(oracle.state);
    kv_buffer_close(&body);
    return footprint.variables[0].write;
}

/* [LN4] Otherwise a replica that gets the dispatch's votes first would keep the waiter for ever. */
static void the_dispatch_of_a_shared_lock_waits_for_its_first_try(void **state)
{
    assert_false(shared_lock_writes(*state, 0));
    assert_true(shared_lock_writes(*state, UINT32_C(1) << KV_ATTEMPT_DISPATCH_SHIFT));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, command_setup, command_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_marker_defers_a_write_and_a_lock_keeps_its_place),
        TEST(a_marker_in_an_older_log_defers_nothing),
        TEST(a_release_defers_a_write_that_holds_up_a_snapshot),
        TEST(a_snapshot_skips_a_write_behind_a_waiting_lock_after_a_marker_too),
        TEST(a_withdrawn_lock_frees_its_other_keys),
        TEST(a_lock_that_is_granted_after_its_withdrawal_ends_at_once),
        TEST(below_its_level_a_withdrawn_lock_keeps_its_place),
        TEST(the_dispatch_of_a_shared_lock_waits_for_its_first_try),
        cmocka_unit_test(replicas_agree_whenever_votes_arrive_and_wherever_they_restart),
    };
#undef TEST
    return cmocka_run_group_tests(tests, NULL, NULL);
}
