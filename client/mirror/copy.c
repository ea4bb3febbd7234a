/* SPDX-License-Identifier: Apache-2.0 */
/* copy: compares the keys of both clusters, and counts or writes the differences. [mirror.md, MI4]
 *
 * It scans in reverse, because those rows tell their expiry without a snapshot.
 *
 * MI11 A restore skips the target's leased keys, in the first copy and in the replay. Its copy
 *      therefore differs from its source, and the position says so: no mirror follows on from it.
 *      The position also has the freeze that the mirror's own has replaced, and `promote` sets that
 *      again.
 *
 * Tests. tests/system/test_mirror.py */
#include <inttypes.h>
#include <string.h>
#include <xxhash.h>

#include "client/collections/names.h"
#include "client/lib/kv_cursor.h"
#include "client/lib/kv_pages.h"
#include "client/mirror/mirror_internal.h"
#include "multicast/base/assert.h"
#include "multicast/base/clock.h"

/* kv_result_ttl gives these for a key without a TTL, and for one with a lease. */
#define TTL_NONE  (-1)
#define TTL_LEASE (-2)

/* A first copy names this many of the target's leased keys, and counts the others. */
#define LEASED_NAMED_MAX 20
#define SHOWN_KEY_BYTES  200

/* A prefix has keys in each database, and among the records and the pages of collections. */
enum { PART_RECORDS = REDIS_DATABASES, PART_PAGES, PARTS };

struct comparison {
    struct mirror *mirror;
    bool writes;
    struct mirror_counts counts;
    struct mirror_side source, target;
};

static uint32_t parts_of(const struct mirror *mirror)
{
    return mirror->options.prefix.size == 0 ? 1 : PARTS;
}

static void open_side(const struct mirror *mirror, kv_client *client, uint32_t part,
                      struct mirror_side *ret)
{
    struct redis_name room;
    KV_ASSERT(part < parts_of(mirror));
    const kv_slice front = part == PART_RECORDS ? REDIS_OWN_KEY("G")
                           : part == PART_PAGES
                               ? REDIS_OWN_KEY("P")
                               : redis_stored_key(part, mirror->options.prefix, &room);
    ret->page = NULL;
    ret->row = 0;
    kv_cursor_init_prefix(&ret->cursor, kv_read_client, client, KV_OP_SCAN_REVERSE,
                          mirror_bytes(front));
}

/* Move to the next row that counts, unless the side is at one. A source's leased keys do not. */
static bool has_row(struct comparison *comparison, struct mirror_side *side)
{
    struct mirror *mirror = comparison->mirror;
    for (;;) {
        for (; side->row < kv_result_count(side->page); side->row++) {
            const kv_slice key = mirror_slice(kv_result_key(side->page, side->row));
            if (mirror_covers(mirror->options.prefix, key) &&
                (side == &comparison->target ||
                 kv_result_ttl(side->page, side->row) != TTL_LEASE)) {
                return true;
            }
        }
        side->row = 0;
        if (!mirror_next_page(mirror, &side->cursor, &side->page)) {
            return false;
        }
        if (mirror->options.progress != NULL && comparison->counts.read > 0) {
            mirror->options.progress(mirror->options.context, &comparison->counts);
        }
    }
}

kv_bytes mirror_key_of(const struct mirror_side *side)
{
    KV_ASSERT(side->row < kv_result_count(side->page));
    return kv_result_key(side->page, side->row);
}

/* A TTL becomes a date. */
int64_t mirror_expiry_of(const struct mirror_side *side)
{
    const int64_t end_ms = kv_result_end(side->page, side->row);
    const int64_t ttl_ms = kv_result_ttl(side->page, side->row);
    if (end_ms != 0 || ttl_ms == TTL_NONE) {
        return end_ms;
    }
    return ttl_ms == TTL_LEASE ? TTL_LEASE : (int64_t)(kv_unix_us() / 1000) + ttl_ms;
}

static void put(struct comparison *comparison, struct mirror_write write)
{
    struct mirror *mirror = comparison->mirror;
    KV_ASSERT(mirror_covers(mirror->options.prefix, mirror_slice(write.key)));
    if (comparison->writes) {
        mirror_batch_put(mirror, write);
    }
}

bool mirror_spares(const struct mirror *mirror, kv_slice key)
{
    /* [MR1] Only a restore leaves out keys. */
    KV_ASSERT(mirror->options.restores || mirror->spared.size == 0);
    const uint64_t hash = mirror->spared.size == 0 ? 0 : XXH3_64bits(key.data, key.size);
    for (size_t at = 0; at < mirror->spared.size; at += sizeof hash) {
        if (memcmp(mirror->spared.data + at, &hash, sizeof hash) == 0) {
            return true;
        }
    }
    return false;
}

/* [MI11] The lease's owner relies on its key. A standby must still end equal to its source. */
static void note_leased(struct comparison *comparison, kv_bytes key)
{
    struct mirror *mirror = comparison->mirror;
    const uint64_t hash = XXH3_64bits(key.data, key.size);
    char shown[SHOWN_KEY_BYTES + 1] = "";
    comparison->counts.leased++;
    if (!comparison->writes) {
        return;
    }
    if (mirror->options.restores) {
        kv_buffer_append(&mirror->spared, &hash, sizeof hash);
    }
    if (comparison->counts.leased <= LEASED_NAMED_MAX) {
        for (size_t i = 0; i < key.size && i < SHOWN_KEY_BYTES; i++) {
            const uint8_t byte = mirror_slice(key).data[i];
            shown[i] = (char)(byte == 0 ? '?' : byte);
        }
        kv_text_tame(shown);
        mirror_say(mirror, MIRROR_WARNING, "%s '%s', which has a lease at the target",
                   mirror->options.restores ? "skipping" : "replacing or deleting", shown);
    }
}

/* `order` compares the source's key with the target's. The higher one is next. */
static void take_row(struct comparison *comparison, int order)
{
    struct mirror_side *source = &comparison->source, *target = &comparison->target;
    if (order <= 0 && mirror_expiry_of(target) == TTL_LEASE) {
        note_leased(comparison, mirror_key_of(target));
        if (comparison->mirror->options.restores) {
            comparison->counts.read += order == 0;
            source->row += order == 0;
            target->row++;
            return;
        }
    }
    if (order < 0) {
        put(comparison, (struct mirror_write){.key = mirror_key_of(target)});
        comparison->counts.deleted++;
        target->row++;
        return;
    }
    const kv_bytes value = kv_result_value(source->page, source->row);
    const bool is_kept =
        order == 0 && kv_slice_equal(mirror_slice(value),
                                     mirror_slice(kv_result_value(target->page, target->row)));
    if (!is_kept || mirror_expiry_of(source) != mirror_expiry_of(target)) {
        put(comparison,
            (struct mirror_write){mirror_key_of(source), &value, mirror_expiry_of(source)});
    }
    comparison->counts.read++;
    comparison->counts.added += order > 0;
    comparison->counts.replaced += order == 0 && !is_kept;
    source->row++;
    target->row += order == 0;
}

static void compare_part(struct comparison *comparison, uint32_t part)
{
    struct mirror *mirror = comparison->mirror;
    struct mirror_side *source = &comparison->source, *target = &comparison->target;
    open_side(mirror, mirror->options.source, part, source);
    open_side(mirror, mirror->options.target, part, target);
    bool has_source = true, has_target = true;
    while (mirror->status == KV_OK) {
        has_source = has_source && has_row(comparison, source);
        has_target = has_target && has_row(comparison, target);
        if (mirror->status != KV_OK || (!has_source && !has_target)) {
            break;
        }
        if (comparison->writes && !mirror_maybe_revoke(mirror)) {
            break;
        }
        take_row(comparison, has_source && has_target
                                 ? kv_slice_compare(mirror_slice(mirror_key_of(source)),
                                                    mirror_slice(mirror_key_of(target)))
                                 : has_source - has_target);
    }
    (void)kv_cursor_finish(&source->cursor);
    (void)kv_cursor_finish(&target->cursor);
}

/* Only the whole store can be counted without reading it. */
static uint64_t estimate_keys(const struct mirror *mirror)
{
    kv_result *result = NULL;
    if (mirror->options.prefix.size == 0) {
        (void)kv_execute(mirror->options.source,
                         &(kv_op){.code = KV_OP_KEYS, .number = KV_SCAN_LOOSE, .limit = 1},
                         &result);
    }
    const uint64_t keys = (uint64_t)kv_result_number(result);
    kv_result_free(result);
    return keys;
}

static bool compare(struct mirror *mirror, bool writes, struct mirror_counts *ret)
{
    struct comparison comparison = {mirror, writes, .counts.expected = estimate_keys(mirror)};
    for (uint32_t part = 0; part < parts_of(mirror); part++) {
        compare_part(&comparison, part);
    }
    *ret = comparison.counts;
    return mirror->status == KV_OK;
}

kv_status mirror_count(struct mirror *mirror, struct mirror_counts *ret)
{
    (void)compare(mirror, /* writes */ false, ret);
    return mirror->status;
}

bool mirror_copy(struct mirror *mirror)
{
    struct mirror_counts counts;
    KV_ASSERT(mirror->position.facts.state == MIRROR_COPYING);
    if (!compare(mirror, /* writes */ true, &counts) || !mirror_copy_receipts(mirror) ||
        !mirror_copy_write_receipts(mirror)) {
        return false;
    }
    mirror->position.facts.state = MIRROR_PARTIAL;
    if (!mirror_flush(mirror)) {
        return false;
    }
    mirror_say(mirror, MIRROR_NOTE,
               "the first copy has read %" PRIu64 " keys, added %" PRIu64 ", replaced %" PRIu64
               " and deleted %" PRIu64 "; replaying the changes since it began",
               counts.read, counts.added, counts.replaced, counts.deleted);
    if (counts.leased > 0) {
        mirror_say(mirror, MIRROR_WARNING, "keys with a lease at the target: %" PRIu64 "; %s",
                   counts.leased,
                   mirror->options.restores
                       ? "they stay as they are"
                       : "their owners are not told, so stop them; --restore keeps such keys");
    }
    return true;
}

bool mirror_target_has_keys(struct mirror *mirror, bool *ret)
{
    struct comparison comparison = {.mirror = mirror};
    *ret = false;
    for (uint32_t part = 0; part < parts_of(mirror) && !*ret && mirror->status == KV_OK; part++) {
        open_side(mirror, mirror->options.target, part, &comparison.target);
        *ret = has_row(&comparison, &comparison.target);
        (void)kv_cursor_finish(&comparison.target.cursor);
    }
    return mirror->status == KV_OK;
}
