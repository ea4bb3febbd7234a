/* SPDX-License-Identifier: Apache-2.0 */
/* first_queues: see the header. */
#include <sys/param.h>
#include <sys/random.h>

#include "oracle/kvd/replica/first_queues_internal.h"
#include "partition/calls/calls_run.h"
#include "partition/command/borrowing.h"

/* All queues are served this often, and the idle ones are freed. */
#define SWEEP_US 50000

/* [FR6] The logged way lasts for this many sweeps after a call that needs it. After results that
 * miss it lasts longer, and so that their runs waste at most a part of the time. */
#define LOGGED_SWEEPS 2
#define MISSED_SWEEPS 5
#define WASTED_PART   8

/* A queue has room for calls of CALLS_WINDOW_NS, within these limits. Further calls wait in the
 * node's lines. A borrowing call is a batch of its own, and is no longer counted by BC7. */
#define WAITING_MIN           2
#define WAITING_MAX           1024
#define WAITING_BORROWING_MAX 8
#define WAITING_BYTES_MAX     ((size_t)1024 * 1024)

/* No batch begins while more calls than this wait for admission. */
#define READY_MAX TURNS_CALLS_MAX

void first_queues_open(struct first_queues *queues)
{
    *queues = (struct first_queues){.sweep_at = KV_INSTANT_NEVER};
    TAILQ_INIT(&queues->due);
    TAILQ_INIT(&queues->blocked);
    if (getrandom(queues->secret, sizeof queues->secret, 0) != sizeof queues->secret) {
        const uint64_t now_us = kv_unix_us(); /* A sandbox may forbid the call. */
        memcpy(queues->secret, &now_us, sizeof now_us);
    }
}

/* ---- Lists ---- */

static void enlist(struct first_queue *queue, struct first_queue_list *list)
{
    if (queue->list != NULL) {
        TAILQ_REMOVE(queue->list, queue, link);
    }
    queue->list = list;
    if (list != NULL) {
        TAILQ_INSERT_TAIL(list, queue, link);
    }
}

void first_queue_stir(struct first_queues *queues, struct first_queue *queue)
{
    if (queue->list != &queues->due) {
        enlist(queue, &queues->due);
    }
}

static void count(struct first_queue_call *call, int sign)
{
    struct first_queue *queue = call->queue;
    queue->of[call->phase].count += (uint32_t)sign;
    if (call->phase == FIRST_QUEUE_WAITING) {
        queue->waiting_ns += (uint64_t)sign * call->expected_ns;
        queue->waiting_bytes += (size_t)sign * call->body.size;
    }
}

static void leave_phase(struct first_queue_call *call)
{
    count(call, -1);
    TAILQ_REMOVE(&call->queue->of[call->phase].calls, call, link);
}

void first_queue_move(struct first_queue_call *call, enum first_queue_phase phase)
{
    struct first_queue_calls *calls = &call->queue->of[phase].calls;
    leave_phase(call);
    call->phase = phase;
    count(call, 1);
    if (phase == FIRST_QUEUE_WAITING) {
        TAILQ_INSERT_HEAD(calls, call, link);
    } else {
        TAILQ_INSERT_TAIL(calls, call, link);
    }
}

static void drop_result(struct first_queues *queues, struct first_queue_call *call)
{
    queues->result_bytes -= call->offer.result.size;
    queues->offered = NULL;
    kv_buffer_close(&call->offer.result);
}

void first_queue_free_call(struct first_queues *queues, struct first_queue_call *call)
{
    leave_phase(call);
    drop_result(queues, call);
    if (!call->is_dropped) {
        KV_ASSERT(queues->calls != NULL);
        HASH_DELETE(hh, queues->calls, call);
    }
    kv_buffer_close(&call->body);
    kv_buffer_close(&call->guesses);
    kv_free(call);
}

static struct first_queue_call *find_call(const struct first_queues *queues, kv_message_id id)
{
    const struct kv_message_key key = kv_message_key_of(id);
    struct first_queue_call *call = NULL;
    HASH_FIND_BYHASHVALUE(hh, queues->calls, &key, sizeof key, kv_message_key_hash(&key), call);
    return call;
}

bool first_queues_has(const struct first_queues *queues, kv_message_id id)
{
    return queues->calls != NULL && !kv_session_is_none(id.session) &&
           find_call(queues, id) != NULL;
}

static struct first_queue *find_queue(const struct first_queues *queues, kv_slice tag, bool reads)
{
    struct first_queue *queue = NULL;
    HASH_FIND(hh, queues->by_tag[reads], tag.data, tag.size, queue);
    return queue;
}

static struct first_queue *add_queue(struct first_queues *queues, kv_slice tag, bool reads)
{
    struct first_queue *queue = kv_alloc_zero(1, sizeof *queue + tag.size);
    for (enum first_queue_phase phase = 0; phase < FIRST_QUEUE_PHASES; phase++) {
        TAILQ_INIT(&queue->of[phase].calls);
    }
    queue->reads = reads;
    queue->has_held = true;
    memcpy(queue->tag, tag.data, tag.size);
    HASH_ADD_KEYPTR(hh, queues->by_tag[reads], queue->tag, tag.size, queue);
    return queue;
}

/* No batch of the queue may be running. */
static void free_queue(struct first_queues *queues, struct first_queue *queue)
{
    for (enum first_queue_phase phase = 0; phase < FIRST_QUEUE_PHASES; phase++) {
        for (struct first_queue_call *call = first_queue_head(queue, phase), *next; call != NULL;
             call = next) {
            next = TAILQ_NEXT(call, link);
            first_queue_free_call(queues, call);
        }
    }
    calls_first_prune(&queue->rows, UINT64_MAX);
    enlist(queue, NULL);
    KV_ASSERT(queues->by_tag[queue->reads] != NULL);
    HASH_DEL(queues->by_tag[queue->reads], queue);
    kv_free(queue);
}

void first_queues_cancel(struct first_queues *queues)
{
    for (size_t i = 0; i < 2; i++) {
        for (const struct first_queue *queue = queues->by_tag[i]; queue != NULL;
             queue = queue->hh.next) {
            if (queue->batch != NULL) {
                queue->batch->cancelled = true;
            }
        }
    }
}

void first_queues_close(struct first_queues *queues)
{
    for (size_t i = 0; i < 2; i++) {
        for (struct first_queue *queue = queues->by_tag[i], *next; queue != NULL; queue = next) {
            next = queue->hh.next;
            free_queue(queues, queue);
        }
    }
    kv_free(queues->answer);
}

/* ---- Calls that arrive ---- */

static bool has_room(const struct first_queue *queue, bool borrows)
{
    const uint32_t waiting = queue == NULL ? 0 : queue->of[FIRST_QUEUE_WAITING].count;
    return waiting < WAITING_MIN ||
           (waiting < (borrows ? WAITING_BORROWING_MAX : WAITING_MAX) &&
            queue->waiting_ns < CALLS_WINDOW_NS && queue->waiting_bytes < WAITING_BYTES_MAX);
}

/* Return a part of the body, in its copy. */
static kv_slice moved(kv_slice part, kv_slice body, const struct kv_buffer *copy)
{
    return kv_slice_of(copy->data + (part.size == 0 ? 0 : part.data - body.data), part.size);
}

static struct first_queue_call *add_call(struct application *application, struct first_queue *queue,
                                         const struct wire_command *command,
                                         const struct wire_request *request)
{
    struct first_queues *queues = &application->first_queues;
    struct first_queue_call *call = kv_alloc(sizeof *call);
    *call = (struct first_queue_call){.key = kv_message_key_of(request->id),
                                      .id = request->id,
                                      .queue = queue,
                                      .number = ++queues->last_number,
                                      .after = request->after,
                                      .borrows = wire_command_borrows(command),
                                      .asked = wire_command_call(command)};
    call->turn = call->number;
    kv_buffer_append(&call->body, request->body.data, request->body.size);
    call->asked.procedure = moved(call->asked.procedure, request->body, &call->body);
    call->asked.argument = moved(call->asked.argument, request->body, &call->body);
    call->asked.names = moved(call->asked.names, request->body, &call->body);
    call->asked.receipt = moved(call->asked.receipt, request->body, &call->body);
    call->asked.caller.name = moved(call->asked.caller.name, request->body, &call->body);
    call->expected_ns = calls_window_expect_first(
        &kv_machine_closer(&application->partition)->window, call->asked.procedure,
        /* starts */ queue->batch == NULL && queue->of[FIRST_QUEUE_WAITING].count == 0);
    HASH_ADD_BYHASHVALUE(hh, queues->calls, key, sizeof call->key, kv_message_key_hash(&call->key),
                         call);
    TAILQ_INSERT_TAIL(&queue->of[FIRST_QUEUE_WAITING].calls, call, link);
    count(call, 1);
    if (queue->batch == NULL) {
        first_queue_stir(queues, queue);
    }
    return call;
}

static struct kv_tag_facts facts_of(const struct application *application, kv_slice tag)
{
    return kv_machine_tag_facts(&application->partition, application->engine, application->map,
                                tag);
}

static bool is_lua(const struct application *application, const struct wire_command *command)
{
    return wire_plan_programs_have(&kv_machine_closer(&application->partition)->programs,
                                   wire_command_call(command).procedure);
}

static enum node_admission admit_again(struct first_queues *queues, struct first_queue_call *call,
                                       struct admit_wait *ret_wait)
{
    if (call->phase < FIRST_QUEUE_READY) {
        *ret_wait = (struct admit_wait){ADMIT_RUN, call->number};
        return NODE_PAUSED;
    }
    queues->offered = call->offer.result.size > 0 ? &call->offer : NULL;
    queues->offered_run_us = call->run_us;
    first_queue_stir(queues, call->queue);
    return NODE_ADMIT;
}

enum node_admission first_queues_admit(struct application *application,
                                       const struct wire_request *request,
                                       struct admit_wait *ret_wait)
{
    struct first_queues *queues = &application->first_queues;
    const struct wire_command *command = kv_machine_opened(&application->partition);
    const kv_slice tag = wire_command_called_tag(command);
    if (tag.size == 0) {
        return NODE_ADMIT;
    }
    struct first_queue_call *call = find_call(queues, request->id);
    if (call != NULL) {
        return admit_again(queues, call, ret_wait);
    }
    if (application->call_queue.lacks_space && !command->is_read_only) {
        const struct kv_message_key key = kv_message_key_of(request->id);
        const uint32_t hash = kv_message_key_hash(&key);
        if (queues->needs_space[hash % FIRST_QUEUES_REFUSED] == hash) {
            return NODE_ADMIT; /* The node refuses this resend, without another run. */
        }
    }
    struct first_queue *queue = find_queue(queues, tag, /* reads */ false);
    const struct kv_tag_facts facts = facts_of(application, tag);
    const bool borrows = wire_command_borrows(command);
    /* An earlier attempt may have lost its result to a lock, and so might every further one. */
    const bool must_log = !facts.may_run || !is_lua(application, command) || command->number > 0 ||
                          request->id.attempt > 0 ||
                          request->body.size > KV_BODY_BYTES_MAX - KV_VALUE_BYTES_MAX;
    if (queue != NULL && must_log) {
        queue->logged_sweeps = MAX(queue->logged_sweeps, LOGGED_SWEEPS);
    }
    const bool is_first =
        queue == NULL || (queue->batch == NULL && queue->of[FIRST_QUEUE_WAITING].count == 0 &&
                          queue->of[FIRST_QUEUE_READY].count == 0);
    if (is_first && (must_log || (queue != NULL && queue->logged_sweeps > 0)) &&
        !(borrows && facts.is_slow)) {
        return NODE_ADMIT;
    }
    if (!has_room(queue, borrows)) {
        *ret_wait = (struct admit_wait){ADMIT_PROCEDURE, XXH3_64bits(tag.data, tag.size)};
        return NODE_QUEUED;
    }
    call = add_call(application, queue != NULL ? queue : add_queue(queues, tag, /* reads */ false),
                    command, request);
    call->must_log = must_log;
    return admit_again(queues, call, ret_wait);
}

void first_queue_defer_read(struct application *application, const struct node_port *port,
                            uint64_t token)
{
    const kv_slice body = application_short_answer(application, WIRE_VERDICT_DEFERRED, 0);
    application->first_queues.deferred_reads++;
    node_port_answer_read(port, &(struct node_read_answer){.token = token, .body = body});
}

/* A client resends a read that takes long. The answer to its first copy will do. */
static bool drop_copy(const struct node_port *port, const struct first_queue *queue, uint64_t token)
{
    const struct first_queue_call *call;
    for (enum first_queue_phase phase = 0; queue != NULL && phase < FIRST_QUEUE_PHASES; phase++) {
        TAILQ_FOREACH(call, &queue->of[phase].calls, link)
        {
            if (!call->is_dropped && node_port_drop_copy(port, token, call->id.sequence)) {
                return true;
            }
        }
    }
    return false;
}

void first_queues_read(struct application *application, const struct node_port *port,
                       uint64_t token, kv_slice body)
{
    struct first_queues *queues = &application->first_queues;
    const struct wire_command *command = &application->command;
    const kv_slice tag = command->keys[0];
    if (application->partition.ops == NULL || application->call_queue.host == NULL ||
        !wire_is_tag(tag) || command->values[0].size > WIRE_NAME_BYTES_MAX ||
        engine_level(application->engine).number < WIRE_LEVEL_BASE) {
        node_port_refuse_read(port, token);
        return;
    }
    if (port->programs != NULL) {
        kv_machine_set_programs(&application->partition, port->programs);
    }
    struct first_queue *queue = find_queue(queues, tag, /* reads */ true);
    if (drop_copy(port, queue, token)) {
        return;
    }
    const enum calls_room room = calls_window_room(
        &kv_machine_closer(&application->partition)->window,
        kv_machine_calls(&application->partition), /* tag */ NULL, command->values[0]);
    if (!facts_of(application, tag).may_run || !is_lua(application, command) ||
        room != CALLS_ROOM || !has_room(queue, /* borrows */ false)) {
        first_queue_defer_read(application, port, token);
        return;
    }
    (void)add_call(application, queue != NULL ? queue : add_queue(queues, tag, /* reads */ true),
                   command, &(struct wire_request){.id.sequence = token, .body = body});
}

void first_queues_drop_read(struct first_queues *queues, uint64_t token)
{
    struct first_queue_call *call = find_call(queues, (kv_message_id){.sequence = token});
    if (call != NULL && call->phase == FIRST_QUEUE_RUNNING) {
        HASH_DELETE(hh, queues->calls, call);
        call->is_dropped = true;
    } else if (call != NULL) {
        first_queue_free_call(queues, call);
    }
}

/* ---- Serving a queue ---- */

static void resume(const struct node_port *port, const struct first_queue_call *call)
{
    node_port_resume(port, (struct admit_wait){ADMIT_RUN, call->number});
}

void first_queue_release(struct first_queues *queues, const struct node_port *port,
                         struct first_queue_call *call)
{
    first_queue_move(call, FIRST_QUEUE_READY);
    kv_buffer_close(&call->body);
    queues->result_bytes += call->offer.result.size;
    call->queue->rests |= call->offer.result.size == 0;
    resume(port, call);
}

/* [FR6] Return what is known of the queue's tag, and begin a rest if that uses the log. */
static struct kv_tag_facts inspect(const struct application *application, struct first_queue *queue)
{
    const struct kv_tag_facts facts = facts_of(application, first_queue_tag(queue));
    if (facts.uses_log && !queue->rests && !queue->has_held) {
        const uint64_t wasted_sweeps = WASTED_PART * queue->took_ns / 1000 / SWEEP_US;
        queue->logged_sweeps = (uint32_t)MAX(MISSED_SWEEPS, wasted_sweeps);
    }
    queue->has_held &= !facts.uses_log;
    queue->rests |= facts.uses_log;
    return facts;
}

/* Follow the calls that have left the queue, as far as they have got in their order. */
static void follow(struct application *application, const struct node_port *port,
                   struct first_queue *queue)
{
    struct first_queues *queues = &application->first_queues;
    for (struct first_queue_call *call = first_queue_head(queue, FIRST_QUEUE_READY), *next;
         call != NULL; call = next) {
        next = TAILQ_NEXT(call, link);
        const enum node_write_state state = node_port_find_write(port, call->id);
        if (state == NODE_WRITE_GONE) { /* Later calls may have read its writes. */
            queue->rests = true;
            first_queue_free_call(queues, call);
        } else if (state != NODE_WRITE_WAITS) {
            drop_result(queues, call);
            first_queue_move(call, FIRST_QUEUE_ORDERED);
        } else if (call->offer.result.size > 0 &&
                   call->offer.time.value + CALLS_MARK_US < node_port_time(port).value) {
            drop_result(queues, call); /* [FR3] The result would miss. */
        }
    }
    for (struct first_queue_call *call = first_queue_head(queue, FIRST_QUEUE_ORDERED), *next;
         call != NULL && node_port_find_write(port, call->id) != NODE_WRITE_LOGGED &&
         !engine_has_pending(application->engine, call->id);
         call = next) {
        next = TAILQ_NEXT(call, link);
        queue->has_held |= !queue->rests;
        first_queue_free_call(queues, call);
    }
}

/* [FR6] Return whether the queue has to wait for the engine, or for admission. */
static bool serve_writes(struct application *application, const struct node_port *port,
                         struct first_queue *queue)
{
    follow(application, port, queue);
    const struct kv_tag_facts facts = inspect(application, queue);
    for (struct first_queue_call *call = first_queue_head(queue, FIRST_QUEUE_WAITING), *next;
         call != NULL && queue->batch == NULL; call = next) {
        next = TAILQ_NEXT(call, link);
        const struct first_queue_call *ready =
            TAILQ_LAST(&queue->of[FIRST_QUEUE_READY].calls, first_queue_calls);
        if (node_port_find_write(port, call->id) != NODE_WRITE_WAITS) {
            resume(port, call);
            first_queue_free_call(&application->first_queues, call);
        } else if (call->must_log || queue->logged_sweeps > 0 || !facts.may_run) {
            if (call->borrows && (facts.is_slow || (ready != NULL && !ready->borrows))) {
                return true;
            }
            first_queue_release(&application->first_queues, port, call);
        } else if (facts.uses_log || queue->of[FIRST_QUEUE_READY].count > READY_MAX ||
                   (queue->rests && (ready != NULL || queue->of[FIRST_QUEUE_ORDERED].count > 0))) {
            return true;
        } else {
            queue->rests = false;
            first_queue_begin_batch(application, port, queue);
        }
    }
    return false;
}

static bool is_idle(const struct first_queue *queue)
{
    uint32_t calls = 0;
    for (enum first_queue_phase phase = 0; phase < FIRST_QUEUE_PHASES; phase++) {
        calls += queue->of[phase].count;
    }
    return calls == 0 && queue->logged_sweeps == 0;
}

/* The node refuses the requests and reads of a former leader. */
static void sweep(struct application *application, const struct node_port *port)
{
    struct first_queues *queues = &application->first_queues;
    for (size_t i = 0; i < 2; i++) {
        for (struct first_queue *queue = queues->by_tag[i], *next; queue != NULL; queue = next) {
            next = queue->hh.next;
            queue->logged_sweeps -= queue->logged_sweeps > 0;
            if (queue->batch == NULL && (is_idle(queue) || !(port->leads || queue->reads))) {
                free_queue(queues, queue);
            } else {
                first_queue_stir(queues, queue);
            }
        }
    }
    if (!port->leads) {
        first_queues_cancel(queues);
    }
    calls_window_sweep(&kv_machine_closer(&application->partition)->window);
}

void first_queues_tick(struct application *application, const struct node_port *port)
{
    struct first_queues *queues = &application->first_queues;
    struct first_queue *queue;
    if (queues->by_tag[0] == NULL && queues->by_tag[1] == NULL) {
        queues->sweep_at = KV_INSTANT_NEVER;
        return;
    }
    if (kv_instant_reached(queues->sweep_at, port->now) || !port->leads) {
        queues->sweep_at = KV_INSTANT_NEVER;
        sweep(application, port);
    }
    queues->sweep_at = kv_instant_min(queues->sweep_at, kv_instant_add(port->now, SWEEP_US));
    while (queues->has_news && (queue = TAILQ_FIRST(&queues->blocked)) != NULL) {
        first_queue_stir(queues, queue);
    }
    queues->has_news = false;
    while ((queue = TAILQ_FIRST(&queues->due)) != NULL) {
        enlist(queue, NULL);
        if (port->leads && !queue->reads && serve_writes(application, port, queue)) {
            enlist(queue, &queues->blocked);
        } else if (port->leads && queue->reads && queue->batch == NULL && !is_idle(queue)) {
            first_queue_begin_batch(application, port, queue);
        }
    }
    application_bound_batches(application, port);
}

kv_instant first_queues_deadline(const struct first_queues *queues)
{
    const bool is_due =
        !TAILQ_EMPTY(&queues->due) || (queues->has_news && !TAILQ_EMPTY(&queues->blocked));
    return is_due ? (kv_instant){0} : queues->sweep_at;
}
