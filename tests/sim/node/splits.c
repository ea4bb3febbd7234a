/* SPDX-License-Identifier: Apache-2.0 */
/* splits: see the header. */
#include "tests/sim/node/splits.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "client/lib/admin/kv_directory.h"
#include "client/lib/kv_pages.h"
#include "oracle/kvd/replica/application_internal.h"
#include "partition/kv/kv_machine.h"
#include "partition/placement/placement_splits.h"
#include "tests/sim/node/limits.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/node/workload.h"
#include "tests/support/node_layers.h"

#define BUCKET     0
#define ARRIVES_US (60 * OS_SECOND)

/* With the option, the keys of CROWDED_IN_7 of seven buckets are in the first CROWDS instead. The
 * rest stay, so that every partition has keys. */
#define CROWDS       2
#define CROWDED_IN_7 4

/* The last checks write so many keys to BUCKET, which take ten parts or more. */
#define OWN_KEYS 40

static struct {
    uint64_t part_at;      /* when any bucket's edge last moved */
    struct kv_buffer edge; /* BUCKET's, where a part was last applied; empty: none */
} seen;

/* A bucket with this many rows is copied ahead of its move; 0: as in kvd, which no run reaches. */
static uint32_t copy_rows;

void splits_draw_world(void)
{
    copy_rows = !world.provoked && os_one_in(2) ? (uint32_t)os_between(1, 2) : 0;
    if (world.with_splits || world.with_tags) {
        world.partitions = MAX(world.partitions, 2);
        world.procedures =
            world.procedures || (!world.transactions && !world.gateways && os_one_in(2));
    }
}

OS_WRAP(wire_bucket_of, uint32_t, (kv_slice key), (key))
{
    const uint32_t bucket = __real_wire_bucket_of(key);
    const bool is_crowded =
        world.with_splits &&
        (bucket % 7 < CROWDED_IN_7 || kv_slice_equal(key, kv_slice_of_text(PROCEDURES_TAG)));
    return is_crowded ? bucket % CROWDS : bucket;
}

/* The linker does not wrap its call of wire_bucket_of, which is in the same file. */
OS_WRAP(wire_home_of, kv_group_id, (kv_slice key, uint32_t partitions), (key, partitions))
{
    return world.with_splits ? (kv_group_id){(uint16_t)(1 + wire_bucket_of(key) % partitions)}
                             : __real_wire_home_of(key, partitions);
}

OS_WRAP(kv_machine_new, struct machine, (kv_group_id group, uint32_t partitions),
        (group, partitions))
{
    const struct machine machine = __real_kv_machine_new(group, partitions);
    if (world.splits || world.with_splits || world.provoked) {
        kv_machine_set_part_keys(&machine, (uint32_t)os_between(1, world.splits ? 2 : 4));
    }
    if (copy_rows != 0) {
        kv_machine_set_copy_rows(&machine, copy_rows);
    }
    limits_apply(&machine);
    return machine;
}

OS_WRAP(placement_splits_set, void,
        (struct placement_splits * splits, struct wire_passage passage, kv_slice edge),
        (splits, passage, edge))
{
    if (edge.size > 0) {
        os_count(COUNT_PARTS);
        seen.part_at = os.now;
    }
    if (passage.bucket == BUCKET) {
        kv_buffer_clear(&seen.edge);
        kv_buffer_append(&seen.edge, edge.data, edge.size);
        os_wake(&seen, os.now);
    }
    __real_placement_splits_set(splits, passage, edge);
}

OS_WRAP(placement_splits_load, bool,
        (struct placement_splits * splits, struct kv_le_reader *reader), (splits, reader))
{
    os_count(COUNT_SPLITS_LOADED);
    return __real_placement_splits_load(splits, reader);
}

void splits_amend(struct wire_directory *next, bool used[KV_BUCKETS])
{
    for (uint32_t bucket = 0; bucket < CROWDS && world.with_splits; bucket++) {
        next->wanted.splits = WIRE_SPLITS_ON;
        used[bucket] = true;
    }
}

static void lengthen(char name[SPLITS_NAME_BYTES])
{
    const size_t size = strlen(name);
    for (unsigned n = 0; wire_bucket_of(kv_slice_of_text(name)) != BUCKET; n++) {
        (void)snprintf(name + size, SPLITS_NAME_BYTES - size, "-%u", n);
    }
}

/* The first keys get a tag in BUCKET, and the others, if any, a tag that stays where it is. */
static void add_tags(char names[][SPLITS_NAME_BYTES], uint32_t count)
{
    const uint32_t moving =
        os_one_in(world.with_calls ? 5 : 2) ? count : (uint32_t)os_between(2, count - 2);
    char tag[sizeof "{65535}"] = "{0}";
    for (uint16_t n = 1; wire_bucket_of(kv_slice_of_text(tag)) != BUCKET; n++) {
        (void)snprintf(tag, sizeof tag, "{%u}", n);
    }
    for (uint32_t key = 0; key < count; key++) {
        const char *other = world.with_calls && key >= moving + 2 ? "{c}" : "{b}";
        (void)snprintf(names[key], SPLITS_NAME_BYTES, "%st%c", key < moving ? tag : other,
                       '0' + (int)key);
    }
    operator_insist("tags enable --yes");
    if (world.with_calls) {
        operator_insist("procedures use " PROCEDURES_FILE);
    }
}

void splits_begin(char names[][SPLITS_NAME_BYTES], uint32_t count)
{
    if (world.with_tags && !world.ordered) {
        add_tags(names, count + 1);
    }
    if (!world.splits) {
        return;
    }
    for (uint32_t key = 0; key < count && !world.with_tags; key++) {
        lengthen(names[key]);
    }
    operator_insist("partition split on");
}

/* Ask once for a random home, unless that is retired. */
static void move(uint32_t bucket)
{
    static struct wire_directory next;
    next = *hosts_map();
    const kv_group_id home = {(uint16_t)os_between(1, next.partitions)};
    if (!kv_group_set_has(next.wanted.retired, home)) {
        kv_client *client =
            clients_open(1000 + (world.with_splits ? world_travel_us() / OS_MS : 0));
        next.wanted.version++;
        next.wanted.homes.of[bucket] = (uint8_t)home.value;
        (void)kv_directory_set(client, &next);
        kv_client_close(&client);
    }
}

void splits_maybe_move(void)
{
    if ((world.splits || world.with_splits || world.with_tags) && os_one_in(4)) {
        move(world.with_splits ? (uint32_t)os_between(0, CROWDS - 1) : BUCKET);
    }
}

void splits_move_for_a_while(void)
{
    if (!world.with_splits || world.mistaken) {
        return;
    }
    os_say("moves buckets in parts");
    faults_set(os_one_in(2) ? FAULTS_RAGE : FAULTS_CALM);
    for (const uint64_t until = os.now + os_between(2, 8) * OS_SECOND; os.now < until;) {
        os_sleep(os_spread(10 * OS_MS, 500 * OS_MS));
        splits_maybe_move();
    }
    operator_settle();
}

static bool is_on_its_way(uint32_t bucket)
{
    return hosts_map()->homes.of[bucket] != hosts_map()->wanted.homes.of[bucket];
}

uint64_t splits_progress_at(uint64_t since)
{
    return MAX(since, world.with_splits ? seen.part_at : 0);
}

static void check_progress(uint64_t since)
{
    if (os.now > splits_progress_at(since) + ARRIVES_US) {
        os_fail("health", "a split bucket does not arrive");
    }
}

/* [SP5] A split goes on even if the bucket is wanted where it came from, and the bucket then moves
 * back. The cluster map does not show such a split, so this also asks the oracle's leader. */
static bool will_move(uint32_t bucket)
{
    bool moves = is_on_its_way(bucket);
    EACH_HOST(host)
    {
        const struct node_member *member =
            host->open == NULL ? NULL : node_member_of(host->open, KV_GROUP_ORACLE);
        if (member == NULL || raft_role(order_raft(member->order)) != RAFT_LEADER) {
            continue;
        }
        const struct application *application = member->application.state;
        const struct wire_directory *map = oracle_machine_directory(&application->oracle);
        moves = moves || oracle_machine_splits(&application->oracle)->of[bucket] != NULL ||
                (map != NULL && map->homes.of[bucket] != map->wanted.homes.of[bucket]);
    }
    return moves;
}

static void await_arrival(void)
{
    const uint64_t since = os.now;
    while (will_move(BUCKET) || (world.with_splits && will_move(CROWDS - 1))) {
        check_progress(since);
        os_sleep(100 * OS_MS);
    }
}

/* ---- The last checks ---- */

static bool has_passed(kv_bytes key)
{
    return kv_slice_compare(kv_slice_of(key.data, key.size), kv_buffer_slice(&seen.edge)) < 0;
}

static void require(kv_client *client, kv_status status, const char *what)
{
    if (status != KV_OK) {
        os_fail("commands", "the cluster is healthy, but %s fails: %s", what,
                kv_client_error(client));
    }
}

/* Send BUCKET away, and return when the edge is above `key`, or the bucket has arrived. */
static void split_beyond(kv_bytes key)
{
    const uint64_t since = os.now;
    const uint8_t home = hosts_map()->homes.of[BUCKET];
    kv_buffer_clear(&seen.edge);
    while (!has_passed(key) && hosts_map()->homes.of[BUCKET] == home) {
        check_progress(since);
        if (!is_on_its_way(BUCKET)) {
            move(BUCKET);
        }
        (void)os_wait(&seen, os.now + 100 * OS_MS);
    }
}

/* Some requests are delayed, so that a part moves between the reads of two partitions. Only a loose
 * scan relies on B10 alone; any other is read again until it shows one moment. */
static void scan_until_arrival(kv_client *client, const kv_bytes keys[OWN_KEYS])
{
    const uint64_t since = os.now;
    network.spike_us[0] = 4 * (4 * network.latency_us + world.machines[1].disk->sync_us);
    while (is_on_its_way(BUCKET) && !has_passed(keys[OWN_KEYS - 1])) {
        kv_result *result = NULL;
        check_progress(since);
        os_count(COUNT_SPLIT_SCANS);
        const kv_op scan = {.code = KV_OP_SCAN,
                            .from = keys[0],
                            .to = keys[OWN_KEYS - 1],
                            .number = os_one_in(4) ? 0 : KV_SCAN_LOOSE};
        require(client, kv_execute(client, &scan, &result), "a scan");
        if (kv_result_count(result) != OWN_KEYS - 1) {
            os_fail("scan", "a scan of a split bucket has %u of %d keys", kv_result_count(result),
                    OWN_KEYS - 1);
        }
        kv_result_free(result);
        os_sleep(os_between(0, network.spike_us[0]));
    }
    network.spike_us[0] = 0;
}

/* [SP4] A lock on the last key halts the split, with its edge among the others. */
static void check_beside_a_split(const kv_bytes keys[OWN_KEYS])
{
    const kv_lock_options options = {.ttl_ms = 10 * ARRIVES_US / OS_MS};
    kv_client *client = clients_open(ARRIVES_US / OS_MS);
    kv_token token;
    require(client, kv_mput(client, keys, keys, OWN_KEYS), "a write");
    split_beyond(keys[0]);
    require(client, kv_lock(client, &keys[OWN_KEYS - 1], 1, &options, &token), "a lock");
    workload_try_every_command(keys[0], keys[OWN_KEYS - 2], "while a split stands still");
    if (has_passed(keys[0]) && !has_passed(keys[OWN_KEYS - 2])) {
        os_count(COUNT_HALTED_SPLITS);
    }
    require(client, kv_mput(client, keys, keys, OWN_KEYS - 1), "a write");
    require(client, kv_unlock(client, token), "an unlock");
    scan_until_arrival(client, keys);
    kv_client_close(&client);
    await_arrival();
}

void splits_end(void)
{
    char names[OWN_KEYS][SPLITS_NAME_BYTES];
    kv_bytes keys[OWN_KEYS];
    if (world.splits || world.with_splits || world.with_tags) {
        await_arrival();
    }
    if (!world.with_splits) {
        return;
    }
    aging_use_real_ages(); /* Every command below must succeed. */
    for (uint32_t i = 0; i < OWN_KEYS;
         i++) { /* before the keys of all workloads, so they go first */
        (void)snprintf(names[i], sizeof names[i], "!%02u", i);
        lengthen(names[i]);
        keys[i] = kv_bytes_of(names[i], strlen(names[i]));
    }
    workload_try_every_command(keys[0], keys[OWN_KEYS - 2], "in a healthy cluster");
    const struct wire_directory *map = hosts_map();
    if (map->partitions > 1 + (uint32_t)__builtin_popcountll(map->wanted.retired.bits)) {
        check_beside_a_split(keys);
    }
}
