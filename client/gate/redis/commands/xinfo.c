/* SPDX-License-Identifier: Apache-2.0 */
/* xinfo: XINFO STREAM, GROUPS and CONSUMERS. */
#include <sys/param.h>

#include "client/gate/redis/commands/group.h"

/* The default COUNT of XINFO STREAM FULL. */
#define FULL_ENTRIES 10

static void reply_number(struct redis_reply *reply, const char *field, int64_t number)
{
    redis_text(reply, field);
    redis_integer(reply, number);
}

static void reply_count(struct redis_reply *reply, const char *field, struct group_span span)
{
    reply_number(reply, field, (int64_t)group_span_count(span));
}

static void reply_name(struct redis_reply *reply, size_t field_count, kv_slice name)
{
    redis_map(reply, field_count);
    redis_text(reply, "name");
    redis_bulk(reply, name);
}

/* Three fields. The lag is exact, because the tree counts its entries. */
static void reply_progress(struct redis_reply *reply, const struct group *group)
{
    struct redis_collection *stream = group_stream(group);
    const size_t lag = redis_count(stream) - stream_rank(stream, group->last, /* through */ true);
    redis_text(reply, "last-delivered-id");
    stream_reply_id(reply, group->last);
    reply_number(reply, "entries-read", (int64_t)(stream->added - lag));
    reply_number(reply, "lag", (int64_t)lag);
}

/* Two fields, for one consumer or with NULL for all. */
static void reply_pending(struct redis_reply *reply, const struct group *group,
                          const kv_slice *consumer, size_t most)
{
    const struct group_span span = group_all_pendings(group, consumer);
    const size_t count = MIN(most, group_span_count(span));
    reply_count(reply, "pel-count", span);
    redis_text(reply, "pending");
    redis_array(reply, count);
    for (size_t at = span.at; at < span.at + count && !redis_reply_is_too_large(reply); at++) {
        const struct group_pending pending = group_pending_at(group, consumer, at);
        redis_array(reply, consumer == NULL ? 4 : 3);
        stream_reply_id(reply, pending.id);
        if (consumer == NULL) {
            redis_bulk(reply, pending.consumer);
        }
        redis_integer(reply, pending.delivered_ms);
        redis_integer(reply, pending.deliveries);
    }
}

static void reply_full_group(struct redis_reply *reply, const struct group *group, size_t most)
{
    struct group_span span = group_consumers(group);
    reply_name(reply, 7, group->name);
    reply_progress(reply, group);
    reply_pending(reply, group, NULL, most);
    redis_text(reply, "consumers");
    redis_array(reply, group_span_count(span));
    for (; span.at < span.end && !redis_reply_is_too_large(reply); span.at++) {
        const struct group_consumer consumer = group_consumer_at(group, span.at);
        reply_name(reply, 5, consumer.name);
        reply_number(reply, "seen-time", consumer.seen_ms);
        reply_number(reply, "active-time", consumer.active_ms);
        reply_pending(reply, group, &consumer.name, most);
    }
}

/* Seven fields. Clients require those on Redis' radix tree, which estimate the pages here. */
static void reply_counters(struct redis_reply *reply, struct redis_collection *stream)
{
    const int64_t pages = (int64_t)howmany(redis_weight(stream), REDIS_PAGE_BYTES);
    reply_number(reply, "length", (int64_t)redis_count(stream));
    reply_number(reply, "radix-tree-keys", pages);
    reply_number(reply, "radix-tree-nodes", pages + 1);
    redis_text(reply, "last-generated-id");
    stream_reply_id(reply, stream->last);
    redis_text(reply, "max-deleted-entry-id");
    stream_reply_id(reply, stream->deleted);
    reply_number(reply, "entries-added", (int64_t)stream->added);
    redis_text(reply, "recorded-first-entry-id");
    stream_reply_id(reply, redis_count(stream) == 0 ? STREAM_ID_MIN : stream_id_at_rank(stream, 0));
}

static void reply_full_stream(struct redis_reply *reply, struct redis_entry *entry, size_t most)
{
    struct redis_collection *stream = entry->value.items;
    struct group_span span = group_all(entry);
    redis_map(reply, 9);
    reply_counters(reply, stream);
    redis_text(reply, "entries");
    stream_reply_entries(reply, stream, 0, redis_count(stream), most, /* reversed */ false);
    redis_text(reply, "groups");
    redis_array(reply, group_span_count(span));
    for (; span.at < span.end && !redis_reply_is_too_large(reply); span.at++) {
        const struct group group = group_at(entry, span.at);
        reply_full_group(reply, &group, most);
    }
}

/* XINFO STREAM key [FULL [COUNT n]] */
static void describe_stream(struct redis_call *call, struct redis_entry *entry)
{
    struct redis_reply *reply = &call->reply;
    struct redis_collection *stream = entry->value.items;
    const size_t size = redis_count(stream);
    const bool full = redis_word_is(call, 3, "full");
    const bool counts = full && call->count == 6 && redis_word_is(call, 4, "count");
    int64_t most = FULL_ENTRIES;
    if (call->count != (full ? 4 : 3) && !counts) {
        redis_unknown_subcommand(call);
        return;
    }
    if (counts && !redis_integer_at(call, 5, &most)) {
        return;
    }
    if (full) {
        most = most < 0 ? FULL_ENTRIES : most;
        reply_full_stream(reply, entry, most == 0 ? SIZE_MAX : (size_t)most);
        return;
    }
    redis_map(reply, 10);
    reply_counters(reply, stream);
    reply_count(reply, "groups", group_all(entry));
    for (int last = 0; last < 2; last++) {
        redis_text(reply, last ? "last-entry" : "first-entry");
        if (size == 0) {
            redis_null(reply);
        } else {
            stream_reply_entry(reply, stream, last ? size - 1 : 0);
        }
    }
}

static void describe_groups(struct redis_call *call, struct redis_entry *entry)
{
    struct redis_reply *reply = &call->reply;
    struct group_span span = group_all(entry);
    redis_array(reply, group_span_count(span));
    for (; span.at < span.end && !redis_reply_is_too_large(reply); span.at++) {
        const struct group group = group_at(entry, span.at);
        reply_name(reply, 6, group.name);
        reply_count(reply, "consumers", group_consumers(&group));
        reply_count(reply, "pending", group_all_pendings(&group, NULL));
        reply_progress(reply, &group);
    }
}

static void describe_consumers(struct redis_call *call)
{
    struct redis_reply *reply = &call->reply;
    struct group group;
    if (!group_require(call, 2, &group)) {
        return;
    }
    struct group_span span = group_consumers(&group);
    redis_array(reply, group_span_count(span));
    for (; span.at < span.end && !redis_reply_is_too_large(reply); span.at++) {
        const struct group_consumer consumer = group_consumer_at(&group, span.at);
        reply_name(reply, 4, consumer.name);
        reply_count(reply, "pending", group_all_pendings(&group, &consumer.name));
        reply_number(reply, "idle", group_age_ms(call, consumer.seen_ms));
        reply_number(reply, "inactive",
                     consumer.active_ms == GROUP_NEVER ? GROUP_NEVER
                                                       : group_age_ms(call, consumer.active_ms));
    }
}

/* redis_call_bind has checked the subcommand. */
void stream_run_xinfo(struct redis_call *call)
{
    if (stream_existing(call, 2) == NULL) {
        return;
    }
    if (redis_word_is(call, 1, "stream")) {
        describe_stream(call, redis_entry(call, 2));
    } else if (redis_word_is(call, 1, "groups")) {
        describe_groups(call, redis_entry(call, 2));
    } else {
        describe_consumers(call);
    }
}
