/* SPDX-License-Identifier: Apache-2.0 */
/* http_exchange: what a request says, and responses. Nothing of a user's goes into a header, and no body is ever a page. */
#include <stdlib.h>
#include <string.h>

#include "client/gate/http/http_internal.h"

#define STREAM_PIECE_BYTES (16 * 1024)

const char *http_header(const struct http_request *request, const char *name)
{
    return MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, name);
}

bool http_decode(const char *text, struct kv_buffer *ret)
{
    for (; *text != '\0'; text++) {
        uint8_t byte = (uint8_t)*text;
        if (byte == '%') {
            if (!kvctl_hex_byte(text + 1, &byte)) {
                return false;
            }
            text += 2;
        }
        kv_buffer_append(ret, &byte, 1);
    }
    kv_buffer_append(ret, "", 1);
    ret->size--;
    return true;
}

bool http_parameter(const struct http_request *request, const char *name, struct kv_buffer *ret)
{
    const char *text =
        MHD_lookup_connection_value(request->connection, MHD_GET_ARGUMENT_KIND, name);
    return text != NULL && http_decode(text, ret);
}

struct MHD_Response *http_with(struct MHD_Response *response, const char *header, const char *value)
{
    if (response != NULL) {
        MHD_add_response_header(response, header, value);
    }
    return response;
}

struct MHD_Response *http_response(const char *type, kv_slice bytes)
{
    return http_with(
        MHD_create_response_from_buffer(bytes.size, (void *)bytes.data, MHD_RESPMEM_MUST_COPY),
        "Content-Type", type);
}

struct MHD_Response *http_json(json_t *json)
{
    struct kv_buffer text = {0};
    kvctl_line_append(&text, json);
    struct MHD_Response *response = http_response("application/json", kv_buffer_slice(&text));
    kv_buffer_close(&text);
    return response;
}

static json_t *error_json(const char *outcome, const char *name, json_t *text)
{
    return json_pack("{ss ss so}", "status", outcome, "error", name, "text", text);
}

struct MHD_Response *http_error(const char *name, const char *text)
{
    return http_json(error_json("failed", name, kvctl_text_json("%s", text)));
}

bool http_send(struct http_request *request, unsigned code, struct MHD_Response *response)
{
    request->answered = true;
    if (response == NULL) {
        return false;
    }
    http_with(response, "X-Content-Type-Options", "nosniff");
    http_with(response, "Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'");
    http_with(response, "Cache-Control", "no-cache");
    if (request->gate->origin != NULL) {
        http_with(response, "Access-Control-Allow-Origin", request->gate->origin);
        http_with(response, "Access-Control-Expose-Headers", "ETag, Kv-End");
    }
    MHD_queue_response(request->connection, code, response);
    MHD_destroy_response(response);
    return false;
}

bool http_send_bad(struct http_request *request, const char *text)
{
    return http_send(request, MHD_HTTP_BAD_REQUEST, http_error("BAD_REQUEST", text));
}

static unsigned code_of(kv_status status)
{
    switch (status) {
    case KV_FAILED:
        return MHD_HTTP_INTERNAL_SERVER_ERROR;
    case KV_OK:
        return MHD_HTTP_OK;
    case KV_NOT_FOUND:
    case KV_UNSUPPORTED:

        return MHD_HTTP_NOT_FOUND;
    case KV_EXISTS:
    case KV_MISMATCH:
    case KV_NOT_A_NUMBER:
    case KV_OVERFLOW:
    case KV_LOCKED:
    case KV_LOCK_LOST:
    case KV_SESSION_ENDED:
    case KV_DECLINED:
    case KV_TIMED_OUT:
        return MHD_HTTP_CONFLICT;
    case KV_TOO_LARGE:
        return MHD_HTTP_CONTENT_TOO_LARGE;
    case KV_INVALID:
    case KV_CROSS_PARTITION:
        return MHD_HTTP_BAD_REQUEST;
    case KV_REFUSED:
        return MHD_HTTP_FORBIDDEN;
    case KV_UNAVAILABLE:
    case KV_IN_DOUBT:
    case KV_BUSY:
    case KV_CLOSED:
    case KV_NETWORK:
    case KV_PROTOCOL:
    case KV_UNVERIFIED:
    case KV_NO_SPACE:
        break;
    }
    return MHD_HTTP_SERVICE_UNAVAILABLE;
}

void http_send_answer(void *context, kv_status status, bool in_doubt, json_t *answer)
{
    struct http_request *request = context;
    if (status == KV_REFUSED && !gate_account_check(request->account, request->client)) {
        json_decref(answer);
        http_send(request, MHD_HTTP_UNAUTHORIZED,
                  http_with(http_error("NO_LOGIN", "name or password is missing or wrong"),
                            "WWW-Authenticate", "Basic realm=\"kv\", charset=\"UTF-8\""));
        return;
    }
    if (in_doubt) {
        json_object_set_new(answer, "in_doubt", json_true());
    }
    http_send(request, in_doubt ? MHD_HTTP_GATEWAY_TIMEOUT : code_of(status), http_json(answer));
}

void http_send_failure(struct http_request *request, kv_status status, bool wrote)
{
    const bool in_doubt = wrote && kv_status_in_doubt(status);
    const bool explains = request->client != NULL && (status < 0 || status == KV_TOO_LARGE);
    json_t *text = kvctl_text_json("%s%s%s", kv_status_text(status), explains ? ": " : "",
                                   explains ? kv_client_error(request->client) : "");
    http_send_answer(request, status, in_doubt,
                     error_json(in_doubt ? "in_doubt" : "failed", kv_status_name(status), text));
}

/* More is made only when all before has been taken: the reader sets the pace. */
static ssize_t stream_cb(void *context, uint64_t position, char *piece, size_t room)
{
    (void)position;
    struct http_request *request = context;
    struct kv_buffer *output = &request->output;
    while (request->output_sent == output->size) {
        request->output_sent = output->size = 0;
        if (request->gate->stopping) {
            return MHD_CONTENT_READER_END_WITH_ERROR;
        }
        if (!request->more(request)) {
            return MHD_CONTENT_READER_END_OF_STREAM;
        }
    }
    const size_t left = output->size - request->output_sent, size = left < room ? left : room;
    memcpy(piece, output->data + request->output_sent, size);
    request->output_sent += size;
    return (ssize_t)size;
}

void http_send_stream(struct http_request *request, const char *type,
                      bool (*more)(struct http_request *request))
{
    request->more = more;
    http_send(request, MHD_HTTP_OK,
              http_with(MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, STREAM_PIECE_BYTES,
                                                          stream_cb, request, NULL),
                        "Content-Type", type));
}
