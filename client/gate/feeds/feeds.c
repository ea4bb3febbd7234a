/* SPDX-License-Identifier: Apache-2.0 */
/* feeds: see the header. */
#include "client/gate/feeds/feeds.h"

#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "partition/command/range.h"

/* A feed keeps its items so long for watchers that are about to join. */
#define RECENT_US 1000000

/* A watcher that takes nothing for so long is closed. */
#define BLOCKED_US_MAX 30000000

/* A pointer in a queue, with the queue's spare room. */
#define REFERENCE_BYTES (4 * sizeof(void *))

static size_t common_size(kv_slice a, kv_slice b)
{
    size_t size = 0;
    while (size < a.size && size < b.size && a.data[size] == b.data[size]) {
        size++;
    }
    return size;
}

static bool begins_with(kv_slice bytes, kv_slice prefix)
{
    return common_size(bytes, prefix) == prefix.size;
}

static void raise_to(struct feeds_positions *positions, const uint64_t *other, uint32_t count)
{
    positions->count = MAX(positions->count, count);
    for (uint32_t i = 0; i < count; i++) {
        positions->of[i] = MAX(positions->of[i], other[i]);
    }
}

/* ---- Items ---- */

static kv_slice copy_to(uint8_t **room, kv_slice bytes)
{
    const kv_slice copy = kv_slice_of(*room, bytes.size);
    if (bytes.size > 0) {
        memcpy(*room, bytes.data, bytes.size);
    }
    *room += bytes.size;
    return copy;
}

static struct feeds_change copy_change(uint8_t **room, struct feeds_change change)
{
    change.key = copy_to(room, change.key);
    change.data = copy_to(room, change.data);
    return change;
}

/* The caller has one reference. */
static struct feeds_item *item_new(struct feeds *feeds, const struct feeds_feed *feed,
                                   const struct feeds_event *event)
{
    const uint32_t count = feed->positions.count;
    size_t bytes = sizeof(struct feeds_item) + count * sizeof(uint64_t) + event->change.key.size +
                   event->change.data.size + feed->exceptions.size;
    for (uint32_t i = 0; i < event->part_count; i++) {
        bytes += sizeof event->parts[i] + event->parts[i].key.size + event->parts[i].data.size;
    }
    struct feeds_item *item = kv_alloc(bytes);
    struct feeds_change *parts = (void *)(item->positions + count);
    uint8_t *room = (uint8_t *)(parts + event->part_count);
    *item = (struct feeds_item){.parts = parts,
                                .part_count = event->part_count,
                                .references = 1,
                                .position_count = count,
                                .bytes = bytes,
                                .made_us = event->now_us};
    item->change = copy_change(&room, event->change);
    item->exceptions = copy_to(&room, kv_buffer_slice(&feed->exceptions));
    for (uint32_t i = 0; i < event->part_count; i++) {
        parts[i] = copy_change(&room, event->parts[i]);
    }
    memcpy(item->positions, feed->positions.of, count * sizeof(uint64_t));
    feeds->bytes += bytes + REFERENCE_BYTES;
    return item;
}

/* An item stands for its parts, or else for its own change. */
static const struct feeds_change *changes_of(const struct feeds_item *item,
                                             const struct feeds_change **ret_end)
{
    *ret_end = item->part_count > 0 ? item->parts + item->part_count : &item->change + 1;
    return item->part_count > 0 ? item->parts : &item->change;
}

static void release(struct feeds *feeds, struct feeds_item *item)
{
    KV_ASSERT(item->references > 0);
    feeds->bytes -= REFERENCE_BYTES;
    item->references--;
    if (item->references == 0) {
        feeds->bytes -= item->bytes;
        kv_free(item);
    }
}

static struct feeds_item *first_of(const struct feeds_watcher *watcher)
{
    struct feeds_item *item = NULL;
    KV_ASSERT(watcher->lag_bytes > 0);
    memcpy((void *)&item, watcher->queue.data + watcher->taken, sizeof(void *));
    return item;
}

const struct feeds_item *feeds_first(const struct feeds_watcher *watcher)
{
    return first_of(watcher);
}

/* [HW3] An id takes the higher of the feed's and the watcher's positions. */
void feeds_id_of_first(const struct feeds_watcher *watcher, struct feeds_positions *ret)
{
    const struct feeds_item *item = first_of(watcher);
    *ret = watcher->start;
    raise_to(ret, item->positions, item->position_count);
}

static void drop_first(struct feeds *feeds, struct feeds_watcher *watcher)
{
    struct feeds_item *item = first_of(watcher);
    watcher->lag_bytes -= item->bytes;
    release(feeds, item);
    watcher->taken += sizeof(void *);
    if (2 * watcher->taken >= watcher->queue.size) {
        watcher->queue.size -= watcher->taken;
        memmove(watcher->queue.data, watcher->queue.data + watcher->taken, watcher->queue.size);
        watcher->taken = 0;
    }
}

/* ---- Watchers ---- */

static struct feeds_watchers *bucket_of(struct feeds_feed *feed, kv_slice prefix)
{
    return &feed->buckets[XXH3_64bits(prefix.data, prefix.size) % FEEDS_BUCKETS];
}

static void make_due(struct feeds *feeds, struct feeds_watcher *watcher)
{
    if (!watcher->due) {
        watcher->due = true;
        LIST_INSERT_HEAD(&feeds->due, watcher, in_due);
    }
}

static void enqueue(struct feeds *feeds, struct feeds_watcher *watcher, struct feeds_item *item)
{
    item->references++;
    feeds->bytes += REFERENCE_BYTES;
    watcher->lag_bytes += item->bytes;
    kv_buffer_append(&watcher->queue, (const void *)&item, sizeof(void *));
}

bool feeds_wants(const struct feeds_watcher *watcher, const struct feeds_change *change)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    if (change->group == 0) {
        return true;
    }
    const bool matches = change->is_range
                             ? wire_range_meets((struct wire_range){change->key, change->data},
                                                wire_range_of_prefix(watcher->prefix, room))
                             : change->key.size == 0 || begins_with(change->key, watcher->prefix);
    const bool is_new = change->after > watcher->start.of[change->group - 1];
    return matches && is_new && !(change->reserved && watcher->skips_reserved);
}

static void give(struct feeds *feeds, struct feeds_watcher *watcher, struct feeds_item *item)
{
    enqueue(feeds, watcher, item);
    if (watcher->blocked_us == 0) {
        make_due(feeds, watcher);
    }
}

/* [HW6] The item is the newest one, and a watcher gets it once. */
static void offer(struct feeds *feeds, struct feeds_watcher *watcher, struct feeds_item *item,
                  const struct feeds_change *change)
{
    if (watcher->offered != feeds->changes && feeds_wants(watcher, change)) {
        watcher->offered = feeds->changes;
        give(feeds, watcher, item);
    }
}

static void offer_recent(struct feeds *feeds, struct feeds_watcher *watcher,
                         struct feeds_item *item)
{
    const struct feeds_change *end = NULL;
    for (const struct feeds_change *change = changes_of(item, &end); change < end; change++) {
        const bool is_news = change->group == 0 && !change->ends;
        if (!is_news && feeds_wants(watcher, change)) {
            give(feeds, watcher, item);
            return;
        }
    }
}

static void tell_positions(struct feeds *feeds, struct feeds_watcher *watcher, uint64_t now_us)
{
    struct feeds_item *item =
        item_new(feeds, watcher->feed, &(struct feeds_event){.now_us = now_us});
    enqueue(feeds, watcher, item);
    release(feeds, item);
    make_due(feeds, watcher);
}

/* [HW1] The feed must still have all that the watcher lacks. */
bool feeds_can_join(const struct feeds_feed *feed, const struct feeds_positions *positions)
{
    for (uint32_t i = 0; i < feed->floor.count; i++) {
        if (feed->floor.of[i] > positions->of[i]) {
            return false;
        }
    }
    return true;
}

static void enter_feed(struct feeds *feeds, struct feeds_watcher *watcher, struct feeds_feed *feed,
                       const struct feeds_positions *positions)
{
    struct feeds_watchers *bucket = bucket_of(feed, watcher->prefix);
    struct feeds_item *item = NULL;
    KV_ASSERT(watcher->lag_bytes == 0); /* [HW3] the ids of queued items would skip them */
    raise_to(&watcher->start, positions->of, positions->count);
    /* [HW1] The feed must still have all that the watcher lacks. */
    KV_ASSERT(feeds_can_join(feed, &watcher->start));
    /* [HW2] The feed covers the watcher's prefix. */
    KV_ASSERT(begins_with(watcher->prefix, feed->prefix));
    watcher->feed = feed;
    LIST_INSERT_HEAD(bucket, watcher, in_bucket);
    feed->by_size[watcher->prefix.size]++;
    feed->watcher_count++;
    STAILQ_FOREACH(item, &feed->recent, in_feed)
    {
        offer_recent(feeds, watcher, item);
    }
}

static void leave_feed(struct feeds_watcher *watcher)
{
    LIST_REMOVE(watcher, in_bucket);
    watcher->feed->by_size[watcher->prefix.size]--;
    watcher->feed->watcher_count--;
    watcher->feed = NULL;
}

static void close_watcher(struct feeds *feeds, struct feeds_watcher *watcher, bool in_order)
{
    if (watcher->due) {
        LIST_REMOVE(watcher, in_due);
    }
    leave_feed(watcher);
    TAILQ_REMOVE(&feeds->watchers, watcher, in_core);
    while (watcher->lag_bytes > 0) {
        drop_first(feeds, watcher);
    }
    kv_buffer_close(&watcher->queue);
    watcher->in_order = in_order && watcher->blocked_us == 0;
    LIST_INSERT_HEAD(&feeds->closed, watcher, in_due);
}

static void on_sent(struct feeds *feeds, const struct feeds_event *event)
{
    struct feeds_watcher *watcher = event->watcher;
    watcher->told_us = event->now_us;
    TAILQ_REMOVE(&feeds->watchers, watcher, in_core);
    TAILQ_INSERT_TAIL(&feeds->watchers, watcher, in_core);
    if (!event->blocked) {
        KV_ASSERT(watcher->lag_bytes == 0);
        watcher->blocked_us = 0;
        kv_buffer_close(&watcher->queue);
    } else if (event->moved || watcher->blocked_us == 0) {
        watcher->blocked_us = event->now_us;
    } else if (watcher->blocked_us + BLOCKED_US_MAX < event->now_us) {
        close_watcher(feeds, watcher, /* in_order */ false);
    }
}

/* ---- Feeds ---- */

static void raise_floor(struct feeds_feed *feed, const struct feeds_change *change)
{
    if (change->group != 0) {
        uint64_t *floor = &feed->floor.of[change->group - 1];
        feed->floor.count = MAX(feed->floor.count, change->group);
        /* A gap of a restored cluster may go back. */
        *floor =
            change->key.size == 0 && !change->is_range ? change->after : MAX(*floor, change->after);
    }
}

static void forget_items(struct feeds *feeds, struct feeds_feed *feed, uint64_t now_us)
{
    while (!STAILQ_EMPTY(&feed->recent) &&
           STAILQ_FIRST(&feed->recent)->made_us + RECENT_US < now_us) {
        struct feeds_item *item = STAILQ_FIRST(&feed->recent);
        STAILQ_REMOVE_HEAD(&feed->recent, in_feed);
        const struct feeds_change *end = NULL;
        for (const struct feeds_change *change = changes_of(item, &end); change < end; change++) {
            raise_floor(feed, change);
        }
        release(feeds, item);
    }
}

static void end_feed(struct feeds *feeds, struct feeds_feed *feed, bool in_order)
{
    for (size_t i = 0; i < FEEDS_BUCKETS; i++) {
        while (!LIST_EMPTY(&feed->buckets[i])) {
            close_watcher(feeds, LIST_FIRST(&feed->buckets[i]), in_order);
        }
    }
    forget_items(feeds, feed, UINT64_MAX);
    kv_buffer_close(&feed->exceptions);
    LIST_REMOVE(feed, in_core);
    LIST_INSERT_HEAD(&feeds->ended, feed, in_core);
    feeds->count--;
    KV_ASSERT(feeds->count > 0 || feeds->bytes == 0);
}

static void spread(struct feeds *feeds, struct feeds_feed *feed, struct feeds_item *item,
                   const struct feeds_change *change)
{
    const kv_slice key = change->key;
    struct feeds_watcher *watcher = NULL;
    if (key.size == 0 || change->is_range) {
        TAILQ_FOREACH(watcher, &feeds->watchers, in_core)
        {
            if (watcher->feed == feed) {
                offer(feeds, watcher, item, change);
            }
        }
        return;
    }
    for (size_t size = 0; size <= MIN(key.size, KV_KEY_BYTES_MAX); size++) {
        if (feed->by_size[size] == 0) {
            continue;
        }
        LIST_FOREACH(watcher, bucket_of(feed, kv_slice_of(key.data, size)), in_bucket)
        {
            if (watcher->prefix.size == size) {
                offer(feeds, watcher, item, change);
            }
        }
    }
}

static void on_moved(const struct feeds_event *event)
{
    struct feeds_feed *feed = event->feed;
    feed->positions = *event->positions;
    feed->held_bytes = event->held_bytes;
    feed->is_stalled = event->is_stalled;
    kv_buffer_clear(&feed->exceptions);
    kv_buffer_append(&feed->exceptions, event->exceptions.data, event->exceptions.size);
}

static void on_change(struct feeds *feeds, const struct feeds_event *event)
{
    on_moved(event);
    struct feeds_item *item = item_new(feeds, event->feed, event);
    const struct feeds_change *end = NULL;
    STAILQ_INSERT_TAIL(&event->feed->recent, item, in_feed);
    feeds->changes++;
    for (const struct feeds_change *change = changes_of(item, &end); change < end; change++) {
        KV_ASSERT(change->group <= KV_GROUPS_MAX);
        spread(feeds, event->feed, item, change);
    }
}

/* A watcher with queued items moves later, because their ids depend on its start. */
static void move_watchers(struct feeds *feeds, struct feeds_feed *from, struct feeds_feed *to)
{
    KV_ASSERT(begins_with(from->prefix, to->prefix)); /* [HW5] feeds merge into a wider one */
    if (from->exceptions.size > 0 || from->is_stalled || to->is_stalled ||
        !feeds_can_join(to, &from->positions)) {
        return;
    }
    for (size_t i = 0; i < FEEDS_BUCKETS; i++) {
        struct feeds_watcher *next = LIST_FIRST(&from->buckets[i]);
        while (next != NULL) {
            struct feeds_watcher *watcher = next;
            next = LIST_NEXT(watcher, in_bucket);
            if (watcher->lag_bytes == 0) {
                leave_feed(watcher);
                enter_feed(feeds, watcher, to, &from->positions);
            }
        }
    }
}

/* [HW5] A wide feed covers all older feeds of its user, which follow it in the list. */
static void look(struct feeds *feeds, uint64_t now_us)
{
    struct feeds_feed *wide = NULL;
    LIST_FOREACH(wide, &feeds->open, in_core)
    {
        for (struct feeds_feed *feed = LIST_NEXT(wide, in_core); wide->wide && feed != NULL;
             feed = LIST_NEXT(feed, in_core)) {
            if (feed->user == wide->user && feed->variant == wide->variant) {
                move_watchers(feeds, feed, wide);
            }
        }
    }
    for (struct feeds_watcher *watcher = TAILQ_FIRST(&feeds->watchers);
         watcher != NULL && watcher->told_us + FEEDS_QUIET_US <= now_us;
         watcher = TAILQ_NEXT(watcher, in_core)) {
        tell_positions(feeds, watcher, now_us);
    }
}

static void close_slowest(struct feeds *feeds)
{
    size_t most_bytes = 0;
    struct feeds_watcher *watcher = NULL, *next = NULL;
    TAILQ_FOREACH(watcher, &feeds->watchers, in_core)
    {
        most_bytes = MAX(most_bytes, watcher->lag_bytes);
    }
    KV_ASSERT(most_bytes > 0); /* [HW4] nothing else holds an item */
    for (watcher = TAILQ_FIRST(&feeds->watchers); watcher != NULL; watcher = next) {
        next = TAILQ_NEXT(watcher, in_core);
        if (watcher->lag_bytes > most_bytes / 2) {
            close_watcher(feeds, watcher, /* in_order */ false);
        }
    }
}

/* [HW6] Feeds may hold back half of the limit. Return how much they do. */
static size_t trim_held(struct feeds *feeds)
{
    for (;;) {
        struct feeds_feed *fullest = LIST_FIRST(&feeds->open);
        struct feeds_feed *feed = NULL;
        size_t held_bytes = 0;
        LIST_FOREACH(feed, &feeds->open, in_core)
        {
            held_bytes += feed->held_bytes;
            fullest = feed->held_bytes > fullest->held_bytes ? feed : fullest;
        }
        if (held_bytes <= feeds->limits.bytes / 2) {
            return held_bytes;
        }
        end_feed(feeds, fullest, /* in_order */ true);
    }
}

/* [HW4] The slowest watchers are closed, so that no feed waits. */
static void trim(struct feeds *feeds, uint64_t now_us)
{
    const size_t bytes_max = feeds->limits.bytes - trim_held(feeds);
    struct feeds_feed *next = LIST_FIRST(&feeds->open);
    while (next != NULL) {
        struct feeds_feed *feed = next;
        next = LIST_NEXT(feed, in_core);
        forget_items(feeds, feed, now_us);
        if (feed->watcher_count == 0) {
            end_feed(feeds, feed, /* in_order */ true);
        }
    }
    for (next = LIST_FIRST(&feeds->open); next != NULL && feeds->bytes > bytes_max;
         next = LIST_NEXT(next, in_core)) {
        forget_items(feeds, next, UINT64_MAX);
    }
    while (feeds->bytes > bytes_max) {
        close_slowest(feeds);
    }
}

struct feeds_choice feeds_choose(const struct feeds *feeds, const void *user, uint64_t variant,
                                 kv_slice prefix)
{
    struct feeds_choice choice = {.wide = feeds->count >= feeds->limits.exact_feeds,
                                  .prefix_size = prefix.size};
    struct feeds_feed *feed = NULL;
    LIST_FOREACH(feed, &feeds->open, in_core)
    {
        if (feed->user != user || feed->variant != variant) {
            continue;
        }
        const size_t common = common_size(feed->prefix, prefix);
        if (common == feed->prefix.size && (feed->wide || common == prefix.size)) {
            return (struct feeds_choice){.feed = feed};
        }
        choice.wide = choice.wide || feed->wide;
        choice.prefix_size = MIN(choice.prefix_size, common);
    }
    return choice.wide ? choice : (struct feeds_choice){.prefix_size = prefix.size};
}

/* ---- Steps ---- */

void feeds_init(struct feeds *feeds, struct feeds_limits limits)
{
    *feeds = (struct feeds){.limits = limits};
    TAILQ_INIT(&feeds->watchers);
}

void feeds_step(struct feeds *feeds, const struct feeds_event *event)
{
    struct feeds_feed *feed = event->feed;
    struct feeds_watcher *watcher = event->watcher;
    KV_ASSERT(watcher == NULL || (watcher->feed == NULL) == (event->kind == FEEDS_JOIN));
    switch (event->kind) {
    case FEEDS_OPEN:
        STAILQ_INIT(&feed->recent);
        feed->floor = *event->positions;
        feed->positions = *event->positions;
        LIST_INSERT_HEAD(&feeds->open, feed, in_core);
        feeds->count++;
        break;
    case FEEDS_CHANGE:
        on_change(feeds, event);
        break;
    case FEEDS_MOVED:
        on_moved(event);
        break;
    case FEEDS_END:
        end_feed(feeds, feed, event->in_order);
        break;
    case FEEDS_JOIN:
        watcher->told_us = event->now_us;
        TAILQ_INSERT_TAIL(&feeds->watchers, watcher, in_core);
        enter_feed(feeds, watcher, feed, event->positions);
        break;
    case FEEDS_WRITABLE:
        make_due(feeds, watcher);
        break;
    case FEEDS_PROBE:
        tell_positions(feeds, watcher, event->now_us);
        break;
    case FEEDS_TAKEN:
        drop_first(feeds, watcher);
        break;
    case FEEDS_SENT:
        on_sent(feeds, event);
        break;
    case FEEDS_LEAVE:
        close_watcher(feeds, watcher, /* in_order */ false);
        break;
    case FEEDS_LOOK:
        look(feeds, event->now_us);
        break;
    case FEEDS_TRIM:
        trim(feeds, event->now_us);
        break;
    }
}

bool feeds_next_effect(struct feeds *feeds, struct feeds_effect *ret)
{
    const bool sends = !LIST_EMPTY(&feeds->due);
    struct feeds_watcher *watcher = sends ? LIST_FIRST(&feeds->due) : LIST_FIRST(&feeds->closed);
    struct feeds_feed *feed = LIST_FIRST(&feeds->ended);
    if (watcher != NULL) {
        LIST_REMOVE(watcher, in_due);
        watcher->due = false;
        *ret = (struct feeds_effect){sends ? FEEDS_SEND : FEEDS_CLOSE_WATCHER, watcher,
                                     .in_order = watcher->in_order};
    } else if (feed != NULL) {
        LIST_REMOVE(feed, in_core);
        *ret = (struct feeds_effect){FEEDS_CLOSE_FEED, .feed = feed};
    }
    return watcher != NULL || feed != NULL;
}

void feeds_check(const struct feeds *feeds)
{
    const struct feeds_feed *feed = NULL;
    const struct feeds_watcher *watcher = NULL;
    uint32_t feed_count = 0, watcher_count = 0;
    LIST_FOREACH(feed, &feeds->open, in_core)
    {
        feed_count++;
        watcher_count += feed->watcher_count;
    }
    TAILQ_FOREACH(watcher, &feeds->watchers, in_core)
    {
        watcher_count--;
        /* [HW2] The feed covers the watcher's prefix. */
        KV_ASSERT(begins_with(watcher->prefix, watcher->feed->prefix));
        /* [HW4] A watcher lags only by stored items. */
        KV_ASSERT(watcher->lag_bytes <= feeds->bytes);
        KV_ASSERT((watcher->lag_bytes > 0) == (watcher->taken < watcher->queue.size));
    }
    KV_ASSERT(feed_count == feeds->count && watcher_count == 0);
}
