/* SPDX-License-Identifier: Apache-2.0 */
/* engine_slice: bounds the effect of one step. [docs/internals/slices.md]
 *
 * A command that could execute after the step's allowance is used up keeps its places, and waits in
 * jobs.wanting for a later step. To everyone else it is like a command whose last vote comes late.
 * So neither answers nor state depend on where slices end, and a checkpoint saves it as it saves
 * any other run. A read that has waited goes back to the driver instead, which limits reads. */
#ifndef PARTITION_ENGINE_ENGINE_SLICE_H
#define PARTITION_ENGINE_ENGINE_SLICE_H

#include "partition/engine/engine.h"

/* A run and each of its places cost this work, and take about this memory. */
#define ENGINE_PLACE_WORK  64
#define ENGINE_PLACE_BYTES 256

struct engine_slice {
    const struct engine_allowance *allowance; /* of the running step; NULL: no limit */
    uint64_t run_work;                        /* work of all runs that have been finished */
    uint64_t reported;                        /* engine_work after the last step */
    uint64_t queued_bytes; /* memory of the runs that have come since jobs.wanting was empty */
};

#endif
