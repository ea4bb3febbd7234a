/* SPDX-License-Identifier: Apache-2.0 */
/* turns_runner: see the header. */
#include "multicast/turns/turns_runner.h"

#include "multicast/base/clock.h"
#include "multicast/turns/turns_pool.h"

/* Between two locks of a row: less than it costs to pass the turn to a thread that sleeps. */
#define ROW_GAP_NS 30000

static void work(void *context);

/* Behind each step. A call that has come in and that no thread has begun early gets one of its
 * own. */
static void carry_out(struct turns_runner *runner)
{
    struct turns_call *call;
    while ((call = turns_take_resumed(&runner->turns)) != NULL) {
        pthread_cond_signal(((struct turns_task *)call)->bell);
    }
    while (runner->begun < runner->count && runner->tasks[runner->begun]->call.in_ring) {
        runner->threads++;
        turns_pool_run(work, runner->tasks[runner->begun++]);
    }
    if (runner->turns.over) {
        pthread_cond_signal(&runner->rests);
    }
}

/* [U7] A thread starts the next call even before it is active. */
static struct turns_task *take_next(struct turns_runner *runner)
{
    return runner->begun < runner->count && !runner->turns.given_up ? runner->tasks[runner->begun++]
                                                                    : NULL;
}

static void work(void *context)
{
    struct turns_task *task = context;
    struct turns_runner *runner = task->runner;
    pthread_cond_t bell = PTHREAD_COND_INITIALIZER;
    while (task != NULL) {
        task->bell = &bell;
        runner->run(task);
        pthread_mutex_lock(&runner->mutex);
        struct turns_task *next = take_next(runner);
        turns_step(&runner->turns, &task->call, &(struct turns_event){.kind = TURNS_END});
        task = next;
        runner->threads -= task == NULL;
        carry_out(runner);
        pthread_mutex_unlock(&runner->mutex);
    }
    pthread_cond_destroy(&bell);
}

bool turns_ask(struct turns_task *task, struct turns_event event)
{
    struct turns_runner *runner = task->runner;
    pthread_mutex_lock(&runner->mutex);
    turns_step(&runner->turns, &task->call, &event);
    carry_out(runner);
    while (task->call.state != TURNS_RUNNING) {
        pthread_cond_wait(task->bell, &runner->mutex);
    }
    const bool done = !task->call.refused;
    pthread_mutex_unlock(&runner->mutex);
    return done;
}

bool turns_runner_run(struct turns_runner *runner, enum turns_mode mode, uint32_t width,
                      struct turns_task *const *tasks, uint32_t count)
{
    pthread_mutex_lock(&runner->mutex);
    runner->tasks = tasks;
    runner->count = count;
    runner->begun = 0;
    for (uint32_t i = 0; i < count; i++) {
        tasks[i]->runner = runner;
        turns_add(&runner->turns, &tasks[i]->call);
    }
    turns_begin(&runner->turns, mode, width);
    /* This thread works, too, unless a task could keep it beyond the batch. */
    struct turns_task *own = runner->turns.refuses ? NULL : take_next(runner);
    carry_out(runner);
    if (own != NULL) {
        runner->threads++;
        pthread_mutex_unlock(&runner->mutex);
        work(own);
        pthread_mutex_lock(&runner->mutex);
    }
    while (!runner->turns.over) {
        pthread_cond_wait(&runner->rests, &runner->mutex);
    }
    runner->count = 0;
    const bool done = !runner->turns.given_up;
    pthread_mutex_unlock(&runner->mutex);
    return done;
}

void turns_runner_open(struct turns_runner *runner, void (*run)(struct turns_task *task),
                       bool waits)
{
    *runner = (struct turns_runner){
        .run = run, .mutex = PTHREAD_MUTEX_INITIALIZER, .rests = PTHREAD_COND_INITIALIZER};
    turns_init(&runner->turns, waits);
}

void turns_runner_close(struct turns_runner *runner)
{
    pthread_mutex_lock(&runner->mutex);
    turns_step(&runner->turns, NULL, &(struct turns_event){.kind = TURNS_GIVE_UP});
    carry_out(runner);
    while (runner->threads > 0) {
        pthread_cond_wait(&runner->rests, &runner->mutex);
    }
    pthread_mutex_unlock(&runner->mutex);
    pthread_cond_destroy(&runner->rests);
    pthread_mutex_destroy(&runner->mutex);
}

void turns_row_before(struct turns_row *row)
{
    row->count = kv_monotonic_ns() - row->last_ns < ROW_GAP_NS ? row->count + 1 : 1;
    row->longest = row->count > row->longest ? row->count : row->longest;
}

void turns_row_behind(struct turns_row *row)
{
    row->last_ns = kv_monotonic_ns();
}
