/* SPDX-License-Identifier: Apache-2.0 */
/* turns_runner: threads around the core of turns.h, which is stepped under one mutex.
 *
 * Ownership.  A task is the caller's, and is in use until it has ENDED, or the runner is closed.
 * Threads.    One at a time runs batches; each task asks from its own. */
#ifndef MULTICAST_TURNS_TURNS_RUNNER_H
#define MULTICAST_TURNS_TURNS_RUNNER_H

#include <pthread.h>

#include "multicast/turns/turns.h"

/* Zero-initialise, and set what turns.h wants of `call`. */
struct turns_task {
    struct turns_call call; /* first */
    struct turns_runner *runner;
    pthread_cond_t *bell; /* wakes the task's thread */
};

struct turns_runner {
    void (*run)(struct turns_task *task);
    pthread_mutex_t mutex;
    pthread_cond_t rests; /* the batch is over, or the last thread has left */
    struct turns turns;
    struct turns_task *const *tasks; /* the current batch */
    uint32_t count, begun;
    uint32_t threads;
};

/* `waits`: tasks may wait for conditions, beyond their batch, and a circle costs one of them its
 * lock. Else it ends the batch. */
void turns_runner_open(struct turns_runner *runner, void (*run)(struct turns_task *task),
                       bool waits);
/* Refuses whatever tasks still wait for, and returns when they have. */
void turns_runner_close(struct turns_runner *runner);

/* Run a batch until nobody can go on. False: it was given up, and the runner is only to be
 * closed. */
bool turns_runner_run(struct turns_runner *runner, enum turns_mode mode, uint32_t width,
                      struct turns_task *const *tasks, uint32_t count);

/* From inside of `run`; blocks until it is done. False: refused. */
bool turns_ask(struct turns_task *task, struct turns_event event);

/* Counts the locks that a task takes in a row, without computing between them [A3].
 * Zero-initialise. */
struct turns_row {
    uint32_t count, longest;
    uint64_t last_ns;
};
/* In front of a lock, and behind it. */
void turns_row_before(struct turns_row *row);
void turns_row_behind(struct turns_row *row);

#endif
