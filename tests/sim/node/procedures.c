/* SPDX-License-Identifier: Apache-2.0 */
/* procedures: see the header. */
#include "tests/sim/node/procedures.h"

#include <elf.h>
#include <link.h>
#include <sys/param.h>

#include "multicast/base/assert.h"
#include "multicast/wire/level.h"
#include "partition/calls/calls_internal.h"
#include "partition/calls/calls_probe.h"
#include "partition/command/needs.h"
#include "partition/calls/kv_procedure.h"
#include "partition/engine/engine_batch.h"
#include "partition/kv/kv_internal.h"
#include "tests/support/text_number.h"

/* Calls take this many times longer on each machine; 0 counts as 1. */
static uint64_t slowness[OS_MACHINES];

/* The last script that paused has written this key, and goes on at this time. */
static struct {
    char key[SCRIPT_KEY_BYTES];
    uint64_t until;
} paused;

/* A call that only looks at its row at first does not warn the calls that run ahead of it. */
static void count(kv_call *call)
{
    const char *row = kv_call_word(call, 0).data;
    const kv_text old =
        kv_call_random(call) % 4 == 0 ? kv_call_look(call, row) : kv_call_get(call, row);
    const kv_text sum = kv_call_decimal(call, text_number(old) + 1);
    const uint64_t times = slowness[os.self->machine->number];
    os_sleep(os_spread(10, 5 * OS_MS) * (times == 0 ? 1 : times)); /* so that calls overlap */
    kv_call_put(call, row, sum);
    kv_call_answer(call, sum);
}

static void count_briefly(kv_call *call)
{
    const char *row = kv_call_word(call, 0).data;
    const kv_text sum = kv_call_decimal(call, text_number(kv_call_get(call, row)) + 1);
    os_sleep(os_spread(10, OS_MS / 2));
    kv_call_put(call, row, sum);
    kv_call_answer(call, sum);
}

static void enter_order(kv_call *call)
{
    static const char text[300];
    const char *key = kv_call_argument(call).data;
    kv_call_row rows[10];
    for (uint32_t i = 0; i < 20; i++) {
        const char *name = kv_call_decimal(call, (int64_t)(kv_call_random(call) % 1000)).data;
        (void)kv_call_get(call, name);
        kv_call_put(call, name, (kv_text){text, sizeof text});
    }
    (void)kv_call_list(call, "5", NULL, KV_CALL_ASCENDING, rows, sizeof rows / sizeof rows[0]);
    if (key[0] != '\0') {
        const int64_t sum = text_number(kv_call_get_key(call, key)) + 1;
        kv_call_put_key(call, key, kv_call_decimal(call, sum));
    }
}

static void list_rows(kv_call *call, const struct script_step *step, struct script_reads *ret)
{
    kv_call_row rows[SCRIPT_ROWS_MAX];
    const kv_call_order order = step->is_descending ? KV_CALL_DESCENDING : KV_CALL_ASCENDING;
    ret->count = kv_call_list(call, step->key, step->to, order, rows, step->number);
    for (uint32_t i = 0; i < ret->count; i++) {
        memcpy(ret->rows[i].name, rows[i].name.data, MIN(rows[i].name.size, SCRIPT_KEY_BYTES));
        ret->rows[i].value = (uint32_t)text_number(rows[i].value);
    }
}

static uint32_t get_row(kv_call *call, const struct script_step *step)
{
    const char *name = step->key + step->name_at;
    const kv_text value = step->name_at == 0         ? kv_call_get_key(call, name)
                          : step->kind == SCRIPT_GET ? kv_call_look(call, name)
                                                     : kv_call_get(call, name);
    return (uint32_t)kv_call_number(call, value);
}

static void keep_row(kv_call *call, const struct script_step *step)
{
    (step->name_at == 0 ? kv_call_put_key_keep_ttl : kv_call_put_keep_ttl)(
        call, step->key + step->name_at, kv_call_decimal(call, step->number));
}

/* A second write, which keeps the TTL, changes nothing. */
static void put_row(kv_call *call, const struct script_step *step, uint64_t end_ms)
{
    const bool is_key = step->name_at == 0;
    const char *name = step->key + step->name_at;
    const kv_text value = kv_call_decimal(call, step->number);
    kv_call_signal(call, step->key, UINT32_MAX);
    if (step->number == 0) {
        (is_key ? kv_call_remove_key : kv_call_remove)(call, name);
    } else if (end_ms == 0) {
        (is_key ? kv_call_put_key : kv_call_put)(call, name, value);
    } else {
        const int64_t ttl_ms = (int64_t)(end_ms - kv_call_time_us(call) / OS_MS);
        (is_key ? kv_call_put_key_ttl : kv_call_put_ttl)(call, name, value, ttl_ms);
    }
    if (step->number != 0 && step->number % 2 == 0) {
        keep_row(call, step);
    }
}

static void run_step(kv_call *call, const struct script_step *step, uint64_t end_ms,
                     struct script_reads *ret)
{
    switch (step->kind) {
    case SCRIPT_GET:
    case SCRIPT_AWAIT:
        ret->rows[0].value = get_row(call, step);
        if (step->kind == SCRIPT_AWAIT && ret->rows[0].value == step->known) {
            kv_call_again(call, step->key);
        }
        return;
    case SCRIPT_PUT:
        put_row(call, step, end_ms);
        return;
    case SCRIPT_KEEP:
        if (get_row(call, step) != step->known) {
            kv_call_refuse(call, PROCEDURES_SCRIPT);
        }
        keep_row(call, step);
        return;
    case SCRIPT_LIST:
        list_rows(call, step, ret);
        return;
    case SCRIPT_ERR:
        (void)kv_call_get_key(call, "{unborrowed}");
        return;
    case SCRIPT_END:
    case SCRIPT_REFUSE:
        kv_call_refuse(call, PROCEDURES_SCRIPT);
    case SCRIPT_ADD:
    case SCRIPT_TTL:
    case SCRIPT_FOLLOW:
    case SCRIPT_REPLACE:
        KV_UNREACHABLE();
    }
}

/* [FK2] As calls_scripts.c does for a Lua process, note the keys that a step needs. */
static bool lacks_key(kv_call *call, const struct script_step *step)
{
    struct calls_task *task = calls_task_of(call);
    const kv_slice key = kv_slice_of_text(step->key);
    if ((step->kind == SCRIPT_GET || step->kind == SCRIPT_KEEP) &&
        calls_finding_note(task, key, WIRE_NEED_READS) == CALLS_FOUND_STOP) {
        calls_inside_leave(task, WIRE_VERDICT_DECLINED, (kv_text){0});
    }
    return (step->kind == SCRIPT_PUT || step->kind == SCRIPT_KEEP) &&
           calls_finding_note(task, key, WIRE_NEED_WRITES) == CALLS_FOUND_SKIP;
}

static void run_script(kv_call *call)
{
    struct script script;
    struct script_answer answer = {0};
    const char *written_key = NULL;
    const uint64_t times = slowness[os.self->machine->number];
    memcpy(&script, kv_call_argument(call).data, sizeof script);
    answer.time_us = script.is_timeless ? 0 : kv_call_time_us(call);
    if (script.depth > 0) {
        script.depth--;
        const kv_text argument = {(const char *)&script, sizeof script};
        kv_call_answer(call, kv_call_run(call, PROCEDURES_SCRIPT, argument));
        return;
    }
    for (uint32_t i = 0; i < SCRIPT_STEPS_MAX && script.steps[i].kind != SCRIPT_END; i++) {
        const struct script_step *step = &script.steps[i];
        if (lacks_key(call, step)) {
            continue;
        }
        run_step(call, step, script.end_ms, &answer.reads[i]);
        written_key = step->kind == SCRIPT_PUT ? step->key : written_key;
        os_sleep(script.sleep_us * (times == 0 ? 1 : times));
    }
    if (script.pause_us > 0 && written_key != NULL) {
        memcpy(paused.key, written_key, sizeof paused.key);
        paused.until = os.now + script.pause_us;
        os_wake(&paused, os.now);
    }
    if (script.pause_us > 0) {
        os_sleep(script.pause_us);
    }
    kv_call_answer(call, (kv_text){(const char *)&answer, sizeof answer});
}

const char *procedures_await_write(uint64_t until)
{
    return os.now < paused.until || os_wait(&paused, until) ? paused.key : NULL;
}

static kv_text successor(kv_call *call, kv_text number)
{
    return kv_call_decimal(call, text_number(number) + 1);
}

static void count_loan(kv_call *call)
{
    struct loan loan;
    memcpy(&loan, kv_call_argument(call).data, sizeof loan);
    kv_call_put(call, kv_call_decimal(call, loan.receipt).data, kv_text_of("done"));
    kv_call_put(call, LOAN_ROW, successor(call, kv_call_get(call, LOAN_ROW)));
    for (uint32_t i = 0; i < loan.key_count; i++) {
        if (calls_task_of(call)->attempt->batch->is_lua && loan.receipt % 2 == 0) {
            calls_inside_add(calls_task_of(call), loan.keys[i], 1);
        } else {
            kv_call_put_key(call, loan.keys[i],
                            successor(call, kv_call_get_key(call, loan.keys[i])));
        }
    }
    os_sleep(loan.sleep_us);
}

KV_PROCEDURES({PROCEDURES_COUNT, count}, {PROCEDURES_BRIEF, count_briefly},
              {PROCEDURES_ORDER, enter_order}, {PROCEDURES_SCRIPT, run_script},
              {PROCEDURES_LOAN, count_loan});

/* The least that passes for a shared object. */
void procedures_install(struct disk *disk)
{
    const Elf64_Ehdr head = {.e_ident = ELFMAG, .e_shnum = 1};
    disk_put(disk, PROCEDURES_DIRECTORY, &(struct disk_file){.is_directory = true});
    disk_put_bytes(disk, PROCEDURES_DIRECTORY "/" PROCEDURES_FILE ".so",
                   kv_slice_of(&head, sizeof head));
}

void procedures_draw_speed(const struct os_machine *machine)
{
    static uint64_t common;
    if (common == 0) {
        common = os_one_in(2) ? 10 : 1;
    }
    slowness[machine->number] = common * (os_one_in(3) ? 4 : 1);
}

OS_WRAP(calls_ahead_run, void, (struct calls_attempt * attempt), (attempt))
{
    os_count(COUNT_RAN_AHEAD);
    __real_calls_ahead_run(attempt);
}

OS_WRAP(kv_result_holds, bool,
        (struct kv_machine * machine, bool takes_effect, struct calls_outcome *ret),
        (machine, takes_effect, ret))
{
    const bool holds = __real_kv_result_holds(machine, takes_effect, ret);
    if (takes_effect && machine->calls.footprint.result.size > 0) {
        os_count(holds ? COUNT_HELD_RESULTS : COUNT_MISSED_RESULTS);
    }
    return holds;
}

OS_WRAP(engine_on_settle, void, (struct engine * engine, struct machine_calls settle),
        (engine, settle))
{
    const struct engine_batch *batch = engine_tag_batch(engine, settle.tag, settle.batch);
    if (batch != NULL) {
        os_count(batch->verifies ? COUNT_VERIFIED : COUNT_TAKEN_OUTCOMES);
    }
    if (batch != NULL && batch->borrows) {
        os_count(COUNT_TAKEN_LOANS);
    }
    __real_engine_on_settle(engine, settle);
}

OS_WRAP(dlopen, void *, (const char *path, int flags), (path, flags))
{
    (void)flags;
    return disk_find(os.self->machine->disk, path);
}

OS_WRAP(dlsym, const void *, (void *library, const char *name), (library, name))
{
    (void)library, (void)name;
    return kv_procedures_1;
}

/* The file imports nothing, so that clusters of any feature level can use it. */
OS_WRAP(dlinfo, int, (void *library, int request, void *ret), (library, request, ret))
{
    static ElfW(Dyn) end = {.d_tag = DT_NULL};
    static struct link_map map = {.l_ld = &end};
    (void)library, (void)request;
    *(struct link_map **)ret = &map;
    return 0;
}

/* No child process tests the file. */
OS_WRAP(calls_probe_start, enum status,
        (struct calls_probe * probe, const char *path, uint32_t seconds, struct file_error *error),
        (probe, path, seconds, error))
{
    (void)probe, (void)path, (void)seconds, (void)error;
    return STATUS_OK;
}

OS_WRAP(calls_probe_poll, bool, (struct calls_probe * probe, struct calls_probe_result *ret),
        (probe, ret))
{
    (void)probe;
    *ret = (struct calls_probe_result){CALLS_NEEDS_ROWS, {PROCEDURES_COUNT}};
    return true;
}
