/* SPDX-License-Identifier: Apache-2.0 */
/* Calls that run ahead give the result of log order (protocol/calls.md, RA1 to RA4). */
#include <sched.h>
#include <semaphore.h>

#include "multicast/base/assert.h"
#include "partition/calls/calls_run.h"
#include "tests/support/cases.h"
#include "tests/support/text_number.h"

#define WORKERS     8
#define SEEDS       100
#define BLOCK_BYTES ((size_t)20 * 1024 * 1024)

static atomic_uint runs, torn, holders, holders_max;
static sem_t arrived;
static struct calls_batch *running;

static const char *row_of(kv_call *call, uint64_t rows)
{
    return kv_call_decimal(call, (int64_t)(kv_call_random(call) % rows)).data;
}

/* The rows "a" and "b" always change together. */
static void use_pair(kv_call *call)
{
    const int64_t a = text_number(kv_call_look(call, "a"));
    (void)sched_yield();
    torn += text_number(kv_call_look(call, "b")) != a;
    if (kv_call_random(call) % 2 == 0) {
        kv_call_put(call, "a", kv_call_decimal(call, a + 1));
        kv_call_put(call, "b", kv_call_decimal(call, a + 1));
    }
}

/* A random program, whose path depends on what it reads. The argument is the number of rows. */
static void wander(kv_call *call)
{
    const uint64_t rows = (uint64_t)text_number(kv_call_argument(call));
    int64_t sum = 0;
    KV_ASSERT(rows > 0);
    runs++;
    for (uint64_t steps = kv_call_random(call) % 8; steps > 0; steps--) {
        const uint64_t step = (kv_call_random(call) + (uint64_t)sum) % 64;
        if (step < 16) {
            sum += text_number(kv_call_get(call, row_of(call, rows)));
        } else if (step < 28) {
            sum += text_number(kv_call_look(call, row_of(call, rows)));
        } else if (step < 44) {
            kv_call_put(call, row_of(call, rows), kv_call_decimal(call, sum % 1000 + 1));
        } else if (step < 48) {
            kv_call_remove(call, row_of(call, rows));
        } else if (step < 56) {
            use_pair(call);
        } else if (step < 60) {
            kv_call_signal(call, row_of(call, rows), 1);
        } else if (step == 60) {
            kv_call_again(call, row_of(call, rows));
        } else if (step == 61) {
            kv_call_refuse(call, "no");
        } else if (step == 62) { /* A few of these fill the batch, which puts the rest off. */
            kv_call_answer(call, (kv_text){kv_call_memory(call, 1000000), 1000000});
            return;
        }
        (void)sched_yield();
    }
    kv_call_answer(call, kv_call_decimal(call, sum));
}

/* The first call ends only when all others have begun. */
static void meet(kv_call *call)
{
    const bool is_first = text_number(kv_call_argument(call)) == 0;
    (void)kv_call_get(call, kv_call_argument(call).data);
    for (uint32_t i = 1; is_first && i < running->plan.count; i++) {
        while (sem_wait(&arrived) != 0) {
        }
    }
    if (!is_first) {
        (void)sem_post(&arrived);
    }
}

/* Each call holds a block until it ends. The first one waits until the others have had time to. */
static void hold(kv_call *call)
{
    if (text_number(kv_call_argument(call)) == 0) {
        while (holders < CALLS_AHEAD_BYTES_MAX / BLOCK_BYTES) {
            (void)sched_yield();
        }
        for (uint32_t i = 0; i < 2000; i++) {
            (void)sched_yield();
        }
        holders_max = holders;
        return;
    }
    (void)kv_call_memory(call, BLOCK_BYTES);
    holders++;
}

static void cancel(kv_call *call)
{
    (void)call;
    runs++;
    running->cancelled = true;
}

static bool read_row(const struct calls_batch *batch, kv_slice key, kv_slice *ret)
{
    *ret = kv_slice_of_text("7");
    return key.size > batch->tag.size + 1;
}

/* Without an argument, each call gets its number. The caller frees the batch. */
static struct calls_batch *run(const char *procedure, const char *argument, uint64_t seed,
                               uint32_t workers)
{
    static const kv_procedure procedures[] = {
        {"wander", wander}, {"meet", meet}, {"hold", hold}, {"cancel", cancel}, {NULL, NULL}};
    static pthread_mutex_t latch = PTHREAD_MUTEX_INITIALIZER;
    static char numbers[TURNS_CALLS_MAX][4];
    running = kv_alloc_zero(1, sizeof *running);
    running->tag = kv_slice_of_text("{t}");
    running->plan = (struct wire_plan){
        .mode = TURNS_ORDER, .width = TURNS_WIDTH_MAX, .count = TURNS_CALLS_MAX, .module_count = 1};
    running->read = read_row;
    for (uint32_t i = 0; i < TURNS_CALLS_MAX; i++) {
        (void)snprintf(numbers[i], sizeof numbers[i], "%u", i);
        running->calls[i].timestamp.clock.value = seed * TURNS_CALLS_MAX + i;
        running->calls[i].asked =
            (struct wire_call){.procedure = kv_slice_of_text(procedure),
                               .argument = kv_slice_of_text(argument ? argument : numbers[i])};
    }
    calls_run(running, &(struct calls_setting){
                           .modules = {procedures}, .latch = &latch, .workers = workers});
    assert_int_equal(running->ran_ahead, workers > 1);
    return running;
}

CASE(random_programs_give_the_outcome_of_log_order_and_see_no_torn_state)
{
    static const char *const rows[] = {"1", "12", "200", "5000"};
    uint32_t repeats = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct calls_batch *serial = run("wander", rows[seed % 4], seed, 1);
        const uint32_t needed = atomic_exchange(&runs, 0);
        struct calls_batch *ahead = run("wander", rows[seed % 4], seed, 2 + (uint32_t)seed % 15);
        repeats += atomic_exchange(&runs, 0) - needed;
        assert_true(
            kv_slice_equal(kv_buffer_slice(&serial->outcome), kv_buffer_slice(&ahead->outcome)));
        calls_batch_free(serial);
        calls_batch_free(ahead);
    }
    assert_int_equal(torn, 0);
    assert_true(repeats > 0);
}

CASE(a_long_call_does_not_keep_later_ones_from_computing)
{
    assert_int_equal(sem_init(&arrived, 0, 0), 0);
    calls_batch_free(run("meet", NULL, 1, 2));
    assert_int_equal(sem_destroy(&arrived), 0);
}

CASE(the_calls_ahead_hold_a_bounded_amount_of_memory)
{
    calls_batch_free(run("hold", NULL, 1, WORKERS));
    assert_int_equal(holders_max, CALLS_AHEAD_BYTES_MAX / BLOCK_BYTES);
    assert_int_equal(holders, TURNS_CALLS_MAX - 1);
}

CASE(no_call_begins_in_a_batch_that_is_cancelled)
{
    for (uint32_t workers = 1; workers <= WORKERS; workers *= WORKERS) {
        runs = 0;
        calls_batch_free(run("cancel", NULL, 1, workers));
        assert_in_range(runs, 1, workers);
    }
}

CASES_MAIN(NULL, NULL)
