/* SPDX-License-Identifier: Apache-2.0 */
/* channels: subscriptions. While a tenant has subscribers it watches the key of messages
 * (redis/messages.c), and for keyspace notifications all keys. A subscriber that would miss
 * something is disconnected, because the protocol cannot report a gap.
 *
 * PUBLISH is answered when its message has come back through those watches, and counts who got it.
 * So whatever a subscriber does after that reply comes after the message. [gate.md, R21] */
#include <stdio.h>
#include <string.h>

#include "client/gate/redis/server/server_internal.h"
#include "client/gate/redis/commands/pattern.h"
#include "client/lib/kv_watch.h"

/* Subscriptions of one connection; each message is compared with all of them. */
#define SUBSCRIPTIONS_MAX 4096

/* A subscriber's unsent output, as in Redis. */
#define BEHIND_BYTES_MAX (32 * 1024 * 1024)

/* Changes that are taken from one watch in one iteration of the loop. */
#define CHANGES_MAX 256

/* How long PUBLISH waits for a subscription that began meanwhile, whose watch may start after the
 * message. For older ones it waits as long as for any operation. */
#define NEWCOMER_WAIT_US 100000

/* Ended subscriptions that are kept for counting; the older half goes when there are more. */
#define DEPARTED_MAX  2048

#define NOTIFICATIONS "__key"

enum { BY_NAME, BY_PATTERN };

struct server_subscription {
    struct server_subscription *next;
    int by;
    /* The tenant's watches may lag behind the moment of subscribing. For each of them and each
     * partition: the index of the first change that is news, as uint64_t. */
    struct kv_buffer since[SERVER_FEEDS];
    uint64_t begun_us;    /* of kv_now_us */
    uint64_t first, last; /* timestamps of the messages that it got; 0: none */
    size_t size;
    uint8_t name[];
};

/* Where a message comes from. */
struct origin {
    enum server_feed_kind feed;
    const kv_change *change;
};

static bool is_news(const struct server_subscription *subscription, struct origin origin)
{
    const struct kv_buffer *since = &subscription->since[origin.feed];
    const size_t at = (origin.change->group - 1) * sizeof(uint64_t);
    uint64_t first = 0;
    if (at < since->size) {
        memcpy(&first, since->data + at, sizeof first);
    }
    return origin.change->index >= first;
}

static void note_since(const kv_watch *watch, struct kv_buffer *ret)
{
    kv_watch_position positions[KV_GROUPS_MAX];
    const uint32_t count = watch == NULL ? 0 : kv_watch_positions(watch, positions, KV_GROUPS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        kv_buffer_append(ret, &positions[i].index, sizeof(uint64_t));
    }
}

static kv_slice name_of(const struct server_subscription *subscription)
{
    return kv_slice_of(subscription->name, subscription->size);
}

static bool matches(bool is_pattern, kv_slice name, kv_slice channel)
{
    return is_pattern ? redis_pattern_matches(name, channel) : kv_slice_equal(name, channel);
}

static bool covers(const struct server_subscription *subscription, kv_slice channel)
{
    return matches(subscription->by == BY_PATTERN, name_of(subscription), channel);
}

/* ---- Messages ---- */

static bool is_listening(const struct server_connection *connection)
{
    return connection->stream.socket >= 0 && !connection->deaf;
}

/* Whether a subscriber is yet to get a message of the task on this channel. */
static bool is_awaited(const struct server *server, const struct gate_task *task, kv_slice channel)
{
    const uint64_t waited_us = kv_now_us() - task->published_us;
    const struct server_tenant *tenant;
    const struct server_connection *connection;
    LIST_FOREACH(tenant, &server->tenants, in_server)
    {
        if (tenant->heard >= task->written_at || !gate_account_reads_messages(tenant->account)) {
            continue;
        }
        LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
        {
            for (const struct server_subscription *at = connection->subscriptions; at != NULL;
                 at = at->next) {
                if (covers(at, channel) && is_listening(connection) &&
                    waited_us < (at->begun_us < task->begun_us ? 1000 * server->gate->timeout_ms
                                                               : NEWCOMER_WAIT_US)) {
                    return true;
                }
            }
        }
    }
    return false;
}

static int64_t count_in(const struct server_subscription *list, uint64_t timestamp,
                        kv_slice channel)
{
    int64_t count = 0;
    for (; list != NULL; list = list->next) {
        if (list->first <= timestamp && timestamp <= list->last && covers(list, channel)) {
            count++;
        }
    }
    return count;
}

static int64_t count_receivers(const struct server *server, uint64_t timestamp, kv_slice channel)
{
    const struct server_tenant *tenant;
    const struct server_connection *connection;
    int64_t count = count_in(server->departed, timestamp, channel);
    LIST_FOREACH(tenant, &server->tenants, in_server)
    {
        LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
        {
            count += count_in(connection->subscriptions, timestamp, channel);
        }
    }
    return count;
}

void server_channels_each(const struct server *server,
                          void (*visit)(void *context, bool pattern, kv_slice name), void *context)
{
    const struct server_tenant *tenant;
    const struct server_connection *connection;
    LIST_FOREACH(tenant, &server->tenants, in_server)
    {
        LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
        {
            for (const struct server_subscription *at = connection->subscriptions;
                 at != NULL && is_listening(connection); at = at->next) {
                visit(context, at->by == BY_PATTERN, name_of(at));
            }
        }
    }
}

struct tally {
    kv_slice channel;
    int64_t count;
};

static void count_subscription(void *context, bool pattern, kv_slice name)
{
    struct tally *tally = context;
    if (matches(pattern, name, tally->channel)) {
        tally->count++;
    }
}

int64_t server_channels_count(void *server, kv_slice channel)
{
    struct tally tally = {channel, 0};
    server_channels_each(server, count_subscription, &tally);
    return tally.count;
}

static void forget_departed(struct server *server, uint32_t kept)
{
    struct server_subscription **place = &server->departed;
    for (uint32_t i = 0; i < kept; i++) {
        place = &(*place)->next;
    }
    while (*place != NULL) {
        struct server_subscription *gone = *place;
        *place = gone->next;
        kv_free(gone);
    }
    server->departed_count = kept;
}

void server_channels_settle(struct server *server)
{
    struct gate_task *task;
    while ((task = STAILQ_FIRST(&server->published)) != NULL) {
        for (const struct redis_call *call = task->calls; call != NULL; call = call->next) {
            if (call->command->keys == REDIS_KEYS_MESSAGES && !server->gate->stopping &&
                is_awaited(server, task, call->words[1])) {
                return;
            }
        }
        for (struct redis_call *call = task->calls; call != NULL; call = call->next) {
            if (call->command->keys == REDIS_KEYS_MESSAGES) {
                redis_integer(&call->reply,
                              count_receivers(server, task->written_at, call->words[1]));
            }
        }
        STAILQ_REMOVE_HEAD(&server->published, in_published);
        server_session_finish(task);
        if (--server->publishing_count == 0) {
            forget_departed(server, 0);
        }
    }
}

static void tell(struct server_connection *connection,
                 const struct server_subscription *subscription, kv_slice channel, kv_slice text)
{
    struct redis_reply message = {.resp3 = connection->resp3};
    redis_push(&message, subscription->by == BY_NAME ? 3 : 4);
    redis_text(&message, subscription->by == BY_NAME ? "message" : "pmessage");
    if (subscription->by == BY_PATTERN) {
        redis_bulk(&message, name_of(subscription));
    }
    redis_bulk(&message, channel);
    redis_bulk(&message, text);
    server_connection_send(connection, &message);
    kv_buffer_close(&message.bytes);
    server_touch(connection);
    if (connection->output.size - connection->output_sent > BEHIND_BYTES_MAX) {
        server_connection_drop(connection);
    }
}

static void deliver(struct server_tenant *tenant, struct origin origin, kv_slice channel,
                    kv_slice text)
{
    struct server_connection *connection;
    LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
    {
        for (struct server_subscription *at = connection->subscriptions; at != NULL;
             at = at->next) {
            if (!covers(at, channel) || !is_news(at, origin) || !is_listening(connection)) {
                continue;
            }
            tell(connection, at, channel, text);
            if (origin.feed == SERVER_FEED_MESSAGES) {
                at->last = origin.change->version;
                if (at->first == 0) {
                    at->first = at->last;
                }
            }
        }
    }
}

static void notify(struct server_tenant *tenant, const kv_change *change, const char *kind,
                   kv_slice rest, kv_slice text)
{
    char front[sizeof "__keyspace@4294967295__:"];
    snprintf(front, sizeof front, "__key%s@%u__:", kind,
             redis_database_of(gate_slice(change->key)));
    struct kv_buffer channel = {0};
    kv_buffer_append(&channel, front, strlen(front));
    kv_buffer_append(&channel, rest.data, rest.size);
    deliver(tenant, (struct origin){SERVER_FEED_KEYS, change}, kv_buffer_slice(&channel), text);
    kv_buffer_close(&channel);
}

/* The letter of a change in notify-keyspace-events. Those of collections are their kinds. */
static int class_of(const struct server_tenant *tenant, const kv_change *change)
{
    if (change->kind != KV_CHANGE_PUT) {
        return kv_watch_details(tenant->feeds[SERVER_FEED_KEYS].watch).expired ? 'x' : 'g';
    }
    const enum redis_kind kind = redis_kind_of(gate_slice(change->value));
    return kind == REDIS_STRING ? '$' : (int)kind;
}

static const char *event_of(int class)
{
    if (class == 'x') {
        return "expired";
    }
    return class == 'g' ? "del" : "set";
}

/* A watch knows what a key has become, not by which command. */
static void on_key(struct server_tenant *tenant, const kv_change *change)
{
    const char *events = tenant->server->gate->events;
    const int class = class_of(tenant, change);
    const kv_slice key = redis_user_key(gate_slice(change->key));
    const kv_slice event = kv_slice_of_text(event_of(class));
    if (redis_is_own_key(key) || (strchr(events, 'A') == NULL && strchr(events, class) == NULL)) {
        return;
    }
    if (strchr(events, 'K') != NULL) {
        notify(tenant, change, "space", key, event);
    }
    if (strchr(events, 'E') != NULL) {
        notify(tenant, change, "event", event, key);
    }
}

static void drop_subscribers(struct server_tenant *tenant)
{
    struct server_connection *connection;
    LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
    {
        server_connection_drop(connection);
    }
}

static void on_change(struct server_tenant *tenant, enum server_feed_kind feed,
                      const kv_change *change)
{
    kv_slice messages = gate_slice(change->value), channel, text;
    if (change->kind == KV_CHANGE_GAP) {
        drop_subscribers(tenant);
    } else if (feed == SERVER_FEED_KEYS) {
        on_key(tenant, change);
    } else {
        if (change->version > tenant->heard) {
            tenant->heard = change->version;
        }
        while (redis_message_take(&messages, &channel, &text)) {
            deliver(tenant, (struct origin){feed, change}, channel, text);
        }
    }
}

static void close_feed(struct server_tenant *tenant, struct server_feed *feed)
{
    server_link_stop(tenant->server, &feed->link);
    kv_watch_close(&feed->watch);
    gate_account_give(tenant->account, &feed->link.client);
}

static bool is_for_notifications(kv_slice name)
{
    return name.size >= strlen(NOTIFICATIONS) &&
           memcmp(name.data, NOTIFICATIONS, strlen(NOTIFICATIONS)) == 0;
}

/* The user has been given prefixes, so the nodes no longer send it messages. */
static void drop_message_subscribers(struct server_tenant *tenant)
{
    struct server_connection *connection;
    LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
    {
        for (const struct server_subscription *at = connection->subscriptions; at != NULL;
             at = at->next) {
            if (!is_for_notifications(name_of(at))) {
                server_connection_drop(connection);
            }
        }
    }
}

void server_channels_turn(struct server_tenant *tenant)
{
    const bool reads_messages = gate_account_reads_messages(tenant->account);
    if (tenant->reads_messages && !reads_messages) {
        drop_message_subscribers(tenant);
    }
    tenant->reads_messages = reads_messages;
    for (enum server_feed_kind kind = 0; kind < SERVER_FEEDS; kind++) {
        struct server_feed *feed = &tenant->feeds[kind];
        kv_change change;
        uint32_t count = 0;
        if (feed->watch != NULL && LIST_EMPTY(&tenant->subscribers)) {
            close_feed(tenant, feed);
        }
        if (feed->watch == NULL) {
            continue;
        }
        for (; count < CHANGES_MAX && gate_account_is_valid(tenant->account) &&
               kv_watch_next(feed->watch, 0, &change);
             count++) {
            on_change(tenant, kind, &change);
        }
        if (!gate_account_check(tenant->account, feed->link.client) ||
            kv_client_is_out_of_memory(feed->link.client) ||
            kv_client_is_orphaned(feed->link.client)) {
            drop_subscribers(tenant);
        }
        server_link_arm(tenant->server, &feed->link, count == CHANGES_MAX ? 0 : GATE_LOOK_MS);
    }
}

/* ---- Subscriptions ---- */

/* The link to a subscription in the connection's list, or that list's end. A NULL name matches any
 * subscription. */
static struct server_subscription **place_of(struct server_connection *connection, int by,
                                             const kv_slice *name)
{
    struct server_subscription **place = &connection->subscriptions;
    while (*place != NULL &&
           ((*place)->by != by || (name != NULL && !kv_slice_equal(name_of(*place), *name)))) {
        place = &(*place)->next;
    }
    return place;
}

static void remove_at(struct server_connection *connection, struct server_subscription **place)
{
    struct server_subscription *removed = *place;
    *place = removed->next;
    for (uint32_t kind = 0; kind < SERVER_FEEDS; kind++) {
        kv_buffer_close(&removed->since[kind]);
    }
    struct server *server = connection->server;
    server_pubsub_note(server->pubsub);
    if (server->publishing_count == 0 || removed->last == 0) {
        kv_free(removed);
    } else {
        removed->next = server->departed;
        server->departed = removed;
        if (++server->departed_count > DEPARTED_MAX) {
            forget_departed(server, DEPARTED_MAX / 2);
        }
    }
    if (--connection->subscription_count == 0) {
        LIST_REMOVE(connection, in_subscribers);
    }
}

void server_channels_leave(struct server_connection *connection)
{
    while (connection->subscriptions != NULL) {
        remove_at(connection, &connection->subscriptions);
    }
}

static void confirm(struct redis_call *call, kv_slice name, uint32_t count)
{
    redis_push(&call->reply, 3);
    redis_text(&call->reply, call->command->name);
    if (name.data == NULL) {
        redis_null(&call->reply);
    } else {
        redis_bulk(&call->reply, name);
    }
    redis_integer(&call->reply, count);
}

static void subscribe(struct server_connection *connection, struct redis_call *call, kv_slice name,
                      const struct server_feed feeds[SERVER_FEEDS])
{
    struct server_subscription **place = place_of(connection, call->command->variant, &name);
    if (*place == NULL && (name.size > REDIS_PATTERN_BYTES_MAX ||
                           connection->subscription_count == SUBSCRIPTIONS_MAX)) {
        redis_error(&call->reply, "ERR at most %d subscriptions of %d bytes each",
                    SUBSCRIPTIONS_MAX, REDIS_PATTERN_BYTES_MAX);
        return;
    }
    if (*place == NULL) {
        *place = kv_alloc(sizeof **place + name.size);
        **place = (struct server_subscription){
            .by = call->command->variant, .begun_us = kv_now_us(), .size = name.size};
        memcpy((*place)->name, name.data, name.size);
        for (uint32_t kind = 0; kind < SERVER_FEEDS; kind++) {
            note_since(feeds[kind].watch, &(*place)->since[kind]);
        }
        server_pubsub_note(connection->server->pubsub);
        if (connection->subscription_count++ == 0) {
            LIST_INSERT_HEAD(&connection->tenant->subscribers, connection, in_subscribers);
        }
    }
    confirm(call, name, connection->subscription_count);
}

static void finish_subscribe(struct server_job *job)
{
    struct redis_call *call = job->task->calls;
    struct server_connection *connection = call->context;
    struct server_tenant *tenant = connection->tenant;
    const bool failed = call->reply.bytes.size > 0;
    for (uint32_t i = 1; i < call->count && !failed; i++) {
        subscribe(connection, call, call->words[i], job->feeds);
    }
    for (uint32_t kind = 0; kind < SERVER_FEEDS; kind++) {
        if (job->feeds[kind].watch != NULL && tenant->feeds[kind].watch == NULL) {
            tenant->feeds[kind] = job->feeds[kind];
            server_link_start(tenant->server, &tenant->feeds[kind].link);
        } else {
            close_feed(tenant, &job->feeds[kind]);
        }
    }
}

/* Whether notifications are on does not count: they may be turned on later. */
static bool may_be_notified(int by, kv_slice name)
{
    const kv_slice fixed = redis_pattern_prefix(name);
    return is_for_notifications(name) ||
           (by == BY_PATTERN && fixed.size < name.size && fixed.size < strlen(NOTIFICATIONS) &&
            memcmp(fixed.data, NOTIFICATIONS, fixed.size) == 0);
}

/* SUBSCRIBE always opens watches, because the tenant's present ones may be closed by the time it
 * finishes. */
static void run_subscribe(struct redis_call *call)
{
    struct server_job *job = call->context;
    const kv_slice prefixes[SERVER_FEEDS] = {[SERVER_FEED_MESSAGES] = REDIS_OWN_KEY("messages")};
    bool wanted[SERVER_FEEDS] = {[SERVER_FEED_MESSAGES] = true};
    for (uint32_t i = 1; i < call->count; i++) {
        const bool notified = may_be_notified(call->command->variant, call->words[i]);
        wanted[SERVER_FEED_KEYS] = wanted[SERVER_FEED_KEYS] || notified;
        if (!notified && !gate_account_reads_messages(job->account)) {
            redis_error(&call->reply,
                        "NOPERM a user with prefixes can subscribe only to keyspace notifications");
            return;
        }
    }
    job->finish = finish_subscribe;
    for (uint32_t kind = 0; kind < SERVER_FEEDS; kind++) {
        struct server_feed *feed = &job->feeds[kind];
        if (!wanted[kind]) {
            continue;
        }
        kv_status status = gate_account_take(job->account, &feed->link.client);
        if (status == KV_OK) {
            status = kv_watch_open(feed->link.client, gate_bytes(prefixes[kind]), NULL, 0,
                                   server_job_left_ms(job), &feed->watch);
        }
        if (status != KV_OK) {
            gate_reply_failure(&call->reply, status, feed->link.client,
                               /* wrote */ false);
            return;
        }
    }
}

static void run_unsubscribe(struct redis_call *call)
{
    struct server_connection *connection = call->context;
    struct server_subscription **place;
    for (uint32_t i = 1; i < call->count; i++) {
        place = place_of(connection, call->command->variant, &call->words[i]);
        if (*place != NULL) {
            remove_at(connection, place);
        }
        confirm(call, call->words[i], connection->subscription_count);
    }
    while (call->count == 1 &&
           *(place = place_of(connection, call->command->variant, /* name */ NULL)) != NULL) {
        confirm(call, name_of(*place), connection->subscription_count - 1);
        remove_at(connection, place);
    }
    if (call->reply.bytes.size == 0) {
        confirm(call, (kv_slice){0}, connection->subscription_count);
    }
}

const struct redis_command server_channel_commands[] = {
    {"subscribe", -2, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_subscribe, BY_NAME},
    {"psubscribe", -2, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_subscribe, BY_PATTERN},
    {"unsubscribe", -1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_unsubscribe, BY_NAME},
    {"punsubscribe", -1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_unsubscribe, BY_PATTERN},
    {0},
};
