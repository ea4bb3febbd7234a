/* SPDX-License-Identifier: Apache-2.0 */
/* zeromq: the last frame of a message is the request; the frames before it come back in front of
 * the answer, as REQ and brokers expect.
 *
 * A watch has a client of its own, and takes the next change only when the last one could be sent.
 * Answers cannot wait like that: those to a peer that has ANSWERS_MAX unread are lost, as ROUTER
 * has it.
 *
 * A request first passes its window, and then needs room in its class. It is *parked* while it
 * waits for either (zeromq_backlog.c). [gate.md, GT47, GT56] */
#include "client/gate/zeromq/zeromq.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/stat.h>
#include <xxhash.h>
#include <zmq.h>

#include "client/format/json_text.h"
#include "client/gate/access/probe.h"
#include "client/gate/access/account.h"
#include "client/gate/access/address.h"
#include "client/gate/access/budget.h"
#include "client/gate/access/caller.h"
#include "client/gate/access/request_class.h"
#include "client/gate/access/shared.h"
#include "client/gate/zeromq/zeromq_internal.h"
#include "client/lib/operations/kv_callers.h"
#include "client/request/request.h"

/* Operations in flight for all peers: what a client takes. A class may have as many as are free. */
#define OUTSTANDING_MAX 1024

/* A class starts no further request while it has so much of the budget. */
#define CLASS_BYTES_MAX (64 * GATE_MIB)

/* Parked requests may take this much. Beyond it, the socket is not read. */
#define PARKED_BYTES_MAX (64 * GATE_MIB)

/* For each peer libzmq holds this many messages, which leaves room for a DEALER that sends some
 * thousands before it reads. */
#define REQUESTS_MAX 64
#define ANSWERS_MAX  10000

/* The size of all answers that libzmq holds; beyond it a large one is replaced by an error. */
#define HELD_BYTES_MAX  (256 * GATE_MIB)
#define SMALL_BYTES_MAX 1024

/* A routing id that libzmq makes up has this size, and begins with a zero. */
#define ROUTING_ID_BYTES 5

/* An iteration takes requests for at most this time. Parsing ITERATION_MAX large ones takes
 * seconds, in which the windows would see no answers, and open. */
#define RECEIVING_US 10000

/* At the exit, the last answers have so long to leave. */
#define LINGER_MS 500

/* libzmq calls this on one of its own threads. */
static void sent_cb(void *text, void *server)
{
    ((struct zeromq_server *)server)->held_bytes -= strlen(text);
    free(text);
}

int zeromq_send_json(const struct envelope *to, const json_t *json, size_t *ret_size)
{
    struct zeromq_server *server = to->server;
    zmq_msg_t message;
    const size_t size = format_json_write(/* text */ NULL, json);
    if (ret_size != NULL) {
        *ret_size = size;
    }
    const size_t held_max = gate_capped(server->gate, HELD_BYTES_MAX);
    const bool fits =
        size > 0 && (size <= SMALL_BYTES_MAX || server->held_bytes + size <= held_max);
    char *text = fits ? malloc(size + 1) : NULL;
    if (text != NULL) {
        text[size] = '\0';
        (void)format_json_write(&(struct kv_buffer){(uint8_t *)text, 0, size + 1}, json);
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

struct sent zeromq_answer(const struct envelope *to, json_t *json)
{
    size_t bytes = 0;
    const int failure = zeromq_send_json(to, json, &bytes);
    if (failure == ENOBUFS) {
        json_t *instead = json_pack("{sO ss ss ss}", "id", json_object_get(json, "id"), "status",
                                    "in_doubt", "error", "BUSY", "text",
                                    "the answer was dropped: too many answers are unread");
        (void)zeromq_send_json(to, instead, /* ret_size */ NULL);
        json_decref(instead);
    }
    json_decref(json);
    return (struct sent){bytes, failure == EHOSTUNREACH};
}

/* ROUTER tells that a caller has given up only when its answer cannot be sent. */
void zeromq_leave(struct place *place, bool peer_has_gone, const struct window_answer *answered)
{
    if (place == NULL) {
        return;
    }
    if (place->ticket.state != WINDOW_OUTSIDE) {
        const uint64_t now_us = kv_now_us();
        if (peer_has_gone && place->window->limits) {
            window_note_gone(&place->ticket, now_us);
        }
        window_leave(&place->ticket, answered, now_us);
    }
    json_decref(place->id);
    kv_free(place);
}

struct running {
    struct envelope to;
    struct gate_share share;
    struct place *place;
    uint64_t began_us, patience_us;
    struct request *request;
    bool is_waiting_call; /* Such a request is in the server's list. */
    ino_t connection;
    LIST_ENTRY(running) in_list;
};

/* ROUTER does not report a peer that has gone, but libzmq closes its socket. The inode tells that
 * socket from a later one with the same descriptor. */
static ino_t connection_at(int fd)
{
    struct stat facts;
    return fstat(fd, &facts) == 0 ? facts.st_ino : 0;
}

static void withdraw_deserted_calls(struct zeromq_server *server)
{
    struct running *running;
    if (LIST_EMPTY(&server->waiting_calls) || kv_now_us() < server->look_at_us) {
        return;
    }
    server->look_at_us = kv_now_us() + UINT64_C(1000) * GATE_LOOK_MS;
    LIST_FOREACH(running, &server->waiting_calls, in_list)
    {
        if (running->connection == 0 || connection_at(running->to.fd) != running->connection) {
            request_cancel(running->request);
        }
    }
}

static void on_done(void *context, kv_status status, bool in_doubt, json_t *json)
{
    (void)in_doubt;
    struct running *running = context;
    struct zeromq_class *request_class = running->place->request_class;
    const struct sent sent = zeromq_answer(&running->to, json);
    const struct window_answer answered = {kv_now_us() - running->began_us, running->patience_us,
                                           sent.bytes};
    zeromq_end_behind(running->to.server, running->place);
    zeromq_leave(running->place, sent.peer_has_gone, status >= KV_OK ? &answered : NULL);
    if (running->is_waiting_call) {
        LIST_REMOVE(running, in_list);
    }
    request_class->count--;
    request_class->bytes -= gate_share_bytes(&running->share);
    gate_share_set(&running->share, 0);
    kv_free(running);
}

/* ---- Requests ---- */

bool zeromq_has_room(const struct zeromq_server *server, const struct zeromq_class *request_class)
{
    return request_class->count + kv_client_outstanding(server->client) < OUTSTANDING_MAX &&
           request_class->bytes < gate_scaled(server->gate, CLASS_BYTES_MAX);
}

/* Classes need the cluster map, which the client fetches for its first operation. */
static bool takes_requests(const struct zeromq_server *server)
{
    return !server->gate->draining &&
           gate_share_bytes(&server->parked) < gate_scaled(server->gate, PARKED_BYTES_MAX) &&
           (zeromq_has_room(server, &server->classes[0]) ||
            kv_client_partition_of(server->client, kv_bytes_of("k", 1)) != 0);
}

/* While a request waits for room, those in flight must go on and give theirs back. */
static bool run_client_cb(void *client)
{
    (void)kv_client_run(client, 0);
    return true;
}

static struct place *place_new(const struct envelope *from, const struct kvctl_operation *operation)
{
    struct zeromq_server *server = from->server;
    const uint32_t request_class = gate_class_of_operation(server->client, &operation->op);
    const uint64_t timeout_ms =
        operation->timeout_ms > 0 ? (uint64_t)operation->timeout_ms : server->gate->timeout_ms;
    struct place *place = kv_alloc(sizeof *place);
    *place = (struct place){.request_class = &server->classes[request_class],
                            .id = json_incref(operation->id),
                            .arrived_us = from->arrived_us,
                            .due_us = from->arrived_us + 1000 * timeout_ms};
    place->queue_due_us = place->due_us + (operation->timeout_ms > 0 ? 0 : KV_CALLER_QUEUE_US);
    if (gate_is_plain_data(&operation->op) || gate_is_plain_placement(&operation->op)) {
        place->window =
            gate_window_of(&server->windows, request_class, gate_is_write(&operation->op));
    }
    return place;
}

/* The client keeps the order of each peer apart. What it submits by itself later, such as a scan's
 * next page, belongs to no order. */
static bool try_submit(struct running *running, struct kvctl_operation *operation)
{
    const struct envelope *from = &running->to;
    kv_client *client = from->server->client;
    const uint32_t kept_back = kv_client_kept_back(client);
    kv_client_order_for(client, from->caller);
    const bool is_taken =
        request_submit(client, REQUEST_GATE_JSON, operation, on_done, running, &running->request);
    kv_client_order_for(client, 0);
    if (kv_client_kept_back(client) > kept_back) { /* Such a request has not ended yet. */
        zeromq_note_behind(from, running->place);
    }
    return is_taken;
}

/* This takes the share and the place. */
static void submit(const struct envelope *from, struct kvctl_operation *operation,
                   struct gate_share *share, struct place *place)
{
    kv_client *client = from->server->client;
    struct running *running = kv_alloc(sizeof *running);
    *running = (struct running){.to = *from,
                                .share = *share,
                                .place = place,
                                .began_us = kv_now_us(),
                                .patience_us = gate_patience_us(client),
                                .is_waiting_call = gate_is_waiting_call(&operation->op)};
    if (running->is_waiting_call) {
        running->connection = connection_at(from->fd);
        LIST_INSERT_HEAD(&from->server->waiting_calls, running, in_list);
    }
    place->request_class->count++;
    place->request_class->bytes += gate_share_bytes(share);
    share->ticket = (struct admission_ticket){0};
    while (!try_submit(running, operation)) {
        (void)kv_client_run(client, -1);
    }
}

static json_t *turned_away_json(const struct envelope *from,
                                const struct kvctl_operation *operation, kv_status status)
{
    const char *mismatch = gate_mismatch_text(from->server->gate);
    return json_pack("{sO? ss sn ss ss}", "id", operation->id, "status", "failed", "result",
                     "error", kv_status_name(status), "text",
                     status == KV_REFUSED
                         ? "the cluster wants a login, which ZeroMQ clients cannot give; run the "
                           "gateway with --anonymous USER, for a user that exists"
                     : mismatch != NULL ? mismatch
                                        : "the cluster has not answered this gateway yet");
}

/* A new request has no place yet. */
void zeromq_start(const struct envelope *from, kv_slice line, struct place *place)
{
    kv_client *client = from->server->client;
    struct kvctl_operation operation = {0};
    struct gate_share share = gate_share_of(from->server->gate, from->server->account);
    const struct gate_line_options options = {.hides_receipts =
                                                  gate_account_has_prefixes(from->server->account),
                                              .arrived_us = from->arrived_us,
                                              .waits = true,
                                              .sends_at_once = true};
    share.is_wanted = run_client_cb;
    share.context = client;
    share.runs_client = true;
    const enum gate_line parsed = gate_line_parse(&share, line, options, &operation);
    const kv_status admitted = gate_account_admits(from->server->account);
    if (parsed == GATE_LINE_BUSY) {
        const struct sent sent = zeromq_answer(from, gate_busy_json(&share, &operation));
        zeromq_leave(place, sent.peer_has_gone, /* answered */ NULL);
    } else if (parsed != GATE_LINE_READY) {
        zeromq_on_other(from, &operation);
        zeromq_leave(place, /* peer_has_gone */ false, /* answered */ NULL);
    } else if (admitted != KV_OK) {
        const struct sent sent = zeromq_answer(from, turned_away_json(from, &operation, admitted));
        zeromq_leave(place, sent.peer_has_gone, /* answered */ NULL);
    } else if (place != NULL) {
        submit(from, &operation, &share, place);
    } else {
        place = place_new(from, &operation);
        if (!zeromq_maybe_park(from, line, &operation, place)) {
            submit(from, &operation, &share, place);
        }
    }
    gate_share_set(&share, 0);
    format_operation_close(&operation);
}

void zeromq_expire(const struct envelope *from, struct place *place)
{
    json_t *busy = gate_busy_json(&(struct gate_share){.refusal = GATE_BACKLOG_TEXT},
                                  &(struct kvctl_operation){.id = place->id});
    gate_log_limit(&from->server->gate->backlog_logged_us, GATE_BACKLOG_TEXT);
    zeromq_leave(place, zeromq_answer(from, busy).peer_has_gone, /* answered */ NULL);
}

/* Each client behind a broker is a caller of its own. Its address is the connection's, followed by
 * those that libzmq has made up on the way. Any other frame may just be the number of a request. */
static uint64_t caller_of(const struct envelope *from)
{
    uint64_t hash = 0;
    for (uint32_t i = 0; i < from->count; i++) {
        if (i == 0 || (from->sizes[i] == ROUTING_ID_BYTES && from->frames[i][0] == 0)) {
            hash = XXH3_64bits_withSeed(from->frames[i], from->sizes[i], hash);
        }
    }
    return hash | 1;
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
        from.caller = caller_of(&from);
        from.fd = zmq_msg_get(&frame, ZMQ_SRCFD);
        zeromq_start(&from, format_line_trim(kv_slice_of(zmq_msg_data(&frame), (size_t)size)),
                     /* place */ NULL);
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

/* [GT72] The watchers of an ended login go by themselves. Closing its client answers the requests
 * that are in flight. */
static void follow_login(struct zeromq_server *server)
{
    struct gate_account *account = server->gate->anonymous;
    kv_client *client = NULL;
    if (account != server->account && server->watcher_count == 0 &&
        gate_account_take(account, &client) == KV_OK) {
        kv_client *old = server->client;
        kv_client_close(&old);
        server->account = account;
        server->client = client;
    }
}

static void *run_thread(void *context)
{
    struct zeromq_server *server = context;
    while (!server->gate->stopping) {
        zmq_pollitem_t items[WATCHES_MAX + 2];
        int count = 0, wait_ms = GATE_LOOK_MS;
        follow_login(server);
        const uint64_t until_us = kv_now_us() + RECEIVING_US;
        for (uint32_t taken = 0; taken < ITERATION_MAX && kv_now_us() < until_us &&
                                 takes_requests(server) && receive(server);) {
            taken++;
        }
        withdraw_deserted_calls(server);
        (void)kv_client_run(server->client, 0);
        zeromq_serve_backlogs(server);
        server->drained = server->gate->draining && gate_share_bytes(&server->parked) == 0 &&
                          kv_client_outstanding(server->client) == 0;
        for (uint32_t i = server->watcher_count; i-- > 0;) {
            if (zeromq_serve_watcher(server, i)) {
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
    server->account = gate->anonymous;
    server->parked = gate_share_of(gate, server->account);
    TAILQ_INIT(&server->backlogs);
    server->runs = bind_socket(server, listener) &&
                   gate_account_take_early(server->account, &server->client) == KV_OK &&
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
        zeromq_remove_watcher(closed, 0);
    }
    zeromq_drop_backlogs(closed);
    kv_client_close(&closed->client);
    gate_windows_close(&closed->windows);
    zmq_close(closed->socket);
    zmq_ctx_term(closed->context);
    kv_free(closed);
    *server = NULL;
}
