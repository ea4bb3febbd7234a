/* SPDX-License-Identifier: Apache-2.0 */
/* strings: GET, SET and their kin, counters and ranges. */
#include <stdckdint.h>
#include <string.h>

#include "client/gate/redis/commands/call.h"

static void reply_string(struct redis_call *call, const struct redis_entry *entry)
{
    if (entry->value.kind == REDIS_STRING) {
        redis_bulk(&call->reply, entry->value.bytes);
    } else {
        redis_null(&call->reply);
    }
}

static void replace(struct redis_entry *entry, kv_slice string)
{
    redis_entry_set(entry, string);
    redis_entry_persist(entry);
}

enum { GET_ONLY, GET_AND_DELETE, GET_AND_SET };

static void run_get(struct redis_call *call)
{
    struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    if (entry == NULL) {
        return;
    }
    reply_string(call, entry);
    if (call->command->variant == GET_AND_DELETE) {
        redis_entry_remove(entry);
    } else if (call->command->variant == GET_AND_SET) {
        replace(entry, call->words[2]);
    }
}

static void run_mget(struct redis_call *call)
{
    redis_array(&call->reply, call->count - 1);
    for (uint32_t i = 1; i < call->count; i++) {
        reply_string(call, redis_entry(call, i));
    }
}

/* ---- SET and GETEX ---- */

struct options {
    bool if_absent, if_present, gets;
    bool untimed; /* KEEPTTL of SET, PERSIST of GETEX */
    int form;     /* the flags of the time argument; 0: none */
    uint32_t time_at;
    uint32_t expected_at; /* the word that IFEQ compares with; 0: none */
    int64_t end_ms;
};

static int form_at(const struct redis_call *call, uint32_t i)
{
    static const struct {
        const char *name;
        int form;
    } forms[] = {{"ex", REDIS_SECONDS},
                 {"px", REDIS_MILLISECONDS},
                 {"exat", REDIS_SECONDS | REDIS_UNIX},
                 {"pxat", REDIS_MILLISECONDS | REDIS_UNIX}};
    for (size_t at = 0; at < sizeof forms / sizeof forms[0]; at++) {
        if (redis_word_is(call, i, forms[at].name)) {
            return forms[at].form;
        }
    }
    return 0;
}

static bool read_options(struct redis_call *call, bool sets, struct options *ret)
{
    *ret = (struct options){0};
    for (uint32_t i = sets ? 3 : 2; i < call->count; i++) {
        const int form = form_at(call, i);
        const bool may_ask = sets && ret->expected_at == 0;
        if (may_ask && !ret->if_present && redis_word_is(call, i, "nx")) {
            ret->if_absent = true;
        } else if (may_ask && !ret->if_absent && redis_word_is(call, i, "xx")) {
            ret->if_present = true;
        } else if (may_ask && !ret->if_absent && !ret->if_present && i + 1 < call->count &&
                   redis_word_is(call, i, "ifeq")) {
            ret->expected_at = ++i;
        } else if (sets && redis_word_is(call, i, "get")) {
            ret->gets = true;
        } else if (ret->form == 0 && redis_word_is(call, i, sets ? "keepttl" : "persist")) {
            ret->untimed = true;
        } else if (form != 0 && !ret->untimed && (ret->form == 0 || ret->form == form) &&
                   i + 1 < call->count) {
            ret->form = form;
            ret->time_at = ++i;
        } else {
            redis_error(&call->reply, REDIS_SYNTAX);
            return false;
        }
    }
    return true;
}

static bool read_end(struct redis_call *call, struct options *options)
{
    return options->form == 0 || redis_end_at(call, options->time_at, options->form,
                                              /* positive */ true, &options->end_ms);
}

static void expire(struct redis_call *call, struct redis_entry *entry,
                   const struct options *options)
{
    redis_entry_expire(call->view, entry,
                       (options->form & REDIS_UNIX) != 0 ? REDIS_LIFE_ENDS : REDIS_LIFE_LASTS,
                       options->end_ms);
}

static bool is_equal(const struct redis_entry *entry, kv_slice string)
{
    return entry->value.kind == REDIS_STRING && kv_slice_equal(entry->value.bytes, string);
}

static void set(struct redis_call *call, kv_slice string, struct options *options)
{
    struct redis_entry *entry = redis_entry(call, 1);
    const bool compares = options->expected_at != 0;
    const bool refused = (redis_entry_exists(entry) ? options->if_absent : options->if_present) ||
                         (compares && !is_equal(entry, call->words[options->expected_at]));
    if (!read_end(call, options) ||
        ((options->gets || compares) && redis_typed(call, 1, REDIS_STRING) == NULL)) {
        return;
    }
    if (options->gets) {
        reply_string(call, entry);
    } else if (refused) {
        redis_null(&call->reply);
    } else {
        redis_status(&call->reply, "OK");
    }
    if (refused) {
        return;
    }
    redis_entry_set(entry, string);
    if (options->form != 0) {
        expire(call, entry, options);
    } else if (!options->untimed) {
        redis_entry_persist(entry);
    }
}

static void run_set(struct redis_call *call)
{
    struct options options;
    if (read_options(call, /* sets */ true, &options)) {
        set(call, call->words[2], &options);
    }
}

static void run_setex(struct redis_call *call)
{
    set(call, call->words[3], &(struct options){.form = call->command->variant, .time_at = 2});
}

static void run_delifeq(struct redis_call *call)
{
    struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    if (entry == NULL) {
        return;
    }
    const bool deletes = is_equal(entry, call->words[2]);
    if (deletes) {
        redis_entry_remove(entry);
    }
    redis_integer(&call->reply, deletes);
}

static void run_getex(struct redis_call *call)
{
    struct options options;
    if (!read_options(call, /* sets */ false, &options)) {
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    if (entry == NULL || (redis_entry_exists(entry) && !read_end(call, &options))) {
        return;
    }
    reply_string(call, entry);
    if (redis_entry_exists(entry) && options.form != 0) {
        expire(call, entry, &options);
    } else if (options.untimed && redis_entry_end(call->view, entry) != 0) {
        redis_entry_persist(entry);
    }
}

enum { ALWAYS, IF_ALL_ABSENT };

static void run_mset(struct redis_call *call)
{
    const bool asks = call->command->variant == IF_ALL_ABSENT;
    bool sets = true;
    if (call->count % 2 == 0) {
        redis_wrong_arity(call);
        return;
    }
    for (uint32_t i = 1; asks && sets && i < call->count; i += 2) {
        sets = !redis_entry_exists(redis_entry(call, i));
    }
    for (uint32_t i = 1; sets && i < call->count; i += 2) {
        replace(redis_entry(call, i), call->words[i + 1]);
    }
    if (asks) {
        redis_integer(&call->reply, sets);
    } else {
        redis_status(&call->reply, "OK");
    }
}

/* ---- Numbers ---- */

static const kv_slice *text_of(const struct redis_entry *entry)
{
    return redis_entry_exists(entry) ? &entry->value.bytes : NULL;
}

/* The variant is the sign. */
static void run_incr(struct redis_call *call)
{
    int64_t by = 1;
    kv_slice sum;
    if (call->count == 3 && !redis_integer_at(call, 2, &by)) {
        return;
    }
    if (ckd_mul(&by, by, call->command->variant)) {
        redis_error(&call->reply, "ERR decrement would overflow");
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    if (entry != NULL && redis_add_integer(call, text_of(entry), by, REDIS_NO_INTEGER, &sum)) {
        redis_entry_set(entry, sum);
    }
}

static void run_incrbyfloat(struct redis_call *call)
{
    long double by;
    kv_slice sum;
    struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    if (entry != NULL && redis_float_at(call, 2, &by) &&
        redis_add_float(call, text_of(entry), by, REDIS_NO_FLOAT, &sum)) {
        redis_entry_set(entry, sum);
    }
}

/* ---- Parts ---- */

static void run_strlen(struct redis_call *call)
{
    const struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    if (entry != NULL) {
        redis_integer(&call->reply, (int64_t)entry->value.bytes.size);
    }
}

static void run_getrange(struct redis_call *call)
{
    int64_t first, last;
    if (!redis_integer_at(call, 2, &first) || !redis_integer_at(call, 3, &last)) {
        return;
    }
    const struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    if (entry == NULL) {
        return;
    }
    const kv_slice bytes = entry->value.bytes;
    /* Other than in lists, an end before the beginning of the string is its first byte. */
    const bool clamps = last < -(int64_t)bytes.size && (first >= 0 || first <= last);
    const struct redis_span span = redis_span_of(first, clamps ? 0 : last, bytes.size);
    redis_bulk(&call->reply,
               span.count == 0 ? (kv_slice){0} : kv_slice_of(bytes.data + span.at, span.count));
}

/* False: the call has its error. */
static bool write_at(struct redis_call *call, struct redis_entry *entry, uint64_t offset,
                     kv_slice part)
{
    if (offset + part.size > KV_VALUE_BYTES_MAX) {
        redis_error(&call->reply, REDIS_TOO_LONG);
        return false;
    }
    memcpy(redis_value_grow(&entry->value, offset + part.size) + offset, part.data, part.size);
    entry->value.kind = REDIS_STRING;
    entry->changed = true;
    return true;
}

static void run_append(struct redis_call *call)
{
    struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    if (entry != NULL && write_at(call, entry, entry->value.bytes.size, call->words[2])) {
        run_strlen(call);
    }
}

static void run_setrange(struct redis_call *call)
{
    int64_t offset;
    if (!redis_integer_at(call, 2, &offset)) {
        return;
    }
    if (offset < 0) {
        redis_error(&call->reply, "ERR offset is out of range");
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    if (entry != NULL &&
        (call->words[3].size == 0 || write_at(call, entry, (uint64_t)offset, call->words[3]))) {
        run_strlen(call);
    }
}

bool redis_strings_ignore_values(const struct redis_call *call)
{
    const struct redis_command *command = call->command;
    bool sets_only = command->run == run_set;
    for (uint32_t i = 3; sets_only && i < call->count; i++) {
        sets_only = !redis_word_is(call, i, "get") && !redis_word_is(call, i, "ifeq");
    }
    return sets_only || command->run == run_setex || command->run == run_mset;
}

const struct redis_command redis_string_commands[] = {
    {"get", 2, REDIS_KEYS_ONE, REDIS_WAY_READ, run_get, GET_ONLY},
    {"getdel", 2, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_get, GET_AND_DELETE},
    {"getset", 3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_get, GET_AND_SET},
    {"delifeq", 3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_delifeq, 0},
    {"getex", -2, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_getex, 0},
    {"mget", -2, REDIS_KEYS_ALL, REDIS_WAY_READ, run_mget, 0},
    {"set", -3, REDIS_KEYS_ONE, REDIS_WAY_PUT, run_set, 0},
    {"setex", 4, REDIS_KEYS_ONE, REDIS_WAY_PUT, run_setex, REDIS_SECONDS},
    {"psetex", 4, REDIS_KEYS_ONE, REDIS_WAY_PUT, run_setex, REDIS_MILLISECONDS},
    {"mset", -3, REDIS_KEYS_PAIRS, REDIS_WAY_PUT, run_mset, ALWAYS},
    {"msetnx", -3, REDIS_KEYS_PAIRS, REDIS_WAY_CHANGE, run_mset, IF_ALL_ABSENT},
    {"setnx", 3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_mset, IF_ALL_ABSENT},
    {"incr", 2, REDIS_KEYS_ONE, REDIS_WAY_ADD, run_incr, 1},
    {"decr", 2, REDIS_KEYS_ONE, REDIS_WAY_ADD, run_incr, -1},
    {"incrby", 3, REDIS_KEYS_ONE, REDIS_WAY_ADD, run_incr, 1},
    {"decrby", 3, REDIS_KEYS_ONE, REDIS_WAY_ADD, run_incr, -1},
    {"incrbyfloat", 3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_incrbyfloat, 0},
    {"strlen", 2, REDIS_KEYS_ONE, REDIS_WAY_READ, run_strlen, 0},
    {"getrange", 4, REDIS_KEYS_ONE, REDIS_WAY_READ, run_getrange, 0},
    {"substr", 4, REDIS_KEYS_ONE, REDIS_WAY_READ, run_getrange, 0},
    {"append", 3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_append, 0},
    {"setrange", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_setrange, 0},
    {0},
};
