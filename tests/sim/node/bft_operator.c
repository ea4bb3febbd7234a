/* SPDX-License-Identifier: Apache-2.0 */
/* bft_operator: deploys a BFT service, changes its settings and membership while faults rage, and
 * checks it at the end. `kvctl service` needs a shell on each host, so this sends its messages
 * [bft.md, rules 17, 21, 22]. */
#include <sodium.h>

#include "client/kvctl/service/service_probe.h"
#include "multicast/base/assert.h"
#include "multicast/base/clock.h"
#include "tests/sim/node/bft.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/sizes.h"

#define TASKS_MAX 3

/* The operator waits this long for the answers to one question. */
#define LOOK_US (300 * OS_MS)

/* A step that faults have held up for so long gets the second time without them. */
#define RAGE_US_MAX (15 * OS_SECOND)
#define CALM_US_MAX (120 * OS_SECOND)

/* After the last fault, connections are back within this time. */
#define SETTLE_US (5 * OS_SECOND)

static bft_secret secret;
static struct service_probe probe;
static struct bft_list list;     /* the newest that the operator has submitted */
static struct bft_policy policy; /* the newest submitted settings */
static uint32_t hosts_used;

/* Each host's answer to the last question, or zeros if it gave none. */
static struct sighting {
    uint32_t epoch;
    uint64_t executed, serial;
    bool ready, serves;
} sightings[WORLD_HOSTS];

/* The highest executed index that was ever reported; and the one that a step waits for. */
static uint64_t highest_index, awaited_index;

static struct host *host_of(const struct bft_replica *replica)
{
    struct host *host = world.hosts;
    while (strcmp(host_address(host).of, replica->address) != 0) {
        host++;
    }
    return host;
}

/* The probe's slots are in the order of the hosts. */
static void look(void)
{
    const uint64_t until_us = kv_now_us() + LOOK_US;
    const struct bft_report *report = &probe.heard.report;
    bft_digest nonce;
    randombytes_buf(&nonce, sizeof nonce);
    memset(sightings, 0, sizeof sightings);
    service_probe_send(&probe, &(struct bft_message){.kind = BFT_QUERY, .nonce = nonce});
    service_probe_send(&probe, &(struct bft_message){.kind = BFT_ASK, .nonce = nonce});
    while (service_probe_hear(&probe, until_us)) {
        struct sighting *sighting = &sightings[probe.slot];
        if (probe.heard.kind == BFT_STANDING) {
            sighting->serial = probe.heard.standing.policy.serial;
        } else if (probe.heard.kind == BFT_REPORT) {
            sighting->epoch = report->list.epoch;
            sighting->executed = report->executed;
            sighting->ready = report->ready;
            sighting->serves = report->attestation.kind == ATTESTATION_REPORT;
            highest_index = report->executed > highest_index ? report->executed : highest_index;
        }
    }
}

/* If the world has shrunk the size of a message, a replica may fetch only one entry in a round
 * trip. That time is not the product's. */
static uint64_t fetching_us(void)
{
    return sizes_bft_bytes < SIZES_BFT_BYTES_REAL ? highest_index * 4 * network.latency_us : 0;
}

static void insist(bool (*attempt)(void), const char *what)
{
    const uint64_t calm_at = os.now + RAGE_US_MAX;
    const uint64_t until = calm_at + CALM_US_MAX + fetching_us();
    os_say("waits until %s", what);
    while (!attempt()) {
        if (os.now > until) {
            os_fail("liveness", "all faults are repaired, but the operator still waits until %s",
                    what);
        }
        if (os.now > calm_at) {
            faults_set(FAULTS_CALM);
        }
    }
}

static bool try_settings(void)
{
    service_probe_send(&probe, &(struct bft_message){.kind = BFT_POLICY, .policy = policy});
    look();
    for (uint32_t i = 0; i < hosts_used; i++) {
        if (sightings[i].serial == policy.serial) {
            return true;
        }
    }
    return false;
}

static bool has_learner_caught_up(void)
{
    const struct sighting *learner = &sightings[hosts_used - 1];
    look();
    return learner->ready && learner->executed >= awaited_index;
}

static bool do_all_serve(void)
{
    look();
    for (uint32_t i = 0; i < list.count; i++) {
        const struct sighting *sighting = &sightings[host_of(&list.replicas[i]) - world.hosts];
        if (sighting->epoch != list.epoch || !sighting->serves ||
            sighting->executed < awaited_index) {
            return false;
        }
    }
    return true;
}

static bool try_list(void)
{
    service_probe_send(&probe, &(struct bft_message){.kind = BFT_LIST, .list = list});
    return do_all_serve();
}

/* ---- Tasks ---- */

static void change_settings(void)
{
    policy = (struct bft_policy){.serial = policy.serial + 1,
                                 .issued_us = os_one_in(3) ? kv_unix_us() : BFT_BEGINS_VERSION_3,
                                 .delay_ms = BFT_DELAY_MS_DEFAULT,
                                 .mode = (uint32_t)os_between(BFT_MODE_ORDER, BFT_MODE_AUTO),
                                 .threads = (uint32_t)os_between(0, 2)};
    if (world.procedures) {
        policy.modules[policy.module_count++] = bft_module_digest();
    }
    bft_policy_sign(bft_sodium(), &secret, &policy);
    insist(try_settings, "the settings are in force");
}

/* `outgoing` is zeros if the replicas stay. */
static void begin_epoch(struct bft_replica outgoing)
{
    list.epoch++;
    list.replicas[list.count] = outgoing;
    bft_list_sign(bft_sodium(), &secret, &list);
    insist(try_list, "all replicas are in the next epoch");
    os_count(COUNT_BFT_EPOCHS);
}

static void keep_replicas(void)
{
    begin_epoch((struct bft_replica){0});
}

/* [bft.md, rule 12] The clients go on writing while the new replica verifies its snapshot. */
static void learn_slowly(struct host *host)
{
    faults_set(FAULTS_CALM);
    insist(do_all_serve, "all replicas serve");
    os_sleep(SETTLE_US);
    bft_host_slow_down(host);
    bft_host_enable(host, list);
    for (uint32_t round = 0; round < 2; round++) {
        look();
        awaited_index = highest_index;
        insist(has_learner_caught_up, "the slow replica has caught up");
    }
    if (bft_host_snapshots(host) > 1) {
        os_fail("transfer", "without faults, a new replica has needed %u snapshots",
                bft_host_snapshots(host));
    }
}

static void replace_replica(void)
{
    struct bft_replica *replaced = &list.replicas[os_between(0, list.count - 1)];
    const struct bft_replica outgoing = *replaced;
    struct host *host = &world.hosts[hosts_used++];
    const struct bft_replica incoming = bft_host_prepare(host, secret.key, list.epoch + 1);
    os_say("replaces %s by %s", outgoing.place, incoming.place);
    if (os_one_in(4)) {
        learn_slowly(host);
    } else {
        bft_host_enable(host, list);
    }
    awaited_index = highest_index;
    insist(has_learner_caught_up, "the new replica has caught up");
    *replaced = incoming;
    begin_epoch(outgoing);
    /* The outgoing replica attests nothing any more, so it rarely syncs its log. */
    if (os_one_in(2)) {
        os_sleep(os_spread(100 * OS_MS, 2 * OS_SECOND));
        host_cut_power(host_of(&outgoing));
    }
    os_sleep(os_spread(100 * OS_MS, 4 * OS_SECOND));
    host_disable(host_of(&outgoing), /* gracefully */ false);
    bft_kill_counter(host_of(&outgoing));
}

/* [bft.md, rule 13] A replica whose state differs from the certified one rebuilds it. */
static void damage_checkpoint(void)
{
    struct host *host = host_of(&list.replicas[os_between(0, list.count - 1)]);
    look();
    awaited_index = highest_index;
    insist(do_all_serve, "all replicas have caught up");
    os_say("damages the checkpoint of replica %u", (unsigned)host->node);
    host->checkpoint = HOST_DAMAGED;
    host_kill(host);
    os_sleep(OS_SECOND); /* until its last answers have arrived */
    insist(do_all_serve, "that replica has rebuilt its state");
}

/* ---- A run ---- */

static void distribute_service_file(void)
{
    struct world_text addresses = host_address(&world.hosts[0]);
    for (uint32_t i = 1; i < list.count + TASKS_MAX; i++) {
        addresses = world_format("%s,%s", addresses.of, host_address(&world.hosts[i]).of);
    }
    const struct world_text text = world_format(
        "service: " WORLD_NAME "\nkey: %s\nsecurity: %s\nendpoints: %s\n",
        seal_text_of(secret.key.bytes).text, world.secure ? "keys" : "none", addresses.of);
    for (uint32_t i = 0; i < OS_MACHINES; i++) {
        disk_put_bytes(world.machines[i].disk, BFT_SERVICE_FILE, kv_slice_of_text(text.of));
    }
    static struct service errors;
    if (!service_probe_open(&errors, &probe, secret.key, world.secure ? WORLD_KEY : NULL)) {
        os_fail("client", "%s", errors.error);
    }
    service_probe_add(&probe, addresses.of);
}

static void deploy(void)
{
    secret = bft_secret_new();
    list = (struct bft_list){.epoch = 1, .faults = (world.nodes - 1) / 2, .count = world.nodes};
    KV_ASSERT(list.count + TASKS_MAX <= WORLD_HOSTS);
    for (hosts_used = 0; hosts_used < list.count; hosts_used++) {
        list.replicas[hosts_used] =
            bft_host_prepare(&world.hosts[hosts_used], secret.key, list.epoch);
    }
    bft_list_sign(bft_sodium(), &secret, &list);
    for (uint32_t i = 0; i < list.count; i++) {
        bft_host_enable(&world.hosts[i], list);
    }
    distribute_service_file();
}

int bft_operator_run(void)
{
    static void (*const tasks[])(void) = {replace_replica, replace_replica, keep_replicas,
                                          change_settings, damage_checkpoint};
    bft_hosts_begin();
    deploy();
    faults_begin();
    change_settings();
    if (world.procedures) {
        clients_allow_calls();
    }
    clients_begin();
    for (uint64_t left = os_between(1, TASKS_MAX); left > 0; left--) {
        faults_set(FAULTS_RAGE);
        os_sleep(os_spread(OS_SECOND, 8 * OS_SECOND));
        tasks[os_between(0, sizeof tasks / sizeof tasks[0] - 1)]();
    }
    faults_set(FAULTS_CALM);
    if (os_one_in(2)) {
        os_say("the power fails everywhere now");
        EACH_HOST(host)
        {
            host_cut_power(host);
        }
    }
    clients_finish();
    look();
    awaited_index = highest_index;
    insist(do_all_serve, "all replicas have caught up");
    clients_probe();
    clients_verify(NULL);
    os_finish();
}
