/* SPDX-License-Identifier: Apache-2.0 */
/* engine_fence: a fence is a command that needs a whole bucket or key range to itself, such as a
 * bucket's HANDOVER. It waits for the earlier commands on those keys, which are "in front" of it,
 * and for its leader's decision to run or reject it. engine_fence.h has the details. [elastic.md,
 * B3, B4; snapshots.md, SN15] */
#include <stdlib.h>
#include <string.h>

#include "partition/engine/engine_internal.h"

/* A fence waits this long for running batches of calls: twice the default limit of one batch. */
#define BATCH_PATIENCE_US 120000000

/* If a decision is not committed within this time, the leader assumes that the log refused it, and
 * appends it again. */
#define AGAIN_US 200000

struct engine_fence {
    struct engine_run *run;
    uint32_t bucket;
    /* The ranges point into the command's body. With a count of 0, the fence covers the bucket. */
    struct wire_ranges ranges;
    bool impatient;
    bool agreed;   /* the decision is committed, and is OK */
    bool met_lock; /* a lock was in front of the fence */
    bool is_stale; /* a later command may have used one of its keys first */
    kv_instant since, quiet_until;
    uint32_t blocked;         /* run->blocked at the leader's last check */
    kv_instant moved_at;      /* when something in front last made progress */
    struct kv_buffer payload; /* the payload that this replica has written */
    LIST_ENTRY(engine_fence) link;
};

/* A bucket can hold keys of any range, but a range with a home lies in its tag's bucket. The
 * variable of births has a number above all buckets, and is written when tags are enabled. */
static bool ranges_meet_bucket(const struct wire_ranges *ranges, kv_slice variable)
{
    const uint32_t bucket = (uint32_t)variable.data[0] << 8 | variable.data[1];
    bool meets = !wire_ranges_have_homes(ranges) || bucket >= KV_BUCKETS;
    for (uint32_t i = 0; i < ranges->count && !meets; i++) {
        meets = wire_bucket_of(wire_tag_of(ranges->of[i].range.from)) == bucket;
    }
    return meets;
}

static bool ranges_cover(const struct wire_ranges *ranges, kv_slice key, bool write)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    if (key.size == MACHINE_TAG_VARIABLE_BYTES) {
        return wire_ranges_conflict(ranges, wire_range_of_prefix(wire_tag_of(key), room), true);
    }
    return key.size <= KV_KEY_BYTES_MAX ? wire_ranges_conflict_key(ranges, key, write)
                                        : write && key.size == MACHINE_ELASTIC_VARIABLE_BYTES &&
                                              ranges_meet_bucket(ranges, key);
}

static bool covers(const struct engine_fence *fence, kv_slice key, bool write)
{
    if (fence->ranges.count > 0) {
        return ranges_cover(&fence->ranges, key, write);
    }
    const bool has_bucket = key.size <= KV_KEY_BYTES_MAX || key.size == MACHINE_TAG_VARIABLE_BYTES;
    if (fence->bucket == KV_BUCKETS) {
        return has_bucket ? wire_has_tag(key) : key.size == MACHINE_ELASTIC_VARIABLE_BYTES;
    }
    return has_bucket && wire_may_be_in(fence->bucket, key);
}

/* Return the first key of the command that the fence covers, or an empty slice if there is none. */
static kv_slice first_covered(const struct engine_fence *fence, const struct engine_run *run)
{
    for (uint32_t i = 0; i < run->place_count; i++) {
        const kv_slice key = engine_place_key(&run->places[i]);
        if (key.size > 0 && covers(fence, key, run->places[i].write)) {
            return key;
        }
    }
    return (kv_slice){0};
}

static bool touches(const struct engine_fence *fence, const struct engine_run *run)
{
    return first_covered(fence, run).size > 0;
}

static bool fences_conflict(const struct engine_fence *fence, const struct engine_fence *other)
{
    for (uint32_t i = 0; other != NULL && i < other->ranges.count; i++) {
        const struct wire_range_step *step = &other->ranges.of[i];
        if (wire_ranges_conflict(&fence->ranges, step->range, step->use != WIRE_RANGE_GUARD)) {
            return true;
        }
    }
    return false;
}

bool engine_fence_changes(const struct engine_run *run, struct wire_range range, bool rows)
{
    const struct engine_fence *fence = run->fenced.fence;
    return fence != NULL && (fence->ranges.count == 0 || !rows ||
                             wire_ranges_conflict(&fence->ranges, range, /* write */ false));
}

bool engine_fence_is_free(const struct engine *engine)
{
    const struct engine_fence *fence;
    LIST_FOREACH(fence, &engine->fences.all, link)
    {
        for (uint32_t i = 0; i < engine->footprint.count; i++) {
            const struct machine_variable *variable = &engine->footprint.variables[i];
            if (covers(fence, variable->key, variable->write)) {
                return false;
            }
        }
    }
    return true;
}

bool engine_fence_has_tag(const struct engine *engine, kv_slice tag)
{
    const struct engine_fence *fence;
    LIST_FOREACH(fence, &engine->fences.all, link)
    {
        uint8_t variable[MACHINE_TAG_VARIABLE_BYTES] = {0};
        memcpy(variable, tag.data, tag.size);
        if (covers(fence, kv_slice_of(variable, sizeof variable), /* write */ true)) {
            return true;
        }
    }
    return false;
}

static bool meets_any(const struct engine_fence *fence, const struct engine_run_list *list)
{
    const struct engine_run *run = TAILQ_FIRST(list);
    while (run != NULL && !touches(fence, run) && !fences_conflict(fence, run->fenced.fence)) {
        run = TAILQ_NEXT(run, link);
    }
    return run != NULL;
}

bool engine_ranges_are_free(const struct engine *engine)
{
    const struct engine_fence fence = {.ranges = *engine->footprint.elastic.ranges};
    return !meets_any(&fence, &engine->held) && !meets_any(&fence, &engine->waiting);
}

bool engine_fence_is_stuck(const struct engine *engine, struct machine_variable variable)
{
    const struct engine_fence *fence = LIST_FIRST(&engine->fences.all);
    while (fence != NULL && !(fence->run->stuck && covers(fence, variable.key, variable.write))) {
        fence = LIST_NEXT(fence, link);
    }
    return fence != NULL;
}

void engine_wait_for(struct engine_run *waits, struct engine_run *front)
{
    struct engine_edge *edge = kv_alloc(sizeof *edge);
    edge->waits = waits;
    edge->front = front;
    waits->blocked++;
    LIST_INSERT_HEAD(&waits->fenced.front, edge, in_front);
    LIST_INSERT_HEAD(&front->fenced.behind, edge, in_behind);
}

static void drop_edge(struct engine_edge *edge)
{
    LIST_REMOVE(edge, in_front);
    LIST_REMOVE(edge, in_behind);
    kv_free(edge);
}

void engine_wait_for_none(struct engine *engine, struct engine_run *run)
{
    for (struct engine_edge *edge = LIST_FIRST(&run->fenced.front), *next; edge != NULL;
         edge = next) {
        next = LIST_NEXT(edge, in_front);
        drop_edge(edge);
        engine_queue_unblock(engine, run);
    }
}

static void wait_for_all(struct engine_fence *fence, const struct engine_run_list *list)
{
    struct engine_run *front;
    TAILQ_FOREACH(front, list, link)
    {
        if (front != fence->run &&
            (touches(fence, front) || fences_conflict(fence, front->fenced.fence))) {
            engine_wait_for(fence->run, front);
            fence->met_lock = fence->met_lock || front->lock != NULL;
        }
    }
}

void engine_fence_enter(struct engine *engine, struct engine_run *run)
{
    struct engine_fence *fence;
    LIST_FOREACH(fence, &engine->fences.all, link)
    {
        if (touches(fence, run)) {
            engine_wait_for(run, fence->run);
        }
    }
    if (!engine->footprint.elastic.fences) {
        return;
    }
    fence = kv_alloc(sizeof *fence);
    *fence = (struct engine_fence){
        .run = run, .bucket = engine->footprint.elastic.bucket, .since = engine->now};
    if (engine->footprint.elastic.ranges != NULL) {
        fence->bucket = KV_BUCKETS; /* a range is no obstacle of a bucket's migration */
        fence->ranges = *engine->footprint.elastic.ranges;
        fence->impatient = engine->footprint.elastic.impatient;
    }
    LIST_INSERT_HEAD(&engine->fences.all, fence, link);
    run->fenced.fence = fence;
    run->blocked++; /* The fence also waits for its decision. */
    wait_for_all(fence, &engine->held);
    wait_for_all(fence, &engine->waiting);
    wait_for_all(fence, &engine->reads);
}

void engine_fence_make_stale(struct engine_run *run)
{
    struct engine_fence *fence = run->fenced.fence;
    if (fence != NULL && fence->ranges.count > 0 && run->has_wait_queue) {
        fence->is_stale = true;
    }
}

void engine_fences_overtake(struct engine *engine)
{
    const struct machine_footprint *footprint = &engine->footprint;
    for (uint32_t i = 0; i < footprint->count && !LIST_EMPTY(&engine->fences.all); i++) {
        const struct engine_queue *queue = engine_queue_find(engine, footprint->variables[i].key);
        for (const struct engine_place *place = queue == NULL ? NULL : TAILQ_FIRST(&queue->places);
             place != NULL; place = TAILQ_NEXT(place, link)) {
            if (place->write || footprint->variables[i].write) {
                engine_fence_make_stale(place->run);
            }
        }
    }
}

static void note_pause(struct engine_fences *fences, uint64_t us)
{
    fences->last_us[fences->pauses.count++ % ENGINE_PAUSES_MAX] = us;
    fences->pauses.longest_us = us > fences->pauses.longest_us ? us : fences->pauses.longest_us;
}

void engine_fence_leave(struct engine *engine, struct engine_run *run)
{
    struct engine_fence *fence = run->fenced.fence;
    struct engine_edge *next;
    for (struct engine_edge *edge = LIST_FIRST(&run->fenced.behind); edge != NULL; edge = next) {
        next = LIST_NEXT(edge, in_behind);
        engine_queue_unblock(engine, edge->waits);
        drop_edge(edge);
    }
    for (struct engine_edge *edge = LIST_FIRST(&run->fenced.front); edge != NULL; edge = next) {
        next = LIST_NEXT(edge, in_front);
        drop_edge(edge);
    }
    if (fence == NULL) {
        return;
    }
    if (fence->quiet_until.us != 0 && fence->since.us != 0 && fence->ranges.count == 0) {
        note_pause(&engine->fences, engine->now.us - fence->since.us);
    }
    run->fenced.fence = NULL;
    LIST_REMOVE(fence, link);
    kv_buffer_close(&fence->payload);
    kv_free(fence);
}

void engine_fence_advance(struct engine *engine, struct engine_run *run)
{
    struct engine_fence *fence = run->fenced.fence;
    if (fence == NULL || fence->agreed || run->gated) {
        return;
    }
    const struct engine_signal *decision = engine_signal_of(run, engine->group);
    if (decision->present && decision->verdict == WIRE_VERDICT_OK) {
        fence->agreed = true;
        engine_queue_unblock(engine, run);
    } else if (decision->present) {
        run->refusal = fence->ranges.count > 0 && wire_is_verdict(decision->verdict)
                           ? (enum wire_verdict)decision->verdict
                           : WIRE_VERDICT_LOCKED;
        engine_queue_leave(engine, run);
        engine_queue_ready(engine, run);
    }
}

/* [borrowing.md, BC8] A borrowing call also computes while another partition has its grant. */
static bool waits_for_running_batch(const struct engine *engine, const struct engine_run *run)
{
    const struct engine_edge *edge;
    LIST_FOREACH(edge, &run->fenced.front, in_front)
    {
        const struct engine_run *front = edge->front;
        if ((front->batch != NULL && front->batch->active) ||
            (engine_run_is_borrowing(front) && !engine_stuck_for_long(engine, front))) {
            return true;
        }
    }
    return false;
}

/* Return when the leader stops waiting for the commands in front of a fence. The time restarts
 * whenever they make progress. No command can join them, so the fence is granted in the end. A
 * fixed time would always be too short for a tag whose procedure calls take longer. */
static kv_instant patient_until(const struct engine *engine, struct engine_fence *fence,
                                bool batch_held)
{
    const bool computes = !batch_held && engine->now.us - fence->since.us < BATCH_PATIENCE_US &&
                          waits_for_running_batch(engine, fence->run);
    if (computes || fence->blocked != fence->run->blocked) {
        fence->blocked = fence->run->blocked;
        fence->moved_at = engine->now;
    }
    return kv_instant_add(fence->moved_at,
                          kv_round_trip_retry_us(engine->round_trip, engine_exchanges_us(engine)));
}

/* Record what blocks the migration, for the operator: a lock if there is one in front of the fence,
 * and otherwise the command that has waited there longest. */
static void blame_front(struct engine *engine, const struct engine_fence *fence)
{
    const struct engine_run *front = NULL;
    const struct engine_edge *edge;
    LIST_FOREACH(edge, &fence->run->fenced.front, in_front)
    {
        front =
            front == NULL || front->lock == NULL || edge->front->lock != NULL ? edge->front : front;
    }
    if (front != NULL) {
        engine_obstacle_meet_run(engine, fence->bucket, front, first_covered(fence, front));
    }
}

/* Record the obstacle behind a rejection, or clear it after an OK. When the state machine rejects a
 * fence, its payload names the key that is the cause (machine.h, `decide`). */
static void note_decision(struct engine *engine, const struct engine_fence *fence,
                          enum wire_verdict verdict)
{
    const kv_slice key = kv_buffer_slice(&fence->payload);
    if (verdict == WIRE_VERDICT_LOCKED) {
        blame_front(engine, fence);
    } else if (verdict == WIRE_VERDICT_PINNED) {
        engine_obstacle_meet(engine, ENGINE_OBSTACLE_PIN, fence->bucket, key);
    } else if (verdict == WIRE_VERDICT_TOO_LARGE) {
        engine_obstacle_meet(engine, ENGINE_OBSTACLE_KEYS, fence->bucket, key);
    } else if (verdict == WIRE_VERDICT_DEFERRED) {
        engine_obstacle_meet(engine, ENGINE_OBSTACLE_VALUES, fence->bucket, key);
    } else if (verdict == WIRE_VERDICT_OK && engine->obstacle.bucket == fence->bucket) {
        engine->obstacle.kind = ENGINE_OBSTACLE_NONE;
    }
}

/* [SN15] Below feature level 21, any slow command in front may itself be waiting for a lock. */
static enum wire_verdict refusal_of(const struct engine_fence *fence)
{
    const bool is_locked =
        fence->met_lock ||
        (fence->impatient && (!fence->run->has_wait_queue || engine_lock_is_ahead(fence->run)));
    return fence->ranges.count == 0 || is_locked ? WIRE_VERDICT_LOCKED : WIRE_VERDICT_DEFERRED;
}

/* Append the leader's decision on a fence once nothing is in front of it, it has met a lock, it is
 * stale, or it has waited too long. Return when to call this again. */
static kv_instant maybe_decide(struct engine *engine, struct engine_fence *fence, bool batch_held)
{
    struct engine_run *run = fence->run;
    const bool first = run->blocked == 1;
    const bool must_fail = fence->met_lock || fence->is_stale;
    const kv_instant patience = patient_until(engine, fence, batch_held);
    if (!kv_instant_reached(fence->quiet_until, engine->now)) {
        return fence->quiet_until;
    }
    if (!first && !must_fail && !kv_instant_reached(patience, engine->now)) {
        return patience;
    }
    enum wire_verdict verdict = refusal_of(fence);
    kv_buffer_clear(&fence->payload);
    if (first && !must_fail) {
        engine_run_open(engine, run);
        verdict = engine->machine.ops->decide(engine->machine.state, &fence->payload);
    }
    if (fence->bucket < KV_BUCKETS) {
        note_decision(engine, fence, verdict);
    }
    *engine_emit_append(engine) = (struct engine_append){
        .id = run->id,
        .source = engine->group,
        .timestamp = run->timestamp,
        .verdict = (uint8_t)verdict,
        .payload = verdict == WIRE_VERDICT_OK ? kv_buffer_slice(&fence->payload) : (kv_slice){0}};
    fence->quiet_until = kv_instant_add(engine->now, AGAIN_US);
    return fence->quiet_until;
}

void engine_fences_decide(struct engine *engine, bool batch_held)
{
    struct engine_fence *fence;
    engine->fences.at = KV_INSTANT_NEVER;
    LIST_FOREACH(fence, &engine->fences.all, link)
    {
        if (engine->leads && !engine_signal_of(fence->run, engine->group)->present) {
            engine->fences.at =
                kv_instant_min(engine->fences.at, maybe_decide(engine, fence, batch_held));
        }
    }
}

uint32_t engine_fence_blocks(const struct engine_run *run)
{
    const struct engine_edge *edge;
    uint32_t blocks = run->fenced.fence != NULL && !run->fenced.fence->agreed;
    LIST_FOREACH(edge, &run->fenced.front, in_front)
    {
        blocks++;
    }
    return blocks;
}

static int compare_times(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left;
    const uint64_t b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

struct engine_pauses engine_pauses(const struct engine *engine)
{
    struct engine_pauses pauses = engine->fences.pauses;
    uint64_t sorted[ENGINE_PAUSES_MAX];
    const size_t count = pauses.count < ENGINE_PAUSES_MAX ? pauses.count : ENGINE_PAUSES_MAX;
    memcpy(sorted, engine->fences.last_us, sizeof sorted);
    qsort(sorted, count, sizeof sorted[0], compare_times);
    pauses.median_us = sorted[count / 2];
    return pauses;
}
