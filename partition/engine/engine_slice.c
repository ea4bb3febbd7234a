/* SPDX-License-Identifier: Apache-2.0 */
/* engine_slice: see the header. */
#include "partition/engine/engine_slice.h"

static void put_off(struct engine *engine, struct engine_run *run)
{
    KV_ASSERT(run->state == ENGINE_RUN_GRANTED && !run->is_put_off && !run->is_ready);
    run->is_put_off = true;
    TAILQ_INSERT_TAIL(&engine->slice.put_off, run, ready);
}

/* [E13] Only its places, its lock or its fence keep later commands behind a run. Locks and refusals
 * have no effect worth waiting for. */
static bool may_wait(const struct engine_run *run)
{
    return (run->place_count > 0 || run->inside_count > 0 || run->fenced.fence != NULL) &&
           run->verdict == WIRE_VERDICT_OK && run->lock == NULL && !run->releases;
}

bool engine_slice_maybe_put_off(struct engine *engine, struct engine_run *run)
{
    if (!engine_slice_is_over(engine) || !may_wait(run)) {
        return false;
    }
    put_off(engine, run);
    return true;
}

void engine_slice_on_loaded(struct engine *engine, struct engine_run *run)
{
    if (run->state == ENGINE_RUN_GRANTED && engine_run_has_votes(run)) {
        put_off(engine, run);
    }
}

void engine_slice_resume(struct engine *engine)
{
    struct engine_run *run;
    while ((run = TAILQ_FIRST(&engine->slice.put_off)) != NULL && !engine_slice_is_over(engine)) {
        engine_slice_forget(engine, run);
        engine_run_maybe_finish(engine, run);
    }
}

void engine_slice_forget(struct engine *engine, struct engine_run *run)
{
    if (run->is_put_off) {
        run->is_put_off = false;
        TAILQ_REMOVE(&engine->slice.put_off, run, ready);
    }
}

void engine_slice_check(const struct engine *engine, uint32_t put_off_count)
{
    const struct engine_run *run;
    TAILQ_FOREACH(run, &engine->slice.put_off, ready)
    {
        KV_ASSERT(run->is_put_off && run->state == ENGINE_RUN_GRANTED);
        put_off_count--;
    }
    KV_ASSERT(put_off_count == 0);
}
