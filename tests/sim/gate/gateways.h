/* SPDX-License-Identifier: Apache-2.0 */
/* gateways: two processes with the real Redis server of kvgate, which are restarted when they exit,
 * and the faults that only they have. */
#ifndef KV_SIM_GATE_GATEWAYS_H
#define KV_SIM_GATE_GATEWAYS_H

#include "tests/sim/gate/streams.h"

#define GATEWAYS 2

/* Start them. Their faults rage until gateways_calm, which also repairs those that last. */
void gateways_begin(uint64_t write_us);
void gateways_calm(void);

/* Wait until a gateway runs, and connect to it. */
struct stream *gateways_connect(uint32_t number);

/* Kill them. They start again with this timeout. */
void gateways_restart(uint64_t timeout_ms);

/* Set their wall clocks forward. */
void gateways_skip_time(uint64_t us);

#endif
