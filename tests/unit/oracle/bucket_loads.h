/* SPDX-License-Identifier: Apache-2.0 */
/* bucket_loads: the model of a cluster for test_buckets.c, and the loads that it draws. */
#ifndef TESTS_UNIT_ORACLE_BUCKET_LOADS_H
#define TESTS_UNIT_ORACLE_BUCKET_LOADS_H

#include "multicast/base/prng.h"
#include "multicast/wire/zones.h"
#include "oracle/core/oracle_bucket_plan.h"
#include "oracle/core/oracle_internal.h"
#include "partition/placement/placement_hint.h"

enum {
    PARTITIONS = 8,
    TENANTS = 100,
    TICKS_PER_S = 1000000 / PLACEMENT_HINT_US,
    MOVES_PER_TICK = 20
};

struct cluster;
typedef uint64_t draw_operation(struct cluster *cluster);

struct cluster {
    struct machine machine;
    struct oracle_machine *oracle;
    struct wire_directory *map; /* the oracle's */
    struct kv_prng prng;
    kv_instant now;
    struct placement_picker pickers[KV_GROUPS_MAX];
    struct kv_buffer report;

    draw_operation *draw;
    uint32_t rate; /* operations per second */
    uint32_t keys; /* The load has this many. */
    struct placement_size sizes[KV_BUCKETS];
    uint32_t extra_work[KV_BUCKETS]; /* beyond a read's, by an operation's first bucket */
    bool is_locked[KV_BUCKETS];

    uint32_t arrivals, questions; /* buckets that have moved; questions for sizes */
    uint64_t moved_rows;
    bool wants_time;   /* The planner has asked to be called again. */
    uint64_t stall_us; /* the most CPU time that one call took */
};

/* ---- Loads ---- */

static inline uint32_t bucket_of(uint64_t key)
{
    return wire_bucket_of(kv_slice_of(&key, sizeof key));
}

static inline uint64_t with_key(uint64_t sample, uint64_t key)
{
    return placement_sample_with(sample, bucket_of(key));
}

static inline uint64_t of_tenant(uint64_t tenant)
{
    return with_key(with_key(with_key(PLACEMENT_SAMPLE_EMPTY, 3 * tenant), 3 * tenant + 1),
                    3 * tenant + 2);
}

static inline uint64_t tenants(struct cluster *cluster)
{
    return of_tenant(kv_prng_below(&cluster->prng, cluster->keys / 3));
}

/* Tenant n has a share in proportion to 1 / n, so the first has more than a partition's. */
static inline uint64_t skewed_tenants(struct cluster *cluster)
{
    uint64_t tenant;
    do {
        tenant = kv_prng_below(&cluster->prng, TENANTS);
    } while (!kv_prng_chance(&cluster->prng, 1, (uint32_t)tenant + 1));
    return of_tenant(tenant);
}

/* A sale uses three of the 20 keys of one shop. */
static inline uint64_t shops(struct cluster *cluster)
{
    const uint64_t first = 20 * kv_prng_below(&cluster->prng, cluster->keys / 20);
    uint64_t sample = PLACEMENT_SAMPLE_EMPTY;
    for (int i = 0; i < 3; i++) {
        sample = with_key(sample, first + kv_prng_below(&cluster->prng, 20));
    }
    return sample;
}

static inline uint64_t transfers(struct cluster *cluster)
{
    const uint64_t from = kv_prng_below(&cluster->prng, cluster->keys);
    return with_key(with_key(PLACEMENT_SAMPLE_EMPTY, from),
                    kv_prng_below(&cluster->prng, cluster->keys));
}

static inline uint64_t tenants_and_transfers(struct cluster *cluster)
{
    const uint64_t from = kv_prng_below(&cluster->prng, KV_BUCKETS);
    return kv_prng_chance(&cluster->prng, 1, 2)
               ? tenants(cluster)
               : placement_sample_with(
                     placement_sample_with(PLACEMENT_SAMPLE_EMPTY, (uint32_t)from),
                     (uint32_t)kv_prng_below(&cluster->prng, KV_BUCKETS));
}

/* The buckets 0, 8, 16, ... begin in partition 1. */
static inline uint64_t hot_tags(struct cluster *cluster)
{
    const uint64_t tag = kv_prng_below(&cluster->prng, cluster->keys);
    return placement_sample_with(PLACEMENT_SAMPLE_EMPTY, (uint32_t)tag * PARTITIONS);
}

static inline uint64_t hot_tags_and_puts(struct cluster *cluster)
{
    return kv_prng_chance(&cluster->prng, 1, 2)
               ? hot_tags(cluster)
               : with_key(PLACEMENT_SAMPLE_EMPTY, kv_prng_below(&cluster->prng, 1000000));
}

static inline uint64_t hot_pairs(struct cluster *cluster)
{
    const uint64_t tag = hot_tags(cluster);
    return placement_sample_with(tag, placement_sample_bucket(tag, 0) + 100 * PARTITIONS);
}

static inline uint64_t everything(struct cluster *cluster)
{
    return kv_prng_chance(&cluster->prng, 1, 4)
               ? placement_sample_with(PLACEMENT_SAMPLE_EMPTY,
                                       PARTITIONS * (uint32_t)kv_prng_below(&cluster->prng, 8))
               : tenants_and_transfers(cluster);
}

#endif
