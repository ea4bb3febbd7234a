/* SPDX-License-Identifier: Apache-2.0 */
/* pipe_requests: see the header. */
#include "client/kvctl/data/pipe_requests.h"

#include <string.h>

#include "client/kvctl/cli/fence.h"
#include "client/kvctl/cli/report.h"

#define FENCED_TEXT                                                                                \
    "the lock in $KV_LOCK_TOKEN has ended or could not be checked; not executed, run the job "     \
    "again"

/* Line numbers that are told of each kind of failure. */
#define LINES_TOLD_MAX 5

struct pipe_request {
    struct pipe_requests *requests;
    uint64_t line;
};

void pipe_requests_open(struct pipe_requests *requests)
{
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

/* The answer's own text may be about another of its keys. */
static const char *text_of(const json_t *answer, const char *error)
{
    const char *own = json_string_value(json_object_get(answer, "error"));
    return own != NULL && strcmp(own, error) == 0
               ? json_string_value(json_object_get(answer, "text"))
               : "the answer's \"verdicts\" show for which keys";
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
        json_object_set_new(failure, "text", json_string(text_of(answer, error)));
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
    answer_line(requests, request_refusal_json(operation), line);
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

static void on_done(void *context, kv_status status, bool in_doubt, json_t *answer)
{
    (void)status;
    struct pipe_request *request = context;
    request->requests->any_in_doubt = request->requests->any_in_doubt || in_doubt;
    answer_line(request->requests, answer, request->line);
    kv_free(request);
}

static bool writes(const struct kvctl_operation *operation)
{
    return operation->op.code == KV_OP_TXN
               ? format_txn_writes(&operation->txn)
               : format_is_write(operation->op.code) && !operation->op.read_only;
}

bool pipe_requests_start(struct pipe_requests *requests, struct kvctl_operation *operation,
                         uint64_t line)
{
    const bool is_fenced = kvctl_fence_status() != KV_OK && writes(operation);
    const kv_status status = is_fenced ? kvctl_fence_status() : KV_LOCKED;
    const char *why = is_fenced ? FENCED_TEXT : request_fence_apply(kvctl_fence(), &operation->op);
    requests->any_fenced |= is_fenced;
    if (why != NULL) {
        json_t *answer = request_failure_json(operation, status, &(struct request_reason){0});
        json_object_set_new(answer, "text", json_string(why));
        answer_line(requests, answer, line);
        format_operation_close(operation);
        *operation = (struct kvctl_operation){0};
        return true;
    }
    struct pipe_request *request = kv_alloc(sizeof *request);
    *request = (struct pipe_request){.requests = requests, .line = line};
    if (!request_submit(requests->client, REQUEST_KVCTL_PIPE, operation, on_done, request, NULL)) {
        kv_free(request);
        return false;
    }
    return true;
}
