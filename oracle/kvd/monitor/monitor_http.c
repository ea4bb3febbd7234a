/* SPDX-License-Identifier: Apache-2.0 */
/* monitor_http: see the header. */
#include "oracle/kvd/monitor/monitor_http.h"

#include <errno.h>
#include <microhttpd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Scrapers, probes and a few browsers; well within the descriptors that the node's links leave
 * free. More are closed at once. */
#define CONNECTIONS_MAX 24

/* An idle connection is closed after this long. */
#define IDLE_S 5

#define SCHEME "tcp://"

void monitor_say(struct monitor_reply *reply, unsigned code, const char *text)
{
    reply->code = code;
    fprintf(reply->body, "%s\n", text);
}

void monitor_say_health(struct monitor_reply *reply, const char *why_not)
{
    monitor_say(reply, why_not == NULL ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE,
                why_not == NULL ? "ok" : why_not);
}

static bool parse(const char *address, const char *suffix, struct names_endpoint *ret)
{
    char text[NAMES_ENDPOINT_BYTES];
    return snprintf(text, sizeof text, SCHEME "%s%s", address, suffix) < (int)sizeof text &&
           names_parse(text, ret);
}

/* A foreign site can point its own name at 127.0.0.1 and read from there in a visitor's browser; it
 * cannot change the Host. */
static bool is_local_host(const char *host)
{
    struct names_endpoint endpoint;
    struct names_addresses addresses;
    return host == NULL ||
           ((parse(host, "", &endpoint) || parse(host, ":80", &endpoint)) &&
            (strcasecmp(endpoint.host, "localhost") == 0 ||
             (names_numeric(&endpoint, &addresses) && names_is_loopback(&addresses.at[0]))));
}

/* Takes the body. */
static enum MHD_Result send_reply(struct MHD_Connection *connection,
                                  const struct monitor_reply *reply, char *body, size_t size)
{
    struct MHD_Response *response =
        MHD_create_response_from_buffer(size, body, MHD_RESPMEM_MUST_COPY);
    free(body);
    if (response == NULL) {
        return MHD_NO;
    }
    MHD_add_response_header(response, "Content-Type", reply->type);
    MHD_add_response_header(response, "Allow", "GET, HEAD");
    MHD_add_response_header(response, "Cache-Control", "no-store");
    MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
    MHD_add_response_header(response, "Content-Security-Policy",
                            "default-src 'self'; img-src data:; frame-ancestors 'none'");
    const enum MHD_Result result = MHD_queue_response(connection, reply->code, response);
    MHD_destroy_response(response);
    return result;
}

/* Answer as soon as the headers have arrived. No body is read and the connection is closed, so that
 * an idle one holds no thread. */
static enum MHD_Result request_cb(void *context, struct MHD_Connection *connection,
                                  const char *path, const char *method, const char *version,
                                  const char *upload, size_t *upload_size, void **request)
{
    (void)version;
    (void)upload;
    (void)request;
    *upload_size = 0;
    struct monitor_http *http = context;
    char *body = NULL;
    size_t size = 0;
    struct monitor_reply reply = {open_memstream(&body, &size), MHD_HTTP_OK,
                                  "text/plain; charset=utf-8"};
    if (reply.body == NULL) {
        return MHD_NO;
    }
    if (http->loopback &&
        !is_local_host(MHD_lookup_connection_value(connection, MHD_HEADER_KIND, "Host"))) {
        monitor_say(&reply, MHD_HTTP_FORBIDDEN,
                    "the Host header must be localhost or a loopback address");
    } else if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0) {
        monitor_say(&reply, MHD_HTTP_METHOD_NOT_ALLOWED, "this server is read-only");
    } else {
        http->get(http->context, path, &reply);
    }
    if (fclose(reply.body) != 0) {
        free(body);
        return MHD_NO;
    }
    return send_reply(connection, &reply, body, size);
}

/* Returns why not, or NULL. */
static const char *serve(struct monitor_http *http, const union names_address *address)
{
    struct names_endpoint bound;
    char text[NAMES_ENDPOINT_BYTES];
    const int fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return strerrordesc_np(errno);
    }
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) != 0 ||
        bind(fd, &address->any, sizeof *address) != 0 || listen(fd, CONNECTIONS_MAX) != 0 ||
        !names_of_socket(fd, false, &bound)) {
        const char *why = strerrordesc_np(errno);
        close(fd);
        return why;
    }
    http->loopback = names_is_loopback(address);
    http->daemon = MHD_start_daemon(
        MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_ITC, 0, NULL, NULL,
        request_cb, http, MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_CONNECTION_LIMIT,
        (unsigned)CONNECTIONS_MAX, MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)IDLE_S, MHD_OPTION_END);
    if (http->daemon == NULL) {
        return "cannot create a thread";
    }
    names_format(&bound, text);
    snprintf(http->address, sizeof http->address, "%s", text + strlen(SCHEME));
    return NULL;
}

enum status monitor_http_open(struct monitor_http *http, const char *address, const char **ret_why)
{
    struct names_endpoint endpoint;
    struct names_addresses addresses = {0};
    if (!parse(address, "", &endpoint)) {
        *ret_why = "expected HOST:PORT";
        return STATUS_INVALID;
    }
    *ret_why = names_to_bind(&endpoint, &addresses);
    for (uint32_t i = 0; i < addresses.count && http->daemon == NULL; i++) {
        *ret_why = serve(http, &addresses.at[i]);
    }
    return *ret_why == NULL ? STATUS_OK : STATUS_NETWORK;
}

void monitor_http_close(struct monitor_http *http)
{
    if (http->daemon != NULL) {
        MHD_stop_daemon(http->daemon);
    }
    http->daemon = NULL;
    http->address[0] = '\0';
}
