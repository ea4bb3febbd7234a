/* SPDX-License-Identifier: Apache-2.0 */
/* balance_room: foresees how full a migration makes its targets.
 * [docs/internals/protocol/balance.md, BA7] */
#include <sys/param.h>

#include "client/balance/balance.h"

/* Pages are at least half full. What a checkpoint has beyond that is history, or has been deleted
 * since, and so does not move. */
#define STORED_TIMES_MAX 2

/* A partition is taken to have at most this much that its last checkpoint lacks. */
#define UNWRITTEN_BYTES_MAX (1024.0 * 1024 * 1024)

void balance_send_home(const struct wire_wanted *next, double placed[KV_GROUPS_MAX])
{
    const kv_group_set serving = balance_serving(next);
    double sum = 0;
    for (kv_group_set left = next->retired; left.bits != 0;) {
        const kv_group_id group = kv_group_set_take(&left);
        sum += placed[group.value];
        placed[group.value] = 0;
    }
    for (kv_group_set left = serving; left.bits != 0;) {
        placed[kv_group_set_take(&left).value] += sum / kv_group_set_count(serving);
    }
}

void balance_project(const struct balance_facts *facts, const struct wire_homes *homes,
                     const struct wire_wanted *next, double ret_buckets[KV_BUCKETS],
                     double ret_groups[KV_GROUPS_MAX])
{
    double weighed[KV_GROUPS_MAX] = {0};
    double times[KV_GROUPS_MAX];
    double placed[KV_GROUPS_MAX];
    for (uint32_t slot = 0; slot < WIRE_WEIGHT_SLOTS; slot++) {
        weighed[wire_weight_group(homes, slot)] += (double)facts->weights.of[slot].bytes;
    }
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        const double used = MAX(weighed[group], (double)facts->sizes[group].used_bytes);
        times[group] = MIN(used / MAX(weighed[group], 1), STORED_TIMES_MAX);
        placed[group] = (double)facts->weights.of[KV_BUCKETS + group].bytes * times[group];
        ret_groups[group] = used - placed[group];
    }
    balance_send_home(next, placed);
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        ret_groups[group] += placed[group];
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const uint8_t home = homes->of[bucket];
        ret_buckets[bucket] = (double)facts->weights.of[bucket].bytes * times[home];
        ret_groups[home] -= ret_buckets[bucket];
        ret_groups[next->homes.of[bucket]] += ret_buckets[bucket];
    }
}

uint64_t balance_limit(const struct balance_size sizes[KV_GROUPS_MAX], uint32_t group)
{
    uint64_t lowest = 0;
    for (uint32_t other = 0; other < KV_GROUPS_MAX; other++) {
        const uint64_t limit = sizes[other].limit_bytes;
        lowest = limit != 0 && (lowest == 0 || limit < lowest) ? limit : lowest;
    }
    return sizes[group].limit_bytes != 0 ? sizes[group].limit_bytes : lowest;
}

bool balance_may_fill(const struct balance_size sizes[KV_GROUPS_MAX],
                      const struct wire_directory *map, const struct wire_homes *next)
{
    kv_group_set sources[KV_GROUPS_MAX] = {0};
    bool gains[KV_GROUPS_MAX] = {false};
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const uint8_t to = next->of[bucket];
        sources[to].bits |= kv_group_set_of((kv_group_id){map->homes.of[bucket]}).bits;
        gains[to] |= to != map->wanted.homes.of[bucket];
    }
    for (uint16_t group = 1; group < KV_GROUPS_MAX; group++) {
        const double limit = (double)balance_limit(sizes, group);
        kv_group_set left = {sources[group].bits | kv_group_set_of((kv_group_id){group}).bits};
        double most = 0;
        while (left.bits != 0) {
            most += (double)sizes[kv_group_set_take(&left).value].used_bytes + UNWRITTEN_BYTES_MAX;
        }
        if (gains[group] && limit > 0 && most >= BALANCE_FULL_SHARE * limit) {
            return true;
        }
    }
    return false;
}

struct balance_fill balance_fullest(const struct balance_facts *facts,
                                    const struct wire_directory *map,
                                    const struct wire_wanted *next)
{
    double buckets[KV_BUCKETS];
    double before[KV_GROUPS_MAX];
    double after[KV_GROUPS_MAX];
    struct balance_fill fullest = {0};
    balance_project(facts, &map->homes, &map->wanted, buckets, before);
    balance_project(facts, &map->homes, next, buckets, after);
    for (uint32_t group = 1; group < KV_GROUPS_MAX; group++) {
        const double limit = (double)balance_limit(facts->sizes, group);
        const bool grows = after[group] >= before[group] + 1;
        if (limit > 0 && grows && after[group] / limit > fullest.share) {
            fullest = (struct balance_fill){group, after[group], after[group] / limit};
        }
    }
    return fullest;
}
