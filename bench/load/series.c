/* SPDX-License-Identifier: Apache-2.0 */
/* Counting outcomes. */
#include "bench/load/series.h"

#include <inttypes.h>
#include <pthread.h>
#include <string.h>
#include <time.h>

#include "multicast/base/assert.h"
#include "multicast/base/bytes.h"
#include "multicast/base/clock.h"

enum bench_outcome bench_outcome_of(kv_status status)
{
    switch (status) {
#define X(NAME, code, text)                                                                        \
    case KV_##NAME:                                                                                \
        return BENCH_OUTCOME_##NAME;
        KV_STATUS_MAP(X)
#undef X
    }
    KV_UNREACHABLE();
}

const char *bench_outcome_name(enum bench_outcome outcome)
{
    static const char *const names[BENCH_OUTCOMES] = {
#define X(NAME, code, text) #NAME,
        KV_STATUS_MAP(X)
#undef X
            "CORRUPT",
    };

    KV_ASSERT(outcome < BENCH_OUTCOMES);
    return names[outcome];
}

const char *bench_outcome_text(enum bench_outcome outcome)
{
    static const char *const texts[BENCH_OUTCOMES] = {
#define X(NAME, code, text) text,
        KV_STATUS_MAP(X)
#undef X
            "the answer is not what was written under that key",
    };

    KV_ASSERT(outcome < BENCH_OUTCOMES);
    return texts[outcome];
}

void bench_series_add(struct bench_series *series, enum bench_outcome outcome, uint64_t latency_us)
{
    bool ok = outcome == BENCH_OUTCOME_OK;

    KV_ASSERT(outcome < BENCH_OUTCOMES);
    bench_histogram_add(ok ? &series->ok : &series->failed, latency_us);
    series->outcomes[outcome]++;
}

void bench_series_merge(struct bench_series *series, const struct bench_series *more)
{
    bench_histogram_merge(&series->ok, &more->ok);
    bench_histogram_merge(&series->failed, &more->failed);
    for (int i = 0; i < BENCH_OUTCOMES; i++) {
        series->outcomes[i] += more->outcomes[i];
    }
}

void bench_measures_merge(struct bench_measures *measures, const struct bench_measures *more)
{
    for (int i = 0; i < BENCH_OPS; i++) {
        bench_series_merge(&measures->series[i], &more->series[i]);
        bench_histogram_merge(&measures->service[i], &more->service[i]);
    }
    bench_histogram_merge(&measures->all, &more->all);
    bench_series_merge(&measures->multi, &more->multi);
    bench_timeline_merge(&measures->timeline, &more->timeline);
    measures->unsent += more->unsent;
    measures->operations += more->operations;
    measures->failed += more->failed;
    measures->ordered += more->ordered;
}

void bench_measures_close(struct bench_measures *measures)
{
    bench_timeline_close(&measures->timeline);
}

/* A worker's series are swapped for empty ones, so it never waits for a merge. */
struct bench_status {
    struct bench_series *empty, *sum; /* These two, and each `recent`, have BENCH_OPS elements. */
    uint32_t worker_count;
    struct share {
        pthread_mutex_t mutex;
        struct bench_series *recent;
    } * shares;
};

struct bench_status *bench_status_open(uint32_t worker_count)
{
    struct bench_status *status = kv_alloc_zero(1, sizeof *status);
    status->empty = kv_alloc_zero(BENCH_OPS, sizeof *status->empty);
    status->sum = kv_alloc_zero(BENCH_OPS, sizeof *status->sum);
    status->shares = kv_alloc_zero(worker_count, sizeof *status->shares);
    status->worker_count = worker_count;
    for (uint32_t i = 0; i < worker_count; i++) {
        pthread_mutex_init(&status->shares[i].mutex, NULL);
        status->shares[i].recent = kv_alloc_zero(BENCH_OPS, sizeof *status->empty);
    }
    return status;
}

void bench_status_close(struct bench_status **status)
{
    if (*status == NULL) {
        return;
    }
    for (uint32_t i = 0; i < (*status)->worker_count; i++) {
        pthread_mutex_destroy(&(*status)->shares[i].mutex);
        kv_free((*status)->shares[i].recent);
    }
    kv_free((*status)->shares);
    kv_free((*status)->sum);
    kv_free((*status)->empty);
    kv_free(*status);
    *status = NULL;
}

void bench_status_add(struct bench_status *status, uint32_t worker, enum bench_op op,
                      enum bench_outcome outcome, uint64_t latency_us)
{
    struct share *share = &status->shares[worker];
    pthread_mutex_lock(&share->mutex);
    bench_series_add(&share->recent[op], outcome, latency_us);
    pthread_mutex_unlock(&share->mutex);
}

static void collect(struct bench_status *status, struct share *share)
{
    pthread_mutex_lock(&share->mutex);
    struct bench_series *taken = share->recent;
    share->recent = status->empty;
    pthread_mutex_unlock(&share->mutex);
    for (enum bench_op op = 0; op < BENCH_OPS; op++) {
        if (taken[op].ok.count + taken[op].failed.count > 0) {
            bench_series_merge(&status->sum[op], &taken[op]);
            memset(&taken[op], 0, sizeof taken[op]);
        }
    }
    status->empty = taken;
}

static void write_part(FILE *out, enum bench_op op, const char *suffix,
                       const struct bench_histogram *part)
{
    if (part->count == 0) {
        return;
    }
    fprintf(out,
            "[%s%s: Count=%" PRIu64 ", Max=%" PRIu64 ", Min=%" PRIu64 ", Avg=%.2f, 90=%" PRIu64
            ", 99=%" PRIu64 ", 99.9=%" PRIu64 ", 99.99=%" PRIu64 "] ",
            bench_op_name(op), suffix, part->count, part->max, part->min,
            bench_histogram_mean(part), bench_histogram_quantile(part, 9000),
            bench_histogram_quantile(part, 9900), bench_histogram_quantile(part, 9990),
            bench_histogram_quantile(part, 9999));
}

void bench_status_write(struct bench_status *status, FILE *out, uint64_t seconds,
                        uint64_t operations, double current_rate)
{
    const uint64_t now_ms = kv_unix_us() / 1000;
    const time_t now_s = (time_t)(now_ms / 1000);
    struct tm local;
    char date[32] = "";
    for (uint32_t i = 0; i < status->worker_count; i++) {
        collect(status, &status->shares[i]);
    }
    (void)strftime(date, sizeof date, "%Y-%m-%d %H:%M:%S", localtime_r(&now_s, &local));
    fprintf(out, "%s:%03" PRIu64 " %" PRIu64 " sec: %" PRIu64 " operations; %.2f current ops/sec; ",
            date, now_ms % 1000, seconds, operations, current_rate);
    for (enum bench_op op = 0; op < BENCH_OPS; op++) {
        write_part(out, op, "", &status->sum[op].ok);
        write_part(out, op, "-FAILED", &status->sum[op].failed);
    }
    fputc('\n', out);
    memset(status->sum, 0, BENCH_OPS * sizeof *status->sum);
}
