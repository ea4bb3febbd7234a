/* SPDX-License-Identifier: Apache-2.0 */
/* hashes: fields with values. */
#include <math.h>

#include "client/gate/redis/commands/call.h"

static void put(struct redis_entry *entry, kv_slice field, kv_slice value)
{
    redis_item_put(entry->value.items, (struct redis_item){field, value, 0});
    redis_entry_changed(entry);
}

/* NULL: there is no such field. */
static const kv_slice *value_of(const struct redis_entry *entry, kv_slice field,
                                struct redis_item *room)
{
    return redis_item_find(entry->value.items, field, room) ? &room->value : NULL;
}

enum { COUNTS, SAYS_OK, IF_ABSENT };

static void run_hset(struct redis_call *call)
{
    if (call->count % 2 != 0) {
        redis_wrong_arity(call);
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_HASH);
    if (entry == NULL) {
        return;
    }
    const size_t before = redis_count(entry->value.items);
    for (uint32_t i = 2; i < call->count; i += 2) {
        if (call->command->variant != IF_ABSENT ||
            !redis_item_find(entry->value.items, call->words[i], /* ret */ NULL)) {
            put(entry, call->words[i], call->words[i + 1]);
        }
    }
    if (call->command->variant == SAYS_OK) {
        redis_status(&call->reply, "OK");
    } else {
        redis_integer(&call->reply, (int64_t)(redis_count(entry->value.items) - before));
    }
}

enum { ONE, SEVERAL, SIZE };

static void run_hget(struct redis_call *call)
{
    const struct redis_entry *entry = redis_typed(call, 1, REDIS_HASH);
    if (entry == NULL) {
        return;
    }
    if (call->command->variant == SEVERAL) {
        redis_array(&call->reply, call->count - 2);
    }
    for (uint32_t i = 2; i < call->count; i++) {
        struct redis_item item;
        const kv_slice *value = value_of(entry, call->words[i], &item);
        if (call->command->variant == SIZE) {
            redis_integer(&call->reply, value == NULL ? 0 : (int64_t)value->size);
        } else if (value == NULL) {
            redis_null(&call->reply);
        } else {
            redis_bulk(&call->reply, *value);
        }
    }
}

enum { FIELDS, VALUES, BOTH };

static void run_hgetall(struct redis_call *call)
{
    const struct redis_entry *entry = redis_typed(call, 1, REDIS_HASH);
    const int wanted = call->command->variant;
    if (entry == NULL) {
        return;
    }
    if (wanted == BOTH) {
        redis_map(&call->reply, redis_count(entry->value.items));
    } else {
        redis_array(&call->reply, redis_count(entry->value.items));
    }
    for (size_t i = 0;
         i < redis_count(entry->value.items) && !redis_reply_is_too_large(&call->reply); i++) {
        const struct redis_item item = redis_item_at(entry->value.items, i);
        if (wanted != VALUES) {
            redis_bulk(&call->reply, item.name);
        }
        if (wanted != FIELDS) {
            redis_bulk(&call->reply, item.value);
        }
    }
}

static void run_hincrby(struct redis_call *call)
{
    int64_t by;
    kv_slice sum;
    struct redis_item item;
    if (!redis_integer_at(call, 3, &by)) {
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_HASH);
    if (entry != NULL && redis_add_integer(call, value_of(entry, call->words[2], &item), by,
                                           "ERR hash value is not an integer", &sum)) {
        put(entry, call->words[2], sum);
    }
}

static void run_hincrbyfloat(struct redis_call *call)
{
    long double by;
    kv_slice sum;
    struct redis_item item;
    if (!redis_float_at(call, 3, &by)) {
        return;
    }
    if (!isfinite(by)) {
        redis_error(&call->reply, "ERR value is NaN or Infinity");
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_HASH);
    if (entry != NULL && redis_add_float(call, value_of(entry, call->words[2], &item), by,
                                         "ERR hash value is not a float", &sum)) {
        put(entry, call->words[2], sum);
    }
}

const struct redis_command redis_hash_commands[] = {
    {"hset", -4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_hset, COUNTS},
    {"hmset", -4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_hset, SAYS_OK},
    {"hsetnx", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_hset, IF_ABSENT},
    {"hget", 3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_hget, ONE},
    {"hmget", -3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_hget, SEVERAL},
    {"hstrlen", 3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_hget, SIZE},
    {"hgetall", 2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_hgetall, BOTH},
    {"hkeys", 2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_hgetall, FIELDS},
    {"hvals", 2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_hgetall, VALUES},
    {"hincrby", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_hincrby, 0},
    {"hincrbyfloat", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_hincrbyfloat, 0},
    {"hdel", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, redis_run_remove, REDIS_HASH},
    {"hexists", 3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_has, REDIS_HASH},
    {"hlen", 2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_count, REDIS_HASH},
    {"hscan", -3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_scan, REDIS_HASH},
    {"hrandfield", -2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_random, REDIS_HASH},
    {0},
};
