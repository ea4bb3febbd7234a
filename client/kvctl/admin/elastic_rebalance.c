/* SPDX-License-Identifier: Apache-2.0 */
/* elastic_rebalance: rebalance plan, on, keys, off and status. The oracle's leader tells in its
 * status what the planner knows, and the cluster map has the last plan of buckets.
 *
 * The planner sees only some commands, and none while it is off. So `status` also measures all of
 * them, as `kvctl top` does. */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "client/kvctl/admin/elastic.h"
#include "client/kvctl/admin/tag_advice.h"
#include "client/lib/admin/kv_inspect.h"
#include "multicast/base/note.h"
#include "multicast/wire/level.h"

/* The numbers of the note "rebalance". */
enum { TRIALS, MOVED, MOVED_AGAIN, COMMANDS, CROSSING, CROSSING_AFTER, PLANNED, RETRIES, NUMBERS };

/* The numbers of the note "planner". */
enum { VERDICT, VISITS, VISITS_AFTER, PEAK, PEAK_AFTER, FIGURES };

/* Trials that have ended when a plan of keys can be told: that of nothing, one to look at commands,
 * one to try the plan. */
#define TRIALS_OF_A_PLAN 3

/* `plan` waits this long for the first samples of buckets, and this long for a verdict on them. */
#define SAMPLES_US 5000000
#define VERDICT_US 30000000

/* `plan` looks for hash tags if buckets leave a multi-key command this many visits. */
#define VISITS_LEFT_MIN 1.25

/* `status` counts the nodes' operations for this long. */
#define MEASURE_MS 1000

static const char *const settings[] = {[WIRE_REBALANCE_OFF] = "off",
                                       [WIRE_REBALANCE_KEYS_DRY] = "plan",
                                       [WIRE_REBALANCE_KEYS] = "keys",
                                       [WIRE_REBALANCE_BUCKETS_DRY] = "plan",
                                       [WIRE_REBALANCE_BUCKETS] = "on"};

static const struct {
    const char *name, *text;
} verdicts[] = {
#define X(NAME, name, text) {name, text},
    WIRE_PLAN_VERDICT_MAP(X)
#undef X
};

/* Only the oracle's leader has the planner's notes. Without them, all numbers are 0. */
static void read_note(const struct kvctl_elastic *elastic, const char *name, uint64_t *ret,
                      uint32_t count)
{
    for (uint32_t i = 0; i < KV_NODES_MAX; i++) {
        if (kvctl_elastic_note(elastic, i, name, ret, count)) {
            return;
        }
    }
    memset(ret, 0, count * sizeof ret[0]);
}

static enum wire_plan_verdict read_verdict(const struct kvctl_elastic *elastic,
                                           uint64_t ret[FIGURES])
{
    read_note(elastic, NOTE_PLANNER, ret, FIGURES);
    return ret[VERDICT] < WIRE_PLAN_VERDICTS ? (enum wire_plan_verdict)ret[VERDICT]
                                             : WIRE_PLAN_IDLE;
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

/* A result is one line of text, or the same as JSON. */
#define LINE_BYTES 1024

static void describe_keys(const uint64_t n[NUMBERS], bool is_off, char ret[LINE_BYTES])
{
    const double retried = percent_of_commands(n, n[RETRIES]);
    int size;
    if (is_off) {
        size = snprintf(ret, LINE_BYTES, "the planner takes no samples while it is off");
    } else if (n[COMMANDS] == 0) {
        size = snprintf(ret, LINE_BYTES, "the planner has no samples of multi-key commands");
    } else {
        size = snprintf(ret, LINE_BYTES,
                        "of %" PRIu64 " multi-key commands, %.0f %% span partitions; %.0f %% would "
                        "after moving %" PRIu64 " keys",
                        n[COMMANDS], percent_of_commands(n, n[CROSSING]),
                        percent_of_commands(n, n[CROSSING_AFTER]), n[PLANNED]);
    }
    if (!is_off || n[MOVED] > 0) {
        size += snprintf(ret + size, LINE_BYTES - (size_t)size,
                         "; moved %" PRIu64 " keys, %" PRIu64 " of them more than once", n[MOVED],
                         n[MOVED_AGAIN]);
    }
    if (retried >= 1) {
        (void)snprintf(ret + size, LINE_BYTES - (size_t)size,
                       "; %.0f retries in 100 commands, because a key was elsewhere", retried);
    }
}

static double figure_of(uint64_t thousandths)
{
    return (double)thousandths / WIRE_PLAN_UNIT;
}

static void describe_buckets(const struct kvctl_elastic *elastic, uint64_t planned, json_t *json,
                             char ret[LINE_BYTES])
{
    uint64_t f[FIGURES];
    const enum wire_plan_verdict verdict = read_verdict(elastic, f);
    int size = snprintf(ret, LINE_BYTES, "%s", verdicts[verdict].text);
    if (f[VISITS] > 0) {
        size += snprintf(ret + size, LINE_BYTES - (size_t)size,
                         "; a multi-key command visits %.2f partitions", figure_of(f[VISITS]));
    }
    if (f[PEAK] > 0) {
        size += snprintf(ret + size, LINE_BYTES - (size_t)size,
                         "; the highest load is %.2f times the mean", figure_of(f[PEAK]));
    }
    if (planned > 0) {
        (void)snprintf(
            ret + size, LINE_BYTES - (size_t)size,
            "; moving %" PRIu64 " buckets would make that %.2f partitions and %.2f times", planned,
            figure_of(MAX(f[VISITS_AFTER], WIRE_PLAN_UNIT)), figure_of(f[PEAK_AFTER]));
    }
    json_object_update_new(json, json_pack("{ss sf sf sf sf}", "verdict", verdicts[verdict].name,
                                           "visits", figure_of(f[VISITS]), "visits_after",
                                           figure_of(f[VISITS_AFTER]), "peak", figure_of(f[PEAK]),
                                           "peak_after", figure_of(f[PEAK_AFTER])));
}

static json_t *last_plan_json(const struct wire_planning *planning)
{
    const struct wire_plan_record *last = &planning->last;
    if (planning->plans == 0) {
        return json_null();
    }
    json_t *moves = json_array();
    for (uint32_t i = 0; i < WIRE_PLAN_MOVES_NAMED && last->moves[i].to != 0; i++) {
        json_array_append_new(moves,
                              json_pack("{si si si}", "bucket", last->moves[i].bucket, "from",
                                        last->moves[i].from, "to", last->moves[i].to));
    }
    return json_pack(
        "{sI sI ss sI sI sI sf sf sf sf so}", "number", (json_int_t)planning->plans, "time_us",
        (json_int_t)last->time_us, "reason", last->reason == WIRE_PLAN_VISITS ? "visits" : "load",
        "buckets", (json_int_t)last->buckets, "withdrawn", (json_int_t)last->withdrawn, "keys",
        (json_int_t)last->rows, "visits", figure_of(last->effect.visits), "visits_after",
        figure_of(last->effect.visits_after), "peak", figure_of(last->effect.peak), "peak_after",
        figure_of(last->effect.peak_after), "moves", moves);
}

static void describe_last_plan(const struct wire_planning *planning, char ret[LINE_BYTES])
{
    const time_t seconds = (time_t)(planning->last.time_us / 1000000);
    struct tm calendar = {0};
    char time[sizeof "1000000-01-01T00:00:00Z"], text[WIRE_PLAN_TEXT_BYTES];
    ret[0] = '\0';
    if (planning->plans > 0) {
        (void)gmtime_r(&seconds, &calendar);
        (void)strftime(time, sizeof time, "%FT%TZ", &calendar);
        wire_planning_describe(planning, text);
        (void)snprintf(ret, LINE_BYTES,
                       "\n%s: %s\nall plans together have moved %" PRIu64 " buckets", time, text,
                       planning->moved);
    }
}

/* Other verdicts say that the planner has no samples, or is not done with them. */
static bool buckets_fall_short(const struct kvctl_elastic *elastic, uint64_t planned)
{
    uint64_t f[FIGURES];
    const enum wire_plan_verdict verdict = read_verdict(elastic, f);
    const bool has_judged = verdict == WIRE_PLAN_NO_PATTERN || verdict == WIRE_PLAN_HELD ||
                            verdict == WIRE_PLAN_HOT_BUCKET || verdict == WIRE_PLAN_WATCHING ||
                            verdict == WIRE_PLAN_GAINS;
    return wire_rebalance_is_of_buckets(elastic->directory.wanted.rebalance) && has_judged &&
           figure_of(f[planned > 0 ? VISITS_AFTER : VISITS]) >= VISITS_LEFT_MIN;
}

static void tell(const struct kvctl_elastic *elastic, struct traffic traffic, bool advises)
{
    const struct wire_wanted *wanted = &elastic->directory.wanted;
    const char *setting = settings[wanted->rebalance];
    uint64_t n[NUMBERS];
    char measured[96], planner[LINE_BYTES], last[LINE_BYTES];
    read_note(elastic, NOTE_REBALANCE, n, NUMBERS);
    describe_traffic(traffic, measured, sizeof measured);
    describe_last_plan(&wanted->planning, last);
    json_t *json = json_pack(
        "{ss sI sI sI sf sf sI sf so so sI so}", "rebalance", setting, "moved",
        (json_int_t)n[MOVED], "moved_again", (json_int_t)n[MOVED_AGAIN], "commands",
        (json_int_t)n[COMMANDS], "crossing_percent", percent_of_commands(n, n[CROSSING]),
        "crossing_percent_after", percent_of_commands(n, n[CROSSING_AFTER]), "planned",
        (json_int_t)n[PLANNED], "retries_percent", percent_of_commands(n, n[RETRIES]), "rate",
        traffic.is_known ? json_real(traffic.all) : json_null(), "spanning_share",
        traffic.all > 0 ? json_real(share_of(traffic)) : json_null(), "moved_buckets",
        (json_int_t)wanted->planning.moved, "last_plan", last_plan_json(&wanted->planning));
    if (wire_rebalance_is_of_buckets(wanted->rebalance)) {
        describe_buckets(elastic, n[PLANNED], json, planner);
    } else {
        describe_keys(n, wanted->rebalance == WIRE_REBALANCE_OFF, planner);
    }
    struct kv_buffer advice = {0};
    if (advises) {
        json_object_set_new(json, "tags",
                            buckets_fall_short(elastic, n[PLANNED])
                                ? kvctl_tag_advice(elastic, &advice)
                                : json_null());
    }
    kv_buffer_append(&advice, "", 1);
    kvctl_elastic_result(elastic, json, "%s: %s%s%s%s", setting, measured, planner, last,
                         (const char *)advice.data);
    kv_buffer_close(&advice);
}

static enum kvctl_exit edit_setting(struct kvctl_elastic *elastic, struct wire_wanted *wanted)
{
    wanted->rebalance = (enum wire_rebalance)elastic->subject;
    return KVCTL_EXIT_OK;
}

static bool is_on(enum wire_rebalance mode)
{
    return mode == WIRE_REBALANCE_KEYS || mode == WIRE_REBALANCE_BUCKETS;
}

/* Change the setting, unless the planner is already on. */
static enum kvctl_exit edit_dry(struct kvctl_elastic *elastic, struct wire_wanted *wanted)
{
    return is_on(wanted->rebalance) ? KVCTL_EXIT_OK : edit_setting(elastic, wanted);
}

static bool has_plan(const struct kvctl_elastic *elastic, uint64_t waited_us)
{
    const enum wire_rebalance mode = elastic->directory.wanted.rebalance;
    uint64_t n[NUMBERS], figures[FIGURES];
    read_note(elastic, NOTE_REBALANCE, n, NUMBERS);
    if (!wire_rebalance_is_of_buckets(mode)) {
        return mode == WIRE_REBALANCE_OFF || n[TRIALS] >= TRIALS_OF_A_PLAN;
    }
    const enum wire_plan_verdict verdict = read_verdict(elastic, figures);
    if (verdict == WIRE_PLAN_IDLE) {
        return waited_us >= SAMPLES_US;
    }
    return verdict == WIRE_PLAN_WATCHING ? n[PLANNED] > 0 || waited_us >= VERDICT_US
                                         : verdict != WIRE_PLAN_WEIGHING;
}

static bool knows_buckets(const struct kvctl_elastic *elastic)
{
    return kv_client_level(elastic->client) >= WIRE_LEVEL_BUCKETS;
}

static enum kvctl_exit plan(struct kvctl_elastic *elastic)
{
    const bool is_of_keys = elastic->arguments.count > 0;
    if (is_of_keys && strcmp(elastic->arguments.words[0], "keys") != 0) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_USAGE, "usage: kvctl rebalance plan [keys]");
    }
    if (is_of_keys && elastic->directory.wanted.rebalance == WIRE_REBALANCE_BUCKETS) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_CONDITION,
                          "rebalance plan: the planner is busy with buckets, and so cannot plan "
                          "single keys; run 'kvctl rebalance off' first");
    }
    elastic->subject = is_of_keys || !knows_buckets(elastic) ? WIRE_REBALANCE_KEYS_DRY
                                                             : WIRE_REBALANCE_BUCKETS_DRY;
    enum kvctl_exit code = kvctl_elastic_change(elastic, edit_dry);
    const uint64_t began_us = kv_now_us();
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    elastic->unfinished = "the samples do not suffice for a plan yet; run it again with "
                          "--timeout 1m";
    do {
        code = kvctl_elastic_wait(elastic, "sampling commands");
        kvctl_elastic_ask(elastic);
    } while (code == KVCTL_EXIT_OK && !has_plan(elastic, kv_now_us() - began_us));
    if (code == KVCTL_EXIT_OK) {
        tell(elastic, (struct traffic){0}, /* advises */ true);
    }
    elastic->subject = WIRE_REBALANCE_OFF;
    elastic->unfinished = NULL;
    kvctl_set_grace_ms(KVCTL_GRACE_MS); /* The sampling must end after an interrupt too. */
    const enum kvctl_exit ended = kvctl_elastic_change(elastic, edit_dry);
    return code == KVCTL_EXIT_OK ? ended : code;
}

enum kvctl_exit kvctl_rebalance(struct kvctl_elastic *elastic)
{
    const char *word = elastic->command->name + strlen("rebalance ");
    if (strcmp(word, "plan") == 0) {
        return plan(elastic);
    }
    if (strcmp(word, "status") == 0) {
        tell(elastic, measure(elastic), /* advises */ false);
        return KVCTL_EXIT_OK;
    }
    while (strcmp(settings[elastic->subject], word) != 0) {
        elastic->subject++;
    }
    if (elastic->subject == WIRE_REBALANCE_BUCKETS && !knows_buckets(elastic)) {
        return kvctl_fail(elastic->options, format_exit_of(KV_REFUSED, /* write */ false),
                          "rebalance on: moving buckets needs feature level %d; finish the "
                          "upgrade, or run 'kvctl rebalance keys' to move single keys",
                          WIRE_LEVEL_BUCKETS);
    }
    const enum kvctl_exit code = kvctl_elastic_change(elastic, edit_setting);
    if (code == KVCTL_EXIT_OK) {
        kvctl_elastic_ask(elastic);
        tell(elastic, (struct traffic){0}, /* advises */ false);
    }
    return code;
}
