/* SPDX-License-Identifier: Apache-2.0 */
/* reserved: see the header. */
#include "client/format/reserved.h"

#include <string.h>

#include "client/collections/names.h"

struct wire_range format_reserved_range(void)
{
    return (struct wire_range){REDIS_OWN_KEY(""),
                               kv_slice_of(REDIS_OWN_END, sizeof REDIS_OWN_END - 1)};
}

struct wire_range format_with_reserved(struct wire_range range)
{
    const struct wire_range reserved = format_reserved_range();
    if (kv_slice_compare(reserved.from, range.from) < 0) {
        range.from = reserved.from;
    }
    if (range.to.size > 0 && kv_slice_compare(reserved.to, range.to) > 0) {
        range.to = reserved.to;
    }
    return range;
}

struct wire_range format_hidden_range(bool all)
{
    return all ? (struct wire_range){REDIS_OWN_KEY("I"), REDIS_OWN_KEY("J")}
               : format_reserved_range();
}

bool format_is_receipt(kv_bytes key)
{
    return wire_range_has(format_hidden_range(/* all */ true), format_slice(key));
}

static bool steps_name_receipt(const kv_step *steps, uint32_t count)
{
    bool names = false;
    for (uint32_t i = 0; i < count && !names; i++) {
        names = format_is_receipt(steps[i].key);
    }
    return names;
}

bool format_names_receipt(const kv_op *op)
{
    bool names = format_is_receipt(op->key) || steps_name_receipt(op->guards, op->guard_count) ||
                 steps_name_receipt(op->steps, op->step_count) ||
                 steps_name_receipt(op->otherwise, op->otherwise_count);
    for (uint32_t i = 0; i < op->count && !names; i++) {
        names = format_is_receipt(op->keys[i]);
    }
    return names;
}

bool format_hides_change(const kv_change *change, bool all)
{
    return change->kind != KV_CHANGE_GAP &&
           wire_range_has(format_hidden_range(all), format_slice(change->key));
}

bool format_hides_commit_change(const kv_commit_change *change, bool all)
{
    const struct wire_range range = {format_slice(change->key), format_slice(change->to)};
    return change->kind == KV_COMMIT_DELETED_RANGE
               ? wire_range_is_within(range, format_hidden_range(all))
               : wire_range_has(format_hidden_range(all), range.from);
}

bool format_skips_reserved(kv_bytes from)
{
    const kv_slice prefix = format_reserved_range().from;
    if (from.size == 0) {
        return true;
    }
    const size_t common = from.size < prefix.size ? from.size : prefix.size;
    return memcmp(from.data, prefix.data, common) < 0;
}

struct wire_range format_below(struct wire_range hidden, struct wire_range range)
{
    return wire_range_common(range, (struct wire_range){.to = hidden.from});
}

struct wire_range format_above(struct wire_range hidden, struct wire_range range)
{
    return wire_range_common(range, (struct wire_range){.from = hidden.to});
}

uint32_t format_split_range_delete(const kv_step *step, kv_step ret[2])
{
    const struct wire_range range = {format_slice(step->key), format_slice(step->value)};
    const bool is_everything = range.from.size == 0 && range.to.size == 0;
    const struct wire_range hidden =
        format_hidden_range(is_everything || !format_skips_reserved(step->key));
    ret[0] = *step;
    if (kv_slice_compare(range.from, hidden.from) >= 0) {
        return 1;
    }
    ret[0].value = format_bytes(format_below(hidden, range).to);
    const struct wire_range above = format_above(hidden, range);
    if (wire_range_is_empty(above)) {
        return 1;
    }
    ret[1] = kv_step_of(KV_STEP_DELETE_RANGE, format_bytes(above.from), format_bytes(above.to));
    return 2;
}
