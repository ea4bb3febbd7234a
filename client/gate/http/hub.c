/* SPDX-License-Identifier: Apache-2.0 */
/* hub: see the header. Other threads only add feeds and watchers, so what epoll has reported still
 * exists when the hub's thread gets the mutex. */
#include "client/gate/http/hub.h"

#include <fcntl.h>
#include <malloc.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/gate/access/budget.h"
#include "multicast/base/assert.h"

/* Feeds for exactly one prefix, and all feeds. [HW5] */
#define EXACT_FEEDS_MAX  512
#define FEEDS_MAX        1024

#define EVENTS_BYTES_MAX ((size_t)64 * 1024 * 1024)

/* One iteration takes at most this many events from epoll. */
#define ITERATION_SOCKETS_MAX 256

/* After so many feeds have ended, the memory of their clients goes back to the system. */
#define UNTRIMMED_FEEDS_MAX 32

/* epoll reports a feed, an outlet with this bit set, or 0 for `wake`. */
#define IS_OUTLET UINT64_C(1)

struct hub {
    struct gate *gate;
    pthread_t thread;
    int epoll, wake;
    atomic_bool stopping;
    pthread_mutex_t mutex; /* protects the fields below */
    struct feeds feeds;
    struct gate_share descriptors;
    uint32_t own_sockets; /* the sockets of watchers without TLS */
    uint32_t untrimmed_feeds;
    uint64_t look_us; /* when all feeds are next looked at */
};

/* ---- The thread ---- */

static void hold_descriptors(struct hub *hub)
{
    gate_share_hold(&hub->descriptors, ADMISSION_DESCRIPTORS,
                    hub->own_sockets + (uint64_t)hub->feeds.count * hub->gate->client_descriptors);
}

static void run_effects(struct hub *hub, uint64_t now_us)
{
    struct feeds_effect effect;
    while (feeds_next_effect(&hub->feeds, &effect)) {
        struct outlet *outlet = (struct outlet *)effect.watcher;
        struct gate_source *source = (struct gate_source *)effect.feed;
        switch (effect.kind) {
        case FEEDS_SEND:
            outlet_flush(outlet, &hub->feeds, now_us);
            break;
        case FEEDS_CLOSE_WATCHER:
            hub->gate->counters.http_watches--;
            hub->own_sockets -= outlet->link.tls == NULL;
            (void)epoll_ctl(hub->epoll, EPOLL_CTL_DEL, outlet->link.socket, NULL);
            outlet_close(outlet, effect.in_order);
            kv_free(outlet);
            break;
        case FEEDS_CLOSE_FEED:
            (void)epoll_ctl(hub->epoll, EPOLL_CTL_DEL, kv_client_fd(source->client), NULL);
            hub->untrimmed_feeds++;
            gate_source_destroy(&source);
            break;
        }
    }
}

static void on_socket(struct hub *hub, const struct epoll_event *ready)
{
    char *owner = ready->data.ptr;
    if (owner == NULL) {
        (void)eventfd_read(hub->wake, &(eventfd_t){0});
    } else if (((uintptr_t)owner & IS_OUTLET) == 0) {
        ((struct gate_source *)ready->data.ptr)->due = true;
    } else {
        /* Only a peer that has gone resets the connection at a probe. */
        const enum feeds_event_kind kind = (ready->events & (EPOLLHUP | EPOLLERR)) != 0
                                               ? FEEDS_LEAVE
                                           : (ready->events & EPOLLRDHUP) != 0 ? FEEDS_PROBE
                                                                               : FEEDS_WRITABLE;
        feeds_step(&hub->feeds, &(struct feeds_event){kind, kv_now_us(),
                                                      .watcher = (void *)(owner - IS_OUTLET)});
    }
}

/* Return in how many milliseconds a feed may have more. */
static int iterate(struct hub *hub)
{
    const uint64_t now_us = kv_now_us();
    const bool looks = now_us >= hub->look_us;
    const bool ends = hub->stopping || hub->gate->draining || hub->gate->stopping;
    uint64_t due_us = now_us + UINT64_C(1000) * GATE_LOOK_MS;
    if (looks) {
        hub->look_us = now_us + UINT64_C(1000) * GATE_LOOK_MS;
        feeds_step(&hub->feeds, &(struct feeds_event){FEEDS_LOOK, .now_us = now_us});
    }
    for (struct feeds_feed *next = LIST_FIRST(&hub->feeds.open); next != NULL;) {
        struct gate_source *source = (struct gate_source *)next;
        next = LIST_NEXT(next, in_core);
        if (ends) {
            feeds_step(&hub->feeds, &(struct feeds_event){FEEDS_END, .feed = &source->feed,
                                                          .in_order = !hub->gate->draining});
        } else if (source->due || source->due_us <= now_us || looks ||
                   !gate_account_is_valid(source->account)) {
            gate_source_read(source, &hub->feeds);
        }
        due_us = source->due ? now_us : MIN(due_us, MAX(now_us, source->due_us));
    }
    run_effects(hub, now_us);
    feeds_step(&hub->feeds, &(struct feeds_event){FEEDS_TRIM, .now_us = now_us});
    run_effects(hub, now_us);
    hold_descriptors(hub);
    if (hub->untrimmed_feeds > UNTRIMMED_FEEDS_MAX) {
        hub->untrimmed_feeds = 0;
        (void)malloc_trim(0);
    }
    return (int)howmany(due_us - now_us, 1000);
}

static void *run(void *context)
{
    struct hub *hub = context;
    struct epoll_event ready[ITERATION_SOCKETS_MAX];
    int wait_ms = -1;
    while (!hub->stopping) {
        const int count = epoll_wait(hub->epoll, ready, ITERATION_SOCKETS_MAX, wait_ms);
        pthread_mutex_lock(&hub->mutex);
        for (int i = 0; i < count; i++) {
            on_socket(hub, &ready[i]);
        }
        wait_ms = iterate(hub);
        wait_ms = hub->feeds.count == 0 ? -1 : wait_ms;
        pthread_mutex_unlock(&hub->mutex);
    }
    return NULL;
}

static bool listen_to(struct hub *hub, int descriptor, uint32_t events, void *source)
{
    return epoll_ctl(hub->epoll, EPOLL_CTL_ADD, descriptor,
                     &(struct epoll_event){.events = events, .data.ptr = source}) == 0;
}

static void hub_free(struct hub *hub)
{
    close(hub->epoll);
    close(hub->wake);
    kv_free(hub);
}

struct hub *hub_new(struct gate *gate)
{
    struct hub *hub = kv_alloc(sizeof *hub);
    *hub = (struct hub){.gate = gate,
                        .epoll = epoll_create1(EPOLL_CLOEXEC),
                        .wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
                        .descriptors = gate_share_of(gate, /* account */ NULL)};
    feeds_init(&hub->feeds, (struct feeds_limits){(uint32_t)gate_scaled(gate, EXACT_FEEDS_MAX),
                                                  gate_capped(gate, EVENTS_BYTES_MAX)});
    pthread_mutex_init(&hub->mutex, NULL);
    if (!listen_to(hub, hub->wake, EPOLLIN, NULL) ||
        pthread_create(&hub->thread, NULL, run, hub) != 0) {
        hub_free(hub);
        return NULL;
    }
    return hub;
}

void hub_destroy(struct hub **hub)
{
    if (*hub != NULL) {
        (*hub)->stopping = true;
        (void)eventfd_write((*hub)->wake, 1);
        pthread_join((*hub)->thread, NULL);
        (void)iterate(*hub);
        KV_ASSERT((*hub)->feeds.count == 0);
        hub_free(*hub);
        *hub = NULL;
    }
}

/* ---- Joining ---- */

/* libmicrohttpd can hand a socket over only with the status 101, and shuts down every other one
 * that it is done with. So it is left with a descriptor that is no socket. */
static bool take_socket(struct hub *hub, struct outlet *outlet)
{
    struct outlet_link *link = &outlet->link;
    const int given = link->socket;
    link->socket = link->tls != NULL ? given : fcntl(given, F_DUPFD_CLOEXEC, 0);
    if (link->socket < 0) {
        return false;
    }
    if (!listen_to(hub, link->socket, EPOLLOUT | EPOLLRDHUP | EPOLLET,
                   (char *)outlet + IS_OUTLET)) {
        if (link->socket != given) {
            close(link->socket);
        }
        return false;
    }
    if (link->tls == NULL) {
        (void)dup3(hub->wake, given, O_CLOEXEC);
        hub->own_sockets++;
    }
    (void)setsockopt(link->socket, IPPROTO_TCP, TCP_CORK, &(int){0}, sizeof(int));
    (void)setsockopt(link->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    return true;
}

static bool join(struct hub *hub, struct feeds_feed *feed, const struct request_watch_query *asked,
                 struct outlet_link link)
{
    const struct feeds_positions positions = gate_positions_of(asked);
    if (!feeds_can_join(feed, &positions)) {
        return false;
    }
    struct outlet *outlet = kv_alloc(sizeof *outlet + asked->prefix.size);
    *outlet = (struct outlet){{.prefix = kv_slice_of(outlet + 1, asked->prefix.size),
                               .skips_reserved = !asked->all && asked->prefix.size == 0},
                              .link = link,
                              .is_ordered = asked->ordered};
    if (asked->prefix.size > 0) {
        memcpy(outlet + 1, asked->prefix.data, asked->prefix.size);
    }
    if (!take_socket(hub, outlet)) {
        kv_free(outlet);
        return false;
    }
    feeds_step(&hub->feeds, &(struct feeds_event){FEEDS_JOIN, kv_now_us(), feed, &outlet->watcher,
                                                  .positions = &positions});
    return true;
}

bool hub_adopt(struct hub *hub, struct gate_account *account,
               const struct request_watch_query *asked, uint64_t variant, struct outlet_link link)
{
    struct gate_source *spare = NULL;
    pthread_mutex_lock(&hub->mutex);
    struct feeds_choice choice =
        feeds_choose(&hub->feeds, account, variant, gate_slice(asked->prefix));
    if (choice.feed == NULL && hub->feeds.count < FEEDS_MAX) {
        pthread_mutex_unlock(&hub->mutex);
        spare = gate_source_new(account, *asked, choice);
        pthread_mutex_lock(&hub->mutex);
        choice = feeds_choose(&hub->feeds, account, variant, gate_slice(asked->prefix));
    }
    if (choice.feed == NULL && spare != NULL && spare->feed.variant == variant &&
        spare->prefix.size == choice.prefix_size && hub->feeds.count < FEEDS_MAX &&
        listen_to(hub, kv_client_fd(spare->client), EPOLLIN, spare)) {
        const struct feeds_positions positions = gate_positions_of(asked);
        choice.feed = &spare->feed;
        choice.feed->wide = choice.wide;
        spare = NULL;
        feeds_step(&hub->feeds,
                   &(struct feeds_event){FEEDS_OPEN, .feed = choice.feed, .positions = &positions});
        (void)eventfd_write(hub->wake, 1);
    }
    const bool joined = choice.feed != NULL && join(hub, choice.feed, asked, link);
    hold_descriptors(hub);
    pthread_mutex_unlock(&hub->mutex);
    gate_source_destroy(&spare);
    return joined;
}
