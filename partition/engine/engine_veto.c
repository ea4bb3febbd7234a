/* SPDX-License-Identifier: Apache-2.0 */
/* engine_veto: see the header. */
#include "partition/engine/engine_internal.h"

/* At the oracle it keeps its keys: finishing it removes pins, and later commands must find those
 * gone at every replica [placement.md, V4]. */
void engine_veto_footprint(struct engine *engine)
{
    struct machine_footprint *footprint = &engine->footprint;
    footprint->awaits = (kv_group_set){0}; /* [E12] a vetoed message awaits no vote */
    footprint->token = (kv_timestamp){0};
    footprint->elastic.fences = false;
    footprint->cuts = false;
    if (engine_borrowing_role(engine) != MACHINE_CALLS_OTHER) {
        footprint->calls = NULL;
    }
    if (!kv_group_equal(engine->group, KV_GROUP_ORACLE)) {
        footprint->count = 0;
    }
}

void engine_on_resolved(struct engine *engine, const struct engine_event *event)
{
    struct engine_run *run = engine_run_find(engine, event->id);
    if (run != NULL && run->veto.phase == ENGINE_VETO_WITHHELD) {
        run->veto = (struct engine_veto){ENGINE_VETO_RESOLVED, event->timestamp};
        run->retries = 0;
        engine_schedule(engine, run, engine->leads ? 0 : ENGINE_FOLLOWER_RETRY_US);
    }
    if (kv_timestamp_compare(event->cursor, engine->cursor) > 0) {
        engine->cursor = event->cursor;
    }
    engine_expected_prune(engine);
}
