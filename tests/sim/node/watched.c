/* SPDX-License-Identifier: Apache-2.0 */
/* watched: see the header. */
#include "tests/sim/node/watched.h"

#include "tests/sim/node/os.h"
#include "tests/sim/node/values.h"

void watched_note(struct watched *watched, uint32_t key, uint16_t value, const kv_change *change)
{
    watched->gap =
        watched->gap || change->kind == KV_CHANGE_GAP || watched->count[key] == WATCHED_CHANGES_MAX;
    if (change->kind == KV_CHANGE_GAP && watched->lost[change->group].to == 0) {
        watched->lost[change->group] = (struct kv_gap){change->index, change->first};
    }
    if (!watched->gap) {
        const uint32_t at = watched->count[key]++;
        watched->values[key][at] = value;
        watched->places[key][at] = (kv_watch_position){change->group, change->index};
    }
}

void watched_end(struct watched *watched, const kv_watch_position *positions, uint32_t count)
{
    for (uint32_t i = 0; i < count && !watched->gap; i++) {
        watched->next[positions[i].group] = positions[i].index;
    }
}

/* A listing hides an expired value, before the change that removes it. */
static bool is_same(const struct watched *one, uint32_t key, uint32_t i, uint16_t value)
{
    return one->values[key][i] == value ||
           (i == 0 && one->values[key][0] == 0 && values_has_date(value));
}

static bool has_passed(const struct watched *watched, kv_watch_position place)
{
    return place.index < watched->next[place.group];
}

static bool has_lost(const struct watched *watched, kv_watch_position place)
{
    const struct kv_gap gap = watched->lost[place.group];
    return gap.from <= place.index && place.index < gap.to;
}

/* [WS3] A gap waits for other partitions, so their changes of a key can come before the gap that
 * names its earlier ones. A watch may lack exactly the changes that its gaps name. */
static bool agrees_from(const struct watched *one, const struct watched *all, uint32_t key,
                        uint32_t at)
{
    for (uint32_t i = 0; i < one->count[key];) {
        if (at == all->count[key]) {
            return all->gap;
        }
        if (has_lost(all, one->places[key][i])) {
            i++;
        } else if (i > 0 && has_lost(one, all->places[key][at])) {
            at++;
        } else if (is_same(one, key, i, all->values[key][at])) {
            i++;
            at++;
        } else {
            return false;
        }
    }
    return at == all->count[key] || !has_passed(one, all->places[key][at]);
}

/* Both watches are judged up to their first gaps. */
static bool is_part_of(const struct watched *one, const struct watched *all, uint32_t key)
{
    const uint16_t listed = one->values[key][0];
    bool may_follow_gap = all->gap;
    for (uint32_t at = 0; at < all->count[key]; at++) {
        if (agrees_from(one, all, key, at)) {
            return true;
        }
        may_follow_gap = may_follow_gap && (listed == 0 || all->values[key][at] != listed);
    }
    return may_follow_gap;
}

void watched_check(const struct watched *watches, uint32_t count)
{
    const struct watched *all = &watches[0];
    for (const struct watched *one = all + 1; one < all + count; one++) {
        for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
            if (one->count[key] > 0 && !is_part_of(one, all, key)) {
                os_fail("watch", "the changes of key %u do not continue its listed value %u", key,
                        one->values[key][0]);
            }
        }
    }
}
