/* SPDX-License-Identifier: Apache-2.0 */
/* engine_withdraw: makes a command stop waiting for locks once its caller has gone, so that its
 * other keys become free [locks.md, L12]. engine_withdraw.h has the interface. */
#include "partition/engine/waits/engine_withdraw.h"

#include "multicast/base/little_endian.h"
#include "partition/engine/engine_internal.h"

/* The leader checks the waiting commands every LOOK_US, and repeats a command's withdrawal after
 * AGAIN_US if it still waits. */
#define LOOK_US  100000
#define AGAIN_US 1000000

/* One RELEASE names at most this many commands. Replicas ignore any further ones. */
#define NAMED_MAX 256

struct named {
    uint32_t count;
    kv_timestamp of[NAMED_MAX];
};

static void read_named(kv_slice timestamps, struct named *ret)
{
    struct kv_le_reader reader = {timestamps, false};
    for (ret->count = 0; ret->count < NAMED_MAX && reader.rest.size > 0 && !reader.failed;) {
        ret->of[ret->count++] = kv_le_read_timestamp(&reader);
    }
}

static bool is_named(const struct named *named, const struct engine_run *run)
{
    uint32_t i = 0;
    while (i < named->count && kv_timestamp_compare(named->of[i], run->timestamp) != 0) {
        i++;
    }
    return i < named->count;
}

void engine_caller_asks(struct engine *engine, kv_message_id id, uint32_t budget_ms)
{
    if (engine->machine.ops->asked != NULL && engine->leads) {
        engine->machine.ops->asked(engine->machine.state, id, budget_ms);
    }
}

void engine_caller_waits(struct engine *engine, kv_message_id id, uint32_t budget_ms)
{
    engine_caller_asks(engine, id, budget_ms);
    kv_message_id dispatched = id;
    /* the id that an EXEC's command has */
    dispatched.attempt |= UINT32_C(1) << KV_ATTEMPT_DISPATCH_SHIFT;
    struct engine_run *run = engine_run_find(engine, id);
    run = run != NULL ? run : engine_run_find(engine, dispatched);
    if (run == NULL || !engine->leads) {
        return;
    }
    /* Add LOOK_US, because engine->now may be that old. Keep the earliest deadline, because older
     * clients resend with a new timeout after their caller has gone. */
    const kv_instant deadline = kv_instant_add(engine->now, LOOK_US + UINT64_C(1000) * budget_ms);
    run->wait.heard_at = engine->now;
    if (budget_ms != 0 && (run->wait.deadline.us == 0 || deadline.us < run->wait.deadline.us)) {
        run->wait.deadline = deadline;
    }
}

static void give_up(struct engine *engine, struct engine_run *run)
{
    run->wait.deadline.us = 1;
    engine->releases.look_at = engine->now;
}

void engine_caller_left(struct engine *engine, kv_message_id id)
{
    struct engine_run *run;
    TAILQ_FOREACH(run, &engine->waiting, link)
    {
        if (run->id.sequence == id.sequence &&
            kv_session_compare(run->id.session, id.session) == 0) {
            give_up(engine, run);
        }
    }
}

static bool has_gone(const struct engine *engine, struct engine_run *run)
{
    struct engine_wait *wait = &run->wait;
    const bool gets_resends = kv_group_equal(engine->group, KV_GROUP_ORACLE) ||
                              !kv_group_set_has(run->destinations, KV_GROUP_ORACLE);
    if (wait->heard_at.us == 0) {
        wait->heard_at = engine->now;
    }
    return (wait->deadline.us != 0 && kv_instant_reached(wait->deadline, engine->now)) ||
           (gets_resends && engine->now.us - wait->heard_at.us >= ENGINE_CALLER_SILENT_US);
}

/* Return the partitions in which the command may be waiting for a lock while it occupies other keys
 * or groups. Only there does a withdrawal free anything. */
static kv_group_set waits_in(const struct engine *engine, const struct engine_run *run)
{
    if (kv_group_equal(engine->group, KV_GROUP_ORACLE)) {
        return (kv_group_set){engine_run_unheard(engine, run).bits & ~engine->stuck.failed.bits};
    }
    const bool holds_more = run->place_count > 1 || kv_group_set_count(run->destinations) > 1;
    return holds_more && engine_lock_is_awaited(run) ? kv_group_set_of(engine->group)
                                                     : (kv_group_set){0};
}

static void withdraw_gone(struct engine *engine)
{
    struct named named = {0};
    kv_group_set groups = {0};
    for (struct engine_run *run = TAILQ_FIRST(&engine->waiting);
         run != NULL && named.count < NAMED_MAX; run = TAILQ_NEXT(run, link)) {
        if (kv_message_id_is_own(run->id) || !has_gone(engine, run) ||
            !kv_instant_reached(run->wait.quiet_until, engine->now)) {
            continue;
        }
        const kv_group_set in = waits_in(engine, run);
        run->wait.quiet_until = kv_instant_add(engine->now, AGAIN_US);
        if (in.bits != 0) {
            groups.bits |= in.bits;
            named.of[named.count++] = run->timestamp;
        }
    }
    if (named.count > 0) {
        engine_release_withdraw(engine, groups, named.of, named.count);
    }
}

void engine_withdraw_look(struct engine *engine)
{
    kv_instant *at = &engine->releases.look_at;
    if (!engine->leads || engine->waiting_count == 0 || engine->level.number < WIRE_LEVEL_WAITS) {
        *at = KV_INSTANT_NEVER;
    } else if (at->us == KV_INSTANT_NEVER.us) {
        *at = kv_instant_add(engine->now, LOOK_US);
    } else if (kv_instant_reached(*at, engine->now)) {
        *at = kv_instant_add(engine->now, LOOK_US);
        withdraw_gone(engine);
    }
}

static void each_named(struct engine *engine, kv_slice timestamps,
                       void (*act)(struct engine *, struct engine_run *))
{
    struct named named;
    struct engine_run *run;
    read_named(timestamps, &named);
    TAILQ_FOREACH(run, &engine->waiting, link)
    {
        if (is_named(&named, run) && engine_lock_is_awaited(run)) {
            act(engine, run);
        }
    }
}

void engine_withdraw_hear(struct engine *engine, kv_slice timestamps)
{
    if (engine->leads) {
        each_named(engine, timestamps, give_up);
    }
}

void engine_withdraw_deliver(struct engine *engine, kv_slice timestamps)
{
    if (engine->level.number >= WIRE_LEVEL_WAITS) {
        each_named(engine, timestamps, engine_lock_stop_waiting);
    }
}
