/* SPDX-License-Identifier: Apache-2.0 */
/* engine_record: the messages of one session.
 *
 * 1. One record for each sequence: that of its latest attempt that was delivered. An attempt n+1 exists only after a
 *    definitive NO to attempt n (X2), so the record of n has served; a late duplicate of it is refused
 *    (engine_judge.c). A message that has to wait has a record without verdict from its delivery on.
 * 2. A ring of small numbers finds a record by its sequence. It grows with the distance between the
 *    floor and the highest sequence, which is at most KV_SESSION_OUTSTANDING_MAX (E5). The slots grow
 *    only with the records, because most sequences belong to other partitions. Both go back to
 *    nothing when a burst is over.
 * 3. Small answers sit in the record, others on the heap. A large one is kept while it and all large ones of its session that
 *    were delivered behind it are within KV_SESSION_RECORD_BYTES_MAX: a function of what was delivered and
 *    answered, not of the order in which messages finished; so one counts even if it finishes when nobody needs its record.
 * 4. A trim (X14) may find a message finished at one replica and running at another. A running record therefore notes the trim. */
#include <string.h>

#include "partition/engine/engine_internal.h"

/* A ring of more slots than this is freed when it is empty: it was grown for a burst. */
#define ENGINE_RECORD_SLOTS_KEPT 64

_Static_assert(KV_SESSION_OUTSTANDING_MAX <= UINT16_MAX, "a place can name every slot");

static uint16_t *engine_record_place(const struct engine_records *records, uint64_t sequence)
{
    return &records->places[sequence & (records->span - 1)];
}

struct engine_record *engine_record_find(const struct engine_session *session, uint64_t sequence)
{
    const struct engine_records *records = &session->records;
    if (records->count == 0) {
        return NULL;
    }
    struct engine_record *record = &records->slots[*engine_record_place(records, sequence)];
    return sequence != 0 && record->sequence == sequence ? record : NULL;
}

static bool engine_record_is_far(const struct engine_record *record)
{
    return record->size > ENGINE_RECORD_NEAR_BYTES;
}

kv_slice engine_record_answer(const struct engine_record *record)
{
    const uint8_t *data = engine_record_is_far(record) ? record->answer.far : record->answer.near;
    return (kv_slice){data, record->size};
}

uint32_t engine_attempt_rank(uint32_t attempt)
{
    return (attempt & KV_ATTEMPT_MAX) << KV_ATTEMPT_DISPATCH_SHIFT |
           attempt >> KV_ATTEMPT_DISPATCH_SHIFT;
}

/* The session is part of it: a record that moved to another session must show. */
static uint64_t engine_record_hash(const struct engine_session *session,
                                   const struct engine_record *record)
{
    const kv_slice answer = engine_record_answer(record);
    const uint64_t parts[] = {
        session->key.clock,
        session->key.group,
        record->sequence,
        record->attempt,
        record->timestamp.clock.value,
        record->timestamp.group.value,
        record->index.value,
        (uint64_t)record->verdict,
        record->complete ? 1 : 0,
        record->size,
        engine_hash(answer.data, answer.size),
    };
    return engine_hash(parts, sizeof(parts));
}

/* Of a record that is far. */
static void engine_record_free_answer(struct engine_sessions *sessions,
                                      struct engine_session *session, struct engine_record *record)
{
    const enum engine_answer_size size = engine_answer_size_of(record->size);
    session->records.bytes_of[size] -= record->size;
    sessions->bytes_of[size] -= record->size;
    sessions->bytes -= record->size;
    kv_free(record->answer.far);
}

/* Free the slot. */
static void engine_record_drop(struct engine_sessions *sessions, struct engine_session *session,
                               struct engine_record *record)
{
    if (engine_record_is_far(record)) {
        engine_record_free_answer(sessions, session, record);
    }
    sessions->digest -= record->hash;
    session->records.count--;
    record->sequence = 0;
}

static void engine_record_lose_body(struct engine_sessions *sessions,
                                    struct engine_session *session, struct engine_record *record)
{
    KV_ASSERT(engine_record_is_far(record));
    engine_record_free_answer(sessions, session, record);
    record->size = 0;
    sessions->digest -= record->hash;
    record->hash = engine_record_hash(session, record);
    sessions->digest += record->hash;
}

/* Make the ring large enough for sequences that are up to `span` above the floor. */
static void engine_record_widen(struct engine_records *records, uint64_t span)
{
    KV_ASSERT(span <= KV_SESSION_OUTSTANDING_MAX);
    records->span = ENGINE_RECORD_SLOTS_MIN;
    while (records->span < span) {
        records->span *= 2;
    }
    kv_free(records->places);
    records->places = kv_alloc_zero(records->span, sizeof *records->places);
    for (uint32_t i = 0; i < records->capacity; i++) {
        if (records->slots[i].sequence != 0) {
            *engine_record_place(records, records->slots[i].sequence) = (uint16_t)i;
        }
    }
}

static void engine_record_add_slots(struct engine_sessions *sessions,
                                    struct engine_records *records)
{
    const uint32_t added = records->capacity == 0 ? ENGINE_RECORD_SLOTS_MIN : records->capacity;
    records->next = records->capacity;
    records->capacity += added;
    records->slots = kv_realloc(records->slots, records->capacity * sizeof *records->slots);
    memset(&records->slots[records->next], 0, added * sizeof *records->slots);
    sessions->slots += added;
}

/* The slot of a sequence above the floor, free or holding that sequence. Records mostly go in the
 * order in which they came, so the next slot is mostly free. */
static struct engine_record *engine_record_room(struct engine_sessions *sessions,
                                                struct engine_session *session, uint64_t sequence)
{
    struct engine_records *records = &session->records;
    KV_ASSERT(sequence > session->floor); /* E3 */
    struct engine_record *record =
        sequence > records->highest ? NULL : engine_record_find(session, sequence);
    if (record != NULL) {
        return record;
    }
    if (sequence - session->floor > records->span) {
        engine_record_widen(records, sequence - session->floor);
    }
    if (records->count == records->capacity) {
        engine_record_add_slots(sessions, records);
    }
    while (records->slots[records->next].sequence != 0) {
        records->next = (records->next + 1) & (records->capacity - 1);
    }
    *engine_record_place(records, sequence) = (uint16_t)records->next;
    return &records->slots[records->next];
}

void engine_record_begin(struct engine_sessions *sessions, struct engine_session *session,
                         const struct engine_reply *reply)
{
    struct engine_records *records = &session->records;
    struct engine_record *record = engine_record_room(sessions, session, reply->id.sequence);
    if (record->sequence != 0) {
        KV_ASSERT(engine_attempt_rank(record->attempt) < engine_attempt_rank(reply->id.attempt));
        engine_record_drop(sessions, session, record);
    }
    *record = (struct engine_record){
        .sequence = reply->id.sequence,
        .attempt = reply->id.attempt,
        .timestamp = reply->timestamp,
        .serial = reply->serial,
        .index = reply->index,
        .running = true,
    };
    records->count++;
    if (reply->id.sequence > records->highest) {
        records->highest = reply->id.sequence;
    }
}

/* So many bytes of large answers have come after it. */
static void engine_record_age(struct engine_sessions *sessions, struct engine_session *session,
                              struct engine_record *record, uint64_t bytes)
{
    record->newer_bytes += bytes;
    if (record->size > ENGINE_RECORD_FREE_BYTES &&
        record->newer_bytes + record->size > KV_SESSION_RECORD_BYTES_MAX) {
        engine_record_lose_body(sessions, session, record);
    }
}

void engine_record_give_up(struct engine_sessions *sessions, struct engine_session *session,
                           struct engine_record *record)
{
    engine_record_age(sessions, session, record, KV_SESSION_RECORD_BYTES_MAX);
}

void engine_record_trim(struct engine_sessions *sessions, struct engine_session *session,
                        kv_timestamp until, enum engine_answer_size size)
{
    for (uint32_t i = 0; i < session->records.capacity; i++) {
        struct engine_record *record = &session->records.slots[i];
        if (record->sequence == 0 || kv_timestamp_compare(record->serial, until) > 0) {
            continue;
        }
        if (size == ENGINE_ANSWER_LARGE) {
            engine_record_give_up(sessions, session, record);
        } else if (record->running) {
            record->trimmed |= (uint8_t)(1U << size);
        } else if (engine_record_is_far(record) && engine_answer_size_of(record->size) == size) {
            engine_record_lose_body(sessions, session, record);
        }
    }
}

void engine_record_trim_finished(struct engine_sessions *sessions, struct engine_session *session,
                                 enum engine_answer_size size)
{
    for (uint32_t i = 0; i < session->records.capacity; i++) {
        struct engine_record *record = &session->records.slots[i];
        if (record->sequence != 0 && engine_record_is_far(record) &&
            engine_answer_size_of(record->size) == size) {
            engine_record_lose_body(sessions, session, record);
        }
    }
}

/* A large answer competes with those that were delivered before it: the oldest lose. */
static void engine_record_compete(struct engine_sessions *sessions, struct engine_session *session,
                                  const struct engine_reply *reply)
{
    struct engine_records *records = &session->records;
    if (reply->answer.size <= ENGINE_RECORD_FREE_BYTES) {
        return;
    }
    for (uint32_t i = 0; i < records->capacity; i++) {
        struct engine_record *record = &records->slots[i];
        if (record->sequence != 0) {
            const bool older = kv_timestamp_compare(record->serial, reply->serial) < 0;
            engine_record_age(sessions, session, record, older ? reply->answer.size : 0);
        }
    }
}

static void engine_record_keep_far(struct engine_sessions *sessions, struct engine_session *session,
                                   struct engine_record *record, kv_slice answer)
{
    const enum engine_answer_size size = engine_answer_size_of(record->size);
    if ((record->trimmed & 1U << size) != 0) {
        record->size = 0;
        return;
    }
    record->answer.far = kv_alloc(record->size);
    memcpy(record->answer.far, answer.data, record->size);
    session->records.bytes_of[size] += record->size;
    sessions->bytes_of[size] += record->size;
    sessions->bytes += record->size;
}

static void engine_record_fill(struct engine_sessions *sessions, struct engine_session *session,
                               struct engine_record *record, const struct engine_reply *reply,
                               enum wire_verdict verdict)
{
    record->running = false;
    record->verdict = verdict;
    record->complete = reply->complete;
    record->size = (uint32_t)reply->answer.size;
    if (engine_record_is_far(record)) {
        engine_record_keep_far(sessions, session, record, reply->answer);
    } else if (record->size > 0) {
        memcpy(record->answer.near, reply->answer.data, record->size);
    }
    record->hash = engine_record_hash(session, record);
    sessions->digest += record->hash;
}

void engine_record_load(struct engine_sessions *sessions, struct engine_session *session,
                        const struct engine_reply *reply, enum wire_verdict verdict,
                        uint64_t newer_bytes)
{
    engine_record_begin(sessions, session, reply);
    struct engine_record *record = engine_record_find(session, reply->id.sequence);
    record->newer_bytes = newer_bytes;
    if (verdict != 0) {
        engine_record_fill(sessions, session, record, reply, verdict);
    }
}

static bool engine_record_is_needed(const struct engine_session *session, kv_message_id id)
{
    if (id.sequence <= session->floor) {
        return false; /* [X6] its client has its answer */
    }
    const struct engine_record *record = engine_record_find(session, id.sequence);
    /* [X2] A later attempt exists because this one had a NO. */
    return record == NULL ||
           engine_attempt_rank(record->attempt) <= engine_attempt_rank(id.attempt);
}

void engine_record_put(struct engine_sessions *sessions, struct engine_session *session,
                       const struct engine_reply *reply, enum wire_verdict verdict)
{
    KV_ASSERT(reply->answer.size <= KV_BODY_BYTES_MAX);
    if (engine_record_is_needed(session, reply->id)) {
        struct engine_record *record = engine_record_room(sessions, session, reply->id.sequence);
        if (record->sequence == 0 || record->attempt != reply->id.attempt) {
            engine_record_begin(sessions, session, reply);
        }
        KV_ASSERT(record->running);
        engine_record_fill(sessions, session, record, reply, verdict);
    }
    engine_record_compete(sessions, session, reply);
}

void engine_record_prune(struct engine_sessions *sessions, struct engine_session *session,
                         uint64_t floor)
{
    struct engine_records *records = &session->records;
    KV_ASSERT(floor >= session->floor); /* E2 */
    const uint64_t last = floor < records->highest ? floor : records->highest;
    for (uint64_t sequence = session->floor + 1; sequence <= last && records->count > 0;
         sequence++) {
        struct engine_record *record = engine_record_find(session, sequence);
        if (record != NULL) {
            engine_record_drop(sessions, session, record);
        }
    }
    session->floor = floor;
    if (records->span > ENGINE_RECORD_SLOTS_KEPT) {
        engine_record_shrink(sessions, session);
    }
}

void engine_record_shrink(struct engine_sessions *sessions, struct engine_session *session)
{
    struct engine_records *records = &session->records;
    if (records->count == 0) {
        sessions->slots -= records->capacity;
        kv_free(records->slots);
        kv_free(records->places);
        *records = (struct engine_records){0};
    }
}
