/* SPDX-License-Identifier: Apache-2.0 */
/* report: prints a run's figures as a table or as JSON, and its failures on stderr. */
#include <inttypes.h>
#include <jansson.h>

#include "bench/tpcc/tpcc.h"

#define NOTICE "Derived from TPC-C, and not comparable with published TPC-C results."

/* The report has a line for each kind, local and remote, and one for all together. */
struct summary {
    int count;
    struct {
        char name[32];
        const struct tpcc_figures *figures;
    } lines[2 * TPCC_KINDS + 1];
    struct tpcc_figures all;
    double throughput, log_entries;
};

static double ratio(int64_t amount, uint64_t count)
{
    return count == 0 ? 0 : (double)amount / (double)count;
}

static void add_line(struct summary *summary, const char *name, bool is_remote,
                     const struct tpcc_figures *figures)
{
    if (figures->latencies_us.count > 0) {
        snprintf(summary->lines[summary->count].name, sizeof summary->lines[0].name, "%s%s", name,
                 is_remote ? "-remote" : "");
        summary->lines[summary->count++].figures = figures;
    }
}

static void summarize(const struct tpcc_run *run, struct summary *summary)
{
    for (int kind = 0; kind < TPCC_KINDS; kind++) {
        for (int remote = 0; remote < 2; remote++) {
            const struct tpcc_figures *figures = &run->figures[kind][remote];
            add_line(summary, tpcc_kind_names[kind], remote, figures);
            for (int outcome = 0; outcome < TPCC_OUTCOMES; outcome++) {
                summary->all.outcomes[outcome] += figures->outcomes[outcome];
            }
            summary->all.attempts += figures->attempts;
            bench_histogram_merge(&summary->all.latencies_us, &figures->latencies_us);
        }
    }
    add_line(summary, "all", false, &summary->all);
    summary->throughput = 1e6 * ratio(run->completed, run->runtime_us);
    summary->log_entries = ratio(run->log_entries, summary->all.latencies_us.count);
}

static void print_plain(const struct tpcc_run *run, const struct summary *summary)
{
    const struct tpcc_sizes *sizes = &run->settings.sizes;
    printf(NOTICE "\nwarehouses: %" PRId64 "; terminals for each: %" PRId64
                  "; customers in a district: %" PRId64 "; items: %" PRId64 "\n\n",
           sizes->warehouses, run->settings.terminals, sizes->customers, sizes->items);
    if (summary->count > 0) {
        printf("%-16s %10s %12s %7s %9s %9s %8s %8s %8s\n", "kind", "committed", "rolled back",
               "failed", "in doubt", "attempts", "p50 ms", "p99 ms", "max ms");
    }
    for (int i = 0; i < summary->count; i++) {
        const struct tpcc_figures *figures = summary->lines[i].figures;
        const struct bench_histogram *latencies = &figures->latencies_us;
        printf("%-16s %10" PRId64 " %12" PRId64 " %7" PRId64 " %9" PRId64
               " %9.2f %8.1f %8.1f %8.1f\n",
               summary->lines[i].name, figures->outcomes[TPCC_COMMITTED],
               figures->outcomes[TPCC_ROLLED_BACK], figures->outcomes[TPCC_FAILED],
               figures->outcomes[TPCC_IN_DOUBT], ratio(figures->attempts, latencies->count),
               (double)bench_histogram_quantile(latencies, 5000) / 1000,
               (double)bench_histogram_quantile(latencies, 9900) / 1000,
               (double)latencies->max / 1000);
    }
    if (summary->count > 0) {
        printf("\ntransactions a second: %.0f\n", summary->throughput);
    }
    if (run->log_entries >= 0) {
        printf("log entries a transaction: %.2f\n", summary->log_entries);
    }
    if (run->violation_count > 0) {
        printf("check: FAILED; violations: %" PRId64 "\n", run->violation_count);
    } else {
        puts(run->is_checked ? "check: passed" : "check: not done");
    }
}

static void set_number(json_t *object, const char *name, int64_t number)
{
    json_object_set_new(object, name, json_integer(number));
}

static json_t *json_of_figures(const struct tpcc_figures *figures)
{
    const struct bench_histogram *latencies = &figures->latencies_us;
    json_t *object = json_object();
    set_number(object, "count", (int64_t)latencies->count);
    set_number(object, "committed", figures->outcomes[TPCC_COMMITTED]);
    set_number(object, "rolled_back", figures->outcomes[TPCC_ROLLED_BACK]);
    set_number(object, "failed", figures->outcomes[TPCC_FAILED]);
    set_number(object, "in_doubt", figures->outcomes[TPCC_IN_DOUBT]);
    set_number(object, "attempts", figures->attempts);
    set_number(object, "p50_us", (int64_t)bench_histogram_quantile(latencies, 5000));
    set_number(object, "p99_us", (int64_t)bench_histogram_quantile(latencies, 9900));
    set_number(object, "max_us", (int64_t)latencies->max);
    return object;
}

static void print_json(const struct tpcc_run *run, const struct summary *summary)
{
    json_t *kinds = json_object();
    for (int i = 0; i < summary->count; i++) {
        json_object_set_new(kinds, summary->lines[i].name,
                            json_of_figures(summary->lines[i].figures));
    }
    json_t *entries = run->log_entries < 0 ? json_null() : json_real(summary->log_entries);
    json_t *report = json_pack("{ss sb sb sf so so}", "notice", NOTICE, "correct",
                               run->is_checked && run->violation_count == 0, "interrupted",
                               *run->interrupted != 0, "throughput", summary->throughput,
                               "log_entries_per_transaction", entries, "by_kind", kinds);
    set_number(report, "violations", run->violation_count);
    set_number(report, "runtime_us", (int64_t)run->runtime_us);
    set_number(report, "warehouses", run->settings.sizes.warehouses);
    set_number(report, "terminals", run->settings.terminals);
    set_number(report, "customers", run->settings.sizes.customers);
    set_number(report, "items", run->settings.sizes.items);
    (void)json_dumpf(report, stdout, JSON_COMPACT | JSON_REAL_PRECISION(6));
    putchar('\n');
    json_decref(report);
}

void tpcc_report(const struct tpcc_run *run)
{
    struct summary *summary = kv_alloc_zero(1, sizeof *summary);
    if (run->first_failure[0] != '\0') {
        fprintf(stderr, "kvbench: the first transaction that failed: %s\n", run->first_failure);
    }
    for (int i = 0; i < run->violation_count && i < TPCC_VIOLATIONS_SHOWN; i++) {
        fprintf(stderr, "kvbench: inconsistent: %s\n", run->violations[i]);
    }
    summarize(run, summary);
    if (run->settings.wants_json) {
        print_json(run, summary);
    } else {
        print_plain(run, summary);
    }
    kv_free(summary);
}
