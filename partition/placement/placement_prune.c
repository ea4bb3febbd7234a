/* SPDX-License-Identifier: Apache-2.0 */
/* placement_prune: see the header. */
#include "partition/placement/placement_prune.h"

#include "multicast/base/assert.h"
#include "partition/placement/placement.h"

void placement_prune_clear(struct placement_prune *prune)
{
    kv_buffer_close(&prune->next);
    kv_buffer_close(&prune->body);
    *prune = (struct placement_prune){.rows = prune->rows};
}

uint64_t placement_prune_rows(const struct placement_prune *prune,
                              const struct wire_command *command)
{
    if (command->op == WIRE_OP_TAGS && command->form != WIRE_TAGS_IN_STEPS) {
        return UINT64_MAX;
    }
    return prune->rows > 0 ? prune->rows : PLACEMENT_PRUNE_ROWS;
}

bool placement_prune_find(struct placement_prune *prune, const struct wire_homes *homes,
                          struct store *store, struct kv_map_row *ret)
{
    if (!homes->tags || prune->is_done) {
        return false;
    }
    /* A search from the first key would walk over the tombstones of all earlier steps. */
    struct store_cursor cursor;
    store_seek(store, prune->next.size == 0 ? kv_slice_of_text("{") : kv_buffer_slice(&prune->next),
               &cursor);
    if (!placement_next_tagged(&cursor, ret) || !store_read(store, ret) ||
        store_status(store) != STATUS_OK) {
        prune->is_done = true;
        return false;
    }
    KV_ASSERT(placement_is_outdated(homes, ret->key));
    kv_buffer_clear(&prune->next);
    kv_buffer_append(&prune->next, ret->key.data, ret->key.size);
    ret->key = kv_buffer_slice(&prune->next);
    return true;
}

/* [TG6] TAGS writes this variable, so no replica runs a PRUNE before the TAGS that precedes it. */
void placement_prune_footprint(struct machine_footprint *ret)
{
    machine_footprint_clear(ret);
    ret->answers = true;
    placement_take_births(false, ret);
}

kv_instant placement_prune_drive(struct placement_prune *prune, kv_group_id group, kv_instant now,
                                 struct wire_command *scratch, struct machine_maintenance *ret)
{
    KV_ASSERT(!prune->is_done);
    if (placement_pace_waits(&prune->pace, now, PLACEMENT_PAUSE_USUAL)) {
        return prune->pace.until;
    }
    wire_command_begin(scratch, WIRE_OP_PRUNE);
    kv_buffer_clear(&prune->body);
    wire_command_encode(scratch, &prune->body);
    ret->body = kv_buffer_slice(&prune->body);
    ret->destinations = kv_group_set_of(group);
    return placement_pace_begin(&prune->pace, ret->number, now);
}
