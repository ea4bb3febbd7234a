/* SPDX-License-Identifier: Apache-2.0 */
/* connection: bytes in and out. [gate.md]
 *
 * Many clients write a whole pipeline before they read its first reply, so input is still taken, up
 * to a bound, while no command can begin. An idle connection has no buffers.
 *
 * GT15 One connection must not take unbounded memory. So it starts no further command while it has
 *      TASKS_MAX unanswered commands (READING_TASKS_MAX if they may return values or search a
 *      collection), TASK_BYTES_MAX in unanswered commands, or OUTPUT_BYTES_MAX of unsent replies.
 *      session.c has the first three limits. A connection that reads nothing for too long is
 *      closed. So is the largest connection when all together hold GATE_ROOM_BYTES (server.c).
 * GT49 A queued command counts against that budget until it ends, with WORK_COPIES times its size
 *      and WORK_KEY_BYTES for each key (room.c).
 *      - While commands take half of the budget, or the budget is full, connections whose requests
 *        need more than GATE_ROOM_SMALL_WORK_BYTES wait in line before they are parsed further.
 *        That spares users whose commands take at most a sixteenth of the budget.
 *      - While the budget is full, a connection that needs more than GATE_ROOM_TINY_WORK_BYTES
 *        waits too, and is read no further. RESUMED_MAX of a user's connections at a time may then
 *        finish a request. A sender may be slow, so those that take more than RESUMED_PAUSE_US no
 *        longer count among them.
 * GT72 Libraries log in only when they connect. So a connection whose login has ended takes no
 *      further request, and closes once its earlier ones are answered. One that has never logged in
 *      stays open, and gets NOAUTH. The `--anonymous` user is logged in again as soon as it exists
 *      (account.c); the connections of its old login then close too.
 *
 * Tests. tests/gate/test_redis.py, tests/unit/gate/test_room.c, tests/gate/test_memory_limit.py,
 * tests/gate/test_secure.py */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/gate/redis/server/lending.h"
#include "client/gate/redis/server/server_internal.h"
#include "client/gate/redis/commands/pattern.h"

/* As in Redis: a silent peer is probed after this time, and dropped after twice as long. */
#define KEEPALIVE_S      300
#define KEEPALIVE_PROBES 3

/* Bytes that are read from one connection in one iteration of the loop. */
#define READ_BYTES (64 * 1024)

/* While so much output is unsent, no command begins. Up to so much input is read meanwhile. */
#define OUTPUT_BYTES_MAX (1024 * 1024)
#define INPUT_BYTES_MAX  (32 * 1024 * 1024)

/* A connection that takes no byte of its replies for so long is closed. A reader of replies has
 * GATE_SLOW_READER_S instead, while half of the room is free. */
#define STALLED_S 60

/* The limits of a connection that has yet to log in: the time to type a password, and the input
 * that is read after its AUTH. */
#define NAMELESS_S         60
#define NAMELESS_BYTES_MAX (8 * READ_BYTES)

/* Input that is parsed between two looks at the room, while that is short. */
#define CAREFUL_BYTES 1024

/* Bytes of one read while the room is full. TLS always takes a whole record from the socket. */
#define SHORT_READ_BYTES     4096
#define TLS_SHORT_READ_BYTES (16 * 1024)

/* In a full room, so many of a user's connections finish their requests at once. Senders may be
 * slow or have stopped, so those that take longer than this pause no longer count. */
#define RESUMED_MAX      4
#define RESUMED_PAUSE_US 80000

static size_t unsent(const struct server_connection *connection)
{
    return connection->output.size - connection->output_sent;
}

/* Forget the first *used bytes of a buffer, if that is worth moving the rest. */
static void compact(struct kv_buffer *buffer, size_t *used)
{
    if (*used < buffer->size - *used) {
        return;
    }
    buffer->size -= *used;
    if (buffer->size == 0) {
        kv_buffer_close(buffer);
    } else {
        memmove(buffer->data, buffer->data + *used, buffer->size);
    }
    *used = 0;
}

static void count_memory(struct server_connection *connection)
{
    const size_t memory = connection->stream.socket < 0
                              ? 0
                              : connection->input.capacity + connection->output.capacity +
                                    redis_reader_memory(&connection->reader) +
                                    connection->task_bytes + connection->queued_bytes +
                                    server_tracking_bytes(connection) +
                                    connection->watched_count * KV_KEY_BYTES_MAX +
                                    connection->subscription_count * REDIS_PATTERN_BYTES_MAX;
    connection->server->room.connection_bytes += memory - connection->memory;
    connection->memory = memory;
}

void server_connection_drop(struct server_connection *connection)
{
    if (connection->stream.socket < 0) {
        return;
    }
    server_lending_end(connection);
    ev_io_stop(connection->server->loop, &connection->io);
    ev_timer_stop(connection->server->loop, &connection->stalled);
    ev_timer_stop(connection->server->loop, &connection->nameless);
    server_session_on_gone(connection);
    if (connection->held != NULL) {
        server_backlog_leave(connection->held);
    }
    gate_stream_close(&connection->stream);
    kv_buffer_close(&connection->output);
    connection->output_sent = 0;
    count_memory(connection);
    server_touch(connection);
}

void server_connection_send(struct server_connection *connection, const struct redis_reply *reply)
{
    if (connection->stream.socket >= 0 && !connection->deaf) {
        kv_buffer_append(&connection->output, reply->bytes.data, reply->bytes.size);
    }
}

static bool is_full(const struct server_connection *connection)
{
    return !gate_room_fits(&connection->server->room, 0);
}

/* [GT49] Return true if the connection may hold only tiny requests. */
static bool is_confined(const struct server_connection *connection)
{
    return connection->resumed_in == NULL && is_full(connection);
}

/* In a full room, little is read beyond the request that may be finished. */
static size_t bytes_to_read(const struct server_connection *connection)
{
    const size_t rest = connection->resumed_in == NULL ? 0 : connection->reader.bytes_left;
    const size_t more =
        connection->stream.session == NULL ? SHORT_READ_BYTES : TLS_SHORT_READ_BYTES;
    return is_full(connection) ? MIN(READ_BYTES, rest + more) : READ_BYTES;
}

/* Input is counted at once, because all connections are read before any has its turn. */
void server_connection_on_input(struct server_connection *connection, const void *bytes,
                                ssize_t size)
{
    if (size > 0) {
        kv_buffer_append(&connection->input, bytes, (size_t)size);
        count_memory(connection);
    } else if (size == 0 || (errno != EAGAIN && errno != EINTR)) {
        connection->ending = true;
        if (size < 0) { /* an orderly end may be that of the sending side only */
            server_session_on_gone(connection);
        }
    }
}

static void receive(struct server_connection *connection)
{
    uint8_t bytes[READ_BYTES];
    gate_fit_socket(connection->server->gate, connection->stream.socket, &connection->buffer_bytes);
    const ssize_t size = gate_stream_receive(&connection->stream, bytes, bytes_to_read(connection));
    server_connection_on_input(connection, bytes, size);
}

static void transmit(struct server_connection *connection)
{
    struct ev_loop *loop = connection->server->loop;
    if (unsent(connection) == 0) {
        return;
    }
    if (server_lending_send(
            connection,
            kv_slice_of(connection->output.data + connection->output_sent, unsent(connection)))) {
        connection->output_sent += unsent(connection);
        compact(&connection->output, &connection->output_sent);
        return;
    }
    const ssize_t size = gate_stream_send(
        &connection->stream, connection->output.data + connection->output_sent, unsent(connection));
    /* The client has gone. What it sent before is still read, and its writes are executed. */
    if (size < 0 && errno != EAGAIN && errno != EINTR) {
        server_session_on_gone(connection);
        connection->output_sent += unsent(connection);
    } else if (size > 0) {
        connection->output_sent += (size_t)size;
    }
    compact(&connection->output, &connection->output_sent);
    if (unsent(connection) == 0) {
        ev_timer_stop(loop, &connection->stalled);
    } else if (size > 0 || !ev_is_active(&connection->stalled)) {
        connection->stalled_s = 0;
        ev_timer_again(loop, &connection->stalled);
    }
}

static void io_cb(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    struct server_connection *connection = io->data;
    if (!connection->ending && ((events & EV_READ) != 0 || connection->stream.shaking)) {
        receive(connection);
    }
    server_touch(connection);
}

static void stalled_cb(struct ev_loop *loop, ev_timer *stalled, int events)
{
    (void)loop, (void)events;
    struct server_connection *connection = stalled->data;
    const struct gate_room *room = &connection->server->room;
    const bool gets_events = connection->subscription_count > 0 || connection->tracker != NULL;
    connection->stalled_s += STALLED_S;
    if (gets_events || connection->stalled_s >= GATE_SLOW_READER_S ||
        !gate_room_fits(room, room->bytes_max / 2)) {
        server_connection_drop(connection);
    }
}

static bool is_nameless(const struct server_connection *connection)
{
    return !connection->has_logged_in && !gate_account_is_valid(connection->tenant->account);
}

static void nameless_cb(struct ev_loop *loop, ev_timer *nameless, int events)
{
    (void)loop, (void)events;
    if (is_nameless(nameless->data)) {
        server_connection_drop(nameless->data);
    }
}

void server_connection_open(struct server *server, int socket)
{
    struct gate_stream stream;
    if (!gate_stream_open(&stream, socket, server->gate->tls)) {
        return;
    }
    struct server_connection *connection = kv_alloc(sizeof *connection);
    *connection =
        (struct server_connection){.server = server,
                                   .tenant = server_tenant_of(server, server->gate->anonymous),
                                   .stream = stream,
                                   .id = ++server->accepted,
                                   .opened_at = ev_now(server->loop),
                                   .asked_at = ev_now(server->loop),
                                   .active_at = ev_now(server->loop)};
    STAILQ_INIT(&connection->tasks);
    LIST_INSERT_HEAD(&server->connections, connection, in_server);
    server->connection_count++;
    server->gate->client_sockets++;
    (void)setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    (void)setsockopt(socket, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
    (void)setsockopt(socket, IPPROTO_TCP, TCP_KEEPIDLE, &(int){KEEPALIVE_S}, sizeof(int));
    (void)setsockopt(socket, IPPROTO_TCP, TCP_KEEPINTVL, &(int){KEEPALIVE_S / KEEPALIVE_PROBES},
                     sizeof(int));
    (void)setsockopt(socket, IPPROTO_TCP, TCP_KEEPCNT, &(int){KEEPALIVE_PROBES}, sizeof(int));
    ev_io_init(&connection->io, io_cb, socket, EV_READ);
    ev_timer_init(&connection->stalled, stalled_cb, 0, STALLED_S);
    ev_timer_init(&connection->nameless, nameless_cb, NAMELESS_S, 0);
    ev_timer_start(server->loop, &connection->nameless);
    connection->io.data = connection;
    connection->nameless.data = connection;
    connection->stalled.data = connection;
    ev_io_start(server->loop, &connection->io);
}

static void end_resumption(struct server_connection *connection)
{
    if (connection->resumed_in != NULL) {
        connection->resumed_in->resumed_count -=
            connection->resumed_round == connection->resumed_in->resumed_round;
        connection->resumed_in = NULL;
    }
}

static void free_connection(struct server_connection *connection)
{
    end_resumption(connection);
    server_channels_leave(connection);
    server_tracking_leave(connection);
    server_session_discard(connection);
    gate_task_destroy(&connection->held);
    redis_reader_close(&connection->reader);
    kv_buffer_close(&connection->input);
    kv_buffer_close(&connection->name);
    kv_buffer_close(&connection->library);
    kv_buffer_close(&connection->library_version);
    LIST_REMOVE(connection, in_server);
    connection->server->connection_count--;
    connection->server->gate->client_sockets--;
    kv_free(connection);
}

static bool is_busy(const struct server_connection *connection)
{
    return gate_room_is_busy(&connection->server->room, &connection->tenant->room);
}

/* [GT49] Return true if the connection's requests, with the one that is being read, must wait for
 * room. */
static bool lacks_room(const struct server_connection *connection)
{
    const struct redis_reader *reader = &connection->reader;
    if ((!is_busy(connection) && !is_full(connection)) || connection->resumed_in != NULL) {
        return false;
    }
    const size_t bytes =
        gate_room_work_bytes(reader->bytes.size + connection->task_bytes + connection->queued_bytes,
                             reader->sizes.size / sizeof(uint32_t) + connection->watched_count);
    return bytes > (is_full(connection) ? GATE_ROOM_TINY_WORK_BYTES : GATE_ROOM_SMALL_WORK_BYTES);
}

/* One in each iteration: together they would all read a part of a request. The order is GT57's. */
void server_connection_resume_next(struct server_tenant *tenant)
{
    if (TAILQ_EMPTY(&tenant->paused) || gate_room_is_busy(&tenant->server->room, &tenant->room)) {
        return;
    }
    const uint64_t now_us = kv_now_us();
    struct server_connection *next = window_is_impatient(tenant->given_up_us, now_us)
                                         ? TAILQ_LAST(&tenant->paused, server_paused)
                                         : TAILQ_FIRST(&tenant->paused);
    if (is_confined(next)) {
        if (tenant->resumed_count >= RESUMED_MAX) {
            if (now_us < tenant->resumed_us + RESUMED_PAUSE_US) {
                return;
            }
            tenant->resumed_count = 0;
            tenant->resumed_round++;
        }
        next->resumed_round = tenant->resumed_round;
        next->resumed_in = tenant;
        tenant->resumed_count++;
        tenant->resumed_us = now_us;
    }
    server_touch(next);
}

static void set_paused(struct server_connection *connection, bool paused)
{
    struct server_tenant *tenant = paused ? connection->tenant : NULL;
    if (tenant == connection->paused_in) {
        return;
    }
    if (connection->paused_in != NULL) {
        TAILQ_REMOVE(&connection->paused_in->paused, connection, in_paused);
    }
    if (tenant != NULL) {
        TAILQ_INSERT_TAIL(&tenant->paused, connection, in_paused);
        connection->paused_us = connection->paused_us != 0 ? connection->paused_us : kv_now_us();
    }
    connection->paused_in = tenant;
}

static bool can_take_request(const struct server_connection *connection)
{
    return connection->stream.socket >= 0 && connection->input_taken < connection->input.size &&
           unsent(connection) < OUTPUT_BYTES_MAX && server_session_has_room(connection);
}

static void take_requests(struct server_connection *connection)
{
    struct kv_buffer *input = &connection->input;
    bool has_taken = false;
    while (can_take_request(connection) && !lacks_room(connection)) {
        kv_slice rest = {input->data + connection->input_taken,
                         input->size - connection->input_taken};
        if (rest.size > CAREFUL_BYTES && (is_busy(connection) || is_confined(connection))) {
            rest.size = CAREFUL_BYTES;
        }
        const size_t end = connection->input_taken + rest.size;
        const enum redis_read read = redis_read(&connection->reader, &rest);
        connection->input_taken = end - rest.size;
        if (read != REDIS_READ_MORE) {
            server_session_on_request(connection, read);
            connection->paused_us = 0;
            redis_reader_clear(&connection->reader);
            if (is_full(connection)) { /* or the next request would keep this one's memory */
                redis_reader_close(&connection->reader);
            }
            has_taken = true;
        }
    }
    if (has_taken || connection->stream.socket < 0) {
        end_resumption(connection);
    }
    compact(input, &connection->input_taken);
    if (redis_reader_is_idle(&connection->reader)) {
        redis_reader_close(&connection->reader);
    }
}

static void await(struct server_connection *connection)
{
    const size_t usual_max = is_confined(connection) && !connection->blocked ? 1 : READ_BYTES;
    const size_t ahead_max = unsent(connection) > 0 ? INPUT_BYTES_MAX : usual_max;
    const bool reads =
        !connection->ending && connection->input.size - connection->input_taken < ahead_max;
    const int events =
        (reads ? EV_READ : 0) |
        (unsent(connection) > 0 || gate_stream_wants_room(&connection->stream) ? EV_WRITE : 0);
    if (connection->stream.lent == NULL &&
        events != (connection->io.events & (EV_READ | EV_WRITE))) {
        ev_io_stop(connection->server->loop, &connection->io);
        ev_io_modify(&connection->io, events);
        ev_io_start(connection->server->loop, &connection->io);
    }
}

void server_connection_iterate(struct server_connection *connection)
{
    /* [GT72] Libraries log in only when they connect, so NOAUTH would be their answer for good. */
    const struct gate_account *account = connection->tenant->account;
    if ((connection->has_logged_in || account != connection->server->gate->anonymous) &&
        !gate_account_is_valid(account)) {
        server_session_end_input(connection);
    }
    connection->active_at = ev_now(connection->server->loop);
    server_waiters_check(connection);
    server_procedures_check(connection);
    server_session_advance(connection);
    server_tracking_send(connection);
    take_requests(connection);
    transmit(connection);
    if (connection->ending || connection->input.size - connection->input_taken >= READ_BYTES) {
        server_lending_end(connection);
    }
    count_memory(connection);
    if (connection->memory > NAMELESS_BYTES_MAX && is_nameless(connection)) {
        server_connection_drop(connection);
    }
    set_paused(connection, can_take_request(connection) && lacks_room(connection));
    if (can_take_request(connection)) {
        if (connection->paused_in == NULL) {
            server_touch(connection);
        }
    } else if (connection->ending && connection->task_count == 0 && connection->held == NULL &&
               unsent(connection) == 0) {
        server_connection_drop(connection);
    }
    if (connection->stream.socket >= 0) {
        await(connection);
    } else if (connection->task_count == 0 && !connection->touched) {
        free_connection(connection);
    }
}
