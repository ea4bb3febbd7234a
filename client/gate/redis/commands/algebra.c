/* SPDX-License-Identifier: Apache-2.0 */
/* algebra: unions, intersections and differences of sets and sorted sets. The result is built as a
 * collection, which the command lists, counts or stores. */
#include <math.h>

#include "client/gate/redis/commands/call.h"

enum { UNION = 0, INTERSECTION = 1, DIFFERENCE = 2, OPERATION = 3, SORTED = 4, COUNTS = 8 };
enum aggregate { SUM, MIN, MAX };

struct source {
    struct redis_collection *items;
    double weight;
};

struct plan {
    int operation;
    bool sorted, stores, counts, with_scores;
    struct source *sources;
    uint32_t count;
    enum aggregate aggregate;
    int64_t limit; /* 0: none */
};

static bool open_sources(struct redis_call *call, uint32_t first, struct plan *plan)
{
    plan->sources =
        redis_pager_resize(&call->view->pager, NULL, plan->count * sizeof *plan->sources);
    for (uint32_t i = 0; i < plan->count; i++) {
        const bool sorted =
            plan->sorted && redis_entry(call, first + i)->value.kind == REDIS_SORTED;
        plan->sources[i] =
            (struct source){redis_items(call, first + i, sorted ? REDIS_SORTED : REDIS_SET), 1};
        if (plan->sources[i].items == NULL) {
            return false;
        }
    }
    return true;
}

static enum aggregate aggregate_at(const struct redis_call *call, uint32_t i)
{
    if (redis_word_is(call, i, "min")) {
        return MIN;
    }
    return redis_word_is(call, i, "max") ? MAX : SUM;
}

static bool read_options(struct redis_call *call, uint32_t i, struct plan *plan)
{
    const bool weighs = plan->sorted && plan->operation != DIFFERENCE && !plan->counts;
    for (; i < call->count; i++) {
        if (weighs && redis_word_is(call, i, "weights") && i + plan->count < call->count) {
            for (uint32_t source = 0; source < plan->count; source++) {
                if (!redis_score_parse(call->words[++i], &plan->sources[source].weight)) {
                    redis_error(&call->reply, "ERR weight value is not a float");
                    return false;
                }
            }
        } else if (weighs && redis_word_is(call, i, "aggregate") &&
                   (redis_word_is(call, i + 1, "sum") || redis_word_is(call, i + 1, "min") ||
                    redis_word_is(call, i + 1, "max"))) {
            i++;
            plan->aggregate = aggregate_at(call, i);
        } else if (!plan->stores && !plan->counts && redis_word_is(call, i, "withscores")) {
            plan->with_scores = true;
        } else if (!plan->counts || !redis_word_is(call, i, "limit") || ++i == call->count) {
            redis_error(&call->reply, REDIS_SYNTAX);
            return false;
        } else if (!redis_integer_parse(call->words[i], &plan->limit) || plan->limit < 0) {
            redis_error(&call->reply, "ERR LIMIT can't be negative");
            return false;
        }
    }
    return true;
}

static bool read_plan(struct redis_call *call, struct plan *ret)
{
    const int variant = call->command->variant;
    *ret = (struct plan){.operation = variant & OPERATION,
                         .sorted = (variant & SORTED) != 0,
                         .stores = redis_command_writes(call->command),
                         .counts = (variant & COUNTS) != 0};
    uint32_t first = ret->stores ? 2 : 1;
    ret->count = call->count - first;
    if (call->command->keys != REDIS_KEYS_ALL && !redis_key_count_at(call, first++, &ret->count)) {
        return false;
    }
    if (!ret->sorted) { /* Redis reports a wrong type after a wrong option only for sets */
        return read_options(call, first + ret->count, ret) && open_sources(call, first, ret);
    }
    return open_sources(call, first, ret) && read_options(call, first + ret->count, ret);
}

/* A member of a plain set has the score 1. As in Redis, what is not a number counts as 0. */
static double score_in(const struct source *source, struct redis_item item)
{
    const double score = (source->items->kind == REDIS_SET ? 1 : item.score) * source->weight;
    return isnan(score) ? 0 : score;
}

static double combine(const struct plan *plan, double a, double b)
{
    double score = a + b;
    if (plan->aggregate == MIN) {
        score = fmin(a, b);
    } else if (plan->aggregate == MAX) {
        score = fmax(a, b);
    }
    return isnan(score) ? 0 : score;
}

static void unite(const struct plan *plan, struct redis_collection *result)
{
    for (const struct source *source = plan->sources; source < plan->sources + plan->count;
         source++) {
        for (size_t i = 0; i < redis_count(source->items); i++) {
            struct redis_item item = redis_item_at(source->items, i), old;
            item.score = score_in(source, item);
            if (redis_item_find(result, item.name, &old)) {
                item.score = combine(plan, old.score, item.score);
            }
            redis_item_put(result, item);
        }
    }
}

/* Keep the members of one source that are in all the others, or in none of them. */
static void filter(const struct plan *plan, struct redis_collection *result)
{
    const struct source *const end = plan->sources + plan->count, *lead = plan->sources;
    const bool wanted = plan->operation == INTERSECTION;
    for (const struct source *source = plan->sources; wanted && source < end; source++) {
        if (redis_count(source->items) < redis_count(lead->items)) {
            lead = source;
        }
    }
    for (size_t i = 0; i < redis_count(lead->items) &&
                       (plan->limit == 0 || redis_count(result) < (size_t)plan->limit);
         i++) {
        struct redis_item item = redis_item_at(lead->items, i), other;
        bool kept = true;
        item.score = score_in(lead, item);
        for (const struct source *source = plan->sources; kept && source < end; source++) {
            if (source == lead) {
                continue;
            }
            const bool found = redis_item_find(source->items, item.name, &other);
            if (found) {
                item.score = combine(plan, item.score, score_in(source, other));
            }
            kept = found == wanted;
        }
        if (kept) {
            redis_item_put(result, item);
        }
    }
}

static void run_algebra(struct redis_call *call)
{
    struct redis_reply *reply = &call->reply;
    struct plan plan;
    if (!read_plan(call, &plan)) {
        return;
    }
    struct redis_collection *result = redis_collection_new(&call->view->pager, redis_key(call, 0),
                                                           plan.sorted ? REDIS_SORTED : REDIS_SET);
    if (plan.operation == UNION) {
        unite(&plan, result);
    } else {
        filter(&plan, result);
    }
    const size_t count = redis_count(result);
    if (plan.stores) {
        redis_entry_store(redis_entry(call, 1), result);
    }
    if (plan.stores || plan.counts) {
        redis_integer(reply, (int64_t)count);
        return;
    }
    if (plan.sorted) {
        redis_reply_items(reply, count, plan.with_scores);
    } else {
        redis_unordered(reply, count);
    }
    for (size_t i = 0; i < count; i++) {
        redis_reply_item(reply, result->kind, redis_item_at(result, i), plan.with_scores);
    }
}

const struct redis_command redis_algebra_commands[] = {
    {"sunion", -2, REDIS_KEYS_ALL, REDIS_WAY_BROWSE, run_algebra, UNION},
    {"sinter", -2, REDIS_KEYS_ALL, REDIS_WAY_BROWSE, run_algebra, INTERSECTION},
    {"sdiff", -2, REDIS_KEYS_ALL, REDIS_WAY_BROWSE, run_algebra, DIFFERENCE},
    {"sunionstore", -3, REDIS_KEYS_ALL, REDIS_WAY_CHANGE, run_algebra, UNION},
    {"sinterstore", -3, REDIS_KEYS_ALL, REDIS_WAY_CHANGE, run_algebra, INTERSECTION},
    {"sdiffstore", -3, REDIS_KEYS_ALL, REDIS_WAY_CHANGE, run_algebra, DIFFERENCE},
    {"sintercard", -3, REDIS_KEYS_COUNTED, REDIS_WAY_BROWSE, run_algebra, INTERSECTION | COUNTS},
    {"zunion", -3, REDIS_KEYS_COUNTED, REDIS_WAY_BROWSE, run_algebra, SORTED | UNION},
    {"zinter", -3, REDIS_KEYS_COUNTED, REDIS_WAY_BROWSE, run_algebra, SORTED | INTERSECTION},
    {"zdiff", -3, REDIS_KEYS_COUNTED, REDIS_WAY_BROWSE, run_algebra, SORTED | DIFFERENCE},
    {"zunionstore", -4, REDIS_KEYS_STORED, REDIS_WAY_CHANGE, run_algebra, SORTED | UNION},
    {"zinterstore", -4, REDIS_KEYS_STORED, REDIS_WAY_CHANGE, run_algebra, SORTED | INTERSECTION},
    {"zdiffstore", -4, REDIS_KEYS_STORED, REDIS_WAY_CHANGE, run_algebra, SORTED | DIFFERENCE},
    {"zintercard", -3, REDIS_KEYS_COUNTED, REDIS_WAY_BROWSE, run_algebra,
     SORTED | INTERSECTION | COUNTS},
    {0},
};
