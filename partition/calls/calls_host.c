/* SPDX-License-Identifier: Apache-2.0 */
/* calls_host: see the header. One mutex guards all lists; a latch is never taken under it. */
#include "partition/calls/calls_host.h"

#include <sys/eventfd.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>
#include <xxhash.h>

#include "multicast/base/clock.h"
#include "multicast/base/note.h"
#include "multicast/file/resources.h"
#include "multicast/turns/turns_pool.h"
#include "multicast/wire/level.h"
#include "partition/calls/calls_crash.h"
#include "partition/calls/calls_modules.h"
#include "partition/calls/calls_probe.h"
#include "partition/calls/calls_run.h"
#include "partition/calls/calls_strikes.h"
#include "partition/command/borrowing.h"

/* Batches that run at a time, for each core and at most: a slow one must not hold up all other
 * tags. */
#define THREADS_PER_CORE 4
#define THREADS_MAX      64
/* The keeper looks at files and batches so often. Time is counted in its rounds: a process that was
 * stopped has not run. */
#define ROUNDS_PER_SECOND 4
#define KEEPERS           1U
#define LINE_BYTES        1024
/* A file that is missing is asked for several times a second. After this time nobody needs it. */
#define MISSING_NS UINT64_C(3000000000)
/* The test of a file may take as long as a call, but at least this long, because it also starts a
 * process. */
#define TEST_SECONDS_MIN 10
/* A lost file holds a batch of every tag that is called. The notes name only this many of them, the
 * oldest, so that the others fit. */
#define LACKING_NOTES_MAX 64

struct job {
    struct calls_batch *batch;
    struct calls_queue *queue;
    int bell_fd;
    uint32_t strikes;
    uint32_t rounds;       /* since it began, or since a call last returned */
    uint32_t runs;         /* the batch's, at the last round */
    struct file_error why; /* the reason for holding the job; "": no cause for an alarm */
    TAILQ_ENTRY(job) link;
};
TAILQ_HEAD(jobs, job);

struct calls_host {
    struct calls_host_settings settings;
    uint32_t cores;
    struct calls_modules modules;
    pthread_mutex_t loading;            /* for the thread that loads a file; taken before `mutex` */
    atomic_uint held_of[KV_GROUPS_MAX]; /* each group's jobs that have a `why` */
    pthread_mutex_t mutex;
    /* A thread has left, or a batch is back while a queue closes; or the keeper is to leave. */
    pthread_cond_t changed;
    struct calls_strikes strikes;
    struct jobs queued, running, held, done;
    uint32_t threads;
    bool keeps, closing, ending;
    bool suspect_runs; /* one with a strike: a second end must be known to be its doing */
    uint64_t calls, redone, batches[TURNS_VERIFY + 1];
    uint64_t ahead; /* batches of the mode `order` whose calls ran ahead */

    /* The node's thread alone has these. */
    uint32_t out, queues_out; /* batches that have not been taken back, and their queues */
    struct {
        uint64_t asked_ns;
        uint32_t count;
        struct wire_module of[WIRE_MODULES_MAX];
    } used; /* the files in use */
    struct {
        uint64_t hash, asked_ns;
    } missing;                   /* a file that a learner's log needs */
    struct wire_command command; /* scratch */
};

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
 * strikes as a batch does. The hash takes the place of the batch's clock. */
static void load_module(struct calls_host *host, uint64_t hash, struct file_error *why)
{
    const kv_timestamp name = {{hash}, KV_GROUP_ORACLE};
    pthread_mutex_lock(&host->mutex);
    const bool is_open =
        calls_strikes_open(&host->strikes, host->modules.own.text, why) == STATUS_OK;
    const bool may_load = is_open && calls_strikes_of(&host->strikes, name) < CALLS_STRIKES_MAX;
    const uint32_t slot = may_load ? calls_strikes_begin(&host->strikes, name) : 0;
    pthread_mutex_unlock(&host->mutex);
    if (may_load) {
        (void)calls_modules_find(&host->modules, hash);
        pthread_mutex_lock(&host->mutex);
        calls_strikes_end(&host->strikes, slot);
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
    if (calls_strikes_open(&host->strikes, host->modules.own.text, why) != STATUS_OK) {
        return false;
    }
    job->strikes = calls_strikes_of(&host->strikes, job->batch->timestamp);
    if (job->strikes >= CALLS_STRIKES_MAX) {
        (void)file_fail(why, STATUS_INVALID,
                        "crashed this node twice and is quarantined; its tag is blocked until "
                        "'kvctl procedures skip'");
        return false;
    }
    return job->strikes == 0 || !host->suspect_runs;
}

/* Under the mutex, which it lets go meanwhile. */
static void run(struct calls_host *host, struct job *job, const struct calls_setting *setting)
{
    struct calls_batch *batch = job->batch;
    const uint32_t slot = calls_strikes_begin(&host->strikes, batch->timestamp);
    host->suspect_runs = host->suspect_runs || job->strikes > 0;
    set_why(job, &(struct file_error){""});
    pthread_mutex_unlock(&host->mutex);
    batch->cores = host->cores;
    batch->in_order =
        batch->in_order || (host->settings.checks && batch->plan.mode == TURNS_VERIFY);
    calls_run(batch, setting);
    if (host->settings.checks) {
        run_again(host, job, *setting);
    }
    pthread_mutex_lock(&host->mutex);
    host->suspect_runs = host->suspect_runs && job->strikes == 0;
    calls_strikes_end(&host->strikes, slot);
    host->calls += batch->plan.count;
    host->ahead += batch->ran_ahead;
    host->redone += batch->redone || batch->in_order;
    host->batches[batch->plan.count == 1 && batch->plan.mode != TURNS_VERIFY ? TURNS_ORDER
                                                                             : batch->plan.mode]++;
}

/* A small machine has two lanes for each core, as in the other modes, because calls may wait for
 * the disk. [RA5] A faulty procedure may crash on a state that log order would not show it. */
static uint32_t lanes_for(const struct calls_host *host, const struct job *job)
{
    return job->strikes > 0 ? 1 : MAX(host->cores, MIN(2 * host->cores, TURNS_WIDTH_MAX));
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
        setting.lanes = lanes_for(host, job);
        run(host, job, &setting);
        return true;
    }
    if (why.text[0] != '\0' && strcmp(why.text, job->why.text) != 0) {
        raise_alarm(host, job->batch, why.text);
    }
    set_why(job, &why);
    return cancelled;
}

static void work(void *context)
{
    struct calls_host *host = context;
    struct job *job;
    pthread_mutex_lock(&host->mutex);
    while ((job = TAILQ_FIRST(&host->queued)) != NULL) {
        TAILQ_REMOVE(&host->queued, job, link);
        TAILQ_INSERT_TAIL(&host->running, job, link);
        const bool done = serve(host, job);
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

static uint32_t threads_max(const struct calls_host *host)
{
    return MIN(THREADS_PER_CORE * host->cores, THREADS_MAX);
}

/* Under the mutex. True: the caller starts a thread. */
static bool wants_thread(struct calls_host *host)
{
    const bool wants = !TAILQ_EMPTY(&host->queued) && host->threads < threads_max(host);
    host->threads += wants;
    return wants;
}

/* ---- The keeper ---- */

/* The limit is for a call that never returns. How many calls a batch has, and how often they run,
 * is not the procedure's fault. */
static void look_at_batches(struct calls_host *host)
{
    struct job *job;
    TAILQ_FOREACH(job, &host->running, link)
    {
        const uint32_t runs = job->batch->runs;
        job->rounds = runs == job->runs ? job->rounds + 1 : 0;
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
static void begin_keeping(struct calls_host *host, bool needs_files)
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
    calls_strikes_close(&ending->strikes);
    calls_modules_close(&ending->modules);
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
    begin_keeping(host, procedures->module_count > 0);
    return worst;
}

bool calls_host_has(struct calls_host *host, const struct wire_procedures *procedures)
{
    return ask_for_used(host, procedures) == CALLS_USABLE;
}

bool calls_host_is_unfit(struct calls_host *host, kv_group_id group,
                         const struct wire_procedures *procedures)
{
    return ask_for_used(host, procedures) == CALLS_LACKING || host->held_of[group.value] > 0;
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
    begin_keeping(host, true);
    return has;
}

/* ---- Notes ---- */

typedef void note_function(struct kv_buffer *notes, const char *format, ...);

/* `name` is "" for a file that only the log needs. */
static void note_problem(uint64_t hash, const char *name, const struct file_error *cause,
                         note_function *note, struct kv_buffer *ret)
{
    const bool used = name[0] != '\0';
    const char *subject = used ? "the procedure file " : "a procedure file that its log needs";
    if (cause->text[0] != '\0') {
        note(ret,
             "problem.procedure_missing=it cannot load %s%s (version %016" PRIx64
             "), so it cannot run calls and its new replicas do not vote: %s",
             subject, name, hash, cause->text);
        return;
    }
    note(ret,
         "problem.procedure_missing=it lacks %s%s, so it cannot run calls and its new replicas "
         "do not vote; copy " CALLS_DIRECTORY "/%016" PRIx64
         ".so from the data directory of another node into this node's --procedures directory%s",
         subject, name, hash,
         used ? "; if that version is lost, run 'kvctl procedures use' with another one, or drop "
                "the file"
              : ", or run 'kvctl checkpoint' to shorten the log");
}

static bool is_recent(uint64_t asked_ns)
{
    return asked_ns != 0 && kv_monotonic_ns() - asked_ns <= MISSING_NS;
}

static void note_missing(struct calls_host *host, note_function *note, struct kv_buffer *ret)
{
    const uint32_t count = is_recent(host->used.asked_ns) ? host->used.count : 0;
    bool has_problem = false;
    struct file_error cause;
    for (const struct wire_module *used = host->used.of; used < host->used.of + count; used++) {
        if (calls_modules_ask(&host->modules, used->hash, &cause) != CALLS_LACKING) {
            continue;
        }
        note(ret, NOTE_MODULE_MISSING "%s=%" PRIu64, used->name, used->hash);
        if (!has_problem) {
            note_problem(used->hash, used->name, &cause, note, ret);
        }
        has_problem = true;
    }
    if (!has_problem && is_recent(host->missing.asked_ns) &&
        calls_modules_ask(&host->modules, host->missing.hash, &cause) == CALLS_LACKING) {
        note_problem(host->missing.hash, "", &cause, note, ret);
    }
}

static void note_files(struct calls_host *host, uint16_t level, note_function *note,
                       struct kv_buffer *ret)
{
    struct calls_files files;
    uint32_t unusable = 0;
    calls_modules_files(&host->modules, &files);
    if (host->settings.directory != NULL) {
        note(ret, NOTE_MODULE_LOOKS "=%" PRIu64, files.looks);
    }
    if (files.skipped > 0) {
        note(ret,
             NOTE_MODULE_LIMIT
             "=its --procedures directory has %u files, and a node reads at most %d; "
             "remove those that are not in use",
             files.count + files.skipped, CALLS_FILES_MAX);
    }
    for (uint32_t i = 0; i < files.count; i++) {
        struct calls_file *file = &files.of[i];
        if (file->hash != 0 && file->level > MAX(level, WIRE_LEVEL_FIRST)) {
            file->hash = 0;
            (void)file_fail(&file->text, STATUS_INVALID,
                            "it uses " CALLS_NEWER_FUNCTIONS ", which requires feature level %u; "
                            "upgrade all nodes first",
                            (unsigned)file->level);
        }
        note(ret, NOTE_MODULE "%s=%" PRIu64 " %s", file->name, file->hash,
             file->is_untested ? NOTE_MODULE_UNTESTED : file->text.text);
        if (file->hash == 0) {
            note(ret, NOTE_MODULE_UNUSABLE "=%s", unusable++, file->name);
        } else if (file->imports[0] != '\0') {
            note(ret, NOTE_MODULE_IMPORTS "%s=%s", file->name, file->imports);
        }
    }
}

/* The oldest batches that lack a file, in order. All replicas agree on the first of a group. */
struct lacking_batches {
    uint32_t count;
    struct lacking_batch {
        const struct calls_batch *batch;
        uint64_t hash;
    } of[LACKING_NOTES_MAX + 1];
};

static bool is_older(const struct calls_batch *batch, const struct calls_batch *other)
{
    return kv_timestamp_compare(batch->timestamp, other->timestamp) < 0;
}

/* This does not rely on the job's `why`, so that `kvctl procedures skip` sees a tag's next batch as
 * soon as it is queued. */
static void add_if_lacking(struct calls_host *host, const struct calls_batch *batch,
                           struct lacking_batches *lacking)
{
    const struct wire_plan *plan = &batch->plan;
    uint32_t m = 0;
    while (m < plan->module_count &&
           calls_modules_ask(&host->modules, plan->modules[m], NULL) != CALLS_LACKING) {
        m++;
    }
    if (m == plan->module_count) {
        return;
    }
    uint32_t at = lacking->count;
    for (; at > 0 && is_older(batch, lacking->of[at - 1].batch); at--) {
        lacking->of[at] = lacking->of[at - 1];
    }
    lacking->of[at] = (struct lacking_batch){batch, plan->modules[m]};
    lacking->count = MIN(lacking->count + 1, LACKING_NOTES_MAX);
}

static uint64_t hash_of_tag(const struct calls_batch *batch)
{
    return XXH3_64bits(batch->tag.data, batch->tag.size);
}

/* Under the mutex. */
static void note_held(struct calls_host *host, note_function *note, struct kv_buffer *ret)
{
    const struct jobs *const lists[] = {&host->held, &host->queued, &host->running};
    struct lacking_batches lacking = {0};
    const struct job *oldest = NULL;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        const struct job *job;
        TAILQ_FOREACH(job, lists[i], link)
        {
            const struct calls_batch *batch = job->batch;
            if (batch->cancelled) {
                continue;
            }
            if (job->why.text[0] != '\0' && (oldest == NULL || is_older(batch, oldest->batch))) {
                oldest = job;
            }
            if (job->strikes >= CALLS_STRIKES_MAX) {
                note(ret, NOTE_ASIDE "=%" PRIu64 " %u", hash_of_tag(batch),
                     batch->timestamp.clock.value, (unsigned)batch->timestamp.group.value);
            }
            add_if_lacking(host, batch, &lacking);
        }
    }
    if (oldest != NULL) {
        note(ret, NOTE_CALLS_ALARM "=a batch of calls (see the node's log) %s", oldest->why.text);
    }
    for (uint32_t i = 0; i < lacking.count; i++) {
        const struct calls_batch *batch = lacking.of[i].batch;
        note(ret, NOTE_LACKING "=%" PRIu64 " %u %" PRIu64, hash_of_tag(batch),
             batch->timestamp.clock.value, (unsigned)batch->timestamp.group.value,
             lacking.of[i].hash);
    }
}

void calls_host_notes(struct calls_host *host, uint16_t level,
                      void (*note)(struct kv_buffer *notes, const char *format, ...),
                      struct kv_buffer *ret)
{
    begin_keeping(host, false);
    note_missing(host, note, ret);
    pthread_mutex_lock(&host->mutex);
    note_held(host, note, ret);
    if (host->calls > 0) {
        note(ret,
             NOTE_CALLS "=%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64,
             host->calls, host->redone, host->batches[TURNS_ORDER], host->batches[TURNS_DECLARED],
             host->batches[TURNS_TURNS], host->batches[TURNS_VERIFY]);
    }
    if (host->keeps) {
        const struct turns_pool_size pool = turns_pool_size();
        note(ret, NOTE_CALL_THREADS "=%u %u %" PRIu64, pool.threads - MIN(pool.threads, KEEPERS),
             pool.busy - MIN(pool.busy, KEEPERS), host->ahead);
    }
    pthread_mutex_unlock(&host->mutex);
    note_files(host, level, note, ret);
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
    host->queues_out += queue->out++ == 0;
    host->out++;
    begin_keeping(host, true);
    pthread_mutex_lock(&host->mutex);
    TAILQ_INSERT_TAIL(&host->queued, job, link);
    const bool starts = wants_thread(host);
    pthread_mutex_unlock(&host->mutex);
    if (starts) {
        turns_pool_run(work, host);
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
