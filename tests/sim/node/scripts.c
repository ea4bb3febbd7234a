/* SPDX-License-Identifier: Apache-2.0 */
/* scripts: see the header. A key ends with its number as a digit. */
#include "tests/sim/node/scripts.h"

#include "client/lib/admin/kv_inspect.h"
#include "client/lib/kv_operations.h"
#include "client/lib/kv_read.h"
#include "partition/command/call.h"
#include "tests/sim/node/contenders.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/node/programs.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/values.h"

#define CALLS_AT_ONCE_MAX 3

/* A call that takes a receipt is sent up to this many times at once, and then perhaps again. */
#define COPIES_MAX 2

/* One call in this many keeps its keys for longer than a lender's patience. */
#define SLOW_ONE_IN 256

/* One in this many lasts while a snapshot opens, or while a backup is taken. */
#define LASTING_ONE_IN 4

/* A call that waits this long must not time out if its signal comes within SIGNAL_US. */
#define PATIENT_MS 5000
#define SIGNAL_US  OS_SECOND

/* The last value that a script was to write, which a later call keeps the date of, or waits on. */
static struct write {
    uint32_t key, value;
    uint64_t end_ms;
} last_write;

/* A slot whose call has ended, so that the tag's next call can take it with a higher number. */
static struct slot {
    uint64_t name, number; /* name 0: none */
} free_slots[SERIAL_KEYS];

static kv_slice verified_tag; /* empty: no tag has the mode `verify` */

struct call {
    bool lender_follows; /* The next call is on the tag of the first key that this one writes. */
    bool follows_loan;   /* This is that next call. */
    struct script script;
    struct {
        uint32_t key, to;
    } spans[SCRIPT_STEPS_MAX];
    kv_step borrowed[SCRIPT_STEPS_MAX];
    uint32_t borrowed_count;
    kv_bytes declared[SERIAL_KEYS];
    uint32_t tag_key; /* the first key of its tag */
    bool errs;        /* The call `refuses` by a mistake. */
    bool finds;       /* The call borrows, but lists no keys. */
    bool borrows, refuses, is_try, only_reads, is_answered;
    struct serial_operation operation;
    kv_op op;
    bool takes_receipt;
    struct slot slot;
    uint32_t runs;    /* copies that say that the procedure ran for them */
    kv_status status; /* the first that holds for all copies, or else the most doubtful one */
    struct script_answer answer;
};

/* The numbers of a tag's keys. */
struct tag {
    kv_slice name;
    uint32_t from, to;
};

static struct tag tag_of(uint32_t key)
{
    struct tag tag = {wire_tag_of(kv_slice_of_text(contenders_names[key])), key, key};
    while (tag.from > 0 &&
           memcmp(contenders_names[tag.from - 1], tag.name.data, tag.name.size) == 0) {
        tag.from--;
    }
    while (tag.to < SERIAL_KEYS &&
           memcmp(contenders_names[tag.to], tag.name.data, tag.name.size) == 0) {
        tag.to++;
    }
    return tag;
}

static struct tag any_tag(void)
{
    return tag_of((uint32_t)os_between(0, SERIAL_KEYS - 1));
}

/* A key that is borrowed within one partition takes other paths than a lent one. */
static void gather_tags(void)
{
    for (uint32_t key = tag_of(0).to; key < SERIAL_KEYS; key = tag_of(key).to) {
        const kv_slice tag = tag_of(key).name;
        operator_insist(
            world_format("move --tag %.*s --to 1", (int)tag.size, (const char *)tag.data).of);
    }
}

static void draw_mode(void)
{
    static const char *const modes[] = {"order", "turns", "verify", "declared"};
    const kv_slice tag = any_tag().name;
    const char *mode = modes[os_one_in(4) ? 3 : os_between(0, 2)];
    operator_insist(
        world_format("procedures mode %.*s %s", (int)tag.size, (const char *)tag.data, mode).of);
    if (strcmp(mode, "verify") == 0) {
        verified_tag = tag;
    }
}

void scripts_begin(void)
{
    if (os_one_in(3)) {
        gather_tags();
    }
    if (os_one_in(2)) {
        draw_mode();
    }
    programs_maybe_load();
}

static uint64_t draw_pause_us(void)
{
    if (os_one_in(SLOW_ONE_IN)) {
        return 1500 * OS_MS;
    }
    if (!os_one_in(LASTING_ONE_IN)) {
        return 0;
    }
    return world.backups && os_one_in(2) ? os_spread(20 * OS_MS, 3 * OS_SECOND)
                                         : os_spread(10 * OS_MS, 200 * OS_MS);
}

static uint32_t draw_borrowed_key(void)
{
    return os_one_in(3) ? contenders.dated : (uint32_t)os_between(0, SERIAL_KEYS - 1);
}

static void borrow_key_of_step(struct call *call, uint32_t i, uint32_t key)
{
    struct script_step *step = &call->script.steps[i];
    call->spans[i].key = key;
    memcpy(step->key, contenders_names[key], sizeof step->key);
    if (tag_of(key).from == call->tag_key && os_one_in(2)) {
        step->name_at = (uint32_t)tag_of(key).name.size;
    }
    if (step->kind == SCRIPT_AWAIT) { /* A call with a wait limit cannot borrow. */
        return;
    }
    call->borrowed[call->borrowed_count++] =
        (kv_step){step->kind == SCRIPT_GET ? KV_STEP_BORROW_READ : KV_STEP_BORROW,
                  .key = kv_bytes_of(step->key, strlen(step->key))};
}

static void draw_step(struct call *call, uint32_t i, struct tag tag)
{
    struct script_step *step = &call->script.steps[i];
    const bool is_of_lender = call->lender_follows && i == 0;
    const bool lists_loan = call->follows_loan && i == 0 && os_one_in(2);
    const bool lists = lists_loan || (!is_of_lender && os_one_in(3));
    uint32_t key =
        lists || !call->borrows ? (uint32_t)os_between(tag.from, tag.to - 1) : draw_borrowed_key();
    if (is_of_lender && key >= tag.from && key < tag.to) {
        key = tag.to % SERIAL_KEYS;
    }
    if (lists) {
        key = lists_loan ? tag.from : key;
        call->spans[i].key = key;
        call->spans[i].to = lists_loan ? tag.to : (uint32_t)os_between(key + 1, tag.to);
        step->kind = SCRIPT_LIST;
        step->number = (uint32_t)os_between(1, SERIAL_KEYS);
        step->is_descending = os_one_in(2);
        (void)snprintf(step->key, sizeof step->key, "t%c", '0' + (int)key);
        (void)snprintf(step->to, sizeof step->to, "t%c", '0' + (int)call->spans[i].to);
        if (key == tag.from && os_one_in(2)) { /* The range then has the tag's receipts. */
            step->key[0] = '\0';
        }
        if (call->spans[i].to == tag.to && os_one_in(2)) {
            step->to[0] = '\0';
        }
        return;
    }
    step->kind = call->only_reads || (!is_of_lender && os_one_in(2)) ? SCRIPT_GET : SCRIPT_PUT;
    step->number = step->kind == SCRIPT_GET || os_one_in(4) ? 0 : values_new(call->script.end_ms);
    if (step->number != 0 && call->script.end_ms != 0) {
        contenders.dated = key;
    }
    if (step->number != 0) {
        last_write = (struct write){key, step->number, call->script.end_ms};
    }
    borrow_key_of_step(call, i, key);
}

/* The call goes on only if it finds the last write, so its value's date is known beforehand. */
static void draw_keeping_step(struct call *call)
{
    call->script.end_ms = last_write.end_ms;
    call->script.steps[0] = (struct script_step){
        SCRIPT_KEEP, .number = values_new(last_write.end_ms), .known = last_write.value};
    last_write.value = call->script.steps[0].number;
    borrow_key_of_step(call, 0, last_write.key);
}

static bool keeps_date(const struct call *call)
{
    return call->script.steps[0].kind == SCRIPT_KEEP;
}

static void see(struct serial_operation *operation, uint32_t key, uint32_t value)
{
    if ((operation->writes >> key & 1) == 0) {
        serial_read(operation, key, value);
    } else if (operation->written[key] != value) {
        os_fail("serial", "a call does not read its own write of key %u", key);
    }
}

/* A listing has read each key up to its last row, or all of its range if it is not full. */
static void see_listing(struct call *call, uint32_t i, const struct script_reads *reads)
{
    const struct script_step *step = &call->script.steps[i];
    const uint32_t from = call->spans[i].key;
    const uint32_t to = call->spans[i].to;
    uint32_t row = 0;
    for (uint32_t n = 0; n < to - from && row < step->number; n++) {
        const uint32_t key = step->is_descending ? to - 1 - n : from + n;
        const bool is_listed = row < reads->count && reads->rows[row].name[1] == '0' + (int)key;
        see(&call->operation, key, is_listed ? reads->rows[row++].value : 0);
    }
    if (row != reads->count) {
        os_fail("serial", "a listing has a row out of its order, range or limit");
    }
    os_count(COUNT_LISTING_CALLS);
}

static bool is_final(kv_status status)
{
    return status == KV_OK || status == KV_DECLINED || status == KV_PROCEDURE_ERROR;
}

/* All copies of a call are one operation of the history. */
static void conclude(struct call *call)
{
    const kv_status status = call->status;
    const struct script_reads *reads = call->answer.reads;
    call->operation.time_ms = call->answer.time_us / OS_MS;
    call->operation.end_ms = call->script.end_ms;
    if (status == KV_OK && call->only_reads) {
        os_count(COUNT_READ_ONLY_CALLS);
    }
    if (status == KV_OK && call->script.end_ms != 0) {
        os_count(COUNT_DATED_CALLS);
    }
    if (status == KV_OK && call->finds) {
        os_count(COUNT_FINDING_CALLS);
    }
    if (status == KV_LOCKED || (status == KV_OK && call->borrows)) {
        os_count(status == KV_OK ? COUNT_BORROWING_CALLS : COUNT_LOCKED_CALLS);
    }
    for (uint32_t i = 0; i < SCRIPT_STEPS_MAX; i++) {
        const struct script_step *step = &call->script.steps[i];
        if (step->kind == SCRIPT_KEEP) {
            see(&call->operation, call->spans[i].key, step->known);
        }
        if (step->kind == SCRIPT_PUT || step->kind == SCRIPT_KEEP) {
            call->operation.writes |= 1u << call->spans[i].key;
            call->operation.written[call->spans[i].key] = step->number;
        } else if ((step->kind == SCRIPT_GET || step->kind == SCRIPT_AWAIT) && status == KV_OK) {
            see(&call->operation, call->spans[i].key, reads[i].rows[0].value);
        } else if (step->kind == SCRIPT_LIST && status == KV_OK) {
            see_listing(call, i, &reads[i]);
        }
    }
    if (call->is_try) {
        call->operation.writes = 0;
        memset(call->operation.written, 0, sizeof call->operation.written);
    }
    if (status == KV_OK && (call->is_try || keeps_date(call))) {
        os_count(call->is_try ? COUNT_TRIES : COUNT_KEPT_DATES);
    }
    if (!call->refuses && (status == KV_OK || (kv_status_in_doubt(status) && !call->is_try))) {
        serial_add(&call->operation);
    }
}

static void on_answer(void *context, kv_status status, kv_result *result)
{
    struct call *call = context;
    struct script_answer answer = {0};
    const int64_t bits = kv_result_number(result);
    const bool may_err = call->errs || call->script.end_ms != 0; /* The date may be past. */
    const bool may_decline =
        (call->refuses && !call->errs) || (may_err && world.level_held) || keeps_date(call);
    if ((status == KV_OK && call->refuses) || (status == KV_DECLINED && !may_decline) ||
        (status == KV_PROCEDURE_ERROR && !may_err) || status == KV_INVALID ||
        status == KV_PROTOCOL || status == KV_TOO_LARGE || status == KV_UNSUPPORTED ||
        status == KV_FAILED || status == KV_MISMATCH ||
        (status == KV_TIMED_OUT && call->op.number == 0)) {
        os_fail("client", "a call ends with %s", kv_status_name(status));
    }
    if (status == KV_OK) {
        memcpy(&answer, kv_result_value(result, 0).data, sizeof answer);
    }
    if (answer.time_us != 0) {
        values_note_time(answer.time_us);
    }
    call->is_answered = true;
    call->runs += (bits & WIRE_RECEIPT_WRITTEN) != 0;
    if (call->runs > 1 ||
        ((bits & ~WIRE_RECEIPT_ERROR) != 0) != (call->takes_receipt && is_final(status)) ||
        (is_final(call->status) && is_final(status) &&
         (status != call->status || memcmp(&answer, &call->answer, sizeof answer) != 0))) {
        os_fail("receipts", "the copies of a call have not had one run and one answer");
    }
    if ((bits & WIRE_RECEIPT_REPEATED) != 0) {
        os_count(COUNT_REPEATED_CALLS);
    }
    if (!is_final(call->status) && (is_final(status) || !kv_status_in_doubt(call->status))) {
        call->status = status;
        call->answer = answer;
        call->operation.ended = kv_status_in_doubt(status) ? SERIAL_UNKNOWN : record_moment();
    }
    if (!call->takes_receipt) {
        conclude(call);
    }
}

static struct wire_receipt receipt_of(struct slot slot)
{
    uint8_t name[WIRE_RECEIPT_SLOT_BYTES] = {0};
    memcpy(name, &slot.name, sizeof slot.name);
    return wire_receipt_of(name, slot.number);
}

static void send_copies(kv_client *client, struct call *call, uint64_t copies)
{
    const struct wire_receipt receipt = receipt_of(call->slot);
    for (; copies > 0; copies--) {
        (void)kv_submit_once(client, &call->op, &receipt, on_answer, call);
    }
}

static void await_answers(kv_client *client)
{
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, -1);
    }
}

static void draw_receipt(struct call *call)
{
    static uint64_t slots;
    struct slot *used = &free_slots[call->tag_key];
    call->slot = (struct slot){++slots, os_between(0, 1)};
    call->takes_receipt = os_one_in(3);
    if (call->takes_receipt && used->name != 0 && os_one_in(2)) {
        call->slot = (struct slot){used->name, used->number + 1};
        used->name = 0;
    }
}

/* Most dates pass within a few operations. */
static void draw_date(struct call *call)
{
    if (values_time_us() != 0 && os_one_in(5)) {
        call->script.end_ms = (values_time_us() + os_spread(10 * OS_MS, OS_SECOND)) / OS_MS;
    }
}

static void run_for(kv_client *client, uint64_t us)
{
    const uint64_t until = os.now + us;
    while (os.now < until && kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, 1 + (int)((until - os.now) / OS_MS));
    }
}

/* [BC11] Let a call's loan begin, and return the tag of one of its keys. */
static struct tag await_loan(kv_client *client, const struct call *call)
{
    run_for(client, os_between(0, call->script.pause_us / 2));
    return tag_of(call->spans[0].key);
}

static void prepare(struct call *call, kv_slice tag, kv_bytes procedure)
{
    call->operation = (struct serial_operation){.what = "call", .began = record_moment()};
    call->op = (kv_op){KV_OP_CALL,
                       .key = kv_bytes_of(tag.data, tag.size),
                       .expect = procedure,
                       .value = kv_bytes_of(&call->script, sizeof call->script),
                       .read_only = call->only_reads,
                       .steps = call->borrowed,
                       .step_count = call->borrowed_count};
}

/* The declared rows never restrict a call, so any will do. */
static void declare_rows(struct call *call, struct tag tag)
{
    for (uint32_t key = tag.from; key < tag.to; key++) {
        const char *name = contenders_names[key] + tag.name.size;
        if (!os_one_in(4)) {
            call->declared[call->op.count++] = kv_bytes_of(name, strlen(name));
        }
    }
    call->op.keys = call->declared;
    call->op.limit = (uint32_t)os_between(0, call->op.count);
}

static kv_bytes c_script(void)
{
    return kv_bytes_of(PROCEDURES_SCRIPT, strlen(PROCEDURES_SCRIPT));
}

bool scripts_is_verified(kv_slice tag)
{
    return kv_slice_equal(tag, verified_tag);
}

kv_bytes scripts_draw_name(kv_slice tag)
{
    return scripts_is_verified(tag) ? c_script() : programs_draw_name(PROCEDURES_SCRIPT);
}

static bool is_lua(const struct call *call)
{
    return call->op.expect.size != c_script().size;
}

static void draw_call(struct call *call, struct tag tag, bool must_be_c)
{
    const uint32_t count = (uint32_t)os_between(1, SCRIPT_STEPS_MAX);
    const bool may_keep = last_write.value != 0 && !call->lender_follows && !call->follows_loan &&
                          (call->borrows || tag_of(last_write.key).from == tag.from);
    call->tag_key = tag.from;
    call->script.sleep_us = (uint32_t)os_spread(1, 1000);
    call->script.pause_us =
        (uint32_t)(call->lender_follows ? os_between(20 * OS_MS, 200 * OS_MS) : draw_pause_us());
    call->script.version_min = programs_version();
    call->status = KV_UNAVAILABLE;
    call->script.is_timeless = os_one_in(3);
    call->only_reads = !call->lender_follows && os_one_in(6);
    if (!call->only_reads) {
        draw_receipt(call);
        draw_date(call);
    }
    if (may_keep && !call->only_reads && os_one_in(last_write.end_ms != 0 ? 2 : 16)) {
        draw_keeping_step(call);
    } else {
        for (uint32_t i = 0; i < count; i++) {
            draw_step(call, i, tag);
        }
        call->refuses = count < SCRIPT_STEPS_MAX && os_one_in(12);
    }
    if (call->refuses) {
        call->errs = call->script.sleep_us % 2 == 0;
        call->script.steps[count].kind = call->errs ? SCRIPT_ERR : SCRIPT_REFUSE;
    }
    prepare(call, tag.name, must_be_c ? c_script() : programs_draw_name(PROCEDURES_SCRIPT));
    call->script.depth = !is_lua(call) && os_one_in(8) ? (uint32_t)os_between(1, 2) : 0;
    call->finds = call->borrows && is_lua(call) && programs_find_keys() && !os_one_in(3);
    if (call->finds) {
        call->op.step_count = 0;
    }
    if ((!call->borrows || call->finds) && os_one_in(3)) {
        declare_rows(call, tag);
    }
}

/* [LP15] The try has the slot of the real call, and must not use it. */
static void send_try(kv_client *client, const struct call *call, struct call *ret)
{
    static const char name[] = PROCEDURES_PROGRAM "." PROCEDURES_SCRIPT "?";
    *ret = *call;
    ret->is_try = true;
    ret->takes_receipt = false;
    ret->op.expect = kv_bytes_of(name, strlen(name));
    send_copies(client, ret, 1);
}

static void on_impostor(void *unused, kv_status status, kv_result *result)
{
    (void)unused;
    if (is_final(status)) {
        os_fail("receipts", "a slot that is taken accepts another call, with the bits %d",
                (int)kv_result_number(result));
    }
    if (status == KV_MISMATCH) {
        os_count(COUNT_REFUSED_IMPOSTORS);
    }
}

/* [RC2] Send the call with a lower number, or with another loan, declared row or argument. */
static void send_impostor(kv_client *client, struct call *call)
{
    struct slot slot = call->slot;
    if (slot.number > 0 && os_one_in(2)) {
        slot.number--;
    } else if (call->borrows && call->op.step_count > 0 && os_one_in(2)) {
        call->borrowed[0].key = kv_bytes_of("{impostor}", strlen("{impostor}"));
    } else if (call->op.count > 0 && os_one_in(2)) {
        call->declared[0] = kv_bytes_of("impostor", strlen("impostor"));
    } else {
        call->script.sleep_us++;
    }
    const struct wire_receipt receipt = receipt_of(slot);
    (void)kv_submit_once(client, &call->op, &receipt, on_impostor, NULL);
    await_answers(client);
}

static void repeat(kv_client *client, struct call *call)
{
    send_copies(client, call, call->status != KV_OK || os_one_in(2));
    await_answers(client);
    conclude(call);
    if (is_final(call->status)) {
        if (os_one_in(3)) {
            send_impostor(client, call);
        }
        free_slots[call->tag_key] = call->slot;
    }
}

static void run_together(kv_client *client)
{
    struct call calls[CALLS_AT_ONCE_MAX] = {0};
    struct call tries[CALLS_AT_ONCE_MAX];
    struct tag tag = any_tag();
    bool borrows = os_one_in(2);
    bool has_kept = false;
    const bool calls_lender = borrows && os_one_in(2);
    const uint64_t first = os_between(0, CALLS_AT_ONCE_MAX - 1 - calls_lender);
    (void)kv_client_keep_order(client, false); /* In order, the calls would never share a batch. */
    for (uint64_t c = first; c < CALLS_AT_ONCE_MAX; c++) {
        struct call *call = &calls[c];
        if (calls_lender && c == first + 1) {
            tag = await_loan(client, &calls[first]);
            borrows = os_one_in(3);
            call->follows_loan = true;
        }
        const bool is_verified = kv_slice_equal(tag.name, verified_tag);
        call->borrows = borrows && !is_verified;
        call->lender_follows = call->borrows && calls_lender && c == first;
        draw_call(call, tag, is_verified || (calls_lender && c > first));
        has_kept = has_kept || keeps_date(call);
        if (is_lua(call) && os_one_in(6)) {
            send_try(client, call, &tries[c]);
        }
        if (call->takes_receipt) {
            send_copies(client, call, os_between(1, COPIES_MAX));
        } else {
            (void)kv_submit(client, &call->op, on_answer, call);
        }
    }
    await_answers(client);
    (void)kv_client_keep_order(client, true);
    if (has_kept) {
        contenders_stat(client);
    }
    for (struct call *call = calls; call < calls + CALLS_AT_ONCE_MAX; call++) {
        if (call->takes_receipt) {
            repeat(client, call);
        }
    }
}

/* Prepare a call of one step on the tag of its key. */
static void prepare_step(struct call *call, uint32_t key, struct script_step step)
{
    const struct tag tag = tag_of(key);
    *call = (struct call){.tag_key = tag.from, .status = KV_UNAVAILABLE};
    call->script.steps[0] = step;
    call->script.version_min = programs_version();
    borrow_key_of_step(call, 0, key);
    prepare(call, tag.name, scripts_draw_name(tag.name));
}

/* Return the value that a call has written to the key, or 0 if that is not known. */
static uint32_t put_by_call(kv_client *client, uint32_t key)
{
    struct call call;
    prepare_step(&call, key, (struct script_step){SCRIPT_PUT, .number = values_new(0)});
    draw_receipt(&call);
    if (call.takes_receipt) {
        send_copies(client, &call, 1);
    } else {
        (void)kv_submit(client, &call.op, on_answer, &call);
    }
    while (!call.is_answered && kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, -1);
    }
    if (call.takes_receipt) {
        conclude(&call);
    }
    return call.status == KV_OK ? call.script.steps[0].number : 0;
}

/* A call waits while a key has a known value. It gets its signal, times out, or is given up. */
static void run_waiter(kv_client *client)
{
    const uint32_t key = (uint32_t)os_between(0, SERIAL_KEYS - 1);
    const uint32_t known = put_by_call(client, key);
    const bool is_patient = !os_one_in(4);
    const uint64_t began = os.now;
    struct call waiter;
    if (known == 0) {
        return;
    }
    prepare_step(&waiter, key, (struct script_step){SCRIPT_AWAIT, .known = known});
    waiter.op.number = is_patient ? PATIENT_MS : (int64_t)os_spread(1, 100);
    (void)kv_submit(client, &waiter.op, on_answer, &waiter);
    run_for(client, os_spread(OS_MS, 100 * OS_MS));
    if (waiter.is_answered) {
        return;
    }
    if (os_one_in(3)) {
        (void)kv_cancel(client, on_answer, &waiter);
    }
    const bool is_signalled = put_by_call(client, key) != 0 && os.now - began < SIGNAL_US;
    if (!is_signalled) {
        (void)kv_cancel(client, on_answer, &waiter);
    }
    await_answers(client);
    if (waiter.status == KV_TIMED_OUT && is_patient && is_signalled) {
        os_fail("signals", "a call on key %u has timed out long after its signal", key);
    }
    if (waiter.status == KV_OK && is_signalled) {
        os_count(COUNT_WOKEN_CALLS);
    }
}

void scripts_run(kv_client *client)
{
    programs_maybe_replace(client);
    os_one_in(6) ? run_waiter(client) : run_together(client);
}

void scripts_update_beside(kv_client *client, uint32_t key,
                           void (*meanwhile)(kv_client *client, uint32_t key))
{
    struct call call;
    prepare_step(&call, key, (struct script_step){.kind = SCRIPT_GET});
    call.script.steps[1] = (struct script_step){SCRIPT_PUT, .number = values_new(0)};
    borrow_key_of_step(&call, 1, key);
    call.op.step_count = call.borrowed_count = 0; /* The key is in its own tag. */
    call.script.pause_us = (uint32_t)os_spread(OS_MS, 100 * OS_MS);
    (void)kv_client_keep_order(client, false);
    (void)kv_submit(client, &call.op, on_answer, &call);
    meanwhile(client, key);
    await_answers(client);
    (void)kv_client_keep_order(client, true);
}

void scripts_read_loan(kv_client *client, uint32_t key)
{
    const kv_slice tag = any_tag().name;
    if (kv_slice_equal(tag, verified_tag)) {
        return;
    }
    struct call call = {.tag_key = SERIAL_KEYS, .borrows = true, .status = KV_UNAVAILABLE};
    call.script.version_min = programs_version();
    call.script.steps[0].kind = SCRIPT_GET;
    borrow_key_of_step(&call, 0, key);
    prepare(&call, tag, programs_draw_name(PROCEDURES_SCRIPT));
    (void)kv_submit(client, &call.op, on_answer, &call);
    await_answers(client);
}
