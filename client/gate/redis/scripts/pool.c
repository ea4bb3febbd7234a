/* SPDX-License-Identifier: Apache-2.0 */
/* pool: each process is this program, executed again with no environment and no descriptor but its
 * socket, so it has none of the gateway's keys or passwords. libev reaps it. */
#include "client/gate/redis/scripts/pool.h"
#include "multicast/file/file_facts.h"

#include <errno.h>
#include <ev.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PROCESSES_MAX 4
#define IDLE_S        60
#define READ_BYTES    (64 * 1024)

/* Larger buffers are freed between scripts. */
#define KEPT_BYTES_MAX (256 * 1024)

/* The deadlines of waiting runs are checked at this interval. */
#define LOOK_S  0.1

#define NOTHING "; nothing was changed"

struct script_process {
    struct script_pool *pool;
    pid_t pid;              /* 0: there is none */
    bool busy;              /* until DONE, also for a run that was stopped */
    bool asks;              /* the process awaits the answer to a CALL */
    struct script_run *run; /* NULL: none, or it was stopped */
    ev_io io;
    ev_timer limit; /* limits the script's run time, or the idle time */
    struct kv_buffer input, output;
    size_t sent;
};

struct script_pool {
    struct ev_loop *loop;
    double timeout_s;
    ev_timer look;
    TAILQ_HEAD(, script_run) waiting;
    struct script_process processes[PROCESSES_MAX];
};

static void add_frame(struct kv_buffer *bytes, uint16_t kind, uint16_t flags, kv_slice payload)
{
    const struct script_frame frame = {(uint32_t)payload.size, kind, flags};
    kv_buffer_append(bytes, &frame, sizeof frame);
    kv_buffer_append(bytes, payload.data, payload.size);
}

/* A failure shows when the socket is read. */
static void transmit(struct script_process *process)
{
    struct ev_loop *loop = process->pool->loop;
    const ssize_t size = send(process->io.fd, process->output.data + process->sent,
                              process->output.size - process->sent, MSG_NOSIGNAL | MSG_DONTWAIT);
    process->sent += size > 0 ? (size_t)size : 0;
    if (process->sent == process->output.size || (size < 0 && errno != EAGAIN && errno != EINTR)) {
        process->sent = 0;
        process->output.size = 0;
    }
    const int events = EV_READ | (process->output.size > 0 ? EV_WRITE : 0);
    if (events != (process->io.events & (EV_READ | EV_WRITE))) {
        ev_io_stop(loop, &process->io);
        ev_io_modify(&process->io, events);
    }
    ev_io_start(loop, &process->io);
    ev_timer_start(loop, &process->limit); /* if it was paused, with the time that is left */
}

static void set_limit(struct script_process *process, double seconds)
{
    ev_timer_stop(process->pool->loop, &process->limit);
    ev_now_update(process->pool->loop);
    ev_timer_set(&process->limit, seconds, 0);
    ev_timer_start(process->pool->loop, &process->limit);
}

static struct script_run *detach(struct script_process *process)
{
    struct script_run *run = process->run;
    process->run = NULL;
    if (run != NULL) {
        run->pool = NULL;
        run->process = NULL;
    }
    return run;
}

/* A process that has closed its socket may have been reaped, so its pid is not used. */
static void end_process(struct script_process *process, bool kills, const char *error)
{
    struct script_pool *pool = process->pool;
    struct script_run *run = detach(process);
    if (kills) {
        (void)kill(process->pid, SIGKILL);
    }
    ev_io_stop(pool->loop, &process->io);
    ev_timer_stop(pool->loop, &process->limit);
    close(process->io.fd);
    kv_buffer_close(&process->input);
    kv_buffer_close(&process->output);
    *process = (struct script_process){.pool = pool};
    if (run != NULL) {
        run->on_failure(run, error);
    }
}

static void leave_line(struct script_pool *pool, struct script_run *run)
{
    TAILQ_REMOVE(&pool->waiting, run, in_waiting);
    kv_buffer_close(&run->request);
    run->pool = NULL;
}

static void io_cb(struct ev_loop *loop, ev_io *io, int events);

static void limit_cb(struct ev_loop *loop, ev_timer *limit, int events)
{
    (void)loop, (void)events;
    static_assert(SCRIPT_SECONDS_MAX == 5, "as the text says");
    struct script_process *process = limit->data;
    if (process->run != NULL) {
        process->run->cut_short = process->run->seconds < SCRIPT_SECONDS_MAX;
    }
    end_process(process, /* kills */ true, "ERR the script exceeded its limit of 5 s" NOTHING);
}

static bool spawn(struct script_process *process)
{
    char *words[] = {"kvgate", SCRIPT_PROCESS_OPTION, NULL}, *environment[] = {NULL};
    posix_spawn_file_actions_t actions;
    int sockets[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) != 0) {
        return false;
    }
    posix_spawn_file_actions_init(&actions);
    const bool spawned =
        posix_spawn_file_actions_adddup2(&actions, sockets[1], STDIN_FILENO) == 0 &&
        posix_spawn_file_actions_addclosefrom_np(&actions, STDOUT_FILENO) == 0 &&
        posix_spawn(&process->pid, file_own_program(), &actions, NULL, words, environment) == 0;
    posix_spawn_file_actions_destroy(&actions);
    close(sockets[1]);
    if (!spawned) {
        close(sockets[0]);
        process->pid = 0;
        return false;
    }
    ev_io_init(&process->io, io_cb, sockets[0], EV_READ);
    ev_init(&process->limit, limit_cb);
    process->io.data = process;
    process->limit.data = process;
    return true;
}

/* NULL: all are busy, and no other can be started. */
static struct script_process *free_process(struct script_pool *pool)
{
    struct script_process *unused = NULL;
    for (struct script_process *at = pool->processes; at < pool->processes + PROCESSES_MAX; at++) {
        if (at->pid != 0 && !at->busy) {
            return at;
        }
        if (at->pid == 0) {
            unused = at;
        }
    }
    return unused != NULL && spawn(unused) ? unused : NULL;
}

static void assign(struct script_pool *pool)
{
    struct script_process *process;
    struct script_run *run;
    while ((run = TAILQ_FIRST(&pool->waiting)) != NULL && (process = free_process(pool)) != NULL) {
        kv_buffer_append(&process->output, run->request.data, run->request.size);
        leave_line(pool, run);
        run->pool = pool;
        run->process = process;
        process->run = run;
        process->busy = true;
        set_limit(process, run->seconds);
        transmit(process);
    }
    if (run == NULL) {
        ev_timer_stop(pool->loop, &pool->look);
    } else if (!ev_is_active(&pool->look)) {
        ev_timer_again(pool->loop, &pool->look);
    }
}

static void look_cb(struct ev_loop *loop, ev_timer *look, int events)
{
    (void)events;
    struct script_pool *pool = look->data;
    struct script_run *run;
    while ((run = TAILQ_FIRST(&pool->waiting)) != NULL && run->waits_until <= ev_now(loop)) {
        leave_line(pool, run);
        run->on_failure(run, "TRYAGAIN not executed: this user's Lua processes are busy, or none "
                             "could be started");
    }
    assign(pool);
}

/* The input is one whole frame. */
static void take_frame(struct script_process *process, struct script_frame frame)
{
    struct kv_buffer input = process->input;
    struct script_run *run = process->run;
    process->input = (struct kv_buffer){0};
    if (frame.kind == SCRIPT_DONE) {
        (void)detach(process);
        process->busy = false;
        set_limit(process, IDLE_S);
        if (process->output.capacity > KEPT_BYTES_MAX) {
            kv_buffer_close(&process->output);
            process->sent = 0;
        }
    } else {
        process->asks = true;
    }
    if (run != NULL) {
        run->on_frame(run, frame, kv_slice_of(input.data + sizeof frame, frame.size));
    }
    kv_buffer_close(&input);
}

static void receive(struct script_process *process)
{
    static_assert(SCRIPT_BYTES_MAX >> 20 == 64, "as the text says");
    struct kv_buffer *input = &process->input;
    struct script_frame frame = {0};
    uint8_t bytes[READ_BYTES];
    const ssize_t size = recv(process->io.fd, bytes, sizeof bytes, MSG_DONTWAIT);
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    if (size <= 0) {
        end_process(process, /* kills */ false,
                    "ERR the script's process ended: it crashed, or ran out of memory" NOTHING);
        return;
    }
    kv_buffer_append(input, bytes, (size_t)size);
    if (input->size < sizeof frame) {
        return;
    }
    memcpy(&frame, input->data, sizeof frame);
    if (frame.kind == SCRIPT_FULL) {
        end_process(process, /* kills */ true,
                    "ERR the script exceeded its limit of 64 MiB" NOTHING);
    } else if (!process->busy || process->asks || frame.size > SCRIPT_FRAME_BYTES_MAX ||
               input->size > sizeof frame + frame.size ||
               (frame.kind != SCRIPT_DONE && (frame.kind != SCRIPT_CALL || process->run == NULL))) {
        end_process(process, /* kills */ true, "ERR the script's process misbehaved" NOTHING);
    } else if (input->size == sizeof frame + frame.size) {
        take_frame(process, frame);
    }
}

static void io_cb(struct ev_loop *loop, ev_io *io, int events)
{
    (void)loop;
    struct script_process *process = io->data;
    if ((events & EV_WRITE) != 0) {
        transmit(process);
    }
    if ((events & EV_READ) != 0) {
        receive(process);
        assign(process->pool);
    }
}

struct script_pool *script_pool_new(struct ev_loop *loop, uint64_t timeout_ms)
{
    struct script_pool *pool = kv_alloc(sizeof *pool);
    *pool = (struct script_pool){.loop = loop, .timeout_s = (double)timeout_ms / 1000};
    TAILQ_INIT(&pool->waiting);
    ev_timer_init(&pool->look, look_cb, 0, LOOK_S);
    pool->look.data = pool;
    for (int i = 0; i < PROCESSES_MAX; i++) {
        pool->processes[i].pool = pool;
    }
    return pool;
}

void script_pool_destroy(struct script_pool **pool)
{
    static const char closed[] = "TRYAGAIN not executed: the gateway's client was closed";
    struct script_run *run;
    if (*pool == NULL) {
        return;
    }
    while ((run = TAILQ_FIRST(&(*pool)->waiting)) != NULL) {
        leave_line(*pool, run);
        run->on_failure(run, closed);
    }
    for (int i = 0; i < PROCESSES_MAX; i++) {
        if ((*pool)->processes[i].pid != 0) {
            end_process(&(*pool)->processes[i], /* kills */ true, closed);
        }
    }
    ev_timer_stop((*pool)->loop, &(*pool)->look);
    kv_free(*pool);
    *pool = NULL;
}

void script_run_start(struct script_pool *pool, struct script_run *run, uint16_t flags,
                      kv_slice payload)
{
    add_frame(&run->request, SCRIPT_RUN, flags, payload);
    run->pool = pool;
    run->cut_short = false;
    run->seconds = SCRIPT_SECONDS_MAX;
    run->waits_until = ev_now(pool->loop) + pool->timeout_s;
    TAILQ_INSERT_TAIL(&pool->waiting, run, in_waiting);
    assign(pool);
}

void script_run_hurry(struct script_run *run, double seconds)
{
    struct script_process *process = run->process;
    if (run->seconds < SCRIPT_SECONDS_MAX ||
        (process != NULL && ev_timer_remaining(run->pool->loop, &process->limit) <= seconds)) {
        return;
    }
    run->seconds = seconds;
    if (process != NULL) {
        set_limit(process, seconds);
    }
}

void script_run_pause(struct script_run *run)
{
    ev_io_stop(run->pool->loop, &run->process->io);
    ev_timer_stop(run->pool->loop, &run->process->limit);
}

static void answer(struct script_process *process, uint16_t kind, kv_slice payload)
{
    process->asks = false;
    add_frame(&process->output, kind, 0, payload);
    transmit(process);
}

void script_run_answer(struct script_run *run, kv_slice reply)
{
    answer(run->process, SCRIPT_REPLY, reply);
}

void script_run_stop(struct script_run *run)
{
    struct script_process *process = run->process;
    if (process != NULL) {
        (void)detach(process);
        answer(process, SCRIPT_ABORT, (kv_slice){0});
    } else if (run->pool != NULL) {
        leave_line(run->pool, run);
    }
}
