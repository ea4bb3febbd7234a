/* SPDX-License-Identifier: Apache-2.0 */
/* provoked_feed: two ordered watchers share a feed, with the gateway's source, core and outlets.
 * They read the server-sent events. A watch that resumes at the id of any event must give exactly
 * the changes that its watcher had not seen by then. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/gate/access/budget.h"
#include "client/gate/access/source.h"
#include "client/gate/http/outlet.h"
#include "multicast/base/assert.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/provoked.h"

#define PLACES  80
#define TURN_US (10 * OS_MS)

struct place {
    struct world_text id;        /* An empty id means "now". */
    int64_t seen[PROVOKED_KEYS]; /* After 0, any value may come. */
};

struct watcher {
    struct outlet outlet; /* Effects name the watcher by this first field. */
    struct kv_buffer text;
    struct place place;
};

static struct {
    struct gate gate;
    struct feeds feeds;
    struct gate_source *source;
    kv_client *client;
    struct watcher watchers[2];
    struct place places[PLACES];
    uint32_t place_count;
} run;

/* An outlet's TLS session is its watcher's text here. */
OS_WRAP(gnutls_record_send, ssize_t, (gnutls_session_t session, const void *data, size_t size),
        (session, data, size))
{
    kv_buffer_append((struct kv_buffer *)session, data, size);
    return (ssize_t)size;
}

/* This frees the event. */
static void see(struct place *place, json_t *event)
{
    const json_t *changes = json_object_get(event, "changes");
    for (size_t i = 0; i < json_array_size(changes); i++) {
        const json_t *change = json_array_get(changes, i);
        const char *key = json_string_value(json_object_get(change, "key"));
        const int64_t value =
            strtoll(json_string_value(json_object_get(change, "value")), NULL, 10);
        int64_t *seen = &place->seen[key[strlen(PROVOKED_PREFIX)] - '0'];
        if (*seen != 0 && value != *seen + 1) {
            os_fail("feed", "after the id %s, %s goes from %" PRId64 " to %" PRId64, place->id.of,
                    key, *seen, value);
        }
        *seen = value;
    }
    json_decref(event);
}

/* Follow a private watch, as a gateway does, until every key has changed and a feed could take
 * over. Return the query for that feed. */
static struct request_watch_query resume(struct place *place)
{
    const struct place start = *place;
    struct request_watch_query query = {kv_bytes_of(PROVOKED_PREFIX, strlen(PROVOKED_PREFIX)),
                                        .ordered = true, .timeout_ms = run.gate.timeout_ms,
                                        .token = place->id.of[0] == '\0' ? NULL : place->id.of};
    struct request_watch listing;
    kv_change unused;
    const kv_status status = request_watch_open(&listing, run.client, &query);
    while (place->seen[PROVOKED_NEAR] == start.seen[PROVOKED_NEAR] ||
           place->seen[PROVOKED_LONE] == start.seen[PROVOKED_LONE] ||
           !request_watch_hand_over(&listing, &query)) {
        if (status != KV_OK ||
            request_watch_next(&listing, HEAL_US / OS_MS, &unused) != REQUEST_WATCHED_COMMIT ||
            listing.commit.gap) {
            os_fail("feed", "a watch cannot resume at the id '%s': %s", place->id.of,
                    kv_client_error(run.client));
        }
        see(place, request_watch_commit_json(&listing, KVCTL_ENCODING_UTF8));
    }
    request_watch_close(&listing);
    return query;
}

static void join(struct watcher *watcher)
{
    const kv_slice prefix = kv_slice_of_text(PROVOKED_PREFIX);
    const struct request_watch_query query = resume(&watcher->place);
    const struct feeds_positions positions = gate_positions_of(&query);
    struct feeds_event event = {FEEDS_OPEN, kv_now_us(), .positions = &positions};
    if (run.source == NULL) {
        run.source = gate_source_new(run.gate.anonymous, query,
                                     (struct feeds_choice){.prefix_size = prefix.size});
        KV_ASSERT(run.source != NULL);
        event.feed = &run.source->feed;
        feeds_step(&run.feeds, &event);
    }
    watcher->outlet = (struct outlet){
        .watcher.prefix = prefix, .link.tls = (gnutls_session_t)&watcher->text, .is_ordered = true};
    event.kind = FEEDS_JOIN;
    event.feed = &run.source->feed;
    event.watcher = &watcher->outlet.watcher;
    feeds_step(&run.feeds, &event);
}

static void take_events(struct watcher *watcher)
{
    outlet_flush(&watcher->outlet, &run.feeds, kv_now_us());
    kv_buffer_append(&watcher->text, "", 1);
    for (char *rest = (char *)watcher->text.data; *rest != '\0';) {
        const char *line = strsep(&rest, "\n");
        if (strncmp(line, "id: ", strlen("id: ")) == 0) {
            watcher->place.id = world_format("%s", line + strlen("id: "));
        } else if (line[0] != '\0') {
            see(&watcher->place, json_loads(line + strlen("data: "), 0, NULL));
        } else if (run.place_count < PLACES) {
            run.places[run.place_count++] = watcher->place;
        }
    }
    kv_buffer_clear(&watcher->text);
}

static void follow_until(uint32_t place_count)
{
    for (const uint64_t until = os.now + HEAL_US; run.place_count < place_count;) {
        os_sleep(TURN_US);
        gate_source_read(run.source, &run.feeds);
        if (os.now > until || run.feeds.count == 0) {
            os_fail("feed", "the cluster is healthy, but the feed has stopped");
        }
        for (struct feeds_effect effect; feeds_next_effect(&run.feeds, &effect);) {
            KV_ASSERT(effect.kind == FEEDS_SEND);
            take_events((struct watcher *)effect.watcher);
        }
    }
}

void provoked_check_feed(void)
{
    static struct world_text endpoints;
    endpoints = hosts_addresses();
    run.gate.endpoints = endpoints.of;
    run.gate.timeout_ms = HEAL_US / OS_MS;
    run.client = clients_open(run.gate.timeout_ms);
    gate_budget_open(&run.gate);
    gate_accounts_open(&run.gate, /* open */ true);
    feeds_init(&run.feeds, (struct feeds_limits){.exact_feeds = 1, .bytes = SIZE_MAX});
    join(&run.watchers[0]);
    follow_until(PLACES / 2);
    run.watchers[1].place = run.watchers[0].place;
    join(&run.watchers[1]); /* This watcher is then ahead of the feed. */
    follow_until(PLACES);
    for (struct place *place = run.places; place < run.places + PLACES; place++) {
        (void)resume(place);
        if (strchr(place->id.of, '~') != NULL) {
            os_count(COUNT_FEED_EXCEPTIONS);
        }
    }
    gate_source_destroy(&run.source);
    kv_client_close(&run.client);
}
