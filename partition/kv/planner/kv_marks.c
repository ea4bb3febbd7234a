/* SPDX-License-Identifier: Apache-2.0 */
/* kv_marks: the keys that a user has created on this partition, or moved here. Such a key may be at
 * its home, and then has no other record of that choice. [docs/internals/protocol/planner.md, PB7]
 *
 * A mark is a row of the store `ends` without a value. Its name is 'M', the key's bucket, and the
 * XXH3-128 of the key. The mark goes when the key's row leaves the partition. */
#include <xxhash.h>

#include "partition/kv/kv_internal.h"
#include "partition/store/store_fetch.h"

enum { PREFIX_BYTES = KV_MARK_NAME_BYTES - sizeof(XXH128_canonical_t) };

static kv_slice prefix_of(uint32_t bucket, uint8_t name[KV_MARK_NAME_BYTES])
{
    name[0] = KV_MARK_KIND;
    name[1] = (uint8_t)(bucket >> 8);
    name[2] = (uint8_t)bucket;
    return kv_slice_of(name, PREFIX_BYTES);
}

static kv_slice name_of(uint32_t bucket, kv_slice key, uint8_t name[KV_MARK_NAME_BYTES])
{
    XXH128_canonical_t hash;
    XXH128_canonicalFromHash(&hash, XXH3_128bits(key.data, key.size));
    (void)prefix_of(bucket, name);
    memcpy(name + PREFIX_BYTES, &hash, sizeof hash);
    return kv_slice_of(name, KV_MARK_NAME_BYTES);
}

static bool has_prefix(const struct kv_machine *machine, kv_slice prefix)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    store_seek(machine->bonds.ends, prefix, &cursor);
    return store_next_stat(&cursor, &row) && row.key.size >= prefix.size &&
           memcmp(row.key.data, prefix.data, prefix.size) == 0;
}

static bool may_have_marks(struct kv_machine *machine)
{
    if (machine->moves.marks == KV_MARKS_UNKNOWN) {
        const uint8_t kind = KV_MARK_KIND;
        const bool has_any = has_prefix(machine, kv_slice_of(&kind, sizeof kind));
        machine->moves.marks = has_any ? KV_MARKS_SOME : KV_MARKS_NONE;
    }
    return machine->moves.marks == KV_MARKS_SOME;
}

void kv_mark_set(struct kv_machine *machine, kv_slice key)
{
    uint8_t name[KV_MARK_NAME_BYTES];
    const uint32_t bucket = wire_bucket_in(&machine->homes, key);
    store_put(machine->bonds.ends, name_of(bucket, key, name), (kv_slice){0},
              machine->context.timestamp);
    machine->moves.marks = KV_MARKS_SOME;
}

void kv_mark_remove(struct kv_machine *machine, kv_slice key)
{
    uint8_t name[KV_MARK_NAME_BYTES];
    if (!may_have_marks(machine)) {
        return;
    }
    bool was_marked = store_remove(machine->bonds.ends, name_of(wire_bucket_of(key), key, name));
    /* A key with a tag may have got its mark before tags were enabled, or afterwards. */
    if (wire_has_tag(key)) {
        const uint32_t bucket = wire_bucket_of(wire_tag_of(key));
        was_marked |= store_remove(machine->bonds.ends, name_of(bucket, key, name));
    }
    machine->moves.marks = was_marked ? KV_MARKS_UNKNOWN : KV_MARKS_SOME;
}

void kv_mark_fetch(struct kv_machine *machine, kv_slice key, struct kv_fetch *fetch)
{
    static const uint8_t kind = KV_MARK_KIND;
    struct store *ends = machine->bonds.ends;
    uint8_t name[KV_MARK_NAME_BYTES];
    /* A cursor reads one row ahead. */
    const struct store_need first = {
        .from = kv_slice_of(&kind, sizeof kind), .rows = 2, .bytes = STORE_STEP_BYTES};
    const size_t missing = fetch->missing;
    store_fetch(ends, &first, fetch);
    if (fetch->missing == missing && !kv_fetch_is_full(fetch) && !may_have_marks(machine)) {
        return;
    }
    store_fetch_key(ends, name_of(wire_bucket_of(key), key, name), fetch);
    if (wire_has_tag(key)) {
        store_fetch_key(ends, name_of(wire_bucket_of(wire_tag_of(key)), key, name), fetch);
    }
}

bool kv_marks_include(struct kv_machine *machine, uint32_t bucket)
{
    uint8_t name[KV_MARK_NAME_BYTES];
    return may_have_marks(machine) && has_prefix(machine, prefix_of(bucket, name));
}
