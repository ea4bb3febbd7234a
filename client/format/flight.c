/* SPDX-License-Identifier: Apache-2.0 */
/* flight: see the header. */
#include "client/format/flight.h"

#include "client/format/input.h"

/* Of the rows of one answer, beyond which a scan takes no further page: the answer is held whole. */
#define SCAN_BYTES_MAX (16 * 1024 * 1024)

/* What an answer needs of its request. */
struct flight {
    kv_client *client;
    kvctl_landed landed;
    void *context;
    kv_op_code code;
    json_t *id, *ignored;
    /* A scan with a limit takes as many pages as that needs. */
    uint32_t rows_left;
    size_t bytes; /* of its rows so far */
    bool stale_ok;
    uint64_t deadline_us;
    struct kv_buffer to;
    json_t *pages;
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

/* False: the scan ends with this page, whose "more" says whether there are rows behind it. */
static bool ask_next_page(struct flight *flight, const kv_result *page)
{
    const uint32_t count = kv_result_count(page);
    struct kv_buffer from = {0};
    for (uint32_t i = 0; i < count; i++) {
        flight->bytes += kv_result_key(page, i).size + kv_result_value(page, i).size;
    }
    if (count == 0 || count >= flight->rows_left || !kv_result_more(page) ||
        flight->bytes >= SCAN_BYTES_MAX ||
        !kvctl_key_after(kv_result_key(page, count - 1), &from)) {
        return false;
    }
    flight->rows_left -= count;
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

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct flight *flight = context;
    json_t *json = kvctl_answer_json(flight->code, status, result, KVCTL_ENCODING_UTF8, true);
    if (flight->code == KV_OP_SCAN) {
        flight->pages = json = kvctl_pages_join(flight->pages, json);
        if (status == KV_OK && ask_next_page(flight, result)) {
            return;
        }
    }
    if (status == KV_TOO_LARGE || status == KV_REFUSED ||
        (status == KV_INVALID && flight->code == KV_OP_CALL)) {
        json_object_set_new(
            json, "text",
            kvctl_text_json("%s: %s", kv_status_text(status), kv_client_error(flight->client)));
    }
    flight->landed(flight->context, status,
                   kvctl_is_write(flight->code) && kv_status_in_doubt(status),
                   answer_of(flight->id, flight->ignored, json));
    flight_free(flight);
}

bool kvctl_flight_start(kv_client *client, struct kvctl_operation *operation, kvctl_landed landed,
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

json_t *kvctl_flight_refusal(const struct kvctl_operation *operation)
{
    return answer_of(operation->id, operation->ignored, kvctl_bad_request_json(operation->error));
}

kv_slice kvctl_line_trim(kv_slice line)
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
    kv_slice text = kvctl_line_trim(line);
    while (text.size > 0 && is_blank(text.data[0])) {
        text = kv_slice_of(text.data + 1, text.size - 1);
    }
    while (text.size > 0 && is_blank(text.data[text.size - 1])) {
        text.size--;
    }
    if (text.size == 1 && (text.data[0] == '[' || text.data[0] == ']')) {
        text.size = 0;
    }
    text.size -= text.size > 1 && text.data[0] == '{' && text.data[text.size - 1] == ',';
    return text;
}

static int append_piece(const char *data, size_t size, void *lines)
{
    kv_buffer_append(lines, data, size);
    return 0;
}

void kvctl_line_append(struct kv_buffer *lines, json_t *json)
{
    json_dump_callback(json, append_piece, lines, JSON_COMPACT);
    kv_buffer_append(lines, "\n", 1);
    json_decref(json);
}
