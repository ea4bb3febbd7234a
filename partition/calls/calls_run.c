/* SPDX-License-Identifier: Apache-2.0 */
/* calls_run: see the header. Whatever keeps threads from ending a batch has one answer: it runs
 * again, in order. So it does not matter which of several such reasons a member meets first. */
#include <sys/param.h>

#include "multicast/base/clock.h"
#include "multicast/turns/turns_pool.h"
#include "multicast/wire/packer.h"
#include "partition/calls/calls_internal.h"
#include "partition/calls/calls_scripts.h"
#include "partition/engine/old_logs.h"

/* [RA5] Shorter calls gain less from threads than the handoffs cost. */
#define AHEAD_NS_MIN 100000

/* [LP13] No call of a Lua batch begins after this time, which is twice what the pace aims at, or
 * after its calls have touched this many rows, which stay in memory until its end. */
#define LUA_BATCH_NS   UINT64_C(200000000)
#define LUA_BATCH_ROWS 4096

struct calls_row *calls_row_of(struct calls_attempt *attempt, kv_slice key)
{
    struct calls_row *row = NULL;
    unsigned hash;
    HASH_VALUE(key.data, key.size, hash);
    pthread_mutex_lock(&attempt->mutex);
    HASH_FIND_BYHASHVALUE(hh, attempt->rows, key.data, key.size, hash, row);
    if (row == NULL) {
        row = kv_alloc(sizeof *row + key.size);
        memset(row, 0, sizeof *row);
        memcpy(row->key, key.data, key.size);
        HASH_ADD_KEYPTR_BYHASHVALUE(hh, attempt->rows, row->key, key.size, hash, row);
        attempt->new_rows++;
    }
    pthread_mutex_unlock(&attempt->mutex);
    return row;
}

/* ---- The end of a call ---- */

struct output {
    size_t keys, bytes;
    size_t receipt_bytes; /* [RC4] the receipt's size without its copy of the answer */
};

static struct output output_of(const struct calls_task *task)
{
    const bool ok = task->verdict == WIRE_VERDICT_OK;
    /* By pass_signal_on. Other calls must count as they do in earlier versions. */
    const size_t passed_on = task->asked->revoked ? task->asked->woken_by.size : 0;
    struct output output = {.bytes = task->answer.size + (ok ? task->signals.size : passed_on)};
    for (const struct calls_touch *touch = task->touches; ok && touch != NULL;
         touch = touch->hh.next) {
        const size_t beside_value = touch->row->hh.keylen + WIRE_BODY_ITEM_BYTES_MAX +
                                    (touch->end_ms != 0 ? CALLS_END_BYTES : 0);
        if (touch->changed && touch == task->receipt.touch) {
            output.receipt_bytes = beside_value + sizeof task->receipt.head;
            output.bytes += touch->value.size - sizeof task->receipt.head;
        } else if (touch->changed) {
            output.keys++;
            output.bytes += beside_value + touch->value.size;
        }
    }
    return output;
}

bool calls_task_puts(const struct calls_task *task)
{
    const struct calls_touch *touch = task->verdict == WIRE_VERDICT_OK ? task->touches : NULL;
    while (touch != NULL &&
           (!touch->changed || touch->value.data == NULL || touch == task->receipt.touch)) {
        touch = touch->hh.next;
    }
    return touch != NULL;
}

static size_t bytes_max_of(const struct calls_batch *batch)
{
    return batch->plan.mode == TURNS_VERIFY || batch->is_lua ? CALLS_VERIFIED_BYTES_MAX
                                                             : CALLS_OUTCOME_BYTES_MAX;
}

static bool fits(struct output output, const struct calls_batch *batch)
{
    return output.keys <= KV_BATCH_KEYS_MAX && output.bytes <= bytes_max_of(batch);
}

bool calls_task_fits(const struct calls_task *task, size_t more_bytes)
{
    struct output output = output_of(task);
    output.bytes += more_bytes;
    return fits(output, task->attempt->batch);
}

/* [Q6] Check whether the call's output is too large for any batch, or for the rest of this one.
 * A receipt counts only against later calls, so an outcome exceeds its limit by at most one. */
static void make_room(struct calls_task *task)
{
    struct calls_attempt *attempt = task->attempt;
    struct output output = output_of(task);
    if (!fits(output, attempt->batch)) {
        task->verdict = WIRE_VERDICT_TOO_LARGE;
        task->answer =
            kv_text_of("a call may change at most 1024 keys and 4 MiB (1020 KiB in verify mode)");
        output = (struct output){.bytes = task->answer.size};
    }
    if (atomic_fetch_add(&attempt->keys, output.keys) + output.keys > KV_BATCH_KEYS_MAX ||
        atomic_fetch_add(&attempt->bytes, output.bytes + output.receipt_bytes) + output.bytes >
            bytes_max_of(attempt->batch)) {
        task->verdict = CALLS_PUT_OFF;
        task->answer = (kv_text){0};
    }
}

/* [RC2, RC3] A repeat or a refusal changes nothing but its receipt. Nor does a read-only call. */
static bool may_have_effects(const struct calls_task *task)
{
    const uint8_t without = WIRE_RECEIPT_REPEATED | WIRE_RECEIPT_ANOTHER | WIRE_RECEIPT_DECLINED;
    return !task->asked->asked.is_read_only && (task->receipt.bits & without) == 0;
}

static void join_overlay(const struct calls_task *task)
{
    KV_ASSERT(task->signals.size == 0 || may_have_effects(task));
    const struct calls_first *first = task->attempt->batch->first;
    const uint64_t writer = first == NULL ? 0 : first->ends[task - task->attempt->tasks].number;
    for (const struct calls_touch *touch = task->touches; touch != NULL; touch = touch->hh.next) {
        if (touch->changed) {
            KV_ASSERT(touch == task->receipt.touch || may_have_effects(task));
            if (touch->end_ms != CALLS_END_KEPT || !touch->row->changed) {
                touch->row->end_ms = touch->end_ms;
            }
            touch->row->changed = true;
            touch->row->writer = writer;
            touch->row->present = touch->value.data != NULL;
            kv_buffer_clear(&touch->row->value);
            kv_buffer_append(&touch->row->value, touch->value.data, touch->value.size);
        }
    }
}

/* [Q9] The signal that has woken a revoked call goes to the next call that waits for it. */
static void pass_signal_on(struct calls_task *task)
{
    if (task->asked->woken_by.size > 0) {
        wire_pack_bytes(&task->signals, task->asked->woken_by);
        wire_pack_uint(&task->signals, 1);
    }
}

void calls_task_compute(struct calls_task *task)
{
    const uint64_t began_ns = kv_monotonic_ns();
    task->waited_ns = 0;
    if (task->asked->revoked) {
        task->verdict = WIRE_VERDICT_DECLINED;
        task->answer = kv_text_of("the user's rights were revoked while the call waited");
    } else {
        calls_inside_run(task);
    }
    if (task->must_repeat) { /* [LP21] The pipeline is closed now. */
        calls_inside_forget(task);
        kv_buffer_clear(&task->signals);
        calls_inside_run(task);
        KV_ASSERT(!task->must_repeat);
    }
    task->own_ns = kv_monotonic_ns() - began_ns - task->waited_ns;
    task->attempt->batch->runs++;
}

void calls_task_end(struct calls_task *task)
{
    make_room(task);
    if (task->verdict == WIRE_VERDICT_OK) {
        join_overlay(task);
    } else {
        kv_buffer_clear(&task->signals);
        task->receipt.bits = task->verdict == WIRE_VERDICT_DECLINED ? task->kind : 0;
    }
    if (task->asked->revoked && task->verdict == WIRE_VERDICT_DECLINED) {
        pass_signal_on(task);
    }
    kv_buffer_append(&task->text, task->answer.data, task->answer.size);
    if (task->attempt->batch->first != NULL) {
        calls_first_end(task);
    }
    calls_inside_forget(task);
}

static void run_task(struct turns_task *base)
{
    struct calls_task *task = (struct calls_task *)base;
    const enum turns_mode mode = task->attempt->mode;
    calls_task_compute(task);
    calls_task_end(task);
    if (mode != TURNS_ORDER && task->verdict == CALLS_PUT_OFF) {
        (void)turns_ask(base, (struct turns_event){.kind = TURNS_GIVE_UP});
    } else if (mode >= TURNS_TURNS && (task->verdict == CALLS_PARKED || task->signals.size > 0)) {
        /* [Q5] With its locks: who changes what it has seen, and signals, comes behind it. */
        (void)turns_ask(base, (struct turns_event){.kind = TURNS_STAMP});
    }
}

/* ---- An attempt ---- */

static void name_row(struct calls_task *task, kv_slice key, bool looks)
{
    struct calls_row *row = calls_row_of(task->attempt, key);
    if (row->named_by != task) {
        row->named_by = task;
        task->names[task->task.call.name_count++] = (struct turns_name){&row->lock, looks};
    }
}

/* Names that make no sense are left out: then the call has not named that row. */
static void read_names(struct calls_task *task)
{
    struct wire_reader reader = wire_reader_of(task->asked->asked.names);
    struct turns_call *call = &task->task.call;
    const size_t most = wire_reader_rest(&reader) < KV_BATCH_KEYS_MAX ? wire_reader_rest(&reader)
                                                                      : KV_BATCH_KEYS_MAX;
    const kv_slice tag = task->attempt->batch->tag;
    uint8_t key[WIRE_TAG_BYTES_MAX + KV_KEY_BYTES_MAX];
    memcpy(key, tag.data, tag.size);
    call->names = task->names = kv_alloc((most + 1) * sizeof *task->names);
    while (wire_reader_rest(&reader) > 0 && call->name_count < most) {
        const bool looks = wire_read_bool(&reader);
        const kv_slice name = wire_read_bytes(&reader, KV_KEY_BYTES_MAX);
        if (name.size > 0) {
            memcpy(key + tag.size, name.data, name.size);
        }
        name_row(task, kv_slice_of(key, tag.size + name.size), looks);
    }
    if (task->asked->asked.receipt.size > 0) {
        name_row(task, wire_receipt_key(tag, task->asked->asked.receipt, key), /* looks */ false);
    }
}

static bool run_on_threads(struct calls_attempt *attempt)
{
    const struct wire_plan *plan = &attempt->batch->plan;
    struct turns_task *tasks[TURNS_CALLS_MAX];
    struct turns_runner runner;
    for (uint32_t i = 0; i < plan->count; i++) {
        tasks[i] = &attempt->tasks[i].task;
        tasks[i]->call.steps =
            plan->steps[wire_plan_slot(attempt->batch->calls[i].asked.procedure)];
        if (attempt->mode != TURNS_TURNS) {
            read_names(&attempt->tasks[i]);
        }
    }
    turns_runner_open(&runner, run_task, false);
    const bool done = turns_runner_run(&runner, attempt->mode, plan->width, tasks, plan->count);
    turns_runner_close(&runner);
    return done;
}

/* Those behind one that is put off are, too. */
static void run_in_order(struct calls_attempt *attempt)
{
    const struct calls_batch *batch = attempt->batch;
    uint64_t spent_ns = 0;
    for (uint32_t i = 0; i < batch->plan.count && !batch->cancelled; i++) {
        struct calls_task *task = &attempt->tasks[i];
        run_task(&task->task);
        spent_ns += task->own_ns;
        const bool is_long = spent_ns > LUA_BATCH_NS || attempt->new_rows > LUA_BATCH_ROWS;
        if (task->verdict == CALLS_PUT_OFF || (batch->is_lua && is_long)) {
            return;
        }
    }
}

static bool may_run_ahead(const struct calls_batch *batch, const struct calls_setting *setting)
{
    const struct wire_plan *plan = &batch->plan;
    return plan->mode == TURNS_ORDER && plan->width > 1 && plan->count > 1 &&
           setting->workers > 1 && (batch->expected_ns == 0 || batch->expected_ns >= AHEAD_NS_MIN);
}

static int compare_rows(const void *left, const void *right)
{
    return kv_slice_compare(((const struct calls_change *)left)->key,
                            ((const struct calls_change *)right)->key);
}

static void write_outcome(const struct calls_attempt *attempt)
{
    struct calls_batch *batch = attempt->batch;
    struct calls_end ends[TURNS_CALLS_MAX];
    struct calls_change rows[KV_BATCH_KEYS_MAX + TURNS_CALLS_MAX]; /* with the receipts */
    size_t changed = 0;
    for (uint32_t i = 0; i < batch->plan.count; i++) {
        const struct calls_task *task = &attempt->tasks[i];
        uint8_t *steps = &batch->steps[wire_plan_slot(task->asked->asked.procedure)];
        uint32_t at = i;
        for (; at > 0 && attempt->tasks[ends[at - 1].call].task.call.stamp > task->task.call.stamp;
             at--) {
            ends[at] = ends[at - 1];
        }
        ends[at] = (struct calls_end){i, task->verdict, kv_buffer_slice(&task->text),
                                      kv_buffer_slice(&task->signals), task->receipt.bits};
        *steps = (uint8_t)MIN(MAX(*steps, task->row.longest), UINT8_MAX);
    }
    for (const struct calls_row *row = attempt->rows; row != NULL; row = row->hh.next) {
        if (row->changed) {
            rows[changed++] =
                (struct calls_change){kv_slice_of(row->key, row->hh.keylen),
                                      kv_buffer_slice(&row->value), row->present, row->end_ms};
        }
    }
    qsort(rows, changed, sizeof rows[0], compare_rows);
    kv_buffer_clear(&batch->outcome);
    if (batch->level >= REPLAY_LEVEL_RESULTS && attempt->setting->table != NULL) {
        calls_outcome_name_version(&batch->outcome, attempt->setting->table->version);
    }
    calls_outcome_begin(&batch->outcome, ends, batch->plan.count);
    for (size_t i = 0; i < changed; i++) {
        calls_outcome_add_row(&batch->outcome, rows[i]);
    }
    calls_outcome_seal(&batch->outcome);
}

static void note_times(const struct calls_attempt *attempt)
{
    struct calls_batch *batch = attempt->batch;
    batch->work_ns = 0;
    batch->longest_ns = 0;
    kv_buffer_clear(&batch->errors);
    for (uint32_t i = 0; i < batch->plan.count; i++) {
        const struct calls_task *task = &attempt->tasks[i];
        const bool exists = task->verdict != WIRE_VERDICT_UNSUPPORTED &&
                            (task->receipt.bits & WIRE_RECEIPT_ANOTHER) == 0;
        batch->work_ns += task->own_ns;
        batch->longest_ns = MAX(batch->longest_ns, task->own_ns);
        batch->notes[i] = (struct calls_note){
            exists ? task->own_ns : 0, (uint32_t)batch->errors.size, (uint32_t)task->error.size};
        kv_buffer_append(&batch->errors, task->error.data, task->error.size);
    }
}

static void free_attempt(struct calls_attempt *attempt)
{
    struct calls_row *row = attempt->rows;
    HASH_CLEAR(hh, attempt->rows);
    while (row != NULL) {
        struct calls_row *next = row->hh.next;
        kv_buffer_close(&row->value);
        kv_free(row);
        row = next;
    }
    for (uint32_t i = 0; i < attempt->batch->plan.count; i++) {
        kv_buffer_close(&attempt->tasks[i].text);
        kv_buffer_close(&attempt->tasks[i].signals);
        kv_buffer_close(&attempt->tasks[i].error);
        kv_free(attempt->tasks[i].names);
    }
    pthread_mutex_destroy(&attempt->mutex);
    kv_free(attempt);
}

/* False: it was given up. */
static bool run_as(enum turns_mode mode, struct calls_batch *batch,
                   const struct calls_setting *setting)
{
    struct calls_attempt *attempt =
        kv_alloc(sizeof *attempt + batch->plan.count * sizeof attempt->tasks[0]);
    *attempt = (struct calls_attempt){
        .batch = batch, .setting = setting, .mode = mode, .mutex = PTHREAD_MUTEX_INITIALIZER};
    for (uint32_t i = 0; i < batch->plan.count; i++) {
        attempt->tasks[i] = (struct calls_task){
            .attempt = attempt, .asked = &batch->calls[i], .verdict = CALLS_PUT_OFF};
    }
    if (batch->first != NULL) {
        calls_first_prune(batch->first->rows, batch->first->kept_from);
        attempt->rows = *batch->first->rows;
    }
    batch->ran_ahead = may_run_ahead(batch, setting);
    if (batch->ran_ahead) {
        calls_ahead_run(attempt);
    } else if (mode == TURNS_ORDER) {
        run_in_order(attempt);
    }
    const bool done = mode == TURNS_ORDER || run_on_threads(attempt);
    calls_scripts_end_pipeline(attempt);
    note_times(attempt);
    if (batch->first != NULL) {
        *batch->first->rows = attempt->rows;
        attempt->rows = NULL;
    } else if (done) {
        write_outcome(attempt);
    }
    free_attempt(attempt);
    return done;
}

void calls_run(struct calls_batch *batch, const struct calls_setting *setting)
{
    const uint64_t began_ns = kv_monotonic_ns();
    batch->redone = !run_as(
        batch->in_order || batch->plan.count == 1 ? TURNS_ORDER : batch->plan.mode, batch, setting);
    if (batch->redone) {
        (void)run_as(TURNS_ORDER, batch, setting);
    }
    batch->took_ns = kv_monotonic_ns() - began_ns;
}
