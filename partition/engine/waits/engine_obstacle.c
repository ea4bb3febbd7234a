/* SPDX-License-Identifier: Apache-2.0 */
/* engine_obstacle: see the header. */
#include "partition/engine/waits/engine_obstacle.h"

#include <string.h>

#include "partition/engine/engine_internal.h"

/* Moves are tried twice a second. One that fails for so long has not just met a busy moment. */
#define REPORT_AFTER_US 1000000

static kv_slice key_of(const struct engine_obstacle *obstacle)
{
    return kv_slice_of(obstacle->key, obstacle->key_size);
}

const struct engine_obstacle *engine_obstacle(const struct engine *engine)
{
    const struct engine_obstacle *obstacle = &engine->obstacle;
    const bool lasts = obstacle->kind == ENGINE_OBSTACLE_KEYS ||
                       obstacle->last.us - obstacle->first.us >= REPORT_AFTER_US;
    return obstacle->kind != ENGINE_OBSTACLE_NONE && lasts ? obstacle : NULL;
}

void engine_obstacle_meet(struct engine *engine, enum engine_obstacle_kind kind, uint32_t bucket,
                          kv_slice key)
{
    struct engine_obstacle *obstacle = &engine->obstacle;
    if (obstacle->kind == ENGINE_OBSTACLE_NONE) {
        obstacle->bucket = bucket;
        obstacle->first = engine->now;
    } else if (obstacle->bucket != bucket) {
        return;
    }
    obstacle->kind = kind;
    obstacle->last = engine->now;
    obstacle->key_size = key.size <= sizeof obstacle->key ? (uint32_t)key.size : 0;
    if (obstacle->key_size > 0) {
        memcpy(obstacle->key, key.data, key.size);
    }
}

void engine_obstacle_meet_run(struct engine *engine, uint32_t bucket,
                              const struct engine_run *front, kv_slice variable)
{
    if (variable.size == MACHINE_TAG_VARIABLE_BYTES) {
        engine_obstacle_meet(engine, ENGINE_OBSTACLE_BATCH, bucket, wire_tag_of(variable));
    } else if (variable.size <= KV_KEY_BYTES_MAX) {
        engine_obstacle_meet(engine,
                             front->lock != NULL ? ENGINE_OBSTACLE_LOCK : ENGINE_OBSTACLE_COMMAND,
                             bucket, variable);
    }
}

void engine_obstacle_look(struct engine *engine, const struct engine_run *run)
{
    if (!run->moves || !kv_message_id_is_own(run->id)) {
        return;
    }
    for (uint32_t i = 0; i < run->place_count; i++) {
        const struct engine_place *place = &run->places[i];
        if (place->queue != NULL && !place->granted) {
            engine_obstacle_meet_run(engine, KV_BUCKETS, TAILQ_FIRST(&place->queue->places)->run,
                                     engine_place_key(place));
            return;
        }
    }
}

/* The planner withdraws a move that does not succeed, so no operator needs to hear of it. */
static bool is_asked_for(const struct wire_directory *directory, uint32_t bucket)
{
    return directory->homes.of[bucket] != directory->wanted.homes.of[bucket] &&
           !wire_planning_has(&directory->wanted.planning, bucket);
}

void engine_obstacle_review(struct engine *engine, const struct wire_directory *directory)
{
    struct engine_obstacle *obstacle = &engine->obstacle;
    const uint32_t bucket = obstacle->bucket;
    const bool wanted =
        engine->leads && directory != NULL &&
        (bucket == KV_BUCKETS ? kv_group_set_has(directory->wanted.retired, engine->group)
                              : is_asked_for(directory, bucket));
    const bool queued =
        obstacle->kind == ENGINE_OBSTACLE_LOCK || obstacle->kind == ENGINE_OBSTACLE_COMMAND;
    if (!wanted || (queued && engine_queue_find(engine, key_of(obstacle)) == NULL)) {
        obstacle->kind = ENGINE_OBSTACLE_NONE;
    }
}

static bool lacks_vote(const struct engine_run *run, kv_group_set groups)
{
    bool lacks = false;
    for (uint32_t i = 0; i < run->signal_count && run->state == ENGINE_RUN_GRANTED; i++) {
        lacks =
            lacks || (!run->signals[i].present && kv_group_set_has(groups, run->signals[i].group));
    }
    return lacks;
}

struct engine_waiters engine_waiters(const struct engine *engine, kv_group_set groups)
{
    struct engine_waiters waiters = {0};
    const struct engine_run *run;
    TAILQ_FOREACH(run, &engine->waiting, link)
    {
        if (!lacks_vote(run, groups)) {
            continue;
        }
        if (waiters.count == 0) {
            const kv_slice key =
                run->place_count > 0 ? engine_place_key(run->places) : (kv_slice){0};
            waiters.oldest = run->body;
            waiters.key = key.size <= KV_KEY_BYTES_MAX ? key : (kv_slice){0};
        }
        waiters.count++;
    }
    return waiters;
}
