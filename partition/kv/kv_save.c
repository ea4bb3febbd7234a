/* SPDX-License-Identifier: Apache-2.0 */
/* kv_save: the stores as bytes, and back.
 *
 *   u8 form (4)  u16 group  u32 partitions
 *   u64 rows, then for each row by ascending key:
 *     u16 bytes of key  key  u64+u16 version  u32 bytes of value  value
 *   u64 stubs, in the same form; a value is one byte, the partition
 *   u64 bonds, u64 ends, in the same form (kv_bonds.h)
 *
 * or, where a checkpoint keeps the rows elsewhere:
 *
 *   u8 form (5)  u16 group  u32 partitions  u64 rows  u64 digest  u64 stubs  u64 digest  and so on
 *
 * Once rows have left at REPLAY_LEVEL_ELASTIC, or a bucket has come, the forms are 6 and 7, and behind `partitions` stand
 *
 *   u32 buckets whose home has changed, each: u16 bucket  u8 home;  for each group: u64+u16 when a row left for it last
 *
 * Once tags count they are 8 and 9, and behind that stand the calls (calls_table.c).
 *
 * While buckets are split, the form has PLACEMENT_SPLITS_FORM added, and the splits
 * (placement_splits.c) precede the stores. With HISTORY_SAVED_FORM, the tracks of history
 * (history_tracks.c) follow those, and with KV_FROZEN_SAVED_FORM the frozen prefixes (freezes.c).
 *
 * The engine wraps it in a checksum; the checks here hold against bytes that were made to harm. */
#include "multicast/base/little_endian.h"
#include "partition/kv/kv_internal.h"

#define KV_SAVE_FORM         4
#define KV_SAVE_FORM_HEAD    5
#define KV_SAVE_FORM_ELASTIC 2 /* more */
#define KV_SAVE_FORM_TAGS    4

static void kv_save_store(struct store *store, struct kv_buffer *ret)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    kv_le_write_u64(ret, store_count(store));
    store_seek(store, kv_slice_of(NULL, 0), &cursor);
    while (store_next(&cursor, &row)) {
        kv_le_write_u16(ret, (uint16_t)row.key.size);
        kv_buffer_append(ret, row.key.data, row.key.size);
        kv_le_write_timestamp(ret, row.version);
        kv_le_write_u32(ret, (uint32_t)row.value.size);
        kv_buffer_append(ret, row.value.data, row.value.size);
    }
}

static void kv_save_sum(const struct store *store, struct kv_buffer *ret)
{
    kv_le_write_u64(ret, store_count(store));
    kv_le_write_u64(ret, store_digest(store));
}

static void kv_save_elastic(const struct kv_machine *machine, const kv_timestamp *left,
                            struct kv_buffer *ret)
{
    struct wire_homes first;
    uint32_t count = 0;
    wire_homes_found(&first, machine->partitions);
    for (uint16_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        count += machine->homes.of[bucket] != first.of[bucket];
    }
    kv_le_write_u32(ret, count);
    for (uint16_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        if (machine->homes.of[bucket] != first.of[bucket]) {
            kv_le_write_u16(ret, bucket);
            kv_le_write_u8(ret, machine->homes.of[bucket]);
        }
    }
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        kv_le_write_timestamp(ret, left[g]);
    }
}

static bool kv_load_elastic(struct kv_machine *machine, struct kv_le_reader *reader)
{
    for (uint32_t count = kv_le_read_u32(reader); count > 0; count--) {
        const uint16_t bucket = kv_le_read_u16(reader);
        const kv_group_id home = {kv_le_read_u8(reader)};
        if (bucket >= KV_BUCKETS || home.value == 0 || home.value >= KV_GROUPS_MAX) {
            return false;
        }
        kv_set_home(machine, bucket, home);
    }
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        machine->left.any[g] = kv_le_read_timestamp(reader);
        if (machine->left.any[g].group.value >= KV_GROUPS_MAX) {
            return false;
        }
    }
    return true;
}

/* This partition gives or takes each of them, and its own map names the giver. */
static bool kv_load_splits(struct kv_machine *machine, struct kv_le_reader *reader)
{
    bool sound = placement_splits_load(&machine->moves.splits, reader);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS && sound; bucket++) {
        const struct placement_split *split = machine->moves.splits.of[bucket];
        sound = split == NULL || (split->passage.from.value == machine->homes.of[bucket] &&
                                  (kv_group_equal(split->passage.from, machine->group) ||
                                   kv_group_equal(split->passage.to, machine->group)));
    }
    return sound;
}

void kv_save(const struct kv_machine *machine, bool rows, struct kv_buffer *ret)
{
    kv_timestamp left[KV_GROUPS_MAX];
    const bool elastic = kv_left_last(&machine->left, (kv_slice){0}, (kv_slice){0}, left) ||
                         machine->homes_digest != 0;
    const int history = history_is_used(&machine->history) ? HISTORY_SAVED_FORM : 0;
    const int splits = machine->moves.splits.count > 0 ? PLACEMENT_SPLITS_FORM : 0;
    const int frozen = machine->frozen.digest != 0 ? KV_FROZEN_SAVED_FORM : 0;
    kv_le_write_u8(ret,
                   (uint8_t)((rows ? KV_SAVE_FORM : KV_SAVE_FORM_HEAD) + splits + history + frozen +
                             (machine->homes.tags ? KV_SAVE_FORM_TAGS
                              : elastic           ? KV_SAVE_FORM_ELASTIC
                                                  : 0)));
    kv_le_write_u16(ret, machine->group.value);
    kv_le_write_u32(ret, machine->partitions);
    if (elastic) {
        kv_save_elastic(machine, left, ret);
    }
    if (machine->homes.tags) {
        calls_table_save(&machine->calls.table, ret);
    }
    placement_splits_save(&machine->moves.splits, ret);
    history_save(&machine->history, ret);
    kv_frozen_save(&machine->frozen, ret);
    if (rows) {
        kv_save_store(machine->rows, ret);
        kv_save_store(machine->stubs, ret);
        kv_save_store(machine->bonds.of_keys, ret);
        kv_save_store(machine->bonds.ends, ret);
    } else {
        kv_save_sum(machine->rows, ret);
        kv_save_sum(machine->stubs, ret);
        kv_save_sum(machine->bonds.of_keys, ret);
        kv_save_sum(machine->bonds.ends, ret);
    }
}

/* `before` is the key of the row before. */
static bool kv_load_row(struct kv_le_reader *reader, kv_slice *before, struct kv_map_row *ret)
{
    const uint16_t key_size = kv_le_read_u16(reader);
    ret->key = kv_slice_of(kv_le_read_bytes(reader, key_size), key_size);
    ret->version = kv_le_read_timestamp(reader);
    const uint32_t value_size = kv_le_read_u32(reader);
    ret->value = kv_slice_of(kv_le_read_bytes(reader, value_size), value_size);
    if (reader->failed || ret->key.size == 0 || ret->key.size > KV_KEY_BYTES_MAX ||
        ret->value.size > KV_VALUE_BYTES_MAX || kv_slice_compare(*before, ret->key) >= 0) {
        return false;
    }
    *before = ret->key;
    return true;
}

/* A stub is of a key of this home that is in another partition, unless it is outdated. */
static bool kv_is_stub(const struct kv_machine *machine, const struct kv_map_row *row)
{
    struct kv_map_row here;
    return row->value.size == 1 && row->value.data[0] >= 1 && row->value.data[0] < KV_GROUPS_MAX &&
           row->value.data[0] != machine->group.value &&
           (placement_is_outdated(&machine->homes, row->key) ||
            (kv_group_equal(kv_home_of(machine, row->key), machine->group) &&
             !store_get(machine->rows, row->key, &here))); /* P1 */
}

static bool kv_load_store(struct kv_machine *machine, struct store *store,
                          struct kv_le_reader *reader)
{
    const uint64_t rows = kv_le_read_u64(reader);
    kv_slice before = {NULL, 0};
    for (uint64_t i = 0; i < rows; i++) {
        struct kv_map_row row;
        if (!kv_load_row(reader, &before, &row) ||
            (store == machine->stubs && !kv_is_stub(machine, &row)) ||
            (store == machine->bonds.ends && !kv_bond_is_end(&row) && !history_has_row(&row))) {
            return false;
        }
        store_put(store, row.key, row.value, row.version);
    }
    return true;
}

/* The base has what was there when the bytes were saved. */
static bool kv_load_sum(struct store *store, const struct store_base *base,
                        struct kv_le_reader *reader)
{
    const uint64_t count = kv_le_read_u64(reader);
    const uint64_t digest = kv_le_read_u64(reader);
    store_clear(store, base);
    return !reader->failed && count == base->sum.count && digest == base->sum.digest;
}

bool kv_load(struct kv_machine *machine, kv_slice bytes, const struct store_base *bases)
{
    struct kv_le_reader reader = {bytes, false};
    const uint8_t form = bases == NULL ? KV_SAVE_FORM : KV_SAVE_FORM_HEAD;
    const uint8_t first = kv_le_read_u8(&reader);
    const int found = first & ~(PLACEMENT_SPLITS_FORM | HISTORY_SAVED_FORM | KV_FROZEN_SAVED_FORM);
    const bool tags = found == form + KV_SAVE_FORM_TAGS;
    if (tags) {
        kv_tags_begin(machine);
    }
    const bool elastic = tags || found == form + KV_SAVE_FORM_ELASTIC;
    if ((found != form && !elastic) || kv_le_read_u16(&reader) != machine->group.value ||
        kv_le_read_u32(&reader) != machine->partitions ||
        (elastic && !kv_load_elastic(machine, &reader)) ||
        (tags && !calls_table_load(&machine->calls.table, &reader)) ||
        ((first & PLACEMENT_SPLITS_FORM) != 0 && !kv_load_splits(machine, &reader)) ||
        ((first & HISTORY_SAVED_FORM) != 0 && !history_load(&machine->history, &reader)) ||
        ((first & KV_FROZEN_SAVED_FORM) != 0 && !kv_frozen_load(&machine->frozen, &reader))) {
        return false;
    }
    const bool loaded = bases == NULL
                            ? kv_load_store(machine, machine->rows, &reader) &&
                                  kv_load_store(machine, machine->stubs, &reader) &&
                                  kv_load_store(machine, machine->bonds.of_keys, &reader) &&
                                  kv_load_store(machine, machine->bonds.ends, &reader)
                            : kv_load_sum(machine->rows, &bases[0], &reader) &&
                                  kv_load_sum(machine->stubs, &bases[1], &reader) &&
                                  kv_load_sum(machine->bonds.of_keys, &bases[2], &reader) &&
                                  kv_load_sum(machine->bonds.ends, &bases[3], &reader);
    return loaded && kv_le_reader_is_done(&reader);
}
