/* SPDX-License-Identifier: Apache-2.0 */
/* bind: which words of a call are keys, and their stored form in a database. [gate.md, GT24] */
#include <string.h>

#include "client/gate/redis/commands/call.h"

/* The keys are word 1 if `leads`, then `count` words from `first` on. */
struct places {
    uint32_t first, count, step;
    bool leads;
};

static bool has_arity(const struct redis_call *call, int arity)
{
    return arity > 0 ? (int)call->count == arity : (int)call->count >= -arity;
}

bool redis_call_has_arity(const struct redis_call *call)
{
    return has_arity(call, call->command->arity);
}

/* As in Redis, a wrong subcommand of these commands aborts a transaction. */
static bool check_subcommand(struct redis_call *call)
{
    static const struct {
        const char *command, *name;
        int arity;
    } subcommands[] = {{"xgroup", "create", -5},     {"xgroup", "setid", -5},
                       {"xgroup", "destroy", 4},     {"xgroup", "createconsumer", 5},
                       {"xgroup", "delconsumer", 5}, {"xinfo", "stream", -3},
                       {"xinfo", "groups", 3},       {"xinfo", "consumers", 4}};
    bool is_listed = false;
    for (size_t i = 0; i < sizeof subcommands / sizeof *subcommands; i++) {
        const bool same = strcmp(subcommands[i].command, call->command->name) == 0;
        is_listed = is_listed || same;
        if (!same || !redis_word_is(call, 1, subcommands[i].name)) {
            continue;
        }
        if (!has_arity(call, subcommands[i].arity)) {
            redis_error(&call->reply, "ERR wrong number of arguments for '%s|%s' command",
                        call->command->name, subcommands[i].name);
            return false;
        }
        return true;
    }
    if (is_listed) {
        redis_unknown_subcommand(call);
    }
    return !is_listed;
}

bool redis_database_at(struct redis_call *call, uint32_t i, uint32_t *ret)
{
    int64_t number;
    if (!redis_integer_at(call, i, &number)) {
        return false;
    }
    *ret = (uint32_t)number;
    if (number < 0 || number >= REDIS_DATABASES) {
        redis_error(&call->reply, REDIS_NO_DATABASE);
        return false;
    }
    return true;
}

/* Word i as the number of keys that follow it. 0: it is not such a number. */
static uint32_t count_at(const struct redis_call *call, uint32_t i)
{
    int64_t count;
    return redis_integer_parse(call->words[i], &count) && count > 0 && count < call->count - i
               ? (uint32_t)count
               : 0;
}

bool redis_key_count_at(struct redis_call *call, uint32_t i, uint32_t *ret)
{
    const char *name = call->command->name;
    const bool sorted = name[0] == 'z' && strcmp(name, "zmpop") != 0;
    int64_t count = 0;
    *ret = count_at(call, i);
    if (*ret > 0) {
        return true;
    }
    if (sorted && !redis_integer_at(call, i, &count)) {
        return false;
    }
    const bool too_many = redis_integer_parse(call->words[i], &count) && count > 0;
    if (too_many && name[0] == 's') {
        redis_error(&call->reply, "ERR Number of keys can't be greater than number of args");
    } else if (too_many) {
        redis_error(&call->reply, REDIS_SYNTAX);
    } else if (sorted) {
        redis_error(&call->reply, "ERR at least 1 input key is needed for '%s' command", name);
    } else {
        redis_error(&call->reply, "ERR numkeys should be greater than 0");
    }
    return false;
}

static struct places places_of_streams(const struct redis_call *call)
{
    uint32_t i = 1;
    while (i < call->count && !redis_word_is(call, i, "streams")) {
        const uint32_t operands = redis_word_is(call, i, "group") ? 2 : 1;
        i += redis_word_is(call, i, "noack") ? 1 : 1 + operands;
    }
    const uint32_t rest = i < call->count ? call->count - i - 1 : 0;
    return (struct places){i + 1, rest % 2 == 0 ? rest / 2 : 0, 1, false};
}

static struct places places_of(const struct redis_call *call)
{
    switch (call->command->keys) {
    case REDIS_KEYS_NONE:
    case REDIS_KEYS_MESSAGES:
        break;
    case REDIS_KEYS_ONE:
        return (struct places){1, 1, 1, false};
    case REDIS_KEYS_TWO:
    case REDIS_KEYS_MOVED:
    case REDIS_KEYS_COPIED:
        return (struct places){1, 2, 1, false};
    case REDIS_KEYS_ALL:
        return (struct places){1, call->count - 1, 1, false};
    case REDIS_KEYS_PAIRS:
        return (struct places){1, call->count / 2, 2, false};
    case REDIS_KEYS_SECOND:
        return (struct places){2, 1, 1, false};
    case REDIS_KEYS_BUT_FIRST:
        return (struct places){2, call->count - 2, 1, false};
    case REDIS_KEYS_BUT_LAST:
        return (struct places){1, call->count - 2, 1, false};
    case REDIS_KEYS_COUNTED:
        return (struct places){2, count_at(call, 1), 1, false};
    case REDIS_KEYS_COUNTED_2:
        return (struct places){3, count_at(call, 2), 1, false};
    case REDIS_KEYS_STORED:
        return (struct places){3, count_at(call, 2), 1, true};
    case REDIS_KEYS_STREAMS:
        return places_of_streams(call);
    }
    return (struct places){0};
}

static uint32_t word_of(struct places places, uint32_t i)
{
    if (!places.leads) {
        return places.first + i * places.step;
    }
    return i == 0 ? 1 : places.first + (i - 1) * places.step;
}

/* The database of the second key of MOVE and COPY. */
static bool read_destination(struct redis_call *call, uint32_t *ret)
{
    if (call->command->keys == REDIS_KEYS_MOVED) {
        const bool known = redis_database_at(call, 2, ret);
        call->words[2] = call->words[1];
        return known;
    }
    for (uint32_t i = 3; call->command->keys == REDIS_KEYS_COPIED && i + 1 < call->count; i++) {
        if (redis_word_is(call, i, "db") && !redis_database_at(call, ++i, ret)) {
            return false;
        }
    }
    return true;
}

/* Return the error for an invalid key, or NULL for a valid one. */
static const char *key_error(kv_slice key, uint32_t database)
{
    static_assert(KV_KEY_BYTES_MAX == 480 && REDIS_DATABASE_FRONT == 10, "as the texts say");
    if (database == 0 && (key.size == 0 || key.size > KV_KEY_BYTES_MAX)) {
        return "ERR a key must have 1 to 480 bytes";
    }
    if (database != 0 && (key.size == 0 || key.size > KV_KEY_BYTES_MAX - REDIS_DATABASE_FRONT)) {
        return "ERR a key of databases 1 to 15 must have 1 to 470 bytes";
    }
    return redis_is_own_key(key) ? "ERR keys that begin with \\x00kvgate\\x00 are reserved" : NULL;
}

/* A script's declared keys are only hints, so invalid ones are skipped. */
static bool store_keys(struct redis_call *call, struct places places, uint32_t destination)
{
    const bool hints = call->command->way == REDIS_WAY_SCRIPT;
    const uint32_t count = places.leads ? 1 + places.count : places.count;
    size_t bytes = count * sizeof(kv_slice);
    for (uint32_t i = 0; i < count; i++) {
        bytes += REDIS_DATABASE_FRONT + call->words[word_of(places, i)].size + 1;
    }
    kv_slice *keys = kv_alloc(bytes);
    uint8_t *to = (uint8_t *)&keys[count];
    call->keys = keys;
    call->stored_keys = keys;
    call->bytes += bytes;
    for (uint32_t i = 0; i < count; i++) {
        kv_slice *word = &call->words[word_of(places, i)];
        const uint32_t database = i == 0 ? call->database : destination;
        const char *error = key_error(*word, database);
        struct redis_name room;
        if (error != NULL && !hints) {
            call->key_count = 0;
            redis_error(&call->reply, "%s", error);
            return false;
        }
        if (error == NULL) {
            const kv_slice stored = redis_stored_key(database, *word, &room);
            keys[call->key_count++] = kv_slice_of(to, stored.size);
            if (!hints) {
                *word = kv_slice_of(to, stored.size);
            }
            to = mempcpy(to, stored.data, stored.size);
            *to++ = '\0';
        }
    }
    return true;
}

bool redis_call_bind(struct redis_call *call, uint32_t database)
{
    static const kv_slice messages = {(const uint8_t *)REDIS_OWN_PREFIX "messages",
                                      sizeof REDIS_OWN_PREFIX "messages" - 1};
    const struct redis_command *command = call->command;
    uint32_t destination = database;
    call->database = database;
    if (!redis_call_has_arity(call)) {
        redis_wrong_arity(call);
        return false;
    }
    if (command->keys == REDIS_KEYS_SECOND && !check_subcommand(call)) {
        return false;
    }
    const struct places places = places_of(call);
    if (command->keys == REDIS_KEYS_MESSAGES) {
        call->keys = &messages;
        call->key_count = 1;
        return true;
    }
    if (places.count == 0) {
        const bool needs_keys =
            command->keys != REDIS_KEYS_NONE && command->way != REDIS_WAY_SCRIPT;
        if (needs_keys) {
            command->run(call); /* The command itself reports the error. */
        }
        return !needs_keys;
    }
    if (command->keys == REDIS_KEYS_ONE && database == 0 && key_error(call->words[1], 0) == NULL) {
        call->keys = &call->words[1];
        call->key_count = 1;
        return true;
    }
    return read_destination(call, &destination) && store_keys(call, places, destination);
}
