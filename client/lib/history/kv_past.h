/* SPDX-License-Identifier: Apache-2.0 */
/* kv_past: reads a snapshot as it was at an earlier time, for libkv and for kvctl's undo.
 * [docs/internals/protocol/history.md, H11]
 *
 * A key has the old value of its first change after that time, or else its value in the snapshot.
 * Those changes are loaded for one window of keys at a time.
 *
 * All calls block, run on the client's thread outside of kv_try, and set the client's error.
 * KV_SNAPSHOT_TOO_OLD: the history does not reach back that far. KV_REFUSED: none is kept. */
#ifndef CLIENT_LIB_HISTORY_KV_PAST_H
#define CLIENT_LIB_HISTORY_KV_PAST_H

#include "client/lib/kv.h"
#include "client/lib/watch/token.h"
#include "partition/command/past.h"
#include "partition/command/range.h"

#define KV_PAST_WINDOW_BYTES ((size_t)64 * 1024 * 1024)

/* [H15] Timestamps are far ahead if they lead the clock by more than this. */
#define KV_PAST_LEAD_US 2000000

/* A key that has changed since the time. Its bytes follow the struct. */
struct kv_changed {
    struct wire_past_entry first; /* but `hash` is that of the last change */
    kv_timestamp last;            /* the version of that change */
    bool has_old;                 /* false: its command has left the old value out [H8] */
    kv_slice key, old;
};

/* The snapshot sets the first fields, and the rest begins as zero. */
struct kv_past {
    kv_snapshot *snapshot;
    uint64_t at_us;
    uint32_t partitions;
    const uint64_t *positions; /* that the snapshot shows, by group */

    /* Read-only. `changed` has all such keys of the window, in order. */
    struct wire_range window;
    struct kv_changed **changed;
    size_t count;

    /* Private. */
    bool is_loaded, backward;
    size_t capacity, bytes, bytes_max;
    uint8_t from[KV_KEY_BYTES_MAX], to[KV_KEY_BYTES_MAX];
};

/* Load a window at the beginning of the range, or at its end. It has at least one of the changed
 * keys, and at most KV_PAST_WINDOW_BYTES. The range may borrow from the last window. */
kv_status kv_past_load(struct kv_past *past, struct wire_range range, bool backward);
void kv_past_close(struct kv_past *past);

/* Find a key's changes, if need be in a new window up to `end`. *ret is NULL if there are none. */
kv_status kv_past_find(struct kv_past *past, kv_slice key, kv_slice end,
                       const struct kv_changed **ret);

/* Return whether the key existed at the time. */
bool kv_past_had(const struct kv_past *past, const struct kv_changed *changed);

/* Run a valid read. `range` is the part of its range that the snapshot has. */
kv_status kv_past_read_keys(struct kv_past *past, const kv_op *op, kv_result **ret);
kv_status kv_past_read_range(struct kv_past *past, const kv_op *op, struct wire_range range,
                             kv_result **ret);

/* ---- kv_snapshot.c ---- */

/* NULL: the snapshot is of the present. */
struct kv_past *kv_snapshot_past(kv_snapshot *snapshot);

/* This is kv_snapshot_execute without the past. */
kv_status kv_snapshot_read_views(kv_snapshot *snapshot, const kv_op *op, kv_result **ret);

/* Keep the views alive, unless they have just been read. */
void kv_snapshot_touch(kv_snapshot *snapshot);

/* ---- kv_history.c ---- */

/* Send one PAST. The caller frees `result`, from which `entries` reads. */
struct kv_past_answer {
    struct wire_past_facts facts;
    struct wire_reader entries;
    kv_result *result;
};
kv_status kv_history_ask(kv_client *client, uint32_t partition, struct wire_range range,
                         struct wire_past_question question, struct kv_past_answer *ret);

/* Check that all changes of the range after this time are known, and make the token before them.
 * With 0, the time is the oldest such one. KV_SNAPSHOT_TOO_OLD also if it cannot be placed
 * [H15]. */
kv_status kv_history_seek(kv_client *client, struct wire_range range, uint64_t at_us,
                          struct token *ret);

struct kv_visited {
    kv_slice key;
    kv_timestamp version;
    bool is_single; /* no part of a transaction, although others may have its version [H18] */
    uint32_t span; /* All keys that its command changes share this many of the key's bytes [H19]. */
    uint8_t member; /* With `version`, this names the transaction [bundles.md, BU13]. */
};

/* Call `visit` for each change of the range that is still recorded, one partition after another.
 * Unless `past` is NULL, only the changes between its time and its snapshot count. */
typedef void kv_history_visitor(void *context, const struct kv_visited *change);
kv_status kv_history_visit(kv_client *client, struct wire_range range, const struct kv_past *past,
                           kv_history_visitor *visit, void *context);

/* Unix microseconds as text, such as 2026-01-31T12:00:00.000000Z. */
struct kv_time_text {
    char text[48];
} kv_time_text(uint64_t unix_us);

#endif
