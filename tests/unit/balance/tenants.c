/* SPDX-License-Identifier: Apache-2.0 */
/* tenants: see the header. */
#include "tests/unit/balance/tenants.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdlib.h>

#define SEEDS 12

struct balance_facts facts;
struct wire_directory map;
struct wire_wanted next;
struct kv_prng prng;
uint32_t tenant_buckets[TENANTS];
double demand[KV_BUCKETS];

uint64_t seeds(void)
{
    const char *text = getenv("KV_SEEDS");
    return text == NULL ? SEEDS : strtoull(text, NULL, 10);
}

void add_tenant(uint32_t bucket, uint64_t bytes)
{
    facts.weights.of[bucket].bytes += bytes;
    facts.weights.of[bucket].tag_size = 3;
}

void begin(uint64_t seed, uint32_t partitions)
{
    memset(&facts, 0, sizeof facts);
    memset(demand, 0, sizeof demand);
    kv_prng_init(&prng, seed);
    wire_directory_found(&map, partitions);
    map.homes.tags = true;
    for (uint32_t t = 0; t < TENANTS; t++) {
        tenant_buckets[t] = (uint32_t)kv_prng_below(&prng, KV_BUCKETS);
        add_tenant(tenant_buckets[t], 100 * MIB / (t + 1));
    }
    next = map.wanted;
}

void add_untagged(uint64_t bytes_each)
{
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        facts.weights.of[bucket].bytes += bytes_each;
    }
}

void set_demand(uint32_t shift)
{
    memset(demand, 0, sizeof demand);
    for (uint32_t t = 0; t < TENANTS; t++) {
        demand[tenant_buckets[(t + shift) % TENANTS]] += 1.0 / (t + 1);
    }
}

void set_equal_sizes(void)
{
    memset(&facts.weights, 0, sizeof facts.weights);
    for (uint32_t t = 0; t < TENANTS; t++) {
        add_tenant(tenant_buckets[t], MIB);
    }
}

void set_equal_demand(double total)
{
    memset(demand, 0, sizeof demand);
    for (uint32_t t = 0; t < TENANTS; t++) {
        demand[tenant_buckets[t]] += total / TENANTS;
    }
}

void sample(struct balance_work *ret)
{
    static double below[KV_BUCKETS];
    double sum = 0;
    memset(ret, 0, sizeof *ret);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        sum += demand[bucket];
        below[bucket] = sum;
    }
    for (uint32_t i = 0; i < SAMPLES; i++) {
        const double drawn = kv_prng_unit(&prng) * sum;
        uint32_t bucket = 0;
        for (uint32_t step = KV_BUCKETS / 2; step > 0; step /= 2) {
            bucket += below[bucket + step - 1] <= drawn ? step : 0;
        }
        ret->work[bucket]++;
        ret->samples[bucket]++;
    }
}

void watch(void)
{
    sample(&facts.trial);
    sample(&facts.planned);
}

enum balance_verdict plan(enum balance_by by)
{
    return balance_plan(&facts, by, &map, &next).verdict;
}

void migrate(void)
{
    map.wanted = next;
    memcpy(map.homes.of, next.homes.of, KV_BUCKETS);
    map.partitions = next.group_count - 1;
}

void check(bool holds, const char *what, uint64_t seed, double figure)
{
    if (!holds) {
        fail_msg("seed %llu, %u partitions: %s: %.3f", (unsigned long long)seed, map.partitions,
                 what, figure);
    }
}
