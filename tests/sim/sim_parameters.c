/* SPDX-License-Identifier: Apache-2.0 */
/* sim_parameters: see the header. */
#include "tests/sim/sim_parameters.h"

#include <inttypes.h>
#include <string.h>

#include "multicast/base/prng.h"
#include "multicast/order/order.h"
#include "partition/engine/engine.h"
#include "tests/sim/sim_disk.h"

#define MILLISECOND 1000u
#define SECOND      (1000u * MILLISECOND)

/* Half of the faults of each seed are off. */
static uint64_t sometimes(struct kv_prng *prng, uint64_t low, uint64_t high)
{
    uint64_t value = kv_prng_between(prng, low, high);
    return kv_prng_chance(prng, 1, 2) ? value : 0;
}

static void draw_cluster(struct kv_prng *prng, struct sim_parameters *p)
{
    p->nodes = kv_prng_chance(prng, 1, 3) ? 5 : 3;
    p->partitions = kv_prng_between(prng, 1, 3);
    p->members = kv_prng_chance(prng, 1, 2) ? p->nodes : 3;
    if (kv_prng_chance(prng, 1, 20)) {
        p->members = kv_prng_between(
            prng, 1, p->nodes); /* one member, and even numbers, must work as well */
    }
    p->election_us = kv_prng_between(prng, 80, 400) * MILLISECOND;
    p->heartbeat_us = p->election_us / kv_prng_between(prng, 3, 6);
    p->loop_us = kv_prng_chance(prng, 1, 3) ? 0 : kv_prng_between(prng, 10, 2000);
    p->through_codec = kv_prng_chance(prng, 1, 8);
    p->carry_each_step = kv_prng_chance(prng, 1, 2);
    p->sync_us_min = kv_prng_between(prng, 50, 500);
    p->sync_us_max = p->sync_us_min + kv_prng_between(prng, 0, 10 * MILLISECOND);
    p->sessions_max = kv_prng_chance(prng, 1, 10) ? kv_prng_between(prng, 1, 4) : 0;
    p->snapshot_us =
        kv_prng_chance(prng, 2, 3) ? kv_prng_between(prng, 100, 3000) * MILLISECOND : 0;
    p->snapshot_save_us = kv_prng_between(prng, 0, 100) * MILLISECOND;
    p->chunk_bytes = kv_prng_between(prng, 32, 2000);
    p->news_us = kv_prng_chance(prng, 1, 2) ? kv_prng_between(prng, 1, p->heartbeat_us - 1) : 0;
}

static void draw_workload(struct kv_prng *prng, struct sim_parameters *p)
{
    p->clients = kv_prng_between(prng, 1, 5);
    p->outstanding = kv_prng_between(prng, 1, 4);
    p->operations = kv_prng_between(prng, 40, 600);
    p->keys = kv_prng_between(prng, 1, 4);
    p->reads_percent = kv_prng_between(prng, 10, 60);
    p->multi_percent = kv_prng_chance(prng, 2, 3) ? kv_prng_between(prng, 0, 30) : 0;
    p->txn_percent = kv_prng_chance(prng, 2, 3) ? kv_prng_between(prng, 0, 30) : 0;
    p->place_percent = kv_prng_chance(prng, 3, 4) ? kv_prng_between(prng, 1, 40) : 0;
    p->policy_percent = kv_prng_chance(prng, 1, 2) ? kv_prng_between(prng, 10, 100) : 0;
    p->stale_reads_percent = kv_prng_chance(prng, 1, 3) ? kv_prng_between(prng, 0, 30) : 0;
    p->unadmitted_percent = sometimes(prng, 1, 100);
    p->patience_us = sometimes(prng, 300 * MILLISECOND, 5 * SECOND);
    p->client_crash_us = sometimes(prng, 500 * MILLISECOND, 5 * SECOND);
    p->safety_us = kv_prng_between(prng, 2 * SECOND, 12 * SECOND);
}

static void draw_network(struct kv_prng *prng, struct sim_parameters *p)
{
    p->delay_us_min = kv_prng_between(prng, 20, 1000);
    p->delay_us_max = p->delay_us_min + kv_prng_between(prng, 0, p->election_us / 8);
    p->loss_permille = sometimes(prng, 1, 200);
    p->double_permille = sometimes(prng, 1, 200);
    p->straggle_permille = sometimes(prng, 1, 100);
    p->straggle_us_max = p->delay_us_max + kv_prng_between(prng, 0, 2 * p->election_us);
    p->replay_permille = sometimes(prng, 1, 30);
    p->replay_us_max = kv_prng_between(prng, SECOND, 5 * SECOND);
    p->cut_weight = sometimes(prng, 1, 4);
    p->one_way_weight = sometimes(prng, 1, 4);
    p->isolate_weight = sometimes(prng, 1, 4);
    p->bridge_weight = sometimes(prng, 1, 4);
    p->heal_weight = kv_prng_between(prng, 1, 6);
    p->flap_us = kv_prng_chance(prng, 1, 2) ? kv_prng_between(prng, 50, 2000) * MILLISECOND : 0;
}

static void draw_nodes(struct kv_prng *prng, struct sim_parameters *p)
{
    p->crash_weight = sometimes(prng, 1, 6);
    p->crash_all_weight = sometimes(prng, 1, 2);
    p->down_us_max = kv_prng_between(prng, 1, 2000) * MILLISECOND;
    p->pause_weight = sometimes(prng, 1, 4);
    p->pause_us_max = kv_prng_between(prng, 10, 2000) * MILLISECOND;
    p->slow_disk_weight = sometimes(prng, 1, 3);
    p->slow_sync_us_max = kv_prng_between(prng, 20, 1000) * MILLISECOND;
    p->clock_jump_weight = sometimes(prng, 1, 2);
    p->clock_skew_us = sometimes(prng, 1, 3600) * SECOND;
    p->clock_rate_permille = sometimes(prng, 1, 500);
    p->transfer_weight = sometimes(prng, 1, 3);
    p->change_weight = kv_prng_chance(prng, 1, 4) ? kv_prng_between(prng, 1, 4) : 0;
    /* Not together: which members are a minority is known only where the voters stay the same. */
    p->empty_weight = p->change_weight == 0 ? sometimes(prng, 1, 4) : 0;
}

static void clear_network(struct sim_parameters *p)
{
    p->loss_permille = p->double_permille = p->straggle_permille = p->replay_permille = 0;
    p->cut_weight = p->one_way_weight = p->isolate_weight = p->bridge_weight = 0;
}

static void clear_nodes(struct sim_parameters *p)
{
    p->crash_weight = p->crash_all_weight = p->empty_weight = p->pause_weight =
        p->slow_disk_weight = 0;
    p->clock_jump_weight = p->clock_skew_us = p->clock_rate_permille = 0;
}

/* Nothing fails but clients, so it can be told how long others are delayed by them. From the moment at which the ttl is over: three
 * TICKs [locks.md, "What it costs others"], two ordered messages with their votes, and what stands before the REVOKE inside of the lock. */
static void draw_healthy(struct kv_prng *prng, struct sim_parameters *p)
{
    clear_network(p);
    clear_nodes(p);
    p->transfer_weight = p->change_weight = p->fault_us = p->marks_percent = 0;
    p->client_crash_us = kv_prng_between(prng, 300, 3000) * MILLISECOND;
    p->delay_us_max = p->delay_us_min + kv_prng_below(prng, 2 * MILLISECOND);
    p->sync_us_max = p->sync_us_min + kv_prng_below(prng, 2 * MILLISECOND);
    const uint64_t hop = p->delay_us_max + p->sync_us_max + p->loop_us;
    p->lease_slack_us = UINT64_C(3) * ENGINE_TIME_US + 40 * hop + p->outstanding * 8 * hop;
}

static void draw_elastic(struct kv_prng *prng, struct sim_parameters *p)
{
    p->added = kv_prng_between(prng, p->partitions == 1, 3 - p->partitions);
    p->elastic_us = kv_prng_between(prng, 50, 1000) * MILLISECOND;
    p->copy_rows = kv_prng_between(prng, 1, 6);
    p->locks_percent = kv_prng_chance(prng, 1, 4) ? 30 : 0;
    p->lives_percent = p->locks_percent == 0 && kv_prng_chance(prng, 1, 3) ? 40 : 0;
    if (kv_prng_chance(prng, 1, 2)) { /* else few fences outlast their patience */
        p->delay_us_max = p->delay_us_min + kv_prng_below(prng, 3 * MILLISECOND);
    }
}

static void draw_calls(struct kv_prng *prng, struct sim_parameters *p)
{
    draw_elastic(prng, p);
    p->calls_percent = kv_prng_between(prng, 30, 90);
    p->tags_us = sometimes(prng, 0, p->safety_us / 3);
    p->clients = p->clients < 3 ? 3 : p->clients;
    p->job_us_max = kv_prng_between(prng, 0, 60) * MILLISECOND;
}

static void draw_split(struct kv_prng *prng, struct sim_parameters *p)
{
    if (kv_prng_chance(prng, 1, 2)) {
        draw_calls(prng, p);
    } else {
        draw_elastic(prng, p);
    }
    p->part_keys = kv_prng_between(prng, 1, 3);
}

static void apply_profile(enum sim_profile profile, struct sim_parameters *p)
{
    switch (profile) {
    case SIM_PROFILE_ALL:
    case SIM_PROFILE_ELASTIC:
    case SIM_PROFILE_CALLS:
    case SIM_PROFILE_SPLIT:
    case SIM_PROFILE_WIDE:
        return;
    case SIM_PROFILE_CALM:
        clear_network(p);
        clear_nodes(p);
        p->transfer_weight = p->change_weight = p->fault_us = p->client_crash_us = 0;
        return;
    case SIM_PROFILE_NETWORK:
        clear_nodes(p);
        return;
    case SIM_PROFILE_CRASH:
        clear_network(p);
        return;
    case SIM_PROFILE_MEMBERSHIP:
        p->nodes = 5;
        p->change_weight = 4;
        p->empty_weight = 0;
        return;
    case SIM_PROFILE_LIVES:
        p->lives_percent = 50;
        p->marks_percent =
            0; /* a mark's state is compared with the reference, which knows no ttl */
        return;
    case SIM_PROFILE_CROSS:
        p->partitions = p->partitions < 2 ? 2 : p->partitions;
        p->multi_percent = p->txn_percent = 30;
        p->place_percent %= 5;
        return;
    case SIM_PROFILE_GATHER:
        p->partitions = 2;
        p->flicker_percent = 90;
        p->keys = 1;
        p->clients = 4;
        p->outstanding = 2;
        p->operations = 600;
        p->safety_us = 3 * (uint64_t)SECOND;
        p->delay_us_max = p->delay_us_min + p->delay_us_max / 8;
        p->replay_permille = 300;
        p->straggle_permille += 30;
        p->straggle_us_max = p->replay_us_max = p->delay_us_max + 50 * (uint64_t)MILLISECOND;
        return;
    case SIM_PROFILE_ISOLATION:
        p->partitions = p->partitions < 2 ? 2 : p->partitions;
        p->multi_percent = p->txn_percent = 15;
        p->clients = p->clients < 3 ? 3 : p->clients;
        p->outstanding += 2;
        p->locks_percent = p->nodes == 5 && p->marks_percent == 0 ? 30 : 0;
        p->safety_us /= 3; /* so that more operations overlap */
        return;
    case SIM_PROFILE_LOCKS:
        p->locks_percent = 40;
        return;
    }
}

/* A patience near the delay of a packet makes vetoes race with facts. */
static void draw_offers(struct kv_prng *prng, bool always, struct sim_parameters *p)
{
    if (!always && kv_prng_chance(prng, 1, 2)) {
        return;
    }
    const bool hasty = p->lease_slack_us == 0 && kv_prng_chance(prng, 2, 3);
    p->offers_percent = kv_prng_chance(prng, 1, 2) ? 100 : kv_prng_between(prng, 50, 99);
    p->veto_us = hasty ? kv_prng_between(prng, 1, 2 * p->delay_us_max) : ORDER_PATIENCE_US;
}

/* A healthy cluster with the settings of kvd. The seed's last digit gives the partitions, and an
 * odd tens digit makes the commands read. The thousands give the size of values in hundreds of
 * bytes, and a million makes leaders offer. */
static void set_wide(uint64_t seed, struct sim_parameters *p)
{
    const uint64_t partitions = seed % 10;
    *p = (struct sim_parameters){
        .wide = 1,
        .partitions = partitions >= 1 && partitions < SIM_GROUPS_MAX ? partitions : 1,
        .reads_percent = seed / 10 % 2 * 100,
        .nodes = 3,
        .members = 3,
        .clients = 2,
        .outstanding = 4,
        .operations = 600,
        .keys = 4,
        .safety_us = 3 * (uint64_t)SECOND,
        .election_us = 150 * (uint64_t)MILLISECOND,
        .heartbeat_us = 50 * (uint64_t)MILLISECOND,
        .delay_us_min = 200,
        .delay_us_max = 200,
        .sync_us_min = 300,
        .sync_us_max = 300,
        .chunk_bytes = 2000,
        .news_us = ORDER_COMPANY_US,
        .company_us = ORDER_COMPANY_US,
        .look_ahead_us = ORDER_LOOK_AHEAD_US,
        .offers_percent = seed / 1000000 == 1 ? 100 : 0,
        .veto_us = ORDER_PATIENCE_US,
        .wide_value_bytes = seed / 1000 % 100 * 100};
    p->bare_bytes = p->wide_value_bytes == 0;
}

void sim_parameters_draw(uint64_t seed, enum sim_profile profile, struct sim_parameters *ret)
{
    struct kv_prng prng;
    kv_prng_init(&prng, seed);
    memset(ret, 0, sizeof(*ret));
    draw_cluster(&prng, ret);
    draw_workload(&prng, ret);
    draw_network(&prng, ret);
    draw_nodes(&prng, ret);
    ret->fault_us = kv_prng_between(&prng, 50, 1500) * MILLISECOND;
    ret->marks_percent = kv_prng_chance(&prng, 1, 4) ? kv_prng_between(&prng, 1, 6) : 0;
    apply_profile(profile, ret);
    if (profile == SIM_PROFILE_ELASTIC) {
        draw_elastic(&prng, ret);
    } else if (profile == SIM_PROFILE_CALLS) {
        draw_calls(&prng, ret);
    } else if (profile == SIM_PROFILE_SPLIT) {
        draw_split(&prng, ret);
    }
    ret->durations = ret->lives_percent > 0 && seed % 2 == 1; /* as in old logs and BFT services */
    if (profile == SIM_PROFILE_LOCKS && kv_prng_chance(&prng, 1, 3)) {
        draw_healthy(&prng, ret);
    }
    if (kv_prng_chance(&prng, 3, 4)) {
        const bool late = ret->lease_slack_us == 0 && kv_prng_chance(&prng, 1, 3);
        ret->company_us = kv_prng_between(&prng, 1, late ? 300 : 20) * MILLISECOND;
    }
    ret->look_ahead_us = sometimes(&prng, 1, 50) * MILLISECOND;
    ret->no_fast_path = kv_prng_chance(&prng, 1, 2);
    ret->partitions += kv_prng_chance(&prng, 1, 4) ? 3 : 0; /* up to six; such runs take longer */
    ret->bare_bytes = kv_prng_chance(&prng, 3, 4) ? 1 : 60;
    if (profile != SIM_PROFILE_ALL) { /* values have a few bytes, so the threshold is as low */
        ret->trim_bytes = kv_prng_chance(&prng, 3, 4) ? kv_prng_between(&prng, 1, 4) : 0;
        const bool late = profile == SIM_PROFILE_CROSS || ret->straggle_permille > 0;
        ret->late_percent = late ? sometimes(&prng, 5, 30) : 0;
    }
    draw_offers(&prng, profile == SIM_PROFILE_ISOLATION, ret);
    if (profile == SIM_PROFILE_WIDE) {
        set_wide(seed, ret);
    }
}

void sim_parameters_print(const struct sim_parameters *parameters, FILE *out)
{
#define X(name, meaning)                                                                           \
    fprintf(out, "  %-22s %10" PRIu64 "  %s\n", #name, parameters->name, meaning);
    SIM_PARAMETER_MAP(X)
#undef X
}
