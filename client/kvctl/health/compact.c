/* SPDX-License-Identifier: Apache-2.0 */
/* compact: has one node after another rewrite its checkpoint files. */
#include "client/kvctl/health/inspect.h"

#define LOOK_MS            100
#define ANSWER_MS          10000
#define TIMEOUT_MS_DEFAULT 3600000

static kv_status ask(struct kvctl_inspect *inspect, uint32_t node, bool begins)
{
    return survey_ask(&inspect->survey, inspect->client, node,
                      json_pack("{ss sb}", "ask", "compact", "begin", begins));
}

/* The node's replicas, borrowed until the next question; NULL: it has not answered. */
static const json_t *groups_of(const struct kvctl_inspect *inspect, uint32_t node)
{
    return json_object_get(inspect->survey.answers[node], "groups");
}

static bool any_has(const json_t *groups, const char *flag)
{
    bool any = false;
    for (size_t i = 0; i < json_array_size(groups); i++) {
        any = any || json_is_true(json_object_get(json_array_get(groups, i), flag));
    }
    return any;
}

static json_int_t bytes_of(const json_t *groups)
{
    json_int_t bytes = 0;
    for (size_t i = 0; i < json_array_size(groups); i++) {
        bytes += (json_int_t)survey_number(json_array_get(groups, i), "bytes");
    }
    return bytes;
}

static enum kvctl_exit compact_node(struct kvctl_inspect *inspect, uint32_t node, uint64_t until_us,
                                    json_t *rows)
{
    const struct kvctl_options *options = inspect->options;
    kv_status status = ask(inspect, node, true);
    const json_t *groups = groups_of(inspect, node);
    const json_int_t before = bytes_of(groups);
    while (status == KV_OK && (any_has(groups, "pending") || any_has(groups, "untouched"))) {
        if (kv_now_us() >= until_us || kvctl_interrupted()) {
            return kvctl_fail(options, KVCTL_EXIT_IN_DOUBT,
                              "compact: node %u is still compacting, and later nodes were not "
                              "asked; %s",
                              node,
                              kvctl_interrupted()
                                  ? "interrupted"
                                  : "run the command again with a longer --timeout");
        }
        kvctl_pause(LOOK_MS);
        /* Untouched with nothing pending: the node has restarted, or has a new replica. */
        status = ask(inspect, node, !any_has(groups, "pending"));
        groups = groups_of(inspect, node);
    }
    if (status != KV_OK) {
        return kvctl_fail_status(options, inspect->client, status, "compact");
    }
    if (groups == NULL) {
        return kvctl_fail(options, KVCTL_EXIT_UNAVAILABLE,
                          "compact: skipping node %u: it does not answer; see 'kvctl status'",
                          node);
    }
    json_array_append_new(rows, json_pack("{si sI sI}", "node", node, "before_bytes", before,
                                          "after_bytes", bytes_of(groups)));
    return !any_has(groups, "no_space")
               ? KVCTL_EXIT_OK
               : kvctl_fail(
                     options, KVCTL_EXIT_LIMIT,
                     "compact: node %u has no room for a copy of a checkpoint, so it "
                     "releases only the unused pages; free disk space (its log says how much) "
                     "and try again",
                     node);
}

enum kvctl_exit kvctl_compact(struct kvctl_inspect *inspect)
{
    const struct kvctl_options *options = inspect->options;
    const struct kvctl_arguments arguments = kvctl_arguments_of(inspect->command, options);
    const uint64_t until_us = kv_now_us() + kvctl_timeout_ms(options, TIMEOUT_MS_DEFAULT) * 1000;
    uint64_t only = 0;
    if (arguments.count > 0 &&
        (!format_number_parse(arguments.words[0], KV_NODES_MAX, &only) || only == 0)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "compact: '%s' is not a node id; give one, or omit it for all nodes",
                          arguments.words[0]);
    }
    /* A node that is down would take all of a long --timeout. */
    const kv_status status = survey_open(&inspect->survey, inspect->client, /* the default */ 0);
    if (status != KV_OK) {
        return kvctl_fail_status(options, inspect->client, status, "compact");
    }
    inspect->survey.timeout_ms = ANSWER_MS;
    json_t *rows = json_array();
    enum kvctl_exit code = KVCTL_EXIT_OK;
    bool exists = only == 0;
    for (uint32_t i = 0; i < kv_cluster_status_nodes(inspect->survey.status); i++) {
        const uint32_t node = kv_cluster_status_node(inspect->survey.status, i).node;
        if (only != 0 && only != node) {
            continue;
        }
        const enum kvctl_exit result = compact_node(inspect, node, until_us, rows);
        exists = true;
        code = result == KVCTL_EXIT_OK ? code : result;
        /* A node that is down or full is no reason to leave the others' disks full. */
        if (result != KVCTL_EXIT_OK && result != KVCTL_EXIT_UNAVAILABLE &&
            result != KVCTL_EXIT_LIMIT) {
            break;
        }
    }
    if (!exists) {
        code = kvctl_fail(options, KVCTL_EXIT_USAGE, "compact: there is no node %s",
                          arguments.words[0]);
    }
    if (json_array_size(rows) == 0 || kvctl_given(options, KVCTL_OPTION_QUIET)) {
        json_decref(rows);
    } else {
        kvctl_print_records_result(options, rows);
    }
    return code;
}
