/* SPDX-License-Identifier: Apache-2.0 */
/* history_rows: see the header. A record is this sequence of MessagePack values:
 *
 *   kind  serial - timestamp  key  life  old version  old life  has old  nil, or both values
 *
 * A single write [H18] then has a true. A record with a span [H19] has a false, and that span.
 * The change of a bundle's member [bundles.md, BU13] has the boolean, a span and the member. */
#include "partition/kv/history/history_rows.h"

#include <endian.h>
#include <sys/param.h>

#include "partition/calls/calls_batch.h"
#include "partition/command/bundle.h"
#include "partition/command/span.h"
#include "partition/store/store_fetch.h"

#define NAME_BYTES (sizeof(struct history_name) - 1)

/* Larger values get rows of their own, which a search for other keys need not read. */
#define INLINE_BYTES_MAX 1024

/* A row takes about this much of a checkpoint, beside its value. */
#define ROW_BYTES 64

static kv_slice name_of(const struct kv_machine *machine, const struct history_track *track,
                        enum history_row_kind kind, uint64_t index, struct history_name *ret)
{
    const uint64_t ordered = htobe64(index);
    KV_ASSERT(track >= machine->history.tracks &&
              track < machine->history.tracks + machine->history.count);
    ret->bytes[0] = (uint8_t)kind;
    ret->bytes[1] = (uint8_t)(track - machine->history.tracks);
    memcpy(ret->bytes + 2, &ordered, sizeof ordered);
    return kv_slice_of(ret->bytes, NAME_BYTES);
}

static uint64_t index_of(const struct kv_map_row *row)
{
    uint64_t ordered;
    memcpy(&ordered, row->key.data + 2, sizeof ordered);
    return be64toh(ordered);
}

bool history_has_row(const struct kv_map_row *row)
{
    return (row->key.size == NAME_BYTES || row->key.size == NAME_BYTES + 1) &&
           (row->key.data[0] == HISTORY_RECORD || row->key.data[0] == HISTORY_MARK);
}

/* ---- Reading ---- */

static void set_bounds(const struct kv_machine *machine, const struct history_track *track,
                       enum history_row_kind kind, uint64_t from, uint64_t to,
                       struct history_walk *ret)
{
    ret->walk = (struct store_walk){.store = machine->bonds.ends,
                                    .from = name_of(machine, track, kind, from, &ret->from),
                                    .to = name_of(machine, track, kind, to, &ret->to)};
}

static bool next_row(struct history_walk *walk, struct kv_map_row *ret)
{
    return store_walk_next(&walk->walk, ret) && history_has_row(ret);
}

static bool first_row(struct history_walk *walk, struct kv_map_row *ret)
{
    store_walk_begin(&walk->walk);
    return next_row(walk, ret);
}

void history_walk_begin(const struct kv_machine *machine, const struct history_track *track,
                        uint64_t from, uint64_t to, struct history_walk *ret)
{
    set_bounds(machine, track, HISTORY_RECORD, from, to, ret);
    store_walk_begin(&ret->walk);
}

void history_walk_await(const struct history_walk *walk)
{
    store_await(walk->walk.store, &(struct store_need){.from = walk->walk.from,
                                                       .to = walk->walk.to,
                                                       .rows = HISTORY_STEP_ROWS,
                                                       .bytes = STORE_STEP_BYTES});
}

bool history_walk_next(struct history_walk *walk, struct history_record *ret)
{
    struct kv_map_row row;
    if (!next_row(walk, &row) || !store_read(walk->walk.store, &row)) {
        return false;
    }
    struct wire_reader reader = wire_reader_of(row.value);
    ret->index = index_of(&row);
    ret->version = row.version;
    ret->bytes = ROW_BYTES + row.value.size;
    ret->kind = (unsigned)wire_read_uint(&reader, WIRE_CHANGE_EXPIRED);
    ret->serial_us = row.version.clock.value + wire_read_u64(&reader);
    ret->key = wire_read_bytes(&reader, KV_KEY_BYTES_MAX);
    ret->life = wire_read_life(&reader);
    ret->old_version = wire_read_timestamp(&reader);
    ret->old_life = wire_read_life(&reader);
    ret->has_old = wire_read_bool(&reader);
    ret->is_large = wire_read_nil(&reader);
    if (!ret->is_large) {
        ret->value = wire_read_bytes(&reader, INLINE_BYTES_MAX);
        ret->old = wire_read_bytes(&reader, INLINE_BYTES_MAX);
    }
    ret->is_single = wire_reader_rest(&reader) > 0 && wire_read_bool(&reader);
    ret->span = wire_reader_rest(&reader) > 0 ? (uint32_t)wire_read_uint(&reader, WIRE_PAST_NO_SPAN)
                                              : WIRE_PAST_NO_SPAN;
    ret->member = wire_reader_rest(&reader) > 0
                      ? (uint8_t)wire_read_uint(&reader, WIRE_BUNDLE_MEMBERS_MAX)
                      : 0;
    for (uint32_t i = 0; ret->is_large && i < 2; i++) {
        if (!next_row(walk, &ret->parts[i])) {
            return false; /* The store is damaged, and says so. */
        }
        ret->bytes += ROW_BYTES + ret->parts[i].value.size;
    }
    return reader.status == STATUS_OK;
}

void history_read_values(const struct history_walk *walk, struct history_record *record)
{
    if (record->is_large) {
        (void)store_read(walk->walk.store, &record->parts[0]);
        (void)store_read(walk->walk.store, &record->parts[1]);
        record->value = record->parts[0].value;
        record->old = record->parts[1].value;
    }
}

struct history_mark history_next_mark(const struct kv_machine *machine,
                                      const struct history_track *track, uint64_t index)
{
    struct history_walk walk;
    struct kv_map_row row;
    set_bounds(machine, track, HISTORY_MARK, index, HISTORY_ENDLESS, &walk);
    return first_row(&walk, &row) ? (struct history_mark){index_of(&row), row.version}
                                  : (struct history_mark){HISTORY_ENDLESS, {.clock = {UINT64_MAX}}};
}

/* ---- Writing ---- */

void history_put(struct kv_machine *machine, struct history_track *track,
                 const struct history_record *record)
{
    struct kv_buffer *bytes = &machine->history.scratch;
    const bool is_large = record->value.size + record->old.size > INLINE_BYTES_MAX;
    KV_ASSERT(record->serial_us >= record->version.clock.value);
    /* [HI1] Records lie between floor and end. */
    KV_ASSERT(record->index >= track->floor && record->index < track->end);
    kv_buffer_clear(bytes);
    const uint64_t delay_us = record->serial_us - record->version.clock.value;
    wire_pack_uints(bytes, (const uint64_t[]){record->kind, delay_us}, 2);
    wire_pack_bytes(bytes, record->key);
    wire_pack_life(bytes, record->life);
    wire_pack_timestamp(bytes, record->old_version);
    wire_pack_life(bytes, record->old_life);
    wire_pack_bool(bytes, record->has_old);
    if (is_large) {
        wire_pack_nil(bytes);
    } else {
        wire_pack_bytes(bytes, record->value);
        wire_pack_bytes(bytes, record->old);
    }
    if (record->member != 0) {
        wire_pack_bool(bytes, record->is_single);
        wire_pack_uint(bytes, record->span < record->key.size ? record->span : WIRE_PAST_NO_SPAN);
        wire_pack_uint(bytes, record->member);
    } else if (record->is_single) {
        wire_pack_bool(bytes, true);
    } else if (record->span < record->key.size) {
        wire_pack_bool(bytes, false);
        wire_pack_uint(bytes, record->span);
    }
    const kv_slice rows[] = {kv_buffer_slice(bytes), record->value, record->old};
    struct history_name room;
    kv_slice name = name_of(machine, track, HISTORY_RECORD, record->index, &room);
    for (int part = 0; part < (is_large ? 3 : 1); part++) {
        room.bytes[NAME_BYTES] = (uint8_t)part;
        name.size = NAME_BYTES + (part > 0);
        store_put(machine->bonds.ends, name, rows[part], record->version);
        track->bytes += ROW_BYTES + rows[part].size;
    }
}

/* Remove the row, and make its name the bound, so that the next search begins there. */
static void remove_row(struct store *store, const struct kv_map_row *row,
                       struct history_name *bound)
{
    memcpy(bound->bytes, row->key.data, row->key.size);
    (void)store_remove(store, kv_slice_of(bound->bytes, row->key.size));
}

/* [H3] Marks ascend in index and in timestamp, in whichever order their commands execute. A command
 * keeps only the mark of its last change. */
static void mark_passed(struct kv_machine *machine, const struct history_track *track,
                        uint64_t index)
{
    const kv_timestamp timestamp = machine->context.timestamp;
    struct history_walk walk;
    struct kv_map_row row;
    if (kv_timestamp_compare(history_next_mark(machine, track, index).timestamp, timestamp) < 0) {
        return;
    }
    set_bounds(machine, track, HISTORY_MARK, track->floor, index, &walk);
    walk.walk.backward = true;
    while (first_row(&walk, &row) && kv_timestamp_compare(row.version, timestamp) >= 0) {
        remove_row(machine->bonds.ends, &row, &walk.to);
    }
    store_put(machine->bonds.ends, name_of(machine, track, HISTORY_MARK, index, &walk.to),
              (kv_slice){0}, timestamp);
}

void history_raise_floor(struct kv_machine *machine, struct history_track *track, uint64_t floor)
{
    KV_ASSERT(floor > track->floor);
    for (enum history_row_kind kind = HISTORY_RECORD; kind <= HISTORY_MARK; kind++) {
        struct history_walk walk;
        struct kv_map_row row;
        set_bounds(machine, track, kind, track->floor, floor, &walk);
        history_walk_await(&walk);
        while (first_row(&walk, &row) && !kv_is_damaged(machine)) {
            const uint64_t bytes = kind == HISTORY_RECORD ? ROW_BYTES + row.value.size : 0;
            KV_ASSERT(bytes <= track->bytes); /* [HI3] `bytes` sums the records */
            track->bytes -= bytes;
            remove_row(machine->bonds.ends, &row, &walk.from);
        }
    }
    /* [HI3] `bytes` sums the records. */
    KV_ASSERT(floor != HISTORY_ENDLESS || track->bytes == 0 || kv_is_damaged(machine));
    track->floor = floor;
}

/* The tracks may have been lost, and any of their rows. */
bool kv_machine_drop_history(const struct machine *machine)
{
    struct kv_machine *kv = machine->state;
    struct history_walk walk = {.from.bytes = {HISTORY_RECORD}};
    struct kv_map_row row;
    bool had_any = kv->history.count > 0;
    walk.walk = (struct store_walk){.store = kv->bonds.ends, .from = {walk.from.bytes, NAME_BYTES}};
    while (first_row(&walk, &row) && !kv_is_damaged(kv)) {
        remove_row(kv->bonds.ends, &row, &walk.from);
        had_any = true;
    }
    history_clear(&kv->history);
    return had_any;
}

/* ---- Recording ---- */

static bool is_covered(const struct history_track *track, uint64_t position, kv_slice key)
{
    const struct wire_kept_prefix *prefix = &track->setting.prefix;
    return key.size >= prefix->size && memcmp(key.data, prefix->bytes, prefix->size) == 0 &&
           position != 0 && position >= track->floor / WIRE_WATCH_WHOLE_PLACES &&
           position < track->end / WIRE_WATCH_WHOLE_PLACES;
}

bool history_covers(const struct kv_machine *machine, kv_slice key)
{
    for (uint32_t i = 0; i < machine->history.count; i++) {
        if (is_covered(&machine->history.tracks[i], machine->context.own_position, key)) {
            return true;
        }
    }
    return false;
}

/* [H2] Ordered time at a command's delivery is the same at every replica. */
static struct wire_life life_of(const struct machine_context *context, const struct kv_bond *bond)
{
    if (bond == NULL || kv_bond_is_none(bond)) {
        return (struct wire_life){0};
    }
    if (bond->until_us == 0) {
        return (struct wire_life){bond->end_ms != 0 ? WIRE_LIFE_DATE : WIRE_LIFE_LEASE,
                                  bond->end_ms};
    }
    const uint64_t left_us = bond->until_us - MIN(bond->until_us, context->time_us);
    return (struct wire_life){WIRE_LIFE_TTL, kv_unix_ms(context->timestamp) + left_us / 1000};
}

/* [H18] A record is single if its command only carries writes of one key each. */
static bool is_single(const struct kv_machine *machine)
{
    const struct wire_command *command = &machine->command;
    return history_has_marks(&machine->history, machine->context.own_position) &&
           (command->form == WIRE_BUNDLE_PUTS || command->form == WIRE_TXN_UNRELATED ||
            command->op == WIRE_OP_DELETE);
}

/* ---- Spans [H19] ---- */

void history_span_calls(struct kv_machine *machine, struct wire_reader rows)
{
    struct wire_span span = {0};
    struct calls_change row;
    while (calls_outcome_next_row(&rows, &row)) {
        wire_span_add_key(&span, row.key);
    }
    machine->history.has_span = true;
    machine->history.spans[0] = (uint16_t)wire_span_size(span);
}

static uint32_t span_of(struct kv_machine *machine)
{
    struct kv_tracks *history = &machine->history;
    const uint32_t member = machine->changes.member;
    if (history->spans_from == 0 || machine->context.own_position < history->spans_from ||
        is_single(machine)) {
        return WIRE_PAST_NO_SPAN;
    }
    if (!history->has_span && member != 0) {
        wire_spans_of_members(&machine->command, history->spans + 1);
    } else if (!history->has_span) {
        history->spans[0] = (uint16_t)wire_span_of_command(&machine->command);
    }
    history->has_span = true;
    return history->spans[member];
}

/* ---- Records ---- */

void history_record(struct kv_machine *machine, kv_slice key, struct kv_state *old,
                    const kv_slice *value, const struct kv_bond *bond)
{
    const struct machine_context *context = &machine->context;
    const uint64_t index = context->own_position * WIRE_WATCH_WHOLE_PLACES + machine->history.place;
    for (uint32_t i = 0; i < machine->history.count; i++) {
        struct history_track *track = &machine->history.tracks[i];
        if (!is_covered(track, context->own_position, key)) {
            continue;
        }
        KV_ASSERT(machine->history.place < WIRE_WATCH_WHOLE_PLACES);
        if (track->old_position != context->own_position) {
            track->old_position = context->own_position;
            track->old_bytes = 0;
        }
        const bool has_old = track->old_bytes + old->value.size <= HISTORY_OLD_BYTES_MAX;
        if (has_old) {
            track->old_bytes += old->value.size;
            kv_read_value(machine, key, old);
        }
        if (index < track->floor) { /* [HI1] records lie between floor and end */
            /* [HI2] Changes after `since_us` are recorded. */
            KV_ASSERT(context->timestamp.clock.value <= track->since_us);
            continue;
        }
        const unsigned removal =
            machine->command.op == WIRE_OP_EXPIRE ? WIRE_CHANGE_EXPIRED : WIRE_CHANGE_DELETED;
        history_put(machine, track,
                    &(struct history_record){.index = index,
                                             .serial_us = context->serial.clock.value,
                                             .kind = value != NULL ? WIRE_CHANGE_PUT : removal,
                                             .version = context->timestamp,
                                             .old_version = old->version,
                                             .life = life_of(context, bond),
                                             .old_life = life_of(context, &old->bond),
                                             .has_old = has_old,
                                             .is_single = is_single(machine),
                                             .span = span_of(machine),
                                             .member = machine->changes.member,
                                             .key = key,
                                             .value = value != NULL ? *value : (kv_slice){0},
                                             .old = has_old ? old->value : (kv_slice){0}});
        if (kv_timestamp_compare(context->serial, context->timestamp) > 0) {
            mark_passed(machine, track, index);
        }
    }
}
