/* SPDX-License-Identifier: Apache-2.0 */
/* http_lines: the routes whose requests and answers are those of kvctl pipe and kvctl watch. */
#include <string.h>

#include "client/format/reserved.h"
#include "client/gate/http/http_internal.h"
#include "client/format/change.h"
#include "client/format/input.h"

/* Operations in flight for one pipe. Their answers are held until the reader takes them. */
#define PIPE_OUTSTANDING_MAX 64

/* Copies of a body in UTF-16 while it is converted. */
#define DECODING_COPIES 2

/* A quiet watch says where it is: proxies keep the connection, and a watcher that has gone is
 * noticed. */
#define WATCH_QUIET_MS 5000

/* Copies of a changed value: in the client's frame, in the watch, and two in hex. */
#define EVENT_COPIES 4

/* Changes that are collected while rows are listed; and with one more change and a page. */
#define LISTING_BUFFER_BYTES ((size_t)2 * 1024 * 1024)
#define LISTING_PAGE_BYTES   ((size_t)2 * KV_SCAN_BYTES_MAX)
#define LISTING_BYTES        (LISTING_BUFFER_BYTES + KV_VALUE_BYTES_MAX + LISTING_PAGE_BYTES)

/* The request's client has nothing in flight, so it cannot be busy. */
void http_fly(struct http_request *request, struct kvctl_operation *operation, format_landed landed)
{
    (void)format_flight_start(request->client, operation, landed, request);
    while (!request->answered) {
        http_run(request);
    }
}

/* ---- /v1/txn and /v1/pipe ---- */

/* Make the body UTF-8. False: it has its response. */
static bool decode_body(struct http_request *request)
{
    if (!http_reserve(request, DECODING_COPIES * request->body.size)) {
        return false;
    }
    const bool decoded = kvctl_input_whole(&request->body) == NULL;
    http_count_body(request, request->body.size);
    gate_share_set(&request->share, 0);
    if (!decoded) {
        http_send_bad(request, "the body is not valid in the text encoding that it starts with");
        return false;
    }
    return true;
}

/* `fields` is the error for a request that has unknown fields. */
static void on_operation(struct http_request *request, kv_op_code code, const char *fields)
{
    struct kvctl_operation operation = {0};
    if (!decode_body(request)) {
        return;
    }
    const kv_slice text = format_line_trim(kv_buffer_slice(&request->body));
    const enum gate_line line = gate_line_parse(
        &request->share, text,
        (struct gate_line_options){.op = kvctl_op_name(code), .client = request->client},
        &operation);
    if (line == GATE_LINE_NO_ROOM) {
        http_send_busy(request, GATE_NO_ROOM);
    } else if (line == GATE_LINE_TOO_LARGE) {
        http_send(request, MHD_HTTP_CONTENT_TOO_LARGE, http_error("TOO_LARGE", operation.error));
    } else if (line == GATE_LINE_INVALID) {
        http_send_answer(request, KV_INVALID, /* in_doubt */ false,
                         format_flight_refusal(&operation));
    } else if (operation.op.code != code ||
               operation.ignored != NULL) { /* with "gaurds" it would run unguarded */
        http_send_bad(request, fields);
    } else {
        http_fly(request, &operation, http_send_answer);
    }
    kvctl_operation_close(&operation);
}

void http_on_txn(struct http_request *request)
{
    on_operation(request, KV_OP_TXN,
                 "a transaction has \"guards\", \"ops\" and \"else\", and this one has an unknown "
                 "field or another \"op\"");
}

void http_on_call(struct http_request *request)
{
    on_operation(request, KV_OP_CALL,
                 "a call has \"tag\", \"procedure\", \"argument\", \"keys\" and \"wait_ms\", and "
                 "this one has an unknown field or another \"op\"");
}

struct line {
    struct http_request *request;
    size_t bytes; /* of its share */
};

/* From now on the line needs only what its answer takes. */
static void on_line_landed(void *context, kv_status status, bool in_doubt, json_t *answer)
{
    (void)status, (void)in_doubt;
    struct line *line = context;
    struct http_request *request = line->request;
    request->flying_bytes -= line->bytes;
    gate_share_set(&request->share, request->share.bytes - line->bytes + gate_json_bytes(answer));
    http_writer_add(&request->writer, answer);
    kv_free(line);
}

/* False: it has to wait until earlier lines have given their memory back. */
static bool start_line(struct http_request *request, kv_slice text)
{
    struct kvctl_operation operation = {0};
    const size_t before = request->share.bytes;
    /* Waiting for room while holding some could wait for itself. */
    const enum gate_line parsed = gate_line_parse(
        &request->share, text,
        (struct gate_line_options){.client = before == 0 ? request->client : NULL}, &operation);
    const bool starts = parsed != GATE_LINE_NO_ROOM || before == 0;
    if (starts) {
        struct line *line = kv_alloc(sizeof *line);
        *line = (struct line){request, request->share.bytes - before};
        request->flying_bytes += line->bytes;
        if (parsed != GATE_LINE_READY) {
            on_line_landed(line, KV_INVALID, /* in_doubt */ false,
                           parsed == GATE_LINE_NO_ROOM ? gate_no_room_json(&operation)
                                                       : format_flight_refusal(&operation));
        }
        while (parsed == GATE_LINE_READY &&
               !format_flight_start(request->client, &operation, on_line_landed, line)) {
            (void)kv_client_run(request->client, -1);
        }
    }
    kvctl_operation_close(&operation);
    return starts;
}

static bool take_line(struct http_request *request)
{
    const uint8_t *at = request->body.data + request->body_taken;
    const size_t left = request->body.size - request->body_taken;
    const uint8_t *end = memchr(at, '\n', left);
    const size_t size = end == NULL ? left : (size_t)(end - at);
    const kv_slice line = kvctl_line_of_pipe(kv_slice_of(at, size));
    const bool taken = line.size == 0 || start_line(request, line);
    request->body_taken += taken ? size + 1 : 0;
    return taken;
}

/* Called when all answers so far have been written. */
static bool more_answers(struct http_request *request)
{
    if (request->client == NULL) {
        request->broken = request->body_taken < request->body.size; /* lines without an answer */
        return false;
    }
    for (uint32_t count = kv_client_outstanding(request->client);
         count < PIPE_OUTSTANDING_MAX && request->body_taken < request->body.size &&
         take_line(request);) {
        count++;
    }
    if (kv_client_outstanding(request->client) == 0) {
        return !http_writer_is_empty(&request->writer) || request->body_taken < request->body.size;
    }
    http_run(request);
    return true;
}

void http_on_pipe(struct http_request *request)
{
    if (decode_body(request)) {
        http_send_stream(request, "application/x-ndjson", more_answers);
    }
}

/* ---- /v1/watch ---- */

static void add_text(struct http_request *request, const char *text)
{
    kv_buffer_append(&request->output, text, strlen(text));
}

/* Without data it only moves the id that a browser resumes with. */
static void add_event(struct http_request *request, json_t *data)
{
    json_t *positions = kvctl_listing_positions(&request->listing, request->watch);
    if (positions != NULL) { /* a watcher that is cut off among the rows lists again */
        add_text(request, "id: ");
        add_text(request, json_string_value(positions));
        add_text(request, "\n");
    }
    add_text(request, data == NULL ? "\n" : "data: ");
    if (data != NULL) {
        http_writer_add(&request->writer, data);
    }
    json_decref(positions);
}

static bool is_left_out(const struct http_request *request, const kv_change *change)
{
    return request->skips_reserved && kvctl_changes_reserved(change);
}

/* The next event of the listing. False: the stream ends. */
static bool more_listed(struct http_request *request)
{
    kv_change change;
    const enum kvctl_listed listed = kvctl_listing_next(&request->listing, &change);
    switch (listed) {
    case KVCTL_LISTED_ROW:
    case KVCTL_LISTED_CHANGE:
        if (is_left_out(request, &change)) {
            add_event(request, /* data */ NULL);
            break;
        }
        if (!gate_share_add_event(&request->share, EVENT_COPIES * change.value.size)) {
            return false;
        }
        add_event(request, listed == KVCTL_LISTED_ROW
                               ? kvctl_row_json(KVCTL_ENCODING_UTF8, &change)
                               : kvctl_change_json(KVCTL_ENCODING_UTF8, &change));
        break;
    case KVCTL_LISTED_END:
        add_event(request, kvctl_event_json("listed"));
        break;
    case KVCTL_LISTED_DONE:
        request->flying_bytes = 0;
        add_event(request, /* data */ NULL);
        break;
    case KVCTL_LISTED_FAILED:
        request->broken = true;
        return false;
    }
    return !request->gate->stopping && gate_account_is_valid(request->account);
}

static bool more_events(struct http_request *request)
{
    kv_change change;
    bool changed = false;
    if (request->listing.active) {
        return more_listed(request);
    }
    for (int ms = 0; ms < WATCH_QUIET_MS && !changed && !request->gate->draining &&
                     gate_account_check(request->account, request->client);
         ms += GATE_LOOK_MS) {
        changed = kv_watch_next(request->watch, GATE_LOOK_MS, &change);
    }
    changed = changed && !is_left_out(request, &change);
    /* Without room the stream ends, and the watcher resumes from its last event. */
    if (changed && !gate_share_add_event(&request->share, EVENT_COPIES * change.value.size)) {
        return false;
    }
    add_event(request, changed ? kvctl_change_json(KVCTL_ENCODING_UTF8, &change) : NULL);
    return gate_account_check(request->account, request->client) &&
           !kv_client_is_out_of_memory(request->client) && !kv_client_is_orphaned(request->client);
}

void http_on_watch(struct http_request *request)
{
    struct kv_buffer prefix = {0}, from = {0};
    kv_watch_position positions[KV_GROUPS_MAX];
    uint32_t count = 0;
    const char *last = http_header(request, "Last-Event-ID");
    if (last != NULL && last[0] == '\0') {
        last = NULL;
    }
    if (last == NULL && http_parameter(request, "from", &from)) {
        last = (const char *)from.data;
    }
    (void)http_parameter(request, "prefix", &prefix);
    bool lists = false, all = false;
    if (last != NULL && !kvctl_positions_parse(last, positions, &count)) {
        http_send_bad(request, "Last-Event-ID and from must be an event id, such as 1:2048,2:4096");
    } else if (http_flag(request, "list", &lists) && http_flag(request, "all", &all) &&
               (!lists || last != NULL || http_reserve(request, LISTING_BYTES))) {
        const kv_bytes watched = kv_bytes_of(prefix.data, prefix.size);
        lists = lists && last == NULL; /* a watcher that resumes has had the rows */
        request->skips_reserved = !all && prefix.size == 0;
        request->flying_bytes = lists ? LISTING_BYTES : 0;
        const kv_status status =
            lists ? kvctl_listing_open(&request->listing, request->client, watched,
                                       LISTING_BUFFER_BYTES, &request->watch)
                  : kv_watch_open(request->client, watched, positions, count,
                                  request->gate->timeout_ms, &request->watch);
        if (status == KV_OK) {
            add_event(request, /* data */ NULL);
            http_send_stream(request, "text/event-stream", more_events);
        } else {
            http_send_failure(request, status, /* wrote */ false);
        }
    }
    kv_buffer_close(&prefix);
    kv_buffer_close(&from);
}
