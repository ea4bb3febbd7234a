/* SPDX-License-Identifier: Apache-2.0 */
/* placement_tags: what oracle and partitions have in common about TAGS. */
#include "partition/placement/placement.h"

void placement_tags(const struct machine_context *context, struct machine_footprint *ret)
{
    machine_footprint_clear(ret);
    ret->elastic = (struct machine_elastic){.fences = true, .bucket = KV_BUCKETS};
    ret->awaits = context->destinations; /* a group awaits its own decision too */
    ret->tells = kv_group_set_without(context->destinations, context->group);
    ret->answers = kv_group_equal(context->group, KV_GROUP_ORACLE);
    placement_take_births(true, ret);
}

enum wire_verdict placement_first_no(const struct machine_vote *votes, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (votes[i].verdict != WIRE_VERDICT_OK) {
            return wire_is_verdict(votes[i].verdict) ? votes[i].verdict : WIRE_VERDICT_UNSUPPORTED;
        }
    }
    return WIRE_VERDICT_OK;
}

bool placement_next_tagged(struct store_cursor *cursor, struct kv_map_row *ret)
{
    while (store_next_stat(cursor, ret) && ret->key.data[0] == '{') {
        if (wire_has_tag(ret->key)) {
            return true;
        }
    }
    return false;
}
