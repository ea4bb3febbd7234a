/* SPDX-License-Identifier: Apache-2.0 */
/* sim_calls: most keys have a tag; clients bring them together and let tags count, and then give
 * many of their commands as calls.
 *
 * Such a call has the command as its argument, does the same, and answers the same. The history has
 * the command, so every checker of commands checks calls. Beside them a counter is given to and
 * taken from, whose takers wait. Batches run on the real threads. */
#include "partition/calls/calls_callers.h"
#include "partition/calls/calls_run.h"
#include "partition/kv/kv_internal.h"
#include "tests/sim/sim.h"
#include "tests/support/text_number.h"

#define TAGS         2
#define TAKE_WAIT_MS 700
/* This node computes wrong results, provided that the others can outvote it. */
#define FAULTY_NODE 1

static const char tags[TAGS][4] = {"{0}", "{1}"};
static bool is_wrong; /* the batch that runs */

static uint32_t below(struct sim *sim, uint64_t bound)
{
    return (uint32_t)kv_prng_below(&sim->jobs, bound);
}

const char *sim_calls_tag(const struct sim *sim, uint32_t key)
{
    return sim->parameters.calls_percent == 0 || key % 5 == 0 ? "" : tags[key % 5 == 1];
}

/* ---- Procedures ---- */

static void mimic_step(kv_call *call, const struct wire_command *command, uint32_t i,
                       struct wire_answer *answer)
{
    const struct wire_step step = wire_command_step(command, WIRE_BRANCH_THEN, i);
    const size_t tag_size = wire_tag_of(command->keys[i]).size;
    char name[16] = "";
    memcpy(name, command->keys[i].data + tag_size, command->keys[i].size - tag_size);
    const kv_text row =
        step.kind == WIRE_STEP_GET ? kv_call_look(call, name) : kv_call_get(call, name);
    if (step.kind == WIRE_STEP_GET) {
        answer->verdict = row.data == NULL && command->op == WIRE_OP_GET ? WIRE_VERDICT_NOT_FOUND
                                                                         : WIRE_VERDICT_OK;
        answer->rows[i] = (struct wire_row){command->keys[i], kv_slice_of(row.data, row.size),
                                            row.data != NULL, NULL};
        answer->row_count += answer->verdict == WIRE_VERDICT_OK;
    } else if (step.kind == WIRE_STEP_INCR) {
        answer->number = text_number(row) + step.number + (is_wrong ? 1000 : 0);
        kv_call_put(call, name, kv_call_decimal(call, answer->number));
    } else {
        const size_t kept = step.kind == WIRE_STEP_APPEND && row.data != NULL ? row.size : 0;
        char *value = memcpy(kv_call_memory(call, kept + step.value.size + 1),
                             kept == 0 ? "" : row.data, kept);
        if (step.value.size > 0) {
            memcpy(value + kept, step.value.data, step.value.size);
        }
        kv_call_put(call, name, (kv_text){value, kept + step.value.size + is_wrong});
    }
}

/* The procedure begins at any of its keys, so that calls wait for each other in cycles. */
static void mimic(kv_call *call)
{
    struct wire_command command;
    struct wire_answer answer;
    struct kv_buffer bytes = {0};
    command.room = (struct wire_room){0};
    answer.room = (struct wire_room){0};
    const enum status status = wire_command_decode(
        kv_slice_of(kv_call_argument(call).data, kv_call_argument(call).size), &command);
    KV_ASSERT(status == STATUS_OK);
    const uint32_t first = (uint32_t)(kv_call_random(call) % command.key_count);
    wire_answer_begin(&answer, WIRE_VERDICT_OK);
    for (uint32_t i = 0; i < command.key_count; i++) {
        mimic_step(call, &command, (first + i) % command.key_count, &answer);
    }
    wire_answer_encode(&answer, &bytes);
    kv_call_answer(call, (kv_text){(const char *)bytes.data, bytes.size});
    kv_buffer_close(&bytes);
}

static void give(kv_call *call)
{
    kv_call_put(call, "q", kv_call_decimal(call, text_number(kv_call_get(call, "q")) + 1));
    kv_call_signal(call, "more", UINT32_MAX);
}

static void take(kv_call *call)
{
    const int64_t count = text_number(kv_call_get(call, "q"));
    if (count == 0) {
        kv_call_again(call, "more");
    }
    kv_call_put(call, "q", count == 1 ? (kv_text){0} : kv_call_decimal(call, count - 1));
}

/* ---- Members ---- */

static bool errs(struct sim *sim, const struct sim_node *node)
{
    return node->id.value == FAULTY_NODE && sim->parameters.members >= 3 && below(sim, 3) == 0;
}

/* Threads in free order would not give the same run for the same seed: each member takes turns in a
 * way of its own instead. */
void sim_calls_run(struct sim *sim, const struct sim_node *node, struct calls_batch *batch)
{
    static const kv_procedure procedures[] = {
        {"mimic", mimic}, {"give", give}, {"take", take}, {NULL, NULL}};
    static pthread_mutex_t latch = PTHREAD_MUTEX_INITIALIZER;
    const struct wire_plan plan = batch->plan;
    is_wrong = plan.mode == TURNS_VERIFY && errs(sim, node);
    if (plan.mode == TURNS_VERIFY) {
        batch->plan.mode = TURNS_TURNS;
        memset(batch->plan.steps, 1 + (int)below(sim, 3), sizeof batch->plan.steps);
    }
    calls_run(batch, &(struct calls_setting){.modules = {procedures}, .latch = &latch});
    batch->plan = plan;
    batch->cores = 1 + node->id.value;
    batch->took_ns = below(sim, 2 * TURNS_BATCH_NS);
    /* [SH1] Long calls have their outcomes logged. Only `verify` withstands a faulty leader. */
    batch->work_ns = node->id.value == FAULTY_NODE ? 0 : batch->took_ns;
    batch->longest_ns = batch->work_ns / plan.count;
    memset(batch->steps, 1 + (int)below(sim, 3), sizeof batch->steps);
    sim->counters.calls += plan.count;
    sim->counters.batches++;
    sim->counters.batches_wrong += is_wrong;
}

/* [J4] A bit of the last row flips on its way into the log. */
void sim_calls_on_submit(struct sim *sim, const struct sim_node *node, kv_slice *body)
{
    static struct wire_command command;
    if (sim->parameters.calls_percent > 0 && wire_command_decode(*body, &command) == STATUS_OK &&
        command.op == WIRE_OP_SETTLE && command.values[0].size > 0 && errs(sim, node)) {
        kv_buffer_clear(&sim->calls.flipped);
        kv_buffer_append(&sim->calls.flipped, body->data, body->size);
        sim->calls.flipped.data[(size_t)(command.values[0].data - body->data) +
                                command.values[0].size - sizeof(uint64_t) - 1] ^= 1;
        *body = kv_buffer_slice(&sim->calls.flipped);
    }
}

/* [Q14] Any guess must be safe, so these are arbitrary. */
static enum calls_caller guess_caller(const void *now, kv_message_id id)
{
    const uint64_t mixed = XXH3_64bits_withSeed(now, sizeof(uint64_t), id.sequence) % 64;
    return mixed == 0 ? CALLS_CALLER_GONE : mixed == 1 ? CALLS_CALLER_CUT_OFF : CALLS_CALLER_WAITS;
}

/* [Q5] Parked calls are part of the replicated state. */
void sim_calls_check(struct sim *sim, const struct sim_member *member)
{
    const struct kv_machine *machine = member->machine.state;
    if (sim->parameters.calls_percent == 0 || member->group.value == 0 ||
        machine->calls.table.parked == 0) {
        return;
    }
    calls_callers_mark(kv_machine_calls(&member->machine),
                       (struct calls_informant){guess_caller, &sim->now, .now = {sim->now}});
    if (store_get(machine->rows, kv_slice_of_text("{0}q"), &(struct kv_map_row){0})) {
        sim_report_fail(&sim->report, "once",
                        "group %u has a taker who waits, and something to take",
                        member->group.value);
    }
}

void sim_calls_want(struct sim *sim, struct wire_procedures *procedures)
{
    procedures->module_count = sim->parameters.calls_percent > 0;
    procedures->mode_count = procedures->module_count == 0 ? 0 : below(sim, TAGS + 1);
    for (uint32_t i = 0; i < procedures->mode_count; i++) {
        memcpy(procedures->modes[i].tag, tags[i], sizeof tags[i]);
        procedures->modes[i].mode =
            below(sim, 2) == 0 ? TURNS_VERIFY : (enum turns_mode)below(sim, TURNS_VERIFY);
    }
}

/* ---- Clients ---- */

static void draw_gathering(struct sim *sim, const struct wire_directory *directory)
{
    struct wire_command *command = &sim->work.command;
    const kv_slice tag = kv_slice_of_text(tags[below(sim, TAGS)]);
    wire_command_begin(command, WIRE_OP_MOVE); /* this sets up the command's arrays */
    struct wire_spared keys = {.keys = command->keys};
    for (uint32_t i = 0; i < sim->parameters.partitions * SIM_FAMILIES * SIM_KEYS_MAX; i++) {
        keys.keys[keys.count] =
            kv_slice_of_text(sim->work.keys[1 + i / SIM_KEYS_MAX / SIM_FAMILIES]
                                           [i / SIM_KEYS_MAX % SIM_FAMILIES][i % SIM_KEYS_MAX]);
        keys.count += kv_slice_equal(wire_tag_of(keys.keys[keys.count]), tag);
    }
    wire_spared_sort(&keys);
    wire_command_begin(command,
                       keys.count == 0 || below(sim, 3) == 0 ? WIRE_OP_TAGS : WIRE_OP_MOVE);
    if (command->op == WIRE_OP_MOVE) {
        command->key_count = keys.count;
        command->target.value = directory->homes.of[wire_bucket_of(tag)];
    } else if (sim->parameters.tags_us % 4 != 0) { /* The other runs have a client of 0.9. */
        command->form = WIRE_TAGS_IN_STEPS;
    }
}

bool sim_calls_draw(struct sim *sim)
{
    if (sim->parameters.calls_percent == 0 || sim->now < sim->parameters.tags_us) {
        return false;
    }
    const struct wire_directory *directory = sim_elastic_directory(sim);
    sim->calls.tags = sim->calls.tags || (directory != NULL && directory->homes.tags);
    if (!sim->calls.tags && below(sim, 12) != 0) {
        draw_gathering(sim, directory != NULL ? directory : &sim->nodes[1].directory);
        return true;
    }
    const struct wire_call call = {.procedure =
                                       kv_slice_of_text(below(sim, 5) < 2 ? "give" : "take")};
    wire_command_begin_call(&sim->work.command, kv_slice_of_text(tags[0]), call, TAKE_WAIT_MS);
    return below(sim, 8) == 0;
}

static bool can_be_mimicked(const struct wire_command *command)
{
    const unsigned step = wire_op_row(command->op)->step;
    bool can = (step == WIRE_STEP_GET || step == WIRE_STEP_PUT || step == WIRE_STEP_APPEND ||
                step == WIRE_STEP_INCR) &&
               !wire_command_has_token(command);
    for (uint32_t i = 0; i < command->key_count && can; i++) {
        const kv_slice tag = wire_tag_of(command->keys[i]);
        can = tag.size > 0 && kv_slice_equal(tag, wire_tag_of(command->keys[0])) &&
              (command->op != WIRE_OP_INCR || command->keys[i].data[tag.size] == 'n');
    }
    return can;
}

void sim_calls_disguise(struct sim *sim, struct history_operation *operation)
{
    struct wire_command *command = &sim->work.command;
    struct kv_buffer *names = &sim->calls.names;
    operation->call = sim->calls.tags && !operation->stale && can_be_mimicked(command) &&
                      below(sim, 100) < sim->parameters.calls_percent;
    if (!operation->call) {
        return;
    }
    const kv_slice tag = wire_tag_of(command->keys[0]);
    kv_buffer_clear(names);
    for (uint32_t i = below(sim, 6) == 0; i < command->key_count; i++) {
        wire_call_add_name(
            names, kv_slice_of(command->keys[i].data + tag.size, command->keys[i].size - tag.size),
            wire_op_is_read_only(command->op));
    }
    wire_command_begin_call(command, tag,
                            (struct wire_call){kv_slice_of_text("mimic"),
                                               kv_buffer_slice(&operation->body),
                                               .names = kv_buffer_slice(names)},
                            0);
}

void sim_calls_unmask(struct sim *sim, const struct history_operation *operation,
                      struct client_completion *completion)
{
    const struct wire_answer *answer = completion->answer;
    if (sim->parameters.calls_percent > 0 && completion->result == CLIENT_REFUSED &&
        strstr(completion->why, "its tag's partition") != NULL) {
        completion->result = CLIENT_UNAVAILABLE;
    }
    if (!operation->call || completion->result != CLIENT_ANSWERED) {
        return;
    }
    if (answer->verdict == WIRE_VERDICT_OK &&
        wire_answer_decode(answer->rows[0].value, &sim->work.answer) == STATUS_OK) {
        completion->answer = &sim->work.answer;
        return;
    }
    const bool may = answer->verdict == WIRE_VERDICT_FAILED ||
                     (answer->verdict == WIRE_VERDICT_LOCKED && sim->parameters.locks_percent > 0);
    completion->result = may ? CLIENT_UNAVAILABLE : CLIENT_PROTOCOL;
    completion->why = wire_verdict_name(answer->verdict);
    completion->answer = NULL;
}
