/* SPDX-License-Identifier: Apache-2.0 */
/* door: each iteration of the loop reads all input before it sends anything to the store. That is
 * what fills bundles. */
#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client/gate/redis/server/door_internal.h"
#include "multicast/base/assert.h"

/* So many idle connections take some tens of MiB. The limit is lower if descriptors are short: a
 * quarter of them is left for the other listeners and the connections to nodes. */
#define CONNECTIONS_MAX 65536

/* New connections in one iteration, so that a flood of them does not delay the existing ones. */
#define ACCEPTS_MAX 256

/* Without a descriptor the listener stays readable, and would keep the loop spinning. */
#define LISTENER_PAUSE_S   0.1

#define PAGE_CACHE_BYTES   ((size_t)256 * 1024 * 1024)
#define SCRIPT_CACHE_BYTES (64 * 1024 * 1024)

/* No command's name is longer. */
#define NAME_BYTES_MAX 32

/* ---- Commands ---- */

/* The slot of the command table that has this name, or the free slot where it would go. */
static uint32_t slot_of(const struct door *door, kv_slice name)
{
    uint32_t slot = 0;
    for (size_t i = 0; i < name.size && i < NAME_BYTES_MAX; i++) {
        slot = slot * 31 + (uint32_t)tolower(name.data[i]);
    }
    for (;; slot++) {
        const struct redis_command *command = door->commands[slot % DOOR_COMMAND_SLOTS];
        if (command == NULL ||
            (strlen(command->name) == name.size &&
             strncasecmp(command->name, (const char *)name.data, name.size) == 0)) {
            return slot % DOOR_COMMAND_SLOTS;
        }
    }
}

const struct redis_command *door_command_find(const struct door *door, kv_slice name)
{
    return door->commands[slot_of(door, name)];
}

static void add_commands(struct door *door, const struct redis_command *const *tables)
{
    for (; *tables != NULL; tables++) {
        for (const struct redis_command *command = *tables; command->name != NULL; command++) {
            const uint32_t slot = slot_of(door, kv_slice_of_text(command->name));
            KV_ASSERT(door->commands[slot] == NULL && door->command_count < DOOR_COMMAND_SLOTS / 2);
            door->commands[slot] = command;
            door->command_count++;
        }
    }
}

/* ---- Clients of the store ---- */

static void link_readable_cb(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop, (void)events;
    (void)kv_client_run(io->data, 0);
}

static void link_due_cb(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop, (void)events;
    (void)kv_client_run(timer->data, 0);
}

void door_link_start(struct door *door, struct door_link *link)
{
    ev_io_init(&link->readable, link_readable_cb, kv_client_fd(link->client), EV_READ);
    ev_init(&link->due, link_due_cb);
    link->readable.data = link->due.data = link->client;
    ev_io_start(door->loop, &link->readable);
}

void door_link_arm(struct door *door, struct door_link *link, int most_ms)
{
    int ms = kv_client_timeout_ms(link->client);
    if (most_ms >= 0 && (ms < 0 || ms > most_ms)) {
        ms = most_ms;
    }
    ev_timer_stop(door->loop, &link->due);
    if (ms == 0) {
        ev_idle_start(door->loop, &door->again);
    } else if (ms > 0) {
        ev_timer_set(&link->due, ms / 1000.0, 0);
        ev_timer_start(door->loop, &link->due);
    }
}

void door_link_stop(struct door *door, struct door_link *link)
{
    ev_io_stop(door->loop, &link->readable);
    ev_timer_stop(door->loop, &link->due);
}

struct door_tenant *door_tenant_of(struct door *door, struct gate_account *account)
{
    struct door_tenant *tenant;
    LIST_FOREACH(tenant, &door->tenants, in_door)
    {
        if (tenant->account == account) {
            return tenant;
        }
    }
    tenant = kv_alloc(sizeof *tenant);
    *tenant = (struct door_tenant){.door = door, .account = account};
    LIST_INSERT_HEAD(&door->tenants, tenant, in_door);
    return tenant;
}

static const struct redis_command *find_command(void *door, kv_slice name)
{
    return door_command_find(door, name);
}

static kv_status open_queue(struct door_tenant *tenant)
{
    struct door *door = tenant->door;
    if (tenant->queue != NULL) {
        return KV_OK;
    }
    const kv_status status =
        door->gate->stopping ? KV_CLOSED : gate_account_take(tenant->account, &tenant->link.client);
    if (status == KV_OK) {
        const struct gate_queue_options options = {.timeout_ms = door->gate->timeout_ms,
                                                   .loop = door->loop,
                                                   .pages = door->pages,
                                                   .scripts = door->scripts,
                                                   .room = &door->room,
                                                   .paging = &door->paging.converts,
                                                   .done = door_session_on_done,
                                                   .context = door,
                                                   .on_change = door_waiters_on_change,
                                                   .find_command = find_command,
                                                   .count_subscribers = door_channels_count};
        tenant->queue = gate_queue_new(tenant->link.client, &options);
        door_link_start(door, &tenant->link);
    }
    return status;
}

bool door_tenant_open(struct door_tenant *tenant)
{
    return open_queue(tenant) == KV_OK;
}

bool door_tenant_connect(struct door_tenant *tenant, struct gate_task *task)
{
    const kv_status status = open_queue(tenant);
    if (status != KV_OK) {
        gate_reply_failure(&task->instead, status, /* client */ NULL, /* wrote */ false);
        door_session_on_done(task);
    }
    return status == KV_OK;
}

void door_tenant_add(struct door_tenant *tenant, struct gate_task *task)
{
    if (door_tenant_connect(tenant, task)) {
        gate_queue_add(tenant->queue, task);
    }
}

static void close_queue(struct door_tenant *tenant)
{
    door_link_stop(tenant->door, &tenant->link);
    gate_queue_destroy(&tenant->queue);
}

static void turn_tenant(struct door_tenant *tenant)
{
    door_channels_turn(tenant);
    if (tenant->queue == NULL) {
        return;
    }
    gate_queue_dispatch(tenant->queue);
    if (kv_client_timeout_ms(tenant->link.client) == 0) {
        (void)kv_client_run(tenant->link.client, 0);
    }
    door_link_arm(tenant->door, &tenant->link, gate_queue_has_news(tenant->queue) ? 0 : -1);
    if (tenant->revoked_us == 0 && !gate_account_check(tenant->account, tenant->link.client)) {
        tenant->revoked_us = kv_now_us();
    }
    const bool ended =
        tenant->revoked_us != 0 &&
        ((kv_client_outstanding(tenant->link.client) == 0 && !gate_queue_has_news(tenant->queue)) ||
         kv_now_us() - tenant->revoked_us > GATE_REVOKED_GRACE_US);
    if (ended || kv_client_is_out_of_memory(tenant->link.client)) {
        close_queue(tenant);
    }
}

/* ---- Turns ---- */

void door_touch(struct door_connection *connection)
{
    if (!connection->touched) {
        connection->touched = true;
        STAILQ_INSERT_TAIL(&connection->door->touched, connection, in_touched);
    }
}

static void drop_largest(struct door *door)
{
    struct door_connection *connection, *largest = NULL;
    LIST_FOREACH(connection, &door->connections, in_door)
    {
        if (largest == NULL || connection->memory > largest->memory) {
            largest = connection;
        }
    }
    door_connection_drop(largest);
}

/* Connections that are touched meanwhile wait for the next iteration. */
static void turn_connections(struct door *door)
{
    struct door_connection *next = STAILQ_FIRST(&door->touched);
    STAILQ_INIT(&door->touched);
    while (next != NULL) {
        struct door_connection *connection = next;
        next = STAILQ_NEXT(connection, in_touched);
        connection->touched = false;
        door_connection_turn(connection);
        if (door->room.connection_bytes > GATE_ROOM_BYTES) { /* [gate.md, R15] */
            drop_largest(door);
        }
    }
}

static void turn_cb(struct ev_loop *loop, ev_prepare *turn, int events)
{
    (void)events;
    struct door *door = turn->data;
    struct door_tenant *tenant;
    door_waiters_turn(door->waiters); /* first, so that no later command overtakes them */
    door->room.reply_bytes = 0;       /* the connections count them now */
    turn_connections(door);
    gate_queues_resume(&door->room);
    door_census_turn(door->census);
    door_paging_turn(door);
    LIST_FOREACH(tenant, &door->tenants, in_door)
    {
        turn_tenant(tenant);
    }
    door_channels_settle(door);
    struct gate_counters *counters = &door->gate->counters;
    atomic_store_explicit(&counters->redis_connections, door->connection_count,
                          memory_order_relaxed);
    atomic_store_explicit(&counters->redis_commands, (uint64_t)door->processed,
                          memory_order_relaxed);
    if (!STAILQ_EMPTY(&door->touched)) {
        ev_idle_start(loop, &door->again);
    }
}

/* The idle watcher only keeps the loop from waiting once. */
static void again_cb(struct ev_loop *loop, ev_idle *again, int events)
{
    (void)events;
    ev_idle_stop(loop, again);
}

/* The timer only causes an iteration, in which turn_cb does the work. */
static void look_cb(struct ev_loop *loop, ev_timer *look, int events)
{
    (void)loop, (void)look, (void)events;
}

/* ---- Accepting ---- */

static void accept_cb(struct ev_loop *loop, ev_io *listener, int events)
{
    (void)events;
    static const char full[] = "-ERR max number of clients reached\r\n";
    struct door *door = listener->data;
    for (uint32_t i = 0; i < ACCEPTS_MAX; i++) {
        const int socket = accept4(listener->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (socket < 0 && errno != EAGAIN && errno != ECONNABORTED) {
            ev_io_stop(loop, listener);
            ev_timer_again(loop, &door->listener_pause);
        }
        if (socket < 0) {
            return;
        }
        if (door->connection_count < door->connections_max) {
            door_connection_open(door, socket);
        } else {
            (void)send(socket, full, sizeof full - 1, MSG_NOSIGNAL);
            close(socket);
        }
    }
}

static void listener_pause_cb(struct ev_loop *loop, ev_timer *pause, int events)
{
    (void)events;
    ev_timer_stop(loop, pause);
    ev_io_start(loop, &((struct door *)pause->data)->listener);
}

struct door *door_new(struct gate *gate, struct ev_loop *loop, int listener)
{
    static const struct redis_command *const own[] = {
        door_session_commands,  door_greeting_commands,  door_server_commands,
        door_keyspace_commands, door_procedure_commands, door_channel_commands,
        door_script_commands,   door_census_commands,    NULL};
    const long descriptors = sysconf(_SC_OPEN_MAX) / 4 * 3;
    struct door *door = kv_alloc(sizeof *door);
    *door = (struct door){.gate = gate,
                          .loop = loop,
                          .opened_at = ev_now(loop),
                          .connections_max = descriptors < CONNECTIONS_MAX ? (uint32_t)descriptors
                                                                           : CONNECTIONS_MAX};
    STAILQ_INIT(&door->touched);
    STAILQ_INIT(&door->published);
    gate_room_init(&door->room, 1000 * gate->timeout_ms);
    add_commands(door, redis_tables);
    add_commands(door, own);
    door_paging_open(door);
    door->errands = door_errands_new(door);
    door->waiters = door_waiters_new(door);
    door->census = door_census_new(door);
    door->sweeper = door_sweeper_new(gate);
    door->pages = redis_cache_new(PAGE_CACHE_BYTES);
    door->scripts = redis_cache_new(SCRIPT_CACHE_BYTES);
    ev_io_init(&door->listener, accept_cb, listener, EV_READ);
    ev_timer_init(&door->listener_pause, listener_pause_cb, 0, LISTENER_PAUSE_S);
    ev_timer_init(&door->look, look_cb, 0, GATE_LOOK_MS / 1000.0);
    ev_timer_again(loop, &door->look);
    ev_prepare_init(&door->turn, turn_cb);
    ev_idle_init(&door->again, again_cb);
    ev_set_priority(&door->again, EV_MAXPRI);
    door->listener.data = door;
    door->listener_pause.data = door;
    door->turn.data = door;
    ev_io_start(loop, &door->listener);
    ev_prepare_start(loop, &door->turn);
    return door;
}

void door_destroy(struct door **door)
{
    struct door *closed = *door;
    struct door_connection *connection;
    struct door_tenant *tenant;
    if (closed == NULL) {
        return;
    }
    ev_io_stop(closed->loop, &closed->listener);
    close(closed->listener.fd);
    LIST_FOREACH(connection, &closed->connections, in_door)
    {
        door_connection_drop(connection);
        door_waiters_check(connection);
    }
    door_errands_destroy(&closed->errands);
    LIST_FOREACH(tenant, &closed->tenants, in_door)
    {
        close_queue(tenant);
    }
    door_channels_settle(closed);
    turn_connections(closed);
    for (struct door_tenant *next = LIST_FIRST(&closed->tenants); next != NULL;) {
        tenant = next;
        next = LIST_NEXT(tenant, in_door);
        door_channels_turn(tenant);
        kv_free(tenant);
    }
    door_waiters_destroy(&closed->waiters);
    door_census_destroy(&closed->census);
    door_sweeper_destroy(&closed->sweeper);
    redis_cache_destroy(&closed->pages);
    redis_cache_destroy(&closed->scripts);
    ev_timer_stop(closed->loop, &closed->listener_pause);
    ev_timer_stop(closed->loop, &closed->look);
    ev_prepare_stop(closed->loop, &closed->turn);
    ev_idle_stop(closed->loop, &closed->again);
    kv_free(closed);
    *door = NULL;
}
