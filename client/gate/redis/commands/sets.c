/* SPDX-License-Identifier: Apache-2.0 */
/* sets: commands on single members; algebra.c combines sets. */
#include "client/gate/redis/commands/call.h"

/* Returns whether the member is new. */
static bool add(struct redis_entry *entry, kv_slice member)
{
    const bool is_new = !redis_item_find(entry->value.items, member, /* ret */ NULL);
    if (is_new) {
        redis_item_put(entry->value.items, (struct redis_item){.name = member});
        redis_entry_changed(entry);
    }
    return is_new;
}

static void run_sadd(struct redis_call *call)
{
    struct redis_entry *entry = redis_typed(call, 1, REDIS_SET);
    int64_t added = 0;
    if (entry == NULL) {
        return;
    }
    for (uint32_t i = 2; i < call->count; i++) {
        if (add(entry, call->words[i])) {
            added++;
        }
    }
    redis_integer(&call->reply, added);
}

static void run_smembers(struct redis_call *call)
{
    struct redis_collection *set = redis_items(call, 1, REDIS_SET);
    if (set == NULL) {
        return;
    }
    redis_unordered(&call->reply, redis_count(set));
    for (size_t i = 0; i < redis_count(set) && !redis_reply_is_too_large(&call->reply); i++) {
        redis_bulk(&call->reply, redis_item_at(set, i).name);
    }
}

static void run_spop(struct redis_call *call)
{
    size_t count = 0;
    if (!redis_pop_count(call, &count)) {
        return;
    }
    struct redis_collection *set = redis_items(call, 1, REDIS_SET);
    if (set == NULL) {
        return;
    }
    if (count > redis_count(set)) {
        count = redis_count(set);
    }
    const size_t *ranks = redis_draw(call->view, count, redis_count(set));
    if (call->count == 3) {
        redis_unordered(&call->reply, count);
    } else if (count == 0) {
        redis_null(&call->reply);
    }
    for (size_t i = count; i > 0; i--) {
        redis_bulk(&call->reply, redis_item_at(set, ranks[i - 1]).name);
        redis_items_remove(set, ranks[i - 1], 1);
    }
    if (count > 0) {
        redis_entry_changed(redis_entry(call, 1));
    }
}

static void run_smove(struct redis_call *call)
{
    struct redis_entry *from = redis_typed(call, 1, REDIS_SET), *to = redis_entry(call, 2);
    if (from == NULL || (redis_entry_exists(from) && redis_typed(call, 2, REDIS_SET) == NULL)) {
        return;
    }
    const bool has = redis_item_find(from->value.items, call->words[3], /* ret */ NULL);
    if (has && from != to) {
        (void)redis_item_remove(from->value.items, call->words[3]);
        redis_entry_changed(from);
        (void)add(to, call->words[3]);
    }
    redis_integer(&call->reply, has);
}

const struct redis_command redis_set_commands[] = {
    {"sadd", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_sadd, 0},
    {"smembers", 2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_smembers, 0},
    {"spop", -2, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_spop, 0},
    {"smove", 4, REDIS_KEYS_TWO, REDIS_WAY_CHANGE, run_smove, 0},
    {"srandmember", -2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_random, REDIS_SET},
    {"srem", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, redis_run_remove, REDIS_SET},
    {"sismember", 3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_has, REDIS_SET},
    {"smismember", -3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_has, REDIS_SET},
    {"scard", 2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_count, REDIS_SET},
    {"sscan", -3, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_scan, REDIS_SET},
    {0},
};
