/* SPDX-License-Identifier: Apache-2.0 */
/* calls_inside: the functions of kv_procedure.h. What a call changes is its own until it has ended,
 * so it can be left at any point. [Q4] */
#include <stdckdint.h>
#include <sys/param.h>
#include <unistd.h>

#include "multicast/base/clock.h"
#include "multicast/turns/turns_pool.h"
#include "multicast/wire/packer.h"
#include "partition/calls/calls_crash.h"
#include "partition/calls/calls_internal.h"
#include "partition/calls/calls_scripts.h"
#include "partition/command/kv_number.h"
#include "partition/command/needs.h"
#include "partition/engine/old_logs.h"

/* A call is charged this much memory for each block, and for each row in addition to its name.
 * These avoid sizeof, because every machine must count alike. */
#define BLOCK_COST          32
#define ROW_COST            512
#define DAWDLE_US_MAX       300
#define WHY_READ_ONLY(deed) "a read-only call cannot " deed "; call the procedure without that mark"
/* Room for a refusal without the key that it names. */
#define WHY_BYTES 128

/* A message shows this much of a key, so that its end fits into a client's error text. */
#define SHOWN_BYTES 200

/* The node's statistics get this much of an error's text. */
#define ERROR_BYTES 1024

/* Allocations of up to a quarter of this size share a block. */
#define SHARED_BLOCK_BYTES ((size_t)4096)

struct calls_block {
    struct calls_block *next;
    max_align_t bytes[];
};

[[noreturn]] void calls_inside_leave(struct calls_task *task, enum wire_verdict verdict,
                                     kv_text text)
{
    task->verdict = verdict;
    task->answer = text;
    longjmp(task->out, 1);
}

[[noreturn]] void calls_inside_fail(struct calls_task *task, kv_text why)
{
    task->kind = WIRE_RECEIPT_ERROR;
    calls_inside_leave(task, WIRE_VERDICT_DECLINED, why);
}

[[noreturn]] void calls_inside_decline_for_now(struct calls_task *task, const char *why)
{
    task->refusal_may_pass = true;
    calls_inside_leave(task, WIRE_VERDICT_DECLINED, calls_inside_copy(task, kv_slice_of_text(why)));
}

[[noreturn]] void calls_inside_give_way(struct calls_task *task)
{
    task->attempt->batch->cancelled = true;
    calls_inside_leave(task, CALLS_PUT_OFF, (kv_text){0});
}

static void require(struct calls_task *task, bool fits, const char *limit)
{
    if (!fits) {
        calls_inside_leave(task, WIRE_VERDICT_TOO_LARGE, kv_text_of(limit));
    }
}

static void charge(struct calls_task *task, size_t size)
{
    require(task, size <= CALLS_MEMORY_BYTES_MAX && task->memory + size <= CALLS_MEMORY_BYTES_MAX,
            "a call may read and use at most 32 MiB");
    if (task->attempt->ahead != NULL && !calls_ahead_charge(task, size + BLOCK_COST)) {
        calls_inside_leave(task, CALLS_PUT_OFF, (kv_text){0});
    }
    task->memory += size + BLOCK_COST;
}

static void *add_block(struct calls_task *task, size_t size)
{
    struct calls_block *block = kv_alloc(sizeof *block + size);
    block->next = task->blocks;
    task->blocks = block;
    return block->bytes;
}

void *calls_inside_allocate(struct calls_task *task, size_t size)
{
    const size_t taken = roundup(MAX(size, 1), alignof(max_align_t));
    if (taken > SHARED_BLOCK_BYTES / 4) {
        return memset(add_block(task, size), 0, size);
    }
    if (taken > task->spare_bytes) {
        task->spare = add_block(task, SHARED_BLOCK_BYTES);
        task->spare_bytes = SHARED_BLOCK_BYTES;
    }
    task->spare_bytes -= taken;
    return memset(task->spare + task->spare_bytes, 0, taken);
}

kv_text calls_inside_copy(struct calls_task *task, kv_slice bytes)
{
    char *copy = calls_inside_allocate(task, bytes.size + 1);
    return (kv_text){bytes.size == 0 ? copy : memcpy(copy, bytes.data, bytes.size), bytes.size};
}

kv_text calls_inside_keep(struct calls_task *task, kv_text text)
{
    require(task, text.size <= KV_VALUE_BYTES_MAX, "a value or an answer may have at most 1 MiB");
    charge(task, text.size);
    return calls_inside_copy(task, kv_slice_of(text.data, text.size));
}

/* ---- Rows ---- */

static void lock(struct calls_task *task, struct calls_row *row, bool alone)
{
    const struct turns_event event = {.kind = TURNS_LOCK, .lock = &row->lock, .shared = !alone};
    if (task->attempt->setting->dawdles && HASH_COUNT(task->touches) < TURNS_WIDTH_MAX) {
        usleep((useconds_t)(kv_monotonic_ns() % DAWDLE_US_MAX));
    }
    if (task->attempt->mode != TURNS_ORDER && !turns_ask(&task->task, event)) {
        calls_inside_leave(task, CALLS_PUT_OFF, (kv_text){0});
    }
    if (task->attempt->ahead != NULL && alone && !calls_ahead_write(task, row)) {
        calls_inside_leave(task, CALLS_PUT_OFF, (kv_text){0});
    }
}

kv_slice calls_inside_key(struct calls_task *task, const char *name, uint8_t room[KV_KEY_BYTES_MAX])
{
    const kv_slice tag = task->attempt->batch->tag;
    const size_t size = strlen(name);
    require(task, tag.size + size <= KV_KEY_BYTES_MAX,
            "a tag and a name together may have at most 480 bytes");
    memcpy(room, tag.data, tag.size);
    /* NOLINTNEXTLINE(bugprone-not-null-terminated-result): a key has a size, not a NUL */
    memcpy(room + tag.size, name, size);
    return kv_slice_of(room, tag.size + size);
}

static void require_right_to(struct calls_task *task, const char *refusal)
{
    if (task->asked->asked.is_read_only) {
        calls_inside_fail(task, kv_text_of(refusal));
    }
}

/* Return a whole key that the call may use in this way, or end the call. */
static kv_slice allowed_key(struct calls_task *task, const char *text, bool writes)
{
    const struct calls_batch *batch = task->attempt->batch;
    const kv_slice key = kv_slice_of_text(text);
    const struct calls_loan *loan = batch->loan_count == 0 ? NULL : calls_finding_loan(task, key);
    require(task, key.size <= KV_KEY_BYTES_MAX, "a key may have at most 480 bytes");
    if (writes) {
        require_right_to(task, WHY_READ_ONLY("write"));
    }
    if (loan == NULL ? kv_slice_equal(wire_tag_of(key), batch->tag)
                     : loan->is_writable || !writes) {
        return key;
    }
    const kv_slice reach = task->finding.reach;
    const char *remedy = !wire_has_tag(key) ? "not borrowed; give it a hash tag, and borrow it"
                         : reach.size > 0 && !wire_reach_has(reach, key)
                             ? "not borrowed; add it to kv.borrow, or borrow it with the call"
                             : "not borrowed; borrow it with the call";
    size_t shown = key.size > SHOWN_BYTES ? SHOWN_BYTES : key.size;
    while (shown > 0 && (text[shown] & 0xc0) == 0x80) { /* Do not cut a UTF-8 character. */
        shown--;
    }
    char why[SHOWN_BYTES + WHY_BYTES];
    snprintf(why, sizeof why, "the procedure %s the key '%.*s%s', which the caller has %s",
             writes ? "writes" : "reads", (int)shown, text, key.size > SHOWN_BYTES ? "..." : "",
             loan == NULL ? remedy : "borrowed only for reading; borrow it for writing");
    calls_inside_fail(task, calls_inside_keep(task, kv_text_of(why)));
}

static struct calls_touch *touch_of(struct calls_task *task, kv_slice key, bool alone)
{
    const struct calls_batch *batch = task->attempt->batch;
    struct calls_touch *touch = NULL;
    HASH_FIND(hh, task->touches, key.data, key.size, touch);
    if (touch == NULL) {
        const kv_slice tag = wire_tag_of(key);
        charge(task, ROW_COST + key.size - tag.size);
        turns_row_before(&task->row);
        struct calls_row *row = calls_row_of(task->attempt, key);
        if (kv_slice_equal(tag, batch->tag) && wire_spared_has(&batch->spared, key)) {
            calls_inside_leave(task, WIRE_VERDICT_LOCKED, (kv_text){0});
        }
        if (batch->lent.count > 0 && wire_spared_has(&batch->lent, key)) {
            calls_inside_give_way(task);
        }
        lock(task, row, alone);
        touch = calls_inside_allocate(task, sizeof *touch);
        touch->row = row;
        HASH_ADD_KEYPTR(hh, task->touches, row->key, key.size, touch);
        turns_row_behind(&task->row);
    } else if (alone && !touch->alone) {
        lock(task, touch->row, true);
    }
    touch->alone = touch->alone || alone;
    return touch;
}

/* The node's thread needs the latch too, so it is released while the disk reads. */
void calls_inside_latch(struct calls_task *task, kv_slice key, const struct calls_page *page)
{
    const struct calls_batch *batch = task->attempt->batch;
    pthread_mutex_t *latch = task->attempt->setting->latch;
    pthread_mutex_lock(latch);
    for (uint32_t round = 0;
         round < KV_FETCH_WAIT_ROUNDS_MAX && batch->fetch != NULL && !batch->cancelled; round++) {
        struct kv_fetch fetch = {.pages_max = KV_FETCH_WAIT_PAGES_MAX};
        if (page == NULL) {
            batch->fetch(batch, key, &fetch);
        } else {
            batch->fetch_page(batch, page, &fetch);
        }
        if (fetch.missing == 0) {
            break;
        }
        pthread_mutex_unlock(latch);
        (void)kv_fetch_wait(&fetch);
        pthread_mutex_lock(latch);
    }
    if (batch->cancelled) {
        pthread_mutex_unlock(latch);
        calls_inside_leave(task, CALLS_PUT_OFF, (kv_text){0});
    }
}

static kv_text read_stored(struct calls_task *task, const struct calls_row *row)
{
    const struct calls_batch *batch = task->attempt->batch;
    const kv_slice key = kv_slice_of(row->key, row->hh.keylen);
    kv_slice stored;
    calls_inside_latch(task, key, /* page */ NULL);
    const kv_text value =
        batch->read(batch, key, &stored) ? calls_inside_copy(task, stored) : (kv_text){0};
    pthread_mutex_unlock(task->attempt->setting->latch);
    return value;
}

kv_text calls_inside_peek(struct calls_task *task, struct calls_row *row)
{
    const bool is_ahead = task->attempt->ahead != NULL;
    if (is_ahead && !calls_ahead_read(task, row)) {
        calls_inside_leave(task, CALLS_PUT_OFF, (kv_text){0});
    }
    const bool is_known = row->changed || row->is_fetched;
    const kv_text value =
        row->present ? calls_inside_copy(task, kv_buffer_slice(&row->value)) : (kv_text){0};
    if (is_ahead) {
        pthread_mutex_unlock(&task->attempt->mutex);
    }
    return is_known ? value : read_stored(task, row);
}

static void load(struct calls_task *task, struct calls_touch *touch)
{
    const struct calls_first *first = task->attempt->batch->first;
    touch->value = calls_inside_peek(task, touch->row);
    touch->known = true;
    if (first != NULL && touch->value.data != NULL) {
        touch->fingerprint = calls_result_fingerprint(
            first->secret, kv_slice_of(touch->value.data, touch->value.size));
    }
    calls_first_charge(task, touch->value.size);
    charge(task, touch->value.size);
    turns_row_behind(&task->row);
}

/* The call depends on the value that it has found in this row. */
static void note_read(struct calls_task *task, struct calls_touch *touch)
{
    const struct calls_row *row = touch->row;
    const struct calls_loan *loan =
        calls_batch_loan(task->attempt->batch, kv_slice_of(row->key, row->hh.keylen));
    touch->is_read = true;
    touch->is_sum = false;
    if (loan != NULL && loan->is_unknown) {
        calls_first_give_up(task);
    }
}

static struct calls_touch *known_touch_of(struct calls_task *task, kv_slice key, bool alone)
{
    struct calls_touch *touch = touch_of(task, key, alone);
    if (!touch->known || touch->is_sum) {
        note_read(task, touch);
    }
    if (!touch->known) {
        load(task, touch);
    }
    return touch;
}

static kv_text value_of(struct calls_task *task, kv_slice key, bool alone)
{
    return known_touch_of(task, key, alone)->value;
}

struct calls_touch *calls_inside_read(struct calls_task *task, kv_slice key)
{
    return known_touch_of(task, key, /* alone */ true);
}

/* `end_ms` is as in calls_change. A row keeps the expiry that this call has given it. */
static void put(struct calls_task *task, kv_slice key, kv_text value, uint64_t end_ms)
{
    require_right_to(task, WHY_READ_ONLY("write"));
    struct calls_touch *touch = touch_of(task, key, true);
    if (touch->is_sum) { /* The addition would have failed on another value. */
        note_read(task, touch);
    }
    touch->value = value.data == NULL ? (kv_text){0} : calls_inside_keep(task, value);
    if (value.data == NULL) {
        touch->end_ms = 0;
    } else if (end_ms != CALLS_END_KEPT || !touch->changed) {
        touch->end_ms = end_ms;
    }
    touch->known = touch->changed = true;
}

void calls_inside_add(struct calls_task *task, const char *key, int64_t amount)
{
    struct calls_touch *touch = touch_of(task, allowed_key(task, key, /* writes */ true), true);
    char text[KV_NUMBER_BYTES_MAX];
    int64_t sum = 0;
    if (!touch->known) {
        touch->is_sum = true;
        load(task, touch);
    }
    if (touch->value.data != NULL &&
        !kv_number_parse(kv_slice_of(touch->value.data, touch->value.size), &sum)) {
        calls_inside_fail(task, kv_text_of("kv.add needs a row that holds an integer, or no row"));
    }
    if (ckd_add(&sum, sum, amount)) {
        calls_inside_fail(task, kv_text_of("the sum of kv.add does not fit into 64 bits"));
    }
    /* With both signs, the total may fit where a sum on the way would not. */
    const bool turns_back = touch->amount != 0 && (touch->amount < 0) != (amount < 0);
    if (touch->is_sum && (turns_back || ckd_add(&touch->amount, touch->amount, amount))) {
        note_read(task, touch);
    }
    touch->value = calls_inside_keep(task, (kv_text){text, kv_number_format(sum, text)});
    touch->end_ms = touch->changed ? touch->end_ms : CALLS_END_KEPT;
    touch->changed = true;
}

/* A result's reads have no TTLs, so a first run cannot use one. */
int64_t calls_inside_left_ms(struct calls_task *task, const char *key)
{
    const struct calls_batch *batch = task->attempt->batch;
    if (batch->first != NULL) {
        calls_first_give_up(task);
    }
    const struct calls_touch *touch =
        calls_inside_read(task, allowed_key(task, key, /* writes */ false));
    const uint64_t before_ms = touch->row->changed ? touch->row->end_ms : CALLS_END_KEPT;
    const uint64_t end_ms =
        touch->changed && touch->end_ms != CALLS_END_KEPT ? touch->end_ms : before_ms;
    if (touch->value.data == NULL || end_ms == 0) {
        return -1;
    }
    if (end_ms != CALLS_END_KEPT) {
        return (int64_t)(end_ms - calls_inside_date(task, /* ttl_ms */ 0));
    }
    calls_inside_latch(task, kv_slice_of_text(key), /* page */ NULL);
    const int64_t left_ms = batch->left_ms(batch, kv_slice_of_text(key));
    pthread_mutex_unlock(task->attempt->setting->latch);
    return MAX(left_ms, -1);
}

void calls_inside_drop_changes(struct calls_task *task)
{
    for (struct calls_touch *touch = task->touches; touch != NULL; touch = touch->hh.next) {
        touch->changed = false;
    }
    kv_buffer_clear(&task->signals);
}

uint64_t calls_inside_date(const struct calls_task *task, uint64_t ttl_ms)
{
    return task->attempt->batch->timestamp.clock.value / 1000 + ttl_ms;
}

static kv_text on_get(kv_call *call, const char *name)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    return value_of(calls_task_of(call), calls_inside_key(calls_task_of(call), name, room), true);
}

static kv_text on_look(kv_call *call, const char *name)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    return value_of(calls_task_of(call), calls_inside_key(calls_task_of(call), name, room), false);
}

static void on_put(kv_call *call, const char *name, kv_text value)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    put(calls_task_of(call), calls_inside_key(calls_task_of(call), name, room), value,
        /* end_ms */ 0);
}

static kv_text on_get_key(kv_call *call, const char *key)
{
    return value_of(calls_task_of(call), allowed_key(calls_task_of(call), key, /* writes */ false),
                    true);
}

static void on_put_key(kv_call *call, const char *key, kv_text value)
{
    put(calls_task_of(call), allowed_key(calls_task_of(call), key, /* writes */ true), value,
        /* end_ms */ 0);
}

const struct kv_call_functions_0_11 kv_needs_version_0_11 = {on_get_key, on_put_key, calls_list};

static void on_put_expiring(kv_call *call, const char *name, int is_key, kv_text value,
                            const int64_t *ttl_ms)
{
    struct calls_task *task = calls_task_of(call);
    uint8_t room[KV_KEY_BYTES_MAX];
    if (ttl_ms != NULL && (*ttl_ms < 1 || (uint64_t)*ttl_ms > WIRE_TTL_MS_MAX)) {
        calls_inside_fail(task, kv_text_of("a row's TTL must be from 1 ms to 136 years"));
    }
    task->uses_time |= ttl_ms != NULL;
    put(task,
        is_key ? allowed_key(task, name, /* writes */ true) : calls_inside_key(task, name, room),
        value, ttl_ms == NULL ? CALLS_END_KEPT : calls_inside_date(task, (uint64_t)*ttl_ms));
}

const struct kv_call_functions_0_12 kv_needs_version_0_12 = {on_put_expiring};

/* ---- The rest ---- */

static kv_text on_argument(kv_call *call)
{
    return calls_task_of(call)->argument;
}

static void on_answer(kv_call *call, kv_text answer)
{
    calls_task_of(call)->answer = calls_inside_keep(calls_task_of(call), answer);
}

static void on_refuse(kv_call *call, const char *why)
{
    calls_inside_leave(calls_task_of(call), WIRE_VERDICT_DECLINED,
                       calls_inside_keep(calls_task_of(call), kv_text_of(why)));
}

static kv_text signal_named(struct calls_task *task, const char *signal)
{
    require_right_to(task, WHY_READ_ONLY("wait or signal"));
    require(task, strlen(signal) <= WIRE_NAME_BYTES_MAX, "a signal name may have at most 64 bytes");
    charge(task, CALLS_MEMORY_BYTES_MAX / KV_BATCH_KEYS_MAX /
                     2); /* each may be compared with all who wait, on the node's thread */
    return calls_inside_keep(task, kv_text_of(signal));
}

static void on_again(kv_call *call, const char *signal)
{
    calls_inside_leave(calls_task_of(call), CALLS_PARKED,
                       signal_named(calls_task_of(call), signal));
}

static void on_signal(kv_call *call, const char *signal, uint32_t how_many)
{
    struct calls_task *task = calls_task_of(call);
    wire_pack_bytes(&task->signals, kv_slice_of_text(signal_named(task, signal).data));
    wire_pack_uint(&task->signals, how_many);
}

static void run_named(struct calls_task *task, kv_slice name)
{
    task->answer = kv_text_of("");
    for (uint32_t i = 0; i < task->attempt->batch->plan.module_count; i++) {
        for (const kv_procedure *procedure = task->attempt->setting->modules[i];
             procedure->name != NULL; procedure++) {
            if (kv_slice_equal(kv_slice_of_text(procedure->name), name)) {
                const struct calls_suspect outer = calls_suspect;
                calls_suspect = (struct calls_suspect){task->attempt->setting->files[i],
                                                       procedure->name, task->attempt->batch->tag};
                procedure->run(&task->call);
                calls_suspect = outer;
                return;
            }
        }
    }
    calls_inside_leave(task, WIRE_VERDICT_UNSUPPORTED, (kv_text){0});
}

static kv_text on_run(kv_call *call, const char *procedure, kv_text argument)
{
    struct calls_task *task = calls_task_of(call);
    const kv_text outer_argument = task->argument;
    const kv_text outer_answer = task->answer;
    require(task, ++task->depth <= CALLS_DEPTH_MAX, "procedures may be nested at most 16 deep");
    task->argument = calls_inside_keep(task, argument);
    run_named(task, kv_slice_of_text(procedure));
    const kv_text answer = task->answer;
    task->depth--;
    task->argument = outer_argument;
    task->answer = outer_answer;
    return answer;
}

static void *on_memory(kv_call *call, size_t size)
{
    charge(calls_task_of(call), size);
    return calls_inside_allocate(calls_task_of(call), size);
}

static uint64_t on_time_us(kv_call *call)
{
    calls_task_of(call)->uses_time = true;
    return calls_task_of(call)->attempt->batch->timestamp.clock.value;
}

void calls_inside_seed(struct kv_prng *prng, const struct calls_call *call)
{
    kv_prng_init(prng, call->timestamp.clock.value * KV_GROUPS_MAX + call->timestamp.group.value);
}

static uint64_t on_random(kv_call *call)
{
    return kv_prng_next(&calls_task_of(call)->prng);
}

static void run_lua(struct calls_task *task)
{
    /* [LP4] The mode `verify` declines Lua. */
    if (task->attempt->batch->plan.programs.are_refused) {
        calls_inside_decline_for_now(task, "a Lua procedure cannot run in the mode verify, because "
                                           "only the leader runs it; choose another with: "
                                           "kvctl procedures mode TAG auto");
    }
    if (task->attempt->setting->programs == NULL) {
        calls_inside_leave(task, WIRE_VERDICT_FAILED, (kv_text){0});
    }
    task->answer = kv_text_of("");
    calls_scripts_run(task, task->asked->asked.procedure);
}

/* [LP15] A try changes nothing, so it must not use up the key of the real call. */
static bool takes_receipt(const struct calls_task *task)
{
    const struct wire_call *call = &task->asked->asked;
    return call->receipt.size > 0 &&
           !(task->attempt->batch->is_lua && call->procedure.data[call->procedure.size - 1] == '?');
}

static void run_procedure(struct calls_task *task)
{
    if (takes_receipt(task) && calls_receipt_answers(task)) {
        return;
    }
    if (task->attempt->batch->is_lua) {
        run_lua(task);
    } else {
        run_named(task, task->asked->asked.procedure);
    }
}

/* [LP23] The client sends a STALE call again, and admission then refuses it for lack of space. */
static void spare_disk(struct calls_task *task)
{
    const atomic_bool *lacks_space = task->attempt->setting->lacks_space;
    if (lacks_space != NULL && *lacks_space && task->attempt->batch->first == NULL &&
        calls_task_puts(task)) {
        task->verdict = WIRE_VERDICT_STALE;
        task->answer = (kv_text){0};
    }
}

/* Give the answer its bits and its receipt, and keep an error's text from a mere grant. */
static void finish_answer(struct calls_task *task)
{
    const bool is_declined = task->verdict == WIRE_VERDICT_DECLINED;
    kv_buffer_clear(&task->error);
    if ((is_declined && task->kind == WIRE_RECEIPT_ERROR) ||
        task->verdict == WIRE_VERDICT_TOO_LARGE || task->verdict == WIRE_VERDICT_FAILED) {
        kv_buffer_append(&task->error, task->answer.data, MIN(task->answer.size, ERROR_BYTES));
    }
    if (!is_declined || task->attempt->batch->level < REPLAY_LEVEL_GRANTS) {
        task->kind = 0;
    }
    if (takes_receipt(task)) {
        calls_receipt_write(task);
    }
    task->receipt.bits |= task->kind;
    const kv_slice shown = calls_receipt_shown(&task->asked->asked, task->receipt.bits,
                                               kv_slice_of(task->answer.data, task->answer.size));
    task->answer = (kv_text){(const char *)shown.data, shown.size};
    if (task->asked->asked.finds != 0) {
        calls_finding_add_trailer(task);
    }
}

void calls_inside_run(struct calls_task *task)
{
    static const struct kv_call_functions functions = {
        on_argument, on_get,    on_look, on_put,    on_answer,  on_refuse,
        on_again,    on_signal, on_run,  on_memory, on_time_us, on_random};
    task->call.does = &functions;
    task->verdict = WIRE_VERDICT_OK;
    task->memory = 0;
    task->depth = 0;
    task->refusal_may_pass = task->must_repeat = task->uses_time = false;
    task->read_cost = 0;
    task->receipt.bits = task->kind = 0;
    task->argument = calls_inside_copy(task, task->asked->asked.argument);
    calls_inside_seed(&task->prng, task->asked);
    if (setjmp(task->out) == 0) {
        run_procedure(task);
    }
    if (task->finding.count > 0) {
        calls_finding_end(task);
    }
    if (task->attempt->batch->is_lua) {
        calls_scripts_end(task);
        spare_disk(task);
    }
    finish_answer(task);
    calls_suspect.file = NULL; /* also if it has left by longjmp */
}

void calls_inside_forget(struct calls_task *task)
{
    HASH_CLEAR(hh, task->touches);
    task->receipt.touch = NULL;
    task->spare_bytes = 0;
    kv_buffer_close(&task->page);
    kv_buffer_close(&task->changes);
    kv_buffer_close(&task->listings);
    kv_buffer_close(&task->finding.needs);
    task->finding = (struct calls_finding){0};
    while (task->blocks != NULL) {
        struct calls_block *block = task->blocks;
        task->blocks = block->next;
        kv_free(block);
    }
}
