/* SPDX-License-Identifier: Apache-2.0 */
/* kv_barriers: see the header. */
#include "partition/kv/kv_barriers.h"

#include <string.h>

#include "partition/command/footprint.h"

static const struct wire_barrier *kept_of(const struct kv_barriers *barriers)
{
    return (const struct wire_barrier *)(const void *)barriers->kept.data;
}

static size_t count_of(const struct kv_barriers *barriers)
{
    return barriers->kept.size / sizeof(struct wire_barrier);
}

/* [placement.md, P10] Whatever changes the place of a key also goes to the oracle. */
kv_group_set kv_barriers_partners(kv_group_id group, kv_group_set destinations, kv_slice body,
                                  struct wire_command *scratch)
{
    const kv_group_set others = {destinations.bits & ~kv_group_set_of(KV_GROUP_ORACLE).bits &
                                 ~kv_group_set_of(group).bits};
    const bool may_pass_keys = others.bits != 0 &&
                               kv_group_set_has(destinations, KV_GROUP_ORACLE) &&
                               !kv_group_equal(group, KV_GROUP_ORACLE) &&
                               wire_command_decode(body, scratch) == STATUS_OK &&
                               (wire_op_is_access(scratch->op) || wire_op_is_per_key(scratch->op) ||
                                scratch->op == WIRE_OP_HANDOVER);
    return may_pass_keys ? others : (kv_group_set){0};
}

static void drop_older_half(struct kv_barriers *barriers)
{
    const struct wire_barrier *last = &kept_of(barriers)[KV_BARRIERS_MAX / 2 - 1];
    barriers->floor = last->timestamp;
    barriers->floor_index = wire_barrier_end(last);
    barriers->kept.size /= 2;
    memcpy(barriers->kept.data, last + 1, barriers->kept.size);
}

void kv_barriers_deliver(struct kv_barriers *barriers, struct kv_barriers_place place,
                         kv_timestamp before, kv_group_set partners)
{
    if (place.position != barriers->delivered + 1) { /* resumed from a checkpoint or snapshot */
        kv_buffer_clear(&barriers->kept);
        barriers->floor = before;
        barriers->floor_index = 0; /* the machine reports that gap */
    }
    barriers->delivered = place.position;
    if (partners.bits == 0) {
        return;
    }
    if (count_of(barriers) == KV_BARRIERS_MAX) {
        drop_older_half(barriers);
    }
    const struct wire_barrier barrier = {wire_watch_index(place.position), place.timestamp,
                                         partners};
    kv_buffer_append(&barriers->kept, &barrier, sizeof barrier);
}

/* Count the barriers that end at or before this index. */
static size_t count_before(const struct kv_barriers *barriers, uint64_t index)
{
    size_t low = 0;
    for (size_t high = count_of(barriers); low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (wire_barrier_end(&kept_of(barriers)[middle]) <= index) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Append the last barrier with each other group, among the first `count`. A watch that begins after
 * them may read that group from before them. */
static void append_past(const struct kv_barriers *barriers, size_t count, kv_timestamp passed,
                        struct kv_buffer *ret)
{
    const struct wire_barrier *kept = kept_of(barriers);
    size_t chosen[KV_GROUPS_MAX];
    uint32_t chosen_count = 0;
    uint64_t partners = 0;
    for (size_t i = count; i > 0 && kv_timestamp_compare(kept[i - 1].timestamp, passed) > 0; i--) {
        if ((kept[i - 1].partners.bits & ~partners) != 0) {
            partners |= kept[i - 1].partners.bits;
            chosen[chosen_count++] = i - 1;
        }
    }
    while (chosen_count > 0) {
        wire_barriers_append(ret, &kept[chosen[--chosen_count]]);
    }
}

static void end_answer_at(const struct kv_barriers_answer *answer, uint64_t index)
{
    kv_slice rest = kv_buffer_slice(answer->changes);
    struct wire_change change;
    size_t cut = rest.size;
    while (wire_changes_take(&rest, &change) && change.index < index) {
        cut = rest.size;
    }
    answer->changes->size -= cut;
    answer->found->next = index;
    answer->found->more = true;
}

void kv_barriers_read(const struct kv_barriers *barriers, struct kv_barriers_place now,
                      const struct kv_barriers_answer *answer, struct kv_buffer *ret)
{
    const struct kv_barriers none = {.floor = now.timestamp};
    const struct kv_barriers *known = barriers->delivered == now.position ? barriers : &none;
    struct machine_changes *found = answer->found;
    const uint64_t from = answer->from == 0 ? found->next : answer->from;
    const bool lacks_floor = kv_timestamp_compare(answer->passed, known->floor) < 0;
    if (lacks_floor && answer->from != 0 && from < known->floor_index) {
        const uint64_t first =
            found->first > known->floor_index ? found->first : known->floor_index;
        *found = (struct machine_changes){.gap = true, .first = first, .next = first};
        kv_buffer_clear(answer->changes);
    }
    if (found->gap || kv_timestamp_compare(answer->passed, now.timestamp) >= 0) {
        return;
    }
    if (lacks_floor) {
        wire_barriers_append(ret, &(struct wire_barrier){.timestamp = known->floor});
    }
    const size_t begin = count_before(known, from);
    append_past(known, begin, answer->passed, ret);
    for (size_t i = begin; i < count_of(known); i++) {
        const struct wire_barrier *barrier = &kept_of(known)[i];
        /* The answer may end among the changes of the barrier's own command. */
        if (barrier->index >= found->next ||
            (wire_barrier_end(barrier) > found->next && answer->changes->size == 0)) {
            return;
        }
        if (i - begin == WIRE_WATCH_BARRIERS_MAX) {
            end_answer_at(answer, barrier->index);
            return;
        }
        if (kv_timestamp_compare(barrier->timestamp, answer->passed) > 0) {
            wire_barriers_append(ret, barrier);
        }
    }
    /* The timestamps of an answer must increase. */
    const size_t count = count_of(known);
    const kv_timestamp last = count > 0 ? kept_of(known)[count - 1].timestamp : known->floor;
    if (answer->tells_cursor && kv_timestamp_compare(now.timestamp, last) > 0) {
        wire_barriers_append(ret, &(struct wire_barrier){.timestamp = now.timestamp});
    }
}

void kv_barriers_close(struct kv_barriers *barriers)
{
    kv_buffer_close(&barriers->kept);
}
