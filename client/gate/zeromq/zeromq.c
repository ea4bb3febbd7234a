/* SPDX-License-Identifier: Apache-2.0 */
/* zeromq: the last frame of a message is the request; the frames before it come back in front of
 * the answer, as REQ and brokers expect.
 *
 * A watch has a client of its own, and takes the next change only when the last one could be sent.
 * Answers cannot wait like that: those to a peer that has ANSWERS_MAX unread are lost, as ROUTER
 * has it. */
#include "client/gate/zeromq/zeromq.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <zmq.h>

#include "client/gate/access/account.h"
#include "client/gate/access/address.h"
#include "client/gate/access/budget.h"
#include "client/format/change.h"
#include "client/format/flight.h"
#include "client/format/reserved.h"

/* Operations in flight for all peers; and the requests, or a watch's changes, that one iteration
 * takes. */
#define OUTSTANDING_MAX 512

/* What libzmq holds for one peer, in messages: room for a DEALER that sends some thousands before
 * it reads. */
#define REQUESTS_MAX 64
#define ANSWERS_MAX  10000

/* The size of all answers that libzmq holds; beyond it a large one is replaced by an error. */
#define HELD_BYTES_MAX  (256 * 1024 * 1024)
#define SMALL_BYTES_MAX 1024

/* The frames in front of a request: a few brokers' identities. */
#define ENVELOPE_FRAMES_MAX      8
#define ENVELOPE_FRAME_BYTES_MAX 255

/* Each watch has a client of the store. A quiet watch sends its position, which also shows whether
 * its peer has gone. */
#define WATCHES_MAX    256
#define WATCH_QUIET_US 5000000

struct envelope {
    struct zeromq_server *server;
    uint32_t count;
    uint8_t sizes[ENVELOPE_FRAMES_MAX];
    uint8_t frames[ENVELOPE_FRAMES_MAX][ENVELOPE_FRAME_BYTES_MAX];
};

struct watcher {
    struct envelope to;
    json_t *id;
    json_t *unsent;
    uint64_t told_us;
    bool skips_reserved;
    kv_client *client;
    kv_watch *watch;
};

struct zeromq_server {
    struct gate *gate;
    void *context, *socket;
    kv_client *client;
    pthread_t thread;
    bool runs;
    atomic_size_t held_bytes;
    uint32_t watcher_count;
    struct watcher *watchers[WATCHES_MAX];
};

/* libzmq calls this on one of its own threads. */
static void sent_cb(void *text, void *server)
{
    ((struct zeromq_server *)server)->held_bytes -= strlen(text);
    free(text);
}

/* 0; EAGAIN: the peer has too many unread; ENOBUFS: all have; anything else: it has gone. */
static int send_json(const struct envelope *to, const json_t *json)
{
    struct zeromq_server *server = to->server;
    zmq_msg_t message;
    char small[SMALL_BYTES_MAX];
    const size_t size = json_dumpb(json, small, sizeof small, JSON_COMPACT);
    const bool fits =
        size > 0 && (size <= sizeof small || server->held_bytes + size <= HELD_BYTES_MAX);
    char *text = fits ? malloc(size + 1) : NULL;
    if (text != NULL) {
        text[size] = '\0';
        if (size <= sizeof small) {
            memcpy(text, small, size);
        } else {
            (void)json_dumpb(json, text, size, JSON_COMPACT);
        }
    }
    if (text == NULL || zmq_msg_init_data(&message, text, size, sent_cb, server) != 0) {
        free(text);
        return ENOBUFS;
    }
    server->held_bytes += size;
    bool sent = true;
    for (uint32_t i = 0; i < to->count && sent; i++) {
        sent =
            zmq_send(server->socket, to->frames[i], to->sizes[i], ZMQ_SNDMORE | ZMQ_DONTWAIT) >= 0;
    }
    const int failure =
        sent && zmq_msg_send(&message, server->socket, ZMQ_DONTWAIT) >= 0 ? 0 : errno;
    zmq_msg_close(&message);
    return failure;
}

/* Frees the answer. */
static void answer(const struct envelope *to, json_t *json)
{
    if (send_json(to, json) == ENOBUFS) {
        json_t *instead = json_pack("{sO ss ss ss}", "id", json_object_get(json, "id"), "status",
                                    "in_doubt", "error", "BUSY", "text",
                                    "the answer was dropped: too many answers are unread");
        (void)send_json(to, instead);
        json_decref(instead);
    }
    json_decref(json);
}

struct flying {
    struct envelope to;
    struct gate_share share;
};

static void on_landed(void *context, kv_status status, bool in_doubt, json_t *json)
{
    (void)status, (void)in_doubt;
    struct flying *flying = context;
    answer(&flying->to, json);
    gate_share_set(&flying->share, 0);
    kv_free(flying);
}

/* ---- Watches ---- */

static void remove_watcher(struct zeromq_server *server, uint32_t i)
{
    struct watcher *watcher = server->watchers[i];
    server->watchers[i] = server->watchers[--server->watcher_count];
    kv_watch_close(&watcher->watch);
    gate_account_give(server->gate->anonymous, &watcher->client);
    json_decref(watcher->id);
    json_decref(watcher->unsent);
    kv_free(watcher);
}

/* A string or {"hex": ...}; none is the empty one. */
static bool read_prefix(const json_t *prefix, struct kv_buffer *ret)
{
    const json_t *text = json_is_object(prefix) ? json_object_get(prefix, "hex") : prefix;
    const char *error;
    return prefix == NULL ||
           (json_is_string(text) &&
            kvctl_decode(text == prefix ? KVCTL_ENCODING_UTF8 : KVCTL_ENCODING_HEX,
                         kv_bytes_of(json_string_value(text), json_string_length(text)), ret,
                         &error));
}

static kv_status watch(const struct envelope *from, const struct kvctl_operation *operation,
                       json_t *json)
{
    struct zeromq_server *server = from->server;
    const json_t *last = json_object_get(operation->request, "from");
    kv_watch_position positions[KV_GROUPS_MAX];
    struct kv_buffer prefix = {0};
    uint32_t count = 0;
    if (server->watcher_count == WATCHES_MAX) {
        return KV_BUSY;
    }
    struct watcher *watcher = kv_alloc(sizeof *watcher);
    server->watchers[server->watcher_count++] = watcher;
    *watcher =
        (struct watcher){.to = *from, .id = json_incref(operation->id), .told_us = kv_now_us()};
    const bool valid =
        read_prefix(json_object_get(operation->request, "prefix"), &prefix) &&
        (last == NULL || (json_is_string(last) &&
                          kvctl_positions_parse(json_string_value(last), positions, &count)));
    const bool all = json_is_true(json_object_get(operation->request, "all"));
    watcher->skips_reserved = !all && prefix.size == 0;
    kv_status status =
        valid ? gate_account_take(server->gate->anonymous, &watcher->client) : KV_INVALID;
    if (status == KV_OK) {
        status = kv_watch_open(watcher->client, kv_bytes_of(prefix.data, prefix.size), positions,
                               count, server->gate->timeout_ms, &watcher->watch);
    }
    if (status == KV_OK) {
        json_object_set_new(json, "positions", format_positions_json(watcher->watch));
    } else {
        remove_watcher(server, server->watcher_count - 1);
    }
    kv_buffer_close(&prefix);
    return status;
}

static kv_status unwatch(const struct envelope *from, const json_t *id)
{
    for (uint32_t i = 0; i < from->server->watcher_count; i++) {
        const struct watcher *watcher = from->server->watchers[i];
        if (json_equal(watcher->id, id) &&
            memcmp(watcher->to.frames, from->frames, sizeof from->frames) == 0) {
            remove_watcher(from->server, i);
            return KV_OK;
        }
    }
    return KV_NOT_FOUND;
}

/* The answer to what is no operation of a pipe. */
static json_t *on_other(const struct envelope *from, const struct kvctl_operation *operation)
{
    const char *op = json_string_value(json_object_get(operation->request, "op"));
    if (op == NULL || (strcmp(op, "watch") != 0 && strcmp(op, "unwatch") != 0)) {
        return format_flight_refusal(operation);
    }
    json_t *json = json_pack("{sO ss ss}", "id", operation->id, "op", op, "status", "ok");
    const kv_status status =
        strcmp(op, "watch") == 0 ? watch(from, operation, json) : unwatch(from, operation->id);
    if (status != KV_OK) {
        json_object_update_new(json,
                               json_pack("{ss ss ss}", "status", "failed", "error",
                                         kv_status_name(status), "text", kv_status_text(status)));
    }
    return json;
}

/* NULL: there is nothing to tell. A long run of changes that are left out gives a quiet event, so
 * that it cannot hold up the other peers. */
static json_t *next_event(struct watcher *watcher)
{
    kv_change change;
    bool changed = false;
    uint32_t left_out = 0;
    while (!changed && left_out < OUTSTANDING_MAX && kv_watch_next(watcher->watch, 0, &change)) {
        changed = !watcher->skips_reserved || !kvctl_changes_reserved(&change);
        left_out += !changed;
    }
    const bool is_due =
        left_out == OUTSTANDING_MAX || kv_now_us() - watcher->told_us >= WATCH_QUIET_US;
    if (!changed && !is_due) {
        return NULL;
    }
    json_t *event =
        changed ? kvctl_change_json(KVCTL_ENCODING_UTF8, &change) : kvctl_event_json("quiet");
    json_object_set(event, "id", watcher->id);
    json_object_set_new(event, "positions", format_positions_json(watcher->watch));
    watcher->told_us = kv_now_us();
    return event;
}

/* Returns whether the watcher has more events ready. This may remove the watcher. */
static bool turn_watcher(struct zeromq_server *server, uint32_t i)
{
    struct watcher *watcher = server->watchers[i];
    if (!gate_account_is_valid(server->gate->anonymous)) {
        remove_watcher(server, i);
        return false;
    }
    for (uint32_t count = 0; count < OUTSTANDING_MAX; count++) {
        if (watcher->unsent == NULL) {
            watcher->unsent = next_event(watcher);
        }
        const int failure =
            watcher->unsent == NULL ? EAGAIN : send_json(&watcher->to, watcher->unsent);
        if (failure != 0) {
            if ((failure != EAGAIN && failure != ENOBUFS) ||
                kv_client_is_turned_away(watcher->client) ||
                kv_client_is_orphaned(watcher->client)) {
                remove_watcher(server, i);
            }
            return false;
        }
        json_decref(watcher->unsent);
        watcher->unsent = NULL;
    }
    return true;
}

/* ---- Requests ---- */

static void on_request(const struct envelope *from, kv_slice line)
{
    kv_client *client = from->server->client;
    struct kvctl_operation operation = {0};
    struct gate_share share = {.gate = from->server->gate};
    const enum gate_line parsed = gate_line_parse(
        &share, line, (struct gate_line_options){.client = client, .sends_at_once = true},
        &operation);
    if (parsed == GATE_LINE_READY) {
        struct flying *flying = kv_alloc(sizeof *flying);
        *flying = (struct flying){*from, share};
        while (!format_flight_start(client, &operation, on_landed, flying)) {
            (void)kv_client_run(client, -1);
        }
    } else {
        answer(from, parsed == GATE_LINE_NO_ROOM ? gate_no_room_json(&operation)
                                                 : on_other(from, &operation));
        gate_share_set(&share, 0);
    }
    kvctl_operation_close(&operation);
}

/* False: there is no message. One whose envelope is beyond the limits cannot be answered. */
static bool receive(struct zeromq_server *server)
{
    struct envelope from = {.server = server};
    zmq_msg_t frame;
    bool fits = true;
    int size;
    zmq_msg_init(&frame);
    while ((size = zmq_msg_recv(&frame, server->socket, ZMQ_DONTWAIT)) >= 0 &&
           zmq_msg_more(&frame)) {
        fits = fits && from.count < ENVELOPE_FRAMES_MAX && size <= ENVELOPE_FRAME_BYTES_MAX;
        if (fits) {
            memcpy(from.frames[from.count], zmq_msg_data(&frame), (size_t)size);
            from.sizes[from.count++] = (uint8_t)size;
        }
    }
    if (size >= 0 && fits) {
        on_request(&from, format_line_trim(kv_slice_of(zmq_msg_data(&frame), (size_t)size)));
    }
    zmq_msg_close(&frame);
    return size >= 0;
}

static zmq_pollitem_t item_of(kv_client *client, int *wait_ms)
{
    const int ms = kv_client_timeout_ms(client);
    if (ms >= 0 && ms < *wait_ms) {
        *wait_ms = ms;
    }
    return (zmq_pollitem_t){.fd = kv_client_fd(client), .events = ZMQ_POLLIN};
}

static void *run_thread(void *context)
{
    struct zeromq_server *server = context;
    while (!server->gate->stopping) {
        zmq_pollitem_t items[WATCHES_MAX + 2];
        int count = 0, wait_ms = GATE_LOOK_MS;
        for (uint32_t taken = kv_client_outstanding(server->client);
             taken < OUTSTANDING_MAX && receive(server);) {
            taken++;
        }
        (void)kv_client_run(server->client, 0);
        for (uint32_t i = server->watcher_count; i-- > 0;) {
            if (turn_watcher(server, i)) {
                wait_ms = 0;
            }
        }
        for (uint32_t i = 0; i < server->watcher_count; i++) {
            if (server->watchers[i]->unsent == NULL) {
                items[count++] = item_of(server->watchers[i]->client, &wait_ms);
            }
        }
        items[count++] = item_of(server->client, &wait_ms);
        if (kv_client_outstanding(server->client) < OUTSTANDING_MAX) {
            items[count++] = (zmq_pollitem_t){.socket = server->socket, .events = ZMQ_POLLIN};
        }
        (void)zmq_poll(items, count, wait_ms);
    }
    return NULL;
}

static bool bind_socket(struct zeromq_server *server, int listener)
{
    const int options[][2] = {{ZMQ_USE_FD, listener},    {ZMQ_ROUTER_MANDATORY, 1},
                              {ZMQ_LINGER, 0},           {ZMQ_RCVHWM, REQUESTS_MAX},
                              {ZMQ_SNDHWM, ANSWERS_MAX}, {ZMQ_IPV6, 1}};
    const int64_t most = KVCTL_LINE_BYTES_MAX;
    char address[sizeof "tcp://" + GATE_ADDRESS_BYTES] = "tcp://";
    server->context = zmq_ctx_new();
    server->socket = zmq_socket(server->context, ZMQ_ROUTER);
    /* With a domain libzmq refuses ZMTP before 3.0, for which it would take the bytes that a page
     * makes a browser send. */
    bool good = zmq_setsockopt(server->socket, ZMQ_ZAP_DOMAIN, "kvgate", strlen("kvgate")) == 0 &&
                zmq_setsockopt(server->socket, ZMQ_MAXMSGSIZE, &most, sizeof most) == 0;
    for (size_t i = 0; i < sizeof options / sizeof options[0] && good; i++) {
        good = zmq_setsockopt(server->socket, options[i][0], &options[i][1], sizeof(int)) == 0;
    }
    gate_address_of(listener, /* peer */ false, address + strlen(address));
    return good && zmq_bind(server->socket, address) == 0;
}

struct zeromq_server *zeromq_server_new(struct gate *gate, int listener)
{
    struct zeromq_server *server = kv_alloc_zero(1, sizeof *server);
    server->gate = gate;
    server->runs = bind_socket(server, listener) &&
                   gate_account_take(gate->anonymous, &server->client) == KV_OK &&
                   pthread_create(&server->thread, NULL, run_thread, server) == 0;
    if (!server->runs) {
        zeromq_server_destroy(&server);
    }
    return server;
}

void zeromq_server_destroy(struct zeromq_server **server)
{
    struct zeromq_server *closed = *server;
    if (closed == NULL) {
        return;
    }
    if (closed->runs) {
        pthread_join(closed->thread, NULL);
    }
    while (closed->watcher_count > 0) {
        remove_watcher(closed, 0);
    }
    kv_client_close(&closed->client);
    zmq_close(closed->socket);
    zmq_ctx_term(closed->context);
    kv_free(closed);
    *server = NULL;
}
