/* SPDX-License-Identifier: Apache-2.0 */
/* engine_cut: the state between what was delivered before a mark and what behind it.
 *
 * A mark goes to all groups, so its final timestamp cuts the whole store: each group has delivered exactly the messages with smaller
 * ones. At its delivery the gate is closed. When all in front of it have executed, the cut is reached: the machine's state is that of the
 * prefix, and stays so until the driver has taken it, since nobody behind has a turn. What is delivered meanwhile waits as data: it is
 * neither lost nor executed, and sessions know it.
 *
 * 1. Only a member that leads cuts: one is enough, and the others need not pause. Which one it was says the answer to whoever asks
 *    for the cut; if there was none, the cut has failed.
 * 2. It is local and no part of the replicated state: the mark itself executes at its turn, waits for nobody and changes nothing.
 * 3. CUT_US bounds it: then the gate is opened and the cut is missed. So it is when a registration behind it comes again (engine_deliver.c).
 * 4. All groups cut at the same timestamp and everything before it that anybody could see has executed in each of them, so there are no
 *    votes under way between those states: what is still remembered of messages can be forgotten by whoever begins with them.
 * 5. Who waits for a lock does not hold up a cut, unless he is a change to several groups: locks themselves, which are no part of what
 *    begins anew, and commands of this group alone, which stand behind the gate from then on as if they had been delivered there.
 *    From feature level 16, the mark rejects the commands that wait for a held lock [lock-waits-old.md, L10].
 * 6. A running batch of calls is left out too, if it concerns no other group and this leader has
 *    ordered it [backups.md, BK5]. It is saved as waiting for its turn (engine_save.c). For other
 *    slow batches, the leader makes way before the mark comes (engine_drain.h, DR5). */
#include "partition/engine/engine_internal.h"

/* Many exchanges with other groups, and the driver's turn; short for a client that waits meanwhile. */
#define CUT_US 2000000

/* [DR5] Calls yield until the cut is taken, or until the backup has not asked for this long. It
 * keeps asking while other partitions wait for their own obstacles. */
#define WAY_US 3000000

/* [DR5] Calls yield for at most this long. Loans can chain several slow calls in that time. */
#define WAY_US_MAX 120000000

/* [DR5] Calls do not yield for a batch that has already run this long, since it may never end. */
#define OBSTACLE_US_MAX 20000000

struct engine_cut engine_cut(const struct engine *engine)
{
    return engine->cut;
}

static bool engine_cut_is_open(const struct engine *engine)
{
    return engine->cut.state == ENGINE_CUT_WAITING || engine->cut.state == ENGINE_CUT_REACHED;
}

void engine_cut_begin(struct engine *engine, kv_timestamp timestamp, kv_term term)
{
    if (!engine->leads || engine_cut_is_open(engine)) {
        return;
    }
    if (engine->gate.closed) {
        engine_gate_open(engine); /* it was for reads, which wait on for this one */
    }
    engine_gate_close(engine, CUT_US);
    engine->gate.cuts = true;
    engine->cut =
        (struct engine_cut){.state = ENGINE_CUT_WAITING, .timestamp = timestamp, .term = term};
}

/* [backups.md, BK5] */
static bool can_leave_out(const struct engine_batch *batch, kv_term term)
{
    return kv_group_set_count(batch->run->destinations) == 1 &&
           batch->run->entry->term.value == term.value;
}

static bool is_reached(const struct engine *engine)
{
    const struct engine_batch *batch;
    uint32_t left_out = 0;
    if (engine->open[ENGINE_OPEN_JOINT] > 0) {
        return false;
    }
    TAILQ_FOREACH(batch, &engine->batches.active, of_active)
    {
        const bool is_early = batch->run->state == ENGINE_RUN_QUEUED; /* [borrowing.md, BC11] */
        KV_ASSERT(is_early || batch->run->open == ENGINE_OPEN_TURNED);
        left_out += !is_early && can_leave_out(batch, engine->cut.term);
    }
    return engine->open[ENGINE_OPEN_TURNED] == left_out;
}

/* [DR5] Return the oldest running batch that a cut in this term would probably wait for too long. */
static const struct engine_batch *find_obstacle(const struct engine *engine, kv_term term,
                                                kv_instant now)
{
    const uint64_t slow_us = ENGINE_CUT_SLOW_US + engine_exchanges_us(engine);
    const struct engine_batch *batch;
    TAILQ_FOREACH(batch, &engine->batches.active, of_active)
    {
        const struct engine_run *awaited =
            can_leave_out(batch, term) ? engine_tag_first_joint(batch) : batch->run;
        if (awaited == NULL) {
            continue;
        }
        const kv_instant since = kv_instant_min(awaited->wait.since, batch->since);
        if (kv_instant_reached(kv_instant_add(since, slow_us), now) ||
            engine_drain_was_slow(engine, engine_tag_name(batch->tag), now)) {
            return batch;
        }
    }
    return NULL;
}

kv_slice engine_cut_expect(struct engine *engine, kv_term term, kv_instant now,
                           bool *ret_is_overdue)
{
    struct engine_drain *drain = &engine->drain;
    const struct engine_batch *obstacle = find_obstacle(engine, term, now);
    const bool is_draining = !kv_instant_reached(drain->cut_until, now);
    *ret_is_overdue = false;
    if (obstacle == NULL && !is_draining) {
        return (kv_slice){0};
    }
    if (!is_draining) {
        drain->cut_since = now;
    }
    const bool is_over =
        kv_instant_reached(kv_instant_add(drain->cut_since, WAY_US_MAX), now) ||
        (obstacle != NULL &&
         kv_instant_reached(kv_instant_add(obstacle->since, OBSTACLE_US_MAX), now));
    engine_drain_for_cut(engine, is_over ? (kv_instant){0} : kv_instant_add(now, WAY_US));
    *ret_is_overdue = is_over && obstacle != NULL;
    return obstacle == NULL ? (kv_slice){0} : engine_tag_name(obstacle->tag);
}

void engine_cut_advance(struct engine *engine)
{
    if (engine->cut.state == ENGINE_CUT_WAITING && is_reached(engine)) {
        engine->cut.state = ENGINE_CUT_REACHED;
        engine_gate_shut(engine);
    }
}

void engine_cut_leave(struct engine *engine)
{
    if (engine->cut.state == ENGINE_CUT_WAITING) { /* The backup will try another mark. */
        (void)engine_cut_expect(engine, engine->cut.term, engine->now, &(bool){false});
    }
    if (engine_cut_is_open(engine)) {
        engine->cut.state = ENGINE_CUT_MISSED;
    }
}

void engine_cut_end(struct engine *engine, bool taken)
{
    if (engine->cut.state != ENGINE_CUT_REACHED) {
        return;
    }
    KV_ASSERT(engine->gate.closed && engine->gate.cuts);
    engine->cut.state = taken ? ENGINE_CUT_TAKEN : ENGINE_CUT_MISSED;
    engine->gate.at = engine->now; /* it opens with the next step */
    engine_drain_for_cut(engine, (kv_instant){0});
}

/* ---- Beginning with the state of a cut ---- */

static void engine_forget_all(struct engine *engine, struct engine_run_list *list)
{
    while (!TAILQ_EMPTY(list)) {
        engine_run_free(engine, TAILQ_FIRST(list));
    }
}

/* A TICK takes effect at its delivery, so a snapshot may hold some from after the cut. No new TICK
 * would count until the new cluster's clocks had passed them. [locks.md, K4] */
static void engine_limit_clock(struct engine_clock *clock, kv_timestamp anew)
{
    if (kv_timestamp_compare(clock->last, anew) > 0) {
        clock->last = anew;
    }
    if (kv_timestamp_compare(clock->before_last, anew) > 0) {
        clock->before_last = anew;
    }
}

static void engine_forget_clients(struct engine *engine, kv_timestamp anew)
{
    KV_ASSERT(TAILQ_EMPTY(&engine->reads) && TAILQ_EMPTY(&engine->scans));
    engine_forget_all(engine, &engine->waiting);
    engine_forget_all(engine, &engine->held);
    engine_forget_all(engine, &engine->done);
    engine_forget_all(engine, &engine->expected);
    engine_sessions_clear(&engine->sessions);
    engine->sessions.floor.registered = anew;
    engine->machine.ops->renew(engine->machine.state);
    engine_limit_clock(&engine->clock, anew);
    engine->cursor = anew;
    engine->serial = anew;
    engine->level.epoch = (kv_epoch){0};
}

enum status engine_begin_anew(struct engine *engine, kv_timestamp cut, kv_timestamp anew)
{
    struct engine_run *run;
    KV_ASSERT(kv_timestamp_compare(cut, anew) <= 0);
    TAILQ_FOREACH(run, &engine->waiting, link)
    {
        const bool before = kv_timestamp_compare(run->timestamp, cut) <= 0;
        if (run->open == ENGINE_OPEN_TURNED || (before && run->open == ENGINE_OPEN_JOINT)) {
            return STATUS_CORRUPT;
        }
    }
    if (kv_timestamp_compare(engine->cursor, cut) < 0) {
        return STATUS_CORRUPT; /* it was saved before the cut */
    }
    engine_forget_clients(engine, anew);
    return STATUS_OK;
}

uint32_t engine_abandon(struct engine *engine, kv_timestamp anew,
                        void (*tell)(void *context, kv_slice body), void *context)
{
    const struct engine_run *run;
    uint32_t count = 0;
    TAILQ_FOREACH(run, &engine->waiting, link)
    {
        tell(context, run->body);
        count++;
    }
    engine_forget_clients(engine, anew);
    return count;
}
