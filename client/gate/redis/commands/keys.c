/* SPDX-License-Identifier: Apache-2.0 */
/* keys: commands for keys of any type, and for their expiry times. */
#include "client/gate/redis/commands/call.h"

/* EXISTS, and DEL. */
static void run_count(struct redis_call *call)
{
    int64_t count = 0;
    for (uint32_t i = 1; i < call->count; i++) {
        struct redis_entry *entry = redis_entry(call, i);
        if (redis_entry_exists(entry)) {
            count++;
        }
        if (call->command->way == REDIS_WAY_DELETE) {
            redis_entry_remove(entry);
        }
    }
    redis_integer(&call->reply, count);
}

static void run_type(struct redis_call *call)
{
    redis_status(&call->reply, redis_kind_name(redis_entry(call, 1)->value.kind));
}

/* MEMORY USAGE: the bytes of key and value. */
static void run_memory(struct redis_call *call)
{
    struct redis_entry *entry = redis_entry(call, 2);
    int64_t samples = 0;
    if (!redis_word_is(call, 1, "usage")) {
        redis_unknown_subcommand(call);
    } else if (call->count > 3 && (call->count != 5 || !redis_word_is(call, 3, "samples") ||
                                   !redis_integer_parse(call->words[4], &samples) || samples < 0)) {
        redis_error(&call->reply, REDIS_SYNTAX);
    } else if (!redis_entry_exists(entry)) {
        redis_null(&call->reply);
    } else if (entry->value.kind == REDIS_STRING ||
               redis_typed(call, 2, entry->value.kind) != NULL) {
        const struct redis_value *value = &entry->value;
        redis_integer(&call->reply,
                      (int64_t)(entry->key.size + (value->kind == REDIS_STRING
                                                       ? value->bytes.size
                                                       : redis_weight(value->items))));
    }
}

/* OBJECT: no value is shared, and all have the encoding "raw". */
static void run_object(struct redis_call *call)
{
    const bool counts = redis_word_is(call, 1, "refcount");
    if (!counts && !redis_word_is(call, 1, "encoding")) {
        redis_unknown_subcommand(call);
    } else if (!redis_entry_exists(redis_entry(call, 2))) {
        redis_null(&call->reply);
    } else if (counts) {
        redis_integer(&call->reply, 1);
    } else {
        redis_text(&call->reply, "raw");
    }
}

/* Copy the key of word 1 to that of word 2. Pages carry their key's name, so a collection is built
 * again. False: the call has its error. */
static bool copy(struct redis_call *call)
{
    struct redis_entry *from = redis_entry(call, 1), *to = redis_entry(call, 2);
    if (from->life == REDIS_LIFE_KEPT && from->ttl_ms == REDIS_TTL_LEASE) {
        redis_error(&call->reply,
                    "ERR the key has a lease, which the new key would lack; nothing was changed; "
                    "write the new key with that lease, or give this one a TTL with EXPIRE first");
        return false;
    }
    if (from->value.kind == REDIS_STRING) {
        redis_entry_set(to, from->value.bytes);
        (void)redis_value_grow(&to->value, 0);
    } else if (redis_typed(call, 1, from->value.kind) != NULL) {
        redis_entry_store(to, redis_collection_copy(from->value.items, to->key));
    } else {
        return false;
    }
    to->life = from->life == REDIS_LIFE_KEPT ? REDIS_LIFE_ENDS : from->life;
    to->end_ms = redis_entry_end(call->view, from);
    if (to->end_ms != from->end_ms) { /* The rest of a TTL must not depend on this clock. */
        to->life = REDIS_LIFE_LASTS;
    }
    return true;
}

enum { ALWAYS, IF_ABSENT };

static void run_rename(struct redis_call *call)
{
    struct redis_entry *from = redis_entry(call, 1), *to = redis_entry(call, 2);
    const bool asks = call->command->variant == IF_ABSENT;
    const bool moves = from != to && !(asks && redis_entry_exists(to));
    if (!redis_entry_exists(from)) {
        redis_error(&call->reply, "ERR no such key");
        return;
    }
    if (moves && !copy(call)) {
        return;
    }
    if (moves) {
        redis_entry_remove(from);
    }
    if (asks) {
        redis_integer(&call->reply, moves);
    } else {
        redis_status(&call->reply, "OK");
    }
}

enum { COPIES, MOVES };

/* Word 2 is the destination, in the database that the call names. */
static void run_copy(struct redis_call *call)
{
    struct redis_entry *from = redis_entry(call, 1), *to = redis_entry(call, 2);
    bool replaces = false;
    for (uint32_t i = 3; i < call->count; i++) {
        if (redis_word_is(call, i, "replace")) {
            replaces = true;
        } else if (!redis_word_is(call, i, "db") || ++i == call->count) {
            redis_error(&call->reply, REDIS_SYNTAX);
            return;
        }
    }
    if (from == to) {
        redis_error(&call->reply, "ERR source and destination objects are the same");
        return;
    }
    const bool copies = redis_entry_exists(from) && (replaces || !redis_entry_exists(to));
    if (copies && !copy(call)) {
        return;
    }
    if (copies && call->command->variant == MOVES) {
        redis_entry_remove(from);
    }
    redis_integer(&call->reply, copies);
}

/* ---- Expiry times; the variant is the form of the time. ---- */

enum { NX = 1, XX = 2, GT = 4, LT = 8 };

/* 0: word i is not a condition. */
static int condition_at(const struct redis_call *call, uint32_t i)
{
    static const struct {
        const char *name;
        int bit;
    } conditions[] = {{"nx", NX}, {"xx", XX}, {"gt", GT}, {"lt", LT}};
    for (size_t at = 0; at < sizeof conditions / sizeof conditions[0]; at++) {
        if (redis_word_is(call, i, conditions[at].name)) {
            return conditions[at].bit;
        }
    }
    return 0;
}

/* The conditions that a new expiry time meets. A key without one counts as expiring last. */
static int conditions_met(int64_t old_ms, int64_t end_ms)
{
    if (old_ms == 0) {
        return NX | LT;
    }
    if (end_ms == old_ms) {
        return XX;
    }
    return end_ms > old_ms ? XX | GT : XX | LT;
}

static bool read_conditions(struct redis_call *call, int *ret)
{
    for (uint32_t i = 3; i < call->count; i++) {
        const int bit = condition_at(call, i);
        if (bit == 0) {
            redis_error(&call->reply, "ERR Unsupported option %.128s", redis_word(call, i));
            return false;
        }
        *ret |= bit;
    }
    if ((*ret & NX) != 0 && *ret != NX) {
        redis_error(&call->reply,
                    "ERR NX and XX, GT or LT options at the same time are not compatible");
        return false;
    }
    if ((*ret & (GT | LT)) == (GT | LT)) {
        redis_error(&call->reply, "ERR GT and LT options at the same time are not compatible");
        return false;
    }
    return true;
}

static void run_expire(struct redis_call *call)
{
    struct redis_entry *entry = redis_entry(call, 1);
    const int form = call->command->variant;
    int wanted = 0;
    int64_t end_ms;
    if (!read_conditions(call, &wanted) ||
        !redis_end_at(call, 2, form, /* positive */ false, &end_ms)) {
        return;
    }
    const int holding =
        wanted == 0 ? 0 : conditions_met(redis_entry_end(call->view, entry), end_ms);
    const bool sets = redis_entry_exists(entry) && (wanted & ~holding) == 0;
    if (sets) {
        redis_entry_expire(call->view, entry,
                           (form & REDIS_UNIX) != 0 ? REDIS_LIFE_ENDS : REDIS_LIFE_LASTS, end_ms);
    }
    redis_integer(&call->reply, sets);
}

static void run_ttl(struct redis_call *call)
{
    const struct redis_entry *entry = redis_entry(call, 1);
    const int form = call->command->variant;
    const int64_t end_ms = redis_entry_end(call->view, entry);
    int64_t time = end_ms - ((form & REDIS_UNIX) != 0 ? 0 : call->view->now_ms);
    if (time < 0) {
        time = 0;
    }
    if ((form & REDIS_SECONDS) != 0) {
        time = time % 1000 >= 500 ? time / 1000 + 1 : time / 1000;
    }
    if (!redis_entry_exists(entry)) {
        redis_integer(&call->reply, -2);
    } else {
        redis_integer(&call->reply, end_ms == 0 ? -1 : time);
    }
}

static void run_persist(struct redis_call *call)
{
    struct redis_entry *entry = redis_entry(call, 1);
    const bool expires = redis_entry_end(call->view, entry) != 0;
    redis_integer(&call->reply, expires);
    if (expires) {
        redis_entry_persist(entry);
    }
}

bool redis_keys_ignore_values(const struct redis_call *call)
{
    const struct redis_command *command = call->command;
    return command->run == run_count || command->run == run_expire || command->run == run_persist ||
           command->run == run_object;
}

const struct redis_command redis_key_commands[] = {
    {"del", -2, REDIS_KEYS_ALL, REDIS_WAY_DELETE, run_count, 0},
    {"unlink", -2, REDIS_KEYS_ALL, REDIS_WAY_DELETE, run_count, 0},
    {"exists", -2, REDIS_KEYS_ALL, REDIS_WAY_READ, run_count, 0},
    {"touch", -2, REDIS_KEYS_ALL, REDIS_WAY_READ, run_count, 0},
    {"type", 2, REDIS_KEYS_ONE, REDIS_WAY_READ, run_type, 0},
    {"memory", -3, REDIS_KEYS_SECOND, REDIS_WAY_BROWSE, run_memory, 0},
    {"object", 3, REDIS_KEYS_SECOND, REDIS_WAY_READ, run_object, 0},
    {"rename", 3, REDIS_KEYS_TWO, REDIS_WAY_CHANGE, run_rename, ALWAYS},
    {"renamenx", 3, REDIS_KEYS_TWO, REDIS_WAY_CHANGE, run_rename, IF_ABSENT},
    {"copy", -3, REDIS_KEYS_COPIED, REDIS_WAY_CHANGE, run_copy, COPIES},
    {"move", 3, REDIS_KEYS_MOVED, REDIS_WAY_CHANGE, run_copy, MOVES},
    {"expire", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_expire, REDIS_SECONDS},
    {"pexpire", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_expire, REDIS_MILLISECONDS},
    {"expireat", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_expire, REDIS_SECONDS | REDIS_UNIX},
    {"pexpireat", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_expire,
     REDIS_MILLISECONDS | REDIS_UNIX},
    {"ttl", 2, REDIS_KEYS_ONE, REDIS_WAY_INSPECT, run_ttl, REDIS_SECONDS},
    {"pttl", 2, REDIS_KEYS_ONE, REDIS_WAY_INSPECT, run_ttl, REDIS_MILLISECONDS},
    {"expiretime", 2, REDIS_KEYS_ONE, REDIS_WAY_INSPECT, run_ttl, REDIS_SECONDS | REDIS_UNIX},
    {"pexpiretime", 2, REDIS_KEYS_ONE, REDIS_WAY_INSPECT, run_ttl, REDIS_MILLISECONDS | REDIS_UNIX},
    {"persist", 2, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_persist, 0},
    {0},
};
