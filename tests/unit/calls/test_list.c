/* SPDX-License-Identifier: Apache-2.0 */
/* A listing gives what single reads would give in log order (protocol/calls.md, RA7). */
#include <sched.h>

#include "partition/calls/calls_run.h"
#include "tests/support/cases.h"
#include "tests/support/text_number.h"

#define TAG   "{t}"
#define NAMES 300U /* "000" and so on; this is more than two pages */
#define SEEDS 12

struct name {
    char of[sizeof TAG "4294967295"];
};

static atomic_uint wrong;

static struct name name_of(const char *tag, uint32_t number)
{
    struct name name;
    (void)snprintf(name.of, sizeof name.of, "%s%03u", tag, number);
    return name;
}

/* The store has two rows in three, and one in seven of those has expired. */
static bool is_stored(uint32_t number)
{
    return number % 3 != 0;
}

static bool read_row(const struct calls_batch *batch, kv_slice key, kv_slice *ret)
{
    struct name name = {""};
    memcpy(name.of, key.data + batch->tag.size, key.size - batch->tag.size);
    const uint32_t number = (uint32_t)strtoul(name.of, NULL, 10);
    *ret = kv_slice_of_text("stored");
    return is_stored(number) && number % 7 != 0;
}

static bool list_rows(const struct calls_batch *batch, const struct calls_page *page,
                      struct kv_buffer *ret)
{
    uint32_t count = 0;
    wrong += page->rows < 2 || page->rows > CALLS_PAGE_ROWS;
    for (uint32_t i = 0; i < NAMES && count < page->rows; i++) {
        const uint32_t number = page->backward ? NAMES - 1 - i : i;
        const struct name key = name_of(TAG, number);
        struct calls_change row = {.key = kv_slice_of_text(key.of)};
        if (is_stored(number) && wire_range_has(page->range, row.key)) {
            row.present = read_row(batch, row.key, &row.value);
            calls_outcome_add_row(ret, row);
            count++;
        }
    }
    return count == page->rows;
}

static uint32_t draw(kv_call *call, uint32_t below)
{
    return (uint32_t)(kv_call_random(call) % below);
}

/* The answer is the listing's size. It is taken before the single reads, which would wait for the
 * earlier calls. */
static void change_and_list(kv_call *call)
{
    kv_call_row rows[NAMES];
    for (uint32_t left = draw(call, 8); left > 0; left--) {
        const kv_text value = draw(call, 2) == 0 ? (kv_text){0} : kv_call_decimal(call, left);
        (void)sched_yield();
        kv_call_put(call, name_of("", draw(call, NAMES)).of, value);
    }
    const uint32_t from = draw(call, 2) == 0 ? 0 : draw(call, NAMES);
    const uint32_t to = draw(call, 2) == 0 ? NAMES : draw(call, NAMES);
    const uint32_t limit = draw(call, draw(call, 2) == 0 ? 4 : NAMES);
    const kv_call_order order = (kv_call_order)draw(call, 2);
    const uint32_t count = kv_call_list(call, from == 0 ? NULL : name_of("", from).of,
                                        to == NAMES ? "" : name_of("", to).of, order, rows, limit);
    uint32_t found = 0;
    for (uint32_t i = from; i < to && found < limit; i++) {
        const struct name name = name_of("", order == KV_CALL_ASCENDING ? i : to - 1 - (i - from));
        const kv_text value = kv_call_look(call, name.of);
        if (value.data != NULL) {
            wrong += found >= count || strcmp(rows[found].name.data, name.of) != 0 ||
                     strcmp(rows[found].value.data, value.data) != 0;
            found++;
        }
    }
    wrong += found != count;
    kv_call_answer(call, kv_call_decimal(call, count));
}

/* The argument is "ORDER LIMIT". */
static void list_all(kv_call *call)
{
    kv_call_row rows[NAMES];
    const kv_call_order order = (kv_call_order)text_number(kv_call_word(call, 0));
    const uint32_t limit = (uint32_t)text_number(kv_call_word(call, 1));
    (void)kv_call_list(call, NULL, NULL, order, rows, limit);
}

static struct calls_batch *new_batch(const char *procedure, uint32_t count, uint64_t seed)
{
    struct calls_batch *batch = kv_alloc_zero(1, sizeof *batch);
    batch->tag = kv_slice_of_text(TAG);
    batch->plan = (struct wire_plan){
        .mode = TURNS_ORDER, .width = TURNS_WIDTH_MAX, .count = count, .module_count = 1};
    memset(batch->plan.steps, 2, sizeof batch->plan.steps);
    batch->read = read_row;
    batch->list = list_rows;
    for (uint32_t i = 0; i < count; i++) {
        batch->calls[i].timestamp.clock.value = seed * count + i;
        batch->calls[i].asked.procedure = kv_slice_of_text(procedure);
    }
    return batch;
}

static void run(struct calls_batch *batch, uint32_t workers)
{
    static const kv_procedure procedures[] = {
        {"change", change_and_list}, {"all", list_all}, {NULL, NULL}};
    static pthread_mutex_t latch = PTHREAD_MUTEX_INITIALIZER;
    calls_run(batch, &(struct calls_setting){
                         .modules = {procedures}, .latch = &latch, .workers = workers});
}

CASE(a_listing_sees_the_inserts_and_removals_of_earlier_calls_and_its_own_in_every_mode)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct calls_batch *serial = new_batch("change", 32, seed);
        run(serial, 1);
        for (enum turns_mode mode = TURNS_ORDER; mode <= TURNS_VERIFY; mode++) {
            struct calls_batch *threaded = new_batch("change", 32, seed);
            threaded->plan.mode = mode;
            run(threaded, TURNS_WIDTH_MAX);
            assert_true(threaded->ran_ahead || threaded->redone);
            assert_true(kv_slice_equal(kv_buffer_slice(&threaded->outcome),
                                       kv_buffer_slice(&serial->outcome)));
            calls_batch_free(threaded);
        }
        calls_batch_free(serial);
    }
    assert_int_equal(wrong, 0);
}

/* An empty key stands for a lock on the whole tag. */
static enum wire_verdict list_beside_lock(const char *locked, const char *argument)
{
    struct calls_batch *batch = new_batch("all", 1, 0);
    struct calls_outcome outcome;
    kv_slice key = kv_slice_of_text(locked);
    const bool all = key.size == 0;
    batch->spared =
        wire_spared_copy(&(struct wire_spared){.all = all, .count = !all, .keys = &key});
    batch->calls[0].asked.argument = kv_slice_of_text(argument);
    run(batch, 1);
    assert_true(calls_outcome_open(kv_buffer_slice(&batch->outcome), batch->tag, 1, &outcome));
    calls_batch_free(batch);
    return outcome.ends[0].verdict;
}

CASE(a_listing_is_locked_if_it_reaches_a_locked_key_whether_that_exists_or_not)
{
    assert_int_equal(list_beside_lock(TAG "003", "0 2"), WIRE_VERDICT_OK); /* 001 and 002 */
    assert_int_equal(list_beside_lock(TAG "003", "0 3"), WIRE_VERDICT_LOCKED);
    assert_int_equal(list_beside_lock(TAG "004", "0 3"), WIRE_VERDICT_LOCKED);
    assert_int_equal(list_beside_lock(TAG "296", "1 2"), WIRE_VERDICT_OK); /* 299 and 298 */
    assert_int_equal(list_beside_lock(TAG "296", "1 3"), WIRE_VERDICT_LOCKED);
    assert_int_equal(list_beside_lock(TAG "297", "1 3"), WIRE_VERDICT_LOCKED);
    assert_int_equal(list_beside_lock(TAG "297", "1 1001"), WIRE_VERDICT_TOO_LARGE);
}

CASE(a_listing_of_no_rows_meets_no_lock)
{
    assert_int_equal(list_beside_lock("", "0 0"), WIRE_VERDICT_OK);
    assert_int_equal(list_beside_lock("", "0 1"), WIRE_VERDICT_LOCKED);
}

CASES_MAIN(NULL, NULL)
