/* SPDX-License-Identifier: Apache-2.0 */
/* limits: in some worlds nodes keep few client sessions and little memory for snapshot views, so
 * that both are evicted. In some, a partition forgets each removal at once. The checks of the
 * history judge what clients see then. */
#include "partition/engine/engine.h"
#include "partition/kv/kv_dates.h"
#include "partition/kv/kv_views.h"
#include "tests/sim/node/world.h"

OS_WRAP(engine_new, struct engine *,
        (kv_group_id group, struct machine machine, uint32_t sessions_max),
        (group, machine, sessions_max))
{
    struct engine *engine =
        __real_engine_new(group, machine, sessions_max != 0 ? sessions_max : world.sessions_max);
    aging_limit(engine);
    return engine;
}

OS_WRAP(kv_views_open, uint64_t,
        (struct kv_views * views, const struct wire_command *command, struct machine_moment moment),
        (views, command, moment))
{
    views->bytes_max = world.view_bytes_max != 0 ? world.view_bytes_max : views->bytes_max;
    return __real_kv_views_open(views, command, moment);
}

OS_WRAP(kv_views_find, struct kv_view *,
        (struct kv_views * views, const struct wire_command *command), (views, command))
{
    struct kv_view *view = __real_kv_views_find(views, command);
    if (view == NULL && views->limit_drops > 0) {
        os_count(COUNT_VIEW_EVICTED);
    }
    return view;
}

OS_WRAP(kv_removals_add, void, (struct kv_removals * removals, kv_slice key, kv_timestamp at),
        (removals, key, at))
{
    __real_kv_removals_add(removals, key, at);
    for (uint32_t i = 0; world.forgets_removals && i < KV_REMOVALS_MAX; i++) {
        __real_kv_removals_add(removals, key, (kv_timestamp){0});
    }
}
