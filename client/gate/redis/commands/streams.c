/* SPDX-License-Identifier: Apache-2.0 */
/* streams: entries with ascending IDs, without consumer groups. An item's name is the 16 bytes of
 * its ID, and its value is its fields and values as strings of MessagePack. XADD chooses the ID
 * inside its round, so IDs ascend across gateways. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/gate/redis/commands/call.h"
#include "multicast/wire/packer.h"

#define ID_BYTES          16
#define ID_TEXT_BYTES_MAX 128

#define INVALID_ID        "ERR Invalid stream ID specified as stream command argument"

typedef struct redis_stream_id stream_id;

static const stream_id zero_id, last_id = {UINT64_MAX, UINT64_MAX};

static int compare(stream_id a, stream_id b)
{
    if (a.ms != b.ms) {
        return a.ms < b.ms ? -1 : 1;
    }
    if (a.sequence != b.sequence) {
        return a.sequence < b.sequence ? -1 : 1;
    }
    return 0;
}

/* Go to the next or the previous ID. False: there is none. */
static bool step(stream_id *id, bool up)
{
    if (compare(*id, up ? last_id : zero_id) == 0) {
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

static kv_slice name_of(stream_id id, uint8_t room[ID_BYTES])
{
    redis_store_64(room, id.ms);
    redis_store_64(room + sizeof id.ms, id.sequence);
    return kv_slice_of(room, ID_BYTES);
}

static stream_id id_at_rank(struct redis_collection *stream, size_t at)
{
    const kv_slice name = redis_item_at(stream, at).name;
    return name.size != ID_BYTES
               ? zero_id
               : (stream_id){redis_load_64(name.data), redis_load_64(name.data + ID_BYTES / 2)};
}

/* How many entries are below an ID, or with `through` not above it. */
static size_t rank_of(struct redis_collection *stream, stream_id id, bool through)
{
    uint8_t room[ID_BYTES];
    return through && !step(&id, /* up */ true) ? redis_count(stream)
                                                : redis_stream_rank(stream, name_of(id, room));
}

static bool number_parse(const char *text, uint64_t *ret, const char **ret_end)
{
    char *end;
    errno = 0;
    *ret = strtoull(text, &end, 10);
    *ret_end = end;
    return text[0] >= '0' && text[0] <= '9' && errno == 0;
}

/* MS or MS-SEQUENCE, with a NUL after it. With ret_open, also MS-*. */
static bool id_parse(kv_slice word, uint64_t missing, bool *ret_open, stream_id *ret)
{
    const char *at;
    *ret = (stream_id){0, missing};
    if (word.size >= ID_TEXT_BYTES_MAX || !number_parse((const char *)word.data, &ret->ms, &at)) {
        return false;
    }
    if (ret_open != NULL && strcmp(at, "-*") == 0) {
        *ret_open = true;
        at += strlen("-*");
    } else if (at[0] == '-' && !number_parse(at + 1, &ret->sequence, &at)) {
        return false;
    }
    return at == (const char *)word.data + word.size;
}

static bool id_at(struct redis_call *call, uint32_t i, stream_id *ret)
{
    if (!id_parse(call->words[i], 0, /* ret_open */ NULL, ret)) {
        redis_error(&call->reply, INVALID_ID);
        return false;
    }
    return true;
}

static void reply_id(struct redis_reply *reply, stream_id id)
{
    char text[ID_TEXT_BYTES_MAX];
    snprintf(text, sizeof text, "%" PRIu64 "-%" PRIu64, id.ms, id.sequence);
    redis_text(reply, text);
}

static void reply_entry(struct redis_reply *reply, struct redis_collection *stream, size_t at)
{
    struct wire_reader reader = wire_reader_of(redis_item_at(stream, at).value);
    size_t count = 0;
    redis_array(reply, 2);
    reply_id(reply, id_at_rank(stream, at));
    const size_t first = reply->bytes.size;
    for (; wire_reader_rest(&reader) > 0; count++) {
        redis_bulk(reply, wire_read_bytes(&reader, KV_VALUE_BYTES_MAX));
    }
    redis_array_at(reply, first, count);
}

/* The first entries between two ranks, or the last ones backwards; `most` 0: all. */
static void reply_entries(struct redis_reply *reply, struct redis_collection *stream, size_t low,
                          size_t high, size_t most, bool reversed)
{
    size_t count = high > low ? high - low : 0;
    if (most > 0 && most < count) {
        count = most;
    }
    redis_array(reply, count);
    for (size_t i = 0; i < count && !redis_reply_is_too_large(reply); i++) {
        reply_entry(reply, stream, reversed ? high - 1 - i : low + i);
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
        return id_at(call, *i, &options->least);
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
        count = rank_of(stream, options->least, /* through */ false);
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
    if (!step(&next, /* up */ true)) {
        redis_error(&call->reply, "ERR The stream has exhausted the last possible ID, "
                                  "unable to add more items");
        return false;
    }
    if (automatic) {
        *id = (stream_id){(uint64_t)call->view->now_ms, 0};
        if (compare(*id, last) <= 0) {
            *id = next;
        }
    } else if (open && id->ms == next.ms) {
        *id = next;
    }
    if (compare(*id, last) <= 0) {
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
    if (at < call->count && !automatic && !id_parse(call->words[at], 0, &open, &id)) {
        redis_error(&call->reply, INVALID_ID);
        return;
    }
    if (at + 2 >= call->count || (call->count - at) % 2 == 0) {
        redis_wrong_arity(call);
        return;
    }
    if (!automatic && !open && compare(id, zero_id) == 0) {
        redis_error(&call->reply, "ERR The ID specified in XADD must be greater than 0-0");
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_STREAM);
    if (entry != NULL && options.if_present && !redis_entry_exists(entry)) {
        redis_null(&call->reply);
    } else if (entry != NULL && choose_id(call, entry->value.items->last, automatic, open, &id)) {
        struct redis_collection *stream = entry->value.items;
        const kv_slice name = name_of(id, redis_pager_resize(&call->view->pager, NULL, ID_BYTES));
        redis_item_insert(stream, redis_count(stream),
                          (struct redis_item){name, pack_fields(call, at + 1), 0});
        stream->last = id;
        stream->added++;
        (void)trim(stream, &options);
        redis_entry_changed(entry);
        reply_id(&call->reply, id);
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
        if (!id_at(call, i, &id)) {
            return;
        }
    }
    for (uint32_t i = 2; i < end && id_at(call, i, &id); i++) {
        const size_t at = rank_of(stream, id, /* through */ false);
        if (at < redis_count(stream) && compare(id_at_rank(stream, at), id) == 0) {
            redis_items_remove(stream, at, 1);
            if (compare(id, stream->deleted) > 0) {
                stream->deleted = id;
            }
            redis_entry_changed(redis_entry(call, 1));
            count++;
        }
    }
    redis_integer(&call->reply, count);
}

/* ---- XSETID and XINFO ---- */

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
        } else if (!id_at(call, i + 1, ret_deleted)) {
            return false;
        }
    }
    if (compare(last, *ret_deleted) < 0) {
        redis_error(&call->reply, "ERR The ID specified in XSETID is smaller than the provided "
                                  "max_deleted_entry_id");
        return false;
    }
    return true;
}

/* NULL: the call has its error. */
static struct redis_collection *existing_stream(struct redis_call *call, uint32_t i)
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
    if (!id_at(call, 2, &last) || !read_counters(call, last, &added, &deleted)) {
        return;
    }
    struct redis_collection *stream = existing_stream(call, 1);
    if (stream == NULL) {
        return;
    }
    const size_t size = redis_count(stream);
    if (size > 0 && compare(last, id_at_rank(stream, size - 1)) < 0) {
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
        if (compare(deleted, zero_id) != 0) {
            stream->deleted = deleted;
        }
        redis_entry_changed(redis_entry(call, 1));
        redis_status(&call->reply, "OK");
    }
}

static void reply_counters(struct redis_reply *reply, struct redis_collection *stream)
{
    redis_text(reply, "length");
    redis_integer(reply, (int64_t)redis_count(stream));
    redis_text(reply, "last-generated-id");
    reply_id(reply, stream->last);
    redis_text(reply, "max-deleted-entry-id");
    reply_id(reply, stream->deleted);
    redis_text(reply, "entries-added");
    redis_integer(reply, (int64_t)stream->added);
    redis_text(reply, "recorded-first-entry-id");
    reply_id(reply, redis_count(stream) == 0 ? zero_id : id_at_rank(stream, 0));
}

/* XINFO STREAM key [FULL [COUNT n]], without Redis' figures on its radix tree. */
static void run_xinfo(struct redis_call *call)
{
    enum { COUNTERS = 5, FULL_ENTRIES = 10 };
    struct redis_reply *reply = &call->reply;
    const bool full = redis_word_is(call, 3, "full");
    const bool counts = full && call->count == 6 && redis_word_is(call, 4, "count");
    int64_t most = FULL_ENTRIES;
    if (!redis_word_is(call, 1, "stream") || (call->count != (full ? 4 : 3) && !counts)) {
        redis_unknown_subcommand(call);
        return;
    }
    if (counts && !redis_integer_at(call, 5, &most)) {
        return;
    }
    struct redis_collection *stream = existing_stream(call, 2);
    if (stream == NULL) {
        return;
    }
    const size_t size = redis_count(stream);
    redis_map(reply, COUNTERS + (full ? 2 : 3));
    reply_counters(reply, stream);
    redis_text(reply, "groups");
    if (full) {
        redis_array(reply, 0);
        redis_text(reply, "entries");
        reply_entries(reply, stream, 0, size, most < 0 ? FULL_ENTRIES : (size_t)most, false);
        return;
    }
    redis_integer(reply, 0);
    for (int last = 0; last < 2; last++) {
        redis_text(reply, last ? "last-entry" : "first-entry");
        if (size == 0) {
            redis_null(reply);
        } else {
            reply_entry(reply, stream, last ? size - 1 : 0);
        }
    }
}

/* ---- XRANGE and XREAD ---- */

static bool bound_at(struct redis_call *call, uint32_t i, bool high, stream_id *ret)
{
    const kv_slice word = call->words[i];
    const bool open = word.size > 1 && word.data[0] == '(';
    if (redis_word_is(call, i, "-") || redis_word_is(call, i, "+")) {
        *ret = word.data[0] == '-' ? zero_id : last_id;
        return true;
    }
    if (!id_parse(kv_slice_of(word.data + open, word.size - open), high ? UINT64_MAX : 0,
                  /* ret_open */ NULL, ret)) {
        redis_error(&call->reply, INVALID_ID);
        return false;
    }
    if (open && !step(ret, /* up */ !high)) {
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
    if (!bound_at(call, 2 + reversed, /* high */ false, &low) ||
        !bound_at(call, 3 - reversed, /* high */ true, &high)) {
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
        reply_entries(&call->reply, stream, rank_of(stream, low, /* through */ false),
                      rank_of(stream, high, /* through */ true), (size_t)most, reversed);
    }
}

/* Returns the word of the first key; 0: the call has its error. */
static uint32_t read_xread(struct redis_call *call, int64_t *ret_most, bool *ret_blocks)
{
    for (uint32_t i = 1; i + 1 < call->count; i += 2) {
        const bool blocks = redis_word_is(call, i, "block");
        if (redis_word_is(call, i, "streams")) {
            if (call->key_count == 0) {
                redis_error(&call->reply, "ERR Unbalanced XREAD list of streams: for each "
                                          "stream key an ID or '$' must be specified.");
                return 0;
            }
            return i + 1;
        }
        if (!blocks && !redis_word_is(call, i, "count")) {
            break;
        }
        if (!blocks && !redis_integer_at(call, i + 1, ret_most)) {
            return 0;
        }
        if (blocks && !redis_integer_parse(call->words[i + 1], &call->wait_ms)) {
            redis_error(&call->reply, "ERR timeout is not an integer or out of range");
            return 0;
        }
        if (call->wait_ms < 0) {
            redis_error(&call->reply, "ERR timeout is negative");
            return 0;
        }
        *ret_blocks = *ret_blocks || blocks;
    }
    redis_error(&call->reply, REDIS_SYNTAX);
    return 0;
}

/* Note for each key the ID after which it is read. */
static bool note_ends(struct redis_call *call, uint32_t first)
{
    kv_buffer_clear(&call->ends);
    for (uint32_t i = first; i < first + call->key_count; i++) {
        const struct redis_collection *stream = redis_items(call, i, REDIS_STREAM);
        if (stream == NULL) {
            return false;
        }
        stream_id id = stream->last;
        if (!redis_word_is(call, i + call->key_count, "$") &&
            !id_at(call, i + call->key_count, &id)) {
            return false;
        }
        kv_buffer_append(&call->ends, &id, sizeof id);
    }
    return true;
}

static void run_xread(struct redis_call *call)
{
    struct redis_reply *reply = &call->reply;
    int64_t most = 0;
    bool blocks = false;
    size_t served = 0;
    const uint32_t first = read_xread(call, &most, &blocks);
    if (first == 0 || (!call->waited && !note_ends(call, first))) {
        return;
    }
    for (uint32_t i = 0; i < call->key_count; i++) {
        if (redis_entry(call, first + i)->value.kind != REDIS_STREAM) {
            continue;
        }
        struct redis_collection *stream = redis_items(call, first + i, REDIS_STREAM);
        if (stream == NULL) {
            redis_pager_leave(&call->view->pager, REDIS_PAGES_BROKEN);
        }
        const size_t at = rank_of(stream, ((const stream_id *)call->ends.data)[i], true);
        if (at < redis_count(stream)) {
            if (!reply->resp3) {
                redis_array(reply, 2);
            }
            redis_bulk(reply, redis_user_key(call->words[first + i]));
            reply_entries(reply, stream, at, redis_count(stream), most < 0 ? 0 : (size_t)most,
                          /* reversed */ false);
            served++;
        }
    }
    if (served == 0) {
        call->unserved = blocks;
        redis_null_array(reply);
    } else {
        redis_array_at(reply, 0, served);
        reply->bytes.data[0] = reply->resp3 ? '%' : '*';
    }
}

const struct redis_command redis_stream_commands[] = {
    {"xadd", -5, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_xadd, 0},
    {"xtrim", -4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_xtrim, 0},
    {"xdel", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_xdel, 0},
    {"xsetid", -3, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_xsetid, 0},
    {"xinfo", -3, REDIS_KEYS_SECOND, REDIS_WAY_BROWSE, run_xinfo, 0},
    {"xlen", 2, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, redis_run_count, REDIS_STREAM},
    {"xrange", -4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_xrange, FORWARD},
    {"xrevrange", -4, REDIS_KEYS_ONE, REDIS_WAY_BROWSE, run_xrange, REVERSED},
    {"xread", -4, REDIS_KEYS_STREAMS, REDIS_WAY_AWAIT, run_xread, 0},
    {0},
};
