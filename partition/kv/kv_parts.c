/* SPDX-License-Identifier: Apache-2.0 */
/* kv_parts: see the header. */
#include "partition/kv/kv_parts.h"

#include "multicast/base/assert.h"
#include "partition/command/call.h"
#include "partition/kv/kv_fetch.h"
#include "partition/kv/kv_internal.h"

/* Return whether keys i - 1 and i have the same tag. */
static bool is_inside_tag(struct kv_run run, size_t i)
{
    return run.tags && i > 0 && i < run.count && wire_has_tag(run.keys[i]) &&
           kv_slice_equal(wire_tag_of(run.keys[i]), wire_tag_of(run.keys[i - 1]));
}

/* Return the size of the value of key i. The caller asks for the keys in order. */
static size_t value_bytes_of(struct kv_machine *machine, struct kv_run run, size_t i)
{
    struct kv_map_row row;
    if (i % KV_AWAITED_KEYS == 0) {
        struct kv_awaited awaited = {.machine = machine};
        for (size_t ahead = i; ahead < i + KV_AWAITED_KEYS && ahead < run.count; ahead++) {
            kv_await_key(&awaited, run.keys[ahead]);
        }
        kv_await_end(&awaited);
    }
    return store_get(machine->rows, run.keys[i], &row) ? row.value.size : 0;
}

static size_t count_within(struct kv_run run, struct kv_cut_limits limits)
{
    size_t count = 0;
    for (size_t weight = 0, values = 0; count < run.count; count++) {
        weight += run.keys[count].size + KV_PART_KEY_BYTES;
        if (count > 0 && (weight > limits.weight || values > limits.value_bytes)) {
            break;
        }
        values += limits.machine == NULL ? 0 : value_bytes_of(limits.machine, run, count);
    }
    return count;
}

/* [SP9] Cut before the tag; or after it, if nothing precedes it and it is small enough. */
static size_t count_sparing_tag(struct kv_run run, size_t count, struct kv_cut_limits limits)
{
    size_t before = count;
    while (is_inside_tag(run, before)) {
        before--;
    }
    if (before > 0) {
        return before;
    }
    size_t after = 0;
    size_t weight = 0;
    size_t values = 0;
    bool fits;
    do {
        values += limits.machine == NULL ? 0 : value_bytes_of(limits.machine, run, after);
        weight += run.keys[after++].size + KV_PART_KEY_BYTES;
        fits = weight <= limits.tag_weight && values <= KV_WHOLE_VALUE_BYTES;
    } while (fits && is_inside_tag(run, after));
    return fits ? after : count;
}

struct kv_cut kv_run_cut(struct kv_run run, struct kv_cut_limits limits)
{
    struct kv_cut cut = {.count = count_within(run, limits)};
    if (is_inside_tag(run, cut.count)) {
        cut.count = count_sparing_tag(run, cut.count, limits);
    }
    if (cut.count == run.count) {
        return cut;
    }
    /* A tag may get lower keys later, so the cut is at the tag itself. */
    cut.key = run.keys[cut.count];
    if (run.tags && wire_has_tag(cut.key) && !is_inside_tag(run, cut.count)) {
        cut.key = wire_tag_of(cut.key);
    }
    KV_ASSERT(cut.count > 0 && kv_slice_compare(run.keys[cut.count - 1], cut.key) < 0);
    return cut;
}
