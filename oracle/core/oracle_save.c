/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_save: registry, places and pins as bytes, and back.
 *
 *   u8 form (4)  u32 partitions;  once the directory has changed the forms are 6 and 7, and go on: u64+u16 first change  u32 bytes  directory
 *   if the form has PLACEMENT_SPLITS_FORM added: the splits (placement_splits.c)
 *   u32 sessions, then for each in the order of opening: u64+u16 id  u64 nonce
 *   u64 placed keys, then for each by ascending key: u16 bytes of key  key  u64+u16 version  u8 partition
 *     or, where a checkpoint keeps them elsewhere (form 5): u64 placed keys  u64 digest, then for each partition: u64 its placed keys
 *   u32 changes, then for each by ascending version: u16 bytes of key  key  u64+u16 version  u16 from  u16 to
 *   u32 EXECs, then for each in the order of their turns:
 *     u64+u16 session  u64 sequence  u32 attempt  u64 floor  u32 dispatches  u32 bytes of command  command
 *   u64 ordered time  u64+u16 largest timestamp  u32 locks that are held, then for each:
 *     u64+u16 token  u64+u16 session  u64 renewals  u8 unlocked  u32 bytes of command  command
 *   the users (oracle_users.c);  the programs (oracle_programs.c)
 *   the wait queue (oracle_wait_queue.c);  after a backup: u8 'B'  u64 its time */
#include "oracle/core/oracle_internal.h"

#define ORACLE_SAVE_FORM         4
#define ORACLE_SAVE_FORM_HEAD    5
#define ORACLE_SAVE_FORM_ELASTIC 2 /* more */

#define BACKUP_TAG               'B'

/* A member may finish a MOVE to a new partition before its BIRTH. */
static uint32_t oracle_last_partition(const struct oracle_machine *machine)
{
    return machine->directory.wanted.group_count - 1;
}

static void oracle_save_directory(const struct oracle_machine *machine, struct kv_buffer *ret)
{
    struct kv_buffer bytes = {0};
    wire_directory_encode(&machine->directory, &bytes);
    kv_le_write_timestamp(ret, machine->elastic_since);
    kv_le_write_u32(ret, (uint32_t)bytes.size);
    kv_buffer_append(ret, bytes.data, bytes.size);
    kv_buffer_close(&bytes);
}

static bool oracle_load_directory(struct oracle_machine *machine, struct kv_le_reader *reader)
{
    machine->elastic_since = kv_le_read_timestamp(reader);
    const uint32_t size = kv_le_read_u32(reader);
    const kv_slice bytes = kv_slice_of(kv_le_read_bytes(reader, size), size);
    return !reader->failed && oracle_is_elastic(machine) &&
           wire_directory_decode(bytes, &machine->directory) == STATUS_OK &&
           machine->directory.founded == machine->partitions;
}

static void oracle_save_key(kv_slice key, struct kv_buffer *ret)
{
    kv_le_write_u16(ret, (uint16_t)key.size);
    kv_buffer_append(ret, key.data, key.size);
}

static void oracle_save_placed(const struct oracle_places *places, struct kv_buffer *ret)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    kv_le_write_u64(ret, store_count(places->placed));
    store_seek(places->placed, kv_slice_of(NULL, 0), &cursor);
    while (store_next(&cursor, &row)) {
        oracle_save_key(row.key, ret);
        kv_le_write_timestamp(ret, row.version);
        kv_le_write_u8(ret, row.value.data[0]);
    }
}

static void oracle_save_counts(const struct oracle_machine *machine, struct kv_buffer *ret)
{
    kv_le_write_u64(ret, store_count(machine->places.placed));
    kv_le_write_u64(ret, store_digest(machine->places.placed));
    for (uint32_t p = 1; p <= oracle_last_partition(machine); p++) {
        kv_le_write_u64(ret, machine->places.counts[p]);
    }
}

static void oracle_save_history(const struct oracle_places *places, struct kv_buffer *ret)
{
    kv_le_write_u32(ret, places->history_count);
    for (uint32_t i = 0; i < places->history_count; i++) {
        const struct oracle_change *change = oracle_change_at(places, i);
        oracle_save_key(kv_slice_of(change->key, change->key_size), ret);
        kv_le_write_timestamp(ret, change->version);
        kv_le_write_u16(ret, change->from.value);
        kv_le_write_u16(ret, change->to.value);
    }
}

static void oracle_save_pins(const struct oracle_pins *pins, struct kv_buffer *ret)
{
    const struct oracle_exec *exec;
    kv_le_write_u32(ret, HASH_COUNT(pins->by_id));
    TAILQ_FOREACH(exec, &pins->execs, link)
    {
        kv_le_write_timestamp(ret, exec->id.session.registered);
        kv_le_write_u64(ret, exec->id.sequence);
        kv_le_write_u32(ret, exec->id.attempt);
        kv_le_write_u64(ret, exec->floor);
        kv_le_write_u32(ret, exec->dispatches);
        kv_le_write_u32(ret, (uint32_t)exec->asked.size);
        kv_buffer_append(ret, exec->asked.data, exec->asked.size);
    }
}

void oracle_save(const struct oracle_machine *machine, bool rows, struct kv_buffer *ret)
{
    kv_le_write_u8(ret, (uint8_t)((rows ? ORACLE_SAVE_FORM : ORACLE_SAVE_FORM_HEAD) +
                                  (oracle_is_elastic(machine) ? ORACLE_SAVE_FORM_ELASTIC : 0) +
                                  (machine->splits.count > 0 ? PLACEMENT_SPLITS_FORM : 0)));
    kv_le_write_u32(ret, machine->partitions);
    if (oracle_is_elastic(machine)) {
        oracle_save_directory(machine, ret);
    }
    placement_splits_save(&machine->splits, ret);
    kv_le_write_u32(ret, machine->sessions.count);
    for (const struct oracle_session *session = machine->sessions.by_id; session != NULL;
         session = session->by_id.next) {
        kv_le_write_timestamp(ret, oracle_session_id(session).registered);
        kv_le_write_u64(ret, session->nonce);
    }
    if (rows) {
        oracle_save_placed(&machine->places, ret);
    } else {
        oracle_save_counts(machine, ret);
    }
    oracle_save_history(&machine->places, ret);
    oracle_save_pins(&machine->pins, ret);
    oracle_leases_save(&machine->leases, ret);
    oracle_users_save(&machine->users, ret);
    oracle_programs_save(&machine->programs, ret);
    oracle_wait_queue_save(machine, ret);
    if (machine->backup_us != 0) {
        kv_le_write_u8(ret, BACKUP_TAG);
        kv_le_write_u64(ret, machine->backup_us);
    }
}

/* Ids are the timestamps of the openings: they ascend. */
static bool oracle_load_session(struct oracle_machine *machine, struct kv_le_reader *reader,
                                kv_session_id *before)
{
    kv_session_id id;
    id.registered = kv_le_read_timestamp(reader);
    const uint64_t nonce = kv_le_read_u64(reader);
    if (reader->failed || kv_session_is_none(id) || kv_session_compare(id, *before) <= 0 ||
        id.registered.group.value >= KV_GROUPS_MAX ||
        oracle_session_by_nonce(&machine->sessions, nonce) != NULL) {
        return false;
    }
    oracle_session_open(&machine->sessions, id, nonce);
    *before = id;
    return true;
}

static bool oracle_load_sessions(struct oracle_machine *machine, struct kv_le_reader *reader)
{
    const uint32_t count = kv_le_read_u32(reader);
    if (reader->failed || count > machine->sessions.max) {
        return false;
    }
    kv_session_id before = {0};
    for (uint32_t i = 0; i < count; i++) {
        if (!oracle_load_session(machine, reader, &before)) {
            return false;
        }
    }
    return true;
}

static kv_slice oracle_load_key(struct kv_le_reader *reader)
{
    const uint16_t size = kv_le_read_u16(reader);
    const kv_slice key = kv_slice_of(kv_le_read_bytes(reader, size), size);
    reader->failed = reader->failed || size == 0 || size > KV_KEY_BYTES_MAX;
    return key;
}

static bool oracle_is_partition(const struct oracle_machine *machine, uint16_t number)
{
    return number >= 1 && number <= oracle_last_partition(machine);
}

static bool oracle_load_splits(struct oracle_machine *machine, struct kv_le_reader *reader)
{
    bool sound = oracle_is_elastic(machine) && placement_splits_load(&machine->splits, reader);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS && sound; bucket++) {
        const struct placement_split *split = machine->splits.of[bucket];
        sound =
            split == NULL || (split->passage.from.value == machine->directory.homes.of[bucket] &&
                              oracle_is_partition(machine, split->passage.to.value));
    }
    return sound;
}

static bool oracle_load_placed(struct oracle_machine *machine, struct kv_le_reader *reader)
{
    const uint64_t count = kv_le_read_u64(reader);
    kv_slice before = {NULL, 0};
    for (uint64_t i = 0; i < count; i++) {
        const kv_slice key = oracle_load_key(reader);
        const kv_timestamp version = kv_le_read_timestamp(reader);
        const uint8_t entry = kv_le_read_u8(reader);
        const uint8_t group = (uint8_t)(entry & ~ORACLE_PLACED_OWN);
        if (reader->failed || kv_slice_compare(before, key) >= 0 ||
            !oracle_is_partition(machine, group)) {
            return false;
        }
        if (oracle_home_of(machine, key).value == group &&
            !placement_is_outdated(&machine->directory.homes, key)) {
            return false; /* P1: the map is of keys away from home */
        }
        store_put(machine->places.placed, key, kv_slice_of(&entry, sizeof(entry)), version);
        machine->places.counts[group]++;
        before = key;
    }
    return true;
}

/* The base has what was there when the bytes were saved. */
static bool oracle_load_counts(struct oracle_machine *machine, const struct store_base *base,
                               struct kv_le_reader *reader)
{
    const uint64_t count = kv_le_read_u64(reader);
    const uint64_t digest = kv_le_read_u64(reader);
    uint64_t sum = 0;
    for (uint32_t p = 1; p <= oracle_last_partition(machine); p++) {
        machine->places.counts[p] = kv_le_read_u64(reader);
        if (machine->places.counts[p] > count - sum) {
            return false;
        }
        sum += machine->places.counts[p];
    }
    store_clear(machine->places.placed, base);
    return !reader->failed && sum == count && count == base->sum.count &&
           digest == base->sum.digest;
}

static bool oracle_load_history(struct oracle_machine *machine, struct kv_le_reader *reader)
{
    const uint32_t count = kv_le_read_u32(reader);
    kv_timestamp before = {0};
    for (uint32_t i = 0; i < count; i++) {
        struct oracle_change change = {.key_size = 0};
        const kv_slice key = oracle_load_key(reader);
        change.version = kv_le_read_timestamp(reader);
        change.from.value = kv_le_read_u16(reader);
        change.to.value = kv_le_read_u16(reader);
        if (reader->failed || kv_timestamp_compare(change.version, before) < 0 ||
            change.from.value > oracle_last_partition(machine) ||
            change.to.value > oracle_last_partition(machine)) {
            return false;
        }
        before = change.version;
        change.key_size = (uint16_t)key.size;
        memcpy(change.key, key.data, key.size);
        oracle_remember(&machine->places, &change);
    }
    return count <= ORACLE_HISTORY_MAX;
}

static bool oracle_load_pins(struct oracle_machine *machine, struct kv_le_reader *reader)
{
    const uint32_t count = kv_le_read_u32(reader);
    for (uint32_t i = 0; i < count; i++) {
        kv_message_id id;
        id.session.registered = kv_le_read_timestamp(reader);
        id.sequence = kv_le_read_u64(reader);
        id.attempt = kv_le_read_u32(reader);
        const uint64_t floor = kv_le_read_u64(reader);
        const uint32_t dispatches = kv_le_read_u32(reader);
        const uint32_t size = kv_le_read_u32(reader);
        const kv_slice asked = kv_slice_of(kv_le_read_bytes(reader, size), size);
        if (reader->failed || id.session.registered.group.value >= KV_GROUPS_MAX ||
            !oracle_exec_load(machine, id, floor, dispatches, asked)) {
            return false;
        }
    }
    return true;
}

static bool oracle_load_backup(struct oracle_machine *machine, struct kv_le_reader *reader)
{
    if (reader->rest.size == 0) {
        return true;
    }
    const bool is_tagged = kv_le_read_u8(reader) == BACKUP_TAG;
    machine->backup_us = kv_le_read_u64(reader);
    return is_tagged && machine->backup_us != 0;
}

bool oracle_load(struct oracle_machine *machine, kv_slice bytes, const struct store_base *base)
{
    struct kv_le_reader reader = {bytes, false};
    const uint8_t form = kv_le_read_u8(&reader);
    const int more =
        (form & ~PLACEMENT_SPLITS_FORM) - (base == NULL ? ORACLE_SAVE_FORM : ORACLE_SAVE_FORM_HEAD);
    if (kv_le_read_u32(&reader) != machine->partitions ||
        (more != 0 &&
         (more != ORACLE_SAVE_FORM_ELASTIC || !oracle_load_directory(machine, &reader)))) {
        return false;
    }
    return ((form & PLACEMENT_SPLITS_FORM) == 0 || oracle_load_splits(machine, &reader)) &&
           oracle_load_sessions(machine, &reader) &&
           (base == NULL ? oracle_load_placed(machine, &reader)
                         : oracle_load_counts(machine, base, &reader)) &&
           oracle_load_history(machine, &reader) && oracle_load_pins(machine, &reader) &&
           oracle_leases_load(machine, &reader) && oracle_users_load(&machine->users, &reader) &&
           oracle_programs_load(&machine->programs, &reader) &&
           oracle_wait_queue_load(machine, &reader) && oracle_load_backup(machine, &reader) &&
           kv_le_reader_is_done(&reader);
}
