/* SPDX-License-Identifier: Apache-2.0 */
/* run: see the header. */
#include "tests/sim/bounds/run.h"

#include <string.h>

#include "client/lib/history/kv_past.h"
#include "tests/sim/bounds/cluster.h"
#include "tests/sim/bounds/gauges.h"

#define CALLERS 16

/* The lock of CIRCUMSTANCE_LOCKED is held until all commands wait for it, and is renewed. */
#define LOCKED_US (4 * OS_SECOND)

/* The caller of CIRCUMSTANCE_PIPELINE does other work for so long between its reads. */
#define BUSY_US (200 * OS_MS)

/* An absent follower stays away for so long after the last answer. */
#define ABSENCE_US (5 * OS_SECOND)

/* Within this time the locks, leases and keys with a TTL have ended. */
#define REST_US (ROWS_TTL_MS * OS_MS + 5 * OS_SECOND)

/* A command, and each of its keys and rows, counts for this much beside the caller's own bytes. The
 * case as a whole counts for more, which covers heartbeats and sessions. */
#define COMMAND_BYTES 256
#define ITEM_BYTES    8
#define CASE_BYTES    MIB

static struct {
    const struct bounds_case *of;
    uint32_t commands, submitted, answered, succeeded, callers, connected;
    kv_status other_status;
    uint64_t request_bytes; /* all commands of a case have the same size */
    uint64_t answered_bytes, returned_bytes;
} run;

/* ---- Callers ---- */

static uint64_t bytes_of_steps(const kv_step *steps, uint32_t count)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        bytes += ITEM_BYTES + steps[i].key.size + steps[i].value.size;
    }
    return bytes;
}

static uint64_t bytes_of_request(const kv_op *op)
{
    uint64_t bytes = COMMAND_BYTES + op->key.size + op->value.size + op->expect.size +
                     op->from.size + op->to.size + bytes_of_steps(op->guards, op->guard_count) +
                     bytes_of_steps(op->steps, op->step_count);
    for (uint32_t i = 0; i < op->count; i++) {
        bytes += ITEM_BYTES + op->keys[i].size + (op->values == NULL ? 0 : op->values[i].size);
    }
    return bytes;
}

static void on_done(void *context, kv_status status, kv_result *result)
{
    (void)context;
    run.other_status = status != KV_OK ? status : run.other_status;
    if (status < KV_OK) {
        return;
    }
    run.answered++;
    run.succeeded += status == KV_OK;
    run.answered_bytes += run.request_bytes;
    for (uint32_t row = 0; row < kv_result_count(result); row++) {
        run.answered_bytes +=
            ITEM_BYTES + kv_result_key(result, row).size + kv_result_value(result, row).size;
        run.returned_bytes += kv_result_value(result, row).size;
    }
}

/* A caller returns without closing its client, so the nodes see what they see after a kill. */
static int run_caller(void *unused)
{
    const struct bounds_case *of = run.of;
    const uint32_t share = (run.commands + run.callers - 1) / run.callers;
    const bool is_busy = of->circumstance == CIRCUMSTANCE_PIPELINE;
    kv_client *client = cluster_open_client();
    (void)unused;
    if (++run.connected < run.callers) { /* all begin together */
        (void)os_wait(&run.connected, OS_NEVER);
    }
    os_wake(&run.connected, os.now);
    for (uint32_t i = 0; i < share && run.submitted < run.commands; i++) {
        const kv_op op = row_command(of->row, of->width, &cluster.keys, run.submitted++, is_busy);
        run.request_bytes = bytes_of_request(&op);
        cluster_require(kv_submit(client, &op, on_done, NULL), "submit the row's command");
    }
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, is_busy ? 0 : -1);
        if (is_busy) {
            os_sleep(BUSY_US);
        }
    }
    run.callers--;
    return 0;
}

static void start_callers(void)
{
    const struct bounds_case *of = run.of;
    const uint32_t span = row_span(of->row, of->width, &cluster.keys);
    run.commands = of->width == WIDTH_SAME ? 1 : (of->store->keys * of->store->passes) / span;
    const uint32_t callers = of->circumstance == CIRCUMSTANCE_PIPELINE ? 1 : CALLERS;
    for (; run.callers < callers && run.callers < run.commands; run.callers++) {
        (void)os_spawn(&cluster.machines[0], "caller", run_caller, NULL);
    }
}

static void wait_for_callers(uint64_t until)
{
    while (run.callers > 0 && os.now < until) {
        (void)kv_client_run(cluster.client, 10); /* renews the lock */
        os_sleep(OS_MS);
    }
}

static void run_tool(const char *command)
{
    char line[100];
    kv_history_facts facts;
    if (strstr(command, "--at") != NULL) {
        cluster_require(kv_history_describe(cluster.client, kv_bytes_of("k", 1), &facts),
                        "describe the history");
        (void)snprintf(line, sizeof line, "%s %s", command, kv_time_text(facts.since_us).text);
        command = line;
    }
    cluster_kvctl(command);
}

static void drive(void)
{
    if (run.of->row->driver == DRIVER_TOOL) {
        run_tool(run.of->row->command);
        run.commands = run.answered = run.succeeded = 1;
    } else {
        start_callers();
        wait_for_callers(OS_NEVER);
    }
}

/* ---- Circumstances ---- */

static void drive_behind_lock(void)
{
    kv_token lock = {0};
    cluster_require(kv_lock(cluster.client, cluster.keys.names, cluster.keys.count, NULL, &lock),
                    "lock the keys");
    gauges_begin(); /* the row 'lock' shows what taking it costs */
    start_callers();
    wait_for_callers(os.now + LOCKED_US);
    cluster_require(kv_unlock(cluster.client, lock), "unlock the keys");
    wait_for_callers(OS_NEVER);
}

static void drive_beside_snapshot(void)
{
    kv_snapshot *snapshot = NULL;
    cluster_require(
        kv_snapshot_open(cluster.client, kv_bytes_of("k", 1), kv_bytes_of("l", 1), 0, &snapshot),
        "open a snapshot");
    drive();
    kv_snapshot_close(&snapshot);
}

static void checkpoint_leaders(void)
{
    os_sleep(ABSENCE_US);
    for (uint32_t node = 1; node < CLUSTER_FOLLOWER; node++) {
        cluster_require(kv_checkpoint(cluster.client, node, CLUSTER_PATIENCE_MS),
                        "take checkpoints");
    }
    os_sleep(OS_SECOND);
}

static void drive_without_follower(void)
{
    cluster.nodes[CLUSTER_FOLLOWER]->paused = true;
    drive();
    checkpoint_leaders();
    cluster.nodes[CLUSTER_FOLLOWER]->paused = false;
}

/* The gauges begin with the restart, when the other nodes have come to rest. */
static void drive_and_replay(void)
{
    gauge_stalled_machine = &cluster.machines[CLUSTER_FOLLOWER];
    drive();
    os_sleep(OS_SECOND);
    os_exit(cluster.nodes[CLUSTER_FOLLOWER], OS_KILLED);
    gauge_stalled_machine = NULL;
    checkpoint_leaders();
    gauges_begin();
    cluster_restart_node(CLUSTER_FOLLOWER);
}

static void drive_in_circumstance(void)
{
    if (run.of->circumstance != CIRCUMSTANCE_REPLAY) {
        gauges_begin();
    }
    switch (run.of->circumstance) {
    case CIRCUMSTANCE_PLAIN:
    case CIRCUMSTANCE_PIPELINE:
        drive();
        break;
    case CIRCUMSTANCE_LOCKED:
        drive_behind_lock();
        break;
    case CIRCUMSTANCE_SNAPSHOT:
        drive_beside_snapshot();
        break;
    case CIRCUMSTANCE_HISTORY:
        cluster_kvctl("keep-history k --for 1d");
        drive();
        cluster_kvctl("keep-history k --off --yes");
        break;
    case CIRCUMSTANCE_AWAY:
        drive_without_follower();
        break;
    case CIRCUMSTANCE_REPLAY:
        drive_and_replay();
        break;
    }
}

/* ---- After the callers ---- */

static void read_answers(void)
{
    figures->commands = run.commands;
    figures->succeeded = run.succeeded;
    figures->other_status = run.other_status;
    (void)gauge_raise(GAUGE_UNANSWERED, run.commands - run.answered);
}

/* The names of an atomic write are logged by each of its partitions. Those of a lock are also
 * logged by the oracle, and once more by all of them when the lock is revoked. */
static uint32_t count_logs(const struct bounds_case *of)
{
    if (of->row->code == KV_OP_LOCK) {
        return 2 * (of->store->partitions + 1);
    }
    return of->row->code == KV_OP_MPUT ? of->store->partitions : 1;
}

static void read_grants(uint64_t answered_bytes)
{
    const struct bounds_case *of = run.of;
    const struct row *row = of->row;
    const uint64_t span = row_span(row, of->width, &cluster.keys);
    const uint64_t name_bytes = run.answered * span * of->store->key_bytes;
    const bool compares = row->step == KV_GUARD_LT || row->step == KV_GUARD_GT;
    figures->granted = (struct budget_grants){
        .result_bytes = row->writes || row->code == KV_OP_TXN ? run.returned_bytes : 0,
        .locked_keys = row->code == KV_OP_LOCK ? run.answered * span : 0,
        .locked_bytes = row->code == KV_OP_LOCK ? name_bytes : 0,
        .compared_bytes = compares ? span * of->store->value_bytes : 0,
        .further_names =
            span > 1 ? (double)(name_bytes * (count_logs(of) - 1)) / (double)answered_bytes : 0};
}

static void read_links(void)
{
    const struct bounds_case *of = run.of;
    uint64_t bytes = CASE_BYTES + run.answered_bytes;
    if (of->row->carries_values) {
        bytes += (uint64_t)of->store->keys * of->store->value_bytes;
    }
    (void)gauge_raise(GAUGE_LINKS, (double)gauge_totals.link_bytes / (double)bytes);
    read_grants(bytes);
}

static void read_checkpoints(void)
{
    static const char names[] = "abcdefgh"; /* enough for every partition to get one */
    gauge_totals = (struct gauge_totals){0};
    for (const char *name = names; *name != '\0'; name++) {
        cluster_require(kv_put(cluster.client, kv_bytes_of(name, 1), kv_bytes_of("1", 1)),
                        "put a key after the case");
    }
    cluster_checkpoint();
    for (uint32_t node = 1; node <= CLUSTER_NODES; node++) {
        (void)gauge_raise(GAUGE_SAVED, (double)gauge_totals.checkpoint_bytes[node] / MIB);
    }
}

void run_case(const struct bounds_case *bounds_case)
{
    const struct row *row = bounds_case->row;
    run.of = bounds_case;
    for (size_t i = 0; i < sizeof row->setup / sizeof *row->setup && row->setup[i] != NULL; i++) {
        cluster_kvctl(row->setup[i]);
    }
    drive_in_circumstance();
    read_answers();
    os_sleep(REST_US);
    cluster_checkpoint();
    read_links();
    read_checkpoints();
    gauge_memory_read(GAUGE_KEPT);
    os_finish();
}
