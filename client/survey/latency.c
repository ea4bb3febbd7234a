/* SPDX-License-Identifier: Apache-2.0 */
/* latency: see the header. */
#include "client/survey/latency.h"

uint64_t latency_count(const struct latency *latency)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < LATENCY_BUCKETS; i++) {
        count += latency->counts[i];
    }
    return count;
}

json_t *latency_json(const struct latency *latency)
{
    json_t *counts = json_array();
    for (uint32_t i = 0; i < LATENCY_BUCKETS; i++) {
        json_array_append_new(counts, json_integer((json_int_t)latency->counts[i]));
    }
    return counts;
}

void latency_add_gain(struct latency *latency, const json_t *now, const json_t *before)
{
    for (uint32_t i = 0; i < LATENCY_BUCKETS; i++) {
        const uint64_t has = (uint64_t)json_integer_value(json_array_get(now, i));
        const uint64_t had = (uint64_t)json_integer_value(json_array_get(before, i));
        latency_bump(&latency->counts[i], has > had ? has - had : 0);
    }
}

double latency_quantile_ms(const struct latency *latency, double share)
{
    double rank = share * (double)latency_count(latency);
    double from_us = 0;
    for (uint32_t i = 0; i + 1 < LATENCY_BUCKETS && rank > 0; i++) {
        const double count = (double)latency->counts[i];
        if (rank <= count) {
            return (from_us + ((double)latency_bounds_us[i] - from_us) * rank / count) / 1000;
        }
        rank -= count;
        from_us = (double)latency_bounds_us[i];
    }
    return from_us / 1000;
}
