/* SPDX-License-Identifier: Apache-2.0 */
/* engine_slice: bounds the effect of one step. [docs/internals/execution.md]
 *
 * A command that could execute after the step's allowance is used up keeps its places, and waits in
 * slice.put_off for a later step. To everyone else it is like a command whose last vote comes late.
 * So neither answers nor state depend on where slices end, and a checkpoint saves it as it saves
 * any other run. A read that has waited goes back to the driver instead, which limits reads. */
#ifndef PARTITION_ENGINE_ENGINE_SLICE_H
#define PARTITION_ENGINE_ENGINE_SLICE_H

#include "partition/engine/engine_internal.h"

/* Return all work so far, except for answers. A machine's first store holds its values. */
static inline uint64_t engine_work(const struct engine *engine)
{
    return store_work_bytes(engine->stores[0].store) + engine->slice.run_work;
}

/* [E13] A step exceeds its allowance by at most one command. */
static inline bool engine_slice_is_over(const struct engine *engine)
{
    const struct engine_slice *slice = &engine->slice;
    return slice->allowance != NULL &&
           (int64_t)(engine_work(engine) - slice->reported + engine->effects->bytes.size) >=
               slice->allowance->work;
}

/* Return whether a read that has waited is answered, and not given back. */
static inline bool engine_slice_takes_answers(const struct engine *engine)
{
    return engine->slice.allowance == NULL ||
           (int64_t)engine->effects->bytes.size < engine->slice.allowance->answer_bytes;
}

/* The run has its votes. True: it waits for the next slice. False: execute it now. */
bool engine_slice_maybe_put_off(struct engine *engine, struct engine_run *run);

/* A loaded run that has its votes goes on with the next step. */
void engine_slice_on_loaded(struct engine *engine, struct engine_run *run);

/* Execute the runs that were put off, as far as the allowance goes. */
void engine_slice_resume(struct engine *engine);

/* Call this before a run is freed. */
void engine_slice_forget(struct engine *engine, struct engine_run *run);

/* Assert that the list has exactly this many runs. */
void engine_slice_check(const struct engine *engine, uint32_t put_off_count);

#endif
