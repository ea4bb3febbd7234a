/* SPDX-License-Identifier: Apache-2.0 */
/* calls_programs: see the header. One mutex guards everything, and is never held while a process
 * runs. */
#include "partition/calls/calls_programs.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "multicast/base/assert.h"
#include "multicast/base/clock.h"
#include "partition/calls/calls_process.h"
#include "partition/calls/calls_scripts.h"
#include "partition/command/call.h"

/* This many files may wait for a check or for their caller. Another one waits for a place. */
#define CHECKS_MAX 4
/* A result that nobody has fetched for this long is dropped. */
#define RESULT_NS UINT64_C(5000000000)
/* [LP10] A node that cannot run programs tests again after this time. */
#define TEST_AGAIN_NS UINT64_C(2000000000)
/* [LP11] A procedure is reported after this many calls have met a limit, each within this time of
 * the one before. The node remembers the most recent procedures. */
#define OFFENCES_MIN  3
#define OFFENCE_NS    UINT64_C(60000000000)
#define OFFENDERS_MAX 8
#define WHY_BYTES     256

struct version {
    struct wire_programs table; /* first */
    uint32_t holders;
};

struct check {
    struct kv_buffer name, source; /* The place is free while it has no name. */
    uint64_t ended_ns;
    struct calls_check result;
};

struct offender {
    char name[WIRE_NAME_BYTES_MAX + 1], why[WHY_BYTES];
    uint64_t count, last_ns;
};

struct calls_programs {
    pthread_mutex_t mutex;
    struct calls_processes processes;
    struct version *current;
    struct check checks[CHECKS_MAX];
    uint32_t next_check;
    bool is_working, wants_test;
    uint64_t tested_ns;
    char unable[WHY_BYTES]; /* "": the node can run programs, or has not tried */
    atomic_bool has_work, is_unfit, has_offenders;
    struct offender offenders[OFFENDERS_MAX];
};

/* The checks take turns, so that none waits for ever. */
static struct check *waiting_check(struct calls_programs *programs)
{
    for (uint32_t i = 0; i < CHECKS_MAX; i++) {
        struct check *check = &programs->checks[(programs->next_check + i) % CHECKS_MAX];
        if (check->name.size > 0 && check->result.phase == CALLS_CHECK_RUNNING) {
            return check;
        }
    }
    return NULL;
}

/* Release the mutex after a change, and publish the answers that are read without it. */
static void publish(struct calls_programs *programs)
{
    programs->has_work =
        !programs->is_working && (programs->wants_test || waiting_check(programs) != NULL);
    bool has_offenders = false;
    for (uint32_t i = 0; i < OFFENDERS_MAX; i++) {
        has_offenders = has_offenders || programs->offenders[i].count > 0;
    }
    programs->has_offenders = has_offenders;
    programs->is_unfit = programs->current->table.count > 0 && programs->unable[0] != '\0';
    pthread_mutex_unlock(&programs->mutex);
}

static void forget(struct check *check)
{
    kv_buffer_close(&check->name);
    kv_buffer_close(&check->source);
    check->result.phase = CALLS_CHECK_RUNNING;
}

struct calls_programs *calls_programs_new(void)
{
    struct calls_programs *programs = kv_alloc_zero(1, sizeof *programs);
    pthread_mutex_init(&programs->mutex, NULL);
    calls_processes_init(&programs->processes);
    programs->current = kv_alloc_zero(1, sizeof *programs->current);
    programs->current->holders = 1;
    return programs;
}

void calls_programs_destroy(struct calls_programs **programs)
{
    struct calls_programs *ending = *programs;
    if (ending == NULL) {
        return;
    }
    KV_ASSERT(!ending->is_working && ending->current->holders == 1);
    calls_programs_release(ending, &ending->current->table);
    for (uint32_t i = 0; i < CHECKS_MAX; i++) {
        forget(&ending->checks[i]);
    }
    calls_processes_close(&ending->processes);
    pthread_mutex_destroy(&ending->mutex);
    kv_free(ending);
    *programs = NULL;
}

struct calls_processes *calls_programs_processes(struct calls_programs *programs)
{
    return &programs->processes;
}

/* ---- The table ---- */

bool calls_programs_set(struct calls_programs *programs, const struct wire_programs *table)
{
    struct version *before = programs->current;
    if (table->version == before->table.version) {
        return false;
    }
    struct version *next = kv_alloc_zero(1, sizeof *next);
    next->holders = 1;
    const bool is_table =
        table->version == 0 || wire_programs_load(&next->table, kv_buffer_slice(&table->bytes));
    KV_ASSERT(is_table);
    pthread_mutex_lock(&programs->mutex);
    programs->current = next;
    programs->wants_test = table->count > 0 && programs->tested_ns == 0;
    memset(programs->offenders, 0, sizeof programs->offenders);
    publish(programs);
    calls_programs_release(programs, &before->table);
    return true;
}

const struct wire_programs *calls_programs_hold(struct calls_programs *programs,
                                                uint64_t version_min)
{
    pthread_mutex_lock(&programs->mutex);
    struct version *version = programs->current;
    const bool is_recent = version->table.version >= version_min;
    version->holders += is_recent;
    pthread_mutex_unlock(&programs->mutex);
    return is_recent ? &version->table : NULL;
}

void calls_programs_release(struct calls_programs *programs, const struct wire_programs *table)
{
    struct version *version = (struct version *)table;
    pthread_mutex_lock(&programs->mutex);
    KV_ASSERT(version->holders > 0);
    version->holders--;
    const bool is_last = version->holders == 0;
    pthread_mutex_unlock(&programs->mutex);
    if (is_last) {
        wire_programs_close(&version->table);
        kv_free(version);
    }
}

/* ---- Checks ---- */

static struct wire_program program_of(const struct check *check)
{
    return (struct wire_program){kv_buffer_slice(&check->name), kv_buffer_slice(&check->source)};
}

/* Return the program's check, which begins if it is new. NULL: there is no place for it yet. */
static struct check *check_of(struct calls_programs *programs, struct wire_program program)
{
    struct check *vacant = NULL;
    for (struct check *check = programs->checks; check < programs->checks + CHECKS_MAX; check++) {
        if (kv_slice_equal(program_of(check).name, program.name) &&
            kv_slice_equal(program_of(check).source, program.source)) {
            return check;
        }
        vacant = check->name.size == 0 ? check : vacant;
    }
    if (vacant != NULL) {
        kv_buffer_append(&vacant->name, program.name.data, program.name.size);
        kv_buffer_append(&vacant->source, program.source.data, program.source.size);
    }
    return vacant;
}

struct calls_check calls_programs_check(struct calls_programs *programs,
                                        struct wire_program program)
{
    struct calls_check result = {.phase = CALLS_CHECK_RUNNING};
    if (!wire_program_is_name(program.name) || program.source.size > WIRE_PROGRAMS_BYTES_MAX) {
        return (struct calls_check){CALLS_CHECK_FAULTY,
                                    .text = "a program has at most 512 KiB, and its name at most "
                                            "31 letters, digits, '_' and '-'"};
    }
    pthread_mutex_lock(&programs->mutex);
    struct check *check = check_of(programs, program);
    if (check != NULL && check->result.phase != CALLS_CHECK_RUNNING) {
        result = check->result;
        forget(check);
    }
    publish(programs);
    return result;
}

bool calls_programs_has_work(struct calls_programs *programs)
{
    return programs->has_work;
}

static void set_unable(struct calls_programs *programs, const char *why)
{
    snprintf(programs->unable, sizeof programs->unable, "%.*s", WHY_BYTES - 1, why);
    kv_text_tame(programs->unable);
    programs->tested_ns = kv_monotonic_ns();
    programs->wants_test = false;
}

void calls_programs_work(struct calls_programs *programs)
{
    const struct wire_program test = {kv_slice_of_text("test"),
                                      kv_slice_of_text("function test() end")};
    struct calls_check result;
    pthread_mutex_lock(&programs->mutex);
    if (!programs->has_work) {
        pthread_mutex_unlock(&programs->mutex);
        return;
    }
    struct check *check = waiting_check(programs);
    programs->is_working = true;
    publish(programs);
    calls_scripts_check(programs, check == NULL ? test : program_of(check), &result);
    KV_ASSERT(result.phase != CALLS_CHECK_RUNNING);
    pthread_mutex_lock(&programs->mutex);
    programs->is_working = false;
    if (check == NULL || result.phase != CALLS_CHECK_FAULTY) {
        set_unable(programs, result.phase == CALLS_CHECK_GOOD ? "" : result.text);
    }
    if (check != NULL) {
        check->result = result;
        check->ended_ns = kv_monotonic_ns();
        programs->next_check = (uint32_t)(check - programs->checks) + 1;
    }
    publish(programs);
}

void calls_programs_tick(struct calls_programs *programs, uint64_t now_ns)
{
    pthread_mutex_lock(&programs->mutex);
    for (struct check *check = programs->checks; check < programs->checks + CHECKS_MAX; check++) {
        if (check->result.phase != CALLS_CHECK_RUNNING && now_ns > check->ended_ns + RESULT_NS) {
            forget(check);
        }
    }
    for (uint32_t i = 0; i < OFFENDERS_MAX; i++) {
        if (now_ns > programs->offenders[i].last_ns + OFFENCE_NS) {
            programs->offenders[i] = (struct offender){0};
        }
    }
    if (programs->is_unfit && now_ns > programs->tested_ns + TEST_AGAIN_NS) {
        programs->wants_test = true;
    }
    publish(programs);
    calls_processes_tick(&programs->processes, now_ns);
}

/* ---- Problems ---- */

bool calls_programs_is_unfit(struct calls_programs *programs)
{
    return programs->is_unfit;
}

void calls_programs_on_unable(struct calls_programs *programs, const char *why)
{
    pthread_mutex_lock(&programs->mutex);
    set_unable(programs, why);
    publish(programs);
}

/* Return the procedure's entry, which takes the place of the oldest if it is new. */
static struct offender *offender_of(struct calls_programs *programs, const char *name)
{
    struct offender *oldest = programs->offenders;
    for (uint32_t i = 0; i < OFFENDERS_MAX; i++) {
        struct offender *offender = &programs->offenders[i];
        if (strcmp(offender->name, name) == 0) {
            return offender;
        }
        oldest = offender->last_ns < oldest->last_ns ? offender : oldest;
    }
    *oldest = (struct offender){0};
    snprintf(oldest->name, sizeof oldest->name, "%s", name);
    return oldest;
}

/* [LP15] A try counts for its procedure. */
static kv_slice without_try(kv_slice procedure)
{
    const bool is_try = procedure.size > 0 && procedure.data[procedure.size - 1] == '?';
    return kv_slice_of(procedure.data, procedure.size - is_try);
}

void calls_programs_on_limit(struct calls_programs *programs, kv_slice procedure, kv_slice why)
{
    procedure = without_try(procedure);
    char name[WIRE_NAME_BYTES_MAX + 1];
    snprintf(name, sizeof name, "%.*s", (int)procedure.size, (const char *)procedure.data);
    kv_text_tame(name);
    pthread_mutex_lock(&programs->mutex);
    struct offender *offender = offender_of(programs, name);
    offender->count++;
    offender->last_ns = kv_monotonic_ns();
    snprintf(offender->why, sizeof offender->why, "%.*s", (int)MIN(why.size, WHY_BYTES - 1),
             (const char *)why.data);
    kv_text_tame(offender->why);
    publish(programs);
}

bool calls_programs_is_offender(struct calls_programs *programs, kv_slice procedure)
{
    if (!programs->has_offenders) {
        return false;
    }
    bool is_found = false;
    procedure = without_try(procedure);
    pthread_mutex_lock(&programs->mutex);
    for (uint32_t i = 0; i < OFFENDERS_MAX && !is_found; i++) {
        is_found = kv_slice_equal(kv_slice_of_text(programs->offenders[i].name), procedure);
    }
    pthread_mutex_unlock(&programs->mutex);
    return is_found;
}

void calls_programs_notes(struct calls_programs *programs,
                          void (*note)(struct kv_buffer *notes, const char *format, ...),
                          struct kv_buffer *ret)
{
    const struct offender *worst = programs->offenders;
    pthread_mutex_lock(&programs->mutex);
    if (programs->is_unfit) {
        note(ret, "problem.lua_unavailable=it cannot run Lua procedures: %s", programs->unable);
    }
    for (uint32_t i = 1; i < OFFENDERS_MAX; i++) {
        worst = programs->offenders[i].count > worst->count ? &programs->offenders[i] : worst;
    }
    if (worst->count >= OFFENCES_MIN) {
        note(ret,
             "problem.procedure_limit=the Lua procedure %s keeps meeting a limit, and delays its "
             "tags (%s); load a corrected program, or stop calling it",
             worst->name, worst->why);
    }
    pthread_mutex_unlock(&programs->mutex);
}
