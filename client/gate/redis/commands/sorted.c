/* SPDX-License-Identifier: Apache-2.0 */
/* sorted: sorted sets. Commands on single members; ranges.c has the others. */
#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>

#include "client/gate/redis/commands/call.h"

bool redis_score_parse(kv_slice word, double *ret)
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
        if (!redis_score_parse(call->words[i], &score)) {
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
        struct redis_item old;
        const struct redis_item *item =
            redis_item_find(entry->value.items, call->words[i + 1], &old) ? &old : NULL;
        (void)redis_score_parse(call->words[i], &score);
        score += item != NULL && (flags & INCR) != 0 ? item->score : 0;
        refused = is_refused(flags, item, score);
        if (!refused && isnan(score)) {
            redis_error(&call->reply, "ERR resulting score is not a number (NaN)");
            return;
        }
        if (!refused && (item == NULL || item->score != score)) {
            if (item == NULL || (flags & CH) != 0) {
                counted++;
            }
            redis_item_put(entry->value.items, (struct redis_item){call->words[i + 1], {0}, score});
            redis_entry_changed(entry);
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

/* ZSCORE, and ZMSCORE. */
static void run_zscore(struct redis_call *call)
{
    struct redis_collection *set = redis_items(call, 1, REDIS_SORTED);
    struct redis_item item;
    if (set != NULL && call->command->arity < 0) {
        redis_array(&call->reply, call->count - 2);
    }
    for (uint32_t i = 2; set != NULL && i < call->count; i++) {
        if (redis_item_find(set, call->words[i], &item)) {
            redis_double(&call->reply, item.score);
        } else {
            redis_null(&call->reply);
        }
    }
}

enum { ASCENDING, DESCENDING };

static void run_zrank(struct redis_call *call)
{
    const bool with_score = call->count == 4;
    struct redis_item item;
    if (call->count > 4) {
        redis_wrong_arity(call);
        return;
    }
    if (with_score && !redis_word_is(call, 3, "withscore")) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return;
    }
    struct redis_collection *set = redis_items(call, 1, REDIS_SORTED);
    if (set == NULL) {
        return;
    }
    if (!redis_item_find(set, call->words[2], &item)) {
        (with_score ? redis_null_array : redis_null)(&call->reply);
        return;
    }
    if (with_score) {
        redis_array(&call->reply, 2);
    }
    const size_t rank = redis_tree_rank(&set->trees[REDIS_SCORES], item.score, item.name);
    redis_integer(
        &call->reply,
        (int64_t)(call->command->variant == ASCENDING ? rank : redis_count(set) - 1 - rank));
    if (with_score) {
        redis_double(&call->reply, item.score);
    }
}

const struct redis_command redis_sorted_commands[] = {
    {"zadd", -4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_zadd, 0},
    {"zincrby", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_zadd, INCR},
    {"zscore", 3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_zscore, 0},
    {"zmscore", -3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_zscore, 0},
    {"zrank", -3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_zrank, ASCENDING},
    {"zrevrank", -3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_zrank, DESCENDING},
    {"zrem", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, redis_run_remove, REDIS_SORTED},
    {"zcard", 2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_count, REDIS_SORTED},
    {"zscan", -3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_scan, REDIS_SORTED},
    {"zrandmember", -2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_random, REDIS_SORTED},
    {0},
};
