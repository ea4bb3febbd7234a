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
#include <sys/queue.h>
#include <zmq.h>

#include "client/gate/access/account.h"
#include "client/gate/access/address.h"
#include "client/gate/access/budget.h"
#include "client/gate/access/lane.h"
#include "client/format/change.h"
#include "client/request/request.h"
#include "client/request/request_watch.h"

/* Operations in flight for all peers: what a client takes. A lane may have as many as are free. */
#define OUTSTANDING_MAX 1024

/* A lane starts no further request while it has so much of the budget. */
#define LANE_BYTES_MAX (64 * GATE_MIB)

/* Requests that wait for room in their lanes. Beyond it, the socket is not read. */
#define PARKED_BYTES_MAX (64 * GATE_MIB)

/* The requests, or a watch's changes, that one iteration takes. */
#define TURN_MAX 512

/* For each peer libzmq holds this many messages, which leaves room for a DEALER that sends some
 * thousands before it reads. */
#define REQUESTS_MAX 64
#define ANSWERS_MAX  10000

/* The size of all answers that libzmq holds; beyond it a large one is replaced by an error. */
#define HELD_BYTES_MAX  (256 * GATE_MIB)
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
    uint64_t arrived_us;
    uint32_t count;
    uint8_t sizes[ENVELOPE_FRAMES_MAX];
    uint8_t frames[ENVELOPE_FRAMES_MAX][ENVELOPE_FRAME_BYTES_MAX];
};

struct watcher {
    struct envelope to;
    json_t *id;
    json_t *unsent;
    uint64_t told_us;
    bool cancelled;          /* while it was being opened */
    struct gate_share share; /* the descriptors of its client */
    kv_client *client;
    struct request_watch listing;

    /* Opening waits for every partition, so a thread does it. Until it is joined, it has the
     * client, the watch and these, and `unsent` is the answer. */
    bool opening;
    pthread_t opener;
    struct kv_buffer prefix;
    struct request_watch_query asked;
    kv_status status;
};

struct parked {
    STAILQ_ENTRY(parked) in_lane;
    size_t envelope_size, line_size;
    uint8_t bytes[]; /* the used part of its envelope, and its line */
};

/* At the exit, the last answers have so long to leave. */
#define LINGER_MS 500

struct lane {
    uint32_t count; /* requests in flight */
    size_t bytes;   /* the total of those requests' shares */
    STAILQ_HEAD(, parked) parked;
};

struct zeromq_server {
    struct gate *gate;
    void *context, *socket;
    kv_client *client;
    pthread_t thread;
    bool runs;
    atomic_bool drained;
    atomic_size_t held_bytes;
    struct lane lanes[GATE_LANES];
    struct gate_share parked;
    bool opens_slowly;          /* the last watch was not opened at once */
    _Atomic uint64_t logged_us; /* state for gate_log_limit */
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
    const size_t held_max = gate_capped(server->gate, HELD_BYTES_MAX);
    const bool fits = size > 0 && (size <= sizeof small || server->held_bytes + size <= held_max);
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

struct running {
    struct envelope to;
    struct gate_share share;
    struct lane *lane;
};

static void on_done(void *context, kv_status status, bool in_doubt, json_t *json)
{
    (void)status, (void)in_doubt;
    struct running *running = context;
    answer(&running->to, json);
    running->lane->count--;
    running->lane->bytes -= gate_share_bytes(&running->share);
    gate_share_set(&running->share, 0);
    kv_free(running);
}

/* ---- Watches ---- */

static void remove_watcher(struct zeromq_server *server, uint32_t i)
{
    struct watcher *watcher = server->watchers[i];
    server->watchers[i] = server->watchers[--server->watcher_count];
    if (watcher->opening) {
        pthread_join(watcher->opener, NULL);
    }
    kv_buffer_close(&watcher->prefix);
    request_watch_close(&watcher->listing);
    gate_account_give(server->gate->anonymous, &watcher->client);
    gate_share_close(&watcher->share);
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
            format_decode(text == prefix ? KVCTL_ENCODING_UTF8 : KVCTL_ENCODING_HEX,
                          kv_bytes_of(json_string_value(text), json_string_length(text)), ret,
                          &error));
}

/* The client, which may be NULL, gives the reason. */
static json_t *with_status(json_t *json, kv_status status, const kv_client *client)
{
    struct request_caller failed = {0};
    request_caller_note(&failed, client);
    if (status != KV_OK) {
        json_object_update_new(json, json_pack("{ss ss so}", "status", "failed", "error",
                                               kv_status_name(status), "text",
                                               request_reason_json(&failed.reason, status, false)));
    }
    return json;
}

static void *open_watch(void *context)
{
    struct watcher *watcher = context;
    watcher->status = request_watch_open(&watcher->listing, watcher->client, &watcher->asked);
    return NULL;
}

/* Answer a watch if its thread ends within this time. This may remove the watcher. */
static void await_opener(struct zeromq_server *server, uint32_t i, uint64_t wait_us)
{
    struct watcher *watcher = server->watchers[i];
    const int64_t end_us = gate_unix_us() + (int64_t)wait_us;
    const struct timespec end = {end_us / 1000000, end_us % 1000000 * 1000};
    watcher->opening = pthread_timedjoin_np(watcher->opener, NULL, &end) != 0;
    server->opens_slowly = watcher->opening || watcher->status == KV_UNAVAILABLE;
    if (watcher->opening) {
        return;
    }
    if (watcher->status == KV_OK) {
        json_object_set_new(watcher->unsent, "positions",
                            request_watch_positions(&watcher->listing));
    }
    answer(&watcher->to, with_status(watcher->unsent, watcher->status, watcher->client));
    watcher->unsent = NULL;
    if (watcher->status != KV_OK || watcher->cancelled) {
        remove_watcher(server, i);
    }
}

/* KV_OK: it has taken the answer. */
static kv_status watch(const struct envelope *from, const struct kvctl_operation *operation,
                       json_t *json)
{
    struct zeromq_server *server = from->server;
    const json_t *last = json_object_get(operation->request, "from");
    struct gate_share share = gate_share_of(server->gate, server->gate->anonymous);
    if (server->watcher_count == WATCHES_MAX) {
        gate_log_limit(&server->logged_us,
                       "the gateway has reached its limit of 256 ZeroMQ watches");
        return KV_BUSY;
    }
    if (!gate_share_insist(&share, ADMISSION_DESCRIPTORS, server->gate->client_descriptors,
                           GATE_WAITING_PART)) {
        return KV_BUSY;
    }
    struct watcher *watcher = kv_alloc(sizeof *watcher);
    server->watchers[server->watcher_count++] = watcher;
    *watcher = (struct watcher){
        .to = *from, .id = json_incref(operation->id), .told_us = kv_now_us(), .share = share};
    const bool valid =
        read_prefix(json_object_get(operation->request, "prefix"), &watcher->prefix) &&
        (last == NULL || (json_is_string(last) &&
                          format_positions_parse(json_string_value(last), watcher->asked.positions,
                                                 &watcher->asked.position_count)));
    watcher->asked.all = json_is_true(json_object_get(operation->request, "all"));
    watcher->asked.prefix = gate_bytes(kv_buffer_slice(&watcher->prefix));
    watcher->asked.timeout_ms = server->gate->timeout_ms;
    kv_status status =
        valid ? gate_account_take(server->gate->anonymous, &watcher->client) : KV_INVALID;
    if (status == KV_OK && pthread_create(&watcher->opener, NULL, open_watch, watcher) != 0) {
        status = KV_BUSY;
    }
    if (status != KV_OK) {
        remove_watcher(server, server->watcher_count - 1);
        return status;
    }
    /* In a healthy cluster, the watch sees the writes that its peer has sent right after it. */
    watcher->unsent = json;
    await_opener(server, server->watcher_count - 1,
                 server->opens_slowly ? 0 : 2 * gate_patience_us(server->client));
    return KV_OK;
}

static kv_status unwatch(const struct envelope *from, const json_t *id)
{
    for (uint32_t i = 0; i < from->server->watcher_count; i++) {
        struct watcher *watcher = from->server->watchers[i];
        if (!watcher->cancelled && json_equal(watcher->id, id) &&
            memcmp(watcher->to.frames, from->frames, sizeof from->frames) == 0) {
            watcher->cancelled = true;
            if (!watcher->opening) {
                remove_watcher(from->server, i);
            }
            return KV_OK;
        }
    }
    return KV_NOT_FOUND;
}

/* Answer what is no operation of a pipe. */
static void on_other(const struct envelope *from, const struct kvctl_operation *operation)
{
    const char *op = json_string_value(json_object_get(operation->request, "op"));
    if (op == NULL || (strcmp(op, "watch") != 0 && strcmp(op, "unwatch") != 0)) {
        answer(from, request_refusal_json(operation));
        return;
    }
    json_t *json = json_pack("{sO ss ss}", "id", operation->id, "op", op, "status", "ok");
    const bool opens = strcmp(op, "watch") == 0;
    const kv_status status = opens ? watch(from, operation, json) : unwatch(from, operation->id);
    if (!opens || status != KV_OK) {
        answer(from, with_status(json, status, /* client */ NULL));
    }
}

/* NULL: there is nothing to tell. A long run of changes that are left out gives a quiet event, so
 * that it cannot hold up the other peers. */
static json_t *next_event(struct watcher *watcher)
{
    kv_change change;
    enum request_watched listed = REQUEST_WATCHED_HIDDEN;
    for (uint32_t count = 0; count < TURN_MAX && listed == REQUEST_WATCHED_HIDDEN; count++) {
        listed = request_watch_next(&watcher->listing, /* timeout_ms */ 0, &change);
    }
    const bool changed = listed == REQUEST_WATCHED_CHANGE;
    const bool is_due =
        listed == REQUEST_WATCHED_HIDDEN || kv_now_us() - watcher->told_us >= WATCH_QUIET_US;
    if (!changed && !is_due) {
        return NULL;
    }
    json_t *event = changed
                        ? request_watch_change_json(&watcher->listing, KVCTL_ENCODING_UTF8, &change)
                        : format_event_json("quiet");
    json_object_set(event, "id", watcher->id);
    json_object_set_new(event, "positions", request_watch_positions(&watcher->listing));
    watcher->told_us = kv_now_us();
    return event;
}

/* Returns whether the watcher has more events ready. This may remove the watcher. */
static bool turn_watcher(struct zeromq_server *server, uint32_t i)
{
    struct watcher *watcher = server->watchers[i];
    if (watcher->opening) {
        await_opener(server, i, 0);
        return false;
    }
    if (!gate_account_is_valid(server->gate->anonymous)) {
        remove_watcher(server, i);
        return false;
    }
    for (uint32_t count = 0; count < TURN_MAX; count++) {
        if (watcher->unsent == NULL) {
            watcher->unsent = next_event(watcher);
        }
        const int failure =
            watcher->unsent == NULL ? EAGAIN : send_json(&watcher->to, watcher->unsent);
        if (failure != 0) {
            if ((failure != EAGAIN && failure != ENOBUFS) || watcher->listing.status != KV_OK) {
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

static bool has_room(const struct zeromq_server *server, const struct lane *lane)
{
    return lane->count + kv_client_outstanding(server->client) < OUTSTANDING_MAX &&
           lane->bytes < gate_scaled(server->gate, LANE_BYTES_MAX);
}

/* Lanes need the cluster map, which the client fetches for its first operation. */
static bool takes_requests(const struct zeromq_server *server)
{
    return !server->gate->draining &&
           gate_share_bytes(&server->parked) < gate_scaled(server->gate, PARKED_BYTES_MAX) &&
           (has_room(server, &server->lanes[0]) ||
            kv_client_partition_of(server->client, kv_bytes_of("k", 1)) != 0);
}

/* The text is kept and parsed again, because it is much smaller than its operation. */
static void park(const struct envelope *from, kv_slice line, struct lane *lane)
{
    const size_t used = offsetof(struct envelope, frames) + from->count * sizeof from->frames[0];
    struct parked *parked = kv_alloc(sizeof *parked + used + line.size);
    *parked = (struct parked){.envelope_size = used, .line_size = line.size};
    memcpy(mempcpy(parked->bytes, from, used), line.data, line.size);
    STAILQ_INSERT_TAIL(&lane->parked, parked, in_lane);
    gate_share_set(&from->server->parked,
                   gate_share_bytes(&from->server->parked) + used + line.size);
}

/* The caller frees it. */
static struct parked *unpark(struct zeromq_server *server, struct lane *lane)
{
    struct parked *parked = STAILQ_FIRST(&lane->parked);
    STAILQ_REMOVE_HEAD(&lane->parked, in_lane);
    gate_share_set(&server->parked,
                   gate_share_bytes(&server->parked) - parked->envelope_size - parked->line_size);
    return parked;
}

/* While a request waits for room, those in flight must go on and give theirs back. */
static bool run_client_cb(void *client)
{
    (void)kv_client_run(client, 0);
    return true;
}

/* `turn`: the lane in which the request has waited, or NULL. */
static void on_request(const struct envelope *from, kv_slice line, struct lane *turn)
{
    kv_client *client = from->server->client;
    struct kvctl_operation operation = {0};
    struct gate_share share = gate_share_of(from->server->gate, from->server->gate->anonymous);
    const struct gate_line_options options = {
        .arrived_us = from->arrived_us, .waits = true, .sends_at_once = true};
    share.is_wanted = run_client_cb;
    share.context = client;
    share.runs_client = true;
    const enum gate_line parsed = gate_line_parse(&share, line, options, &operation);
    struct lane *lane = turn == NULL && parsed == GATE_LINE_READY
                            ? &from->server->lanes[gate_lane_of_operation(client, &operation.op)]
                            : turn;
    if (parsed == GATE_LINE_BUSY) {
        answer(from, gate_busy_json(&share, &operation));
    } else if (parsed != GATE_LINE_READY) {
        on_other(from, &operation);
    } else if (turn == NULL && !(STAILQ_EMPTY(&lane->parked) && has_room(from->server, lane))) {
        park(from, line, lane);
    } else {
        struct running *running = kv_alloc(sizeof *running);
        *running = (struct running){*from, share, lane};
        lane->count++;
        lane->bytes += gate_share_bytes(&share);
        share.ticket = (struct admission_ticket){0};
        while (!request_submit(client, REQUEST_GATE_JSON, &operation, on_done, running)) {
            (void)kv_client_run(client, -1);
        }
    }
    gate_share_set(&share, 0);
    format_operation_close(&operation);
}

static void start_parked(struct zeromq_server *server)
{
    for (uint32_t i = 0; i < GATE_LANES && gate_share_bytes(&server->parked) > 0; i++) {
        struct lane *lane = &server->lanes[i];
        while (!STAILQ_EMPTY(&lane->parked) && has_room(server, lane)) {
            struct parked *parked = unpark(server, lane);
            struct envelope from = {0};
            memcpy(&from, parked->bytes, parked->envelope_size);
            on_request(&from, kv_slice_of(parked->bytes + parked->envelope_size, parked->line_size),
                       lane);
            kv_free(parked);
        }
    }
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
        from.arrived_us = kv_now_us();
        on_request(&from, format_line_trim(kv_slice_of(zmq_msg_data(&frame), (size_t)size)),
                   /* turn */ NULL);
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
        for (uint32_t taken = 0; taken < TURN_MAX && takes_requests(server) && receive(server);) {
            taken++;
        }
        (void)kv_client_run(server->client, 0);
        start_parked(server);
        server->drained = server->gate->draining && gate_share_bytes(&server->parked) == 0 &&
                          kv_client_outstanding(server->client) == 0;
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
        if (takes_requests(server)) {
            items[count++] = (zmq_pollitem_t){.socket = server->socket, .events = ZMQ_POLLIN};
        }
        (void)zmq_poll(items, count, wait_ms);
    }
    return NULL;
}

static bool bind_socket(struct zeromq_server *server, int listener)
{
    const int options[][2] = {{ZMQ_USE_FD, listener},    {ZMQ_ROUTER_MANDATORY, 1},
                              {ZMQ_LINGER, LINGER_MS},   {ZMQ_RCVHWM, REQUESTS_MAX},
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
    server->parked = gate_share_of(gate, gate->anonymous);
    for (uint32_t i = 0; i < GATE_LANES; i++) {
        STAILQ_INIT(&server->lanes[i].parked);
    }
    server->runs = bind_socket(server, listener) &&
                   gate_account_take(gate->anonymous, &server->client) == KV_OK &&
                   pthread_create(&server->thread, NULL, run_thread, server) == 0;
    if (!server->runs) {
        zeromq_server_destroy(&server);
    }
    return server;
}

bool zeromq_server_is_drained(const struct zeromq_server *server)
{
    return server == NULL || server->drained;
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
    for (struct lane *lane = closed->lanes; lane < closed->lanes + GATE_LANES; lane++) {
        while (!STAILQ_EMPTY(&lane->parked)) {
            kv_free(unpark(closed, lane));
        }
    }
    kv_client_close(&closed->client);
    zmq_close(closed->socket);
    zmq_ctx_term(closed->context);
    kv_free(closed);
    *server = NULL;
}
