/* SPDX-License-Identifier: Apache-2.0 */
/* aging: draws small budgets and ages for client sessions, and checks each delivery that forgets
 * sessions or passes time. [sessions.md; locks.md, K4]
 *
 * We check:
 *   1. A late copy of a command that a group knew before a RELEASE is not executed after it.
 *   2. A RELEASE shuts out no open session, unless sessions end after seconds or are evicted.
 *   3. Ordered time never gains more than two short TICKs on the fastest clock since a command. */
/* Tests X15 to X19 of sessions.md. Tests T11 and T12 of locks.md. */
#include <inttypes.h>
#include <sys/param.h>

#include "oracle/core/oracle_internal.h"
#include "partition/engine/engine_internal.h"
#include "tests/sim/node/world.h"

/* Later sessions and clusters are not checked. */
#define SESSIONS_MAX 4096
#define CLUSTERS_MAX 8

static struct engine_aging_limits drawn;

void aging_draw_world(void)
{
    struct engine_aging usual;
    engine_aging_init(&usual);
    drawn = usual.limits;
    if (os_one_in(2)) {
        drawn.change_max = (uint32_t)os_between(1, 4);
        drawn.slots_max = (uint32_t)os_between(1, 16);
        drawn.open_max = os_one_in(2) ? (uint32_t)os_between(2, 12) : drawn.open_max;
    }
    /* Only these worlds expect that live clients lose sessions. */
    if (world.sessions_max != 0 && !world.clocks) {
        drawn.idle_us = os_spread(10 * OS_MS, 3 * OS_SECOND);
        drawn.age_us = os_spread(OS_SECOND, 30 * OS_SECOND);
    }
}

void aging_limit(struct engine *engine)
{
    engine_aging_set_limits(engine, drawn);
}

void aging_use_real_ages(void)
{
    struct engine_aging usual;
    engine_aging_init(&usual);
    drawn.idle_us = usual.limits.idle_us;
    drawn.age_us = usual.limits.age_us;
}

/* ---- Sessions ---- */

static struct registered {
    kv_session_id id;
    bool is_closed; /* at some replica of the oracle */
} registered[SESSIONS_MAX];
static uint32_t registered_count;

static struct registered *registered_of(kv_session_id id)
{
    for (uint32_t i = registered_count; i-- > 0;) {
        if (kv_session_compare(registered[i].id, id) == 0) {
            return &registered[i];
        }
    }
    return NULL;
}

OS_WRAP(oracle_session_open, void,
        (struct oracle_sessions * sessions, kv_session_id id, uint64_t nonce),
        (sessions, id, nonce))
{
    if (registered_of(id) == NULL && registered_count < SESSIONS_MAX) {
        registered[registered_count++] = (struct registered){.id = id};
    }
    __real_oracle_session_open(sessions, id, nonce);
}

OS_WRAP(oracle_session_close, void,
        (struct oracle_sessions * sessions, struct oracle_session *session), (sessions, session))
{
    struct registered *known = registered_of(oracle_session_id(session));
    if (known != NULL) {
        known->is_closed = true;
    }
    __real_oracle_session_close(sessions, session);
}

/* A restored or salvaged cluster has no open session, even with clocks behind the old ones. */
static void close_all(void)
{
    for (uint32_t i = 0; i < registered_count; i++) {
        registered[i].is_closed = true;
    }
}

OS_WRAP(engine_abandon, uint32_t,
        (struct engine * engine, kv_timestamp anew, void (*tell)(void *context, kv_slice body),
         void *context),
        (engine, anew, tell, context))
{
    close_all();
    return __real_engine_abandon(engine, anew, tell, context);
}

OS_WRAP(engine_begin_anew, enum status,
        (struct engine * engine, kv_timestamp cut, kv_timestamp anew), (engine, cut, anew))
{
    close_all();
    return __real_engine_begin_anew(engine, cut, anew);
}

static enum engine_admission admission_of(const struct engine *engine, kv_message_id id)
{
    struct engine_reply reply;
    return engine_look_up(engine, id, id.sequence - 1, &reply);
}

/* Append the id of each record, and the first id of each open session that the group accepts. */
static void note_ids(const struct engine *engine, struct kv_buffer *ret_known,
                     struct kv_buffer *ret_open)
{
    const struct engine_session *session;
    TAILQ_FOREACH(session, &engine->sessions.by_age, by_age)
    {
        for (uint32_t i = 0; i < session->records.capacity; i++) {
            const struct engine_record *record = &session->records.slots[i];
            const kv_message_id id = {engine_session_id(session), record->sequence,
                                      record->attempt};
            if (record->sequence != 0) {
                kv_buffer_append(ret_known, &id, sizeof id);
            }
        }
    }
    for (uint32_t i = 0; i < registered_count && world.sessions_max == 0 && !world.mistaken; i++) {
        const kv_message_id id = {.session = registered[i].id, .sequence = 1};
        if (!registered[i].is_closed && admission_of(engine, id) != ENGINE_SESSION_UNKNOWN) {
            kv_buffer_append(ret_open, &id, sizeof id);
        }
    }
}

/* Fail if one of the ids has this admission. Close the buffer. */
static void forbid(const struct engine *engine, struct kv_buffer *ids,
                   enum engine_admission admission, const char *what)
{
    for (size_t i = 0; i < ids->size / sizeof(kv_message_id); i++) {
        const kv_message_id id = ((const kv_message_id *)(void *)ids->data)[i];
        if (admission_of(engine, id) == admission) {
            os_fail("aging", "after a RELEASE, group %u %s session %" PRIu64,
                    (unsigned)engine->group.value, what, id.session.registered.clock.value);
        }
    }
    kv_buffer_close(ids);
}

OS_WRAP(engine_aging_deliver, void, (struct engine * engine, kv_slice body), (engine, body))
{
    struct kv_buffer known = {0}, open = {0};
    struct kv_le_reader reader = wire_release_pairs(body);
    for (struct wire_session_floor pair; wire_release_next(&reader, &pair);) {
        if (pair.floor != WIRE_SESSION_ENTER) {
            os_count(pair.floor == WIRE_SESSION_DROP ? COUNT_SESSIONS_DROPPED
                                                     : COUNT_FLOORS_RAISED);
        }
    }
    note_ids(engine, &known, &open);
    __real_engine_aging_deliver(engine, body);
    forbid(engine, &known, ENGINE_ADMIT, "would execute a late copy of a command of");
    forbid(engine, &open, ENGINE_SESSION_UNKNOWN, "shuts out the open");
}

/* ---- Ordered time ---- */

static struct cluster_time {
    kv_epoch epoch;
    struct group_time {
        kv_timestamp serial; /* the newest that a replica has delivered */
        bool has_command;
        int64_t lead_us; /* the least lead of ordered time over the fastest clock at a command */
    } groups[KV_GROUPS_MAX];
} clusters[CLUSTERS_MAX];

static struct group_time *time_of(const struct engine *engine)
{
    for (uint32_t i = 0; i < CLUSTERS_MAX && engine->level.epoch.value != 0; i++) {
        if (clusters[i].epoch.value == 0 || clusters[i].epoch.value == engine->level.epoch.value) {
            clusters[i].epoch = engine->level.epoch;
            return &clusters[i].groups[engine->group.value];
        }
    }
    return NULL;
}

OS_WRAP(engine_on_deliver, void, (struct engine * engine, const struct engine_event *event),
        (engine, event))
{
    const uint64_t before_us = engine->clock.now_us;
    aging_limit(engine);
    __real_engine_on_deliver(engine, event);
    struct group_time *time = world.bft || world.mistaken ? NULL : time_of(engine);
    if (time == NULL || kv_timestamp_compare(engine->serial, time->serial) <= 0) {
        return;
    }
    const int64_t lead_us =
        (int64_t)engine->clock.now_us - (int64_t)(os.now * (1000 + world.drift_permille) / 1000);
    time->serial = engine->serial;
    if (engine->clock.now_us >= before_us + OS_SECOND) {
        os_count(COUNT_SLOW_TICKS);
    }
    if (!kv_message_id_is_own(event->entry->id)) {
        /* For the engine, a delivery is at the start of the node's iteration. A slow sync may
         * follow. */
        const int64_t at_iteration_us = lead_us + (int64_t)(os_monotonic_us() - engine->now.us);
        time->lead_us = time->has_command ? MIN(time->lead_us, at_iteration_us) : at_iteration_us;
        time->has_command = true;
    } else if (time->has_command && lead_us - time->lead_us > 2 * MACHINE_TIME_COUNTED_US_MAX) {
        os_fail("aging", "the time of group %u has gained %" PRId64 " ms since a command",
                (unsigned)engine->group.value, (lead_us - time->lead_us) / 1000);
    }
}
