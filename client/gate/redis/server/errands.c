/* SPDX-License-Identifier: Apache-2.0 */
/* errands: commands that take many operations, or block, run on other threads, each with a client
 * of its own. A connection has one errand at a time, which bounds their queue. */
#include "client/gate/redis/server/door_internal.h"
#include "multicast/base/assert.h"

/* The threads mostly wait. There are enough that a few long KEYS do not block other commands. */
#define THREADS 8

STAILQ_HEAD(line, door_errand);

struct door_errands {
    struct door *door;
    ev_async returned;
    pthread_t threads[THREADS];
    pthread_mutex_t mutex; /* of what follows */
    pthread_cond_t changed;
    struct line waiting, done;
    bool closing;
};

static void run_errand(struct door_errand *errand)
{
    if (errand->work != NULL) {
        errand->work(errand);
        return;
    }
    struct redis_call *call = errand->task->calls;
    call->context = errand;
    if (!errand->gate->stopping) {
        call->command->run(call);
    }
    gate_account_give(errand->account, &errand->client);
}

static void *run_thread(void *context)
{
    struct door_errands *errands = context;
    pthread_mutex_lock(&errands->mutex);
    while (!errands->closing || !STAILQ_EMPTY(&errands->waiting)) {
        struct door_errand *errand = STAILQ_FIRST(&errands->waiting);
        if (errand == NULL) {
            pthread_cond_wait(&errands->changed, &errands->mutex);
            continue;
        }
        STAILQ_REMOVE_HEAD(&errands->waiting, in_line);
        pthread_mutex_unlock(&errands->mutex);
        run_errand(errand);
        pthread_mutex_lock(&errands->mutex);
        STAILQ_INSERT_TAIL(&errands->done, errand, in_line);
        ev_async_send(errands->door->loop, &errands->returned);
    }
    pthread_mutex_unlock(&errands->mutex);
    return NULL;
}

static void finish_done(struct door_errands *errands)
{
    pthread_mutex_lock(&errands->mutex);
    struct door_errand *next = STAILQ_FIRST(&errands->done);
    STAILQ_INIT(&errands->done);
    pthread_mutex_unlock(&errands->mutex);
    while (next != NULL) {
        struct door_errand *errand = next;
        next = STAILQ_NEXT(errand, in_line);
        if (errand->work == NULL) {
            errand->task->calls->context = errand->task->owner;
        }
        if (errand->finish != NULL) {
            errand->finish(errand);
        }
        if (errand->work == NULL) {
            door_session_on_done(errand->task);
        }
        kv_buffer_close(&errand->found);
        kv_free(errand);
    }
}

static void returned_cb(struct ev_loop *loop, ev_async *returned, int events)
{
    (void)loop, (void)events;
    finish_done(returned->data);
}

struct door_errands *door_errands_new(struct door *door)
{
    struct door_errands *errands = kv_alloc(sizeof *errands);
    *errands = (struct door_errands){
        .door = door, .mutex = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};
    STAILQ_INIT(&errands->waiting);
    STAILQ_INIT(&errands->done);
    ev_async_init(&errands->returned, returned_cb);
    errands->returned.data = errands;
    ev_async_start(door->loop, &errands->returned);
    for (uint32_t i = 0; i < THREADS; i++) {
        const int failed = pthread_create(&errands->threads[i], NULL, run_thread, errands);
        KV_ASSERT(failed == 0); /* a machine without room for a few threads */
    }
    return errands;
}

void door_errands_add(struct door_errands *errands, struct gate_task *task)
{
    const struct door_connection *connection = task->owner;
    door_errands_start(errands,
                       (struct door_errand){.account = connection->tenant->account, .task = task});
}

void door_errands_start(struct door_errands *errands, struct door_errand errand)
{
    struct door_errand *copy = kv_alloc(sizeof *copy);
    *copy = errand;
    copy->gate = errands->door->gate;
    pthread_mutex_lock(&errands->mutex);
    STAILQ_INSERT_TAIL(&errands->waiting, copy, in_line);
    pthread_cond_signal(&errands->changed);
    pthread_mutex_unlock(&errands->mutex);
}

kv_status door_execute_as_gate(const struct gate *gate, const kv_op *op, kv_result **ret)
{
    kv_client *client = NULL;
    kv_status status = gate->stopping ? KV_CLOSED : gate_account_take(gate->own, &client);
    if (status == KV_OK) {
        status = kv_execute(client, op, ret);
    }
    gate_account_give(gate->own, &client);
    return status;
}

void door_errands_destroy(struct door_errands **errands)
{
    struct door_errands *closed = *errands;
    pthread_mutex_lock(&closed->mutex);
    closed->closing = true;
    pthread_cond_broadcast(&closed->changed);
    pthread_mutex_unlock(&closed->mutex);
    for (uint32_t i = 0; i < THREADS; i++) {
        pthread_join(closed->threads[i], NULL);
    }
    finish_done(closed);
    ev_async_stop(closed->door->loop, &closed->returned);
    kv_free(closed);
    *errands = NULL;
}
