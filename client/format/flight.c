/* SPDX-License-Identifier: Apache-2.0 */
/* flight: see the header. */
#include "client/format/flight.h"

#include <string.h>

#include "client/format/exit_code.h"
#include "client/format/input.h"
#include "client/format/range_answer.h"

/* The size of the rows of one answer, beyond which a scan takes no further page: the answer is held
 * whole. */
#define SCAN_BYTES_MAX (16 * 1024 * 1024)

/* What an answer needs of its request. */
struct flight {
    kv_client *client;
    format_landed landed;
    void *context;
    kv_op_code code;
    json_t *id, *ignored;
    /* A scan with a limit takes as many pages as that needs. */
    uint32_t rows_left;
    size_t bytes; /* of its rows so far */
    bool stale_ok;
    bool skips_reserved;
    uint64_t deadline_us;
    struct kv_buffer to;
    json_t *pages;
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
    return answer;
}

static void flight_free(struct flight *flight)
{
    json_decref(flight->id);
    json_decref(flight->ignored);
    kv_buffer_close(&flight->to);
    kv_free(flight);
}

static void on_done(void *context, kv_status status, kv_result *result);

/* Remove the rows that the scan leaves out from the answer to a page. Returns how many stay. */
static uint32_t remove_reserved(struct flight *flight, const kv_result *page, json_t *answer)
{
    json_t *rows = json_object_get(answer, "result");
    for (uint32_t row = kv_result_count(page); row-- > 0;) {
        const kv_bytes key = kv_result_key(page, row);
        if (flight->skips_reserved && format_is_reserved(key)) {
            json_array_remove(rows, row);
        } else {
            flight->bytes += key.size + kv_result_value(page, row).size;
        }
    }
    return (uint32_t)json_array_size(rows);
}

/* False: the scan ends with this page, whose "more" says whether there are further rows. `kept`
 * of the page's rows are in the answer. */
static bool ask_next_page(struct flight *flight, const kv_result *page, uint32_t kept)
{
    const uint32_t count = kv_result_count(page);
    struct kv_buffer from = {0};
    if (count == 0 || !kv_result_more(page)) {
        return false;
    }
    if (flight->rows_left == 0 && kept < count) { /* A scan without a limit still gets a page. */
        flight->rows_left = KV_SCAN_ROWS_MAX;
    }
    if (kept >= flight->rows_left || flight->bytes >= SCAN_BYTES_MAX) {
        return false;
    }
    const kv_bytes last = kv_result_key(page, count - 1);
    if (flight->skips_reserved && format_is_reserved(last)) {
        const kv_slice end = format_reserved_range().to;
        kv_buffer_append(&from, end.data, end.size);
    } else if (!kvctl_key_after(last, &from)) {
        return false;
    }
    flight->rows_left -= kept;
    const kv_op op = {.code = KV_OP_SCAN,
                      .from = kv_bytes_of(from.data, from.size),
                      .to = kv_bytes_of(flight->to.data, flight->to.size),
                      .limit = flight->rows_left,
                      .stale_ok = flight->stale_ok,
                      .deadline_us = flight->deadline_us};
    const kv_status status = kv_submit(flight->client, &op, on_done, flight);
    kv_buffer_close(&from);
    return status == KV_OK;
}

/* Whether the status alone does not tell the caller what to do. */
static bool needs_explanation(const struct flight *flight, kv_status status)
{
    if (status == KV_UNAVAILABLE) {
        return kvctl_blames_level(kv_client_error(flight->client));
    }
    return status == KV_TOO_LARGE || status == KV_REFUSED ||
           (status == KV_INVALID && flight->code == KV_OP_CALL);
}

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct flight *flight = context;
    json_t *json = kvctl_answer_json(flight->code, status, result, KVCTL_ENCODING_UTF8, true);
    if (flight->code == KV_OP_SCAN) {
        const uint32_t kept = status == KV_OK ? remove_reserved(flight, result, json) : 0;
        json = kvctl_pages_join(flight->pages, json);
        flight->pages = json;
        if (status == KV_OK && ask_next_page(flight, result, kept)) {
            return;
        }
    }
    kvctl_txn_join_rows(flight->continued, result, KVCTL_ENCODING_UTF8, json);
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
                              .id = json_incref(operation->id),
                              .ignored = json_incref(operation->ignored),
                              .rows_left = operation->op.limit,
                              .stale_ok = operation->op.stale_ok,
                              .deadline_us = operation->op.deadline_us};
    flight->skips_reserved = !operation->all && format_skips_reserved(operation->op.from);
    memcpy(flight->continued, operation->txn.continued, sizeof flight->continued);
    kv_buffer_append(&flight->to, operation->op.to.data, operation->op.to.size);
    const kv_status status = kv_submit(client, &operation->op, on_done, flight);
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
