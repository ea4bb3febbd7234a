/* SPDX-License-Identifier: Apache-2.0 */
/* sets: members, in the order of their bytes. */
#include "client/gate/redis/commands/call.h"

static void run_sadd(struct redis_call *call)
{
    struct redis_entry *entry = redis_typed(call, 1, REDIS_SET);
    if (entry == NULL) {
        return;
    }
    const size_t before = entry->value.count;
    for (uint32_t i = 2; i < call->count; i++) {
        (void)redis_item_ensure(&entry->value, call->words[i]);
    }
    if (entry->value.count > before) {
        redis_entry_changed(entry, REDIS_SET);
    }
    redis_integer(&call->reply, (int64_t)(entry->value.count - before));
}

static void run_smembers(struct redis_call *call)
{
    const struct redis_entry *entry = redis_typed(call, 1, REDIS_SET);
    if (entry == NULL) {
        return;
    }
    redis_unordered(&call->reply, entry->value.count);
    for (size_t i = 0; i < entry->value.count; i++) {
        redis_bulk(&call->reply, entry->value.items[i].name);
    }
}

/* Different members, each as likely as any other [Knuth, TAOCP 3.4.2, algorithm S]. */
static void draw(struct redis_call *call, struct redis_entry *entry, size_t wanted, bool removes)
{
    struct redis_value *set = &entry->value;
    size_t kept = 0;
    wanted = wanted < set->count ? wanted : set->count;
    if (call->count == 3) {
        (removes ? redis_unordered : redis_array)(&call->reply, wanted);
    } else if (wanted == 0) {
        redis_null(&call->reply);
    }
    for (size_t i = 0; i < set->count; i++) {
        const bool drawn = kv_prng_between(&call->view->chance, 1, set->count - i) <= wanted;
        if (drawn) {
            redis_bulk(&call->reply, set->items[i].name);
            wanted--;
        }
        if (!drawn || !removes) {
            set->items[kept++] = set->items[i];
        }
    }
    if (kept < set->count) {
        set->count = kept;
        redis_entry_changed(entry, REDIS_SET);
    }
}

static void run_spop(struct redis_call *call)
{
    size_t count;
    struct redis_entry *entry =
        redis_pop_count(call, &count) ? redis_typed(call, 1, REDIS_SET) : NULL;
    if (entry != NULL) {
        draw(call, entry, count, /* removes */ true);
    }
}

static void run_srandmember(struct redis_call *call)
{
    int64_t count = 1;
    if (call->count == 3 && !redis_integer_at(call, 2, &count)) {
        return;
    }
    if (call->count > 3 || count < -REDIS_REQUEST_WORDS_MAX) {
        redis_error(&call->reply, call->count > 3 ? REDIS_SYNTAX : "ERR value is out of range");
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_SET);
    if (entry == NULL) {
        return;
    }
    if (count >= 0 || entry->value.count == 0) {
        draw(call, entry, (size_t)count, /* removes */ false);
        return;
    }
    for (redis_array(&call->reply, (size_t)-count); count < 0; count++) {
        redis_bulk(
            &call->reply,
            entry->value.items[kv_prng_between(&call->view->chance, 0, entry->value.count - 1)]
                .name);
    }
}

const struct redis_command redis_set_commands[] = {
    {"sadd", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_sadd, 0},
    {"smembers", 2, REDIS_KEYS_ONE, REDIS_WAY_READ, run_smembers, 0},
    {"spop", -2, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_spop, 0},
    {"srandmember", -2, REDIS_KEYS_ONE, REDIS_WAY_READ, run_srandmember, 0},
    {"srem", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, redis_run_remove, REDIS_SET},
    {"sismember", 3, REDIS_KEYS_ONE, REDIS_WAY_READ, redis_run_has, REDIS_SET},
    {"scard", 2, REDIS_KEYS_ONE, REDIS_WAY_READ, redis_run_count, REDIS_SET},
    {"sscan", -3, REDIS_KEYS_ONE, REDIS_WAY_READ, redis_run_scan, REDIS_SET},
    {0},
};
