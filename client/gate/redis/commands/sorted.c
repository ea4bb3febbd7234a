/* SPDX-License-Identifier: Apache-2.0 */
/* sorted: sorted sets. They are stored in the order of their members, so a range sorts what it has found. */
#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>

#include "client/gate/redis/commands/call.h"

/* Of a word, or the end of one: a NUL follows. */
static bool score_parse(kv_slice word, double *ret)
{
    char *end;
    errno = 0;
    *ret = strtod((const char *)word.data, &end);
    return word.size > 0 && !isspace(word.data[0]) && (uint8_t *)end == word.data + word.size &&
           !isnan(*ret) && !(errno == ERANGE && (isinf(*ret) || *ret == 0));
}

/* ---- ZADD ---- */

enum { NX = 1, XX = 2, GT = 4, LT = 8, CH = 16, INCR = 32 };

static int flag_at(const struct redis_call *call, uint32_t i)
{
    static const char *const names[] = {"nx", "xx", "gt", "lt", "ch", "incr"};
    for (size_t bit = 0; bit < sizeof names / sizeof names[0]; bit++) {
        if (redis_word_is(call, i, names[bit])) {
            return 1 << bit;
        }
    }
    return 0;
}

/* NULL, or what is wrong with the flags and the pairs from word `first` on. */
static const char *zadd_error(const struct redis_call *call, int flags, uint32_t first)
{
    double score;
    if (first == call->count || (call->count - first) % 2 != 0) {
        return REDIS_SYNTAX;
    }
    if ((flags & NX) != 0 && (flags & XX) != 0) {
        return "ERR XX and NX options at the same time are not compatible";
    }
    if (__builtin_popcount((unsigned)flags & (NX | GT | LT)) > 1) {
        return "ERR GT, LT, and/or NX options at the same time are not compatible";
    }
    if ((flags & INCR) != 0 && call->count - first > 2) {
        return "ERR INCR option supports a single increment-element pair";
    }
    for (uint32_t i = first; i < call->count; i += 2) {
        if (!score_parse(call->words[i], &score)) {
            return REDIS_NO_FLOAT;
        }
    }
    return NULL;
}

static bool is_refused(int flags, const struct redis_item *item, double score)
{
    return item == NULL ? (flags & XX) != 0
                        : (flags & NX) != 0 || ((flags & GT) != 0 && score <= item->score) ||
                              ((flags & LT) != 0 && score >= item->score);
}

static void add_pairs(struct redis_call *call, struct redis_entry *entry, int flags, uint32_t first)
{
    int64_t counted = 0;
    bool refused = false;
    double score = 0;
    for (uint32_t i = first; i < call->count; i += 2) {
        const struct redis_item *item = redis_item_find(&entry->value, call->words[i + 1]);
        (void)score_parse(call->words[i], &score);
        score += item != NULL && (flags & INCR) != 0 ? item->score : 0;
        refused = is_refused(flags, item, score);
        if (!refused && isnan(score)) {
            redis_error(&call->reply, "ERR resulting score is not a number (NaN)");
            return;
        }
        if (!refused && (item == NULL || item->score != score)) {
            counted += item == NULL || (flags & CH) != 0;
            redis_item_ensure(&entry->value, call->words[i + 1])->score = score;
            redis_entry_changed(entry, REDIS_SORTED);
        }
    }
    if ((flags & INCR) == 0) {
        redis_integer(&call->reply, counted);
    } else if (refused) {
        redis_null(&call->reply);
    } else {
        redis_double(&call->reply, score);
    }
}

static void run_zadd(struct redis_call *call)
{
    int flags = call->command->variant;
    uint32_t first = 2;
    for (; flag_at(call, first) != 0; first++) {
        flags |= flag_at(call, first);
    }
    const char *error = zadd_error(call, flags, first);
    if (error != NULL) {
        redis_error(&call->reply, "%s", error);
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_SORTED);
    if (entry != NULL) {
        add_pairs(call, entry, flags, first);
    }
}

static void run_zscore(struct redis_call *call)
{
    const struct redis_entry *entry = redis_typed(call, 1, REDIS_SORTED);
    if (entry == NULL) {
        return;
    }
    const struct redis_item *item = redis_item_find(&entry->value, call->words[2]);
    if (item == NULL) {
        redis_null(&call->reply);
    } else {
        redis_double(&call->reply, item->score);
    }
}

/* ---- Ranges ---- */

enum { BY_SCORE = 1, REVERSED = 2, WITH_SCORES = 4 };

struct bound {
    double score;
    bool open;
};

struct range {
    int flags;
    struct bound low, high;
    int64_t first, last;   /* ranks, unless BY_SCORE */
    int64_t offset, limit; /* negative: no limit */
};

static bool bound_at(struct redis_call *call, uint32_t i, struct bound *ret)
{
    const kv_slice word = call->words[i];
    ret->open = word.data[0] == '(';
    return score_parse(kv_slice_of(word.data + ret->open, word.size - ret->open), &ret->score) ||
           redis_error(&call->reply, "ERR min or max is not a float");
}

static bool read_range(struct redis_call *call, struct range *ret)
{
    const bool general = call->command->variant == 0;
    *ret = (struct range){.flags = call->command->variant,
                          .low.score = -INFINITY,
                          .high.score = INFINITY,
                          .limit = -1};
    for (uint32_t i = 4; i < call->count; i++) {
        if (redis_word_is(call, i, "withscores")) {
            ret->flags |= WITH_SCORES;
        } else if (general && redis_word_is(call, i, "rev")) {
            ret->flags |= REVERSED;
        } else if (general && redis_word_is(call, i, "byscore")) {
            ret->flags |= BY_SCORE;
        } else if (!redis_word_is(call, i, "limit") || i + 2 >= call->count) {
            return redis_error(&call->reply, REDIS_SYNTAX);
        } else if (redis_integer_at(call, i + 1, &ret->offset) &&
                   redis_integer_at(call, i + 2, &ret->limit)) {
            i += 2;
        } else {
            return false;
        }
    }
    if ((ret->flags & BY_SCORE) != 0) {
        const bool reversed = (ret->flags & REVERSED) != 0;
        return bound_at(call, reversed ? 3 : 2, &ret->low) &&
               bound_at(call, reversed ? 2 : 3, &ret->high);
    }
    if (ret->limit != -1) {
        return redis_error(&call->reply, REDIS_SYNTAX
                           ", LIMIT is only supported in combination with either BYSCORE or BYLEX");
    }
    return redis_integer_at(call, 2, &ret->first) && redis_integer_at(call, 3, &ret->last);
}

static bool is_within(const struct range *range, double score)
{
    return (range->low.open ? score > range->low.score : score >= range->low.score) &&
           (range->high.open ? score < range->high.score : score <= range->high.score);
}

static int compare_items(const void *left, const void *right)
{
    const struct redis_item *a = left, *b = right;
    return a->score < b->score ? -1 : a->score > b->score ? 1 : kv_slice_compare(a->name, b->name);
}

static void reply_range(struct redis_reply *reply, const struct range *range,
                        const struct redis_item *found, size_t count)
{
    const bool scores = (range->flags & WITH_SCORES) != 0;
    struct redis_span span = (range->flags & BY_SCORE) == 0
                                 ? redis_span_of(range->first, range->last, count)
                                 : redis_span_of(range->offset, -1, range->offset < 0 ? 0 : count);
    span.count =
        range->limit >= 0 && (size_t)range->limit < span.count ? (size_t)range->limit : span.count;
    redis_array(reply, scores && !reply->resp3 ? 2 * span.count : span.count);
    for (size_t i = span.at; i < span.at + span.count; i++) {
        const struct redis_item *item = &found[(range->flags & REVERSED) != 0 ? count - 1 - i : i];
        if (scores && reply->resp3) {
            redis_array(reply, 2);
        }
        redis_bulk(reply, item->name);
        if (scores) {
            redis_double(reply, item->score);
        }
    }
}

static void run_zrange(struct redis_call *call)
{
    struct range range;
    size_t count = 0;
    const struct redis_entry *entry =
        read_range(call, &range) ? redis_typed(call, 1, REDIS_SORTED) : NULL;
    if (entry == NULL) {
        return;
    }
    struct redis_item *found = kv_alloc((entry->value.count + 1) * sizeof *found);
    for (size_t i = 0; i < entry->value.count; i++) {
        found[count] = entry->value.items[i];
        count += is_within(&range, found[count].score);
    }
    qsort(found, count, sizeof *found, compare_items);
    reply_range(&call->reply, &range, found, count);
    kv_free(found);
}

/* ZCOUNT, and ZREMRANGEBYSCORE. */
static void run_zcount(struct redis_call *call)
{
    struct range range;
    size_t kept = 0;
    int64_t count = 0;
    struct redis_entry *entry =
        read_range(call, &range) ? redis_typed(call, 1, REDIS_SORTED) : NULL;
    if (entry == NULL) {
        return;
    }
    struct redis_value *set = &entry->value;
    for (size_t i = 0; i < set->count; i++) {
        const bool within = is_within(&range, set->items[i].score);
        count += within;
        if (!within || !redis_command_writes(call->command)) {
            set->items[kept++] = set->items[i];
        }
    }
    if (kept < set->count) {
        set->count = kept;
        redis_entry_changed(entry, REDIS_SORTED);
    }
    redis_integer(&call->reply, count);
}

const struct redis_command redis_sorted_commands[] = {
    {"zadd", -4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_zadd, 0},
    {"zincrby", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_zadd, INCR},
    {"zscore", 3, REDIS_KEYS_ONE, REDIS_WAY_READ, run_zscore, 0},
    {"zrange", -4, REDIS_KEYS_ONE, REDIS_WAY_READ, run_zrange, 0},
    {"zrevrange", -4, REDIS_KEYS_ONE, REDIS_WAY_READ, run_zrange, REVERSED},
    {"zrangebyscore", -4, REDIS_KEYS_ONE, REDIS_WAY_READ, run_zrange, BY_SCORE},
    {"zrevrangebyscore", -4, REDIS_KEYS_ONE, REDIS_WAY_READ, run_zrange, BY_SCORE | REVERSED},
    {"zcount", 4, REDIS_KEYS_ONE, REDIS_WAY_READ, run_zcount, BY_SCORE},
    {"zremrangebyscore", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_zcount, BY_SCORE},
    {"zrem", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, redis_run_remove, REDIS_SORTED},
    {"zcard", 2, REDIS_KEYS_ONE, REDIS_WAY_READ, redis_run_count, REDIS_SORTED},
    {"zscan", -3, REDIS_KEYS_ONE, REDIS_WAY_READ, redis_run_scan, REDIS_SORTED},
    {0},
};
