/* SPDX-License-Identifier: Apache-2.0 */
/* history: the changes under chosen prefixes, as replicated rows that stay in the partition that
 * made them. [docs/internals/protocol/history.md]
 *
 * A *track* has the changes of one prefix between two positions. Tracks change only when a command
 * is delivered. Changes are recorded as their commands execute, which each replica does in its own
 * order.
 *
 * Invariants. HI1 A track has a record for just those executed changes of its prefix whose indexes
 *                 are from its floor to before its end. So the order of execution does not matter.
 *             HI2 Every change with a timestamp after `since_us` has an index from the floor on.
 *             HI3 `bytes` is the sum over the track's records.
 *             HI4 At most one track records for a setting.
 * Pure; threads: as the machine. An index counts WIRE_WATCH_WHOLE_PLACES for each position.
 *
 * H8  One command records at most HISTORY_OLD_BYTES_MAX of old values in a track. The leader
 *     refuses a larger range delete with TOO_LARGE. For any other command, the records beyond that
 *     limit say that they lack the value.
 *
 * Tests. tests/sim/history/historian.c for HI1 and HI2; tests/system/undo.sh for H8, and for
 * HI3, which history_rows.c asserts at each trim; tests/system/history_slips.sh for HI4, which
 * history_tracks.c asserts. The node simulator runs those assertions too. */
#ifndef PARTITION_KV_HISTORY_HISTORY_H
#define PARTITION_KV_HISTORY_HISTORY_H

#include "multicast/base/little_endian.h"
#include "multicast/wire/message_watch.h"
#include "multicast/wire/reader.h"
#include "partition/engine/machine.h"

/* Each prefix may also have a stopped track, whose rows are being deleted. */
#define HISTORY_TRACKS_MAX (2 * WIRE_KEPT_PREFIXES_MAX)

/* [H8] One command, or each named member of a bundle, records at most this many bytes of old
 * values in a track. */
#define HISTORY_OLD_BYTES_MAX (UINT64_C(32) * 1024 * 1024)

/* A saved machine has this bit in its form if it has ever had a setting. */
#define HISTORY_SAVED_FORM 0x20

/* [H17] A track that a new one has replaced still serves mirrors for this long. */
#define HISTORY_HANDOVER_US UINT64_C(5000000)

#define HISTORY_ENDLESS     UINT64_MAX

struct history_track {
    struct wire_history setting; /* With id 0, the slot is free. */
    uint64_t floor, end;         /* indexes; `end` is HISTORY_ENDLESS until the track is stopped */
    uint64_t since_us, bytes;
    uint64_t old_bytes, old_position; /* the last recorded command's share; not replicated */
    uint64_t replaced_us;             /* [H17] when this replica stopped it, or 0; not replicated */
};

/* Zero is a partition without history. */
struct kv_tracks {
    uint32_t count;      /* No later slot is in use. */
    uint64_t revision;   /* These settings were ordered last. */
    uint64_t marks_from; /* [H18] See history_has_marks; 0: never. */
    uint64_t spans_from; /* [H19] Records have spans from this position on; 0: never. */
    struct history_track tracks[HISTORY_TRACKS_MAX];

    /* The rest is not replicated. */
    uint32_t place;    /* The machine counts all changes of the command that executes. */
    uint32_t receipts; /* Recorded receipts of calls are counted apart. */
    bool has_span;     /* `spans` is known for that command. */
    uint16_t spans[1 + WIRE_CHANGE_MEMBERS_MAX]; /* by member, as in wire_change */
    kv_instant drive_at;
    uint32_t trimmed; /* the slot that the leader has checked last */
    bool lacks_space; /* The driver sets this [H7]. */
    struct kv_buffer scratch;
};

struct kv_machine;
struct kv_state;
struct kv_bond;

/* [H18] Return whether the command at this position has its single writes marked, and its receipts
 * recorded. The level cannot decide that, because replicas execute a command at different times. */
static inline bool history_has_marks(const struct kv_tracks *history, uint64_t position)
{
    return history->marks_from != 0 && position >= history->marks_from;
}

/* ---- history_tracks.c ---- */

/* Return the track that records all keys of the range, or NULL. */
const struct history_track *history_find(const struct kv_tracks *history, struct wire_range range);

/* [H17] Return a track that has just been replaced, and has the range at this index, or NULL. */
const struct history_track *history_find_replaced(const struct kv_machine *machine,
                                                  struct wire_range range, uint64_t index);

/* [H5, H6] Execute the open KEEP_HISTORY or TRIM_HISTORY, at its delivery. */
void history_execute(struct kv_machine *machine);

/* This is the machine's `drive`. The maintenance commands of history go before those of
 * kv_drive. */
kv_instant history_drive(void *state, const struct wire_directory *directory, kv_instant now,
                         struct machine_maintenance *ret);

static inline bool history_is_used(const struct kv_tracks *history)
{
    return history->revision != 0 || history->count != 0;
}

/* An unused history saves nothing, and has the digest 0. */
void history_save(const struct kv_tracks *history, struct kv_buffer *ret);
bool history_load(struct kv_tracks *history, struct kv_le_reader *reader);
uint64_t history_digest(const struct kv_tracks *history);
void history_clear(struct kv_tracks *history);

/* ---- history_rows.c ---- */

/* Return whether a change of this key by the open command is recorded. */
bool history_covers(const struct kv_machine *machine, kv_slice key);

/* [H1] Record a change of the open command, if it is covered. `value` and `bond` are NULL if
 * the key is removed. */
void history_record(struct kv_machine *machine, kv_slice key, struct kv_state *old,
                    const kv_slice *value, const struct kv_bond *bond);

/* [H19] Set the span of the open command from the rows that its calls have changed. */
void history_span_calls(struct kv_machine *machine, struct wire_reader rows);

/* Return whether this row of `ends` belongs to a track. */
bool history_has_row(const struct kv_map_row *row);

/* ---- history_read.c ---- */

/* [H4] This is the machine's `changes`. */
void history_changes(const void *state, const struct machine_watch *watch,
                     struct kv_buffer *ret_bytes, struct machine_changes *ret);

/* [H9] Answer the open PAST. */
void history_read_past(struct kv_machine *machine, struct wire_answer *ret);

#endif
