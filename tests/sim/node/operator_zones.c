/* SPDX-License-Identifier: Apache-2.0 */
/* operator_zones: leaders go where the operator wants them, and one broken link stops no
 * command. */
#include <inttypes.h>
#include <string.h>

#include "tests/support/node_layers.h"
#include "partition/command/call.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/operator.h"

#define LOOK_US (500 * OS_MS)

/* The time that docs/operations/zones.md allows for finding a way around a broken link. */
#define BYPASS_US (10 * OS_SECOND)

/* Without a relay, a command waits three seconds for a follower, or for ever. */
#define COMMAND_US    (2 * OS_SECOND)
#define COMMAND_STEPS 20
#define PROBES        3

struct host *operator_leader_of(kv_group_id group)
{
    EACH_HOST(host)
    {
        const struct node_member *member =
            host->open == NULL ? NULL : node_member_of(host->open, group);
        if (member != NULL && raft_can_serve(order_raft(member->order))) {
            return host;
        }
    }
    return NULL;
}

static bool votes(const struct host *host, kv_group_id group)
{
    const struct wire_config_member *replica =
        wire_config_find(&hosts_map()->members[group.value].config, (kv_node_id){host->node});
    return host->wanted && replica != NULL && replica->voter;
}

/* ---- Preferences ---- */

/* The place is the chosen host's zone, or without zones that host alone. */
static bool is_in_place(const struct host *host, const struct host *chosen)
{
    const uint8_t *zones = network.zones;
    return world.zones ? zones[host->machine->number] == zones[chosen->machine->number]
                       : host == chosen;
}

static void await_leader_in_place(kv_group_id group, const struct host *chosen, uint64_t until)
{
    bool possible = false;
    EACH_HOST(host)
    {
        possible = possible || (votes(host, group) && is_in_place(host, chosen));
    }
    while (possible &&
           (operator_leader_of(group) == NULL || !is_in_place(operator_leader_of(group), chosen))) {
        if (os.now > until) {
            os_fail("leaders", "all is repaired, but group %u is not led from its preferred place",
                    (unsigned)group.value);
        }
        os_sleep(LOOK_US);
    }
    if (possible) {
        os_count(COUNT_PREFERRED);
    }
}

bool operator_prefer_leaders(void)
{
    const struct host *chosen = hosts_any();
    const struct world_text place =
        world.zones ? world_zone(chosen) : world_format("%u", (unsigned)chosen->node);
    operator_raise_level();
    operator_insist(world_format("leader prefer %s", place.of).of);
    if (os_one_in(2)) {
        return true; /* the preference meets the faults and the later tasks */
    }
    operator_settle();
    operator_insist(
        "leader prefer any"); /* a new preference cancels the waits of failed transfers */
    os_sleep(4 * OS_SECOND);
    operator_insist(world_format("leader prefer %s", place.of).of);
    const uint64_t until = os.now + NODE_MESH_BAD_US + HEAL_US;
    for (kv_group_id group = {0}; group.value <= hosts_map()->partitions; group.value++) {
        await_leader_in_place(group, chosen, until);
    }
    return true;
}

/* [LT2] The first group without a preference is led where no other group is. */
void operator_prefer_for_one_group(void)
{
    const kv_group_id other = {1};
    const struct host *chosen = hosts_any();
    if (world.replicas == 1 || !votes(chosen, KV_GROUP_ORACLE) || !votes(chosen, other)) {
        return;
    }
    operator_insist(world_format("leader prefer %u --group 0", (unsigned)chosen->node).of);
    const uint64_t until = os.now + NODE_MESH_BAD_US + HEAL_US;
    while (operator_leader_of(KV_GROUP_ORACLE) != chosen || operator_leader_of(other) == NULL ||
           operator_leader_of(other) == chosen) {
        if (os.now > until) {
            os_fail("leaders", "the oracle's preference does not hold for the oracle alone");
        }
        os_sleep(LOOK_US);
    }
    os_sleep(8 * LOOK_US);
    if (operator_leader_of(other) == chosen) {
        os_fail("leaders", "a partition follows the oracle's preference");
    }
}

/* ---- A broken link ---- */

static struct world_text key_on(kv_group_id group)
{
    static uint32_t count;
    const struct wire_homes *homes = &hosts_map()->homes;
    struct world_text key;
    do {
        key = world_format("link%u", ++count);
    } while (homes->of[wire_bucket_in(homes, kv_slice_of_text(key.of))] != group.value);
    return key;
}

/* Every group keeps a majority around each of its replicas, and no bucket is on its way. */
static bool can_break(const struct host *a, const struct host *b)
{
    const struct wire_directory *map = hosts_map();
    bool can = a != NULL && b != NULL && a != b && hosts_count() >= 3 &&
               memcmp(map->homes.of, map->wanted.homes.of, sizeof map->homes.of) == 0;
    for (kv_group_id group = {0}; can && group.value <= map->partitions; group.value++) {
        can = !votes(a, group) || !votes(b, group) || map->members[group.value].config.count >= 3;
    }
    return can;
}

static void cut(const struct host *a, const struct host *b, bool broken)
{
    network_cut(a->machine->number, b->machine->number, broken);
    network_cut(b->machine->number, a->machine->number, broken);
}

/* The fastest of a few commands, so that an election or another client's command does not count. */
static uint64_t probe_us(const kv_group_id groups[2])
{
    kv_client *client = clients_open(10000);
    uint64_t least_us = UINT64_MAX;
    for (uint32_t i = 0; i < PROBES; i++) {
        const struct world_text texts[] = {key_on(groups[0]), key_on(groups[1])};
        const kv_bytes keys[] = {kv_bytes_of(texts[0].of, strlen(texts[0].of)),
                                 kv_bytes_of(texts[1].of, strlen(texts[1].of))};
        const uint64_t began = os.now;
        if (kv_mput(client, keys, keys, 2) == KV_OK && os.now - began < least_us) {
            least_us = os.now - began;
        }
        os_count(COUNT_BROKEN_LINKS);
    }
    kv_client_close(&client);
    return least_us;
}

bool operator_break_link(void)
{
    const kv_group_id groups[] = {{1}, {(uint16_t)os_between(1, hosts_map()->partitions)}};
    if (!can_break(operator_leader_of(groups[0]), operator_leader_of(groups[1]))) {
        return false;
    }
    operator_settle();
    operator_raise_level();
    const struct host *a = operator_leader_of(groups[0]);
    const struct host *b = operator_leader_of(groups[1]);
    if (!can_break(a, b) || wire_homes_count(&hosts_map()->homes, groups[0]) == 0 ||
        wire_homes_count(&hosts_map()->homes, groups[1]) == 0) {
        return false;
    }
    os_say("breaks the link between nodes %u and %u", (unsigned)a->node, (unsigned)b->node);
    cut(a, b, true);
    os_sleep(BYPASS_US);
    const uint64_t step_us = network.latency_us + world.zones_us + world.machines[1].disk->sync_us +
                             (network.distant != 0 ? network.distance_us : 0);
    const uint64_t took_us = probe_us(groups);
    if (took_us > COMMAND_US + COMMAND_STEPS * step_us) {
        os_fail("link",
                "only the link between nodes %u and %u is broken, but a command on their "
                "partitions takes %" PRIu64 " us",
                (unsigned)a->node, (unsigned)b->node, took_us);
    }
    cut(a, b, false);
    operator_await_health();
    return true;
}
