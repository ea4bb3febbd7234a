/* SPDX-License-Identifier: Apache-2.0 */
/* A leader's line of transactions. A list of uses is written as "a B c-e": a small letter is a key
 * that is read, a capital one is read and written, and two letters are a range that is read. */
/* Tests TU1 to TU8 and TU12 of kv_turns.h. */
#include <ctype.h>
#include <string.h>

#include "partition/command/rights.h"
#include "partition/kv/writers/kv_turns.h"
#include "tests/support/cases.h"

#define NONE (-1)
#define IDS  (KV_TURNS_MAX + 2)

static struct kv_turns turns;
static struct kv_turns_moment moment;
static struct wire_command command;
static struct kv_buffer uses;
static int answers[IDS];
static uint32_t attempt_us;
static const kv_group_set one_group = {2}, two_groups = {6};

static int reset(void **state)
{
    (void)state;
    kv_turns_close(&turns);
    kv_buffer_close(&uses);
    attempt_us = KV_TURN_US / 2;
    moment = (struct kv_turns_moment){{1000000}, {10}, {10}};
    return 0;
}

static void step(uint64_t us)
{
    moment.now.us += us;
    kv_turns_step(&turns, moment);
    const struct kv_turn_reply *replies = (const void *)turns.replies.data;
    for (size_t i = 0; i < turns.replies.size / sizeof *replies; i++) {
        assert_int_equal(answers[replies[i].token], NONE);
        answers[replies[i].token] = (int)replies[i].answer;
    }
    kv_buffer_clear(&turns.replies);
    assert_true(turns.count == 0 || turns.due.us > moment.now.us);
}

static void make_turn(uint64_t who, uint32_t attempt, const char *text)
{
    static uint8_t room[WIRE_TURN_KEY_BYTES];
    kv_buffer_clear(&uses);
    for (const char *at = text; *at != '\0'; at += strspn(at, " ")) {
        const char key = (char)tolower(*at);
        struct wire_turn_use use = {.is_range = at[1] == '-', .range.from = kv_slice_of(&key, 1)};
        use.range.to = kv_slice_of(at + 2, use.is_range);
        wire_turn_add_use(&uses, use);
        use.writes = isupper(*at) != 0;
        wire_turn_add_use(&uses, use);
        at += strcspn(at, " ");
    }
    wire_turn_begin(&command,
                    (struct wire_turn){2 * who, attempt, attempt_us, kv_buffer_slice(&uses)}, room);
}

static int ask(uint64_t who, uint32_t conflicts, const char *text)
{
    make_turn(who, conflicts + 1, text);
    answers[who] = NONE;
    kv_turns_ask(&turns, &command, who, /* round_trip_us */ 0, moment.now);
    step(0);
    return answers[who];
}

static void end(uint64_t who)
{
    make_turn(who, 0, "");
    answers[0] = NONE;
    kv_turns_ask(&turns, &command, 0, /* round_trip_us */ 0, moment.now);
    step(0);
}

/* Let time pass for a waiter that keeps asking. Return how long it has waited. */
static uint64_t await(uint64_t who, uint32_t conflicts, const char *text)
{
    const uint64_t began_us = moment.now.us;
    while (answers[who] == NONE ||
           (answers[who] == WIRE_TURN_ASK_AGAIN && ask(who, conflicts, text) == NONE)) {
        step(turns.due.us - moment.now.us);
    }
    return moment.now.us - began_us;
}

static bool holds_put(const char *key, kv_group_set groups)
{
    wire_command_begin(&command, WIRE_OP_PUT);
    command.keys[command.key_count++] = kv_slice_of_text(key);
    return kv_turns_hold(&turns, &command, groups, /* waits */ true, moment.now);
}

static bool holds(const char *key)
{
    return holds_put(key, one_group);
}

static bool holds_call(void)
{
    wire_command_begin(&command, WIRE_OP_CALL);
    command.keys[command.key_count++] = kv_slice_of_text("{t}");
    return kv_turns_hold(&turns, &command, one_group, /* waits */ false, moment.now);
}

CASE(some_turns_hold_calls_and_some_let_the_call_of_their_own_function_pass)
{
    static const bool held[] = {false, false, false, false, true, true,
                                false, true,  true,  false, true};
    for (uint32_t conflicts = 0; conflicts < sizeof held; conflicts++) {
        assert_int_equal(ask(1, conflicts, "z-~"), WIRE_TURN_GRANTED);
        assert_int_equal(holds_call(), held[conflicts]);
        end(1);
    }
}

CASE(only_transactions_that_clash_wait_for_each_other)
{
    assert_int_equal(ask(1, 1, "a B"), WIRE_TURN_GRANTED);
    assert_int_equal(ask(2, 1, "a C"), WIRE_TURN_GRANTED);
    assert_int_equal(ask(3, 1, "b-c X"), NONE);
    assert_int_equal(ask(4, 1, "x Y"), NONE); /* The fourth may not pass the third. */
    end(1);
    assert_int_equal(answers[3], WIRE_TURN_WAITED);
    assert_int_equal(answers[4], NONE);
}

CASE(more_conflicts_give_a_head_start)
{
    const uint32_t conflicts[] = {0, 1, 0, 1, 2};
    for (uint64_t who = 1; who <= 4; who++) {
        assert_int_equal(ask(who, conflicts[who], "A"), who == 1 ? WIRE_TURN_GRANTED : NONE);
    }
    const uint64_t order[] = {1, 4, 2, 3};
    for (size_t i = 1; i < 4; i++) {
        assert_int_equal(answers[order[i]], NONE);
        end(order[i - 1]);
        assert_int_equal(answers[order[i]], WIRE_TURN_WAITED);
    }
}

CASE(no_number_of_conflicts_passes_one_that_has_waited_long)
{
    assert_int_equal(ask(1, 1, "A"), WIRE_TURN_GRANTED);
    for (int i = 0; i < 9; i++) {
        assert_int_equal(ask(2, 1, "A"), NONE);
        step(100000);
    }
    assert_int_equal(ask(2, 1, "A"), NONE);
    assert_int_equal(ask(3, 1000, "A"), NONE);
    end(1);
    assert_int_equal(answers[2], WIRE_TURN_WAITED);
}

CASE(a_turn_holds_exactly_the_writers_of_what_it_reads)
{
    assert_int_equal(ask(1, 1, "k e-g A f-h"), WIRE_TURN_GRANTED);
    assert_true(holds("a") && holds("e") && holds("gz") && holds("k"));
    assert_false(holds("aa") || holds("d") || holds("h") || holds("l"));
    command.op = WIRE_OP_GET;
    command.keys[0] = kv_slice_of_text("a");
    assert_false(kv_turns_hold(&turns, &command, one_group, /* waits */ true, moment.now));
}

CASE(a_turn_awaits_earlier_writes_and_ends_with_its_commit)
{
    moment.last.value++;
    assert_int_equal(ask(1, 1, "A"), NONE);
    assert_true(holds("a"));
    moment.delivered = moment.last;
    assert_true(kv_turns_are_delivered(&turns, moment.delivered));
    step(1);
    assert_int_equal(answers[1], WIRE_TURN_GRANTED);
    assert_int_equal(ask(2, 1, "A"), NONE);
    assert_false(kv_turns_note_request(&turns, 4 | WIRE_TURN_COMMITS, two_groups, moment.now));
    assert_true(kv_turns_note_request(&turns, 2 | WIRE_TURN_COMMITS, two_groups, moment.now));
    assert_true(turns.resumes);
    assert_false(holds_put("a", two_groups));
    assert_true(holds("a")); /* This could still get an earlier timestamp. */
    moment.last.value++;
    step(1);
    assert_int_equal(answers[2], NONE);
    moment.delivered = moment.last;
    step(1);
    assert_int_equal(answers[2], WIRE_TURN_WAITED);
}

CASE(a_dead_holder_has_one_second_and_a_dead_waiter_loses_its_place)
{
    assert_int_equal(ask(1, 1, "A"), WIRE_TURN_GRANTED);
    assert_int_equal(ask(2, 1, "A"), NONE);
    assert_int_equal(ask(3, 1, "A"), NONE);
    assert_int_equal(await(3, 1, "A"), KV_TURN_US);
    assert_int_equal(answers[3], WIRE_TURN_WAITED);
    assert_false(kv_turns_note_request(&turns, 2, one_group, moment.now));
}

CASE(careless_holders_stop_a_writer_of_all_their_keys_for_at_most_a_fifth_of_the_time)
{
    const char *const lists[] = {"A", "B", "c A"};
    uint64_t stopped_us = 0;
    const uint64_t tick_us = 10000, all_us = 200 * KV_TURN_US;
    for (uint64_t us = 0; us < all_us; us += tick_us) {
        for (uint64_t who = 1; who <= 3; who++) {
            if (us / tick_us == 30 * (who - 1) || (us >= KV_TURN_US && answers[who] != NONE)) {
                (void)ask(who, 4 * (uint32_t)who - 3, lists[who - 1]);
            }
        }
        stopped_us += holds("a") || holds("b") || holds("c") ? tick_us : 0;
        step(tick_us);
    }
    assert_in_range(stopped_us, all_us / 10, all_us / 5 + 2 * KV_TURN_US); /* The last is unpaid. */
}

CASE(after_more_conflicts_a_transaction_waits_until_it_may_hold)
{
    assert_int_equal(ask(1, 1, "A"), WIRE_TURN_GRANTED);
    assert_true(holds("a"));
    step(100000);
    end(1);
    assert_int_equal(ask(2, KV_TURN_INSISTS_AFTER, "A"), NONE);
    assert_int_equal(await(2, KV_TURN_INSISTS_AFTER, "A"), 250000);
    assert_false(holds("a"));
    end(2);
    assert_int_equal(ask(3, KV_TURN_INSISTS_AFTER + 1, "A"), NONE);
    assert_int_equal(ask(4, 1, "A"), WIRE_TURN_GRANTED);
    end(4);
    assert_int_equal(await(3, KV_TURN_INSISTS_AFTER + 1, "A"), 150000);
    assert_true(holds("a"));
}

CASE(a_slow_turn_sends_away_only_much_quicker_waiters)
{
    assert_int_equal(ask(1, 1, "A"), WIRE_TURN_GRANTED);
    assert_int_equal(ask(2, 1, "A"), NONE);
    attempt_us = 2000;
    assert_int_equal(ask(3, 1, "A"), NONE);
    assert_int_equal(await(3, 1, "A"), 2 * KV_TURN_SLOW_US);
    assert_int_equal(answers[3], WIRE_TURN_DENIED);
    assert_int_equal(answers[2], NONE);
}

CASE(a_full_line_denies_and_a_dropped_read_gets_no_reply)
{
    for (uint64_t who = 1; who <= KV_TURNS_MAX; who++) {
        assert_int_equal(ask(who, 1, "A"), who == 1 ? WIRE_TURN_GRANTED : NONE);
    }
    assert_int_equal(ask(KV_TURNS_MAX + 1, 1, "B"), WIRE_TURN_DENIED);
    kv_turns_drop_read(&turns, 2);
    end(1);
    assert_int_equal(answers[2], NONE);
    for (int i = 0; i < 3; i++) {
        step(KV_TURN_US);
    }
    assert_int_equal(turns.count + turns.bytes + turns.holds, 0);
}

CASE(only_a_writer_of_all_its_keys_may_ask_for_a_turn)
{
    struct wire_user user = {.role = WIRE_USER_WRITER, .prefix_count = 1};
    user.prefixes[0] = kv_slice_of_text("a");
    make_turn(1, 2, "A a-b");
    assert_null(wire_command_forbidden(&command, &user));
    user.role = WIRE_USER_READER;
    assert_non_null(wire_command_forbidden(&command, &user));
    user.role = WIRE_USER_WRITER;
    make_turn(1, 2, "A b");
    assert_non_null(wire_command_forbidden(&command, &user));
    make_turn(1, 2, "a-c");
    assert_non_null(wire_command_forbidden(&command, &user));
    command.values[0].size--;
    assert_int_equal(wire_turn_id(&command), 0);
}

CASE(only_a_user_who_may_call_a_tag_holds_its_calls)
{
    static const char *const prefixes[] = {"{t}ann/", "{t}", "{"};
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        struct wire_user user = {.role = WIRE_USER_WRITER, .prefix_count = 1};
        user.prefixes[0] = kv_slice_of_text(prefixes[i]);
        make_turn(1, KV_TURN_INSISTS_AFTER + 2, "");
        wire_turn_add_use(&uses,
                          (struct wire_turn_use){.range.from = kv_slice_of_text("{t}ann/1")});
        command.values[0] = kv_buffer_slice(&uses);
        uint8_t room[WIRE_TURN_KEY_BYTES];
        assert_int_equal(wire_command_narrow_turn(&command, &user, room), i == 0);
        answers[1] = NONE;
        kv_turns_ask(&turns, &command, 1, /* round_trip_us */ 0, moment.now);
        step(0);
        assert_int_equal(holds_call(), i > 0);
        end(1);
    }
}

CASES_MAIN(reset, reset)
