/* SPDX-License-Identifier: Apache-2.0 */
/* channels: subscriptions. While a tenant has subscribers it watches the key of messages
 * (messages.h), and for keyspace notifications all keys. A subscriber that would miss something is
 * disconnected, because the protocol cannot report a gap. [gate.md]
 *
 * GT21 PUBLISH is answered once its message has come back through the watches of this gateway's
 *      subscribers, and the reply counts those who received it. So whatever a subscriber does after
 *      that reply comes after the message.
 * GT70 The key `~messages` has the messages of all channels, so the nodes deny it to a user with
 *      prefixes. The gateway therefore checks that user's channels itself. It watches the key under
 *      its own identity, and filters by prefix. It relays the user's messages in a write of its
 *      own, after their task and all earlier ones of the connection (relay.h). It does neither on
 *      permissions that are older than `--timeout`, except that it relays after a commit that the
 *      nodes have just accepted.
 *
 * Tests. tests/gate/test_promises.py, tests/gate/test_secure.py */
#include <stdio.h>
#include <string.h>

#include "client/gate/redis/server/server_internal.h"
#include "client/gate/redis/commands/messages.h"
#include "client/gate/redis/commands/pattern.h"
#include "client/lib/kv_watch.h"

/* Subscriptions of one connection; each message is compared with all of them. */
#define SUBSCRIPTIONS_MAX 4096

/* A subscriber's unsent output, as in Redis. */
#define BEHIND_BYTES_MAX (32 * 1024 * 1024)

/* Changes that are taken from one watch in one iteration of the loop. */
#define CHANGES_MAX 256

/* PUBLISH waits this long for a subscription that began meanwhile, whose watch may start after the
 * message. For older ones it waits as long as for any operation. */
#define NEWCOMER_WAIT_US 100000

/* Ended subscriptions that are kept for counting; the older half goes when there are more. */
#define DEPARTED_MAX  2048

#define NOTIFICATIONS "__key"

struct server_subscription {
    struct server_subscription *next;
    enum server_by by;
    /* The tenant's watches may lag behind the moment of subscribing. For each of them and each
     * partition: the index of the first change that is news, as uint64_t. */
    struct kv_buffer since[SERVER_FEEDS];
    uint64_t begun_us;    /* a time from kv_now_us */
    uint64_t first, last; /* timestamps of the messages that it got; 0: none */
    size_t size;
    uint8_t name[];
};

/* The feed and the change that carried a message. */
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

static bool covers(const struct server_subscription *subscription, struct redis_message message)
{
    if ((subscription->by == SERVER_BY_SHARD) != message.sharded) {
        return false;
    }
    return subscription->by == SERVER_BY_PATTERN
               ? redis_pattern_matches(name_of(subscription), message.channel)
               : kv_slice_equal(name_of(subscription), message.channel);
}

static bool is_for_notifications(kv_slice name)
{
    return name.size >= strlen(NOTIFICATIONS) &&
           memcmp(name.data, NOTIFICATIONS, strlen(NOTIFICATIONS)) == 0;
}

/* This ignores whether notifications are on, because they may be turned on later. */
static bool may_be_notified(enum server_by by, kv_slice name)
{
    const kv_slice fixed = redis_pattern_prefix(name);
    return (by != SERVER_BY_SHARD && is_for_notifications(name)) ||
           (by == SERVER_BY_PATTERN && fixed.size < name.size &&
            fixed.size < strlen(NOTIFICATIONS) &&
            memcmp(fixed.data, NOTIFICATIONS, fixed.size) == 0);
}

/* A subscription is refused if it could never get anything that the user may see, unless
 * libraries make it by themselves. */
static bool is_permitted(struct gate_account *account, enum server_by by, kv_slice name)
{
    const kv_slice fixed = by == SERVER_BY_PATTERN ? redis_pattern_prefix(name) : name;
    return may_be_notified(by, name) || server_is_sentinel_channel(name) ||
           kv_slice_equal(name, kv_slice_of_text(SERVER_TRACKING_CHANNEL)) ||
           (fixed.size < name.size ? gate_account_has_channel_under(account, fixed)
                                   : gate_account_has_channel(account, name));
}

/* ---- Messages ---- */

static bool is_listening(const struct server_connection *connection)
{
    return connection->stream.socket >= 0 && !connection->deaf;
}

static bool receives(const struct server_tenant *tenant, struct redis_message message)
{
    return tenant->feeds[SERVER_FEED_MESSAGES].watch != NULL &&
           gate_account_has_channel(tenant->account, message.channel);
}

/* Return true if a subscriber has yet to receive this message of the task. */
static bool is_awaited(const struct server *server, const struct gate_task *task,
                       struct redis_message message)
{
    const uint64_t waited_us = kv_now_us() - task->published_us;
    const struct server_tenant *tenant;
    const struct server_connection *connection;
    LIST_FOREACH(tenant, &server->tenants, in_server)
    {
        if (tenant->heard >= task->written_at || !receives(tenant, message)) {
            continue;
        }
        LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
        {
            for (const struct server_subscription *at = connection->subscriptions; at != NULL;
                 at = at->next) {
                if (covers(at, message) && is_listening(connection) &&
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
                        struct redis_message message)
{
    int64_t count = 0;
    for (; list != NULL; list = list->next) {
        if (list->first <= timestamp && timestamp <= list->last && covers(list, message)) {
            count++;
        }
    }
    return count;
}

static int64_t count_receivers(const struct server *server, uint64_t timestamp,
                               struct redis_message message)
{
    const struct server_tenant *tenant;
    const struct server_connection *connection;
    int64_t count = count_in(server->departed, timestamp, message);
    LIST_FOREACH(tenant, &server->tenants, in_server)
    {
        if (!receives(tenant, message)) {
            continue;
        }
        LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
        {
            count += count_in(connection->subscriptions, timestamp, message);
        }
    }
    return count;
}

void server_channels_each(const struct server *server,
                          void (*visit)(void *context, enum server_by by, kv_slice name),
                          void *context)
{
    const struct server_tenant *tenant;
    const struct server_connection *connection;
    LIST_FOREACH(tenant, &server->tenants, in_server)
    {
        LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
        {
            for (const struct server_subscription *at = connection->subscriptions;
                 at != NULL && is_listening(connection); at = at->next) {
                visit(context, at->by, name_of(at));
            }
        }
    }
}

int64_t server_channels_count(void *server, const struct redis_call *publish)
{
    const struct redis_message message = redis_message_of(publish);
    const struct server_tenant *tenant;
    const struct server_connection *connection;
    int64_t count = 0;
    LIST_FOREACH(tenant, &((const struct server *)server)->tenants, in_server)
    {
        if (!receives(tenant, message)) {
            continue;
        }
        LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
        {
            for (const struct server_subscription *at = connection->subscriptions;
                 at != NULL && is_listening(connection); at = at->next) {
                count += covers(at, message);
            }
        }
    }
    return count;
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

void server_channels_await(struct server *server, struct gate_task *task)
{
    task->published_us = kv_now_us();
    STAILQ_INSERT_TAIL(&server->published, task, in_published);
}

/* A PUBLISH that could not be relayed has its error already. */
static bool lacks_count(const struct redis_call *call)
{
    return call->command->keys == REDIS_KEYS_MESSAGES && call->reply.bytes.size == 0;
}

void server_channels_settle(struct server *server)
{
    struct gate_task *task;
    while ((task = STAILQ_FIRST(&server->published)) != NULL) {
        for (const struct redis_call *call = task->calls; call != NULL; call = call->next) {
            if (lacks_count(call) && !server->gate->stopping &&
                is_awaited(server, task, redis_message_of(call))) {
                return;
            }
        }
        for (struct redis_call *call = task->calls; call != NULL; call = call->next) {
            if (lacks_count(call)) {
                redis_integer(&call->reply,
                              count_receivers(server, task->written_at, redis_message_of(call)));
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
    static const char *const kinds[SERVER_BY_KINDS] = {"message", "pmessage", "smessage"};
    struct redis_reply message = {.resp3 = connection->resp3};
    redis_push(&message, subscription->by == SERVER_BY_PATTERN ? 4 : 3);
    redis_text(&message, kinds[subscription->by]);
    if (subscription->by == SERVER_BY_PATTERN) {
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

bool server_channels_has(const struct server_connection *connection, kv_slice channel,
                         bool by_pattern)
{
    for (const struct server_subscription *at = connection->subscriptions;
         at != NULL && is_listening(connection); at = at->next) {
        if ((by_pattern || at->by == SERVER_BY_NAME) &&
            covers(at, (struct redis_message){.channel = channel})) {
            return true;
        }
    }
    return false;
}

void server_channels_tell(struct server_connection *connection, kv_slice channel, kv_slice text)
{
    for (const struct server_subscription *at = connection->subscriptions;
         at != NULL && is_listening(connection); at = at->next) {
        if (covers(at, (struct redis_message){.channel = channel})) {
            tell(connection, at, channel, text);
        }
    }
}

static void deliver(struct server_tenant *tenant, struct origin origin,
                    struct redis_message message)
{
    /* No node checks the user of a feed that has the gateway's identity. */
    const bool is_confirmed = tenant->feeds[origin.feed].account == tenant->account ||
                              gate_account_is_fresh(tenant->account);
    struct server_connection *connection;
    LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
    {
        for (struct server_subscription *at = connection->subscriptions; at != NULL;
             at = at->next) {
            if (!covers(at, message) || !is_news(at, origin) || !is_listening(connection)) {
                continue;
            }
            if (!is_confirmed) {
                server_connection_drop(connection);
                continue;
            }
            tell(connection, at, message.channel, message.text);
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
    deliver(tenant, (struct origin){SERVER_FEED_KEYS, change},
            (struct redis_message){.channel = kv_buffer_slice(&channel), .text = text});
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
    kv_slice messages = gate_slice(change->value);
    struct redis_message message;
    if (change->kind == KV_CHANGE_GAP) {
        drop_subscribers(tenant);
    } else if (feed == SERVER_FEED_KEYS) {
        on_key(tenant, change);
    } else {
        if (change->version > tenant->heard) {
            tenant->heard = change->version;
        }
        while (redis_message_take(&messages, &message)) {
            if (receives(tenant, message)) {
                deliver(tenant, (struct origin){feed, change}, message);
            }
        }
    }
}

bool server_feed_open(struct redis_call *call, struct gate_account *account, kv_slice prefix,
                      struct server_feed *feed)
{
    feed->account = account;
    kv_status status = gate_account_take(account, &feed->link.client);
    if (status == KV_OK && feed->may_open_partly) {
        status = kv_watch_open_partly(feed->link.client, gate_bytes(prefix),
                                      server_job_left_ms(call->context), &feed->watch);
    } else if (status == KV_OK) {
        status = kv_watch_open(feed->link.client, gate_bytes(prefix), NULL, 0,
                               server_job_left_ms(call->context), &feed->watch);
    }
    if (status != KV_OK) {
        gate_reply_failure(&call->reply, status, feed->link.client, /* wrote */ false);
    }
    return status == KV_OK;
}

void server_feed_close(struct server *server, struct server_feed *feed)
{
    server_link_stop(server, &feed->link);
    kv_watch_close(&feed->watch);
    gate_account_give(feed->account, &feed->link.client);
}

void server_feed_adopt(struct server *server, struct server_feed *place, struct server_feed *opened)
{
    if (opened->watch != NULL && place->watch == NULL) {
        *place = *opened;
        server_link_start(server, &place->link);
    } else {
        server_feed_close(server, opened);
    }
}

/* Disconnect the subscribers whose channels the user has lost. If the user has been given prefixes,
 * the nodes no longer send messages to its own feed, so all who listen to that one go too. */
static void follow_rights(struct server_tenant *tenant)
{
    struct server_feed *feed = &tenant->feeds[SERVER_FEED_MESSAGES];
    const uint64_t changes = gate_accounts_changes(tenant->server->gate);
    const bool is_cut_off = feed->watch != NULL && feed->account == tenant->account &&
                            !gate_account_reads_messages(tenant->account);
    struct server_connection *connection;
    if (changes == tenant->changes && !is_cut_off) {
        return;
    }
    tenant->changes = changes;
    LIST_FOREACH(connection, &tenant->subscribers, in_subscribers)
    {
        for (const struct server_subscription *at = connection->subscriptions; at != NULL;
             at = at->next) {
            if (!is_permitted(tenant->account, at->by, name_of(at)) ||
                (is_cut_off && !is_for_notifications(name_of(at)))) {
                server_connection_drop(connection);
            }
        }
    }
    if (is_cut_off) {
        server_feed_close(tenant->server, feed);
    }
}

/* The subscribers of a revoked user still get the replies that they are owed. */
static void end_subscribers(struct server_tenant *tenant)
{
    struct server_connection *connection;
    while ((connection = LIST_FIRST(&tenant->subscribers)) != NULL) {
        server_channels_leave(connection);
        server_session_end_input(connection);
        server_touch(connection);
    }
}

void server_channels_iterate(struct server_tenant *tenant)
{
    follow_rights(tenant);
    for (enum server_feed_kind kind = 0; kind < SERVER_FEEDS; kind++) {
        struct server_feed *feed = &tenant->feeds[kind];
        kv_change change;
        uint32_t count = 0;
        if (feed->watch != NULL && LIST_EMPTY(&tenant->subscribers)) {
            server_feed_close(tenant->server, feed);
        }
        if (feed->watch == NULL) {
            continue;
        }
        for (; count < CHANGES_MAX && gate_account_is_valid(tenant->account) &&
               kv_watch_next(feed->watch, 0, &change);
             count++) {
            on_change(tenant, kind, &change);
        }
        (void)gate_account_check(feed->account, feed->link.client);
        if (!gate_account_is_valid(tenant->account)) {
            end_subscribers(tenant);
        } else if (kv_client_is_turned_away(feed->link.client) ||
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
static struct server_subscription **place_of(struct server_connection *connection,
                                             enum server_by by, const kv_slice *name)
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
    connection->subscription_counts[removed->by]--;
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

static enum server_by by_of(const struct redis_call *call)
{
    return (enum server_by)call->command->variant;
}

/* As in Redis, sharded subscriptions are counted apart from the others. */
static uint32_t count_for(const struct server_connection *connection, const struct redis_call *call)
{
    const uint32_t sharded = connection->subscription_counts[SERVER_BY_SHARD];
    return by_of(call) == SERVER_BY_SHARD ? sharded : connection->subscription_count - sharded;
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
    struct server_subscription **place = place_of(connection, by_of(call), &name);
    if (*place == NULL && (name.size > REDIS_PATTERN_BYTES_MAX ||
                           connection->subscription_count == SUBSCRIPTIONS_MAX)) {
        redis_error(&call->reply, "ERR at most %d subscriptions of %d bytes each",
                    SUBSCRIPTIONS_MAX, REDIS_PATTERN_BYTES_MAX);
        return;
    }
    if (*place == NULL) {
        *place = kv_alloc(sizeof **place + name.size);
        **place = (struct server_subscription){
            .by = by_of(call), .begun_us = kv_now_us(), .size = name.size};
        memcpy((*place)->name, name.data, name.size);
        for (uint32_t kind = 0; kind < SERVER_FEEDS; kind++) {
            note_since(feeds[kind].watch, &(*place)->since[kind]);
        }
        server_pubsub_note(connection->server->pubsub);
        if (covers(*place,
                   (struct redis_message){.channel = kv_slice_of_text(SERVER_SWITCH_CHANNEL)})) {
            server_switches_note(connection->server->switches, connection);
        }
        connection->subscription_counts[by_of(call)]++;
        if (connection->subscription_count++ == 0) {
            LIST_INSERT_HEAD(&connection->tenant->subscribers, connection, in_subscribers);
        }
    }
    confirm(call, name, count_for(connection, call));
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
        server_feed_adopt(tenant->server, &tenant->feeds[kind], &job->feeds[kind]);
    }
}

/* SUBSCRIBE always opens watches, because the tenant's present ones may be closed by the time it
 * finishes. */
static void run_subscribe(struct redis_call *call)
{
    struct server_job *job = call->context;
    const kv_slice prefixes[SERVER_FEEDS] = {[SERVER_FEED_MESSAGES] = REDIS_OWN_KEY("messages")};
    bool wanted[SERVER_FEEDS] = {[SERVER_FEED_MESSAGES] = true};
    for (uint32_t i = 1; i < call->count; i++) {
        wanted[SERVER_FEED_KEYS] =
            wanted[SERVER_FEED_KEYS] || may_be_notified(by_of(call), call->words[i]);
        if (!is_permitted(job->account, by_of(call), call->words[i])) {
            redis_error(&call->reply, SERVER_NO_CHANNEL);
            return;
        }
    }
    job->finish = finish_subscribe;
    for (uint32_t kind = 0; kind < SERVER_FEEDS; kind++) {
        struct server_feed *feed = &job->feeds[kind];
        if (!wanted[kind]) {
            continue;
        }
        const bool is_denied =
            kind == SERVER_FEED_MESSAGES && !gate_account_reads_messages(job->account);
        if (!server_feed_open(call, is_denied ? job->gate->own : job->account, prefixes[kind],
                              feed)) {
            return;
        }
    }
}

static void run_unsubscribe(struct redis_call *call)
{
    struct server_connection *connection = call->context;
    struct server_subscription **place;
    for (uint32_t i = 1; i < call->count; i++) {
        place = place_of(connection, by_of(call), &call->words[i]);
        if (*place != NULL) {
            remove_at(connection, place);
        }
        confirm(call, call->words[i], count_for(connection, call));
    }
    while (call->count == 1 &&
           *(place = place_of(connection, by_of(call), /* name */ NULL)) != NULL) {
        confirm(call, name_of(*place), count_for(connection, call) - 1);
        remove_at(connection, place);
    }
    if (call->reply.bytes.size == 0) {
        confirm(call, (kv_slice){0}, count_for(connection, call));
    }
}

const struct redis_command server_channel_commands[] = {
    {"subscribe", -2, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_subscribe, SERVER_BY_NAME},
    {"psubscribe", -2, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_subscribe, SERVER_BY_PATTERN},
    {"ssubscribe", -2, REDIS_KEYS_NONE, REDIS_WAY_JOB, run_subscribe, SERVER_BY_SHARD},
    {"unsubscribe", -1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_unsubscribe, SERVER_BY_NAME},
    {"punsubscribe", -1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_unsubscribe, SERVER_BY_PATTERN},
    {"sunsubscribe", -1, REDIS_KEYS_NONE, REDIS_WAY_SESSION, run_unsubscribe, SERVER_BY_SHARD},
    {0},
};
