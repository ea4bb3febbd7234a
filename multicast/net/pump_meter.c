/* SPDX-License-Identifier: Apache-2.0 */
/* pump_meter: see the header. */
#include "multicast/net/pump_meter.h"

#include <sys/param.h>

/* An event loop also waits for its syncs, so it is saturated before it uses a whole core. */
#define SATURATED_CORES 0.7

/* This is less than one, so that a machine with two cores gets the hint too. */
#define IDLE_CORES_MIN 0.5

void pump_meter_measure(struct pump_meter *meter, struct resources_times times,
                        const struct pump_load *load, uint64_t now_us)
{
    const double period_us = (double)(now_us - meter->at_us);
    if (meter->at_us != 0) {
        meter->loop_cores = 1e6 * (times.thread - meter->times.thread) / period_us;
        meter->idle_cores =
            meter->times.idle > 0 ? 1e6 * (times.idle - meter->times.idle) / period_us : 0;
        meter->io_cores = 0;
        for (uint32_t i = 0; i < load->threads; i++) {
            const double used_us = (double)load->cpu_us[i] - (double)meter->load.cpu_us[i];
            meter->io_cores = MAX(meter->io_cores, used_us / period_us);
        }
    }
    meter->at_us = now_us;
    meter->times = times;
    meter->load = *load;
}

enum pump_limit pump_meter_limit(const struct pump_meter *meter)
{
    if (MAX(meter->loop_cores, meter->io_cores) < SATURATED_CORES ||
        meter->idle_cores < IDLE_CORES_MIN) {
        return PUMP_LIMIT_NONE;
    }
    return meter->io_cores > meter->loop_cores ? PUMP_LIMIT_THREAD : PUMP_LIMIT_LOOP;
}
