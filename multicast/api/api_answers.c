/* SPDX-License-Identifier: Apache-2.0 */
/* api_answers: a hash of sessions over a list by last use; each has its answers in ascending order of their sequences. */
#include "multicast/api/api_answers.h"

#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/base/grow.h"
#include "multicast/base/hash_table.h"

struct session_key {
    uint64_t clock;
    uint64_t group;
};

struct api_session {
    struct session_key key;
    uint64_t floor;
    struct api_answer *answers; /* ascending */
    uint32_t count, capacity;
    struct api_session *older, *newer;
    UT_hash_handle hh;
};

static struct api_session *find(const struct api_answers *answers, kv_session_id id)
{
    struct session_key key = {id.registered.clock.value, id.registered.group.value};
    struct api_session *found = NULL;
    HASH_FIND(hh, answers->by_id, &key, sizeof key, found);
    return found;
}

static void unlink_session(struct api_answers *answers, struct api_session *session)
{
    *(session->older == NULL ? &answers->oldest : &session->older->newer) = session->newer;
    *(session->newer == NULL ? &answers->newest : &session->newer->older) = session->older;
}

static void link_newest(struct api_answers *answers, struct api_session *session)
{
    session->newer = NULL;
    session->older = answers->newest;
    *(answers->newest == NULL ? &answers->oldest : &answers->newest->newer) = session;
    answers->newest = session;
}

/* The first `count` answers go. */
static void drop_first(struct api_session *session, uint32_t count)
{
    if (count == 0) {
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        kv_buffer_close(&session->answers[i].body);
    }
    session->count -= count;
    memmove(session->answers, session->answers + count, session->count * sizeof *session->answers);
}

static void drop_session(struct api_answers *answers, struct api_session *session)
{
    unlink_session(answers, session);
    HASH_DELETE(hh, answers->by_id, session);
    answers->count--;
    drop_first(session, session->count);
    kv_free(session->answers);
    kv_free(session);
}

static struct api_session *use(struct api_answers *answers, kv_session_id id)
{
    struct api_session *session = find(answers, id);
    if (session != NULL) {
        unlink_session(answers, session);
        link_newest(answers, session);
        return session;
    }
    if (answers->count == API_SESSIONS_MAX) {
        drop_session(answers, answers->oldest);
    }
    session = kv_alloc_zero(1, sizeof *session);
    session->key = (struct session_key){id.registered.clock.value, id.registered.group.value};
    HASH_ADD(hh, answers->by_id, key, sizeof session->key, session);
    link_newest(answers, session);
    answers->count++;
    return session;
}

enum api_answer_state api_answers_find(const struct api_answers *answers, kv_message_id id,
                                       const struct api_answer **ret)
{
    const struct api_session *session = find(answers, id.session);
    if (session == NULL) {
        return API_ANSWER_NONE;
    }
    for (uint32_t i = 0; i < session->count; i++) {
        if (session->answers[i].sequence == id.sequence) {
            *ret = &session->answers[i];
            return API_ANSWER_KNOWN;
        }
    }
    return id.sequence <= session->floor ? API_ANSWER_DROPPED : API_ANSWER_NONE;
}

static void raise_floor(struct api_session *session, uint64_t floor)
{
    session->floor = floor > session->floor ? floor : session->floor;
    uint32_t dropped = 0;
    while (dropped < session->count && session->answers[dropped].sequence <= session->floor) {
        dropped++;
    }
    drop_first(session, dropped);
}

void api_answers_add(struct api_answers *answers, kv_message_id id, uint64_t floor,
                     kv_timestamp timestamp, kv_index index, kv_slice body)
{
    struct api_session *session = use(answers, id.session);
    raise_floor(session, floor);
    if (id.sequence <= session->floor) {
        return; /* its client has given it up; another group had not (X9) */
    }
    if (session->count == API_ANSWERS_MAX) {
        raise_floor(session, session->answers[0].sequence);
    }
    KV_GROW(session->answers, session->count, session->capacity);
    uint32_t at = session->count++;
    while (at > 0 && session->answers[at - 1].sequence > id.sequence) {
        session->answers[at] = session->answers[at - 1];
        at--;
    }
    session->answers[at] =
        (struct api_answer){.sequence = id.sequence, .timestamp = timestamp, .index = index};
    kv_buffer_append(&session->answers[at].body, body.data, body.size);
}

void api_answers_save(const struct api_answers *answers, struct kv_buffer *ret)
{
    kv_le_write_u32(ret, answers->count);
    for (const struct api_session *session = answers->oldest; session != NULL;
         session = session->newer) {
        kv_le_write_timestamp(ret,
                              (kv_timestamp){{session->key.clock}, {(uint16_t)session->key.group}});
        kv_le_write_u64(ret, session->floor);
        kv_le_write_u32(ret, session->count);
        for (uint32_t i = 0; i < session->count; i++) {
            const struct api_answer *answer = &session->answers[i];
            kv_le_write_u64(ret, answer->sequence);
            kv_le_write_timestamp(ret, answer->timestamp);
            kv_le_write_u64(ret, answer->index.value);
            kv_le_write_u32(ret, (uint32_t)answer->body.size);
            kv_buffer_append(ret, answer->body.data, answer->body.size);
        }
    }
}

void api_answers_load(struct api_answers *answers, struct kv_le_reader *reader)
{
    KV_ASSERT(answers->count == 0);
    for (uint32_t left = kv_le_read_u32(reader); left > 0 && !reader->failed; left--) {
        kv_message_id id = {.session = {kv_le_read_timestamp(reader)}};
        const uint64_t floor = kv_le_read_u64(reader);
        raise_floor(use(answers, id.session), floor);
        for (uint32_t count = kv_le_read_u32(reader); count > 0 && !reader->failed; count--) {
            id.sequence = kv_le_read_u64(reader);
            const kv_timestamp timestamp = kv_le_read_timestamp(reader);
            const kv_index index = {kv_le_read_u64(reader)};
            const uint32_t size = kv_le_read_u32(reader);
            const uint8_t *body = kv_le_read_bytes(reader, size);
            reader->failed = reader->failed || size > KV_BODY_BYTES_MAX;
            if (!reader->failed) {
                api_answers_add(answers, id, floor, timestamp, index, kv_slice_of(body, size));
            }
        }
    }
}

uint32_t api_answers_sessions(const struct api_answers *answers)
{
    return answers->count;
}

void api_answers_close(struct api_answers *answers)
{
    while (answers->oldest != NULL) {
        drop_session(answers, answers->oldest);
    }
}
