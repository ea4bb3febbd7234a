/* SPDX-License-Identifier: Apache-2.0 */
/* pump_meter: how busy an event loop and its I/O threads (pump.h) are. Only that loop uses it. */
#ifndef KV_NET_PUMP_METER_H
#define KV_NET_PUMP_METER_H

#include "multicast/file/resources.h"
#include "multicast/net/pump.h"

#define PUMP_METER_PERIOD_US UINT64_C(2000000)

/* The thread that limits a process although its machine has idle cores. */
enum pump_limit { PUMP_LIMIT_NONE, PUMP_LIMIT_LOOP, PUMP_LIMIT_THREAD };

/* Zero-initialise this struct. */
struct pump_meter {
    uint64_t at_us; /* when the last period ended; the next two fields are of that moment */
    struct resources_times times;
    struct pump_load load;
    /* These are averages of that period, in cores. `io_cores` is of the busiest I/O thread. */
    double loop_cores, io_cores, idle_cores;
};

static inline bool pump_meter_is_due(const struct pump_meter *meter, uint64_t now_us)
{
    return now_us - meter->at_us >= PUMP_METER_PERIOD_US;
}

/* End a period. */
void pump_meter_measure(struct pump_meter *meter, struct resources_times times,
                        const struct pump_load *load, uint64_t now_us);

enum pump_limit pump_meter_limit(const struct pump_meter *meter);

#endif
