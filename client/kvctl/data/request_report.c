/* SPDX-License-Identifier: Apache-2.0 */
/* request_report: runs a request, and says what became of it. */
#include "client/kvctl/data/request.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/kvctl/cli/standby.h"
#include "client/kvctl/health/health.h"
#include "client/format/operation.h"
#include "client/kvctl/cli/target.h"
#include "client/request/request_key.h"
#include "client/format/shown.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/lib/admin/kv_program_table.h"
#include "multicast/base/assert.h"

/* A try waits this long for a nearby node to name its programs. */
#define TRY_LOOK_MS 1000

/* Bytes of a key in a message: the reason must still fit the line behind it. */
#define KEY_SHOWN_BYTES_MAX 120

void kvctl_print_bytes(const struct kvctl_options *options, kv_bytes bytes)
{
    struct kv_buffer text = {0};
    static int terminal = -1;
    terminal = terminal < 0 ? isatty(STDOUT_FILENO) : terminal;
    if (terminal == 1 && options->encoding == KVCTL_ENCODING_UTF8 &&
        !kvctl_given(options, KVCTL_OPTION_RAW)) {
        format_show(KVCTL_SHOWN_LINES, bytes, &text);
    } else {
        format_encode(options->encoding, bytes, &text);
    }
    if (text.size > 0) {
        fwrite(text.data, 1, text.size, stdout);
    }
    kv_buffer_close(&text);
}

void kvctl_table_add_bytes(struct kvctl_table *table, const struct kvctl_options *options,
                           kv_bytes bytes)
{
    struct kv_buffer text = {0};
    format_show_encoded(options->encoding, bytes, &text);
    kvctl_table_add(table, "%.*s", (int)text.size, text.size == 0 ? "" : (const char *)text.data);
    kv_buffer_close(&text);
}

json_t *kvctl_request_json(const struct kvctl_request *request, kv_status status,
                           const kv_result *result)
{
    const struct kvctl_options *options = request->options;
    const kv_op *op = &request->op;
    json_t *json = format_answer_json(op->code, status, result, options->encoding, false);
    if (op->key.size > 0) {
        json_object_set_new(json, "key", format_bytes_json(options->encoding, op->key));
    }
    if (op->count > 0 && op->code != KV_OP_MPUT) {
        json_t *keys = json_array();
        for (uint32_t i = 0; i < op->count; i++) {
            json_array_append_new(keys, format_bytes_json(options->encoding, request->keys[i]));
        }
        json_object_set_new(json, "keys", keys);
    }
    if (options->encoding != KVCTL_ENCODING_UTF8) {
        json_object_set_new(json, "encoding", json_string(format_encoding_name(options->encoding)));
    }
    return json;
}

enum kvctl_exit kvctl_request_fail(const struct kvctl_request *request, const kv_client *client,
                                   kv_status status, const kv_result *result)
{
    const bool write = format_is_write(request->op.code);
    const char *locked = kvctl_locked_text(status);
    const char *specific = locked[0] != '\0' ? locked
                           : client == NULL  ? ""
                                             : kv_client_error(client);
    /* A Lua call says itself why it has failed. */
    const bool has_cause = status == KV_FAILED && result != NULL && kv_result_count(result) > 0 &&
                           kv_result_value(result, 0).size > 0;
    const bool lacks_keys = status == KV_CONFLICT && request->op.code == KV_OP_CALL;
    const char *hint = has_cause ? specific : lacks_keys ? "" : format_hint_after(status, specific);
    /* For these statuses, the client's text says more than the status does. */
    const bool has_details = status == KV_DECLINED || status == KV_PROCEDURE_ERROR ||
                             status == KV_SNAPSHOT_TOO_OLD || status == KV_TOO_LARGE ||
                             (status == KV_UNSUPPORTED && result == NULL) || lacks_keys;
    const bool definitive = status > 0 && !has_details;
    struct kv_buffer present = {0};
    if (definitive && !has_cause && result != NULL && kv_result_count(result) > 0 &&
        kv_result_present(result, 0)) {
        kv_buffer_append(&present, "; current value: ", 17);
        format_show_encoded(request->options->encoding, kv_result_value(result, 0), &present);
    }
    char text[1024];
    snprintf(text, sizeof(text), "%s%s%s%s%.*s",
             (definitive && locked[0] == '\0') || specific[0] == '\0' ? kv_status_text(status)
                                                                      : specific,
             kvctl_waiter_text(status), hint[0] == '\0' ? "" : "; ", hint, (int)present.size,
             present.size == 0 ? "" : (const char *)present.data);
    kv_buffer_close(&present);
    json_t *step = json_object();
    format_add_failed_step(&request->txn, status, result, request->options->encoding, step);
    if (json_object_size(step) > 0) {
        snprintf(text, sizeof(text), "%s", json_string_value(json_object_get(step, "text")));
    }
    enum kvctl_exit code = format_exit_of(status, write);
    if (kvctl_interrupted()) {
        code = KVCTL_EXIT_INTERRUPTED;
        snprintf(text, sizeof(text), "interrupted; %s",
                 write && kv_status_in_doubt(status)
                     ? "the write may have been executed, or may still be"
                     : "not executed");
    }
    if (request->options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = kvctl_request_json(request, status, result);
        json_object_set_new(
            json, "text", format_bytes_json(KVCTL_ENCODING_UTF8, kv_bytes_of(text, strlen(text))));
        json_object_update_missing_new(json, step);
        json_object_set_new(json, "exit", json_integer((json_int_t)code));
        kvctl_print_json(stderr, json);
        return code;
    }
    json_decref(step);
    struct kv_buffer key = {0};
    const bool cut = request->op.key.size > KEY_SHOWN_BYTES_MAX;
    format_show(KVCTL_SHOWN_EXACT,
                kv_bytes_of(request->op.key.data, cut ? KEY_SHOWN_BYTES_MAX : request->op.key.size),
                &key);
    kv_buffer_append(&key, "...", cut ? 3 : 0);
    kvctl_fail(request->options, code, "%s%s%.*s: %s: %s", request->command->name,
               key.size == 0 ? "" : " ", (int)key.size, key.size == 0 ? "" : (const char *)key.data,
               kv_status_name(status), text);
    kv_buffer_close(&key);
    return code;
}

void kvctl_request_tell(const struct kvctl_request *request, const kv_result *result,
                        uint64_t start_us)
{
    if (!kvctl_given(request->options, KVCTL_OPTION_VERBOSE) || result == NULL) {
        return;
    }
    kvctl_note(
        request->options,
        "%s: answered by %s%s, index %llu, timestamp %llu, %u partition(s)%s, %u request(s), "
        "%.1f ms",
        request->command->name, kv_result_group(result) == 0 ? "the " : "partition ",
        kvctl_group_text(kv_result_group(result)), (unsigned long long)kv_result_index(result),
        (unsigned long long)kv_result_timestamp(result), kv_result_partitions(result),
        kv_result_via_oracle(result) ? " and the oracle" : "", kv_result_attempts(result),
        (double)(kv_now_us() - start_us) / 1000.0);
}

/* Whether it has a verdict for each of several keys, so that some may have failed and others not. */
static bool has_verdicts(const kv_op *op, const kv_result *result)
{
    const bool each =
        op->code == KV_OP_DELETE || op->code == KV_OP_MOVE || op->code == KV_OP_CREATE;
    return each && op->count > 0 && result != NULL && kv_result_places(result) == op->count;
}

enum kvctl_exit kvctl_request_execute(const struct kvctl_request *request, kv_client *client,
                                      kvctl_print_result print)
{
    return request->options->traced ? kvctl_request_trace(request, client, print)
                                    : kvctl_request_execute_untraced(request, client, print);
}

enum kvctl_exit kvctl_request_execute_untraced(const struct kvctl_request *request,
                                               kv_client *client, kvctl_print_result print)
{
    kv_result *result = NULL;
    const uint64_t start_us = kv_now_us();
    const char *at = request->options->at;
    kv_status status = at != NULL
                           ? request_read_at(client, at, request->at_us, &request->op, &result)
                           : kvctl_execute(client, &request->op, &result);
    if (request->at_us != 0 && (status == KV_OK || status == KV_NOT_FOUND)) {
        uint8_t room[KV_KEY_BYTES_MAX];
        kvctl_warn_of_mirrored_time(request->options, client, request_key_span(&request->op, room),
                                    request->at_us);
    }
    if (status == KV_OK && request->op.code == KV_OP_GET &&
        (kv_result_count(result) == 0 || !kv_result_present(result, 0))) {
        status = KV_NOT_FOUND;
    }
    const enum kvctl_exit code = status == KV_OK || has_verdicts(&request->op, result)
                                     ? print(request, status, result)
                                     : kvctl_request_fail(request, client, status, result);
    kvctl_request_tell(request, result, start_us);
    kv_result_free(result);
    return code;
}

/* Only a Lua procedure takes the suffix for a try. A C procedure may have it in its name. */
static enum kvctl_exit make_try(struct kvctl_request *request, kv_client *client)
{
    const kv_slice procedure = {request->op.expect.data, request->op.expect.size};
    struct kv_program_summaries programs;
    kv_cluster_status *nodes = NULL;
    const kv_status status = kv_cluster_status_patiently(client, /* all */ 0, TRY_LOOK_MS, &nodes);
    if (status != KV_OK) {
        return kvctl_fail_status(request->options, client, status, "call --try");
    }
    kv_programs_reported(nodes, &programs);
    kv_cluster_status_free(nodes);
    if (!kv_programs_include(&programs, wire_program_of(procedure))) {
        return kvctl_fail(request->options, KVCTL_EXIT_NOT_FOUND,
                          "call --try: '%.*s' is not in a Lua program, and only those can be "
                          "tried; see 'kvctl procedures list'",
                          (int)procedure.size, (const char *)procedure.data);
    }
    KV_ASSERT(request->buffer_count < KVCTL_ARGUMENTS_MAX);
    struct kv_buffer *name = &request->buffers[request->buffer_count++];
    kv_buffer_append(name, procedure.data, procedure.size);
    kv_buffer_append(name, "?", 1);
    request->op.expect = kv_bytes_of(name->data, name->size);
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_request(const struct kvctl_command *command,
                                  const struct kvctl_options *options, kvctl_print_result print)
{
    struct kvctl_request *request = kvctl_request_new(command, options);
    kv_client *client = NULL;
    enum kvctl_exit code = kvctl_request_build(request);
    if (code == KVCTL_EXIT_OK) {
        code = kvctl_connect_any(options, &client);
    }
    if (code == KVCTL_EXIT_OK && kvctl_given(options, KVCTL_OPTION_TRY)) {
        code = make_try(request, client);
    }
    if (code == KVCTL_EXIT_OK) {
        code = kvctl_request_execute(request, client, print);
        code = kvctl_flush(options, code);
    }
    kv_client_close(&client);
    kvctl_request_destroy(&request);
    return code;
}
