/* SPDX-License-Identifier: Apache-2.0 */
/* terminals: each sends its next request as soon as the last one has ended. A request that fails or
 * stays in doubt is counted, and never sent again. */
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "bench/load/interrupt.h"
#include "bench/tpcc/tpcc.h"
#include "multicast/base/assert.h"
#include "multicast/base/clock.h"

/* The main thread looks for the end of the run at this interval. */
#define TICK_US 10000

/* This keeps a terminal from spinning if the store refuses it at once. */
#define PAUSE_AFTER_FAILURE_US 10000

struct shared {
    struct tpcc_run *run;
    pthread_mutex_t mutex; /* guards the run's results */
    atomic_bool is_over;
};

struct terminal {
    struct shared *shared;
    int64_t number;
    struct tpcc_tx *tx;
    pthread_t thread;
    struct tpcc_request request;
    int64_t attempts;
};

static bool is_remote(const struct tpcc_request *request)
{
    for (uint32_t i = 0; i < request->line_count; i++) {
        if (request->lines[i].supplier != request->warehouse) {
            return true;
        }
    }
    return request->customer.warehouse != request->warehouse;
}

static enum tpcc_outcome attempt(struct tpcc_tx *tx, void *context)
{
    struct terminal *terminal = context;
    int64_t answer = 0;
    terminal->attempts++;
    return tpcc_execute(tx, &terminal->request, &answer);
}

static enum tpcc_outcome transact(struct terminal *terminal)
{
    const struct tpcc_run *run = terminal->shared->run;
    const enum tpcc_kind kind = terminal->request.kind;
    const bool reads = kind == TPCC_ORDER_STATUS || kind == TPCC_STOCK_LEVEL;
    if (run->settings.runs_as != TPCC_INTERACTIVE) {
        terminal->attempts++;
        return run->store->call(terminal->tx, run->settings.runs_as, &terminal->request);
    }
    return run->store->transact(terminal->tx, reads ? TPCC_READ_ONLY : TPCC_READ_WRITE, attempt,
                                terminal);
}

/* Clause 2.7.4.1 of TPC-C lets a delivery take up to ten transactions. They count as one, with the
 * retries of all. */
static enum tpcc_outcome serve(struct terminal *terminal)
{
    const struct tpcc_run *run = terminal->shared->run;
    struct tpcc_request *request = &terminal->request;
    request->is_by_district = request->kind == TPCC_DELIVERY && run->settings.is_by_district;
    for (int64_t done = 1;; done++) {
        const enum tpcc_outcome outcome = transact(terminal);
        if (!request->is_by_district || done == TPCC_DISTRICTS || outcome != TPCC_COMMITTED) {
            return outcome;
        }
        request->district = request->district % TPCC_DISTRICTS + 1;
        terminal->attempts--;
    }
}

static void record(struct terminal *terminal, enum tpcc_outcome outcome, uint64_t latency_us)
{
    struct shared *shared = terminal->shared;
    struct tpcc_run *run = shared->run;
    const struct tpcc_request *request = &terminal->request;
    const struct tpcc_receipt receipt = {(uint8_t)request->kind, (uint8_t)outcome};
    struct tpcc_figures *figures = &run->figures[request->kind][is_remote(request)];
    pthread_mutex_lock(&shared->mutex);
    kv_buffer_append(&run->receipts[terminal->number], &receipt, sizeof receipt);
    figures->outcomes[outcome]++;
    figures->attempts += terminal->attempts;
    bench_histogram_add(&figures->latencies_us, latency_us);
    if (terminal->tx->met_damage) {
        tpcc_note_violation(run, terminal->tx->error);
        shared->is_over = true;
    } else if (outcome == TPCC_COMMITTED || outcome == TPCC_ROLLED_BACK) {
        run->completed += !shared->is_over;
    } else if (run->first_failure[0] == '\0') {
        memcpy(run->first_failure, terminal->tx->error, sizeof run->first_failure);
    }
    pthread_mutex_unlock(&shared->mutex);
}

static void *run_terminal(void *context)
{
    struct terminal *terminal = context;
    const struct tpcc_run *run = terminal->shared->run;
    struct tpcc_request *request = &terminal->request;
    int64_t id = run->number * TPCC_IDS_PER_RUN + terminal->number;
    struct kv_prng prng;
    kv_prng_init(&prng, run->settings.seed * TPCC_TERMINALS_MAX + (uint64_t)id);
    for (; !terminal->shared->is_over; id += TPCC_TERMINALS_MAX) {
        tpcc_draw_request(&prng, &run->settings, terminal->number, request);
        request->id = id;
        request->time = (int64_t)(kv_unix_us() / KV_US_PER_S);
        terminal->attempts = 0;
        const uint64_t began_us = kv_monotonic_us();
        const enum tpcc_outcome outcome = serve(terminal);
        record(terminal, outcome, kv_monotonic_us() - began_us);
        if (outcome == TPCC_FAILED) {
            usleep(PAUSE_AFTER_FAILURE_US);
        }
    }
    return NULL;
}

static void await_end(struct shared *shared, uint64_t began_us)
{
    const struct tpcc_run *run = shared->run;
    int64_t seconds = 0;
    while (seconds < run->settings.seconds && !*run->interrupted && !shared->is_over) {
        usleep(TICK_US);
        const int64_t before = seconds;
        seconds = (int64_t)((kv_monotonic_us() - began_us) / KV_US_PER_S);
        if (run->settings.wants_progress && seconds > before) {
            pthread_mutex_lock(&shared->mutex);
            const int64_t completed = run->completed;
            pthread_mutex_unlock(&shared->mutex);
            fprintf(stderr, "kvbench: %" PRId64 " s, %" PRId64 " transactions\n", seconds,
                    completed);
        }
    }
}

static int64_t count_log_entries(const struct tpcc_run *run)
{
    return run->store->count_log_entries == NULL ? -1 : run->store->count_log_entries(run->tx);
}

static enum bench_end measure(struct shared *shared, struct terminal *terminals, int64_t count)
{
    struct tpcc_run *run = shared->run;
    const int64_t entries_before = count_log_entries(run);
    const uint64_t began_us = kv_monotonic_us();
    int64_t started = 0;
    bench_end_setup();
    for (; started < count; started++) {
        struct terminal *terminal = &terminals[started];
        const int error = pthread_create(&terminal->thread, NULL, run_terminal, terminal);
        if (error != 0) {
            fprintf(stderr, "kvbench: cannot start a thread: %s; lower --terminals\n",
                    strerror(error));
            shared->is_over = true;
            break;
        }
    }
    await_end(shared, began_us);
    shared->is_over = true;
    run->runtime_us = kv_monotonic_us() - began_us;
    for (int64_t i = 0; i < started; i++) {
        pthread_join(terminals[i].thread, NULL);
    }
    const int64_t entries = count_log_entries(run);
    if (entries_before >= 0 && entries >= entries_before) {
        run->log_entries = entries - entries_before;
    }
    return started == count ? BENCH_END_OK : BENCH_END_UNAVAILABLE;
}

/* Each terminal connects to every node, which soon exceeds the usual limit of 1024. */
static void allow_more_files(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

enum bench_end tpcc_run_terminals(struct tpcc_run *run)
{
    const struct tpcc_settings *settings = &run->settings;
    const int64_t count = settings->sizes.warehouses * settings->terminals;
    KV_ASSERT(count >= 1 && count <= TPCC_TERMINALS_MAX);
    struct shared shared = {.run = run, .mutex = PTHREAD_MUTEX_INITIALIZER};
    struct terminal *terminals = kv_alloc_zero((size_t)count, sizeof *terminals);
    enum bench_end end = BENCH_END_OK;
    allow_more_files();
    for (int64_t i = 0; i < count && end == BENCH_END_OK; i++) {
        terminals[i] = (struct terminal){.shared = &shared, .number = i};
        end = run->store->connect(settings, settings->timeout_ms, &terminals[i].tx);
    }
    if (end == BENCH_END_OK) {
        end = measure(&shared, terminals, count);
    }
    for (int64_t i = 0; i < count && terminals[i].tx != NULL; i++) {
        run->store->disconnect(terminals[i].tx);
    }
    kv_free(terminals);
    return end;
}
