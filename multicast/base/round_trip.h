/* SPDX-License-Identifier: Apache-2.0 */
/* round_trip: how long an exchange takes, smoothed, and the first retry that follows from it
 * [multicast.md, rule 43]. Pure; zero is a new one. */
#ifndef MULTICAST_BASE_ROUND_TRIP_H
#define MULTICAST_BASE_ROUND_TRIP_H

#include <stdint.h>

/* Whatever was measured, what is lost is said again within a second. */
#define KV_ROUND_TRIP_RETRY_US_MAX 1000000

struct kv_round_trip {
    uint64_t us;
};

static inline uint64_t kv_round_trip_retry_us(struct kv_round_trip trip, uint64_t least_us)
{
    const uint64_t us =
        4 * trip.us < KV_ROUND_TRIP_RETRY_US_MAX ? 4 * trip.us : KV_ROUND_TRIP_RETRY_US_MAX;
    return us > least_us ? us : least_us;
}

/* An exchange has taken this long. One that met an election or a lock counts no more than the retry
 * that it caused. */
static inline void kv_round_trip_note(struct kv_round_trip *trip, uint64_t us, uint64_t least_us)
{
    const uint64_t most_us = kv_round_trip_retry_us(*trip, least_us);
    trip->us = (7 * trip->us + (us < most_us ? us : most_us)) / 8;
}

#endif
