/* SPDX-License-Identifier: Apache-2.0 */
/* placement: see the header. */
#include "bench/apps/placement.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "bench/load/driver.h"
#include "bench/load/histogram.h"
#include "bench/load/option_table.h"
#include "bench/load/run.h"
#include "client/endpoints/endpoints.h"
#include "multicast/base/assert.h"
#include "multicast/base/ids.h"

#define PREFIX      "kvbench-placed:"
#define VALUE_BYTES 100
#define TIMEOUT_MS  60000
#define CONNECT_US  5000000

/* The gets read so many keys, whose locations all fit into a client's cache. */
#define READ_KEYS_MAX 10000

enum option { RECORDS, CLIENTS, ENDPOINTS, CLUSTER, OUTPUT, HELP, OPTIONS };

static const struct bench_option_text TEXTS[OPTIONS] = {
    {"records", 'n', "N", 1, "number of keys; default: 10000"},
    {"clients", 'c', "N", 1, "operations in flight; default: 64"},
    {"endpoints", 0, "HOST:PORT,...", 1, "nodes of the cluster; default: $KV_ENDPOINTS"},
    {"cluster", 0, "PATH", 1, "cluster file or its directory; default: $KV_CLUSTER"},
    {"output", 'o', "FORMAT", 1, "plain (default) or json"},
    {"help", 'h', NULL, 1, "print this help"},
};

static const struct bench_option_table TABLE = {TEXTS, OPTIONS, 1};

/* After a phase, each key is so many partitions beyond its home. */
static const struct phase {
    const char *name;
    kv_op_code code;
    uint32_t distance;
} PHASES[] = {{"CREATE", KV_OP_CREATE, 1}, {"LOCATE", KV_OP_WHERE, 1}, {"GET-COLD", KV_OP_GET, 1},
              {"GET-WARM", KV_OP_GET, 1},  {"MOVE", KV_OP_MOVE, 2},    {"DELETE", KV_OP_DELETE, 0}};

static struct {
    uint32_t records, clients;
    struct kv_endpoints_options cluster;
    bool wants_json, wants_help;

    kv_client *writer, *reader; /* The reader has not heard of any location before its gets. */
    kv_group_set serving;
    const struct phase *phase;
    uint32_t next, end;
    const char *failure;
    struct bench_histogram latencies;
    struct flight {
        uint64_t began_us;
        uint32_t partition;
        char value[VALUE_BYTES]; /* The value begins with the key. */
    } flights[BENCH_OUTSTANDING_MAX];
} run = {.records = 10000, .clients = 64};

static const char *set_option(void *unused, int option, const char *text)
{
    (void)unused;
    switch ((enum option)option) {
    case RECORDS:
        return bench_option_u32(text, 1, INT32_MAX, &run.records) ? NULL : "a number from 1";
    case CLIENTS:
        return bench_option_u32(text, 1, BENCH_OUTSTANDING_MAX, &run.clients)
                   ? NULL
                   : "a number from 1 to 1024";
    case ENDPOINTS:
        run.cluster.list = text;
        return NULL;
    case CLUSTER:
        run.cluster.path = text;
        return NULL;
    case OUTPUT:
        run.wants_json = strcmp(text, "json") == 0;
        return run.wants_json || strcmp(text, "plain") == 0 ? NULL : "plain or json";
    case HELP:
        run.wants_help = true;
        return NULL;
    case OPTIONS:
        break;
    }
    KV_UNREACHABLE();
}

static kv_client *client_of_phase(void)
{
    return run.phase->code == KV_OP_GET ? run.reader : run.writer;
}

static kv_bytes name_key(uint32_t record, char room[VALUE_BYTES])
{
    memset(room, 0, VALUE_BYTES);
    return kv_bytes_of(room, (size_t)snprintf(room, VALUE_BYTES, PREFIX "%u", record));
}

static uint32_t partition_of(kv_bytes key)
{
    kv_group_id group = {(uint16_t)kv_client_home_of(run.writer, key)};
    for (uint32_t left = run.phase->distance; left > 0;) {
        group.value = (uint16_t)((group.value + 1) % KV_GROUPS_MAX);
        left -= kv_group_set_has(run.serving, group);
    }
    return group.value;
}

static bool is_right(const struct flight *flight, const kv_result *result)
{
    if (run.phase->code == KV_OP_GET) {
        const kv_bytes value = kv_result_value(result, 0);
        return value.size == VALUE_BYTES && memcmp(value.data, flight->value, VALUE_BYTES) == 0;
    }
    return run.phase->code == KV_OP_DELETE ||
           kv_result_place(result, 0).partition == flight->partition;
}

static void begin_next(struct flight *flight);

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct flight *flight = context;
    if (status != KV_OK || !is_right(flight, result)) {
        run.failure = status != KV_OK ? kv_status_text(status) : "an answer is wrong";
    }
    bench_histogram_add(&run.latencies, kv_now_us() - flight->began_us);
    begin_next(flight);
}

static void begin_next(struct flight *flight)
{
    if (run.next == run.end || run.failure != NULL) {
        return;
    }
    kv_op op = {run.phase->code, .key = name_key(run.next++, flight->value),
                .value = {flight->value, VALUE_BYTES}};
    flight->began_us = kv_now_us();
    flight->partition = partition_of(op.key);
    op.partition = op.code == KV_OP_CREATE || op.code == KV_OP_MOVE ? flight->partition : 0;
    const kv_status status = kv_submit(client_of_phase(), &op, on_done, flight);
    run.failure = status == KV_OK ? NULL : kv_status_text(status);
}

static void measure(const struct phase *phase, json_t *report)
{
    const uint64_t began_us = kv_now_us();
    run.phase = phase;
    run.next = 0;
    run.end = phase->code == KV_OP_GET ? MIN(run.records, READ_KEYS_MAX) : run.records;
    memset(&run.latencies, 0, sizeof run.latencies);
    for (uint32_t i = 0; i < run.clients; i++) {
        begin_next(&run.flights[i]);
    }
    while (kv_client_outstanding(client_of_phase()) > 0) {
        (void)kv_client_run(client_of_phase(), -1);
    }
    const double rate = run.end * 1e6 / (double)MAX(kv_now_us() - began_us, 1);
    const json_int_t p50_us = (json_int_t)bench_histogram_quantile(&run.latencies, 5000);
    const json_int_t p99_us = (json_int_t)bench_histogram_quantile(&run.latencies, 9900);
    json_object_set_new(report, phase->name,
                        json_pack("{si sf sI sI}", "count", run.end, "throughput", rate, "p50_us",
                                  p50_us, "p99_us", p99_us));
    if (!run.wants_json && run.failure == NULL) {
        printf("[%s], Throughput(ops/sec), %.0f\n", phase->name, rate);
        printf("[%s], 50thPercentileLatency(us), %lld\n", phase->name, p50_us);
        printf("[%s], 99thPercentileLatency(us), %lld\n", phase->name, p99_us);
        (void)fflush(stdout);
    }
}

static enum bench_end measure_all(void)
{
    for (uint32_t record = 0; record < KV_BUCKETS; record++) { /* A retired partition is no home. */
        run.serving.bits |=
            UINT64_C(1) << kv_client_home_of(run.writer, name_key(record, run.flights[0].value));
    }
    if (kv_group_set_count(run.serving) < 2) {
        fputs("kvbench: placement needs two partitions; run 'kvctl partition add'\n", stderr);
        return BENCH_END_UNAVAILABLE;
    }
    json_t *report = json_object();
    for (size_t i = 0; i < sizeof PHASES / sizeof *PHASES && run.failure == NULL; i++) {
        measure(&PHASES[i], report);
    }
    if (run.failure != NULL) {
        fprintf(stderr,
                "kvbench: %s failed: %s; 'kvctl delete --prefix " PREFIX
                "' removes the keys of an unfinished run\n",
                run.phase->name, run.failure);
    } else if (run.wants_json) {
        (void)json_dumpf(report, stdout, JSON_COMPACT);
        putchar('\n');
    }
    json_decref(report);
    return run.failure == NULL && fflush(stdout) == 0 ? BENCH_END_OK : BENCH_END_FAILURES;
}

static bool open_client(const struct kv_endpoints *endpoints, kv_client **ret)
{
    const kv_client_options options = {.struct_size = sizeof options,
                                       .timeout_ms = TIMEOUT_MS,
                                       .cluster_name = endpoints->cluster,
                                       .cluster_path = run.cluster.path};
    const kv_op first = {KV_OP_PARTITIONS, .deadline_us = kv_now_us() + CONNECT_US};
    if (kv_client_open(endpoints->list, &options, ret) != KV_OK ||
        kv_execute(*ret, &first, NULL) != KV_OK) {
        fprintf(stderr, "kvbench: %s: %s\n", endpoints->list, kv_client_error(*ret));
        return false;
    }
    (void)kv_client_keep_order(*ret, false); /* The callers are unrelated. */
    return true;
}

int placement_main(int argc, char **argv)
{
    char wrong[BENCH_ERROR_BYTES];
    struct kv_endpoints endpoints;
    struct kv_endpoints_error error;
    if (!bench_option_table_read_all(&TABLE, argc, argv, set_option, NULL, wrong)) {
        fprintf(stderr, "kvbench: %s\n", wrong);
        return BENCH_END_USAGE;
    }
    if (run.wants_help) {
        puts("usage: kvbench placement [options]\n\n"
             "Creates keys away from their homes, and then locates, reads, moves and deletes "
             "them.\n");
        bench_option_table_help(&TABLE, stdout);
        return EXIT_SUCCESS;
    }
    if (kv_endpoints_find(&run.cluster, &endpoints, &error) != STATUS_OK) {
        fprintf(stderr, "kvbench: %s\n", error.text);
        return BENCH_END_USAGE;
    }
    const bool is_open =
        open_client(&endpoints, &run.writer) && open_client(&endpoints, &run.reader);
    const enum bench_end end = is_open ? measure_all() : BENCH_END_UNAVAILABLE;
    kv_client_close(&run.writer);
    kv_client_close(&run.reader);
    kv_endpoints_close(&endpoints);
    return (int)end;
}
