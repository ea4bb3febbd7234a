/* SPDX-License-Identifier: Apache-2.0 */
/* link_set: the epoll over all links, and their timer.
 *
 * 1. The timer is a descriptor in the epoll, so a foreign loop needs nothing but the epoll's.
 * 2. An event names a connection, not a descriptor: one for a connection that an earlier event of
 *    the same look has ended finds nobody.
 * 3. What concerns only the links does not end a wait. */
#include <errno.h>
#include <linux/time_types.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "multicast/net/descriptor.h"
#include "multicast/net/link_internal.h"

/* Events of one look: as many frames as a node takes in an iteration. The next look has the
 * others. */
#define EVENTS_MAX 256

#define MIB        ((size_t)1024 * 1024)

struct link_settings link_settings_default(void)
{
    return (struct link_settings){
        .made_bytes_max = NET_PEER_BYTES_MAX,
        .accepted_bytes_max = 128 * MIB, /* one small frame may ask for a hundred largest values */
        .answer_bytes_max = 4 * MIB,     /* one largest answer */
        .waiting_bytes_max = 256 * MIB,  /* these two: what a small machine can spare */
        .unfinished_bytes_max = 256 * MIB,
        .handshakes_max = NET_BACKLOG,
        .patience_us = NET_HANDSHAKE_MS * NET_US_PER_MS,
    };
}

bool link_set_add(struct link_set *set, int fd, uint32_t events, uint64_t id)
{
    struct epoll_event event = {.events = events, .data.u64 = id};
    return epoll_ctl(set->epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0;
}

struct link_set *link_set_new(const struct link_settings *settings)
{
    KV_ASSERT(settings->handshakes_max > 0 && settings->patience_us > 0);
    struct link_set *set = calloc(1, sizeof *set + LINK_READ_BYTES);
    if (set == NULL) {
        errno = ENOMEM;
        return NULL;
    }
    struct link_list *lists[] = {&set->unused, &set->made,   &set->greeting, &set->accepted,
                                 &set->ready,  &set->parked, &set->queued};
    for (size_t i = 0; i < sizeof lists / sizeof(struct link_list *); i++) {
        TAILQ_INIT(lists[i]);
    }
    set->settings = *settings;
    set->now_us = kv_monotonic_us();
    kv_prng_init(&set->prng, set->now_us ^ (uintptr_t)set);
    set->buffer = (uint8_t *)(set + 1);
    set->timer_us = UINT64_MAX;
    set->wake_fd = -1;
    set->epoll_fd = net_raise_descriptor(epoll_create1(EPOLL_CLOEXEC));
    set->timer_fd =
        net_raise_descriptor(timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC));
    if (set->epoll_fd < 0 || set->timer_fd < 0 ||
        !link_set_add(set, set->timer_fd, EPOLLIN, LINK_ID_TIMER)) {
        const int error = errno;
        link_set_destroy(&set);
        errno = error;
    }
    return set;
}

void link_set_destroy(struct link_set **set)
{
    struct link_set *closed = *set;
    *set = NULL;
    if (closed == NULL) {
        return;
    }
    for (uint32_t i = 0; i < closed->listener_count; i++) {
        (void)close(closed->listeners[i]);
    }
    for (uint32_t i = 0; i < closed->link_count; i++) {
        link_close(closed->links[i]);
    }
    pumps_destroy(&closed->pumps);
    for (uint32_t i = 0; i < closed->link_count; i++) {
        kv_free(closed->links[i]);
    }
    link_relay_close(closed);
    if (closed->timer_fd >= 0) {
        (void)close(closed->timer_fd);
    }
    if (closed->epoll_fd >= 0) {
        (void)close(closed->epoll_fd);
    }
    kv_free(closed->links);
    kv_free(closed->handed);
    kv_free(closed->opened);
    keys_drop(&closed->keys);
    kv_free(closed);
}

/* The epoll and the timer come first, because ending a link changes both. */
bool link_set_reopen(struct link_set *set)
{
    (void)close(set->timer_fd);
    set->timer_fd =
        net_raise_descriptor(timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC));
    set->timer_us = UINT64_MAX;
    if (set->timer_fd < 0 || !net_replace_epoll(set->epoll_fd) ||
        !link_set_add(set, set->timer_fd, EPOLLIN, LINK_ID_TIMER)) {
        return false;
    }
    for (uint32_t i = 0; i < set->link_count; i++) {
        if (set->links[i]->target != NULL) {
            link_redial(set->links[i]);
        }
    }
    return true;
}

int link_set_fd(const struct link_set *set)
{
    return set->epoll_fd;
}

void link_set_watch(struct link_set *set, int wake_fd)
{
    if (wake_fd == set->wake_fd) {
        return;
    }
    if (set->wake_fd >= 0) {
        (void)epoll_ctl(set->epoll_fd, EPOLL_CTL_DEL, set->wake_fd, NULL);
    }
    /* If the kernel has no room for it, waits end by their time, and the next call tries again. */
    set->wake_fd = wake_fd >= 0 && link_set_add(set, wake_fd, EPOLLIN, LINK_ID_WAKE) ? wake_fd : -1;
}

void link_set_wake_at(struct link_set *set, uint64_t at_us)
{
    if (at_us < set->timer_us) {
        const struct itimerspec time = {.it_value = net_timespec(at_us)};
        set->timer_us = at_us;
        (void)timerfd_settime(set->timer_fd, TFD_TIMER_ABSTIME, &time, NULL);
    }
}

static void tell_time(struct link_list *list)
{
    struct link *next = TAILQ_FIRST(list);
    while (next != NULL) {
        struct link *link = next;
        next = TAILQ_NEXT(link, by_state);
        link_on_time(link);
    }
}

static void on_timer(struct link_set *set)
{
    uint64_t expirations;
    (void)!read(set->timer_fd, &expirations, sizeof expirations);
    set->timer_us = UINT64_MAX;
    tell_time(&set->made);
    tell_time(&set->greeting);
    link_accept_on_time(set);
    link_shake_on_time(set);
    link_cut_stalled(set);
}

/* Kernels before 5.11, and sandboxes of their time, count only in milliseconds. */
static int await_events(struct link_set *set, struct epoll_event *events, uint64_t timeout_us)
{
    if (set->pumps != NULL) {
        pumps_flush(set->pumps);
    }
    if (timeout_us > 0 && !set->coarse) {
        const struct timespec time = net_timespec(timeout_us);
        const struct __kernel_timespec timeout = {time.tv_sec, time.tv_nsec};
        const long count =
            syscall(SYS_epoll_pwait2, set->epoll_fd, events, EVENTS_MAX, &timeout, NULL, 0);
        set->coarse = count < 0 && errno != EINTR;
        if (!set->coarse) {
            return (int)count;
        }
    }
    return epoll_wait(set->epoll_fd, events, EVENTS_MAX,
                      (int)((timeout_us + NET_US_PER_MS - 1) / NET_US_PER_MS));
}

/* Returns whether the watched descriptor is among them. */
static bool on_events(struct link_set *set, const struct epoll_event *events, int count)
{
    bool woken = false;
    bool timer = false;
    set->now_us = kv_monotonic_us();
    set->looked = count < EVENTS_MAX;
    set->reads = 0;
    for (int i = 0; i < count; i++) {
        const uint64_t id = events[i].data.u64;
        struct link *link = link_of_id(set, id);
        if (link != NULL) {
            link_on_event(link, events[i].events);
        } else if (id < set->listener_count) {
            link_accept(set, set->listeners[id]);
        } else if (id == LINK_ID_PUMPS) {
            link_set_on_news(set);
        } else if (id >= LINK_ID_TUNNEL && id < LINK_ID_TUNNEL + LINK_TUNNELS_MAX) {
            link_relay_on_event(set, (uint32_t)(id - LINK_ID_TUNNEL));
        }
        woken = woken || id == LINK_ID_WAKE;
        timer = timer || id == LINK_ID_TIMER;
    }
    if (set->pumps != NULL) {
        link_set_keep_limit(set); /* [IO3] Links that were taken back have brought their output. */
    }
    if (timer) {
        on_timer(set); /* last: what has happened meanwhile is not late */
    }
    return woken;
}

void link_set_look(struct link_set *set)
{
    struct epoll_event events[EVENTS_MAX];
    (void)on_events(set, events, await_events(set, events, 0));
}

static bool has_news(const struct link_set *set)
{
    return set->reading != NULL || !TAILQ_EMPTY(&set->ready) || set->relieved;
}

bool link_set_wait(struct link_set *set, uint64_t timeout_us)
{
    struct epoll_event events[EVENTS_MAX];
    const uint64_t until_us = kv_monotonic_us() + timeout_us;
    for (;;) {
        const int count = await_events(set, events, has_news(set) ? 0 : timeout_us);
        const bool woken = on_events(set, events, count);
        if (woken || count <= 0 || has_news(set) || set->now_us >= until_us) {
            set->relieved = false;
            return woken;
        }
        timeout_us = until_us - set->now_us;
    }
}
