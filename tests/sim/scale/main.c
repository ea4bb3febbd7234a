/* SPDX-License-Identifier: Apache-2.0 */
/* kvsim-scale: options, the cluster and the report (scale.h). */
#include <inttypes.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "multicast/base/assert.h"
#include "multicast/wire/message.h"
#include "oracle/kvd/kvd.h"
#include "tests/sim/node/disk.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/scale/scale.h"

#define REPLICAS 3

/* The first and the last machine run clients. */
#define NODES_MAX                                    (OS_MACHINES - 2)

#define USUAL(name, usual, lowest, highest, meaning) (usual),
struct scale_options scale = {SCALE_OPTIONS(USUAL)};

#define ROW(name, usual, lowest, highest, meaning) {#name, &scale.name, lowest, highest, meaning},
static const struct setting {
    const char *name;
    int64_t *value;
    int64_t lowest, highest;
    const char *meaning;
} SETTINGS[] = {SCALE_OPTIONS(ROW){0}};

static struct os_machine machines[OS_MACHINES];
static uint32_t nodes;
static FILE *out, *errors; /* the real ones */

static int by_size(const void *a, const void *b)
{
    const uint32_t first = *(const uint32_t *)a;
    const uint32_t second = *(const uint32_t *)b;
    return (first > second) - (first < second);
}

static double mean_us(bool spanning)
{
    const uint64_t done = load_totals.done[spanning];
    return done == 0 ? 0 : (double)load_totals.waited_us[spanning] / (double)done;
}

static void report(int64_t ms)
{
    const uint64_t done = load_totals.done[false] + load_totals.done[true];
    const double seconds = (double)ms / 1000;
    double each[METER_SUMS] = {0}; /* for one command, on all nodes */
    double busiest_us = 0;
    if (done == 0) {
        os_fail("load", "no command has completed; raise `ms`");
    }
    for (uint32_t i = 1; i <= nodes; i++) {
        const double *sums = meter_totals.sums[i];
        const double us = sums[METER_USER_US] + sums[METER_KERNEL_US];
        busiest_us = us > busiest_us ? us : busiest_us;
        for (uint32_t sum = 0; sum < METER_SUMS; sum++) {
            each[sum] += sums[sum] / (double)done;
        }
    }
    fprintf(out, "rate %.0f done %" PRIu64 " failed %" PRIu64 " local_us %.0f spanning_us %.0f",
            (double)done / seconds, done, load_totals.failed, mean_us(false), mean_us(true));
    fprintf(out, " user %.2f kernel %.2f busiest %.2f load %.2f", each[METER_USER_US],
            each[METER_KERNEL_US], busiest_us / (double)done, busiest_us / seconds / 1e6);
    fprintf(out, " frames %.2f bytes %.0f turns %.3f syncs %.3f entries %.2f log_bytes %.0f",
            each[METER_FRAMES], each[METER_BYTES], each[METER_ITERATIONS], each[METER_SYNCS],
            each[METER_RECORDS], each[METER_LOG_BYTES]);
    uint32_t *latencies = (uint32_t *)(void *)load_totals.latencies_us.data;
    qsort(latencies, done, sizeof *latencies, by_size);
    fprintf(out, " p50_us %u p99_us %u", latencies[done / 2], latencies[done * 99 / 100]);
    fprintf(out, " doubted %" PRIu64 " executed %.2f elections %" PRIu64 " turn_us %" PRIu64,
            load_totals.doubted, (double)meter_totals.executed / (double)done,
            meter_totals.elections, meter_totals.longest_iteration_us);
    if (scale.light) {
        fprintf(out, " light_done %" PRIu64 " light_failed %" PRIu64 " light_us %" PRIu64,
                load_totals.light_done, load_totals.light_failed, load_totals.light_us);
    }
    for (uint32_t kind = 0; kind <= UINT8_MAX && scale.verbose; kind++) {
        const double count = (double)meter_totals.messages[kind] / (double)done;
        if (count >= 0.005) {
            fprintf(out, " %s %.2f", wire_message_kind_name((enum wire_message_kind)kind), count);
        }
    }
    fprintf(out, "\n");
}

static kv_slice cluster_file(void)
{
    char *text = NULL;
    size_t size = 0;
    FILE *file = open_memstream(&text, &size);
    KV_ASSERT(file != NULL);
    fprintf(file, "cluster: simulated\npartitions: %" PRId64 "\nnodes:\n", scale.partitions);
    for (uint32_t i = 1; i <= nodes; i++) {
        fprintf(file, "  - {id: %u, endpoint: \"tcp://10.0.0.%u:7400\"}\n", i, i);
    }
    for (uint32_t group = 0; nodes > REPLICAS && group <= scale.partitions; group++) {
        const uint32_t first = REPLICAS * group % nodes + 1;
        fprintf(file, "%s  - {id: %u, members: [%u, %u, %u]}\n", group == 0 ? "groups:\n" : "",
                group, first, first + 1, first + 2);
    }
    (void)fclose(file);
    return kv_slice_of(text, size);
}

static void measure(int64_t ms)
{
    kv_buffer_close(&load_totals.latencies_us);
    load_totals = (struct load_totals){.failed = scale.rate == 0 ? load_totals.failed : 0};
    meter_begin();
    os_sleep((uint64_t)ms * OS_MS);
    report(ms);
}

static int operate(void *unused)
{
    const kv_slice file = cluster_file();
    (void)unused;
    if (meter_instructions == 0) {
        os_fail("build", "instructions are counted only with gcc on x86-64, without sanitizers");
    }
    static char level[32];
    (void)snprintf(level, sizeof level, "KV_LEVEL_MAX=%u", (unsigned)scale.level);
    for (uint32_t i = 1; i <= nodes; i++) {
        char line[256];
        disk_put_bytes(machines[i].disk, "cluster.yaml", file);
        procedures_install(machines[i].disk);
        (void)snprintf(line, sizeof line,
                       "kvd --config cluster.yaml --node %u --dir data --security none "
                       "--monitor off --segment-mib 16 --slow-ms 60000 --workers 0%s%s",
                       i, scale.isolation ? "" : " --isolation off",
                       scale.calls ? " --procedures " PROCEDURES_DIRECTORY : "");
        struct os_process *node = os_exec(&machines[i], "node", kvd_main, line);
        const char **variable = node->environment;
        if (scale.spread) {
            *variable++ = "KV_SPREAD_LEADERS=1";
        }
        *variable = scale.level != 0 ? level : NULL;
        os_sleep(100);
    }
    const bool is_brief =
        !scale.spread || ((scale.apart || scale.partitions == 1) && scale.rate == 0);
    os_sleep((is_brief ? 3 : 30) * OS_SECOND); /* leaders spread out */
    load_start(&machines[OS_MACHINES - 1]);
    if (scale.quota) {
        meter_apply_quota();
    }
    os_sleep((uint64_t)scale.warm * OS_MS);
    for (int64_t i = 0; i < scale.reports; i++) {
        measure(scale.ms);
    }
    if (scale.calm > 0) {
        load_rate = scale.calm;
        os_sleep((uint64_t)scale.calming * OS_MS);
        measure(1000);
    }
    os_finish();
}

static void tell_failure(void)
{
    if (os.result->report.failed) {
        fprintf(errors, "kvsim-scale: %s\n", os.result->report.text);
        _exit(1);
    }
}

static void print_help(void)
{
    printf("usage: kvsim-scale [NAME=NUMBER]...\n"
           "Predicts throughput and latency, with a simulated CPU for each node.\n"
           "docs/bench/scaling.md explains the model.\n\n");
    for (const struct setting *setting = SETTINGS; setting->name != NULL; setting++) {
        printf("  %11s=%-6" PRId64 " %s\n", setting->name, *setting->value, setting->meaning);
    }
    printf("\nA run prints one line:\n"
           "  rate, done, failed     commands per second, and in all\n"
           "  local_us, spanning_us  mean latencies\n"
           "  user, kernel, busiest  CPU time per command in us: of all nodes, and of the busiest\n"
           "  load                   the share of the time in which the busiest node works\n"
           "  frames to log_bytes    counts per command, for all nodes\n"
           "  doubted, executed      failures in doubt; the partitions' log entries per command\n"
           "  elections, turn_us     new terms; the longest iteration of an event loop\n"
           "  light_*                with light=1: that client's commands, its failures and lost\n"
           "                         locks, and its longest command\n");
}

static bool take_option(const char *word)
{
    for (const struct setting *setting = SETTINGS; setting->name != NULL; setting++) {
        const size_t length = strlen(setting->name);
        if (strncmp(word, setting->name, length) != 0 || word[length] != '=') {
            continue;
        }
        char *end = NULL;
        const int64_t value = strtoll(word + length + 1, &end, 10);
        if (end == word + length + 1 || *end != '\0' || value < setting->lowest ||
            value > setting->highest) {
            fprintf(stderr, "kvsim-scale: %s must be a number from %" PRId64 " to %" PRId64 "\n",
                    setting->name, setting->lowest, setting->highest);
            return false;
        }
        *setting->value = value;
        return true;
    }
    fprintf(stderr, "kvsim-scale: unknown option %s; see --help\n", word);
    return false;
}

int main(int count, char **words)
{
    static struct os_result result;
    for (int i = 1; i < count; i++) {
        if (strcmp(words[i], "--help") == 0) {
            print_help();
            return 0;
        }
        if (!take_option(words[i])) {
            return 2;
        }
    }
    if (scale.rate > 0 && scale.split) {
        fprintf(stderr, "kvsim-scale: split=1 needs a closed loop; leave out rate\n");
        return 2;
    }
    if (scale.families * scale.keys > scale.records) {
        fprintf(stderr, "kvsim-scale: the families have more keys than there are; raise records\n");
        return 2;
    }
    nodes = REPLICAS * (uint32_t)(scale.apart ? scale.partitions + 1 : scale.sets);
    if (nodes > NODES_MAX) {
        fprintf(stderr, "kvsim-scale: apart=1 allows at most %d partitions\n",
                NODES_MAX / REPLICAS - 1);
        return 2;
    }
    (void)mallopt(M_MMAP_THRESHOLD, 256 << 10); /* most of a large table is never touched */
    (void)mallopt(M_TRIM_THRESHOLD, 1 << 30);
    (void)mallopt(M_TOP_PAD, 16 << 20);
    out = stdout;
    errors = stderr;
    os.result = &result;
    os.trace = scale.verbose > 1 ? stdout : NULL;
    (void)atexit(tell_failure);
    kv_prng_init(&os.prng, (uint64_t)scale.seed);
    for (uint32_t i = 0; i < OS_MACHINES; i++) {
        machines[i] =
            (struct os_machine){.number = i,
                                .disk = disk_new((uint64_t)scale.sync),
                                .monotonic_base_us = 100 * OS_SECOND,
                                .rate_permille = 1000,
                                .wall_base_us = 1900000000 * OS_SECOND + os_between(0, 200)};
    }
    network = (struct network){.latency_us = (uint64_t)scale.latency, .bloat = 1};
    if (chdir("/proc") != 0) { /* so that a call that is not simulated can create no file */
        perror("kvsim-scale: cannot change to /proc");
        return 1;
    }
    os_run(&machines[0], operate, NULL);
}
