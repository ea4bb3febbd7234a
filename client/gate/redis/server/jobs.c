/* SPDX-License-Identifier: Apache-2.0 */
/* jobs: commands that take many operations, or block, run on other threads, each with a client
 * of its own. A connection has one job at a time, which bounds their queue.
 *
 * A listing of a busy range holds its thread until it may pause the writers. So it also answers the
 * listings within its range that were waiting when it began: its moment lies within their time
 * too. */
#include "client/gate/redis/server/server_internal.h"
#include "multicast/base/assert.h"

/* Each pool has this many threads, which mostly wait. There are enough that a few long KEYS do not
 * block others. */
#define THREADS 8

/* The default of 8 MiB would count against a limit on address space. */
#define STACK_BYTES ((size_t)2 * 1024 * 1024)

STAILQ_HEAD(line, server_job);

struct pool {
    struct server_jobs *jobs;
    pthread_t threads[THREADS];
    pthread_cond_t changed;
    struct line waiting;
    const struct server_job *running[THREADS]; /* NULL: a free place */
};

struct server_jobs {
    struct server *server;
    ev_async returned;
    pthread_mutex_t mutex; /* protects the fields below */
    struct pool pools[SERVER_POOLS];
    struct line done;
    bool closing;
};

/* Only one heartbeat runs at a time. */
static uint32_t threads_of(const struct pool *pool)
{
    return pool == &pool->jobs->pools[SERVER_POOL_ROUND] ? 1 : THREADS;
}

kv_status server_job_take_client(struct server_job *job)
{
    const kv_status status = gate_account_take(job->account, &job->client);
    (void)kv_count_as(job->client, KV_COUNT_ONE);
    return status;
}

uint64_t server_job_left_ms(const struct server_job *job)
{
    const uint64_t spent_ms = (kv_now_us() - job->arrived_us) / 1000;
    return spent_ms < job->gate->timeout_ms ? job->gate->timeout_ms - spent_ms : 1;
}

static void run_job(struct server_job *job)
{
    if (job->work != NULL) {
        job->work(job);
        return;
    }
    struct redis_call *call = job->task->calls;
    call->context = job;
    if (kv_now_us() - job->arrived_us > 1000 * job->gate->timeout_ms) {
        redis_error(&call->reply, GATE_TIMED_OUT);
    } else if (!job->gate->stopping) {
        call->command->run(call);
    }
    gate_account_give(job->account, &job->client);
}

static uint32_t running_of(const struct pool *pool, const struct gate_account *account)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < THREADS; i++) {
        count += pool->running[i] != NULL && pool->running[i]->account == account;
    }
    return count;
}

/* [GT46] The oldest job of the user who has the fewest threads. NULL: none waits. */
static struct server_job *next_job(const struct pool *pool)
{
    struct server_job *job, *best = NULL;
    uint32_t least = THREADS;
    STAILQ_FOREACH(job, &pool->waiting, in_line)
    {
        const uint32_t count = running_of(pool, job->account);
        if (count < least) {
            least = count;
            best = job;
        }
    }
    return best;
}

/* The caller holds the mutex. It is released while the patterns are matched. */
static void share_listing(struct pool *pool, const struct server_job *job, uint64_t began_us)
{
    struct line line = STAILQ_HEAD_INITIALIZER(line), served = STAILQ_HEAD_INITIALIZER(served);
    struct server_job *other;
    STAILQ_CONCAT(&line, &pool->waiting);
    while ((other = STAILQ_FIRST(&line)) != NULL) {
        const bool is_served = other->arrived_us < began_us && other->work == NULL &&
                               other->account == job->account &&
                               server_listing_covers(job, other->task->calls);
        struct line *to = is_served ? &served : &pool->waiting;
        STAILQ_REMOVE_HEAD(&line, in_line);
        STAILQ_INSERT_TAIL(to, other, in_line);
    }
    pthread_mutex_unlock(&pool->jobs->mutex);
    STAILQ_FOREACH(other, &served, in_line)
    {
        server_listing_answer(job, other->task->calls);
    }
    pthread_mutex_lock(&pool->jobs->mutex);
    STAILQ_CONCAT(&pool->jobs->done, &served);
}

static void *run_thread(void *context)
{
    struct pool *pool = context;
    struct server_jobs *jobs = pool->jobs;
    pthread_mutex_lock(&jobs->mutex);
    while (!jobs->closing || !STAILQ_EMPTY(&pool->waiting)) {
        struct server_job *job = next_job(pool);
        uint32_t place = 0;
        if (job == NULL) {
            pthread_cond_wait(&pool->changed, &jobs->mutex);
            continue;
        }
        STAILQ_REMOVE(&pool->waiting, job, server_job, in_line);
        while (pool->running[place] != NULL) {
            place++;
        }
        pool->running[place] = job;
        pthread_mutex_unlock(&jobs->mutex);
        const uint64_t began_us = kv_now_us();
        run_job(job);
        pthread_mutex_lock(&jobs->mutex);
        pool->running[place] = NULL;
        if (job->has_listed) {
            share_listing(pool, job, began_us);
        }
        STAILQ_INSERT_TAIL(&jobs->done, job, in_line);
        ev_async_send(jobs->server->loop, &jobs->returned);
    }
    pthread_mutex_unlock(&jobs->mutex);
    return NULL;
}

static void finish_done(struct server_jobs *jobs)
{
    pthread_mutex_lock(&jobs->mutex);
    struct server_job *next = STAILQ_FIRST(&jobs->done);
    STAILQ_INIT(&jobs->done);
    pthread_mutex_unlock(&jobs->mutex);
    while (next != NULL) {
        struct server_job *job = next;
        next = STAILQ_NEXT(job, in_line);
        if (job->work == NULL) {
            job->task->calls->context = job->task->owner;
        }
        if (job->finish != NULL) {
            job->finish(job);
        }
        if (job->work == NULL) {
            server_session_on_done(job->task);
        }
        kv_buffer_close(&job->found);
        kv_free(job);
    }
}

static void returned_cb(struct ev_loop *loop, ev_async *returned, int events)
{
    (void)loop, (void)events;
    finish_done(returned->data);
}

struct server_jobs *server_jobs_new(struct server *server)
{
    struct server_jobs *jobs = kv_alloc(sizeof *jobs);
    *jobs = (struct server_jobs){.server = server, .mutex = PTHREAD_MUTEX_INITIALIZER};
    STAILQ_INIT(&jobs->done);
    ev_async_init(&jobs->returned, returned_cb);
    jobs->returned.data = jobs;
    ev_async_start(server->loop, &jobs->returned);
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    for (struct pool *pool = jobs->pools; pool < jobs->pools + SERVER_POOLS; pool++) {
        *pool = (struct pool){.jobs = jobs, .changed = PTHREAD_COND_INITIALIZER};
        STAILQ_INIT(&pool->waiting);
        for (uint32_t i = 0; i < threads_of(pool); i++) {
            const int failed = pthread_create(&pool->threads[i], &attributes, run_thread, pool);
            KV_ASSERT(failed == 0); /* a machine without room for a few threads */
        }
    }
    pthread_attr_destroy(&attributes);
    return jobs;
}

void server_jobs_add(struct server_jobs *jobs, struct gate_task *task, enum server_pool pool)
{
    const struct server_connection *connection = task->owner;
    server_jobs_start(
        jobs,
        (struct server_job){.pool = pool, .account = connection->tenant->account, .task = task});
}

void server_jobs_start(struct server_jobs *jobs, struct server_job job)
{
    struct server_job *copy = kv_alloc(sizeof *copy);
    *copy = job;
    copy->gate = jobs->server->gate;
    copy->arrived_us = kv_now_us();
    pthread_mutex_lock(&jobs->mutex);
    STAILQ_INSERT_TAIL(&jobs->pools[job.pool].waiting, copy, in_line);
    pthread_cond_signal(&jobs->pools[job.pool].changed);
    pthread_mutex_unlock(&jobs->mutex);
}

kv_status server_execute_as_gate(const struct gate *gate, const kv_op *op, kv_result **ret)
{
    kv_client *client = NULL;
    kv_status status = gate->stopping ? KV_CLOSED : gate_account_take(gate->own, &client);
    if (status == KV_OK) {
        status = kv_execute(client, op, ret);
    }
    gate_account_give(gate->own, &client);
    return status;
}

void server_jobs_destroy(struct server_jobs **jobs)
{
    struct server_jobs *closed = *jobs;
    pthread_mutex_lock(&closed->mutex);
    closed->closing = true;
    for (uint32_t i = 0; i < SERVER_POOLS; i++) {
        pthread_cond_broadcast(&closed->pools[i].changed);
    }
    pthread_mutex_unlock(&closed->mutex);
    for (struct pool *pool = closed->pools; pool < closed->pools + SERVER_POOLS; pool++) {
        for (uint32_t i = 0; i < threads_of(pool); i++) {
            pthread_join(pool->threads[i], NULL);
        }
    }
    finish_done(closed);
    ev_async_stop(closed->server->loop, &closed->returned);
    kv_free(closed);
    *jobs = NULL;
}
