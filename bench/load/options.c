/* SPDX-License-Identifier: Apache-2.0 */
/* The options of kvbench run, then the relations between them. */
#include "bench/load/options.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "bench/load/parse.h"
#include "bench/load/ycsb.h"
#include "multicast/base/assert.h"
#include "multicast/base/decimal.h"
#include "multicast/base/limits.h"

static const struct bench_option_text option_texts[BENCH_OPTIONS] = {
#define X(NAME, name, letter, argument, text) {name, letter, argument, 1, text},
    BENCH_OPTION_MAP(X)
#undef X
};

static const struct bench_option_table table = {option_texts, BENCH_OPTIONS, 1};

const char *bench_loop_name(enum bench_loop loop)
{
    return loop == BENCH_LOOP_CLOSED ? "closed" : "open";
}

static bool parse_distribution(const char *text, enum bench_distribution *ret)
{
    for (enum bench_distribution i = 0; i < BENCH_DISTRIBUTIONS; i++) {
        if (strcmp(text, bench_distribution_name(i)) == 0) {
            *ret = i;
            return true;
        }
    }
    return false;
}

/* Options whose default depends on others: kept apart until all are read. */
struct parsing {
    struct bench_settings settings;
    bool given[BENCH_OPTIONS];
    struct bench_properties properties;
    char *error; /* BENCH_ERROR_BYTES */
};

static bool has_properties(const struct parsing *parsing)
{
    return parsing->given[BENCH_OPTION_PROPERTY_FILE] || parsing->given[BENCH_OPTION_PROPERTY];
}

static bool is_driver(const char *name)
{
    return strcmp(name, "kv") == 0 || strcmp(name, "redis") == 0 ||
           strcmp(name, "zookeeper") == 0 || strcmp(name, "etcd") == 0 || strcmp(name, "http") == 0;
}

/* Options that are a whole number. */
static const struct number_option {
    enum bench_option option;
    uint64_t low, high;
    size_t place;
    size_t bytes; /* of the setting there */
    const char *must_be;
} number_options[] = {
#define PLACE(setting)                                                                             \
    offsetof(struct bench_settings, setting), sizeof((struct bench_settings *)0)->setting
    {BENCH_OPTION_RECORDS, 2, BENCH_RECORDS_MAX, PLACE(records), "a number from 2 to 1000000000"},
    {BENCH_OPTION_SECONDS, 1, BENCH_SECONDS_MAX, PLACE(seconds),
     "a number of seconds from 1 to 86400"},
    {BENCH_OPTION_OPERATIONS, 1, INT64_MAX, PLACE(operations), "a number of at least 1"},
    {BENCH_OPTION_WARMUP, 0, BENCH_SECONDS_MAX, PLACE(warmup_seconds),
     "a number of seconds up to 86400"},
    {BENCH_OPTION_CLIENTS, 1, BENCH_CLIENTS_MAX, PLACE(clients), "a number from 1 to 65536"},
    {BENCH_OPTION_THREADS, 1, BENCH_THREADS_MAX, PLACE(threads), "a number from 1 to 64"},
    {BENCH_OPTION_CONNECTIONS, 1, BENCH_CONNECTIONS_MAX, PLACE(connections),
     "a number from 1 to 4096"},
    {BENCH_OPTION_RATE, 1, BENCH_RATE_MAX, PLACE(rate),
     "a number of operations per second from 1 to 100000000"},
    {BENCH_OPTION_STEP_SECONDS, 1, BENCH_SECONDS_MAX, PLACE(step_seconds),
     "a number of seconds from 1 to 86400"},
    {BENCH_OPTION_FIELDS, 1, BENCH_FIELDS_MAX, PLACE(fields), "a number from 1 to 1000"},
    {BENCH_OPTION_FIELD_BYTES, 0, KV_VALUE_BYTES_MAX, PLACE(field_bytes), "a number up to 1048576"},
    {BENCH_OPTION_VALUE_BYTES, 0, KV_VALUE_BYTES_MAX, PLACE(field_bytes), "a number up to 1048576"},
    {BENCH_OPTION_KEYS, 1, BENCH_KEYS_MAX, PLACE(keys_per_command), "a number from 1 to 64"},
    {BENCH_OPTION_SEED, 0, UINT64_MAX, PLACE(seed), "a 64-bit number"},
#undef PLACE
};

/* Take one of them. NULL, or what its argument must be. */
static const char *set_number(struct bench_settings *settings, enum bench_option option,
                              const char *text)
{
    for (size_t i = 0; i < sizeof number_options / sizeof number_options[0]; i++) {
        const struct number_option *known = &number_options[i];
        uint8_t *place = (uint8_t *)settings + known->place;
        uint64_t number = 0;
        uint32_t small;

        if (known->option != option) {
            continue;
        }
        if (!bench_parse_number(text, known->low, known->high, &number)) {
            return known->must_be;
        }
        small = (uint32_t)number;
        memcpy(place, known->bytes == sizeof small ? (void *)&small : (void *)&number,
               known->bytes);
        return NULL;
    }
    KV_UNREACHABLE();
}

static const char *add_fault(struct bench_settings *settings, const char *text)
{
    return settings->fault_count < BENCH_FAULTS_MAX &&
                   bench_fault_parse(text, &settings->faults[settings->fault_count++])
               ? NULL
               : "a time, an action and a node: 10s kill 1 (or restart, pause, resume)";
}

static const char *set_bound(struct bench_settings *settings, const char *text)
{
    return bench_parse_bound(text, &settings->bound_per_myriad, &settings->bound_us)
               ? NULL
               : "a percentile and its limit: p99=5ms, p50=800us or p99.9=1s";
}

static bool set_output(struct bench_settings *settings, const char *text)
{
    settings->json = strcmp(text, "json") == 0;
    settings->html = strcmp(text, "html") == 0;
    return settings->json || settings->html || strcmp(text, "plain") == 0;
}

static void check_repeat(const struct bench_properties *properties, kv_slice name, const char *text)
{
    for (uint32_t i = 0; i < properties->count; i++) {
        const struct bench_property *known = &properties->items[i];

        if (known->source == NULL && kv_slice_equal(kv_slice_of_text(known->name), name) &&
            strcmp(known->value, text) != 0) {
            fprintf(stderr, "kvbench: warning: only the last %s is used; give the property once\n",
                    known->name);
        }
    }
}

/* Take an option that defines properties. NULL, or what its argument must be. */
static const char *set_property(struct parsing *parsing, enum bench_option option, const char *text)
{
    struct bench_properties *properties = &parsing->properties;
    kv_slice name = kv_slice_of_text(option == BENCH_OPTION_TARGET ? "target" : "threadcount");

    if (option == BENCH_OPTION_PROPERTY_FILE) {
        return bench_properties_read(properties, text, parsing->error) ? NULL : bench_option_failed;
    }
    if (option == BENCH_OPTION_PROPERTY) {
        name = kv_slice_of(text, strcspn(text, "="));
        if (name.size == 0 || text[name.size] == '\0') {
            return "NAME=VALUE";
        }
        text += name.size + 1;
    }
    check_repeat(properties, name, text);
    return bench_properties_set(properties, name, kv_slice_of_text(text))
               ? NULL
               : "one of fewer properties";
}

/* Take one option that has an argument. NULL, or what its argument must be. */
static const char *set_argument(struct parsing *parsing, enum bench_option option, const char *text)
{
    struct bench_settings *settings = &parsing->settings;

    switch (option) {
    case BENCH_OPTION_WORKLOAD:
        settings->workload = bench_workload_find(text);
        return settings->workload != NULL ? NULL : "one of a b c d e f put get";
    case BENCH_OPTION_PROPERTY_FILE:
    case BENCH_OPTION_PROPERTY:
    case BENCH_OPTION_THREAD_COUNT:
    case BENCH_OPTION_TARGET:
        return set_property(parsing, option, text);
    case BENCH_OPTION_DRIVER:
    case BENCH_OPTION_DB:
        settings->driver_name = text;
        return is_driver(text) ? NULL : "one of kv redis zookeeper etcd http";
    case BENCH_OPTION_FIND_MAX:
        return set_bound(settings, text);
    case BENCH_OPTION_ARRIVALS:
        settings->poisson = strcmp(text, "poisson") == 0;
        return settings->poisson || strcmp(text, "constant") == 0 ? NULL : "poisson or constant";
    case BENCH_OPTION_DISTRIBUTION:
        return parse_distribution(text, &settings->distribution)
                   ? NULL
                   : "one of zipfian latest uniform hotspot exponential sequential";
    case BENCH_OPTION_MULTI:
        return bench_parse_percent(text, &settings->multi_percent) ? NULL
                                                                   : "a percentage: 0 to 100";
    case BENCH_OPTION_AT:
        return add_fault(settings, text);
    case BENCH_OPTION_TIMEOUT:
        return format_time_parse(text, &settings->timeout_ms)
                   ? NULL
                   : "a duration with a unit, such as 500ms or 5s";
    case BENCH_OPTION_ENDPOINTS:
        settings->endpoints = text;
        return NULL;
    case BENCH_OPTION_CLUSTER:
        settings->cluster = text;
        return NULL;
    case BENCH_OPTION_OUTPUT:
        return set_output(settings, text) ? NULL : "plain, json or html";
    case BENCH_OPTION_RECORDS:
    case BENCH_OPTION_SECONDS:
    case BENCH_OPTION_OPERATIONS:
    case BENCH_OPTION_WARMUP:
    case BENCH_OPTION_CLIENTS:
    case BENCH_OPTION_THREADS:
    case BENCH_OPTION_CONNECTIONS:
    case BENCH_OPTION_RATE:
    case BENCH_OPTION_STEP_SECONDS:
    case BENCH_OPTION_FIELDS:
    case BENCH_OPTION_FIELD_BYTES:
    case BENCH_OPTION_VALUE_BYTES:
    case BENCH_OPTION_KEYS:
    case BENCH_OPTION_SEED:
        return set_number(settings, option, text);
    case BENCH_OPTION_OVERWRITE:
    case BENCH_OPTION_NO_LOAD:
    case BENCH_OPTION_LOAD_ONLY:
    case BENCH_OPTION_TIMELINE:
    case BENCH_OPTION_PINNED:
    case BENCH_OPTION_CLOSED:
    case BENCH_OPTION_PROGRESS:
    case BENCH_OPTION_YCSB_ERRORS:
    case BENCH_OPTION_STATUS:
    case BENCH_OPTION_HELP:
    case BENCH_OPTION_VERSION:
    case BENCH_OPTIONS:
        break;
    }
    KV_UNREACHABLE();
}

static void set_switch(struct bench_settings *settings, enum bench_option option)
{
    settings->overwrites |= option == BENCH_OPTION_OVERWRITE;
    settings->no_load |= option == BENCH_OPTION_NO_LOAD;
    settings->load_only |= option == BENCH_OPTION_LOAD_ONLY;
    settings->timeline |= option == BENCH_OPTION_TIMELINE;
    settings->ycsb_status |= option == BENCH_OPTION_STATUS;
    settings->ycsb_errors |= option == BENCH_OPTION_YCSB_ERRORS;
    settings->pinned |= option == BENCH_OPTION_PINNED;
    settings->progress |= option == BENCH_OPTION_PROGRESS || option == BENCH_OPTION_STATUS;
}

/* The fields of a value. NULL, or what does not fit together. */
static const char *complete_value(struct parsing *parsing)
{
    struct bench_settings *settings = &parsing->settings;

    if (parsing->given[BENCH_OPTION_VALUE_BYTES] &&
        (parsing->given[BENCH_OPTION_FIELDS] || parsing->given[BENCH_OPTION_FIELD_BYTES])) {
        return "--value-bytes means one field, so it cannot be combined with --fields or "
               "--field-bytes";
    }
    if (!parsing->given[BENCH_OPTION_FIELDS]) {
        settings->fields =
            parsing->given[BENCH_OPTION_VALUE_BYTES] ? 1 : settings->workload->fields;
    }
    if (settings->fields > 1 && settings->field_bytes < BENCH_FIELD_BYTES_MIN &&
        !has_properties(parsing)) {
        return "--field-bytes must be at least 14 with several fields";
    }
    if (settings->fields * settings->field_bytes > KV_VALUE_BYTES_MAX) {
        return has_properties(parsing)
                   ? "fieldcount times fieldlength is more than 1048576 bytes"
                   : "--fields and --field-bytes add up to more than 1048576 bytes";
    }
    return NULL;
}

/* Open or closed, and how many clients. NULL, or what does not fit together. */
static const char *complete_loop(struct parsing *parsing)
{
    struct bench_settings *settings = &parsing->settings;

    if (parsing->given[BENCH_OPTION_RATE]) {
        settings->loop = BENCH_LOOP_RATE;
    } else if (parsing->given[BENCH_OPTION_FIND_MAX]) {
        settings->loop = BENCH_LOOP_SEARCH;
    }
    if (parsing->given[BENCH_OPTION_CLOSED] && settings->loop != BENCH_LOOP_AUTO) {
        return "--closed cannot be combined with --rate or --find-max";
    }
    if (settings->rate > 0 && settings->bound_us > 0) {
        return "--find-max chooses the rate, so it cannot be combined with --rate";
    }
    if (parsing->given[BENCH_OPTION_STEP_SECONDS] && settings->loop != BENCH_LOOP_SEARCH) {
        return "--step-seconds requires --find-max";
    }
    if (settings->loop == BENCH_LOOP_AUTO &&
        (parsing->given[BENCH_OPTION_CLOSED] || parsing->given[BENCH_OPTION_CLIENTS])) {
        settings->loop = BENCH_LOOP_CLOSED;
    }
    if (settings->loop == BENCH_LOOP_CLOSED && parsing->given[BENCH_OPTION_ARRIVALS]) {
        return "--arrivals applies to an open loop; give --rate";
    }
    if (!parsing->given[BENCH_OPTION_CLIENTS] && settings->loop != BENCH_LOOP_CLOSED) {
        settings->clients = settings->threads * BENCH_CLIENTS_PER_THREAD_MAX;
    }
    return NULL;
}

/* Clients and threads. NULL, or what does not fit together. */
static const char *complete_clients(const struct bench_settings *settings)
{
    if (settings->threads > settings->clients) {
        return "more --threads than --clients; each thread needs a client";
    }
    if (settings->connections > settings->clients) {
        return "more --connections than --clients; each connection needs a client";
    }
    if (settings->connections > 0 && settings->connections < settings->threads) {
        return "more --threads than --connections; each thread needs a connection";
    }
    if ((settings->clients + settings->threads - 1) / settings->threads >
        BENCH_CLIENTS_PER_THREAD_MAX) {
        return "more than 1024 --clients per thread: give more --threads";
    }
    return NULL;
}

/* The scheme and a final slash are optional. */
static bool is_http_address(const char *text)
{
    const char *host =
        text + (strncmp(text, "http://", strlen("http://")) == 0 ? strlen("http://") : 0);
    const char *colon = strrchr(host, ':');
    if (colon == NULL || colon == host || host + strcspn(host, ",/") < colon) {
        return false;
    }
    const char *end = colon + 1;
    uint64_t port = 0;
    return kv_decimal_take(&end, UINT16_MAX, &port) && port > 0 &&
           (*end == '\0' || strcmp(end, "/") == 0);
}

/* What another system than this one does not have. */
static const char *complete_foreign(const struct bench_settings *settings)
{
    if (settings->endpoints == NULL) {
        return "--driver needs --endpoints";
    }
    if (settings->fault_count > 0) {
        return "--at works only on local clusters of kvctl, not with --driver";
    }
    if (settings->has_multi || settings->pinned) {
        return "--multi and --pinned cannot be combined with --driver";
    }
    if (strcmp(settings->driver_name, "http") == 0) {
        if (!is_http_address(settings->endpoints)) {
            return "--driver http needs one gateway without TLS: --endpoints http://HOST:PORT";
        }
        return settings->keys_per_command > 1
                   ? "--driver http supports neither transfers nor --keys-per-command"
                   : NULL;
    }
    return settings->workload->share[BENCH_SCAN] > 0 && !settings->load_only &&
                   strcmp(settings->driver_name, "etcd") != 0
               ? "--driver does not support scans"
               : NULL;
}

/* Fill in what depends on other options. NULL, or what does not fit together. */
static const char *complete(struct parsing *parsing)
{
    struct bench_settings *settings = &parsing->settings;
    const char *wrong;

    settings->has_multi = parsing->given[BENCH_OPTION_MULTI];
    if (!parsing->given[BENCH_OPTION_DISTRIBUTION]) {
        settings->distribution = settings->workload->distribution;
    }
    if (!parsing->given[BENCH_OPTION_SECONDS] && settings->operations > 0) {
        settings->seconds = 0;
    }
    if (settings->no_load && settings->load_only) {
        return "--no-load and --load-only leave nothing to do";
    }
    if ((settings->has_multi || settings->workload->transfers) &&
        !parsing->given[BENCH_OPTION_KEYS]) {
        settings->keys_per_command = 2;
    }
    if (settings->workload->transfers && settings->keys_per_command != 2) {
        return "a transfer has two keys; leave out --keys-per-command";
    }
    if (settings->multi_percent > 0 && settings->keys_per_command < 2) {
        return "--multi needs --keys-per-command of two or more";
    }
    if (settings->workload->naming.prefix[0] == '{' &&
        (settings->pinned || settings->multi_percent > 0)) {
        return "--pinned and --multi need keys in all partitions; choose a keyprefix without a tag";
    }
    if (strcmp(settings->driver_name, "kv") != 0) {
        wrong = complete_foreign(settings);
        if (wrong != NULL) {
            return wrong;
        }
    }
    wrong = complete_value(parsing);
    if (wrong == NULL) {
        wrong = complete_loop(parsing);
    }
    bench_faults_sort(settings->faults, settings->fault_count);
    return wrong != NULL ? wrong : complete_clients(settings);
}

static const char *set(void *context, int number, const char *text)
{
    struct parsing *parsing = context;
    const enum bench_option option = (enum bench_option)number;

    parsing->given[option] = true;
    if (option == BENCH_OPTION_HELP || option == BENCH_OPTION_VERSION) {
        return bench_option_stop;
    }
    if (text == NULL) {
        set_switch(&parsing->settings, option);
        return NULL;
    }
    return set_argument(parsing, option, text);
}

/* Apply YCSB's options and properties, and with properties also its defaults: CoreWorkload, one
 * client, even pacing, and a run that does not load. */
static bool complete_ycsb(struct parsing *parsing)
{
    struct bench_settings *settings = &parsing->settings;
    bool *given = parsing->given;
    const bool has_clients = given[BENCH_OPTION_CLIENTS];
    const bool has_rate = given[BENCH_OPTION_RATE] || given[BENCH_OPTION_FIND_MAX];

    if (has_properties(parsing) && !given[BENCH_OPTION_WORKLOAD]) {
        settings->workload = &bench_ycsb_core;
    }
    if (!bench_ycsb_apply(&parsing->properties, given, settings, parsing->error)) {
        return false;
    }
    if (given[BENCH_OPTION_RATE] && !has_rate && !given[BENCH_OPTION_ARRIVALS]) {
        settings->poisson = false;
    }
    if (given[BENCH_OPTION_CLIENTS] && !has_clients && !given[BENCH_OPTION_THREADS]) {
        settings->threads = (settings->clients - 1) / BENCH_CLIENTS_PER_THREAD_MAX + 1;
    }
    if (has_properties(parsing) && !given[BENCH_OPTION_CLIENTS] && !has_rate) {
        given[BENCH_OPTION_CLIENTS] = true;
        settings->clients =
            settings->connections > settings->threads ? settings->connections : settings->threads;
    }
    settings->no_load |= has_properties(parsing) && !settings->load_only;
    return true;
}

/* The words that are not options: "help", or "run" or "load" and, as in YCSB, perhaps a driver. */
static enum bench_command take_command(struct parsing *parsing, int count, char *const *words)
{
    char *error = parsing->error;
    const bool names_driver = count > 1 && is_driver(words[1]);

    if (count == 0) {
        snprintf(error, BENCH_ERROR_BYTES, "no command given; try 'kvbench run' or 'kvbench help'");
        return BENCH_COMMAND_INVALID;
    }
    if (count > 1 + names_driver) {
        snprintf(error, BENCH_ERROR_BYTES, "unexpected argument \"%.60s\"",
                 words[1 + names_driver]);
        return BENCH_COMMAND_INVALID;
    }
    if (strcmp(words[0], "help") == 0) {
        return BENCH_COMMAND_HELP;
    }
    if (strcmp(words[0], "run") != 0 && strcmp(words[0], "load") != 0) {
        snprintf(error, BENCH_ERROR_BYTES, "unknown command \"%.60s\"; try load, run or help",
                 words[0]);
        return BENCH_COMMAND_INVALID;
    }
    if (names_driver) {
        parsing->settings.driver_name = words[1];
    }
    return BENCH_COMMAND_RUN;
}

static enum bench_command parse(int argc, char *const *argv, struct parsing *parsing)
{
    struct bench_settings *settings = &parsing->settings;
    const int rest = bench_option_table_read(&table, argc, argv, set, parsing, parsing->error);

    if (rest == 0) {
        return BENCH_COMMAND_INVALID;
    }
    if (parsing->given[BENCH_OPTION_HELP]) {
        return BENCH_COMMAND_HELP;
    }
    if (parsing->given[BENCH_OPTION_VERSION]) {
        return BENCH_COMMAND_VERSION;
    }
    const enum bench_command command = take_command(parsing, argc - rest, argv + rest);
    if (command != BENCH_COMMAND_RUN) {
        return command;
    }
    const bool loads = strcmp(argv[rest], "load") == 0;
    settings->load_only |= loads;
    if (!complete_ycsb(parsing)) {
        return BENCH_COMMAND_INVALID;
    }
    const char *why = complete(parsing);
    if (why != NULL) {
        snprintf(parsing->error, BENCH_ERROR_BYTES, "%s", why);
        return BENCH_COMMAND_INVALID;
    }
    if (loads) {
        settings->load_rate = settings->rate;
        settings->load_seconds = parsing->given[BENCH_OPTION_SECONDS] ? settings->seconds : 0;
    }
    return BENCH_COMMAND_RUN;
}

/* YCSB's Java client takes -load and -t for its commands. Before a number, -t is --threads. The
 * caller frees the array. */
static char **translate_commands(int argc, char *const *argv)
{
    static char load[] = "load", run[] = "run";
    char **words = kv_alloc_zero((size_t)argc + 1, sizeof *words);
    bool has_command = false;

    for (int i = 0; i < argc; i++) {
        words[i] = argv[i];
        has_command |= strcmp(argv[i], load) == 0 || strcmp(argv[i], run) == 0;
    }
    for (int i = 1; i < argc && !has_command; i++) {
        if (strcmp(argv[i], "-load") == 0) {
            words[i] = load;
        } else if (strcmp(argv[i], "-t") == 0 && (i + 1 == argc || argv[i + 1][0] == '-')) {
            words[i] = run;
        }
    }
    return words;
}

enum bench_command bench_options_parse(int argc, char *const *argv, struct bench_settings *ret,
                                       char error[BENCH_ERROR_BYTES])
{
    struct parsing parsing = {.settings = {.workload = bench_workload_find("a"),
                                           .driver_name = "kv",
                                           .records = 10000,
                                           .seconds = 10,
                                           .clients = 16,
                                           .threads = 1,
                                           .poisson = true,
                                           .step_seconds = 3,
                                           .field_bytes = 100,
                                           .keys_per_command = 1,
                                           .timeout_ms = 5000}};

    if (!bench_default_seed(&parsing.settings.seed, error)) {
        return BENCH_COMMAND_INVALID;
    }
    parsing.error = error;
    char **words = translate_commands(argc, argv);
    const enum bench_command command = parse(argc, words, &parsing);
    kv_free(words);
    bench_properties_close(&parsing.properties);
    if (command != BENCH_COMMAND_RUN) {
        kv_buffer_close(&parsing.settings.notes);
        return command;
    }
    *ret = parsing.settings;
    ret->workload = &ret->custom;
    return command;
}

void bench_options_help(FILE *out)
{
    fputs("usage: kvbench run [options]\n"
          "       kvbench load | run -P FILE [-p NAME=VALUE] [-threads N] [-target N] [-s]\n"
          "       kvbench bank | counter | chirper | shops | placement [options]    (see kvbench "
          "bank --help)\n"
          "       kvbench tpcc [options]    (order entry; see kvbench tpcc --help)\n"
          "       kvbench report FILE... >PAGE.html    (of results in JSON)\n"
          "Load records into a cluster, run a workload on them, and report throughput and "
          "latency.\n\n"
          "Workloads:\n",
          out);
    for (const struct bench_workload *workload = bench_workloads; workload->name != NULL;
         workload++) {
        fprintf(out, "  %-8s %s (%s)\n", workload->name, workload->meaning,
                bench_distribution_name(workload->distribution));
    }
    fputs("\nOptions:\n", out);
    bench_option_table_help(&table, out);
    fputs("\n"
          "Exit status: 0 all operations succeeded, 1 some failed (the report says how many and\n"
          "why), 2 invalid usage, 5 the cluster cannot be reached, 130 interrupted (the report "
          "covers\n"
          "what was done).\n",
          out);
}
