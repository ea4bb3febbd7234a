/* SPDX-License-Identifier: Apache-2.0 */
/* first_queues_run: makes the batches of a queue, and takes their results; see first_queues.h. */
#include <stdlib.h>
#include <sys/param.h>

#include "oracle/kvd/replica/first_queues_internal.h"
#include "partition/command/borrowing.h"
#include "partition/command/footprint.h"
#include "partition/command/needs.h"
#include "partition/command/rights.h"
#include "partition/kv/calls/kv_calls.h"

/* [FR7] A read whose result has missed this often, or in so slow a batch, is ordered. */
#define READ_RUNS_MAX 2
#define READ_SLOW_NS  UINT64_C(5000000)

/* No client or lender can push a call's time further ahead of the group's. */
#define AHEAD_US_MAX 500000

/* The event loop copies at most this much of a call's borrowed values. */
#define LOAN_BYTES_MAX ((size_t)256 * 1024)

/* [FK3] These bound the event loop's work for one call. Further keys cost its client a round. */
#define LOOKS_MAX         32
#define GUESSES_BYTES_MAX 4096

/* Take a borrowed row from this node's replica of its owner, if that is cheap. */
static void peek(struct application *owner, struct calls_batch *batch, struct calls_loan *loan)
{
    loan->is_unknown = true;
    if (owner == NULL || owner->partition.ops == NULL || owner->health != STATUS_OK) {
        return;
    }
    calls_queue_enter(&owner->call_queue);
    if (kv_machine_peek(&owner->partition, &loan->row, &batch->timestamp.clock) &&
        loan->row.value.size <= batch->bytes.capacity - batch->bytes.size) {
        loan->row.value = kv_calls_copy(batch, loan->row.value);
        loan->is_unknown = false;
    } else {
        loan->row = (struct wire_row){.key = loan->row.key};
    }
    calls_queue_leave(&owner->call_queue);
}

static void add_loans(struct application *application, const struct first_queue_call *call,
                      struct calls_batch *batch)
{
    struct wire_command *command = &application->command;
    wire_command_decode_again(kv_buffer_slice(&call->body), command);
    batch->loans = kv_alloc_zero(command->key_count, sizeof *batch->loans);
    for (uint32_t i = 0; i < command->key_count; i++) {
        if (i == command->steps[WIRE_BORROWING_CALL].key) {
            continue;
        }
        struct calls_loan *loan = &batch->loans[batch->loan_count++];
        loan->row.key = command->keys[i];
        loan->is_writable = wire_command_use(command, i) != WIRE_USE_READ;
        loan->is_found = wire_command_has_found(command, i);
        peek(command->owner_count == 0 ? application : application->hosted[command->owners[i]],
             batch, loan);
    }
}

/* Return this node's replica of the partition that has a tagged key, or NULL. */
static struct application *replica_of(const struct application *application, kv_slice key)
{
    if (application->map == NULL) {
        return NULL;
    }
    const struct wire_homes *homes = &application->map->homes;
    return application->hosted[homes->of[wire_bucket_in(homes, key)]];
}

static int compare_loans(const void *left, const void *right)
{
    return kv_slice_compare(((const struct calls_loan *)left)->row.key,
                            ((const struct calls_loan *)right)->row.key);
}

/* [FK3] `guesses` is the batch's own copy of the call's list. */
static void add_guesses(struct application *application, kv_slice guesses,
                        struct calls_batch *batch)
{
    struct calls_loan *loans =
        kv_alloc((batch->loan_count + guesses.size / WIRE_NEED_HEAD_BYTES) * sizeof *loans);
    for (uint32_t i = 0; i < batch->loan_count; i++) {
        loans[i] = batch->loans[i];
    }
    kv_free(batch->loans);
    batch->loans = loans;
    for (struct wire_need guess; wire_needs_next(&guesses, &guess);) {
        struct calls_loan *loan = &loans[batch->loan_count++];
        *loan = (struct calls_loan){
            .row.key = guess.key, .is_writable = true, .is_found = true, .is_guess = true};
        peek(replica_of(application, guess.key), batch, loan);
    }
    qsort(loans, batch->loan_count, sizeof *loans, compare_loans);
}

static bool may_read(const struct node_port *port, const struct wire_call *call, kv_slice key)
{
    if (call->caller.name.size == 0 || port->users == NULL) {
        return call->caller.name.size == 0 && !node_port_requires_keys(port);
    }
    const struct wire_user *user =
        wire_users_at(port->users, wire_users_find(port->users, call->caller.name));
    return user != NULL && wire_user_reaches_key(user, key);
}

/* [FK3] Return whether a call whose result is a NEEDS has new guesses, and so runs again. */
static bool looks_further(struct application *application, const struct node_port *port,
                          const struct calls_batch *batch, struct first_queue_call *call,
                          kv_slice bytes)
{
    struct calls_result result;
    struct calls_outcome outcome;
    if (call->looks == LOOKS_MAX || call->is_dropped || !calls_result_open(bytes, &result) ||
        !calls_outcome_open(result.outcome, batch->tag, 1, &outcome)) {
        return false;
    }
    const size_t before = call->guesses.size;
    kv_slice needs = wire_trailer_take(&outcome.ends[0].text);
    for (struct wire_need need;
         call->guesses.size < GUESSES_BYTES_MAX && wire_needs_next(&needs, &need);) {
        if ((need.use & WIRE_NEED_READS) != 0 && calls_batch_loan(batch, need.key) == NULL &&
            replica_of(application, need.key) != NULL && may_read(port, &call->asked, need.key)) {
            wire_needs_append(&call->guesses, need);
        }
    }
    call->looks++;
    return call->guesses.size > before;
}

/* Other calls of a batch must not see its loans or guesses. */
static bool runs_alone(const struct first_queue_call *call)
{
    return call->borrows || call->guesses.size > 0;
}

static void add_call(struct first_queues *queues, struct calls_batch *batch,
                     struct first_queue_call *call)
{
    const uint64_t seed = calls_result_fingerprint(
        queues->secret, kv_slice_of(&call->number, sizeof call->number)); /* for math.random */
    call->turn = ++queues->last_number;
    batch->first->ends[batch->plan.count].number = call->turn;
    batch->calls[batch->plan.count++] =
        (struct calls_call){.timestamp.clock.value = seed, .asked = call->asked};
    batch->timestamp.clock.value = MAX(batch->timestamp.clock.value, call->after.value);
    call->runs++;
    first_queue_move(call, FIRST_QUEUE_RUNNING);
}

void first_queue_begin_batch(struct application *application, const struct node_port *port,
                             struct first_queue *queue)
{
    struct first_queues *queues = &application->first_queues;
    struct first_queue_call *call = first_queue_head(queue, FIRST_QUEUE_WAITING);
    const struct first_queue_call *ordered = first_queue_head(queue, FIRST_QUEUE_ORDERED);
    const struct first_queue_call *ready = first_queue_head(queue, FIRST_QUEUE_READY);
    const bool is_alone = runs_alone(call);
    const uint64_t now_us =
        MAX(node_port_time(port).value, engine_cursor(application->engine).clock.value);
    struct calls_batch *batch = queue->batch = kv_machine_first_batch(
        &application->partition, first_queue_tag(queue), is_alone ? LOAN_BYTES_MAX : 0);
    batch->timestamp = (kv_timestamp){{MAX(now_us, queue->time.value)}, application->group};
    batch->level = engine_level(application->engine).number;
    batch->first = kv_alloc(sizeof *batch->first);
    *batch->first = (struct calls_first){
        .owner = queue,
        .rows = &queue->rows,
        .kept_from = MIN(ordered ? ordered->turn : UINT64_MAX, ready ? ready->turn : UINT64_MAX)};
    memcpy(batch->first->secret, queues->secret, sizeof queues->secret);
    const kv_slice guesses = kv_calls_copy(batch, kv_buffer_slice(&call->guesses));
    if (call->borrows) {
        add_loans(application, call, batch);
    }
    if (guesses.size > 0) {
        add_guesses(application, guesses, batch);
    }
    do {
        add_call(queues, batch, call);
        call = first_queue_head(queue, FIRST_QUEUE_WAITING);
    } while (call != NULL && batch->plan.count < TURNS_CALLS_MAX && !is_alone &&
             !runs_alone(call) && !call->must_log &&
             (queue->reads || node_port_find_write(port, call->id) == NODE_WRITE_WAITS));
    batch->timestamp.clock.value = MIN(batch->timestamp.clock.value, now_us + AHEAD_US_MAX);
    calls_window_begin(&kv_machine_closer(&application->partition)->window, batch);
    application->call_queue.is_secured = node_port_requires_keys(port);
    calls_queue_add(&application->call_queue, batch, node_port_bell(port));
}

/* Return whether a result holds for the rows as they are. `answer` is then the call's. */
static bool holds_now(struct application *application, const struct first_queue *queue,
                      kv_slice result)
{
    struct first_queues *queues = &application->first_queues;
    if (queues->answer == NULL) {
        queues->answer = kv_alloc_zero(1, sizeof *queues->answer);
    }
    calls_queue_enter(&application->call_queue);
    const bool holds =
        result.size > 0 &&
        kv_machine_result_holds(&application->partition, first_queue_tag(queue), result,
                                engine_cursor(application->engine), queues->answer);
    const bool is_sound = application_is_sound(application);
    calls_queue_leave(&application->call_queue);
    return holds && is_sound;
}

/* Return the result of a call of the batch, or nothing if it must not be used. */
static kv_slice result_of(struct application *application, const struct calls_batch *batch,
                          uint32_t i)
{
    const struct calls_first_end *end = &batch->first->ends[i];
    const struct first_queue *queue = batch->first->owner;
    /* [FR7] A read that has used its time is deferred. */
    if (end->kind != CALLS_FIRST_DONE || (queue->reads && end->uses_time)) {
        return (kv_slice){0};
    }
    const kv_slice result = kv_slice_of(batch->first->results.data + end->at, end->size);
    if (end->has_offended) { /* [FR8] a first run offends only if its result holds */
        if (batch->loans != NULL || !holds_now(application, queue, result)) {
            return (kv_slice){0};
        }
        calls_host_note_limit(application->call_queue.host, batch->calls[i].asked.procedure,
                              application->first_queues.answer->rows[0].value);
    }
    return result;
}

/* [FR7] Return whether the read has ended. Only the log may say that a row has expired, so the
 * result must hold at the timestamp of the last delivery. */
static bool end_read(struct application *application, const struct node_port *port,
                     const struct first_queue_call *call, kv_slice result)
{
    struct first_queues *queues = &application->first_queues;
    if (!engine_tag_is_idle(application->engine, first_queue_tag(call->queue)) ||
        !holds_now(application, call->queue, result)) {
        if (result.size > 0 && call->runs < READ_RUNS_MAX && call->queue->took_ns < READ_SLOW_NS) {
            return false;
        }
        first_queue_defer_read(application, port, call->id.sequence);
        return true;
    }
    kv_buffer_clear(&application->remote);
    wire_answer_encode(queues->answer, &application->remote);
    queues->answered_reads++;
    node_port_answer_read(
        port, &(struct node_read_answer){.token = call->id.sequence,
                                         .timestamp = engine_cursor(application->engine),
                                         .body = kv_buffer_slice(&application->remote),
                                         .leads_at = application->voted_at,
                                         .run_us = call->run_us});
    return true;
}

static void end_write(struct application *application, const struct node_port *port,
                      struct first_queue_call *call, const struct calls_first_end *end,
                      kv_slice result)
{
    call->offer = (struct first_queues_offer){.time = call->queue->time,
                                              .answer_bytes = end->answer_bytes,
                                              .read_cost = end->read_cost,
                                              .only_removes = end->only_removes};
    if (application->call_queue.lacks_space && !end->only_removes) {
        const uint32_t hash = kv_message_key_hash(&call->key);
        application->first_queues.needs_space[hash % FIRST_QUEUES_REFUSED] = hash;
    }
    kv_buffer_append(&call->offer.result, result.data, result.size);
    first_queue_release(&application->first_queues, port, call);
}

void first_queues_on_batch(struct application *application, const struct node_port *port,
                           struct calls_batch *batch)
{
    struct first_queues *queues = &application->first_queues;
    struct first_queue *queue = batch->first->owner;
    struct first_queue_call *call = first_queue_head(queue, FIRST_QUEUE_RUNNING);
    KV_ASSERT(queue->batch == batch && queue->of[FIRST_QUEUE_RUNNING].count == batch->plan.count);
    calls_window_end(&kv_machine_closer(&application->partition)->window, batch);
    queue->batch = NULL;
    queue->time = batch->timestamp.clock;
    queue->took_ns = batch->took_ns;
    for (uint32_t i = 0; i < batch->plan.count; i++) {
        struct first_queue_call *next = TAILQ_NEXT(call, link);
        const struct calls_first_end *end = &batch->first->ends[i];
        const kv_slice result = result_of(application, batch, i);
        const bool has_run =
            end->kind != CALLS_FIRST_AGAIN &&
            !(end->has_needs && looks_further(application, port, batch, call, result));
        call->runs -= !has_run;
        call->run_us += batch->notes[i].run_ns / 1000;
        if (call->is_dropped ||
            (has_run && queue->reads && end_read(application, port, call, result))) {
            first_queue_free_call(queues, call);
        } else if (has_run && !queue->reads) {
            end_write(application, port, call, end, result);
        }
        call = next;
    }
    while ((call = TAILQ_LAST(&queue->of[FIRST_QUEUE_RUNNING].calls, first_queue_calls)) != NULL) {
        first_queue_move(call, FIRST_QUEUE_WAITING);
    }
    calls_batch_free(batch);
    first_queue_stir(queues, queue);
}
