/* SPDX-License-Identifier: Apache-2.0 */
/* collections: what hashes, sets, sorted sets and lists do alike. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/gate/redis/commands/call.h"
#include "client/gate/redis/commands/pattern.h"

/* Each step of HSCAN reads the head, and at least a page. */
#define SCAN_ITEMS_MIN 100

/* Up to so many ranks are drawn one by one; more take a pass over all. */
#define DRAWN_SINGLY_MAX 256

static struct redis_collection *collection_of(struct redis_call *call)
{
    return redis_items(call, 1, (enum redis_kind)call->command->variant);
}

void redis_run_count(struct redis_call *call)
{
    const struct redis_collection *items = collection_of(call);
    if (items != NULL) {
        redis_integer(&call->reply, (int64_t)redis_count(items));
    }
}

/* A command with a variable number of words, such as SMISMEMBER, answers for each of them. */
void redis_run_has(struct redis_call *call)
{
    struct redis_collection *items = collection_of(call);
    if (items != NULL && call->command->arity < 0) {
        redis_array(&call->reply, call->count - 2);
    }
    for (uint32_t i = 2; items != NULL && i < call->count; i++) {
        redis_integer(&call->reply, redis_item_find(items, call->words[i], /* ret */ NULL));
    }
}

void redis_run_remove(struct redis_call *call)
{
    struct redis_collection *items = collection_of(call);
    int64_t removed = 0;
    if (items == NULL) {
        return;
    }
    for (uint32_t i = 2; i < call->count; i++) {
        if (redis_item_remove(items, call->words[i])) {
            removed++;
        }
    }
    if (removed > 0) {
        redis_entry_changed(redis_entry(call, 1));
    }
    redis_integer(&call->reply, removed);
}

static void reply_second(struct redis_reply *reply, enum redis_kind kind, struct redis_item item)
{
    if (kind == REDIS_HASH) {
        redis_bulk(reply, item.value);
    } else if (kind == REDIS_SORTED) {
        redis_double(reply, item.score);
    }
}

void redis_reply_items(struct redis_reply *reply, size_t count, bool paired)
{
    redis_array(reply, paired && !reply->resp3 ? 2 * count : count);
}

void redis_reply_item(struct redis_reply *reply, enum redis_kind kind, struct redis_item item,
                      bool paired)
{
    if (paired && reply->resp3) {
        redis_array(reply, 2);
    }
    redis_bulk(reply, item.name);
    if (paired) {
        reply_second(reply, kind, item);
    }
}

/* ---- Scans ---- */

bool redis_scan_at(struct redis_call *call, uint32_t i, struct redis_scan *ret)
{
    const bool of_keys = i == 1, of_hash = !of_keys && call->command->variant == REDIS_HASH;
    char *end;
    errno = 0;
    *ret = (struct redis_scan){.cursor = strtoull(redis_word(call, i), &end, 10),
                               .count = 1,
                               .pattern = kv_slice_of_text("*")};
    if (*end != '\0' || errno != 0) {
        redis_error(&call->reply, "ERR invalid cursor");
        return false;
    }
    for (i++; i < call->count; i++) {
        const bool more = i + 1 < call->count;
        if (of_hash && redis_word_is(call, i, "novalues")) {
            ret->without_values = true;
        } else if (more && redis_word_is(call, i, "match")) {
            ret->pattern = call->words[++i];
        } else if (more && of_keys && redis_word_is(call, i, "type")) {
            ret->type = redis_word(call, ++i);
        } else if (!more || !redis_word_is(call, i, "count")) {
            break;
        } else if (!redis_integer_at(call, ++i, &ret->count)) {
            return false;
        }
    }
    if (ret->pattern.size > REDIS_PATTERN_BYTES_MAX) {
        redis_error(&call->reply, "ERR a pattern can have at most %d bytes",
                    REDIS_PATTERN_BYTES_MAX);
        return false;
    }
    if (i != call->count || ret->count < 1) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return false;
    }
    return true;
}

/* A flat collection comes at once, as a small one does in Redis. The cursor of a paged one is the
 * hash of the next name, so no change makes the scan miss an item that stays. */
void redis_run_scan(struct redis_call *call)
{
    struct redis_reply *reply = &call->reply;
    struct redis_scan scan;
    if (!redis_scan_at(call, 2, &scan)) {
        return;
    }
    struct redis_collection *items = collection_of(call);
    if (items == NULL) {
        return;
    }
    struct redis_tree *names = &items->trees[REDIS_NAMES];
    const size_t size = redis_count(items);
    size_t at = 0, end = size, count = 0;
    double cursor = 0;
    if (items->paged) {
        at = redis_tree_rank(names, (double)scan.cursor, (kv_slice){0});
        end = at + (size_t)(scan.count < SCAN_ITEMS_MIN ? SCAN_ITEMS_MIN : scan.count);
    }
    if (end < size) {
        cursor = redis_tree_hash(redis_tree_at(names, end - 1).name) + 1;
        end = redis_tree_rank(names, cursor, (kv_slice){0});
    }
    redis_array(reply, 2);
    redis_decimal(reply, (int64_t)cursor);
    const size_t first = reply->bytes.size;
    for (; at < end && at < size && !redis_reply_is_too_large(reply); at++) {
        const struct redis_item item = redis_tree_at(names, at);
        if (redis_pattern_matches(scan.pattern, item.name)) {
            const bool resp3 = reply->resp3;
            reply->resp3 = false; /* there are no pairs here, and scores are strings */
            redis_reply_item(reply, items->kind, item, /* paired */ !scan.without_values);
            reply->resp3 = resp3;
            count += items->kind == REDIS_SET || scan.without_values ? 1 : 2;
        }
    }
    redis_array_at(reply, first, count);
}

/* ---- Random items ---- */

/* Floyd's algorithm [Bentley, Programming Pearls 12], or Knuth's [TAOCP 3.4.2, algorithm S]. */
const size_t *redis_draw(struct redis_view *view, size_t wanted, size_t size)
{
    if (wanted > REDIS_REPLY_BYTES_MAX / 4 || size > UINT32_MAX) {
        redis_pager_leave(&view->pager, REDIS_REPLY_TOO_LARGE);
    }
    size_t *ranks = redis_pager_resize(&view->pager, NULL, wanted * sizeof *ranks), count = 0;
    for (size_t i = 0; wanted > DRAWN_SINGLY_MAX && count < wanted; i++) {
        if (kv_prng_below(&view->chance, size - i) < wanted - count) {
            ranks[count++] = i;
        }
    }
    for (; count < wanted; count++) {
        const size_t last = size - wanted + count, rank = kv_prng_below(&view->chance, last + 1);
        size_t at = 0;
        while (at < count && ranks[at] < rank) {
            at++;
        }
        if (at < count && ranks[at] == rank) {
            ranks[count] = last;
        } else {
            memmove(ranks + at + 1, ranks + at, (count - at) * sizeof *ranks);
            ranks[at] = rank;
        }
    }
    return ranks;
}

static bool read_random(struct redis_call *call, int64_t *ret_count)
{
    const int kind = call->command->variant;
    const char *with = kind == REDIS_HASH ? "withvalues" : "withscores";
    if (call->count > 2 && !redis_integer_at(call, 2, ret_count)) {
        return false;
    }
    if (call->count > 4 ||
        (call->count == 4 && (kind == REDIS_SET || !redis_word_is(call, 3, with)))) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return false;
    }
    if (*ret_count < -REDIS_REQUEST_WORDS_MAX) {
        redis_error(&call->reply, "ERR value is out of range");
        return false;
    }
    return true;
}

/* SRANDMEMBER, HRANDFIELD and ZRANDMEMBER. With a negative count, items may repeat. */
void redis_run_random(struct redis_call *call)
{
    int64_t asked = 1;
    if (!read_random(call, &asked)) {
        return;
    }
    struct redis_collection *items = collection_of(call);
    if (items == NULL) {
        return;
    }
    const size_t size = redis_count(items), wanted = (size_t)llabs(asked);
    const size_t count = size == 0 || (asked > 0 && wanted > size) ? size : wanted;
    const size_t *ranks = asked > 0 ? redis_draw(call->view, count, size) : NULL;
    if (call->count > 2) {
        redis_reply_items(&call->reply, count, call->count == 4);
    } else if (size == 0) {
        redis_null(&call->reply);
    }
    for (size_t i = 0; i < count; i++) {
        const size_t at = ranks != NULL ? ranks[i] : kv_prng_below(&call->view->chance, size);
        redis_reply_item(&call->reply, items->kind, redis_item_at(items, at), call->count == 4);
    }
}

bool redis_pop_count(struct redis_call *call, size_t *ret)
{
    int64_t count = 1;
    if (call->count > 3) {
        redis_wrong_arity(call);
        return false;
    }
    if (call->count == 3 && (!redis_integer_parse(call->words[2], &count) || count < 0)) {
        redis_error(&call->reply, "ERR value is out of range, must be positive");
        return false;
    }
    *ret = (size_t)count;
    return true;
}

struct redis_span redis_span_of(int64_t first, int64_t last, size_t size)
{
    const int64_t count = (int64_t)size;
    if (first < 0) {
        first = MAX(first + count, 0);
    }
    last = last < 0 ? last + count : MIN(last, count - 1);
    return first > last ? (struct redis_span){0}
                        : (struct redis_span){(size_t)first, (size_t)(last - first + 1)};
}
