/* SPDX-License-Identifier: Apache-2.0 */
/* survey_view: two surveys become tables. Page and terminal only draw them, so they cannot
 * disagree. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/lib/admin/kv_directory.h"
#include "client/survey/health.h"
#include "client/survey/latency.h"
#include "client/survey/links.h"
#include "client/survey/survey.h"
#include "multicast/base/bytes.h"
#include "multicast/base/note.h"

/* Rows that fit a screen; `kvctl locks` and `kvctl slow` have all. */
#define LOCK_ROWS_MAX      20
#define SLOW_ROWS_MAX      5
#define LINK_ROWS_MAX      20
#define HEAVY_ROWS_MAX     5
#define PROCEDURE_ROWS_MAX 20

/* The peers of a node that hangs go on reporting a good link until their PINGs have been unanswered
 * for up to 2.5 s [node_mesh.h, ME2]. Until then it looks like a node that only we cannot reach. */
#define PEERS_NOTICE_US 3000000
#define LOOK_PAUSE_MS   100

/* The oracle describes a lock as "held write TOKEN CLIENT AGE LEFT". */
#define LOCK_TEXT_BYTES 160
enum { LOCK_STATE, LOCK_MODE, LOCK_TOKEN, LOCK_CLIENT, LOCK_AGE_MS, LOCK_WORDS };

struct view {
    const struct survey *now, *before;
    const struct wire_directory *map; /* NULL: it is not known */
    json_t *problems, *gaps;
    struct latency all; /* commands in between */
    double rate;        /* operations per second */
    uint64_t lag;
    uint32_t nodes_down;
    bool open, oracle_serves, lacks_majority;
};

/* Seconds between two reports of a node; 0 if there are not two of one process. */
static double seconds_of(const struct view *view, uint32_t node)
{
    const json_t *now = view->now->answers[node];
    const json_t *before = view->before->answers[node];
    return json_equal(json_object_get(now, "started_us"), json_object_get(before, "started_us"))
               ? (survey_number(now, "steady_us") - survey_number(before, "steady_us")) / 1e6
               : 0;
}

static json_t *quantile(const struct latency *latency, double share)
{
    return latency_count(latency) == 0 ? json_null()
                                       : json_real(latency_quantile_ms(latency, share));
}

static json_t *known(bool is_known, uint64_t number)
{
    return is_known ? json_integer((json_int_t)number) : json_null();
}

static json_t *text_of(const char *text)
{
    return text[0] == '\0' ? json_null() : survey_text(text, strlen(text));
}

static uint64_t percent_of(const json_t *figures, const char *cores)
{
    return (uint64_t)(100 * MIN(MAX(survey_number(figures, cores), 0), 1));
}

/* Add the load of a node's or a gateway's threads to its row. */
static json_t *with_threads(json_t *row, const json_t *figures)
{
    const bool has_threads = survey_number(figures, "io_threads") > 0;
    json_object_set_new(
        row, "loop_percent",
        known(json_object_get(figures, "loop_cores") != NULL, percent_of(figures, "loop_cores")));
    json_object_set_new(row, "io_percent", known(has_threads, percent_of(figures, "io_cores")));
    return row;
}

static json_t *node_row(struct view *view, uint32_t place)
{
    const kv_cluster_status *status = view->now->status;
    const kv_node_status node = kv_cluster_status_node(status, place);
    const char *security = kv_cluster_status_node_note(status, place, NOTE_SECURITY);
    struct latency sync = {0};
    if (seconds_of(view, node.node) > 0) {
        latency_add_gain(&sync, json_object_get(view->now->answers[node.node], "sync"),
                         json_object_get(view->before->answers[node.node], "sync"));
    }
    view->open = view->open && (security[0] == '\0' || strcmp(security, "none") == 0);
    view->nodes_down += !node.reachable;
    json_t *row = json_pack(
        "{si ss so so so so so so}", "node", node.node, "state", node.reachable ? "up" : "down",
        "endpoint", text_of(node.endpoint), "version",
        text_of(kv_cluster_status_node_note(status, place, NOTE_VERSION)), "uptime_ms",
        known(node.reachable, node.uptime_ms), "disk_free_bytes",
        known(node.reachable, node.disk_free), "sync_p99_ms", quantile(&sync, 0.99), "refused",
        known(security[0] != '\0',
              strtoull(kv_cluster_status_node_note(status, place, NOTE_REFUSED), NULL, 10)));
    return with_threads(row, json_object_get(view->now->answers[node.node], "machine"));
}

static json_t *group_row(struct view *view, uint32_t group)
{
    const kv_cluster_status *status = view->now->status;
    kv_member_status best = {0};
    kv_member_status leader = {0};
    uint64_t applied_least = UINT64_MAX;
    uint32_t voting = 0;
    for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {
        const kv_member_status member = kv_cluster_status_member(status, i);
        if (member.group == group) {
            voting += strcmp(member.role, "learner") != 0;
            applied_least = member.applied < applied_least ? member.applied : applied_least;
            best = member.applied >= best.applied ? member : best;
            leader =
                strcmp(member.role, "leader") == 0 && member.term >= leader.term ? member : leader;
        }
    }
    const json_t *more =
        json_array_get(json_object_get(view->now->answers[best.node], "groups"), group);
    const double voters = survey_number(more, "voters");
    const bool heard = best.node != 0;
    const uint64_t lag = heard ? best.applied - applied_least : 0;
    /* Only the leader counts the writes that it holds back. */
    const uint64_t waiting = leader.waiting > best.waiting ? leader.waiting : best.waiting;
    view->lag = lag > view->lag ? lag : view->lag;
    view->lacks_majority = view->lacks_majority || (voters > 0 && 2 * voting <= voters);
    view->oracle_serves = view->oracle_serves || (group == 0 && leader.node != 0);
    return json_pack(
        "{si so so so so so sO? so so}", "group", group, "leader",
        known(leader.node != 0, leader.node), "term", known(heard, best.term), "voting",
        voters > 0 ? json_sprintf("%u of %.0f", voting, voters) : json_sprintf("%u", voting), "lag",
        known(heard, lag), "keys", known(heard && group != 0, best.keys), "buckets",
        group == 0 ? NULL : json_object_get(more, "buckets"), "waiting", known(heard, waiting),
        "since_checkpoint",
        known(heard, best.applied > best.checkpoint ? best.applied - best.checkpoint : 0));
}

/* The rate of a replica's reads, and at the leader also of its commands; 0 if it is not known. */
static double member_rate(const struct view *view, const kv_member_status *member, bool leads)
{
    const kv_cluster_status *status = view->before->status;
    const double seconds = seconds_of(view, member->node);
    for (uint32_t i = 0; seconds > 0 && i < kv_cluster_status_members(status); i++) {
        const kv_member_status before = kv_cluster_status_member(status, i);
        if (before.node == member->node && before.group == member->group) {
            const double reads = (double)member->reads - (double)before.reads;
            const double commands = leads ? (double)member->commands - (double)before.commands : 0;
            return reads + commands > 0 ? (reads + commands) / seconds : 0;
        }
    }
    return 0;
}

static bool is_reachable(const kv_cluster_status *status, uint32_t node)
{
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        if (kv_cluster_status_node(status, i).node == node) {
            return kv_cluster_status_node(status, i).reachable;
        }
    }
    return false;
}

/* Only the cluster map knows the replicas of a node that does not answer. */
static void add_unreachable(const struct view *view, uint32_t group, json_t *replicas)
{
    if (view->map == NULL || group >= view->map->wanted.group_count) {
        return;
    }
    const struct wire_config *config = &view->map->members[group].config;
    for (uint32_t i = 0; i < config->count; i++) {
        const uint32_t node = config->members[i].node.value;
        if (!is_reachable(view->now->status, node)) {
            json_array_append_new(replicas,
                                  json_pack("{si ss}", "node", node, "role", "unreachable"));
        }
    }
}

/* `row` is the group's row of the table. The size and the moves are as the leader sees them. */
static json_t *placement_row(const struct view *view, uint32_t group, const json_t *row)
{
    const kv_cluster_status *status = view->now->status;
    const uint32_t leader = (uint32_t)survey_number(row, "leader");
    json_t *replicas = json_array();
    double rate = 0;
    for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {
        const kv_member_status member = kv_cluster_status_member(status, i);
        if (member.group == group) {
            const char *role = member.node == leader                 ? "leader"
                               : strcmp(member.role, "learner") == 0 ? "learner"
                                                                     : "follower";
            json_array_append_new(replicas,
                                  json_pack("{si ss}", "node", member.node, "role", role));
            rate += member_rate(view, &member, member.node == leader);
        }
    }
    const json_t *more =
        json_array_get(json_object_get(view->now->answers[leader], "groups"), group);
    const bool has_rate = view->before->status != NULL && json_array_size(replicas) > 0;
    const bool is_retired =
        view->map != NULL && group < KV_GROUPS_MAX &&
        kv_group_set_has(view->map->wanted.retired, (kv_group_id){(uint16_t)group});
    add_unreachable(view, group, replicas);
    return json_pack("{si sb so so sO? sO? sO?}", "group", group, "retired", is_retired, "replicas",
                     replicas, "per_second", has_rate ? json_real(rate) : json_null(), "used_bytes",
                     json_object_get(more, "used_bytes"), "buckets_arriving",
                     json_object_get(more, "arriving"), "buckets_leaving",
                     json_object_get(more, "leaving"));
}

static double rate_of(const struct view *view, const char *counter)
{
    double rate = 0;
    for (uint32_t node = 1; node <= KV_NODES_MAX; node++) {
        const json_t *now = view->now->answers[node];
        if (seconds_of(view, node) > 0) {
            const double before = survey_number(view->before->answers[node], counter);
            rate += (survey_number(now, counter) - before) / seconds_of(view, node);
        }
    }
    return rate;
}

static json_t *share_of(const struct view *view, const char *counter)
{
    const double rate = rate_of(view, counter);
    return view->rate == 0 ? json_null() : json_real(rate < view->rate ? rate / view->rate : 1);
}

static const json_t *counts_of(const struct survey *survey, uint32_t node, const char *command)
{
    return json_object_get(json_object_get(survey->answers[node], "commands"), command);
}

/* Return a node's count of this kind of operation, or of those that span partitions. */
static double operations_of(const struct survey *survey, uint32_t node, const char *command,
                            const char *field)
{
    const json_t *all = json_object_get(survey->answers[node], "operations");
    return survey_number(json_object_get(all, command), field);
}

static double operations_gain(const struct view *view, uint32_t node, const char *command,
                              const char *field)
{
    return operations_of(view->now, node, command, field) -
           operations_of(view->before, node, command, field);
}

/* NULL: there was no such command in between. */
static json_t *command_row(struct view *view, const char *command)
{
    struct latency latency = {0};
    double rate = 0, spanning_rate = 0, request_rate = 0;
    bool is_share_known = true;
    for (uint32_t node = 1; node <= KV_NODES_MAX; node++) {
        const double seconds = seconds_of(view, node);
        if (seconds <= 0) {
            continue;
        }
        const json_t *now = counts_of(view->now, node, command);
        const json_t *before = counts_of(view->before, node, command);
        const uint64_t counted = latency_count(&latency);
        latency_add_gain(&latency, now, before);
        latency_add_gain(&view->all, now, before);
        const double requests = (double)(latency_count(&latency) - counted);
        /* A node that has not been upgraded yet counts only requests. */
        const bool counts = json_object_get(view->now->answers[node], "operations") != NULL;
        is_share_known = is_share_known && (counts || requests == 0);
        request_rate += requests / seconds;
        rate += (counts ? operations_gain(view, node, command, "all") : requests) / seconds;
        spanning_rate += operations_gain(view, node, command, "spanning") / seconds;
    }
    view->rate += rate;
    if (rate == 0 && request_rate == 0) {
        return NULL;
    }
    json_t *percent =
        is_share_known && rate > 0 ? json_real(100 * MIN(spanning_rate / rate, 1)) : json_null();
    return json_pack("{ss sf so so so sf}", "command", command, "per_second", rate, "p50_ms",
                     quantile(&latency, 0.5), "p99_ms", quantile(&latency, 0.99),
                     "percent_spanning", percent, "requests_per_second", request_rate);
}

static json_t *command_rows(struct view *view)
{
    json_t *rows = json_array();
    json_t *names = json_object();
    for (uint32_t node = 1; node <= KV_NODES_MAX; node++) {
        json_object_update(names, json_object_get(view->now->answers[node], "commands"));
    }
    json_object_del(names, "locks"); /* those are the questions of surveys */
    for (void *at = json_object_iter(names); at != NULL; at = json_object_iter_next(names, at)) {
        json_array_append_new(rows, command_row(view, json_object_iter_key(at)));
    }
    json_decref(names);
    return rows;
}

static void add_procedure(json_t *sum, const json_t *row, bool errors)
{
    static const char *const counts[] = {"calls", "refusals", "errors", "rounds"};
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        const double count = survey_number(sum, counts[i]) + survey_number(row, counts[i]);
        json_object_set_new(sum, counts[i], json_integer((json_int_t)count));
    }
    const double calls = survey_number(sum, "calls");
    const double time_ms = survey_number(sum, "total_ms") + survey_number(row, "time_ms");
    json_object_set_new(sum, "total_ms", json_real(time_ms));
    json_object_set_new(sum, "mean_ms", calls > 0 ? json_real(time_ms / calls) : json_null());
    if (errors && survey_number(row, "error_us") >= survey_number(sum, "error_time_us")) {
        json_object_update_new(sum, json_pack("{sO? sO?}", "error_time_us",
                                              json_object_get(row, "error_us"), "last_error",
                                              json_object_get(row, "error")));
    }
}

static bool is_worse(const json_t *a, const json_t *b)
{
    const char *field =
        survey_number(a, "errors") != survey_number(b, "errors") ? "errors" : "total_ms";
    return survey_number(a, field) > survey_number(b, field);
}

json_t *survey_procedures(const struct survey *survey, size_t most, bool errors)
{
    json_t *sums = json_object(), *rows = json_array();
    for (uint32_t node = 1; node <= KV_NODES_MAX; node++) {
        const json_t *given = json_object_get(survey->answers[node], "procedures");
        for (size_t i = 0; i < json_array_size(given); i++) {
            const char *name = survey_word(json_array_get(given, i), "procedure");
            if (json_object_get(sums, name) == NULL) {
                json_object_set_new(sums, name, json_pack("{ss}", "procedure", name));
            }
            add_procedure(json_object_get(sums, name), json_array_get(given, i), errors);
        }
    }
    for (void *at = json_object_iter(sums); at != NULL; at = json_object_iter_next(sums, at)) {
        size_t place = json_array_size(rows);
        while (place > 0 && is_worse(json_object_iter_value(at), json_array_get(rows, place - 1))) {
            place--;
        }
        json_array_insert(rows, place, json_object_iter_value(at));
        json_array_remove(rows, most);
    }
    json_decref(sums);
    return rows;
}

json_t *survey_gateways(const struct survey *survey)
{
    json_t *rows = json_array();
    json_t *all = json_object();
    for (uint32_t node = 1; node <= KV_NODES_MAX; node++) {
        json_object_update(all, json_object_get(survey->answers[node], "gateways"));
    }
    for (void *at = json_object_iter(all); at != NULL; at = json_object_iter_next(all, at)) {
        const json_t *heard = json_object_iter_value(at);
        json_t *row = json_pack("{so so so sI}", "host", text_of(survey_word(heard, "host")),
                                "listeners", text_of(survey_word(heard, "listeners")), "version",
                                text_of(survey_word(heard, "version")), "connections",
                                json_integer_value(json_object_get(heard, "connections")));
        json_object_set_new(with_threads(row, heard), "saturated",
                            text_of(survey_word(heard, "saturated")));
        json_object_set_new(
            row, "io_threads",
            known(json_object_get(heard, "io_threads") != NULL,
                  (uint32_t)json_integer_value(json_object_get(heard, "io_threads"))));
        json_array_append_new(rows, row);
    }
    json_decref(all);
    return rows;
}

/* Tokens are left out: who has one can write under the lock. */
static json_t *lock_row(kv_bytes key, kv_bytes value)
{
    char text[LOCK_TEXT_BYTES];
    char *rest = text;
    const char *words[LOCK_WORDS];
    snprintf(text, sizeof text, "%.*s", (int)value.size,
             value.size == 0 ? "" : (const char *)value.data);
    for (uint32_t i = 0; i < LOCK_WORDS; i++) {
        words[i] = rest == NULL ? "" : strsep(&rest, " ");
    }
    return json_pack("{so ss ss ss sI}", "key", survey_text(key.data, key.size), "state",
                     words[LOCK_STATE], "for", words[LOCK_MODE], "client", words[LOCK_CLIENT],
                     "age_ms", strtoll(words[LOCK_AGE_MS], NULL, 10));
}

static json_t *lock_rows(struct view *view, kv_client *client)
{
    const kv_op op = {.code = KV_OP_LOCKS,
                      .limit = LOCK_ROWS_MAX,
                      .deadline_us = kv_now_us() + view->now->timeout_ms * 1000};
    json_t *rows = json_array();
    kv_result *result = NULL;
    if (!view->oracle_serves || kv_execute(client, &op, &result) != KV_OK) {
        json_array_append_new(view->problems, json_string("the oracle did not report the locks"));
        json_object_set_new(view->gaps, "locks",
                            json_string("unknown, because the oracle does not answer"));
    }
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        json_array_append_new(rows, lock_row(kv_result_key(result, i), kv_result_value(result, i)));
    }
    kv_result_free(result);
    return rows;
}

static const json_t *first_finding(const struct health *health, enum problem kind)
{
    for (size_t i = 0; i < json_array_size(health->findings); i++) {
        if (health_kind(json_array_get(health->findings, i)) == kind) {
            return json_array_get(health->findings, i);
        }
    }
    return NULL;
}

static bool has_finding(const struct health *health, enum problem kind)
{
    return first_finding(health, kind) != NULL;
}

/* A silent node comes before its symptoms, of which each group has one. Only the advice for a lost
 * majority is more urgent, and health_of gives that with the first such group. */
static json_t *problems_of(const kv_cluster_status *status, const struct health *health)
{
    json_t *problems = health_texts(health, PROBLEM_UNHEALTHY, PROBLEM_DEGRADED, true);
    const json_t *urgent = first_finding(health, PROBLEM_NO_QUORUM);
    size_t at = 0;
    for (size_t i = 0; urgent != NULL && at == 0 && i < json_array_size(problems); i++) {
        if (json_equal(json_array_get(problems, i), json_object_get(urgent, "text"))) {
            json_array_insert(problems, at++, json_array_get(problems, i));
            json_array_remove(problems, i + 1);
        }
    }
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const kv_node_status node = kv_cluster_status_node(status, i);
        if (!node.reachable) {
            json_array_insert_new(problems, at++,
                                  json_sprintf("node %u does not answer: %s", node.node,
                                               health_silence_remedy(status, node.node)));
        }
    }
    return problems;
}

/* Each node counts only what it has served itself. */
static json_t *gaps_of(const struct survey *survey)
{
    static const char *const tables[] = {"commands", "procedures", "slow"};
    json_t *gaps = json_object();
    uint32_t count = 0, last = 0;
    for (uint32_t i = 0; i < kv_cluster_status_nodes(survey->status); i++) {
        const uint32_t node = kv_cluster_status_node(survey->status, i).node;
        if (survey->answers[node] == NULL) {
            count++;
            last = node;
        }
    }
    for (size_t i = 0; count > 0 && i < sizeof tables / sizeof tables[0]; i++) {
        json_object_set_new(gaps, tables[i],
                            count == 1
                                ? json_sprintf("unknown for node %u, which does not answer", last)
                                : json_sprintf("unknown for %u nodes, which do not answer", count));
    }
    return gaps;
}

/* The worst thing that is true, so that an outage never looks like the loss of one node. */
static json_t *verdict_of(const struct view *view, const struct health *health)
{
    if (has_finding(health, PROBLEM_QUORUM_UNREACHABLE) &&
        !has_finding(health, PROBLEM_NO_QUORUM)) {
        return json_string("unavailable: a majority cannot be reached from here");
    }
    if (view->lacks_majority || has_finding(health, PROBLEM_NO_QUORUM)) {
        return json_string("unavailable: a group has no majority");
    }
    if (has_finding(health, PROBLEM_NO_LEADER)) {
        return json_string("unavailable: a group has no leader");
    }
    if (has_finding(health, PROBLEM_LEADER_UNREACHABLE)) {
        return json_string("unavailable: a leader cannot be reached from here");
    }
    if (!health->healthy) {
        return json_string("not healthy");
    }
    if (view->nodes_down > 0) {
        return json_sprintf("serving, %u node%s down", view->nodes_down,
                            view->nodes_down == 1 ? "" : "s");
    }
    return json_string(json_array_size(view->problems) > 0 ? "serving, needs attention"
                                                           : "serving");
}

static json_t *last_plan_of(const kv_cluster_status *status)
{
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const char *text = kv_cluster_status_node_note(status, i, NOTE_PLAN);
        if (text[0] != '\0') {
            return text_of(text);
        }
    }
    return json_null();
}

/* A client renews its map by itself only when a node is silent, or a key has moved. */
static bool read_map(const kv_cluster_status *status, kv_client *client, struct wire_directory *ret)
{
    if (!kv_directory_get_known(client, ret)) {
        return false;
    }
    bool is_old = false;
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        if (!kv_cluster_status_node(status, i).reachable) {
            return true;
        }
        const char *version = kv_cluster_status_node_note(status, i, NOTE_DIRECTORY);
        is_old = is_old || strtoull(version, NULL, 10) > ret->wanted.version;
    }
    return !is_old || kv_directory_get(client, ret) == KV_OK;
}

static json_t *view_of(const struct survey *now, const struct survey *before, kv_client *client)
{
    struct wire_directory *map = kv_alloc(sizeof *map);
    struct health health;
    health_of(now->status, /* config */ NULL, &health);
    struct view view = {.now = now,
                        .before = before,
                        .map = read_map(now->status, client, map) ? map : NULL,
                        .problems = problems_of(now->status, &health),
                        .gaps = gaps_of(now),
                        .open = true};
    json_t *advice = health_texts(&health, PROBLEM_ADVICE, PROBLEM_ADVICE, true);
    json_t *nodes = json_array();
    json_t *groups = json_array();
    json_t *placement = json_array();
    for (uint32_t i = 0; i < kv_cluster_status_nodes(now->status); i++) {
        json_array_append_new(nodes, node_row(&view, i));
    }
    for (uint32_t group = 0; group <= kv_cluster_status_partitions(now->status); group++) {
        json_array_append_new(groups, group_row(&view, group));
        json_array_append_new(placement,
                              placement_row(&view, group, json_array_get(groups, group)));
    }
    json_t *tables =
        json_pack("{so so so so so so so so}", "nodes", nodes, "gateways", survey_gateways(now),
                  "links", survey_link_rows(now->status, LINK_ROWS_MAX), "groups", groups,
                  "commands", command_rows(&view), "procedures",
                  survey_procedures(now, PROCEDURE_ROWS_MAX, /* errors */ false), "locks",
                  lock_rows(&view, client), "slow", survey_slow(now, SLOW_ROWS_MAX));
    json_t *verdict = verdict_of(&view, &health);
    health_close(&health);
    kv_free(map);
    return json_pack(
        "{so si sI so so so sI sb so so so so so so so so so so}", "cluster",
        text_of(kv_cluster_status_name(now->status)), "level", kv_cluster_status_level(now->status),
        "time_ms", (json_int_t)(now->asked_us / 1000), "rate",
        before->status == NULL ? json_null() : json_real(view.rate), "p50_ms",
        quantile(&view.all, 0.5), "p99_ms", quantile(&view.all, 0.99), "lag", (json_int_t)view.lag,
        "open", view.open, "verdict", verdict, "problems", view.problems, "advice", advice,
        "tables", tables, "last_backup_us", health_backup_json(now->status), "placement", placement,
        "spanning_share", share_of(&view, "spanning"), "oracle_share", share_of(&view, "execs"),
        "last_plan", last_plan_of(now->status), "gaps", view.gaps);
}

/* A gateway looks for abandoned pages all the time, in ranges whose bounds are its prefix and one
 * letter (names.h). It also renews its lists of subscriptions, and reads a key as a probe.
 * Under a light load those would hide the users' keys. */
static bool is_housekeeping(const json_t *row)
{
    static const char prefix[] = "\\x00kvgate\\x00";
    const char *key = json_string_value(json_object_get(row, "key"));
    if (key == NULL || strncmp(key, prefix, strlen(prefix)) != 0) {
        return false;
    }
    const char *name = key + strlen(prefix);
    return strlen(name) <= 1 || name[0] == 'U' || strcmp(name, "probe") == 0;
}

/* Put a row, which is taken, into rows that descend by this field, and keep only the first ones. */
static void insert_heavy(json_t *rows, json_t *row, const char *field)
{
    size_t at = 0;
    while (at < json_array_size(rows) &&
           survey_number(json_array_get(rows, at), field) >= survey_number(row, field)) {
        at++;
    }
    json_array_insert_new(rows, at, row);
    json_array_remove(rows, HEAVY_ROWS_MAX);
}

/* The heaviest rows of all nodes. Replicas that serve stale reads have rows of their own. */
static void add_heavy(const struct survey *survey, json_t *tables, const char *name)
{
    json_t *rows = json_array();
    for (uint32_t node = 1; node <= KV_NODES_MAX; node++) {
        const json_t *given = json_object_get(survey->answers[node], name);
        for (size_t i = 0; i < json_array_size(given); i++) {
            if (is_housekeeping(json_array_get(given, i))) {
                continue;
            }
            json_t *row = json_copy(json_array_get(given, i));
            json_object_set_new(row, "node", json_integer(node));
            insert_heavy(rows, row, "work_per_second");
        }
    }
    json_object_set_new(tables, name, rows);
}

/* A node's row has a share of that node's spanning operations of one kind. */
static json_t *spanning_rows(const struct view *view)
{
    const double all = rate_of(view, "spanning");
    json_t *sums = json_object(), *rows = json_array();
    for (uint32_t node = 1; node <= KV_NODES_MAX; node++) {
        const double seconds = seconds_of(view, node);
        const json_t *given = json_object_get(view->now->answers[node], "spanning_names");
        for (size_t i = 0; seconds > 0 && i < json_array_size(given); i++) {
            const json_t *row = json_array_get(given, i);
            const char *command = survey_word(row, "command"), *name = survey_word(row, "name");
            const double rate = operations_gain(view, node, command, "spanning") / seconds;
            if (rate <= 0) {
                continue;
            }
            json_t *key = json_pack("s++", command, " ", name);
            const double sum =
                rate * survey_number(row, "share") +
                survey_number(json_object_get(sums, json_string_value(key)), "per_second");
            json_object_set_new(sums, json_string_value(key),
                                json_pack("{ss ss ss? sf sf}", "command", command, "by",
                                          survey_word(row, "by"), "name",
                                          name[0] == '\0' ? NULL : name, "per_second", sum,
                                          "percent_of_spanning", 100 * sum / all));
            json_decref(key);
        }
    }
    for (void *at = json_object_iter(sums); at != NULL; at = json_object_iter_next(sums, at)) {
        insert_heavy(rows, json_incref(json_object_iter_value(at)), "per_second");
    }
    json_decref(sums);
    return rows;
}

/* Return true if a node has fallen silent since `before`, although its peers say that they reach
 * it. `before` may be NULL. */
static bool has_new_silence(const kv_cluster_status *now, const kv_cluster_status *before)
{
    for (uint32_t i = 0; i < kv_cluster_status_nodes(now); i++) {
        const kv_node_status node = kv_cluster_status_node(now, i);
        if (!node.reachable && survey_is_reached_by_peers(now, node.node) &&
            (before == NULL || is_reachable(before, node.node))) {
            return true;
        }
    }
    return false;
}

/* As survey_open, but it waits until the peers can tell a node that hangs from a broken link. */
static kv_status open_settled(struct survey *survey, const struct survey *last, kv_client *client,
                              uint64_t timeout_ms)
{
    const uint64_t settled_us = kv_now_us() + PEERS_NOTICE_US;
    for (;;) {
        const bool is_settled = kv_now_us() >= settled_us;
        const kv_status status = survey_open(survey, client, timeout_ms);
        if (status != KV_OK || is_settled || !has_new_silence(survey->status, last->status)) {
            return status;
        }
        survey_close(survey);
        (void)kv_client_run(client, LOOK_PAUSE_MS);
    }
}

kv_status survey_view(struct survey *last, kv_client *client, uint64_t timeout_ms, bool load,
                      json_t **ret)
{
    struct survey now;
    kv_status status = open_settled(&now, last, client, timeout_ms);
    if (status == KV_OK) {
        status = survey_ask(
            &now, client, 0,
            json_pack("{ss si sb}", "ask", "report", "slow", SLOW_ROWS_MAX, "load", load));
    }
    if (status == KV_OK) {
        *ret = view_of(&now, last, client);
    }
    if (status == KV_OK && load) {
        add_heavy(&now, json_object_get(*ret, "tables"), "heavy_keys");
        add_heavy(&now, json_object_get(*ret, "tables"), "heavy_users");
        add_heavy(&now, json_object_get(*ret, "tables"), "heavy_tags");
        json_object_set_new(json_object_get(*ret, "tables"), "heavy_spanning",
                            spanning_rows(&(struct view){.now = &now, .before = last}));
    }
    survey_close(last);
    *last = now;
    return status;
}
