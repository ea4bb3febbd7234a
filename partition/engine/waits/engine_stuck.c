/* SPDX-License-Identifier: Apache-2.0 */
/* engine_stuck: finds the commands and keys that cannot make progress while another group has
 * failed (docs/internals/protocol/waiting.md). engine_stuck.h has the interface. */
#include "partition/engine/waits/engine_stuck.h"

#include <sys/param.h>

#include "partition/engine/engine_internal.h"

/* A group that is up may take this long to vote, plus a few round trips. After that, the command is
 * assumed to be stuck in that group. */
#define PATIENCE_US 250000

/* A call may keep a lent key for this long. After that, it has probably been quarantined. */
#define LOAN_US 1000000

/* Reads of ranges and fences wait for this many times the length of a call that has just ended. The
 * limit is twice the default of --procedures-seconds. */
#define LOAN_TIMES  3
#define LOAN_US_MAX 120000000

/* A client repeats a refused command within this time. */
#define WITHHOLD_US 1500000

/* The pause between two reviews of all waiting commands. It grows with the number of items that the
 * last review examined, so that reviews use only a small share of a core. */
#define REVIEW_US          25000
#define REVIEW_US_PER_ITEM 2

const struct engine_stuck *engine_stuck(const struct engine *engine)
{
    return &engine->stuck;
}

static bool queue_stops(const struct engine_queue *queue, bool write)
{
    return queue != NULL && queue->stuck >= (write ? ENGINE_STUCK_WRITERS : ENGINE_STUCK_ALL);
}

static bool has_waited(const struct engine *engine, const struct engine_run *run, uint64_t us)
{
    const kv_instant since = run->voted_at.us != 0 ? run->voted_at : run->wait.since;
    return engine->now.us - since.us > us + engine_exchanges_us(engine);
}

uint64_t engine_stuck_loan_us(const struct engine *engine)
{
    const struct engine_loans *loans = &engine->stuck.loans;
    return kv_instant_reached(loans->until, engine->now) ? LOAN_US : loans->allowed_us;
}

static bool is_overdue_loan(const struct engine *engine, const struct engine_run *run)
{
    return run->lends && run->state == ENGINE_RUN_GRANTED && has_waited(engine, run, LOAN_US);
}

/* [BC6] A call that cannot run also keeps the keys that it has borrowed in its own partition. */
static bool is_held_call(const struct engine *engine, const struct engine_run *run)
{
    return engine->stuck.batch_held && run->batch != NULL && run->batch->borrows &&
           engine_tag_is_slow(engine, engine_tag_name(run->batch->tag));
}

static bool is_overdue(const struct engine *engine, const struct engine_run *run)
{
    const bool late = engine->stuck.failed.bits != 0 ? has_waited(engine, run, PATIENCE_US)
                                                     : is_overdue_loan(engine, run);
    const uint64_t missing = engine_run_unheard(engine, run).bits & run->awaits.bits;
    return run->state == ENGINE_RUN_GRANTED &&
           (missing & (late ? UINT64_MAX : engine->stuck.failed.bits)) != 0;
}

static bool is_overdue_inside(const struct engine *engine, const struct engine_lock *lock)
{
    return !TAILQ_EMPTY(&lock->inside) && is_overdue(engine, TAILQ_FIRST(&lock->inside)->run);
}

static bool waits_for_stuck(const struct engine_run *run)
{
    const struct engine_edge *edge;
    for (uint32_t i = 0; i < run->place_count; i++) {
        if (queue_stops(run->places[i].queue, run->places[i].write)) {
            return true;
        }
    }
    LIST_FOREACH(edge, &run->fenced.front, in_front)
    {
        if (edge->front->stuck) {
            return true;
        }
    }
    return false;
}

/* [waiting.md, SK2] Return whether the command or held lock is stuck. */
static bool is_stuck(const struct engine *engine, const struct engine_run *run)
{
    if (run->state == ENGINE_RUN_HELD) { /* Ending a lock needs all of its groups. */
        return (run->destinations.bits & engine->stuck.failed.bits) != 0 ||
               is_overdue_inside(engine, run->lock);
    }
    if (is_held_call(engine, run)) {
        return true;
    }
    if (run->state == ENGINE_RUN_QUEUED) { /* A fence has its own timeout. */
        return run->fenced.fence == NULL && waits_for_stuck(run);
    }
    return is_overdue(engine, run);
}

static uint32_t slot_of(kv_slice tag)
{
    return engine_hash(tag.data, tag.size) % ENGINE_TAG_SLOTS;
}

static uint64_t tag_bit_of(kv_slice key)
{
    const kv_slice tag = wire_tag_of(key);
    return tag.size == 0 ? 0 : UINT64_C(1) << slot_of(tag);
}

void engine_stuck_judge(struct engine *engine, struct engine_run *run)
{
    struct engine_stuck *stuck = &engine->stuck;
    if (run->wait.since.us == 0) {
        run->wait.since = engine->now; /* the run was loaded from saved state */
    }
    run->stuck = is_stuck(engine, run);
    if (!run->stuck) {
        return;
    }
    const uint64_t waited_us = engine->now.us - run->wait.since.us;
    if (run->state != ENGINE_RUN_HELD && waited_us > stuck->longest_us) {
        stuck->longest_us = waited_us;
    }
    for (uint32_t i = 0; i < run->place_count; i++) {
        struct engine_queue *queue = run->places[i].queue;
        if (queue != NULL && run->lends && !engine_stuck_for_long(engine, run)) {
            stuck->slow_tags |= tag_bit_of(kv_slice_of(queue->key, queue->key_size));
        }
        if (queue != NULL && queue->stuck != ENGINE_STUCK_ALL) {
            stuck->keys += queue->stuck == ENGINE_STUCK_NONE && queue->key_size <= KV_KEY_BYTES_MAX;
            queue->stuck = run->places[i].write ? ENGINE_STUCK_ALL : ENGINE_STUCK_WRITERS;
        }
    }
}

/* Mark the stuck commands of a list. Return the number of commands and queue entries examined. */
static uint64_t judge_all(struct engine *engine, const struct engine_run_list *list)
{
    struct engine_run *run;
    uint64_t items = 0;
    TAILQ_FOREACH(run, list, link)
    {
        engine_stuck_judge(engine, run);
        items += 1 + run->place_count;
    }
    return items;
}

static void plan_loan_review(struct engine *engine)
{
    engine->stuck.review_at =
        kv_instant_min(engine->stuck.review_at, kv_instant_add(engine->now, PATIENCE_US));
}

void engine_stuck_note_loan(struct engine *engine, struct engine_run *run)
{
    const enum machine_calls_kind role = engine_borrowing_role(engine);
    run->lends = role == MACHINE_CALLS_LOAN;
    if (role != MACHINE_CALLS_OTHER) {
        plan_loan_review(engine);
    }
}

void engine_stuck_note_end(struct engine *engine, const struct engine_run *run,
                           enum wire_verdict verdict)
{
    struct engine_loans *loans = &engine->stuck.loans;
    const bool was_skipped = verdict == WIRE_VERDICT_FAILED;
    if (!engine_run_is_borrowing(run) || was_skipped || run->wait.since.us == 0) {
        return;
    }
    const uint64_t allowed_us =
        MIN(LOAN_TIMES * (engine->now.us - run->wait.since.us), LOAN_US_MAX);
    const kv_instant until = kv_instant_add(engine->now, allowed_us);
    if (allowed_us > LOAN_US && until.us > loans->until.us) {
        loans->allowed_us = allowed_us;
        loans->until = until;
    }
}

static void review_loans(struct engine *engine)
{
    struct engine_run *run;
    TAILQ_FOREACH(run, &engine->waiting, link)
    {
        if (!engine_run_is_borrowing(run)) {
            continue;
        }
        if (run->wait.since.us == 0) {
            run->wait.since = engine->now; /* the run was loaded from saved state */
        }
        engine->stuck.blamed.bits |= is_overdue_loan(engine, run) ? run->awaits.bits : 0;
        engine->stuck.blamed.bits |=
            is_held_call(engine, run) ? kv_group_set_of(engine->group).bits : 0;
        plan_loan_review(engine);
    }
}

void engine_stuck_review(struct engine *engine, kv_group_set failed, bool batch_held)
{
    struct engine_stuck *stuck = &engine->stuck;
    if (failed.bits == stuck->failed.bits && !kv_instant_reached(stuck->review_at, engine->now)) {
        return;
    }
    *stuck = (struct engine_stuck){.failed = failed,
                                   .blamed = failed,
                                   .batch_held = batch_held,
                                   .review_at = KV_INSTANT_NEVER,
                                   .loans = stuck->loans};
    if (failed.bits == 0) {
        review_loans(engine);
    }
    if (stuck->blamed.bits == 0) {
        return;
    }
    for (struct engine_queue *queue = engine->queues; queue != NULL; queue = queue->hh.next) {
        queue->stuck = ENGINE_STUCK_NONE;
    }
    uint64_t items = judge_all(engine, &engine->held);
    items += judge_all(engine, &engine->waiting);
    stuck->review_at = kv_instant_add(engine->now, REVIEW_US + REVIEW_US_PER_ITEM * items);
}

/* ---- Questions ---- */

bool engine_stuck_for_long(const struct engine *engine, const struct engine_run *run)
{
    if (engine->stuck.blamed.bits == 0 || !run->stuck) {
        return false;
    }
    return !engine_run_is_borrowing(run) || is_held_call(engine, run) ||
           (run->destinations.bits & engine->stuck.failed.bits) != 0 ||
           has_waited(engine, run, engine_stuck_loan_us(engine));
}

bool engine_tag_is_slow(const struct engine *engine, kv_slice tag)
{
    const struct engine_batch *batch = TAILQ_FIRST(&engine->batches.active);
    while (batch != NULL && engine->now.us - batch->since.us > LOAN_US) { /* The oldest is first. */
        if (kv_slice_equal(engine_tag_name(batch->tag), tag)) {
            return true;
        }
        batch = TAILQ_NEXT(batch, of_active);
    }
    return false;
}

bool engine_is_stuck(const struct engine *engine, struct machine_variable variable)
{
    return engine->stuck.blamed.bits != 0 &&
           (queue_stops(engine_queue_find(engine, variable.key), variable.write) ||
            engine_fence_is_stuck(engine, variable) || engine_tag_stops(engine, variable.key));
}

/* [locks.md, L7] Return whether the command that was just decoded would get LOCKED at once, instead
 * of waiting. */
static bool is_locked_out(const struct engine *engine)
{
    const struct machine_footprint *footprint = &engine->footprint;
    for (uint32_t i = 0; i < footprint->count && footprint->no_wait; i++) {
        const struct engine_queue *queue = engine_queue_find(engine, footprint->variables[i].key);
        const struct engine_place *front = queue == NULL ? NULL : TAILQ_FIRST(&queue->locks);
        if (front != NULL && front->run->state == ENGINE_RUN_HELD &&
            (front->write || footprint->variables[i].write) && engine_lock_lasts(front->run) &&
            !is_overdue_inside(engine, front->run->lock)) {
            return true;
        }
    }
    return false;
}

bool engine_stuck_meets(const struct engine *engine, kv_slice *ret)
{
    const struct machine_footprint *footprint = &engine->footprint;
    for (uint32_t i = 0; i < footprint->count; i++) {
        const kv_slice name = footprint->variables[i].key;
        if (engine_is_stuck(engine, footprint->variables[i])) {
            *ret = name.size == MACHINE_TAG_VARIABLE_BYTES ? footprint->calls->tag
                   : name.size <= KV_KEY_BYTES_MAX         ? name
                                                           : (kv_slice){0};
            return !is_locked_out(engine);
        }
    }
    return false;
}

static bool is_lent_slowly(const struct engine *engine, kv_slice key)
{
    return (tag_bit_of(key) & engine->stuck.slow_tags) != 0;
}

static bool is_withheld(const struct engine *engine, kv_slice key)
{
    const kv_slice tag = wire_tag_of(key);
    return tag.size > 0 &&
           !kv_instant_reached(engine->stuck.loans.withheld_until[slot_of(tag)], engine->now);
}

static void withhold(struct engine *engine, kv_slice key)
{
    engine->stuck.loans.withheld_until[slot_of(wire_tag_of(key))] =
        kv_instant_add(engine->now, WITHHOLD_US);
}

/* A command on one key needs no help, because each loan of that key begins with a free second. A
 * tag that has become free stays withheld while the command waits for its other tags. */
void engine_stuck_note_refusal(struct engine *engine, kv_slice key)
{
    if (!is_lent_slowly(engine, key) || (engine->footprint.count < 2 && !wire_is_tag(key))) {
        return;
    }
    withhold(engine, key);
    for (uint32_t i = 0; i < engine->footprint.count; i++) {
        const kv_slice other = engine->footprint.variables[i].key;
        if (is_lent_slowly(engine, other) || is_withheld(engine, other)) {
            withhold(engine, other);
        }
    }
}

bool engine_stuck_withholds_loan(const struct engine *engine)
{
    for (uint32_t i = 0; i < engine->footprint.count; i++) {
        if (is_withheld(engine, engine->footprint.variables[i].key)) {
            return true;
        }
    }
    return false;
}

bool engine_stuck_would_queue(const struct engine *engine)
{
    return engine->footprint.no_wait && !engine_queue_is_free(engine) && !is_locked_out(engine);
}

static bool is_late(const struct engine *engine, const struct engine_run *run, kv_instant now)
{
    return now.us > run->wait.since.us + engine_exchanges_us(engine);
}

bool engine_stuck_has_late(const struct engine *engine, kv_instant now)
{
    return !TAILQ_EMPTY(&engine->waiting) && is_late(engine, TAILQ_FIRST(&engine->waiting), now);
}

bool engine_stuck_meets_late(const struct engine *engine, kv_instant now)
{
    const struct machine_footprint *footprint = &engine->footprint;
    for (uint32_t i = 0; i < footprint->count && engine_stuck_has_late(engine, now); i++) {
        const struct engine_queue *queue = engine_queue_find(engine, footprint->variables[i].key);
        if (queue != NULL && is_late(engine, TAILQ_FIRST(&queue->places)->run, now)) {
            return engine_stuck_would_queue(engine);
        }
    }
    return false;
}

bool engine_stuck_meets_read(struct engine *engine, kv_slice body, kv_slice *ret)
{
    *ret = (kv_slice){0};
    if (engine->stuck.blamed.bits == 0 || !engine_open_read(engine, body)) {
        return false;
    }
    return engine->footprint.everything ? engine_scan_is_stuck(engine, &engine->footprint.view)
                                        : engine_stuck_meets(engine, ret);
}
