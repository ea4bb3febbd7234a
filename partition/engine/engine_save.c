/* SPDX-License-Identifier: Apache-2.0 */
/* engine_save: the state as bytes, with or without the rows of the machine's stores.
 *
 *   above the first feature level: u32 magic "KVL1"  u16 level  u64 epoch
 *   unless it is the cursor: u32 magic "KVS1"  u64+u16 serial
 *   u32 magic "KVE3", without rows "KVH3"  u16 group  u64+u16 cursor
 *   u64 ordered time  u64+u16 last TICK  u64+u16 the one before  u64+u16 session floor
 *   u32 sessions, then for each, oldest delivery first:
 *     u64+u16 id  u64 floor  u64+u16 last delivery
 *     u32 records, then for each by ascending sequence:
 *       u64 sequence  u32 attempt  u8 verdict (0: it runs)  u8 flags  u64+u16 timestamp
 *       if it was passed: u64+u16 serial
 *       u64 index  u64 bytes of newer answers  u32 size  answer
 *   u32 runs, then for each, those that hold locks first, then those that wait, in the order of delivery:
 *     u8 state  u8 refusal  u8 verdict  u8 flags  u64+u16 timestamp
 *     if it was passed: u64+u16 serial;  if it was vetoed and is resolved: u64+u16 final timestamp
 *     if it no longer waits for locks (L10): u64+u16 serial from which on
 *     u64 index  u64 time  u64+u16 session  u64 sequence  u32 attempt  u64 destinations  u32 size  entry  u32 size  own NO
 *     u8 votes of others, each: u16 group  u8 flags  u8 verdict  u32 size  payload
 *     u8 votes for others, each: the same
 *   u64 digest of the state
 *   u64 bytes of the machine, in the machine's own form
 *   u64 XXH3-64 of all before
 *
 * 1. Equal states give equal bytes, so a member's snapshot can be compared with another's when nothing is under way.
 * 2. Votes of others that are not in the log are saved, too: they are facts. */
#include <string.h>

#include "multicast/base/little_endian.h"
#include "multicast/wire/codec.h"
#include "partition/engine/engine_saved.h"

static void engine_save_record(const struct engine_record *record, struct kv_buffer *ret)
{
    const kv_slice answer = record->running ? (kv_slice){0} : engine_record_answer(record);
    const bool passed = kv_timestamp_compare(record->serial, record->timestamp) != 0;
    kv_le_write_u64(ret, record->sequence);
    kv_le_write_u32(ret, record->attempt);
    kv_le_write_u8(ret, record->running ? 0 : (uint8_t)record->verdict);
    kv_le_write_u8(ret, (uint8_t)((record->complete ? ENGINE_SAVED_COMPLETE : 0u) |
                                  (record->running ? record->trimmed : 0u) |
                                  (passed ? ENGINE_SAVED_PASSED : 0u)));
    kv_le_write_timestamp(ret, record->timestamp);
    if (passed) {
        kv_le_write_timestamp(ret, record->serial);
    }
    kv_le_write_u64(ret, record->index.value);
    kv_le_write_u64(ret, record->newer_bytes);
    kv_le_write_u32(ret, (uint32_t)answer.size);
    kv_buffer_append(ret, answer.data, answer.size);
}

static void engine_save_session(const struct engine_session *session, struct kv_buffer *ret)
{
    const struct engine_records *records = &session->records;
    kv_le_write_timestamp(ret, engine_session_id(session).registered);
    kv_le_write_u64(ret, session->floor);
    kv_le_write_timestamp(ret, session->last);
    kv_le_write_u32(ret, records->count);
    uint32_t left = records->count;
    for (uint64_t sequence = session->floor + 1; left > 0; sequence++) {
        const struct engine_record *record = engine_record_find(session, sequence);
        if (record != NULL) {
            engine_save_record(record, ret);
            left--;
        }
    }
}

static void engine_save_vote(kv_group_id group, uint8_t flags, uint8_t verdict, kv_slice payload,
                             struct kv_buffer *ret)
{
    kv_le_write_u16(ret, group.value);
    kv_le_write_u8(ret, flags);
    kv_le_write_u8(ret, verdict);
    kv_le_write_u32(ret, (uint32_t)payload.size);
    kv_buffer_append(ret, payload.data, payload.size);
}

static void engine_save_votes(const struct engine_run *run, struct kv_buffer *ret)
{
    kv_le_write_u8(ret, (uint8_t)run->signal_count);
    for (uint32_t i = 0; i < run->signal_count; i++) {
        const struct engine_signal *signal = &run->signals[i];
        const unsigned flags = (signal->present ? ENGINE_SAVED_PRESENT : 0u) |
                               (signal->logged ? ENGINE_SAVED_SETTLED : 0u);
        engine_save_vote(signal->group, (uint8_t)flags, signal->verdict,
                         kv_buffer_slice(&signal->payload), ret);
    }
    kv_le_write_u8(ret, (uint8_t)run->owed_count);
    for (uint32_t i = 0; i < run->owed_count; i++) {
        const struct engine_owed *owed = &run->owed[i];
        const unsigned flags = (owed->ready ? ENGINE_SAVED_PRESENT : 0u) |
                               (owed->acknowledged ? ENGINE_SAVED_SETTLED : 0u);
        engine_save_vote(owed->group, (uint8_t)flags, owed->verdict,
                         kv_buffer_slice(&owed->payload), ret);
    }
}

static unsigned engine_run_flags(const struct engine_run *run)
{
    const bool passed = kv_timestamp_compare(run->serial, run->timestamp) > 0;
    return (run->has_session ? ENGINE_SAVED_HAS_SESSION : 0u) |
           (run->answers ? ENGINE_SAVED_ANSWERS : 0u) | (run->known ? ENGINE_SAVED_KNOWN : 0u) |
           (run->yields ? ENGINE_SAVED_YIELDS : 0u) | (passed ? ENGINE_SAVED_PASSED : 0u) |
           (run->impatient_from.clock.value != 0 ? ENGINE_SAVED_IMPATIENT : 0u) |
           (run->veto.phase != ENGINE_VETO_NONE ? ENGINE_SAVED_VETOED : 0u) |
           (run->veto.phase == ENGINE_VETO_RESOLVED ? ENGINE_SAVED_RESOLVED : 0u);
}

/* A running batch begins again after a load, so it may as well wait for its turn again. A restore
 * then drops it [backups.md, BK5]. A batch of several groups has voted, and keeps its turn. */
static enum engine_run_state engine_saved_state(const struct engine_run *run)
{
    if (run->batch != NULL && run->batch->active && kv_group_set_count(run->destinations) == 1) {
        return ENGINE_RUN_QUEUED;
    }
    return run->state;
}

static void engine_save_run(const struct engine_run *run, struct kv_buffer *scratch,
                            struct kv_buffer *ret)
{
    const unsigned state = engine_saved_state(run);
    kv_le_write_u8(ret, (uint8_t)(state | (run->has_wait_queue ? ENGINE_SAVED_WAIT_QUEUE : 0u) |
                                  (run->dated ? ENGINE_SAVED_DATED : 0u) |
                                  (run->own_position != 0 ? ENGINE_SAVED_RECORDED : 0u)));
    kv_le_write_u8(ret, (uint8_t)run->refusal);
    kv_le_write_u8(ret, (uint8_t)run->verdict);
    const unsigned flags = engine_run_flags(run);
    kv_le_write_u8(ret, (uint8_t)flags);
    kv_le_write_timestamp(ret, run->timestamp);
    if ((flags & ENGINE_SAVED_PASSED) != 0) {
        kv_le_write_timestamp(ret, run->serial);
    }
    if ((flags & ENGINE_SAVED_RESOLVED) != 0) {
        kv_le_write_timestamp(ret, run->veto.final);
    }
    if ((flags & ENGINE_SAVED_IMPATIENT) != 0) {
        kv_le_write_timestamp(ret, run->impatient_from);
    }
    kv_le_write_u64(ret, run->index.value);
    kv_le_write_u64(ret, run->time_us);
    if (run->own_position != 0) {
        kv_le_write_u64(ret, run->own_position);
    }
    kv_le_write_timestamp(ret, run->id.session.registered);
    kv_le_write_u64(ret, run->id.sequence);
    kv_le_write_u32(ret, run->id.attempt);
    kv_le_write_u64(ret, run->destinations.bits);
    kv_buffer_clear(scratch);
    if (run->entry != NULL) {
        wire_entry_encode(run->entry, scratch);
    }
    kv_le_write_u32(ret, (uint32_t)scratch->size);
    kv_buffer_append(ret, scratch->data, scratch->size);
    kv_le_write_u32(ret, (uint32_t)run->no.size);
    kv_buffer_append(ret, run->no.data, run->no.size);
    engine_save_votes(run, ret);
}

static void engine_save_runs(const struct engine *engine, struct kv_buffer *ret)
{
    const struct engine_run_list *lists[] = {&engine->held, &engine->waiting, &engine->done,
                                             &engine->expected};
    struct kv_buffer scratch = {0};
    kv_le_write_u32(ret, engine->run_count);
    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        const struct engine_run *run;
        TAILQ_FOREACH(run, lists[i], link)
        {
            engine_save_run(run, &scratch, ret);
        }
    }
    kv_buffer_close(&scratch);
}

static void engine_save_state(const struct engine *engine, bool rows, struct kv_buffer *ret)
{
    const struct engine_sessions *sessions = &engine->sessions;
    const size_t start = ret->size;
    if (engine->level.number > WIRE_LEVEL_FIRST) {
        kv_le_write_u32(ret, ENGINE_SAVE_MAGIC_LEVEL);
        kv_le_write_u16(ret, engine->level.number);
        kv_le_write_u64(ret, engine->level.epoch.value);
    }
    if (kv_timestamp_compare(engine->serial, engine->cursor) != 0) {
        kv_le_write_u32(ret, ENGINE_SAVE_MAGIC_SERIAL);
        kv_le_write_timestamp(ret, engine->serial);
    }
    kv_le_write_u32(ret, rows ? ENGINE_SAVE_MAGIC : ENGINE_SAVE_MAGIC_HEAD);
    kv_le_write_u16(ret, engine->group.value);
    kv_le_write_timestamp(ret, engine->cursor);
    kv_le_write_u64(ret, engine->clock.now_us);
    kv_le_write_timestamp(ret, engine->clock.last);
    kv_le_write_timestamp(ret, engine->clock.before_last);
    kv_le_write_timestamp(ret, sessions->floor.registered);
    kv_le_write_u32(ret, sessions->count);
    const struct engine_session *session;
    TAILQ_FOREACH(session, &sessions->by_age, by_age)
    {
        engine_save_session(session, ret);
    }
    engine_save_runs(engine, ret);
    kv_le_write_u64(ret, engine_digest(engine));
    const size_t size_at = ret->size;
    kv_le_write_u64(ret, 0);
    engine->machine.ops->save(engine->machine.state, rows, ret);
    kv_le_put_u64(ret->data + size_at, ret->size - size_at - sizeof(uint64_t));
    kv_le_write_u64(ret, engine_hash(ret->data + start, ret->size - start));
}

void engine_save(const struct engine *engine, struct kv_buffer *ret)
{
    engine_save_state(engine, /* rows */ true, ret);
}

void engine_save_head(const struct engine *engine, struct kv_buffer *ret)
{
    engine_save_state(engine, /* rows */ false, ret);
}
