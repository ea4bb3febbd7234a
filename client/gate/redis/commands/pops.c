/* SPDX-License-Identifier: Apache-2.0 */
/* pops: take items off an end of a list or sorted set, with and without blocking. [gate.md,
 * GT28] */
#include "client/gate/redis/commands/call.h"

/* The variant is a kind, and this bit for the right or highest end. */
enum { LAST = 256 };

static enum redis_kind kind_of(const struct redis_call *call)
{
    return (enum redis_kind)(call->command->variant & ~LAST);
}

static bool takes_last(const struct redis_call *call)
{
    return (call->command->variant & LAST) != 0;
}

static bool blocks(const struct redis_call *call)
{
    return call->command->way == REDIS_WAY_POP;
}

/* Reply with each item and remove it. `nested`: a member and its score are an array. */
static void pop(struct redis_call *call, struct redis_entry *entry, size_t count, bool last,
                bool nested)
{
    struct redis_collection *items = entry->value.items;
    const size_t size = redis_count(items);
    for (size_t i = 0; i < count; i++) {
        const struct redis_item item = redis_item_at(items, last ? size - 1 - i : i);
        if (nested && items->kind == REDIS_SORTED) {
            redis_array(&call->reply, 2);
        }
        redis_bulk(&call->reply, item.name);
        if (items->kind == REDIS_SORTED) {
            redis_double(&call->reply, item.score);
        }
    }
    if (count > 0) {
        redis_items_remove(items, last ? size - count : 0, count);
        redis_entry_changed(entry);
    }
}

static size_t at_most(size_t count, const struct redis_entry *entry)
{
    return count < redis_count(entry->value.items) ? count : redis_count(entry->value.items);
}

static void run_pop(struct redis_call *call)
{
    const bool counted = call->count == 3, sorted = kind_of(call) == REDIS_SORTED;
    const bool nested = counted && call->reply.resp3;
    size_t count = 0;
    if (sorted && call->count > 3) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return;
    }
    if (!redis_pop_count(call, &count)) {
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, kind_of(call));
    if (entry == NULL) {
        return;
    }
    count = at_most(count, entry);
    if (sorted) {
        redis_array(&call->reply, nested ? count : 2 * count);
    } else if (!redis_entry_exists(entry) && counted) {
        redis_null_array(&call->reply);
    } else if (!redis_entry_exists(entry)) {
        redis_null(&call->reply);
    } else if (counted) {
        redis_array(&call->reply, count);
    }
    pop(call, entry, count, takes_last(call), nested);
}

/* The first of some keys that has items. NULL: the call has its reply. A command that is waiting
 * already goes on waiting when a key gets another type. */
static struct redis_entry *first_filled(struct redis_call *call, uint32_t first, uint32_t count,
                                        void (*null)(struct redis_reply *reply))
{
    for (uint32_t i = first; i < first + count; i++) {
        const struct redis_entry *entry = redis_entry(call, i);
        if (redis_entry_exists(entry) && (!call->waited || entry->value.kind == kind_of(call))) {
            return redis_typed(call, i, kind_of(call));
        }
    }
    call->unserved = blocks(call);
    null(&call->reply);
    return NULL;
}

static void run_blocking_pop(struct redis_call *call)
{
    if (!redis_timeout_at(call, call->count - 1)) {
        return;
    }
    struct redis_entry *entry = first_filled(call, 1, call->count - 2, redis_null_array);
    if (entry != NULL) {
        redis_array(&call->reply, kind_of(call) == REDIS_SORTED ? 3 : 2);
        redis_bulk(&call->reply, redis_user_key(entry->key));
        pop(call, entry, 1, takes_last(call), /* nested */ false);
    }
}

static bool end_at(struct redis_call *call, uint32_t i, bool *ret_last)
{
    const bool sorted = kind_of(call) == REDIS_SORTED;
    *ret_last = redis_word_is(call, i, sorted ? "max" : "right");
    if (!*ret_last && !redis_word_is(call, i, sorted ? "min" : "left")) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return false;
    }
    return true;
}

/* Parse the optional COUNT clause of LMPOP, which starts at word i. */
static bool count_at(struct redis_call *call, uint32_t i, int64_t *ret)
{
    const bool counts = redis_word_is(call, i, "count") && i + 1 < call->count;
    *ret = 1;
    if (counts && (!redis_integer_parse(call->words[i + 1], ret) || *ret < 1)) {
        redis_error(&call->reply, "ERR count should be greater than 0");
        return false;
    }
    if (call->count != (counts ? i + 2 : i)) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return false;
    }
    return true;
}

static void run_multi_pop(struct redis_call *call)
{
    const uint32_t first = blocks(call) ? 3 : 2;
    uint32_t keys;
    int64_t count;
    bool last;
    if (!redis_key_count_at(call, first - 1, &keys) || !end_at(call, first + keys, &last) ||
        !count_at(call, first + keys + 1, &count) || (blocks(call) && !redis_timeout_at(call, 1))) {
        return;
    }
    struct redis_entry *entry = first_filled(call, first, keys, redis_null_array);
    if (entry != NULL) {
        redis_array(&call->reply, 2);
        redis_bulk(&call->reply, redis_user_key(entry->key));
        redis_array(&call->reply, at_most((size_t)count, entry));
        pop(call, entry, at_most((size_t)count, entry), last, /* nested */ true);
    }
}

/* RPOPLPUSH, and LMOVE, which names both ends. */
static void run_move(struct redis_call *call)
{
    bool from_last = true, to_last = false;
    if ((call->count > 4 && (!end_at(call, 3, &from_last) || !end_at(call, 4, &to_last))) ||
        (blocks(call) && !redis_timeout_at(call, call->count - 1))) {
        return;
    }
    struct redis_entry *from = first_filled(call, 1, 1, redis_null);
    struct redis_entry *to = from == NULL ? NULL : redis_typed(call, 2, REDIS_LIST);
    if (to == NULL) {
        return;
    }
    struct redis_collection *source = from->value.items, *target = to->value.items;
    const size_t at = from_last ? redis_count(source) - 1 : 0;
    const struct redis_item item = redis_item_at(source, at);
    redis_items_remove(source, at, 1);
    redis_item_insert(target, to_last ? redis_count(target) : 0, item);
    redis_entry_changed(to);
    redis_entry_changed(from);
    redis_bulk(&call->reply, item.name);
}

const struct redis_command redis_pop_commands[] = {
    {"lpop", -2, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_pop, REDIS_LIST},
    {"rpop", -2, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_pop, REDIS_LIST | LAST},
    {"zpopmin", -2, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_pop, REDIS_SORTED},
    {"zpopmax", -2, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_pop, REDIS_SORTED | LAST},
    {"blpop", -3, REDIS_KEYS_BUT_LAST, REDIS_WAY_POP, run_blocking_pop, REDIS_LIST},
    {"brpop", -3, REDIS_KEYS_BUT_LAST, REDIS_WAY_POP, run_blocking_pop, REDIS_LIST | LAST},
    {"bzpopmin", -3, REDIS_KEYS_BUT_LAST, REDIS_WAY_POP, run_blocking_pop, REDIS_SORTED},
    {"bzpopmax", -3, REDIS_KEYS_BUT_LAST, REDIS_WAY_POP, run_blocking_pop, REDIS_SORTED | LAST},
    {"lmpop", -4, REDIS_KEYS_COUNTED, REDIS_WAY_CHANGE, run_multi_pop, REDIS_LIST},
    {"zmpop", -4, REDIS_KEYS_COUNTED, REDIS_WAY_CHANGE, run_multi_pop, REDIS_SORTED},
    {"blmpop", -5, REDIS_KEYS_COUNTED_2, REDIS_WAY_POP, run_multi_pop, REDIS_LIST},
    {"bzmpop", -5, REDIS_KEYS_COUNTED_2, REDIS_WAY_POP, run_multi_pop, REDIS_SORTED},
    {"rpoplpush", 3, REDIS_KEYS_TWO, REDIS_WAY_CHANGE, run_move, REDIS_LIST},
    {"lmove", 5, REDIS_KEYS_TWO, REDIS_WAY_CHANGE, run_move, REDIS_LIST},
    {"brpoplpush", 4, REDIS_KEYS_TWO, REDIS_WAY_POP, run_move, REDIS_LIST},
    {"blmove", 6, REDIS_KEYS_TWO, REDIS_WAY_POP, run_move, REDIS_LIST},
    {0},
};
