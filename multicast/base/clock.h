/* SPDX-License-Identifier: Apache-2.0 */
/* clock: the system's clocks as plain numbers. Reading one cannot fail.
 *
 * Not for cores, which get the time as an input. Everything is inline so that kv_base itself
 * refers to no clock, and the purity test catches a core that calls one of these. */
#ifndef KV_BASE_CLOCK_H
#define KV_BASE_CLOCK_H

#include <stdint.h>
#include <time.h>

#define KV_US_PER_S  UINT64_C(1000000)
#define KV_NS_PER_US UINT64_C(1000)

/* Nanoseconds of any clock of clock_gettime(2). */
static inline uint64_t kv_time_ns(clockid_t id)
{
    struct timespec now;
    (void)clock_gettime(id, &now);
    return (uint64_t)now.tv_sec * KV_US_PER_S * KV_NS_PER_US + (uint64_t)now.tv_nsec;
}

/* Return the clock's time in microseconds, rounded down. */
static inline uint64_t kv_time_us(clockid_t id)
{
    struct timespec now;
    (void)clock_gettime(id, &now);
    return (uint64_t)now.tv_sec * KV_US_PER_S + (uint64_t)now.tv_nsec / KV_NS_PER_US;
}

/* For durations and deadlines: it never jumps, and means nothing on another machine. */
static inline uint64_t kv_monotonic_us(void)
{
    return kv_time_us(CLOCK_MONOTONIC);
}

static inline uint64_t kv_monotonic_ns(void)
{
    return kv_time_ns(CLOCK_MONOTONIC);
}

/* Microseconds since 1970. It jumps when the system's time is set. */
static inline uint64_t kv_unix_us(void)
{
    return kv_time_us(CLOCK_REALTIME);
}

#endif
