/* SPDX-License-Identifier: Apache-2.0 */
/* application: where the driver (bytes, messages) meets the engine (commands, sessions).
 *
 * 1. A request's body is checked here, before it is ordered: what is in a log can be executed.
 * 2. A message that has the oracle among its destinations is taken at the oracle only (docs/internals/decisions/0006-oracle-first.md).
 * 3. What a step of the engine asks for is carried out before the next one. */
#include "oracle/kvd/replica/application.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/random.h>

#include "multicast/base/assert.h"
#include "multicast/base/problem.h"
#include "partition/command/command.h"
#include "multicast/wire/codec.h"
#include "oracle/kvd/replica/fetcher.h"
#include "oracle/kvd/replica/obstacle.h"
#include "oracle/kvd/replica/permit.h"
#include "oracle/kvd/replica/state.h"
#include "oracle/core/oracle_machine.h"
#include "partition/engine/engine.h"
#include "partition/engine/waits/engine_obstacle.h"
#include "partition/engine/waits/engine_stuck.h"
#include "partition/engine/waits/engine_withdraw.h"
#include "partition/command/footprint.h"
#include "partition/command/trim.h"
#include "partition/kv/kv_barriers.h"
#include "partition/kv/kv_machine.h"
#include "partition/kv/kv_pause.h"
#include "partition/placement/placement_passing.h"

struct application {
    kv_group_id group;
    struct engine *engine;
    struct machine oracle;     /* the engine's machine, if it is that; else zero */
    struct machine partition;  /* the engine's machine, if it is the KV machine; else zero */
    struct kv_buffer narrowed; /* scratch for permit_judge */
    struct engine_effects effects;
    struct calls_seat seat;
    struct kv_barriers barriers;
    struct kv_pause pause;
    struct fetcher fetcher;
    struct state *checkpoints;
    bool in_outage;              /* another group had failed at the last step */
    enum status health;          /* OK, or the damage on disk that was met */
    kv_instant voted_at;         /* when a vote last arrived outside of the log */
    struct kv_buffer remote;     /* scratch for the body of a REMOTE entry or an answer */
    struct kv_buffer trimmed;    /* scratch for the body of a PROPOSE entry */
    struct wire_command command; /* scratch for the check of a body */
};

static struct node_answer answer_of(const struct engine_reply *reply)
{
    return (struct node_answer){.id = reply->id,
                                .timestamp = reply->timestamp,
                                .index = reply->index,
                                .body = reply->answer};
}

static bool is_well_formed(struct application *application, const struct wire_request *request)
{
    const bool oracles = kv_group_set_has(request->destinations, KV_GROUP_ORACLE);
    if (oracles && !kv_group_equal(application->group, KV_GROUP_ORACLE)) {
        return false;
    }
    return request->id.attempt < KV_ATTEMPT_MAX &&
           engine_fits(application->engine, request->body, request->id, request->destinations);
}

static bool is_about_calls(struct application *application, const struct wire_request *request)
{
    const struct wire_command *command = &application->command;
    return wire_command_decode(request->body, &application->command) == STATUS_OK &&
           (wire_op_is_of_calls(command->op) || command->op == WIRE_OP_TAGS);
}

static bool is_above_level(struct application *application, const struct wire_request *request)
{
    const uint16_t level = engine_level(application->engine).number;
    return level < WIRE_VERSION &&
           wire_command_decode(request->body, &application->command) == STATUS_OK &&
           level < wire_command_level(&application->command);
}

/* [elastic.md, N2] A restored oracle has settings and a bucket map at version 0. A node that has not
 * heard of them yet gives out a guess with the same version, and a change of that would undo them.
 * The check is made here and not at execution, where it would change the meaning of old logs. */
static bool changes_a_guess(struct application *application, const struct wire_request *request)
{
    const struct wire_directory *truth =
        application->oracle.ops == NULL ? NULL : oracle_machine_directory(&application->oracle);
    if (truth == NULL || truth->wanted.version > 0 || truth->moves == 0 ||
        wire_command_decode(request->body, &application->command) != STATUS_OK ||
        application->command.op != WIRE_OP_DIRECTORY) {
        return false;
    }
    struct wire_directory *next = kv_alloc(sizeof *next);
    const bool guessed = wire_directory_decode(application->command.values[0], next) == STATUS_OK &&
                         next->wanted.version == 1 && next->moves < truth->moves;
    kv_free(next);
    return guessed;
}

/* An answer without rows that the engine does not give. */
static kv_slice short_answer(struct application *application, enum wire_verdict verdict,
                             uint64_t number)
{
    struct wire_answer *answer = kv_alloc(sizeof *answer);
    answer->room = (struct wire_room){0};
    wire_answer_begin(answer, verdict);
    answer->number = (int64_t)number;
    kv_buffer_clear(&application->remote);
    wire_answer_encode(answer, &application->remote);
    kv_free(answer);
    return kv_buffer_slice(&application->remote);
}

static bool is_paused(struct application *application, const struct wire_request *request)
{
    return application->pause.active &&
           wire_command_decode(request->body, &application->command) == STATUS_OK &&
           kv_pause_holds(&application->pause, &application->command);
}

static bool application_pauses(const void *state)
{
    return ((const struct application *)state)->pause.active;
}

/* [waiting.md, SK3] Of the command that engine_fits has just seen. A LOCK must keep its place, and a
 * command with a token enters no key queue. */
static bool meets_stuck_key(struct application *application, kv_slice body, kv_slice *ret_key)
{
    struct wire_command *command = &application->command;
    return engine_stuck_meets(application->engine, ret_key) &&
           wire_command_decode(body, command) == STATUS_OK && !wire_command_has_token(command) &&
           (wire_op_is_access(command->op) || wire_op_is_per_key(command->op) ||
            command->op == WIRE_OP_CALL);
}

/* [SK4] At the oracle a vetoed command would enter its queues all the same. */
static bool application_vetoes(void *state, const struct wire_entry *entry)
{
    struct application *application = state;
    kv_slice key;
    return application->in_outage && application->oracle.ops == NULL &&
           engine_fits(application->engine, wire_entry_body(entry), entry->id,
                       entry->destinations) &&
           meets_stuck_key(application, wire_entry_body(entry), &key);
}

static enum node_admission explain_busy(const struct application *application,
                                        struct node_answer *ret)
{
    if (application->oracle.ops == NULL) {
        return NODE_BUSY;
    }
    ret->body = oracle_machine_why_full(&application->oracle);
    return ret->body.size > 0 ? NODE_STUCK : NODE_BUSY;
}

static enum node_admission application_admit(void *state, const struct wire_request *request,
                                             struct node_answer *ret)
{
    struct application *application = state;
    struct engine_reply reply;
    kv_slice key;
    if (!is_well_formed(application, request) ||
        (application->seat.host == NULL && is_about_calls(application, request))) {
        return NODE_MALFORMED;
    }
    if (changes_a_guess(application, request)) {
        *ret = (struct node_answer){.id = request->id,
                                    .body = short_answer(application, WIRE_VERDICT_MISMATCH, 0)};
        return NODE_RECORDED;
    }
    if (is_above_level(application, request)) {
        return NODE_BUSY; /* not refused: LEVEL may be on its way, and other groups may have it */
    }
    switch (engine_admit(application->engine, request->id, request->floor, &reply)) {
    case ENGINE_ADMIT:
        if (application->in_outage && meets_stuck_key(application, request->body, &key)) {
            ret->body = obstacle_why_stuck(application->engine, key, &application->remote);
            return NODE_STUCK;
        }
        ret->timestamp = engine_lock_await(application->engine);
        if (ret->timestamp.clock.value != 0) {
            return NODE_HELD;
        }
        if (is_paused(application, request)) {
            return NODE_PAUSED;
        }
        engine_caller_asks(application->engine, request->id, request->budget_ms);
        engine_expect(application->engine);
        return NODE_ADMIT;
    case ENGINE_RECORDED:
        *ret = answer_of(&reply);
        return NODE_RECORDED;
    case ENGINE_RUNNING:
        engine_caller_waits(application->engine, request->id, request->budget_ms);
        return NODE_RUNNING;
    case ENGINE_ELSEWHERE:
        return NODE_ELSEWHERE;
    case ENGINE_REFUSED:
        return NODE_REFUSED;
    case ENGINE_SESSION_UNKNOWN:
        return NODE_SESSION_UNKNOWN;
    case ENGINE_SESSION_FULL:
        return NODE_SESSION_FULL;
    case ENGINE_BUSY:
        return explain_busy(application, ret);
    }
    KV_UNREACHABLE();
}

static void application_permit(void *state, struct node_permit *permit)
{
    struct application *application = state;
    permit_judge(permit, application->oracle.ops == NULL ? NULL : &application->oracle,
                 &application->command, &application->narrowed);
}

static const struct wire_users *application_users(const void *state)
{
    return oracle_machine_users(&((const struct application *)state)->oracle);
}

static kv_session_id application_holder(const void *state, kv_timestamp token)
{
    return oracle_machine_holder(&((const struct application *)state)->oracle, token);
}

static void application_recall(void *state, const struct wire_users *before,
                               const struct wire_users *now, const bool *changed)
{
    const struct application *application = state;
    if (application->partition.ops != NULL) {
        kv_machine_revoke_calls(&application->partition, before, now);
    } else if (application->oracle.ops != NULL) {
        oracle_machine_recall(&application->oracle, changed);
    }
}

static bool application_frees(void *state, const struct wire_request *request)
{
    struct application *application = state;
    return wire_command_decode(request->body, &application->command) == STATUS_OK &&
           wire_command_frees(&application->command);
}

/* A range that has not been walked yet counts as some hundred rows. */
#define VARIABLE_WORK 256
#define RANGE_WORK    (UINT64_C(64) * 1024)

static uint64_t application_work(void *state)
{
    const struct engine_size size = engine_size(((const struct application *)state)->engine);
    return size.variables * (uint64_t)VARIABLE_WORK +
           (size.walked_bytes > 0 ? size.walked_bytes : size.ranges * RANGE_WORK);
}

static kv_slice application_trim(void *state, const struct wire_request *request)
{
    struct application *application = state;
    const struct wire_trim trim = {.body = request->body,
                                   .destinations = request->destinations,
                                   .group = application->group,
                                   .level = engine_level(application->engine).number,
                                   .saves_least = WIRE_TRIM_BYTES};
    return wire_command_trim(&trim, &application->command, &application->trimmed)
               ? kv_buffer_slice(&application->trimmed)
               : request->body;
}

static bool application_wants_fetch(void *state, kv_slice body)
{
    return fetcher_is_due(&((struct application *)state)->fetcher, body);
}

static void application_fetch(void *state, kv_slice body, struct kv_fetch_progress *progress,
                              struct kv_fetch *fetch)
{
    struct application *application = state;
    calls_seat_enter(&application->seat);
    fetcher_round(&application->fetcher, body, progress, fetch);
    calls_seat_leave(&application->seat);
}

static void carry_out(struct application *application, const struct node_port *port)
{
    const struct engine_effects *effects = &application->effects;
    for (uint32_t i = 0; i < effects->reply_count; i++) {
        if (effects->replies[i].complete) {
            const struct node_answer answer = answer_of(&effects->replies[i]);
            node_port_answer(port, &answer);
        } else {
            node_port_dismiss(port, effects->replies[i].id);
        }
    }
    for (uint32_t i = 0; i < effects->read_count; i++) {
        node_port_answer_read(
            port, &(struct node_read_answer){
                      .token = effects->reads[i].token,
                      .timestamp = effects->reads[i].timestamp,
                      .body = effects->reads[i].answer,
                      .leads_at = effects->reads[i].wide ? application->voted_at : (kv_instant){0},
                  });
    }
    for (uint32_t i = 0; i < effects->send_count; i++) {
        node_port_send(port, &effects->sends[i].message, effects->sends[i].everyone);
    }
    for (uint32_t i = 0; i < effects->job_count; i++) {
        const struct engine_job *job = &effects->jobs[i];
        node_port_work(port, &(struct node_work){.work = job->work,
                                                 .drop = job->drop,
                                                 .job = job->job,
                                                 .number = job->number,
                                                 .shard = job->shard});
    }
    for (uint32_t i = 0; i < effects->wake_count; i++) {
        node_port_resume(port, effects->wakes[i]);
    }
    if (effects->announce) {
        node_port_announce(port);
    }
    for (uint32_t i = 0; i < effects->append_count; i++) {
        const struct engine_append *append = &effects->appends[i];
        engine_append_body(append, &application->remote);
        node_port_append(port, &(struct order_remote){
                                   .id = append->id,
                                   .source = append->source,
                                   .timestamp = append->timestamp,
                                   .body = kv_buffer_slice(&application->remote),
                                   .awaits = append->awaits,
                               });
    }
    for (uint32_t i = 0; i < effects->submit_count; i++) {
        node_port_submit(port, &(struct order_submit){
                                   .id = effects->submits[i].id,
                                   .destinations = effects->submits[i].destinations,
                                   .floor = effects->submits[i].floor,
                                   .body = effects->submits[i].body,
                                   .by_application = !effects->submits[i].forwarded,
                               });
    }
}

/* Behind each call that may have read rows: what came of it is void otherwise. */
static bool is_sound(struct application *application)
{
    const enum status status = engine_status(application->engine);
    application->health = application->health == STATUS_OK ? status : application->health;
    return application->health == STATUS_OK;
}

/* Of a step that is void: nobody will do them. */
static void drop_jobs(const struct engine_effects *effects)
{
    for (uint32_t i = 0; i < effects->job_count; i++) {
        effects->jobs[i].drop(effects->jobs[i].job);
    }
}

static void step(struct application *application, const struct node_port *port,
                 struct engine_event event)
{
    event.now = port->now;
    event.leads = port->leads;
    event.directory = port->directory;
    event.jobs_max = ENGINE_JOBS_MAX; /* without workers, the node's thread does them */
    event.members = port->members;
    event.silent = port->silent;
    event.failed = port->failed;
    application->in_outage = port->failed.bits != 0;
    event.round_trip_us = port->round_trip_us;
    event.paused = application->pause.active;
    event.batch_held = application->seat.held > 0;
    calls_seat_enter(&application->seat);
    engine_step(application->engine, &event, &application->effects);
    const bool sound = is_sound(application);
    calls_seat_leave(&application->seat);
    for (uint32_t i = 0; i < application->effects.batch_count;
         i++) { /* sound or not: the engine knows of them */
        calls_seat_add(&application->seat, application->effects.batches[i], node_port_bell(port));
    }
    if (sound) {
        carry_out(application, port);
    } else {
        drop_jobs(&application->effects);
    }
}

static void application_deliver(void *state, const struct node_port *port,
                                const struct order_delivery *delivery)
{
    struct application *application = state;
    struct wire_entry *entry = delivery->entry;
    const kv_group_set partners =
        delivery->vetoed ? (kv_group_set){0}
                         : kv_barriers_partners(application->group, entry->destinations,
                                                wire_entry_body(entry), &application->command);
    kv_barriers_deliver(&application->barriers,
                        (struct kv_barriers_place){delivery->position, delivery->timestamp},
                        engine_cursor(application->engine), partners);
    step(state, port,
         (struct engine_event){.kind = ENGINE_EVENT_DELIVER,
                               .entry = entry,
                               .timestamp = delivery->timestamp,
                               .cursor = delivery->cursor,
                               .vetoed = delivery->vetoed,
                               .position = delivery->position});
}

static void application_resolved(void *state, const struct node_port *port,
                                 const struct order_resolution *resolution)
{
    step(state, port,
         (struct engine_event){.kind = ENGINE_EVENT_RESOLVED,
                               .id = resolution->id,
                               .timestamp = resolution->timestamp,
                               .cursor = resolution->cursor});
}

static void application_remote(void *state, const struct node_port *port, struct wire_entry *entry)
{
    step(state, port, (struct engine_event){.kind = ENGINE_EVENT_REMOTE, .entry = entry});
}

static void application_forecast(void *state, const struct node_port *port,
                                 const struct order_forecast *forecast)
{
    step(state, port,
         (struct engine_event){.kind = ENGINE_EVENT_FORECAST,
                               .entry = forecast->entry,
                               .timestamp = forecast->timestamp});
}

static void application_message(void *state, const struct node_port *port,
                                const struct wire_message *message)
{
    struct application *application = state;
    if (message->kind == WIRE_MESSAGE_SIGNAL || message->kind == WIRE_MESSAGE_FORECAST) {
        application->voted_at = port->now;
    }
    step(state, port, (struct engine_event){.kind = ENGINE_EVENT_MESSAGE, .message = message});
}

static void application_worked(void *state, const struct node_port *port, uint64_t number,
                               void *job)
{
    step(state, port,
         (struct engine_event){.kind = ENGINE_EVENT_WORKED, .token = number, .job = job});
}

static bool is_read(struct application *application, kv_slice body)
{
    return wire_command_decode(body, &application->command) == STATUS_OK &&
           (wire_op_is_read_only(application->command.op) ||
            application->command.op == WIRE_OP_TXN); /* perhaps: the engine looks at its steps */
}

/* [snapshots.md, SN8] True: the VIEW that was just decoded is answered, because it has to wait for
 * the pause, or because the oracle has no views. */
static bool answers_pause(struct application *application, const struct node_port *port,
                          uint64_t token)
{
    const struct wire_command *view = &application->command;
    uint64_t wait_us = 0;
    if ((view->number & WIRE_VIEW_PAUSE) != 0) {
        wait_us = kv_pause_begin(&application->pause, view,
                                 node_port_read_round_trip_us(port, token), port->now);
    }
    if (wait_us == 0 && application->oracle.ops == NULL) {
        return false;
    }
    node_port_answer_read(
        port, &(struct node_read_answer){
                  .token = token, .body = short_answer(application, WIRE_VERDICT_OK, wait_us)});
    return true;
}

static void application_read(void *state, const struct node_port *port, uint64_t token,
                             kv_slice body)
{
    struct application *application = state;
    kv_slice key;
    if (!is_read(application, body)) {
        node_port_refuse_read(port, token);
    } else if (application->in_outage && engine_stuck_meets_read(application->engine, body, &key)) {
        node_port_refuse_stuck_read(
            port, token, obstacle_why_stuck(application->engine, key, &application->remote));
    } else if (application->command.op != WIRE_OP_VIEW ||
               !answers_pause(application, port, token)) {
        step(application, port,
             (struct engine_event){.kind = ENGINE_EVENT_READ,
                                   .token = token,
                                   .body = body,
                                   .position = port->position});
    }
}

static void application_drop_read(void *state, uint64_t token)
{
    struct application *application = state;
    engine_drop_read(application->engine, token);
}

static bool application_stale_read(void *state, kv_slice body, struct node_read_answer *ret)
{
    struct application *application = state;
    if (!is_read(application, body)) {
        return false;
    }
    ret->timestamp = engine_cursor(application->engine);
    if (application->command.op == WIRE_OP_VIEW && application->command.number != WIRE_VIEW_CLOSE) {
        kv_pause_resume(&application->pause, &application->command);
        ret->body = short_answer(application, WIRE_VERDICT_OK, 0);
        return true;
    }
    calls_seat_enter(&application->seat);
    ret->body = engine_read(application->engine, body);
    calls_seat_leave(&application->seat);
    return is_sound(application);
}

static bool application_changes(const void *state, uint64_t position,
                                const struct node_watching *watching, struct kv_buffer *ret_bytes,
                                struct node_changes *ret)
{
    const struct application *application = state;
    struct machine_watch watch = {
        .prefix = watching->prefix, .from = watching->from, .bytes_max = watching->bytes};
    struct machine_changes changes;
    if (application->health != STATUS_OK || engine_status(application->engine) != STATUS_OK ||
        !engine_changes(application->engine, position, &watch, ret_bytes, &changes)) {
        return false; /* what a damaged store was told is void */
    }
    const bool vetoes = engine_level(application->engine).number >= WIRE_LEVEL_OFFERS;
    const struct kv_barriers_answer answer = {.from = watching->from,
                                              .passed = watching->passed,
                                              .found = &changes,
                                              .changes = ret_bytes,
                                              .tells_cursor =
                                                  vetoes && (watching->due || changes.count > 0)};
    kv_barriers_read(&application->barriers,
                     (struct kv_barriers_place){position, engine_cursor(application->engine)},
                     &answer, watching->barriers);
    *ret = (struct node_changes){
        .gap = changes.gap, .first = changes.first, .next = changes.next, .more = changes.more};
    return true;
}

static void application_tick(void *state, const struct node_port *port)
{
    struct application *application = state;
    kv_pause_tick(&application->pause, port->now);
    for (uint32_t left = application->seat.done; left > 0;
         left--) { /* not those that follow from them */
        step(state, port,
             (struct engine_event){.kind = ENGINE_EVENT_BATCH,
                                   .job = calls_seat_take(&application->seat)});
    }
    step(state, port, (struct engine_event){.kind = ENGINE_EVENT_TICK});
}

static kv_instant application_deadline(const void *state)
{
    const struct application *application = state;
    const kv_instant due =
        application->seat.done > 0 ? (kv_instant){0} : engine_deadline(application->engine);
    return application->pause.active ? kv_instant_min(due, kv_pause_deadline(&application->pause))
                                     : due;
}

static struct node_application_status application_status(const void *state)
{
    const struct application *application = state;
    const struct kv_machine_views views = application->partition.ops == NULL
                                              ? (struct kv_machine_views){0}
                                              : kv_machine_views(&application->partition);
    return (struct node_application_status){
        .views = views.count,
        .view_bytes = views.bytes,
        .view_idle_drops = views.idle_drops,
        .view_limit_drops = views.limit_drops,
        .digest = engine_digest(application->engine),
        .keys = engine_keys(application->engine),
        .sessions = engine_sessions(application->engine),
        .waiting = engine_unfinished(application->engine),
        .held = application->oracle.ops == NULL ? 0 : oracle_machine_waiters(&application->oracle),
        .level = engine_level(application->engine),
        .backup_us =
            application->oracle.ops == NULL ? 0 : oracle_machine_backup_us(&application->oracle),
    };
}

static const struct wire_directory *application_directory(const void *state)
{
    return oracle_machine_directory(&((const struct application *)state)->oracle);
}

/* As an errand of the oracle to itself. */
static void application_redirect(void *state, const struct node_port *port,
                                 const struct wire_directory *next)
{
    struct application *application = state;
    struct kv_buffer value = {0}, body = {0};
    wire_command_begin_directory(&application->command, next, &value);
    wire_command_encode(&application->command, &body);
    application_message(
        application, port,
        &(struct wire_message){.kind = WIRE_MESSAGE_FORWARD,
                               .as.forward = {.id = {.sequence = next->wanted.version},
                                              .destinations = kv_group_set_of(KV_GROUP_ORACLE),
                                              .body = kv_buffer_slice(&body)}});
    kv_buffer_close(&value);
    kv_buffer_close(&body);
}

static void application_notes(void *state, const struct order_silence *silence,
                              struct kv_buffer *ret)
{
    struct application *application = state;
    obstacle_note(application->engine, application->group, ret);
    obstacle_note_silence(application->engine, application->group, silence, &application->command,
                          ret);
    if (!kv_group_equal(application->group, KV_GROUP_ORACLE)) {
        const struct engine_pauses pauses = engine_pauses(application->engine);
        if (engine_outvoted(application->engine) > 0) {
            node_note(ret, "outvoted.%u=%" PRIu64, (unsigned)application->group.value,
                      engine_outvoted(application->engine));
        }
        if (pauses.count > 0) {
            node_note(ret, "pause.%u=%" PRIu64 " %" PRIu64, (unsigned)application->group.value,
                      pauses.median_us, pauses.longest_us);
            const struct kv_machine_migration work = kv_machine_migration(&application->partition);
            node_note(ret, "walk.%u=%" PRIu64 " %" PRIu64 " %" PRIu64,
                      (unsigned)application->group.value, work.visited, work.given, work.splits);
        }
        return;
    }
    if (oracle_machine_backup_us(&application->oracle) != 0) {
        node_note(ret, "backup_us=%" PRIu64, oracle_machine_backup_us(&application->oracle));
    }
    if (oracle_machine_alarms(&application->oracle) > 0) {
        node_note(ret,
                  "%s=the oracle had to dispatch %" PRIu64 " commands again; each was executed "
                  "once, but please report this as a bug",
                  problem_table[PROBLEM_ORACLE_RETRIED].note,
                  oracle_machine_alarms(&application->oracle));
    }
    const struct oracle_rebalance told = oracle_machine_rebalance(&application->oracle);
    if (told.trials > 0) {
        node_note(ret,
                  "rebalance=%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64
                  " %" PRIu64,
                  told.trials, told.moved, told.moved_again, told.commands, told.crossing,
                  told.crossing_after, told.planned);
    }
}

static struct node_order_mark application_marked(const void *state)
{
    const struct application *application = state;
    const struct engine_cut cut = engine_cut(application->engine);
    struct node_order_mark mark = {
        .state = NODE_MARK_NONE, .timestamp = cut.timestamp, .term = cut.term};
    switch (cut.state) {
    case ENGINE_CUT_NONE:
    case ENGINE_CUT_TAKEN:
        break;
    case ENGINE_CUT_WAITING:
        mark.state = NODE_MARK_WAITING;
        break;
    case ENGINE_CUT_REACHED:
        mark.state = NODE_MARK_REACHED;
        break;
    case ENGINE_CUT_MISSED:
        mark.state = NODE_MARK_MISSED;
        break;
    }
    return mark;
}

static void application_pass_mark(void *state, bool taken)
{
    struct application *application = state;
    engine_cut_end(application->engine, taken);
}

static enum status application_health(const void *state)
{
    return ((const struct application *)state)->health;
}

static void application_destroy(void *state)
{
    struct application *application = state;
    calls_seat_enter(&application->seat);
    engine_destroy(&application->engine); /* its stores stand on what is closed next */
    calls_seat_leave(&application->seat);
    calls_seat_close(&application->seat);
    state_close(&application->checkpoints);
    engine_effects_close(&application->effects);
    kv_barriers_close(&application->barriers);
    kv_pause_close(&application->pause);
    kv_buffer_close(&application->remote);
    kv_buffer_close(&application->trimmed);
    kv_buffer_close(&application->narrowed);
    kv_free(application);
}

static const struct node_application_ops application_ops = {
    .admit = application_admit,
    .frees = application_frees,
    .work = application_work,
    .vetoes = application_vetoes,
    .pauses = application_pauses,
    .trim = application_trim,
    .wants_fetch = application_wants_fetch,
    .fetch = application_fetch,
    .permit = application_permit,
    .refusal = permit_refusal,
    .recall = application_recall,
    .deliver = application_deliver,
    .resolved = application_resolved,
    .remote = application_remote,
    .forecast = application_forecast,
    .message = application_message,
    .worked = application_worked,
    .read = application_read,
    .drop_read = application_drop_read,
    .stale_read = application_stale_read,
    .changes = application_changes,
    .tick = application_tick,
    .deadline = application_deadline,
    .status = application_status,
    .notes = application_notes,
    .destroy = application_destroy,
    .health = application_health,
    .marked = application_marked,
    .pass_mark = application_pass_mark,
};

static const struct node_oracle_ops oracle_ops = {
    .users = application_users,
    .holder = application_holder,
    .directory = application_directory,
    .redirect = application_redirect,
};

struct node_application application_new(kv_group_id group, void *context)
{
    const struct application_context *given = context;
    const struct node_config *config = given->config;
    const uint32_t founded = given->founded != 0 ? given->founded : config->partitions;
    struct application *application = kv_alloc_zero(1, sizeof *application);
    bool is_oracle = kv_group_equal(group, KV_GROUP_ORACLE);
    struct machine machine = is_oracle                ? oracle_machine_new(founded, 0)
                             : given->machine != NULL ? given->machine(group, founded)
                                                      : kv_machine_new(group, founded);
    if (!is_oracle && given->machine == NULL) {
        uint64_t seed = 0;
        application->partition = machine;
        kv_machine_seed_views(
            &machine, getrandom(&seed, sizeof seed, 0) == sizeof seed ? seed : kv_unix_us());
    }
    application->group = group;
    application->fetcher =
        (struct fetcher){.machine = machine, .group = group, .command = &application->command};
    application->pause.cap_us = given->pause_us;
    calls_seat_open(&application->seat, given->calls);
    application->oracle = is_oracle ? machine : (struct machine){0};
    application->engine = engine_new(group, machine, 0);
    application->checkpoints = state_new(
        &(struct state_settings){.cluster = wire_cluster_id(kv_slice_of_text(config->name)),
                                 .group = group,
                                 .node = given->self,
                                 .map_bytes = given->state_bytes,
                                 .seat = &application->seat},
        application->engine, machine);
    return (struct node_application){
        .ops = &application_ops,
        .oracle_ops = is_oracle ? &oracle_ops : NULL,
        .state = application,
        .checkpoint_ops = &state_ops,
        .checkpoints = application->checkpoints,
        .classify = application->partition.ops == NULL ? NULL : placement_classify,
        .classify_context = &application->command};
}
