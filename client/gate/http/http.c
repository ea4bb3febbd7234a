/* SPDX-License-Identifier: Apache-2.0 */
/* http: who is let in, and which handler gets him.
 *
 * A page from elsewhere must not drive this door through a browser. So a request that names another origin is refused; a POST needs a type
 * that no form can send; and the Host must be loopback, or a name server could make that page's origin ours. With TLS the certificate sees to that. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/gate/access/tls.h"
#include "client/gate/access/address.h"
#include "client/gate/http/http_internal.h"
#include "multicast/base/limits.h"

/* Each is a thread; one that is silent for so long is closed. */
#define CONNECTIONS_MAX 2048
#define SILENCE_S       30

/* Requests and watches at once: each has a client of the store, with its connections and its session. */
#define WORKING_MAX 512

/* Of all requests together. */
#define BODIES_BYTES_MAX (256 * 1024 * 1024)

#define TEXT_BYTES_MAX   256

struct http {
    struct gate *gate;
    struct MHD_Daemon *daemon;
    atomic_size_t bodies_bytes;
    atomic_uint working;
};

struct http_route {
    const char *method, *path;
    void (*handle)(struct http_request *request);
    size_t body_bytes_max;
    const char *parameters[5]; /* up to a NULL */
};

static void on_index(struct http_request *request);

static void on_openapi(struct http_request *request)
{
    static const uint8_t text[] = {
#include "openapi.inc"
    };
    http_send(request, MHD_HTTP_OK,
              http_response("application/json", kv_slice_of(text, sizeof text)));
}

static const struct http_route routes[] = {
    {"GET", "/", on_index, 0, {NULL}},
    {"GET", "/v1/openapi.json", on_openapi, 0, {NULL}},
    {"GET", "/v1/keys", http_on_list, 0, {"prefix", "from", "to", "limit"}},
    {"GET", "/v1/keys/{key}", http_on_get, 0, {NULL}},
    {"PUT", "/v1/keys/{key}", http_on_put, KV_VALUE_BYTES_MAX, {"ttl"}},
    {"DELETE", "/v1/keys/{key}", http_on_delete, 0, {NULL}},
    {"POST", "/v1/txn", http_on_txn, KVCTL_LINE_BYTES_MAX, {NULL}},
    {"POST", "/v1/call", http_on_call, KVCTL_LINE_BYTES_MAX, {NULL}},
    {"POST", "/v1/pipe", http_on_pipe, KVCTL_LINE_BYTES_MAX, {NULL}},
    {"GET", "/v1/watch", http_on_watch, 0, {"prefix", "from"}},
    {0},
};

static void on_index(struct http_request *request)
{
    json_t *list = json_array();
    for (const struct http_route *route = routes; route->path != NULL; route++) {
        json_t *parameters = json_array();
        for (const char *const *name = route->parameters; *name != NULL; name++) {
            json_array_append_new(parameters, json_string(*name));
        }
        json_array_append_new(list, json_pack("{ss ss so}", "method", route->method, "path",
                                              route->path, "parameters", parameters));
    }
    http_send(request, MHD_HTTP_OK,
              http_json(json_pack("{ss so}", "kvgate", GATE_VERSION, "routes", list)));
}

/* ---- Admission. False: it has its response. ---- */

static bool is_from_here(struct http_request *request)
{
    const char *host = http_header(request, "Host"), *origin = http_header(request, "Origin");
    const char *allowed = request->gate->origin, *site = http_header(request, "Sec-Fetch-Site");
    if (host == NULL || (request->gate->tls == NULL && !gate_is_loopback(host))) {
        return http_send(
            request, MHD_HTTP_FORBIDDEN,
            http_error("FORBIDDEN", "the Host must be localhost or an address of loopback"));
    }
    /* Scripts and images come without an Origin. */
    if (origin != NULL
            ? allowed == NULL || strcmp(origin, allowed) != 0
            : site != NULL && strcmp(site, "none") != 0 && strcmp(site, "same-origin") != 0) {
        return http_send(
            request, MHD_HTTP_FORBIDDEN,
            http_error("FORBIDDEN",
                       "pages of other origins are refused; see kvgate --allow-origin"));
    }
    return true;
}

static bool find_route(struct http_request *request, const char *method, const char *path)
{
    char methods[TEXT_BYTES_MAX] = "";
    size_t size = 0;
    for (const struct http_route *route = routes; route->path != NULL; route++) {
        const size_t fixed = strcspn(route->path, "{");
        if (strncmp(path, route->path, fixed) != 0 ||
            (path[fixed] == '\0') != (route->path[fixed] == '\0')) {
            continue;
        }
        if (strcmp(strcmp(method, "HEAD") == 0 ? "GET" : method, route->method) == 0) {
            request->route = route;
            return http_decode(path + fixed, &request->key) ||
                   http_send_bad(request, "a % in a key needs two hex digits; itself it is %25");
        }
        size += (size_t)snprintf(methods + size, sizeof methods - size, "%s%s",
                                 size == 0 ? "" : ", ", route->method);
    }
    if (size == 0) {
        return http_send(request, MHD_HTTP_NOT_FOUND,
                         http_error("NO_ROUTE", "GET / lists the routes"));
    }
    if (strcmp(method, "OPTIONS") != 0) {
        return http_send(
            request, MHD_HTTP_METHOD_NOT_ALLOWED,
            http_with(http_error("NO_ROUTE", "this path has other methods"), "Allow", methods));
    }
    struct MHD_Response *response =
        http_with(http_response("text/plain", (kv_slice){0}), "Allow", methods);
    http_with(response, "Access-Control-Allow-Methods", methods);
    http_with(response, "Access-Control-Allow-Headers",
              "Authorization, Content-Type, If-Match, If-None-Match, Last-Event-ID");
    return http_send(request, MHD_HTTP_NO_CONTENT, response);
}

static bool find_account(struct http_request *request)
{
    char *password = NULL,
         *name = MHD_basic_auth_get_username_password(request->connection, &password);
    const kv_status status = name != NULL && password != NULL
                                 ? gate_login(request->gate, name, password, &request->account)
                             : gate_account_is_valid(request->account) ? KV_OK
                                                                       : KV_REFUSED;
    MHD_free(name);
    MHD_free(password);
    if (status != KV_OK) {
        http_send_failure(request, status, /* wrote */ false);
    }
    return status == KV_OK;
}

/* A misspelt ttl that was passed over would keep a key for ever. */
static enum MHD_Result check_parameter_cb(void *context, enum MHD_ValueKind kind, const char *name,
                                          const char *value)
{
    (void)kind;
    struct http_request *request = context;
    const char *const *known = request->route->parameters;
    struct kv_buffer bytes = {0};
    char text[TEXT_BYTES_MAX];
    while (*known != NULL && strcmp(*known, name) != 0) {
        known++;
    }
    const bool good =
        name[0] == '\0' || (*known != NULL && value != NULL && http_decode(value, &bytes));
    kv_buffer_close(&bytes);
    snprintf(text, sizeof text, "the parameter \"%.60s\" %s", name,
             *known == NULL ? "is not known here" : "needs a percent-encoded value");
    return good || http_send_bad(request, text) ? MHD_YES : MHD_NO;
}

static bool has_type(const struct http_request *request, const char *wanted)
{
    const char *type = http_header(request, "Content-Type");
    return type != NULL && strcspn(type, "; ") == strlen(wanted) &&
           strncasecmp(type, wanted, strlen(wanted)) == 0;
}

static bool send_too_large(struct http_request *request)
{
    char text[TEXT_BYTES_MAX];
    snprintf(text, sizeof text, "the body has at most %zu bytes", request->route->body_bytes_max);
    return http_send(request, MHD_HTTP_CONTENT_TOO_LARGE, http_error("TOO_LARGE", text));
}

static bool is_well_formed(struct http_request *request)
{
    const char *length = http_header(request, "Content-Length"),
               *encoding = http_header(request, "Content-Encoding");
    if (length != NULL && strtoull(length, NULL, 10) > request->route->body_bytes_max) {
        return send_too_large(request);
    }
    if (encoding != NULL && strcasecmp(encoding, "identity") != 0) {
        return http_send(request, MHD_HTTP_UNSUPPORTED_MEDIA_TYPE,
                         http_error("BAD_REQUEST", "a body has no Content-Encoding"));
    }
    if (strcmp(request->route->method, "POST") == 0 && !has_type(request, "application/json") &&
        !has_type(request, "application/x-ndjson") && !has_type(request, "application/jsonl")) {
        return http_send(request, MHD_HTTP_UNSUPPORTED_MEDIA_TYPE,
                         http_error("BAD_REQUEST", "a POST needs Content-Type: application/json"));
    }
    MHD_get_connection_values(request->connection, MHD_GET_ARGUMENT_KIND, check_parameter_cb,
                              request);
    return !request->answered;
}

/* ---- The life of a request ---- */

static void take_body(struct http_request *request, const char *data, size_t size)
{
    if (request->body.size + size > request->route->body_bytes_max) {
        request->body_status = KV_TOO_LARGE;
    } else if (request->http->bodies_bytes + size > BODIES_BYTES_MAX) {
        request->body_status = KV_BUSY;
    }
    if (request->body_status == KV_OK) {
        request->http->bodies_bytes += size;
        request->counted_bytes += size;
        kv_buffer_append(&request->body, data, size);
    }
}

static void give_client(struct http_request *request)
{
    if (request->client == NULL) {
        return;
    }
    kv_watch_close(&request->watch);
    if (kv_client_outstanding(request->client) > 0) {
        kv_client_close(&request->client);
    }
    gate_account_give(request->account, &request->client);
    request->http->working--;
}

static void handle(struct http_request *request)
{
    kv_status status = request->http->working++ >= WORKING_MAX ? KV_BUSY : request->body_status;
    status = status != KV_OK ? status : gate_account_take(request->account, &request->client);
    request->http->working -= status != KV_OK;
    if (status == KV_OK) {
        request->route->handle(request);
    } else if (status == KV_TOO_LARGE) {
        send_too_large(request);
    } else {
        http_send_failure(request, status, /* wrote */ false);
    }
    if (request->more == NULL) {
        give_client(request); /* a slow reader does not keep it */
    }
}

/* Called with the head, with each piece of the body, and at its end. */
static enum MHD_Result request_cb(void *context, struct MHD_Connection *connection,
                                  const char *path, const char *method, const char *version,
                                  const char *data, size_t *size, void **state)
{
    (void)version;
    struct http *http = context;
    struct http_request *request = *state;
    if (request == NULL) {
        request = *state = kv_alloc(sizeof *request);
        *request = (struct http_request){.http = http,
                                         .gate = http->gate,
                                         .connection = connection,
                                         .account = http->gate->anonymous};
        (void)(is_from_here(request) && find_route(request, method, path) &&
               find_account(request) && is_well_formed(request));
    } else if (request->answered) {
        return MHD_NO; /* there was no memory for its response */
    } else if (*size > 0) {
        take_body(request, data, *size);
        *size = 0;
    } else {
        handle(request);
    }
    return MHD_YES;
}

static void completed_cb(void *context, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode why)
{
    (void)context, (void)connection, (void)why;
    struct http_request *request = *state;
    if (request == NULL) {
        return;
    }
    give_client(request);
    request->http->bodies_bytes -= request->counted_bytes;
    kv_buffer_close(&request->key);
    kv_buffer_close(&request->body);
    kv_buffer_close(&request->output);
    kv_free(request);
    *state = NULL;
}

/* Decoded by libmicrohttpd, a key would end at its first NUL. */
static size_t keep_encoded_cb(void *context, struct MHD_Connection *connection, char *text)
{
    (void)context, (void)connection;
    return strlen(text);
}

struct http *http_new(struct gate *gate, int listener)
{
    const unsigned flags = MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL_INTERNAL_THREAD |
                           MHD_USE_ITC | (gate->tls == NULL ? 0 : MHD_USE_TLS);
    const struct gate_tls *tls = gate->tls == NULL ? &(const struct gate_tls){0} : gate->tls;
    struct http *http = kv_alloc_zero(1, sizeof *http);
    struct MHD_OptionItem options[] = {
        {MHD_OPTION_LISTEN_SOCKET, listener, NULL},
        {MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_MAX, NULL},
        {MHD_OPTION_CONNECTION_TIMEOUT, SILENCE_S, NULL},
        {MHD_OPTION_NOTIFY_COMPLETED, (intptr_t)completed_cb, NULL},
        {MHD_OPTION_UNESCAPE_CALLBACK, (intptr_t)keep_encoded_cb, NULL},
        {gate->tls == NULL ? MHD_OPTION_END : MHD_OPTION_HTTPS_PRIORITIES, 0, GATE_TLS_PRIORITIES},
        {MHD_OPTION_HTTPS_MEM_CERT, 0, tls->certificate.data},
        {MHD_OPTION_HTTPS_MEM_KEY, 0, tls->key.data},
        {MHD_OPTION_END, 0, NULL},
    };
    http->gate = gate;
    http->daemon = MHD_start_daemon(flags, 0, NULL, NULL, request_cb, http, MHD_OPTION_ARRAY,
                                    options, MHD_OPTION_END);
    if (http->daemon == NULL) {
        kv_free(http);
        return NULL;
    }
    return http;
}

void http_destroy(struct http **http)
{
    if (*http != NULL) {
        MHD_stop_daemon((*http)->daemon);
        kv_free(*http);
        *http = NULL;
    }
}
