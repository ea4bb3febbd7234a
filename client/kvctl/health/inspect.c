/* SPDX-License-Identifier: Apache-2.0 */
/* inspect: top, slow and log, and what the commands of the header share. */
#include "client/kvctl/health/inspect.h"

#include <string.h>
#include <unistd.h>

#include "client/kvctl/health/health_commands.h"
#include "multicast/base/assert.h"
#include "multicast/base/note.h"

#define TOP_INTERVAL_MS_DEFAULT 1000
#define SLOW_ROWS_DEFAULT       1000

static enum kvctl_exit judge(const struct kvctl_inspect *inspect, kv_status status)
{
    return status == KV_OK ? KVCTL_EXIT_OK
                           : kvctl_fail_status(inspect->options, inspect->client, status,
                                               inspect->command->name);
}

enum kvctl_exit kvctl_inspect_ask(struct kvctl_inspect *inspect, uint32_t node, json_t *question)
{
    survey_close(&inspect->survey);
    const kv_status status =
        survey_open(&inspect->survey, inspect->client, inspect->options->timeout_ms);
    if (status != KV_OK) {
        json_decref(question);
        return judge(inspect, status);
    }
    return judge(inspect, survey_ask(&inspect->survey, inspect->client, node, question));
}

/* Check that node `only` has answered, or every node if `only` is 0. */
static enum kvctl_exit check_answered(const struct kvctl_inspect *inspect, uint32_t only)
{
    const kv_cluster_status *status = inspect->survey.status;
    bool exists = only == 0;
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const kv_node_status node = kv_cluster_status_node(status, i);
        const bool is_old =
            node.reachable && kv_cluster_status_node_note(status, i, NOTE_VERSION)[0] == '\0';
        exists = exists || node.node == only;
        if ((only == 0 || node.node == only) && inspect->survey.answers[node.node] == NULL) {
            return kvctl_fail(inspect->options, KVCTL_EXIT_UNAVAILABLE, "%s: skipping node %u: %s",
                              inspect->command->name, node.node,
                              is_old ? "its kvd is too old" : "it does not answer");
        }
    }
    return exists ? KVCTL_EXIT_OK
                  : kvctl_fail(inspect->options, KVCTL_EXIT_USAGE, "%s: there is no node %u",
                               inspect->command->name, only);
}

static void print_view(json_t *view)
{
    const json_t *problems = json_object_get(view, "problems");
    json_t *tables = json_object_get(view, "tables");
    printf("cluster %s: %.0f commands/s, median %.2f ms, p99 %.2f ms, lag %.0f",
           survey_word(view, "cluster"), survey_number(view, "rate"), survey_number(view, "p50_ms"),
           survey_number(view, "p99_ms"), survey_number(view, "lag"));
    if (json_is_number(json_object_get(view, "spanning_share"))) {
        printf(", %.1f %% span partitions", 100 * survey_number(view, "spanning_share"));
    }
    putchar('\n');
    for (size_t i = 0; i < json_array_size(problems); i++) {
        printf("! %s\n", json_string_value(json_array_get(problems, i)));
    }
    const json_t *advice = json_object_get(view, "advice");
    for (size_t i = 0; i < json_array_size(advice); i++) {
        printf("note: %s\n", json_string_value(json_array_get(advice, i)));
    }
    for (void *at = json_object_iter(tables); at != NULL; at = json_object_iter_next(tables, at)) {
        const char *gap = survey_word(json_object_get(view, "gaps"), json_object_iter_key(at));
        const bool has_rows = json_array_size(json_object_iter_value(at)) > 0;
        if (has_rows || gap[0] != '\0') {
            printf("\n%s%s%s\n", json_object_iter_key(at), gap[0] != '\0' ? ": " : "", gap);
        }
        if (has_rows) {
            kvctl_print_records(json_object_iter_value(at));
        }
    }
}

/* A rate needs two surveys, so the one of round 0 is only shown to somebody who would look at an
 * empty screen. */
static enum kvctl_exit top(struct kvctl_inspect *inspect)
{
    const struct kvctl_options *options = inspect->options;
    const bool screen = options->output != KVCTL_OUTPUT_JSON && isatty(STDOUT_FILENO) == 1;
    const uint64_t rounds = options->count != 0 ? options->count : screen ? UINT64_MAX : 1;
    for (uint64_t round = 0; !kvctl_interrupted(); round++) {
        json_t *view = NULL;
        const kv_status status = survey_view(&inspect->survey, inspect->client, options->timeout_ms,
                                             /* load */ true, &view);
        if (screen && status == KV_OK) {
            fputs("\033[H\033[2J", stdout); /* home and erase */
        }
        if (view != NULL && round > 0 && options->output == KVCTL_OUTPUT_JSON) {
            kvctl_print_json(stdout, json_incref(view));
        } else if (view != NULL && (round > 0 || screen)) {
            print_view(view);
        }
        json_decref(view);
        const enum kvctl_exit code = judge(inspect, status);
        const bool may_come_back = screen && round > 0 && status == KV_UNAVAILABLE;
        if (fflush(stdout) != 0 || round == rounds || (status != KV_OK && !may_come_back)) {
            return code;
        }
        kvctl_pause(options->interval_ms == 0 ? TOP_INTERVAL_MS_DEFAULT : options->interval_ms);
    }
    return KVCTL_EXIT_INTERRUPTED;
}

static enum kvctl_exit slow(struct kvctl_inspect *inspect)
{
    const uint32_t most =
        inspect->options->limit == 0 ? SLOW_ROWS_DEFAULT : inspect->options->limit;
    const enum kvctl_exit code = kvctl_inspect_ask(
        inspect, 0, json_pack("{ss sI}", "ask", "report", "slow", (json_int_t)most));
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    json_t *rows = survey_slow(&inspect->survey, most);
    if (json_array_size(rows) == 0) {
        kvctl_note(inspect->options,
                   "no slow commands; set the threshold with 'kvctl log --slow TIME'");
    }
    kvctl_print_records_result(inspect->options, rows);
    return check_answered(inspect, 0);
}

static enum kvctl_exit procedures(struct kvctl_inspect *inspect)
{
    const enum kvctl_exit code =
        kvctl_inspect_ask(inspect, 0, json_pack("{ss sb}", "ask", "report", "errors", true));
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    json_t *rows = survey_procedures(&inspect->survey, SIZE_MAX, /* errors */ true);
    if (json_array_size(rows) == 0) {
        kvctl_note(inspect->options, "no procedure has run since the nodes started");
    }
    kvctl_print_records_result(inspect->options, rows);
    return check_answered(inspect, 0);
}

static bool is_level(const char *word)
{
    return strcmp(word, "error") == 0 || strcmp(word, "warn") == 0 || strcmp(word, "info") == 0 ||
           strcmp(word, "debug") == 0;
}

static enum kvctl_exit change_log(struct kvctl_inspect *inspect)
{
    const struct kvctl_options *options = inspect->options;
    const struct kvctl_arguments arguments = kvctl_arguments_of(inspect->command, options);
    const char *level = NULL;
    uint64_t only = 0;
    for (uint32_t i = 0; i < arguments.count; i++) {
        if (i == 0 && is_level(arguments.words[i])) {
            level = arguments.words[i];
        } else if (only != 0 || !format_number_parse(arguments.words[i], KV_NODES_MAX, &only) ||
                   only == 0) {
            return kvctl_fail(
                options, KVCTL_EXIT_USAGE,
                "log: expected error, warn, info or debug, then optionally a node id, "
                "not '%s'",
                arguments.words[i]);
        }
    }
    const enum kvctl_exit code =
        kvctl_inspect_ask(inspect, (uint32_t)only,
                          json_pack("{ss ss* sI}", "ask", "log", "level", level, "slow_ms",
                                    (json_int_t)options->slow_ms));
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    json_t *rows = json_array();
    for (uint32_t node = 1; node <= KV_NODES_MAX; node++) {
        const json_t *answer = inspect->survey.answers[node];
        if (answer != NULL) {
            json_array_append_new(rows, json_pack("{si ss sO?}", "node", node, "level",
                                                  survey_word(answer, "level"), "slow_ms",
                                                  json_object_get(answer, "slow_ms")));
        }
    }
    kvctl_print_records_result(options, rows);
    return check_answered(inspect, (uint32_t)only);
}

static enum kvctl_exit act(struct kvctl_inspect *inspect)
{
    switch ((enum kvctl_inspect_act)inspect->command->detail) {
    case KVCTL_INSPECT_TOP:
        return top(inspect);
    case KVCTL_INSPECT_SLOW:
        return slow(inspect);
    case KVCTL_INSPECT_PROCEDURES:
        return procedures(inspect);
    case KVCTL_INSPECT_LOG:
        return change_log(inspect);
    case KVCTL_INSPECT_DOCTOR:
        return kvctl_doctor(inspect);
    case KVCTL_INSPECT_COMPACT:
        return kvctl_compact(inspect);
    case KVCTL_INSPECT_UPGRADE:
        return kvctl_upgrade(inspect);
    }
    KV_UNREACHABLE();
}

enum kvctl_exit kvctl_run_inspect(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    struct kvctl_inspect inspect = {.command = command, .options = options};
    enum kvctl_exit code = kvctl_target_find(options, &inspect.target);
    code = code == KVCTL_EXIT_OK ? kvctl_connect(options, &inspect.target, &inspect.client) : code;
    code = code == KVCTL_EXIT_OK ? act(&inspect) : code;
    survey_close(&inspect.survey);
    kv_client_close(&inspect.client);
    kvctl_target_close(&inspect.target);
    return kvctl_flush(options, code);
}
