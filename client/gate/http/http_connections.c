/* SPDX-License-Identifier: Apache-2.0 */
/* http_connections: the daemons of libmicrohttpd, and which connection gets a thread.
 *
 * libmicrohttpd resets a connection beyond its limit, and one for which it cannot start a thread.
 * Such a connection goes to a second daemon instead, which has one thread for all of them. There
 * /livez and /metrics are answered, and anything else gets 503, also over TLS. */
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client/gate/access/shared.h"
#include "client/gate/access/tls.h"
#include "client/gate/http/http_internal.h"

/* A connection that is silent for so long is closed; one without a thread sooner. */
#define SILENCE_S         30
#define REFUSED_SILENCE_S 2

/* A reader that works through its buffer slowly takes nothing from the socket for minutes. So a
 * response may be blocked for GATE_SLOW_READER_S, if all such responses together hold at most
 * these parts of the places and of the memory. */
#define SLOW_READER_PARTS        4
#define SLOW_READER_MEMORY_PARTS 2

/* Connections without a thread: at most so many, and this part of the limit on open files. */
#define REFUSED_MAX         1024
#define REFUSED_FILES_PARTS 32

/* Beyond the limit, this part more get a thread, to learn whether their user is a light one. */
#define UNKNOWN_PARTS 8

#define STACK_BYTES   (1024 * 1024)

struct http_connection *http_connection_of(struct MHD_Connection *connection)
{
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

bool http_take_place(struct http_request *request)
{
    struct gate_share *place = &http_connection_of(request->connection)->place;
    if (place->ticket.user == request->caller.share.ticket.user &&
        place->ticket.held[ADMISSION_CONNECTIONS] > 0) {
        return true;
    }
    gate_share_close(place);
    *place = gate_share_of(request->gate, request->caller.account);
    request->closes = !gate_share_insist(place, ADMISSION_CONNECTIONS, 1, ADMISSION_WHOLE);
    if (request->closes) {
        http_send_busy(request, place->refusal);
    }
    return !request->closes;
}

static unsigned silence_s_of(const struct http_request *request)
{
    return request->is_patient ? GATE_SLOW_READER_S : SILENCE_S;
}

/* libmicrohttpd restarts its clock when a connection gets a timeout again. */
void http_restart_silence(struct http_request *request)
{
    const uint64_t now_us = kv_now_us();
    if (now_us - request->restarted_us > UINT64_C(1000) * GATE_LOOK_MS && !request->closes) {
        request->restarted_us = now_us;
        MHD_set_connection_option(request->connection, MHD_CONNECTION_OPTION_TIMEOUT, 0U);
        MHD_set_connection_option(request->connection, MHD_CONNECTION_OPTION_TIMEOUT,
                                  silence_s_of(request));
    }
}

/* Each such response may have a client of its own, with its descriptors. */
static uint64_t patient_responses_max(const struct gate *gate)
{
    const uint64_t clients =
        MIN(gate_budget_limit(gate, ADMISSION_OPENINGS),
            gate_budget_limit(gate, ADMISSION_DESCRIPTORS) / (gate->client_descriptors + 1));
    return MIN(clients, gate_budget_limit(gate, ADMISSION_CONNECTIONS)) / SLOW_READER_PARTS;
}

static void end_patience(struct http_request *request)
{
    request->http->patient_responses--;
    request->http->patient_bytes -= request->patient_bytes;
    request->is_patient = false;
}

static void maybe_begin_patience(struct http_request *request)
{
    struct http *http = request->http;
    request->is_patient = true;
    request->patient_bytes = gate_share_bytes(&request->caller.share);
    const uint64_t responses = ++http->patient_responses;
    const uint64_t bytes = http->patient_bytes += request->patient_bytes;
    if (responses > patient_responses_max(request->gate) ||
        bytes > gate_budget_limit(request->gate, ADMISSION_MEMORY) / SLOW_READER_MEMORY_PARTS) {
        end_patience(request);
    }
}

void http_set_patience(struct http_request *request, bool awaits_reader)
{
    const bool was_patient = request->is_patient;
    if (was_patient) {
        end_patience(request);
    }
    if (awaits_reader) {
        maybe_begin_patience(request);
    }
    if (request->is_patient != was_patient) {
        MHD_set_connection_option(request->connection, MHD_CONNECTION_OPTION_TIMEOUT,
                                  silence_s_of(request));
    }
}

/* ---- Accepting; on the thread of the first daemon ---- */

static int socket_of(struct MHD_Connection *connection)
{
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

/* The second daemon gets a copy of the socket, unless it is full too. Its own limit cannot be used:
 * libmicrohttpd 0.9.75 deadlocks when a connection that was added meets that limit. */
static void hand_to_refuser(struct http *http, int socket)
{
    struct sockaddr_storage address;
    socklen_t size = sizeof address;
    if (http->refused >= http->refused_max ||
        getpeername(socket, (struct sockaddr *)&address, &size) != 0) {
        return;
    }
    const int copy = fcntl(socket, F_DUPFD_CLOEXEC, 0);
    if (copy >= 0 &&
        MHD_add_connection(http->refuser, copy, (struct sockaddr *)&address, size) == MHD_YES) {
        http->refused++;
    }
}

/* This runs on the thread of the second daemon. */
static void refused_cb(void *context, struct MHD_Connection *connection, void **state,
                       enum MHD_ConnectionNotificationCode code)
{
    struct http *http = context;
    (void)connection, (void)state;
    if (code == MHD_CONNECTION_NOTIFY_CLOSED) {
        http->refused--;
    }
}

static struct http_connection *connection_new(struct http *http, int socket)
{
    const uint64_t limit = gate_budget_limit(http->gate, ADMISSION_CONNECTIONS);
    struct gate_share descriptor = gate_share_of(http->gate, /* account */ NULL);
    const bool crowded = http->connections >= limit + limit / UNKNOWN_PARTS + http->watching;
    (void)gate_budget_follow_files(http->gate);
    if (crowded) {
        gate_log_limit(&http->logged_us,
                       "the gateway has reached its limit on HTTP connections; "
                       "further ones get 503, or are closed if many come at once");
    }
    if (crowded || !gate_share_insist(&descriptor, ADMISSION_DESCRIPTORS, 1, ADMISSION_WHOLE)) {
        hand_to_refuser(http, socket);
        /* The connection's thread then finds no socket, and exits. */
        (void)dup3(http->dummy, socket, O_CLOEXEC);
        return NULL;
    }
    struct http_connection *own = kv_alloc(sizeof *own);
    *own = (struct http_connection){.descriptor = descriptor,
                                    .place = gate_share_of(http->gate, /* account */ NULL)};
    http->connections++;
    http->gate->client_sockets++;
    return own;
}

/* A connection's thread shuts its socket down at its end, so an open one has never had a thread. */
static bool has_had_no_thread(const struct http *http, int socket)
{
    struct tcp_info info;
    socklen_t size = sizeof info;
    return !http->gate->stopping && getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 &&
           (info.tcpi_state == TCP_ESTABLISHED || info.tcpi_state == TCP_CLOSE_WAIT);
}

static void connection_cb(void *context, struct MHD_Connection *connection, void **state,
                          enum MHD_ConnectionNotificationCode code)
{
    struct http *http = context;
    struct http_connection *own = *state;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        *state = connection_new(http, socket_of(connection));
        http->newest = *state;
        return;
    }
    if (own == NULL) {
        return;
    }
    if (http->gate->tls != NULL) {
        gate_tls_note_end(socket_of(connection));
    }
    if (own == http->newest && has_had_no_thread(http, socket_of(connection))) {
        gate_log_limit(&http->threads_logged_us,
                       "the gateway cannot start a thread for an HTTP connection; raise its limit "
                       "on processes or memory");
        hand_to_refuser(http, socket_of(connection));
    }
    http->connections--;
    http->gate->client_sockets--;
    gate_share_close(&own->descriptor);
    gate_share_close(&own->place);
    kv_free(own);
    *state = NULL;
}

/* ---- The daemons ---- */

/* Decoded by libmicrohttpd, a key would end at its first NUL. */
static size_t keep_encoded_cb(void *context, struct MHD_Connection *connection, char *text)
{
    (void)context, (void)connection;
    return strlen(text);
}

static struct MHD_Daemon *start_daemon(struct http *http, unsigned flags,
                                       struct MHD_OptionItem *own_options)
{
    const bool tls = http->gate->tls != NULL;
    struct MHD_OptionItem options[] = {
        {MHD_OPTION_ARRAY, 0, own_options},
        {MHD_OPTION_THREAD_STACK_SIZE, STACK_BYTES, NULL},
        {MHD_OPTION_NOTIFY_COMPLETED, (intptr_t)http_completed_cb, NULL},
        {MHD_OPTION_UNESCAPE_CALLBACK, (intptr_t)keep_encoded_cb, NULL},
        {tls ? MHD_OPTION_HTTPS_PRIORITIES : MHD_OPTION_END, 0, GATE_TLS_PRIORITIES},
        {MHD_OPTION_HTTPS_CERT_CALLBACK2, 0, __extension__(void *) gate_tls_retrieve_cb},
        {MHD_OPTION_END, 0, NULL},
    };
    flags |= MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC | (tls ? MHD_USE_TLS : 0);
    return MHD_start_daemon(flags, 0, NULL, NULL, http_request_cb, http, MHD_OPTION_ARRAY, options,
                            MHD_OPTION_END);
}

struct http *http_new(struct gate *gate, int listener)
{
    const uint64_t files = gate_budget_follow_files(gate);
    struct http *http = kv_alloc_zero(1, sizeof *http);
    struct MHD_OptionItem refusing[] = {
        {MHD_OPTION_CONNECTION_LIMIT, INT32_MAX, NULL}, /* hand_to_refuser has the limit */
        {MHD_OPTION_NOTIFY_CONNECTION, (intptr_t)refused_cb, http},
        {MHD_OPTION_CONNECTION_TIMEOUT, REFUSED_SILENCE_S, NULL},
        {MHD_OPTION_END, 0, NULL},
    };
    struct MHD_OptionItem serving[] = {
        {MHD_OPTION_LISTEN_SOCKET, listener, NULL},
        {MHD_OPTION_CONNECTION_LIMIT, INT32_MAX, NULL}, /* connection_new has the limit */
        {MHD_OPTION_NOTIFY_CONNECTION, (intptr_t)connection_cb, http},
        {MHD_OPTION_CONNECTION_TIMEOUT, SILENCE_S, NULL},
        {MHD_OPTION_END, 0, NULL},
    };
    http->gate = gate;
    http->listener = -1;
    http->refused_max = (int)MIN(REFUSED_MAX, files / REFUSED_FILES_PARTS);
    http->dummy = eventfd(1, EFD_CLOEXEC);
    http->slots = request_slots_new(gate_scaled(http->gate, REQUEST_SLOTS_MAX));
    pthread_mutex_init(&http->probing, NULL);
    if (http->dummy < 0 || !gate_shared_open(gate) || (http->hub = hub_new(gate)) == NULL ||
        (http->refuser = start_daemon(http, MHD_USE_NO_LISTEN_SOCKET, refusing)) == NULL ||
        (http->daemon = start_daemon(http, MHD_USE_THREAD_PER_CONNECTION, serving)) == NULL) {
        http_destroy(&http);
    }
    return http;
}

bool http_drain(struct http *http)
{
    if (http != NULL && http->listener < 0) {
        /* The daemon's thread may still use the descriptor, so it is closed later. */
        http->listener = MHD_quiesce_daemon(http->daemon);
        (void)shutdown(http->listener, SHUT_RDWR);
    }
    return http == NULL || http->requests == 0;
}

void http_destroy(struct http **http)
{
    if (*http != NULL) {
        if ((*http)->daemon != NULL) {
            MHD_stop_daemon((*http)->daemon);
        }
        if ((*http)->refuser != NULL) {
            MHD_stop_daemon((*http)->refuser);
        }
        hub_destroy(&(*http)->hub);
        gate_shared_close((*http)->gate);
        request_slots_destroy(&(*http)->slots);
        close((*http)->dummy);
        if ((*http)->listener >= 0) {
            close((*http)->listener);
        }
        kv_free(*http);
        *http = NULL;
    }
}
