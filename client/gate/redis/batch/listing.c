/* SPDX-License-Identifier: Apache-2.0 */
/* listing: KEYS and SCAN in a script. [gate.md, R62]
 *
 * The round lists the keys with the pattern's prefix, page by page. A range guard of its commit
 * then checks that exactly those keys exist. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/format/reserved.h"
#include "client/gate/redis/batch/batch.h"
#include "client/gate/redis/commands/pattern.h"
#include "client/lib/kv_cursor.h"
#include "client/lib/kv_inspect.h"
#include "multicast/base/assert.h"
#include "multicast/wire/level.h"
#include "multicast/wire/packer.h"

/* A page of SCAN has at least so many keys, because each page lists the whole prefix. */
#define PAGE_KEYS_MIN 1000

#define TOO_MANY_KEYS                                                                              \
    "ERR KEYS and SCAN in a script can cover at most 10000 keys, and all that begin like the "     \
    "pattern count; nothing was changed"

_Static_assert(WIRE_RANGE_ROWS_MAX == 10000, "as the text says");

/* The keys of one database with a prefix. */
struct gate_listing {
    struct gate_listing *next;
    uint32_t database;
    struct kv_buffer prefix; /* as the user gives it */
    bool used;               /* by this run of the scripts */
    bool complete;           /* in this try */
    /* The rest is set while it is read. It has two ranges if the reserved keys have its prefix. */
    struct wire_range ranges[2];
    uint8_t digests[2][KV_DIGEST_BYTES];
    uint32_t range_count, read_count;
    size_t count;           /* keys in `names` */
    struct kv_buffer names; /* strings of MessagePack, as stored */
    kv_cursor cursor;
    struct redis_name from;
    uint8_t to[KV_KEY_BYTES_MAX];
};

static void destroy(struct gate_listing **link)
{
    struct gate_listing *listing = *link;
    *link = listing->next;
    kv_buffer_close(&listing->prefix);
    kv_buffer_close(&listing->names);
    kv_free(listing);
}

void gate_listing_rewind(struct gate_batch *batch)
{
    for (struct gate_listing *it = batch->listings; it != NULL; it = it->next) {
        it->used = false;
    }
}

/* The prefixes stay, because they may have been widened. */
void gate_listing_forget(struct gate_batch *batch)
{
    for (struct gate_listing *it = batch->listings; it != NULL; it = it->next) {
        it->complete = false;
        kv_buffer_close(&it->names);
    }
}

void gate_listing_close(struct gate_batch *batch)
{
    while (batch->listings != NULL) {
        destroy(&batch->listings);
    }
}

size_t gate_listing_bytes(const struct gate_batch *batch)
{
    size_t bytes = 0;
    for (const struct gate_listing *it = batch->listings; it != NULL; it = it->next) {
        bytes += it->names.size;
    }
    return bytes;
}

uint32_t gate_listing_guard_count(const struct gate_batch *batch)
{
    uint32_t count = 0;
    for (const struct gate_listing *it = batch->listings; it != NULL; it = it->next) {
        count += it->used ? it->range_count : 0;
    }
    return count;
}

kv_step *gate_listing_add_guards(const struct gate_batch *batch, kv_step *guard)
{
    for (const struct gate_listing *it = batch->listings; it != NULL; it = it->next) {
        KV_ASSERT(it->complete || !it->used);
        for (uint32_t i = 0; it->used && i < it->range_count; i++) {
            *guard = kv_step_of(KV_GUARD_RANGE, gate_bytes(it->ranges[i].from),
                                gate_bytes(it->ranges[i].to));
            guard->expect = kv_bytes_of(it->digests[i], KV_DIGEST_BYTES);
            guard++;
        }
    }
    return guard;
}

/* ---- Reading. The listing that is being read is the first of its batch. ---- */

static void read_range(struct gate_batch *batch);

/* `error` NULL: the status says what has failed. A wrong guess may have made the script ask. */
static void fail(struct gate_batch *batch, kv_status status, const char *error)
{
    gate_script_stop(batch);
    gate_listing_close(batch);
    if ((error != NULL || status == KV_REFUSED) && gate_round_has_guesses(batch)) {
        gate_round_retry_guessed(batch);
    } else if (error != NULL) {
        gate_batch_split(batch, error);
    } else {
        gate_batch_fail(batch, status, /* wrote */ false);
    }
}

static void take_page(struct gate_listing *listing, const kv_result *page)
{
    static const uint8_t no_version[WIRE_KEY_VERSION_BYTES];
    uint8_t *stored = listing->digests[listing->read_count];
    struct wire_digest digest = wire_digest_read(stored);
    for (uint32_t row = 0; row < kv_result_count(page); row++) {
        const kv_slice key = gate_slice(kv_result_key(page, row));
        wire_pack_bytes(&listing->names, key);
        wire_digest_add_row(&digest, key, no_version);
    }
    wire_digest_write(digest, stored);
    listing->count += kv_result_count(page);
    kv_cursor_pass(&listing->cursor, page);
}

static void on_page(void *context, kv_status status, kv_result *page)
{
    struct gate_batch *batch = context;
    struct gate_listing *listing = batch->listings;
    size_t count = 0;
    gate_batch_continue(batch, GATE_PHASE_READING);
    if (status != KV_OK) {
        fail(batch, status, /* error */ NULL);
        return;
    }
    take_page(listing, page);
    for (const struct gate_listing *it = listing; it != NULL; it = it->next) {
        count += it->used ? it->count : 0;
    }
    if (batch->queue->client != NULL && kv_client_level(batch->queue->client) < WIRE_LEVEL_NAMES) {
        fail(batch, status,
             "ERR KEYS and SCAN in a script require feature level 28; upgrade all nodes, and "
             "release the level with 'kvctl upgrade'");
    } else if (count > WIRE_RANGE_ROWS_MAX) {
        fail(batch, status, TOO_MANY_KEYS);
    } else if (listing->cursor.more) {
        gate_batch_submit(batch, GATE_PHASE_READING, &listing->cursor.op, on_page);
    } else {
        listing->read_count++;
        read_range(batch);
    }
}

static void read_range(struct gate_batch *batch)
{
    struct gate_listing *listing = batch->listings;
    if (listing->read_count == listing->range_count) {
        listing->complete = true;
        gate_listing_run(batch);
        return;
    }
    const struct wire_range range = listing->ranges[listing->read_count];
    const kv_op op = {.code = KV_OP_KEYS,
                      .from = gate_bytes(range.from),
                      .to = gate_bytes(range.to),
                      .limit = KV_SCAN_ROWS_MAX};
    wire_digest_write((struct wire_digest){0}, listing->digests[listing->read_count]);
    kv_cursor_init(&listing->cursor, NULL, NULL, &op);
    gate_batch_submit(batch, GATE_PHASE_READING, &op, on_page);
}

static void add_range(struct gate_listing *listing, struct wire_range range)
{
    if (!wire_range_is_empty(range)) {
        listing->ranges[listing->range_count++] = range;
    }
}

static void begin_reading(struct gate_batch *batch)
{
    struct gate_listing *listing = batch->listings;
    const struct wire_range range = wire_range_of_prefix(
        redis_stored_key(listing->database, kv_buffer_slice(&listing->prefix), &listing->from),
        listing->to);
    listing->range_count = 0;
    listing->read_count = 0;
    listing->count = 0;
    if (listing->database != 0) {
        add_range(listing, range);
    } else {
        add_range(listing, format_below(format_reserved_range(), range));
        add_range(listing, format_above(format_reserved_range(), range));
    }
    script_run_pause(&batch->script.run);
    read_range(batch);
}

/* ---- Prefixes ---- */

static size_t common_size(kv_slice a, kv_slice b)
{
    size_t size = 0;
    while (size < a.size && size < b.size && a.data[size] == b.data[size]) {
        size++;
    }
    return size;
}

/* Put a listing that covers a prefix first. It may be a new one. */
static void choose(struct gate_batch *batch, uint32_t database, kv_slice prefix)
{
    struct gate_listing **link = &batch->listings, *listing;
    while (*link != NULL &&
           ((*link)->database != database ||
            common_size(prefix, kv_buffer_slice(&(*link)->prefix)) < (*link)->prefix.size)) {
        link = &(*link)->next;
    }
    if (*link != NULL) {
        listing = *link;
        *link = listing->next;
    } else {
        listing = kv_alloc_zero(1, sizeof *listing);
        listing->database = database;
        kv_buffer_append(&listing->prefix, prefix.data, prefix.size);
    }
    listing->used = true;
    listing->next = batch->listings;
    batch->listings = listing;
}

/* Return whether a TXN can guard all listings. If there are many, the unused ones are dropped. */
static bool make_room(struct gate_batch *batch)
{
    uint32_t count = 0;
    for (const struct gate_listing *it = batch->listings; it != NULL; it = it->next) {
        count++;
    }
    const bool is_crowded = count + 2 > WIRE_RANGES_MAX; /* one may have two ranges */
    for (struct gate_listing **link = &batch->listings; is_crowded && *link != NULL;) {
        if ((*link)->used) {
            link = &(*link)->next;
        } else {
            destroy(link);
            count--;
        }
    }
    return count + 2 <= WIRE_RANGES_MAX;
}

/* Replace the listings of each database by one of their common prefix. */
static void widen(struct gate_batch *batch)
{
    for (struct gate_listing *kept = batch->listings; kept != NULL; kept = kept->next) {
        for (struct gate_listing **link = &kept->next; *link != NULL;) {
            if ((*link)->database != kept->database) {
                link = &(*link)->next;
                continue;
            }
            kept->prefix.size =
                common_size(kv_buffer_slice(&kept->prefix), kv_buffer_slice(&(*link)->prefix));
            destroy(link);
        }
    }
}

/* ---- The reply ---- */

/* The cursor of SCAN is the hash of a name, as that of HSCAN. */
struct match {
    uint64_t hash;
    kv_slice name;
};

static int compare_matches(const void *left, const void *right)
{
    const struct match *a = left, *b = right;
    return (a->hash > b->hash) - (a->hash < b->hash);
}

static void maybe_add(struct kv_buffer *matches, uint32_t database, const struct redis_scan *scan,
                      kv_slice stored)
{
    const kv_slice name = redis_user_key(stored);
    const struct match match = {(uint64_t)redis_tree_hash(name), name};
    if (redis_database_of(stored) == database && !redis_is_own_key(name) &&
        match.hash >= scan->cursor && redis_pattern_matches(scan->pattern, name)) {
        kv_buffer_append(matches, &match, sizeof match);
    }
}

/* The keys that the round has changed count as they are now. */
static void find_matches(struct gate_batch *batch, const struct redis_scan *scan,
                         struct kv_buffer *matches)
{
    const struct gate_listing *listing = batch->listings;
    struct redis_view *view = &batch->view;
    struct wire_reader names = wire_reader_of(kv_buffer_slice(&listing->names));
    while (wire_reader_rest(&names) > 0) {
        const kv_slice stored = wire_read_bytes(&names, KV_KEY_BYTES_MAX);
        const struct redis_entry *entry = redis_view_find(view, stored);
        if (entry == NULL || !entry->changed) {
            maybe_add(matches, listing->database, scan, stored);
        }
    }
    for (const struct redis_entry *entry = view->entries; entry < view->entries + view->count;
         entry++) {
        if (entry->changed && redis_entry_exists(entry)) {
            maybe_add(matches, listing->database, scan, entry->key);
        }
    }
}

static void reply_matches(struct gate_batch *batch, const struct redis_scan *scan, bool has_cursor)
{
    struct redis_reply *reply = &batch->script.asked->reply;
    struct kv_buffer bytes = {0};
    kv_buffer_reserve(&bytes, 1);
    find_matches(batch, scan, &bytes);
    struct match *matches = (struct match *)bytes.data;
    const size_t all = bytes.size / sizeof *matches;
    const size_t count = has_cursor ? MIN(all, (size_t)MAX(scan->count, PAGE_KEYS_MIN)) : all;
    if (has_cursor) {
        qsort(matches, all, sizeof *matches, compare_matches);
        redis_array(reply, 2);
        redis_decimal(reply, count < all ? (int64_t)matches[count].hash : 0);
    }
    redis_array(reply, count);
    for (size_t i = 0; i < count; i++) {
        redis_bulk(reply, matches[i].name);
    }
    kv_buffer_close(&bytes);
}

/* False: the call has its error. */
static bool read_words(struct redis_call *call, bool has_cursor, struct redis_scan *ret)
{
    *ret = (struct redis_scan){.pattern = call->words[1]};
    if (has_cursor && !redis_scan_at(call, 1, ret)) {
        return false;
    }
    if (ret->type != NULL) {
        redis_error(&call->reply,
                    "ERR SCAN with TYPE is not allowed from script; call TYPE for each key");
    } else if (ret->pattern.size > REDIS_PATTERN_BYTES_MAX) {
        redis_error(&call->reply, "ERR a pattern can have at most %d bytes",
                    REDIS_PATTERN_BYTES_MAX);
    }
    return call->reply.bytes.size == 0;
}

void gate_listing_run(struct gate_batch *batch)
{
    struct redis_call *call = batch->script.asked;
    const bool has_cursor = redis_word_is(call, 0, "scan");
    struct redis_scan scan;
    if (!read_words(call, has_cursor, &scan)) {
        gate_script_answer(batch);
        return;
    }
    kv_slice prefix = redis_pattern_prefix(scan.pattern);
    prefix.size = MIN(prefix.size, KV_KEY_BYTES_MAX - REDIS_DATABASE_FRONT);
    choose(batch, call->database, prefix);
    if (!make_room(batch)) { /* the script has seen listings that will have no guard */
        widen(batch);
        gate_round_retry(batch, KV_MISMATCH);
    } else if (!batch->listings->complete) {
        begin_reading(batch);
    } else {
        reply_matches(batch, &scan, has_cursor);
        gate_script_answer(batch);
    }
}
