/* SPDX-License-Identifier: Apache-2.0 */
/* history_rows: a track's rows in the store `ends`; private to this directory. [history.md]
 *
 *   '0' slot index        a record; its version is the command's timestamp
 *   '0' slot index 1      its new value, if the record is large
 *   '0' slot index 2      its old value, likewise
 *   '1' slot index        a mark: the command was passed, and no later one has a lower timestamp
 *
 * They sort before all other rows, whose searches so never pass over them.
 *
 * H1  A change is one record, named by its track and its watch index. It has the kind, key,
 *     timestamp and serial, and the new and old values with their expiry. Large values get rows of
 *     their own. A range delete records each key.
 * H18 A record is *single* if its command only carries writes of one key each: a bundle of puts, a
 *     gateway's batch of such writes, or a DELETE. Replicas may execute a command at different
 *     feature levels, so the marks begin at a position. The leader orders KEEP_HISTORY to set it.
 * H19 Any other record has its command's *span*: the length of the longest prefix of all keys that
 *     the command may change, in any partition and in either branch. Receipts and the pages of
 *     collections do not count. So undo learns of changes that no history has. Spans begin at a
 *     position too. A named member of a bundle has its own span.
 *
 * Tests. tests/sim/history/historian.c; tests/unit/kv/test_history.c and
 * tests/system/undo_safety.sh for H18; tests/packages/promises/undo.py for H19 */
#ifndef PARTITION_KV_HISTORY_HISTORY_ROWS_H
#define PARTITION_KV_HISTORY_HISTORY_ROWS_H

#include "multicast/wire/fields.h"
#include "partition/command/past.h"
#include "partition/kv/kv_internal.h"

/* One step of the event loop reads or deletes at most this many rows. */
#define HISTORY_STEP_ROWS 4096

enum history_row_kind { HISTORY_RECORD = '0', HISTORY_MARK = '1' };

/* [H10] A record of this kind stands for a restore. The others are of enum wire_change_kind. */
enum { HISTORY_RESTORED = 0 };

/* Slices borrow from the store. */
struct history_record {
    uint64_t index, serial_us;
    unsigned kind;
    kv_timestamp version, old_version;
    struct wire_life life, old_life;
    bool has_old;   /* false: the old value was left out [H8] */
    bool is_single; /* [H18] the command only carries writes of one key each */
    uint32_t span;  /* [H19] WIRE_PAST_NO_SPAN: it has none, or none that reaches beyond its key */
    uint8_t member; /* as in wire_change */
    kv_slice key, value, old;
    uint64_t bytes; /* the size of all its rows */
    bool is_large;  /* The values are in `parts` until history_read_values. */
    struct kv_map_row parts[2];
};

struct history_name {
    uint8_t bytes[3 + sizeof(uint64_t)];
};

/* A walk is valid until the store changes, and must stay in place. */
struct history_walk {
    struct store_walk walk;
    struct history_name from, to;
};

/* Begin a walk over the records from index `from` to before `to`. */
void history_walk_begin(const struct kv_machine *machine, const struct history_track *track,
                        uint64_t from, uint64_t to, struct history_walk *ret);

/* Wait for the pages of one step's rows, for all at once. */
void history_walk_await(const struct history_walk *walk);
bool history_walk_next(struct history_walk *walk, struct history_record *ret);
void history_read_values(const struct history_walk *walk, struct history_record *record);

/* [H3] Return the first mark from this index on. If there is none, its fields are the highest. */
struct history_mark {
    uint64_t index;
    kv_timestamp timestamp;
} history_next_mark(const struct kv_machine *machine, const struct history_track *track,
                    uint64_t index);

void history_put(struct kv_machine *machine, struct history_track *track,
                 const struct history_record *record);

/* Delete all rows below this index, which becomes the floor. */
void history_raise_floor(struct kv_machine *machine, struct history_track *track, uint64_t floor);

#endif
