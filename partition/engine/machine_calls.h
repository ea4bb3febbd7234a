/* SPDX-License-Identifier: Apache-2.0 */
/* machine_calls: the part of a machine that runs calls in batches; see machine.h.
 * [docs/internals/protocol/calls.md]
 *
 *     open -> take -> the driver runs the batch -> outcome -> execute, with the outcome as this
 *     group's own vote -> answered ...
 *
 * Calls themselves are commands that end as MACHINE_PENDING. */
#ifndef PARTITION_ENGINE_MACHINE_CALLS_H
#define PARTITION_ENGINE_MACHINE_CALLS_H

#include "partition/command/call.h"

struct engine;
struct calls_batch;
struct machine_vote;

/* A variable of this size is a tag, with zeros behind it. */
#define MACHINE_TAG_VARIABLE_BYTES (KV_KEY_BYTES_MAX + 3)

/* A command's role in procedure calls. */
struct machine_calls {
    enum machine_calls_kind {
        MACHINE_CALLS_OTHER,  /* the command may open or answer calls */
        MACHINE_CALLS_LOAN,   /* the command lends keys to a call in another partition */
        MACHINE_CALLS_BATCH,  /* the command takes all keys of the tag that it does not spare */
        MACHINE_CALLS_SETTLE, /* from its delivery on, `batch` has this outcome */
        MACHINE_CALLS_REDO    /* or is to run again, in order */
    } kind;
    kv_slice tag;
    struct wire_spared spared;
    bool verifies; /* only a SETTLE ends the batch */
    bool borrows;  /* The command is a client's call that borrows keys [borrowing.md]. */
    kv_timestamp batch;
    kv_slice outcome; /* empty: there is none, and its calls have FAILED */
    kv_slice result;  /* [FR1] A BATCH that is a call may have the result of its first run. */
};

/* The information that a leader gives its machine. */
struct machine_lead {
    const struct engine *engine; /* for the questions below */
    const struct wire_directory *directory;
    kv_instant now;
    uint64_t time_us;       /* ordered */
    bool has_drained;       /* a read has stopped holding tags back */
    uint64_t round_trip_us; /* the longest between nodes */
};

/* Count a tag's CLOSEs, or its borrowing calls, that are delivered and not over. */
uint32_t engine_batches_of(const struct engine *engine, kv_slice tag, bool borrow);
/* Return whether an unfinished command takes the whole tag; whether the first of those runs, or
 * waits for its SETTLE; and whether a lock has a key of the tag, or waits for one. */
bool engine_tag_has_batches(const struct engine *engine, kv_slice tag);
bool engine_tag_is_running(const struct engine *engine, kv_slice tag);
bool engine_tag_has_locks(const struct engine *engine, kv_slice tag);
/* Return whether no unfinished command or lock has a key of the tag, or a range that meets it. */
bool engine_tag_is_idle(const struct engine *engine, kv_slice tag);
/* [BC7] Estimate for how long this many borrowing calls hold the tag, with their waits for other
 * partitions. The time that it takes to order the next one is left out. */
uint64_t engine_tag_backlog_us(const struct engine *engine, kv_slice tag, uint32_t calls);
/* Return whether a lock that has not been released excludes this use of a key. */
bool engine_is_locked(const struct engine *engine, kv_slice key, bool write);
/* Return whether a new batch of the tag would wait for a failed group (engine_stuck.h). */
bool engine_tag_is_stuck(const struct engine *engine, kv_slice tag);
/* [BC6] Return whether the tag's batch has run for so long that a lent key would be stuck. */
bool engine_tag_is_slow(const struct engine *engine, kv_slice tag);
/* [BC8] Return whether a read needs the borrowing call that engine_fits has just seen to wait. That
 * is never so while engine_has_draining_read, which needs no command, is false. */
bool engine_drains_borrowing(const struct engine *engine);
bool engine_has_draining_read(const struct engine *engine);
/* [DR5] Return whether a backup needs borrowing calls to wait. */
bool engine_drains_for_cut(const struct engine *engine);
/* [DR2] A tag goes on if another's batch has run this many times as long as its own would take. */
#define MACHINE_DRAIN_BATCHES 4
/* [DR1] Return whether a read needs the tag to begin no batch. *ret_others_us is then how long the
 * oldest batch of another tag in its range has been running. */
bool engine_drains_tag(const struct engine *engine, kv_slice tag, uint64_t *ret_others_us);
/* List the tag's keys that are held by a lock, or by a command that waits for one. ret->keys has
 * room for `most` keys, which are borrowed until the next step. */
void engine_keys_to_spare(const struct engine *engine, kv_slice tag, uint32_t most,
                          struct wire_spared *ret);

/* [BC7] A leader leaves at most this many borrowing calls of a tag unfinished. */
#define MACHINE_BORROWING_MAX 32U

/* The following functions are for the driver. */

/* [LP22] Return the bytes of this leader's outcomes that wait for their SETTLE. */
size_t engine_unsettled_bytes(const struct engine *engine);

/* Return whether the command that engine_fits has just seen has a role in procedure calls. */
bool engine_is_about_calls(const struct engine *engine);

/* Return BATCH or LOAN if the command that engine_fits has just seen is a borrowing call, and OTHER
 * if it is not. */
enum machine_calls_kind engine_borrowing_role(const struct engine *engine);

/* [DR3] A snapshot is open, or has given up. A TICK may be due now. */
void engine_drain_end(struct engine *engine);

/* [DR5] A mark will soon come to this leader of `term`. Return the tag of a slow batch that its cut
 * would wait for, or an empty slice. The tag is borrowed until the next step. *ret_is_overdue says
 * whether that batch is beyond waiting for. A TICK may be due now. */
kv_slice engine_cut_expect(struct engine *engine, kv_term term, kv_instant now,
                           bool *ret_is_overdue);

/* [SH2] Return since when this replica has had more batches of a tag to run than a leader leaves
 * unfinished, or 0. */
kv_instant engine_backlog_since(const struct engine *engine);

/* Return the digest of the rows after a recent delivery. Every replica gets the same for one
 * position, also if commands wait. Position 0 means that none is known, or if no command waits,
 * that it is the last delivery. Machines without calls have the digest 0. */
struct engine_sample {
    uint64_t position, digest;
};
struct engine_sample engine_rows_sample(const struct engine *engine);

struct machine_calls_ops {
    /* Return the opened batch for the driver, or NULL if no call is to run. A borrowing call gets
     * its lenders' votes. */
    struct calls_batch *(*take)(void *state, bool in_order, const struct machine_vote *votes,
                                uint32_t vote_count);
    /* Return whether only a leader runs that batch, whose SETTLE then ends it. */
    bool (*is_for_leader)(const struct calls_batch *batch);
    /* [BC11] The batch must not use these keys; and whether it was cancelled because it has. */
    void (*avoid)(struct calls_batch *batch, const struct wire_spared *lent);
    bool (*has_used_lent_key)(const struct calls_batch *batch);
    /* Nobody waits for it any more, and it must not read the state; it still comes back. */
    void (*cancel)(struct calls_batch *batch);
    /* Free a batch that has returned, and put its outcome in *ret. `ret` is NULL if it was
     * cancelled. */
    void (*outcome)(void *state, struct calls_batch *batch, struct kv_buffer *ret);
    /* The next call that has ended; its answer borrows until the next one. False: none. */
    bool (*answered)(void *state, kv_message_id *ret_id, kv_timestamp *ret_timestamp,
                     struct wire_answer *ret);

    /* The rest is a leader's alone. Return whether to log the outcome of a finished batch. */
    bool (*is_worth_sharing)(const struct calls_batch *batch, bool has_lagging_peer);
    /* The opened command is about to be ordered. */
    void (*expect)(void *state);
    /* Append a CLOSE, if one is due. Returns when to ask again at the latest. */
    kv_instant (*close)(void *state, const struct machine_lead *lead, struct kv_buffer *ret);
    /* Append the command that opens as this SETTLE or REDO. */
    void (*settle)(void *state, const struct machine_calls *settle, struct kv_buffer *ret);
};

#endif
