/* SPDX-License-Identifier: Apache-2.0 */
/* trace: all nodes note where commands on a key pass (oracle/kvd/monitor/monitor_trace.c), and the
 * notes on one command are merged.
 *
 * A command that is given here runs on the client that traces: by that the nodes tell it from those
 * of others on the same key. */
#include <string.h>

#include "client/kvctl/health/inspect.h"
#include "client/kvctl/data/request.h"

/* Between two looks; also the time that followers get to catch up with the answer. */
#define LOOK_MS 50

struct tracing {
    const struct kvctl_options *options;
    struct survey survey;
    json_t *events; /* all nodes' events, sorted by time */
};

static uint32_t take_events(struct tracing *trace)
{
    uint32_t nodes = 0;
    for (uint32_t node = 1; node <= KV_NODES_MAX; node++) {
        const json_t *events = json_object_get(trace->survey.answers[node], "events");
        nodes += events != NULL;
        for (size_t i = 0; i < json_array_size(events); i++) {
            json_object_set_new(json_array_get(events, i), "node", json_integer(node));
            survey_insert_by_time(trace->events, json_incref(json_array_get(events, i)));
        }
    }
    return nodes;
}

static enum kvctl_exit judge(struct tracing *trace, kv_client *client, kv_status status)
{
    if (status != KV_OK) {
        return kvctl_fail_status(trace->options, client, status, "trace");
    }
    return take_events(trace) > 0
               ? KVCTL_EXIT_OK
               : kvctl_fail(trace->options, KVCTL_EXIT_UNAVAILABLE,
                            "trace: no node can trace: they are down, too old, or busy with other "
                            "traces");
}

static enum kvctl_exit begin(struct tracing *trace, kv_client *client, kv_bytes key)
{
    if (key.size == 0 || key.size > KV_KEY_BYTES_MAX) {
        return kvctl_fail(trace->options, KVCTL_EXIT_USAGE,
                          "trace: the key must have 1 to %d bytes", KV_KEY_BYTES_MAX);
    }
    struct kv_buffer hex = {0};
    format_encode(KVCTL_ENCODING_HEX, key, &hex);
    kv_status status = survey_open(&trace->survey, client, trace->options->timeout_ms);
    if (status == KV_OK) {
        status = survey_ask(
            &trace->survey, client, 0,
            json_pack("{ss ss%}", "ask", "trace", "key", (const char *)hex.data, hex.size));
    }
    kv_buffer_close(&hex);
    for (uint32_t i = 0; status == KV_OK && i < kv_cluster_status_nodes(trace->survey.status);
         i++) {
        const uint32_t node = kv_cluster_status_node(trace->survey.status, i).node;
        if (json_object_get(trace->survey.answers[node], "events") == NULL) {
            kvctl_note(trace->options, "note: node %u is not included in the trace", node);
        }
    }
    return judge(trace, client, status);
}

static enum kvctl_exit look(struct tracing *trace, kv_client *client)
{
    kvctl_pause(LOOK_MS);
    return judge(trace, client,
                 survey_ask(&trace->survey, client, 0, json_pack("{ss}", "ask", "trace")));
}

static void end(struct tracing *trace, kv_client *client)
{
    if (trace->survey.status != NULL && client != NULL) {
        (void)survey_ask(&trace->survey, client, 0, json_pack("{ss}", "ask", "untrace"));
    }
    survey_close(&trace->survey);
    json_decref(trace->events);
}

static bool has(const json_t *event, const char *field, const char *word)
{
    return strcmp(survey_word(event, field), word) == 0;
}

/* The last one that was received from this client; or NULL. */
static const json_t *own_command(const struct tracing *trace)
{
    for (size_t i = json_array_size(trace->events); i > 0; i--) {
        if (json_is_true(json_object_get(json_array_get(trace->events, i - 1), "own"))) {
            return json_array_get(trace->events, i - 1);
        }
    }
    return NULL;
}

/* The last one that was answered, as the first may have begun before all nodes looked; or NULL. */
static const json_t *answered_command(const struct tracing *trace)
{
    for (size_t i = json_array_size(trace->events); i > 0; i--) {
        if (has(json_array_get(trace->events, i - 1), "event", "answered")) {
            return json_array_get(trace->events, i - 1);
        }
    }
    return NULL;
}

static void print_way(const struct tracing *trace, const json_t *command)
{
    json_t *rows = json_array();
    double first_us = 0;
    for (size_t i = 0; i < json_array_size(trace->events); i++) {
        const json_t *event = json_array_get(trace->events, i);
        if (has(event, "id", survey_word(command, "id"))) {
            first_us = first_us == 0 ? survey_number(event, "time_us") : first_us;
            json_array_append_new(rows,
                                  json_pack("{sf sO? sO? ss ss}", "after_ms",
                                            (survey_number(event, "time_us") - first_us) / 1000,
                                            "node", json_object_get(event, "node"), "group",
                                            json_object_get(event, "group"), "command",
                                            survey_word(event, "command"), "event",
                                            survey_word(event, "event")));
        }
    }
    kvctl_print_records_result(trace->options, rows);
}

static enum kvctl_exit await_command(struct tracing *trace, kv_client *client)
{
    const uint64_t timeout_ms = trace->options->timeout_ms;
    const uint64_t until_us = timeout_ms == 0 ? UINT64_MAX : kv_now_us() + timeout_ms * 1000;
    enum kvctl_exit code = KVCTL_EXIT_OK;
    kvctl_note(trace->options, "waiting for a command on this key");
    while (code == KVCTL_EXIT_OK && answered_command(trace) == NULL && kv_now_us() < until_us &&
           !kvctl_interrupted()) {
        code = look(trace, client);
    }
    const json_t *command = answered_command(trace);
    if (command != NULL) {
        code = look(trace, client);
        print_way(trace, command);
        return code;
    }
    if (json_array_size(trace->events) > 0) { /* Show how far the command has come. */
        print_way(trace, json_array_get(trace->events, 0));
    }
    return code != KVCTL_EXIT_OK
               ? code
               : kvctl_fail(trace->options,
                            kvctl_interrupted() ? KVCTL_EXIT_INTERRUPTED : KVCTL_EXIT_UNAVAILABLE,
                            "trace: no command on this key was answered");
}

enum kvctl_exit kvctl_trace_key(const struct kvctl_options *options, const char *word)
{
    struct tracing trace = {.options = options, .events = json_array()};
    struct kv_buffer key = {0};
    kv_client *client = NULL;
    const char *why = "";
    enum kvctl_exit code =
        format_decode(options->encoding, kv_bytes_of(word, strlen(word)), &key, &why)
            ? kvctl_connect_any(options, &client)
            : kvctl_fail(options, KVCTL_EXIT_USAGE, "trace: '%s' is not %s: %s", word,
                         format_encoding_name(options->encoding), why);
    code = code == KVCTL_EXIT_OK ? begin(&trace, client, kv_bytes_of(key.data, key.size)) : code;
    code = code == KVCTL_EXIT_OK ? await_command(&trace, client) : code;
    end(&trace, client);
    kv_client_close(&client);
    kv_buffer_close(&key);
    return kvctl_flush(options, code);
}

static kv_bytes first_key(const kv_op *op)
{
    if (op->code != KV_OP_TXN) {
        return op->count > 0 ? op->keys[0] : op->key;
    }
    return op->guard_count > 0       ? op->guards[0].key
           : op->step_count > 0      ? op->steps[0].key
           : op->otherwise_count > 0 ? op->otherwise[0].key
                                     : op->key;
}

enum kvctl_exit kvctl_request_trace(const struct kvctl_request *request, kv_client *client,
                                    kvctl_print_result print)
{
    struct tracing trace = {.options = request->options, .events = json_array()};
    enum kvctl_exit code = begin(&trace, client, first_key(&request->op));
    if (code == KVCTL_EXIT_OK) {
        code = kvctl_request_execute_untraced(request, client, print);
        if (!kvctl_interrupted() && look(&trace, client) == KVCTL_EXIT_OK) {
            print_way(&trace, own_command(&trace));
        }
        if (own_command(&trace) == NULL) {
            kvctl_note(
                trace.options,
                "note: no node recorded the command; for a very busy key, try 'kvctl trace KEY'");
        }
    }
    end(&trace, client);
    return code;
}
