/* SPDX-License-Identifier: Apache-2.0 */
/* node_window: how much work a leader has ordered that is not committed yet, and how much that may
 * be (docs/internals/protocol/admission.md). Pure.
 *
 * Too small a window starves a distant or slow group. Too large a one makes a queue in the log,
 * where nothing can be refused or overtaken. So it follows the time that commits take.
 *
 * Invariants. AW1 least <= size <= most.
 *             AW2 `open` is the work of all marks, and that which is not marked yet. */
#ifndef KV_NODE_NODE_WINDOW_H
#define KV_NODE_NODE_WINDOW_H

#include "multicast/base/ids.h"

/* This many parts of the work are tracked separately; later ones join the last. */
#define NODE_WINDOW_MARKS 64
#define NODE_WINDOW_PARTS 8

/* A commit may take this much longer than three times its time without load. */
#define NODE_WINDOW_SLACK_US 20000

/* This is the current time, and the total times that the event loop has been idle and that the log
 * has been synced. */
struct node_window_time {
    kv_instant now;
    uint64_t slept_us, synced_us;
};

struct node_window {
    uint64_t least, most; /* bounds of `size` */
    uint64_t size, open, unmarked;
    uint64_t base_us;       /* smoothed time of a commit without load */
    uint64_t distance_us;   /* a round trip between the nodes without load */
    kv_instant sheds_until; /* a second after the queue last gave up a request */
    uint64_t lag_us;        /* a recent peak of the time from a mark to its delivery */
    kv_index probe;         /* the mark that measures lag_us; 0: none */
    kv_instant probe_at;
    uint32_t first, count;
    struct node_window_mark {
        kv_index index; /* the work is done when this is committed */
        struct node_window_time at;
        uint64_t work;
        bool is_light;
    } marks[NODE_WINDOW_MARKS];
};

void node_window_init(struct node_window *window, uint64_t least, uint64_t most);

static inline bool node_window_is_full(const struct node_window *window)
{
    return window->open >= window->size;
}

static inline void node_window_take(struct node_window *window, uint64_t work)
{
    window->open += work;
    window->unmarked += work;
}

/* A window that is freed in parts keeps a distant group's log flowing. */
static inline bool node_window_wants_mark(const struct node_window *window)
{
    return window->unmarked >= window->size / NODE_WINDOW_PARTS;
}

/* Note that the work taken since the last mark is in the log up to `last`, as of `time`. */
void node_window_mark(struct node_window *window, kv_index last, struct node_window_time time);

/* Return whether node_window_commit would free any work. */
static inline bool node_window_awaits(const struct node_window *window, kv_index commit)
{
    return window->count > 0 && window->marks[window->first].index.value <= commit.value;
}

void node_window_commit(struct node_window *window, kv_index commit, struct node_window_time time);

/* Note the round trip that was measured lately, which a queue on the links may have lengthened. */
void node_window_note_distance(struct node_window *window, uint64_t round_trip_us);

/* Note that the log is delivered up to `probe`. */
void node_window_deliver(struct node_window *window, kv_instant now);

/* The replica does not lead any more, so its work will not be seen to end. */
void node_window_forget(struct node_window *window);

#endif
