/* SPDX-License-Identifier: Apache-2.0 */
/* engine_watch: what those may see who watch the machine's changes.
 *
 * Replicas execute commands on different keys in different orders, but they deliver them in the
 * same order. So changes are shown in the order of delivery, and only up to the first waiting
 * command that could change a watched key, because its changes must come before all later ones. Any
 * other waiting command, such as a LOCK, holds no watch back. [lock-waits-old.md, L9] */
#include "partition/engine/engine_internal.h"
#include "partition/engine/waits/engine_stuck.h"

static uint64_t index_of(const struct machine_watch *watch, uint64_t position)
{
    return position * wire_watch_places(watch->wants);
}

/* NULL: no waiting run concerns the watch. */
static const struct engine_run *first_obstacle(const struct engine *engine,
                                               const struct machine_watch *watch)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    const struct engine_run *run;
    /* Most watches have seen everything, and they are looked at in every turn of the node. */
    if (TAILQ_EMPTY(&engine->waiting) || watch->from >= index_of(watch, watch->last + 1)) {
        return NULL;
    }
    const struct wire_range range = wire_range_of_prefix(watch->prefix, room);
    TAILQ_FOREACH(run, &engine->waiting, link)
    {
        if (engine_run_may_change(run, range)) {
            return run;
        }
    }
    return NULL;
}

bool engine_changes(const struct engine *engine, uint64_t delivered, struct machine_watch *watch,
                    struct kv_buffer *ret_bytes, struct machine_changes *ret)
{
    if (engine->machine.ops->changes == NULL) {
        return false;
    }
    watch->first = engine->begun != 0 ? engine->begun : delivered + 1;
    watch->last = engine->begun != 0 ? engine->delivered : delivered;
    const struct engine_run *waits = first_obstacle(engine, watch);
    const bool loaded = waits != NULL && (engine->begun == 0 || waits->position < engine->begun);
    watch->recorded_end = waits != NULL ? waits->own_position : watch->last + 1;
    watch->finished = engine_finished(engine);
    if (waits != NULL) {
        watch->last = loaded ? watch->first - 1 : waits->position - 1;
    }
    if (watch->from == 0) {
        *ret = (struct machine_changes){.next = index_of(watch, watch->last + 1)};
        ret->first = ret->next;
        return !loaded; /* its change will have an index below this one */
    }
    if (watch->from < index_of(watch, 1)) {
        watch->from = index_of(watch, 1); /* whatever there is */
    }
    engine->machine.ops->changes(engine->machine.state, watch, ret_bytes, ret);
    return true;
}

kv_group_set engine_waiting_destinations(const struct engine *engine)
{
    kv_group_set groups = {0};
    const struct engine_run *run;
    TAILQ_FOREACH(run, &engine->waiting, link)
    {
        groups.bits |= run->destinations.bits;
    }
    return groups;
}
