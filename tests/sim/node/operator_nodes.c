/* SPDX-License-Identifier: Apache-2.0 */
/* operator_nodes: the tasks that change disks, nodes and partitions. */
#include <string.h>

#include "tests/sim/node/network.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/splits.h"
#include "tests/sim/node/workload.h"

#define NODES_MAX      6
#define PARTITIONS_MAX 6

/* Buckets move one after another, so a partition is retired only if their number times a sync and a
 * message is below this. One with many buckets seldom is, because that run is long. */
#define RETIRE_US   (600 * OS_MS)
#define FEW_BUCKETS 256

/* Between two looks at the cluster map. */
#define LOOK_US (100 * OS_MS)

/* Time for every running client to hear of the new nodes, several times over. */
#define FOLLOW_US (3 * OS_SECOND)

static uint32_t replicas_now(void)
{
    return hosts_map()->wanted.voters[0].count;
}

/* The host's node may lose its disk now: status is 0, and each of its groups has three voters. */
static bool can_lose(const struct host *host)
{
    if (operator_redundancy(host) >= 3) {
        operator_await_health();
    }
    return operator_redundancy(host) >= 3;
}

/* The node comes back with the file that it has always had, with today's, or by --join. */
bool operator_replace_disk(void)
{
    struct host *host = hosts_any();
    const bool file_names_no_other = world.nodes == 1 && host->join.of[0] == '\0';
    if (!can_lose(host)) {
        return false;
    }
    host_disable(host, false);
    host_empty_disk(host);
    if (file_names_no_other || (hosts_map()->wanted.version > 0 && os_one_in(4))) {
        host->join = hosts_addresses();
    } else if (os_one_in(4)) {
        struct os_process *kvctl = operator_kvctl("cluster export -q");
        if (os_join(kvctl) == 0) {
            disk_put_bytes(host->machine->disk, WORLD_FILE, kv_buffer_slice(&kvctl->output));
            host->join.of[0] = '\0';
        }
    }
    os_sleep(os_spread(OS_MS, 4 * OS_SECOND));
    host_enable(host);
    operator_await_health();
    return true;
}

/* ---- Nodes ---- */

/* Pick a spare host, which may have the address of a removed node. */
static struct host *spare_host(void)
{
    struct host *host = NULL;
    do {
        host = &world.hosts[os_between(0, WORLD_HOSTS - 1)];
    } while (host->node != 0);
    return host;
}

static uint16_t id_at(const struct host *host)
{
    const struct wire_wanted *wanted = &hosts_map()->wanted;
    for (uint16_t id = 1; id <= KV_NODES_MAX; id++) {
        if (wanted->nodes[id].state == WIRE_NODE_IN &&
            strstr(wanted->nodes[id].endpoint, host_address(host).of) != NULL) {
            return id;
        }
    }
    return 0;
}

/* Start the new node as soon as it has an id. */
static int start_when_named(void *context)
{
    struct host *host = context;
    while (id_at(host) == 0) {
        os_sleep(LOOK_US);
    }
    host->node = id_at(host);
    host->join = hosts_addresses();
    host_empty_disk(host);
    host_enable(host);
    return 0;
}

/* Labels need the newest feature level, and that needs all nodes. */
static void allow_labels(void)
{
    if (world.zones) {
        operator_raise_level();
    }
}

static void add(struct host *host, const char *command)
{
    struct world_text zone = {""};
    if (world.zones) {
        zone = world_format(" --zone %s", world_zone(host).of);
    }
    struct os_process *helper = os_spawn(&world.machines[0], "operator", start_when_named, host);
    operator_insist_or(world_format("%s %s%s", command, host_address(host).of, zone.of).of,
                       KVCTL_EXIT_CONDITION /* a try that got no answer has added it */);
    (void)os_join(helper);
}

/* Not before running clients have had the chance to hear of the other nodes. */
static void switch_off(struct host *host)
{
    operator_settle();
    os_sleep(FOLLOW_US);
    host_disable(host, os_one_in(2));
    host->node = 0;
}

static void replace(struct host *old)
{
    allow_labels();
    if (os_one_in(2) && can_lose(old)) {
        host_disable(old, false); /* for good */
    }
    add(spare_host(), world_format("node replace %u", (unsigned)old->node).of);
    switch_off(old);
}

bool operator_replace_node(void)
{
    replace(hosts_any());
    return true;
}

bool operator_replace_all(void)
{
    bool is_old[WORLD_HOSTS];
    EACH_HOST(host)
    {
        is_old[host - world.hosts] = host->wanted;
    }
    if (hosts_count() > 3) {
        return false;
    }
    EACH_HOST(host)
    {
        if (is_old[host - world.hosts]) {
            faults_set(FAULTS_RAGE);
            replace(host);
        }
    }
    return true;
}

bool operator_add_node(void)
{
    if (hosts_count() >= NODES_MAX) {
        return false;
    }
    allow_labels();
    add(spare_host(), "node add");
    if (!os_one_in(4)) {
        operator_insist("node even");
    }
    return true;
}

bool operator_remove_node(void)
{
    struct host *host = hosts_any();
    if (replicas_now() == 0 /* no node is up to tell */ || hosts_count() <= replicas_now()) {
        return false;
    }
    operator_insist(world_format("node remove %u", (unsigned)host->node).of);
    switch_off(host);
    return true;
}

bool operator_change_replicas(void)
{
    const uint32_t replicas = replicas_now() != 3 ? 3 : (uint32_t)os_between(1, 5);
    while (hosts_count() < replicas) {
        allow_labels();
        add(spare_host(), "node add");
    }
    operator_insist(world_format("node even --replicas %u", replicas).of);
    if (world.replicas == 1 || os_one_in(2)) { /* the cluster file still has the old number */
        (void)operator_replace_disk();
    }
    return true;
}

/* ---- Partitions ---- */

bool operator_keeps_buckets;

/* Buckets move one by one, and thousands of them would take most of the simulator's time. So only
 * those with keys move, and those of a partition that is retired. */
OS_WRAP(kv_directory_set, kv_status, (kv_client * client, struct wire_directory *next),
        (client, next))
{
    static bool used[KV_BUCKETS];
    if (!operator_keeps_buckets) {
        memset(used, 0, sizeof used);
        workload_mark_buckets(&next->homes, used);
    }
    splits_amend(next, used);
    for (uint32_t b = 0; b < KV_BUCKETS; b++) {
        if (!used[b] && !kv_group_set_has(next->wanted.retired, (kv_group_id){next->homes.of[b]})) {
            next->wanted.homes.of[b] = next->homes.of[b];
        }
    }
    return __real_kv_directory_set(client, next);
}

bool operator_add_partition(void)
{
    if (hosts_map()->wanted.group_count > PARTITIONS_MAX) {
        return false;
    }
    /* A world with few replicas keeps them until operator_change_replicas. */
    const struct world_text command =
        replicas_now() == 1 || replicas_now() == 2
            ? world_format("partition add --replicas %u", replicas_now())
            : world_format("partition add");
    struct os_process *kvctl = operator_kvctl("%s --timeout 10s", command.of);
    if (os_join(kvctl) != 0) {
        const bool begun = strstr((const char *)kvctl->output.data, "partition even") != NULL;
        operator_keeps_buckets = begun;
        operator_insist(begun ? "partition even" : command.of);
        operator_keeps_buckets = false;
    }
    if (os_one_in(2)) {
        (void)operator_retire_partition();
    }
    return true;
}

bool operator_retire_partition(void)
{
    const struct wire_directory *map = hosts_map();
    const kv_group_id group = {(uint16_t)os_between(1, map->partitions)};
    const uint32_t buckets = wire_homes_count(&map->wanted.homes, group);
    const uint64_t step_us = network.latency_us + world.zones_us + world.machines[1].disk->sync_us +
                             (network.distant != 0 ? network.distance_us : 0);
    if (kv_group_set_has(map->wanted.retired, group) || buckets == KV_BUCKETS ||
        buckets * step_us > RETIRE_US || (buckets > FEW_BUCKETS && !os_one_in(4))) {
        return false;
    }
    operator_insist(world_format("partition retire %u", (unsigned)group.value).of);
    return true;
}
