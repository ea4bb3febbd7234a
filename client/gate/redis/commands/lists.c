/* SPDX-License-Identifier: Apache-2.0 */
/* lists: elements that come and go at both ends. */
#include "client/gate/redis/commands/call.h"

enum { LEFT, RIGHT };

static void run_push(struct redis_call *call)
{
    struct redis_entry *entry = redis_typed(call, 1, REDIS_LIST);
    const bool left = call->command->variant == LEFT;
    const size_t count = call->count - 2;
    if (entry == NULL) {
        return;
    }
    struct redis_item *items =
        redis_items_insert(&entry->value, left ? 0 : entry->value.count, count);
    for (size_t i = 0; i < count; i++) {
        items[left ? count - 1 - i : i].name = call->words[2 + i];
    }
    redis_entry_changed(entry, REDIS_LIST);
    redis_integer(&call->reply, (int64_t)entry->value.count);
}

static void run_pop(struct redis_call *call)
{
    const bool left = call->command->variant == LEFT, counted = call->count == 3;
    size_t count;
    struct redis_entry *entry =
        redis_pop_count(call, &count) ? redis_typed(call, 1, REDIS_LIST) : NULL;
    if (entry == NULL) {
        return;
    }
    struct redis_value *list = &entry->value;
    count = count < list->count ? count : list->count;
    if (!redis_entry_exists(entry)) {
        (counted ? redis_null_array : redis_null)(&call->reply);
    } else if (counted) {
        redis_array(&call->reply, count);
    }
    for (size_t i = 0; i < count; i++) {
        redis_bulk(&call->reply, list->items[left ? i : list->count - 1 - i].name);
    }
    if (count > 0) {
        redis_items_remove(list, left ? 0 : list->count - count, count);
        redis_entry_changed(entry, REDIS_LIST);
    }
}

/* The list, and its part from word 2 to word 3. NULL: the call has its error. */
static struct redis_entry *read_span(struct redis_call *call, struct redis_span *ret)
{
    int64_t first, last;
    if (!redis_integer_at(call, 2, &first) || !redis_integer_at(call, 3, &last)) {
        return NULL;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_LIST);
    *ret = redis_span_of(first, last, entry == NULL ? 0 : entry->value.count);
    return entry;
}

static void run_lrange(struct redis_call *call)
{
    struct redis_span span;
    const struct redis_entry *entry = read_span(call, &span);
    if (entry == NULL) {
        return;
    }
    redis_array(&call->reply, span.count);
    for (size_t i = 0; i < span.count; i++) {
        redis_bulk(&call->reply, entry->value.items[span.at + i].name);
    }
}

static void run_ltrim(struct redis_call *call)
{
    struct redis_span span;
    struct redis_entry *entry = read_span(call, &span);
    if (entry == NULL) {
        return;
    }
    if (redis_entry_exists(entry)) {
        entry->value.count = span.at + span.count;
        redis_items_remove(&entry->value, 0, span.at);
        redis_entry_changed(entry, REDIS_LIST);
    }
    redis_status(&call->reply, "OK");
}

static void run_lindex(struct redis_call *call)
{
    int64_t index = 0;
    const struct redis_entry *entry = redis_typed(call, 1, REDIS_LIST);
    if (entry == NULL || (redis_entry_exists(entry) && !redis_integer_at(call, 2, &index))) {
        return;
    }
    const struct redis_span span = redis_span_of(index, index, entry->value.count);
    if (span.count == 0) {
        redis_null(&call->reply);
    } else {
        redis_bulk(&call->reply, entry->value.items[span.at].name);
    }
}

const struct redis_command redis_list_commands[] = {
    {"lpush", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_push, LEFT},
    {"rpush", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_push, RIGHT},
    {"lpop", -2, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_pop, LEFT},
    {"rpop", -2, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_pop, RIGHT},
    {"lrange", 4, REDIS_KEYS_ONE, REDIS_WAY_READ, run_lrange, 0},
    {"ltrim", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_ltrim, 0},
    {"lindex", 3, REDIS_KEYS_ONE, REDIS_WAY_READ, run_lindex, 0},
    {"llen", 2, REDIS_KEYS_ONE, REDIS_WAY_READ, redis_run_count, REDIS_LIST},
    {0},
};
