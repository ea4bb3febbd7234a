/* SPDX-License-Identifier: Apache-2.0 */
/* history_read: answers ordered watches and PAST from a track's rows. [history.md]
 *
 * H3  An ordered watch needs each change's `in_order` [watches.md]. That depends on timing, and so
 *     cannot be stored in a replicated row; readers derive it. A command that was passed
 *     [isolation.md] leaves a *mark* with its timestamp, unless a later mark is lower. A record is
 *     in order if its timestamp is neither above the next mark, nor above the time up to which all
 *     commands have finished.
 * H4  An ordered watch reads the rows where the changes in memory have a gap. Both give a change
 *     the same index. With WIRE_WATCH_RECORDED it reads only the rows.
 * H9  A time becomes a position by binary search, since serials ascend and no timestamp exceeds its
 *     serial. The read PAST (partition/command/past.h) gives that position, and the old values of a
 *     key range's changes from there on.
 * H16 With WIRE_WATCH_EXPIRIES, a recorded put tells its expiry, or that it has a lease. A TTL
 *     becomes the command's timestamp plus the time that was left. Changes in memory have no
 *     expiry, so this needs WIRE_WATCH_RECORDED.
 *
 * Tests. tests/sim/history/historian.c, tests/system/undo.sh; tests/system/test_mirror.py for
 * H16 */
#include <sys/param.h>

#include "partition/command/receipt.h"
#include "partition/kv/history/history_rows.h"

static_assert(HISTORY_STEP_ROWS < KV_COMMAND_KEYS_MAX, "the rows of one step fit an answer");

/* ---- Watches ---- */

/* [watches.md, OW12] Previous values are recorded only under the configured prefixes. */
static struct wire_previous previous_of(const struct history_record *record)
{
    return (struct wire_previous){true, record->old_version, record->old};
}

/* [H16] A recorded put tells its expiry. */
static uint64_t expiry_of(const struct history_record *record, unsigned wants)
{
    if ((wants & WIRE_WATCH_EXPIRIES) == 0 || record->kind != WIRE_CHANGE_PUT) {
        return 0;
    }
    return record->life.kind == WIRE_LIFE_LEASE ? WIRE_CHANGE_LEASED : record->life.end_ms;
}

/* An answer always ends at a record, or after the last one. So only a watcher of the cluster before
 * a restore asks for the positions that the restore has skipped [H10]. */
static void read_changes(const struct kv_machine *machine, const struct history_track *track,
                         const struct machine_watch *watch, struct wire_range range,
                         struct kv_buffer *ret_bytes, struct machine_changes *ret)
{
    const bool wants_previous = (watch->wants & WIRE_WATCH_PREVIOUS) != 0;
    const bool wants_receipts = (watch->wants & WIRE_WATCH_RECEIPTS) != 0;
    const uint64_t recorded = watch->recorded_end * WIRE_WATCH_WHOLE_PLACES;
    const uint64_t end = MIN(recorded, track->end);
    *ret = (struct machine_changes){
        .first = track->floor, .next = MAX(end, watch->from), .more = end < recorded};
    if (watch->from >= end) {
        return;
    }
    struct history_mark mark = history_next_mark(machine, track, watch->from);
    struct history_walk walk;
    struct history_record record;
    history_walk_begin(machine, track, watch->from, end, &walk);
    history_walk_await(&walk);
    for (uint32_t seen = 0; history_walk_next(&walk, &record); seen++) {
        const bool concerns = record.kind != HISTORY_RESTORED &&
                              wire_range_has(range, record.key) &&
                              (wants_receipts || !wire_is_receipt(record.key));
        const bool is_missing = record.kind == HISTORY_RESTORED
                                    ? seen == 0 && watch->from < record.index
                                    : concerns && wants_previous && !record.has_old;
        if (is_missing && ret->count == 0) {
            const uint64_t after =
                (record.index / WIRE_WATCH_WHOLE_PLACES + 1) * WIRE_WATCH_WHOLE_PLACES;
            *ret = (struct machine_changes){.gap = true, .first = after, .next = after};
            return;
        }
        if (is_missing || seen == HISTORY_STEP_ROWS ||
            (concerns && ret->count > 0 && ret_bytes->size + record.bytes > watch->bytes_max)) {
            ret->more = true;
            ret->next = record.index;
            return;
        }
        if (!concerns) {
            continue;
        }
        mark = mark.index < record.index ? history_next_mark(machine, track, record.index) : mark;
        history_read_values(&walk, &record);
        /* [H3, H17] A record is in order up to the next mark, which for a replaced track may be in
         * its successor. */
        const bool in_order = track->end == HISTORY_ENDLESS &&
                              kv_timestamp_compare(record.version, watch->finished) <= 0 &&
                              kv_timestamp_compare(record.version, mark.timestamp) <= 0;
        const struct wire_change change = {record.index,
                                           (enum wire_change_kind)record.kind,
                                           record.version,
                                           record.key,
                                           record.value,
                                           wants_previous ? previous_of(&record)
                                                          : (struct wire_previous){0},
                                           in_order,
                                           expiry_of(&record, watch->wants),
                                           wire_watch_member(watch->wants, record.member)};
        wire_changes_append(ret_bytes, &change);
        ret->count++;
    }
}

void history_changes(const void *state, const struct machine_watch *watch,
                     struct kv_buffer *ret_bytes, struct machine_changes *ret)
{
    const struct kv_machine *machine = state;
    const uint64_t end = (watch->last + 1) * wire_watch_places(watch->wants);
    *ret = (struct machine_changes){.gap = true, .first = end, .next = end};
    if ((watch->wants & WIRE_WATCH_RECORDED) == 0) {
        kv_changes_read(&machine->changes, watch, ret_bytes, ret);
    }
    if (!ret->gap || (watch->wants & WIRE_WATCH_WHOLE) == 0) {
        return;
    }
    uint8_t room[KV_KEY_BYTES_MAX];
    const struct wire_range range = wire_range_of_prefix(watch->prefix, room);
    const struct history_track *track = history_find(&machine->history, range);
    if (track == NULL || watch->from < track->floor) {
        const unsigned wants = watch->wants & (WIRE_WATCH_EXPIRIES | WIRE_WATCH_PREVIOUS);
        const bool is_mirror = wants == WIRE_WATCH_EXPIRIES;
        track = is_mirror ? history_find_replaced(machine, range, watch->from) : NULL;
    }
    if (track != NULL) {
        read_changes(machine, track, watch, range, ret_bytes, ret);
    }
}

/* ---- PAST ---- */

/* [H9] Return the first position before `end` that has a record with a later serial, or `end`. */
static uint64_t seek(const struct kv_machine *machine, const struct history_track *track,
                     uint64_t at_us, uint64_t end)
{
    uint64_t found = end;
    for (uint64_t low = track->floor / WIRE_WATCH_WHOLE_PLACES, high = end; low < high;) {
        const uint64_t middle = low + (high - low) / 2;
        struct history_walk walk;
        struct history_record record;
        history_walk_begin(machine, track, middle * WIRE_WATCH_WHOLE_PLACES,
                           high * WIRE_WATCH_WHOLE_PLACES, &walk);
        const bool has_record = history_walk_next(&walk, &record);
        if (has_record && record.serial_us <= at_us) {
            low = record.index / WIRE_WATCH_WHOLE_PLACES + 1;
        } else {
            found = has_record ? record.index / WIRE_WATCH_WHOLE_PLACES : found;
            high = middle;
        }
    }
    return found;
}

/* Return whether the record's command has also made the change of this row, just before it. */
static bool continues(const struct history_record *record, const struct wire_row *row,
                      uint64_t index)
{
    return record->index == index + 1 && record->index % WIRE_WATCH_WHOLE_PLACES != 0 &&
           kv_slice_equal(record->key, row->key);
}

/* These follow the facts of an answer, in this order (past.h). */
struct columns {
    struct kv_buffer entries, singles, spans, members;
};

/* Return the index at which the next answer goes on, or 0. A command's changes of one key give one
 * entry, with the first old value and the last hash [watches.md, OW15]. */
static uint64_t add_changes(struct history_walk *walk, struct wire_range range, uint64_t at_us,
                            struct columns *ret_columns, struct wire_answer *ret)
{
    struct kv_buffer *ret_entries = &ret_columns->entries;
    struct history_record record;
    struct wire_past_entry entry = {0};
    size_t entry_at = 0;
    uint64_t bytes = 0, last = 0;
    history_walk_await(walk);
    for (uint32_t seen = 0; history_walk_next(walk, &record); seen++) {
        const bool is_continued =
            last != 0 && continues(&record, &ret->rows[ret->row_count - 1], last);
        if (!is_continued && (seen >= HISTORY_STEP_ROWS || bytes > KV_SCAN_BYTES_MAX)) {
            return record.index;
        }
        if (record.kind == HISTORY_RESTORED || record.version.clock.value <= at_us ||
            !wire_range_has(range, record.key) || wire_is_receipt(record.key)) {
            continue;
        }
        history_read_values(walk, &record);
        bytes += record.bytes;
        last = record.index;
        if (is_continued) {
            ret_entries->size = entry_at;
        } else {
            entry_at = ret_entries->size;
            entry =
                (struct wire_past_entry){record.version, record.old_version, record.old_life, 0};
            wire_pack_bool(&ret_columns->singles, record.is_single);
            wire_pack_uint(&ret_columns->spans, record.span);
            wire_pack_uint(&ret_columns->members, record.member);
            ret->rows[ret->row_count++] = (struct wire_row){
                .key = record.key, .value = record.old, .present = record.has_old};
        }
        entry.hash = record.kind == WIRE_CHANGE_PUT ? wire_past_hash(record.value, record.life) : 0;
        wire_pack_past_entry(ret_entries, &entry);
    }
    return 0;
}

void history_read_past(struct kv_machine *machine, struct wire_answer *ret)
{
    const struct machine_context *context = &machine->context;
    /* [watches.md, OW14] Each cluster offsets its positions. */
    const uint64_t offset = context->position - context->own_position;
    const struct wire_range range = wire_command_range(&machine->command);
    const struct history_track *track = history_find(&machine->history, range);
    struct wire_reader reader = wire_reader_of(machine->command.keys[2]);
    struct wire_past_question question;
    struct columns columns = {0};
    wire_read_past_question(&reader, &question);
    struct wire_past_facts facts = {.revision = machine->history.revision,
                                    .since_us = track != NULL ? track->since_us : UINT64_MAX,
                                    .bytes = track != NULL ? track->bytes : 0,
                                    .end = context->position + 1,
                                    .latest_us = context->latest.clock.value,
                                    .wall_us = kv_wall_us(machine)};
    ret->row_count = 1;
    const bool is_known = track != NULL && question.at_us >= track->since_us;
    if (is_known && question.from == 0) {
        const uint64_t first = seek(machine, track, question.at_us, context->own_position + 1);
        facts.first = first + offset;
        question.from = first * WIRE_WATCH_WHOLE_PLACES;
    }
    if (is_known && question.last > offset) {
        struct history_walk walk;
        history_walk_begin(machine, track, question.from,
                           (question.last - offset + 1) * WIRE_WATCH_WHOLE_PLACES, &walk);
        facts.next = add_changes(&walk, range, question.at_us, &columns, ret);
    }
    struct kv_buffer *head = &machine->history.scratch;
    kv_buffer_clear(head);
    wire_pack_past_facts(head, &facts);
    kv_buffer_append(head, columns.entries.data, columns.entries.size);
    kv_buffer_append(head, columns.singles.data, columns.singles.size);
    kv_buffer_append(head, columns.spans.data, columns.spans.size);
    kv_buffer_append(head, columns.members.data, columns.members.size);
    kv_buffer_close(&columns.entries);
    kv_buffer_close(&columns.singles);
    kv_buffer_close(&columns.spans);
    kv_buffer_close(&columns.members);
    ret->rows[0] = (struct wire_row){.value = kv_buffer_slice(head), .present = true};
}
