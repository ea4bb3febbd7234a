/* SPDX-License-Identifier: Apache-2.0 */
/* Groups forget the clients that have gone, shut out no other, and run nothing twice. An idle group
 * orders few TICKs, and loses no time. [sessions.md, X15 to X19; locks.md, T11 and T12] */
/* Tests X15 to X19 of sessions.md. Tests T11 and T12 of locks.md. */
#include <string.h>

#include "oracle/core/oracle_internal.h"
#include "partition/engine/engine_internal.h"
#include "partition/engine/old_logs.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/commands.h"

#define SECOND_US UINT64_C(1000000)
#define HOUR_US   (3600 * SECOND_US)
#define KEY       together_key(1, 0)

static const struct engine_aging_limits usual = {.age_us = MACHINE_SESSION_AGE_US,
                                                 .idle_us = 15 * SECOND_US,
                                                 .open_max = 100,
                                                 .slots_max = 1000,
                                                 .change_max = 100};

static void limit(struct together *together, struct engine_aging_limits limits)
{
    for (unsigned g = 0; g < TOGETHER_GROUPS; g++) {
        engine_aging_set_limits(together_leader(together, g)->engine, limits);
    }
}

static void order_alone(struct together *together, kv_message_id id, unsigned group)
{
    struct kv_buffer body = {0};
    wire_command_encode(&together->command, &body);
    together_order_body(together, id, kv_group_set_of(group_of(group)), 0, kv_buffer_slice(&body));
    kv_buffer_close(&body);
}

static kv_session_id open_client(struct together *together)
{
    (void)command_begin(together, WIRE_OP_SESSION_OPEN);
    order_alone(together, (kv_message_id){.sequence = together->clock}, 0);
    return (kv_session_id){last(together)};
}

static void close_client(struct together *together, kv_session_id client)
{
    (void)command_begin(together, WIRE_OP_SESSION_CLOSE);
    order_alone(together, (kv_message_id){client, 1000, 0}, 0);
}

static void increment(struct together *together, kv_session_id client, uint64_t sequence)
{
    struct wire_command *command = command_begin(together, WIRE_OP_INCR);
    command->keys[command->key_count++] = KEY;
    command->number = 1;
    order_alone(together, (kv_message_id){client, sequence, 0}, 1);
}

static void come_and_go(struct together *together, uint32_t clients)
{
    for (uint32_t i = 0; i < clients; i++) {
        const kv_session_id client = open_client(together);
        increment(together, client, 1);
        close_client(together, client);
    }
}

static enum engine_admission admission_of(struct together *together, kv_session_id client,
                                          uint64_t sequence)
{
    struct engine_reply reply;
    return engine_look_up(together_follower(together, 1)->engine,
                          (kv_message_id){client, sequence, 0}, 0, &reply);
}

/* The fixture would insist that all answers with one id are equal. */
static void forget_answers(struct together *together)
{
    while (together->answer_count > 0) {
        kv_buffer_close(&together->answers[--together->answer_count].bytes);
    }
}

static bool waits_in_line(struct together *together)
{
    forget_answers(together);
    return oracle_machine_waiters(&together_leader(together, 0)->machine) == 1;
}

static uint64_t sessions_in(struct together *together, unsigned group)
{
    return engine_sessions(together_follower(together, group)->engine);
}

/* Let so much time pass at once, on the monotonic clock and in the timestamps. */
static void jump(struct together *together, uint64_t us)
{
    together->now.us += us;
    together->clock += us;
}

CASE(closed_clients_leave_nothing_and_a_late_copy_does_not_run)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE);
    const kv_session_id client = open_client(together);
    increment(together, client, 1);
    close_client(together, client);
    run_for(together, 3 * SECOND_US);
    assert_int_equal(sessions_in(together, 0) + sessions_in(together, 1), 0);
    assert_int_equal(together->logs[2].count, 1); /* the LEVEL */
    assert_int_equal(admission_of(together, client, 1), ENGINE_SESSION_UNKNOWN);
    forget_answers(together);
    increment(together, client, 1);
    run_for(together, SECOND_US);
    assert_string_equal(value_at(together, KEY, 1), "1");
}

CASE(a_resting_client_is_not_shut_out_by_younger_ones)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE);
    const kv_session_id resting = open_client(together);
    come_and_go(together, 3);
    run_for(together, 3 * SECOND_US);
    together_restart(together, together_follower(together, 1));
    assert_int_equal(sessions_in(together, 1), 1);
    assert_int_equal(admission_of(together, resting, 1), ENGINE_ADMIT);
}

CASE(an_upgraded_group_sheds_its_sessions_in_steps)
{
    struct together *together = *state;
    struct engine_aging_limits limits = usual;
    limits.change_max = 10;
    limit(together, limits);
    order_level(together, REPLAY_LEVEL_AGING - 1);
    come_and_go(together, 95);
    run_for(together, 3 * SECOND_US);
    assert_int_equal(sessions_in(together, 1), 95);
    order_level(together, WIRE_LEVEL_BASE);
    const uint32_t entries = together->logs[1].count;
    run_for(together, 4 * SECOND_US);
    assert_int_equal(sessions_in(together, 1), 0);
    assert_int_equal(together->logs[1].count - entries, 10);
}

CASE(a_list_that_was_lost_comes_again)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE);
    come_and_go(together, 1);
    run_for(together, SECOND_US / 2);
    together->down = kv_group_set_of(group_of(1));
    run_for(together, 2 * SECOND_US);
    together->down.bits = 0;
    assert_int_equal(sessions_in(together, 1), 1);
    run_for(together, 8 * SECOND_US);
    assert_int_equal(sessions_in(together, 1), 0);
}

CASE(an_unchanged_list_is_sent_ever_more_rarely)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE);
    come_and_go(together, 1);
    const struct engine_aging *aging = &together_leader(together, 0)->engine->releases.aging;
    uint32_t lists = 0;
    for (int second = 0; second < 30; second++) {
        const kv_instant before = aging->sent_at;
        run_for(together, SECOND_US);
        lists += aging->sent_at.us != before.us;
    }
    assert_in_range(lists, 2, 6);
}

CASE(a_group_that_delivers_nothing_gets_no_pile_of_entries)
{
    struct together *together = *state;
    struct together_member *leader = together_leader(together, 1);
    order_level(together, WIRE_LEVEL_BASE);
    come_and_go(together, 1);
    run_for(together, SECOND_US / 2);
    const uint32_t entries = together->logs[1].count;
    for (int second = 0; second < 20; second++) {
        together->now.us += SECOND_US;
        together_tick(together, together_leader(together, 0));
        deliver_from_to(together, 0, 1);
        together_tick(together, leader);
    }
    assert_int_equal(together->logs[1].count - entries, 1);
}

CASE(a_killed_client_is_forgotten_after_25_hours_also_in_an_idle_cluster)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE);
    increment(together, open_client(together), 1);
    run_for(together, 2 * SECOND_US);
    jump(together, 25 * HOUR_US - 60 * SECOND_US);
    run_for(together, 3 * SECOND_US);
    assert_int_equal(sessions_in(together, 1), 1);
    jump(together, 120 * SECOND_US);
    run_for(together, 3 * SECOND_US);
    assert_int_equal(sessions_in(together, 1), 0);
    (void)open_client(together);
    run_for(together, 0);
    assert_int_equal(oracle_machine_sessions(&together_follower(together, 0)->machine), 1);
}

CASE(with_too_many_open_sessions_only_old_ones_end)
{
    struct together *together = *state;
    struct engine_aging_limits limits = usual;
    limits.open_max = 1;
    limit(together, limits);
    order_level(together, WIRE_LEVEL_BASE);
    come_and_go(together, 1);
    jump(together, 26 * HOUR_US);
    const kv_session_id first = open_client(together), second = open_client(together);
    come_and_go(together, 2);
    run_for(together, 3 * SECOND_US);
    assert_int_equal(sessions_in(together, 1), 2);
    assert_int_equal(admission_of(together, first, 1), ENGINE_ADMIT);
    close_client(together, second);
    run_for(together, 3 * SECOND_US);
    assert_int_equal(sessions_in(together, 1), 1);
}

static void resend_lock(struct together *together, kv_message_id id)
{
    struct kv_buffer body = {0};
    struct engine *engine = together_leader(together, 0)->engine;
    (void)lock_begin(together, KEY, 1);
    wire_command_encode(&together->command, &body);
    assert_true(engine_fits(engine, kv_buffer_slice(&body), id, kv_group_set_up_to(1)));
    engine_caller_asks(engine, id, 0);
    kv_buffer_close(&body);
}

/* The waiter's later writes would raise its floor past the LOCK. */
CASE(a_waiter_gets_its_lock_after_days_and_under_the_budget)
{
    struct together *together = *state;
    struct engine_aging_limits limits = usual;
    limits.slots_max = 1;
    limit(together, limits);
    order_level(together, WIRE_LEVEL_BASE);
    const kv_message_id holds = {open_client(together), 1, 0},
                        waits = {open_client(together), 1, 0};
    lock_begin(together, KEY, 1)->ttl_ms = 60000;
    order(together, holds);
    const kv_timestamp token = last(together);
    (void)order_lock(together, waits, KEY, 1);
    order_put(together, (kv_message_id){waits.session, 2, 0}, together_key(1, 1), 1, "later");
    for (int day = 0; day < 3; day++) {
        run_for(together, 3 * SECOND_US);
        jump(together, 24 * HOUR_US);
        (void)open_client(together);
        resend_lock(together, waits);
    }
    assert_true(waits_in_line(together));
    order_about(together, (kv_message_id){open_client(together), 1, 0}, WIRE_OP_UNLOCK, token);
    run_for(together, SECOND_US / 2);
    assert_int_equal(verdict_of(together, waits), WIRE_VERDICT_OK);
    assert_int_equal(admission_of(together, holds.session, 2), ENGINE_SESSION_UNKNOWN);
}

CASE(an_operator_ends_a_client_that_has_waited_for_days)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE);
    const kv_message_id holds = {open_client(together), 1, 0};
    const kv_message_id waits = {open_client(together), 1, 0};
    lock_begin(together, KEY, 1)->ttl_ms = 10000;
    order(together, holds);
    (void)order_lock(together, waits, KEY, 1);
    run_for(together, SECOND_US);
    jump(together, 48 * HOUR_US);
    const kv_message_id ends = {open_client(together), 1, 0};
    run_for(together, SECOND_US);
    assert_true(waits_in_line(together));
    command_begin(together, WIRE_OP_SESSION_CLOSE)->token = waits.session.registered;
    (void)together_order(together, ends, kv_group_set_up_to(TOGETHER_PARTITIONS));
    run_for(together, SECOND_US / 2);
    assert_int_equal(verdict_of(together, ends), WIRE_VERDICT_OK);
    assert_false(waits_in_line(together));
}

CASE(above_the_budget_resting_clients_lose_their_records_but_not_their_sessions)
{
    struct together *together = *state;
    struct engine_aging_limits limits = usual;
    limits.slots_max = 4 * TOGETHER_PARTITIONS;
    limit(together, limits);
    order_level(together, WIRE_LEVEL_BASE);
    const kv_session_id resting = open_client(together), retrying = open_client(together);
    order_put(together, (kv_message_id){retrying, 1, 0}, together_key(2, 0), 1, "stale");
    for (uint64_t sequence = 2; sequence <= 8; sequence++) {
        increment(together, resting, sequence);
        increment(together, retrying, sequence);
    }
    run_for(together, 14 * SECOND_US);
    assert_int_equal(admission_of(together, resting, 8), ENGINE_RECORDED);
    run_for(together, 4 * SECOND_US);
    assert_int_equal(admission_of(together, resting, 8), ENGINE_REFUSED);
    assert_int_equal(admission_of(together, resting, 9), ENGINE_ADMIT);
    assert_int_equal(admission_of(together, retrying, 1), ENGINE_RECORDED);
}

/* Most sequence numbers of a client with many writes in flight belong to other partitions. */
CASE(records_take_memory_by_their_number_and_not_by_their_distance)
{
    struct together *together = *state;
    const kv_session_id client = open_client(together);
    for (uint64_t i = 0; i < 60; i++) {
        increment(together, client, 1 + i * 37 % 60 * 16);
    }
    run_for(together, 0);
    assert_int_equal(together_leader(together, 1)->engine->sessions.slots, 64);
    for (uint64_t sequence = 1; sequence <= 960; sequence++) {
        assert_int_equal(admission_of(together, client, sequence),
                         sequence % 16 == 1 ? ENGINE_RECORDED : ENGINE_ADMIT);
    }
}

/* ---- Slow TICKs ---- */

static void put_for(struct together *together, kv_message_id id, kv_slice key, uint32_t ttl_ms)
{
    struct wire_command *command = command_begin(together, WIRE_OP_PUT);
    command->ttl_ms = ttl_ms;
    command->keys[command->key_count++] = key;
    command_add_value(command, "there");
    order_alone(together, id, 1);
}

static void run_until(struct together *together, uint64_t us)
{
    run_for(together, us - together->now.us);
}

static int64_t ttl_ms_of(struct together *together, kv_slice key)
{
    struct wire_command *command = command_begin(together, WIRE_OP_GET);
    command->form = WIRE_GET_TTL;
    command->keys[command->key_count++] = key;
    assert_int_equal(read_verdict(together, together_read(together, group_of(1))), WIRE_VERDICT_OK);
    return together->answer.number;
}

CASE(slow_ticks_neither_lose_time_nor_give_it_to_a_new_key)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE);
    const kv_session_id client = open_client(together);
    const uint64_t began = together->now.us;
    put_for(together, (kv_message_id){client, 1, 0}, KEY, 300000);
    run_for(together, 100 * SECOND_US);
    assert_in_range(together->logs[1].count, 10, 20);
    for (uint64_t sequence = 2; sequence < 20; sequence++) {
        const kv_slice brief = together_key(1, 1);
        put_for(together, (kv_message_id){client, sequence, 0}, brief, 500);
        run_for(together, 500000);
        assert_string_equal(value_at(together, brief, 1), "there");
        run_for(together, 700000);
        assert_string_equal(value_at(together, brief, 1), "");
        run_for(together, 5 * SECOND_US);
        const int64_t left_ms = 300000 - (int64_t)(together->now.us - began) / 1000;
        assert_in_range(ttl_ms_of(together, KEY), left_ms, left_ms + 200);
    }
    run_until(together, began + 300 * SECOND_US);
    assert_string_equal(value_at(together, KEY, 1), "there");
    run_for(together, 700000);
    assert_string_equal(value_at(together, KEY, 1), "");
}

CASE(a_long_lock_needs_few_ticks_and_ends_punctually)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE);
    const kv_session_id client = open_client(together);
    const uint64_t began = together->now.us;
    lock_begin(together, KEY, 1)->ttl_ms = 200000;
    order(together, (kv_message_id){client, 1, 0});
    run_for(together, 100 * SECOND_US);
    assert_in_range(together->logs[0].count, 10, 25);
    run_until(together, began + 199 * SECOND_US);
    (void)order_lock(together, (kv_message_id){client, 2, 0}, KEY, 1);
    run_for(together, SECOND_US / 2);
    resend_lock(together, (kv_message_id){client, 2, 0});
    run_until(together, began + 200 * SECOND_US);
    assert_true(waits_in_line(together));
    run_for(together, 500000);
    assert_int_equal(verdict_of(together, (kv_message_id){client, 2, 0}), WIRE_VERDICT_OK);
}

/* [locks.md, T2] Whenever between two TICKs its vote arrives. */
CASE(a_lock_that_has_waited_for_a_vote_loses_no_time_from_before_its_grant)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE);
    const kv_session_id client = open_client(together);
    lock_begin(together, KEY, 1)->ttl_ms = 20000; /* Time passes only while there is a lease. */
    order(together, (kv_message_id){client, 1, 0});
    const struct oracle_machine *oracle = together_leader(together, 0)->machine.state;
    for (unsigned i = 0; i < 8; i++) {
        together->down = kv_group_set_of(group_of(2));
        lock_begin(together, together_key(2, i), 2)->ttl_ms = 5000;
        order(together, (kv_message_id){client, 2 + i, 0});
        run_for(together, SECOND_US + i * ENGINE_RETRY_US / 2);
        together->down = (kv_group_set){0};
        const uint64_t granted_us = together->now.us;
        run_for(together, 0);
        const struct oracle_lease *lease = oracle->leases.by_token;
        while (lease->hh.next != NULL) {
            lease = lease->hh.next;
        }
        for (unsigned step = 0; step < 12; step++) {
            const uint64_t passed_us = together->now.us - granted_us;
            run_for(together, 0);
            assert_true(lease->held);
            assert_in_range(lease->left, 5 * SECOND_US - passed_us, 5 * SECOND_US);
        }
    }
    run_for(together, 20 * SECOND_US);
}

static int setup(void **state)
{
    static struct wire_directory directory;
    const int result = command_setup(state);
    struct together *together = *state;
    wire_directory_found(&directory, TOGETHER_PARTITIONS);
    together->directory = &directory;
    together->holds_ticks = true;
    return result;
}

CASES_MAIN(setup, command_teardown)
