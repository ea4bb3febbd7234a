/* SPDX-License-Identifier: Apache-2.0 */
/* A batch runs each request once in every mode, and gives rows their expiry
 * (protocol/call-receipts.md, RC2 to RC4; protocol/calls.md, Q13). */
#include "partition/calls/calls_run.h"
#include "partition/store/store.h"
#include "tests/support/cases.h"
#include "tests/support/text_number.h"

#define NOW_MS  UINT64_C(1700000000000)
#define WRITTEN WIRE_RECEIPT_WRITTEN
#define AGAIN   WIRE_RECEIPT_REPEATED

static char filler[KV_VALUE_BYTES_MAX];
static struct store *rows;
static struct calls_batch *batch;
static struct calls_outcome outcome;
static struct wire_receipt fields[TURNS_CALLS_MAX];
static uint64_t end_ms; /* the expiry of "n" in the last outcome */

/* Adds 1 to "n", and then refuses or waits if the argument says so. */
static void add(kv_call *call)
{
    const kv_text sum = kv_call_decimal(call, kv_call_number(call, kv_call_get(call, "n")) + 1);
    kv_call_put(call, "n", sum);
    kv_call_signal(call, "added", 1);
    if (strcmp(kv_call_argument(call).data, "refuse") == 0) {
        kv_call_refuse(call, sum.data);
    }
    if (strcmp(kv_call_argument(call).data, "wait") == 0) {
        kv_call_again(call, "never");
    }
    kv_call_answer(call, sum);
}

/* "KEYS VALUE_BYTES ANSWER_BYTES": writes that many keys, of which the first has a value. */
static void fill(kv_call *call)
{
    for (int64_t i = text_number(kv_call_word(call, 0)); i > 0; i--) {
        const size_t size = i == 1 ? (size_t)text_number(kv_call_word(call, 1)) : 0;
        kv_call_put(call, kv_call_decimal(call, i).data, (kv_text){filler, size});
    }
    kv_call_answer(call, (kv_text){filler, (size_t)text_number(kv_call_word(call, 2))});
}

/* Each letter changes "n": with a TTL, keeping it, plainly, by removing it, or with a TTL of 0. */
static void change(kv_call *call)
{
    for (const char *letter = kv_call_argument(call).data; *letter != '\0'; letter++) {
        if (*letter == 't' || *letter == '0') {
            kv_call_put_ttl(call, "n", kv_text_of("1"), *letter == 't' ? 500 : 0);
        } else if (*letter == 'k') {
            kv_call_put_keep_ttl(call, "n", kv_text_of("1"));
        } else {
            kv_call_put(call, "n", *letter == 'p' ? kv_text_of("1") : (kv_text){0});
        }
    }
}

static bool read_row(const struct calls_batch *unused, kv_slice key, kv_slice *ret)
{
    struct kv_map_row row = {0};
    (void)unused;
    const bool exists = store_get(rows, key, &row);
    *ret = row.value;
    return exists;
}

static void begin(enum turns_mode mode, uint32_t width)
{
    if (batch != NULL) {
        calls_batch_free(batch);
    }
    batch = kv_alloc_zero(1, sizeof *batch);
    batch->tag = kv_slice_of_text("{t}");
    batch->timestamp.clock.value = 1000 * NOW_MS;
    batch->plan = (struct wire_plan){.mode = mode, .width = width, .module_count = 1};
    batch->read = read_row;
}

/* The slot 0 takes no receipt. */
static void ask(uint8_t slot, uint64_t number, const char *procedure, const char *argument)
{
    const uint32_t at = batch->plan.count++;
    fields[at] = wire_receipt_of((uint8_t[WIRE_RECEIPT_SLOT_BYTES]){slot}, number);
    batch->calls[at].asked =
        (struct wire_call){kv_slice_of_text(procedure), kv_slice_of_text(argument),
                           .receipt = slot == 0 ? (kv_slice){0} : wire_receipt_slice(&fields[at])};
}

static void run(void)
{
    static const kv_procedure procedures[] = {
        {"add", add}, {"fill", fill}, {"change", change}, {NULL, NULL}};
    static pthread_mutex_t latch = PTHREAD_MUTEX_INITIALIZER;
    struct calls_change row;
    calls_run(batch,
              &(struct calls_setting){.modules = {procedures}, .latch = &latch, .workers = 4});
    assert_true(calls_outcome_open(kv_buffer_slice(&batch->outcome), batch->tag, batch->plan.count,
                                   &outcome));
    while (calls_outcome_next_row(&outcome.rows, &row)) {
        if (wire_is_receipt(row.key)) {
            assert_int_equal(row.end_ms, NOW_MS + WIRE_RECEIPT_MS);
        } else {
            end_ms = row.end_ms;
        }
        store_put(rows, row.key, row.value, batch->timestamp);
    }
}

static const struct calls_end *alone(uint8_t slot, uint64_t number, const char *procedure,
                                     const char *argument)
{
    begin(TURNS_VERIFY, 1);
    ask(slot, number, procedure, argument);
    run();
    return &outcome.ends[0];
}

#define assert_end(expression, bits, answer)                                                       \
    do {                                                                                           \
        const struct calls_end *found = (expression);                                              \
        assert_int_equal(found->verdict, WIRE_VERDICT_OK);                                         \
        assert_int_equal(found->receipt, bits);                                                    \
        assert_true(kv_slice_equal(found->text, kv_slice_of_text(answer)));                        \
    } while (0)

CASE(copies_in_one_batch_run_once_in_every_mode)
{
    static const enum turns_mode modes[] = {TURNS_ORDER, TURNS_DECLARED, TURNS_TURNS, TURNS_VERIFY};
    enum { SLOTS = 8, COPIES = 4 };
    struct kv_buffer names = {0};
    wire_call_add_name(&names, kv_slice_of_text("n"), /* looks */ false);
    for (uint64_t round = 0; round < sizeof modes / sizeof modes[0]; round++) {
        uint32_t written = 0, repeated = 0;
        begin(modes[round], 4);
        for (uint32_t i = 0; i < SLOTS * COPIES; i++) {
            ask((uint8_t)(1 + i % SLOTS), round + 1, "add", "");
            batch->calls[i].asked.names = kv_buffer_slice(&names);
        }
        run();
        assert_false(modes[round] == TURNS_DECLARED && batch->redone);
        for (uint32_t i = 0; i < SLOTS * COPIES; i++) {
            written += outcome.ends[i].receipt == WRITTEN;
            repeated += outcome.ends[i].receipt == AGAIN && outcome.ends[i].signals.size == 0;
        }
        assert_int_equal(written, SLOTS);
        assert_int_equal(repeated, SLOTS * (COPIES - 1));
    }
    assert_end(alone(0, 0, "add", ""), 0, "33");
    assert_int_equal(store_count(rows), SLOTS + 1);
    kv_buffer_close(&names);
}

CASE(only_the_same_request_with_the_same_number_gets_the_stored_answer)
{
    struct calls_loan *loan = kv_alloc_zero(1, sizeof *loan);
    assert_end(alone(1, 255, "add", ""), WRITTEN, "1");
    assert_end(alone(1, 256, "add", ""), WRITTEN, "2");
    assert_int_equal(alone(1, 255, "add", "")->receipt, WIRE_RECEIPT_ANOTHER);
    assert_int_equal(alone(1, 256, "add", "other")->receipt, WIRE_RECEIPT_ANOTHER);
    assert_int_equal(alone(1, 256, "ad", "d")->receipt, WIRE_RECEIPT_ANOTHER);
    begin(TURNS_ORDER, 1);
    ask(1, 256, "add", "");
    loan->row.key = kv_slice_of_text("{other}key");
    batch->loans = loan;
    batch->loan_count = 1;
    run();
    assert_int_equal(outcome.ends[0].receipt, WIRE_RECEIPT_ANOTHER);
    assert_end(alone(1, 256, "add", ""), AGAIN, "2");
}

CASE(a_refusal_is_kept_without_its_changes_and_a_failure_that_may_pass_is_not)
{
    assert_end(alone(1, 1, "add", "refuse"), WRITTEN | WIRE_RECEIPT_DECLINED, "1");
    assert_int_equal(outcome.ends[0].signals.size, 0);
    assert_end(alone(0, 0, "add", ""), 0, "1");
    assert_end(alone(1, 1, "add", "refuse"), AGAIN | WIRE_RECEIPT_DECLINED, "1");
    assert_int_equal(alone(2, 1, "add", "wait")->verdict, CALLS_PARKED);
    assert_int_equal(alone(2, 1, "absent", "")->verdict, WIRE_VERDICT_UNSUPPORTED);
    assert_int_equal(alone(2, 1, "fill", "1025 0 0")->verdict, WIRE_VERDICT_TOO_LARGE);
    assert_int_equal(outcome.ends[0].receipt, 0);
    assert_end(alone(2, 1, "add", ""), WRITTEN, "2");
}

CASE(a_receipt_takes_nothing_from_the_limits_and_the_outcome_still_fits_a_settle)
{
    const size_t all_bytes = CALLS_VERIFIED_BYTES_MAX - strlen("{t}1") - WIRE_BODY_ITEM_BYTES_MAX;
    char argument[64];
    assert_int_equal(alone(1, 1, "fill", "1024 0 65536")->receipt, WRITTEN);
    assert_int_equal(alone(1, 1, "fill", "1024 0 65536")->text.size, 65536);
    assert_int_equal(alone(1, 2, "fill", "0 0 65537")->text.size, 65537);
    assert_end(alone(1, 2, "fill", "0 0 65537"), AGAIN | WIRE_RECEIPT_NO_TEXT, "");
    snprintf(argument, sizeof argument, "1 %zu 5001", all_bytes - 5000);
    assert_int_equal(alone(0, 0, "fill", argument)->verdict, WIRE_VERDICT_TOO_LARGE);
    snprintf(argument, sizeof argument, "1 %zu 5000", all_bytes - 5000);
    assert_int_equal(alone(1, 3, "fill", argument)->receipt, WRITTEN);
    assert_in_range(batch->outcome.size, all_bytes, KV_VALUE_BYTES_MAX);
    assert_end(alone(1, 3, "fill", argument), AGAIN | WIRE_RECEIPT_NO_TEXT, "");
    begin(TURNS_ORDER, 1);
    batch->plan.mode = TURNS_VERIFY;
    batch->in_order = true;
    for (uint8_t slot = 2; slot < TURNS_CALLS_MAX + 1; slot++) {
        ask(slot, 1, "fill", "0 0 0");
    }
    ask(1, 4, "fill", argument);
    run();
    assert_int_equal(outcome.ends[TURNS_CALLS_MAX - 1].verdict, CALLS_PUT_OFF);
}

CASE(a_row_keeps_the_expiry_that_the_call_or_an_earlier_one_has_left)
{
    static const struct {
        const char *first, *second;
        uint64_t end_ms;
    } table[] = {{"t", "", NOW_MS + 500},  {"k", "k", CALLS_END_KEPT},
                 {"tk", "", NOW_MS + 500}, {"t", "k", NOW_MS + 500},
                 {"k", "t", NOW_MS + 500}, {"t", "p", 0},
                 {"t", "pk", 0},           {"p", "k", 0},
                 {"t", "rk", 0},           {"tr", "k", 0},
                 {"t", "p0", NOW_MS + 500}};
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        begin(TURNS_ORDER, 2);
        ask(0, 0, "change", table[i].first);
        ask(0, 0, "change", table[i].second);
        run();
        assert_int_equal(end_ms, table[i].end_ms);
    }
    assert_int_equal(outcome.ends[1].verdict, WIRE_VERDICT_DECLINED);
}

static int setup(void **state)
{
    (void)state;
    rows = store_new();
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    calls_batch_free(batch);
    batch = NULL;
    store_destroy(&rows);
    return 0;
}

CASES_MAIN(setup, teardown)
