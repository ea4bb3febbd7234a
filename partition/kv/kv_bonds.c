/* SPDX-License-Identifier: Apache-2.0 */
/* kv_bonds: rows of two stores; see kv_bonds.h for what they are.
 *
 * A name in `ends` is a key of a store, so it has no room for the longest keys: of those it has a hash of 128 bits instead. */
#include <endian.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "multicast/base/limits.h"
#include "multicast/base/little_endian.h"
#include "partition/command/receipt.h"
#include "partition/kv/kv_bonds.h"
#include "partition/store/store_fetch.h"

enum kind {
    KIND_ALIVE = 'A',
    KIND_RECEIPTS = 'R',
    KIND_SESSION = 'S',
    KIND_TIME = 'T',
    KIND_END = 'U'
};

/* A timestamp in a name. */
#define TIMESTAMP_BYTES 10

/* The longest key that stands in a name as it is. */
#define WHOLE_BYTES_MAX (KV_KEY_BYTES_MAX - 1 - 2 * TIMESTAMP_BYTES)

/* The value of a key's bond: its kind, then u64+u16 session, or u64 time. */
#define BOND_BYTES_MAX 11

/* Expiry dates that one search looks at: about a millisecond of the event loop. */
#define DATES_SEARCHED_MAX 4096

/* ---- Names in `ends`: big-endian, so that they are in the order of sessions and times ---- */

static void add_bytes(struct kv_bond_place *name, const void *bytes, size_t size)
{
    KV_ASSERT(name->size + size <= sizeof(name->bytes));
    memcpy(name->bytes + name->size, bytes, size);
    name->size += size;
}

static void add_u64(struct kv_bond_place *name, uint64_t value)
{
    const uint64_t big = htobe64(value);
    add_bytes(name, &big, sizeof(big));
}

static void add_timestamp(struct kv_bond_place *name, kv_timestamp value)
{
    const uint16_t group = htobe16(value.group.value);
    add_u64(name, value.clock.value);
    add_bytes(name, &group, sizeof(group));
}

static struct kv_bond_place name_of_kind(enum kind kind)
{
    struct kv_bond_place name = {.size = 1};
    name.bytes[0] = (uint8_t)kind;
    return name;
}

static struct kv_bond_place name_of_session(enum kind kind, kv_timestamp session)
{
    struct kv_bond_place name = name_of_kind(kind);
    add_timestamp(&name, session);
    return name;
}

static enum kind kind_of(const struct kv_bond *bond)
{
    return bond->session.clock.value != 0 ? KIND_SESSION : bond->end_ms != 0 ? KIND_END : KIND_TIME;
}

static uint64_t time_of(const struct kv_bond *bond)
{
    return bond->end_ms != 0 ? bond->end_ms : bond->until_us;
}

static struct kv_bond_place name_of_bond(const struct kv_bond *bond, kv_slice key,
                                         kv_timestamp version)
{
    const bool timed = bond->session.clock.value == 0;
    struct kv_bond_place name =
        timed ? name_of_kind(kind_of(bond)) : name_of_session(KIND_SESSION, bond->session);
    if (timed) {
        add_u64(&name, time_of(bond));
    }
    add_timestamp(&name, version);
    if (key.size <= WHOLE_BYTES_MAX) {
        add_bytes(&name, key.data, key.size);
    } else {
        const XXH128_hash_t hash = XXH3_128bits(key.data, key.size);
        add_u64(&name, hash.high64);
        add_u64(&name, hash.low64);
    }
    return name;
}

static kv_slice slice_of(const struct kv_bond_place *name)
{
    return kv_slice_of(name->bytes, name->size);
}

/* The session or time in a name, behind its kind. */
static kv_timestamp session_in(kv_slice name)
{
    uint64_t clock = 0;
    uint16_t group = 0;
    KV_ASSERT(name.size >= 1 + sizeof(clock) + sizeof(group));
    memcpy(&clock, name.data + 1, sizeof(clock));
    memcpy(&group, name.data + 1 + sizeof(clock), sizeof(group));
    return (kv_timestamp){{be64toh(clock)}, {be16toh(group)}};
}

/* ---- By key ---- */

static struct kv_bond bond_in(kv_slice value)
{
    struct kv_le_reader reader = {value, false};
    struct kv_bond bond = KV_BOND_NONE;
    const uint8_t kind = kv_le_read_u8(&reader);
    if (kind == KIND_SESSION) {
        bond.session = kv_le_read_timestamp(&reader);
    } else if (kind == KIND_TIME) {
        bond.until_us = kv_le_read_u64(&reader);
    } else if (kind == KIND_END) {
        bond.end_ms = kv_le_read_u64(&reader);
    }
    return reader.failed ? KV_BOND_NONE : bond;
}

struct kv_bond kv_bond_of(const struct kv_bonds *bonds, kv_slice key)
{
    struct kv_map_row row;
    if (store_count(bonds->of_keys) == 0 || !store_get(bonds->of_keys, key, &row)) {
        return KV_BOND_NONE;
    }
    return bond_in(row.value);
}

struct kv_bond kv_bond_kept(const struct kv_bonds *bonds, const struct store_kept *kept,
                            kv_slice key)
{
    struct kv_map_row row;
    if (!store_kept_find(kept, key, &row)) {
        return kv_bond_of(bonds, key);
    }
    return row.tombstone ? KV_BOND_NONE : bond_in(row.value);
}

static void put_bond(struct kv_bonds *bonds, kv_slice key, kv_timestamp version,
                     const struct kv_bond *bond)
{
    const bool timed = bond->session.clock.value == 0;
    uint8_t bytes[BOND_BYTES_MAX];
    const struct kv_bond_place name = name_of_bond(bond, key, version);
    bytes[0] = (uint8_t)kind_of(bond);
    size_t size = 1;
    if (timed) {
        kv_le_put_u64(bytes + size, time_of(bond));
        size += sizeof(uint64_t);
    } else {
        kv_le_put_u64(bytes + size, bond->session.clock.value);
        kv_le_put_u16(bytes + size + sizeof(uint64_t), bond->session.group.value);
        size += sizeof(uint64_t) + sizeof(uint16_t);
    }
    store_put(bonds->of_keys, key, kv_slice_of(bytes, size), version);
    store_put(bonds->ends, slice_of(&name), key, version);
}

uint64_t kv_bonds_receipts(const struct kv_bonds *bonds)
{
    const struct kv_bond_place name = name_of_kind(KIND_RECEIPTS);
    struct kv_map_row row;
    if (store_count(bonds->of_keys) == 0 || !store_get(bonds->ends, slice_of(&name), &row)) {
        return 0;
    }
    return kv_le_read_u64(&(struct kv_le_reader){row.value, false});
}

void kv_bonds_fetch_receipts(struct kv_bonds *bonds, struct kv_fetch *fetch)
{
    const struct kv_bond_place name = name_of_kind(KIND_RECEIPTS);
    if (store_count(bonds->of_keys) > 0) {
        store_fetch_key(bonds->ends, slice_of(&name), fetch);
    }
}

/* A salvaged state may have lost the count. */
static void count_receipt(struct kv_bonds *bonds, bool comes)
{
    const struct kv_bond_place name = name_of_kind(KIND_RECEIPTS);
    const uint64_t before = kv_bonds_receipts(bonds);
    uint8_t bytes[sizeof before];
    if (!comes && before <= 1) {
        (void)store_remove(bonds->ends, slice_of(&name));
        return;
    }
    kv_le_put_u64(bytes, comes ? before + 1 : before - 1);
    store_put(bonds->ends, slice_of(&name), kv_slice_of(bytes, sizeof bytes), (kv_timestamp){0});
}

void kv_bond_set(struct kv_bonds *bonds, kv_slice key, kv_timestamp version,
                 const struct kv_bond *bond)
{
    struct kv_map_row row;
    const bool was_bound = store_count(bonds->of_keys) > 0 && store_get(bonds->of_keys, key, &row);
    if (was_bound == kv_bond_is_none(bond) && wire_is_receipt(key)) {
        count_receipt(bonds, /* comes */ !was_bound);
    }
    if (was_bound) {
        const struct kv_bond before = bond_in(row.value);
        const struct kv_bond_place name = name_of_bond(&before, key, row.version);
        (void)store_remove(bonds->ends, slice_of(&name));
        if (kv_bond_is_none(bond)) {
            (void)store_remove(bonds->of_keys, key);
        }
    }
    if (!kv_bond_is_none(bond)) {
        put_bond(bonds, key, version, bond);
    }
}

void kv_bond_fetch(struct kv_bonds *bonds, kv_slice key, bool sets, struct kv_fetch *fetch)
{
    const uint32_t missing = fetch->missing;
    struct kv_map_row row;
    if (store_count(bonds->of_keys) == 0 || kv_fetch_is_full(fetch)) {
        return;
    }
    store_fetch_key(bonds->of_keys, key, fetch);
    if (wire_is_receipt(key)) {
        kv_bonds_fetch_receipts(bonds, fetch);
    }
    if (sets && fetch->missing == missing && store_get(bonds->of_keys, key, &row)) {
        const struct kv_bond before = bond_in(row.value);
        const struct kv_bond_place name = name_of_bond(&before, key, row.version);
        store_fetch_key(bonds->ends, slice_of(&name), fetch);
    }
}

/* ---- Sessions ---- */

bool kv_session_is_alive(const struct kv_bonds *bonds, kv_timestamp session)
{
    struct kv_map_row row;
    const struct kv_bond_place name = name_of_session(KIND_ALIVE, session);
    return store_count(bonds->ends) > 0 && store_get(bonds->ends, slice_of(&name), &row);
}

void kv_session_begin(struct kv_bonds *bonds, kv_timestamp session)
{
    const struct kv_bond_place name = name_of_session(KIND_ALIVE, session);
    store_put(bonds->ends, slice_of(&name), kv_slice_of(NULL, 0), session);
}

void kv_session_end(struct kv_bonds *bonds, kv_timestamp session)
{
    const struct kv_bond_place name = name_of_session(KIND_ALIVE, session);
    (void)store_remove(bonds->ends, slice_of(&name));
}

void kv_sessions_end_all(struct kv_bonds *bonds)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    const struct kv_bond_place first = name_of_kind(KIND_ALIVE);
    store_seek(bonds->ends, slice_of(&first), &cursor);
    while (store_next(&cursor, &row) && row.key.data[0] == KIND_ALIVE && kv_bond_is_end(&row)) {
        kv_session_end(bonds, session_in(row.key));
        store_seek(bonds->ends, slice_of(&first), &cursor);
    }
}

bool kv_bond_is_end(const struct kv_map_row *row)
{
    const kv_slice name = row->key;
    const bool has_key = row->value.size >= 1 && row->value.size <= KV_KEY_BYTES_MAX;
    switch (name.size == 0 ? 0 : name.data[0]) {
    case KV_COPY_KIND:
        return name.size == KV_COPY_NAME_BYTES;
    case KV_MARK_KIND:
        return name.size == KV_MARK_NAME_BYTES && row->value.size == 0;
    case KIND_RECEIPTS:
        return name.size == 1 && row->value.size == sizeof(uint64_t);
    case KIND_ALIVE:
        return name.size == 1 + TIMESTAMP_BYTES && row->value.size == 0 &&
               session_in(name).group.value < KV_GROUPS_MAX;
    case KIND_SESSION:
        return name.size > 1 + 2 * TIMESTAMP_BYTES && has_key &&
               session_in(name).group.value < KV_GROUPS_MAX;
    case KIND_TIME:
    case KIND_END:
        return name.size > 1 + sizeof(uint64_t) + TIMESTAMP_BYTES && has_key;
    default: /* a byte, not an enum */
        return false;
    }
}

/* ---- Keys that are to go ---- */

bool kv_bond_is_over(const struct kv_bonds *bonds, const struct kv_bond *bond, uint64_t now_us)
{
    return bond->session.clock.value != 0 ? !kv_session_is_alive(bonds, bond->session)
                                          : bond->until_us != 0 && bond->until_us <= now_us;
}

/* The first row behind the place, if it is of this kind and what it should be: a base has rows that nobody has looked at. */
static bool row_behind(const struct kv_bonds *bonds, const struct kv_bond_place *place,
                       enum kind kind, struct kv_map_row *ret)
{
    struct store_cursor cursor;
    store_seek(bonds->ends, slice_of(place), &cursor);
    bool found = store_next(&cursor, ret);
    if (found && kv_slice_equal(ret->key, slice_of(place))) {
        found = store_next(&cursor, ret);
    }
    return found && ret->key.data[0] == (uint8_t)kind && kv_bond_is_end(ret);
}

static void take_row(const struct kv_map_row *row, struct kv_bond_place *place, struct kv_due *ret)
{
    place->size = row->key.size;
    memcpy(place->bytes, row->key.data, row->key.size);
    *ret = (struct kv_due){.key = row->value, .version = row->version};
}

enum kv_due_found kv_bond_next_ended(const struct kv_bonds *bonds, struct kv_bond_place *place,
                                     struct kv_due *ret)
{
    struct kv_map_row row;
    if (place->size == 0) {
        *place = name_of_kind(KIND_SESSION);
    }
    if (!row_behind(bonds, place, KIND_SESSION, &row)) {
        return KV_DUE_NONE;
    }
    kv_timestamp session = session_in(row.key);
    if (!kv_session_is_alive(bonds, session)) {
        take_row(&row, place, ret);
        ret->session = session;
        return KV_DUE_FOUND;
    }
    session.group.value++; /* behind all keys of this one */
    *place = name_of_session(KIND_SESSION, session);
    return KV_DUE_SKIPPED;
}

enum kv_due_found kv_bond_next_of(const struct kv_bonds *bonds, kv_timestamp session,
                                  struct kv_bond_place *place, struct kv_due *ret)
{
    struct kv_map_row row;
    if (place->size == 0) {
        *place = name_of_session(KIND_SESSION, session);
    }
    if (!row_behind(bonds, place, KIND_SESSION, &row) ||
        kv_timestamp_compare(session_in(row.key), session) != 0) {
        return KV_DUE_NONE;
    }
    take_row(&row, place, ret);
    ret->session = session;
    return KV_DUE_FOUND;
}

static enum kv_due_found next_of_kind(const struct kv_bonds *bonds, enum kind kind, uint64_t now,
                                      struct kv_bond_place *place, struct kv_due *ret,
                                      uint64_t *ret_next)
{
    struct kv_map_row row;
    *ret_next = UINT64_MAX;
    if (place->size == 0) {
        *place = name_of_kind(kind);
    }
    if (!row_behind(bonds, place, kind, &row)) {
        return KV_DUE_NONE;
    }
    const uint64_t until = session_in(row.key).clock.value; /* a time stands where a session does */
    if (until > now) {
        *ret_next = until;
        return KV_DUE_NONE;
    }
    take_row(&row, place, ret);
    return KV_DUE_FOUND;
}

enum kv_due_found kv_bond_next_timed(const struct kv_bonds *bonds, uint64_t now_us,
                                     struct kv_bond_place *place, struct kv_due *ret,
                                     uint64_t *ret_next_us)
{
    return next_of_kind(bonds, KIND_TIME, now_us, place, ret, ret_next_us);
}

enum kv_due_found kv_bond_next_hidden(const struct kv_bonds *bonds, uint64_t now_ms,
                                      struct kv_bond_place *place, struct kv_due *ret,
                                      uint64_t *ret_next_ms)
{
    return next_of_kind(bonds, KIND_END, now_ms, place, ret, ret_next_ms);
}

bool kv_bond_may_end_between(const struct kv_bonds *bonds, struct wire_range range,
                             const struct wire_scope *scope, uint64_t after_ms, uint64_t until_ms)
{
    struct kv_bond_place place = name_of_kind(KIND_END);
    struct kv_due due;
    uint64_t next_ms;
    add_u64(&place, after_ms + 1);
    for (uint32_t searched = 0; searched < DATES_SEARCHED_MAX; searched++) {
        if (kv_bond_next_hidden(bonds, until_ms, &place, &due, &next_ms) != KV_DUE_FOUND) {
            return false;
        }
        if (wire_range_has(range, due.key) && wire_scope_has(scope, due.key)) {
            return true;
        }
    }
    return true;
}
