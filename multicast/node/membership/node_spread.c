/* SPDX-License-Identifier: Apache-2.0 */
/* node_spread: see the header. */
#include "multicast/node/membership/node_spread.h"

#include <sys/param.h>

/* Gathering adds no work, so the node that takes all groups is at most as busy as their voters
 * were together. The lower limit therefore keeps that node below the higher one. */
#define SATURATED 700
#define GATHERS   600

/* A load that has caused a queue may leave the loops nearly idle, and only its decline shows that
 * one node can bear it. But the cause may also have been a passing stall, so the peak lapses. */
#define PEAK_US UINT64_C(3600000000)

/* One sample has a weight of 1/SMOOTHING. */
#define SMOOTHING 4

static uint32_t smoothed(uint32_t figure, uint64_t sample)
{
    return (figure * (SMOOTHING - 1) + (uint32_t)sample) / SMOOTHING;
}

void node_spread_measure(struct node_spread_meter *meter, uint64_t idle_us, uint64_t period_us,
                         bool has_queue)
{
    const uint64_t busy_us = period_us - MIN(idle_us, period_us);
    meter->busy = smoothed(meter->busy, WIRE_BUSY_MAX * busy_us / MAX(period_us, 1));
    meter->queued = smoothed(meter->queued, has_queue ? WIRE_BUSY_MAX : 0);
}

struct wire_load node_spread_load(struct node_spread_meter meter)
{
    return (struct wire_load){(uint16_t)meter.busy, MAX(meter.busy, meter.queued) >= SATURATED};
}

bool node_spread_decide(struct node_spread *spread, const struct wire_load *loads, uint32_t count,
                        bool has_spread, kv_instant now)
{
    uint32_t sum = 0;
    bool is_saturated = false;
    for (uint32_t i = 0; i < count; i++) {
        sum += loads[i].busy;
        is_saturated = is_saturated || loads[i].is_saturated;
    }
    if (is_saturated) {
        spread->peak = spread->is_saturated ? MAX(spread->peak, sum) : sum;
        spread->peak_until = kv_instant_add(now, PEAK_US);
    }
    spread->is_saturated = is_saturated;
    const bool remembers = !kv_instant_reached(spread->peak_until, now);
    return is_saturated || (has_spread && (sum > GATHERS || (remembers && 2 * sum > spread->peak)));
}
