/* SPDX-License-Identifier: Apache-2.0 */
/* ranges: parts of a sorted set by rank, score or name. Each becomes a span of ranks, which the
 * command lists, counts, stores or removes. */
#include <math.h>

#include "client/gate/redis/commands/call.h"

enum {
    BY_SCORE = 1,
    BY_NAME = 2,
    REVERSED = 4,
    WITH_SCORES = 8,
    GENERAL = 16, /* the command takes REV, BYSCORE and BYLEX */
    STORES = 32   /* word 1 is the destination */
};

/* A place between members: before or after those with a score, or with a name. */
struct bound {
    double score; /* by name: infinite for - and + */
    kv_slice name;
    bool after;
};

struct range {
    int flags;
    struct bound low, high;
    int64_t first, last;   /* ranks, unless by score or name */
    int64_t offset, limit; /* negative: no limit */
};

static bool has(const struct range *range, int flags)
{
    return (range->flags & flags) != 0;
}

static bool bound_at(struct redis_call *call, uint32_t i, int flags, bool high, struct bound *ret)
{
    const kv_slice word = call->words[i];
    const uint8_t sign = word.data[0];
    const bool open = sign == '(';
    *ret = (struct bound){.after = open != high};
    if ((flags & BY_SCORE) != 0) {
        const kv_slice score = open ? kv_slice_of(word.data + 1, word.size - 1) : word;
        if (!redis_score_parse(score, &ret->score)) {
            redis_error(&call->reply, "ERR min or max is not a float");
            return false;
        }
        return true;
    }
    if (open || sign == '[') {
        ret->name = kv_slice_of(word.data + 1, word.size - 1);
        return true;
    }
    ret->score = sign == '-' ? -INFINITY : INFINITY;
    if (word.size != 1 || (sign != '-' && sign != '+')) {
        redis_error(&call->reply, "ERR min or max not valid string range item");
        return false;
    }
    return true;
}

static bool read_options(struct redis_call *call, uint32_t first, struct range *range)
{
    for (uint32_t i = first; i < call->count; i++) {
        const bool chooses = has(range, GENERAL) && !has(range, BY_SCORE | BY_NAME);
        if (!has(range, STORES) && redis_word_is(call, i, "withscores")) {
            range->flags |= WITH_SCORES;
        } else if (has(range, GENERAL) && !has(range, REVERSED) && redis_word_is(call, i, "rev")) {
            range->flags |= REVERSED;
        } else if (chooses && redis_word_is(call, i, "byscore")) {
            range->flags |= BY_SCORE;
        } else if (chooses && redis_word_is(call, i, "bylex")) {
            range->flags |= BY_NAME;
        } else if (!redis_word_is(call, i, "limit") || i + 2 >= call->count) {
            redis_error(&call->reply, REDIS_SYNTAX);
            return false;
        } else if (redis_integer_at(call, i + 1, &range->offset) &&
                   redis_integer_at(call, i + 2, &range->limit)) {
            i += 2;
        } else {
            return false;
        }
    }
    return true;
}

/* The key is word `key`. */
static bool read_range(struct redis_call *call, uint32_t key, struct range *ret)
{
    *ret = (struct range){.flags = call->command->variant, .limit = -1};
    if (!read_options(call, key + 3, ret)) {
        return false;
    }
    if (has(ret, BY_NAME) && has(ret, WITH_SCORES)) {
        redis_error(&call->reply,
                    REDIS_SYNTAX ", WITHSCORES not supported in combination with BYLEX");
        return false;
    }
    if (has(ret, BY_SCORE | BY_NAME)) {
        const uint32_t reversed = has(ret, REVERSED);
        return bound_at(call, key + 1 + reversed, ret->flags, /* high */ false, &ret->low) &&
               bound_at(call, key + 2 - reversed, ret->flags, /* high */ true, &ret->high);
    }
    if (ret->limit != -1) {
        redis_error(&call->reply, REDIS_SYNTAX
                    ", LIMIT is only supported in combination with either BYSCORE or BYLEX");
        return false;
    }
    return redis_integer_at(call, key + 1, &ret->first) &&
           redis_integer_at(call, key + 2, &ret->last);
}

/* As in Redis, this assumes that the names ascend with the ranks. */
static size_t rank_of_name(struct redis_collection *set, kv_slice name)
{
    size_t low = 0, high = redis_count(set);
    const double score = redis_item_at(set, 0).score;
    if (score == redis_item_at(set, high - 1).score) { /* the usual case needs fewer pages */
        return redis_tree_rank(&set->trees[REDIS_SCORES], score, name);
    }
    while (low < high) {
        const size_t middle = (low + high) / 2;
        if (kv_slice_compare(redis_item_at(set, middle).name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static size_t rank_of(struct redis_collection *set, const struct range *range, struct bound bound)
{
    struct redis_tree *scores = &set->trees[REDIS_SCORES];
    const size_t size = redis_count(set);
    if (size == 0 || (bound.score == -INFINITY && (has(range, BY_NAME) || !bound.after))) {
        return 0;
    }
    if (bound.score == INFINITY && (has(range, BY_NAME) || bound.after)) {
        return size;
    }
    if (has(range, BY_SCORE)) {
        return redis_tree_rank(scores, bound.after ? nextafter(bound.score, INFINITY) : bound.score,
                               (kv_slice){0});
    }
    const size_t rank = rank_of_name(set, bound.name);
    const bool skips_member =
        bound.after && rank < size && kv_slice_equal(redis_item_at(set, rank).name, bound.name);
    return skips_member ? rank + 1 : rank;
}

/* The span that a range selects, in ascending ranks, also if the range is reversed. */
static struct redis_span span_of(struct redis_collection *set, const struct range *range)
{
    size_t low = 0, high = redis_count(set);
    struct redis_span span = redis_span_of(range->first, range->last, high);
    if (has(range, BY_SCORE | BY_NAME)) {
        low = rank_of(set, range, range->low);
        high = rank_of(set, range, range->high);
        span = redis_span_of(range->offset, -1, range->offset < 0 || high < low ? 0 : high - low);
        if (range->limit >= 0 && (size_t)range->limit < span.count) {
            span.count = (size_t)range->limit;
        }
    }
    span.at = has(range, REVERSED) ? high - span.at - span.count : low + span.at;
    return span;
}

/* NULL: the call has its error. */
static struct redis_collection *read_span(struct redis_call *call, uint32_t key,
                                          struct range *ret_range, struct redis_span *ret)
{
    struct redis_collection *set =
        read_range(call, key, ret_range) ? redis_items(call, key, REDIS_SORTED) : NULL;
    *ret = set == NULL ? (struct redis_span){0} : span_of(set, ret_range);
    return set;
}

static void run_zrange(struct redis_call *call)
{
    struct range range;
    struct redis_span span;
    struct redis_collection *set = read_span(call, 1, &range, &span);
    if (set == NULL) {
        return;
    }
    redis_reply_items(&call->reply, span.count, has(&range, WITH_SCORES));
    for (size_t i = 0; i < span.count && !redis_reply_is_too_large(&call->reply); i++) {
        const size_t at = span.at + (has(&range, REVERSED) ? span.count - 1 - i : i);
        redis_reply_item(&call->reply, REDIS_SORTED, redis_item_at(set, at),
                         has(&range, WITH_SCORES));
    }
}

static void run_zrangestore(struct redis_call *call)
{
    struct range range;
    struct redis_span span;
    struct redis_collection *set = read_span(call, 2, &range, &span);
    if (set == NULL) {
        return;
    }
    struct redis_collection *part =
        redis_collection_new(&call->view->pager, call->words[1], REDIS_SORTED);
    for (size_t i = 0; i < span.count; i++) {
        redis_item_put(part, redis_item_at(set, span.at + i));
    }
    redis_entry_store(redis_entry(call, 1), part);
    redis_integer(&call->reply, (int64_t)span.count);
}

/* ZCOUNT, and ZREMRANGEBYSCORE and its kin. */
static void run_zcount(struct redis_call *call)
{
    struct range range;
    struct redis_span span;
    struct redis_collection *set = read_span(call, 1, &range, &span);
    if (set == NULL) {
        return;
    }
    if (span.count > 0 && redis_command_writes(call->command)) {
        redis_items_remove(set, span.at, span.count);
        redis_entry_changed(redis_entry(call, 1));
    }
    redis_integer(&call->reply, (int64_t)span.count);
}

const struct redis_command redis_range_commands[] = {
    {"zrange", -4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_zrange, GENERAL},
    {"zrevrange", -4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_zrange, REVERSED},
    {"zrangebyscore", -4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_zrange, BY_SCORE},
    {"zrevrangebyscore", -4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_zrange, BY_SCORE | REVERSED},
    {"zrangebylex", -4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_zrange, BY_NAME},
    {"zrevrangebylex", -4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_zrange, BY_NAME | REVERSED},
    {"zrangestore", -5, REDIS_KEYS_TWO, REDIS_WAY_CHANGE, run_zrangestore, GENERAL | STORES},
    {"zcount", 4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_zcount, BY_SCORE},
    {"zlexcount", 4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_zcount, BY_NAME},
    {"zremrangebyrank", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_zcount, 0},
    {"zremrangebyscore", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_zcount, BY_SCORE},
    {"zremrangebylex", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_zcount, BY_NAME},
    {0},
};
