/* SPDX-License-Identifier: Apache-2.0 */
/* order_clock: see the header. */
#include "multicast/order/order_clock.h"

#include <sys/param.h>

/* The wall clock has been set if it gains this much on the monotonic one. The driver reads the
 * monotonic clock only once in an iteration, so smaller gains are normal. */
#define STEP_US 100000

/* A time that is further ahead counts only once it is in the log. */
#define HEARD_AHEAD_US_MAX (UINT64_C(60) * 60 * 1000000)

uint64_t order_clock_offset_at(const struct order_clock *clock, kv_clock wall, uint64_t passed_us)
{
    const uint64_t before_us = clock->wall.value;
    if (wall.value <= before_us) {
        return clock->offset_us;
    }
    const uint64_t gained_us = wall.value - before_us;
    const uint64_t step_us = gained_us > passed_us + STEP_US ? gained_us - passed_us : 0;
    const uint64_t offset_us = clock->offset_us - MIN(step_us, clock->offset_us);
    const uint64_t lead_us = offset_us - MIN(clock->skew_us, offset_us);
    /* Dividing before subtracting loses nothing when events are a microsecond apart. */
    const uint64_t part_us =
        (wall.value - step_us) / ORDER_LEAD_LASTS - before_us / ORDER_LEAD_LASTS;
    return offset_us - MIN(part_us, lead_us);
}

/* The network's delay counts as 0, so groups never push each other forward. */
void order_clock_hear(struct order_clock *clock, kv_clock theirs)
{
    const uint64_t own_us = clock->wall.value + clock->offset_us;
    if (theirs.value > own_us && theirs.value - own_us <= HEARD_AHEAD_US_MAX) {
        clock->offset_us += theirs.value - own_us;
    }
}
