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
#include <xxhash.h>

#include "client/gate/access/budget.h"
#include "multicast/base/assert.h"

/* Feeds for exactly one prefix, and all feeds. [HW5] */
#define EXACT_FEEDS_MAX  512
#define FEEDS_MAX        1024

#define EVENTS_BYTES_MAX ((size_t)64 * 1024 * 1024)

/* A feed keeps its events so long for watchers that are about to join. */
#define RECENT_US 1000000

/* A watcher that takes nothing for so long is closed. */
#define BLOCKED_US_MAX 30000000

/* What one turn takes from a feed, and from epoll. */
#define TURN_BYTES_MAX     ((size_t)256 * 1024)
#define TURN_WATCHER_BYTES ((size_t)512)
#define TURN_SOCKETS_MAX   256

/* After so many feeds have ended, the memory of their clients goes back to the system. */
#define UNTRIMMED_FEEDS_MAX 32

#define BUCKETS             1024

/* The first field of what epoll reports. */
enum source { SOURCE_FEED, SOURCE_WATCHER };

struct watcher {
    enum source source;
    struct feed *feed;
    LIST_ENTRY(watcher) in_bucket, in_due;
    TAILQ_ENTRY(watcher) in_hub;
    bool due; /* it is in the hub's list of that name */
    bool skips_reserved;
    uint64_t told_us;
    kv_slice prefix; /* in `room` */
    struct outlet outlet;
    uint8_t room[];
};

LIST_HEAD(watchers, watcher);

struct feed {
    enum source source;
    LIST_ENTRY(feed) in_hub;
    struct gate_account *account;
    kv_client *client;
    struct request_watch listing;
    struct kv_buffer prefix;
    bool wide;
    bool due; /* it may have a change */
    STAILQ_HEAD(, outlet_event) recent;
    uint64_t floor[KV_GROUPS_MAX]; /* for partition i + 1: `recent` is complete from here on */
    uint32_t watcher_count;
    uint32_t by_size[KV_KEY_BYTES_MAX + 1]; /* watchers, by the size of their prefix */
    struct watchers buckets[BUCKETS];       /* by its hash */
};

struct hub {
    struct gate *gate;
    pthread_t thread;
    int epoll, wake;
    atomic_bool stopping;
    pthread_mutex_t mutex; /* of what follows */
    LIST_HEAD(, feed) feeds;
    uint32_t feed_count, untrimmed_feeds;
    TAILQ_HEAD(, watcher) watchers; /* by told_us */
    struct watchers due;            /* they have something to send */
    size_t events_bytes;
    uint64_t look_us; /* when all feeds are next looked at */
};

static size_t common_size(kv_slice a, kv_slice b)
{
    size_t size = 0;
    while (size < a.size && size < b.size && a.data[size] == b.data[size]) {
        size++;
    }
    return size;
}

static struct watchers *bucket_of(struct feed *feed, kv_slice prefix)
{
    return &feed->buckets[XXH3_64bits(prefix.data, prefix.size) % BUCKETS];
}

/* ---- Watchers ---- */

static void make_due(struct hub *hub, struct watcher *watcher)
{
    if (!watcher->due) {
        watcher->due = true;
        LIST_INSERT_HEAD(&hub->due, watcher, in_due);
    }
}

static void offer(struct hub *hub, struct watcher *watcher, struct outlet_event *event)
{
    const bool matches =
        event->key.size == 0 || common_size(watcher->prefix, event->key) == watcher->prefix.size;
    if (!matches || (event->reserved && watcher->skips_reserved)) {
        return;
    }
    outlet_add(&watcher->outlet, event);
    if (watcher->outlet.blocked_us == 0) {
        make_due(hub, watcher);
    }
}

static void tell_positions(struct hub *hub, struct watcher *watcher)
{
    struct outlet_event *event =
        outlet_event_new(watcher->feed->listing.watch, NULL, &hub->events_bytes);
    outlet_add(&watcher->outlet, event);
    outlet_event_release(event);
    make_due(hub, watcher);
}

static void enter_feed(struct hub *hub, struct watcher *watcher, struct feed *feed)
{
    struct watchers *bucket = bucket_of(feed, watcher->prefix);
    struct outlet_event *event = NULL;
    for (uint32_t i = 0; i < KV_GROUPS_MAX; i++) {
        KV_ASSERT(feed->floor[i] <= watcher->outlet.start[i]); /* [HW1] */
    }
    /* [HW2] */
    KV_ASSERT(common_size(kv_buffer_slice(&feed->prefix), watcher->prefix) == feed->prefix.size);
    watcher->feed = feed;
    LIST_INSERT_HEAD(bucket, watcher, in_bucket);
    feed->by_size[watcher->prefix.size]++;
    feed->watcher_count++;
    STAILQ_FOREACH(event, &feed->recent, in_feed)
    {
        offer(hub, watcher, event);
    }
}

static void leave_feed(struct watcher *watcher)
{
    LIST_REMOVE(watcher, in_bucket);
    watcher->feed->by_size[watcher->prefix.size]--;
    watcher->feed->watcher_count--;
}

static void remove_watcher(struct hub *hub, struct watcher *watcher, bool in_order)
{
    if (watcher->due) {
        LIST_REMOVE(watcher, in_due);
    }
    leave_feed(watcher);
    TAILQ_REMOVE(&hub->watchers, watcher, in_hub);
    hub->gate->counters.http_watches--;
    (void)epoll_ctl(hub->epoll, EPOLL_CTL_DEL, watcher->outlet.link.socket, NULL);
    outlet_close(&watcher->outlet, in_order);
    kv_free(watcher);
}

static void flush_watchers(struct hub *hub, uint64_t now_us)
{
    for (struct watcher *watcher = TAILQ_FIRST(&hub->watchers);
         watcher != NULL && watcher->told_us + OUTLET_QUIET_US <= now_us;
         watcher = TAILQ_NEXT(watcher, in_hub)) {
        tell_positions(hub, watcher);
    }
    while (!LIST_EMPTY(&hub->due)) {
        struct watcher *watcher = LIST_FIRST(&hub->due);
        struct outlet *outlet = &watcher->outlet;
        LIST_REMOVE(watcher, in_due);
        watcher->due = false;
        watcher->told_us = now_us;
        TAILQ_REMOVE(&hub->watchers, watcher, in_hub);
        TAILQ_INSERT_TAIL(&hub->watchers, watcher, in_hub);
        if (!outlet_flush(outlet) ||
            (outlet->blocked_us != 0 && outlet->blocked_us + BLOCKED_US_MAX < now_us)) {
            remove_watcher(hub, watcher, /* in_order */ false);
        }
    }
}

/* [HW4] */
static void close_slowest(struct hub *hub)
{
    size_t most_bytes = 0;
    struct watcher *watcher = NULL, *next = NULL;
    TAILQ_FOREACH(watcher, &hub->watchers, in_hub)
    {
        most_bytes = MAX(most_bytes, watcher->outlet.lag_bytes);
    }
    KV_ASSERT(most_bytes > 0);
    for (watcher = TAILQ_FIRST(&hub->watchers); watcher != NULL; watcher = next) {
        next = TAILQ_NEXT(watcher, in_hub);
        if (watcher->outlet.lag_bytes > most_bytes / 2) {
            remove_watcher(hub, watcher, /* in_order */ false);
        }
    }
}

/* ---- Feeds ---- */

static void forget_events(struct feed *feed, uint64_t now_us)
{
    while (!STAILQ_EMPTY(&feed->recent) &&
           STAILQ_FIRST(&feed->recent)->made_us + RECENT_US < now_us) {
        struct outlet_event *event = STAILQ_FIRST(&feed->recent);
        STAILQ_REMOVE_HEAD(&feed->recent, in_feed);
        feed->floor[event->group - 1] = event->after;
        outlet_event_release(event);
    }
}

static void feed_free(struct feed *feed)
{
    forget_events(feed, UINT64_MAX);
    request_watch_close(&feed->listing);
    gate_account_give(feed->account, &feed->client);
    kv_buffer_close(&feed->prefix);
    kv_free(feed);
}

/* Blocks. NULL: it has failed. */
static struct feed *feed_new(struct gate_account *account, struct request_watch_query asked,
                             size_t prefix_size)
{
    struct feed *feed = kv_alloc_zero(1, sizeof *feed);
    feed->account = account;
    feed->due = true;
    STAILQ_INIT(&feed->recent);
    kv_buffer_append(&feed->prefix, asked.prefix.data, prefix_size);
    for (uint32_t i = 0; i < asked.position_count; i++) {
        feed->floor[i] = asked.positions[i].index;
    }
    asked.prefix.size = prefix_size;
    asked.all = true;
    asked.buffer_bytes = 0;
    if (gate_account_take(account, &feed->client) != KV_OK ||
        request_watch_open(&feed->listing, feed->client, &asked) != KV_OK) {
        feed_free(feed);
        return NULL;
    }
    return feed;
}

static void remove_feed(struct hub *hub, struct feed *feed)
{
    for (size_t i = 0; i < BUCKETS; i++) {
        while (!LIST_EMPTY(&feed->buckets[i])) {
            remove_watcher(hub, LIST_FIRST(&feed->buckets[i]), !hub->gate->draining);
        }
    }
    (void)epoll_ctl(hub->epoll, EPOLL_CTL_DEL, kv_client_fd(feed->client), NULL);
    LIST_REMOVE(feed, in_hub);
    hub->feed_count--;
    hub->untrimmed_feeds++;
    feed_free(feed);
}

static void spread(struct hub *hub, struct feed *feed, struct outlet_event *event)
{
    struct watcher *watcher = NULL;
    if (event->key.size == 0) {
        TAILQ_FOREACH(watcher, &hub->watchers, in_hub)
        {
            if (watcher->feed == feed) {
                offer(hub, watcher, event);
            }
        }
        return;
    }
    for (size_t size = 0; size <= MIN(event->key.size, KV_KEY_BYTES_MAX); size++) {
        if (feed->by_size[size] == 0) {
            continue;
        }
        LIST_FOREACH(watcher, bucket_of(feed, kv_slice_of(event->key.data, size)), in_bucket)
        {
            if (watcher->prefix.size == size) {
                offer(hub, watcher, event);
            }
        }
    }
}

static void read_feed(struct hub *hub, struct feed *feed)
{
    /* Many watchers get several events in each send. */
    const size_t end_bytes =
        hub->events_bytes + MAX(TURN_BYTES_MAX, TURN_WATCHER_BYTES * feed->watcher_count);
    while (hub->events_bytes < end_bytes) {
        kv_change change;
        if (request_watch_next(&feed->listing, /* timeout_ms */ 0, &change) !=
            REQUEST_WATCHED_CHANGE) {
            feed->due = kv_client_timeout_ms(feed->client) == 0;
            return;
        }
        struct outlet_event *event =
            outlet_event_new(feed->listing.watch, &change, &hub->events_bytes);
        STAILQ_INSERT_TAIL(&feed->recent, event, in_feed);
        spread(hub, feed, event);
    }
    feed->due = true;
}

/* [HW1] */
static bool can_join(const struct feed *feed, const kv_watch_position *positions, uint32_t count)
{
    for (uint32_t i = 0; i < KV_GROUPS_MAX; i++) {
        if (feed->floor[i] > (i < count ? positions[i].index : 0)) {
            return false;
        }
    }
    return true;
}

/* A watcher with queued events moves later, because their ids depend on its start. */
static void move_watchers(struct hub *hub, struct feed *from, struct feed *to)
{
    kv_watch_position positions[KV_GROUPS_MAX];
    const uint32_t count = kv_watch_positions(from->listing.watch, positions, KV_GROUPS_MAX);
    if (!can_join(to, positions, count)) {
        return;
    }
    for (size_t i = 0; i < BUCKETS; i++) {
        struct watcher *next = NULL;
        for (struct watcher *watcher = LIST_FIRST(&from->buckets[i]); watcher != NULL;
             watcher = next) {
            next = LIST_NEXT(watcher, in_bucket);
            if (watcher->outlet.lag_bytes == 0) {
                leave_feed(watcher);
                outlet_advance(&watcher->outlet, positions, count);
                enter_feed(hub, watcher, to);
            }
        }
    }
}

/* [HW5] A wide feed covers all older feeds of its account, which follow it in the list. */
static void merge_into(struct hub *hub, struct feed *wide)
{
    for (struct feed *feed = LIST_NEXT(wide, in_hub); feed != NULL;
         feed = LIST_NEXT(feed, in_hub)) {
        if (feed->account == wide->account) {
            KV_ASSERT(common_size(kv_buffer_slice(&feed->prefix), kv_buffer_slice(&wide->prefix)) ==
                      wide->prefix.size);
            move_watchers(hub, feed, wide);
        }
    }
}

/* ---- The thread ---- */

static void on_socket(struct hub *hub, const struct epoll_event *ready)
{
    const enum source *source = ready->data.ptr;
    if (source == NULL) {
        (void)eventfd_read(hub->wake, &(eventfd_t){0});
    } else if (*source == SOURCE_FEED) {
        ((struct feed *)ready->data.ptr)->due = true;
    } else if ((ready->events & (EPOLLHUP | EPOLLERR)) != 0) {
        remove_watcher(hub, ready->data.ptr, /* in_order */ false);
    } else if ((ready->events & EPOLLRDHUP) != 0) {
        tell_positions(hub, ready->data.ptr); /* only a peer that has gone resets the connection */
    } else {
        make_due(hub, ready->data.ptr);
    }
}

/* Returns whether a feed may have more. */
static bool turn(struct hub *hub)
{
    const uint64_t now_us = kv_now_us();
    const bool looks = now_us >= hub->look_us;
    const bool ends = hub->stopping || hub->gate->draining || hub->gate->stopping;
    bool more = false;
    struct feed *feed = NULL, *next = NULL;
    if (looks) {
        hub->look_us = now_us + UINT64_C(1000) * GATE_LOOK_MS;
    }
    for (feed = LIST_FIRST(&hub->feeds); feed != NULL; feed = next) {
        next = LIST_NEXT(feed, in_hub);
        if (ends || !gate_account_check(feed->account, feed->client) ||
            feed->listing.status != KV_OK || feed->watcher_count == 0) {
            remove_feed(hub, feed);
        } else if (feed->due || looks) {
            if (looks && feed->wide) {
                merge_into(hub, feed);
            }
            read_feed(hub, feed);
            more = more || feed->due;
        }
    }
    flush_watchers(hub, now_us);
    const size_t bytes_max = gate_capped(hub->gate, EVENTS_BYTES_MAX);
    LIST_FOREACH(feed, &hub->feeds, in_hub)
    {
        forget_events(feed, hub->events_bytes > bytes_max ? UINT64_MAX : now_us);
    }
    while (hub->events_bytes > bytes_max) {
        close_slowest(hub);
    }
    if (hub->untrimmed_feeds > UNTRIMMED_FEEDS_MAX) {
        hub->untrimmed_feeds = 0;
        (void)malloc_trim(0);
    }
    return more;
}

static void *run(void *context)
{
    struct hub *hub = context;
    struct epoll_event ready[TURN_SOCKETS_MAX];
    int wait_ms = -1;
    while (!hub->stopping) {
        const int count = epoll_wait(hub->epoll, ready, TURN_SOCKETS_MAX, wait_ms);
        pthread_mutex_lock(&hub->mutex);
        for (int i = 0; i < count; i++) {
            on_socket(hub, &ready[i]);
        }
        wait_ms = turn(hub) ? 0 : GATE_LOOK_MS;
        wait_ms = hub->feed_count == 0 ? -1 : wait_ms;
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
                        .wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
    TAILQ_INIT(&hub->watchers);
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
        (void)turn(*hub);
        KV_ASSERT((*hub)->events_bytes == 0);
        hub_free(*hub);
        *hub = NULL;
    }
}

/* ---- Joining ---- */

struct choice {
    struct feed *feed; /* NULL: a new one is needed, as the other fields say */
    bool wide;
    size_t prefix_size;
};

static struct choice choose_feed(const struct hub *hub, const struct gate_account *account,
                                 kv_slice prefix)
{
    struct choice choice = {.wide = hub->feed_count >= gate_scaled(hub->gate, EXACT_FEEDS_MAX),
                            .prefix_size = prefix.size};
    struct feed *feed = NULL;
    LIST_FOREACH(feed, &hub->feeds, in_hub)
    {
        if (feed->account != account) {
            continue;
        }
        const size_t common = common_size(kv_buffer_slice(&feed->prefix), prefix);
        if (common == feed->prefix.size && (feed->wide || common == prefix.size)) {
            return (struct choice){.feed = feed};
        }
        choice.wide = choice.wide || feed->wide;
        choice.prefix_size = MIN(choice.prefix_size, common);
    }
    return choice.wide ? choice : (struct choice){.prefix_size = prefix.size};
}

/* libmicrohttpd can hand a socket over only with the status 101, and shuts down every other one
 * that it is done with. So it is left with a descriptor that is no socket. */
static bool take_socket(struct hub *hub, struct watcher *watcher)
{
    struct outlet_link *link = &watcher->outlet.link;
    const int given = link->socket;
    link->socket = link->tls != NULL ? given : fcntl(given, F_DUPFD_CLOEXEC, 0);
    if (link->socket < 0) {
        return false;
    }
    if (!listen_to(hub, link->socket, EPOLLOUT | EPOLLRDHUP | EPOLLET, watcher)) {
        if (link->socket != given) {
            close(link->socket);
        }
        return false;
    }
    if (link->tls == NULL) {
        (void)dup3(hub->wake, given, O_CLOEXEC);
    }
    (void)setsockopt(link->socket, IPPROTO_TCP, TCP_CORK, &(int){0}, sizeof(int));
    (void)setsockopt(link->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    return true;
}

static bool join(struct hub *hub, struct feed *feed, const struct request_watch_query *asked,
                 struct outlet_link link)
{
    struct watcher *watcher = kv_alloc(sizeof *watcher + asked->prefix.size);
    *watcher = (struct watcher){.source = SOURCE_WATCHER,
                                .skips_reserved = !asked->all && asked->prefix.size == 0,
                                .told_us = kv_now_us(),
                                .prefix = {watcher->room, asked->prefix.size},
                                .outlet.link = link};
    if (asked->prefix.size > 0) {
        memcpy(watcher->room, asked->prefix.data, asked->prefix.size);
    }
    if (!take_socket(hub, watcher)) {
        kv_free(watcher);
        return false;
    }
    TAILQ_INSERT_TAIL(&hub->watchers, watcher, in_hub);
    outlet_advance(&watcher->outlet, asked->positions, asked->position_count);
    enter_feed(hub, watcher, feed);
    return true;
}

bool hub_adopt(struct hub *hub, struct gate_account *account,
               const struct request_watch_query *asked, struct outlet_link link)
{
    struct feed *spare = NULL;
    pthread_mutex_lock(&hub->mutex);
    struct choice choice = choose_feed(hub, account, gate_slice(asked->prefix));
    if (choice.feed == NULL && hub->feed_count < FEEDS_MAX) {
        pthread_mutex_unlock(&hub->mutex);
        spare = feed_new(account, *asked, choice.prefix_size);
        pthread_mutex_lock(&hub->mutex);
        choice = choose_feed(hub, account, gate_slice(asked->prefix));
    }
    struct feed *feed = choice.feed;
    if (feed == NULL && spare != NULL && spare->prefix.size == choice.prefix_size &&
        hub->feed_count < FEEDS_MAX &&
        listen_to(hub, kv_client_fd(spare->client), EPOLLIN, spare)) {
        feed = spare;
        feed->wide = choice.wide;
        spare = NULL;
        LIST_INSERT_HEAD(&hub->feeds, feed, in_hub);
        hub->feed_count++;
        (void)eventfd_write(hub->wake, 1);
    }
    const bool joined = feed != NULL && can_join(feed, asked->positions, asked->position_count) &&
                        join(hub, feed, asked, link);
    pthread_mutex_unlock(&hub->mutex);
    if (spare != NULL) {
        feed_free(spare);
    }
    return joined;
}
