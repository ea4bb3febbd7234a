/* SPDX-License-Identifier: Apache-2.0 */
/* engine_queue: places of runs in the queues of variables. */
#ifndef KV_ENGINE_ENGINE_QUEUE_H
#define KV_ENGINE_ENGINE_QUEUE_H

#include <sys/queue.h>

#include "multicast/base/hash_table.h"
#include "partition/engine/engine.h"

struct engine_queue;
struct engine_run;
TAILQ_HEAD(engine_run_list, engine_run);

/* A run and each of its places cost this work, and take about this memory. */
#define ENGINE_PLACE_WORK  64
#define ENGINE_PLACE_BYTES 256

/* engine_slice.h explains this. */
struct engine_slice {
    const struct engine_allowance *allowance; /* the running step's; NULL: no limit */
    uint64_t run_work;                        /* work of all runs that have been finished */
    uint64_t reported;                        /* engine_work after the last step */
    uint64_t queued_bytes; /* memory of the runs that have come since `put_off` was empty */
    struct engine_run_list put_off; /* GRANTED with all votes, and waiting for a slice */
};

/* A run's place in the queue of one variable. */
struct engine_place {
    struct engine_run *run;
    struct engine_queue *queue;
    bool write;
    bool granted;
    TAILQ_ENTRY(engine_place) link;
    TAILQ_ENTRY(engine_place) in_locks;
};
TAILQ_HEAD(engine_place_list, engine_place);

struct engine_queue {
    struct engine_place_list places;
    struct engine_place_list locks; /* those of locks, held or not, in the same order */
    UT_hash_handle hh;
    /* Who would have to wait for a stuck run (engine_stuck.h). */
    enum { ENGINE_STUCK_NONE, ENGINE_STUCK_WRITERS, ENGINE_STUCK_ALL } stuck;
    uint32_t key_size;
    uint8_t key[];
};

/* NULL: nobody holds the variable or waits for it. */
struct engine_queue *engine_queue_find(const struct engine *engine, kv_slice key);

/* The variable of a place; empty for the second mention of a variable in one command. */
static inline kv_slice engine_place_key(const struct engine_place *place)
{
    return place->queue == NULL ? (kv_slice){0}
                                : kv_slice_of(place->queue->key, place->queue->key_size);
}

/* Whether the opened footprint would have to wait. */
bool engine_queue_is_free(const struct engine *engine);

/* Take a place for each variable of the opened footprint. */
void engine_queue_enter(struct engine *engine, struct engine_run *run);

/* The run's turn has come. */
void engine_queue_ready(struct engine *engine, struct engine_run *run);

/* It waits for one thing less. */
void engine_queue_unblock(struct engine *engine, struct engine_run *run);

/* All places of a run; whose turn comes by that is put into `ready`. */
void engine_queue_leave(struct engine *engine, struct engine_run *run);

/* [borrowing.md, BC4] A refused batch must not wait behind a lock, but stays in its tag's line. */
void engine_queue_leave_keys(struct engine *engine, struct engine_run *run);

void engine_queue_check(const struct engine *engine); /* E6 */

#endif
