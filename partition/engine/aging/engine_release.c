/* SPDX-License-Identifier: Apache-2.0 */
/* engine_release: orders and executes RELEASE commands, which free recorded results and stop waits
 * for locks. engine_release.h explains them [execution.md, X13, X14; lock-waits-old.md, L11,
 * L12]. */
#include "partition/engine/aging/engine_release.h"

#include "multicast/base/little_endian.h"
#include "partition/engine/engine_internal.h"

/* A trim drops the bodies of old results. If one is not delivered within this time, the leader
 * assumes that it was lost, and orders another. */
#define AGAIN_US 200000

/* A trim keeps this many bytes of one size class of results, for the most recently active sessions.
 * The three shares add up to seven eighths of the budget, so each trim frees over a MiB. */
#define LARGE_SHARE_BYTES  (KV_GROUP_RECORD_BYTES_MAX / 2)
#define MEDIUM_SHARE_BYTES (KV_GROUP_RECORD_BYTES_MAX / 4)
#define SMALL_SHARE_BYTES  (KV_GROUP_RECORD_BYTES_MAX / 8)
static_assert(LARGE_SHARE_BYTES >= KV_SESSION_RECORD_BYTES_MAX &&
                  MEDIUM_SHARE_BYTES >= KV_SESSION_OUTSTANDING_MAX * ENGINE_RECORD_FREE_BYTES &&
                  SMALL_SHARE_BYTES >= KV_SESSION_OUTSTANDING_MAX * ENGINE_RECORD_SMALL_BYTES,
              "the last session fits into each share");

#define RECORDS_LEFT_MAX 16

enum release_kind {
    RELEASE_CLOSE = 1,       /* the session that the timestamp names has ended */
    RELEASE_TRIM = 2,        /* messages up to the timestamp lose their large answers */
    RELEASE_WAITERS = 3,     /* commands stop waiting for locks; the timestamp is zero */
    RELEASE_WITHDRAW = 4,    /* the named commands stop waiting, even LOCKs */
    RELEASE_TRIM_MEDIUM = 5, /* these two trim the other sizes  */
    RELEASE_TRIM_SMALL = 6
};
static_assert(RELEASE_TRIM_SMALL < WIRE_RELEASE_SESSIONS, "engine_aging has the higher kinds");

static const struct trim {
    enum engine_answer_size size;
    enum release_kind kind;
    int64_t share_bytes;
} trims[ENGINE_ANSWER_SIZES] = {
    {ENGINE_ANSWER_LARGE, RELEASE_TRIM, LARGE_SHARE_BYTES},
    {ENGINE_ANSWER_MEDIUM, RELEASE_TRIM_MEDIUM, MEDIUM_SHARE_BYTES},
    {ENGINE_ANSWER_SMALL, RELEASE_TRIM_SMALL, SMALL_SHARE_BYTES},
};

static kv_slice encode(enum release_kind kind, kv_timestamp timestamp, struct kv_buffer *room)
{
    kv_buffer_clear(room);
    kv_le_write_u8(room, (uint8_t)kind);
    kv_le_write_timestamp(room, timestamp);
    return kv_buffer_slice(room);
}

/* Return the kind of RELEASE, or 0 if the body is not a kind and one timestamp. */
static uint8_t decode(kv_slice body, kv_timestamp *ret)
{
    struct kv_le_reader reader = {body, false};
    const uint8_t kind = kv_le_read_u8(&reader);
    *ret = kv_le_read_timestamp(&reader);
    return reader.failed || reader.rest.size > 0 ? 0 : kind;
}

/* The loader refuses trimmed records in a state of a low level. */
static bool may_order(const struct engine *engine)
{
    return engine->leads && engine->level.number >= WIRE_LEVEL_BASE;
}

void engine_release_order(struct engine *engine, kv_slice body)
{
    const uint64_t parts[] = {engine->group.value, engine->cursor.clock.value, engine->now.us,
                              ++engine->releases.count};
    *engine_emit_submit(engine) = (struct machine_dispatch){
        .id = {.sequence = WIRE_RELEASE_BIT | engine_hash(parts, sizeof parts) >> 2U,
               .attempt = KV_ATTEMPT_OWN},
        .destinations = kv_group_set_of(engine->group),
        .body = body};
}

/* Ask each partition in `groups` to order this RELEASE. Each gets a message of its own, because a
 * multicast would stall all of them while one is down. */
void engine_release_tell(struct engine *engine, kv_group_set groups, kv_slice body)
{
    for (groups = kv_group_set_without(groups, KV_GROUP_ORACLE); groups.bits != 0;) {
        const kv_group_id to = kv_group_set_take(&groups);
        *engine_emit_send(engine) =
            (struct engine_send){.everyone = true,
                                 .message = {.kind = WIRE_MESSAGE_FORWARD,
                                             .group = to,
                                             .as.forward = {.id = {.sequence = WIRE_RELEASE_BIT,
                                                                   .attempt = KV_ATTEMPT_OWN},
                                                            .destinations = kv_group_set_of(to),
                                                            .body = body}}};
    }
}

void engine_release_announce(struct engine *engine, const struct wire_directory *directory,
                             kv_session_id session)
{
    if (may_order(engine) && directory != NULL) {
        engine_release_tell(engine, kv_group_set_up_to(directory->partitions),
                            encode(RELEASE_CLOSE, session.registered, &engine->releases.close));
    }
}

/* Return whether ending this session frees enough to justify a log entry. It does if a record is
 * still running or holds rows, or if there are many records. An overloaded client may abandon a
 * session with a full window of records every second. */
static bool is_worth_closing(struct engine *engine, const struct engine_session *session)
{
    if (session->records.count > RECORDS_LEFT_MAX) {
        return true;
    }
    for (uint32_t i = 0; i < session->records.capacity; i++) {
        const struct engine_record *record = &session->records.slots[i];
        if (record->sequence != 0 &&
            (record->running ||
             (wire_answer_decode(engine_record_answer(record), &engine->answer) == STATUS_OK &&
              engine->answer.row_count > 0))) {
            return true;
        }
    }
    return false;
}

static bool would_free(struct engine *engine, kv_slice body)
{
    kv_session_id id;
    const uint8_t kind = decode(body, &id.registered);
    const struct engine_session *session = engine_session_find(&engine->sessions, id);
    return kind == RELEASE_CLOSE && session != NULL && is_worth_closing(engine, session);
}

void engine_release_hear(struct engine *engine, kv_slice body)
{
    if (body.size > 0 && body.data[0] == ENGINE_AGING_LIST) {
        engine_aging_hear(engine, body);
    } else if (may_order(engine) && would_free(engine, body)) {
        engine_release_order(engine, body);
    }
}

/* Return the trim for the size class that exceeds its share most. */
static const struct trim *largest_excess(const struct engine *engine)
{
    const uint64_t *bytes_of = engine->sessions.bytes_of;
    const struct trim *chosen = &trims[ENGINE_ANSWER_LARGE];
    for (const struct trim *trim = trims; trim < trims + ENGINE_ANSWER_SIZES; trim++) {
        if ((int64_t)bytes_of[trim->size] - trim->share_bytes >
            (int64_t)bytes_of[chosen->size] - chosen->share_bytes) {
            chosen = trim;
        }
    }
    return chosen;
}

void engine_release_trim(struct engine *engine)
{
    const struct engine_session *session = NULL;
    const struct trim *trim = may_order(engine) ? largest_excess(engine) : NULL;
    int64_t kept = 0;
    if (trim == NULL || !kv_instant_reached(engine->releases.quiet_until, engine->now)) {
        return;
    }
    TAILQ_FOREACH_REVERSE(session, &engine->sessions.by_age, engine_session_list, by_age)
    {
        kept += session->records.bytes_of[trim->size];
        if (kept > trim->share_bytes) {
            engine_release_order(engine, encode(trim->kind, session->last, &engine->releases.trim));
            engine->releases.quiet_until = kv_instant_add(engine->now, AGAIN_US);
            return;
        }
    }
}

void engine_release_close_now(struct engine *engine, kv_session_id id)
{
    if (engine_session_find(&engine->sessions, id) != NULL) {
        engine_session_end(&engine->sessions, id, engine->serial);
    }
}

void engine_release_trim_now(struct engine *engine)
{
    struct engine_sessions *sessions = &engine->sessions;
    while (sessions->bytes > KV_GROUP_RECORD_BYTES_MAX) {
        const struct trim *trim = largest_excess(engine);
        for (struct engine_session *session = TAILQ_FIRST(&sessions->by_age);
             (int64_t)sessions->bytes_of[trim->size] > trim->share_bytes;
             session = TAILQ_NEXT(session, by_age)) {
            engine_record_trim_finished(sessions, session, trim->size);
        }
    }
}

void engine_release_postpone(struct engine *engine, kv_session_id id)
{
    struct engine_session *session = engine_session_find(&engine->sessions, id);
    if (session != NULL) {
        engine_session_touch(&engine->sessions, session, session->floor, engine->serial);
    }
}

void engine_release_deliver(struct engine *engine, kv_slice body)
{
    struct engine_sessions *sessions = &engine->sessions;
    struct engine_session *session = NULL;
    kv_timestamp named;
    const uint8_t kind = decode(body, &named);
    engine_aging_deliver(engine, body);
    if (kind == RELEASE_CLOSE) {
        engine_release_close_now(engine, (kv_session_id){named});
    } else if (kind == RELEASE_WAITERS) {
        engine_lock_defer_waiters(engine);
    } else if (body.size > 0 && body.data[0] == RELEASE_WITHDRAW) {
        engine_withdraw_deliver(engine, kv_slice_of(body.data + 1, body.size - 1));
    }
    for (const struct trim *trim = trims; trim < trims + ENGINE_ANSWER_SIZES; trim++) {
        if (trim->kind == kind) {
            engine->releases.quiet_until = engine->now;
            TAILQ_FOREACH(session, &sessions->by_age, by_age)
            {
                engine_record_trim(sessions, session, named, trim->size);
            }
        }
    }
}
