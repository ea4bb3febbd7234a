/* SPDX-License-Identifier: Apache-2.0 */
/* kv_handover: executes the commands that move a bucket from its home P to a new home Q (COPY and
 * HANDOVER), and the one that creates a partition (BIRTH).
 * [docs/internals/protocol/elastic.md, B5, B8, F1-F7]
 *
 * The payloads are sequences of MessagePack values:
 *
 *   P's decision   For each key of the bucket: the key and its owner. If the owner is P, also the
 *                  version, the expiry binding, and the value, or nil if a COPY has sent it ahead.
 *   Q's report     For the oracle: the keys that were placed at Q, and are now at their home.
 *   oracle's vote  On a BIRTH: nil if hash tags are enabled, and then the live leases.
 *
 * If only a part of the bucket moves, the decision and the report begin with the new edge
 * [splits.md, SP3].
 *
 * Q keeps the rows of a COPY in its store `ends`. The name of such a copy is 'C', the bucket, and
 * the XXH3-128 of the key. */
#include <string.h>
#include <xxhash.h>

#include "multicast/wire/fields.h"
#include "partition/kv/kv_fetch.h"
#include "partition/kv/kv_internal.h"

/* A decision carries the values that no COPY has sent ahead. The limit allows for a remainder that
 * did not fill a COPY, plus one row that has changed since it was copied. */
#define DECISION_VALUE_BYTES_MAX (KV_COPY_BYTES_MAX + (size_t)KV_VALUE_BYTES_MAX)

enum { PREFIX_BYTES = KV_COPY_NAME_BYTES - sizeof(XXH128_canonical_t) };

struct item {
    kv_slice key;
    kv_group_id owner;
    kv_timestamp version;
    struct placement_bond bond;
    bool copied;
    kv_slice value;
};

static uint64_t home_hash(uint32_t bucket, uint8_t home)
{
    const uint8_t bytes[] = {(uint8_t)(bucket >> 8), (uint8_t)bucket, home};
    return XXH3_64bits(bytes, sizeof bytes);
}

void kv_set_home(struct kv_machine *machine, uint32_t bucket, kv_group_id home)
{
    machine->homes_digest +=
        home_hash(bucket, (uint8_t)home.value) - home_hash(bucket, machine->homes.of[bucket]);
    machine->homes.of[bucket] = (uint8_t)home.value;
}

/* ---- Copies ---- */

/* Return the name of a key's copy. An empty key gives the prefix of all names in the bucket. */
static kv_slice name_of(uint32_t bucket, kv_slice key, uint8_t name[KV_COPY_NAME_BYTES])
{
    XXH128_canonical_t hash;
    XXH128_canonicalFromHash(&hash, XXH3_128bits(key.data, key.size));
    name[0] = KV_COPY_KIND;
    name[1] = (uint8_t)(bucket >> 8);
    name[2] = (uint8_t)bucket;
    memcpy(name + PREFIX_BYTES, &hash, sizeof hash);
    return kv_slice_of(name, key.size == 0 ? PREFIX_BYTES : KV_COPY_NAME_BYTES);
}

/* Find the first copy whose name is at or after `from`. Store its name in `ret` and return its
 * bucket, or return KV_BUCKETS if there is none. */
static uint32_t next_copy(const struct kv_machine *machine, kv_slice from,
                          uint8_t ret[KV_COPY_NAME_BYTES])
{
    struct store_cursor cursor;
    struct kv_map_row row;
    store_seek(machine->bonds.ends, from, &cursor);
    if (!store_next(&cursor, &row) || row.key.data[0] != KV_COPY_KIND || !kv_bond_is_end(&row)) {
        return KV_BUCKETS;
    }
    memcpy(ret, row.key.data, KV_COPY_NAME_BYTES);
    return (uint32_t)ret[1] << 8 | ret[2];
}

uint32_t kv_handover_next_copied(const struct kv_machine *machine, uint32_t bucket)
{
    uint8_t name[KV_COPY_NAME_BYTES];
    return next_copy(machine, name_of(bucket, (kv_slice){0}, name), name);
}

static void drop_copies(struct kv_machine *machine, uint32_t bucket)
{
    uint8_t name[KV_COPY_NAME_BYTES];
    kv_slice from = name_of(bucket, (kv_slice){0}, name);
    while (next_copy(machine, from, name) == bucket && !kv_is_damaged(machine)) {
        from.size = sizeof name;
        (void)store_remove(machine->bonds.ends, from);
    }
}

static void keep_copies(struct kv_machine *machine, uint32_t bucket)
{
    const struct wire_command *command = &machine->command;
    uint8_t name[KV_COPY_NAME_BYTES];
    if (command->key_count == 0 || machine->homes.of[bucket] == machine->group.value) {
        drop_copies(machine, bucket);
        return;
    }
    for (size_t i = 0; i < command->key_count; i++) {
        struct wire_reader version = wire_reader_of(command->values[2 * i + 1]);
        store_put(machine->bonds.ends, name_of(bucket, command->keys[i], name),
                  command->values[2 * i], wire_read_timestamp(&version));
    }
}

/* [elastic.md, F6] If the item's value was sent ahead, take it from the stored copy. Return false
 * if there is no copy of the item's version. A version is the timestamp of the one command that
 * wrote the row, so a copy with that version is correct however late it arrived. */
static bool find_value(const struct kv_machine *machine, uint32_t bucket, struct item *item)
{
    uint8_t name[KV_COPY_NAME_BYTES];
    struct kv_map_row copy;
    if (!item->copied) {
        return true;
    }
    if (!store_get(machine->bonds.ends, name_of(bucket, item->key, name), &copy)) {
        return false;
    }
    item->value = copy.value;
    return kv_timestamp_compare(copy.version, item->version) == 0;
}

/* ---- The decision ---- */

/* Append one key to the decision, unless it no longer exists. Return the size of the value that was
 * included, which is 0 if the value was sent ahead or the key is placed elsewhere. */
static size_t pack_item(const struct kv_machine *machine, const struct kv_listed *listed,
                        struct kv_buffer *ret)
{
    const kv_slice key = kv_listed_key(listed);
    struct kv_state state;
    const enum kv_presence presence = kv_presence_of(machine, key, &state);
    if (presence == KV_ABSENT) {
        return 0;
    }
    wire_pack_bytes(ret, key);
    if (presence == KV_ELSEWHERE) {
        wire_pack_group(ret, kv_place_of(machine, key).group);
        return 0;
    }
    const struct placement_bond bond = kv_bond_sent(machine, &state.bond);
    wire_pack_group(ret, machine->group);
    wire_pack_timestamp(ret, state.version);
    placement_pack_bond(ret, &bond);
    if (kv_timestamp_compare(listed->copied, state.version) == 0) {
        wire_pack_nil(ret);
        return 0;
    }
    kv_read_value(machine, key, &state);
    wire_pack_bytes(ret, state.value);
    return state.value.size;
}

/* Read the next key of a decision. Return false at the end, or if the bytes are invalid. */
static bool read_item(struct wire_reader *reader, struct wire_passage passage, struct item *ret)
{
    if (wire_reader_rest(reader) == 0) {
        return false;
    }
    *ret = (struct item){.key = wire_read_bytes(reader, KV_KEY_BYTES_MAX)};
    ret->owner = wire_read_group(reader);
    wire_reader_require(reader, ret->key.size > 0 && ret->owner.value != 0 &&
                                    wire_may_be_in(passage.bucket, ret->key));
    if (kv_group_equal(ret->owner, passage.from)) {
        ret->version = wire_read_timestamp(reader);
        placement_read_bond(reader, &ret->bond);
        ret->copied = wire_read_nil(reader);
        ret->value =
            ret->copied ? (kv_slice){0} : wire_read_bytes(reader, (size_t)KV_VALUE_BYTES_MAX);
    }
    return reader->status == STATUS_OK;
}

/* [planner.md, PB7] A user may have placed a key since the planner has looked at its bucket. */
static bool has_placed_key(struct kv_machine *machine, uint32_t bucket, const struct kv_list *list)
{
    bool has = kv_marks_include(machine, bucket);
    for (const struct kv_listed *listed = list->keys; listed != NULL && !has;
         listed = listed->hh.next) {
        has = kv_has_stub(machine, kv_listed_key(listed));
    }
    return has;
}

enum wire_verdict kv_handover_decide(void *state, struct kv_buffer *ret)
{
    struct kv_machine *machine = state;
    const struct wire_passage passage = wire_command_passage(&machine->command);
    struct kv_lists *lists = machine->drive.lists;
    size_t values = 0;
    size_t number = 0;
    if (machine->command.op == WIRE_OP_TAGS || kv_group_equal(passage.to, machine->group)) {
        return WIRE_VERDICT_OK;
    }
    if (lists == NULL || lists->stage != KV_LISTS_WHOLE || !lists->of[passage.bucket].kept) {
        return WIRE_VERDICT_STALE;
    }
    /* Only a bucket's home has its list. */
    KV_ASSERT(machine->homes.of[passage.bucket] == machine->group.value);
    if (lists->of[passage.bucket].overflows) {
        const kv_slice key = kv_list_example(&lists->of[passage.bucket]);
        kv_buffer_append(ret, key.data, key.size);
        return WIRE_VERDICT_TOO_LARGE;
    }
    const struct kv_list *list = kv_lists_open(lists, passage.bucket, machine);
    if (kv_drive_is_optional(machine, passage.bucket) &&
        (list->parted || has_placed_key(machine, passage.bucket, list))) {
        return WIRE_VERDICT_STALE;
    }
    const size_t bytes_max = list->parted ? (size_t)KV_SIGNAL_BYTES_MAX : lists->limits.whole_bytes;
    placement_pack_edge(ret, kv_buffer_slice(&list->part_end));
    for (const struct kv_listed *listed = list->keys; listed != NULL; listed = listed->hh.next) {
        kv_listed_await(machine, listed, number++);
        values += pack_item(machine, listed, ret);
        if (values > DECISION_VALUE_BYTES_MAX || ret->size > bytes_max) {
            kv_buffer_clear(ret);
            kv_buffer_append(ret, listed->key, listed->hh.keylen);
            if (values > DECISION_VALUE_BYTES_MAX) {
                return WIRE_VERDICT_DEFERRED;
            }
            return kv_drive_shrink(machine) ? WIRE_VERDICT_STALE : WIRE_VERDICT_TOO_LARGE;
        }
    }
    return WIRE_VERDICT_OK;
}

/* ---- Execution ---- */

/* Read the next item for a loop that writes the keys, and fetch the pages of the following keys in
 * batches. `number` is the item's position, from 0. */
static bool await_item(struct kv_machine *machine, struct wire_reader *reader,
                       struct wire_passage passage, size_t number, struct item *ret)
{
    if (number % KV_AWAITED_KEYS == 0) {
        struct kv_awaited awaited = {.machine = machine};
        struct wire_reader ahead = *reader;
        struct item item;
        for (uint32_t i = 0; i < KV_AWAITED_KEYS && read_item(&ahead, passage, &item); i++) {
            kv_await_key(&awaited, item.key);
        }
        kv_await_end(&awaited);
    }
    return read_item(reader, passage, ret);
}

static bool has_all_rows(const struct kv_machine *machine, struct wire_passage passage,
                         struct wire_reader reader)
{
    struct item item;
    while (read_item(&reader, passage, &item)) {
        wire_reader_require(&reader, find_value(machine, passage.bucket, &item));
    }
    return reader.status == STATUS_OK;
}

static void take_bucket(struct kv_machine *machine, struct wire_passage passage,
                        struct wire_reader reader)
{
    struct item item;
    for (size_t i = 0; await_item(machine, &reader, passage, i, &item) &&
                       find_value(machine, passage.bucket, &item);
         i++) {
        if (kv_group_equal(item.owner, passage.from)) {
            const struct kv_bond bond = kv_bond_received(machine, &item.bond);
            store_put(machine->rows, item.key, item.value, item.version);
            kv_bind(machine, item.key, item.version, &bond);
        } else if (kv_group_equal(item.owner, passage.to)) {
            wire_pack_bytes(&machine->report, item.key);
        } else {
            kv_put_stub(machine, item.key, item.owner);
        }
    }
    drop_copies(machine, passage.bucket);
}

static void give_bucket(struct kv_machine *machine, struct wire_passage passage,
                        struct wire_reader reader, kv_slice edge)
{
    struct item item;
    for (size_t i = 0; await_item(machine, &reader, passage, i, &item); i++) {
        if (!kv_drop_row(machine, item.key)) {
            kv_drop_stub(machine, item.key);
        }
        machine->moves.work.given++;
    }
    kv_note_removal(machine);
    kv_left_note(&machine->left, (kv_slice){0}, passage.to, machine->context.timestamp);
    calls_table_drop_bucket(&machine->calls.table, passage.bucket, edge);
    kv_moved_clear(&machine->moved); /* Old location hints would hide the new home. */
}

static enum wire_verdict hand_over(struct kv_machine *machine, const struct machine_vote *votes,
                                   uint32_t count)
{
    const struct wire_passage passage = wire_command_passage(&machine->command);
    kv_slice list;
    enum wire_verdict verdict = placement_all_agree(votes, count, passage.from, &list)
                                    ? WIRE_VERDICT_OK
                                    : WIRE_VERDICT_PINNED;
    struct wire_reader items = wire_reader_of(verdict == WIRE_VERDICT_OK ? list : (kv_slice){0});
    const kv_slice edge = placement_read_edge(&items);
    if (kv_group_equal(passage.from, machine->group)) {
        for (uint32_t i = 0; i < count; i++) {
            verdict = votes[i].verdict == WIRE_VERDICT_NOT_FOUND ? WIRE_VERDICT_NOT_FOUND : verdict;
        }
        kv_drive_handed(machine, verdict, edge);
    }
    if (verdict != WIRE_VERDICT_OK) {
        return verdict;
    }
    const bool gives = kv_group_equal(passage.from, machine->group);
    if (!gives && !has_all_rows(machine, passage, items)) {
        return WIRE_VERDICT_NOT_FOUND;
    }
    /* Change the home first, so that removing the rows no longer updates the bucket's list. */
    placement_splits_set(&machine->moves.splits, passage, edge);
    kv_set_home(machine, passage.bucket, edge.size > 0 ? passage.from : passage.to);
    if (gives) {
        give_bucket(machine, passage, items, edge);
    } else {
        placement_pack_edge(&machine->report, edge);
        take_bucket(machine, passage, items);
    }
    return WIRE_VERDICT_OK;
}

static enum wire_verdict be_born(struct kv_machine *machine, const struct machine_vote *votes,
                                 uint32_t count)
{
    kv_slice sessions;
    if (!placement_all_agree(votes, count, KV_GROUP_ORACLE, &sessions)) {
        return WIRE_VERDICT_STALE;
    }
    struct wire_reader reader = wire_reader_of(sessions);
    if (sessions.size > 0 && wire_read_nil(&reader)) {
        kv_tags_begin(machine);
    }
    while (wire_reader_rest(&reader) > 0) {
        kv_session_begin(&machine->bonds, wire_read_timestamp(&reader));
    }
    return WIRE_VERDICT_OK;
}

enum wire_verdict kv_handover_execute(struct kv_machine *machine, const struct machine_vote *votes,
                                      uint32_t count)
{
    machine->drive.rests = false;
    if (machine->command.op == WIRE_OP_HANDOVER) {
        return hand_over(machine, votes, count);
    }
    if (machine->command.op == WIRE_OP_BIRTH) {
        return be_born(machine, votes, count);
    }
    keep_copies(machine, wire_command_passage(&machine->command).bucket);
    kv_drive_receipt(machine, machine->context.id.sequence, /* rest */ (kv_instant){0});
    return WIRE_VERDICT_OK;
}
