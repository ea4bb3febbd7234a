/* SPDX-License-Identifier: Apache-2.0 */
/* http_internal: what http.c, which admits and routes requests, shares with their handlers.
 *
 * A connection has a thread, and a request a client of the store, so a handler just waits. It sends
 * one response. */
#ifndef CLIENT_GATE_HTTP_HTTP_INTERNAL_H
#define CLIENT_GATE_HTTP_HTTP_INTERNAL_H

#include <microhttpd.h>
#include <pthread.h>
#include <semaphore.h>

#include "client/format/moment.h"
#include "client/gate/access/caller.h"
#include "client/gate/http/http.h"
#include "client/gate/http/http_writer.h"
#include "client/gate/http/hub.h"
#include "client/request/request.h"

struct http {
    struct gate *gate;
    struct MHD_Daemon *daemon;
    struct MHD_Daemon *refuser; /* gets the connections that can have no thread */
    _Atomic uint64_t logged_us, threads_logged_us, watches_logged_us; /* state for gate_log_limit */
    int dummy;                            /* always readable, and no socket */
    const struct http_connection *newest; /* only compared */
    int listener;            /* once http_drain has taken it back from the daemon; else -1 */
    atomic_uint requests;    /* from their head to the end of their response */
    atomic_uint connections; /* connections that have a thread */
    atomic_uint watching;    /* threaded connections that serve a watch */
    atomic_int refused;      /* connections of the refuser; -1 if one ends before it is counted */
    int refused_max;
    struct hub *hub;
    struct request_slots *slots;
    pthread_mutex_t probing; /* protects the last outcome for /readyz, below */
    uint64_t probed_us;
    kv_status probed;
    _Atomic uint64_t patient_responses, patient_bytes; /* those that wait long for their readers */
};

struct http_connection {
    struct gate_share descriptor;
    struct gate_share place; /* among the connections of its last request's user */
    uint32_t buffer_bytes;   /* state for gate_fit_socket */
};

struct http_request {
    struct http *http;
    struct gate *gate;
    struct MHD_Connection *connection;
    const struct http_route *route;
    struct gate_caller caller;
    struct kv_buffer key; /* taken from the path or from the parameter "key" */
    struct kv_buffer body;
    size_t response_bytes; /* the part of the share that is kept after the handler returns */
    size_t running_bytes;  /* the part of the share for a pipe's unanswered lines */
    uint64_t restarted_us; /* state for http_restart_silence */
    uint64_t arrived_us;   /* when its body was complete */
    bool is_patient;       /* this and the next are state for http_set_patience */
    size_t patient_bytes;
    bool head;        /* the method is HEAD */
    bool chunked;     /* the request's HTTP version streams in chunks */
    bool keeps_order; /* the request is a pipe without "ordered=false" */
    bool answered;
    bool is_repeat;     /* the outcome comes from an earlier request with this Idempotency-Key */
    bool has_receipt;   /* the outcome is that of a call's receipt, and so holds for every copy */
    bool closes;        /* the connection is closed after the response */
    bool wants_events;  /* the request is a watch whose client gives up at any status but 200 */
    const char *origin; /* for Access-Control-Allow-Origin; NULL: none */
    const char *policy; /* static text for Content-Security-Policy; NULL: nothing may run */

    /* The state of a response that is made while it is sent. */
    bool (*more)(struct http_request *request); /* false: there is no more; may be NULL */
    struct kv_buffer output; /* `more` adds to these two; this one is sent first */
    struct http_writer writer;
    bool broken; /* the response is cut short, and the reader must notice */
    size_t output_sent, body_taken;
    struct http_watch *watch; /* NULL: the request is not a watch */
    kv_token unsent_grant;    /* a lock or lease whose token has not been sent; zero: none */
};

/* ---- http.c: libmicrohttpd's callbacks for a request. ---- */

enum MHD_Result http_request_cb(void *context, struct MHD_Connection *connection, const char *path,
                                const char *method, const char *version, const char *data,
                                size_t *size, void **state);
void http_completed_cb(void *context, struct MHD_Connection *connection, void **state,
                       enum MHD_RequestTerminationCode why);

/* ---- http_connections.c ---- */

/* NULL: it has no thread, and is served only to be refused. */
struct http_connection *http_connection_of(struct MHD_Connection *connection);

/* Count the connection for the request's user. False: the request has its response. */
bool http_take_place(struct http_request *request);

/* The time that the gateway has taken for a request is not its client's silence. */
void http_restart_silence(struct http_request *request);

/* While a response waits for its reader, it may be silent for longer, unless such responses
 * hold too much. */
void http_set_patience(struct http_request *request, bool awaits_reader);

/* ---- http_head.c ---- */

/* That of its route. */
const char *http_method_of(const struct http_request *request);

struct http_write {
    request_action action;
    void *context;
    struct gate_reach keys;                                     /* that a repeat tells of */
    json_t *(*replay)(void *context, bool held, kv_slice rows); /* as in request_receipt */
};

/* Run a write's action, at most once for its Idempotency-Key or `once`. False: it has its
 * response. */
bool http_once(struct http_request *request, struct http_write write, struct request_outcome *ret);

/* Run a call with the receipt that its request asks for, and respond. False: it has no response,
 * and is to run without a receipt. */
bool http_call_once(struct http_request *request, const struct kvctl_operation *operation);

/* Return whether the request has an Idempotency-Key, by either name and with any value. */
bool http_has_key(const struct http_request *request);

/* Answer 400 to a request whose key cannot make it run only once. */
void http_refuse_key(struct http_request *request, const char *why);

/* All lines of a header as one list, without blanks at their ends, in *ret. NULL: it has none. */
const char *http_field(const struct http_request *request, const char *name, struct kv_buffer *ret);

/* The allowed origin that responses name, or NULL. */
const char *http_origin_of(const struct http_request *request);

/* False: the request has its response. `authority`: of a target in absolute form, else zero. */
bool http_head_is_sound(struct http_request *request, const char *version);
bool http_is_from_here(struct http_request *request, kv_slice authority);
bool http_find_account(struct http_request *request);
bool http_body_is_plain(struct http_request *request);

/* ---- http_console.c ---- */

/* Return true if the request was for a file of the console, and has its response. */
bool http_console_answers(struct http_request *request, const char *method, const char *path);

/* Return whether the gateway has a console, and the request's Origin is the gateway itself. */
bool http_is_from_console(const struct http_request *request, const char *origin);

/* ---- http_exchange.c ---- */

/* NULL: the request has no such header. */
const char *http_header(const struct http_request *request, const char *name);

/* Append the bytes of percent-encoded text, and a NUL that does not count. False: the encoding is
 * invalid. */
bool http_decode(const char *text, struct kv_buffer *ret);

/* Return whether the header Accept names this type, and not with a weight of zero. */
bool http_accepts(const struct http_request *request, const char *type);

/* Decode a parameter of the query in the same way. False: the query does not have it. */
bool http_parameter(const struct http_request *request, const char *name, struct kv_buffer *ret);

/* A response with a copy of the bytes, or with JSON, which is freed. It is NULL if there is no
 * memory; http_send accepts that. */
struct MHD_Response *http_response(const char *type, kv_slice bytes);
struct MHD_Response *http_json(json_t *json);
struct MHD_Response *http_done(void);
struct MHD_Response *http_error(const char *name, const char *text);
struct MHD_Response *http_with(struct MHD_Response *response, const char *header,
                               const char *value);

/* Send and free the response. */
void http_send(struct http_request *request, unsigned code, struct MHD_Response *response);
void http_send_bad(struct http_request *request, const char *text);
void http_send_busy(struct http_request *request, const char *text);
/* Reports why the share's last claim failed. */
void http_send_refusal(struct http_request *request);
void http_send_unmet(struct http_request *request);

/* Refuse a request while its body is arriving. The caller then has libmicrohttpd close the
 * connection. */
void http_interrupt(struct http_request *request, unsigned code, const char *name,
                    const char *text);

int http_socket(const struct http_request *request);

/* Also true if the caller has closed only its sending side. */
bool http_has_caller_gone(void *request);

/* Wait for room in the budget. False: it has its response. */
bool http_reserve(struct http_request *request, size_t bytes);

/* An answer as in kvctl pipe, which is freed, under the code for its status. Without one, the
 * failure is told by the caller's reason. `wrote`: the status may mean that it is in doubt. */
void http_send_answer(struct http_request *request, kv_status status, bool wrote, json_t *answer);
void http_send_failure(struct http_request *request, kv_status status, bool wrote);
void http_send_stream(struct http_request *request, const char *type,
                      bool (*more)(struct http_request *request));

/* Respond with a line of JSON, which is freed, and then the rows in the request's `output`. */
#define HTTP_PACKED_TYPE "application/vnd.kv.rows"
void http_send_packed(struct http_request *request, json_t *head);

/* ---- http_lines.c ---- */

/* Parse the body as format_operation_parse_as does. False: the request has its response. */
bool http_parse(struct http_request *request, const char *op, struct kvctl_operation *ret);

/* ---- http_ranges.c ---- */

/* A parameter that is true or false. False: it is neither, and the request has its response. */
bool http_flag(struct http_request *request, const char *name, bool *ret);

/* These read a time, and the parameter `at`, likewise. *ret is zero if there is none. */
bool http_moment(struct http_request *request, const char *name, struct format_moment *ret);
bool http_at(struct http_request *request, bool names_snapshot, uint64_t *ret_us);

/* ---- http_locks.c ---- */

/* A parameter that is a lock's token or a lease. False: the request has its response. */
bool http_token(struct http_request *request, const char *name, kv_token *ret);

/* Read the header Kv-Queue. False: there is none, or it sets no limit. */
bool http_queue_ms(struct http_request *request, uint64_t *ret);

/* ---- http_turns.c ---- */

/* Run the handler in the turn that the header Kv-Turn names, if any, and then end that turn. */
void http_commit_in_turn(struct http_request *request,
                         void (*commit)(struct http_request *request));

/* ---- http_watch.c ---- */

void http_watch_close(struct http_request *request);

/* ---- Handlers ---- */

void http_on_livez(struct http_request *request);
void http_on_readyz(struct http_request *request);
void http_on_metrics(struct http_request *request);
void http_on_get(struct http_request *request);
void http_on_put(struct http_request *request);
void http_on_delete(struct http_request *request);
void http_on_list(struct http_request *request);
void http_on_delete_range(struct http_request *request);
void http_on_close_snapshot(struct http_request *request);
void http_on_txn(struct http_request *request);
void http_on_take_turn(struct http_request *request);
void http_on_end_turn(struct http_request *request);
void http_on_call(struct http_request *request);
void http_on_create(struct http_request *request);
void http_on_move(struct http_request *request);
void http_on_where(struct http_request *request);
void http_on_list_tags(struct http_request *request);
void http_on_place_tag(struct http_request *request);
void http_on_forget_tag(struct http_request *request);
void http_on_list_programs(struct http_request *request);
void http_on_show_program(struct http_request *request);
void http_on_load_program(struct http_request *request);
void http_on_drop_program(struct http_request *request);
void http_on_pipe(struct http_request *request);
/* End the request's unsent_grant, if it has one. */
void http_grant_close(struct http_request *request);

void http_on_lock(struct http_request *request);
void http_on_list_locks(struct http_request *request);
void http_on_renew_lock(struct http_request *request);
void http_on_unlock(struct http_request *request);
void http_on_lease(struct http_request *request);
void http_on_renew_lease(struct http_request *request);
void http_on_end_lease(struct http_request *request);
void http_on_watch(struct http_request *request);
void http_on_history(struct http_request *request);

#endif
