/* SPDX-License-Identifier: Apache-2.0 */
/* http_watch: GET /v1/watch and /v1/history. A watch begins on its connection's thread, with a
 * private client. There it lists its rows and catches up, at its reader's pace. Then it moves to
 * the hub; a history ends instead. */
#include <linux/sockios.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/format/change.h"
#include "client/gate/access/request_class.h"
#include "client/gate/http/http_internal.h"
#include "client/lib/kv_watch.h"

/* Copies of a changed value: in the client's frame, in the watch, and two in hex. */
#define EVENT_COPIES 4

/* A change in a transaction takes about so much as JSON values, beside its bytes. */
#define CHANGE_JSON_BYTES 1024

/* Changes that are collected while rows are listed; and with one more change and a page. */
#define LISTING_BUFFER_BYTES ((size_t)2 * 1024 * 1024)
#define LISTING_PAGE_BYTES   ((size_t)2 * KV_SCAN_BYTES_MAX)
#define LISTING_BYTES        (LISTING_BUFFER_BYTES + KV_VALUE_BYTES_MAX + LISTING_PAGE_BYTES)

/* Watches leave so many descriptors to everything else, or half of them if that is less. */
#define SPARE_DESCRIPTORS 8192

/* Resident memory of a watch that has caught up. */
#define WATCH_BYTES     ((size_t)7000)
#define TLS_WATCH_BYTES ((size_t)155000)

#define TEXT_BYTES_MAX  160

struct http_watch {
    enum { WATCH_WAITING, WATCH_PRIVATE, WATCH_SHARED } phase;
    struct kv_buffer prefix, token;
    struct request_watch_query asked;
    struct request_watch listing;
};

static void leave_private_place(struct http_request *request)
{
    request_watch_close(&request->watch->listing);
    gate_caller_give_client(&request->caller);
    gate_share_hold(&request->caller.share, ADMISSION_OPENINGS, 0);
}

void http_watch_close(struct http_request *request)
{
    struct http_watch *watch = request->watch;
    if (watch == NULL) {
        return;
    }
    if (watch->phase == WATCH_PRIVATE) {
        leave_private_place(request);
    }
    if (watch->phase != WATCH_SHARED) {
        request->gate->counters.http_watches--;
    }
    request->http->watching--;
    kv_buffer_close(&watch->prefix);
    kv_buffer_close(&watch->token);
    kv_free(watch);
    request->watch = NULL;
}

/* The hub closes a connection that stays blocked, because its watcher can resume. Rows that are
 * still in the socket have no id to resume from. */
static bool has_unsent_rows(const struct http_request *request)
{
    int bytes = 0;
    return request->watch->asked.buffer_bytes != 0 &&
           ioctl(http_socket(request), SIOCOUTQNSD, &bytes) == 0 && bytes > 0;
}

/* True: libmicrohttpd must send nothing more. It owns a TLS session, so then its thread stays here
 * for the life of the watch. */
static bool move_to_hub(struct http_request *request)
{
    struct http_watch *watch = request->watch;
    if (watch->listing.phase != REQUEST_WATCH_LIVE || has_unsent_rows(request) ||
        !request_watch_hand_over(&watch->listing, &watch->asked)) {
        return false;
    }
    sem_t ended;
    struct outlet_link link = {.socket = http_socket(request), .chunked = request->chunked};
    sem_init(&ended, /* pshared */ 0, 0);
    if (request->gate->tls != NULL) {
        link.tls = MHD_get_connection_info(request->connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)
                       ->tls_session;
        link.ended = &ended;
    }
    if (!hub_adopt(request->http->hub, request->caller.account, &watch->asked,
                   gate_variant_of(&watch->listing), link)) {
        return false;
    }
    leave_private_place(request);
    http_set_patience(request, /* awaits_reader */ false);
    gate_share_release(&request->caller.share, 0);
    watch->phase = WATCH_SHARED;
    while (link.ended != NULL && sem_wait(&ended) != 0) {
    }
    return true;
}

static void add_event(struct http_request *request, json_t *data)
{
    outlet_begin_event(&request->output, request_watch_positions(&request->watch->listing),
                       data != NULL);
    if (data != NULL) {
        http_writer_add(&request->writer, data);
    }
}

static size_t event_bytes(const struct request_watch *listing, enum request_watched listed,
                          const kv_change *change)
{
    size_t bytes = 0;
    if (listed != REQUEST_WATCHED_COMMIT) {
        return EVENT_COPIES * (change->value.size + listing->details.previous.size);
    }
    for (uint32_t i = 0; i < listing->commit.count; i++) {
        const kv_commit_change *each = &listing->commit.changes[i];
        bytes += CHANGE_JSON_BYTES +
                 EVENT_COPIES * (each->key.size + each->value.size + each->details.previous.size);
    }
    return bytes;
}

static json_t *event_json(const struct request_watch *listing, enum request_watched listed,
                          const kv_change *change)
{
    if (listed == REQUEST_WATCHED_COMMIT) {
        return request_watch_commit_json(listing, KVCTL_ENCODING_UTF8);
    }
    return listed == REQUEST_WATCHED_ROW
               ? kvctl_row_json(KVCTL_ENCODING_UTF8, change)
               : request_watch_change_json(listing, KVCTL_ENCODING_UTF8, change);
}

/* [watches.md, OW8] Return false if the budget has no room for what a live watch holds back. */
static bool charge_held(struct http_request *request)
{
    const struct request_watch *listing = &request->watch->listing;
    if (listing->phase != REQUEST_WATCH_LIVE) {
        return true;
    }
    const size_t charged = gate_share_bytes(&request->caller.share);
    request->running_bytes = listing->ordered != NULL ? kv_ordered_held_bytes(listing->ordered) : 0;
    return request->running_bytes <= charged ||
           gate_share_add_event(&request->caller.share, request->running_bytes - charged);
}

/* Say why a listing breaks off, in a field that an EventSource ignores. */
static void add_reason(struct http_request *request)
{
    const struct request_watch *listing = &request->watch->listing;
    json_t *line = format_text_json("reason: %s: %s\n\n", kv_status_name(listing->status),
                                    kv_client_error(listing->client));
    kv_buffer_append(&request->output, json_string_value(line), json_string_length(line));
    json_decref(line);
}

static bool more_events(struct http_request *request)
{
    struct request_watch *listing = &request->watch->listing;
    if (request->broken) {
        return false;
    }
    const uint64_t quiet_us = kv_now_us() + FEEDS_QUIET_US;
    enum request_watched listed = REQUEST_WATCHED_NONE;
    kv_change change = {0};
    while (listed == REQUEST_WATCHED_NONE && kv_now_us() < quiet_us && !request->gate->draining) {
        if (move_to_hub(request)) {
            request->broken = true;
            return false;
        }
        json_t *silence = listing->ordered != NULL && listing->phase == REQUEST_WATCH_LIVE
                              ? request_watch_silence_json(listing)
                              : NULL;
        if (silence != NULL) {
            add_event(request, silence);
            return true;
        }
        const bool was_live = listing->phase == REQUEST_WATCH_LIVE;
        listed = request_watch_next(listing, was_live ? GATE_LOOK_MS : 0, &change);
        if (listed == REQUEST_WATCHED_HIDDEN && listing->history.until_us != 0) {
            listed = REQUEST_WATCHED_NONE;
        }
        if (!gate_account_check(request->caller.account, request->caller.base.client) ||
            !charge_held(request)) {
            return false;
        }
    }
    switch (listed) {
    case REQUEST_WATCHED_ROW:
    case REQUEST_WATCHED_CHANGE:
    case REQUEST_WATCHED_COMMIT:
        /* Without room the stream ends, and the watcher resumes from its last event. */
        if (!gate_share_add_event(&request->caller.share, event_bytes(listing, listed, &change))) {
            return false;
        }
        add_event(request, event_json(listing, listed, &change));
        request_watch_lend(listing);
        break;
    case REQUEST_WATCHED_END:
        add_event(request, format_event_json("listed"));
        break;
    case REQUEST_WATCHED_HIDDEN:
    case REQUEST_WATCHED_NONE:
        add_event(request, /* data */ NULL);
        break;
    case REQUEST_WATCHED_FAILED:
        request->broken = listing->phase == REQUEST_WATCH_ROWS || listing->status == KV_UNAVAILABLE;
        if (listing->phase == REQUEST_WATCH_ROWS) {
            add_reason(request);
        }
        return listing->phase == REQUEST_WATCH_ROWS;
    }
    return true;
}

/* ---- Opening. False: the request has its response. ---- */

static bool read_history(struct http_request *request)
{
    struct http_watch *watch = request->watch;
    struct format_moment until;
    const bool has_prefix = http_parameter(request, "prefix", &watch->prefix);
    const bool has_key = http_parameter(request, "key", &watch->prefix);
    if (has_key == has_prefix || (has_key && watch->prefix.size == 0)) {
        http_send_bad(request, "a history needs either a key or a prefix");
        return false;
    }
    if (!http_moment(request, "until", &until)) {
        return false;
    }
    watch->asked.ordered = true;
    watch->asked.history = (struct request_history){until.last_us != 0 ? until.last_us : UINT64_MAX,
                                                    has_key ? watch->prefix.size : 0};
    return true;
}

static bool read_watch(struct http_request *request)
{
    (void)http_parameter(request, "prefix", &request->watch->prefix);
    return http_flag(request, "ordered", &request->watch->asked.ordered);
}

static bool read_request(struct http_request *request)
{
    struct format_moment since;
    struct request_watch_query *asked = &request->watch->asked;
    struct kv_buffer from = {0};
    bool lists = false;
    if (!http_moment(request, "since", &since) ||
        !http_flag(request, "previous", &asked->previous)) {
        return false;
    }
    const char *last = http_header(request, "Last-Event-ID");
    if (last == NULL || last[0] == '\0') {
        last = http_parameter(request, "from", &from) ? (const char *)from.data : NULL;
    }
    const bool resumes = last != NULL && (last[0] != '\0' || !asked->ordered);
    if (resumes && asked->ordered) {
        kv_buffer_append(&request->watch->token, last, strlen(last) + 1);
        asked->token = (const char *)request->watch->token.data;
    }
    const bool valid = !resumes || asked->ordered ||
                       format_positions_parse(last, asked->positions, &asked->position_count);
    kv_buffer_close(&from);
    if (!valid) {
        http_send_bad(request, "Last-Event-ID and from must be an event id, such as 1:2048,2:4096; "
                               "that of an ordered watch needs ordered=true");
        return false;
    }
    if (!http_flag(request, "list", &lists) || !http_flag(request, "all", &asked->all)) {
        return false;
    }
    if (since.before_us != 0 && (lists || !asked->ordered)) {
        http_send_bad(request, "since needs ordered=true, and takes no list");
        return false;
    }
    asked->since_us = since.before_us;
    asked->prefix = gate_bytes(kv_buffer_slice(&request->watch->prefix));
    asked->timeout_ms = request->gate->timeout_ms;
    /* A watcher that resumes has had the rows. */
    if (lists && !resumes && asked->history.until_us == 0) {
        asked->buffer_bytes = LISTING_BUFFER_BYTES;
        request->running_bytes = LISTING_BYTES;
    }
    return true;
}

/* `number` counts the open watches with this one. */
static bool take_place(struct http_request *request, uint64_t number)
{
    const long descriptors = sysconf(_SC_OPEN_MAX);
    const long allowed = MAX(descriptors / 2, descriptors - SPARE_DESCRIPTORS);
    const size_t bytes = request->gate->tls == NULL ? WATCH_BYTES : TLS_WATCH_BYTES;
    const long fitting = (long)(gate_capped(request->gate, HTTP_WATCHES_MAX * bytes) / bytes);
    const long limit = MIN(fitting, allowed);
    char text[TEXT_BYTES_MAX];
    if (number > (uint64_t)limit) {
        (void)snprintf(text, sizeof text,
                       "this gateway has reached its limit of %ld watches; use another gateway%s",
                       limit,
                       limit == HTTP_WATCHES_MAX ? ""
                       : limit == allowed        ? ", or raise its limit on open files"
                                                 : ", or raise its memory limit");
        gate_log_limit(&request->http->watches_logged_us, text);
        http_send_busy(request, text);
        return false;
    }
    struct gate_share *share = &request->caller.share;
    const bool opens = gate_share_insist(share, ADMISSION_UNOPENED, 1, ADMISSION_WHOLE) &&
                       gate_share_await(share, ADMISSION_OPENINGS, 1, ADMISSION_WHOLE);
    gate_share_hold(share, ADMISSION_UNOPENED, 0);
    if (!opens) {
        http_send_refusal(request);
        return false;
    }
    request->watch->phase = WATCH_PRIVATE;
    const kv_status status = gate_caller_take_client(&request->caller, /* lasts */ true);
    if (status != KV_OK) {
        http_send_failure(request, status, /* wrote */ false);
        return false;
    }
    if (!gate_share_add_event(share, request->running_bytes)) {
        http_send_refusal(request);
        return false;
    }
    return true;
}

static void open_stream(struct http_request *request, bool (*read_subject)(struct http_request *))
{
    struct http_watch *watch = kv_alloc_zero(1, sizeof *watch);
    const uint64_t number = ++request->gate->counters.http_watches;
    request->watch = watch;
    request->http->watching++;
    gate_share_close(&http_connection_of(request->connection)->place);
    if (!read_subject(request) || !read_request(request)) {
        return;
    }
    /* A watch that does not open is closed, or its idle thread would keep scarce memory. */
    request->closes = true;
    if (!take_place(request, number)) {
        return;
    }
    const kv_status status =
        request_watch_open(&watch->listing, request->caller.base.client, &watch->asked);
    if (status != KV_OK) {
        request_caller_note(&request->caller.base, request->caller.base.client);
        (void)gate_account_check(request->caller.account, request->caller.base.client);
        http_send_failure(request, status, /* wrote */ false);
        return;
    }
    request->closes = false;
    add_event(request, /* data */ NULL);
    (void)kv_watch_probe(watch->listing.watch, gate_patience_us(request->caller.base.client));
    http_send_stream(request, "text/event-stream", more_events);
}

void http_on_watch(struct http_request *request)
{
    open_stream(request, read_watch);
}

void http_on_history(struct http_request *request)
{
    open_stream(request, read_history);
}
