/* SPDX-License-Identifier: Apache-2.0 */
/* pump: see the header.
 *
 * 1. A thread's epoll reports levels, so one read for each event loses nothing.
 * 2. A socket's `turn` is held during its system calls. The loop takes it only to take the socket
 *    back. All other mutexes are held only to move or copy a buffer.
 * 3. A thread may have an event for a socket that the loop has just destroyed. So the thread frees
 *    it, after the events that it has already taken from its epoll. */
#include "multicast/net/pump.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <unistd.h>

#include "multicast/base/assert.h"
#include "multicast/base/clock.h"
#include "multicast/base/decimal.h"
#include "multicast/file/resources.h"

/* With fewer cores the threads would only take time from the loop. By default they get half of the
 * cores, up to the number that one loop can keep busy. */
#define CORES_MIN           4
#define DEFAULT_THREADS_MAX 4

/* [IO3] Buffers get this part of a memory limit, and at most room for 4,000 replies of 1 kB. */
#define LIMIT_PARTS 64
#define BYTES_MAX   ((size_t)8 * 1024 * 1024)

/* A thread tells the loop after this many sockets, and the loop a thread. So both work at once. */
#define BATCH_SOCKETS 64

/* [IO4] A crowd begins when loop and threads together use this percentage of a core, and lasts
 * while they use the second. */
#define CROWD_BEGINS_PERCENT 50
#define CROWD_LASTS_PERCENT  35

/* This stands in place of an error when the other side has stopped sending. */
#define ENDED (-1)

struct pump_socket {
    struct pump *pump;
    int fd;
    void *owner;
    atomic_bool has_stopped; /* changes only with `turn` */
    atomic_size_t unsent;
    bool is_back; /* only the loop uses it */

    pthread_mutex_t turn; /* protects the next field, and the use of the descriptor */
    struct kv_buffer stuck;

    pthread_mutex_t mutex; /* protects the next four fields */
    struct kv_buffer input, output;
    int error; /* follows the input: 0, ENDED or an errno */
    bool is_queued;
    STAILQ_ENTRY(pump_socket) in_queue;
    STAILQ_ENTRY(pump_socket) in_destroyed;

    bool has_news; /* the mutex of the pumps protects this and the next field */
    TAILQ_ENTRY(pump_socket) in_news;
};

/* The work that the loop hands to a thread. */
struct pump_work {
    STAILQ_HEAD(, pump_socket) sending, destroyed;
};

struct pump {
    struct pumps *pumps;
    pthread_t thread;
    int epoll_fd, bell_fd;

    struct pump_work gathered; /* only the loop uses this and the next field */
    uint32_t gathered_count;

    pthread_mutex_t mutex; /* protects the next three fields */
    struct pump_work handed;
    bool is_rung, is_ending;

    bool has_news; /* only the thread uses this and the next field */
    uint8_t bytes[PUMP_READ_BYTES];
};

struct pumps {
    const struct pump_calls *calls;
    size_t bytes_max;
    atomic_size_t bytes; /* the memory of the sockets' buffers */
    int bell_fd;
    atomic_bool is_rung;

    pthread_mutex_t mutex; /* protects the next two fields */
    TAILQ_HEAD(, pump_socket) news;
    uint32_t news_count;

    /* Only the loop uses the rest. */
    struct kv_buffer received;
    bool is_eager, is_crowded;
    uint32_t window, window_sockets;   /* the window's number, and the connections used in it */
    uint64_t window_us, window_cpu_us; /* the clocks when it began */
    uint32_t lent, next, count;
    struct pump at[];
};

uint32_t pump_threads_for(uint32_t cores)
{
    return cores < CORES_MIN ? 0 : MIN(cores / 2, DEFAULT_THREADS_MAX);
}

bool pump_threads_read(const char *option, uint32_t *ret)
{
    const char *variable = getenv(PUMP_THREADS_VARIABLE);
    const char *otherwise = variable == NULL || variable[0] == '\0' ? "auto" : variable;
    const kv_slice text = kv_slice_of_text(option != NULL ? option : otherwise);
    uint64_t count = PUMP_THREADS_AUTO;
    const bool is_valid = kv_slice_equal(text, kv_slice_of_text("auto")) ||
                          kv_decimal_parse(text, PUMP_THREADS_MAX, &count);
    *ret = (uint32_t)count;
    return is_valid;
}

size_t pumps_bytes_max(void)
{
    const uint64_t limit = resources_memory_bytes();
    return limit == 0 ? BYTES_MAX : MIN(limit / LIMIT_PARTS, BYTES_MAX);
}

/* ---- Buffers [IO3] ---- */

static void append(struct pumps *pumps, struct kv_buffer *buffer, const void *bytes, size_t size)
{
    const size_t capacity = buffer->capacity;
    kv_buffer_append(buffer, bytes, size);
    pumps->bytes += buffer->capacity - capacity;
}

/* Empty a socket's buffer. The result no longer counts against the limit. */
static struct kv_buffer take(struct pumps *pumps, struct kv_buffer *buffer)
{
    const struct kv_buffer taken = *buffer;
    *buffer = (struct kv_buffer){0};
    pumps->bytes -= taken.capacity;
    return taken;
}

/* A buffer that grows may double. */
static bool has_room(const struct pumps *pumps, const struct kv_buffer *buffer, size_t more)
{
    return pumps->bytes + 2 * (buffer->size + more) <= pumps->bytes_max;
}

/* ---- System calls; the caller holds the socket's turn ---- */

static void stop(struct pump_socket *socket)
{
    if (!atomic_exchange(&socket->has_stopped, true)) {
        (void)epoll_ctl(socket->pump->epoll_fd, EPOLL_CTL_DEL, socket->fd, NULL);
    }
}

/* Return true if the kernel has all of the output. */
static bool send_output(struct pump_socket *socket)
{
    struct pumps *pumps = socket->pump->pumps;
    pthread_mutex_lock(&socket->mutex);
    struct kv_buffer output = socket->output;
    socket->output = (struct kv_buffer){0};
    pthread_mutex_unlock(&socket->mutex);

    kv_slice rest = kv_buffer_slice(&output);
    const bool may_send = rest.size > 0 && socket->stuck.size == 0; /* [IO1] in order */
    const bool flows = may_send ? pumps->calls->send(socket->owner, &rest) : rest.size == 0;
    socket->unsent -= output.size - rest.size;
    append(pumps, &socket->stuck, rest.data, rest.size);
    output = take(pumps, &output);
    kv_buffer_close(&output);
    return flows;
}

/* Return true if the loop has to be told. */
static bool read_input(struct pump_socket *socket)
{
    struct pump *pump = socket->pump;
    pthread_mutex_lock(&socket->mutex);
    const bool may_read = socket->input.size <= PUMP_READ_BYTES &&
                          has_room(pump->pumps, &socket->input, PUMP_READ_BYTES);
    pthread_mutex_unlock(&socket->mutex);
    if (!may_read) {
        stop(socket);
        return true;
    }
    const ssize_t size = pump->pumps->calls->receive(socket->owner, pump->bytes);
    const int error = size > 0 ? 0 : size == 0 ? ENDED : errno;
    if (error == EAGAIN || error == EINTR) {
        return false;
    }
    pthread_mutex_lock(&socket->mutex);
    append(pump->pumps, &socket->input, pump->bytes, size > 0 ? (size_t)size : 0);
    KV_ASSERT(socket->input.size <= 2 * PUMP_READ_BYTES);
    socket->error = error;
    pthread_mutex_unlock(&socket->mutex);
    if (error != 0) {
        stop(socket);
    }
    return true;
}

/* ---- The threads ---- */

/* With the socket's turn, so that no news follows pump_take_back. */
static void add_news(struct pump_socket *socket)
{
    struct pumps *pumps = socket->pump->pumps;
    pthread_mutex_lock(&pumps->mutex);
    if (!socket->has_news) {
        socket->has_news = true;
        TAILQ_INSERT_TAIL(&pumps->news, socket, in_news);
        pumps->news_count++;
    }
    pthread_mutex_unlock(&pumps->mutex);
    socket->pump->has_news = true;
}

static void tell_loop(struct pump *pump)
{
    if (pump->has_news && !atomic_exchange(&pump->pumps->is_rung, true)) {
        (void)eventfd_write(pump->pumps->bell_fd, 1);
    }
    pump->has_news = false;
}

static void on_readable(struct pump_socket *socket)
{
    pthread_mutex_lock(&socket->turn);
    if (!socket->has_stopped && read_input(socket)) {
        add_news(socket);
    }
    pthread_mutex_unlock(&socket->turn);
}

static void on_output(struct pump_socket *socket)
{
    pthread_mutex_lock(&socket->turn);
    pthread_mutex_lock(&socket->mutex);
    socket->is_queued = false;
    pthread_mutex_unlock(&socket->mutex);
    if (!socket->has_stopped && !send_output(socket)) {
        stop(socket);
        add_news(socket);
    }
    pthread_mutex_unlock(&socket->turn);
}

static void clear_work(struct pump_work *work)
{
    STAILQ_INIT(&work->sending);
    STAILQ_INIT(&work->destroyed);
}

/* Return false if the thread is to end. */
static bool do_work(struct pump *pump)
{
    pthread_mutex_lock(&pump->mutex);
    struct pump_socket *sending = STAILQ_FIRST(&pump->handed.sending);
    struct pump_socket *destroyed = STAILQ_FIRST(&pump->handed.destroyed);
    const bool goes_on = !pump->is_ending;
    clear_work(&pump->handed);
    pump->is_rung = false;
    pthread_mutex_unlock(&pump->mutex);
    while (sending != NULL) {
        struct pump_socket *socket = sending;
        sending = STAILQ_NEXT(socket, in_queue); /* on_output lets the loop queue it again */
        on_output(socket);
    }
    while (destroyed != NULL) {
        struct pump_socket *socket = destroyed;
        destroyed = STAILQ_NEXT(socket, in_destroyed);
        kv_free(socket);
    }
    return goes_on;
}

static void *run(void *context)
{
    struct pump *pump = context;
    struct epoll_event events[BATCH_SOCKETS];
    for (bool goes_on = true; goes_on;) {
        const int count = epoll_wait(pump->epoll_fd, events, BATCH_SOCKETS, -1);
        for (int i = 0; i < count; i++) {
            if (events[i].data.ptr != NULL) {
                on_readable(events[i].data.ptr);
            }
        }
        tell_loop(pump);
        goes_on = do_work(pump);
        tell_loop(pump);
    }
    return NULL;
}

/* ---- The loop's side ---- */

/* The bell reports edges, so it need not be read. */
static bool start(struct pumps *pumps, struct pump *pump)
{
    pump->pumps = pumps;
    pump->mutex = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    pump->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    pump->bell_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    clear_work(&pump->gathered);
    clear_work(&pump->handed);
    if (epoll_ctl(pump->epoll_fd, EPOLL_CTL_ADD, pump->bell_fd,
                  &(struct epoll_event){.events = EPOLLIN | EPOLLET}) != 0 ||
        pthread_create(&pump->thread, NULL, run, pump) != 0) {
        (void)close(pump->epoll_fd);
        (void)close(pump->bell_fd);
        return false;
    }
    (void)pthread_setname_np(pump->thread, "kv-io");
    return true;
}

struct pumps *pumps_new(uint32_t count, const struct pump_calls *calls)
{
    KV_ASSERT(count <= PUMP_THREADS_MAX);
    const int bell_fd = count == 0 ? -1 : eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (bell_fd < 0) {
        return NULL;
    }
    struct pumps *pumps = kv_alloc(sizeof *pumps + count * sizeof(struct pump));
    *pumps = (struct pumps){.calls = calls,
                            .bytes_max = pumps_bytes_max(),
                            .bell_fd = bell_fd,
                            .mutex = PTHREAD_MUTEX_INITIALIZER,
                            .is_eager = getenv(PUMP_EAGER_VARIABLE) != NULL};
    TAILQ_INIT(&pumps->news);
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before); /* Signals are the loop's business. */
    for (; pumps->count < count; pumps->count++) {
        pumps->at[pumps->count] = (struct pump){0};
        if (!start(pumps, &pumps->at[pumps->count])) {
            break;
        }
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (pumps->count == 0) {
        pumps_destroy(&pumps);
    }
    return pumps;
}

static void hand_over(struct pump *pump, bool is_ending)
{
    pthread_mutex_lock(&pump->mutex);
    STAILQ_CONCAT(&pump->handed.sending, &pump->gathered.sending);
    STAILQ_CONCAT(&pump->handed.destroyed, &pump->gathered.destroyed);
    const bool was_rung = pump->is_rung;
    pump->is_rung = true;
    pump->is_ending = is_ending;
    pthread_mutex_unlock(&pump->mutex);
    pump->gathered_count = 0;
    if (!was_rung) {
        (void)eventfd_write(pump->bell_fd, 1);
    }
}

static void note_gathered(struct pump *pump)
{
    if (++pump->gathered_count == BATCH_SOCKETS) {
        hand_over(pump, /* is_ending */ false);
    }
}

void pumps_flush(struct pumps *pumps)
{
    for (uint32_t i = 0; i < pumps->count; i++) {
        if (pumps->at[i].gathered_count > 0) {
            hand_over(&pumps->at[i], /* is_ending */ false);
        }
    }
}

void pumps_destroy(struct pumps **pumps)
{
    struct pumps *closed = *pumps;
    *pumps = NULL;
    if (closed == NULL) {
        return;
    }
    for (uint32_t i = 0; i < closed->count; i++) {
        hand_over(&closed->at[i], /* is_ending */ true);
        pthread_join(closed->at[i].thread, NULL);
        (void)close(closed->at[i].epoll_fd);
        (void)close(closed->at[i].bell_fd);
    }
    KV_ASSERT(closed->lent == 0 && closed->bytes == 0); /* [IO3] Every buffer was counted. */
    (void)close(closed->bell_fd);
    kv_buffer_close(&closed->received);
    kv_free(closed);
}

int pumps_fd(const struct pumps *pumps)
{
    return pumps->bell_fd;
}

/* With the mutex of the pumps. */
static void remove_news(struct pumps *pumps, struct pump_socket *socket)
{
    if (socket != NULL && socket->has_news) {
        socket->has_news = false;
        TAILQ_REMOVE(&pumps->news, socket, in_news);
        pumps->news_count--;
    }
}

/* News that comes meanwhile rings again, and waits for the next call. */
void pumps_visit(struct pumps *pumps, void (*visit)(void *owner))
{
    (void)eventfd_read(pumps->bell_fd, &(eventfd_t){0});
    pumps->is_rung = false;
    pthread_mutex_lock(&pumps->mutex);
    for (uint32_t left = pumps->news_count; left > 0 && pumps->news_count > 0; left--) {
        struct pump_socket *socket = TAILQ_FIRST(&pumps->news);
        remove_news(pumps, socket);
        pthread_mutex_unlock(&pumps->mutex);
        visit(socket->owner);
        pthread_mutex_lock(&pumps->mutex);
    }
    pthread_mutex_unlock(&pumps->mutex);
}

struct pump_load pumps_load(const struct pumps *pumps)
{
    if (pumps == NULL) {
        return (struct pump_load){0};
    }
    struct pump_load load = {.threads = pumps->count, .lent = pumps->lent};
    for (uint32_t i = 0; i < pumps->count; i++) {
        clockid_t clock;
        load.cpu_us[i] =
            pthread_getcpuclockid(pumps->at[i].thread, &clock) == 0 ? kv_time_us(clock) : 0;
    }
    return load;
}

static void judge_window(struct pumps *pumps, uint64_t now_us)
{
    const struct pump_load load = pumps_load(pumps);
    const uint64_t percent = pumps->is_crowded ? CROWD_LASTS_PERCENT : CROWD_BEGINS_PERCENT;
    uint64_t cpu_us = kv_time_us(CLOCK_THREAD_CPUTIME_ID);
    for (uint32_t i = 0; i < load.threads; i++) {
        cpu_us += load.cpu_us[i];
    }
    pumps->is_crowded =
        pumps->window_sockets >= PUMP_CROWD_SOCKETS &&
        100 * (cpu_us - pumps->window_cpu_us) >= percent * (now_us - pumps->window_us);
    pumps->window++;
    pumps->window_sockets = 0;
    pumps->window_us = now_us;
    pumps->window_cpu_us = cpu_us;
}

enum pump_advice pumps_advise(struct pumps *pumps, uint32_t *mark, uint64_t now_us)
{
    if (pumps->is_eager) {
        return PUMP_LEND;
    }
    if (now_us >= pumps->window_us + PUMP_WINDOW_US) {
        judge_window(pumps, now_us);
    }
    const bool is_first = *mark != pumps->window;
    *mark = pumps->window;
    pumps->window_sockets += is_first;
    return !pumps->is_crowded ? PUMP_TAKE_BACK : is_first ? PUMP_LEND : PUMP_STAY;
}

struct pump_socket *pump_lend(struct pumps *pumps, int fd, void *owner)
{
    struct pump_socket *socket = kv_alloc(sizeof *socket);
    *socket = (struct pump_socket){.pump = &pumps->at[pumps->next++ % pumps->count],
                                   .fd = fd,
                                   .owner = owner,
                                   .turn = PTHREAD_MUTEX_INITIALIZER,
                                   .mutex = PTHREAD_MUTEX_INITIALIZER};
    /* The turn orders the loop's earlier use of the socket before the thread's. */
    pthread_mutex_lock(&socket->turn);
    const int failed = epoll_ctl(socket->pump->epoll_fd, EPOLL_CTL_ADD, fd,
                                 &(struct epoll_event){.events = EPOLLIN, .data.ptr = socket});
    pthread_mutex_unlock(&socket->turn);
    if (failed != 0) {
        kv_free(socket);
        return NULL;
    }
    pumps->lent++;
    return socket;
}

ssize_t pump_receive(struct pump_socket *socket, kv_slice *ret)
{
    struct pumps *pumps = socket->pump->pumps;
    kv_buffer_close(&pumps->received);
    pthread_mutex_lock(&socket->mutex);
    pumps->received = take(pumps, &socket->input);
    const int error = socket->error;
    pthread_mutex_unlock(&socket->mutex);
    *ret = kv_buffer_slice(&pumps->received);
    errno = error > 0 ? error : EAGAIN;
    return ret->size > 0 ? (ssize_t)ret->size : error == ENDED ? 0 : -1;
}

bool pump_send(struct pump_socket *socket, const struct iovec *parts, size_t count)
{
    KV_ASSERT(!socket->is_back); /* [IO1] The loop writes it now. */
    struct pump *pump = socket->pump;
    size_t size = 0;
    for (size_t i = 0; i < count; i++) {
        size += parts[i].iov_len;
    }
    pthread_mutex_lock(&socket->mutex);
    const bool fits = !socket->has_stopped && socket->unsent + size <= PUMP_OUTPUT_BYTES_MAX &&
                      has_room(pump->pumps, &socket->output, size);
    const bool queues = fits && !socket->is_queued;
    for (size_t i = 0; fits && i < count; i++) {
        append(pump->pumps, &socket->output, parts[i].iov_base, parts[i].iov_len);
    }
    socket->unsent += fits ? size : 0;
    socket->is_queued = socket->is_queued || queues;
    pthread_mutex_unlock(&socket->mutex);
    if (queues) {
        STAILQ_INSERT_TAIL(&pump->gathered.sending, socket, in_queue);
        note_gathered(pump);
    }
    return fits;
}

size_t pump_unsent(const struct pump_socket *socket)
{
    return socket->unsent;
}

bool pump_has_stopped(const struct pump_socket *socket)
{
    return socket->has_stopped;
}

struct kv_buffer pump_take_back(struct pump_socket *socket)
{
    KV_ASSERT(!socket->is_back);
    struct pumps *pumps = socket->pump->pumps;
    pthread_mutex_lock(&socket->turn);
    stop(socket);
    (void)send_output(socket);
    const struct kv_buffer rest = take(pumps, &socket->stuck);
    pthread_mutex_unlock(&socket->turn);
    KV_ASSERT(rest.size == socket->unsent); /* [IO5] No byte is lost. */

    pthread_mutex_lock(&pumps->mutex);
    remove_news(pumps, socket);
    pthread_mutex_unlock(&pumps->mutex);
    socket->is_back = true;
    pumps->lent--;
    return rest;
}

void pump_socket_destroy(struct pump_socket **socket)
{
    struct pump_socket *closed = *socket;
    *socket = NULL;
    if (closed == NULL) {
        return;
    }
    KV_ASSERT(closed->is_back);
    struct pump *pump = closed->pump;
    struct kv_buffer input = take(pump->pumps, &closed->input);
    kv_buffer_close(&input);
    STAILQ_INSERT_TAIL(&pump->gathered.destroyed, closed, in_destroyed);
    note_gathered(pump);
}
