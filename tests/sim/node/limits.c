/* SPDX-License-Identifier: Apache-2.0 */
/* limits: see the header. */
#include "tests/sim/node/limits.h"

#include "partition/engine/engine.h"
#include "partition/kv/kv_dates.h"
#include "partition/kv/kv_views.h"
#include "tests/sim/node/sizes_of_partition.h"
#include "tests/sim/node/world.h"

struct sizes_of_partition sizes_of_partition;

/* A step reads so many bytes of values; 0: as in the product. */
static uint64_t read_bytes;
static bool keeps_few_changes;

void limits_begin(void)
{
    sizes_of_partition = sizes_of_real_partition;
}

/* The older half of the barriers goes at once, so their number is even. */
void limits_draw(void)
{
    struct sizes_of_partition *sizes = &sizes_of_partition;
    uint32_t *const small[] = {&sizes->answer_barriers, &sizes->looked_changes,
                               &sizes->moved_keys,      &sizes->left_keys,
                               &sizes->counted_rows,    &sizes->expires,
                               &sizes->copy_bytes,      &sizes->whole_value_bytes,
                               &sizes->batch_orders,    &sizes->bundle_old_bytes};
    for (size_t i = 0; i < sizeof small / sizeof small[0]; i++) {
        *small[i] = os_one_in(2) ? (uint32_t)os_between(1, 3) : *small[i];
    }
    sizes->barriers = os_one_in(2) ? 2 * (uint32_t)os_spread(2, 32) : sizes->barriers;
    read_bytes = os_one_in(2) ? os_between(1, 12) : 0;
    keeps_few_changes = os_one_in(2);
}

bool limits_divide_tags(void)
{
    return sizes_of_partition.whole_value_bytes < sizes_of_real_partition.whole_value_bytes;
}

void limits_apply(const struct machine *machine)
{
    if (read_bytes != 0) {
        kv_machine_set_read_bytes(machine, read_bytes);
    }
}

OS_WRAP(kv_machine_limit_changes, void, (const struct machine *machine, uint64_t bytes),
        (machine, bytes))
{
    __real_kv_machine_limit_changes(machine, keeps_few_changes ? KV_CHANGES_BYTES_MIN : bytes);
}

OS_WRAP(kv_machine_is_heavy_bundle, bool, (const struct machine *machine), (machine))
{
    const bool is_heavy = __real_kv_machine_is_heavy_bundle(machine);
    if (is_heavy) {
        os_count(COUNT_HEAVY_BUNDLES);
    }
    return is_heavy;
}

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
