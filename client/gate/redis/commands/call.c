/* SPDX-License-Identifier: Apache-2.0 */
/* call: words, keys and numbers, with the errors that Redis gives for them. */
#include "client/gate/redis/commands/call.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "multicast/base/assert.h"

/* The largest long double has 4933 digits. */
#define FLOAT_BYTES_MAX (5 * 1024)

const struct redis_command *const redis_tables[] = {
    redis_string_commands, redis_key_commands,     redis_hash_commands,
    redis_set_commands,    redis_sorted_commands,  redis_list_commands,
    redis_lcs_commands,    redis_message_commands, redis_range_commands,
    redis_pop_commands,    redis_algebra_commands, redis_stream_commands,
    redis_group_commands,  redis_bit_commands,     NULL};

struct redis_call *redis_call_new(const struct redis_reader *reader)
{
    const uint32_t *sizes = (const uint32_t *)reader->sizes.data;
    const size_t count = reader->sizes.size / sizeof *sizes;
    const size_t bytes =
        sizeof(struct redis_call) + count * (sizeof(kv_slice) + 1) + reader->bytes.size;
    struct redis_call *call = kv_alloc(bytes);
    uint8_t *to = (uint8_t *)&call->words[count];
    *call = (struct redis_call){.bytes = bytes, .count = (uint32_t)count};
    for (size_t i = 0, from = 0; i < count; from += sizes[i++]) {
        call->words[i] = kv_slice_of(to, sizes[i]);
        if (sizes[i] != 0) {
            to = mempcpy(to, reader->bytes.data + from, sizes[i]);
        }
        *to++ = '\0';
    }
    return call;
}

void redis_call_destroy(struct redis_call **call)
{
    while (*call != NULL) {
        struct redis_call *first = *call;
        *call = first->next;
        kv_buffer_close(&first->reply.bytes);
        kv_buffer_close(&first->ends);
        kv_free(first->stored_keys);
        kv_free(first);
    }
}

static void run(void *call)
{
    ((struct redis_call *)call)->command->run(call);
}

bool redis_call_run(struct redis_call *call, struct redis_view *view)
{
    call->view = view;
    call->unserved = false;
    const bool ran = redis_pager_try(&view->pager, run, call);
    for (uint32_t i = 0; redis_command_writes(call->command) && i < redis_key_count(call); i++) {
        redis_view_count(view, redis_view_find(view, redis_key(call, i)));
    }
    return ran;
}

bool redis_command_writes(const struct redis_command *command)
{
    return command->way >= REDIS_WAY_CHANGE && command->way <= REDIS_WAY_ADD;
}

/* These commands of REDIS_WAY_CHANGE remove items, set expiry times, or move an item as a worker
 * does that takes a job. The names are sorted. */
/* clang-format off */
static const char *const removals[] = {
    "delifeq", "expire", "expireat", "getdel", "getex", "hdel", "lmove", "lmpop", "lpop", "lrem",
    "ltrim", "persist", "pexpire", "pexpireat", "rpop", "rpoplpush", "smove", "spop", "srem",
    "xack", "xautoclaim", "xclaim", "xdel", "xtrim", "zmpop", "zpopmax", "zpopmin", "zrem",
    "zremrangebylex", "zremrangebyrank", "zremrangebyscore"};
/* clang-format on */

static int compare_names(const void *name, const void *element)
{
    return strcmp(name, *(const char *const *)element);
}

bool redis_call_adds(const struct redis_call *call)
{
    const struct redis_command *command = call->command;
    if (command->way != REDIS_WAY_CHANGE) {
        return command->way == REDIS_WAY_PUT || command->way == REDIS_WAY_ADD;
    }
    if (strcmp(command->name, "xgroup") == 0) {
        return redis_word_is(call, 1, "create") || redis_word_is(call, 1, "createconsumer");
    }
    return bsearch(command->name, removals, sizeof removals / sizeof *removals, sizeof *removals,
                   compare_names) == NULL;
}

/* The names are sorted. */
/* clang-format off */
static const char *const brief_commands[] = {
    "hdel", "hincrby", "hmset", "hset", "hsetnx", "lpush", "lpushx", "rpush", "rpushx", "sadd",
    "srem", "xack", "zadd", "zincrby", "zrem"};
/* clang-format on */

bool redis_command_is_brief(const struct redis_command *command)
{
    return command->way == REDIS_WAY_CHANGE &&
           bsearch(command->name, brief_commands, sizeof brief_commands / sizeof *brief_commands,
                   sizeof *brief_commands, compare_names) != NULL;
}

bool redis_call_needs_values(const struct redis_call *call)
{
    return call->command->way != REDIS_WAY_INSPECT && call->command->keys != REDIS_KEYS_MESSAGES &&
           !redis_keys_ignore_values(call) && !redis_strings_ignore_values(call);
}

bool redis_word_is(const struct redis_call *call, uint32_t i, const char *word)
{
    return i < call->count && call->words[i].size == strlen(word) &&
           strcasecmp(redis_word(call, i), word) == 0;
}

void redis_wrong_arity(struct redis_call *call)
{
    redis_error(&call->reply, "ERR wrong number of arguments for '%s' command",
                call->command->name);
}

void redis_unknown_subcommand(struct redis_call *call)
{
    redis_error(&call->reply, "ERR unknown subcommand or wrong number of arguments for '%.128s'",
                redis_word(call, 1));
}

struct redis_entry *redis_entry(struct redis_call *call, uint32_t i)
{
    struct redis_entry *entry = redis_view_find(call->view, call->words[i]);
    KV_ASSERT(entry != NULL);
    return entry;
}

struct redis_entry *redis_typed(struct redis_call *call, uint32_t i, enum redis_kind kind)
{
    struct redis_entry *entry = redis_entry(call, i);
    struct redis_value *value = &entry->value;
    struct redis_pager *pager = &call->view->pager;
    if (redis_entry_exists(entry) && value->kind != kind) {
        redis_error(&call->reply, REDIS_WRONG_TYPE);
        return NULL;
    }
    if (kind == REDIS_STRING || (value->items != NULL && value->items->kind == kind)) {
        return entry;
    }
    value->items = redis_entry_exists(entry)
                       ? redis_collection_open(pager, entry->key, value->bytes)
                       : redis_collection_new(pager, entry->key, kind);
    if (value->items == NULL) {
        redis_error(&call->reply,
                    "ERR this %s is corrupt: its bytes were changed outside the gateway",
                    redis_kind_name(kind));
        return NULL;
    }
    return entry;
}

struct redis_collection *redis_items(struct redis_call *call, uint32_t i, enum redis_kind kind)
{
    const struct redis_entry *entry = redis_typed(call, i, kind);
    return entry == NULL ? NULL : entry->value.items;
}

bool redis_integer_at(struct redis_call *call, uint32_t i, int64_t *ret)
{
    *ret = 0;
    if (!redis_integer_parse(call->words[i], ret)) {
        redis_error(&call->reply, REDIS_NO_INTEGER);
        return false;
    }
    return true;
}

bool redis_end_at(struct redis_call *call, uint32_t i, int form, bool positive, int64_t *ret_ms)
{
    int64_t time;
    if (!redis_integer_at(call, i, &time)) {
        return false;
    }
    if ((positive && time <= 0) || ckd_mul(&time, time, (form & REDIS_SECONDS) != 0 ? 1000 : 1) ||
        ckd_add(ret_ms, time, (form & REDIS_UNIX) != 0 ? 0 : call->view->now_ms)) {
        redis_error(&call->reply, "ERR invalid expire time in '%s' command", call->command->name);
        return false;
    }
    return true;
}

bool redis_add_integer(struct redis_call *call, const kv_slice *text, int64_t by, const char *wrong,
                       kv_slice *ret)
{
    char digits[sizeof "-9223372036854775808"];
    int64_t sum = 0;
    if (text != NULL && !redis_integer_parse(*text, &sum)) {
        redis_error(&call->reply, "%s", wrong);
        return false;
    }
    if (ckd_add(&sum, sum, by)) {
        redis_error(&call->reply, REDIS_OVERFLOW);
        return false;
    }
    snprintf(digits, sizeof digits, "%" PRId64, sum);
    *ret = redis_pager_keep(&call->view->pager, kv_slice_of_text(digits));
    redis_integer(&call->reply, sum);
    return true;
}

static bool float_parse(kv_slice text, long double *ret)
{
    char digits[FLOAT_BYTES_MAX], *end;
    if (text.size == 0 || text.size >= sizeof digits || isspace(text.data[0])) {
        return false;
    }
    *(char *)mempcpy(digits, text.data, text.size) = '\0';
    errno = 0;
    *ret = strtold(digits, &end);
    return end == digits + text.size && !isnan(*ret) &&
           !(errno == ERANGE && (isinf(*ret) || *ret == 0));
}

bool redis_float_at(struct redis_call *call, uint32_t i, long double *ret)
{
    *ret = 0;
    if (!float_parse(call->words[i], ret)) {
        redis_error(&call->reply, REDIS_NO_FLOAT);
        return false;
    }
    return true;
}

bool redis_timeout_at(struct redis_call *call, uint32_t i)
{
    long double seconds;
    if (!float_parse(call->words[i], &seconds)) {
        redis_error(&call->reply, "ERR timeout is not a float or out of range");
        return false;
    }
    if (seconds < 0) {
        redis_error(&call->reply, "ERR timeout is negative");
        return false;
    }
    if (seconds * 1000 >= (long double)(INT64_MAX - call->view->now_ms)) {
        redis_error(&call->reply, "ERR timeout is out of range");
        return false;
    }
    call->wait_ms = (int64_t)ceill(seconds * 1000);
    return true;
}

bool redis_add_float(struct redis_call *call, const kv_slice *text, long double by,
                     const char *wrong, kv_slice *ret)
{
    char digits[FLOAT_BYTES_MAX];
    long double number = 0;
    if (text != NULL && !float_parse(*text, &number)) {
        redis_error(&call->reply, "%s", wrong);
        return false;
    }
    if (!isfinite(number + by)) {
        redis_error(&call->reply, "ERR increment would produce NaN or Infinity");
        return false;
    }
    size_t size = (size_t)snprintf(digits, sizeof digits, "%.17Lf", number + by);
    while (digits[size - 1] == '0') {
        size--;
    }
    if (digits[size - 1] == '.') {
        size--;
    }
    digits[size] = '\0';
    *ret = redis_pager_keep(&call->view->pager,
                            kv_slice_of_text(strcmp(digits, "-0") == 0 ? "0" : digits));
    redis_bulk(&call->reply, *ret);
    return true;
}
