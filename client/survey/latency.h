/* SPDX-License-Identifier: Apache-2.0 */
/* latency: histograms of times, as nodes count them and surveys add them up. No I/O; nothing
 * fails. */
#ifndef CLIENT_SURVEY_LATENCY_H
#define CLIENT_SURVEY_LATENCY_H

#include <jansson.h>
#include <stdatomic.h>
#include <stdint.h>

/* Upper bounds, from an execution in memory to a client's patience; the last bucket has none. Nodes
 * of all versions must agree on them. */
#define LATENCY_BUCKETS 19
static const uint64_t latency_bounds_us[LATENCY_BUCKETS] = {
    10,    25,    50,     100,    250,    500,     1000,    2500,     5000,      10000,
    25000, 50000, 100000, 250000, 500000, 1000000, 2500000, 10000000, UINT64_MAX};

/* One thread adds, any reads. */
struct latency {
    _Atomic uint64_t counts[LATENCY_BUCKETS];
    _Atomic uint64_t sum_us;
};

/* With one writer no instruction needs to lock the bus. */
static inline void latency_bump(_Atomic uint64_t *counter, uint64_t by)
{
    atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + by,
                          memory_order_relaxed);
}

static inline void latency_add_many(struct latency *latency, uint64_t took_us, uint64_t count)
{
    uint32_t bucket = 0;
    while (took_us > latency_bounds_us[bucket]) {
        bucket++;
    }
    latency_bump(&latency->counts[bucket], count);
    latency_bump(&latency->sum_us, count * took_us);
}

static inline void latency_add(struct latency *latency, uint64_t took_us)
{
    latency_add_many(latency, took_us, 1);
}

uint64_t latency_count(const struct latency *latency);

/* The counts as a new array. */
json_t *latency_json(const struct latency *latency);

/* Add the counts that such an array has gained since `before`, which may be NULL. */
void latency_add_gain(struct latency *latency, const json_t *now, const json_t *before);

/* The time that this share (above 0, up to 1) is within, interpolated in its bucket; 0 if nothing
 * was counted. */
double latency_quantile_ms(const struct latency *latency, double share);

#endif
