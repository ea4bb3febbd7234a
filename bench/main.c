/* SPDX-License-Identifier: Apache-2.0 */
/* kvbench: measures a cluster. Parses the command line, finds the cluster, runs, reports. */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "bench/apps/placement.h"
#include "bench/load/driver.h"
#include "bench/load/value.h"
#include "bench/load/interrupt.h"
#include "bench/report/page.h"
#include "bench/report/report.h"
#include "bench/apps/service.h"
#include "bench/tpcc/tpcc.h"
#include "client/endpoints/endpoints.h"
#include "partition/command/kv_number.h"

/* The clients of all threads look for their key where the cluster was found. */
static enum status find_cluster(const struct kv_endpoints_options *options,
                                struct kv_endpoints *ret, struct kv_endpoints_error *error)
{
    if (options->path != NULL) {
        setenv("KV_CLUSTER", options->path, 1);
    }
    return kv_endpoints_find(options, ret, error);
}

/* The directory of a local cluster, for kvctl: of --cluster, which may name the file in it. NULL: kvctl finds it. */
static const char *directory_of(const char *cluster)
{
    static char path[PATH_MAX];
    struct stat status;
    char *slash;

    if (cluster == NULL || stat(cluster, &status) != 0 || S_ISDIR(status.st_mode)) {
        return cluster;
    }
    snprintf(path, sizeof path, "%s", cluster);
    slash = strrchr(path, '/');
    if (slash == NULL) {
        return ".";
    }
    *slash = '\0';
    return path;
}

/* kvctl beside this program; else by $PATH. */
static const char *find_kvctl(void)
{
    static char path[PATH_MAX];
    const ssize_t size = readlink("/proc/self/exe", path, sizeof path - sizeof "/kvctl");
    char *slash;

    if (size <= 0) {
        return "kvctl";
    }
    path[size] = '\0';
    slash = strrchr(path, '/');
    snprintf(slash, (size_t)(path + sizeof path - slash), "/kvctl");
    return access(path, X_OK) == 0 ? path : "kvctl";
}

/* An event that did not happen makes the measures something else than what was asked for. */
static bool faults_failed(const struct bench_fault *faults, uint32_t count,
                          const struct bench_fault_result *results)
{
    bool failed = false;

    for (uint32_t i = 0; i < count; i++) {
        const struct bench_fault *fault = &faults[i];

        if (results[i].done && results[i].status != 0) {
            fprintf(stderr, "kvbench: kvctl cluster %s %u failed\n", bench_fault_name(fault->verb),
                    fault->node);
            failed = true;
        }
    }
    return failed;
}

/* Say what the report's figures lack. */
static void explain(const struct bench_settings *settings, const struct bench_result *result)
{
    const struct bench_measures *run = &result->run.measures;
    const uint64_t records = bench_workload_records(settings->workload, settings->records);

    if (settings->load_seconds > 0 && result->load.done &&
        result->load.measures.operations < records) {
        fprintf(stderr, "kvbench: the load ended after %llu of %llu records\n",
                (unsigned long long)result->load.measures.operations, (unsigned long long)records);
    }
    if (run->failed > 0) {
        fprintf(stderr, "kvbench: %llu operations failed: see the lines with Return=\n",
                (unsigned long long)run->failed);
    }
    if (settings->no_load && run->series[BENCH_READ].outcomes[BENCH_OUTCOME_NOT_FOUND] > 0) {
        fputs("kvbench: records are missing; run 'kvbench load' with the same settings first\n",
              stderr);
    }
    if (run->unsent > 0) {
        fprintf(stderr, "kvbench: %llu scheduled operations could not be sent: %s\n",
                (unsigned long long)run->unsent,
                settings->clients < BENCH_CLIENTS_PER_THREAD_MAX
                    ? "the rate exceeds what these clients can send, or the cluster can serve"
                    : "--rate exceeds what the cluster can serve");
    }
}

/* Whether the workload may write the key with this number. Hardly any hash is a small number. */
static bool may_write(const struct bench_settings *settings, uint64_t number)
{
    const struct bench_workload *workload = settings->workload;

    return workload->ordered ? number >= workload->first_record &&
                                   (number < settings->records || workload->share[BENCH_INSERT] > 0)
                             : number > UINT32_MAX;
}

/* Transfers keep a balance close to where it began. */
static bool is_balance(kv_bytes value)
{
    const int64_t first = strtoll(BENCH_BALANCE, NULL, 10);
    int64_t balance;
    return kv_number_parse(kv_slice_of(value.data, value.size), &balance) &&
           balance > first - first / 1000 && balance < first + first / 1000;
}

/* The search ends at a page of kvbench's own records, because there may be very many of those. */
static bool spares_foreign_keys(const struct bench_settings *settings, kv_client *client,
                                char *error, size_t error_size)
{
    enum { PAGES_MAX = 100, PAGE_ROWS = 100 };
    const struct bench_naming *naming = &settings->workload->naming;
    char from[BENCH_KEY_BYTES], to[BENCH_KEY_BYTES];
    const kv_op scan = {KV_OP_SCAN, .limit = PAGE_ROWS,
                        .from = {from, (size_t)snprintf(from, sizeof from, "%s0", naming->prefix)},
                        .to = {to, (size_t)snprintf(to, sizeof to, "%s:", naming->prefix)}};
    struct bench_values values;
    kv_cursor *cursor = NULL;
    const kv_result *page = NULL;
    kv_bytes foreign = {NULL, 0};
    bool goes_on = kv_cursor_open(client, &scan, &cursor) == KV_OK;

    bench_values_init(&values, 1, BENCH_FIELD_BYTES_MIN, 1);
    for (uint32_t i = 0; i < PAGES_MAX && goes_on && kv_cursor_next(cursor, &page); i++) {
        for (uint32_t row = 0; row < kv_result_count(page) && foreign.size == 0; row++) {
            const kv_bytes key = kv_result_key(page, row);
            uint64_t number;

            if (bench_key_parse(key, naming, &number) && may_write(settings, number)) {
                goes_on = false;
                foreign = is_balance(kv_result_value(page, row)) ||
                                  bench_value_check(&values, kv_result_value(page, row), number)
                              ? foreign
                              : key;
            }
        }
    }
    if (foreign.size > 0) {
        snprintf(error, error_size,
                 "this run may overwrite keys that kvbench has not written, such as '%.*s'; choose "
                 "other names with -p keyprefix=TEXT, or add --overwrite",
                 (int)foreign.size, (const char *)foreign.data);
    }
    bench_values_close(&values);
    kv_cursor_close(&cursor);
    return foreign.size == 0;
}

static int run(struct bench_settings *settings)
{
    struct kv_endpoints_options options = {.list = settings->endpoints, .path = settings->cluster};
    struct kv_endpoints endpoints = {0};
    struct kv_endpoints_error endpoints_error;
    struct bench_result *result;
    char error[BENCH_RUN_ERROR_BYTES] = "";
    enum bench_end end;

    settings->driver = bench_driver_find(settings->driver_name);
    if (settings->driver == NULL) {
        fprintf(stderr,
                "kvbench: this build has no driver for %s, because its library was "
                "missing\n",
                settings->driver_name);
        return BENCH_END_USAGE;
    }
    if (settings->driver->has_status &&
        find_cluster(&options, &endpoints, &endpoints_error) != STATUS_OK) {
        fprintf(stderr, "kvbench: %s\n", endpoints_error.text);
        return BENCH_END_USAGE;
    }
    if (settings->export_file[0] != '\0' && freopen(settings->export_file, "w", stdout) == NULL) {
        fprintf(stderr, "kvbench: cannot write the exportfile %s: %s\n", settings->export_file,
                strerror(errno));
        kv_endpoints_close(&endpoints);
        return BENCH_END_USAGE;
    }
    const double *share = settings->workload->share;
    const bool writes = !settings->no_load || share[BENCH_READ] + share[BENCH_SCAN] < 1;
    settings->inspect = writes && !settings->overwrites ? spares_foreign_keys : NULL;
    settings->kvctl = find_kvctl();
    settings->directory = directory_of(settings->cluster);
    settings->progress |= isatty(STDERR_FILENO) != 0;
    end = bench_run(settings, settings->driver->has_status ? endpoints.list : settings->endpoints,
                    endpoints.cluster, bench_catch_signals(), &result, error);
    if (error[0] != '\0') {
        fprintf(stderr, "kvbench: %s\n", error);
    }
    if (result->load.done || result->run.done || result->search.count > 0) {
        (settings->json   ? bench_report_json
         : settings->html ? bench_report_html
                          : bench_report_plain)(stdout, settings, result);
    }
    explain(settings, result);
    if (faults_failed(settings->faults, settings->fault_count, result->faults) &&
        end == BENCH_END_OK) {
        end = BENCH_END_FAILURES;
    }
    bench_result_free(result);
    if (settings->driver->has_status) {
        kv_endpoints_close(&endpoints);
    }
    return fflush(stdout) == 0 ? (int)end : EXIT_FAILURE;
}

static int run_service(enum service_kind kind, int argc, char **argv)
{
    static struct service_settings settings;
    static struct service_result result;
    struct kv_endpoints endpoints;
    struct kv_endpoints_error endpoints_error;
    char error[BENCH_RUN_ERROR_BYTES] = "", wrong[BENCH_ERROR_BYTES];
    bool help = false;
    enum bench_end end;

    if (!service_options_parse(kind, argc, argv, &settings, &help, wrong)) {
        fprintf(stderr, "kvbench: %s\n", wrong);
        return BENCH_END_USAGE;
    }
    if (help) {
        service_options_help(kind, stdout);
        return EXIT_SUCCESS;
    }
    struct kv_endpoints_options options = {.list = settings.endpoints, .path = settings.cluster};
    if (find_cluster(&options, &endpoints, &endpoints_error) != STATUS_OK) {
        fprintf(stderr, "kvbench: %s\n", endpoints_error.text);
        return BENCH_END_USAGE;
    }
    settings.kvctl = find_kvctl();
    settings.directory = directory_of(settings.cluster);
    settings.progress |= isatty(STDERR_FILENO) != 0;
    end = service_run(&settings, endpoints.list, endpoints.cluster, bench_catch_signals(), &result,
                      error);
    if (error[0] != '\0') {
        fprintf(stderr, "kvbench: %s\n", error);
    }
    if (end != BENCH_END_UNAVAILABLE && settings.html) {
        page_write_application(stdout, service_result_json(&settings, &result));
    } else if (end != BENCH_END_UNAVAILABLE) {
        service_report(stdout, &settings, &result);
    }
    if (end == BENCH_END_FAILURES) {
        fprintf(stderr, "kvbench: the answers are inconsistent: %s\n", result.verdict);
    }
    if (faults_failed(settings.faults, settings.fault_count, result.faults) &&
        end == BENCH_END_OK) {
        end = BENCH_END_FAILURES;
    }
    service_result_close(&result);
    kv_endpoints_close(&endpoints);
    return fflush(stdout) == 0 ? (int)end : EXIT_FAILURE;
}

int main(int argc, char **argv)
{
    static struct bench_settings settings;
    char error[BENCH_ERROR_BYTES];

    if (argc > 1 && strcmp(argv[1], "bank") == 0) {
        return run_service(SERVICE_BANK, argc - 1, argv + 1);
    }
    if (argc > 1 && strcmp(argv[1], "placement") == 0) {
        return placement_main(argc - 1, argv + 1);
    }
    if (argc > 1 && strcmp(argv[1], "tpcc") == 0) {
        return tpcc_main(&tpcc_store_kv, argc - 1, argv + 1);
    }
    if (argc > 1 && strcmp(argv[1], "report") == 0) {
        return page_main(argc - 1, argv + 1);
    }
    if (argc > 1 && strcmp(argv[1], "counter") == 0) {
        return run_service(SERVICE_COUNTER, argc - 1, argv + 1);
    }
    if (argc > 1 && strcmp(argv[1], "shops") == 0) {
        return run_service(SERVICE_SHOPS, argc - 1, argv + 1);
    }
    if (argc > 1 && strcmp(argv[1], "chirper") == 0) {
        return run_service(SERVICE_CHIRPER, argc - 1, argv + 1);
    }
    switch (bench_options_parse(argc, argv, &settings, error)) {
    case BENCH_COMMAND_RUN:
        if (settings.notes.size > 0) {
            fwrite(settings.notes.data, 1, settings.notes.size, stderr);
        }
        kv_buffer_close(&settings.notes);
        return run(&settings);
    case BENCH_COMMAND_HELP:
        bench_options_help(stdout);
        return EXIT_SUCCESS;
    case BENCH_COMMAND_VERSION:
        puts("kvbench " BENCH_VERSION);
        return EXIT_SUCCESS;
    case BENCH_COMMAND_INVALID:
        break;
    }
    fprintf(stderr, "kvbench: %s\n", error);
    return BENCH_END_USAGE;
}
