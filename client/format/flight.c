/* SPDX-License-Identifier: Apache-2.0 */
/* flight: see the header. */
#include "client/format/flight.h"

#include <string.h>

#include "client/format/exit_code.h"
#include "client/format/input.h"
#include "client/format/range_answer.h"

struct scan {
    struct format_range range;
    struct kv_buffer from, to;
};

/* What an answer needs of its request. */
struct flight {
    kv_client *client;
    format_landed landed;
    void *context;
    kv_op_code code;
    bool fenced;
    json_t *id, *ignored;
    struct scan *scan;                   /* NULL: it is none */
    uint32_t continued[KVCTL_TXN_PARTS]; /* as in struct kvctl_txn */
};

/* The id first, then the rest, which is freed. */
static json_t *answer_of(json_t *id, json_t *ignored, json_t *rest)
{
    json_t *answer = json_object();
    json_object_set(answer, "id", id == NULL ? json_null() : id);
    json_object_update_new(answer, rest);
    if (ignored != NULL) {
        json_object_set(answer, "ignored", ignored);
    }
    for (size_t i = 0; i < json_array_size(ignored); i++) {
        if (strcmp(json_string_value(json_array_get(ignored, i)), "token") == 0) {
            json_object_set_new(answer, "warning", json_string(KVCTL_TOKEN_WARNING));
        }
    }
    return answer;
}

static void flight_free(struct flight *flight)
{
    json_decref(flight->id);
    json_decref(flight->ignored);
    if (flight->scan != NULL) {
        kv_buffer_close(&flight->scan->from);
        kv_buffer_close(&flight->scan->to);
        kv_free(flight->scan);
    }
    kv_free(flight);
}

static struct scan *scan_new(const struct kvctl_operation *operation)
{
    kv_op op = operation->op;
    const bool skips = !operation->all && format_skips_reserved(op.from);
    struct scan *scan = kv_alloc(sizeof *scan);
    *scan =
        (struct scan){.range = {.reserved = skips ? FORMAT_RESERVED_SKIPPED : FORMAT_RESERVED_SHOWN,
                                .limit = op.limit,
                                .keys_only = operation->keys_only,
                                .bytes_max = FORMAT_RANGE_BYTES_MAX,
                                .wants_json = true,
                                .encoding = KVCTL_ENCODING_UTF8}};
    kv_buffer_append(&scan->from, op.from.data, op.from.size);
    kv_buffer_append(&scan->to, op.to.data, op.to.size);
    op.from.data = scan->from.data;
    op.to.data = scan->to.data;
    format_range_begin(&scan->range, &op);
    return scan;
}

/* Whether the status alone does not tell the caller what to do. */
static bool needs_explanation(const struct flight *flight, kv_status status)
{
    if (status == KV_UNAVAILABLE) {
        return kvctl_blames_level(kv_client_error(flight->client));
    }
    return status == KV_TOO_LARGE || status == KV_REFUSED ||
           (status == KV_INVALID && (flight->code == KV_OP_CALL || flight->fenced));
}

/* Takes the JSON, and frees the flight. */
static void finish(struct flight *flight, kv_status status, json_t *json)
{
    if (needs_explanation(flight, status)) {
        json_object_set_new(
            json, "text",
            kvctl_text_json("%s: %s", kv_status_text(status), kv_client_error(flight->client)));
    }
    flight->landed(flight->context, status,
                   kvctl_is_write(flight->code) && kv_status_in_doubt(status),
                   answer_of(flight->id, flight->ignored, json));
    flight_free(flight);
}

static void on_page(void *context, kv_status status, kv_result *page)
{
    struct flight *flight = context;
    struct format_range *range = &flight->scan->range;
    (void)format_range_take(range, status, page);
    if (range->phase != FORMAT_DONE) {
        status = kv_submit(flight->client, &range->cursor.op, on_page, flight);
        if (status == KV_OK) {
            return;
        }
        status = range->count > 0 ? KV_OK : status; /* its "more" says that rows are left */
    }
    if (status != KV_OK) {
        range->json = kvctl_pages_join(
            range->json, kvctl_answer_json(KV_OP_SCAN, status, NULL, KVCTL_ENCODING_UTF8, true));
    }
    finish(flight, status, range->json);
}

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct flight *flight = context;
    json_t *json = kvctl_answer_json(flight->code, status, result, KVCTL_ENCODING_UTF8, true);
    kvctl_txn_join_rows(flight->continued, result, KVCTL_ENCODING_UTF8, json);
    finish(flight, status, json);
}

static void on_versions(void *context, kv_status status, kv_result *result)
{
    json_t *json = kvctl_answer_json(KV_OP_MGET, status, result, KVCTL_ENCODING_UTF8, true);
    if (status == KV_OK) {
        const uint32_t count = kv_result_count(result) / 2;
        json_t *values = json_object_get(json, "result"), *versions = json_array();
        for (uint32_t i = 0; i < count; i++) {
            json_array_remove(values, json_array_size(values) - 1);
            json_array_append_new(versions, kvctl_bytes_json(KVCTL_ENCODING_HEX,
                                                             kv_result_version(result, count + i)));
        }
        json_object_set_new(json, "versions", versions);
    }
    finish(context, status, json);
}

/* An MGET as a transaction that reads all values, and then all versions. */
static kv_status submit_versions(struct flight *flight, kv_op op)
{
    kv_step *steps = kv_alloc_zero(op.count, 2 * sizeof *steps);
    for (uint32_t i = 0; i < op.count; i++) {
        steps[i] = (kv_step){.code = KV_STEP_GET, .key = op.keys[i]};
        steps[op.count + i] = (kv_step){.code = KV_STEP_STAT, .key = op.keys[i]};
    }
    op.code = KV_OP_TXN;
    op.steps = steps;
    op.step_count = 2 * op.count;
    const kv_status status = kv_submit(flight->client, &op, on_versions, flight);
    kv_free(steps);
    return status;
}

static kv_status submit(struct flight *flight, const struct kvctl_operation *operation)
{
    if (operation->versions) {
        return submit_versions(flight, operation->op);
    }
    if (flight->code == KV_OP_SCAN) {
        flight->scan = scan_new(operation);
        return kv_submit(flight->client, &flight->scan->range.cursor.op, on_page, flight);
    }
    return kv_submit(flight->client, &operation->op, on_done, flight);
}

bool format_flight_start(kv_client *client, struct kvctl_operation *operation, format_landed landed,
                         void *context)
{
    if (operation->timeout_ms > 0 && operation->op.deadline_us == 0) {
        operation->op.deadline_us = kv_now_us() + (uint64_t)operation->timeout_ms * 1000;
    }
    struct flight *flight = kv_alloc(sizeof(*flight));
    *flight = (struct flight){.client = client,
                              .landed = landed,
                              .context = context,
                              .code = operation->op.code,
                              .fenced = operation->op.token.clock != 0,
                              .id = json_incref(operation->id),
                              .ignored = json_incref(operation->ignored)};
    memcpy(flight->continued, operation->txn.continued, sizeof flight->continued);
    const kv_status status = submit(flight, operation);
    if (status == KV_BUSY && kv_client_outstanding(client) > 0) {
        flight_free(flight);
        return false;
    }
    if (status != KV_OK) {
        on_done(flight, status, NULL);
    }
    return true;
}

json_t *format_flight_refusal(const struct kvctl_operation *operation)
{
    return answer_of(operation->id, operation->ignored, kvctl_bad_request_json(operation->error));
}

kv_slice format_line_trim(kv_slice line)
{
    const size_t mark = kvctl_input_mark((const char *)line.data, line.size);
    size_t blank = mark;
    while (line.size > mark && line.data[line.size - 1] == '\r') {
        line.size--;
    }
    while (blank < line.size && (line.data[blank] == ' ' || line.data[blank] == '\t')) {
        blank++;
    }
    return blank == line.size ? kv_slice_of("", 0)
                              : kv_slice_of(line.data + mark, line.size - mark);
}

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t';
}

kv_slice kvctl_line_of_pipe(kv_slice line)
{
    kv_slice text = format_line_trim(line);
    while (text.size > 0 && is_blank(text.data[0])) {
        text = kv_slice_of(text.data + 1, text.size - 1);
    }
    while (text.size > 0 && is_blank(text.data[text.size - 1])) {
        text.size--;
    }
    if (text.size == 1 && (text.data[0] == '[' || text.data[0] == ']')) {
        text.size = 0;
    }
    if (text.size > 1 && text.data[0] == '{' && text.data[text.size - 1] == ',') {
        text.size--;
    }
    return text;
}

static int append_piece(const char *data, size_t size, void *lines)
{
    kv_buffer_append(lines, data, size);
    return 0;
}

void format_line_append(struct kv_buffer *lines, json_t *json)
{
    json_dump_callback(json, append_piece, lines, JSON_COMPACT);
    kv_buffer_append(lines, "\n", 1);
    json_decref(json);
}
