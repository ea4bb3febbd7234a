/* SPDX-License-Identifier: Apache-2.0 */
/* engine_signal: votes on their way from group to group. [placement.md, S1-S6]
 *
 * 1. SIGNAL brings another group's vote. It is used at once, and the leader puts it into the log. A committed REMOTE entry brings the
 *    same vote to every member, and is what an acknowledgement says.
 * 2. A message that is not running here and whose timestamp the cursor has passed is finished: its votes are acknowledged
 *    without a record of it.
 * 3. SIGNAL_REQUEST asks for a vote, SIGNAL_ACK ends the duty to keep one.
 * 4. FORWARD has the oracle's leader order something of this group's own, which it may not begin itself. */
#include "partition/engine/engine_internal.h"

/* [S4] A vote of this size is repeated only after the time to send and log it at this rate. */
#define LARGE_VOTE_BYTES        ((size_t)256 * 1024)
#define LARGE_VOTE_BYTES_PER_US 4

struct engine_signal *engine_signal_of(struct engine_run *run, kv_group_id group)
{
    for (uint32_t i = 0; i < run->signal_count; i++) {
        if (kv_group_equal(run->signals[i].group, group)) {
            return &run->signals[i];
        }
    }
    return NULL;
}

struct engine_signal *engine_signal_add(struct engine_run *run, kv_group_id group)
{
    KV_ASSERT(engine_signal_of(run, group) == NULL);
    if (run->signal_count == run->signal_capacity) {
        struct engine_signal *few = run->signals;
        run->signal_capacity = 2 * run->signal_capacity + 1;
        run->signals = kv_alloc(run->signal_capacity * sizeof *few);
        memcpy(run->signals, few, run->signal_count * sizeof *few);
        if (few != run->room.signals) {
            kv_free(few);
        }
    }
    struct engine_signal *signal = &run->signals[run->signal_count++];
    *signal = (struct engine_signal){.group = group};
    return signal;
}

struct engine_owed *engine_owed_of(struct engine_run *run, kv_group_id group)
{
    for (uint32_t i = 0; i < run->owed_count; i++) {
        if (kv_group_equal(run->owed[i].group, group)) {
            return &run->owed[i];
        }
    }
    return NULL;
}

void engine_signal_take(struct engine_signal *signal, uint8_t verdict, kv_slice payload)
{
    if (!signal->present) {
        signal->present = true;
        signal->verdict = verdict;
        kv_buffer_append(&signal->payload, payload.data, payload.size);
    }
}

void engine_signal_keep_awaited(struct engine *engine, struct engine_run *run)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < run->signal_count; i++) {
        if (kv_group_set_has(run->awaits, run->signals[i].group)) {
            run->signals[kept++] = run->signals[i];
        } else {
            kv_buffer_close(&run->signals[i].payload);
        }
    }
    run->signal_count = kept;
    for (kv_group_set left = run->awaits; left.bits != 0;) {
        const kv_group_id group = kv_group_set_take(&left);
        struct engine_signal *signal = engine_signal_of(run, group);
        if (signal == NULL) {
            (void)engine_signal_add(run, group);
        } else {
            engine_maybe_append(engine, run, signal);
        }
    }
    const kv_group_set owed = {run->tells.bits | run->reports.bits};
    KV_ASSERT((run->tells.bits & run->reports.bits) == 0);
    const size_t count = (size_t)kv_group_set_count(owed);
    if (count > ENGINE_RUN_ROOM) {
        run->owed = kv_alloc(count * sizeof(*run->owed));
    }
    for (kv_group_set left = owed; left.bits != 0;) {
        run->owed[run->owed_count++] = (struct engine_owed){.group = kv_group_set_take(&left)};
    }
}

/* ---- Early acknowledgements [S7] ---- */

/* Consecutive sequences of one session never share a slot. */
static struct engine_early *engine_early_slot(const struct engine *engine, kv_message_id id)
{
    const uint64_t first = id.session.registered.clock.value * UINT64_C(0x9e3779b97f4a7c15) >> 32;
    return &engine->early[(first + id.sequence) % ENGINE_EARLY_SLOTS];
}

static void engine_early_keep(struct engine *engine, kv_message_id id, kv_group_id group)
{
    if (kv_session_is_none(id.session) || kv_message_id_is_execution(id)) {
        return; /* such an id may be delivered again, and then needs its vote again */
    }
    if (engine->early == NULL) {
        engine->early = kv_alloc_zero(ENGINE_EARLY_SLOTS, sizeof *engine->early);
    }
    struct engine_early *early = engine_early_slot(engine, id);
    if (!kv_message_id_equal(early->id, id)) {
        *early = (struct engine_early){.id = id};
    }
    early->groups.bits |= kv_group_set_of(group).bits;
}

static bool engine_early_has(const struct engine *engine, kv_message_id id, kv_group_id group)
{
    const struct engine_early *early = engine->early == NULL ? NULL : engine_early_slot(engine, id);
    return early != NULL && kv_group_set_has(early->groups, group) &&
           kv_message_id_equal(early->id, id);
}

/* ---- Sending ---- */

/* A message about a run to another group; the driver adds who speaks. */
static struct wire_message *engine_signal_send(struct engine *engine, enum wire_message_kind kind,
                                               kv_group_id group, bool everyone, kv_node_id to)
{
    struct engine_send *send = engine_emit_send(engine);
    send->everyone = everyone;
    send->message.kind = kind;
    send->message.group = group;
    send->message.to = to;
    return &send->message;
}

/* Return whether a large vote is due. If so, it is taken to be on its way. */
static bool engine_pace_vote(const struct engine *engine, struct engine_owed *owed)
{
    const bool is_due = kv_instant_reached(owed->again_at, engine->now);
    if (is_due) {
        owed->again_at = kv_instant_add(engine->now, owed->payload.size / LARGE_VOTE_BYTES_PER_US);
    }
    return is_due;
}

void engine_send_signal(struct engine *engine, struct engine_run *run, struct engine_owed *owed,
                        bool everyone, kv_node_id to)
{
    if (run->veto.phase == ENGINE_VETO_WITHHELD) {
        return; /* E12 */
    }
    if (owed->payload.size >= LARGE_VOTE_BYTES && !engine_pace_vote(engine, owed)) {
        return;
    }
    struct wire_signal *signal =
        &engine_signal_send(engine, WIRE_MESSAGE_SIGNAL, owed->group, everyone, to)->as.signal;
    signal->id = run->id;
    signal->timestamp = run->veto.phase == ENGINE_VETO_NONE ? run->timestamp : run->veto.final;
    signal->verdict = owed->verdict;
    signal->payload = kv_buffer_slice(&owed->payload);
    owed->sent = engine->steps;
}

void engine_send_request(struct engine *engine, kv_message_id id, kv_group_id group)
{
    engine_signal_send(engine, WIRE_MESSAGE_SIGNAL_REQUEST, group, true, KV_NODE_NONE)
        ->as.signal_request.id = id;
}

void engine_send_ack(struct engine *engine, kv_message_id id, kv_group_id group, kv_node_id to)
{
    engine_signal_send(engine, WIRE_MESSAGE_SIGNAL_ACK, group, kv_node_equal(to, KV_NODE_NONE), to)
        ->as.signal_ack.id = id;
}

void engine_owe(struct engine *engine, struct engine_run *run, kv_group_id group,
                enum wire_verdict verdict, bool payload)
{
    struct engine_owed *owed = engine_owed_of(run, group);
    KV_ASSERT(owed != NULL && !owed->ready); /* E7 */
    owed->ready = true;
    owed->verdict = (uint8_t)verdict;
    if (engine_early_has(engine, run->id, group)) {
        owed->acknowledged = true;
        return;
    }
    if (payload && run->fenced.fence != NULL && engine->footprint.elastic.ranges == NULL &&
        kv_group_set_has(run->tells, group)) {
        const struct kv_buffer *decided = &engine_signal_of(run, engine->group)->payload;
        kv_buffer_append(&owed->payload, decided->data, decided->size);
    } else if (payload) {
        engine->machine.ops->payload(engine->machine.state, group, &owed->payload);
        KV_ASSERT(owed->payload.size < KV_BODY_BYTES_MAX);
        run->plain = verdict == WIRE_VERDICT_OK && owed->payload.size == 0;
    }
    run->voted_at = engine->leads ? engine->now : (kv_instant){0};
    if (!engine_tentative_was_said(engine, run, owed) && engine->leads) {
        engine_send_signal(engine, run, owed, false, KV_NODE_NONE);
    } else if (owed->payload.size >= LARGE_VOTE_BYTES) {
        (void)engine_pace_vote(engine, owed); /* the leader has sent it */
    }
}

void engine_maybe_append(struct engine *engine, struct engine_run *run,
                         struct engine_signal *signal)
{
    if (!engine->leads || !signal->present || signal->logged || signal->appended) {
        return;
    }
    signal->appended = true;
    *engine_emit_append(engine) =
        (struct engine_append){.id = run->id,
                               .source = signal->group,
                               .timestamp = run->timestamp,
                               .verdict = signal->verdict,
                               .payload = kv_buffer_slice(&signal->payload),
                               .awaits = kv_group_set_without(run->awaits, engine->group)};
}

/* ---- Early votes ---- */

void engine_expected_drop(struct engine *engine, kv_message_id id)
{
    struct engine_run *run = engine_run_find(engine, id);
    if (run != NULL && run->state == ENGINE_RUN_EXPECTED) {
        engine_run_free(engine, run);
    }
}

void engine_expected_prune(struct engine *engine)
{
    struct engine_run *run;
    while ((run = TAILQ_FIRST(&engine->expected)) != NULL &&
           kv_timestamp_compare(run->timestamp, engine->cursor) <= 0) {
        engine_run_free(engine, run);
    }
}

/* The cursor has passed them and they were not delivered: nobody has voted on such a message. */
static void engine_expected_sweep(struct engine *engine)
{
    struct engine_run *run, *next;
    for (run = TAILQ_FIRST(&engine->expected); run != NULL; run = next) {
        next = TAILQ_NEXT(run, link);
        if (kv_timestamp_compare(run->timestamp, engine->cursor) <= 0) {
            engine_run_free(engine, run);
        }
    }
}

/* The run that a vote is about. NULL: it is finished, or the vote has to come again. */
static struct engine_run *engine_signal_run(struct engine *engine, kv_message_id id,
                                            kv_timestamp timestamp, bool logged)
{
    struct engine_run *run = engine_run_find(engine, id);
    if (run != NULL || kv_timestamp_compare(timestamp, engine->cursor) <= 0) {
        return run;
    }
    if (engine->expected_count >= ENGINE_EXPECTED_MAX) {
        engine_expected_sweep(engine);
    }
    if (engine->expected_count >= ENGINE_EXPECTED_MAX && !logged) {
        return NULL;
    }
    run = engine_run_new(engine, id);
    run->timestamp = timestamp;
    return run;
}

/* Where another group's vote goes. NULL: it is not awaited. */
static struct engine_signal *engine_signal_slot(struct engine_run *run, kv_group_id group)
{
    struct engine_signal *signal = engine_signal_of(run, group);
    if (signal == NULL && run->state == ENGINE_RUN_EXPECTED) {
        signal = engine_signal_add(run, group);
    }
    return signal;
}

/* ---- Receiving ---- */

static void engine_on_signal(struct engine *engine, const struct wire_message *message)
{
    const struct wire_signal *heard = &message->as.signal;
    const kv_group_id group = heard->speaker.group;
    struct engine_run *run = engine_signal_run(engine, heard->id, heard->timestamp, false);
    struct engine_signal *signal = run == NULL ? NULL : engine_signal_slot(run, group);
    const bool finished =
        run == NULL && kv_timestamp_compare(heard->timestamp, engine->cursor) <= 0;
    if (finished || (run != NULL && (signal == NULL || signal->logged))) {
        engine_send_ack(engine, heard->id, group, message->from); /* S3 */
        return;
    }
    if (run == NULL) {
        return;
    }
    engine_signal_take(signal, heard->verdict, heard->payload);
    if (run->state != ENGINE_RUN_EXPECTED) {
        engine_maybe_append(engine, run, signal);
        engine_run_maybe_finish(engine, run);
    }
}

static void engine_on_signal_request(struct engine *engine, const struct wire_message *message)
{
    const struct wire_signal_request *request = &message->as.signal_request;
    struct engine_run *run = engine_run_find(engine, request->id);
    struct engine_owed *owed = run == NULL ? NULL : engine_owed_of(run, request->speaker.group);
    if (owed != NULL && owed->ready && !owed->acknowledged) {
        engine_send_signal(engine, run, owed, false, message->from);
    }
}

static void engine_acknowledge(struct engine *engine, struct engine_run *run, kv_message_id id,
                               kv_group_id group)
{
    struct engine_owed *owed = run == NULL ? NULL : engine_owed_of(run, group);
    if (owed == NULL || !owed->ready) {
        engine_early_keep(engine, id, group);
        return;
    }
    if (owed->acknowledged) {
        return;
    }
    if (owed->sent == engine->steps) {
        return; /* it has voted in this very step; what it has sent will be acknowledged again */
    }
    if (run->voted_at.us != 0) {
        kv_round_trip_note(&engine->round_trip, engine->now.us - run->voted_at.us, ENGINE_RETRY_US);
    }
    owed->acknowledged = true;
    kv_buffer_close(&owed->payload);
}

static void engine_on_acknowledged(struct engine *engine, kv_message_id id, kv_group_set groups)
{
    struct engine_run *run = engine_run_find(engine, id);
    if (run == NULL && kv_message_id_is_own(id) && groups.bits != 0) {
        engine_on_receipt(engine, id.sequence);
    }
    while (groups.bits != 0) {
        engine_acknowledge(engine, run, id, kv_group_set_take(&groups));
    }
    if (run != NULL) {
        engine_run_maybe_forget(engine, run);
    }
}

static void engine_on_forget(struct engine *engine, struct wire_forget forget)
{
    do {
        engine_on_acknowledged(engine, forget.id, forget.settled);
    } while (wire_forget_next(&forget));
}

void engine_send_forward(struct engine *engine, const struct machine_dispatch *dispatch)
{
    struct wire_forward *forward =
        &engine_signal_send(engine, WIRE_MESSAGE_FORWARD, KV_GROUP_ORACLE, true, KV_NODE_NONE)
             ->as.forward;
    forward->id = dispatch->id;
    forward->destinations = dispatch->destinations;
    forward->body = dispatch->body;
}

/* [K6] What it means is not looked at: it must hold at its turn, whoever wants it. */
static void engine_on_forward(struct engine *engine, const struct wire_message *message)
{
    const struct wire_forward *forward = &message->as.forward;
    if (wire_is_release_id(forward->id)) {
        engine_release_hear(engine, forward->body);
        return;
    }
    if (kv_session_is_none(forward->id.session)) {
        engine_on_maintenance(engine,
                              &(struct machine_maintenance){forward->id.sequence, forward->body,
                                                            .destinations = forward->destinations});
        return;
    }
    if (!engine->leads || !kv_message_id_is_own(forward->id) ||
        !kv_group_set_has(forward->destinations, engine->group) ||
        kv_group_set_count(forward->destinations) < 2 ||
        engine_run_find(engine, forward->id) != NULL) {
        return;
    }
    *engine_emit_submit(engine) = (struct machine_dispatch){.id = forward->id,
                                                            .destinations = forward->destinations,
                                                            .forwarded = true,
                                                            .body = forward->body};
}

void engine_on_message(struct engine *engine, const struct wire_message *message)
{
    if (message->kind == WIRE_MESSAGE_SIGNAL &&
        kv_group_equal(message->as.signal.speaker.group, engine->group)) {
        engine_on_token(engine, message);
    } else if (message->kind == WIRE_MESSAGE_SIGNAL) {
        engine_on_signal(engine, message);
    } else if (message->kind == WIRE_MESSAGE_SIGNAL_REQUEST) {
        engine_on_signal_request(engine, message);
    } else if (message->kind == WIRE_MESSAGE_SIGNAL_ACK) {
        engine_on_acknowledged(engine, message->as.signal_ack.id,
                               kv_group_set_of(message->as.signal_ack.speaker.group));
    } else if (message->kind == WIRE_MESSAGE_DONE && message->as.done.settled) {
        engine_on_acknowledged(engine, message->as.done.id,
                               kv_group_set_of(message->as.done.speaker.group));
    } else if (message->kind == WIRE_MESSAGE_FORGET) {
        engine_on_forget(engine, message->as.forget);
    } else if (message->kind == WIRE_MESSAGE_FORECAST) {
        engine_tentative_hear(engine, &message->as.forecast);
    } else if (message->kind == WIRE_MESSAGE_FORWARD) {
        engine_on_forward(engine, message);
    }
}

/* False: the vote is a second one, or one that nobody needs. */
static bool engine_take_logged(struct engine_run *run, kv_group_id source, kv_slice vote)
{
    struct engine_signal *signal = run == NULL ? NULL : engine_signal_slot(run, source);
    if (signal == NULL || vote.size == 0) {
        return false;
    }
    engine_signal_take(signal, vote.data[0], kv_slice_of(vote.data + 1, vote.size - 1));
    signal->logged = true;
    return true;
}

void engine_on_remote(struct engine *engine, const struct wire_entry *entry)
{
    kv_slice body = wire_entry_body(entry);
    struct engine_run *run = engine_signal_run(engine, entry->id, entry->timestamp, true);
    const bool decision = kv_group_equal(entry->source, engine->group);
    if (engine->leads && !decision && entry->kind == WIRE_ENTRY_REMOTE) { /* else DONE says it */
        engine_send_ack(engine, entry->id, entry->source, KV_NODE_NONE);
    }
    bool taken = false;
    if (entry->kind == WIRE_ENTRY_VOTES) {
        kv_group_id source;
        for (kv_slice vote; wire_votes_take(&body, &source, &vote);) {
            taken = engine_take_logged(run, source, vote) || taken;
        }
    } else {
        taken = engine_take_logged(run, entry->source, body);
    }
    if (!taken) {
        return;
    }
    engine_fence_advance(engine, run);
    if (run->state == ENGINE_RUN_FINISHED) {
        engine_run_maybe_forget(engine, run);
    } else {
        engine_run_maybe_finish(engine, run);
    }
}
