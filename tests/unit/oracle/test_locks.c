/* SPDX-License-Identifier: Apache-2.0 */
/* A LOCKS with prefixes gives the rows of the whole list that lie under them, and its cost does not
 * grow with the locks on other keys. */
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
    assert_true(oracle_line_load(oracle, &(struct kv_le_reader){.rest = kv_buffer_slice(&saved)}));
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

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(prefixes_select_rows_of_the_whole_list_in_its_order),
        TEST(locks_on_other_keys_are_not_read),
#undef TEST
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
