/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_samples: see the header. */
#include "oracle/core/oracle_samples.h"

#include <string.h>
#include <sys/param.h>

#include "multicast/base/assert.h"

enum { PLACES = ORACLE_PERIODS + 1 };

static void halve(struct oracle_period *period)
{
    period->count /= 2;
    period->halvings++;
    for (size_t i = 0; i < period->count; i++) {
        period->samples[i] = period->samples[2 * i];
        period->samples[i].operations *= 2;
        period->samples[i].load *= 2;
    }
}

static void add_wide(struct oracle_period *period, struct placement_weighted weighted)
{
    period->wide += weighted.operations;
    if (period->count == ORACLE_PERIOD_SAMPLES_MAX) {
        halve(period);
    }
    const uint64_t stride = UINT64_C(1) << period->halvings;
    if (period->offered++ % stride == 0) {
        const float operations = (float)weighted.operations * (float)stride;
        period->samples[period->count++] =
            (struct oracle_sample){weighted.sample, operations, operations * (float)weighted.work};
    }
}

void oracle_samples_add(struct oracle_samples *samples, kv_group_id group,
                        struct placement_weighted weighted)
{
    struct oracle_period *period = &samples->ring[samples->open];
    const uint32_t count = placement_sample_count(weighted.sample);
    KV_ASSERT(group.value < KV_GROUPS_MAX);
    const float work = (float)weighted.operations * (float)weighted.work;
    period->all += weighted.operations;
    period->work += (double)work;
    if (count == 0) {
        period->placed[group.value] += work;
    } else if (count == 1) {
        period->lone[placement_sample_bucket(weighted.sample, 0)] += work;
    } else {
        add_wide(period, weighted);
    }
}

static void scale_loads(struct oracle_period *period)
{
    const float unit = period->work > 0 ? (float)(period->work / period->all) : 1;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        period->lone[bucket] /= unit;
    }
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        period->placed[group] /= unit;
    }
    for (uint32_t i = 0; i < period->count; i++) {
        period->samples[i].load /= unit;
    }
}

void oracle_samples_end_period(struct oracle_samples *samples, uint64_t us)
{
    KV_ASSERT(us > 0);
    scale_loads(&samples->ring[samples->open]);
    samples->ring[samples->open].seconds = (double)us / 1e6;
    samples->open = (samples->open + 1) % PLACES;
    samples->count = MIN(samples->count + 1, ORACLE_PERIODS);
    memset(&samples->ring[samples->open], 0, offsetof(struct oracle_period, samples));
}

const struct oracle_period *oracle_samples_period(const struct oracle_samples *samples,
                                                  uint32_t age)
{
    KV_ASSERT(age < samples->count);
    return &samples->ring[(samples->open + PLACES - 1 - age) % PLACES];
}

/* Return the number of partitions. */
static int add_visits(kv_group_set partitions, double load, double loads[KV_GROUPS_MAX])
{
    int count = 0;
    for (; partitions.bits != 0; count++) {
        loads[kv_group_set_take(&partitions).value] += load;
    }
    return count;
}

static void tally_sample(struct oracle_sample sample, struct oracle_choice choice,
                         struct oracle_tally *tally, struct oracle_credit *credits)
{
    uint32_t moving[PLACEMENT_SAMPLE_BUCKETS_MAX];
    uint32_t moving_count = 0;
    kv_group_set now = {0}, after = {0};
    for (uint32_t i = 0; i < placement_sample_count(sample.buckets); i++) {
        const uint32_t bucket = placement_sample_bucket(sample.buckets, i);
        now.bits |= UINT64_C(1) << choice.homes[bucket];
        after.bits |= UINT64_C(1) << choice.targets[bucket];
        if (choice.homes[bucket] != choice.targets[bucket]) {
            moving[moving_count++] = bucket;
        }
    }
    const double operations = sample.operations;
    const int visits = add_visits(now, (double)sample.load, tally->load);
    const int visits_after = add_visits(after, (double)sample.load, tally->load_after);
    const double saved = operations * (visits - visits_after);
    tally->operations += operations;
    tally->spanning += visits > 1 ? operations : 0;
    tally->spanning_after += visits_after > 1 ? operations : 0;
    tally->visits += operations * visits;
    tally->visits_after += operations * visits_after;
    tally->squares += saved * saved;
    for (uint32_t i = 0; i < moving_count && credits != NULL; i++) {
        const double part = saved / moving_count;
        credits[moving[i]].operations += operations / moving_count;
        credits[moving[i]].saved += part;
        credits[moving[i]].squares += part * part;
    }
}

struct oracle_tally oracle_samples_tally(const struct oracle_samples *samples,
                                         struct oracle_span span, struct oracle_choice choice,
                                         struct oracle_credit *ret_credits)
{
    struct oracle_tally tally = {0};
    if (ret_credits != NULL) {
        memset(ret_credits, 0, KV_BUCKETS * sizeof *ret_credits);
    }
    for (uint32_t age = span.first; age < span.first + span.count; age++) {
        const struct oracle_period *period = oracle_samples_period(samples, age);
        tally.seconds += period->seconds;
        for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
            tally.load[group] += (double)period->placed[group];
            tally.load_after[group] += (double)period->placed[group];
        }
        for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
            tally.load[choice.homes[bucket]] += (double)period->lone[bucket];
            tally.load_after[choice.targets[bucket]] += (double)period->lone[bucket];
        }
        for (uint32_t i = 0; i < period->count; i++) {
            tally_sample(period->samples[i], choice, &tally, ret_credits);
        }
    }
    return tally;
}

double oracle_mean_load(const double loads[KV_GROUPS_MAX], kv_group_set partitions)
{
    const int count = kv_group_set_count(partitions);
    double sum = 0;
    KV_ASSERT(count > 0);
    while (partitions.bits != 0) {
        sum += loads[kv_group_set_take(&partitions).value];
    }
    return sum / count;
}

double oracle_peak_load(const double loads[KV_GROUPS_MAX], kv_group_set partitions)
{
    const double mean = oracle_mean_load(loads, partitions);
    double highest = 0;
    while (partitions.bits != 0) {
        const double load = loads[kv_group_set_take(&partitions).value];
        highest = MAX(highest, load);
    }
    return mean > 0 ? highest / mean : 0;
}
