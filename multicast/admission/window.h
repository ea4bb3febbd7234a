/* SPDX-License-Identifier: Apache-2.0 */
/* window: how much work a leader has ordered that is not committed yet, and how much that may
 * be (docs/internals/protocol/admission.md). Pure.
 *
 * Too small a window starves a distant or slow group. Too large a one makes a queue in the log,
 * where nothing can be refused or overtaken. So it follows the time that commits take.
 *
 * Invariants. AW1 least <= size <= most.
 *             AW2 `open` is the work of all marks, and that which is not marked yet.
 *
 * A2  Work counts against the window until it is committed, and never until it is answered.
 *     Otherwise commands that wait for a failed group would fill the window, and keep out the
 *     request that frees them.
 * A3  A full window grows while commits take less than ADMIT_WINDOW_SLACK_US plus three times their
 *     time without load, and shrinks otherwise. It is at least ADMIT_WINDOW_WORK. It is at most an
 *     eighth of the write buffer (WINDOW_BUFFER_PART), or FIRST_TIMES the least size if that is
 *     more. The time without load is an estimate. Only time in which the event loop slept raises
 *     it, and only up to ADMIT_WINDOW_SLACK_US plus the nodes' round trip without load and the
 *     leader's own syncs. Otherwise load on the CPU or the links would count as distance, and
 *     justify more load.
 *
 * Tests. tests/unit/admission/test_queue.c */
#ifndef KV_ADMISSION_WINDOW_H
#define KV_ADMISSION_WINDOW_H

#include "multicast/admission/admission.h"

/* This many parts of the work are tracked separately; later ones join the last. */
#define ADMIT_WINDOW_MARKS 64
#define ADMIT_WINDOW_PARTS 8

/* A commit may take this much longer than three times its time without load. */
#define ADMIT_WINDOW_SLACK_US 20000

struct admit_window {
    uint64_t least, most; /* bounds of `size` */
    uint64_t size, open, unmarked;
    uint64_t base_us;       /* smoothed time of a commit without load */
    uint64_t distance_us;   /* a round trip between the nodes without load */
    kv_instant sheds_until; /* a second after the queue last gave up a request */
    uint64_t lag_us;        /* a recent peak of the time from a mark to its delivery */
    kv_index probe;         /* the mark that measures lag_us; 0: none */
    kv_instant probe_at;
    uint32_t first, count;
    struct admit_window_mark {
        kv_index index; /* the work is done when this is committed */
        struct admit_window_time at;
        uint64_t work;
        bool is_light;
    } marks[ADMIT_WINDOW_MARKS];
};

void admit_window_init(struct admit_window *window, uint64_t least, uint64_t most);

static inline bool admit_window_is_full(const struct admit_window *window)
{
    return window->open >= window->size;
}

static inline void admit_window_take(struct admit_window *window, uint64_t work)
{
    window->open += work;
    window->unmarked += work;
}

/* A window that is freed in parts keeps a distant group's log flowing. */
static inline bool admit_window_wants_mark(const struct admit_window *window)
{
    return window->unmarked >= window->size / ADMIT_WINDOW_PARTS;
}

/* Note that the work taken since the last mark is in the log up to `last`, as of `time`. */
void admit_window_mark(struct admit_window *window, kv_index last, struct admit_window_time time);

/* Return whether admit_window_commit would free any work. */
static inline bool admit_window_awaits(const struct admit_window *window, kv_index commit)
{
    return window->count > 0 && window->marks[window->first].index.value <= commit.value;
}

void admit_window_commit(struct admit_window *window, kv_index commit,
                         struct admit_window_time time);

/* Note the round trip that was measured lately, which a queue on the links may have lengthened. */
void admit_window_note_distance(struct admit_window *window, uint64_t round_trip_us);

/* Note that the log is delivered up to `probe`. */
void admit_window_deliver(struct admit_window *window, kv_instant now);

/* The replica does not lead any more, so its work will not be seen to end. */
void admit_window_forget(struct admit_window *window);

#endif
