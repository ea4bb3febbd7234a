/* SPDX-License-Identifier: Apache-2.0 */
/* kvsim-burst: on narrow links, overload ends when the load ends (docs/internals/bounds.md).
 *
 * A case is a kind of caller, a form and a row of the command tables. It measures the capacity with
 * a few commands in flight. Then callers offer a multiple of that, and afterwards half of it. They
 * do not wait for each other. One more client holds a lock all the time. A case's name is
 * CALLERS/FORM/ROW, from the tables below. */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "multicast/base/assert.h"
#include "tests/sim/bounds/cluster.h"
#include "tests/sim/bounds/gauges.h"
#include "tests/sim/node/uplink.h"

#define NODE_BYTES_PER_SECOND   2500000
#define CLIENT_BYTES_PER_SECOND 1000000

/* The first time lets links fill, and locks and keys expire. */
#define WARMING_US     (6 * OS_SECOND)
#define CAPACITY_US    (6 * OS_SECOND)
#define BURST_US       (10 * OS_SECOND)
#define CALMING_US     (10 * OS_SECOND)
#define CALM_US        (10 * OS_SECOND)
#define REST_US        (8 * OS_SECOND) /* longer than any caller tries */

#define CAPACITY_DEPTH 6
#define BURST_TIMES    3.5
#define CALM_TIMES     0.5

/* So much of the capacity is answered in time during the burst, and of the load when it is calm. */
#define BURST_PART_MIN 0.6
#define CALM_PART_MIN  0.9

/* A kind of request that the links carry faster is limited by the CPU, as in kvsim-scale. */
#define CAPACITY_MAX 500

#define BUFFER_MIB   512 /* the default */
#define CLIENTS_MAX  4
#define PATIENCE_US  (2 * OS_SECOND)
#define LOCK_TTL_MS  3000

static const struct callers {
    const char *name;
    uint32_t clients;    /* that they share; 0: each try has one, and closes it when it gives up */
    uint64_t timeout_us; /* that they state */
    uint32_t tries;
    bool is_narrow; /* the callers' link is the limit, and not the nodes' */
} CALLERS[] = {
    {"stating", CLIENTS_MAX, PATIENCE_US, 3, false},
    {"leaving", 0, 5 * OS_SECOND, 3, false},
    {"narrow", 1, PATIENCE_US, 1, true},
};

static const struct store VALUES = {"values", 2, 128, 16, 90000, 1, false, false};
static const struct store NAMES = {"names", 2, 40000, 400, 0, 1, false, false};

/* Each form makes a request or its reply about as large as one of the stored values. */
static const struct form {
    const char *name;
    const struct store *store;
    enum width width;
    uint32_t keys; /* in one command */
} FORMS[] = {
    {"one", &VALUES, WIDTH_ONE, 1},
    {"heavy", &VALUES, WIDTH_HEAVY, 1},
    {"pair", &VALUES, WIDTH_WIDE, 2}, /* on two partitions */
    {"names", &NAMES, WIDTH_WIDE, 200},
};

/* These cases recover, but answer less than BURST_PART_MIN in time. The rules are admission.md's.
 *
 * leaving/one with a large reply, 0.37 to 0.57: the node limits replies only after callers have
 *     left (A32), and the link stays full for 2 s more.
 * leaving/pair/mget, 0.04: each partition serves the parts of other callers, and a client that has
 *     just begun knows of no overload (A31).
 * one/step_get, 0.45: a connection that has room again gets the answers of all its waiting
 *     transactions at once (A9).
 * narrow/pair and narrow/names, mostly above 0.9, but 0.33 with some seeds: a request needs half
 *     of its time on the two links, and may wait for the other half (A28).
 *
 * leaving/pair/step_get is not excused. It gives 0.74 on average, and misses the target with a
 * tenth of the seeds, because a node begins too many commands before the first is late (A33). */
#define BURST_MISSES                                                                               \
    "@(leaving/one/@(get|mget|ttl)|*/one/step_get|leaving/pair/mget|narrow/@(pair|names)/*)"

static struct {
    const char *pattern;
    unsigned long share, shares, seed;
    bool traces;
} options = {"*", 0, 1, 1, false};

/* All real processes share this. */
static struct shared {
    struct os_result result;
    struct figures figures;
    struct outcome {
        double capacity;
        uint32_t burst_answers, calm_requests, calm_answers;
    } outcome;
    uint32_t numbered, ran, failures;
} *shared;

static const struct store *store; /* the one that this process fills */
static FILE *out;                 /* the real stdout */

static struct {
    const struct callers *callers;
    const struct form *form;
    const struct row *row;
    struct row_keys keys;
    uint32_t commands, answers;
    uint64_t began;
} run;

/* ---- Requests ---- */

struct request {
    kv_client *client;
    uint32_t tries;
    uint64_t tried;
    bool is_answered;
};

static kv_op next_command(void)
{
    const uint32_t number = run.commands++;
    const uint32_t first = number * run.form->keys % run.keys.count;
    const struct row_keys keys = {run.keys.names + first, run.form->keys, run.keys.value};
    const uint32_t value_bytes = run.form->store->value_bytes / run.form->keys;
    if (run.form->keys == 1) {
        return row_command(run.row, run.form->width, &run.keys, number, false);
    }
    kv_op op = row_command(run.row, WIDTH_WIDE, &keys, 0, false);
    if (run.row->has_value && value_bytes > 0) {
        row_enlarge_operands(&op, kv_bytes_of(run.keys.value.data, value_bytes));
    }
    return op;
}

static void count_try(struct request *request, kv_status status)
{
    const uint64_t calm = run.began + BURST_US + CALMING_US;
    request->is_answered = status >= KV_OK && os.now <= request->tried + PATIENCE_US;
    run.answers += status >= KV_OK;
    if (run.began != 0) {
        shared->outcome.burst_answers += request->is_answered && os.now < run.began + BURST_US;
        shared->outcome.calm_answers +=
            request->is_answered && request->tries == 1 && request->tried >= calm;
    }
}

static void try_once(struct request *request, kv_done done)
{
    kv_op op = next_command();
    op.deadline_us =
        kv_now_us() + (run.began == 0 ? CLUSTER_PATIENCE_MS * OS_MS : run.callers->timeout_us);
    request->tries++;
    const kv_status status = kv_submit(request->client, &op, done, request);
    cluster_require(status, "submit the row's command");
}

static void on_shared_done(void *context, kv_status status, kv_result *result)
{
    struct request *request = context;
    (void)result;
    count_try(request, status);
    if (!request->is_answered && request->tries < run.callers->tries && run.began != 0) {
        request->tried = os.now;
        try_once(request, on_shared_done);
    } else {
        kv_free(request);
    }
}

static void begin_shared(kv_client *client)
{
    struct request *request = kv_alloc(sizeof *request);
    *request = (struct request){.client = client, .tried = os.now};
    try_once(request, on_shared_done);
}

static void on_own_done(void *context, kv_status status, kv_result *result)
{
    (void)result;
    count_try(context, status);
}

static int call_alone(void *unused)
{
    struct request request = {0};
    (void)unused;
    while (!request.is_answered && request.tries < run.callers->tries) {
        request.tried = os.now;
        request.client = cluster_connect();
        try_once(&request, on_own_done);
        while (kv_client_outstanding(request.client) > 0 && os.now < request.tried + PATIENCE_US) {
            (void)kv_client_run(request.client, 50);
        }
        kv_client_close(&request.client);
    }
    return 0;
}

/* ---- The load ---- */

static int offer_load(void *client)
{
    const double share = shared->outcome.capacity / (client == NULL ? 1 : run.callers->clients);
    const uint64_t ends = run.began + BURST_US + CALMING_US + CALM_US;
    for (uint64_t next = os.now; os.now < ends + REST_US;) {
        for (; next <= os.now && next < ends;) {
            const double rate = share * (next < run.began + BURST_US ? BURST_TIMES : CALM_TIMES);
            shared->outcome.calm_requests += os.now >= ends - CALM_US;
            next += os_between(0, (uint64_t)(2 * (double)OS_SECOND / rate));
            if (client != NULL) {
                begin_shared(client);
            } else {
                (void)os_spawn(&cluster.machines[0], "caller", call_alone, NULL);
            }
        }
        if (client != NULL) {
            (void)kv_client_run(client, 5);
        } else {
            os_sleep(5 * OS_MS);
        }
    }
    return 0;
}

static int offer_through_client(void *unused)
{
    kv_client *client = cluster_open_client();
    (void)unused;
    return offer_load(client);
}

static double measure_capacity(void)
{
    kv_client *client = cluster_open_client();
    const uint64_t began = os.now;
    uint32_t before = 0;
    bool is_light = false;
    while (os.now < began + WARMING_US + CAPACITY_US && !is_light) {
        before = os.now < began + WARMING_US ? run.answers : before;
        while (kv_client_outstanding(client) < CAPACITY_DEPTH) {
            begin_shared(client);
        }
        (void)kv_client_run(client, 50);
        is_light = run.answers > CAPACITY_MAX * (1 + (os.now - began) / OS_SECOND);
    }
    const double capacity = (double)(run.answers - before) * OS_SECOND / CAPACITY_US;
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, 50);
    }
    KV_ASSERT(is_light || capacity > 0);
    return is_light ? 0 : capacity;
}

static void keep_lock_for(uint64_t us)
{
    for (const uint64_t ends = os.now + us; os.now < ends;) {
        (void)kv_client_run(cluster.client, 100);
    }
}

/* Consecutive values lie on different partitions, and the names stay in their order. */
static struct row_keys choose_keys(void)
{
    struct row_keys keys = cluster.keys;
    kv_bytes *names = kv_alloc(keys.count * sizeof *names);
    uint32_t count = 0;
    for (uint32_t i = 0; i < keys.count; i++) {
        if (store != &VALUES ||
            kv_client_partition_of(cluster.client, keys.names[i]) == 1 + count % 2) {
            names[count++] = keys.names[i];
        }
    }
    return (struct row_keys){names, count - count % 2, keys.value};
}

[[noreturn]] static void run_case(void)
{
    const kv_bytes locked = kv_bytes_of("locked", 6);
    kv_token lock = {0};
    run.keys = choose_keys();
    if (run.callers->is_narrow) {
        uplink_limit(&cluster.machines[0], CLIENT_BYTES_PER_SECOND);
    }
    for (uint32_t node = 1; node <= CLUSTER_NODES && !run.callers->is_narrow; node++) {
        uplink_limit(&cluster.machines[node], NODE_BYTES_PER_SECOND);
    }
    shared->outcome.capacity = measure_capacity();
    if (shared->outcome.capacity == 0) {
        os_finish();
    }
    cluster_require(
        kv_lock(cluster.client, &locked, 1, &(kv_lock_options){.ttl_ms = LOCK_TTL_MS}, &lock),
        "take a lock");
    keep_lock_for(REST_US);
    run.began = os.now;
    for (uint32_t i = 0; i < run.callers->clients; i++) {
        (void)os_spawn(&cluster.machines[0], "callers", offer_through_client, NULL);
    }
    if (run.callers->clients == 0) {
        (void)os_spawn(&cluster.machines[0], "callers", offer_load, NULL);
    }
    keep_lock_for(BURST_US + CALMING_US + CALM_US + PATIENCE_US);
    cluster_require(kv_unlock(cluster.client, lock), "keep a lock during the burst");
    os_finish();
}

/* ---- Cases ---- */

static void judge(const char *name)
{
    const struct outcome *outcome = &shared->outcome;
    bool passes = shared->result.finished && !shared->result.report.failed;
    if (!passes) {
        fprintf(out, "%s: FAILED: %s\n", name, shared->result.report.text);
    } else if (outcome->capacity == 0) {
        fprintf(out, "%-32s is not limited by these links\n", name);
    } else {
        const double burst = outcome->burst_answers / (outcome->capacity * BURST_US / OS_SECOND);
        const double calm = (double)outcome->calm_answers / outcome->calm_requests;
        const bool may_miss = fnmatch(BURST_MISSES, name, FNM_EXTMATCH) == 0;
        passes = (burst >= BURST_PART_MIN || may_miss) && calm >= CALM_PART_MIN;
        fprintf(out,
                "%-32s capacity %.0f/s; in time: %.2f of that in the burst, %.2f of the load after "
                "it%s\n",
                name, outcome->capacity, burst, calm, passes ? "" : "; FAILED");
    }
    shared->ran++;
    shared->failures += !passes;
}

static void maybe_run_case(void)
{
    struct os_process *const self = os.self;
    char name[64];
    (void)snprintf(name, sizeof name, "%s/%s/%s", run.callers->name, run.form->name, run.row->name);
    if (fnmatch(options.pattern, name, FNM_EXTMATCH) != 0 ||
        shared->numbered++ % options.shares != options.share) {
        return;
    }
    shared->result = (struct os_result){0};
    shared->outcome = (struct outcome){0};
    os.self = NULL; /* the C library is the real one */
    const pid_t child = fork();
    if (child == 0) {
        os.trace = options.traces ? out : NULL;
        os.self = self;
        run_case();
    }
    KV_ASSERT(child > 0 && waitpid(child, NULL, 0) == child);
    judge(name);
    os.self = self;
}

static void run_cases_of_store(void)
{
    for (run.form = FORMS; run.form < FORMS + sizeof FORMS / sizeof *FORMS; run.form++) {
        for (run.row = ROWS; run.row->name != NULL && run.form->store == store; run.row++) {
            const bool fits = row_has_width(run.row, run.form->width) &&
                              (run.form->keys == 1 || run.row->driver != DRIVER_RANGE) &&
                              run.row->driver != DRIVER_TOOL && run.row->driver != DRIVER_CALL;
            for (size_t i = 0; fits && i < sizeof CALLERS / sizeof *CALLERS; i++) {
                run.callers = &CALLERS[i];
                maybe_run_case();
            }
        }
    }
}

static bool take_options(int count, char **words)
{
    for (int i = 1; i < count; i++) {
        char *end = "";
        if (strcmp(words[i], "--trace") == 0) {
            options.traces = true;
        } else if (strcmp(words[i], "--seed") == 0 && ++i < count) {
            options.seed = strtoul(words[i], &end, 10);
        } else if (i < count && strcmp(words[i], "--share") == 0 && ++i < count) {
            options.share = strtoul(words[i], &end, 10);
            options.shares = *end == '/' ? strtoul(end + 1, &end, 10) : 0;
        } else if (i < count && words[i][0] != '-') {
            options.pattern = words[i];
        } else {
            return false;
        }
        if (*end != '\0' || options.share >= options.shares) {
            return false;
        }
    }
    return true;
}

int main(int count, char **words)
{
    const struct store *const stores[] = {&VALUES, &NAMES, NULL};
    if (!take_options(count, words)) {
        fprintf(stderr, "usage: kvsim-burst [--share I/N] [--seed N] [--trace] [PATTERN]\n");
        return 2;
    }
    out = stdout;
    (void)setvbuf(out, NULL, _IOLBF, 0); /* a fork finds the buffer empty */
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    KV_ASSERT(shared != MAP_FAILED);
    os.result = &shared->result;
    figures = &shared->figures;
    cluster.buffer_mib = BUFFER_MIB;
    (void)!chdir("/proc"); /* so that a call that is not simulated can create no file */
    for (size_t i = 0; stores[i] != NULL; i++) {
        store = stores[i];
        const pid_t child = fork();
        if (child == 0) {
            cluster_run(store, options.seed, run_cases_of_store);
        }
        int status = 0;
        KV_ASSERT(child > 0 && waitpid(child, &status, 0) == child);
        if (status != 0) {
            printf("the store '%s': FAILED: %s\n", store->name, shared->result.report.text);
            shared->failures++;
        }
    }
    printf("%u cases, %u failed\n", shared->ran, shared->failures);
    return shared->ran > 0 && shared->failures == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
