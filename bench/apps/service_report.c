/* SPDX-License-Identifier: Apache-2.0 */
/* What an application has done, as lines or as JSON. */
#include <inttypes.h>
#include <jansson.h>

#include "bench/apps/service.h"
#include "multicast/base/bytes.h"

double service_per(uint64_t part, uint64_t whole)
{
    return whole == 0 ? 0 : (double)part / (double)whole;
}

static void report_plain(FILE *out, const struct service_settings *settings,
                         const struct service_result *result)
{
    uint64_t done = 0;

    for (uint32_t i = 0; result->op_names[i] != NULL; i++) {
        const struct bench_series *series = &result->series[i];

        done += series->ok.count;
        if (series->ok.count + series->failed.count == 0) {
            continue;
        }
        fprintf(out,
                "%-10s %10" PRIu64 " ok, p50 %" PRIu64 " us, p99 %" PRIu64 " us, p99.9 %" PRIu64
                " us, max %" PRIu64 " us",
                result->op_names[i], series->ok.count, bench_histogram_quantile(&series->ok, 5000),
                bench_histogram_quantile(&series->ok, 9900),
                bench_histogram_quantile(&series->ok, 9990), series->ok.max);
        if (result->partitions[i] > 0) {
            fprintf(out, ", %.2f partitions", service_per(result->partitions[i], series->ok.count));
        }
        fputc('\n', out);
        for (int outcome = 0; outcome < BENCH_OUTCOMES; outcome++) {
            if (outcome != BENCH_OUTCOME_OK && series->outcomes[outcome] > 0) {
                fprintf(out, "%-10s %10" PRIu64 " %s\n", "", series->outcomes[outcome],
                        bench_outcome_name((enum bench_outcome)outcome));
            }
        }
    }
    fprintf(out, "%-10s %10.0f operations/s of %u clients, for %.1f s\n", "together",
            1e6 * service_per(done, result->runtime_us), settings->clients,
            (double)result->runtime_us / 1e6);
    for (uint32_t i = 0; i < settings->fault_count; i++) {
        const struct bench_fault *fault = &settings->faults[i];

        fprintf(out, "%-10s %s %u at %.3f s: %s\n", "fault", bench_fault_name(fault->verb),
                fault->node, (double)fault->at_ms / 1e3,
                !result->faults[i].done         ? "the run had ended"
                : result->faults[i].status == 0 ? "done"
                                                : "failed");
    }
    const char *name;
    json_t *value;
    json_object_foreach(result->fields, name, value)
    {
        if (json_is_string(value)) {
            fprintf(out, "%-24s %s\n", name, json_string_value(value));
        } else {
            fprintf(out, "%-24s %.*f\n", name, json_is_real(value) ? 2 : 0,
                    json_number_value(value));
        }
    }
    fprintf(out, "%-10s %" PRIu64 "\n", "seed", settings->seed);
    fprintf(out, "%-10s %s\n", "verdict", result->verdict);
}

static void set(json_t *object, const char *name, json_t *value)
{
    (void)json_object_set_new(object, name, value);
}

static json_t *integer(uint64_t number)
{
    return json_integer((json_int_t)number);
}

static json_t *series_json(const struct bench_series *series, uint64_t partitions, uint64_t several)
{
    json_t *json = json_object();

    set(json, "ok", integer(series->ok.count));
    set(json, "mean_us", json_real(bench_histogram_mean(&series->ok)));
    set(json, "p50_us", integer(bench_histogram_quantile(&series->ok, 5000)));
    set(json, "p95_us", integer(bench_histogram_quantile(&series->ok, 9500)));
    set(json, "p99_us", integer(bench_histogram_quantile(&series->ok, 9900)));
    set(json, "p99_9_us", integer(bench_histogram_quantile(&series->ok, 9990)));
    set(json, "p99_99_us", integer(bench_histogram_quantile(&series->ok, 9999)));
    set(json, "max_us", integer(series->ok.max));
    set(json, "partitions", json_real(service_per(partitions, series->ok.count)));
    set(json, "several_percent", json_real(100 * service_per(several, series->ok.count)));
    for (int outcome = 0; outcome < BENCH_OUTCOMES; outcome++) {
        if (outcome != BENCH_OUTCOME_OK && series->outcomes[outcome] > 0) {
            set(json, bench_outcome_name((enum bench_outcome)outcome),
                integer(series->outcomes[outcome]));
        }
    }
    return json;
}

/* Adds to an interval of the timeline how many partitions its operations were on. */
static void set_partitions(json_t *json, const char *const *op_names,
                           const struct service_interval *interval)
{
    json_t *partitions = json_object();
    uint64_t ok = 0;

    for (uint32_t i = 0; op_names[i] != NULL; i++) {
        ok += interval->ok[i];
        if (interval->ok[i] > 0) {
            set(partitions, op_names[i],
                json_real(service_per(interval->partitions[i], interval->ok[i])));
        }
    }
    set(json, "several_percent",
        ok > 0 ? json_real(100 * service_per(interval->several, ok)) : json_null());
    set(json, "partitions", partitions);
}

/* All kinds of operations together. */
static void set_totals(json_t *json, const struct service_result *result)
{
    struct bench_series *all = kv_alloc_zero(1, sizeof *all);
    uint64_t partitions = 0, several = 0;

    for (uint32_t i = 0; result->op_names[i] != NULL; i++) {
        bench_series_merge(all, &result->series[i]);
        partitions += result->partitions[i];
        several += result->several[i];
    }
    set(json, "all", series_json(all, partitions, several));
    set(json, "failed", integer(all->failed.count));
    kv_free(all);
}

/* The faults that were injected and the changes of communities. */
static json_t *events_json(const struct service_settings *settings,
                           const struct service_result *result)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < settings->fault_count; i++) {
        const struct bench_fault *fault = &settings->faults[i];

        if (result->faults[i].done) {
            json_t *what = json_sprintf("%s %u", bench_fault_name(fault->verb), fault->node);

            (void)json_array_append_new(
                array, json_pack("{so so}", "at_ms", integer(fault->at_ms), "what", what));
        }
    }
    for (uint32_t i = 1; i <= result->regroups; i++) {
        json_t *at_ms = integer(i * settings->regroup_ms);

        (void)json_array_append_new(array, json_pack("{so ss}", "at_ms", at_ms, "what", "regroup"));
    }
    return array;
}

static json_t *timeline_json(const struct service_settings *settings,
                             const struct service_result *result)
{
    json_t *array = json_array();

    for (uint32_t i = 0; i < result->timeline.count; i++) {
        const struct bench_interval *interval = &result->timeline.intervals[i];
        json_t *json = json_object();

        set(json, "second", integer(i * bench_interval_seconds(settings->seconds)));
        set(json, "operations", integer(interval->operations));
        set(json, "failed", integer(interval->failed));
        set(json, "p50_us", integer(bench_interval_quantile(interval, 5000)));
        set(json, "p99_us", integer(bench_interval_quantile(interval, 9900)));
        set(json, "max_us", integer(interval->max_us));
        set(json, "keys_away",
            result->keys_away[i] < 0 ? json_null() : json_integer(result->keys_away[i]));
        set_partitions(json, result->op_names, &result->intervals[i]);
        (void)json_array_append_new(array, json);
    }
    return array;
}

/* The options that shape the load, besides those at the top of the result. The prefix only does so
 * if it puts the keys into one tag. */
static json_t *settings_json(const struct service_settings *settings)
{
    static const char *const policies[] = {[KV_POLICY_DEFAULT] = "exchange",
                                           [KV_POLICY_EXCHANGE] = "exchange",
                                           [KV_POLICY_MOVE] = "move",
                                           [KV_POLICY_BORROW] = "borrow"};
    json_t *json = json_object();

    set(json, "seconds", integer(settings->seconds));
    set(json, "policy", json_string(policies[settings->policy]));
    set(json, "timeout_ms", integer(settings->timeout_ms));
    set(json, "tagged", json_boolean(settings->prefix != NULL && settings->prefix[0] == '{'));
    if (settings->kind == SERVICE_BANK) {
        set(json, "accounts", integer(settings->accounts));
        set(json, "audits_percent", integer(settings->audits_percent));
        set(json, "interactive", integer(settings->interactive));
        set(json, "moves_per_second", integer(settings->moves_per_second));
        set(json, "pairs", json_boolean(settings->pairs));
    } else if (settings->kind == SERVICE_CHIRPER) {
        set(json, "follows", integer(settings->follows));
        set(json, "regroup_ms", integer(settings->regroup_ms));
    }
    return json;
}

json_t *service_result_json(const struct service_settings *settings,
                            const struct service_result *result)
{
    json_t *json = json_object(), *operations = json_object();
    uint64_t done = 0;
    bool counts = settings->kind == SERVICE_COUNTER;
    bool sells = settings->kind == SERVICE_SHOPS;

    set(json, "tool",
        json_string(settings->kind == SERVICE_BANK ? "kvbench bank"
                    : counts                       ? "kvbench counter"
                    : sells                        ? "kvbench shops"
                                                   : "kvbench chirper"));
    if (sells) {
        set(json, "shops", json_integer(settings->counters / SERVICE_SHOP_KEYS));
    } else if (counts) {
        set(json, "counters", json_integer(settings->counters));
        set(json, "multi_percent", json_real(settings->multi_percent));
    } else if (settings->kind == SERVICE_CHIRPER) {
        set(json, "users", json_integer(settings->users));
        set(json, "locality_percent", json_real(settings->locality_percent));
        set(json, "communities",
            settings->communities > 0 ? integer(settings->communities) : json_null());
        set(json, "skew", integer(settings->skew));
        set(json, "bot_percent", json_real(settings->bot_percent));
        set(json, "scatter", json_boolean(settings->scatter));
        set(json, "warm", json_boolean(settings->warm));
    }
    set(json, "settings", settings_json(settings));
    set(json, "cluster", json_pack("{so}", "partitions", integer(result->partition_count)));
    set(json, "clients", json_integer(settings->clients));
    set(json, "seed", integer(settings->seed));
    set(json, "runtime_us", integer(result->runtime_us));
    for (uint32_t i = 0; result->op_names[i] != NULL; i++) {
        done += result->series[i].ok.count;
        set(operations, result->op_names[i],
            series_json(&result->series[i], result->partitions[i], result->several[i]));
    }
    if (settings->kind == SERVICE_BANK) {
        (void)json_object_update(json, operations);
        (void)json_object_update(json, result->fields);
    }
    set(json, "throughput", json_real(1e6 * service_per(done, result->runtime_us)));
    set(json, "by_operation", operations);
    set(json, "timeline", timeline_json(settings, result));
    set(json, "events", events_json(settings, result));
    set_totals(json, result);
    set(json, "in_doubt", integer(result->in_doubt));
    set(json, "correct", json_boolean(!result->wrong));
    set(json, "text", json_string(result->verdict));
    set(json, "client", json_loads(result->stats, 0, NULL));
    return json;
}

void service_report(FILE *out, const struct service_settings *settings,
                    const struct service_result *result)
{
    json_t *json;

    if (!settings->json) {
        report_plain(out, settings, result);
        return;
    }
    json = service_result_json(settings, result);
    json_dumpf(json, out, JSON_INDENT(2));
    fputc('\n', out);
    json_decref(json);
}

void service_result_close(struct service_result *result)
{
    bench_timeline_close(&result->timeline);
    json_decref(result->fields);
    result->fields = NULL;
}
