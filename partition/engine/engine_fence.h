/* SPDX-License-Identifier: Apache-2.0 */
/* engine_fence: commands that take a whole bucket, and that a leader may give up.
 * [docs/internals/protocol/elastic.md, B3, B4]
 *
 * A fence waits for all in front of it that have a place for a key of its bucket, and all such
 * behind it wait for the fence. And it waits for its decision: a REMOTE entry of the group itself,
 * of which the first that is committed counts. Without a fence nobody pays anything.
 *
 * The ranges of a TXN are fences too, which conflict only where one side writes.
 * [snapshots.md, SN15] */
#ifndef PARTITION_ENGINE_ENGINE_FENCE_H
#define PARTITION_ENGINE_ENGINE_FENCE_H

#include <sys/queue.h>

#include "partition/engine/engine.h"

struct engine_run;

/* `waits` is not granted until `front` has left its places. */
struct engine_edge {
    struct engine_run *waits, *front;
    LIST_ENTRY(engine_edge) in_front, in_behind;
};
LIST_HEAD(engine_edge_list, engine_edge);

/* Pauses of which the median is told. */
#define ENGINE_PAUSES_MAX 256

/* A run's part. */
struct engine_fenced {
    struct engine_edge_list front, behind; /* whom it waits for, and who waits for it */
    struct engine_fence *fence;            /* NULL: it is none, or has left its places */
};

struct engine_fences {
    LIST_HEAD(, engine_fence) all;
    kv_instant at; /* when a leader looks at them next */
    struct engine_pauses pauses;
    uint64_t last_us[ENGINE_PAUSES_MAX];
};

/* Return whether no fence stands in the way of the opened footprint. */
bool engine_fence_is_free(const struct engine *engine);
/* Return whether a fence covers a key of the tag. */
bool engine_fence_has_tag(const struct engine *engine, kv_slice tag);

/* [SN24] Return whether no lock or unfinished command could change the opened read's ranges. */
bool engine_ranges_are_free(const struct engine *engine);

/* Return whether a stuck fence covers the variable. */
bool engine_fence_is_stuck(const struct engine *engine, struct machine_variable variable);

/* The run has taken the places of the opened footprint; it leaves them. */
void engine_fence_enter(struct engine *engine, struct engine_run *run);
void engine_fence_leave(struct engine *engine, struct engine_run *run);

/* [SN15] If the run is a TXN with ranges, a leader will reject it unless it is already decided. */
void engine_fence_make_stale(struct engine_run *run);

/* The opened command runs under a lock, and so before the fences that wait for that lock. Those
 * that conflict with it become stale, because their timestamps are lower. [watches.md, OW1] */
void engine_fences_overtake(struct engine *engine);

/* If the run is a fence whose decision is there, act on that. */
void engine_fence_advance(struct engine *engine, struct engine_run *run);

/* Behind a step: a leader writes the decisions that are due. `batch_held`: as in engine_event. */
void engine_fences_decide(struct engine *engine, bool batch_held);

/* Return whether the run is a fence that may change rows of the range; or, unless `rows`,
 * anything. */
bool engine_fence_changes(const struct engine_run *run, struct wire_range range, bool rows);

/* Return the part of run->blocked that is due to fences and to engine_wait_for. */
uint32_t engine_fence_blocks(const struct engine_run *run);

/* A run is not granted until another one has left its places; and it waits for none in that way any
 * more. */
void engine_wait_for(struct engine_run *waits, struct engine_run *front);
void engine_wait_for_none(struct engine *engine, struct engine_run *run);

#endif
