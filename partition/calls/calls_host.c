/* SPDX-License-Identifier: Apache-2.0 */
/* calls_host: see the header. One mutex guards all lists; a latch is never taken under it. */
#include "partition/calls/calls_host.h"

#include <sys/eventfd.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "multicast/base/clock.h"
#include "multicast/file/resources.h"
#include "multicast/turns/turns_pool.h"
#include "partition/calls/calls_crash.h"
#include "partition/calls/calls_host_internal.h"
#include "partition/calls/calls_probe.h"
#include "partition/calls/calls_process.h"
#include "partition/calls/calls_result.h"
#include "partition/calls/calls_run.h"
#include "partition/command/borrowing.h"

/* Batches that run at a time, for each core, by default: a slow one must not hold up all other
 * tags. */
#define THREADS_PER_CORE 4
/* The keeper looks at files and batches so often. Time is counted in its rounds: a process that was
 * stopped has not run. */
#define ROUNDS_PER_SECOND 4
#define LINE_BYTES        1024
/* The test of a file may take as long as a call, but at least this long, because it also starts a
 * process. */
#define TEST_SECONDS_MIN 10
/* [LP11] An offender's batch that is shorter has delayed nobody. */
#define REST_NS_MIN UINT64_C(100000000)
/* [LP3] A new table of programs reaches a node well within this time. */
#define TABLE_NS UINT64_C(10000000000)

static void raise_alarm(const struct calls_host *host, const struct calls_batch *batch,
                        const char *why)
{
    const kv_slice first = batch->calls[0].asked.procedure;
    char line[LINE_BYTES];
    snprintf(line, sizeof line, "group %u: ALARM: a batch of %u calls on %.*s, '%.*s' first, %s",
             (unsigned)batch->group.value, batch->plan.count, (int)batch->tag.size,
             (const char *)batch->tag.data, (int)first.size, (const char *)first.data, why);
    host->settings.report(line, NULL);
}

static uint32_t threads_max(const struct calls_host *host)
{
    const uint32_t fixed = host->settings.workers;
    return fixed != 0 ? fixed : MIN(THREADS_PER_CORE * host->cores, KV_WORKERS_MAX);
}

/* ---- On the threads of batches ---- */

/* Under the mutex. */
static void set_why(struct job *job, const struct file_error *why)
{
    const unsigned change = (unsigned)(why->text[0] != '\0') - (unsigned)(job->why.text[0] != '\0');
    job->queue->held += change;
    job->queue->host->held_of[job->batch->group.value] += change;
    job->why = *why;
}

static void run_again(const struct calls_host *host, const struct job *job,
                      struct calls_setting setting)
{
    struct calls_batch *batch = job->batch;
    struct kv_buffer first = batch->outcome;
    batch->outcome = (struct kv_buffer){0};
    setting.dawdles = true;
    calls_run(batch, &setting);
    if (!kv_slice_equal(kv_buffer_slice(&first), kv_buffer_slice(&batch->outcome)) &&
        !batch->cancelled) {
        raise_alarm(host, batch,
                    "gave a different result when run again, so it FAILED; see what kv_procedure.h "
                    "forbids");
        kv_buffer_clear(&batch->outcome);
    }
    kv_buffer_close(&first);
}

/* [Q8, Q10] A file that has passed its test may still end the node that loads it, so loading gets
 * crash records as a batch does. The hash takes the place of the batch's clock. */
static void load_module(struct calls_host *host, uint64_t hash, struct file_error *why)
{
    const kv_timestamp name = {{hash}, KV_GROUP_ORACLE};
    pthread_mutex_lock(&host->mutex);
    const bool is_open =
        calls_crashes_open(&host->crashes, host->modules.own.text, why) == STATUS_OK;
    const bool may_load = is_open && calls_crashes_of(&host->crashes, name) < CALLS_CRASHES_MAX;
    const uint32_t slot = may_load ? calls_crashes_begin(&host->crashes, name) : 0;
    pthread_mutex_unlock(&host->mutex);
    if (may_load) {
        (void)calls_modules_find(&host->modules, hash);
        pthread_mutex_lock(&host->mutex);
        calls_crashes_end(&host->crashes, slot);
        pthread_mutex_unlock(&host->mutex);
    } else if (is_open) {
        calls_modules_reject(&host->modules, hash,
                             "loading it has ended this node twice; check its constructors");
    }
}

/* NULL: the file is lacking or untested, or `why` is set. */
static const kv_procedure *find_module(struct calls_host *host, uint64_t hash,
                                       const char **ret_name, struct file_error *why)
{
    const kv_procedure *procedures = calls_modules_loaded(&host->modules, hash, ret_name);
    if (procedures != NULL || calls_modules_ask(&host->modules, hash, NULL) != CALLS_USABLE) {
        return procedures;
    }
    pthread_mutex_lock(&host->loading);
    if (calls_modules_loaded(&host->modules, hash, ret_name) == NULL) {
        load_module(host, hash, why);
    }
    pthread_mutex_unlock(&host->loading);
    return calls_modules_loaded(&host->modules, hash, ret_name);
}

static void explain_lack(const struct calls_batch *batch, uint64_t hash,
                         const struct file_error *cause, struct file_error *ret)
{
    struct file_error remedy;
    if (cause->text[0] == '\0') {
        (void)file_fail(&remedy, STATUS_NOT_FOUND,
                        "copy " CALLS_DIRECTORY "/%016" PRIx64 ".so from another node's data "
                        "directory into this node's --procedures directory",
                        hash);
    } else {
        (void)file_fail(&remedy, STATUS_INVALID,
                        "version %016" PRIx64
                        " cannot be used: %.200s; correct that, and restart the node",
                        hash, cause->text);
    }
    (void)file_fail(ret, STATUS_NOT_FOUND,
                    "is waiting for a procedure file: %s; if no node can run it, use another "
                    "version or drop the file, and run: kvctl procedures skip '%.*s'",
                    remedy.text, (int)batch->tag.size, (const char *)batch->tag.data);
}

/* A batch waits for the test of a file without an alarm. */
static bool find_modules(struct calls_host *host, const struct calls_batch *batch,
                         struct calls_setting *ret, struct file_error *why)
{
    for (uint32_t i = 0; i < batch->plan.module_count; i++) {
        const uint64_t hash = batch->plan.modules[i];
        struct file_error cause;
        ret->modules[i] = find_module(host, hash, &ret->files[i], why);
        if (ret->modules[i] != NULL) {
            continue;
        }
        if (calls_modules_ask(&host->modules, hash, &cause) == CALLS_LACKING) {
            explain_lack(batch, hash, &cause, why);
        }
        return false;
    }
    return true;
}

static bool may_run(struct calls_host *host, struct job *job, struct file_error *why)
{
    if (calls_crashes_open(&host->crashes, host->modules.own.text, why) != STATUS_OK) {
        return false;
    }
    job->crashes = calls_crashes_of(&host->crashes, job->batch->timestamp);
    if (job->crashes >= CALLS_CRASHES_MAX) {
        (void)file_fail(why, STATUS_INVALID,
                        "crashed this node twice and is quarantined; its tag is blocked until "
                        "'kvctl procedures skip'");
        return false;
    }
    return job->crashes == 0 || !host->suspect_runs;
}

/* Under the mutex, which it lets go meanwhile. */
static void run(struct calls_host *host, struct job *job, const struct calls_setting *setting)
{
    struct calls_batch *batch = job->batch;
    const uint32_t slot = calls_crashes_begin(&host->crashes, batch->timestamp);
    host->suspect_runs = host->suspect_runs || job->crashes > 0;
    set_why(job, &(struct file_error){""});
    batch->cores = MIN(host->cores, threads_max(host));
    pthread_mutex_unlock(&host->mutex);
    batch->in_order =
        batch->in_order || (host->settings.checks && batch->plan.mode == TURNS_VERIFY);
    calls_run(batch, setting);
    if (host->settings.checks) {
        run_again(host, job, *setting);
    }
    pthread_mutex_lock(&host->mutex);
    host->suspect_runs = host->suspect_runs && job->crashes == 0;
    calls_crashes_end(&host->crashes, slot);
    host->calls += batch->plan.count;
    host->ahead += batch->ran_ahead;
    host->redone += batch->redone || batch->in_order;
    host->batches[batch->plan.count == 1 && batch->plan.mode != TURNS_VERIFY ? TURNS_ORDER
                                                                             : batch->plan.mode]++;
}

/* A small machine has two workers for each core, as in the other modes, because calls may wait for
 * the disk. [RA5] A faulty procedure may crash on a state that log order would not show it. */
static uint32_t workers_for(const struct calls_host *host, const struct job *job)
{
    const struct wire_plan *plan = &job->batch->plan;
    const uint32_t workers =
        job->crashes > 0 ? 1 : MAX(host->cores, MIN(2 * host->cores, TURNS_WIDTH_MAX));
    const uint32_t fixed = host->settings.workers;
    const uint32_t left = fixed - MIN(fixed, host->threads + host->lent_workers);
    const uint32_t usable = plan->mode == TURNS_ORDER && plan->width > 1 ? plan->count : 1;
    return fixed == 0 ? workers : MIN(MIN(workers, usable), 1 + left);
}

static bool calls_offender(const struct calls_host *host, const struct calls_batch *batch)
{
    for (uint32_t i = 0; i < batch->plan.count; i++) {
        if (calls_programs_is_offender(host->programs, batch->calls[i].asked.procedure)) {
            return true;
        }
    }
    return false;
}

/* Run a batch of Lua procedures, as serve does. It cannot harm the node, so it needs no crash
 * records, and it need not give the same result twice. */
static bool serve_lua(struct calls_host *host, struct job *job)
{
    struct calls_batch *batch = job->batch;
    const struct calls_setting setting = {
        .latch = &job->queue->latch,
        .lacks_space = &job->queue->lacks_space,
        .is_secured = job->queue->is_secured,
        .programs = host->programs,
        .table = calls_programs_hold(host->programs, batch->plan.programs.version)};
    struct file_error why = {""};
    if (setting.table == NULL && kv_monotonic_ns() - job->added_ns > TABLE_NS) {
        (void)file_fail(&why, STATUS_NOT_FOUND,
                        "is waiting for the current Lua programs; check that this node reaches the "
                        "oracle's leader");
        if (job->why.text[0] == '\0') {
            raise_alarm(host, batch, why.text);
        }
    }
    set_why(job, &why);
    if (setting.table == NULL) {
        return batch->cancelled;
    }
    const bool was_offending = calls_offender(host, batch);
    const uint64_t began_ns = kv_monotonic_ns();
    host->lua_threads++;
    host->offending_threads += was_offending;
    batch->cores = MIN(host->cores, threads_max(host));
    pthread_mutex_unlock(&host->mutex);
    if (batch->first != NULL) { /* [FR3] A wait for a process must not outdate the results. */
        batch->timestamp.clock.value += (began_ns - job->added_ns) / 1000;
    }
    calls_run(batch, &setting);
    calls_programs_release(host->programs, setting.table);
    pthread_mutex_lock(&host->mutex);
    host->lua_threads--;
    host->offending_threads -= was_offending;
    const uint64_t now_ns = kv_monotonic_ns();
    bool has_offended = false; /* [FR8] The node notes that only later. */
    for (uint32_t i = 0; batch->first != NULL && i < batch->plan.count; i++) {
        has_offended |= batch->first->ends[i].has_offended;
    }
    if (now_ns - began_ns > REST_NS_MIN && (has_offended || calls_offender(host, batch))) {
        host->offenders_rest_until_ns =
            MAX(host->offenders_rest_until_ns, now_ns + (now_ns - began_ns));
    }
    job->bytes = batch->first != NULL ? batch->first->results.size : batch->outcome.size;
    job->queue->done_bytes += job->bytes;
    host->calls += batch->plan.count;
    host->batches[TURNS_ORDER]++;
    return true;
}

/* Run a job, or return false if it must be held. The caller holds the host's mutex. */
static bool serve(struct calls_host *host, struct job *job)
{
    struct calls_setting setting = {.latch = &job->queue->latch};
    struct file_error why = {""};
    job->rounds = 0;
    pthread_mutex_unlock(&host->mutex);
    const bool cancelled = job->batch->cancelled;
    const bool found = !cancelled && find_modules(host, job->batch, &setting, &why);
    pthread_mutex_lock(&host->mutex);
    if (found && may_run(host, job, &why)) {
        setting.workers = workers_for(host, job);
        const uint32_t lent = host->settings.workers == 0 ? 0 : setting.workers - 1;
        host->lent_workers += lent;
        run(host, job, &setting);
        host->lent_workers -= lent;
        return true;
    }
    if (why.text[0] != '\0' && strcmp(why.text, job->why.text) != 0) {
        raise_alarm(host, job->batch, why.text);
    }
    set_why(job, &why);
    return cancelled;
}

static bool has_free_process(const struct calls_host *host)
{
    return host->lua_threads < host->lua_threads_max;
}

/* [LP22] No batch begins while too many results wait for the log. */
static bool is_full(const struct calls_queue *queue)
{
    return queue->done_bytes + queue->kept_bytes > CALLS_FINISHED_BYTES_MAX;
}

/* Under the mutex. [LP12] A Lua batch waits for a process without taking a thread. [LP11] A resting
 * offender's batch runs only if no other can, and only if that leaves a process for others.
 * Otherwise a round of the keeper ends its rest. */
static struct job *next_job(const struct calls_host *host)
{
    const bool may_offend = host->offending_threads < MAX(1, host->lua_threads_max / 2);
    struct job *resting = NULL;
    struct job *job;
    TAILQ_FOREACH(job, &host->queued, link)
    {
        if (job->batch->is_lua && !has_free_process(host)) {
            continue;
        }
        if (job->batch->is_lua && !job->batch->cancelled && is_full(job->queue)) {
            job->queue->is_stopped = true;
            continue;
        }
        if (!job->batch->is_lua || !calls_offender(host, job->batch) ||
            (may_offend && kv_monotonic_ns() >= host->offenders_rest_until_ns)) {
            return job;
        }
        resting = resting == NULL && may_offend && host->lua_threads_max > 1 ? job : resting;
    }
    return resting;
}

static bool can_check(const struct calls_host *host)
{
    return calls_programs_has_work(host->programs) && has_free_process(host) && !host->ending;
}

/* Under the mutex, which it lets go meanwhile. */
static void check_program(struct calls_host *host)
{
    host->lua_threads++;
    pthread_mutex_unlock(&host->mutex);
    calls_programs_work(host->programs);
    pthread_mutex_lock(&host->mutex);
    host->lua_threads--;
}

/* Under the mutex. True: the caller starts a thread. */
static bool wants_thread(struct calls_host *host)
{
    const bool wants = (next_job(host) != NULL || can_check(host)) &&
                       host->threads + host->lent_workers < threads_max(host);
    host->threads += wants;
    return wants;
}

/* Run a job as serve does, and count its times. */
static bool serve_and_count(struct calls_host *host, struct job *job)
{
    const uint64_t began_ns = kv_monotonic_ns();
    const bool done = job->batch->is_lua ? serve_lua(host, job) : serve(host, job);
    if (done) {
        host->finished++;
        host->wait_ns += began_ns - job->added_ns;
        host->work_ns += kv_monotonic_ns() - began_ns;
    }
    return done;
}

static void work(void *context)
{
    struct calls_host *host = context;
    pthread_mutex_lock(&host->mutex);
    while (host->threads <= threads_max(host) && (can_check(host) || next_job(host) != NULL)) {
        if (can_check(host)) {
            check_program(host);
        }
        struct job *job = next_job(host);
        if (job == NULL) {
            continue;
        }
        TAILQ_REMOVE(&host->queued, job, link);
        TAILQ_INSERT_TAIL(&host->running, job, link);
        if (host->settings.workers != 0 && wants_thread(host)) { /* Workers may have come back. */
            turns_pool_run(work, host);
        }
        const bool done = serve_and_count(host, job);
        TAILQ_REMOVE(&host->running, job, link);
        TAILQ_INSERT_TAIL(done ? &host->done : &host->held, job, link);
        if (done && atomic_fetch_add(&job->queue->done, 1) == 0) {
            (void)eventfd_write(job->bell_fd, 1);
        }
        if (host->closing) {
            pthread_cond_broadcast(&host->changed);
        }
    }
    host->threads--;
    if (host->ending) {
        pthread_cond_broadcast(&host->changed);
    }
    pthread_mutex_unlock(&host->mutex);
}

/* ---- The keeper ---- */

/* The limit is for a call that never returns. How many calls a batch has, and how often they run,
 * is not the procedure's fault. A Lua call has limits of its own, which end only that call. */
static void look_at_batches(struct calls_host *host)
{
    struct job *job;
    TAILQ_FOREACH(job, &host->running, link)
    {
        const uint32_t runs = job->batch->runs;
        job->rounds = runs == job->runs && !job->batch->is_lua ? job->rounds + 1 : 0;
        job->runs = runs;
        if (job->rounds > ROUNDS_PER_SECOND * host->settings.seconds) {
            raise_alarm(host, job->batch, "exceeded its time limit, so the node exits");
            _exit(CALLS_EXIT_ENDLESS);
        }
    }
}

static void retry_held(struct calls_host *host)
{
    TAILQ_CONCAT(&host->queued, &host->held, link);
    if (wants_thread(host)) {
        turns_pool_run(work, host);
    }
}

/* Under the mutex. */
static void sleep_until(struct calls_host *host, uint64_t at_ns)
{
    const struct timespec at = {(time_t)(at_ns / 1000000000), (long)(at_ns % 1000000000)};
    while (!host->ending && pthread_cond_timedwait(&host->changed, &host->mutex, &at) ==
                                0) { /* the signal was for another thread */
    }
}

static void keep(void *context)
{
    struct calls_host *host = context;
    const struct calls_modules_settings settings = {
        .directory = host->settings.directory,
        .seconds = MAX(host->settings.seconds, TEST_SECONDS_MIN),
        .logs_imports = host->settings.checks,
        .report = host->settings.report};
    uint64_t round_ns = 0;
    pthread_mutex_lock(&host->mutex);
    while (!host->ending) {
        pthread_mutex_unlock(&host->mutex);
        const bool is_round = kv_monotonic_ns() >= round_ns;
        if (is_round) {
            calls_modules_scan(&host->modules, &settings);
            calls_programs_tick(host->programs, kv_monotonic_ns());
        }
        const struct calls_tests tests = calls_modules_test(&host->modules, &settings);
        const uint64_t now_ns = kv_monotonic_ns();
        pthread_mutex_lock(&host->mutex);
        if (is_round) {
            round_ns = now_ns + 1000000000 / ROUNDS_PER_SECOND;
            look_at_batches(host);
        }
        if (is_round || tests.has_ended) {
            retry_held(host);
        }
        sleep_until(host, tests.are_running ? now_ns + CALLS_PROBE_POLL_MS * UINT64_C(1000000)
                                            : round_ns);
    }
    host->keeps = false;
    pthread_cond_broadcast(&host->changed);
    pthread_mutex_unlock(&host->mutex);
}

/* A node without procedures has no keeper. */
void calls_host_begin_keeping(struct calls_host *host, bool needs_files)
{
    if (host->keeps || (!needs_files && host->settings.directory == NULL)) {
        return;
    }
    calls_crash_watch();
    host->keeps = true;
    turns_pool_run(keep, host);
}

/* ---- On the node's thread ---- */

struct calls_host *calls_host_new(const struct calls_host_settings *settings)
{
    struct calls_host *host = kv_alloc_zero(1, sizeof *host);
    pthread_condattr_t monotonic;
    host->settings = *settings;
    host->settings.seconds = settings->seconds == 0 ? CALLS_SECONDS : settings->seconds;
    host->cores = resources_cores();
    host->processes_max = calls_processes_max(MIN(THREADS_PER_CORE * host->cores, KV_WORKERS_MAX),
                                              resources_memory_bytes());
    host->lua_threads_max = MIN(host->processes_max, threads_max(host));
    host->programs = calls_programs_new();
    calls_modules_open(&host->modules, settings->data_directory);
    pthread_mutex_init(&host->mutex, NULL);
    pthread_mutex_init(&host->loading, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&host->changed, &monotonic);
    pthread_condattr_destroy(&monotonic);
    TAILQ_INIT(&host->queued);
    TAILQ_INIT(&host->running);
    TAILQ_INIT(&host->held);
    TAILQ_INIT(&host->done);
    return host;
}

void calls_host_destroy(struct calls_host **host)
{
    struct calls_host *ending = *host;
    pthread_mutex_lock(&ending->mutex);
    ending->ending = true;
    pthread_cond_broadcast(&ending->changed);
    while (ending->keeps || ending->threads > 0) {
        pthread_cond_wait(&ending->changed, &ending->mutex);
    }
    pthread_mutex_unlock(&ending->mutex);
    pthread_cond_destroy(&ending->changed);
    pthread_mutex_destroy(&ending->mutex);
    pthread_mutex_destroy(&ending->loading);
    calls_crashes_close(&ending->crashes);
    calls_modules_close(&ending->modules);
    calls_programs_destroy(&ending->programs);
    kv_free(ending);
    *host = NULL;
}

/* Return the worst presence among the files in use. */
static enum calls_presence ask_for_used(struct calls_host *host,
                                        const struct wire_procedures *procedures)
{
    enum calls_presence worst = CALLS_USABLE;
    host->used.count = procedures->module_count;
    for (uint32_t i = 0; i < procedures->module_count; i++) {
        const enum calls_presence presence =
            calls_modules_ask(&host->modules, procedures->modules[i].hash, NULL);
        worst = worst == CALLS_LACKING || presence == CALLS_USABLE ? worst : presence;
        host->used.of[i] = procedures->modules[i];
    }
    if (procedures->module_count > 0) {
        host->used.asked_ns = kv_monotonic_ns();
    }
    calls_host_begin_keeping(host, procedures->module_count > 0);
    return worst;
}

bool calls_host_has(struct calls_host *host, const struct wire_procedures *procedures)
{
    return ask_for_used(host, procedures) == CALLS_USABLE;
}

bool calls_host_is_unfit(struct calls_host *host, kv_group_id group,
                         const struct wire_procedures *procedures)
{
    return ask_for_used(host, procedures) == CALLS_LACKING || host->held_of[group.value] > 0 ||
           calls_programs_is_unfit(host->programs);
}

void calls_host_set_programs(struct calls_host *host, const struct wire_programs *table)
{
    if (!calls_programs_set(host->programs, table)) {
        return;
    }
    calls_host_begin_keeping(host, table->count > 0);
    pthread_mutex_lock(&host->mutex);
    retry_held(host);
    pthread_mutex_unlock(&host->mutex);
}

void calls_host_note_limit(struct calls_host *host, kv_slice procedure, kv_slice why)
{
    calls_programs_on_limit(host->programs, procedure, why);
}

struct calls_check calls_host_check(struct calls_host *host, struct wire_program program)
{
    const struct calls_check check = calls_programs_check(host->programs, program);
    calls_host_begin_keeping(host, true);
    pthread_mutex_lock(&host->mutex);
    const bool starts = can_check(host) && wants_thread(host);
    pthread_mutex_unlock(&host->mutex);
    if (starts) {
        turns_pool_run(work, host);
    }
    return check;
}

/* Return whether the command is a batch, and if so its plan. */
static bool find_plan(const struct wire_command *command, struct wire_plan *ret)
{
    if (wire_command_borrows(command)) {
        kv_slice keys[KV_BATCH_KEYS_MAX];
        struct wire_borrowing_plan plan = {.spared.keys = keys};
        wire_borrowing_plan_decode(command->steps[WIRE_BORROWING_PLAN].value, &plan);
        *ret = plan.batch;
        return true;
    }
    return command->op == WIRE_OP_CLOSE && wire_plan_decode(command->values[0], ret);
}

bool calls_host_can_run(struct calls_host *host, kv_slice command)
{
    struct wire_plan plan;
    bool has = true;
    if (wire_command_decode(command, &host->command) != STATUS_OK ||
        !find_plan(&host->command, &plan)) {
        return true;
    }
    for (uint32_t i = 0; i < plan.module_count; i++) {
        const enum calls_presence presence =
            calls_modules_ask(&host->modules, plan.modules[i], NULL);
        has = has && presence == CALLS_USABLE;
        if (presence == CALLS_LACKING) {
            host->missing.hash = plan.modules[i];
            host->missing.asked_ns = kv_monotonic_ns();
        }
    }
    calls_host_begin_keeping(host, true);
    return has;
}

struct wire_workers_reply calls_host_workers(struct calls_host *host,
                                             struct wire_workers_request request)
{
    pthread_mutex_lock(&host->mutex);
    if (request.change != WIRE_WORKERS_SHOW) {
        host->settings.workers = request.change == WIRE_WORKERS_SET ? request.workers : 0;
        host->lua_threads_max = MIN(host->processes_max, threads_max(host));
        retry_held(host);
    }
    const uint32_t used = host->threads + host->lent_workers;
    const uint32_t most = threads_max(host);
    const struct wire_workers_reply reply = {.workers = most,
                                             .automatic = host->settings.workers == 0,
                                             .state = used > most ? WIRE_WORKERS_FEWER
                                                      : used == most && !TAILQ_EMPTY(&host->queued)
                                                          ? WIRE_WORKERS_MORE
                                                      : used > 0 ? WIRE_WORKERS_STEADY
                                                                 : WIRE_WORKERS_IDLE,
                                             .jobs = host->finished,
                                             .out = host->out,
                                             .wait_us = host->wait_ns / 1000,
                                             .work_us = host->work_ns / 1000};
    pthread_mutex_unlock(&host->mutex);
    return reply;
}

/* ---- Queues ---- */

void calls_queue_open(struct calls_queue *queue, struct calls_host *host)
{
    *queue = (struct calls_queue){.host = host, .latch = PTHREAD_MUTEX_INITIALIZER};
}

uint32_t calls_queue_threads(const struct calls_queue *queue)
{
    const struct calls_host *host = queue->host;
    const uint32_t all = threads_max(host);
    const uint32_t share = all / (host->queues_out + (queue->out == 0));
    const uint32_t left = all - MIN(all, host->out - queue->out);
    return MAX(1, MAX(share, left)) + queue->held;
}

void calls_queue_add(struct calls_queue *queue, struct calls_batch *batch, int bell_fd)
{
    struct calls_host *host = queue->host;
    struct job *job = kv_alloc(sizeof *job);
    *job = (struct job){.batch = batch, .queue = queue, .bell_fd = bell_fd};
    job->added_ns = kv_monotonic_ns();
    host->queues_out += queue->out++ == 0;
    host->out++;
    calls_host_begin_keeping(host, true);
    pthread_mutex_lock(&host->mutex);
    TAILQ_INSERT_TAIL(&host->queued, job, link);
    const bool starts = wants_thread(host);
    pthread_mutex_unlock(&host->mutex);
    if (starts) {
        turns_pool_run(work, host);
    }
}

void calls_queue_keep(struct calls_queue *queue, size_t bytes)
{
    queue->kept_bytes = bytes;
    if (!queue->is_stopped || is_full(queue)) {
        return;
    }
    pthread_mutex_lock(&queue->host->mutex);
    queue->is_stopped = false;
    const bool starts = wants_thread(queue->host);
    pthread_mutex_unlock(&queue->host->mutex);
    if (starts) {
        turns_pool_run(work, queue->host);
    }
}

static struct calls_batch *take_from(struct jobs *jobs, struct calls_queue *queue)
{
    struct job *job = TAILQ_FIRST(jobs);
    while (job != NULL && job->queue != queue) {
        job = TAILQ_NEXT(job, link);
    }
    if (job == NULL) {
        return NULL;
    }
    struct calls_batch *batch = job->batch;
    TAILQ_REMOVE(jobs, job, link);
    queue->done_bytes -= job->bytes;
    set_why(job, &(struct file_error){""});
    kv_free(job);
    queue->host->queues_out -= --queue->out == 0;
    queue->host->out--;
    return batch;
}

struct calls_batch *calls_queue_take(struct calls_queue *queue)
{
    if (atomic_load(&queue->done) == 0) {
        return NULL;
    }
    pthread_mutex_lock(&queue->host->mutex);
    struct calls_batch *batch = take_from(&queue->host->done, queue);
    atomic_fetch_sub(&queue->done, 1);
    pthread_mutex_unlock(&queue->host->mutex);
    return batch;
}

void calls_queue_close(struct calls_queue *queue)
{
    struct calls_host *host = queue->host;
    if (queue->out == 0) {
        return;
    }
    pthread_mutex_lock(&host->mutex);
    host->closing = true;
    while (queue->out > 0) {
        struct calls_batch *batch = take_from(&host->done, queue);
        batch = batch != NULL ? batch : take_from(&host->held, queue);
        batch = batch != NULL ? batch : take_from(&host->queued, queue);
        if (batch != NULL) {
            calls_batch_free(batch);
            continue;
        }
        pthread_cond_wait(&host->changed, &host->mutex);
    }
    host->closing = false;
    pthread_mutex_unlock(&host->mutex);
}
