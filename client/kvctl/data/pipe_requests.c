/* SPDX-License-Identifier: Apache-2.0 */
/* pipe_requests: see the header. */
#include "client/kvctl/data/pipe_requests.h"

#include <string.h>

#include "client/kvctl/cli/locked.h"
#include "client/kvctl/cli/report.h"
#include "client/lib/kv_inspect.h"

/* Line numbers that are told of each kind of failure. */
#define LINES_TOLD_MAX 5

struct pipe_request {
    struct pipe_requests *requests;
    struct kvctl_operation operation;
    uint64_t line;
    json_t *answer;
    STAILQ_ENTRY(pipe_request) next;
};

void pipe_requests_open(struct pipe_requests *requests)
{
    STAILQ_INIT(&requests->held);
    requests->failures = json_object();
}

/* ---- Failures ---- */

/* NULL: the operation was executed, whatever it found. Of several keys, each has a verdict. */
static const char *failure_of(const json_t *answer)
{
    const json_t *verdicts = json_object_get(answer, "verdicts");
    for (size_t i = 0; i <= json_array_size(verdicts); i++) {
        const json_t *part = i == 0 ? answer : json_array_get(verdicts, i - 1);
        const char *error = json_string_value(json_object_get(part, "error"));
        if (error != NULL && strcmp(error, "EXISTS") != 0 && strcmp(error, "MISMATCH") != 0 &&
            strcmp(error, "NOT_FOUND") != 0) {
            return error;
        }
    }
    return NULL;
}

static void count_failure(json_t *failures, const char *error, const json_t *answer, uint64_t line)
{
    if (json_object_get(failures, error) == NULL) {
        json_object_set_new(failures, error, json_pack("{si s[]}", "count", 0, "lines"));
    }
    json_t *failure = json_object_get(failures, error);
    json_t *count = json_object_get(failure, "count");
    json_t *lines = json_object_get(failure, "lines");
    size_t at = json_array_size(lines);
    while (at > 0 && (uint64_t)json_integer_value(json_array_get(lines, at - 1)) > line) {
        at--; /* answers come in any order */
    }
    json_integer_set(count, json_integer_value(count) + 1);
    json_array_insert_new(lines, at, json_integer((json_int_t)line));
    (void)json_array_remove(lines, LINES_TOLD_MAX);
    if (at == 0) {
        json_object_set(failure, "text", json_object_get(answer, "text"));
    }
}

/* Takes the answer. */
static void answer_line(struct pipe_requests *requests, json_t *answer, uint64_t line)
{
    const char *error = failure_of(answer);
    if (error != NULL) {
        count_failure(requests->failures, error, answer, line);
    }
    format_line_append(requests->output, answer);
}

void pipe_requests_refuse(struct pipe_requests *requests, const struct kvctl_operation *operation,
                          uint64_t line)
{
    answer_line(requests, format_flight_refusal(operation), line);
}

static void tell_failure(const struct kvctl_options *options, const char *error,
                         const json_t *failure)
{
    const json_t *lines = json_object_get(failure, "lines");
    const char *text = json_string_value(json_object_get(failure, "text"));
    const long long count = json_integer_value(json_object_get(failure, "count"));
    char numbers[LINES_TOLD_MAX * sizeof ", 18446744073709551615"] = "";
    for (size_t i = 0; i < json_array_size(lines); i++) {
        (void)snprintf(numbers + strlen(numbers), sizeof numbers - strlen(numbers), "%s%lld",
                       i == 0 ? "" : ", ", json_integer_value(json_array_get(lines, i)));
    }
    const char *plural = count == 1 ? "" : "s";
    kvctl_warn(options, "pipe: %lld line%s failed with %s (line%s %s%s): %s", count, plural, error,
               plural, numbers, count > LINES_TOLD_MAX ? ", ..." : "", text == NULL ? "" : text);
}

bool pipe_requests_close(struct pipe_requests *requests)
{
    const bool any = json_object_size(requests->failures) > 0;
    const char *error = NULL;
    const json_t *failure = NULL;
    json_object_foreach(requests->failures, error, failure)
    {
        tell_failure(requests->options, error, failure);
    }
    json_decref(requests->failures);
    return any;
}

/* ---- Requests ---- */

static void finish(struct pipe_request *request)
{
    answer_line(request->requests, request->answer, request->line);
    kvctl_operation_close(&request->operation);
    kv_free(request);
}

static void on_landed(void *context, kv_status status, bool in_doubt, json_t *answer)
{
    struct pipe_request *request = context;
    struct pipe_requests *requests = request->requests;
    const kv_op *op = &request->operation.op;
    requests->any_in_doubt = requests->any_in_doubt || in_doubt;
    request->answer = answer;
    if (kvctl_may_have_waited(op, status) && requests->client != NULL &&
        kv_is_welcome(requests->client)) {
        STAILQ_INSERT_TAIL(&requests->held, request, next);
        requests->held_count++;
    } else {
        finish(request);
    }
}

bool pipe_requests_start(struct pipe_requests *requests, struct kvctl_operation *operation,
                         uint64_t line)
{
    struct pipe_request *request = kv_alloc(sizeof *request);
    *request = (struct pipe_request){.requests = requests, .operation = *operation, .line = line};
    if (!format_flight_start(requests->client, &request->operation, on_landed, request)) {
        operation->op.deadline_us = request->operation.op.deadline_us;
        kv_free(request);
        return false;
    }
    *operation = (struct kvctl_operation){0};
    return true;
}

/* ---- Locks ---- */

static void name_lock(struct pipe_request *request, const kv_result *locks)
{
    const kv_op *op = &request->operation.op;
    const bool queued = kvctl_is_write(op->code);
    if (!kvctl_find_holder(locks, op, queued, &(kv_token){0})) {
        const char *text = json_string_value(json_object_get(request->answer, "text"));
        if (text != NULL) {
            json_object_set_new(request->answer, "text",
                                kvctl_text_json("%s%s", text, kvctl_waiter_text(KV_UNAVAILABLE)));
        }
        return;
    }
    json_object_set_new(request->answer, "text", kvctl_text_json("%s", kvctl_locked_text()));
    if (!queued) {
        json_object_set_new(request->answer, "error", json_string(kv_status_name(KV_LOCKED)));
    }
}

static void finish_held(struct pipe_requests *requests, const kv_result *locks)
{
    for (; requests->held_count > 0; requests->held_count--) {
        struct pipe_request *request = STAILQ_FIRST(&requests->held);
        STAILQ_REMOVE_HEAD(&requests->held, next);
        name_lock(request, locks);
        finish(request);
    }
}

static void on_locks(void *context, kv_status status, kv_result *result)
{
    struct pipe_requests *requests = context;
    requests->asking = false;
    finish_held(requests, status == KV_OK ? result : NULL);
}

void pipe_requests_turn(struct pipe_requests *requests)
{
    if (requests->held_count == 0 || requests->asking) {
        return;
    }
    const kv_op question = {.code = KV_OP_LOCKS,
                            .deadline_us = kv_now_us() + KVCTL_QUESTION_MS * UINT64_C(1000)};
    requests->asking = kv_submit(requests->client, &question, on_locks, requests) == KV_OK;
    if (!requests->asking) {
        finish_held(requests, NULL);
    }
}

void pipe_requests_end(struct pipe_requests *requests)
{
    kv_client *client = requests->client;
    requests->client = NULL;
    kv_client_close(&client);
    finish_held(requests, NULL);
}
