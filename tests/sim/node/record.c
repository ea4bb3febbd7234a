/* SPDX-License-Identifier: Apache-2.0 */
/* record: see the header. */
#include "tests/sim/node/record.h"

#include <string.h>

#include "client/format/reserved.h"
#include "multicast/base/assert.h"
#include "partition/command/bundle.h"
#include "partition/command/lifetime.h"
#include "tests/sim/check_linear.h"
#include "tests/sim/check_lives.h"
#include "tests/sim/check_locks.h"
#include "tests/sim/node/world.h"

#define PENDING_MAX 512

/* The client's checker passes over all its operations, so it follows only some of the steps. */
#define CLIENT_CHECK_EVERY 5

static struct history history;

/* By machine: a machine has one such process at a time. */
static const struct os_process *recorded[OS_MACHINES];

/* By machine: the number of the last PUT under RECORD_SESSION_PREFIX, and its session. */
static uint32_t last_submitted[OS_MACHINES];
static kv_session_id last_sessions[OS_MACHINES];

static const struct os_process *undoer;
static kv_timestamp last_used[RECORD_GRANTS];

static struct pending {
    const struct os_process *process; /* NULL: it is free */
    const void *context;
    uint32_t number;
    uint32_t members; /* a bundle has so many numbers, from `number` on; otherwise 0 */
    enum wire_form form;
    uint32_t rows[WIRE_BUNDLE_MEMBERS_MAX][WIRE_BRANCHES];
} pending[PENDING_MAX];

void record_process(const struct os_process *process)
{
    recorded[process->machine->number] = process;
}

void record_stop(void)
{
    recorded[os.self->machine->number] = NULL;
}

void record_forget_session(void)
{
    last_sessions[os.self->machine->number] = (kv_session_id){0};
}

kv_session_id record_last_session(void)
{
    return last_sessions[os.self->machine->number];
}

uint64_t record_moment(void)
{
    return ++history.moment;
}

static uint32_t ask(const struct wire_command *command, bool stale)
{
    static struct kv_buffer body;
    kv_buffer_clear(&body);
    wire_command_encode(command, &body);
    const uint32_t number =
        history_ask(&history, os.self->machine->number, stale, kv_buffer_slice(&body));
    history.operations[number].asked_us = os.now;
    return number;
}

static void complete(uint32_t number, const struct client_completion *completion)
{
    history_complete(&history, number, completion);
    history.operations[number].answered_us = os.now;
    os.result->operations += completion->result == CLIENT_ANSWERED;
}

static void add_steps(const struct wire_command *bundle, const uint32_t *place_of, uint32_t member,
                      struct wire_command *ret)
{
    const uint32_t otherwise = bundle->guard_count + bundle->branch_count[WIRE_BRANCH_THEN];
    for (uint32_t s = 0; s < wire_command_step_count(bundle); s++) {
        struct wire_step step = bundle->steps[s];
        if (bundle->members.of_key.data[step.key] == member) {
            step.key = place_of[step.key];
            ret->steps[wire_command_step_count(ret)] = step;
            (*(s < bundle->guard_count ? &ret->guard_count : &ret->branch_count[s >= otherwise]))++;
        }
    }
}

/* The history has the callers' own operations. But a bundle of MPUTs does not say which keys belong
 * together, so it must be atomic in the largest parts that the model takes. */
static void ask_members(const struct wire_command *bundle, struct pending *slot)
{
    static struct wire_command member;
    static uint32_t place_of[WIRE_BUNDLE_ITEMS_MAX];
    slot->form = bundle->form;
    const uint32_t keys = bundle->form == WIRE_BUNDLE_MPUTS ? MODEL_STEPS_MAX : 1;
    slot->members = keys > 1 ? (bundle->key_count + keys - 1) / keys : wire_bundle_count(bundle);
    for (uint32_t m = 0; m < slot->members; m++) {
        wire_command_begin(&member, wire_bundle_member_op(bundle->form));
        for (uint32_t i = 0; i < bundle->key_count; i++) {
            if (m == (member.op == WIRE_OP_TXN ? bundle->members.of_key.data[i] : i / keys)) {
                place_of[i] = member.key_count;
                member.values[member.key_count] = bundle->values[i];
                member.keys[member.key_count++] = bundle->keys[i];
            }
        }
        member.value_count = bundle->value_count > 0 ? member.key_count : 0;
        add_steps(bundle, place_of, m, &member);
        memcpy(slot->rows[m], member.branch_count, sizeof slot->rows[m]);
        slot->number = ask(&member, /* stale */ false) - m;
    }
}

static void take_branch(const struct pending *slot, const struct wire_answer *whole,
                        uint32_t member, struct wire_answer *ret)
{
    const struct wire_row *rows = whole->rows;
    const uint64_t own = (uint64_t)whole->number >> member & 1;
    for (uint32_t m = 0; m < slot->members; m++) {
        const uint64_t branch = (uint64_t)whole->number >> m & 1;
        rows += branch < own || (branch == own && m < member) ? slot->rows[m][branch] : 0;
    }
    ret->number = own == WIRE_BRANCH_THEN;
    ret->row_count = slot->rows[member][own];
    memcpy(ret->rows, rows, ret->row_count * sizeof *rows);
}

static void complete_members(const struct pending *slot, const struct client_completion *completion)
{
    static struct wire_answer answer;
    struct client_completion own = *completion;
    const bool is_answered = completion->result == CLIENT_ANSWERED;
    for (uint32_t i = 0; i < slot->members; i++) {
        wire_answer_begin(&answer, WIRE_VERDICT_OK);
        if (is_answered && slot->form == WIRE_BUNDLE_TXNS) {
            take_branch(slot, completion->answer, i, &answer);
        } else if (is_answered && completion->answer->row_count > 0) {
            const struct wire_row *row = &completion->answer->rows[i];
            answer.verdict = row->present ? WIRE_VERDICT_OK : WIRE_VERDICT_NOT_FOUND;
            answer.row_count = row->present;
            answer.rows[0] = (struct wire_row){.value = row->value, .present = true};
        }
        own.answer = is_answered ? &answer : NULL;
        complete(slot->number + i, &own);
    }
    if (is_answered || completion->result == CLIENT_STUCK) {
        os_count(is_answered ? COUNT_BUNDLES : COUNT_BUNDLES_SPLIT);
    }
}

static void on_submit(const struct client_submit *submit)
{
    const struct wire_command *command = submit->command;
    struct pending *slot = pending;
    while (slot->process != NULL) {
        KV_ASSERT(slot + 1 < pending + PENDING_MAX);
        slot++;
    }
    *slot = (struct pending){.process = os.self, .context = submit->context};
    if (wire_command_is_bundle(command)) {
        ask_members(command, slot);
    } else {
        slot->number = ask(command, submit->stale_ok);
    }
    if (command->op == WIRE_OP_PUT && wire_command_has_token(command)) {
        last_used[RECORD_LOCK] = command->token;
    }
    struct wire_leases leases;
    if (wire_command_leases(command, &leases) && leases.count > 0) {
        last_used[RECORD_LEASE] = leases.of[0];
    }
    const size_t prefix_size = strlen(RECORD_SESSION_PREFIX);
    if (command->op == WIRE_OP_PUT && command->keys[0].size >= prefix_size &&
        memcmp(command->keys[0].data, RECORD_SESSION_PREFIX, prefix_size) == 0) {
        last_submitted[os.self->machine->number] = slot->number;
    }
    const kv_slice key = command->key_count > 0 ? command->keys[0] : kv_slice_of("", 0);
    os_trace("operation %u: %s of %u keys: %.*s", slot->number, wire_op_name(command->op),
             command->key_count, (int)key.size, (const char *)key.data);
}

static void on_complete(const struct client_completion *completion)
{
    for (struct pending *slot = pending; slot < pending + PENDING_MAX; slot++) {
        if (slot->process == os.self && slot->context == completion->context) {
            if (slot->members > 0) {
                complete_members(slot, completion);
            } else {
                complete(slot->number, completion);
            }
            if (slot->number == last_submitted[os.self->machine->number]) {
                last_sessions[os.self->machine->number] =
                    history.operations[slot->number].id.session;
            }
            slot->process = NULL;
            os_trace("operation %u: %s", slot->number,
                     completion->answer != NULL ? wire_verdict_name(completion->answer->verdict)
                                                : completion->why);
            return;
        }
    }
}

/* The workload judges the others itself. */
static bool is_recorded(const struct client_submit *submit)
{
    const struct wire_command *command = submit->command;
    if (wire_command_is_bundle(command)) {
        return true;
    }
    return command->op != WIRE_OP_SESSION_CLOSE && command->op != WIRE_OP_SCAN &&
           (command->key_count > 0 || !wire_op_is_read_only(command->op)) &&
           command->op != WIRE_OP_CALL && submit->aim == NULL && command->ranges.count == 0 &&
           !wire_command_is_large(command) &&
           (command->op != WIRE_OP_MGET || command->form == WIRE_FORM_PLAIN);
}

void record_undo(const struct os_process *process)
{
    undoer = process;
}

static void on_undo(const struct wire_command *command)
{
    for (uint32_t s = command->guard_count; s < wire_command_step_count(command); s++) {
        const struct wire_step *step = &command->steps[s];
        const kv_bytes key = format_bytes(command->keys[step->key]);
        const kv_bytes bytes = format_bytes(step->value);
        const kv_bytes *value = step->kind == WIRE_STEP_PUT ? &bytes : NULL;
        record_read(key, value, 0, record_moment());
        record_possible_write(key, value);
        os_count(COUNT_UNDONE);
    }
}

/* A read has no effect, so it is never in doubt. A later operation may take a read's slot. */
static void check_reads(const struct client_event *event, const struct client_effects *effects,
                        uint32_t first)
{
    enum { SLOTS = 509 };
    static const void *reads[SLOTS];
    if (event->kind == CLIENT_EVENT_SUBMIT) {
        const enum wire_op op = event->submit.command->op;
        const bool is_read = op == WIRE_OP_GET || op == WIRE_OP_MGET || op == WIRE_OP_SCAN;
        reads[(uintptr_t)event->submit.context % SLOTS] = is_read ? event->submit.context : NULL;
    }
    for (uint32_t i = first; i < effects->count; i++) {
        const struct client_effect *effect = &effects->effects[i];
        const struct client_completion *end = &effect->as.complete;
        if (effect->kind == CLIENT_EFFECT_COMPLETE && end->result == CLIENT_IN_DOUBT &&
            end->context != NULL && reads[(uintptr_t)end->context % SLOTS] == end->context) {
            os_fail("client", "a read ends in doubt: %s", end->why);
        }
    }
}

OS_WRAP(client_step, enum status,
        (struct client * client, const struct client_event *event, struct client_effects *effects),
        (client, event, effects))
{
    static uint64_t steps;
    const uint32_t before = effects->count;
    const bool is_message = event->kind == CLIENT_EVENT_MESSAGE;
    const uint64_t one_trip = is_message ? client_counters(client).one_trip_reads : 0;
    const enum status status = __real_client_step(client, event, effects);
    if (++steps % CLIENT_CHECK_EVERY == 0) {
        client_check(client);
    }
    check_reads(event, effects, before);
    if (is_message && client_counters(client).one_trip_reads > one_trip) {
        os_count(COUNT_ONE_TRIP_READS);
    }
    if (status == STATUS_OK && event->kind == CLIENT_EVENT_SUBMIT &&
        recorded[os.self->machine->number] == os.self && is_recorded(&event->submit)) {
        on_submit(&event->submit);
    }
    if (status == STATUS_OK && event->kind == CLIENT_EVENT_SUBMIT && os.self == undoer) {
        on_undo(event->submit.command);
    }
    if (event->kind == CLIENT_EVENT_TAKE_BACK) { /* The operation comes again in a bundle. */
        on_complete(&(struct client_completion){
            .context = event->submit.context, .result = CLIENT_STUCK, .why = "taken back"});
    }
    for (uint32_t i = before; i < effects->count; i++) {
        if (effects->effects[i].kind == CLIENT_EFFECT_COMPLETE) {
            on_complete(&effects->effects[i].as.complete);
        }
    }
    return status;
}

void record_on_exit(struct os_process *process)
{
    for (struct pending *slot = pending; slot < pending + PENDING_MAX; slot++) {
        if (slot->process == process) {
            for (uint32_t i = 0; i == 0 || i < slot->members; i++) {
                history_leave(&history, slot->number + i);
            }
            slot->process = NULL;
        }
    }
}

static uint32_t ask_about(enum wire_op op, kv_bytes key, int64_t number)
{
    static struct wire_command command;
    wire_command_begin(&command, op);
    command.keys[command.key_count++] = kv_slice_of(key.data, key.size);
    command.number = number;
    return ask(&command, false);
}

void record_read(kv_bytes key, const kv_bytes *value, uint64_t from, uint64_t to)
{
    static struct wire_answer answer;
    const uint32_t number = ask_about(WIRE_OP_GET, key, 0);
    wire_answer_begin(&answer, value == NULL ? WIRE_VERDICT_NOT_FOUND : WIRE_VERDICT_OK);
    answer.row_count = value != NULL;
    if (value != NULL) {
        answer.rows[0] =
            (struct wire_row){.value = kv_slice_of(value->data, value->size), .present = true};
    }
    history_complete(&history, number, &(struct client_completion){.answer = &answer});
    history.operations[number].asked = from;
    history.operations[number].answered = to;
}

void record_possible_write(kv_bytes key, const kv_bytes *value)
{
    static struct wire_command command;
    wire_command_begin(&command, value != NULL ? WIRE_OP_PUT : WIRE_OP_DELETE);
    command.keys[command.key_count++] = format_slice(key);
    if (value != NULL) {
        command.values[command.value_count++] = format_slice(*value);
    }
    history_leave(&history, ask(&command, /* stale */ false));
}

kv_timestamp record_possible_end(enum record_grant grant)
{
    static struct wire_command command;
    wire_command_begin(&command, WIRE_OP_UNLOCK);
    command.token = last_used[grant];
    if (wire_command_has_token(&command)) {
        history_leave(&history, ask(&command, /* stale */ false));
    }
    return command.token;
}

uint32_t record_count_begin(kv_bytes key)
{
    return ask_about(WIRE_OP_INCR, key, 1);
}

void record_count_end(uint32_t number, kv_status status, int64_t sum)
{
    static struct wire_answer answer = {.verdict = WIRE_VERDICT_OK};
    answer.number = sum;
    complete(number, &(struct client_completion){.answer = &answer,
                                                 .result = status == KV_OK ? CLIENT_ANSWERED
                                                           : kv_status_in_doubt(status)
                                                               ? CLIENT_IN_DOUBT
                                                               : CLIENT_UNAVAILABLE});
}

void record_check(uint32_t drift_permille)
{
    struct sim_report *report = &os.result->report;
    struct check_linear linear;
    check_linear_begin(&linear, report, &history);
    linear.trace = os.trace;
    check_linear_keys(&linear, report);
    check_linear_close(&linear);
    check_locks_run(&history, drift_permille, report, &(struct check_locks_found){0});
    check_lives_run(&history, drift_permille,
                    world.bft ? CHECK_LIVES_DURATIONS : CHECK_LIVES_EITHER, report,
                    &(struct check_lives_found){0});
    if (report->failed) {
        os_finish();
    }
}
