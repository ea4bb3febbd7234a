/* SPDX-License-Identifier: Apache-2.0 */
/* group: a consumer group, as items of its stream's fourth tree. [gate.md]
 *
 *   name                              value
 *   G 00 group                        the last ID that was delivered
 *   C [group] 00 consumer             when it was last seen, and last got an entry
 *   P [group] 00 ID                   when that entry was delivered, how often, and to whom
 *   O [group] [consumer] 00 ID        nothing
 *
 * [x] is two bytes of length and x. Each line is a *section*: a run of ranks in the tree, so it is
 * counted without reading it.
 *
 * Invariant. CG1 Each P item has one O item, for the consumer that it names, and that consumer has
 *                a C item. A command that was left may break this, but its view is never written.
 *
 * Pure; one thread at a time. Any function may leave (pager.h). Changes mark the key's entry. Times
 * are Unix ms. Names that are returned last until the pager is cleared.
 *
 * GT61 A stream with consumer groups has a fourth tree for them, also in its flat form.
 *
 * Tests. tests/gate/test_same_as_redis.py, tests/gate/test_groups.py */
#ifndef CLIENT_GATE_REDIS_GROUP_H
#define CLIENT_GATE_REDIS_GROUP_H

#include "client/gate/redis/commands/streams.h"

/* The limit on the names of groups and consumers, so that a page holds several items. */
#define GROUP_NAME_BYTES_MAX 512

#define GROUP_NEVER          (-1)

struct group {
    struct redis_entry *entry; /* opened as a stream */
    kv_slice name;
    stream_id last;
};

struct group_consumer {
    kv_slice name;
    int64_t seen_ms, active_ms; /* the latter may be GROUP_NEVER */
};

struct group_pending {
    stream_id id;
    kv_slice consumer;
    int64_t delivered_ms, deliveries;
};

/* Ranks in the tree, valid until the next change. */
struct group_span {
    size_t at, end;
};

static inline size_t group_span_count(struct group_span span)
{
    return span.end - span.at;
}

static inline struct redis_collection *group_stream(const struct group *group)
{
    return group->entry->value.items;
}

/* Gateways' clocks may differ, so an age is never negative. */
static inline int64_t group_age_ms(const struct redis_call *call, int64_t since_ms)
{
    return since_ms < call->view->now_ms ? call->view->now_ms - since_ms : 0;
}

/* Check word i as the name of a group or consumer. False: the call has its error. */
bool group_check_name(struct redis_call *call, uint32_t i);

/* ---- Groups ---- */

struct group_span group_all(struct redis_entry *entry);
struct group group_at(struct redis_entry *entry, size_t at);

/* False: there is none. *ret is then a new group, which group_save would create. */
bool group_find(struct redis_entry *entry, kv_slice name, struct group *ret);

/* Find the group that word i + 1 names in the key of word i, for XGROUP and XINFO. False: the call
 * has its error. */
bool group_require(struct redis_call *call, uint32_t i, struct group *ret);

void group_save(const struct group *group);
void group_destroy(const struct group *group);

/* ---- Consumers ---- */

struct group_span group_consumers(const struct group *group);
struct group_consumer group_consumer_at(const struct group *group, size_t at);

/* False: there is none, and *ret is a new one. */
bool group_consumer_find(const struct group *group, kv_slice name, struct group_consumer *ret);
void group_consumer_save(const struct group *group, struct group_consumer consumer);

/* Note that a consumer has asked for entries, and create it if it is new. An attempt that has got
 * nothing is noted only now and then, so that polling seldom writes. */
void group_consumer_see(const struct group *group, kv_slice name, int64_t now_ms, bool served);

/* Remove a consumer with its pending entries, and return their number. */
size_t group_consumer_remove(const struct group *group, kv_slice name);

/* ---- Pending entries ---- */

/* The entries with IDs from `low` to `high`, of one consumer or with NULL of all. group_pending_at
 * takes the same consumer. */
struct group_span group_pendings(const struct group *group, const kv_slice *consumer, stream_id low,
                                 stream_id high);
struct group_pending group_pending_at(const struct group *group, const kv_slice *consumer,
                                      size_t at);

static inline struct group_span group_all_pendings(const struct group *group,
                                                   const kv_slice *consumer)
{
    return group_pendings(group, consumer, STREAM_ID_MIN, STREAM_ID_MAX);
}

bool group_pending_find(const struct group *group, stream_id id, struct group_pending *ret);

/* Add an entry, or change it, perhaps for another consumer. */
void group_pending_save(const struct group *group, struct group_pending pending);

/* False: it was not pending. */
bool group_pending_remove(const struct group *group, stream_id id);

#endif
