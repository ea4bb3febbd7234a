/* SPDX-License-Identifier: Apache-2.0 */
/* engine_load: from the bytes of engine_save to a state.
 *
 * 1. The checksum finds damage. The checks behind it hold against bytes that were made to harm:
 *    every field is tested against the invariants before it is used, and nothing is allocated on the
 *    word of a count.
 * 2. Messages that wait take their places again, in the order of their deliveries: the queues come out as they were.
 * 3. At last the digest of what was loaded must be the one that was saved: a loader that forgets a
 *    field is found out at once. */
#include <string.h>

#include "multicast/base/little_endian.h"
#include "multicast/wire/codec.h"
#include "partition/engine/engine_slice.h"
#include "partition/engine/engine_saved.h"
#include "partition/engine/old_logs.h"

static void engine_free_all(struct engine *engine, struct engine_run_list *list)
{
    while (!TAILQ_EMPTY(list)) {
        engine_run_free(engine, TAILQ_FIRST(list));
    }
}

void engine_clear(struct engine *engine)
{
    struct engine_run *read;
    TAILQ_FOREACH(read, &engine->reads, link)
    {
        engine_queue_leave(engine, read); /* it takes its places again behind what is loaded */
    }
    engine_free_all(engine, &engine->waiting);
    engine_free_all(engine, &engine->held);
    engine_free_all(engine, &engine->done);
    engine_free_all(engine, &engine->expected);
    TAILQ_FOREACH(read, &engine->scans, link)
    {
        read->position = 0; /* it may see whatever is loaded, which is no less */
    }
    KV_ASSERT(engine->queues == NULL && engine->run_count == 0 && TAILQ_EMPTY(&engine->ready));
    engine_sessions_clear(&engine->sessions);
    engine->cursor = (kv_timestamp){0};
    engine->serial = (kv_timestamp){0};
    engine->clock = (struct engine_clock){0};
    engine->level = (struct wire_level){.number = WIRE_LEVEL_FIRST};
    engine->delivered = 0;
    engine->begun = 0;
    engine->gate = (struct engine_gate){.at = KV_INSTANT_NEVER};
    engine->cut = (struct engine_cut){.state = ENGINE_CUT_NONE};
    engine->batches.sample = engine->batches.pending = (struct engine_sample){0};
    engine->batches.backlog_since = (kv_instant){0};
    engine->dispatched = 0;
    engine->opened = NULL;
    engine->wake = KV_INSTANT_NEVER;
    engine->dispatch_at = KV_INSTANT_NEVER;
    engine->time_from = KV_INSTANT_NEVER;
    engine->time_at = KV_INSTANT_NEVER;
    engine->time_sent = false;
    engine->time_held_us = 0;
    /* No bytes are no state: whether the machine refuses them or takes them, it is empty
     * afterwards. */
    (void)engine->machine.ops->load(engine->machine.state, kv_slice_of(NULL, 0), /* bases */ NULL);
}

static bool engine_load_is_verdict(uint8_t number)
{
    switch (number) {
#define X(NAME, code, text)                                                                        \
    case code:                                                                                     \
        return true;
        WIRE_VERDICT_MAP(X)
#undef X
    default:
        return false;
    }
}

static kv_slice engine_load_bytes(struct kv_le_reader *reader)
{
    const uint32_t size = kv_le_read_u32(reader);
    return kv_slice_of(kv_le_read_bytes(reader, size), size);
}

/* The serial of a record or run, which follows its timestamp only if it is another. */
static kv_timestamp engine_load_serial(struct kv_le_reader *reader, uint8_t flags,
                                       kv_timestamp timestamp)
{
    if ((flags & ENGINE_SAVED_PASSED) == 0) {
        return timestamp;
    }
    const kv_timestamp serial = kv_le_read_timestamp(reader);
    reader->failed = reader->failed || kv_timestamp_compare(serial, timestamp) <= 0;
    return serial;
}

/* ---- Sessions ---- */

/* Records come by ascending sequence: `above` is the one before, or the floor. */
static bool engine_load_record(struct engine *engine, struct engine_session *session,
                               struct kv_le_reader *reader, uint64_t above)
{
    struct engine_reply reply = {.id = {.session = engine_session_id(session)}};
    reply.id.sequence = kv_le_read_u64(reader);
    reply.id.attempt = kv_le_read_u32(reader);
    const uint8_t verdict = kv_le_read_u8(reader);
    const uint8_t flags = kv_le_read_u8(reader);
    reply.timestamp = kv_le_read_timestamp(reader);
    reply.serial = engine_load_serial(reader, flags, reply.timestamp);
    reply.index.value = kv_le_read_u64(reader);
    const uint64_t newer = kv_le_read_u64(reader);
    reply.answer = engine_load_bytes(reader);
    const bool running = verdict == 0;
    const unsigned trims =
        running && engine->level.number >= REPLAY_LEVEL_BOUNDS ? ENGINE_SAVED_TRIMMED : 0;
    if (reader->failed || (running ? reply.answer.size > 0 : !engine_load_is_verdict(verdict)) ||
        (flags & ~(ENGINE_SAVED_COMPLETE | ENGINE_SAVED_PASSED | trims)) != 0 ||
        reply.answer.size > KV_BODY_BYTES_MAX || reply.id.sequence <= above ||
        reply.id.sequence - session->floor > KV_SESSION_OUTSTANDING_MAX ||
        kv_timestamp_compare(reply.serial, session->last) > 0) {
        return false;
    }
    if (reply.answer.size > ENGINE_RECORD_FREE_BYTES &&
        (newer > KV_SESSION_RECORD_BYTES_MAX ||
         newer + reply.answer.size > KV_SESSION_RECORD_BYTES_MAX ||
         session->records.bytes_of[ENGINE_ANSWER_LARGE] + reply.answer.size >
             KV_SESSION_RECORD_BYTES_MAX)) {
        return false;
    }
    reply.complete = (flags & ENGINE_SAVED_COMPLETE) != 0;
    engine_record_load(&engine->sessions, session, &reply, (enum wire_verdict)verdict, newer);
    engine_record_find(session, reply.id.sequence)->trimmed = (uint8_t)(flags & trims);
    return true;
}

/* Sessions come in the order of their last deliveries: `before` is the one of the session before. */
static bool engine_load_session(struct engine *engine, struct kv_le_reader *reader,
                                kv_timestamp *before)
{
    struct engine_sessions *sessions = &engine->sessions;
    kv_session_id id;
    id.registered = kv_le_read_timestamp(reader);
    const uint64_t floor = kv_le_read_u64(reader);
    const kv_timestamp last = kv_le_read_timestamp(reader);
    const uint32_t records = kv_le_read_u32(reader);
    if (reader->failed || kv_session_is_none(id) || engine_session_find(sessions, id) != NULL ||
        kv_timestamp_compare(last, *before) < 0 || /* one may end another */
        kv_timestamp_compare(last, engine->serial) > 0 || records > KV_SESSION_OUTSTANDING_MAX) {
        return false;
    }
    *before = last;
    struct engine_session *session = engine_session_add(sessions, id);
    engine_session_touch(sessions, session, floor, last);
    uint64_t above = floor;
    for (uint32_t i = 0; i < records; i++) {
        if (!engine_load_record(engine, session, reader, above)) {
            return false;
        }
        above = session->records.highest;
    }
    return true;
}

static bool engine_load_sessions(struct engine *engine, uint32_t magic, struct kv_le_reader *reader)
{
    uint32_t found = kv_le_read_u32(reader);
    const bool has_serial = found == ENGINE_SAVE_MAGIC_SERIAL;
    if (has_serial) {
        engine->serial = kv_le_read_timestamp(reader);
        found = kv_le_read_u32(reader);
    }
    if (found != magic || kv_le_read_u16(reader) != engine->group.value) {
        return false;
    }
    engine->cursor = kv_le_read_timestamp(reader);
    if (!has_serial) {
        engine->serial = engine->cursor;
    }
    engine->clock.now_us = kv_le_read_u64(reader);
    engine->clock.last = kv_le_read_timestamp(reader);
    engine->clock.before_last = kv_le_read_timestamp(reader);
    const kv_timestamp floor = kv_le_read_timestamp(reader);
    const uint32_t count = kv_le_read_u32(reader);
    if (reader->failed || count > engine->sessions.max) {
        return false;
    }
    kv_timestamp before = {0};
    for (uint32_t i = 0; i < count; i++) {
        if (!engine_load_session(engine, reader, &before)) {
            return false;
        }
    }
    /* Last, since adding sessions must not depend on it. */
    engine->sessions.floor.registered = floor;
    return true;
}

/* ---- Runs ---- */

/* One vote, of another group or for it. */
struct saved_vote {
    kv_group_id group;
    uint8_t flags, verdict;
    kv_slice payload;
};

static bool engine_load_vote(struct kv_le_reader *reader, struct saved_vote *ret)
{
    ret->group.value = kv_le_read_u16(reader);
    ret->flags = kv_le_read_u8(reader);
    ret->verdict = kv_le_read_u8(reader);
    ret->payload = engine_load_bytes(reader);
    return !reader->failed && ret->group.value < KV_GROUPS_MAX &&
           ret->flags <= ENGINE_SAVED_VOTE_FLAGS && ret->payload.size < KV_BODY_BYTES_MAX &&
           ((ret->flags & ENGINE_SAVED_PRESENT) != 0 || ret->flags == 0);
}

static bool engine_load_votes(const struct engine *engine, struct engine_run *run,
                              struct kv_le_reader *reader)
{
    struct saved_vote vote;
    const uint8_t signals = kv_le_read_u8(reader);
    for (uint32_t i = 0; i < signals; i++) {
        if (!engine_load_vote(reader, &vote) || engine_signal_of(run, vote.group) != NULL) {
            return false;
        }
        struct engine_signal *signal = engine_signal_add(run, vote.group);
        signal->present = (vote.flags & ENGINE_SAVED_PRESENT) != 0;
        signal->logged = (vote.flags & ENGINE_SAVED_SETTLED) != 0;
        signal->verdict = vote.verdict;
        kv_buffer_append(&signal->payload, vote.payload.data, vote.payload.size);
    }
    const uint8_t owed_count = kv_le_read_u8(reader);
    if (reader->failed || owed_count >= KV_GROUPS_MAX) {
        return false;
    }
    if (owed_count > 0) { /* one that is still expected gets its own at its delivery */
        run->owed = kv_alloc_zero(owed_count, sizeof(*run->owed));
    }
    for (uint32_t i = 0; i < owed_count; i++) {
        if (!engine_load_vote(reader, &vote) || kv_group_equal(vote.group, engine->group) ||
            engine_owed_of(run, vote.group) != NULL) {
            return false;
        }
        struct engine_owed *owed = &run->owed[run->owed_count++];
        owed->group = vote.group;
        owed->ready = (vote.flags & ENGINE_SAVED_PRESENT) != 0;
        owed->acknowledged = (vote.flags & ENGINE_SAVED_SETTLED) != 0;
        owed->verdict = vote.verdict;
        kv_buffer_append(&owed->payload, vote.payload.data, vote.payload.size);
    }
    return true;
}

/* What a message that waits has, given its entry: the same as at its delivery. */
static bool engine_load_waiting(struct engine *engine, struct engine_run *run, kv_slice bytes)
{
    if (wire_entry_decode(bytes, &run->entry) != STATUS_OK ||
        !kv_message_id_equal(run->entry->id, run->id) ||
        run->entry->destinations.bits != run->destinations.bits ||
        !kv_group_set_has(run->destinations, engine->group)) {
        return false;
    }
    run->body = wire_entry_body(run->entry);
    const struct machine_context context = {.group = engine->group,
                                            .destinations = run->destinations,
                                            .timestamp = run->timestamp,
                                            .id = run->id,
                                            .floor = run->entry->floor,
                                            .time_us = run->time_us,
                                            .has_wait_queue = run->has_wait_queue,
                                            .dated = run->dated};
    if (!engine_open(engine, run->body, &context)) {
        return false;
    }
    if (run->veto.phase != ENGINE_VETO_NONE) {
        engine_veto_footprint(engine);
    }
    run->awaits = engine->footprint.awaits;
    run->tells = engine->footprint.tells;
    run->reports = engine->footprint.reports;
    run->mere = engine->footprint.mere;
    run->keeps = engine->footprint.keeps;
    run->moves = engine->footprint.elastic.moves;
    run->position = ++engine->delivered;
    engine_stuck_note_loan(engine, run);
    for (uint32_t i = 0; i < run->signal_count; i++) {
        if (!kv_group_set_has(run->awaits, run->signals[i].group)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < run->owed_count; i++) {
        const bool told = kv_group_set_has(run->tells, run->owed[i].group);
        if (!told && !kv_group_set_has(run->reports, run->owed[i].group)) {
            return false;
        }
        if (run->owed[i].ready != (told && run->state != ENGINE_RUN_QUEUED)) {
            return false; /* E7 */
        }
    }
    return run->signal_count == (uint32_t)kv_group_set_count(run->awaits) &&
           run->owed_count == (uint32_t)kv_group_set_count(run->tells) +
                                  (uint32_t)kv_group_set_count(run->reports);
}

static bool engine_load_place(struct engine *engine, struct engine_run *run)
{
    const bool refused = run->refusal == WIRE_VERDICT_LOCKED ||
                         run->refusal == WIRE_VERDICT_LOCK_LOST ||
                         (run->refusal != WIRE_VERDICT_OK && run->impatient_from.clock.value != 0);
    if (run->state == ENGINE_RUN_GRANTED && (engine_run_lets_go(run) || refused)) {
        return true; /* V4 */
    }
    if (engine->footprint.token.clock.value != 0) { /* it joins an inner queue after them */
        engine_lock_reload_waiters(engine, run->serial);
    }
    engine_places_enter(engine, run);
    engine_fence_make_stale(run); /* A checkpoint does not say who has overtaken it. */
    if (run->state == ENGINE_RUN_QUEUED) {
        return true;
    }
    if (!run->is_ready) {
        return false; /* it had its turn, so nobody can be in front of it */
    }
    if (run->releases && run->verdict == WIRE_VERDICT_OK && run->inside_count == 0) {
        return false; /* E11: without its lock, it would have voted NO */
    }
    TAILQ_REMOVE(&engine->ready, run, ready);
    run->is_ready = false;
    return true;
}

/* [E7] A run finishes only when it has all votes, and has made its own. */
static bool engine_load_finished(struct engine *engine, struct engine_run *run)
{
    bool is_sound = true;
    for (uint32_t i = 0; i < run->signal_count; i++) {
        is_sound = is_sound && run->signals[i].present;
    }
    for (uint32_t i = 0; i < run->owed_count; i++) {
        is_sound = is_sound && run->owed[i].ready;
    }
    engine_run_maybe_forget(engine, run); /* E8: no later message would free it */
    return is_sound;
}

/* Put a run where its state says, with what that state needs. */
static bool engine_load_settle(struct engine *engine, struct engine_run *run,
                               enum engine_run_state state, kv_slice entry)
{
    TAILQ_REMOVE(&engine->expected, run, link);
    engine->expected_count--;
    run->state = state;
    switch (state) {
    case ENGINE_RUN_EXPECTED:
        TAILQ_INSERT_TAIL(&engine->expected, run, link);
        engine->expected_count++;
        return entry.size == 0 && run->owed_count == 0;
    case ENGINE_RUN_FINISHED:
        TAILQ_INSERT_TAIL(&engine->done, run, link);
        engine_schedule(engine, run, ENGINE_FOLLOWER_RETRY_US);
        return entry.size == 0 && engine_load_finished(engine, run);
    case ENGINE_RUN_HELD:
        TAILQ_INSERT_TAIL(&engine->held, run, link);
        engine_schedule(engine, run, ENGINE_FOLLOWER_RETRY_US);
        return run->refusal == WIRE_VERDICT_OK && run->verdict == WIRE_VERDICT_OK &&
               engine_load_waiting(engine, run, entry) && engine->footprint.holds &&
               engine_load_place(engine, run);
    case ENGINE_RUN_QUEUED:
    case ENGINE_RUN_GRANTED:
        TAILQ_INSERT_TAIL(&engine->waiting, run, link);
        engine->waiting_count++;
        engine_schedule(engine, run, ENGINE_FOLLOWER_RETRY_US);
        if (!engine_load_waiting(engine, run, entry) || !engine_load_place(engine, run)) {
            return false;
        }
        engine_open_look(engine, run);
        engine_slice_on_loaded(engine, run);
        return true;
    }
    return false;
}

static struct engine_veto engine_load_veto(struct kv_le_reader *reader, uint8_t flags)
{
    if ((flags & ENGINE_SAVED_RESOLVED) != 0) {
        return (struct engine_veto){ENGINE_VETO_RESOLVED, kv_le_read_timestamp(reader)};
    }
    const bool vetoed = (flags & ENGINE_SAVED_VETOED) != 0;
    return (struct engine_veto){.phase = vetoed ? ENGINE_VETO_WITHHELD : ENGINE_VETO_NONE};
}

static bool engine_load_run(struct engine *engine, struct kv_le_reader *reader)
{
    const uint8_t first = kv_le_read_u8(reader);
    const unsigned state =
        first & ~(ENGINE_SAVED_WAIT_QUEUE | ENGINE_SAVED_RECORDED | ENGINE_SAVED_DATED);
    const uint8_t refusal = kv_le_read_u8(reader);
    const uint8_t verdict = kv_le_read_u8(reader);
    const uint8_t flags = kv_le_read_u8(reader);
    const kv_timestamp timestamp = kv_le_read_timestamp(reader);
    const kv_timestamp serial = engine_load_serial(reader, flags, timestamp);
    const struct engine_veto veto = engine_load_veto(reader, flags);
    const kv_timestamp impatient_from =
        (flags & ENGINE_SAVED_IMPATIENT) != 0 ? kv_le_read_timestamp(reader) : (kv_timestamp){0};
    const uint64_t index = kv_le_read_u64(reader);
    const uint64_t time_us = kv_le_read_u64(reader);
    const uint64_t position = (first & ENGINE_SAVED_RECORDED) != 0 ? kv_le_read_u64(reader) : 0;
    kv_message_id id;
    id.session.registered = kv_le_read_timestamp(reader);
    id.sequence = kv_le_read_u64(reader);
    id.attempt = kv_le_read_u32(reader);
    const uint64_t destinations = kv_le_read_u64(reader);
    const kv_slice entry = engine_load_bytes(reader);
    const kv_slice no = engine_load_bytes(reader);
    if (reader->failed || (state > ENGINE_RUN_FINISHED && state != ENGINE_RUN_HELD) ||
        !engine_load_is_verdict(refusal) || !engine_load_is_verdict(verdict) ||
        ((flags & ENGINE_SAVED_IMPATIENT) != 0 && impatient_from.clock.value == 0) ||
        kv_timestamp_compare(impatient_from, engine->serial) > 0 ||
        id.session.registered.group.value >= KV_GROUPS_MAX ||
        (veto.phase != ENGINE_VETO_NONE && refusal == WIRE_VERDICT_OK) ||
        engine_run_find(engine, id) != NULL || no.size > KV_BODY_BYTES_MAX) {
        return false;
    }
    struct engine_run *run = engine_run_new(engine, id);
    run->refusal = (enum wire_verdict)refusal;
    run->verdict = (enum wire_verdict)verdict;
    run->has_session = (flags & ENGINE_SAVED_HAS_SESSION) != 0;
    run->known = (flags & ENGINE_SAVED_KNOWN) != 0;
    run->yields = (flags & ENGINE_SAVED_YIELDS) != 0;
    run->answers = (flags & ENGINE_SAVED_ANSWERS) != 0;
    run->timestamp = timestamp;
    run->serial = serial;
    run->has_wait_queue = (first & ENGINE_SAVED_WAIT_QUEUE) != 0;
    run->dated = (first & ENGINE_SAVED_DATED) != 0;
    run->veto = veto;
    run->impatient_from = impatient_from;
    run->index.value = index;
    run->time_us = time_us;
    run->own_position = position;
    run->destinations.bits = destinations;
    kv_buffer_append(&run->no, no.data, no.size);
    return engine_load_votes(engine, run, reader) &&
           engine_load_settle(engine, run, (enum engine_run_state)state, entry);
}

static bool engine_load_runs(struct engine *engine, struct kv_le_reader *reader)
{
    const uint32_t count = kv_le_read_u32(reader);
    for (uint32_t i = 0; i < count; i++) {
        if (!engine_load_run(engine, reader)) {
            return false;
        }
    }
    engine_lock_reload_waiters(engine, (kv_timestamp){{UINT64_MAX}, {0}});
    return !reader->failed;
}

/* ---- All of it ---- */

static bool engine_load_level(struct engine *engine, struct kv_le_reader *reader)
{
    struct kv_le_reader behind = *reader;
    if (kv_le_read_u32(&behind) != ENGINE_SAVE_MAGIC_LEVEL) {
        return true;
    }
    engine->level.number = kv_le_read_u16(&behind);
    engine->level.epoch.value = kv_le_read_u64(&behind);
    *reader = behind;
    return engine->level.number > WIRE_LEVEL_FIRST && engine->level.number <= WIRE_VERSION;
}

static bool engine_load_all(struct engine *engine, kv_slice bytes, const struct store_base *bases)
{
    const uint32_t magic = bases == NULL ? ENGINE_SAVE_MAGIC : ENGINE_SAVE_MAGIC_HEAD;
    if (bytes.size < sizeof(uint64_t)) {
        return false;
    }
    const size_t size = bytes.size - sizeof(uint64_t);
    struct kv_le_reader trailer = {{bytes.data + size, sizeof(uint64_t)}, false};
    if (kv_le_read_u64(&trailer) != engine_hash(bytes.data, size)) {
        return false;
    }
    struct kv_le_reader reader = {{bytes.data, size}, false};
    if (!engine_load_level(engine, &reader) || !engine_load_sessions(engine, magic, &reader) ||
        !engine_load_runs(engine, &reader)) {
        return false;
    }
    const uint64_t digest = kv_le_read_u64(&reader);
    const uint64_t machine = kv_le_read_u64(&reader);
    if (reader.failed || machine != reader.rest.size ||
        engine->machine.ops->load(engine->machine.state, reader.rest, bases) != STATUS_OK) {
        return false;
    }
    return engine_digest(engine) == digest;
}

/* Parked reads take places behind everything that was loaded; those that are free are answered in the next step. */
static void engine_load_reads(struct engine *engine)
{
    struct engine_run *run;
    TAILQ_FOREACH(run, &engine->reads, link)
    {
        run->timestamp = engine->cursor; /* it will show what was loaded */
        run->time_us = engine->clock.now_us;
        run->position = engine->delivered;
        engine->opened = NULL;
        engine_read_park(engine, run);
    }
}

static enum status engine_load_state(struct engine *engine, kv_slice bytes,
                                     const struct store_base *bases)
{
    engine_clear(engine);
    const bool loaded = engine_load_all(engine, bytes, bases);
    if (!loaded) {
        engine_clear(engine);
    }
    engine_load_reads(engine);
    if (!TAILQ_EMPTY(&engine->ready) || !TAILQ_EMPTY(&engine->slice.put_off)) {
        engine->wake = engine->now; /* whoever waited for a read that is gone has his turn now */
    }
    return loaded ? STATUS_OK : STATUS_CORRUPT;
}

enum status engine_load(struct engine *engine, kv_slice bytes)
{
    return engine_load_state(engine, bytes, /* bases */ NULL);
}

enum status engine_load_head(struct engine *engine, kv_slice bytes, const struct store_base *bases)
{
    KV_ASSERT(bases != NULL);
    return engine_load_state(engine, bytes, bases);
}
