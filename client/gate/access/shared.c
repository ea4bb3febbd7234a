/* SPDX-License-Identifier: Apache-2.0 */
/* shared: see the header. Owners are woken only after the clients have run. So no job is freed
 * under a callback, and the answers of one frame do not each interrupt the thread. */
#include "client/gate/access/shared.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/gate/access/account.h"
#include "client/lib/kv_partitions.h"
#include "client/lib/kv_read.h"
#include "client/lib/snapshots/kv_moment.h"
#include "multicast/base/assert.h"

/* Half of a client's places. Requests that wait for a lock or a failed partition could take them
 * all, and the rest is for the pages and questions that libkv adds. */
#define OUTSTANDING_MAX 512

/* Abandoned operations stay in their clients, where no other budget counts them. */
#define USER_CLIENTS_MAX 16

#define FULL_TEXT                                                                                  \
    "too many requests of this user wait for the cluster; not executed, try again or use another " \
    "gateway"

/* A client without work for so long goes back to its account. */
#define IDLE_US 10000000

/* A frame costs the nodes far more than a command in it. So with many requests in progress, the
 * next frame waits until half as many are queued, but only for about so long. */
#define GATHER_US  1000
#define GATHER_MIN 4

/* Copies of a value: in the client's frame, as a result, and in the response. A smaller value than
 * this takes less than its connection, and needs no reservation. */
#define RESULT_COPIES    3
#define UNPAID_BYTES_MAX ((size_t)4096)

enum job_state { JOB_QUEUED, JOB_SUBMITTED, JOB_ABANDONED, JOB_DONE };

STAILQ_HEAD(jobs, gate_job);

struct gate_shared_client {
    LIST_ENTRY(gate_shared_client) in_shared;
    struct gate_shared *shared;
    struct gate_account *account;
    bool frees, lists;
    bool due; /* the client needs to be run */
    kv_client *client;
    uint64_t used_us, revoked_us;
};

struct gate_shared {
    struct gate *gate;
    pthread_t thread;
    int wake;
    atomic_uint partitions;

    pthread_mutex_t mutex; /* protects the next four fields */
    struct jobs queued;
    uint64_t queued_count;
    uint64_t wakes_at; /* the count at which the thread must be woken; 0: it is awake */
    bool stopping;

    pthread_mutex_t windows_mutex; /* protects all accounts' windows and the jobs' tickets */

    /* Only the thread uses these fields. */
    LIST_HEAD(, gate_shared_client) clients;
    struct jobs finished;
    struct kv_buffer polled; /* a struct pollfd for `wake`, then one for each client in order */
    struct gate_share descriptors;
    uint64_t gathers_until_us, gathers_count;
    _Atomic uint64_t full_logged_us;
};

static struct timespec time_after(uint64_t ms)
{
    const uint64_t end_us = kv_now_us() + 1000 * ms;
    return (struct timespec){(time_t)(end_us / 1000000), (long)(end_us % 1000000 * 1000)};
}

/* ---- Windows ---- */

static size_t bytes_of_steps(const kv_step *steps, uint32_t count)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        bytes += steps[i].key.size + steps[i].value.size;
    }
    return bytes;
}

static size_t bytes_of_request(const kv_op *op)
{
    return GATE_REQUEST_BYTES + op->key.size + op->value.size +
           bytes_of_steps(op->guards, op->guard_count) + bytes_of_steps(op->steps, op->step_count) +
           bytes_of_steps(op->otherwise, op->otherwise_count);
}

static size_t bytes_of_reply(const kv_result *result)
{
    size_t bytes = 0;
    for (uint32_t row = 0; row < kv_result_count(result); row++) {
        bytes += kv_result_key(result, row).size + kv_result_value(result, row).size;
    }
    return bytes;
}

static pthread_mutex_t *windows_mutex_of(const struct gate_job *job)
{
    return &job->share.gate->shared->windows_mutex;
}

/* With the mutex, which keeps the owners from freeing the jobs. */
static void serve_line(struct window *window, uint64_t now_us)
{
    struct window_ticket *ticket;
    while ((ticket = window_next(window, now_us)) != NULL) {
        struct gate_job *job =
            (struct gate_job *)((uint8_t *)ticket - offsetof(struct gate_job, ticket));
        sem_post(&job->admitted);
    }
}

bool gate_job_enter(struct gate_job *job, const kv_client *client)
{
    bool runs = true;
    if (job->yields) {
        job->begun_us = kv_now_us();
        pthread_mutex_lock(windows_mutex_of(job));
        if (job->ticket.state == WINDOW_OUTSIDE) {
            window_enter(gate_window_of(gate_account_windows(job->account),
                                        gate_class_of_operation(client, job->op),
                                        gate_is_write(job->op)),
                         &job->ticket, bytes_of_request(job->op), job->begun_us);
        }
        runs = job->ticket.state == WINDOW_RUNS;
        pthread_mutex_unlock(windows_mutex_of(job));
    }
    job->end = runs ? GATE_JOB_ANSWERED : GATE_JOB_HELD;
    return runs;
}

bool gate_job_await_window(struct gate_job *job, uint64_t ms)
{
    const struct timespec end = time_after(ms);
    (void)sem_clockwait(&job->admitted, CLOCK_MONOTONIC, &end);
    pthread_mutex_lock(windows_mutex_of(job));
    serve_line(job->ticket.window, kv_now_us());
    const bool runs = job->ticket.state == WINDOW_RUNS;
    pthread_mutex_unlock(windows_mutex_of(job));
    return runs;
}

void gate_job_note_gone(struct gate_job *job)
{
    pthread_mutex_lock(windows_mutex_of(job));
    if (job->ticket.state != WINDOW_OUTSIDE) {
        window_note_gone(&job->ticket, kv_now_us());
    }
    pthread_mutex_unlock(windows_mutex_of(job));
}

static void leave_window(struct gate_job *job, const struct window_answer *answer)
{
    if (!job->yields) {
        return;
    }
    const uint64_t now_us = kv_now_us();
    pthread_mutex_lock(windows_mutex_of(job));
    if (job->ticket.state != WINDOW_OUTSIDE) {
        window_leave(&job->ticket, answer, now_us);
        serve_line(job->ticket.window, now_us);
    }
    pthread_mutex_unlock(windows_mutex_of(job));
    job->yields = false;
}

/* ---- Jobs ---- */

struct gate_job *gate_job_new(struct gate *gate, struct gate_account *account, const kv_op *op)
{
    struct gate_job *job = kv_alloc(sizeof *job);
    *job = (struct gate_job){.account = account,
                             .op = op,
                             .share = gate_share_of(gate, account),
                             .lists = gate_is_listing(op)};
    sem_init(&job->done, /* pshared */ 0, 0);
    sem_init(&job->admitted, /* pshared */ 0, 0);
    return job;
}

void gate_job_destroy(struct gate_job **job)
{
    if (*job != NULL) {
        leave_window(*job, /* answer */ NULL);
        sem_destroy(&(*job)->admitted);
        kv_result_free((*job)->result);
        gate_share_set(&(*job)->share, 0);
        sem_destroy(&(*job)->done);
        kv_free(*job);
        *job = NULL;
    }
}

void gate_job_submit(struct gate_job *job)
{
    struct gate_shared *shared = job->share.gate->shared;
    job->state = JOB_QUEUED;
    pthread_mutex_lock(&shared->mutex);
    const bool wakes = ++shared->queued_count == shared->wakes_at;
    STAILQ_INSERT_TAIL(&shared->queued, job, in_list);
    pthread_mutex_unlock(&shared->mutex);
    if (wakes) {
        (void)eventfd_write(shared->wake, 1);
    }
}

bool gate_job_await(struct gate_job *job, uint64_t ms)
{
    const struct timespec end = time_after(ms);
    if (sem_clockwait(&job->done, CLOCK_MONOTONIC, &end) != 0) {
        return false;
    }
    /* This load also shows the order to ThreadSanitizer, which does not know sem_clockwait. */
    const int state = job->state;
    KV_ASSERT(state == JOB_DONE);
    return true;
}

bool gate_job_abandon(struct gate_job **job)
{
    int submitted = JOB_SUBMITTED;
    if (!atomic_compare_exchange_strong(&(*job)->state, &submitted, JOB_ABANDONED)) {
        return false;
    }
    *job = NULL;
    return true;
}

/* False: there is no room, or the page was too large to be read without it. */
static bool pay_for(struct gate_job *job, kv_status status, const kv_result *result)
{
    if (job->lists) {
        const size_t bytes = gate_page_bytes(kv_result_count(result), bytes_of_reply(result));
        return status != KV_TOO_LARGE && (bytes == 0 || gate_share_try_add(&job->share, bytes));
    }
    const size_t size = kv_result_value(result, 0).size;
    return size <= UNPAID_BYTES_MAX || gate_share_try_add(&job->share, RESULT_COPIES * size);
}

void gate_job_take(struct gate_job *job, const kv_client *client, kv_status status,
                   kv_result *result)
{
    const struct window_answer answer = {
        kv_now_us() - job->begun_us, client == NULL ? GATE_PATIENCE_US : gate_patience_us(client),
        bytes_of_reply(result)};
    const bool is_answered = status == KV_OK || status == KV_NOT_FOUND;
    struct gate_shared *shared = job->share.gate->shared;
    leave_window(job, is_answered ? &answer : NULL);
    if (is_answered && client != NULL && shared != NULL) {
        shared->partitions = kv_partitions_known(client);
    }
    if (job->pays && !pay_for(job, status, result)) {
        job->end = GATE_JOB_NO_ROOM;
        return;
    }
    job->result = kv_result_keep(result);
    job->status = result != NULL && job->result == NULL ? KV_IN_DOUBT : status; /* no memory */
    if (job->status != KV_OK) {
        request_caller_note(&job->failed, client);
    }
}

/* ---- The thread ---- */

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct gate_job *job = context;
    gate_job_take(job, job->runner->client, status, result);
    STAILQ_INSERT_TAIL(&job->runner->shared->finished, job, in_list);
}

static void remove_client(struct gate_shared_client *runner)
{
    kv_client *client = runner->client; /* The last callbacks still read this field. */
    if (kv_client_outstanding(client) > 0) {
        kv_client_close(&client);
    }
    gate_account_give(runner->account, &client);
    LIST_REMOVE(runner, in_shared);
    kv_free(runner);
}

static kv_status open_client(struct gate_shared *shared, struct gate_job *job)
{
    kv_client *client = NULL;
    const kv_status status = gate_account_take(job->account, &client);
    if (status == KV_OK) {
        job->runner = kv_alloc(sizeof *job->runner);
        *job->runner = (struct gate_shared_client){.shared = shared,
                                                   .account = job->account,
                                                   .frees = job->frees,
                                                   .lists = gate_is_listing(job->op),
                                                   .client = client};
        LIST_INSERT_HEAD(&shared->clients, job->runner, in_shared);
    }
    return status;
}

static kv_status submit_op(const struct gate_job *job, kv_client *client, kv_done done,
                           void *context)
{
    if (gate_is_listing(job->op)) {
        return kv_submit_page(client, job->op, job->rows_wanted,
                              job->pays ? GATE_UNPAID_PAGE_BYTES : 0, done, context);
    }
    return job->call_receipt != NULL
               ? kv_submit_once(client, job->op, job->call_receipt, done, context)
               : kv_submit_read(client, job->op, /* shared */ false, done, context);
}

kv_status gate_job_send(const struct gate_job *job, kv_client *client, kv_done done, void *context)
{
    const struct kv_counting before =
        kv_count_as(client, job->counts ? KV_COUNT_ONE : KV_COUNT_NONE);
    const kv_status status = submit_op(job, client, done, context);
    kv_count_as_before(client, before);
    return status;
}

/* KV_OK: the job's runner has taken it, or its window holds it. KV_BUSY: that client is full. */
static kv_status offer(struct gate_job *job, uint64_t now_us)
{
    kv_client *client = job->runner->client;
    if (!gate_job_enter(job, client)) {
        STAILQ_INSERT_TAIL(&job->runner->shared->finished, job, in_list);
        return KV_OK;
    }
    if (!job->frees && kv_client_outstanding(client) >= OUTSTANDING_MAX) {
        return KV_BUSY;
    }
    job->runner->due = true;
    job->runner->used_us = now_us;
    return gate_job_send(job, client, on_done, job);
}

static bool has_room_beside(struct gate_shared *shared, uint32_t full_clients)
{
    return full_clients == 0 ||
           (full_clients < USER_CLIENTS_MAX &&
            gate_share_try(&shared->descriptors, ADMISSION_DESCRIPTORS,
                           shared->gate->client_descriptors, GATE_WORKING_PART));
}

/* The job has no runner afterwards if it needed a new client and got none. */
static kv_status place(struct gate_shared *shared, struct gate_job *job, uint64_t now_us)
{
    uint32_t full_clients = 0;
    LIST_FOREACH(job->runner, &shared->clients, in_shared)
    {
        if (job->runner->account != job->account || job->runner->frees != job->frees ||
            job->runner->lists != gate_is_listing(job->op)) {
            continue;
        }
        const kv_status status = offer(job, now_us);
        if (status != KV_BUSY) {
            return status;
        }
        full_clients++;
    }
    const kv_status status =
        job->frees || has_room_beside(shared, full_clients) ? open_client(shared, job) : KV_BUSY;
    return status == KV_OK ? offer(job, now_us) : status;
}

static void begin(struct gate_shared *shared, struct gate_job *job, uint64_t now_us)
{
    const kv_status status = place(shared, job, now_us);
    job->state = JOB_SUBMITTED;
    if (status == KV_OK) {
        return;
    }
    job->end = GATE_JOB_ANSWERED;
    gate_job_take(job, job->runner == NULL ? NULL : job->runner->client, status, /* result */ NULL);
    if (status == KV_BUSY) {
        job->failed.reason = (struct request_reason){FULL_TEXT, .is_whole = true};
        gate_log_limit(&shared->full_logged_us, FULL_TEXT);
    }
    STAILQ_INSERT_TAIL(&shared->finished, job, in_list);
}

static bool has_ended(struct gate_shared_client *runner, uint64_t now_us)
{
    if (runner->revoked_us == 0 && !gate_account_check(runner->account, runner->client)) {
        runner->revoked_us = now_us;
    }
    const bool revoked = runner->revoked_us != 0;
    if (kv_client_outstanding(runner->client) == 0) {
        return revoked || runner->used_us + IDLE_US < now_us ||
               kv_client_is_out_of_memory(runner->client) || kv_client_is_orphaned(runner->client);
    }
    return revoked && runner->revoked_us + GATE_REVOKED_GRACE_US < now_us;
}

static void run_clients(struct gate_shared *shared, uint64_t now_us)
{
    uint64_t count = 0;
    struct gate_shared_client *next = LIST_FIRST(&shared->clients);
    while (next != NULL) {
        struct gate_shared_client *runner = next;
        next = LIST_NEXT(runner, in_shared);
        if (runner->due || kv_client_timeout_ms(runner->client) == 0) {
            (void)kv_client_run(runner->client, 0);
        }
        if (has_ended(runner, now_us)) {
            remove_client(runner);
        } else {
            count++;
        }
    }
    gate_share_hold(&shared->descriptors, ADMISSION_DESCRIPTORS,
                    count * shared->gate->client_descriptors);
}

static void wake_owners(struct gate_shared *shared)
{
    struct gate_job *job;
    while ((job = STAILQ_FIRST(&shared->finished)) != NULL) {
        STAILQ_REMOVE_HEAD(&shared->finished, in_list);
        const int state = atomic_exchange(&job->state, JOB_DONE);
        KV_ASSERT(state == JOB_SUBMITTED || state == JOB_ABANDONED);
        if (state == JOB_ABANDONED) {
            gate_job_destroy(&job);
        } else {
            sem_post(&job->done);
        }
    }
}

static uint64_t wanted_count(const struct gate_shared *shared, uint64_t now_us)
{
    const bool gathers = now_us < shared->gathers_until_us && shared->gathers_count >= GATHER_MIN;
    return gathers ? shared->gathers_count : 1;
}

static void await_work(struct gate_shared *shared)
{
    struct gate_shared_client *runner;
    int wait_ms = LIST_EMPTY(&shared->clients) ? -1 : GATE_LOOK_MS;
    kv_buffer_clear(&shared->polled);
    kv_buffer_append(&shared->polled, &(struct pollfd){shared->wake, POLLIN, 0},
                     sizeof(struct pollfd));
    LIST_FOREACH(runner, &shared->clients, in_shared)
    {
        const int ms = kv_client_timeout_ms(runner->client);
        wait_ms = ms >= 0 && ms < wait_ms ? ms : wait_ms;
        kv_buffer_append(&shared->polled, &(struct pollfd){kv_client_fd(runner->client), POLLIN, 0},
                         sizeof(struct pollfd));
    }
    const uint64_t wanted = wanted_count(shared, kv_now_us());
    if (wanted > 1 && wait_ms != 0) {
        wait_ms = GATHER_US / 1000;
    }
    pthread_mutex_lock(&shared->mutex);
    wait_ms = shared->queued_count >= wanted || shared->stopping ? 0 : wait_ms;
    shared->wakes_at = wait_ms == 0 ? 0 : wanted;
    pthread_mutex_unlock(&shared->mutex);
    struct pollfd *polled = (struct pollfd *)shared->polled.data;
    (void)poll(polled, shared->polled.size / sizeof *polled, wait_ms);
    if ((polled++)->revents != 0) {
        (void)eventfd_read(shared->wake, &(eventfd_t){0});
    }
    LIST_FOREACH(runner, &shared->clients, in_shared)
    {
        runner->due = (polled++)->revents != 0;
    }
}

static void *run(void *context)
{
    struct gate_shared *shared = context;
    for (bool stopping = false; !stopping;) {
        await_work(shared);
        const uint64_t now_us = kv_now_us();
        struct gate_job *next = NULL;
        pthread_mutex_lock(&shared->mutex);
        stopping = shared->stopping;
        if (shared->queued_count >= wanted_count(shared, now_us) || stopping) {
            next = STAILQ_FIRST(&shared->queued);
            STAILQ_INIT(&shared->queued);
            shared->queued_count = 0;
        }
        shared->wakes_at = 0;
        pthread_mutex_unlock(&shared->mutex);
        if (next != NULL) {
            shared->gathers_until_us = now_us + GATHER_US;
            shared->gathers_count = gate_budget_used(shared->gate, ADMISSION_REQUESTS) / 2;
        }
        while (next != NULL) {
            struct gate_job *job = next;
            next = STAILQ_NEXT(job, in_list);
            begin(shared, job, now_us);
        }
        run_clients(shared, now_us);
        wake_owners(shared);
    }
    while (!LIST_EMPTY(&shared->clients)) {
        remove_client(LIST_FIRST(&shared->clients));
    }
    wake_owners(shared);
    return NULL;
}

bool gate_shared_open(struct gate *gate)
{
    struct gate_shared *shared = kv_alloc(sizeof *shared);
    *shared = (struct gate_shared){.gate = gate,
                                   .wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
                                   .mutex = PTHREAD_MUTEX_INITIALIZER,
                                   .windows_mutex = PTHREAD_MUTEX_INITIALIZER,
                                   .descriptors = gate_share_of(gate, /* account */ NULL)};
    STAILQ_INIT(&shared->queued);
    STAILQ_INIT(&shared->finished);
    if (shared->wake < 0 || pthread_create(&shared->thread, NULL, run, shared) != 0) {
        close(shared->wake);
        kv_free(shared);
        return false;
    }
    gate->shared = shared;
    return true;
}

uint32_t gate_shared_partitions(const struct gate *gate)
{
    return gate->shared->partitions;
}

void gate_shared_close(struct gate *gate)
{
    struct gate_shared *shared = gate->shared;
    if (shared == NULL) {
        return;
    }
    pthread_mutex_lock(&shared->mutex);
    shared->stopping = true;
    pthread_mutex_unlock(&shared->mutex);
    (void)eventfd_write(shared->wake, 1);
    pthread_join(shared->thread, NULL);
    gate_share_close(&shared->descriptors);
    close(shared->wake);
    kv_buffer_close(&shared->polled);
    kv_free(shared);
    gate->shared = NULL;
}
