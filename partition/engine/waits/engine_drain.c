/* SPDX-License-Identifier: Apache-2.0 */
/* engine_drain: see the header. */
#include <string.h>
#include <sys/param.h>

#include "partition/engine/engine_internal.h"

/* [DR3] Another partition may need as long again to drain, and first waits for its next gate. The
 * limit is that of a snapshot's pause. */
#define KEPT_TIMES  2
#define KEPT_US_MIN 250000
#define KEPT_US_MAX 5000000

/* [DR4] Further pages may cost the calls this part of the time that the draining took. */
#define PAGES_PART 4

/* [DR5] A tag is remembered after a batch of this length, for this many times that length. */
#define SLOW_BATCH_US 1000000
#define SLOW_TIMES    3

/* Return the running batch in the view that began first, or NULL. The tag `except` is left out. */
static const struct engine_batch *oldest_batch(const struct engine *engine,
                                               const struct machine_view *view, kv_slice except)
{
    const struct engine_batch *batch = TAILQ_FIRST(&engine->batches.active);
    while (batch != NULL && (!engine_view_shows_tag(view, engine_tag_name(batch->tag)) ||
                             kv_slice_equal(engine_tag_name(batch->tag), except))) {
        batch = TAILQ_NEXT(batch, of_active);
    }
    return batch;
}

static bool waits_for_borrowing(const struct engine *engine, const struct machine_view *view)
{
    const struct wire_range range = {view->from, view->to};
    const struct engine_run *run = TAILQ_FIRST(&engine->waiting);
    while (run != NULL && !(engine_run_is_borrowing(run) && engine_run_may_change(run, range))) {
        run = TAILQ_NEXT(run, link);
    }
    return run != NULL && !engine_scan_is_stuck(engine, view);
}

void engine_drain_on_gate(struct engine *engine)
{
    struct engine_run *read;
    TAILQ_FOREACH(read, &engine->scans, link)
    {
        const struct engine_batch *batch = oldest_batch(engine, &read->view, (kv_slice){0});
        const bool had_gate = read->position <= engine->gate.position;
        if ((batch != NULL && engine->now.us - batch->since.us >= engine_stuck_loan_us(engine)) ||
            !waits_for_borrowing(engine, &read->view)) {
            read->repels_since = (kv_instant){0};
        } else if (read->repels_since.us == 0 && had_gate) {
            read->repels_since = engine->now;
        }
        if (batch == NULL && read->repels_since.us == 0) {
            read->drains_since = (kv_instant){0}; /* The read waits for something else. */
        } else if (batch != NULL && read->drains_since.us == 0 && had_gate) {
            read->drains_since = engine->now;
        }
    }
}

static uint64_t elapsed_us(const struct engine *engine, kv_instant since)
{
    return since.us == 0 ? 0 : engine->now.us - since.us;
}

static size_t keep_bound(uint8_t ret[KV_KEY_BYTES_MAX], kv_slice bound)
{
    KV_ASSERT(bound.size <= KV_KEY_BYTES_MAX);
    if (bound.size > 0) {
        memcpy(ret, bound.data, bound.size);
    }
    return bound.size;
}

static void wake_closer(struct engine *engine)
{
    engine->drain.has_ended = true;
    engine->batches.at.us = 0;
}

void engine_drain_on_answer(struct engine *engine, const struct engine_run *read, bool has_more)
{
    struct engine_drain *drain = &engine->drain;
    if (read->drains_since.us == 0 && read->repels_since.us == 0) {
        return;
    }
    const uint64_t drained_us =
        MAX(elapsed_us(engine, read->drains_since), elapsed_us(engine, read->repels_since));
    if (read->view.repeats || has_more) {
        const uint64_t kept_us = read->view.repeats
                                     ? KEPT_US_MIN + KEPT_TIMES * drained_us
                                     : engine_exchanges_us(engine) + drained_us / PAGES_PART;
        drain->until = kv_instant_add(engine->now, MIN(kept_us, KEPT_US_MAX));
        drain->holds_borrowing = read->repels_since.us != 0;
        drain->from_size = keep_bound(drain->from, read->view.from);
        drain->to_size = keep_bound(drain->to, read->view.to);
    }
    wake_closer(engine);
}

void engine_drain_end(struct engine *engine)
{
    if (!kv_instant_reached(engine->drain.until, engine->now)) {
        engine->drain.until = engine->now;
        wake_closer(engine);
    }
}

void engine_drain_for_cut(struct engine *engine, kv_instant until)
{
    if (until.us != engine->drain.cut_until.us) {
        engine->drain.cut_until = until;
        wake_closer(engine);
    }
}

void engine_drain_note_end(struct engine *engine, const struct engine_batch *batch)
{
    const uint64_t took_us = engine->now.us - batch->since.us;
    if (took_us >= SLOW_BATCH_US) {
        const kv_slice tag = engine_tag_name(batch->tag);
        const uint64_t hash = engine_hash(tag.data, tag.size);
        engine->drain.slow_tags[hash % ENGINE_SLOW_TAGS_MAX] =
            (struct engine_slow_tag){hash, kv_instant_add(engine->now, SLOW_TIMES * took_us)};
    }
}

bool engine_drain_was_slow(const struct engine *engine, kv_slice tag, kv_instant now)
{
    const uint64_t hash = engine_hash(tag.data, tag.size);
    const struct engine_slow_tag *slow = &engine->drain.slow_tags[hash % ENGINE_SLOW_TAGS_MAX];
    return slow->hash == hash && !kv_instant_reached(slow->until, now);
}

bool engine_drains_for_cut(const struct engine *engine)
{
    return !kv_instant_reached(engine->drain.cut_until, engine->now);
}

bool engine_drains_tag(const struct engine *engine, kv_slice tag, uint64_t *ret_others_us)
{
    const struct engine_drain *drain = &engine->drain;
    const struct machine_view kept = {.from = kv_slice_of(drain->from, drain->from_size),
                                      .to = kv_slice_of(drain->to, drain->to_size)};
    const struct engine_run *read;
    uint64_t least_us = UINT64_MAX;
    if (engine_drains_for_cut(engine)) {
        least_us = (uint64_t)MACHINE_DRAIN_BATCHES * ENGINE_CUT_SLOW_US; /* Quicker tags go on. */
    }
    if (!kv_instant_reached(drain->until, engine->now) && engine_view_shows_tag(&kept, tag)) {
        least_us = MIN(least_us, engine_exchanges_us(engine)); /* A gate does for quicker tags. */
    }
    TAILQ_FOREACH(read, &engine->scans, link)
    {
        if (read->drains_since.us != 0 && engine_view_shows_tag(&read->view, tag)) {
            const struct engine_batch *other = oldest_batch(engine, &read->view, tag);
            least_us = MIN(least_us, other == NULL ? 0 : engine->now.us - other->since.us);
        }
    }
    if (least_us == UINT64_MAX) {
        return false;
    }
    *ret_others_us = least_us;
    return true;
}

static bool writes_within(const struct machine_footprint *footprint, struct wire_range range)
{
    bool writes = false;
    for (uint32_t i = 0; i < footprint->count && !writes; i++) {
        const struct machine_variable *variable = &footprint->variables[i];
        writes =
            variable->key.size == MACHINE_TAG_VARIABLE_BYTES
                ? engine_view_shows_tag(&(struct machine_view){.from = range.from, .to = range.to},
                                        footprint->calls->tag)
                : variable->write && wire_range_has(range, variable->key);
    }
    return writes;
}

bool engine_has_draining_read(const struct engine *engine)
{
    return !TAILQ_EMPTY(&engine->scans) ||
           (engine->drain.holds_borrowing && !kv_instant_reached(engine->drain.until, engine->now));
}

bool engine_drains_borrowing(const struct engine *engine)
{
    const struct engine_drain *drain = &engine->drain;
    const struct wire_range kept = {kv_slice_of(drain->from, drain->from_size),
                                    kv_slice_of(drain->to, drain->to_size)};
    const struct engine_run *read;
    if (engine_borrowing_role(engine) == MACHINE_CALLS_OTHER) {
        return false;
    }
    TAILQ_FOREACH(read, &engine->scans, link)
    {
        const struct wire_range range = {read->view.from, read->view.to};
        if (read->repels_since.us != 0 && writes_within(&engine->footprint, range)) {
            return true;
        }
    }
    return drain->holds_borrowing && !kv_instant_reached(drain->until, engine->now) &&
           writes_within(&engine->footprint, kept);
}
