/* SPDX-License-Identifier: Apache-2.0 */
/* group: see the header. */
#include "client/gate/redis/commands/group.h"

#include <string.h>

#include "multicast/base/assert.h"

/* A consumer that finds nothing is noted as seen at most once in this time. */
#define SEEN_MS 10000

enum section { GROUPS = 'G', CONSUMERS = 'C', PENDING = 'P', OWNED = 'O' };

/* The byte that follows a section's prefix: in its items, and in a name that is above them all. */
enum { INSIDE = 0, ABOVE = 0xff };

/* Each value begins with two numbers, except that of an O item. */
enum { PAIR_BYTES = 16 };

struct name {
    size_t size;
    uint8_t bytes[1 + 2 * (2 + GROUP_NAME_BYTES_MAX) + 1 + STREAM_ID_BYTES];
};

static struct redis_tree *tree_of(const struct group *group)
{
    return &group_stream(group)->trees[REDIS_GROUPS];
}

static struct redis_pager *pager_of(const struct group *group)
{
    return group_stream(group)->home.pager;
}

/* Commands check their words, so only damaged items fail here. */
static void require(const struct group *group, bool condition)
{
    if (!condition) {
        redis_pager_leave(pager_of(group), REDIS_PAGES_BROKEN);
    }
}

/* ---- Names and items ---- */

static void add_bytes(struct name *name, kv_slice bytes)
{
    KV_ASSERT(bytes.size <= sizeof name->bytes - name->size);
    if (bytes.size > 0) {
        memcpy(name->bytes + name->size, bytes.data, bytes.size);
    }
    name->size += bytes.size;
}

static void add_sized(struct name *name, kv_slice bytes)
{
    const uint8_t size[] = {(uint8_t)(bytes.size >> 8), (uint8_t)bytes.size};
    add_bytes(name, kv_slice_of(size, sizeof size));
    add_bytes(name, bytes);
}

/* `owner` is NULL unless the item is one of OWNED. */
static kv_slice name_of(const struct group *group, enum section section, const kv_slice *owner,
                        kv_slice rest, struct name *room)
{
    room->bytes[0] = (uint8_t)section;
    room->size = 1;
    if (section != GROUPS) {
        add_sized(room, group->name);
    }
    if (owner != NULL) {
        add_sized(room, *owner);
    }
    room->bytes[room->size++] = INSIDE;
    add_bytes(room, rest);
    return kv_slice_of(room->bytes, room->size);
}

static struct group_span span_of(const struct group *group, enum section section,
                                 const kv_slice *owner)
{
    struct name room;
    const kv_slice bound = name_of(group, section, owner, (kv_slice){0}, &room);
    const size_t at = redis_tree_rank(tree_of(group), 0, bound);
    room.bytes[room.size - 1] = ABOVE;
    const size_t end = redis_tree_rank(tree_of(group), 0, bound);
    require(group, at <= end);
    return (struct group_span){at, end};
}

static void remove_span(const struct group *group, struct group_span span)
{
    if (group_span_count(span) > 0) {
        redis_tree_remove(tree_of(group), span.at, group_span_count(span));
        redis_entry_changed(group->entry);
    }
}

/* The item at a rank of a section, with only the rest of its name. */
static struct redis_item item_at(const struct group *group, enum section section,
                                 const kv_slice *owner, size_t at)
{
    struct name room;
    const size_t front = name_of(group, section, owner, (kv_slice){0}, &room).size;
    struct redis_item item = redis_tree_at(tree_of(group), at);
    require(group, item.name.size >= front && item.name.size - front <= GROUP_NAME_BYTES_MAX &&
                       (section == OWNED || item.value.size >= PAIR_BYTES));
    item.name = kv_slice_of(item.name.data + front, item.name.size - front);
    return item;
}

static bool find(const struct group *group, enum section section, const kv_slice *owner,
                 kv_slice rest, size_t *ret_at)
{
    struct name room;
    struct redis_item item = {.name = name_of(group, section, owner, rest, &room)};
    return redis_tree_find(tree_of(group), &item, ret_at);
}

static void remove_item(const struct group *group, enum section section, const kv_slice *owner,
                        kv_slice rest)
{
    size_t at;
    if (find(group, section, owner, rest, &at)) {
        remove_span(group, (struct group_span){at, at + 1});
    }
}

static void put(const struct group *group, enum section section, const kv_slice *owner,
                kv_slice rest, kv_slice value)
{
    struct name room;
    const kv_slice name =
        redis_pager_keep(pager_of(group), name_of(group, section, owner, rest, &room));
    redis_tree_put(tree_of(group), 0, (struct redis_item){.name = name, .value = value});
    redis_entry_changed(group->entry);
}

static kv_slice value_of(const struct group *group, uint64_t first, uint64_t second, kv_slice rest)
{
    uint8_t *bytes = redis_pager_resize(pager_of(group), NULL, PAIR_BYTES + rest.size);
    redis_store_64(bytes, first);
    redis_store_64(bytes + sizeof first, second);
    if (rest.size > 0) {
        memcpy(bytes + PAIR_BYTES, rest.data, rest.size);
    }
    return kv_slice_of(bytes, PAIR_BYTES + rest.size);
}

/* A number of a value that is never negative. */
static int64_t number_at(kv_slice value, size_t i)
{
    return (int64_t)(redis_load_64(value.data + i * sizeof(uint64_t)) & INT64_MAX);
}

bool group_check_name(struct redis_call *call, uint32_t i)
{
    if (call->words[i].size > GROUP_NAME_BYTES_MAX) {
        redis_error(&call->reply, "ERR the name of a group or consumer can have at most %d bytes",
                    GROUP_NAME_BYTES_MAX);
        return false;
    }
    return true;
}

/* ---- Groups ---- */

struct group_span group_all(struct redis_entry *entry)
{
    return span_of(&(struct group){.entry = entry}, GROUPS, NULL);
}

struct group group_at(struct redis_entry *entry, size_t at)
{
    const struct redis_item item = item_at(&(struct group){.entry = entry}, GROUPS, NULL, at);
    return (struct group){entry, item.name, stream_id_of(item.value)};
}

bool group_find(struct redis_entry *entry, kv_slice name, struct group *ret)
{
    size_t at;
    *ret = (struct group){.entry = entry, .name = name};
    if (name.size > GROUP_NAME_BYTES_MAX || !find(ret, GROUPS, NULL, name, &at)) {
        return false;
    }
    *ret = group_at(entry, at);
    return true;
}

bool group_require(struct redis_call *call, uint32_t i, struct group *ret)
{
    const kv_slice key = redis_user_key(call->words[i]);
    if (!group_find(redis_entry(call, i), call->words[i + 1], ret)) {
        redis_error(&call->reply, "NOGROUP No such consumer group '%s' for key name '%.*s'",
                    redis_word(call, i + 1), (int)key.size, (const char *)key.data);
        return false;
    }
    return true;
}

void group_save(const struct group *group)
{
    put(group, GROUPS, NULL, group->name,
        value_of(group, group->last.ms, group->last.sequence, (kv_slice){0}));
}

/* A length never begins with the byte ABOVE, so the span of OWNED covers all consumers. */
void group_destroy(const struct group *group)
{
    remove_span(group, span_of(group, OWNED, NULL));
    remove_span(group, span_of(group, PENDING, NULL));
    remove_span(group, span_of(group, CONSUMERS, NULL));
    remove_item(group, GROUPS, NULL, group->name);
}

/* ---- Consumers ---- */

struct group_span group_consumers(const struct group *group)
{
    return span_of(group, CONSUMERS, NULL);
}

/* The second time is stored as one more, so that GROUP_NEVER is 0. */
struct group_consumer group_consumer_at(const struct group *group, size_t at)
{
    const struct redis_item item = item_at(group, CONSUMERS, NULL, at);
    return (struct group_consumer){item.name, number_at(item.value, 0),
                                   number_at(item.value, 1) - 1};
}

bool group_consumer_find(const struct group *group, kv_slice name, struct group_consumer *ret)
{
    size_t at;
    const bool found = find(group, CONSUMERS, NULL, name, &at);
    *ret = found ? group_consumer_at(group, at)
                 : (struct group_consumer){.name = name, .active_ms = GROUP_NEVER};
    return found;
}

void group_consumer_save(const struct group *group, struct group_consumer consumer)
{
    put(group, CONSUMERS, NULL, consumer.name,
        value_of(group, (uint64_t)consumer.seen_ms, (uint64_t)consumer.active_ms + 1,
                 (kv_slice){0}));
}

void group_consumer_see(const struct group *group, kv_slice name, int64_t now_ms, bool served)
{
    struct group_consumer consumer;
    if (!group_consumer_find(group, name, &consumer) || served ||
        now_ms - consumer.seen_ms >= SEEN_MS) {
        consumer.seen_ms = now_ms;
        consumer.active_ms = served ? now_ms : consumer.active_ms;
        group_consumer_save(group, consumer);
    }
}

size_t group_consumer_remove(const struct group *group, kv_slice name)
{
    /* The P items lie above the O items, so removing them leaves these ranks valid. */
    const struct group_span owned = span_of(group, OWNED, &name);
    for (size_t at = owned.at; at < owned.end; at++) {
        remove_item(group, PENDING, NULL, item_at(group, OWNED, &name, at).name);
    }
    remove_span(group, owned);
    remove_item(group, CONSUMERS, NULL, name);
    return group_span_count(owned);
}

/* ---- Pending entries ---- */

static size_t rank_of(const struct group *group, const kv_slice *consumer, stream_id id)
{
    uint8_t bytes[STREAM_ID_BYTES];
    struct name room;
    return redis_tree_rank(tree_of(group), 0,
                           name_of(group, consumer == NULL ? PENDING : OWNED, consumer,
                                   stream_id_bytes(id, bytes), &room));
}

struct group_span group_pendings(const struct group *group, const kv_slice *consumer, stream_id low,
                                 stream_id high)
{
    const size_t at = rank_of(group, consumer, low);
    const size_t end = stream_id_step(&high, /* up */ true)
                           ? rank_of(group, consumer, high)
                           : span_of(group, consumer == NULL ? PENDING : OWNED, consumer).end;
    return (struct group_span){at, end > at ? end : at};
}

static struct group_pending pending_at(const struct group *group, size_t at)
{
    const struct redis_item item = item_at(group, PENDING, NULL, at);
    const kv_slice consumer = {item.value.data + PAIR_BYTES, item.value.size - PAIR_BYTES};
    require(group, consumer.size <= GROUP_NAME_BYTES_MAX);
    return (struct group_pending){stream_id_of(item.name), consumer, number_at(item.value, 0),
                                  number_at(item.value, 1)};
}

struct group_pending group_pending_at(const struct group *group, const kv_slice *consumer,
                                      size_t at)
{
    if (consumer != NULL &&
        !find(group, PENDING, NULL, item_at(group, OWNED, consumer, at).name, &at)) {
        /* CG1 holds unless an earlier command of the round has been left for a page. */
        redis_pager_leave(pager_of(group),
                          pager_of(group)->wanted.size > 0 ? NULL : REDIS_PAGES_BROKEN);
    }
    return pending_at(group, at);
}

bool group_pending_find(const struct group *group, stream_id id, struct group_pending *ret)
{
    uint8_t room[STREAM_ID_BYTES];
    size_t at;
    const bool found = find(group, PENDING, NULL, stream_id_bytes(id, room), &at);
    *ret = found ? pending_at(group, at) : (struct group_pending){.id = id};
    return found;
}

void group_pending_save(const struct group *group, struct group_pending pending)
{
    uint8_t room[STREAM_ID_BYTES];
    const kv_slice id = stream_id_bytes(pending.id, room);
    struct group_pending old;
    const bool found = group_pending_find(group, pending.id, &old);
    const bool changes_owner = found && !kv_slice_equal(old.consumer, pending.consumer);
    if (changes_owner) {
        remove_item(group, OWNED, &old.consumer, id);
    }
    if (changes_owner || !found) {
        put(group, OWNED, &pending.consumer, id, (kv_slice){0});
    }
    put(group, PENDING, NULL, id,
        value_of(group, (uint64_t)pending.delivered_ms, (uint64_t)pending.deliveries,
                 pending.consumer));
}

bool group_pending_remove(const struct group *group, stream_id id)
{
    uint8_t room[STREAM_ID_BYTES];
    struct group_pending pending;
    if (!group_pending_find(group, id, &pending)) {
        return false;
    }
    remove_item(group, OWNED, &pending.consumer, stream_id_bytes(id, room));
    remove_item(group, PENDING, NULL, stream_id_bytes(id, room));
    return true;
}
