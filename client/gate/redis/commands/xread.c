/* SPDX-License-Identifier: Apache-2.0 */
/* xread: XREAD and XREADGROUP. Both give as many entries as fit, so any backlog can be drained. */
#include <sys/param.h>

#include "client/gate/redis/commands/group.h"
#include "multicast/base/limits.h"

/* The memory in which one command delivers. Its pages and its commit need the rest. */
#define WORK_BYTES_MAX (REDIS_PAGER_BYTES_MAX / 4)

/* A key with the heads of its arrays takes at most so much of a reply. */
#define KEY_BYTES_MAX ((size_t)KV_KEY_BYTES_MAX + 32)

struct reading {
    bool in_group, blocks, without_ack;
    size_t most;       /* entries of one stream */
    uint32_t group_at; /* the word of the group, which that of the consumer follows; 0: none */
    uint32_t first;    /* the word of the first key */
    size_t served;     /* streams in the reply */
    size_t work_end;   /* delivery ends when the pager has so many bytes */
};

static bool refuse(struct redis_call *call, const char *error)
{
    redis_error(&call->reply, "%s", error);
    return false;
}

/* Read the option in word *i, which moves on to its last word. bind.c skips the same words. */
static bool read_option(struct redis_call *call, uint32_t *i, struct reading *reading)
{
    const uint32_t at = *i, left = call->count - at - 1;
    int64_t most = 0;
    if (redis_word_is(call, at, "noack")) {
        reading->without_ack = true;
        return reading->in_group || refuse(call, "ERR The NOACK option is only supported by "
                                                 "XREADGROUP. You called XREAD instead.");
    }
    if (left >= 2 && redis_word_is(call, at, "group")) {
        reading->group_at = at + 1;
        *i += 2;
        return reading->in_group ? group_check_name(call, *i)
                                 : refuse(call, "ERR The GROUP option is only supported by "
                                                "XREADGROUP. You called XREAD instead.");
    }
    (*i)++;
    if (left >= 1 && redis_word_is(call, at, "count")) {
        const bool read = redis_integer_at(call, *i, &most);
        reading->most = most > 0 ? (size_t)most : SIZE_MAX;
        return read;
    }
    if (left == 0 || !redis_word_is(call, at, "block")) {
        return refuse(call, REDIS_SYNTAX);
    }
    reading->blocks = true;
    if (!redis_integer_parse(call->words[*i], &call->wait_ms)) {
        return refuse(call, "ERR timeout is not an integer or out of range");
    }
    return call->wait_ms >= 0 || refuse(call, "ERR timeout is negative");
}

static bool read_options(struct redis_call *call, struct reading *ret)
{
    uint32_t i = 1;
    *ret =
        (struct reading){.in_group = call->command->variant == STREAM_IN_GROUP, .most = SIZE_MAX};
    for (; i < call->count && !redis_word_is(call, i, "streams"); i++) {
        if (!read_option(call, &i, ret)) {
            return false;
        }
    }
    ret->first = i + 1;
    if (ret->first >= call->count) {
        return refuse(call, REDIS_SYNTAX);
    }
    if (call->key_count == 0) {
        return refuse(call, "ERR Unbalanced XREAD list of streams: for each stream key an ID or "
                            "'$' must be specified.");
    }
    /* Only a call with keys has a view. */
    ret->work_end = call->view->pager.bytes + WORK_BYTES_MAX;
    return !ret->in_group || ret->group_at != 0 ||
           refuse(call, "ERR Missing GROUP option for XREADGROUP");
}

/* Begin the part of the reply for the key in word i. */
static void reply_key(struct redis_call *call, struct reading *reading, uint32_t i)
{
    if (!call->reply.resp3) {
        redis_array(&call->reply, 2);
    }
    redis_bulk(&call->reply, redis_user_key(call->words[i]));
    reading->served++;
}

static bool has_room(const struct redis_call *call, const struct reading *reading,
                     struct redis_collection *stream, size_t at)
{
    return call->view->pager.bytes < reading->work_end &&
           stream_entry_fits(&call->reply, stream, at, call->key_count * KEY_BYTES_MAX);
}

/* Reply with the stream in word i from a rank on, and return the number of entries. They become
 * pending in the group, unless that is NULL. */
static size_t reply_from(struct redis_call *call, struct reading *reading, uint32_t i, size_t first,
                         const struct group *group)
{
    struct redis_collection *stream = redis_entry(call, i)->value.items;
    const size_t end = first + MIN(reading->most, redis_count(stream) - first);
    size_t at = first;
    if (at == end || !has_room(call, reading, stream, at)) {
        return 0;
    }
    reply_key(call, reading, i);
    const size_t head_at = call->reply.bytes.size;
    do {
        stream_reply_entry(&call->reply, stream, at);
        if (group != NULL) {
            group_pending_save(
                group, (struct group_pending){.id = stream_id_at_rank(stream, at),
                                              .consumer = call->words[reading->group_at + 1],
                                              .delivered_ms = call->view->now_ms,
                                              .deliveries = 1});
        }
        at++;
    } while (at < end && has_room(call, reading, stream, at) &&
             (group == NULL || !redis_collection_is_nearly_full(stream)));
    redis_array_at(&call->reply, head_at, at - first);
    return at - first;
}

/* ---- XREAD ---- */

/* The ID in word i, after which the stream is read. */
static bool read_end(struct redis_call *call, uint32_t i, struct redis_collection *stream,
                     stream_id *ret)
{
    *ret = stream->last;
    if (redis_word_is(call, i, ">")) {
        return refuse(call, "ERR The > ID can be specified only when calling XREADGROUP using the "
                            "GROUP <group> <consumer> option.");
    }
    if (!redis_word_is(call, i, "+")) {
        return redis_word_is(call, i, "$") || stream_id_at(call, i, ret);
    }
    if (redis_count(stream) > 0) {
        *ret = stream_id_at_rank(stream, redis_count(stream) - 1);
        (void)stream_id_step(ret, /* up */ false);
    }
    return true;
}

static bool note_ends(struct redis_call *call, uint32_t first)
{
    kv_buffer_clear(&call->ends);
    for (uint32_t i = first; i < first + call->key_count; i++) {
        struct redis_collection *stream = redis_items(call, i, REDIS_STREAM);
        stream_id id;
        if (stream == NULL || !read_end(call, i + call->key_count, stream, &id)) {
            return false;
        }
        kv_buffer_append(&call->ends, &id, sizeof id);
    }
    return true;
}

static bool read_alone(struct redis_call *call, struct reading *reading)
{
    if (!call->waited && !note_ends(call, reading->first)) {
        return false;
    }
    for (uint32_t i = 0; i < call->key_count; i++) {
        if (redis_entry(call, reading->first + i)->value.kind != REDIS_STREAM) {
            continue;
        }
        struct redis_collection *stream = redis_items(call, reading->first + i, REDIS_STREAM);
        if (stream == NULL) {
            redis_pager_leave(&call->view->pager, REDIS_PAGES_BROKEN);
        }
        const size_t at = stream_rank(stream, ((const stream_id *)call->ends.data)[i], true);
        (void)reply_from(call, reading, reading->first + i, at, /* group */ NULL);
    }
    return true;
}

/* ---- XREADGROUP ---- */

/* Check the key in word i and its ID, before anything is delivered. */
static bool check_stream(struct redis_call *call, const struct reading *reading, uint32_t i)
{
    struct redis_entry *entry = redis_typed(call, i, REDIS_STREAM);
    const kv_slice key = redis_user_key(call->words[i]);
    const uint32_t id_at = i + call->key_count;
    struct group group;
    stream_id id;
    if (entry == NULL) {
        return false;
    }
    if (call->view->is_blind) {
        return redis_word_is(call, id_at, ">");
    }
    if (!group_find(entry, call->words[reading->group_at], &group)) {
        redis_error(
            &call->reply,
            "NOGROUP No such key '%.*s' or consumer group '%s' in XREADGROUP with GROUP option",
            (int)key.size, (const char *)key.data, redis_word(call, reading->group_at));
        return false;
    }
    if (redis_word_is(call, id_at, "$") || redis_word_is(call, id_at, "+")) {
        redis_error(&call->reply,
                    "ERR The %s ID is meaningless in the context of XREADGROUP: you want to read "
                    "the history of this consumer by specifying a proper ID, or use the > ID to "
                    "get new messages. The %s ID would just return an empty result set.",
                    redis_word(call, id_at), redis_word(call, id_at));
        return false;
    }
    return redis_word_is(call, id_at, ">") || stream_id_at(call, id_at, &id);
}

/* Deliver entries that the group has not had yet. Returns their number. */
static size_t deliver_new(struct redis_call *call, struct reading *reading, uint32_t i,
                          struct group *group)
{
    struct redis_collection *stream = group_stream(group);
    const size_t first = stream_rank(stream, group->last, /* through */ true);
    const size_t count = reply_from(call, reading, i, first, reading->without_ack ? NULL : group);
    if (count == 0) {
        return 0;
    }
    group->last = stream_id_at_rank(stream, first + count - 1);
    group_save(group);
    return count;
}

/* Deliver the consumer's pending entries after an ID again. */
static void deliver_again(struct redis_call *call, struct reading *reading, uint32_t i,
                          const struct group *group)
{
    struct redis_reply *reply = &call->reply;
    const kv_slice *consumer = &call->words[reading->group_at + 1];
    struct group_span span = {0};
    stream_id after;
    if (stream_id_at(call, i + call->key_count, &after) && stream_id_step(&after, /* up */ true)) {
        span = group_pendings(group, consumer, after, STREAM_ID_MAX);
    }
    const size_t count = MIN(reading->most, group_span_count(span));
    reply_key(call, reading, i);
    const size_t head_at = reply->bytes.size;
    const size_t bytes_max = REDIS_REPLY_BYTES_MAX - (call->key_count + 1) * KEY_BYTES_MAX;
    size_t at = span.at;
    for (; at < span.at + count && reply->bytes.size < bytes_max; at++) {
        struct group_pending pending = group_pending_at(group, consumer, at);
        size_t rank;
        if (!stream_find(group_stream(group), pending.id, &rank)) {
            redis_array(reply, 2);
            stream_reply_id(reply, pending.id);
            redis_null_array(reply);
            continue;
        }
        if (!has_room(call, reading, group_stream(group), rank)) {
            break;
        }
        stream_reply_entry(reply, group_stream(group), rank);
        pending.delivered_ms = call->view->now_ms;
        pending.deliveries += pending.deliveries < INT64_MAX ? 1 : 0;
        group_pending_save(group, pending);
    }
    redis_array_at(reply, head_at, at - span.at);
}

static bool read_in_group(struct redis_call *call, struct reading *reading)
{
    const uint32_t end = reading->first + call->key_count;
    for (uint32_t i = reading->first; i < end; i++) {
        if (!check_stream(call, reading, i)) {
            return false;
        }
    }
    for (uint32_t i = reading->first; i < end; i++) {
        struct group group;
        bool served = false;
        if (!group_find(redis_entry(call, i), call->words[reading->group_at], &group)) {
            continue;
        }
        if (redis_word_is(call, i + call->key_count, ">")) {
            served = deliver_new(call, reading, i, &group) > 0;
        } else {
            deliver_again(call, reading, i, &group);
        }
        if (served || !call->waited) { /* a consumer that waits writes nothing */
            group_consumer_see(&group, call->words[reading->group_at + 1], call->view->now_ms,
                               served);
        }
    }
    return true;
}

void stream_run_xread(struct redis_call *call)
{
    struct redis_reply *reply = &call->reply;
    struct reading reading;
    if (!read_options(call, &reading) ||
        !(reading.in_group ? read_in_group(call, &reading) : read_alone(call, &reading))) {
        return;
    }
    if (reading.served == 0) {
        call->unserved = reading.blocks;
        redis_null_array(reply);
    } else {
        redis_array_at(reply, 0, reading.served);
        reply->bytes.data[0] = reply->resp3 ? '%' : '*';
    }
}
