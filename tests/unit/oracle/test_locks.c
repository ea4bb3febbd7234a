/* SPDX-License-Identifier: Apache-2.0 */
/* A LOCKS with prefixes gives the rows of the whole list that lie under them, and its cost does not
 * grow with the locks on other keys. Locks leave a gap for a fence that they starve. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "multicast/base/prng.h"
#include "multicast/wire/users.h"
#include "oracle/core/oracle_internal.h"

#define LOCK_KEYS_MAX 3
#define NAME_BYTES    16

static struct machine machine;
static struct oracle_machine *oracle;
static uint64_t decodings;
static uint64_t clock_now;

enum status __real_wire_command_decode(kv_slice bytes, struct wire_command *ret);
enum status __wrap_wire_command_decode(kv_slice bytes, struct wire_command *ret);
enum status __wrap_wire_command_decode(kv_slice bytes, struct wire_command *ret)
{
    decodings++;
    return __real_wire_command_decode(bytes, ret);
}

static int setup(void **state)
{
    (void)state;
    machine = oracle_machine_new(1, 0);
    oracle = machine.state;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (struct oracle_lease *at = oracle->leases.by_token; at != NULL; at = at->hh.next) {
        at->renewals = 0; /* Tests set this without the digest. */
    }
    machine.ops->destroy(machine.state);
    return 0;
}

/* Append the size and the bytes of a shared LOCK on the keys with these ascending numbers. */
static void write_lock(struct kv_buffer *saved, const uint32_t *numbers, uint32_t count, bool waits)
{
    static struct wire_command command;
    char names[LOCK_KEYS_MAX][NAME_BYTES];
    struct kv_buffer body = {0};
    wire_command_begin(&command, WIRE_OP_LOCK);
    command.ttl_ms = 1;
    command.shared = true;
    command.exec = waits;
    command.key_count = count;
    command.owner_count = waits ? 0 : count;
    KV_ASSERT(count <= LOCK_KEYS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(names[i], NAME_BYTES, "%05u", numbers[i]);
        command.keys[i] = kv_slice_of_text(names[i]);
        command.owners[i] = 1;
    }
    wire_command_encode(&command, &body);
    kv_le_write_u32(saved, (uint32_t)body.size);
    kv_buffer_append(saved, body.data, body.size);
    kv_buffer_close(&body);
}

/* The test adds locks as a checkpoint would. Tokens fall, so they are not the order of the list. */
static void add_lease(const uint32_t *numbers, uint32_t count)
{
    struct kv_buffer saved = {0};
    const kv_timestamp token = {.clock = {UINT32_MAX - ++clock_now}};
    kv_le_write_u64(&saved, 0);
    kv_le_write_timestamp(&saved, token);
    kv_le_write_u32(&saved, 1);
    kv_le_write_timestamp(&saved, token);
    kv_le_write_timestamp(&saved, token);
    kv_le_write_u64(&saved, 0);
    kv_le_write_u8(&saved, 0);
    write_lock(&saved, numbers, count, /* waits */ false);
    assert_true(
        oracle_leases_load(oracle, &(struct kv_le_reader){.rest = kv_buffer_slice(&saved)}));
    kv_buffer_close(&saved);
}

static void add_waiter(const uint32_t *numbers, uint32_t count)
{
    struct kv_buffer saved = {0};
    const kv_timestamp ticket = {.clock = {++clock_now}};
    kv_le_write_u8(&saved, 'L');
    kv_le_write_u32(&saved, 0);
    kv_le_write_u32(&saved, 1);
    kv_le_write_timestamp(&saved, ticket);
    kv_le_write_u64(&saved, 1);
    kv_le_write_u32(&saved, 0);
    kv_le_write_u64(&saved, 0);
    kv_le_write_timestamp(&saved, ticket);
    kv_le_write_u32(&saved, 0);
    write_lock(&saved, numbers, count, /* waits */ true);
    kv_le_write_u32(&saved, 0);
    assert_true(
        oracle_wait_queue_load(oracle, &(struct kv_le_reader){.rest = kv_buffer_slice(&saved)}));
    kv_buffer_close(&saved);
}

struct question {
    kv_slice prefixes[2];
    uint32_t count, page_rows;
    bool oracle_filters; /* If this is false, the test filters the whole list itself. */
};

/* Append all rows, page by page, and return their number. */
static uint32_t list(const struct question *question, struct kv_buffer *ret)
{
    static struct wire_answer answer;
    struct wire_command *command = &oracle->command;
    uint32_t shown = 0;
    int64_t passed = 0;
    do {
        wire_command_begin(command, WIRE_OP_LOCKS);
        command->limit = question->page_rows;
        command->number = passed;
        for (uint32_t i = 0; question->oracle_filters && i < question->count; i++) {
            command->values[command->value_count++] = question->prefixes[i];
        }
        wire_answer_begin(&answer, WIRE_VERDICT_OK);
        oracle_lease_read(oracle, &answer);
        passed += answer.row_count;
        for (const struct wire_row *row = answer.rows; row < answer.rows + answer.row_count;
             row++) {
            if (question->oracle_filters ||
                wire_prefixes_reach(question->prefixes, question->count, row->key)) {
                kv_buffer_append(ret, row->key.data, row->key.size);
                kv_buffer_append(ret, row->value.data, row->value.size);
                shown++;
            }
        }
    } while (answer.more);
    return shown;
}

/* Return the number of rows. */
static uint32_t expect_rows_of_whole_list(struct question question)
{
    struct kv_buffer found = {0};
    struct kv_buffer expected = {0};
    question.oracle_filters = true;
    const uint32_t count = list(&question, &found);
    question.oracle_filters = false;
    question.page_rows = KV_SCAN_ROWS_MAX;
    assert_int_equal(count, list(&question, &expected));
    assert_true(kv_slice_equal(kv_buffer_slice(&found), kv_buffer_slice(&expected)));
    kv_buffer_close(&found);
    kv_buffer_close(&expected);
    return count;
}

static void prefixes_select_rows_of_the_whole_list_in_its_order(void **state)
{
    struct kv_prng prng;
    uint32_t rows = 0;
    (void)state;
    kv_prng_init(&prng, 1);
    for (uint32_t round = 0; round < 200; round++) {
        uint32_t numbers[LOCK_KEYS_MAX];
        for (uint32_t i = 0; i < LOCK_KEYS_MAX; i++) {
            numbers[i] = (i == 0 ? 0 : numbers[i - 1]) + 1 + (uint32_t)kv_prng_below(&prng, 60);
        }
        const uint32_t count = 1 + (uint32_t)kv_prng_below(&prng, LOCK_KEYS_MAX);
        (round % 3 == 0 ? add_waiter : add_lease)(numbers, count);
        if (round == 100) {
            oracle_leases_clear(oracle); /* The waiters keep some of the keys. */
        }
        char names[2][NAME_BYTES];
        struct question question = {.count = 1 + round % 2, .page_rows = 1 + round % 7};
        for (uint32_t i = 0; i < question.count; i++) {
            (void)snprintf(names[i], NAME_BYTES, "%05u", (unsigned)kv_prng_below(&prng, 150));
            question.prefixes[i] = kv_slice_of(names[i], 3 + kv_prng_below(&prng, 3));
        }
        rows += expect_rows_of_whole_list(question);
    }
    assert_true(rows > 1000);
}

static void locks_on_other_keys_are_not_read(void **state)
{
    struct kv_buffer rows = {0};
    (void)state;
    for (uint32_t number = 0; number < 40000; number++) {
        (number % 100 == 1 ? add_waiter : add_lease)(&number, 1);
    }
    decodings = 0;
    assert_int_equal(
        list(&(struct question){{kv_slice_of_text("39999")}, 1, KV_SCAN_ROWS_MAX, true}, &rows), 1);
    assert_int_equal(decodings, 1);
    kv_buffer_close(&rows);

    /* A key and its lease are two steps, so this search gives up. */
    assert_int_equal(expect_rows_of_whole_list(
                         (struct question){{kv_slice_of_text("")}, 1, KV_SCAN_ROWS_MAX, true}),
                     40000);
}

/* ---- Gaps [lock-waits.md, LG1 to LG3, LG5 and LG6] ---- */

static bool has_gap(void)
{
    return oracle_machine_gap_review(&machine) != 0;
}

static void pass_us(uint64_t us)
{
    oracle->leases.now += us;
    oracle_gap_tick(oracle);
}

static void delete_range(const char *from, const char *to, enum wire_verdict verdict, int times)
{
    wire_command_begin(&oracle->command, WIRE_OP_TXN);
    oracle->command.ranges.count = 1;
    oracle->command.ranges.of[0].range =
        (struct wire_range){kv_slice_of_text(from), kv_slice_of_text(to)};
    for (int i = 0; i < times; i++) {
        oracle_gap_on_fence(oracle, verdict);
    }
}

static struct oracle_lease *lock(uint32_t number)
{
    add_lease(&number, 1);
    struct oracle_lease *lease = oracle->leases.by_token;
    while (lease->hh.next != NULL) {
        lease = lease->hh.next;
    }
    return lease;
}

/* The lease stays, so the next refusal finds it again, as it would the lock's next holder. */
static bool opens_gap(struct oracle_lease *lease)
{
    oracle_gap_on_lease_end(oracle, lease);
    return has_gap();
}

static bool is_held_with(enum wire_op op, const char *key, uint32_t budget_ms)
{
    static struct wire_command command;
    wire_command_begin(&command, op);
    command.keys[command.key_count++] = kv_slice_of_text(key);
    return oracle_machine_gap_holds(&machine, &command, budget_ms);
}

static bool is_held(enum wire_op op, const char *key)
{
    return is_held_with(op, key, 0);
}

static bool is_try_held(const char *key, bool shared, uint32_t budget_ms)
{
    static struct wire_command command;
    wire_command_begin(&command, WIRE_OP_LOCK);
    command.keys[command.key_count++] = kv_slice_of_text(key);
    command.shared = shared;
    command.no_wait = true;
    return oracle_machine_gap_holds(&machine, &command, budget_ms);
}

static void the_end_of_the_oldest_lock_opens_a_gap_for_a_starved_range(void **state)
{
    (void)state;
    struct oracle_lease *outside = lock(20000);
    struct oracle_lease *oldest = lock(10002);
    struct oracle_lease *younger = lock(10001);
    delete_range("1", "2", WIRE_VERDICT_LOCKED, 2);
    delete_range("1", "2", WIRE_VERDICT_DEFERRED, 5);
    assert_false(opens_gap(oldest));
    delete_range("3", "4", WIRE_VERDICT_OK, 1); /* Another range does not hide this one. */
    delete_range("1", "2", WIRE_VERDICT_LOCKED, 1);
    assert_false(opens_gap(outside) || opens_gap(younger));
    assert_true(opens_gap(oldest));
    assert_true(is_held(WIRE_OP_LOCK, "15"));
    assert_false(is_held(WIRE_OP_LOCK, "25") || is_held(WIRE_OP_PUT, "15"));
    delete_range("3", "4", WIRE_VERDICT_OK, 1);
    assert_true(is_held(WIRE_OP_LOCK, "15"));
    delete_range("1", "2", WIRE_VERDICT_OK, 1);
    assert_false(is_held(WIRE_OP_LOCK, "15"));
}

/* [planner.md, PB5] No lock waits for a move of the planner. */
static void only_an_operators_move_of_a_bucket_gets_a_gap(void **state)
{
    static struct wire_answer answer;
    const struct machine_vote locked = {.group = {1}, .verdict = WIRE_VERDICT_LOCKED};
    const struct wire_passage passage = {wire_bucket_of(kv_slice_of_text("10000")), {1}, {2}};
    struct oracle_lease *lease = lock(10000);
    (void)state;
    for (int is_planned = 1; is_planned >= 0; is_planned--) {
        wire_planning_set(&oracle->directory.wanted.planning, passage.bucket, is_planned);
        wire_command_begin_passage(&oracle->command, WIRE_OP_HANDOVER, passage);
        for (int i = 0; i < 3; i++) {
            (void)machine.ops->execute(oracle, &locked, 1, &answer);
        }
        assert_int_equal(opens_gap(lease), !is_planned);
    }
}

static void a_fence_that_has_gone_or_a_new_leader_gets_no_gap(void **state)
{
    (void)state;
    struct oracle_lease *lease = lock(10000);
    delete_range("1", "2", WIRE_VERDICT_LOCKED, 3);
    pass_us(5000000);
    assert_false(opens_gap(lease));
    delete_range("1", "2", WIRE_VERDICT_LOCKED, 3);
    oracle_wait_queue_send(oracle, &(struct machine_moment){.leadership = 1});
    assert_false(opens_gap(lease));
}

static void gaps_in_vain_end_and_get_rarer(void **state)
{
    (void)state;
    static const uint64_t rests_s[] = {0, 8, 16, 32, 60, 60};
    struct oracle_lease *lease = lock(10000);
    for (size_t i = 0; i < sizeof rests_s / sizeof rests_s[0]; i++) {
        for (uint64_t s = 0; s <= rests_s[i]; s++) {
            delete_range("1", "2", WIRE_VERDICT_LOCKED, 3);
            assert_int_equal(opens_gap(lease), s == rests_s[i]);
            pass_us(1000000);
        }
        assert_true(has_gap());
        pass_us(1000000);
        assert_false(has_gap());
    }
}

static void a_waiter_is_dispatched_only_after_the_gap(void **state)
{
    (void)state;
    const uint32_t free_key = 10001;
    struct oracle_lease *lease = lock(10000);
    delete_range("1", "2", WIRE_VERDICT_LOCKED, 3);
    assert_true(opens_gap(lease));
    add_waiter(&free_key, 1);
    struct oracle_waiter *waiter = TAILQ_FIRST(&oracle->wait_queue.all);
    oracle_wait_queue_greet(oracle, waiter);
    waiter->caller = ORACLE_CALLER_WAITS;
    oracle_wait_queue_recheck(&oracle->wait_queue, waiter);
    assert_int_equal(waiter->phase, ORACLE_WAITER_WAITS);
    pass_us(2000000);
    assert_int_equal(waiter->phase, ORACLE_WAITER_READY);
}

static void a_gap_holds_only_locks_that_can_wait_for_its_end(void **state)
{
    (void)state;
    struct oracle_lease *lease = lock(10000);
    delete_range("1", "2", WIRE_VERDICT_LOCKED, 3);
    assert_true(opens_gap(lease));
    (void)lock(10001);
    (void)lock(30000);
    delete_range("1", "2", WIRE_VERDICT_LOCKED, 1); /* The older lock still explains this one. */
    delete_range("3", "4", WIRE_VERDICT_LOCKED, 3); /* The gap is not for this range. */
    pass_us(1000000);
    assert_false(is_try_held("10002", /* shared */ false, 0));
    assert_false(is_held_with(WIRE_OP_LOCK, "10002", 2999));
    assert_true(is_held_with(WIRE_OP_LOCK, "10002", 3000));
}

/* Open a gap, in which a new lock on key 10000 keeps the fence from passing. */
static struct oracle_lease *open_strict_gap(void)
{
    struct oracle_lease *lease = lock(10000);
    delete_range("1", "2", WIRE_VERDICT_LOCKED, 3);
    assert_true(opens_gap(lease));
    lease->serial = ++oracle->leases.serials; /* The lease is now the next holder. */
    assert_false(is_try_held("10002", /* shared */ false, 0));
    delete_range("1", "2", WIRE_VERDICT_LOCKED, 1);
    assert_true(is_try_held("10002", /* shared */ false, 0));
    return lease;
}

static void gaps_stay_strict_until_the_fence_passes(void **state)
{
    (void)state;
    struct oracle_lease *lease = open_strict_gap();
    for (int has_passed = 0; has_passed < 2; has_passed++) {
        delete_range("1", "2", WIRE_VERDICT_OK, has_passed);
        pass_us(2000000);
        pass_us(8000000);
        delete_range("1", "2", WIRE_VERDICT_LOCKED, 3);
        assert_true(opens_gap(lease));
        assert_int_equal(is_try_held("10002", /* shared */ false, 0), !has_passed);
    }
}

static void a_strict_gap_delays_no_refusal_of_no_wait_and_causes_no_timeout(void **state)
{
    (void)state;
    const uint32_t awaited = 10001;
    add_waiter(&awaited, 1);
    (void)open_strict_gap();
    assert_false(is_held_with(WIRE_OP_LOCK, "10002", 2999));
    assert_false(is_try_held("10000", /* shared */ false, 0));
    assert_false(is_try_held("10001", /* shared */ false, 0));
    assert_true(is_held(WIRE_OP_LOCK, "10000"));
    assert_true(is_try_held("10000", /* shared */ true, 0)); /* Shared locks do not conflict. */
    assert_true(is_try_held("10002", /* shared */ false, 3000));
    assert_false(is_try_held("10002", /* shared */ false, 2999));
    pass_us(1000000);
    assert_true(is_try_held("10002", /* shared */ false, 2000));
}

/* Open a gap by the end of a lock of that age, which has `left_s` or else is renewed. A lock that
 * has just begun is then the oldest. */
static struct oracle_lease *open_gap_with(uint64_t age_s, uint64_t left_s)
{
    struct oracle_lease *lease = lock(10000);
    lease->since = oracle->leases.now;
    lease->renewals = left_s == 0;
    lease->left = lease->ttl_us = (left_s == 0 ? 10 : left_s) * 1000000;
    pass_us(age_s * 1000000);
    delete_range("1", "2", WIRE_VERDICT_LOCKED, 3);
    assert_true(opens_gap(lease));
    lease->since = oracle->leases.now;
    return lease;
}

static struct oracle_lease *open_gap_after(uint64_t age_s)
{
    return open_gap_with(age_s, /* left_s */ 0);
}

/* Repeat the fence each second, and return for how many seconds the gap stays open. */
static uint32_t seconds_of_gap(void)
{
    uint32_t seconds = 0;
    for (; has_gap() && seconds < 100; seconds++) {
        delete_range("1", "2", WIRE_VERDICT_LOCKED, 1);
        pass_us(1000000);
    }
    return seconds;
}

static void a_gap_awaits_locks_of_twice_the_age_of_the_one_that_opened_it(void **state)
{
    (void)state;
    (void)open_gap_after(6);
    assert_int_equal(seconds_of_gap(), 13);
}

static void a_gap_awaits_no_lock_for_much_more_than_half_a_minute(void **state)
{
    (void)state;
    (void)open_gap_after(3600);
    assert_int_equal(seconds_of_gap(), 33);
}

/* [LG7] Jobs of 12 s with a TTL of 20 s can spare 8 s. */
static void a_gap_takes_half_of_the_ttl_that_a_job_can_spare(void **state)
{
    (void)state;
    open_gap_with(12, 8)->left = 20000000;
    assert_int_equal(seconds_of_gap(), 6);
}

/* The lock began with the gap. */
static uint32_t seconds_of_gap_beside(uint64_t renewals, uint64_t ttl_s)
{
    struct oracle_lease *lease = open_gap_after(30);
    lease->renewals = renewals;
    lease->left = lease->ttl_us = ttl_s * 1000000;
    uint32_t seconds = 0;
    for (; has_gap() && lease->left > 0; seconds++) {
        delete_range("1", "2", WIRE_VERDICT_LOCKED, 1);
        pass_us(1000000);
        lease->left -= 1000000;
    }
    return seconds;
}

/* [LG7] Extensions take at most half of the TTL. */
static void a_gap_leaves_an_unrenewed_lock_half_of_its_ttl(void **state)
{
    (void)state;
    assert_int_equal(seconds_of_gap_beside(/* renewals */ 0, /* ttl_s */ 10), 5);
}

/* [LG7] A holder with one thread cannot renew while it waits for a second lock. */
static void a_gap_closes_soon_after_a_renewal_is_overdue(void **state)
{
    (void)state;
    assert_int_equal(seconds_of_gap_beside(/* renewals */ 1, /* ttl_s */ 10), 7);
}

/* [LG7] An extension must not cost a holder its lock. */
static void a_gap_closes_before_a_renewed_lock_with_a_short_ttl_ends(void **state)
{
    (void)state;
    assert_int_equal(seconds_of_gap_beside(/* renewals */ 1, /* ttl_s */ 3), 2);
}

/* [LG7] An extension must not cost a holder its lock. */
static void a_gap_goes_on_beside_a_short_lock_that_is_renewed_in_time(void **state)
{
    (void)state;
    struct oracle_lease *lease = open_gap_after(30);
    lease->ttl_us = 3000000;
    lease->left = 2500000;
    for (uint32_t second = 0; second < 10; second++) {
        delete_range("1", "2", WIRE_VERDICT_LOCKED, 1);
        pass_us(1000000);
        assert_true(has_gap());
    }
}

/* [LG7] The holder of that lock may be waiting in the gap for a second one. */
static void a_gap_closes_before_a_lock_on_other_keys_ends(void **state)
{
    (void)state;
    struct oracle_lease *outside = lock(30000);
    (void)open_gap_after(30);
    outside->left = outside->ttl_us = 6000000;
    for (; has_gap() && outside->left > 0; outside->left -= 1000000) {
        delete_range("1", "2", WIRE_VERDICT_LOCKED, 1);
        pass_us(1000000);
    }
    assert_int_equal(outside->left, 1000000);
}

/* A stranger's lock on other keys is always about to end. Return how long the next gap lasts. */
static uint32_t seconds_of_gap_beside_stranger(struct oracle_lease *stranger, uint64_t ttl_s)
{
    stranger->ttl_us = ttl_s * 1000000;
    stranger->left = 500000;
    (void)open_gap_after(10);
    return seconds_of_gap();
}

/* [LG7] Such a lock would not outlast its holder's wait in any gap. */
static void a_short_lock_on_other_keys_shortens_no_gap(void **state)
{
    (void)state;
    assert_int_equal(seconds_of_gap_beside_stranger(lock(30000), /* ttl_s */ 1), 21);
}

/* [LG7] Locks on other keys cannot starve a fence. */
static void a_lock_on_other_keys_shortens_only_the_first_gap(void **state)
{
    (void)state;
    struct oracle_lease *stranger = lock(30000);
    assert_int_equal(seconds_of_gap_beside_stranger(stranger, /* ttl_s */ 10), 2);
    struct oracle_lease *oldest = stranger->hh.next;
    for (uint32_t second = 0; second < 8; second++) { /* The oracle rests after a gap. */
        pass_us(1000000);
        delete_range("1", "2", WIRE_VERDICT_LOCKED, 1);
    }
    assert_true(opens_gap(oldest));
    oldest->since = oracle->leases.now;
    assert_int_equal(seconds_of_gap(), 21);
}

/* [LG7] The holder of that lock may be waiting in this fence's first gap. */
static void a_gap_in_vain_of_another_fence_costs_no_lock_on_other_keys(void **state)
{
    (void)state;
    struct oracle_lease *stranger = lock(30000);
    struct oracle_lease *other = lock(50000);
    delete_range("5", "6", WIRE_VERDICT_LOCKED, 3);
    assert_true(opens_gap(other));
    pass_us(2000000);
    assert_false(has_gap());
    assert_int_equal(seconds_of_gap_beside_stranger(stranger, /* ttl_s */ 10), 2);
}

static void a_long_gap_closes_soon_after_its_fence_has_gone(void **state)
{
    (void)state;
    (void)open_gap_after(30);
    pass_us(1000000);
    delete_range("1", "2", WIRE_VERDICT_LOCKED, 1);
    pass_us(1000000);
    assert_true(has_gap());
    pass_us(1000000);
    assert_false(has_gap());
}

static void a_gap_awaits_locks_that_made_it_strict_but_no_later_ones(void **state)
{
    (void)state;
    struct oracle_lease *lease = open_gap_after(30);
    for (int i = 0; i < 2; i++) {
        oracle_gap_on_lease_end(oracle, lease);
        lease->serial = ++oracle->leases.serials; /* The lease is now the next holder. */
        pass_us(1000000);
        delete_range("1", "2", WIRE_VERDICT_LOCKED, 1);
    }
    assert_int_equal(seconds_of_gap(), 1);
}

static void an_extension_does_not_cut_short_the_wait_of_a_try_lock(void **state)
{
    (void)state;
    struct oracle_lease *lease = open_gap_after(30);
    lease->serial = ++oracle->leases.serials; /* The gap becomes strict. */
    for (uint32_t left_ms = 2500; left_ms >= 1000; left_ms -= 500) {
        const uint64_t review = oracle_machine_gap_review(&machine);
        pass_us(500000);
        delete_range("1", "2", WIRE_VERDICT_LOCKED, 1);
        assert_int_not_equal(oracle_machine_gap_review(&machine), review);
        assert_int_equal(is_try_held("10002", /* shared */ false, left_ms), left_ms > 1000);
    }
}

static void an_extended_gap_holds_no_waiter_beyond_its_deadline(void **state)
{
    (void)state;
    const uint32_t free_key = 10001;
    (void)open_gap_after(30);
    add_waiter(&free_key, 1);
    struct oracle_waiter *waiter = TAILQ_FIRST(&oracle->wait_queue.all);
    oracle_wait_queue_greet(oracle, waiter);
    waiter->caller = ORACLE_CALLER_WAITS;
    waiter->deadline = oracle->leases.now + 8000000;
    for (int second = 1; second <= 6; second++) {
        pass_us(1000000);
        delete_range("1", "2", WIRE_VERDICT_LOCKED, 1);
        assert_int_equal(waiter->phase, second < 6 ? ORACLE_WAITER_WAITS : ORACLE_WAITER_READY);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(prefixes_select_rows_of_the_whole_list_in_its_order),
        TEST(locks_on_other_keys_are_not_read),
        TEST(the_end_of_the_oldest_lock_opens_a_gap_for_a_starved_range),
        TEST(only_an_operators_move_of_a_bucket_gets_a_gap),
        TEST(a_fence_that_has_gone_or_a_new_leader_gets_no_gap),
        TEST(gaps_in_vain_end_and_get_rarer),
        TEST(a_waiter_is_dispatched_only_after_the_gap),
        TEST(a_gap_holds_only_locks_that_can_wait_for_its_end),
        TEST(gaps_stay_strict_until_the_fence_passes),
        TEST(a_strict_gap_delays_no_refusal_of_no_wait_and_causes_no_timeout),
        TEST(a_gap_awaits_locks_of_twice_the_age_of_the_one_that_opened_it),
        TEST(a_gap_awaits_no_lock_for_much_more_than_half_a_minute),
        TEST(a_gap_takes_half_of_the_ttl_that_a_job_can_spare),
        TEST(a_gap_leaves_an_unrenewed_lock_half_of_its_ttl),
        TEST(a_gap_closes_soon_after_a_renewal_is_overdue),
        TEST(a_gap_closes_before_a_renewed_lock_with_a_short_ttl_ends),
        TEST(a_gap_goes_on_beside_a_short_lock_that_is_renewed_in_time),
        TEST(a_gap_closes_before_a_lock_on_other_keys_ends),
        TEST(a_short_lock_on_other_keys_shortens_no_gap),
        TEST(a_lock_on_other_keys_shortens_only_the_first_gap),
        TEST(a_gap_in_vain_of_another_fence_costs_no_lock_on_other_keys),
        TEST(a_long_gap_closes_soon_after_its_fence_has_gone),
        TEST(a_gap_awaits_locks_that_made_it_strict_but_no_later_ones),
        TEST(an_extension_does_not_cut_short_the_wait_of_a_try_lock),
        TEST(an_extended_gap_holds_no_waiter_beyond_its_deadline),
#undef TEST
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
