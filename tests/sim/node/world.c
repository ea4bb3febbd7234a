/* SPDX-License-Identifier: Apache-2.0 */
/* world: see the header. */
#include "tests/sim/node/world.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/net/keys.h"
#include "tests/sim/gate/run.h"
#include "tests/sim/history/historian.h"
#include "tests/sim/node/bft.h"
#include "tests/sim/node/clocks.h"
#include "tests/sim/node/limits.h"
#include "tests/sim/node/mixes.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/overload.h"
#include "tests/sim/node/provoked.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/sizes.h"
#include "tests/sim/node/splits.h"

#define KIB UINT64_C(1024)

/* Some day in 2030. */
#define WALL_BASE_US (UINT64_C(1900000000) * OS_SECOND)

/* With the look-ahead of a distant group, timestamps then stay within a second of all clocks. */
#define SMALL_SKEW_US (400 * OS_MS)

struct world world;
uint64_t sizes_catch_up_bytes, sizes_bft_bytes;

uint64_t world_travel_us(void)
{
    const uint64_t crossings = 10;
    return crossings * (world.zones_us + (network.distant != 0 ? network.distance_us : 0));
}

struct world_text world_format(const char *format, ...)
{
    struct world_text text;
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text.of, sizeof text.of, format, arguments);
    va_end(arguments);
    return text;
}

void world_certify(const struct os_machine *machine, uint16_t node, const char *user)
{
    struct keys_who who;
    memset(&who, 0, sizeof who);
    who.kind = node != 0 ? KEYS_NODE : KEYS_USER;
    who.node.value = node;
    who.made_us = world.machines[0].wall_base_us + os.now;
    who.ends_s = (int64_t)(2 * WALL_BASE_US / OS_SECOND);
    who.authority = 1;
    (void)snprintf(who.cluster, sizeof who.cluster, WORLD_NAME);
    (void)snprintf(who.name, sizeof who.name, "%.32s",
                   node != 0 ? world_format("%u", (unsigned)node).of : user);
    if (world.secure) {
        disk_put_bytes(machine->disk, WORLD_KEY, kv_slice_of(&who, sizeof who));
    }
}

void world_identify(struct os_process *process)
{
    process->environment[0] = world.secure ? "KV_IDENTITY=" WORLD_KEY : NULL;
}

static void draw_machines(void)
{
    const uint64_t sync_us = os_spread(100, 10 * OS_MS);
    const uint64_t skew_us = world.ordered && !os_one_in(4) ? os_spread(OS_MS, SMALL_SKEW_US)
                             : os_one_in(2)                 ? OS_MS
                                                            : os_spread(OS_MS, 3600 * OS_SECOND);
    world.clocks_differ = skew_us > SMALL_SKEW_US;
    for (uint32_t i = 0; i < OS_MACHINES; i++) {
        world.machines[i] = (struct os_machine){
            .number = i,
            .disk = disk_new(os_between(sync_us / 2, 2 * sync_us)),
            .monotonic_base_us = os_spread(10 * OS_SECOND, 10000000 * OS_SECOND),
            .wall_base_us = WALL_BASE_US + os_between(0, skew_us),
            .rate_permille =
                (uint32_t)os_between(1000 - world.drift_permille, 1000 + world.drift_permille)};
    }
}

/* One group gets nodes of its own, or several do. The last of them may be distant for good. */
static void draw_apart(void)
{
    world.replicas = os_one_in(3) ? 1 : 3;
    world.partitions = world.partitions > 1 ? world.partitions : 2;
    world.apart = kv_group_set_of(
        os_one_in(8) ? KV_GROUP_ORACLE : (kv_group_id){(uint16_t)os_between(1, world.partitions)});
    if (world.replicas == 1 && os_one_in(2)) {
        world.apart = kv_group_set_without(kv_group_set_up_to(world.partitions), KV_GROUP_ORACLE);
    } else if (os_one_in(8)) {
        world.apart.bits |= kv_group_set_of((kv_group_id){1}).bits;
    }
    world.nodes = world.replicas * (1 + (uint32_t)__builtin_popcountll(world.apart.bits));
    os_count(COUNT_APART);
    if (os_one_in(3) && world.need != WORLD_NEEDS_SLOW_LINKS) {
        network.distant = ((UINT64_C(1) << world.replicas) - 1)
                          << (1 + world.nodes - world.replicas);
        os_count(COUNT_DISTANT);
    }
}

void world_finish_early(void)
{
    if (!world.mistaken && !world.transactions && !world.gateways) {
        record_check(world.drift_permille);
    }
    os_finish();
}

void world_finish_after_kills(const struct host *host, const char *line)
{
    if (host->starts <= 2) {
        os_fail("alarm", "node %u has not ended twice, but says: %s", (unsigned)host->node, line);
    }
    world_finish_early();
}

struct world_text world_zone(const struct host *host)
{
    return world_format("z%u", (unsigned)network.zones[host->machine->number]);
}

/* Hosts take turns, as a careful operator would place them. Half of the zones are far apart. */
static void draw_zones(void)
{
    const bool regions = os_one_in(2);
    world.zones = true;
    os_count(COUNT_ZONES);
    for (uint32_t i = 0; i < OS_MACHINES; i++) {
        const bool is_host = i >= 1 && i <= WORLD_HOSTS;
        network.zones[i] =
            (uint8_t)(is_host ? i % NETWORK_ZONES : os_between(0, NETWORK_ZONES - 1));
    }
    for (uint32_t a = 0; a < NETWORK_ZONES; a++) {
        for (uint32_t b = 0; b < a; b++) {
            const uint64_t us =
                regions ? os_spread(5 * OS_MS, 70 * OS_MS) : os_spread(200, 2 * OS_MS);
            network.between_zones_us[a][b] = network.between_zones_us[b][a] = us;
            world.zones_us = us > world.zones_us ? us : world.zones_us;
        }
    }
}

/* The last nodes are far from the others, while clients are near all of them. A client can then
 * write on both sides before one side has heard of the other's timestamp. */
static void draw_slow_links(void)
{
    world.zones_us = os_spread(20 * OS_MS, 100 * OS_MS);
    network.between_zones_us[1][2] = world.zones_us;
    network.between_zones_us[2][1] = world.zones_us;
    for (uint32_t i = 1; i <= world.nodes; i++) {
        network.zones[i] = i + world.replicas > world.nodes ? 2 : 1;
    }
}

static bool meets_need(void)
{
    switch (world.need) {
    case WORLD_NEEDS_NOTHING:
    case WORLD_NEEDS_OVERLOAD:
    case WORLD_NEEDS_SPLITS:
    case WORLD_NEEDS_HISTORY:
    case WORLD_NEEDS_TAGS:
    case WORLD_NEEDS_CALLS:
    case WORLD_NEEDS_SLOW_LINKS:
    case WORLD_NEEDS_LONE_REPLICA: /* world_run has seen to it */
        return true;
    case WORLD_NEEDS_ONE_REPLICA:
        return world.replicas == 1;
    case WORLD_NEEDS_SNAPSHOTS:
        return world.replicas == 3 && world.keeps_little;
    case WORLD_NEEDS_PARTITIONS:
    case WORLD_NEEDS_BROKEN_LINK:
        return world.replicas == 3 && world.partitions > 1;
    case WORLD_NEEDS_PROCEDURES:
        return world.replicas == 3 && world.procedures;
    case WORLD_NEEDS_LOANS:
        return world.queues_loans;
    case WORLD_NEEDS_APART:
        return world.apart.bits != 0;
    }
    KV_UNREACHABLE();
}

static int begin(void *unused)
{
    os_say("%u nodes, %u replicas, %u partitions, level held %d, without tags %d, %u workers, "
           "secure %d, procedures %d",
           world.nodes, world.replicas, world.partitions, world.level_held, world.without_tags,
           world.workers, world.secure, world.procedures);
    os_say("segments of %" PRIu64 " bytes, checkpoints after %" PRIu64 " bytes or %" PRIu64
           " us, latency %" PRIu64 " us, syncs about %" PRIu64 " us",
           world.segment_bytes, world.checkpoint_bytes, world.checkpoint_us, network.latency_us,
           world.machines[1].disk->sync_us);
    os_say("groups %" PRIx64 " are apart; machines %04" PRIx64 " are %" PRIu64 " us away",
           world.apart.bits, network.distant, network.distance_us);
    if (world.zones) {
        os_say("zones are up to %" PRIu64 " us apart", world.zones_us);
    }
    if (!meets_need()) {
        os_finish();
    }
    for (uint32_t i = 0; i < OS_MACHINES; i++) {
        world_certify(&world.machines[i], 0, "admin");
    }
    world_identify(os.self);
    historian_begin();
    return world.bft ? bft_operator_run() : operator_run(unused);
}

/* The profiles that build on that of transactions draw their settings here too. */
static void draw_transactions(void)
{
    if (world.mixes) {
        mixes_draw_options();
    }
    world.nodes = world.replicas = os_one_in(8) ? 1 : 3;
    world.partitions = os_one_in(8) ? 1 : (uint32_t)os_between(2, 3);
    world.procedures = world.with_calls;
    if (world.splits) {
        world.partitions = 3;
        world.backups = os_one_in(3);
    }
    if (world.ordered) {
        world.splits = world.partitions > 1 && os_one_in(5);
        world.procedures = os_one_in(3);
        world.view_bytes_max = 0;
    }
}

static void draw_sizes(void)
{
    world.segment_bytes = 4 * KIB * os_spread(8, 256);
    world.checkpoint_bytes = os_spread(4 * KIB, 256 * KIB);
    world.checkpoint_us = os_spread(2 * OS_SECOND, 60 * OS_SECOND);
    world.reserve_bytes = os_spread(2048 * KIB, 16384 * KIB);
    world.chunk_bytes = os_spread(256, 4 * KIB);
    world.log_bytes_max = os_one_in(8) ? os_spread(1024 * KIB, 4096 * KIB) : 0;
}

/* A lender can keep a call that its tag's partition loses only if they have different nodes. */
static void draw_loans(void)
{
    const bool is_main_profile =
        !world.transactions && !world.gateways && !world.clocks && !world.provoked;
    const bool has_partition_apart = kv_group_set_without(world.apart, KV_GROUP_ORACLE).bits != 0;
    world.queues_loans =
        is_main_profile && has_partition_apart && (world.replicas == 3 || os_one_in(4));
    world.procedures = world.procedures || world.queues_loans;
}

/* In half of the worlds the leaders stay spread. In a quarter, restarts move them to and fro. */
static uint32_t draw_spreading(void)
{
    return os_one_in(2) ? 6 : (uint32_t)os_between(0, 1);
}

/* These profiles change what has been drawn. */
static void adapt_to_profile(void)
{
    if (world.clocks) {
        clocks_draw_world();
    }
    if (world.provoked) {
        provoked_draw_world();
    }
    if (world.mixes) {
        mixes_draw_world();
    }
}

static void draw_founding(void)
{
    world.without_tags =
        !world.level_held && !world.bft && world.need != WORLD_NEEDS_LONE_REPLICA && os_one_in(3);
}

void world_run(void)
{
    static const uint32_t sizes[] = {1, 2, 3, 3, 3, 3, 3, 3, 4, 5};
    world.nodes = sizes[os_between(0, sizeof sizes / sizeof sizes[0] - 1)];
    world.replicas = os_one_in(4) ? 1 : os_one_in(8) ? 2 : 3;
    world.replicas = world.replicas < world.nodes ? world.replicas : world.nodes;
    world.partitions = (uint32_t)os_between(1, os_one_in(4) ? 4 : 2);
    world.level_held = os_one_in(8);
    world.drift_permille = os_one_in(2) ? 0 : (uint32_t)os_between(1, 50);
    draw_sizes();
    world.keeps_little = os_one_in(2);
    world.workers = os_one_in(4) ? (uint32_t)os_between(1, 2) : 0;
    world.secure = os_one_in(4);
    world.procedures = os_one_in(5);
    world.view_bytes_max = os_one_in(4) ? os_spread(64, 1024) : 0;
    world.sessions_max = os_one_in(4) ? (uint32_t)os_between(8, 16) : 0;
    if (world.transactions) {
        draw_transactions();
    }
    if (world.bft) {
        world.nodes = world.replicas = os_one_in(4) ? (uint32_t)os_between(4, 5) : 3;
        world.partitions = 1;
        world.level_held = false;
        world.sessions_max = 0;
        world.procedures = os_one_in(2);
    } else if (world.catch_up) {
        world.nodes = world.replicas = 3;
        world.level_held = false;
        world.keeps_little = !os_one_in(3);
    } else if (world.need == WORLD_NEEDS_LONE_REPLICA) {
        world.nodes = 2;
        world.replicas = world.partitions = 1;
    } else if (world.need == WORLD_NEEDS_SLOW_LINKS ||
               os_one_in(world.backups || world.ordered ? 2 : 4)) {
        draw_apart();
    }
    if (os_one_in(3)) {
        world.isolation = os_one_in(2) ? WORLD_ISOLATION_ON : WORLD_ISOLATION_MIXED;
    }
    world.spreads_in_six = draw_spreading();
    network.distance_us = os_spread(10 * OS_MS, 100 * OS_MS);
    network.latency_us = os_spread(50, 10 * OS_MS);
    network.bloat = os_one_in(4) ? (uint32_t)os_spread(16, 512) : 1;
    if (world.backups && world.apart.bits != 0 && network.distant == 0) {
        draw_slow_links();
    } else if (!world.bft && !world.gateways && os_one_in(3)) {
        draw_zones();
    }
    if (world.gateways) {
        gate_run_draw_world();
    }
    splits_draw_world();
    const bool small = !world.gateways && !world.transactions && !os_one_in(4);
    sizes_catch_up_bytes = small ? 2 * world.chunk_bytes : SIZES_CATCH_UP_BYTES_REAL;
    sizes_bft_bytes = small ? world.chunk_bytes : SIZES_BFT_BYTES_REAL;
    draw_machines();
    overload_draw();
    draw_loans();
    world.cold_one_in = os_one_in(3) ? (uint32_t)os_between(2, 8) : 0;
    limits_begin();
    adapt_to_profile();
    aging_draw_world();
    draw_founding();
    os_run(&world.machines[0], begin, NULL);
}
