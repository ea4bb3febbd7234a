/* SPDX-License-Identifier: Apache-2.0 */
/* loop: see the header. As in libev, the `at` of a timer is absolute only while it is active. */
#include "tests/sim/gate/loop.h"

#include <sys/param.h>

#include "multicast/base/assert.h"
#include "multicast/net/link.h"
#include "tests/sim/gate/streams.h"
#include "tests/sim/node/network.h"

#define WATCHERS_MAX 2048

/* kv_client_fd gives a descriptor from here on. */
#define SET_FD_FIRST (STREAMS_FD_FIRST + STREAMS_MAX)
#define SETS_MAX     4096

/* An iteration takes at most this long, excluding its calls. */
#define ITERATION_US_MAX 50

struct entry {
    ev_watcher *watcher;
    int kind;    /* EV_READ for descriptors, EV_TIMER, EV_IDLE, EV_PREPARE or EV_ASYNC */
    int pending; /* the events of a callback that is due in this iteration */
};

struct ev_loop {
    uint64_t now_us; /* the monotonic clock at the last update */
    ev_tstamp wall_s;
    uint32_t count;
    struct entry entries[WATCHERS_MAX];
};

static struct link_set *sets[SETS_MAX];
static int set_count;

static uint64_t due_of_set(int fd)
{
    return network_due(sets[fd - SET_FD_FIRST]);
}

OS_WRAP(link_set_fd, int, (const struct link_set *set), (set))
{
    os_due_of_foreign = due_of_set;
    for (int i = 0; i < set_count; i++) {
        if (sets[i] == set) {
            return SET_FD_FIRST + i;
        }
    }
    KV_ASSERT(set_count < SETS_MAX);
    sets[set_count] = (struct link_set *)set;
    return SET_FD_FIRST + set_count++;
}

static ev_tstamp monotonic_s(const struct ev_loop *loop)
{
    return (ev_tstamp)loop->now_us / (ev_tstamp)OS_SECOND;
}

void ev_now_update(struct ev_loop *loop)
{
    loop->now_us = os_monotonic_us();
    loop->wall_s = (ev_tstamp)(os.self->machine->wall_base_us + os.now) / (ev_tstamp)OS_SECOND;
}

ev_tstamp ev_now(struct ev_loop *loop)
{
    return loop->wall_s;
}

struct ev_loop *loop_new(void)
{
    struct ev_loop *loop = kv_alloc_zero(1, sizeof *loop);
    ev_now_update(loop);
    return loop;
}

/* ---- Watchers ---- */

static void start(struct ev_loop *loop, void *any, int kind)
{
    ev_watcher *watcher = any;
    if (!watcher->active) {
        KV_ASSERT(loop->count < WATCHERS_MAX);
        loop->entries[loop->count++] = (struct entry){.watcher = watcher, .kind = kind};
        watcher->active = true;
    }
}

static void stop(struct ev_loop *loop, void *any)
{
    ev_watcher *watcher = any;
    for (uint32_t i = 0; i < loop->count && watcher->active; i++) {
        if (loop->entries[i].watcher == watcher) {
            loop->entries[i] = loop->entries[--loop->count];
            watcher->active = false;
        }
    }
}

#define PLAIN_WATCHER(name, kind)                                                                  \
    void ev_##name##_start(struct ev_loop *loop, ev_##name *w)                                     \
    {                                                                                              \
        start(loop, w, kind);                                                                      \
    }                                                                                              \
    void ev_##name##_stop(struct ev_loop *loop, ev_##name *w)                                      \
    {                                                                                              \
        stop(loop, w);                                                                             \
    }

PLAIN_WATCHER(io, EV_READ)
PLAIN_WATCHER(idle, EV_IDLE)
PLAIN_WATCHER(prepare, EV_PREPARE)

void ev_async_start(struct ev_loop *loop, ev_async *w)
{
    w->sent = false;
    start(loop, w, EV_ASYNC);
}

void ev_async_stop(struct ev_loop *loop, ev_async *w)
{
    stop(loop, w);
}

void ev_async_send(struct ev_loop *loop, ev_async *w)
{
    (void)loop;
    w->sent = true;
    os_wake(os_events_of(os.self), os.now);
}

void ev_timer_start(struct ev_loop *loop, ev_timer *w)
{
    if (!w->active) {
        w->at += monotonic_s(loop);
        start(loop, w, EV_TIMER);
    }
}

void ev_timer_stop(struct ev_loop *loop, ev_timer *w)
{
    if (w->active) {
        w->at -= monotonic_s(loop);
        stop(loop, w);
    }
}

void ev_timer_again(struct ev_loop *loop, ev_timer *w)
{
    ev_timer_stop(loop, w);
    if (w->repeat > 0) {
        w->at = w->repeat;
        ev_timer_start(loop, w);
    }
}

/* ---- An iteration ---- */

static uint64_t due_of_descriptor(const ev_io *io)
{
    if (io->fd >= SET_FD_FIRST) {
        return due_of_set(io->fd);
    }
    const bool reads = (io->events & EV_READ) != 0;
    const bool readable = io->fd >= STREAMS_FD_FIRST && streams_is_readable(io->fd);
    return reads && readable ? os.now : OS_NEVER;
}

/* The true time at which a watcher has an event, unless something else happens first. */
static uint64_t due_of(const struct entry *entry)
{
    if (entry->kind == EV_READ) {
        return due_of_descriptor((const ev_io *)entry->watcher);
    }
    if (entry->kind == EV_TIMER) {
        const uint64_t at_us = (uint64_t)(((const ev_timer *)entry->watcher)->at * OS_SECOND);
        return at_us > os_monotonic_us() ? os_after(at_us - os_monotonic_us()) : os.now;
    }
    if (entry->kind == EV_ASYNC) {
        return ((const ev_async *)entry->watcher)->sent ? os.now : OS_NEVER;
    }
    return entry->kind == EV_IDLE ? os.now : OS_NEVER;
}

static void await_event(struct ev_loop *loop)
{
    for (;;) {
        uint64_t first = OS_NEVER;
        for (struct entry *entry = loop->entries; entry < loop->entries + loop->count; entry++) {
            const uint64_t due = due_of(entry);
            entry->pending = due <= os.now ? entry->kind : 0;
            first = MIN(first, due);
        }
        if (first <= os.now || os.self->told_to_stop) {
            return;
        }
        (void)os_wait(os_events_of(os.self), first);
    }
}

/* NULL: no callback is pending. */
static struct entry *draw_pending(struct ev_loop *loop)
{
    struct entry *chosen = NULL;
    uint64_t count = 0;
    for (struct entry *entry = loop->entries; entry < loop->entries + loop->count; entry++) {
        if (entry->pending != 0 && os_jitter_one_in(++count)) {
            chosen = entry;
        }
    }
    return chosen;
}

/* A callback may stop any watcher, which takes its pending event with it. */
static void call_pending(struct ev_loop *loop)
{
    for (struct entry *entry; (entry = draw_pending(loop)) != NULL;) {
        ev_watcher *watcher = entry->watcher;
        const int events = entry->pending;
        entry->pending = 0;
        if (events == EV_TIMER) {
            ev_timer_again(loop, (ev_timer *)watcher);
        } else if (events == EV_ASYNC) {
            ((ev_async *)watcher)->sent = false;
        }
        watcher->cb(loop, watcher, events);
    }
}

void loop_iterate(struct ev_loop *loop)
{
    for (struct entry *entry = loop->entries; entry < loop->entries + loop->count; entry++) {
        entry->pending = entry->kind == EV_PREPARE ? EV_PREPARE : 0;
    }
    call_pending(loop);
    os_sleep(os_jitter(1, ITERATION_US_MAX));
    await_event(loop);
    ev_now_update(loop);
    call_pending(loop);
}
