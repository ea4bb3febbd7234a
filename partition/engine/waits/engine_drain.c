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

void engine_drain_on_gate(struct engine *engine)
{
    struct engine_run *read;
    TAILQ_FOREACH(read, &engine->scans, link)
    {
        if (oldest_batch(engine, &read->view, (kv_slice){0}) == NULL) {
            read->drains_since = (kv_instant){0}; /* The read waits for something else. */
        } else if (read->drains_since.us == 0 && read->position <= engine->gate.position) {
            read->drains_since = engine->now;
        }
    }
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
    if (read->drains_since.us == 0) {
        return;
    }
    const uint64_t drained_us = engine->now.us - read->drains_since.us;
    if (read->view.repeats || has_more) {
        const uint64_t kept_us = read->view.repeats
                                     ? KEPT_US_MIN + KEPT_TIMES * drained_us
                                     : engine_exchanges_us(engine) + drained_us / PAGES_PART;
        drain->until = kv_instant_add(engine->now, MIN(kept_us, KEPT_US_MAX));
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

bool engine_drains_tag(const struct engine *engine, kv_slice tag, uint64_t *ret_others_us)
{
    const struct engine_drain *drain = &engine->drain;
    const struct machine_view kept = {.from = kv_slice_of(drain->from, drain->from_size),
                                      .to = kv_slice_of(drain->to, drain->to_size)};
    const struct engine_run *read;
    uint64_t least_us = UINT64_MAX;
    if (!kv_instant_reached(drain->until, engine->now) && engine_view_shows_tag(&kept, tag)) {
        least_us = engine_exchanges_us(engine); /* A gate is enough for quicker tags. */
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
