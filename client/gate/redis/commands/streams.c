/* SPDX-License-Identifier: Apache-2.0 */
/* streams: entries with ascending IDs. An item's name is the 16 bytes of
 * its ID, and its value is its fields and values as strings of MessagePack. XADD chooses the ID
 * inside its round, so IDs ascend across gateways. */
#include "client/gate/redis/commands/streams.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "multicast/base/decimal.h"
#include "multicast/wire/packer.h"

#define ID_TEXT_BYTES_MAX 128

int stream_id_compare(stream_id a, stream_id b)
{
    if (a.ms != b.ms) {
        return a.ms < b.ms ? -1 : 1;
    }
    if (a.sequence != b.sequence) {
        return a.sequence < b.sequence ? -1 : 1;
    }
    return 0;
}

bool stream_id_step(stream_id *id, bool up)
{
    if (stream_id_compare(*id, up ? STREAM_ID_MAX : STREAM_ID_MIN) == 0) {
        return false;
    }
    if (up && id->sequence == UINT64_MAX) {
        *id = (stream_id){id->ms + 1, 0};
    } else if (up) {
        id->sequence++;
    } else if (id->sequence == 0) {
        *id = (stream_id){id->ms - 1, UINT64_MAX};
    } else {
        id->sequence--;
    }
    return true;
}

kv_slice stream_id_bytes(stream_id id, uint8_t room[STREAM_ID_BYTES])
{
    redis_store_64(room, id.ms);
    redis_store_64(room + sizeof id.ms, id.sequence);
    return kv_slice_of(room, STREAM_ID_BYTES);
}

stream_id stream_id_of(kv_slice bytes)
{
    return bytes.size != STREAM_ID_BYTES
               ? STREAM_ID_MIN
               : (stream_id){redis_load_64(bytes.data),
                             redis_load_64(bytes.data + STREAM_ID_BYTES / 2)};
}

stream_id stream_id_at_rank(struct redis_collection *stream, size_t at)
{
    return stream_id_of(redis_item_at(stream, at).name);
}

size_t stream_rank(struct redis_collection *stream, stream_id id, bool through)
{
    uint8_t room[STREAM_ID_BYTES];
    return through && !stream_id_step(&id, /* up */ true)
               ? redis_count(stream)
               : redis_stream_rank(stream, stream_id_bytes(id, room));
}

bool stream_find(struct redis_collection *stream, stream_id id, size_t *ret_at)
{
    *ret_at = stream_rank(stream, id, /* through */ false);
    return *ret_at < redis_count(stream) &&
           stream_id_compare(stream_id_at_rank(stream, *ret_at), id) == 0;
}

bool stream_id_parse(kv_slice word, uint64_t missing, bool *ret_open, stream_id *ret)
{
    const char *at = (const char *)word.data;
    *ret = (stream_id){0, missing};
    if (word.size >= ID_TEXT_BYTES_MAX || !kv_decimal_take(&at, UINT64_MAX, &ret->ms)) {
        return false;
    }
    if (ret_open != NULL && strcmp(at, "-*") == 0) {
        *ret_open = true;
        at += strlen("-*");
    } else if (at[0] == '-') {
        at++;
        if (!kv_decimal_take(&at, UINT64_MAX, &ret->sequence)) {
            return false;
        }
    }
    return at == (const char *)word.data + word.size;
}

bool stream_id_at(struct redis_call *call, uint32_t i, stream_id *ret)
{
    if (!stream_id_parse(call->words[i], 0, /* ret_open */ NULL, ret)) {
        redis_error(&call->reply, STREAM_INVALID_ID);
        return false;
    }
    return true;
}

void stream_reply_id(struct redis_reply *reply, stream_id id)
{
    char text[ID_TEXT_BYTES_MAX];
    snprintf(text, sizeof text, "%" PRIu64 "-%" PRIu64, id.ms, id.sequence);
    redis_text(reply, text);
}

void stream_reply_entry(struct redis_reply *reply, struct redis_collection *stream, size_t at)
{
    struct wire_reader reader = wire_reader_of(redis_item_at(stream, at).value);
    size_t count = 0;
    redis_array(reply, 2);
    stream_reply_id(reply, stream_id_at_rank(stream, at));
    const size_t first = reply->bytes.size;
    for (; wire_reader_rest(&reader) > 0; count++) {
        redis_bulk(reply, wire_read_bytes(&reader, KV_VALUE_BYTES_MAX));
    }
    redis_array_at(reply, first, count);
}

bool stream_entry_fits(const struct redis_reply *reply, struct redis_collection *stream, size_t at,
                       size_t more)
{
    /* An empty string grows most, from 2 bytes to 6. The frame has the key, ID and heads. */
    enum { GROWTH_MAX = 3, FRAME_BYTES = 1024 };
    return reply->bytes.size + GROWTH_MAX * redis_item_at(stream, at).value.size + FRAME_BYTES +
               more <=
           REDIS_REPLY_BYTES_MAX;
}

void stream_reply_entries(struct redis_reply *reply, struct redis_collection *stream, size_t low,
                          size_t high, size_t most, bool reversed)
{
    size_t count = high > low ? high - low : 0;
    if (most > 0 && most < count) {
        count = most;
    }
    redis_array(reply, count);
    for (size_t i = 0; i < count && !redis_reply_is_too_large(reply); i++) {
        stream_reply_entry(reply, stream, reversed ? high - 1 - i : low + i);
    }
}

/* ---- XADD and XTRIM ---- */

struct options {
    bool by_length, by_id, roughly, if_present;
    int64_t length, limit; /* limit -1: not given; 0: none */
    stream_id least;
    uint32_t id_at; /* XADD: the word of its ID */
};

/* MAXLEN or MINID in word *i, which moves on to their last word. */
static bool read_threshold(struct redis_call *call, uint32_t *i, struct options *options)
{
    if (options->by_length || options->by_id) {
        redis_error(&call->reply,
                    REDIS_SYNTAX ", MAXLEN and MINID options at the same time are not compatible");
        return false;
    }
    options->by_id = redis_word_is(call, *i, "minid");
    (*i)++;
    options->by_length = !options->by_id;
    options->roughly = *i + 1 < call->count && redis_word_is(call, *i, "~");
    if (options->roughly || (*i + 1 < call->count && redis_word_is(call, *i, "="))) {
        (*i)++;
    }
    if (options->by_id) {
        return stream_id_at(call, *i, &options->least);
    }
    if (!redis_integer_at(call, *i, &options->length)) {
        return false;
    }
    if (options->length < 0) {
        redis_error(&call->reply, "ERR The MAXLEN argument must be >= 0.");
        return false;
    }
    return true;
}

static bool read_limit(struct redis_call *call, uint32_t i, int64_t *ret)
{
    if (!redis_integer_at(call, i, ret)) {
        return false;
    }
    if (*ret < 0) {
        redis_error(&call->reply, "ERR The LIMIT argument must be >= 0.");
        return false;
    }
    return true;
}

static bool read_options(struct redis_call *call, bool adds, struct options *ret)
{
    uint32_t i = 2;
    *ret = (struct options){.limit = -1};
    for (; i < call->count; i++) {
        const bool more = i + 1 < call->count;
        if (more && (redis_word_is(call, i, "maxlen") || redis_word_is(call, i, "minid"))) {
            if (!read_threshold(call, &i, ret)) {
                return false;
            }
        } else if (more && redis_word_is(call, i, "limit")) {
            i++;
            if (!read_limit(call, i, &ret->limit)) {
                return false;
            }
        } else if (adds && redis_word_is(call, i, "nomkstream")) {
            ret->if_present = true;
        } else if (adds) {
            break;
        } else {
            redis_error(&call->reply, REDIS_SYNTAX);
            return false;
        }
    }
    ret->id_at = i;
    if (!ret->by_length && !ret->by_id && ret->limit >= 0) {
        redis_error(&call->reply,
                    REDIS_SYNTAX ", LIMIT cannot be used without specifying a trimming strategy");
        return false;
    }
    if (ret->limit >= 0 && !ret->roughly) {
        redis_error(&call->reply,
                    REDIS_SYNTAX ", LIMIT cannot be used without the special ~ option");
        return false;
    }
    return true;
}

/* ~ allows keeping more entries than asked for, but there is no reason to. */
static size_t trim(struct redis_collection *stream, const struct options *options)
{
    const size_t size = redis_count(stream), length = (size_t)options->length;
    size_t count = 0;
    if (options->by_id) {
        count = stream_rank(stream, options->least, /* through */ false);
    } else if (options->by_length && size > length) {
        count = size - length;
    }
    if (options->limit > 0 && (size_t)options->limit < count) {
        count = (size_t)options->limit;
    }
    redis_items_remove(stream, 0, count);
    return count;
}

/* `id` has what the call gave. False: the call has its error. */
static bool choose_id(struct redis_call *call, stream_id last, bool automatic, bool open,
                      stream_id *id)
{
    stream_id next = last;
    if (!stream_id_step(&next, /* up */ true)) {
        redis_error(&call->reply, "ERR The stream has exhausted the last possible ID, "
                                  "unable to add more items");
        return false;
    }
    if (automatic) {
        *id = (stream_id){(uint64_t)call->view->now_ms, 0};
        if (stream_id_compare(*id, last) <= 0) {
            *id = next;
        }
    } else if (open && id->ms == next.ms) {
        *id = next;
    }
    if (stream_id_compare(*id, last) <= 0) {
        redis_error(&call->reply, "ERR The ID specified in XADD is equal or smaller than the "
                                  "target stream top item");
        return false;
    }
    return true;
}

static kv_slice pack_fields(struct redis_call *call, uint32_t first)
{
    struct kv_buffer fields = {0};
    for (uint32_t i = first; i < call->count; i++) {
        wire_pack_bytes(&fields, call->words[i]);
    }
    const kv_slice kept = redis_pager_keep(&call->view->pager, kv_buffer_slice(&fields));
    kv_buffer_close(&fields);
    return kept;
}

static void run_xadd(struct redis_call *call)
{
    struct options options;
    stream_id id = {0};
    bool open = false;
    if (!read_options(call, /* adds */ true, &options)) {
        return;
    }
    const uint32_t at = options.id_at;
    const bool automatic = redis_word_is(call, at, "*");
    if (at < call->count && !automatic && !stream_id_parse(call->words[at], 0, &open, &id)) {
        redis_error(&call->reply, STREAM_INVALID_ID);
        return;
    }
    if (at + 2 >= call->count || (call->count - at) % 2 == 0) {
        redis_wrong_arity(call);
        return;
    }
    if (!automatic && !open && stream_id_compare(id, STREAM_ID_MIN) == 0) {
        redis_error(&call->reply, "ERR The ID specified in XADD must be greater than 0-0");
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_STREAM);
    if (entry != NULL && options.if_present && !redis_entry_exists(entry)) {
        redis_null(&call->reply);
    } else if (entry != NULL && choose_id(call, entry->value.items->last, automatic, open, &id)) {
        struct redis_collection *stream = entry->value.items;
        const kv_slice name =
            stream_id_bytes(id, redis_pager_resize(&call->view->pager, NULL, STREAM_ID_BYTES));
        redis_item_insert(stream, redis_count(stream),
                          (struct redis_item){name, pack_fields(call, at + 1), 0});
        stream->last = id;
        stream->added++;
        (void)trim(stream, &options);
        redis_entry_changed(entry);
        stream_reply_id(&call->reply, id);
    }
}

static void run_xtrim(struct redis_call *call)
{
    struct options options;
    if (!read_options(call, /* adds */ false, &options)) {
        return;
    }
    struct redis_collection *stream = redis_items(call, 1, REDIS_STREAM);
    if (stream == NULL) {
        return;
    }
    const size_t count = trim(stream, &options);
    if (count > 0) {
        redis_entry_changed(redis_entry(call, 1));
    }
    redis_integer(&call->reply, (int64_t)count);
}

static void run_xdel(struct redis_call *call)
{
    struct redis_collection *stream = redis_items(call, 1, REDIS_STREAM);
    stream_id id;
    int64_t count = 0;
    const uint32_t end = redis_entry_exists(redis_entry(call, 1)) ? call->count : 0;
    if (stream == NULL) {
        return;
    }
    for (uint32_t i = 2; i < end; i++) { /* a wrong ID must not leave some entries deleted */
        if (!stream_id_at(call, i, &id)) {
            return;
        }
    }
    for (uint32_t i = 2; i < end && stream_id_at(call, i, &id); i++) {
        size_t at;
        if (stream_find(stream, id, &at)) {
            redis_items_remove(stream, at, 1);
            if (stream_id_compare(id, stream->deleted) > 0) {
                stream->deleted = id;
            }
            redis_entry_changed(redis_entry(call, 1));
            count++;
        }
    }
    redis_integer(&call->reply, count);
}

/* ---- XSETID ---- */

static bool read_counters(struct redis_call *call, stream_id last, int64_t *ret_added,
                          stream_id *ret_deleted)
{
    for (uint32_t i = 3; i < call->count; i += 2) {
        const bool more = i + 1 < call->count;
        if (more && redis_word_is(call, i, "entriesadded")) {
            if (!redis_integer_at(call, i + 1, ret_added)) {
                return false;
            }
            if (*ret_added < 0) {
                redis_error(&call->reply, "ERR entries_added must be positive");
                return false;
            }
        } else if (!more || !redis_word_is(call, i, "maxdeletedid")) {
            redis_error(&call->reply, REDIS_SYNTAX);
            return false;
        } else if (!stream_id_at(call, i + 1, ret_deleted)) {
            return false;
        }
    }
    if (stream_id_compare(last, *ret_deleted) < 0) {
        redis_error(&call->reply, "ERR The ID specified in XSETID is smaller than the provided "
                                  "max_deleted_entry_id");
        return false;
    }
    return true;
}

struct redis_collection *stream_existing(struct redis_call *call, uint32_t i)
{
    if (!redis_entry_exists(redis_entry(call, i))) {
        redis_error(&call->reply, "ERR no such key");
        return NULL;
    }
    return redis_items(call, i, REDIS_STREAM);
}

static void run_xsetid(struct redis_call *call)
{
    stream_id last, deleted = {0};
    int64_t added = -1;
    if (!stream_id_at(call, 2, &last) || !read_counters(call, last, &added, &deleted)) {
        return;
    }
    struct redis_collection *stream = stream_existing(call, 1);
    if (stream == NULL) {
        return;
    }
    const size_t size = redis_count(stream);
    if (size > 0 && stream_id_compare(last, stream_id_at_rank(stream, size - 1)) < 0) {
        redis_error(&call->reply,
                    "ERR The ID specified in XSETID is smaller than the target stream top item");
    } else if (added >= 0 && (size_t)added < size) {
        redis_error(&call->reply, "ERR The entries_added specified in XSETID is smaller than the "
                                  "target stream length");
    } else {
        stream->last = last;
        if (added >= 0) {
            stream->added = (uint64_t)added;
        }
        if (stream_id_compare(deleted, STREAM_ID_MIN) != 0) {
            stream->deleted = deleted;
        }
        redis_entry_changed(redis_entry(call, 1));
        redis_status(&call->reply, "OK");
    }
}

/* ---- XRANGE ---- */

bool stream_bound_at(struct redis_call *call, uint32_t i, bool high, stream_id *ret)
{
    const kv_slice word = call->words[i];
    const bool open = word.size > 1 && word.data[0] == '(';
    if (redis_word_is(call, i, "-") || redis_word_is(call, i, "+")) {
        *ret = word.data[0] == '-' ? STREAM_ID_MIN : STREAM_ID_MAX;
        return true;
    }
    if (!stream_id_parse(kv_slice_of(word.data + open, word.size - open), high ? UINT64_MAX : 0,
                         /* ret_open */ NULL, ret)) {
        redis_error(&call->reply, STREAM_INVALID_ID);
        return false;
    }
    if (open && !stream_id_step(ret, /* up */ !high)) {
        redis_error(&call->reply, "ERR invalid %s ID for the interval", high ? "end" : "start");
        return false;
    }
    return true;
}

enum { FORWARD, REVERSED };

static void run_xrange(struct redis_call *call)
{
    const uint32_t reversed = call->command->variant == REVERSED;
    stream_id low, high;
    int64_t most = INT64_MAX;
    if (!stream_bound_at(call, 2 + reversed, /* high */ false, &low) ||
        !stream_bound_at(call, 3 - reversed, /* high */ true, &high)) {
        return;
    }
    for (uint32_t i = 4; i < call->count; i += 2) {
        if (!redis_word_is(call, i, "count") || i + 1 == call->count) {
            redis_error(&call->reply, REDIS_SYNTAX);
            return;
        }
        if (!redis_integer_at(call, i + 1, &most)) {
            return;
        }
    }
    struct redis_collection *stream = redis_items(call, 1, REDIS_STREAM);
    if (stream != NULL && most <= 0 && redis_entry_exists(redis_entry(call, 1))) {
        redis_null_array(&call->reply);
    } else if (stream != NULL) {
        stream_reply_entries(&call->reply, stream, stream_rank(stream, low, /* through */ false),
                             stream_rank(stream, high, /* through */ true), (size_t)most, reversed);
    }
}

const struct redis_command redis_stream_commands[] = {
    {"xadd", -5, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_xadd, 0},
    {"xtrim", -4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_xtrim, 0},
    {"xdel", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_xdel, 0},
    {"xsetid", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_xsetid, 0},
    {"xinfo", -3, REDIS_KEYS_SECOND, REDIS_WAY_BROWSE, stream_run_xinfo, 0},
    {"xlen", 2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_count, REDIS_STREAM},
    {"xrange", -4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_xrange, FORWARD},
    {"xrevrange", -4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_xrange, REVERSED},
    {"xread", -4, REDIS_KEYS_STREAMS, REDIS_WAY_AWAIT, stream_run_xread, STREAM_ALONE},
    {"xreadgroup", -7, REDIS_KEYS_STREAMS, REDIS_WAY_POP, stream_run_xread, STREAM_IN_GROUP},
    {0},
};
