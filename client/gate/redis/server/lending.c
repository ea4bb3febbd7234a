/* SPDX-License-Identifier: Apache-2.0 */
/* lending: see the header. */
#include "client/gate/redis/server/lending.h"

#include <sys/param.h>

#include "client/gate/redis/server/server_internal.h"
#include "multicast/net/pump_meter.h"

struct server_lending {
    struct server *server;
    struct pumps *pumps; /* NULL: there are no threads */
    ev_io news;
    ev_timer period;
    struct pump_meter meter;
};

/* ---- On an I/O thread, which uses only the connection's stream ---- */

static ssize_t receive(void *owner, uint8_t *bytes)
{
    struct server_connection *connection = owner;
    return gate_stream_receive(&connection->stream, bytes, PUMP_READ_BYTES);
}

static bool transmit(void *owner, kv_slice *bytes)
{
    struct server_connection *connection = owner;
    const ssize_t size = gate_stream_send(&connection->stream, bytes->data, bytes->size);
    if (size > 0) {
        *bytes = kv_slice_of(bytes->data + size, bytes->size - (size_t)size);
    }
    return bytes->size == 0;
}

/* ---- On the loop ---- */

/* Return true if there was input, which an end may follow. */
static bool collect(struct server_connection *connection, struct pump_socket *socket)
{
    kv_slice input;
    if (connection->ending) {
        return false;
    }
    gate_fit_socket(connection->server->gate, connection->stream.socket, &connection->buffer_bytes);
    const ssize_t size = pump_receive(socket, &input);
    server_connection_on_input(connection, input.data, size);
    return size > 0;
}

void server_lending_end(struct server_connection *connection)
{
    struct pump_socket *socket = connection->stream.lent;
    if (socket == NULL) {
        return;
    }
    connection->stream.lent = NULL;
    struct kv_buffer output = pump_take_back(socket);
    if (output.size > 0) {
        if (connection->output.size > 0) {
            kv_buffer_append(&output, connection->output.data + connection->output_sent,
                             connection->output.size - connection->output_sent);
        }
        kv_buffer_close(&connection->output);
        connection->output = output;
        connection->output_sent = 0;
        connection->stalled_s = 0;
        ev_timer_again(connection->server->loop, &connection->stalled);
    }
    if (collect(connection, socket)) {
        (void)collect(connection, socket);
    }
    pump_socket_destroy(&socket);
    ev_io_start(connection->server->loop, &connection->io);
    server_touch(connection);
}

/* [GT49] In a full room a connection is read in small steps, which only the loop can do. All
 * sockets return at once, and bring no more than the threads' part of the room [IO3]. */
static void on_news(void *owner)
{
    struct server_connection *connection = owner;
    struct server *server = connection->server;
    if (!gate_room_fits(&server->room, 0)) {
        LIST_FOREACH(connection, &server->connections, in_server)
        {
            server_lending_end(connection);
        }
    } else if (pump_has_stopped(connection->stream.lent)) {
        server_lending_end(connection);
    } else {
        (void)collect(connection, connection->stream.lent);
        server_touch(connection);
    }
}

static void news_cb(struct ev_loop *, ev_io *news, int)
{
    pumps_visit(news->data, on_news);
}

/* Half of the room must be free, so that sockets do not come and go with every large request. */
static bool may_lend(const struct server_connection *connection)
{
    const struct gate_room *room = &connection->server->room;
    return connection->stream.lent == NULL && !connection->stream.shaking && !connection->ending &&
           !connection->deaf && !ev_is_active(&connection->stalled) &&
           connection->input.size == 0 && gate_room_fits(room, room->bytes_max / 2);
}

bool server_lending_send(struct server_connection *connection, kv_slice replies)
{
    struct server_lending *lending = connection->server->lending;
    struct gate_stream *stream = &connection->stream;
    if (lending->pumps == NULL) {
        return false;
    }
    const enum pump_advice advice = pumps_advise(lending->pumps, &stream->mark, kv_now_us());
    if (advice == PUMP_LEND && may_lend(connection)) {
        stream->lent = pump_lend(lending->pumps, stream->socket, connection);
        if (stream->lent != NULL) {
            ev_io_stop(connection->server->loop, &connection->io);
        }
    }
    const bool is_taken =
        stream->lent != NULL && advice != PUMP_TAKE_BACK &&
        pump_send(stream->lent, &(struct iovec){(void *)replies.data, replies.size}, 1);
    if (!is_taken) {
        server_lending_end(connection);
    }
    return is_taken;
}

void server_lending_flush(struct server_lending *lending)
{
    if (lending->pumps != NULL) {
        pumps_flush(lending->pumps);
    }
}

static void period_cb(struct ev_loop *, ev_timer *period, int)
{
    struct server_lending *lending = period->data;
    struct gate_counters *counters = &lending->server->gate->counters;
    const struct pump_load load = pumps_load(lending->pumps);
    pump_meter_measure(&lending->meter, resources_times(), &load, kv_now_us());
    counters->loop_percent = (uint32_t)(100 * lending->meter.loop_cores);
    counters->io_percent = (uint32_t)(100 * lending->meter.io_cores);
    counters->io_threads = load.threads;
    counters->limit = pump_meter_limit(&lending->meter);
}

struct server_lending *server_lending_new(struct server *server)
{
    static const struct pump_calls calls = {.receive = receive, .send = transmit};
    const uint32_t wanted = server->gate->io_threads;
    const uint32_t count =
        wanted == PUMP_THREADS_AUTO ? pump_threads_for(resources_cores()) : wanted;
    struct server_lending *lending = kv_alloc(sizeof *lending);
    *lending = (struct server_lending){.server = server, .pumps = pumps_new(count, &calls)};
    ev_timer_init(&lending->period, period_cb, 0, (double)PUMP_METER_PERIOD_US / KV_US_PER_S);
    lending->period.data = lending;
    ev_timer_start(server->loop, &lending->period);
    if (lending->pumps != NULL) {
        server->room.bytes_max -=
            MIN(pumps_bytes_max(), server->room.bytes_max / 2); /* [IO3] one budget */
        ev_io_init(&lending->news, news_cb, pumps_fd(lending->pumps), EV_READ);
        lending->news.data = lending->pumps;
        ev_io_start(server->loop, &lending->news);
    }
    return lending;
}

void server_lending_destroy(struct server_lending **lending)
{
    struct server_lending *closed = *lending;
    *lending = NULL;
    ev_timer_stop(closed->server->loop, &closed->period);
    ev_io_stop(closed->server->loop, &closed->news);
    pumps_destroy(&closed->pumps);
    kv_free(closed);
}
