/* SPDX-License-Identifier: Apache-2.0 */
/* outage: see the header. */
#include "tests/sim/node/outage.h"

#include <inttypes.h>

#include "multicast/base/assert.h"
#include "tests/sim/node/network.h"

uint64_t outage_machines_of(kv_group_id group)
{
    const struct wire_config *replicas = &hosts_map()->members[group.value].config;
    uint64_t machines = 0;
    EACH_HOST(host)
    {
        if (host->wanted && wire_config_find(replicas, (kv_node_id){host->node}) != NULL) {
            machines |= host_bit(host);
        }
    }
    return machines;
}

kv_group_id outage_draw_group(void)
{
    const uint32_t partitions = hosts_map()->partitions;
    const kv_group_set all = kv_group_set_up_to(partitions);
    const bool apart = (world.apart.bits & all.bits) != 0 && !os_one_in(4);
    kv_group_id group;
    do {
        group.value = (uint16_t)os_between(0, partitions);
    } while (apart && !kv_group_set_has(world.apart, group));
    return group;
}

bool outage_spares_others(kv_group_id group, uint64_t machines)
{
    const struct wire_directory *map = hosts_map();
    for (uint16_t g = 0; g <= map->partitions; g++) {
        const uint64_t left = outage_machines_of((kv_group_id){g}) & ~machines;
        if (g != group.value &&
            2 * (uint32_t)__builtin_popcountll(left) <= map->members[g].config.count) {
            return false;
        }
    }
    return true;
}

void outage_cut_routes(uint64_t machines, bool cut)
{
    for (uint32_t from = 0; from < OS_MACHINES; from++) {
        for (uint32_t to = 0; to < OS_MACHINES; to++) {
            if ((machines >> from & 1) != (machines >> to & 1)) {
                network_cut(from, to, cut);
            }
        }
    }
}

static void stop_host(struct outage *outage, struct host *host)
{
    switch (outage->kind) {
    case OUTAGE_KILL:
        host_kill(host);
        return;
    case OUTAGE_POWER:
        host_cut_power(host);
        return;
    case OUTAGE_PAUSE:
        outage->paused[host - world.hosts] = host->kvd;
        if (host->kvd != NULL) {
            host->kvd->paused = true;
        }
        return;
    case OUTAGE_CUT:
        return;
    }
    KV_UNREACHABLE();
}

struct outage outage_begin(uint64_t machines)
{
    static const char *const words[] = {"killed", "without power", "paused", "cut off"};
    struct outage outage = {.kind = (enum outage_kind)os_between(OUTAGE_KILL, OUTAGE_CUT),
                            .machines = machines};
    os_say("machines %04" PRIx64 " are %s", machines, words[outage.kind]);
    os_count(COUNT_OUTAGES);
    EACH_HOST(host)
    {
        if ((machines & host_bit(host)) != 0) {
            host->held_down++;
            stop_host(&outage, host);
        }
    }
    if (outage.kind == OUTAGE_CUT) {
        outage_cut_routes(machines, true);
    }
    return outage;
}

void outage_end(const struct outage *outage)
{
    os_say("machines %04" PRIx64 " return", outage->machines);
    EACH_HOST(host)
    {
        struct os_process *paused = outage->paused[host - world.hosts];
        host->held_down -= (outage->machines & host_bit(host)) != 0;
        if (paused != NULL) {
            paused->paused = false;
        }
    }
    if (outage->kind == OUTAGE_CUT) {
        outage_cut_routes(outage->machines, false);
    }
    hosts_look();
}
