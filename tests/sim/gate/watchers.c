/* SPDX-License-Identifier: Apache-2.0 */
/* watchers: see the header. It drives the core as hub.c does, with so low limits that feeds merge
 * and slow watchers are closed. */
#include "tests/sim/gate/watchers.h"

#include <stdlib.h>
#include <string.h>

#include "client/gate/access/source.h"
#include "tests/sim/node/operator.h"

#define WATCHERS 5
#define TURN_US  (50 * OS_MS)

/* The library reports a gap only after it has asked all nodes, paused, and asked again. The real
 * gateway keeps its watch open meanwhile; here a watcher waits that long only at the end. */
#define GAP_US (500 * OS_MS)

struct watcher {
    struct feeds_watcher core; /* first: effects name it by that */
    const char *prefix;
    struct feeds_positions id;       /* the position to resume at; without a count: now */
    uint64_t seen[WATCHED_COUNTERS]; /* 0: any value may come next */
    bool joined;
    uint64_t idle_until; /* until then the watcher neither reads nor reconnects */
};

static struct {
    struct gate *gate;
    struct feeds feeds;
    struct watcher all[WATCHERS];
    const uint64_t *last_values; /* NULL: the counters still grow */
    uint64_t finish_by;
} watchers;

const char *watchers_key(uint32_t counter)
{
    static const char *const keys[WATCHED_COUNTERS] = {"count/a0", "count/a1", "count/b"};
    return keys[counter];
}

static void step(struct feeds_event event)
{
    event.now_us = kv_now_us();
    feeds_step(&watchers.feeds, &event);
    feeds_check(&watchers.feeds);
}

/* A gap has no key. */
static void see(struct watcher *watcher, kv_slice key, uint64_t value)
{
    for (uint32_t i = 0; i < WATCHED_COUNTERS; i++) {
        if (key.size == 0) {
            watcher->seen[i] = 0;
        } else if (kv_slice_equal(key, kv_slice_of_text(watchers_key(i)))) {
            if (strncmp(watchers_key(i), watcher->prefix, strlen(watcher->prefix)) != 0 ||
                (watcher->seen[i] != 0 && value != watcher->seen[i] + 1)) {
                os_fail("watchers", "a watcher of %s sees %s go from %u to %u", watcher->prefix,
                        watchers_key(i), (unsigned)watcher->seen[i], (unsigned)value);
            }
            watcher->seen[i] = value;
        }
    }
}

static void take_first(struct watcher *watcher)
{
    const struct feeds_change *change = &feeds_first(&watcher->core)->change;
    if (change->group != 0) {
        json_t *json = json_loadb((const char *)change->data.data, change->data.size, 0, NULL);
        const char *value = json_string_value(json_object_get(json, "value"));
        see(watcher, change->key, value == NULL ? 0 : strtoull(value, NULL, 10));
        json_decref(json);
        os_count(COUNT_GATE_EVENTS);
    }
    feeds_id_of_first(&watcher->core, &watcher->id);
    step((struct feeds_event){FEEDS_TAKEN, .watcher = &watcher->core});
}

static void run_effects(void)
{
    struct feeds_effect effect;
    while (feeds_next_effect(&watchers.feeds, &effect)) {
        struct watcher *watcher = (struct watcher *)effect.watcher;
        struct gate_source *source = (struct gate_source *)effect.feed;
        switch (effect.kind) {
        case FEEDS_SEND:
            while (watcher->core.lag_bytes > 0 && os.now >= watcher->idle_until) {
                take_first(watcher);
            }
            step((struct feeds_event){FEEDS_SENT, .watcher = &watcher->core,
                                      .blocked = watcher->core.lag_bytes > 0});
            break;
        case FEEDS_CLOSE_WATCHER:
            watcher->joined = false;
            break;
        case FEEDS_CLOSE_FEED:
            gate_source_destroy(&source);
            break;
        }
    }
}

static struct request_watch_query query_of(const struct watcher *watcher)
{
    struct request_watch_query query = {kv_bytes_of(watcher->prefix, strlen(watcher->prefix)),
                                        .timeout_ms = watchers.gate->timeout_ms,
                                        .position_count = watcher->id.count};
    for (uint32_t i = 0; i < watcher->id.count; i++) {
        query.positions[i] = (kv_watch_position){.group = i + 1, .index = watcher->id.of[i]};
    }
    return query;
}

/* On a watch of its own, as http_watch.c does until a feed takes the watcher. */
static void catch_up(struct watcher *watcher)
{
    struct request_watch_query query = query_of(watcher);
    struct request_watch listing = {0};
    kv_client *client = NULL;
    kv_change change;
    const int patience_ms = watchers.last_values == NULL ? TURN_US / OS_MS : GAP_US / OS_MS;
    if (gate_account_take(watchers.gate->anonymous, &client) == KV_OK &&
        request_watch_open(&listing, client, &query) == KV_OK) {
        while (request_watch_next(&listing, patience_ms, &change) == REQUEST_WATCHED_CHANGE) {
            const struct world_text value =
                world_format("%.*s", (int)change.value.size,
                             change.value.size == 0 ? "" : (const char *)change.value.data);
            see(watcher, gate_slice(change.key), strtoull(value.of, NULL, 10));
        }
        query.position_count = kv_watch_positions(listing.watch, query.positions, KV_GROUPS_MAX);
        watcher->id = gate_positions_of(&query);
    }
    request_watch_close(&listing);
    gate_account_give(watchers.gate->anonymous, &client);
}

static void join(struct watcher *watcher)
{
    const kv_slice prefix = kv_slice_of_text(watcher->prefix);
    struct feeds_choice choice = feeds_choose(&watchers.feeds, watchers.gate->anonymous, 0, prefix);
    if (watcher->id.count == 0 || os_one_in(4) ||
        (choice.feed != NULL && !feeds_can_join(choice.feed, &watcher->id))) {
        catch_up(watcher);
    }
    if (choice.feed == NULL && watcher->id.count > 0) {
        choice.feed = (struct feeds_feed *)gate_source_new(watchers.gate->anonymous,
                                                           query_of(watcher), choice);
        if (choice.feed != NULL) {
            step((struct feeds_event){FEEDS_OPEN, .feed = choice.feed, .positions = &watcher->id});
        }
    }
    if (choice.feed != NULL && watcher->id.count > 0 && feeds_can_join(choice.feed, &watcher->id)) {
        watcher->core = (struct feeds_watcher){.prefix = prefix};
        watcher->joined = true;
        step((struct feeds_event){FEEDS_JOIN, .feed = choice.feed, .watcher = &watcher->core,
                                  .positions = &watcher->id});
    }
}

static void act(struct watcher *watcher)
{
    if (os.now < watcher->idle_until) {
        return;
    }
    if (!watcher->joined) {
        join(watcher);
    } else if (watchers.last_values == NULL && os_one_in(8)) {
        watcher->idle_until = os.now + os_spread(TURN_US, 3 * OS_SECOND);
        if (os_one_in(2)) {
            step((struct feeds_event){FEEDS_LEAVE, .watcher = &watcher->core});
        }
    } else if (watcher->core.blocked_us != 0) {
        step((struct feeds_event){FEEDS_WRITABLE, .watcher = &watcher->core});
    }
}

static bool have_seen_all(void)
{
    for (const struct watcher *watcher = watchers.all; watcher < watchers.all + WATCHERS;
         watcher++) {
        for (uint32_t i = 0; i < WATCHED_COUNTERS; i++) {
            if (watcher->seen[i] != 0 && watcher->seen[i] < watchers.last_values[i]) {
                return false;
            }
        }
    }
    return true;
}

void *watchers_run(void *gate)
{
    static const char *const prefixes[] = {"count/", "count/a", "count/a0", "count/b"};
    watchers.gate = gate;
    feeds_init(&watchers.feeds,
               (struct feeds_limits){(uint32_t)os_between(0, 4), os_spread(1024, 65536)});
    for (uint32_t i = 0; i < WATCHERS; i++) {
        watchers.all[i].prefix = prefixes[os_between(0, sizeof prefixes / sizeof *prefixes - 1)];
    }
    while (watchers.last_values == NULL || !have_seen_all()) {
        if (watchers.last_values != NULL && os.now > watchers.finish_by) {
            os_fail("watchers", "all is repaired, but a watcher does not get the last change");
        }
        for (uint32_t i = 0; i < WATCHERS; i++) {
            act(&watchers.all[i]);
        }
        step((struct feeds_event){.kind = FEEDS_LOOK});
        for (struct feeds_feed *next = LIST_FIRST(&watchers.feeds.open); next != NULL;) {
            struct gate_source *source = (struct gate_source *)next;
            next = LIST_NEXT(next, in_core);
            gate_source_read(source, &watchers.feeds);
        }
        run_effects();
        step((struct feeds_event){.kind = FEEDS_TRIM});
        run_effects();
        os_sleep(TURN_US);
    }
    while (!LIST_EMPTY(&watchers.feeds.open)) {
        step((struct feeds_event){FEEDS_END, .feed = LIST_FIRST(&watchers.feeds.open)});
    }
    run_effects();
    return NULL;
}

void watchers_finish(const uint64_t values[WATCHED_COUNTERS])
{
    watchers.last_values = values;
    watchers.finish_by = os.now + HEAL_US;
}
