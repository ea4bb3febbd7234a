/* SPDX-License-Identifier: Apache-2.0 */
/* elastic_rebalance: rebalance plan, on, off and status. What the planner knows, the oracle's
 * leader tells in its status. The planner sees only some commands, and none while it is off. So
 * `status` also measures all of them, as `kvctl top` does. */
#include <string.h>
#include <sys/param.h>

#include "client/kvctl/admin/elastic.h"
#include "multicast/base/note.h"

/* The numbers of the note "rebalance". */
enum { TRIALS, MOVED, MOVED_AGAIN, COMMANDS, CROSSING, CROSSING_AFTER, PLANNED, RETRIES, NUMBERS };

/* Trials that have ended when a plan can be told: that of nothing, one to look at commands, one to
 * try the plan. */
#define TRIALS_OF_A_PLAN 3

/* `status` counts the nodes' operations for this long. */
#define MEASURE_MS 1000

static const char *const settings[] = {
    [WIRE_REBALANCE_OFF] = "off", [WIRE_REBALANCE_DRY] = "plan", [WIRE_REBALANCE_ON] = "on"};

static void read_numbers(const struct kvctl_elastic *elastic, uint64_t ret[NUMBERS])
{
    for (uint32_t i = 0; i < KV_NODES_MAX; i++) {
        if (kvctl_elastic_note(elastic, i, NOTE_REBALANCE, ret, NUMBERS)) {
            return;
        }
    }
    memset(ret, 0, NUMBERS * sizeof ret[0]);
}

static double percent_of_commands(const uint64_t n[NUMBERS], uint64_t count)
{
    return n[COMMANDS] == 0 ? 0 : 100.0 * (double)count / (double)n[COMMANDS];
}

/* These are the operations of all clients in a second. */
struct traffic {
    bool is_known;
    double all, spanning;
};

/* The numbers of the note "operations". */
enum { ALL, SPANNING, COUNTS };

struct node_counts {
    uint64_t uptime_ms; /* 0: the node has not told any */
    uint64_t of[COUNTS];
};

/* False: a node answers, but has not been upgraded to count operations. */
static bool read_counts(const struct kvctl_elastic *elastic,
                        struct node_counts ret[KV_NODES_MAX + 1])
{
    for (uint32_t i = 0; elastic->status != NULL && i < kv_cluster_status_nodes(elastic->status);
         i++) {
        const kv_node_status node = kv_cluster_status_node(elastic->status, i);
        if (!node.reachable) {
            continue;
        }
        if (!kvctl_elastic_note(elastic, i, NOTE_OPERATIONS, ret[node.node].of, COUNTS)) {
            return false;
        }
        ret[node.node].uptime_ms = node.uptime_ms;
    }
    return true;
}

static struct traffic measure(struct kvctl_elastic *elastic)
{
    struct node_counts before[KV_NODES_MAX + 1] = {0}, after[KV_NODES_MAX + 1] = {0};
    struct traffic traffic = {0};
    if (!read_counts(elastic, before)) {
        return traffic;
    }
    kvctl_pause(MEASURE_MS);
    kvctl_elastic_ask(elastic);
    if (!read_counts(elastic, after)) {
        return traffic;
    }
    for (uint32_t node = 1; node <= KV_NODES_MAX; node++) {
        const struct node_counts *first = &before[node], *last = &after[node];
        /* A node that has restarted meanwhile has begun to count again. */
        if (first->uptime_ms > 0 && last->uptime_ms > first->uptime_ms &&
            last->of[ALL] >= first->of[ALL] && last->of[SPANNING] >= first->of[SPANNING]) {
            const double seconds = (double)(last->uptime_ms - first->uptime_ms) / 1000;
            traffic.is_known = true;
            traffic.all += (double)(last->of[ALL] - first->of[ALL]) / seconds;
            traffic.spanning += (double)(last->of[SPANNING] - first->of[SPANNING]) / seconds;
        }
    }
    return traffic;
}

static double share_of(struct traffic traffic)
{
    return MIN(traffic.spanning / traffic.all, 1);
}

static void describe_traffic(struct traffic traffic, char *ret, size_t size)
{
    if (!traffic.is_known) {
        ret[0] = '\0';
    } else if (traffic.all == 0) {
        (void)snprintf(ret, size, "no commands ran in the last second; ");
    } else {
        (void)snprintf(ret, size, "%.1f %% of all %.0f commands/s span partitions; ",
                       100 * share_of(traffic), traffic.all);
    }
}

static void tell(const struct kvctl_elastic *elastic, struct traffic traffic)
{
    const bool is_off = elastic->directory.wanted.rebalance == WIRE_REBALANCE_OFF;
    const char *setting = settings[elastic->directory.wanted.rebalance];
    uint64_t n[NUMBERS];
    char measured[96], trial[160];
    char retries[96] = "";
    read_numbers(elastic, n);
    describe_traffic(traffic, measured, sizeof measured);
    const double now = percent_of_commands(n, n[CROSSING]);
    const double after = percent_of_commands(n, n[CROSSING_AFTER]);
    const double retried = percent_of_commands(n, n[RETRIES]);
    if (is_off) {
        (void)snprintf(trial, sizeof trial, "the planner takes no samples while it is off");
    } else if (n[COMMANDS] == 0) {
        (void)snprintf(trial, sizeof trial, "the planner has no samples of multi-key commands");
    } else {
        (void)snprintf(trial, sizeof trial,
                       "of %llu multi-key commands, %.0f %% span partitions; %.0f %% would "
                       "after moving %llu keys",
                       (unsigned long long)n[COMMANDS], now, after, (unsigned long long)n[PLANNED]);
    }
    if (retried >= 1) {
        (void)snprintf(retries, sizeof retries,
                       "; %.0f retries in 100 commands, because a key was elsewhere", retried);
    }
    json_t *json =
        json_pack("{ss sI sI sI sf sf sI sf}", "rebalance", setting, "moved", (json_int_t)n[MOVED],
                  "moved_again", (json_int_t)n[MOVED_AGAIN], "commands", (json_int_t)n[COMMANDS],
                  "crossing_percent", now, "crossing_percent_after", after, "planned",
                  (json_int_t)n[PLANNED], "retries_percent", retried);
    json_object_set_new(json, "rate", traffic.is_known ? json_real(traffic.all) : json_null());
    json_object_set_new(json, "spanning_share",
                        traffic.all > 0 ? json_real(share_of(traffic)) : json_null());
    kvctl_elastic_result(elastic, json, "%s: %s%s; moved %llu keys, %llu of them more than once%s",
                         setting, measured, trial, (unsigned long long)n[MOVED],
                         (unsigned long long)n[MOVED_AGAIN], retries);
}

static enum kvctl_exit edit_setting(struct kvctl_elastic *elastic, struct wire_wanted *wanted)
{
    wanted->rebalance = (enum wire_rebalance)elastic->subject;
    return KVCTL_EXIT_OK;
}

/* Change the setting, unless the planner is already on. */
static enum kvctl_exit edit_dry(struct kvctl_elastic *elastic, struct wire_wanted *wanted)
{
    return wanted->rebalance == WIRE_REBALANCE_ON ? KVCTL_EXIT_OK : edit_setting(elastic, wanted);
}

static enum kvctl_exit plan(struct kvctl_elastic *elastic)
{
    uint64_t n[NUMBERS] = {0};
    enum kvctl_exit code = kvctl_elastic_change(elastic, edit_dry);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    while (code == KVCTL_EXIT_OK && n[TRIALS] < TRIALS_OF_A_PLAN &&
           elastic->directory.wanted.rebalance != WIRE_REBALANCE_OFF) {
        code = kvctl_elastic_wait(elastic, "sampling commands");
        kvctl_elastic_ask(elastic);
        read_numbers(elastic, n);
    }
    if (code == KVCTL_EXIT_OK) {
        tell(elastic, (struct traffic){0});
    }
    elastic->subject = WIRE_REBALANCE_OFF;
    kvctl_set_grace_ms(KVCTL_GRACE_MS); /* The sampling must end after an interrupt too. */
    const enum kvctl_exit ended = kvctl_elastic_change(elastic, edit_dry);
    return code == KVCTL_EXIT_OK ? ended : code;
}

enum kvctl_exit kvctl_rebalance(struct kvctl_elastic *elastic)
{
    const char *word = elastic->command->name + strlen("rebalance ");
    while (elastic->subject <= WIRE_REBALANCE_ON && strcmp(settings[elastic->subject], word) != 0) {
        elastic->subject++;
    }
    if (elastic->subject == WIRE_REBALANCE_DRY) {
        return plan(elastic);
    }
    if (elastic->subject > WIRE_REBALANCE_ON) {
        tell(elastic, measure(elastic));
        return KVCTL_EXIT_OK;
    }
    const enum kvctl_exit code = kvctl_elastic_change(elastic, edit_setting);
    if (code == KVCTL_EXIT_OK) {
        tell(elastic, (struct traffic){0});
    }
    return code;
}
