/* SPDX-License-Identifier: Apache-2.0 */
/* http_internal: what http.c, which admits and routes requests, shares with their handlers.
 *
 * A connection has a thread, and a request a client of the store, so a handler just waits. It sends one response. */
#ifndef CLIENT_GATE_HTTP_HTTP_INTERNAL_H
#define CLIENT_GATE_HTTP_HTTP_INTERNAL_H

#include <microhttpd.h>

#include "client/gate/access/account.h"
#include "client/gate/http/http.h"
#include "client/format/flight.h"

struct http_request {
    struct http *http;
    struct gate *gate;
    struct MHD_Connection *connection;
    const struct http_route *route;
    struct gate_account *account;
    kv_client *client;
    struct kv_buffer key; /* of the path */
    struct kv_buffer body;
    size_t counted_bytes;  /* of it, among those of all requests */
    kv_status body_status; /* TOO_LARGE, BUSY: the rest is passed over */
    bool answered;

    /* Of a response that is made while it is sent. */
    bool (*more)(struct http_request *request); /* append to `output`; false: there is no more */
    struct kv_buffer output;
    size_t output_sent, body_taken;
    kv_watch *watch;
};

/* ---- http_exchange.c ---- */

/* NULL: it has none. */
const char *http_header(const struct http_request *request, const char *name);

/* Append the bytes of percent-encoded text, with a NUL behind them that does not count. False: it is none. */
bool http_decode(const char *text, struct kv_buffer *ret);

/* The same of a parameter of the query. False: it has none. */
bool http_parameter(const struct http_request *request, const char *name, struct kv_buffer *ret);

/* Of a copy of the bytes; of JSON, which is freed. NULL without memory, which http_send takes. */
struct MHD_Response *http_response(const char *type, kv_slice bytes);
struct MHD_Response *http_json(json_t *json);
struct MHD_Response *http_error(const char *name, const char *text);
struct MHD_Response *http_with(struct MHD_Response *response, const char *header,
                               const char *value);

/* Takes the response. Always false, for those who give up with it. */
bool http_send(struct http_request *request, unsigned code, struct MHD_Response *response);
bool http_send_bad(struct http_request *request, const char *text);

/* An answer as in kvctl pipe, which is freed, under the code for its status; a kvctl_landed. */
void http_send_answer(void *context, kv_status status, bool in_doubt, json_t *answer);
void http_send_failure(struct http_request *request, kv_status status, bool wrote);
void http_send_stream(struct http_request *request, const char *type,
                      bool (*more)(struct http_request *request));

/* ---- Handlers: http_keys.c, http_lines.c ---- */

void http_on_get(struct http_request *request);
void http_on_put(struct http_request *request);
void http_on_delete(struct http_request *request);
void http_on_list(struct http_request *request);
void http_on_txn(struct http_request *request);
void http_on_call(struct http_request *request);
void http_on_pipe(struct http_request *request);
void http_on_watch(struct http_request *request);

#endif
