/* SPDX-License-Identifier: Apache-2.0 */
/* backlog: a connection's next task waits for its window before it begins. [gate.md, GT56, GT57]
 *
 * A connection holds one such task, and parses nothing more meanwhile. So it keeps its own order,
 * whichever connection goes first. A task that waits counts as work (GT49), because it will be. */
#include "client/gate/redis/server/server_internal.h"

/* Counting every smaller task of a pipeline would cost a twentieth of the throughput. */
#define UNCOUNTED_BYTES_MAX 4096

static struct server_connection *connection_of(const struct window_ticket *ticket)
{
    const struct gate_task *task =
        (const struct gate_task *)((const uint8_t *)ticket - offsetof(struct gate_task, ticket));
    return task->owner;
}

static void set_waiting(struct server_connection *connection, bool waits)
{
    struct server *server = connection->server;
    if (waits == connection->waits_for_window) {
        return;
    }
    const size_t bytes = gate_room_work_bytes(connection->held->bytes, connection->held->key_count);
    connection->waits_for_window = waits;
    if (waits) {
        gate_room_begin_work(&server->room, &connection->tenant->room, bytes);
        LIST_INSERT_HEAD(&server->backlog, connection, in_backlog);
    } else {
        gate_room_end_work(&server->room, &connection->tenant->room, bytes);
        LIST_REMOVE(connection, in_backlog);
    }
}

static void serve_line(struct window *window, uint64_t now_us)
{
    const struct window_ticket *ticket;
    while ((ticket = window_next(window, now_us)) != NULL) {
        server_touch(connection_of(ticket));
    }
}

/* Without a backlog, a client that sends its commands and closes has not given up. */
static void maybe_note_gone(struct server_connection *connection, struct gate_task *task,
                            uint64_t now_us)
{
    if ((connection->ending || connection->deaf) && !task->ticket.gone &&
        task->ticket.window->limits) {
        window_note_gone(&task->ticket, now_us);
        connection->tenant->given_up_us = now_us;
    }
}

void server_backlog_leave(struct gate_task *task)
{
    struct server_connection *connection = task->owner;
    if (task->ticket.state == WINDOW_OUTSIDE) {
        return;
    }
    const uint64_t now_us = kv_now_us();
    const bool answered = task->submitted_us != 0 && task->instead.bytes.size == 0;
    const struct window_answer answer = {now_us - task->submitted_us, task->patience_us,
                                         gate_task_reply_bytes(task)};
    if (task == connection->held) {
        set_waiting(connection, false);
    }
    maybe_note_gone(connection, task, now_us);
    window_leave(&task->ticket, answered ? &answer : NULL, now_us);
    if (task->ticket.window->limits) {
        connection->tenant->limiting = task->ticket.window;
    }
    serve_line(task->ticket.window, now_us);
}

/* Without overload, the first task of a pipeline shows well enough how long answers take. */
static bool can_skip_window(const struct server_connection *connection)
{
    const struct window *limiting = connection->tenant->limiting;
    return connection->task_count > 0 && connection->held->bytes <= UNCOUNTED_BYTES_MAX &&
           (limiting == NULL || !limiting->limits);
}

bool server_backlog_holds(struct server_connection *connection)
{
    struct gate_task *task = connection->held;
    struct server_tenant *tenant = connection->tenant;
    if (task->ticket.state == WINDOW_OUTSIDE && can_skip_window(connection)) {
        return false;
    }
    const uint64_t now_us = kv_now_us();
    if (task->ticket.state == WINDOW_OUTSIDE) {
        if (!server_tenant_open(tenant)) {
            return false; /* server_tenant_add gives the error */
        }
        gate_queue_prepare(tenant->queue, task, now_us);
        window_enter(
            gate_window_of(&tenant->windows, gate_class_of(task->partitions), task->writes),
            &task->ticket, task->bytes, now_us);
        if (connection->paused_us != 0) {
            window_backdate(&task->ticket, connection->paused_us);
        }
    }
    if (task->ticket.state == WINDOW_WAITS) {
        maybe_note_gone(connection, task, now_us);
        serve_line(task->ticket.window, now_us);
    }
    /* For a caller that has gone, the wait for room counts too. Otherwise thousands of them would
     * each hold that room for a whole timeout. */
    const uint64_t due_us =
        task->ticket.gone ? task->ticket.entered_us + 1000 * connection->server->gate->timeout_ms
                          : task->deadline_us;
    if (task->ticket.state == WINDOW_WAITS && now_us >= due_us) {
        server_backlog_leave(task);
        redis_error(&task->instead, GATE_TIMED_OUT);
        gate_log_limit(&connection->server->gate->backlog_logged_us, GATE_BACKLOG_TEXT);
    }
    set_waiting(connection, task->ticket.state == WINDOW_WAITS);
    return connection->waits_for_window;
}

void server_backlog_look(struct server *server)
{
    struct server_connection *connection;
    LIST_FOREACH(connection, &server->backlog, in_backlog)
    {
        server_touch(connection);
    }
}
