/* SPDX-License-Identifier: Apache-2.0 */
/* lists: pushes, and commands by position or by element; pops.c has the pops and moves. */
#include <stdlib.h>

#include "client/gate/redis/commands/call.h"

enum { RIGHT = 1, IF_PRESENT = 2 };

static void run_push(struct redis_call *call)
{
    const int form = call->command->variant;
    struct redis_collection *list = redis_items(call, 1, REDIS_LIST);
    if (list == NULL) {
        return;
    }
    if ((form & IF_PRESENT) == 0 || redis_count(list) > 0) {
        for (uint32_t i = 2; i < call->count; i++) {
            redis_item_insert(list, (form & RIGHT) != 0 ? redis_count(list) : 0,
                              (struct redis_item){.name = call->words[i]});
        }
        redis_entry_changed(redis_entry(call, 1));
    }
    redis_integer(&call->reply, (int64_t)redis_count(list));
}

/* The list, and its part from word 2 to word 3. NULL: the call has its error. */
static struct redis_collection *read_span(struct redis_call *call, struct redis_span *ret)
{
    int64_t first, last;
    if (!redis_integer_at(call, 2, &first) || !redis_integer_at(call, 3, &last)) {
        return NULL;
    }
    struct redis_collection *list = redis_items(call, 1, REDIS_LIST);
    *ret = redis_span_of(first, last, list == NULL ? 0 : redis_count(list));
    return list;
}

static void run_lrange(struct redis_call *call)
{
    struct redis_span span;
    struct redis_collection *list = read_span(call, &span);
    if (list == NULL) {
        return;
    }
    redis_array(&call->reply, span.count);
    for (size_t i = 0; i < span.count && !redis_reply_is_too_large(&call->reply); i++) {
        redis_bulk(&call->reply, redis_item_at(list, span.at + i).name);
    }
}

static void run_ltrim(struct redis_call *call)
{
    struct redis_span span;
    struct redis_collection *list = read_span(call, &span);
    if (list == NULL) {
        return;
    }
    redis_items_remove(list, span.at + span.count, redis_count(list) - span.at - span.count);
    redis_items_remove(list, 0, span.at);
    redis_entry_changed(redis_entry(call, 1));
    redis_status(&call->reply, "OK");
}

/* LINDEX, and LSET with one word more. */
static void run_lindex(struct redis_call *call)
{
    int64_t index = 0;
    struct redis_collection *list = redis_items(call, 1, REDIS_LIST);
    if (list == NULL || (redis_count(list) > 0 && !redis_integer_at(call, 2, &index))) {
        return;
    }
    const struct redis_span span = redis_span_of(index, index, redis_count(list));
    if (call->count == 3 && span.count == 0) {
        redis_null(&call->reply);
    } else if (call->count == 3) {
        redis_bulk(&call->reply, redis_item_at(list, span.at).name);
    } else if (span.count == 0) {
        redis_error(&call->reply,
                    redis_count(list) == 0 ? "ERR no such key" : "ERR index out of range");
    } else {
        redis_items_remove(list, span.at, 1);
        redis_item_insert(list, span.at, (struct redis_item){.name = call->words[3]});
        redis_entry_changed(redis_entry(call, 1));
        redis_status(&call->reply, "OK");
    }
}

static void run_linsert(struct redis_call *call)
{
    const bool after = redis_word_is(call, 2, "after");
    if (!after && !redis_word_is(call, 2, "before")) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return;
    }
    struct redis_collection *list = redis_items(call, 1, REDIS_LIST);
    if (list == NULL) {
        return;
    }
    const size_t size = redis_count(list);
    for (size_t at = 0; at < size; at++) {
        if (kv_slice_equal(redis_item_at(list, at).name, call->words[3])) {
            redis_item_insert(list, after ? at + 1 : at,
                              (struct redis_item){.name = call->words[4]});
            redis_entry_changed(redis_entry(call, 1));
            redis_integer(&call->reply, (int64_t)size + 1);
            return;
        }
    }
    redis_integer(&call->reply, size == 0 ? 0 : -1);
}

static void run_lrem(struct redis_call *call)
{
    int64_t most, removed = 0;
    if (!redis_integer_at(call, 2, &most)) {
        return;
    }
    struct redis_collection *list = redis_items(call, 1, REDIS_LIST);
    if (list == NULL) {
        return;
    }
    for (size_t kept = 0;
         kept < redis_count(list) && (most == 0 || (most < 0 ? -removed : removed) != most);) {
        const size_t at = most < 0 ? redis_count(list) - 1 - kept : kept;
        if (kv_slice_equal(redis_item_at(list, at).name, call->words[3])) {
            redis_items_remove(list, at, 1);
            removed++;
        } else {
            kept++;
        }
    }
    if (removed > 0) {
        redis_entry_changed(redis_entry(call, 1));
    }
    redis_integer(&call->reply, removed);
}

struct search {
    int64_t rank, count, length; /* count -1: not given; 0: no limit */
};

static bool read_search(struct redis_call *call, struct search *ret)
{
    *ret = (struct search){.rank = 1, .count = -1};
    for (uint32_t i = 3; i < call->count; i += 2) {
        int64_t *number = NULL;
        if (redis_word_is(call, i, "rank")) {
            number = &ret->rank;
        } else if (redis_word_is(call, i, "count")) {
            number = &ret->count;
        } else if (redis_word_is(call, i, "maxlen")) {
            number = &ret->length;
        }
        if (number == NULL || i + 1 == call->count) {
            redis_error(&call->reply, REDIS_SYNTAX);
            return false;
        }
        if (number != &ret->rank &&
            (!redis_integer_parse(call->words[i + 1], number) || *number < 0)) {
            redis_error(&call->reply, "ERR %s can't be negative",
                        number == &ret->count ? "COUNT" : "MAXLEN");
            return false;
        }
        if (!redis_integer_at(call, i + 1, number)) {
            return false;
        }
    }
    if (ret->rank == INT64_MIN) {
        redis_error(&call->reply, "ERR value is out of range");
        return false;
    }
    if (ret->rank == 0) {
        redis_error(&call->reply,
                    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the "
                    "second ... or use negative to start from the end of the list");
        return false;
    }
    return true;
}

static void run_lpos(struct redis_call *call)
{
    struct search search;
    if (!read_search(call, &search)) {
        return;
    }
    struct redis_collection *list = redis_items(call, 1, REDIS_LIST);
    if (list == NULL) {
        return;
    }
    const size_t size = redis_count(list);
    const size_t length =
        search.length == 0 || (size_t)search.length > size ? size : (size_t)search.length;
    const size_t most = search.count == 0 ? size : (size_t)llabs(search.count);
    int64_t skipped = llabs(search.rank) - 1;
    size_t found = 0;
    for (size_t i = 0; i < length && found < most; i++) {
        const size_t at = search.rank < 0 ? size - 1 - i : i;
        if (kv_slice_equal(redis_item_at(list, at).name, call->words[2]) && skipped-- <= 0) {
            redis_integer(&call->reply, (int64_t)at);
            found++;
        }
    }
    if (search.count >= 0) {
        redis_array_at(&call->reply, 0, found);
    } else if (found == 0) {
        redis_null(&call->reply);
    }
}

const struct redis_command redis_list_commands[] = {
    {"lpush", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_push, 0},
    {"rpush", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_push, RIGHT},
    {"lpushx", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_push, IF_PRESENT},
    {"rpushx", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_push, RIGHT | IF_PRESENT},
    {"lrange", 4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_lrange, 0},
    {"ltrim", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_ltrim, 0},
    {"lindex", 3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_lindex, 0},
    {"lset", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_lindex, 0},
    {"linsert", 5, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_linsert, 0},
    {"lrem", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_lrem, 0},
    {"lpos", -3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_lpos, 0},
    {"llen", 2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_count, REDIS_LIST},
    {0},
};
