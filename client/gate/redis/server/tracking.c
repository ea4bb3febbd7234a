/* SPDX-License-Identifier: Apache-2.0 */
/* tracking: see the header. A feed may serve several users, so the gateway checks their rights
 * itself. */
#include "client/gate/redis/server/tracking.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/gate/redis/server/server_internal.h"
#include "client/gate/redis/server/tracker.h"

/* Each new prefix is compared with all others of its connection. */
#define PREFIXES_MAX 256

/* Invalidations wait while their receiver has this much unsent output. Waiting keys beyond the
 * second limit become one invalidation of all keys. */
#define UNSENT_BYTES_MAX  ((size_t)1024 * 1024)
#define WAITING_BYTES_MAX ((size_t)1024 * 1024)

/* One iteration of the loop takes at most this many changes, and takes no further one after so many
 * searches in the prefixes of a tracker. */
#define CHANGES_MAX  256
#define SEARCHES_MAX 8192

/* A partition that is silent for this long may hide changes. One dead node causes up to 3 s. */
#define SILENCE_MS_MAX 5000

static bool overlap(kv_slice a, kv_slice b)
{
    const size_t size = MIN(a.size, b.size);
    return kv_slice_equal(kv_slice_of(a.data, size), kv_slice_of(b.data, size));
}

/* ---- Invalidations ---- */

static void clear(struct invalidation *invalidation)
{
    kv_buffer_close(&invalidation->keys.bytes);
    *invalidation = (struct invalidation){0};
}

static void invalidate_all(struct server_tracker *tracker)
{
    clear(&tracker->later);
    tracker->later.of_all = true;
    server_touch(tracker->connection);
}

/* A key is not named on permissions that may have changed unnoticed. */
void tracker_invalidate(struct server_tracker *tracker, kv_slice key)
{
    struct server_connection *connection = tracker->connection;
    if (tracker->later.of_all || !gate_account_is_fresh(connection->tenant->account)) {
        invalidate_all(tracker);
    } else if (tracker->later.keys.bytes.size > WAITING_BYTES_MAX) {
        gate_log_limit(&connection->server->tracking_logged_us,
                       "a Redis client with CLIENT TRACKING is too far behind, so its whole cache "
                       "is invalidated; let it read faster, or track longer prefixes");
        invalidate_all(tracker);
    } else {
        redis_bulk(&tracker->later.keys, key);
        tracker->later.count++;
        server_touch(connection);
    }
}

/* A receiver that has logged in as another user counts as gone. */
static bool is_broken(const struct server_tracker *tracker)
{
    return tracker->receiver == NULL || tracker->receiver->tenant != tracker->connection->tenant;
}

static void write_head(struct redis_reply *message)
{
    redis_push(message, message->resp3 ? 2 : 3);
    if (message->resp3) {
        redis_text(message, "invalidate");
    } else {
        redis_text(message, "message");
        redis_text(message, SERVER_TRACKING_CHANNEL);
    }
}

/* Without BCAST, Redis names one key in each message, and Redisson reads only the first. */
static void write_each_key(struct redis_reply *message, const struct invalidation *invalidation)
{
    const char *bulk = (const char *)invalidation->keys.bytes.data;
    for (size_t i = 0; i < invalidation->count; i++) {
        char *head_end = NULL;
        const size_t size = strtoul(bulk + strlen("$"), &head_end, 10);
        const char *key = head_end + strlen("\r\n");
        write_head(message);
        redis_array(message, 1);
        redis_bulk(message, kv_slice_of(key, size));
        bulk = key + size + strlen("\r\n");
    }
}

static void write_invalidation(struct redis_reply *message, enum tracker_mode mode,
                               struct invalidation *invalidation)
{
    if (invalidation->of_all) {
        write_head(message);
        redis_null(message);
    } else if (mode == TRACKER_BROADCAST) {
        write_head(message);
        redis_array(message, invalidation->count);
        redis_elements(message, &invalidation->keys);
    } else {
        write_each_key(message, invalidation);
    }
}

/* As in Redis, RESP2 carries an invalidation only to a subscriber that REDIRECT has named. */
static void send_now(struct server_tracker *tracker, struct server_connection *receiver,
                     struct invalidation *invalidation)
{
    struct redis_reply message = {.resp3 = receiver->resp3};
    if (is_broken(tracker)) {
        if (receiver->resp3) {
            redis_push(&message, 2);
            redis_text(&message, "tracking-redir-broken");
            redis_integer(&message, tracker->redirect);
        }
    } else if (receiver->resp3 || (tracker->redirect != 0 && receiver->subscription_count > 0)) {
        write_invalidation(&message, tracker->mode, invalidation);
    }
    server_connection_send(receiver, &message);
    server_touch(receiver);
    kv_buffer_close(&message.bytes);
    clear(invalidation);
}

static bool has_room(const struct server_connection *receiver)
{
    return receiver->output.size - receiver->output_sent <= UNSENT_BYTES_MAX;
}

void tracker_send_own(struct server_tracker *tracker, struct invalidation *own)
{
    if (!is_broken(tracker) &&
        (tracker->receiver == tracker->connection || has_room(tracker->receiver))) {
        send_now(tracker, tracker->receiver, own);
    } else {
        invalidate_all(tracker);
        clear(own);
    }
}

void server_tracking_send(struct server_connection *connection)
{
    struct server_tracker *tracker = connection->tracker;
    if (tracker == NULL || connection->stream.socket < 0) {
        return;
    }
    while (!invalidation_is_empty(&tracker->next) || !invalidation_is_empty(&tracker->later)) {
        struct server_connection *receiver = is_broken(tracker) ? connection : tracker->receiver;
        if (invalidation_is_empty(&tracker->next)) {
            tracker->next = tracker->later;
            tracker->later = (struct invalidation){0};
            /* A blocking command may never end, and no cache keeps its reply. */
            tracker->awaited_count = connection->answered_count + connection->task_count -
                                     (connection->waiter != NULL ? 1 : 0);
        }
        if (connection->answered_count < tracker->awaited_count || !has_room(receiver)) {
            return;
        }
        send_now(tracker, receiver, &tracker->next);
    }
}

/* ---- The feed ---- */

static bool has_empty_prefix(const struct server_tracker *tracker)
{
    return tracker->prefix_count > 0 && tracker->prefixes[0].size == 0;
}

static uint32_t count_prefixes_up_to(const struct server_tracker *tracker, kv_slice key)
{
    uint32_t low = 0, high = tracker->prefix_count;
    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (kv_slice_compare(kv_buffer_slice(&tracker->prefixes[middle]), key) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

bool tracker_has_prefix_of(const struct server_tracker *tracker, kv_slice key)
{
    const uint32_t count = has_empty_prefix(tracker) ? 1 : count_prefixes_up_to(tracker, key);
    return count > 0 && overlap(kv_buffer_slice(&tracker->prefixes[count - 1]), key);
}

bool tracker_may_read(const struct server_tracker *tracker, kv_slice stored)
{
    struct gate_account *account = tracker->connection->tenant->account;
    return !redis_is_own_key(redis_user_key(stored)) && gate_account_is_valid(account) &&
           gate_account_reads(account, (struct gate_reach){.key = stored});
}

struct telling {
    const struct server_tenant *watcher;
    kv_slice stored;
    uint32_t count; /* the trackers that were looked at */
};

static bool tell_of_change(struct read_keys_reader *reader, kv_slice key, void *context)
{
    struct telling *telling = context;
    telling->count++;
    if (tracker_of(reader)->watcher != telling->watcher ||
        !tracker_may_read(tracker_of(reader), telling->stored)) {
        return false;
    }
    tracker_invalidate(tracker_of(reader), key);
    return true;
}

/* Return the number of trackers that were searched. */
static uint32_t on_change(const struct server_tenant *watcher, const kv_change *change)
{
    struct server *server = watcher->server;
    struct server_tracker *tracker;
    struct telling telling = {.watcher = watcher, .stored = gate_slice(change->key)};
    if (change->kind == KV_CHANGE_GAP) {
        LIST_FOREACH(tracker, &server->trackers, in_server)
        {
            if (tracker->watcher == watcher) {
                invalidate_all(tracker);
            }
            telling.count++;
        }
        return telling.count;
    }
    const kv_slice key = redis_user_key(telling.stored);
    read_keys_note_change(&server->read_keys, key);
    read_keys_tell(&server->read_keys, key, tell_of_change, &telling);
    LIST_FOREACH(tracker, &server->broadcasts, in_broadcasts)
    {
        if (tracker->watcher == watcher && tracker_has_prefix_of(tracker, key) &&
            tracker_may_read(tracker, telling.stored)) {
            tracker_invalidate(tracker, key);
        }
        telling.count++;
    }
    return telling.count;
}

static uint64_t silent_partitions(const kv_watch *watch)
{
    uint64_t silent = 0;
    for (uint32_t partition = 1; partition < KV_GROUPS_MAX; partition++) {
        if (kv_watch_silence_ms(watch, partition) > SILENCE_MS_MAX) {
            silent |= UINT64_C(1) << partition;
        }
    }
    return silent;
}

static struct server_tenant *watcher_of(const struct server_connection *connection)
{
    return server_tenant_of(connection->server, gate_account_watcher(connection->tenant->account));
}

/* Invalidate the caches that the feed cannot keep correct. */
static void tick(struct server_tenant *watcher)
{
    struct server *server = watcher->server;
    const struct server_feed *feed = &watcher->tracking_feed;
    const bool has_failed = kv_client_is_turned_away(feed->link.client) ||
                            kv_client_is_out_of_memory(feed->link.client) ||
                            kv_client_is_orphaned(feed->link.client);
    const uint64_t silent = silent_partitions(feed->watch);
    const bool has_new_silence = (silent & ~watcher->tracking_silent) != 0;
    struct server_tracker *tracker;
    watcher->tracking_silent = silent;
    LIST_FOREACH(tracker, &server->trackers, in_server)
    {
        struct server_connection *connection = tracker->connection;
        const struct gate_account *account = connection->tenant->account;
        const uint64_t rights = gate_account_rights(account);
        if (tracker->watcher != watcher) {
            continue;
        }
        /* After a login as another user, the feed may lack that user's keys. */
        if (has_failed || !gate_account_is_valid(account) ||
            gate_account_watcher(connection->tenant->account) != watcher->account) {
            invalidate_all(tracker);
            server_session_end_input(connection);
        } else if (rights != tracker->rights || has_new_silence) {
            invalidate_all(tracker);
        } else if (!invalidation_is_empty(&tracker->next)) {
            server_touch(connection); /* The receiver of REDIRECT may have room again. */
        }
        tracker->rights = rights;
    }
    if (has_failed) {
        server_feed_close(server, &watcher->tracking_feed);
    }
}

void server_tracking_iterate(struct server_tenant *watcher)
{
    struct server *server = watcher->server;
    struct server_feed *feed = &watcher->tracking_feed;
    kv_change change;
    uint32_t count = 0, searches = 0;
    bool is_spent = false;
    if (feed->watch == NULL) {
        return;
    }
    if (watcher->tracker_count == 0) {
        server_feed_close(server, feed);
        return;
    }
    while (!is_spent && kv_watch_next(feed->watch, 0, &change)) {
        searches += on_change(watcher, &change);
        is_spent = ++count == CHANGES_MAX || searches >= SEARCHES_MAX;
    }
    server_link_arm(server, &feed->link, is_spent ? 0 : GATE_LOOK_MS);
    if (kv_now_us() >= watcher->tracking_tick_us) {
        watcher->tracking_tick_us = kv_now_us() + UINT64_C(1000) * GATE_LOOK_MS;
        tick(watcher);
    }
}

/* ---- Trackers ---- */

void server_tracking_stop(struct server_connection *connection)
{
    struct server_tracker *tracker = connection->tracker;
    if (tracker == NULL) {
        return;
    }
    LIST_REMOVE(tracker, in_server);
    tracker->watcher->tracker_count--;
    if (tracker->mode == TRACKER_BROADCAST) {
        LIST_REMOVE(tracker, in_broadcasts);
    }
    read_keys_leave(&connection->server->read_keys, &tracker->reader);
    for (uint32_t i = 0; i < tracker->prefix_count; i++) {
        kv_buffer_close(&tracker->prefixes[i]);
    }
    clear(&tracker->next);
    clear(&tracker->later);
    kv_free(tracker->prefixes);
    kv_free(tracker);
    connection->tracker = NULL;
}

void server_tracking_leave(struct server_connection *connection)
{
    struct server_tracker *tracker;
    LIST_FOREACH(tracker, &connection->server->trackers, in_server)
    {
        if (tracker->receiver == connection) {
            tracker->receiver = NULL;
        }
    }
    server_tracking_stop(connection);
}

int64_t server_tracking_redirect(const struct server_connection *connection)
{
    return connection->tracker == NULL ? -1 : connection->tracker->redirect;
}

bool server_tracking_broadcasts(const struct server_connection *connection)
{
    return connection->tracker != NULL && connection->tracker->mode == TRACKER_BROADCAST;
}

size_t server_tracking_bytes(const struct server_connection *connection)
{
    const struct server_tracker *tracker = connection->tracker;
    return tracker == NULL
               ? 0
               : (size_t)tracker->prefix_count * KV_KEY_BYTES_MAX +
                     tracker->next.keys.bytes.capacity + tracker->later.keys.bytes.capacity;
}

static void describe_flags(const struct server_tracker *tracker, struct redis_reply *reply)
{
    static const char *const names[] = {
        [TRACKER_OPTIN] = "optin", [TRACKER_OPTOUT] = "optout", [TRACKER_BROADCAST] = "bcast"};
    const char *flags[4] = {"on"};
    size_t count = 1;
    if (tracker->mode != TRACKER_DEFAULT) {
        flags[count++] = names[tracker->mode];
    }
    if (tracker->has_exception) {
        flags[count++] = tracker->mode == TRACKER_OPTIN ? "caching-yes" : "caching-no";
    }
    if (is_broken(tracker)) {
        flags[count++] = "broken_redirect";
    }
    redis_unordered(reply, count);
    for (size_t i = 0; i < count; i++) {
        redis_text(reply, flags[i]);
    }
}

void server_tracking_describe(struct redis_call *call)
{
    const struct server_connection *connection = call->context;
    const struct server_tracker *tracker = connection->tracker;
    const uint32_t count = tracker == NULL ? 0 : tracker->prefix_count;
    struct redis_reply *reply = &call->reply;
    redis_map(reply, 3);
    redis_text(reply, "flags");
    if (tracker == NULL) {
        redis_unordered(reply, 1);
        redis_text(reply, "off");
    } else {
        describe_flags(tracker, reply);
    }
    redis_text(reply, "redirect");
    redis_integer(reply, server_tracking_redirect(connection));
    redis_text(reply, "prefixes");
    redis_array(reply, count);
    for (uint32_t i = 0; i < count; i++) {
        redis_bulk(reply, kv_buffer_slice(&tracker->prefixes[i]));
    }
}

/* ---- CLIENT TRACKING. A function that returns false has given the call its error. ---- */

struct options {
    bool broadcasts, opts_in, opts_out, has_noloop, redirects;
    int64_t redirect;
    uint32_t prefix_count;
    kv_slice prefixes[PREFIXES_MAX];
};

static bool refuse_prefixes(struct redis_call *call)
{
    redis_error(&call->reply, "ERR a connection can track at most %d prefixes of %d bytes each",
                PREFIXES_MAX, KV_KEY_BYTES_MAX);
    return false;
}

static bool read_options(struct redis_call *call, struct options *ret)
{
    *ret = (struct options){0};
    for (uint32_t i = 3; i < call->count; i++) {
        const bool more = i + 1 < call->count;
        if (redis_word_is(call, i, "bcast")) {
            ret->broadcasts = true;
        } else if (redis_word_is(call, i, "optin")) {
            ret->opts_in = true;
        } else if (redis_word_is(call, i, "optout")) {
            ret->opts_out = true;
        } else if (redis_word_is(call, i, "noloop")) {
            ret->has_noloop = true;
        } else if (more && redis_word_is(call, i, "redirect") && !ret->redirects) {
            ret->redirects = true;
            if (!redis_integer_at(call, ++i, &ret->redirect)) {
                return false;
            }
        } else if (!more || !redis_word_is(call, i, "prefix")) {
            redis_error(&call->reply, REDIS_SYNTAX);
            return false;
        } else if (ret->prefix_count == PREFIXES_MAX ||
                   call->words[i + 1].size > KV_KEY_BYTES_MAX) {
            return refuse_prefixes(call);
        } else {
            ret->prefixes[ret->prefix_count++] = call->words[++i];
        }
    }
    return true;
}

static enum tracker_mode mode_of(const struct options *options)
{
    if (options->broadcasts) {
        return TRACKER_BROADCAST;
    }
    if (options->opts_in) {
        return TRACKER_OPTIN;
    }
    return options->opts_out ? TRACKER_OPTOUT : TRACKER_DEFAULT;
}

#define SWITCH_ADVICE                                                                              \
    "before disabling tracking for this client, and then re-enabling it with a different mode."

/* Except for the last one, the errors and their order are those of Redis. */
static bool admit_mode(struct redis_call *call, const struct options *options)
{
    const struct server_tracker *tracker = ((struct server_connection *)call->context)->tracker;
    const enum tracker_mode old = tracker == NULL ? mode_of(options) : tracker->mode;
    if (!options->broadcasts && options->prefix_count > 0) {
        redis_error(&call->reply, "ERR PREFIX option requires BCAST mode to be enabled");
    } else if ((old == TRACKER_BROADCAST) != options->broadcasts) {
        redis_error(&call->reply, "ERR You can't switch BCAST mode on/off " SWITCH_ADVICE);
    } else if (options->broadcasts && (options->opts_in || options->opts_out)) {
        redis_error(&call->reply, "ERR OPTIN and OPTOUT are not compatible with BCAST");
    } else if (options->opts_in && options->opts_out) {
        redis_error(&call->reply, "ERR You can't specify both OPTIN mode and OPTOUT mode");
    } else if ((options->opts_in && old == TRACKER_OPTOUT) ||
               (options->opts_out && old == TRACKER_OPTIN)) {
        redis_error(&call->reply, "ERR You can't switch OPTIN/OPTOUT mode " SWITCH_ADVICE);
    } else if (options->has_noloop) {
        redis_error(&call->reply, "ERR the gateway cannot tell who has changed a key; omit NOLOOP");
    } else {
        return true;
    }
    return false;
}

static bool are_apart(struct redis_call *call, kv_slice prefix, kv_slice other, const char *which)
{
    if (!overlap(prefix, other)) {
        return true;
    }
    redis_error(&call->reply,
                "ERR Prefix '%s' overlaps with %s prefix '%.*s'. Prefixes for a single client must "
                "not overlap.",
                (const char *)prefix.data, which, (int)other.size,
                other.size == 0 ? "" : (const char *)other.data);
    return false;
}

static bool admit_prefixes(struct redis_call *call, const struct options *options)
{
    const struct server_tracker *tracker = ((struct server_connection *)call->context)->tracker;
    const uint32_t known = tracker == NULL ? 0 : tracker->prefix_count;
    for (uint32_t i = 0; i < options->prefix_count; i++) {
        const kv_slice prefix = options->prefixes[i];
        for (uint32_t j = 0; j < known; j++) {
            if (!are_apart(call, prefix, kv_buffer_slice(&tracker->prefixes[j]), "an existing")) {
                return false;
            }
        }
        for (uint32_t j = i + 1; j < options->prefix_count; j++) {
            if (!are_apart(call, prefix, options->prefixes[j], "another provided")) {
                return false;
            }
        }
    }
    return known + options->prefix_count <= PREFIXES_MAX || refuse_prefixes(call);
}

static bool find_receiver(struct redis_call *call, int64_t id, struct server_connection **ret)
{
    struct server_connection *own = call->context, *other;
    LIST_FOREACH(other, &own->server->connections, in_server)
    {
        if (other->id == id && other->tenant == own->tenant && other->stream.socket >= 0) {
            *ret = other;
            return true;
        }
    }
    redis_error(&call->reply, "ERR The client ID you want redirect to does not exist");
    return false;
}

static void add_prefix(struct server_tracker *tracker, kv_slice prefix)
{
    const uint32_t at = count_prefixes_up_to(tracker, prefix);
    const uint32_t behind = tracker->prefix_count++ - at;
    tracker->prefixes =
        kv_realloc(tracker->prefixes, tracker->prefix_count * sizeof *tracker->prefixes);
    memmove(tracker->prefixes + at + 1, tracker->prefixes + at, behind * sizeof *tracker->prefixes);
    tracker->prefixes[at] = (struct kv_buffer){0};
    kv_buffer_append(&tracker->prefixes[at], prefix.data, prefix.size);
}

static void start_tracking(struct redis_call *call, struct server_tenant *watcher)
{
    struct server_connection *connection = call->context, *receiver = connection;
    struct server_tracker *tracker = connection->tracker;
    struct options options;
    if (!read_options(call, &options) || !admit_mode(call, &options) ||
        !admit_prefixes(call, &options) ||
        (options.redirects && !find_receiver(call, options.redirect, &receiver))) {
        return;
    }
    if (tracker == NULL) {
        tracker = kv_alloc(sizeof *tracker);
        *tracker =
            (struct server_tracker){.connection = connection,
                                    .watcher = watcher,
                                    .rights = gate_account_rights(connection->tenant->account)};
        watcher->tracker_count++;
        connection->tracker = tracker;
        LIST_INSERT_HEAD(&connection->server->trackers, tracker, in_server);
        if (options.broadcasts) {
            LIST_INSERT_HEAD(&connection->server->broadcasts, tracker, in_broadcasts);
        }
    }
    tracker->has_exception = tracker->has_exception && tracker->mode == mode_of(&options);
    tracker->mode = mode_of(&options);
    tracker->receiver = receiver;
    tracker->redirect = options.redirect;
    for (uint32_t i = 0; i < options.prefix_count; i++) {
        add_prefix(tracker, options.prefixes[i]);
    }
    if (options.broadcasts && options.prefix_count == 0 && !has_empty_prefix(tracker)) {
        add_prefix(tracker, (kv_slice){0});
    }
    redis_status(&call->reply, "OK");
}

static void finish_on(struct server_job *job)
{
    struct server *server = ((struct server_connection *)job->task->owner)->server;
    struct server_feed *feed = &job->feeds[SERVER_FEED_KEYS];
    struct server_tenant *watcher = server_tenant_of(server, feed->account);
    if (feed->watch != NULL) {
        start_tracking(job->task->calls, watcher);
    }
    server_feed_adopt(server, &watcher->tracking_feed, feed);
}

/* A partition that answers late gives the feed a gap, which invalidates the earlier reads. */
static void run_on(struct redis_call *call)
{
    struct server_job *job = call->context;
    struct options options;
    if (!read_options(call, &options)) {
        return;
    }
    job->finish = finish_on;
    job->feeds[SERVER_FEED_KEYS].may_open_partly = true;
    (void)server_feed_open(call, gate_account_watcher(job->account), (kv_slice){0},
                           &job->feeds[SERVER_FEED_KEYS]);
}

void server_maybe_track(struct redis_call *call)
{
    static const struct redis_command on = {"client",      -3,     REDIS_KEYS_NONE,
                                            REDIS_WAY_JOB, run_on, 0};
    if (call->command->way == REDIS_WAY_SESSION && redis_word_is(call, 0, "client") &&
        redis_word_is(call, 1, "tracking") && redis_word_is(call, 2, "on")) {
        call->command = &on;
    }
}

bool server_tracking_join(struct redis_call *call)
{
    const struct server_connection *connection = call->context;
    if (call->command->run != run_on || watcher_of(connection)->tracking_feed.watch == NULL) {
        return false;
    }
    start_tracking(call, watcher_of(connection));
    return true;
}

void server_tracking_run(struct redis_call *call)
{
    struct options options;
    if (!redis_word_is(call, 2, "off")) { /* server_maybe_track takes ON. */
        redis_error(&call->reply, REDIS_SYNTAX);
    } else if (read_options(call, &options)) {
        server_tracking_stop(call->context);
        redis_status(&call->reply, "OK");
    }
}
