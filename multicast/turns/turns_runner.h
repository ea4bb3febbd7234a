/* SPDX-License-Identifier: Apache-2.0 */
/* turns_runner: runs the calls of a batch on threads. The pure core of turns.h decides which
 * call may go on. The runner steps that core under one mutex, and blocks or wakes the threads.
 *
 * Ownership.  A task belongs to the caller, and is in use until it has ENDED or the runner is
 *             closed.
 * Threads.    Only one thread at a time may run batches. A task calls turns_ask on the thread that
 *             runs it. */
#ifndef MULTICAST_TURNS_TURNS_RUNNER_H
#define MULTICAST_TURNS_TURNS_RUNNER_H

#include <pthread.h>

#include "multicast/turns/turns.h"

/* A task is one call with its thread. Zero-initialise it, and set `call` as turns.h describes. */
struct turns_task {
    struct turns_call call; /* must come first, because the runner casts a call to its task */
    struct turns_runner *runner;
    pthread_cond_t *bell; /* wakes the task's thread */
};

struct turns_runner {
    void (*run)(struct turns_task *task);
    pthread_mutex_t mutex;
    pthread_cond_t rests; /* signalled when the batch is over, or the last thread has left */
    struct turns turns;
    struct turns_task *const *tasks; /* the current batch */
    uint32_t count, begun;
    uint32_t threads;
};

/* Open a runner that executes each task by calling `run`. With `waits`, a task may wait for a
 * condition, even beyond the end of its batch, and a deadlock is broken by refusing one task its
 * lock [turns.h, U5]. Without it, a deadlock gives up the whole batch. */
void turns_runner_open(struct turns_runner *runner, void (*run)(struct turns_task *task),
                       bool waits);
/* Refuse every request on which a task still waits, and return when all tasks have returned. */
void turns_runner_close(struct turns_runner *runner);

/* Run a batch until no task can go on. Return false if the batch was given up; the runner may then
 * only be closed. */
bool turns_runner_run(struct turns_runner *runner, enum turns_mode mode, uint32_t width,
                      struct turns_task *const *tasks, uint32_t count);

/* A task calls this from `run` to lock, unlock, wait or signal. It blocks until that is done, and
 * returns false if the request was refused. */
bool turns_ask(struct turns_task *task, struct turns_event event);

/* A *row* is a series of locks that a task takes without computing between them. Passing the token
 * within a row would cost more than it gains, so the longest row sets the steps of later batches
 * [turns_choice.h, CS3]. Zero-initialise this struct. */
struct turns_row {
    uint32_t count, longest;
    uint64_t last_ns;
};
/* Call the first just before taking a lock, and the second just after. */
void turns_row_before(struct turns_row *row);
void turns_row_behind(struct turns_row *row);

#endif
