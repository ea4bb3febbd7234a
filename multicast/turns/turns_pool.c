/* SPDX-License-Identifier: Apache-2.0 */
/* turns_pool: a stack of idle threads, so that the warmest one is taken and the others can end. */
#include "multicast/turns/turns_pool.h"

#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/queue.h>
#include <time.h>

#include "multicast/base/bytes.h"

/* A thread exits after this long without work, so that a burst's stacks are freed. */
#define IDLE_SECONDS 10
/* The stack size ignores the machine's limits, so that a call overflows at all replicas or none. */
#define STACK_BYTES    ((size_t)8 * 1024 * 1024)
#define EXIT_NO_MEMORY 12
/* For signal handlers, so that they also run after a stack overflow; well above MINSIGSTKSZ. */
#define SIGNAL_STACK_BYTES ((size_t)64 * 1024)

struct thread {
    void (*work)(void *context); /* NULL: it is idle */
    void *context;
    sem_t bell;
    LIST_ENTRY(thread) link;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static LIST_HEAD(, thread) idle;
static struct turns_pool_size size;

/* False: none has come. */
static bool wait_for_work(struct thread *thread)
{
    bool taken = true;
    pthread_mutex_lock(&mutex);
    thread->work = NULL;
    LIST_INSERT_HEAD(&idle, thread, link);
    size.busy--;
    pthread_mutex_unlock(&mutex);
    while (taken &&
           sem_timedwait(&thread->bell, &(struct timespec){time(NULL) + IDLE_SECONDS, 0}) != 0) {
        pthread_mutex_lock(&mutex);
        taken = thread->work != NULL;
        if (!taken) {
            LIST_REMOVE(thread, link);
            size.threads--;
        }
        pthread_mutex_unlock(&mutex);
    }
    return taken;
}

static void *serve(void *context)
{
    struct thread *thread = context;
    char signal_stack[SIGNAL_STACK_BYTES];
    stack_t former = {.ss_flags = SS_DISABLE};
    (void)sigaltstack(&(stack_t){.ss_sp = signal_stack, .ss_size = sizeof signal_stack}, &former);
    do {
        thread->work(thread->context);
    } while (wait_for_work(thread));
    (void)sigaltstack(&former, NULL);
    sem_destroy(&thread->bell);
    kv_free(thread);
    return NULL;
}

static void start(void (*work)(void *context), void *context)
{
    struct thread *thread = kv_alloc(sizeof *thread);
    pthread_attr_t attributes;
    pthread_t id;
    *thread = (struct thread){.work = work, .context = context};
    sem_init(&thread->bell, 0, 0);
    pthread_attr_init(&attributes);
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    pthread_attr_setstacksize(&attributes, STACK_BYTES + SIGNAL_STACK_BYTES);
    if (pthread_create(&id, &attributes, serve, thread) != 0) {
        fputs("cannot create a thread; raise the process's task or memory limit\n", stderr);
        _Exit(EXIT_NO_MEMORY);
    }
    pthread_attr_destroy(&attributes);
}

void turns_pool_run(void (*work)(void *context), void *context)
{
    pthread_mutex_lock(&mutex);
    struct thread *thread = LIST_FIRST(&idle);
    size.threads += thread == NULL;
    size.busy++;
    if (thread != NULL) {
        LIST_REMOVE(thread, link);
        thread->work = work;
        thread->context = context;
    }
    pthread_mutex_unlock(&mutex);
    if (thread != NULL) {
        sem_post(&thread->bell);
    } else {
        start(work, context);
    }
}

struct turns_pool_size turns_pool_size(void)
{
    pthread_mutex_lock(&mutex);
    const struct turns_pool_size now = size;
    pthread_mutex_unlock(&mutex);
    return now;
}
