/* SPDX-License-Identifier: Apache-2.0 */
/* lanes: see the header. */
#include <sys/param.h>
#include <sys/random.h>

#include "oracle/kvd/replica/lanes_internal.h"
#include "partition/calls/calls_run.h"
#include "partition/command/borrowing.h"

/* All lanes are served this often, and the idle ones are freed. */
#define SWEEP_US 50000

/* [FR6] The logged way lasts for this many sweeps after a call that needs it. After results that
 * miss it lasts longer, and so that their runs waste at most a part of the time. */
#define LOGGED_SWEEPS 2
#define MISSED_SWEEPS 5
#define WASTED_PART   8

/* A lane has room for calls of CALLS_WINDOW_NS, within these limits. Further calls wait in the
 * node's lines. A borrowing call is a batch of its own, and is no longer counted by BC7. */
#define WAITING_MIN           2
#define WAITING_MAX           1024
#define WAITING_BORROWING_MAX 8
#define WAITING_BYTES_MAX     ((size_t)1024 * 1024)

/* No batch begins while more calls than this wait for admission. */
#define READY_MAX TURNS_CALLS_MAX

void lanes_open(struct lanes *lanes)
{
    *lanes = (struct lanes){.sweep_at = KV_INSTANT_NEVER};
    TAILQ_INIT(&lanes->due);
    TAILQ_INIT(&lanes->blocked);
    if (getrandom(lanes->secret, sizeof lanes->secret, 0) != sizeof lanes->secret) {
        const uint64_t now_us = kv_unix_us(); /* A sandbox may forbid the call. */
        memcpy(lanes->secret, &now_us, sizeof now_us);
    }
}

/* ---- Lists ---- */

static void enlist(struct lane *lane, struct lane_list *list)
{
    if (lane->list != NULL) {
        TAILQ_REMOVE(lane->list, lane, link);
    }
    lane->list = list;
    if (list != NULL) {
        TAILQ_INSERT_TAIL(list, lane, link);
    }
}

void lane_stir(struct lanes *lanes, struct lane *lane)
{
    if (lane->list != &lanes->due) {
        enlist(lane, &lanes->due);
    }
}

static void count(struct lane_call *call, int sign)
{
    struct lane *lane = call->lane;
    lane->of[call->phase].count += (uint32_t)sign;
    if (call->phase == LANE_WAITING) {
        lane->waiting_ns += (uint64_t)sign * call->expected_ns;
        lane->waiting_bytes += (size_t)sign * call->body.size;
    }
}

static void leave_phase(struct lane_call *call)
{
    count(call, -1);
    TAILQ_REMOVE(&call->lane->of[call->phase].calls, call, link);
}

void lane_move(struct lane_call *call, enum lane_phase phase)
{
    struct lane_calls *calls = &call->lane->of[phase].calls;
    leave_phase(call);
    call->phase = phase;
    count(call, 1);
    if (phase == LANE_WAITING) {
        TAILQ_INSERT_HEAD(calls, call, link);
    } else {
        TAILQ_INSERT_TAIL(calls, call, link);
    }
}

static void drop_result(struct lanes *lanes, struct lane_call *call)
{
    lanes->result_bytes -= call->offer.result.size;
    lanes->offered = NULL;
    kv_buffer_close(&call->offer.result);
}

void lane_free_call(struct lanes *lanes, struct lane_call *call)
{
    leave_phase(call);
    drop_result(lanes, call);
    if (!call->is_dropped) {
        KV_ASSERT(lanes->calls != NULL);
        HASH_DELETE(hh, lanes->calls, call);
    }
    kv_buffer_close(&call->body);
    kv_free(call);
}

static struct lane_call *find_call(const struct lanes *lanes, kv_message_id id)
{
    const struct kv_message_key key = kv_message_key_of(id);
    struct lane_call *call = NULL;
    HASH_FIND_BYHASHVALUE(hh, lanes->calls, &key, sizeof key, kv_message_key_hash(&key), call);
    return call;
}

bool lanes_has(const struct lanes *lanes, kv_message_id id)
{
    return lanes->calls != NULL && !kv_session_is_none(id.session) && find_call(lanes, id) != NULL;
}

static struct lane *find_lane(const struct lanes *lanes, kv_slice tag, bool reads)
{
    struct lane *lane = NULL;
    HASH_FIND(hh, lanes->by_tag[reads], tag.data, tag.size, lane);
    return lane;
}

static struct lane *add_lane(struct lanes *lanes, kv_slice tag, bool reads)
{
    struct lane *lane = kv_alloc_zero(1, sizeof *lane + tag.size);
    for (enum lane_phase phase = 0; phase < LANE_PHASES; phase++) {
        TAILQ_INIT(&lane->of[phase].calls);
    }
    lane->reads = reads;
    lane->has_held = true;
    memcpy(lane->tag, tag.data, tag.size);
    HASH_ADD_KEYPTR(hh, lanes->by_tag[reads], lane->tag, tag.size, lane);
    return lane;
}

/* No batch of the lane may be running. */
static void free_lane(struct lanes *lanes, struct lane *lane)
{
    for (enum lane_phase phase = 0; phase < LANE_PHASES; phase++) {
        for (struct lane_call *call = lane_first(lane, phase), *next; call != NULL; call = next) {
            next = TAILQ_NEXT(call, link);
            lane_free_call(lanes, call);
        }
    }
    calls_first_prune(&lane->rows, UINT64_MAX);
    enlist(lane, NULL);
    KV_ASSERT(lanes->by_tag[lane->reads] != NULL);
    HASH_DEL(lanes->by_tag[lane->reads], lane);
    kv_free(lane);
}

void lanes_cancel(struct lanes *lanes)
{
    for (size_t i = 0; i < 2; i++) {
        for (const struct lane *lane = lanes->by_tag[i]; lane != NULL; lane = lane->hh.next) {
            if (lane->batch != NULL) {
                lane->batch->cancelled = true;
            }
        }
    }
}

void lanes_close(struct lanes *lanes)
{
    for (size_t i = 0; i < 2; i++) {
        for (struct lane *lane = lanes->by_tag[i], *next; lane != NULL; lane = next) {
            next = lane->hh.next;
            free_lane(lanes, lane);
        }
    }
    kv_free(lanes->answer);
}

/* ---- Calls that arrive ---- */

static bool has_room(const struct lane *lane, bool borrows)
{
    const uint32_t waiting = lane == NULL ? 0 : lane->of[LANE_WAITING].count;
    return waiting < WAITING_MIN ||
           (waiting < (borrows ? WAITING_BORROWING_MAX : WAITING_MAX) &&
            lane->waiting_ns < CALLS_WINDOW_NS && lane->waiting_bytes < WAITING_BYTES_MAX);
}

/* Return a part of the body, in its copy. */
static kv_slice moved(kv_slice part, kv_slice body, const struct kv_buffer *copy)
{
    return kv_slice_of(copy->data + (part.size == 0 ? 0 : part.data - body.data), part.size);
}

static struct lane_call *add_call(struct application *application, struct lane *lane,
                                  const struct wire_command *command,
                                  const struct wire_request *request)
{
    struct lanes *lanes = &application->lanes;
    struct lane_call *call = kv_alloc(sizeof *call);
    *call = (struct lane_call){.key = kv_message_key_of(request->id),
                               .id = request->id,
                               .lane = lane,
                               .number = ++lanes->last_number,
                               .after = request->after,
                               .borrows = wire_command_borrows(command),
                               .asked = wire_command_call(command)};
    kv_buffer_append(&call->body, request->body.data, request->body.size);
    call->asked.procedure = moved(call->asked.procedure, request->body, &call->body);
    call->asked.argument = moved(call->asked.argument, request->body, &call->body);
    call->asked.names = moved(call->asked.names, request->body, &call->body);
    call->asked.receipt = moved(call->asked.receipt, request->body, &call->body);
    call->asked.caller.name = moved(call->asked.caller.name, request->body, &call->body);
    call->expected_ns = calls_window_expect_first(
        &kv_machine_closer(&application->partition)->window, call->asked.procedure,
        /* starts */ lane->batch == NULL && lane->of[LANE_WAITING].count == 0);
    HASH_ADD_BYHASHVALUE(hh, lanes->calls, key, sizeof call->key, kv_message_key_hash(&call->key),
                         call);
    TAILQ_INSERT_TAIL(&lane->of[LANE_WAITING].calls, call, link);
    count(call, 1);
    if (lane->batch == NULL) {
        lane_stir(lanes, lane);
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

static enum node_admission admit_again(struct lanes *lanes, struct lane_call *call,
                                       struct admit_wait *ret_wait)
{
    if (call->phase < LANE_READY) {
        *ret_wait = (struct admit_wait){ADMIT_RUN, call->number};
        return NODE_PAUSED;
    }
    lanes->offered = call->offer.result.size > 0 ? &call->offer : NULL;
    lanes->offered_run_us = call->run_us;
    lane_stir(lanes, call->lane);
    return NODE_ADMIT;
}

enum node_admission lanes_admit(struct application *application, const struct wire_request *request,
                                struct admit_wait *ret_wait)
{
    struct lanes *lanes = &application->lanes;
    const struct wire_command *command = kv_machine_opened(&application->partition);
    const kv_slice tag = wire_command_called_tag(command);
    if (tag.size == 0) {
        return NODE_ADMIT;
    }
    struct lane_call *call = find_call(lanes, request->id);
    if (call != NULL) {
        return admit_again(lanes, call, ret_wait);
    }
    if (application->call_queue.lacks_space && !command->is_read_only) {
        const struct kv_message_key key = kv_message_key_of(request->id);
        const uint32_t hash = kv_message_key_hash(&key);
        if (lanes->needs_space[hash % LANES_REFUSED] == hash) {
            return NODE_ADMIT; /* The node refuses this resend, without another run. */
        }
    }
    struct lane *lane = find_lane(lanes, tag, /* reads */ false);
    const struct kv_tag_facts facts = facts_of(application, tag);
    const bool borrows = wire_command_borrows(command);
    /* An earlier attempt may have lost its result to a lock, and so might every further one. */
    const bool must_log = !facts.may_run || !is_lua(application, command) || command->number > 0 ||
                          request->id.attempt > 0 ||
                          request->body.size > KV_BODY_BYTES_MAX - KV_VALUE_BYTES_MAX;
    if (lane != NULL && must_log) {
        lane->logged_sweeps = MAX(lane->logged_sweeps, LOGGED_SWEEPS);
    }
    const bool is_first =
        lane == NULL || (lane->batch == NULL && lane->of[LANE_WAITING].count == 0 &&
                         lane->of[LANE_READY].count == 0);
    if (is_first && (must_log || (lane != NULL && lane->logged_sweeps > 0)) &&
        !(borrows && facts.is_slow)) {
        return NODE_ADMIT;
    }
    if (!has_room(lane, borrows)) {
        *ret_wait = (struct admit_wait){ADMIT_PROCEDURE, XXH3_64bits(tag.data, tag.size)};
        return NODE_QUEUED;
    }
    call = add_call(application, lane != NULL ? lane : add_lane(lanes, tag, /* reads */ false),
                    command, request);
    call->must_log = must_log;
    return admit_again(lanes, call, ret_wait);
}

void lane_defer_read(struct application *application, const struct node_port *port, uint64_t token)
{
    const kv_slice body = application_short_answer(application, WIRE_VERDICT_DEFERRED, 0);
    application->lanes.deferred_reads++;
    node_port_answer_read(port, &(struct node_read_answer){.token = token, .body = body});
}

/* A client resends a read that takes long. The answer to its first copy will do. */
static bool drop_copy(const struct node_port *port, const struct lane *lane, uint64_t token)
{
    const struct lane_call *call;
    for (enum lane_phase phase = 0; lane != NULL && phase < LANE_PHASES; phase++) {
        TAILQ_FOREACH(call, &lane->of[phase].calls, link)
        {
            if (!call->is_dropped && node_port_drop_copy(port, token, call->id.sequence)) {
                return true;
            }
        }
    }
    return false;
}

void lanes_read(struct application *application, const struct node_port *port, uint64_t token,
                kv_slice body)
{
    struct lanes *lanes = &application->lanes;
    const struct wire_command *command = &application->command;
    const kv_slice tag = command->keys[0];
    if (application->partition.ops == NULL || application->call_queue.host == NULL ||
        !wire_is_tag(tag) || command->values[0].size > WIRE_NAME_BYTES_MAX ||
        engine_level(application->engine).number < WIRE_LEVEL_FIRST_RUNS) {
        node_port_refuse_read(port, token);
        return;
    }
    if (port->programs != NULL) {
        kv_machine_set_programs(&application->partition, port->programs);
    }
    struct lane *lane = find_lane(lanes, tag, /* reads */ true);
    if (drop_copy(port, lane, token)) {
        return;
    }
    const enum calls_room room = calls_window_room(
        &kv_machine_closer(&application->partition)->window,
        kv_machine_calls(&application->partition), /* tag */ NULL, command->values[0]);
    if (!facts_of(application, tag).may_run || !is_lua(application, command) ||
        room != CALLS_ROOM || !has_room(lane, /* borrows */ false)) {
        lane_defer_read(application, port, token);
        return;
    }
    (void)add_call(application, lane != NULL ? lane : add_lane(lanes, tag, /* reads */ true),
                   command, &(struct wire_request){.id.sequence = token, .body = body});
}

void lanes_drop_read(struct lanes *lanes, uint64_t token)
{
    struct lane_call *call = find_call(lanes, (kv_message_id){.sequence = token});
    if (call != NULL && call->phase == LANE_RUNNING) {
        HASH_DELETE(hh, lanes->calls, call);
        call->is_dropped = true;
    } else if (call != NULL) {
        lane_free_call(lanes, call);
    }
}

/* ---- Serving a lane ---- */

static void resume(const struct node_port *port, const struct lane_call *call)
{
    node_port_resume(port, (struct admit_wait){ADMIT_RUN, call->number});
}

void lane_release(struct lanes *lanes, const struct node_port *port, struct lane_call *call)
{
    lane_move(call, LANE_READY);
    kv_buffer_close(&call->body);
    lanes->result_bytes += call->offer.result.size;
    call->lane->rests |= call->offer.result.size == 0;
    resume(port, call);
}

struct kv_tag_facts lane_look(const struct application *application, struct lane *lane)
{
    const struct kv_tag_facts facts = facts_of(application, lane_tag(lane));
    if (facts.uses_log && !lane->rests && !lane->has_held) {
        const uint64_t wasted_sweeps = WASTED_PART * lane->took_ns / 1000 / SWEEP_US;
        lane->logged_sweeps = (uint32_t)MAX(MISSED_SWEEPS, wasted_sweeps);
    }
    lane->has_held &= !facts.uses_log;
    lane->rests |= facts.uses_log;
    return facts;
}

/* Follow the calls that have left the lane, as far as they have got in their order. */
static void follow(struct application *application, const struct node_port *port, struct lane *lane)
{
    struct lanes *lanes = &application->lanes;
    for (struct lane_call *call = lane_first(lane, LANE_READY), *next; call != NULL; call = next) {
        next = TAILQ_NEXT(call, link);
        const enum node_write_state state = node_port_find_write(port, call->id);
        if (state == NODE_WRITE_GONE) { /* Later calls may have read its writes. */
            lane->rests = true;
            lane_free_call(lanes, call);
        } else if (state != NODE_WRITE_WAITS) {
            drop_result(lanes, call);
            lane_move(call, LANE_ORDERED);
        } else if (call->offer.result.size > 0 &&
                   call->offer.time.value + CALLS_MARK_US < node_port_time(port).value) {
            drop_result(lanes, call); /* [FR3] The result would miss. */
        }
    }
    for (struct lane_call *call = lane_first(lane, LANE_ORDERED), *next;
         call != NULL && node_port_find_write(port, call->id) != NODE_WRITE_LOGGED &&
         !engine_has_pending(application->engine, call->id);
         call = next) {
        next = TAILQ_NEXT(call, link);
        lane->has_held |= !lane->rests;
        lane_free_call(lanes, call);
    }
}

/* [FR6] Return whether the lane has to wait for the engine, or for admission. */
static bool serve_writes(struct application *application, const struct node_port *port,
                         struct lane *lane)
{
    const struct kv_tag_facts facts = lane_look(application, lane);
    follow(application, port, lane);
    for (struct lane_call *call = lane_first(lane, LANE_WAITING), *next;
         call != NULL && lane->batch == NULL; call = next) {
        next = TAILQ_NEXT(call, link);
        const struct lane_call *ready = TAILQ_LAST(&lane->of[LANE_READY].calls, lane_calls);
        if (node_port_find_write(port, call->id) != NODE_WRITE_WAITS) {
            resume(port, call);
            lane_free_call(&application->lanes, call);
        } else if (call->must_log || lane->logged_sweeps > 0 || !facts.may_run) {
            if (call->borrows && (facts.is_slow || (ready != NULL && !ready->borrows))) {
                return true;
            }
            lane_release(&application->lanes, port, call);
        } else if (facts.uses_log || lane->of[LANE_READY].count > READY_MAX ||
                   (lane->rests && (ready != NULL || lane->of[LANE_ORDERED].count > 0))) {
            return true;
        } else {
            lane->rests = false;
            lane_begin_batch(application, port, lane);
        }
    }
    return false;
}

static bool is_idle(const struct lane *lane)
{
    uint32_t calls = 0;
    for (enum lane_phase phase = 0; phase < LANE_PHASES; phase++) {
        calls += lane->of[phase].count;
    }
    return calls == 0 && lane->logged_sweeps == 0;
}

/* The node refuses the requests and reads of a former leader. */
static void sweep(struct application *application, const struct node_port *port)
{
    struct lanes *lanes = &application->lanes;
    for (size_t i = 0; i < 2; i++) {
        for (struct lane *lane = lanes->by_tag[i], *next; lane != NULL; lane = next) {
            next = lane->hh.next;
            lane->logged_sweeps -= lane->logged_sweeps > 0;
            if (lane->batch == NULL && (is_idle(lane) || !(port->leads || lane->reads))) {
                free_lane(lanes, lane);
            } else {
                lane_stir(lanes, lane);
            }
        }
    }
    if (!port->leads) {
        lanes_cancel(lanes);
    }
    calls_window_sweep(&kv_machine_closer(&application->partition)->window);
}

void lanes_tick(struct application *application, const struct node_port *port)
{
    struct lanes *lanes = &application->lanes;
    struct lane *lane;
    if (lanes->by_tag[0] == NULL && lanes->by_tag[1] == NULL) {
        lanes->sweep_at = KV_INSTANT_NEVER;
        return;
    }
    if (kv_instant_reached(lanes->sweep_at, port->now) || !port->leads) {
        lanes->sweep_at = KV_INSTANT_NEVER;
        sweep(application, port);
    }
    lanes->sweep_at = kv_instant_min(lanes->sweep_at, kv_instant_add(port->now, SWEEP_US));
    while (lanes->has_news && (lane = TAILQ_FIRST(&lanes->blocked)) != NULL) {
        lane_stir(lanes, lane);
    }
    lanes->has_news = false;
    while ((lane = TAILQ_FIRST(&lanes->due)) != NULL) {
        enlist(lane, NULL);
        if (port->leads && !lane->reads && serve_writes(application, port, lane)) {
            enlist(lane, &lanes->blocked);
        } else if (port->leads && lane->reads && lane->batch == NULL && !is_idle(lane)) {
            lane_begin_batch(application, port, lane);
        }
    }
    application_bound_batches(application, port);
}

kv_instant lanes_deadline(const struct lanes *lanes)
{
    const bool is_due =
        !TAILQ_EMPTY(&lanes->due) || (lanes->has_news && !TAILQ_EMPTY(&lanes->blocked));
    return is_due ? (kv_instant){0} : lanes->sweep_at;
}
