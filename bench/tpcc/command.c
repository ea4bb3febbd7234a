/* SPDX-License-Identifier: Apache-2.0 */
/* command: reads the options of 'kvbench tpcc', and runs its phases. */
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "bench/load/interrupt.h"
#include "bench/load/option_table.h"
#include "bench/load/parse.h"
#include "bench/tpcc/tpcc.h"
#include "multicast/base/assert.h"

/* The load and the check outlast an election, however short the terminals' timeout is. */
#define MAIN_TIMEOUT_MS_MIN 30000

const char *const tpcc_kind_names[TPCC_KINDS] = {"new-order", "payment", "order-status", "delivery",
                                                 "stock-level"};

enum option {
    WAREHOUSES,
    CUSTOMERS,
    ITEMS,
    TERMINALS,
    SECONDS,
    LOCAL,
    BY_DISTRICT,
    PROCEDURES,
    LUA,
    NO_CHECK,
    ONLY,
    SEED,
    TIMEOUT,
    ENDPOINTS,
    CLUSTER,
    OUTPUT,
    PROGRESS,
    HELP,
    OPTIONS
};

static const struct bench_option_text TEXTS[OPTIONS] = {
    {"warehouses", 'w', "N", 1, "default: as loaded, or 4"},
    {"customers", 0, "N", 1, "in a district; default: as loaded, or 300; full size: 3000"},
    {"items", 0, "N", 1, "default: as loaded, or 10000; full size: 100000"},
    {"terminals", 't', "N", 1, "for each warehouse; default: 1"},
    {"seconds", 's', "N", 1, "length of the run; 0 only loads and checks; default: 10"},
    {"local", 0, NULL, 1, "no transaction uses a second warehouse"},
    {"by-district", 0, NULL, 1, "a delivery takes one transaction for each district"},
    {"procedures", 0, NULL, 1, "each transaction is one call; installs tpcc.so in a local cluster"},
    {"lua", 0, NULL, 1, "each transaction is one call of the Lua program orders, which it loads"},
    {"no-check", 0, NULL, 1, "do not read and check the data afterwards"},
    {"only", 0, "KIND", 1, "new-order, payment, order-status, delivery or stock-level"},
    {"seed", 0, "N", 1, "seed of the requests; default: 1"},
    {"timeout", 0, "TIME", 1, "how long a transaction is retried; default: 5s"},
    {"endpoints", 0, "HOST:PORT,...", 1, "nodes of the cluster; default: $KV_ENDPOINTS"},
    {"cluster", 0, "PATH", 1, "cluster file or its directory; default: $KV_CLUSTER"},
    {"output", 'o', "FORMAT", 1, "plain (default) or json"},
    {"progress", 0, NULL, 1, "print a line each second, also if stderr is redirected"},
    {"help", 'h', NULL, 1, "print this help"},
};

static const struct bench_option_table TABLE = {TEXTS, OPTIONS, 1};

static const char *set_number(const char *text, uint32_t low, uint32_t high, int64_t *ret)
{
    static char expected[64];
    uint32_t number = 0;
    if (!bench_option_u32(text, low, high, &number)) {
        snprintf(expected, sizeof expected, "a number from %u to %u", low, high);
        return expected;
    }
    *ret = number;
    return NULL;
}

static const char *set_kind(const char *text, enum tpcc_kind *ret)
{
    for (enum tpcc_kind kind = 0; kind < TPCC_KINDS; kind++) {
        if (strcmp(text, tpcc_kind_names[kind]) == 0) {
            *ret = kind;
            return NULL;
        }
    }
    return TEXTS[ONLY].text;
}

static const char *set_option(void *context, int option, const char *text)
{
    struct tpcc_settings *settings = context;
    struct tpcc_sizes *sizes = &settings->sizes;
    switch ((enum option)option) {
    case WAREHOUSES:
        return set_number(text, 1, TPCC_TERMINALS_MAX, &sizes->warehouses);
    case CUSTOMERS:
        return set_number(text, TPCC_CUSTOMERS_MIN, TPCC_CUSTOMERS_FULL, &sizes->customers);
    case ITEMS:
        return set_number(text, TPCC_ITEMS_MIN, TPCC_ITEMS_FULL, &sizes->items);
    case TERMINALS:
        return set_number(text, 1, TPCC_TERMINALS_MAX, &settings->terminals);
    case SECONDS:
        return set_number(text, 0, BENCH_SECONDS_MAX, &settings->seconds);
    case LOCAL:
        settings->is_local = true;
        return NULL;
    case BY_DISTRICT:
        settings->is_by_district = true;
        return NULL;
    case PROCEDURES:
    case LUA:
        settings->runs_as = option == LUA ? TPCC_AS_LUA : TPCC_AS_C;
        return NULL;
    case NO_CHECK:
        settings->skips_check = true;
        return NULL;
    case ONLY:
        return set_kind(text, &settings->only);
    case SEED:
        return bench_parse_number(text, 0, UINT64_MAX, &settings->seed) ? NULL : "a 64-bit number";
    case TIMEOUT:
        return format_time_parse(text, &settings->timeout_ms)
                   ? NULL
                   : "a duration with a unit, such as 500ms or 5s";
    case ENDPOINTS:
        settings->endpoints = text;
        return NULL;
    case CLUSTER:
        settings->cluster = text;
        return NULL;
    case OUTPUT:
        settings->wants_json = strcmp(text, "json") == 0;
        return settings->wants_json || strcmp(text, "plain") == 0 ? NULL : "plain or json";
    case PROGRESS:
        settings->wants_progress = true;
        return NULL;
    case HELP:
        settings->wants_help = true;
        return NULL;
    case OPTIONS:
        break;
    }
    KV_UNREACHABLE();
}

static enum bench_end run_phases(struct tpcc_run *run)
{
    enum bench_end end = tpcc_load(run);
    if (end == BENCH_END_OK && run->settings.runs_as != TPCC_INTERACTIVE) {
        end = run->store->install(run->tx, &run->settings);
    }
    if (end == BENCH_END_OK && run->settings.seconds > 0) {
        end = tpcc_run_terminals(run);
    }
    if (end != BENCH_END_OK) {
        return end;
    }
    end = run->settings.skips_check ? BENCH_END_OK : tpcc_check(run);
    tpcc_report(run);
    if (fflush(stdout) != 0 || run->violation_count > 0) {
        return BENCH_END_FAILURES;
    }
    return *run->interrupted ? BENCH_END_INTERRUPTED : end;
}

int tpcc_main(const struct tpcc_store *store, int argc, char **argv)
{
    char error[BENCH_ERROR_BYTES];
    struct tpcc_settings settings = {.terminals = 1,
                                     .seconds = 10,
                                     .only = TPCC_KINDS,
                                     .seed = 1,
                                     .timeout_ms = 5000,
                                     .wants_progress = isatty(STDERR_FILENO) != 0};
    if (!bench_option_table_read_all(&TABLE, argc, argv, set_option, &settings, error)) {
        fprintf(stderr, "kvbench: %s\n", error);
        return BENCH_END_USAGE;
    }
    if (settings.wants_help) {
        puts("usage: kvbench tpcc [options]\n\n"
             "Runs an order-entry workload, and exits with 1 if the data are then inconsistent.\n"
             "It is derived from TPC-C, and not comparable with published TPC-C results.\n"
             "It needs hash tags. Its keys begin with '" TPCC_PREFIX
             "', and stay for the next run.\n");
        bench_option_table_help(&TABLE, stdout);
        return BENCH_END_OK;
    }
    if (settings.runs_as != TPCC_INTERACTIVE && store->call == NULL) {
        fputs("kvbench: this store has no procedures; leave out --procedures and --lua\n", stderr);
        return BENCH_END_USAGE;
    }
    struct tpcc_run *run = kv_alloc_zero(1, sizeof *run);
    run->store = store;
    run->settings = settings;
    run->log_entries = -1;
    run->interrupted = bench_catch_signals();
    enum bench_end end =
        store->connect(&settings, MAX(settings.timeout_ms, MAIN_TIMEOUT_MS_MIN), &run->tx);
    if (end == BENCH_END_OK) {
        end = run_phases(run);
        store->disconnect(run->tx);
    }
    for (int i = 0; i < TPCC_TERMINALS_MAX; i++) {
        kv_buffer_close(&run->receipts[i]);
    }
    kv_free(run);
    return (int)end;
}
