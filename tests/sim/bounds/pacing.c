/* SPDX-License-Identifier: Apache-2.0 */
/* kvsim-pacing: a light writer waits little, while a migration or heavy writers fill the write
 * buffer faster than checkpoints empty it (docs/internals/storage.md#memory). The nodes are those
 * of kvsim-bounds, on disks that take two seconds for the pages of a full buffer. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "multicast/base/assert.h"
#include "tests/sim/bounds/cluster.h"
#include "tests/sim/bounds/gauges.h"

#define DISK_BYTES_PER_US 5
#define CHECKPOINT_US     (2 * OS_SECOND)

/* Heavy writers run for several checkpoints of each partition. */
#define HEAVY_US        (40 * OS_SECOND)

#define VALUE_BYTES_MAX 100000
#define WIDTH_MAX       500

static const struct store ONE = {
    .partitions = 1, .keys = 40000, .key_bytes = 8, .value_bytes = 600};
static const struct store FOUR = {
    .partitions = 4, .keys = 90000, .key_bytes = 8, .value_bytes = 600};

struct writer {
    uint32_t value_bytes;
    uint32_t width;    /* keys of a command */
    uint32_t depth;    /* commands in flight */
    uint64_t pause_us; /* after each answer */
};

static const struct scenario {
    const char *name;
    const struct store *store;
    uint64_t wait_us_max; /* for a put of the light writer */
    struct writer light, heavy;
    uint32_t heavy_count; /* 0: a partition is added instead */
    uint64_t learning_us; /* puts that begin before this time may take any time */
} SCENARIOS[] = {
    {"migration", &ONE, CHECKPOINT_US / 4, {100, 1, 1, 50 * OS_MS}, {0}, 0, 0},
    /* These puts are too large for the allowance, so they need the migration to leave room. */
    {"migration_large", &ONE, CHECKPOINT_US / 4, {30000, 1, 1, 250 * OS_MS}, {0}, 0, 0},
    /* A pipeline that waits at one partition looks light at the others, and may use up their
     * allowances. */
    {"heavy", &FOUR, CHECKPOINT_US * 3 / 2, {100, 1, 1, 50 * OS_MS}, {600, 1, 1000, 0}, 1, 0},
    {"heavy_large", &FOUR, CHECKPOINT_US / 4, {100, 1, 1, 50 * OS_MS}, {100000, 1, 64, 0}, 1, 0},
    {"heavy_wide", &FOUR, CHECKPOINT_US / 4, {100, 1, 1, 50 * OS_MS}, {600, WIDTH_MAX, 8, 0}, 1, 0},
    /* Each of these looks as light as the light writer. */
    {"crowd", &FOUR, CHECKPOINT_US * 3 / 2, {100, 1, 1, 50 * OS_MS}, {600, 1, 1, 0}, 32, 0},
    /* The allowance does not cover these puts, so without pacing they wait for the end of a
     * checkpoint. A node first expects a sixteenth of the real time, too little to pace. */
    {"learned", &ONE, CHECKPOINT_US / 4, {600, 8, 1, 0}, {600, 8, 1, 0}, 1, 10 * OS_SECOND},
};

static const struct scenario *scenario;

/* The real process that judges the run shares this with the one that simulates it. */
static struct shared {
    struct os_result result;
    uint64_t longest_us, light_puts, heavy_keys, took_us;
} *shared;

static kv_op draw_write(const struct writer *writer)
{
    static char bytes[VALUE_BYTES_MAX];
    static kv_bytes keys[WIDTH_MAX], values[WIDTH_MAX];
    const uint32_t stride = cluster.keys.count / writer->width; /* so that no key comes twice */
    for (uint32_t i = 0; i < writer->width; i++) {
        keys[i] = cluster.keys.names[(uint64_t)i * stride + os_between(0, stride - 1)];
        values[i] = kv_bytes_of(bytes, writer->value_bytes);
    }
    return writer->width == 1
               ? (kv_op){.code = KV_OP_PUT, .key = keys[0], .value = values[0]}
               : (kv_op){
                     .code = KV_OP_MPUT, .keys = keys, .values = values, .count = writer->width};
}

static void on_heavy_done(void *context, kv_status status, kv_result *result)
{
    (void)context, (void)result;
    cluster_require(status, "write heavily");
    shared->heavy_keys += scenario->heavy.width;
}

static int write_heavily(void *unused)
{
    kv_client *client = cluster_open_client();
    (void)unused;
    for (;;) {
        while (kv_client_outstanding(client) < scenario->heavy.depth) {
            const kv_op op = draw_write(&scenario->heavy);
            cluster_require(kv_submit(client, &op, on_heavy_done, NULL), "submit a write");
        }
        (void)kv_client_run(client, -1);
    }
    return 0;
}

static int write_lightly(void *ends)
{
    kv_client *client = cluster_open_client();
    const uint64_t judged_from = os.now + scenario->learning_us;
    while (!*(const bool *)ends) {
        const kv_op op = draw_write(&scenario->light);
        const uint64_t began = os.now;
        cluster_require(kv_execute(client, &op, NULL), "write lightly");
        const uint64_t waited_us = began < judged_from ? 0 : os.now - began;
        shared->longest_us = waited_us > shared->longest_us ? waited_us : shared->longest_us;
        shared->light_puts++;
        os_sleep(scenario->light.pause_us);
    }
    return 0;
}

static void run_scenario(void)
{
    static bool ends;
    const uint64_t began = os.now;
    gauge_disk_bytes_per_us = DISK_BYTES_PER_US;
    struct os_process *light = os_spawn(&cluster.machines[0], "light", write_lightly, &ends);
    os_sleep(OS_SECOND);
    for (uint32_t i = 0; i < scenario->heavy_count; i++) {
        (void)os_spawn(&cluster.machines[0], "heavy", write_heavily, NULL);
    }
    if (scenario->heavy_count == 0) {
        cluster_kvctl("partition add");
    } else {
        os_sleep(HEAVY_US);
    }
    shared->took_us = os.now - began;
    ends = true;
    (void)os_join(light);
}

static int judge(void)
{
    if (!shared->result.finished || shared->result.report.failed) {
        printf("%s: FAILED: %s\n", scenario->name, shared->result.report.text);
        return EXIT_FAILURE;
    }
    const bool passes = shared->longest_us <= scenario->wait_us_max;
    printf("%s: %s: the longest of %" PRIu64 " light puts took %" PRIu64
           " ms, and may take %" PRIu64 "; heavy writers put %" PRIu64 " keys; %" PRIu64
           " s in all\n",
           scenario->name, passes ? "ok" : "FAILED", shared->light_puts, shared->longest_us / OS_MS,
           scenario->wait_us_max / OS_MS, shared->heavy_keys, shared->took_us / OS_SECOND);
    return passes ? EXIT_SUCCESS : EXIT_FAILURE;
}

int main(int count, char **words)
{
    for (size_t i = 0; count >= 2 && i < sizeof SCENARIOS / sizeof *SCENARIOS; i++) {
        scenario = strcmp(words[1], SCENARIOS[i].name) == 0 ? &SCENARIOS[i] : scenario;
    }
    if (scenario == NULL || count > 3) {
        fprintf(stderr, "usage: kvsim-pacing SCENARIO [SEED]; pacing.c lists the scenarios\n");
        return 2;
    }
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    KV_ASSERT(shared != MAP_FAILED);
    os.result = &shared->result;
    const pid_t child = fork();
    if (child == 0) {
        (void)!chdir("/proc"); /* so that a call that is not simulated can create no file */
        cluster_run(scenario->store, count == 3 ? strtoull(words[2], NULL, 10) : 1, run_scenario);
    }
    return child > 0 && waitpid(child, NULL, 0) == child ? judge() : EXIT_FAILURE;
}
